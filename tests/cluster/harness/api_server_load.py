"""A process that uses etcd's API as idle kube-apiservers 1.34 do; control_planes.py starts it.

Its argument has the tenants as JSON. It responds to every line of input with its counters, and the line `finish` ends the
updates. It has only as much of HTTP/2 and protobuf as it needs, so that the nodes get most of the CPU time.
"""
import collections
import contextlib
import itertools
import json
import random
import resource
import select
import socket
import ssl
import struct
import sys
import time

CONNECTIONS, WATCHES = 61, 56  # to each node; in all
KEYS_PER_WATCH, KEYS_PER_FRAME = 18, 6
VALUE = random.Random(1).randbytes(2000)
LEASE_SECONDS, RENEWAL_SECONDS, PING_SECONDS = 15, 5, 30
DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
WINDOW_BYTES = 1 << 30
HEAD = struct.Struct(">IBI")  # length and type, flags, stream


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, content):
    if isinstance(content, int):
        return bytes([number << 3]) + varint(content)
    return bytes([number << 3 | 2]) + varint(len(content)) + content


def fields(message):
    """Returns {field number: its values}."""
    found, at = collections.defaultdict(list), 0
    while at < len(message):
        tag, number = message[at], 0
        for shift in range(0, 70, 7):
            at += 1
            number |= (message[at] & 127) << shift
            if message[at] < 128:
                break
        start, at = at + 1, at + 1 + (number if tag & 7 else 0)
        found[tag >> 3].append(message[start:at] if tag & 7 else number)
    return found


def revision_of(response):
    return fields(response[1][0])[3][0]


def frame(kind, flags, stream, payload):
    return HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


class Channel:
    """A gRPC connection. A call's function gets the fields of each response, or None if the call fails."""

    def __init__(self, load, tls, port):
        self.load, self.tls, self.port = load, tls, port
        self.socket, self.is_ready, self.is_secure = None, False, False
        self.calls, self.input, self.streams = {}, b"", None
        self.session = self.incoming = self.outgoing = None
        load.unprepared.append(self)

    def prepare(self):
        """Computes the ClientHello in advance, so that all can arrive at once."""
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = self.tls.wrap_bio(self.incoming, self.outgoing)
        with contextlib.suppress(ssl.SSLWantReadError):
            self.session.do_handshake()
        self.load.prepared[self.port].append(self)

    def connect(self):
        self.socket = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.connect_ex(("127.0.0.1", self.port))
        self.input, self.streams = b"", itertools.count(1, 2)
        self.load.channels[self.socket.fileno()] = self
        self.load.poll.register(self.socket, select.EPOLLOUT | select.EPOLLONESHOT)

    def send_hello(self):
        self.load.poll.modify(self.socket, select.EPOLLIN | select.EPOLLONESHOT)
        self.send(b"")

    def read(self):
        if not self.incoming.write(self.socket.recv(1 << 16)):
            raise ConnectionResetError

    def shake_hands(self):
        try:
            self.read()
            self.session.do_handshake()
        except ssl.SSLWantReadError:
            self.load.poll.modify(self.socket, select.EPOLLIN | select.EPOLLONESHOT)
        except OSError:
            self.close()
        else:
            self.is_secure = True
            self.load.poll.modify(self.socket, select.EPOLLIN)
            self.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, WINDOW_BYTES))
                      + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW_BYTES)))

    def close(self):
        self.load.counters["lost_connections" if self.is_ready else "failed_handshakes"] += 1
        self.load.counters["connections"] -= self.is_ready
        del self.load.channels[self.socket.fileno()]
        self.socket.close()
        self.socket, self.is_ready, self.is_secure = None, False, False
        self.load.unprepared.append(self)
        while self.calls:
            self.calls.popitem()[1][0](None)

    def send(self, frames):
        try:
            if frames:
                self.session.write(frames)
            self.socket.sendall(self.outgoing.read())
        except OSError:
            self.close()

    def call(self, method, message, on_response):
        headers = [(b":method", b"POST"), (b":scheme", b"https"), (b":authority", b"127.0.0.1"),
                   (b":path", b"/etcdserverpb." + method), (b"content-type", b"application/grpc"), (b"te", b"trailers")]
        block = b"".join(b"\0%c%s%c%s" % (len(name), name, len(value), value) for name, value in headers)
        stream, lasts = next(self.streams), method == b"Watch/Watch"
        self.calls[stream] = on_response, lasts, bytearray()
        self.send(frame(HEADERS, END_HEADERS, stream, block)
                  + frame(DATA, 0 if lasts else END_STREAM, stream, struct.pack(">BI", 0, len(message)) + message))

    def receive(self):
        try:
            self.read()
            while self.incoming.pending and (record := self.session.read(1 << 14)):
                self.input += record
        except ssl.SSLWantReadError:
            pass  # the rest of the record follows
        except OSError:
            self.close()
        while self.socket and len(self.input) >= HEAD.size:
            first, flags, stream = HEAD.unpack_from(self.input)
            end = HEAD.size + (first >> 8)
            if end > len(self.input):
                break
            payload, self.input = self.input[HEAD.size:end], self.input[end:]
            self.on_frame(first & 255, flags, stream, payload)

    def on_frame(self, kind, flags, stream, payload):
        if kind == GOAWAY:
            self.close()
        elif kind in (SETTINGS, PING) and not flags & ACK:
            self.load.counters["connections"] += not self.is_ready
            self.is_ready = True
            self.send(frame(kind, ACK, 0, payload if kind == PING else b""))
        elif stream in self.calls and (kind == RESET or kind == HEADERS and flags & END_STREAM):
            self.calls.pop(stream)[0](None)
        elif stream in self.calls and kind == DATA:
            on_response, lasts, data = self.calls[stream]
            data += payload
            while len(data) >= (end := 5 + int.from_bytes(data[1:5], "big")):
                if not lasts:
                    del self.calls[stream]
                on_response(fields(data[5:end]))
                del data[:end]


