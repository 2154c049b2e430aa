"""Very many small values: sets them quickly, over /v1/stream in protobuf, and watches them."""
import itertools
import math
import socket
import time

import websocket

from cluster import in_store

_WINDOW = 127  # commands on their way on one WebSocket; a node allows 128
_SOCKETS = 8


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def _field(number, data):
    return bytes([number << 3 | 2, len(data)]) + data


def _set_input(ttl):
    """Fields of cairn.server.v1.ClientMessage: sets the value "x"; `ttl` in seconds."""
    duration = b"" if ttl == math.inf else _field(2, b"\x08" + _varint(int(ttl)) + b"\x10" + _varint(int(ttl % 1 * 1e9)))
    return _field(4, _field(2, _field(1, b"x") + duration))


def _frame(number, command, name):
    message = b"\x08" + bytes([number]) + command + _field(5, name.encode())
    assert len(message) < 126, "this needs a longer frame header"
    return b"\x82" + bytes([0x80 | len(message)]) + bytes(4) + message  # masked with zeros: as it is


def _receive_outputs(connection, count):
    received, at = b"", 0
    while count:
        while len(received) < at + 2 or len(received) < at + 2 + received[at + 1]:
            data = connection.recv(1 << 18)
            assert data, "the node closed the connection"
            received, at = received[at:] + data, 0
        end = at + 2 + received[at + 1]
        assert received[at] == 0x82 and received[at + 4] == 0x5A, f"no output: {received[at:end]}"
        at, count = end, count - 1


def write(node, names, expire_at=math.inf):
    """Sets each to "x". With `expire_at`, in time.monotonic(), all expire then."""
    names = iter(names)
    sockets = [websocket.create_connection(in_store(f"ws://{node.host}:{node.http_port}/v1/stream"), timeout=30,
                                           subprotocols=["cairn.v1.proto"]) for _ in range(_SOCKETS)]
    expected = dict.fromkeys(sockets, 0)
    try:
        for connection in itertools.cycle(sockets):
            _receive_outputs(connection.sock, expected[connection])
            command = _set_input(expire_at - time.monotonic())
            frames = [_frame(i, command, name) for i, name in enumerate(itertools.islice(names, _WINDOW), 1)]
            connection.sock.sendall(b"".join(frames))
            expected[connection] = len(frames)
            if not any(expected.values()):
                return
    finally:
        for connection in sockets:
            connection.shutdown()


def watch(node, prefix, count):
    """Watches all names with the prefix until `count` messages came, without a look into them."""
    with socket.create_connection((node.host, node.http_port), timeout=30) as connection:
        connection.sendall(f"GET /v1/watch/{prefix}?prefix=true HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        last = b""
        while count > 0:
            data = last + connection.recv(1 << 18)
            assert len(data) > len(last), "the node ended the watch"
            count -= data.count(b"}\n")
            last = data[-1:]
