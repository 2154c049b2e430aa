"""The clients of tests/bench/many_stores, each of which belongs to one store."""
import itertools
import select
import time

import binary_load
import common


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


def protocol_of(api, token):
    """For binary_load. Any failed request raises."""
    if api == "HTTP":
        return type("Strict", (http_with([f"Authorization: Bearer {token}"]),), {"check": binary_load.Http.check})

    class WithToken(binary_load.Grpc):
        def __init__(self, port, kind):
            super().__init__(port, kind, [(b"token", token.encode())])

    return WithToken


def flood(api, kind, port, token, connections, seconds):
    """Each connection has one request in flight, for one of 1,000 values of 2 KiB."""
    if api == "HTTP":
        return common.run_wrk(f"cairn {kind}", [port], connections, seconds, 1000, 2048,
                              headers=f"Authorization: Bearer {token}")
    return binary_load.run(protocol_of(api, token), kind, [port], connections, connections, seconds, 1000, 2048)


def probe(api, kind, port, token, per_second, seconds, value_bytes):
    """A client that sends at a fixed rate, for one of 100 values."""
    return binary_load.run_at_rate(protocol_of(api, token), [port], 64, per_second, seconds, 100, value_bytes, kind)
