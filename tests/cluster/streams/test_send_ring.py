"""Broadcasts go through io_uring where the kernel allows it, and through plain system calls elsewhere."""
import contextlib
import ctypes
import errno
import os
import pathlib
import struct
import unittest

import cluster as harness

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


def test_a_broadcast_uses_the_ring(make_cluster):
    ring = LIBC.syscall(IO_URING_SETUP, 1, ctypes.create_string_buffer(256))
    if ring < 0:
        raise unittest.SkipTest(f"this machine forbids io_uring: {os.strerror(ctypes.get_errno())}")
    os.close(ring)
    assert has_ring(broadcast(make_cluster))
    assert has_ring(broadcast(make_cluster, UNUSED_CALL, KILL_PROCESS))


def test_a_broadcast_arrives_if_the_ring_is_forbidden(make_cluster):
    assert not has_ring(broadcast(make_cluster, IO_URING_SETUP))


def test_a_broadcast_arrives_if_the_ring_refuses_the_sends(make_cluster):
    assert not has_ring(broadcast(make_cluster, IO_URING_ENTER))


def test_a_broadcast_arrives_if_a_filter_kills_for_the_ring(make_cluster):
    for call, action in (IO_URING_SETUP, KILL_PROCESS), (IO_URING_ENTER, KILL_THREAD), (IO_URING_SETUP, TRAP):
        assert not has_ring(broadcast(make_cluster, call, action))