class Watch:
    """Follows one kind of resource, and resumes after the last revision that it has seen."""

    def __init__(self, tenant, number):
        self.tenant, self.number, self.prefix = tenant, number, b"/registry/kind-%02d/" % number
        self.channel, self.is_created, self.revision = None, False, 0

    def start(self):
        self.revision = self.revision or self.tenant.filled_revision
        self.channel = self.tenant.channel(self.number)
        if self.channel:
            interval = field(1, self.prefix) + field(2, self.prefix[:-1] + b"0")
            options = field(3, self.revision + 1) + field(4, 1) + field(6, 1)  # with progress_notify and prev_kv
            self.channel.call(b"Watch/Watch", field(1, interval + options), self.on_response)

    def on_response(self, response):
        counters = self.tenant.counters
        counters["watches"] += (response is not None) - self.is_created
        self.is_created = response is not None
        if response is None:
            self.channel = None
            return
        assert not response[4], f"a watch was canceled: {response}"
        for event in response[11]:
            revision = fields(fields(event)[2][0])[3][0]
            assert revision > self.revision, f"the event of revision {revision} came after {self.revision}"
            self.revision = revision
            self.tenant.seen.add(revision)
        if not response[11] and not response[3]:  # a progress notification
            self.revision = max(self.revision, revision_of(response))


