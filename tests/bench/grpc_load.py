"""Load for tests/bench/etcd_api that binary_load.run can't make: requests that depend on responses, large responses, and
watches. It looks at only a few bytes of each response, but at enough to know that the call did its work."""
import collections
import itertools
import select
import struct
import time

import binary_load
from binary_load import Grpc, protobuf_field as field, varint


def interval(prefix):
    return field(1, prefix) + field(2, prefix[:-1] + bytes([prefix[-1] + 1]))


def read_varint(message, at):
    """The number and its end."""
    number = shift = 0
    while message[at] > 127:
        number, shift, at = number | (message[at] & 127) << shift, shift + 7, at + 1
    return number | message[at] << shift, at + 1


class Channel(Grpc):
    """A connection for one method. Subclasses have on_data(stream, payload) and on_end(stream)."""

    def __init__(self, port, kind):
        super().__init__(port, kind)
        self.buffer = memoryview(bytearray(1 << 18))
        self.filled = 0
        self.unacknowledged_bytes = 0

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


class Calls(Channel):
    """Keeps calls in flight. `requests` yields pairs of a framed message and a function that checks the response: it gets
    the response's size, its first 64 bytes and its last 16."""

    def __init__(self, port, kind, requests, in_flight):
        super().__init__(port, kind)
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


class Watches(Channel):
    """A stream with one watch for each prefix, with previous values, as Kubernetes' API server opens them."""

    MARK = b"end of the round"

    def __init__(self, port, prefixes):
        super().__init__(port, "watch")
        self.count = len(prefixes)
        self.received_bytes = 0
        self.ends = collections.defaultdict(bytes)
        self.send([self.framed(field(1, interval(prefix) + field(6, 1))) for prefix in prefixes])
        while len(self.ends) < self.count:
            self.receive()
            self.send([])

    def on_data(self, stream, payload):
        self.received_bytes += len(payload)
        self.ends[stream] = self.ends[stream][-16:] + payload[-16:]

    def on_end(self, stream):
        raise AssertionError("the server ended a watch")

    def refill(self, _goes_on):
        self.send([])

    def wait_for_marks(self):
        """Until the last event of each watch is the creation of a key with the value MARK."""
        while not all(end.endswith(self.MARK) for end in self.ends.values()):
            self.receive()
            self.send([])


class Updates:
    """Kubernetes' update: if the key still has the revision that its last write got, put it; otherwise get it."""

    def __init__(self, keys, value):
        # Each key has at most one call in flight. Revision 0 creates it.
        self.ready = collections.deque(
            (field(2, 2) + field(3, key) + b"\x30", field(2, field(2, field(1, key) + field(2, value))) +
             field(3, field(1, field(1, key))), b"\0") for key in keys)

    def __iter__(self):
        return self

    def __next__(self):
        comparison, branches, revision = self.ready.popleft()
        size = len(comparison) + len(revision)

        def check(_size, response, _end):
            # After 5 bytes of gRPC comes the header, whose third field is the revision, and then `succeeded`.
            after_header = 7 + response[6]
            at = 7
            while response[at] != 0x18:
                at = read_varint(response, at + 1)[1]
            self.ready.append((comparison, branches, response[at + 1:read_varint(response, at + 1)[1]]))
            return response[after_header:after_header + 2] == b"\x10\x01"

        return struct.pack(">BIBB", 0, 2 + size + len(branches), 0x0a, size) + comparison + revision + branches, check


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


def run(calls, seconds=float("inf"), watches=None):
    """Starts calls for that time or until the first of `calls` has no more, and waits for their ends. Closes `calls`."""
    channels = {channel.socket.fileno(): channel for channel in [*calls, *([watches] if watches else [])]}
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
