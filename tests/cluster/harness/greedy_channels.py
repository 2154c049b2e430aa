"""Connections for greedy.py, with one interface for all transports. They drop what they read, to leave the CPU to nodes.

send(request, write=None)   sends a request. write(send_part, data) can do that at a pace of its own
take()                      reads a response or a message of a stream, and returns its status
peek()                      returns the status of a response, of which it reads as little as it can
drop_response()             reads the rest of that response
message()                   returns the next message of a stream

A status is that of HTTP, also for the other transports. A connection or call that is cut raises one of CUT.
"""
import contextlib
import http.client
import json
import socket
import struct

import hpack

import cluster as harness
import raw_grpc

CUT = (OSError, http.client.HTTPException)
PIECE_BYTES = 1 << 18
SHORT_BYTES = 1000  # no error is longer
STATUS_OF_GRPC_CODE = {0: 200, 4: 504, 8: 429, 11: 410, 14: 503}


def at_once(send_part, data):
    send_part(data)


def status_of_message(message):
    """Of a stream, in JSON or protobuf."""
    if len(message) > SHORT_BYTES:
        return 200
    if b"too many requests" in message:
        return 429
    if b'"error":' in message:
        error = json.loads(message)["error"]
        return error.get("status") or STATUS_OF_GRPC_CODE.get(error.get("grpc_code"), 400)
    return 400 if b"etcdserver:" in message else 200


class Http:
    """A request is (method, target, body)."""

    def __init__(self, host, port, token, is_slow):
        self.authorization = f"Authorization: {token}\r\n" if token else ""
        self.response = None
        self.socket = socket.socket()
        if is_slow:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.settimeout(60 * harness.slowness)
        try:
            self.socket.connect((host, port))
        except OSError:
            self.socket.close()
            raise

    def close(self):
        if self.response:
            self.response.close()
        self.socket.close()

    def send(self, request, write=at_once):
        method, target, body = request
        head = f"{method} {target} HTTP/1.1\r\nHost: localhost\r\n{self.authorization}"
        if body:
            head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        with contextlib.suppress(BrokenPipeError):  # a node may refuse a body before it has read all of it
            write(self.socket.sendall, f"{head}\r\n".encode() + body)

    def peek(self):
        self.response = http.client.HTTPResponse(self.socket)
        self.response.begin()
        return self.response.status

    def take(self):
        status = self.peek()
        self.drop_response()
        return status

    def drop_response(self):
        while self.response.read(PIECE_BYTES):
            pass


class JsonLines(Http):
    """A stream of etcd's JSON gateway."""

    def message(self):
        if not (line := self.response.readline()):
            raise ConnectionError("the stream has ended")
        return line

    def take(self):
        if self.response is None:
            self.peek()
        return status_of_message(self.message()) if self.response.status == 200 else self.response.status


def text_frame(payload):
    """Its mask is zero, which changes nothing."""
    size = len(payload)
    length = struct.pack(">B", 0x80 | size) if size < 126 else struct.pack(">BH", 0xfe, size) if size < 1 << 16 \
        else struct.pack(">BQ", 0xff, size)
    return b"\x81" + length + bytes(4) + payload


def commands(*bodies):
    """For /v1/stream. Their ids count from 1."""
    return b"".join(text_frame(json.dumps({"id": number, **body}).encode()) for number, body in enumerate(bodies, 1))


class WebSocket(Http):
    """A request is any number of frames."""

    def __init__(self, host, port, token, is_slow, path):
        super().__init__(host, port, token, is_slow)
        self.input = self.socket.makefile("rb")
        try:
            self.socket.sendall(
                f"GET {path} HTTP/1.1\r\nHost: localhost\r\n{self.authorization}Connection: Upgrade\r\n"
                f"Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {'A' * 22}==\r\n\r\n".encode())
            status = int(self._read(12)[9:])
            self.input.readline()
            http.client.parse_headers(self.input)
            assert status in (101, 429, 503), f"{path}: {status}"
            if status != 101:
                raise ConnectionRefusedError(status)
        except BaseException:
            self.close()
            raise

    def close(self):
        self.input.close()
        super().close()

    def _read(self, size):
        if len(data := self.input.read(size)) < size:
            raise ConnectionError("the node has disconnected")
        return data

    def send(self, request, write=at_once):
        write(self.socket.sendall, request)

    def message(self):
        parts = []
        while True:
            first, size = self._read(2)
            if size >= 126:
                size = int.from_bytes(self._read(2 if size == 126 else 8), "big")
            payload = self._read(size)
            if first == 0x88:
                raise ConnectionError(f"closed with {int.from_bytes(payload[:2], 'big')}")
            if not first & 8:  # not a ping
                parts.append(payload)
                if first & 0x80:
                    return b"".join(parts)

    def take(self):
        return status_of_message(self.message())

    peek = take


class Grpc(raw_grpc.RawGrpc):
    """A request is (method, framed messages, whether it is a stream)."""

    def __init__(self, node, token, is_slow, window=raw_grpc.WINDOW_MAX):
        super().__init__(node, window, token)
        self.socket.settimeout(60 * harness.slowness)
        if is_slow:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        self.open = []  # the calls that take() waits for: their numbers, and whether they are streams

    def close(self):
        self.__exit__()

    def wait(self, is_done):
        super().wait(lambda: self.is_closed or is_done())
        if not is_done():
            raise ConnectionError("the node has disconnected")

    def _receive(self):
        try:
            super()._receive()
        except (struct.error, hpack.HPACKError):
            if self.input.peek(1):
                raise
            self.is_closed = True  # within a frame

    def send(self, request, write=at_once):
        if isinstance(request, bytes):  # frames
            super().send(request)
            return
        method, data, is_stream = request
        number = self.begin(method, ends=False)
        self.open.append((number, is_stream))
        write(lambda part: self.send_data(number, part, ends=False), data)
        if not is_stream and not self.calls[number].is_over:
            self.send_data(number, b"", ends=True)

    @staticmethod
    def _status(call):
        if "grpc-status" not in call.headers:
            raise ConnectionResetError(f"the call was reset with {call.reset}")
        return STATUS_OF_GRPC_CODE.get(call.status[0], 400)

    def peek(self):
        call = self.calls[self.open[0][0]]
        self.wait(lambda: call.data or call.is_over)
        return 200 if call.data else self._status(call)

    def message(self):
        """The next one of the oldest stream, or None after its end."""
        call = self.calls[self.open[0][0]]

        def end():
            return 5 + int.from_bytes(call.data[1:5], "big")
        self.wait(lambda: len(call.data) >= end() or call.is_over)
        if len(call.data) < end():
            return None
        message = bytes(call.data[5:end()])
        del call.data[:end()]
        return message

    def take(self):
        number, is_stream = self.open[0]
        call = self.calls[number]
        if is_stream:
            message = self.message()
            return self._status(call) if message is None else status_of_message(message)
        self.wait(lambda: call.data.clear() or call.is_over)
        del self.open[0], self.calls[number]
        return self._status(call)

    drop_response = take