class Tenant:
    """Fills its store, and then makes one update a second."""

    def __init__(self, load, ports, files):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE  # saves CPU time, and makes no difference to a node
        tls.load_cert_chain(*files)
        tls.set_ecdh_curve("prime256v1")  # about as fast as Go's X25519; a system's default can be far slower
        tls.set_alpn_protocols(["h2"])
        self.load, self.counters = load, load.counters
        self.clients = [[Channel(load, tls, port) for port in ports] for _ in range(CONNECTIONS)]
        self.watches = [Watch(self, number) for number in range(WATCHES)]
        self.unfilled = [watch.prefix + b"%d" % number for watch in self.watches for number in range(KEYS_PER_WATCH)]
        self.is_filling, self.filled_revision, self.ticks = False, 0, 0
        self.lease, self.renew_at = None, 0
        self.written, self.seen = set(), set()  # revisions

    def channel(self, client):
        return random.choice([channel for channel in self.clients[client] if channel.is_ready] or [None])

    def call(self, client, method, message, on_response):
        if channel := self.channel(client):
            channel.call(method, message, on_response)
        else:
            on_response(None)

    def tick(self):
        if self.unfilled:
            self.fill()
            return
        self.ticks += 1
        for watch in self.watches:
            if not watch.channel:
                watch.start()
            elif (self.ticks + watch.number) % PING_SECONDS == 0:
                watch.channel.send(frame(PING, 0, 0, bytes(8)))
        if self.lease is None:
            self.call(-1, b"Lease/LeaseGrant", field(1, LEASE_SECONDS), self.on_lease)
        elif self.ticks >= self.renew_at:
            self.call(-1, b"Lease/LeaseKeepAlive", field(1, self.lease), self.on_lease)
        if not self.load.is_finishing:
            self.update()

    def fill(self):
        def on_response(response):
            self.is_filling = False
            if response:
                del self.unfilled[:KEYS_PER_FRAME]
                self.filled_revision = revision_of(response)
                self.fill()

        if self.unfilled and not self.is_filling:
            self.is_filling = True
            self.call(0, b"KV/Txn", b"".join(map(self.put, self.unfilled[:KEYS_PER_FRAME])), on_response)

    @staticmethod
    def put(key):
        return field(2, field(2, field(1, key) + field(2, VALUE)))

    def update(self):
        def on_response(response):
            self.counters["updates" if response else "failed_updates"] += 1
            if response:
                assert response[2], f"{key} is lost"
                self.written.add(revision_of(response))

        watch = random.choice(self.watches)
        key = watch.prefix + b"%d" % random.randrange(KEYS_PER_WATCH)
        exists = field(1, field(1, 1) + field(2, 2) + field(3, key) + field(6, 0))  # mod_revision > 0
        self.call(watch.number, b"KV/Txn", exists + self.put(key), on_response)

    def on_lease(self, response):
        if response and response[3]:
            self.lease, self.renew_at = self.lease or response[2][0], self.ticks + RENEWAL_SECONDS
            self.load.unrenewed.discard(self)
        elif response and response[2] == [self.lease]:
            self.counters["lost_leases"] += 1
            self.lease = None


class Load:
    def __init__(self, tenants):
        self.poll, self.counters, self.channels = select.epoll(), collections.Counter(), {}
        self.unprepared, self.prepared = [], collections.defaultdict(list)  # closed channels; the latter by port
        self.handshakes = collections.deque()  # whose sockets are ready
        self.is_finishing, self.unrenewed = False, set()
        self.tenants = [Tenant(self, **tenant) for tenant in tenants]

    def connect(self):
        """All clients of a node connect at the same moment, which is harder on it than gRPC's backoff."""
        for port in list(self.prepared):
            if self.unprepared or len(self.channels) - self.counters["connections"] > 1000:
                return  # one node at a time
            with socket.socket() as probe:
                probe.settimeout(0.01)
                if probe.connect_ex(("127.0.0.1", port)) != 0:
                    continue
            for channel in self.prepared.pop(port):
                channel.connect()
                with contextlib.suppress(OSError):  # otherwise the node's backlog is full
                    channel.socket.getpeername()
                    channel.send_hello()

    def respond(self, command):
        if command == "finish":
            self.is_finishing, self.unrenewed = True, set(self.tenants)
            for tenant in self.tenants:
                tenant.renew_at = 0
        missing = sum(len(tenant.written - tenant.seen) for tenant in self.tenants)
        print(json.dumps({**self.counters, "missing_events": missing, "unrenewed_leases": len(self.unrenewed),
                          "unprepared": len(self.unprepared)}), flush=True)

    def run(self):
        self.poll.register(sys.stdin, select.EPOLLIN)
        ticks, due = itertools.cycle([self.connect, *(tenant.tick for tenant in self.tenants)]), time.monotonic()
        while True:
            for descriptor, _ in self.poll.poll(0 if self.handshakes or self.unprepared else max(due - time.monotonic(), 0)):
                channel = self.channels.get(descriptor)
                if descriptor == sys.stdin.fileno():
                    if not (line := sys.stdin.readline()):
                        return
                    self.respond(line.strip())
                elif channel and channel.is_secure:
                    channel.receive()
                elif channel and channel.outgoing.pending:
                    channel.send_hello()
                elif channel:
                    self.handshakes.append(channel)
            for _ in range(min(len(self.unprepared), 64)):
                self.unprepared.pop().prepare()
            for _ in range(min(len(self.handshakes), 16)):
                self.handshakes.popleft().shake_hands()
            now = time.monotonic()
            while due <= now:
                next(ticks)()
                due += 1 / (len(self.tenants) + 1)


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    Load(json.loads(sys.argv[1])).run()
