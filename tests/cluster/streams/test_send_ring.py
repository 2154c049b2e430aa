"""Broadcasts go through io_uring where the kernel allows it, and through plain system calls elsewhere."""
import contextlib
import ctypes
import errno
import http.client
import json
import os
import pathlib
import socket
import ssl
import struct
import subprocess
import unittest

import websocket

import cluster as harness
from certificates import Certificate
from client import wait_until

LIBC = ctypes.CDLL(None, use_errno=True)
IO_URING_SETUP, IO_URING_ENTER = 425, 426  # on all architectures
UNUSED_CALL = 9999
FAIL = 0x50000 | errno.EPERM  # as Docker's seccomp profile does
KILL_PROCESS, KILL_THREAD, TRAP = 0x80000000, 0, 0x30000  # systemd's SystemCallFilter kills the process


def forbid(system_call, action):
    load_number, jump_if_equal, give = 0x20, 0x15, 0x06
    allow = 0x7fff0000
    rules = [(load_number, 0, 0, 0), (jump_if_equal, 0, 1, system_call), (give, 0, 0, action), (give, 0, 0, allow)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
    no_new_privileges, set_seccomp, filter_mode = 38, 22, 2
    assert LIBC.prctl(no_new_privileges, 1, 0, 0, 0) == 0
    assert LIBC.prctl(set_seccomp, filter_mode, struct.pack("HP", len(rules), ctypes.addressof(code)), 0, 0) == 0


def has_ring(node):
    for path in pathlib.Path(f"/proc/{node.process.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if "io_uring" in os.readlink(path):
                return True
    return False


def broadcast(make_cluster, forbidden=None, action=FAIL):
    """Small and large messages go to readers that keep up, stall or vanish. Returns the node."""
    cluster = make_cluster(size=1, options=("--client-timeout-ms", "100000"), start=False)
    node = cluster.nodes[0]
    if forbidden:
        node.enter = lambda: forbid(forbidden, action)
    cluster.start()
    quick = [node.stream("/v1/events/a", transport=transport) for transport in ("websocket", "sse", "ndjson") * 2]
    stalled = [node.stream("/v1/events/a", receive_buffer=4096) for _ in range(3)]
    vanishing = [node.stream("/v1/events/a") for _ in range(3)]
    for stream in quick + stalled + vanishing:
        assert stream.next()["type"] == "subscribed"
    client = node.client()
    values = [str(number).ljust((10, 2_000, 100_000)[number % 3], "x") for number in range(60)]
    for number, value in enumerate(values):
        client.put("a", value)
        if number == 10:
            for stream in vanishing:
                stream.socket.shutdown()
        for stream in quick:
            assert stream.next()["value"] == value
    for stream in stalled:
        assert [stream.next(10 * harness.slowness)["value"] for _ in values] == values
    return node


def skip_without_ring():
    ring = LIBC.syscall(IO_URING_SETUP, 1, ctypes.create_string_buffer(256))
    if ring < 0:
        raise unittest.SkipTest(f"this machine forbids io_uring: {os.strerror(ctypes.get_errno())}")
    os.close(ring)


def test_a_broadcast_uses_the_ring(make_cluster):
    skip_without_ring()
    assert has_ring(broadcast(make_cluster))
    assert has_ring(broadcast(make_cluster, UNUSED_CALL, KILL_PROCESS))


def test_a_broadcast_arrives_if_the_ring_is_forbidden(make_cluster):
    assert not has_ring(broadcast(make_cluster, IO_URING_SETUP))


def test_a_broadcast_arrives_if_the_ring_refuses_the_sends(make_cluster):
    assert not has_ring(broadcast(make_cluster, IO_URING_ENTER))


def test_a_broadcast_arrives_if_a_filter_kills_for_the_ring(make_cluster):
    # ThreadSanitizer adds a thread to the child that tries the ring, so that child would outlive its own thread.
    with open(harness.binary, "rb") as file:
        kill_thread = KILL_PROCESS if b"__tsan_init\0" in file.read(1 << 20) else KILL_THREAD
    for call, action in (IO_URING_SETUP, KILL_PROCESS), (IO_URING_ENTER, kill_thread), (IO_URING_SETUP, TRAP):
        assert not has_ring(broadcast(make_cluster, call, action))


class SecureNode:
    """A single node with TLS, and clients that follow the events of "a"."""

    def __init__(self, make_cluster, forbidden):
        cluster = make_cluster(size=1, options=("--client-timeout-ms", "100000"), start=False)
        self.node, self.directory = cluster.nodes[0], pathlib.Path(cluster.directory)
        authority = Certificate(self.directory, "ca")
        Certificate(self.directory, "server", authority, self.node.host)
        self.trust = ssl.create_default_context(cadata=authority.text)
        self.trust.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if forbidden:
            self.node.enter = lambda: forbid(forbidden, FAIL)
        self.node.start("--tls-cert", f"{self.directory}/server.crt", "--tls-key", f"{self.directory}/server.key")
        self.timeout = 20 * harness.slowness
        self.writer = http.client.HTTPSConnection(self.node.host, self.node.http_port, timeout=self.timeout,
                                                  context=self.trust)
        wait_until(lambda: self.request("GET", "/readyz") == 200, self.timeout, "the node is ready")

    def request(self, method, path, body=None):
        try:
            self.writer.request(method, path, body)
            response = self.writer.getresponse()
        except OSError:
            self.writer.close()
            raise
        response.read()
        return response.status

    def put(self, value):
        assert self.request("PUT", "/v1/raw/a", value) in (200, 201)

    def subscribe(self, is_slow=False):
        plain = socket.socket()
        if is_slow:  # small segments also keep the node's send buffer small
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 500)
        plain.settimeout(self.timeout)
        plain.connect((self.node.host, self.node.http_port))
        secure = self.trust.wrap_socket(plain, server_hostname=self.node.host, suppress_ragged_eofs=False)
        stream = websocket.create_connection(f"wss://{self.node.host}:{self.node.http_port}/v1/events/a", self.timeout,
                                             socket=secure, skip_utf8_validation=True)
        assert json.loads(stream.recv())["type"] == "subscribed"
        return stream


def next_value(stream):
    while (message := json.loads(stream.recv()))["type"] == "progress":
        pass
    return message["value"]


def check_slow_readers_and_closing(secure):
    quick, slow, vanishing = ([secure.subscribe(is_slow) for _ in range(3)] for is_slow in (False, True, True))
    # The slow readers' sockets fill up within a message of one record. Later messages need several.
    values = [str(number).ljust(3_000 if number < 150 else (10, 7_000, 50_000)[number % 3], "x") for number in range(180)]
    for number, value in enumerate(values):
        secure.put(value)
        if number in (5, 100, 160):
            vanishing.pop().shutdown()
        for stream in quick:
            assert next_value(stream) == value
    for stream in slow:
        assert [next_value(stream) for _ in values] == values
    for stream in quick + slow:
        stream.send_close()
    for stream in quick + slow:
        while stream.recv_frame().opcode != websocket.ABNF.OPCODE_CLOSE:
            pass
        assert stream.sock.recv(1) == b""  # without the closing alert of TLS, this would raise
        stream.shutdown()


def check_key_updates(secure):
    """Python can't ask for new keys. For `openssl s_client`, the line "K" does."""
    other, path = secure.subscribe(), secure.directory / "received"
    address = f"{secure.node.host}:{secure.node.http_port}"
    command = ["openssl", "s_client", "-msg", "-connect", address, "-CAfile", f"{secure.directory}/ca.crt"]
    with path.open("wb") as output, subprocess.Popen(harness.dying_with_parent(command), stdin=subprocess.PIPE,
                                                     stdout=output, stderr=subprocess.DEVNULL, bufsize=0) as client:
        def wait_for(text, count=1):
            wait_until(lambda: path.read_bytes().count(text.encode()) >= count, secure.timeout, f"s_client prints {text}")

        try:
            client.stdin.write(f"GET /v1/events/a HTTP/1.1\r\nHost: {address}\r\n\r\n".encode())
            wait_for('"subscribed"')
            for number in range(1, 6):
                client.stdin.write(b"K\n")
                wait_for(">>> TLS 1.3, Handshake [length 0005], KeyUpdate", number)
                for value in f"first {number}", f"second {number}":
                    secure.put(value)
                    assert next_value(other) == value
                    wait_for(f'"{value}"')
                wait_for("<<< TLS 1.3, Handshake [length 0005], KeyUpdate", number)
        finally:
            client.kill()
    other.shutdown()


def broadcast_over_tls(make_cluster, forbidden=None):
    secure = SecureNode(make_cluster, forbidden)
    with contextlib.closing(secure.writer):
        check_slow_readers_and_closing(secure)
        check_key_updates(secure)
    return secure.node


def test_a_broadcast_over_tls_uses_the_ring(make_cluster):
    skip_without_ring()
    assert has_ring(broadcast_over_tls(make_cluster))


def test_a_broadcast_over_tls_arrives_without_the_ring(make_cluster):
    for call in IO_URING_SETUP, IO_URING_ENTER:
        assert not has_ring(broadcast_over_tls(make_cluster, call))
