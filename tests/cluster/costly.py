"""The most expensive requests that a client can send."""
import base64
import json

import websocket

MIB = 1 << 20
JSON = {"Content-Type": "application/json"}
PROTOBUF = {"Content-Type": "application/x-protobuf"}


def _text(document):
    return json.dumps(document).encode()


def _long_members(size):
    return _text({f"{'x' * (size // 2000 - 20)}{i}": 0 for i in range(2000)})


def requests(node):
    """Yields (description, function that sends it and returns the status, expected status). Call each in turn."""
    client = node.client(timeout=120)

    def http(method, path, body=None, headers=None):
        return lambda: client.request(method, path, body, headers or JSON).status

    def transaction(operations):
        return http("POST", "/v1/txn", _text({"operations": operations}))

    def socket(*messages):
        def send():
            connection = websocket.create_connection(f"ws://{node.host}:{node.http_port}/v1/stream", timeout=120,
                                                     skip_utf8_validation=True)
            connection.sock.sendall(b"".join(
                websocket.ABNF.create_frame(message, websocket.ABNF.OPCODE_TEXT).format() for message in messages))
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
    yield "WebSocket: set 1 MiB", socket(_text({"id": 1, "name": "binary", "input": {"set": {"value": binary}}})), 200
    yield "WebSocket: 2,000 long JSON members", socket(_long_members(2 * MIB)), 400
    gets = [_text({"id": i, "name": "binary", "input": {"get": {}}}) for i in range(128)]
    yield "WebSocket: get 1 MiB 128 times", socket(*gets), 200
    watches = [_text({"id": i, "subscribe": {"kind": "watch", "name": "plain"}}) for i in range(200)]
    yield "WebSocket: watch 1 MiB 200 times", socket(*watches), 200
    yield "WebSocket: transaction that gets 4 MiB", socket(_text({"id": 1, "txn": {"operations": [get] * 4}})), 200
    for lease in range(11):
        assert client.put(f"leases/{lease}", "x").status == 201
        for first in range(0, 10000, 125):
            assert transaction([{"put": {"name": f"tied/{lease}/{i}", "value": "x", "lease": f"leases/{lease}"}}
                                for i in range(first, first + 125)])() == 200
    yield "delete a lease with 10,000 values", http("DELETE", "/v1/values/leases/0"), 200
    yield "delete 10 such leases", http("DELETE", "/v1/values?prefix=leases/"), 409
