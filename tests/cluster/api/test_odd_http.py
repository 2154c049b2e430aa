"""Every route takes the unusual but valid HTTP that a plain PUT takes, and names the real fault of a broken body."""
import http.client
import json
import socket

import cluster as harness
from api_operations import examples

ONE_NODE_IS_ENOUGH = True
JSON = "Content-Type: application/json"


def message(method, target, body, lines=(JSON,), *, version="1.1", framing=None):
    """Returns the head and the body. `framing` replaces the line with the body's length."""
    if framing is None:
        framing = [f"Content-Length: {len(body)}"] if body else []
    return "\r\n".join([f"{method} {target} HTTP/{version}", "Host: localhost", *lines, *framing, "", ""]).encode(), body


def chunked(method, target, body, lines=(JSON,), extension=b"", trailer=b""):
    chunks = b"".join(b"%X%s\r\n%s\r\n" % (len(part), extension, part) for part in (body[:1], body[1:]) if part)
    return message(method, target, chunks + b"0\r\n" + trailer + b"\r\n", lines, framing=["Transfer-Encoding: chunked"])


def odd_messages(method, target, body):
    for kind in ("APPLICATION/JSON", 'application/json;charset="UTF-8"', "application/json ; charset=utf-8",
                 "application/x-www-form-urlencoded"):
        yield f"type {kind}", message(method, target, body, [f"Content-Type: {kind}"])
    yield "no type", message(method, target, body, [])
    yield "lower case", message(method, target, body, [JSON.lower()], framing=[f"content-length:{len(body)}"])
    yield "padded length", message(method, target, body, framing=[f"Content-Length: \t00{len(body)} "])
    yield "HTTP/1.0", message(method, target, body, version="1.0")
    yield "absolute form", message(method, f"http://localhost{target}", body)
    yield "empty query", message(method, target + ("&" if "?" in target else "?"), body)
    for line in ("Content-Encoding: identity", "Expect: 100-continue", "Connection: close", "TE: trailers", "Accept:"):
        yield line, message(method, target, body, [JSON, line])
    # Java's HttpClient and curl --http2 offer this upgrade.
    upgrade = ["Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AA"]
    yield "h2c", message(method, target, body, [JSON, *upgrade])
    yield "chunks", chunked(method, target, body)
    yield "chunks with extras", chunked(method, target, body, [JSON, "Expect: 100-continue"], b";a=b", b"Sum: 1\r\n")
    head, _ = message(method, target, body)
    yield "empty line first", (b"\r\n" + head, body)
    if body.startswith(b"{"):
        yield "byte order mark", message(method, target, b"\xef\xbb\xbf" + body)
        yield "indented", message(method, target, json.dumps(json.loads(body), indent="\t").encode().replace(b"\n", b"\r\n"))
        yield "long white space", message(method, target, body + b"\n" * 3000)
        escaped = body[:2] + b"\\u%04x" % body[2] + body[3:] if len(body) > 2 else body
        yield "escaped member", message(method, target, escaped)


def send(node, parts, token=None):
    """Returns the status and, for an error, its reason and its text."""
    head, body = parts
    if token:
        head = head[:-2] + f"Authorization: Bearer {token}\r\n\r\n".encode()
    with socket.create_connection((node.host, node.http_port), 20 * harness.slowness) as connection:
        connection.sendall(head + body)
        with http.client.HTTPResponse(connection) as response:
            response.begin()
            received = b"" if response.length is None else response.read()  # a stream has no length
            error = json.loads(received) if response.status >= 400 else {}
            return response.status, error.get("reason"), error.get("detail", error.get("errorDetails"))


def test_every_route_answers_odd_requests_like_plain_ones(cluster, name):
    node, differences = cluster.leader(), []
    for operation, method, target, body in examples(cluster, name):
        plain = message(method, target, body or b"")
        send(node, plain)  # a write has another result the first time
        expected = send(node, plain)[:2]
        for label, odd in odd_messages(method, target, body or b""):
            if (got := send(node, odd))[:2] != expected:
                differences.append((operation["operationId"], label, expected, got))
    assert not differences, "\n".join(map(str, differences))


def test_odd_requests_for_and_with_a_token(make_cluster):
    """A node reads less of a request as long as it doesn't know the sender."""
    cluster = make_cluster(1).require_tokens()
    node, differences = cluster.nodes[0], []
    for method, target, body, token in (("POST", "/v1/authenticate", b'{"name":"x"}', None),
                                        ("GET", "/livez", b"", None), ("OPTIONS", "/v1/txn", b"", None),
                                        ("PUT", "/v1/values/a", b'{"value":"x"}', None),
                                        ("POST", "/v1/authenticate", b" " * 5000, None),
                                        ("POST", "/v1/session", b"", cluster.token)):
        expected = send(node, message(method, target, body), token)
        differences += [(target, label, expected, got) for label, odd in odd_messages(method, target, body)
                        if (got := send(node, odd, token)) != expected]
    assert not differences, "\n".join(map(str, differences))


def test_every_route_names_the_fault_of_a_broken_body(cluster, name):
    node, wrong = cluster.leader(), []
    for operation, method, target, body in examples(cluster, name):
        if "application/json" not in operation.get("requestBody", {}).get("content", {}) or target.startswith("/ofrep/"):
            continue  # OFREP takes any context that names a targeting key
        for cause, broken in (("is empty", b""), ("not valid JSON", body[:-1]), ("not valid JSON", body + b"x"),
                              ("UTF-8", body[:-1] + b',"\xe4":1}'), ("UTF-16", body.decode().encode("utf-16")),
                              ("UTF-16", body.decode().encode("utf-16-be")),
                              ("more than once", body[:-1] + b"," + body[1:])):
            status, _, detail = send(node, message(method, target, broken))
            if status != 400 or cause not in detail:
                wrong.append((operation["operationId"], cause, status, detail))
    assert not wrong, "\n".join(map(str, wrong))
    for target in ("/v1/txn", f"/v1/values/{name}"):
        assert "application/x-protobuf" in send(node, message("POST", target, b"\x0a\x00", []))[2]
