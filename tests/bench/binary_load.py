"""Load that wrk can't make: for etcd's gRPC API and ZooKeeper, and at a fixed rate.

It sends the same names and values as requests.lua does with wrk, and checks every response. h2load can't do either: it
repeats one body, and counts gRPC errors as successes. Requests are encoded in advance, so that a request costs this
program a few microseconds.
"""
import collections
import functools
import itertools
import random
import re
import select
import socket
import struct
import time

TIMEOUT_SECONDS = 10


def names_of(keys):
    names = [b"bench-%06d" % number for number in range(1, keys + 1)]
    random.Random(42).shuffle(names)
    return names


class Connection:
    """Subclasses have encode(kind, name, value), send(requests), and receive(), which returns the start times of the
    requests that have ended."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = b""

    def read(self):
        received = self.socket.recv(1 << 16)
        if not received:
            raise ConnectionError("the server closed the connection")
        self.input += received


class Http(Connection):
    """Requests to Cairn's own API, one at a time."""

    def __init__(self, port, _kind):
        super().__init__(port)
        self.began = None

    @staticmethod
    def encode(kind, name, value):
        if kind == "get":
            return b"GET /v1/values/%s HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n" % name
        body = b'{"value":"%s"}' % value
        return (b"PUT /v1/values/%s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
                b"Content-Length: %d\r\n\r\n%s" % (name, len(body), body))

    def send(self, requests):
        for request in requests:
            self.began = time.monotonic()
            self.socket.sendall(request)

    def receive(self):
        self.read()
        head, is_whole, body = self.input.partition(b"\r\n\r\n")
        if not is_whole or len(body) < int(re.search(rb"Content-Length: (\d+)", head)[1]):
            return []
        self.check(head)
        self.input = b""
        return [self.began]

    def check(self, head):
        assert head.startswith(b"HTTP/1.1 20"), self.input


def varint(number):
    low = b""
    while number > 127:
        number, low = number >> 7, low + bytes([number & 127 | 128])
    return low + bytes([number])


def protobuf_field(number, content):
    """An int is a varint; anything else is bytes."""
    if isinstance(content, int):
        return bytes([number << 3]) + varint(content)
    return bytes([number << 3 | 2]) + varint(len(content)) + content


class Grpc(Connection):
    """Calls of etcd's KV service, with as much of HTTP/2 (RFC 9113) and HPACK (RFC 7541) as they need."""

    DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
    END_STREAM, ACK, END_HEADERS = 1, 1, 4
    FRAME_BYTES_MAX = 16384
    WINDOW_BYTES = (1 << 31) - 1
    HEAD = struct.Struct(">IBI")  # length and type, flags, stream
    METHODS = {"put": b"KV/Put", "get": b"KV/Range", "txn": b"KV/Txn", "delete": b"KV/DeleteRange"}

    def __init__(self, port, kind, metadata=()):
        super().__init__(port)
        fields = [(b":method", b"POST"), (b":scheme", b"http"), (b":authority", b"127.0.0.1"),
                  (b":path", b"/etcdserverpb." + self.METHODS[kind]),
                  (b"content-type", b"application/grpc"), (b"te", b"trailers"), *metadata]
        # Like any gRPC client, it adds the fields to the server's table once, and then sends their positions.
        self.fields = b"".join(b"\x40%c%s%c%s" % (len(name), name, len(value), value) for name, value in fields)
        self.positions = bytes(0x80 | 61 + len(fields) - position for position in range(len(fields)))
        self.streams = itertools.count(1, 2)
        self.began, self.answered, self.waiting = {}, set(), collections.deque()
        self.window_bytes = 65535
        self.output = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
                       self._frame(self.SETTINGS, 0, 0, struct.pack(">HI", 4, self.WINDOW_BYTES)),  # for each stream
                       self._frame(self.WINDOW_UPDATE, 0, 0, struct.pack(">I", self.WINDOW_BYTES - 65535))]

    @classmethod
    def encode(cls, kind, name, value):
        return cls.framed(protobuf_field(1, name) + (protobuf_field(2, value) if kind == "put" else b""))

    @classmethod
    def framed(cls, message):
        assert len(message) + 5 <= cls.FRAME_BYTES_MAX, "a gRPC request must fit into one frame; use smaller values"
        return struct.pack(">BI", 0, len(message)) + message

    def _frame(self, kind, flags, stream, payload):
        return self.HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload

    def send(self, requests):
        self.waiting.extend(requests)
        now = time.monotonic()
        while self.waiting and len(self.waiting[0]) <= self.window_bytes:
            request, stream = self.waiting.popleft(), next(self.streams)
            self.window_bytes -= len(request)
            self.began[stream] = now
            self.output += (self._frame(self.HEADERS, self.END_HEADERS, stream, self.fields),
                            self._frame(self.DATA, self.END_STREAM, stream, request))
            self.fields = self.positions
        if self.output:
            self.socket.sendall(b"".join(self.output))
            self.output = []

    def receive(self):
        self.read()
        ended, at, received = [], 0, self.input
        while at + 9 <= len(received):
            first, flags, stream = self.HEAD.unpack_from(received, at)
            kind, end = first & 255, at + 9 + (first >> 8)
            if end > len(received):
                break
            if kind == self.DATA:
                self.answered.add(stream)
            elif kind != self.HEADERS:
                self._control(kind, flags, stream, received[at + 9:end])
            elif flags & self.END_STREAM:
                assert stream in self.answered, "a gRPC call failed: its response has no message"
                self.answered.remove(stream)
                ended.append(self.began.pop(stream))
            at = end
        self.input = received[at:]
        return ended

    def _control(self, kind, flags, stream, payload):
        if kind == self.RESET and payload == bytes(4):  # NO_ERROR, after a complete response (RFC 9113, 8.1)
            return
        assert kind not in (self.RESET, self.GOAWAY), f"the server ended a stream or the connection: {payload}"
        if kind == self.WINDOW_UPDATE and stream == 0:
            self.window_bytes += int.from_bytes(payload, "big")
        elif kind in (self.SETTINGS, self.PING) and not flags & self.ACK:
            self.output.append(self._frame(kind, self.ACK, 0, payload if kind == self.PING else b""))


