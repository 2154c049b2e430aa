"""The gRPC calls of tests/bench/etcd_api that fill a store or have large responses. It looks at only a few bytes of each
response, but at enough to know that the call did its work."""
import itertools
import select
import struct
import time

import binary_load
from binary_load import Grpc, protobuf_field as field, varint


def interval(prefix):
    return field(1, prefix) + field(2, prefix[:-1] + bytes([prefix[-1] + 1]))


class Calls(Grpc):
    """Keeps calls in flight. `requests` yields pairs of a framed message and a function that checks the response: it gets
    the response's size, its first 64 bytes and its last 16."""

    def __init__(self, port, kind, requests, in_flight):
        super().__init__(port, kind)
        self.buffer = memoryview(bytearray(1 << 18))
        self.filled = 0
        self.unacknowledged_bytes = 0
        self.requests = requests
        self.in_flight = in_flight
        self.numbers = itertools.count(1, 2)  # send() gives the streams the same ones
        self.calls = {}  # stream: [check, size, start, end]
        self.latencies = []

    def refill(self, goes_on):
        messages = []
        for message, check in itertools.islice(self.requests, self.in_flight - len(self.calls) if goes_on else 0):
            self.calls[next(self.numbers)] = [check, 0, b"", b""]
            messages.append(message)
        self.send(messages)

    def receive(self):
        buffer = self.buffer
        count = self.socket.recv_into(buffer[self.filled:])
        if not count:
            raise ConnectionError("the server closed the connection")
        at, filled = 0, self.filled + count
        while at + 9 <= filled:
            first, flags, stream = self.HEAD.unpack_from(buffer, at)
            kind, end = first & 255, at + 9 + (first >> 8)
            if end > filled:
                break
            if kind == self.DATA:
                self.unacknowledged_bytes += first >> 8
                self.on_data(stream, buffer[at + 9:end])
            elif kind != self.HEADERS:
                self._control(kind, flags, stream, bytes(buffer[at + 9:end]))
            elif flags & self.END_STREAM:
                self.on_end(stream)
            at = end
        buffer[:filled - at], self.filled = buffer[at:filled], filled - at
        if self.unacknowledged_bytes > 1 << 29:
            self.output.append(self._frame(self.WINDOW_UPDATE, 0, 0, struct.pack(">I", self.unacknowledged_bytes)))
            self.unacknowledged_bytes = 0

    def on_data(self, stream, payload):
        call = self.calls[stream]
        if call[1] < 64:
            call[2] += payload[:64 - call[1]]
        call[1] += len(payload)
        call[3] = (call[3] + payload[-16:])[-16:]

    def on_end(self, stream):
        check, size, start, end = self.calls.pop(stream)
        assert size, "a gRPC call failed: its response has no message"
        assert check is None or check(size, start, end), f"unexpected response of {size} bytes: {start} … {end}"
        self.latencies.append(time.monotonic() - self.began.pop(stream))


def puts(keys, value):
    return ((Grpc.encode("put", key, value), None) for key in keys)


def counted(message, count, size_min=0):
    """A Range whose response must have that count and that size."""
    ending = b"\x20" + varint(count)

    def check(size, start, end):
        # etcd sends the count after the keys. Cairn can send it before them, after the header and `more`.
        is_first = start[7 + start[6]:].removeprefix(b"\x18\x01").startswith(ending)
        return size >= size_min and (is_first or end.endswith(ending))

    return Grpc.framed(message), check


def run(calls, seconds=float("inf")):
    """Starts calls for that time or until the first of `calls` has no more, and waits for their ends. Closes `calls`."""
    channels = {channel.socket.fileno(): channel for channel in calls}
    ends = time.monotonic() + seconds
    with select.epoll() as poll:
        for channel in channels.values():
            poll.register(channel.socket, select.EPOLLIN)
            channel.refill(True)
        while any(each.calls for each in calls):
            readable = poll.poll(6 * binary_load.TIMEOUT_SECONDS)
            assert readable, "no response for a minute"
            for descriptor, _ in readable:
                goes_on = bool(calls[0].calls) and time.monotonic() < ends
                channels[descriptor].receive()
                channels[descriptor].refill(goes_on)
    for each in calls:
        each.socket.close()
    return [latency for each in calls for latency in each.latencies]
