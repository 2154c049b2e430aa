"""The clients of tests/bench/many_stores, each of which belongs to one store."""
import collections
import itertools
import random
import select
import time

import binary_load
import grpc_load
from binary_load import TIMEOUT_SECONDS, Grpc, protobuf_field as field

PREFIX = b"/registry/pods/"
KEYS = [PREFIX + b"default/pod-%03d" % number for number in range(100)]
VALUE = random.Random(1).randbytes(2048)


def http_with(headers):
    """A protocol for binary_load. Its connections take turns on these header lines, and `errors` counts their failures."""
    lines = itertools.cycle(headers)

    class Writer(binary_load.Http):
        errors = 0

        def __init__(self, port, kind):
            super().__init__(port, kind)
            self.line = f"\r\n{next(lines)}\r\n".encode()
            self.has_failed = False

        def send(self, requests):
            super().send([request.replace(b"\r\n", self.line, 1) for request in requests])

        def check(self, head):
            self.has_failed = not head.startswith(b"HTTP/1.1 20")
            Writer.errors += self.has_failed

    return Writer


def seconds_until_all_write(port, stores, begin):
    """Calls begin(), and then writes to all stores at once. A write that fails is repeated."""
    protocol = http_with(f"Cairn-Store: {store}" for store in stores)
    request = protocol.encode("put", b"failover", b"x")
    waiting = {writer.socket.fileno(): writer for writer in (protocol(port, "put") for _ in stores)}
    with select.epoll() as poll:
        began = time.monotonic()
        begin()
        for writer in waiting.values():
            poll.register(writer.socket, select.EPOLLIN)
            writer.send([request])
        while waiting:
            assert time.monotonic() < began + 30, f"{len(waiting)} stores take no writes"
            for descriptor, _ in poll.poll(1):
                if not waiting[descriptor].receive():
                    continue
                if waiting[descriptor].has_failed:
                    waiting[descriptor].send([request])
                else:
                    waiting.pop(descriptor).socket.close()
        return time.monotonic() - began


class Watcher(grpc_load.Calls):
    """Watches PREFIX with `prev_kv`, like an API server. It returns once the watch is created."""

    def __init__(self, port, metadata):
        super().__init__(port, "watch", iter(()), 0, metadata)
        self.keys_seen, self.rest = 0, b""
        request = self.framed(field(1, grpc_load.interval(PREFIX) + field(6, 1)))
        self.output += (self._frame(self.HEADERS, self.END_HEADERS, 1, self.fields), self._frame(self.DATA, 0, 1, request))
        while not self.rest:
            self.send([])
            self.receive()

    def on_data(self, stream, payload):
        received = self.rest + payload
        self.keys_seen += received.count(PREFIX)
        self.rest = received[1 - len(PREFIX):]  # a frame can end within a key

    def on_end(self, stream):
        raise AssertionError("the server ended a watch")


class Tenant:
    """Updates its keys in turn, and watches them. A comparison that fails shows as a missing event."""

    # Each compares whether the key's mod_revision is above 0, and then puts it.
    UPDATES = [Grpc.framed(field(1, field(1, 1) + field(2, 2) + field(3, key) + field(6, 0))
                           + field(2, field(2, field(1, key) + field(2, VALUE)))) for key in KEYS]

    def __init__(self, port, store=None):
        metadata = [(b"cairn-store", store.encode())] if store else []
        grpc_load.run([grpc_load.Calls(port, "put", grpc_load.puts(KEYS, VALUE), 16, metadata)])
        self.writer, self.watcher = Grpc(port, "txn", metadata), Watcher(port, metadata)
        self.updates = 0

    def update(self):
        self.writer.send([self.UPDATES[self.updates % len(KEYS)]])
        self.updates += 1

    def is_done(self):
        return not self.writer.began and self.watcher.keys_seen == 2 * self.updates

    def close(self):
        self.writer.socket.close()
        self.watcher.socket.close()


def run_tenants(tenants, per_second, seconds):
    """Each tenant starts that many updates a second, at fixed times. Returns when all their events have arrived."""
    connections = {each.socket.fileno(): each for tenant in tenants for each in (tenant.writer, tenant.watcher)}
    turns, rate, began = itertools.cycle(tenants), per_second * len(tenants), time.monotonic()
    due_times = collections.deque(began + number / rate for number in range(rate * seconds))
    with select.epoll() as poll:
        for connection in connections.values():
            poll.register(connection.socket, select.EPOLLIN)
        while due_times or not all(tenant.is_done() for tenant in tenants):
            while due_times and due_times[0] <= time.monotonic():
                due_times.popleft()
                next(turns).update()
            readable = poll.poll(max(due_times[0] - time.monotonic(), 0) if due_times else TIMEOUT_SECONDS)
            assert readable or due_times, f"no response or event for {TIMEOUT_SECONDS} s"
            for descriptor, _ in readable:
                connections[descriptor].receive()
                connections[descriptor].send([])  # what HTTP/2 has to acknowledge
