"""GET /openapi.json describes what nodes really do."""
import http.client
import json
import re

import jsonschema

import contract
from api_operations import document, operations, requests
from client import Response

VALUES = {  # for each parameter, a value that is always right
    "after_index": "0", "at": "1", "since": "1h", "until": "1", "by": "x",
    "timeout": "2s", "consistency": "local", "min_index": "1", "ttl": "30s", "prefix": "a", "limit": "10", "after": "a",
    "keys_only": "true", "cursor": "1", "wait": "1s", "at_index": "1", "heartbeat": "1s", "cluster": "0",
    "only": "expiring,leases", "lease": "a", "store": "default", "force": "true", "offset": "1", "comment": "why",
}
# With 409, so that the cluster stays as it is.
REFUSED = ("createToken", "createStore", "updateStore", "uploadPiece", "authenticate")


def references(part):
    if isinstance(part, dict):
        if "$ref" in part:
            yield part["$ref"]
        for item in part.values():
            yield from references(item)
    elif isinstance(part, list):
        for item in part:
            yield from references(item)


def test_the_document_is_sound(cluster):
    described = document(cluster.nodes[0])
    assert described["openapi"].startswith("3.1") and described["info"]["version"]
    names = [operation["operationId"] for _, _, operation in operations(described)]
    assert len(names) == len(set(names)) >= 20, names
    for reference in references(described):
        place = described
        for key in reference.removeprefix("#/").split("/"):
            place = place[key]
    for path, method, operation in operations(described):
        wanted = set(re.findall(r"\{(\w+)\}", path))
        given = {p["name"] for p in operation["parameters"] if p["in"] == "path"}
        assert wanted == given, (path, wanted, given)
        assert operation["summary"] and "default" in operation["responses"], (path, method)


def test_methods_are_those_of_the_document(cluster):
    node = cluster.nodes[0]
    for path, methods in document(node)["paths"].items():
        allowed = node.client().request("OPTIONS", re.sub("{name}|{key}|{id}", "9", path).replace("{file}", "app.js"))
        listed = set(allowed.headers["Allow"].split(", ")) - {"OPTIONS", "HEAD"}
        assert listed == {method.upper() for method in methods}, (path, listed)


def test_no_write_ignores_a_condition(make_cluster):
    node = make_cluster(1).nodes[0]
    index = node.client().put("app/a", "1").json["index"]
    refused = set()
    for path, method, operation in operations(document(node)):
        target = re.sub(r"\{\w+\}", "9", path) + ("?prefix=app/" if path == "/v1/values" else "")
        unsupported = {"If-Match", "If-None-Match"} - {each["name"] for each in operation["parameters"]}
        for header in () if method == "GET" or path.startswith(("/ofrep/", "/v1/authenticate")) else unsupported:
            answer = node.client().request(method, target, headers={header: "*"})
            assert answer.status == 400 and header in answer.json["detail"], (method, target, header, answer)
            refused.add((method, path))
    assert {("DELETE", "/v1/values"), ("POST", "/v1/txn"), ("POST", "/v1/sync")} <= refused, refused
    assert node.client().get("app/a").json["index"] == index


def test_schemas_are_json_schema(cluster):
    described = document(cluster.nodes[0])
    for name, schema in described["components"]["schemas"].items():
        jsonschema.Draft202012Validator.check_schema(schema)
        assert any(reference.endswith(f"/schemas/{name}") for reference in references(described)) \
            or name in ("SocketRequest", "SocketMessage"), f"nobody needs {name}"


def ask(node, method, target, body=None, headers=None):
    """Also what becomes a stream: of that, only how it begins."""
    connection = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=15.0)
    try:
        connection.request(method, target, body, headers or {})
        answer = connection.getresponse()
        is_stream = answer.headers.get("Transfer-Encoding") == "chunked"
        return Response(answer.status, answer.headers, answer.readline() if is_stream else answer.read())
    finally:
        connection.close()


def test_parameters_are_those_of_the_document(cluster, name):
    """Every one is accepted where it is described, and refused by name where it isn't."""
    node = cluster.leader()
    right = requests(cluster, name)
    for path, method, operation in operations(document(node)):
        body, headers, end = right.get(operation["operationId"], (None, {}, name))
        where = path.partition("{")[0] + (end.partition("?")[0] if "{" in path else "")
        described = {p["name"] for p in operation["parameters"] if p["in"] == "query"}
        for parameter, value in VALUES.items():
            if parameter == "prefix" and path != "/v1/values":
                value = "false"
            if parameter == "after" and path != "/v1/values":
                value = "7"
            if parameter == "wait" and parameter in described and method == "PUT":
                headers = {**headers, "If-None-Match": "*"}
                value = "1ms"
            elif parameter == "wait" and parameter in described:
                value += "&after_index=7" if path == "/v1/values" else "&after=7"  # goes with it only
            if operation["operationId"] == "deleteValues" and parameter != "prefix":
                value += "&prefix=nothing"
            if operation["operationId"] == "getHistoryPart" and parameter != "after":
                value += "&after=0"
            if operation["operationId"] == "uploadPiece" and parameter != "offset":
                value += "&offset=1"
            answer = ask(node, method, f"{where}?{parameter}={value}", body, headers)
            if parameter in described or path == "/":  # an issuer's redirect to the page can have any parameter
                assert answer.status != 400, (method, path, parameter, answer)
            else:
                said = f'The query parameter "{parameter}" is not supported here.'
                assert answer.status == 400 and answer.json["detail"].startswith(said), (method, path, parameter, answer)


