"""No request within the limits multiplies in the memory or in the logs of a small node.

Each route and WebSocket command gets its most multiplying bodies from a token without a right to it.
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import string

import grpc
import websocket

import cluster as harness
import greedy
from api_operations import examples
from audit_log import AuditLog
from client import bearer
from etcd_grpc import Grpc
from greedy import MIB
from stores import eventually
from stream_socket import Socket
from wire_format import PROTOBUF, field

SEED = 163
BODY_BYTES_MAX = 6 * MIB
MESSAGE_BYTES_MAX = 2 * MIB
JSON_VALUES_MAX = 127_000
AT_ONCE = 12
PEAK_BYTES_MAX = 160 * MIB
LINE_BYTES_MAX = 64 << 10
RESPONSE_BYTES_MAX = 64 << 10


def compact(document):
    return json.dumps(document, separators=(",", ":")).encode()


def short_names(count):
    lengths = (itertools.product(string.ascii_letters, repeat=length) for length in itertools.count(1))
    return ["".join(name) for name in itertools.islice(itertools.chain.from_iterable(lengths), count)]


def long_folder(draw, length=4000):
    """JSON needs six bytes for a control character."""
    return draw.choice("x\x01") * draw.randint(length - 100, length) + "/"


def any_json(bytes_max):
    depth = bytes_max // 2 - 20
    yield b'{"value":' + b"[" * depth + b"]" * depth + b"}"
    yield b"[" * bytes_max
    yield compact({"operations": [{}] * (bytes_max // 4)})


def any_protobuf(bytes_max):
    """Each of these fields takes two to four bytes, and an object in memory."""
    for piece in (field(1, b""), field(1, field(1, b"")), field(15, b""), b"\x7b\x7c"):
        yield piece * (bytes_max // len(piece))
    yield field(1, field(1, field(15, b"") * (bytes_max // 2 - 10)))


def transactions(draw):
    """Each has as many operations as it may, or as the reader of JSON lets pass."""
    for count in (10_000, JSON_VALUES_MAX // 4):
        yield {"comment": "\x01" * 500, "operations": [{"put": {"name": name, "value": ""}} for name in short_names(count)]}
    yield {"operations": [{"delete": {"name": long_folder(draw, 4000) + name}} for name in short_names(70)]}
    yield {"operations": [{"get": {"name": name}} for name in short_names(10_000)]}


def plans(draw):
    """Returns the bodies of each operation."""
    folder, comment = long_folder(draw), "\x01" * 500
    bodies = {
        "sync": [{"prefix": long_folder(draw, 30_000), "values": dict.fromkeys(short_names(10_000), "")},
                 {"prefix": folder, "values": dict.fromkeys(short_names(JSON_VALUES_MAX), "")},
                 {"prefix": "a/", "prune": True, "values": dict.fromkeys(short_names(JSON_VALUES_MAX), 1)}],
        "undo": [{"indexes": list(range(1, 10_001)), "names": short_names(10_000)}],
        "revert": [{"all": True, "to": 1, "names": short_names(20_000)}],
        "copy": [{"from": "filled/", "to": folder}],
        "rename": [{"from": "filled/", "to": folder}],
    }
    return {name: [{**body, "comment": comment, **more} for body in each for more in ({}, {"dry_run": True})]
            for name, each in bodies.items()}


def http_requests(cluster, draw):
    own = {**plans(draw), "transact": list(transactions(draw))}
    for operation, method, target, _ in examples(cluster, "name"):
        types = operation.get("requestBody", {}).get("content", {})
        parameters = {each["name"] for each in operation["parameters"] if each["in"] == "query"}
        if query := "&".join(f"{each}={'%01' * 2000}" for each in sorted(parameters & {"prefix", "after", "search", "by"})):
            yield method, f"{target.partition('?')[0]}?{query}", None, {}, 1
        if "application/json" in types:
            yield from ((method, target, body, {}, 1) for body in any_json(BODY_BYTES_MAX))
            # The last body of each route has the most entries, so it is the one to send many times at once.
            bodies = own.pop(operation["operationId"], ())
            yield from ((method, target, compact(body), {}, AT_ONCE if body is bodies[-1] else 1) for body in bodies)
        if "application/x-protobuf" in types:
            yield from ((method, target, body, PROTOBUF, 2) for body in any_protobuf(BODY_BYTES_MAX))
    assert not own, own.keys()


def socket_messages(draw):
    """Yields the message and its subprotocol."""
    documents = [*transactions(draw), {"txn": {"operations": [{"put": {}}] * (JSON_VALUES_MAX // 2)}},
                 {"txn": {"operations": [{"get": {}}] * (JSON_VALUES_MAX // 2 - 2) + [{"typo": 1}]}},
                 {"subscribe": {"kind": "watch", "prefix": True, "name": long_folder(draw)}},
                 {"subscribe": dict.fromkeys(short_names(JSON_VALUES_MAX), 0)}, {"unsubscribe": [[]] * JSON_VALUES_MAX},
                 {"name": long_folder(draw, 300_000), "input": {"get": {}}}]
    for body in (*(compact({"id": 1, **document}) for document in documents), *any_json(MESSAGE_BYTES_MAX)):
        yield body, "cairn.v1.json"
    for command in (2, 3, 4, 8):
        yield from ((field(1, 1) + field(command, body), "cairn.v1.proto") for body in any_protobuf(MESSAGE_BYTES_MAX))


class SmallNode:
    def __init__(self, make_cluster):
        greedy.skip_with_sanitizer()
        self.cluster = make_cluster(1, start=False, etcd=True)
        self.node = self.cluster.nodes[0]
        self.node.environment["CAIRN_ACCESS_LOG"] = os.path.join(self.cluster.directory, "access")
        AuditLog(self.node)
        greedy.start_with_memory(self.cluster, 256 * MIB).require_tokens()
        operations = [{"put": {"name": f"filled/{name}", "value": ""}} for name in short_names(10_000)]
        assert self.node.client().request("POST", "/v1/txn", {"operations": operations}).status == 200
        self.token, _ = self.cluster.create_token("read another/")
        self.request_count = 0

    def log_lines(self):
        paths = (self.node.log_path, *(self.node.environment[f"CAIRN_{kind}_LOG"] for kind in ("ACCESS", "AUDIT")))
        return [line for path in paths for line in pathlib.Path(path).read_bytes().splitlines()]

    def check(self, label, send, at_once):
        """`send` returns the size of the response."""
        self.request_count += at_once
        with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
            sizes = [pool.submit(send) for _ in range(at_once)]
        assert self.node.running, ("the node has ended", label)
        assert greedy.peak_bytes(self.node) < PEAK_BYTES_MAX, (label, greedy.peak_bytes(self.node) // MIB)
        assert max(size.result() for size in sizes) < RESPONSE_BYTES_MAX, label

    def finish(self):
        assert self.node.client().put("a", "x").status == 201
        self.node.terminate()  # it then has written all lines
        lines = [line for line in self.log_lines() if b'"token_name":"tests"' not in line]
        assert self.request_count <= len(lines) < 3 * self.request_count + 50, (len(lines), self.request_count)
        assert len(longest := max(lines, key=len)) < LINE_BYTES_MAX, longest[:300]

    def request(self, method, target, body, headers):
        node = self.node
        with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, 60 * harness.slowness)) as connection:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):  # a refusal may come before the body's end
                connection.request(method, target, body, {**bearer(self.token), **headers})
            response = connection.getresponse()
            assert response.status != 500
            return 0 if response.chunked else len(response.read())

    def command(self, message, protocol):
        with contextlib.closing(Socket(self.node, subprotocols=[protocol], header=bearer(self.token))) as client:
            client.socket.set_mask_key(bytes)  # of zeros; the library's masking is slow
            is_text = protocol.endswith("json")
            client.socket.send(message, websocket.ABNF.OPCODE_TEXT if is_text else websocket.ABNF.OPCODE_BINARY)
            return len(client.socket.recv_data()[1])


def test_no_route_multiplies_a_request(make_cluster):
    small = SmallNode(make_cluster)
    for *request, at_once in http_requests(small.cluster, random.Random(SEED)):
        small.check((request[0], request[1][:50], (request[2] or b"")[:50]), lambda: small.request(*request), at_once)
    small.finish()


def test_no_command_multiplies_a_message(make_cluster):
    small = SmallNode(make_cluster)
    for message, protocol in socket_messages(random.Random(SEED)):
        small.check(message[:50], lambda: small.command(message, protocol), 2)
    small.finish()


def test_no_waiting_etcd_call_keeps_the_fields_that_it_ignores(make_cluster):
    small = SmallNode(make_cluster)
    small.cluster.wait_for_etcd()
    with contextlib.closing(Grpc(small.node.etcd_port, token=small.cluster.token)) as client, \
            grpc.insecure_channel(small.node.etcd_address) as channel:
        lock, metadata = channel.unary_unary("/v3lockpb.Lock/Lock"), [("token", small.cluster.token)]

        def request(unknown_count):
            return field(1, "lock") + field(2, client.grant(3600)) + field(15, b"") * unknown_count

        lock(request(0), metadata=metadata)
        assert "too large" in lock.future(request(201_000), metadata=metadata).exception().details()
        waiting = []
        for count in range(2, 22):
            waiting.append(lock.future(request(199_000), metadata=metadata))
            eventually(lambda: len(small.node.values("lock/")) == count, "the call waits")
        assert greedy.peak_bytes(small.node) < PEAK_BYTES_MAX // 2