def sized(content):
    return struct.pack(">i", len(content)) + content


class ZooKeeperSession(Connection):
    """`put` is setData, for any version. The names must have been made with `create`."""

    CREATE, SET_DATA = 1, 5
    HEAD = struct.Struct(">iiqi")  # length, request id, transaction id, error

    def __init__(self, port, _kind):
        super().__init__(port)
        self.began = collections.deque()  # responses come in order
        self.socket.sendall(sized(struct.pack(">iqiq", 0, 0, 30_000, 0) + sized(bytes(16))))
        while len(self.input) < 4 or len(self.input) < 4 + int.from_bytes(self.input[:4], "big"):
            self.read()
        self.input = b""

    @classmethod
    def encode(cls, kind, name, value):
        node = sized(b"/" + name) + sized(value)
        if kind == "create":
            open_to_all = struct.pack(">ii", 1, 31) + sized(b"world") + sized(b"anyone")
            return sized(struct.pack(">ii", 1, cls.CREATE) + node + open_to_all + struct.pack(">i", 0))
        return sized(struct.pack(">ii", 1, cls.SET_DATA) + node + struct.pack(">i", -1))

    def send(self, requests):
        if requests:
            self.began.extend([time.monotonic()] * len(requests))
            self.socket.sendall(b"".join(requests))

    def receive(self):
        self.read()
        ended, at, received = [], 0, self.input
        while at + self.HEAD.size <= len(received):
            length, _, _, error = self.HEAD.unpack_from(received, at)
            if at + 4 + length > len(received):
                break
            assert error == 0, f"ZooKeeper responded with error {error}"
            ended.append(self.began.popleft())
            at += 4 + length
        self.input = received[at:]
        return ended


@functools.cache
def requests_of(protocol, kind, keys, value_bytes):
    return [protocol.encode(kind, name, b"x" * value_bytes) for name in names_of(keys)]


def run(protocol, kind, ports, connections, in_flight, seconds, keys, value_bytes):
    """Like common.run_wrk. `create` sends each request once; the other kinds repeat them."""
    requests = requests_of(protocol, kind, keys, value_bytes)
    requests = iter(requests) if kind == "create" else itertools.cycle(requests)
    opened = [protocol(ports[number % len(ports)], kind) for number in range(connections)]
    by_descriptor = {connection.socket.fileno(): connection for connection in opened}
    latencies, unanswered = [], 0
    with select.epoll() as poll:
        began = time.monotonic()
        for number, connection in enumerate(opened):
            poll.register(connection.socket, select.EPOLLIN)
            first = list(itertools.islice(requests, len(range(number, in_flight, connections))))
            unanswered += len(first)
            connection.send(first)
        while unanswered:
            readable = poll.poll(TIMEOUT_SECONDS)
            assert readable, f"no response for {TIMEOUT_SECONDS} s"
            for descriptor, _ in readable:
                ended = by_descriptor[descriptor].receive()
                now = time.monotonic()
                latencies += [now - start for start in ended]
                following = list(itertools.islice(requests, len(ended) if now < began + seconds else 0))
                unanswered += len(following) - len(ended)
                by_descriptor[descriptor].send(following)
        duration_us = 1e6 * (time.monotonic() - began)
    return result_of(opened, latencies, duration_us)


def run_at_rate(protocol, ports, connections, per_second, seconds, keys, value_bytes, kind="put"):
    """Sends at fixed times, each on a connection that is free. A latency counts from the time when it was due."""
    requests = itertools.cycle(requests_of(protocol, kind, keys, value_bytes))
    opened = [protocol(ports[number % len(ports)], kind) for number in range(connections)]
    free, busy, latencies = list(opened), {}, []
    began = time.monotonic()
    due_times = collections.deque(began + number / per_second for number in range(per_second * seconds))
    while due_times or busy:
        while due_times and free and due_times[0] <= time.monotonic():
            connection = free.pop()
            busy[connection.socket] = connection, due_times.popleft()
            connection.send([next(requests)])
        wait = max(due_times[0] - time.monotonic(), 0) if due_times and free else TIMEOUT_SECONDS
        readable = select.select(list(busy), [], [], wait)[0]
        assert readable or wait < TIMEOUT_SECONDS, f"no response for {TIMEOUT_SECONDS} s"
        for connection, due in [busy[one] for one in readable]:
            if connection.receive():
                latencies.append(time.monotonic() - due)
                del busy[connection.socket]
                free.append(connection)
            connection.send([])  # what HTTP/2 has to acknowledge
    return result_of(opened, latencies, 1e6 * (time.monotonic() - began))


def result_of(opened, latencies, duration_us):
    for connection in opened:
        connection.socket.close()
    latencies.sort()
    return {"requests": len(latencies), "duration_us": duration_us, "p50_us": 1e6 * latencies[len(latencies) // 2],
            "p99_us": 1e6 * latencies[len(latencies) * 99 // 100], "max_us": 1e6 * latencies[-1], "errors": {}}