def if_match(cluster, operation, path, right, name):
    index = cluster.leader().client().put(name, "x").json["index"]
    body, headers, _ = right.get(operation["operationId"], (None, {}, ""))
    for tag, status in (('"1"', {412}), (f'"{index}"', {200})):
        answer = ask(cluster.leader(), operation["method"], path + name, body, {**headers, "If-Match": tag})
        assert answer.status in status, (operation["operationId"], tag, answer)


def cairn_prefix(cluster, _operation, path, _right, name):
    cluster.leader().client().put(f"other/{name}", "elsewhere")
    target = path + (name if path.endswith("/") else "")
    assert b"elsewhere" in ask(cluster.leader(), "POST", target, b"{}", {"Cairn-Prefix": "other/"}).body


def if_none_match(cluster, operation, path, right, name):
    if operation["operationId"] == "evaluateFlags":
        assert ask(cluster.leader(), "POST", path, b"{}", {"If-None-Match": "*"}).status == 304
        return
    index = cluster.leader().client().put(name, "x").json["index"]
    body, headers, _ = right.get(operation["operationId"], (None, {}, ""))
    refused = 304 if operation["method"] == "GET" else 412
    tags = ("*", f'"{index}"') if operation["method"] == "GET" else ("*",)
    for tag in tags:
        answer = ask(cluster.leader(), operation["method"], path + name, body, {**headers, "If-None-Match": tag})
        assert answer.status == refused, (operation["operationId"], tag, answer)


def idempotency_key(cluster, operation, path, right, name):
    cluster.leader().client().put(name, "x")
    body, headers, end = right.get(operation["operationId"], (None, {}, name))
    headers = {**headers, "Idempotency-Key": f"{name}-{operation['operationId']}"}
    first, again = (ask(node, operation["method"], path + end, body, headers) for node in cluster.nodes[:2])
    assert first.status == again.status == 200 and first.body == again.body, (first, again)
    assert "Idempotency-Replayed" not in first.headers and again.headers["Idempotency-Replayed"] == "true"


def last_event_id(cluster, operation, path, _right, name):
    index = cluster.leader().client().put(name, "x").json["index"]
    headers = {"Accept": "text/event-stream", "Last-Event-ID": "nonsense"}
    target = path + (name if path.endswith("/") else f"?prefix={name}")
    refused = ask(cluster.leader(), "GET", target, None, headers)
    assert refused.status == 400 and "Last-Event-ID" in refused.json["detail"], (operation["operationId"], refused)
    stream = cluster.leader().stream(target, transport="sse", cursor=str(index))
    cluster.leader().client().put(name, "y")
    messages = [stream.next()]
    while messages[-1]["type"] == "subscribed":
        messages.append(stream.next())
    stream.close()
    assert messages[-1]["value"] == "y", messages


def cairn_store(cluster, operation, path, right, name):
    body, headers, end = right.get(operation["operationId"], (None, {}, name if path.endswith("/") and path != "/" else ""))
    answer = ask(cluster.leader(), operation["method"], path + end, body, {**headers, "Cairn-Store": "missing"})
    if operation["operationId"] in ("endSession", "getLivez", "getOpenApi", "getDashboardFile", "listIssuers",
                                    "getJavaScriptClient"):  # they are the same for all stores
        assert answer.status == ask(cluster.leader(), operation["method"], path + end, body, headers).status, answer
        return
    assert answer.status == 404 and answer.json["reason"] == "no_such_store", (operation["operationId"], answer)


def test_headers_of_the_document_are_understood(cluster, name):
    understood = {"If-Match": if_match, "If-None-Match": if_none_match, "Idempotency-Key": idempotency_key,
                  "Last-Event-ID": last_event_id, "Cairn-Store": cairn_store, "Cairn-Prefix": cairn_prefix}
    right = requests(cluster, name)
    seen = set()
    for path, method, operation in operations(document(cluster.leader())):
        for parameter in operation["parameters"]:
            if parameter["in"] == "header":
                seen.add(parameter["name"])
                understood[parameter["name"]](
                    cluster, {**operation, "method": method}, path.partition("{")[0], right, name)
    assert seen == set(understood), seen


def test_media_types_of_the_document_are_taken(cluster, name):
    """Each that is described, and where not any is, no other."""
    right = requests(cluster, name)
    bodies = {**{k: v[0] for k, v in right.items()}, "application/x-protobuf": b"\x12\x03\x0a\x01x"}
    for path, method, operation in operations(document(cluster.leader())):
        described = operation.get("requestBody", {}).get("content", {})
        for media in described:
            body = bodies.get(media, bodies.get(operation["operationId"]))
            if operation["operationId"] == "transact" and media == "application/x-protobuf":
                body = b"\x0a\x05\x22\x03\x0a\x01a"  # a get of "a"
            target = path.partition("{")[0] + (right[operation["operationId"]][2] if "{" in path else "")
            answer = ask(cluster.leader(), method, target, body, {"Content-Type": media.replace("*/*", "image/png")})
            wanted = (409,) if operation["operationId"] in REFUSED else (200, 201)
            if operation["operationId"] == "updateToken":
                wanted = (404,)  # this cluster has no tokens, but the node has read the body
            assert answer.status in wanted, (method, path, media, answer)
        if described and "*/*" not in described:
            wrong = "text/plain" if method.upper() == "POST" else "text/html"
            answer = ask(cluster.leader(), method, target, body, {"Content-Type": wrong})
            assert answer.status == 415 and answer.json["code"] == "UNSUPPORTED_MEDIA_TYPE", (method, path, answer)
