"""The most expensive requests that a client can send."""
import base64
import contextlib
import json
import socket

import websocket

import bulk
import metrics
from client import wait_until

MIB = 1 << 20
JSON = {"Content-Type": "application/json"}
PROTOBUF = {"Content-Type": "application/x-protobuf"}


def _text(document):
    return json.dumps(document).encode()


def _long_members(size):
    return _text({f"{'x' * (size // 2000 - 20)}{i}": 0 for i in range(2000)})


def _open_socket(node, messages):
    connection = websocket.create_connection(f"ws://{node.host}:{node.http_port}/v1/stream", timeout=120,
                                             skip_utf8_validation=True)
    connection.sock.sendall(b"".join(
        websocket.ABNF.create_frame(message, websocket.ABNF.OPCODE_TEXT).format() for message in messages))
    return connection


def requests(node):
    """Yields (description, function that sends it and returns the status, expected status). Call each in turn."""
    client = node.client(timeout=120)

    def http(method, path, body=None, headers=None):
        return lambda: client.request(method, path, body, headers or JSON).status

    def transaction(operations):
        return http("POST", "/v1/txn", _text({"operations": operations}))

    def web_socket(*messages):
        def send():
            connection = _open_socket(node, messages)
            answers = (json.loads(connection.recv()) for _ in messages)
            first = next(answer for answer in answers if answer["id"] in (None, 1))
            connection.shutdown()
            return first.get("error", {"status": 200})["status"]
        return send

    escapes = "\x01" * MIB
    binary = base64.b64encode(b"\xff" * MIB).decode()
    yield "set 1 MiB", http("PUT", "/v1/raw/plain", b"x" * MIB), 201
    yield "set 1 MiB of JSON escapes", http("PUT", "/v1/values/escapes", _text({"value": escapes})), 201
    yield "set 1 MiB in base64", http("PUT", "/v1/values/binary", _text({"value_base64": binary, "ttl": "1h"})), 201
    yield "set 1 MiB in protobuf's JSON", http("POST", "/v1/values/binary", _text({"set": {"value": binary}})), 200
    yield "get 1 MiB of JSON escapes", http("GET", "/v1/values/escapes"), 200
    yield "get 1 MiB in base64", http("GET", "/v1/values/binary"), 200
    yield "get 1 MiB in protobuf's JSON", http("POST", "/v1/values/binary", _text({"get": {}})), 200
    yield "list large values", http("GET", "/v1/values"), 200
    yield "2,000 long JSON members", http("POST", "/v1/txn", _long_members(6 * MIB)), 400
    yield "2,000 short JSON members", http("POST", "/v1/txn", _long_members(60000)), 400
    yield "3 million protobuf operations", http("POST", "/v1/txn", b"\x0a\x00" * 3 * MIB, PROTOBUF), 400
    get = {"get": {"name": "escapes"}}
    yield "transaction: get 4 MiB", transaction([get] * 4), 200
    yield "transaction: get 64 MiB", transaction([get] * 64), 400
    put = {"put": {"name": "new", "value": "x" * MIB}}
    yield "transaction: set 1 MiB, get it 127 times", transaction([put] + [{"get": {"name": "new"}}] * 127), 400
    yield "WebSocket: set 1 MiB", web_socket(_text({"id": 1, "name": "binary", "input": {"set": {"value": binary}}})), 200
    yield "WebSocket: 2,000 long JSON members", web_socket(_long_members(2 * MIB)), 400
    gets = [_text({"id": i, "name": "binary", "input": {"get": {}}}) for i in range(128)]
    yield "WebSocket: get 1 MiB 128 times", web_socket(*gets), 200
    watches = [_text({"id": i, "subscribe": {"kind": "watch", "name": "plain"}}) for i in range(200)]
    yield "WebSocket: watch 1 MiB 200 times", web_socket(*watches), 200
    yield "WebSocket: transaction that gets 4 MiB", web_socket(_text({"id": 1, "txn": {"operations": [get] * 4}})), 200
    for lease in range(11):
        assert client.put(f"leases/{lease}", "x").status == 201
        for first in range(0, 10000, 125):
            assert transaction([{"put": {"name": f"tied/{lease}/{i}", "value": "x", "lease": f"leases/{lease}"}}
                                for i in range(first, first + 125)])() == 200
    yield "list the values of a lease", http("GET", "/v1/values?lease=leases/0&details=true&limit=1000"), 200
    yield "search the values of a lease", http("GET", "/v1/values?lease=leases/0&search=nothing"), 200
    yield "list leases", http("GET", "/v1/values?only=expiring,leases&details=true"), 200
    yield "search tied values", http("GET", "/v1/values?only=leases,tied&prefix=tied/&search=nothing"), 200
    yield "delete a lease with 10,000 values", http("DELETE", "/v1/values/leases/0"), 200
    yield "delete 10 such leases", http("DELETE", "/v1/values?prefix=leases/"), 409
    yield "transaction: 10,000 puts", transaction([{"put": {"name": f"many/{i}", "value": "x"}} for i in range(10000)]), 200
    yield "transaction: 10,000 gets", transaction([{"get": {"name": f"many/{i}"}} for i in range(10000)]), 200
    yield "copy 10,000 values", http("POST", "/v1/copy?timeout=60s", _text({"from": "many/", "to": "copied/"})), 200
    yield "rename too many values", http("POST", "/v1/rename?timeout=60s", _text({"from": "many/", "to": "moved/"})), 409


def floods(node):
    """Yields (description, function that sends many requests at once and checks the answers). Call each in turn."""
    client = node.client(timeout=120)

    def at_once(count, request, status):
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(socket.create_connection((node.host, node.http_port), timeout=120))
                           for _ in range(count)]
            wait_until(lambda: metrics.of(node)["cairn_http_connections"].total() > count, 60, "all are accepted")
            node.pause()
            for connection in connections:
                connection.sendall(f"{request} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            node.resume()
            for connection in connections:
                assert (answer := connection.recv(12)) == f"HTTP/1.1 {status}".encode(), answer

    def queued_bytes():
        return metrics.of(node)["cairn_queue_depth"].value(queue="stream_bytes")

    def watch_nested_prefixes():
        watches = [_text({"id": i, "subscribe": {"kind": "watch", "name": "n" * i, "prefix": True}}) for i in range(1, 500)]
        connection = _open_socket(node, watches)
        for _ in watches:
            connection.recv()
        for first in range(0, 1024, 128):
            puts = [{"put": {"name": f"{'n' * 500}{i}", "value": ""}} for i in range(first, first + 128)]
            assert client.request("POST", "/v1/txn", _text({"operations": puts}), JSON).status == 200
        assert client.request("DELETE", "/v1/values?prefix=n").status == 200
        wait_until(lambda: queued_bytes() > 50 * MIB, 60, "the unread events of all watches count")
        connection.shutdown()
        wait_until(lambda: queued_bytes() < 50 * MIB, 60, "the node frees them")

    bulk.write(node, (f"a-prefix-with-too-many-values/{i}" for i in range(10001)))
    yield "deletes of a prefix that fail", lambda: at_once(600, "DELETE /v1/values?prefix=a-&timeout=60s", 409)
    assert client.request("PUT", "/v1/raw/escapes", b"\x01" * 250000).status == 201
    yield "gets of 250 kB", lambda: at_once(70, "GET /v1/values/escapes", 200)
    yield "watches of nested prefixes", watch_nested_prefixes
