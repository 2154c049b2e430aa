"""A gRPC client on a bare socket, which sends whatever frames a test wants and opens windows only when told to."""
import collections
import socket
import struct
import urllib.parse

import hpack

import cluster as harness
import etcd_grpc

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, _, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM, ACK, END_HEADERS = 1, 1, 4
NO_ERROR, INTERNAL_ERROR, CANCEL, ENHANCE_YOUR_CALM = 0, 2, 8, 11
DEADLINE_EXCEEDED = 4
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
OWN_PING = b"own ping"
FRAME_BYTES = 16384
WINDOW_MAX = 2**31 - 1


def frame(kind, flags=0, stream=0, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def framed(method, **request):
    message = etcd_grpc.encode(method, request)
    return struct.pack(">BI", 0, len(message)) + message


class Call:
    def __init__(self):
        self.headers = {}
        self.data = bytearray()
        self.reset = None  # the error code of RST_STREAM
        self.is_ended = False  # by END_STREAM
        self.window = 65535  # for sending

    @property
    def is_over(self):
        return self.is_ended or self.reset is not None

    @property
    def status(self):
        return int(self.headers["grpc-status"]), urllib.parse.unquote(self.headers.get("grpc-message", ""))

    def messages(self, method):
        """Those that are complete."""
        found, at = [], 0
        while (end := at + 5 + int.from_bytes(self.data[at + 1:at + 5], "big")) <= len(self.data):
            found.append(etcd_grpc.decode(method, bytes(self.data[at + 5:end])))
            at = end
        return found


class RawGrpc:
    """`window` is the initial one of streams. The connection's never closes."""

    def __init__(self, node, window=WINDOW_MAX, token=None, tls=None):
        self.socket = socket.create_connection((node.host, node.etcd_port), 15 * harness.slowness)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=node.host)
        self.input = self.socket.makefile("rb")
        self.encoder, self.decoder = hpack.Encoder(), hpack.Decoder()
        self.token = token
        self.calls = collections.defaultdict(Call)
        self.next_stream = 1
        self.goaway = None  # the last stream, and the error code
        self.pongs = 0
        self.is_closed = False
        self.send(PREFACE + frame(SETTINGS, payload=struct.pack(">HI", 4, window)))
        self.open_window(0, WINDOW_MAX - 65535)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send(self, data):
        self.socket.sendall(data)

    def open_window(self, stream, size):
        self.send(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", size)))

    def head(self, method, headers=None, flags=END_HEADERS):
        """A new stream and its first frames. A header with the value None is left out."""
        fields = {":method": "POST", ":scheme": "http", ":path": method if "/" in method else etcd_grpc.path_of(method),
                  ":authority": "localhost", "content-type": "application/grpc", "token": self.token, **(headers or {})}
        block = self.encoder.encode([field for field in fields.items() if field[1] is not None], huffman=False)
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        parts = [block[at:at + FRAME_BYTES] for at in range(0, len(block), FRAME_BYTES)]
        return stream, b"".join(frame(CONTINUATION if i else HEADERS, flags if i == len(parts) - 1 else 0, stream, part)
                                for i, part in enumerate(parts))

    def begin(self, method, data=b"", ends=True, headers=None):
        stream, frames = self.head(method, headers)
        self.send(frames)
        self.send_data(stream, data, ends)
        return stream

    def send_data(self, stream, data, ends):
        """Within the node's windows. Returns how much it could send before the call ended."""
        call, sent = self.calls[stream], 0
        while sent < len(data):
            self.wait(lambda: call.window > 0 or call.is_over)
            if call.is_over:
                return sent
            part = data[sent:sent + min(call.window, FRAME_BYTES)]
            self.send(frame(DATA, 0, stream, part))
            call.window -= len(part)
            sent += len(part)
        if ends:
            self.send(frame(DATA, END_STREAM, stream))
        return sent

    def finish(self, stream):
        self.wait(lambda: self.calls[stream].is_over)
        return self.calls[stream]

    def call(self, method, headers=None, **request):
        return self.finish(self.begin(method, framed(method, **request), headers=headers))

    def watch(self, **fields):
        return self.begin("Watch", framed("Watch", create_request=fields), ends=False)

    def ping(self):
        """Returns when the node has read everything before."""
        before = self.pongs
        self.send(frame(PING, payload=OWN_PING))
        self.wait(lambda: self.pongs > before)

    def wait(self, is_done):
        while not is_done():
            assert not self.is_closed, f"the node disconnected; GOAWAY: {self.goaway}"
            self._receive()

    def wait_closed(self):
        self.wait(lambda: self.is_closed)

    def _receive(self):
        try:
            header = self.input.read(9)
        except ConnectionResetError:
            header = b""
        if len(header) < 9:
            self.is_closed = True
            return
        kind, flags, stream = struct.unpack(">BBI", header[3:])
        payload = self.input.read(int.from_bytes(header[:3], "big"))
        if kind in (DATA, HEADERS) and flags & END_STREAM:
            self.calls[stream].is_ended = True
        if kind == DATA:
            self.calls[stream].data += payload
        elif kind == HEADERS:
            self.calls[stream].headers.update(self.decoder.decode(payload))
        elif kind == RST_STREAM:
            self.calls[stream].reset = int.from_bytes(payload, "big")
        elif kind == WINDOW_UPDATE and stream != 0:
            self.calls[stream].window += int.from_bytes(payload, "big")
        elif kind == GOAWAY:
            self.goaway = struct.unpack(">II", payload[:8])
        elif kind == PING and flags & ACK and payload == OWN_PING:
            self.pongs += 1
