"""Who may do what, on running nodes: leaders and followers, all transports, also after a revocation, a restart and a
change of leader."""
import json
import os
import re

import websocket

import cluster as harness
from client import TRANSPORTS, Client, StreamRefused, open_stream, raw_exchange, wait_until
from stream_socket import Socket, text

WRONG = "cairn_" + "x" * 43
PUBLIC = {"getLivez", "getReadyz", "getOpenApi", "getPage", "getDashboardFile", "getJavaScriptClient", "beginSession", "endSession",
          "authenticate", "listIssuers"}


def client(node, token=None):
    return Client(node.http_port, 15.0, node.host, token)


def guarded(make_cluster, *options, size=3):
    return make_cluster(size, options).require_tokens()


def operations(node):
    described = node.client().request("GET", "/openapi.json").json
    for path, methods in described["paths"].items():
        for method, operation in methods.items():
            yield re.sub(r"\{\w+\}", "a", path), method.upper(), operation["operationId"]


def test_without_a_token_every_operation_is_refused_on_every_node(token_cluster):
    for node in token_cluster.nodes:
        stranger = client(node)
        for path, method, operation in operations(node):
            answer = stranger.request(method, path)
            if operation in PUBLIC:
                assert answer.status != 403, (method, path, answer)
            else:
                assert answer.status == 401, (method, path, answer)
                assert answer.headers["WWW-Authenticate"] == "Bearer", answer
        assert client(node, WRONG).get("a").status == 401
        for path in ("/v1/watch/a", "/v1/events/a", "/v1/watch/?prefix=true"):
            for transport in TRANSPORTS:
                try:
                    open_stream(node.http_port, path, transport)
                    raise AssertionError(f"{path} was opened over {transport}")
                except StreamRefused as refused:
                    assert refused.status == 401, refused


@harness.quick
@harness.regular_store_variant
def test_a_token_allows_what_it_says_on_every_way_in(token_cluster):
    token, _ = token_cluster.create_token("write app/", "read flags/")
    token_cluster.nodes[0].client().put("flags/a", "on")
    token_cluster.nodes[0].client().put("secret", "s")
    for node in token_cluster.nodes:
        limited = client(node, token)
        assert limited.put(f"app/{node.id}", "x").status == 201
        assert limited.post("app/post", {"set": {"value": text("x")}}).status == 200
        assert limited.get("flags/a").json["value"] == "on"
        assert limited.request("GET", "/v1/values?prefix=app/").status == 200
        assert limited.request("GET", "/v1/cluster").status == 200
        for refused in (
                limited.put("flags/a", "off"), limited.delete("flags/a"), limited.get("secret"), limited.put("apple", "x"),
                limited.post("secret", {"get": {}}), limited.request("GET", "/v1/values"),
                limited.request("GET", "/v1/raw/secret"), limited.request("GET", "/v1/values?prefix=app"),
                limited.request("GET", "/v1/tokens"), limited.request("GET", "/v1/cluster/backup"),
                limited.request("PATCH", "/v1/tokens/0123456789abcdef", {"ttl": "1h"}),
                limited.request("POST", "/v1/cluster/snapshot"), limited.request("DELETE", "/v1/cluster/members/1")):
            assert refused.status == 403 and refused.json["code"] == "FORBIDDEN", refused
        for transport in TRANSPORTS:
            headers = {"Authorization": f"Bearer {token}"}
            open_stream(node.http_port, "/v1/watch/app/?prefix=true", transport, headers=dict(headers)).close()
            try:
                open_stream(node.http_port, "/v1/events/?prefix=true", transport, headers=dict(headers))
                raise AssertionError(f"all events over {transport}")
            except StreamRefused as refused:
                assert refused.status == 403, refused
        socket = Socket(node, header={"Authorization": f"Bearer {token}"})
        assert "output" in socket.ask(id=1, name="app/s", input={"set": {"value": text("x")}})
        for message in (
                {"name": "secret", "input": {"get": {}}}, {"name": "flags/a", "input": {"set": {"value": text("x")}}},
                {"subscribe": {"name": "", "kind": "events", "prefix": True}},
                {"subscribe": {"name": "secret", "kind": "watch"}}):
            answer = socket.ask(id=2, **message)
            assert answer["error"]["code"] == "FORBIDDEN", answer
        socket.close()


def test_a_web_page_sends_its_token_as_a_subprotocol(token_cluster, name):
    token, _ = token_cluster.create_token(f"read {name}")
    url = f"ws://127.0.0.1:{token_cluster.nodes[0].http_port}/v1/watch/{name}"
    opened = websocket.create_connection(url, subprotocols=["cairn.v1.json", f"cairn.bearer.{token}"], timeout=10)
    assert token not in str(opened.headers), opened.headers
    opened.close()


@harness.regular_store_variant
def test_a_revoked_token_ends_everywhere(token_cluster, name):
    index = token_cluster.nodes[0].client().put(name, "x").json["index"]
    token, token_id = token_cluster.create_token("write ")
    headers = {"Authorization": f"Bearer {token}"}
    token_cluster.wait_caught_up()
    streams = [open_stream(node.http_port, f"/v1/watch/{name}", transport, headers=dict(headers))
               for node in token_cluster.nodes for transport in TRANSPORTS]
    sockets = [Socket(node, header=headers) for node in token_cluster.nodes]
    for stream in streams:
        stream.next()
    polls = [harness.in_background(lambda n=node: client(n, token).get(name, f"?after={index}&wait=60s"))
             for node in token_cluster.nodes]
    for socket in sockets:
        socket.ask(id=1, name=name, input={"get": {}})
    assert token_cluster.followers()[0].client().request("DELETE", f"/v1/tokens/{token_id}").status == 200
    for node in token_cluster.nodes:  # at once, also where it isn't known yet
        assert client(node, token).put(name, "y").status == 401
    for stream in streams:
        while stream.receive(10.0 * harness.slowness) is not None:
            pass
    for socket in sockets:
        assert socket.hear() is None
    for finish in polls:
        assert finish().status == 401
    assert token_cluster.nodes[0].client().get(name).json["value"] == "x"


def test_a_revoked_token_stays_revoked(make_cluster, name):
    """Over restarts of all nodes, a change of leader, and on a node that slept through the revocation."""
    cluster = guarded(make_cluster)
    token, token_id = cluster.create_token("write ")
    sleeper = cluster.followers()[0]
    assert client(sleeper, token).put(name, "before").status == 201
    sleeper.pause()
    awake = [node for node in cluster.nodes if node is not sleeper]
    assert awake[0].client().request("DELETE", f"/v1/tokens/{token_id}").status == 200
    sleeper.resume()
    answer = client(sleeper, token).put(name, "after")
    assert answer.status in (401, 503), answer
    wait_until(lambda: client(sleeper, token).get(name).status == 401, 10.0 * harness.slowness, "it knows")
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()

    def refused():
        for node in cluster.nodes:
            for answer in (client(node, token).put(name, "after"), client(node, token).get(name, "?consistency=local"),
                           client(node).get(name, "?consistency=local")):
                assert answer.status in (401, 503), answer
        return all(client(node, token).get(name).status == 401 for node in cluster.nodes)

    wait_until(refused, 20.0 * harness.slowness, "all nodes know the tokens again")
    cluster.wait_ready()
    cluster.leader().kill()
    wait_until(lambda: all(client(node, token).put(name, "after").status == 401 for node in cluster.nodes if node.running),
               10.0 * harness.slowness, "the next leader refuses, too")
    assert next(n for n in cluster.nodes if n.running).client().get(name).json["value"] == "before"


def test_tokens_count_only_where_they_belong(make_cluster, name):
    """Not in URLs, where logs would have them, nor in cookies, which any page can make a browser send."""
    cluster = guarded(make_cluster, size=1)
    node = cluster.nodes[0]
    for query in ("token", "access_token", "authorization"):
        assert client(node).get(name, f"?{query}={cluster.token}").status == 401
    for headers in (
            {"Cookie": f"cairn_login={cluster.token}"}, {"Cookie": f"token={cluster.token}"}, {"X-Token": cluster.token},
            {"Authorization": cluster.token}, {"Authorization": f"Basic {cluster.token}"},
            {"Authorization": f"Bearer  {cluster.token} x"}, {"Proxy-Authorization": f"Bearer {cluster.token}"},
            {"Sec-WebSocket-Protocol": f"cairn.bearer.{cluster.token}"}):
        assert client(node).get(name, headers=headers).status == 401, headers


def test_wrong_tokens_are_limited_and_right_ones_are_not(make_cluster, name):
    cluster = guarded(make_cluster, size=1)
    node = cluster.nodes[0]
    answers = [client(node, f"{WRONG}{i}").get(name) for i in range(60)]
    refused = [answer for answer in answers if answer.status == 429]
    assert answers[0].status == 401 and len(refused) >= 30, answers  # one a second is let through
    assert "Retry-After" in refused[0].headers
    assert node.client().get(name).status == 404
    assert "cairn_http_wrong_tokens_total 60" in node.client().request("GET", "/metrics").body.decode()


def test_strangers_can_not_make_a_node_read_large_bodies(token_cluster, name):
    head = f"PUT /v1/values/{name} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 900000\r\n"
    for more in ("", f"Authorization: Bearer {WRONG}\r\n", "Expect: 100-continue\r\n"):
        received, closed = raw_exchange(token_cluster.nodes[0].http_port, f"{head}{more}\r\n".encode(), 5.0 * harness.slowness)
        assert received.startswith(b"HTTP/1.1 401 ") and closed, received


def test_the_cookie_of_a_signed_in_page_is_worth_nothing_to_others(token_cluster, name):
    node = token_cluster.nodes[0]
    page = f"http://127.0.0.1:{node.http_port}"
    signed_in = node.client().request("POST", "/v1/session", headers={"Origin": page})
    assert signed_in.status == 201, signed_in
    cookie = signed_in.headers["Set-Cookie"].partition(";")[0]
    for origin in ("http://evil.example", "null", f"http://127.0.0.1:{node.http_port + 1}", f"{page}.evil.example"):
        for method in ("POST", "DELETE"):
            answer = client(node).request(method, "/v1/session", headers={"Origin": origin, "Cookie": cookie})
            assert answer.status == 403, (origin, answer)
        assert client(node).put(name, "x", headers={"Origin": origin, "Cookie": cookie}).status in (401, 403)
    assert client(node).request("POST", "/v1/session", headers={"Sec-Fetch-Site": "cross-site", "Cookie": cookie}).status == 403
    assert client(node).put(name, "x", headers={"Origin": page, "Cookie": cookie}).status == 401
    session = client(node).request("POST", "/v1/session", headers={"Origin": page, "Cookie": cookie}).json["token"]
    assert client(node, session).put(name, "x").status == 201
    assert client(node).request("DELETE", "/v1/session", headers={"Origin": page, "Cookie": cookie}).status == 204
    assert client(node, session).put(name, "x").status == 401


@harness.quick
def test_the_audit_log_has_everything_and_no_secrets(make_cluster, directory, name):
    path = os.path.join(directory, "audit")
    cluster = guarded(make_cluster, "--audit-log", path, size=1)
    node = cluster.nodes[0]
    token, token_id = cluster.create_token(f"write {name}")
    limited = client(node, token)
    index = limited.put(name, "a value").json["index"]
    limited.get(name)
    limited.put("other", "a value")
    client(node, WRONG).get(name)
    socket = Socket(node, header={"Authorization": f"Bearer {token}"})
    socket.ask(id=1, name=name, input={"set": {"value": text("x")}})
    node.client().request("DELETE", f"/v1/tokens/{token_id}")
    with open(path, encoding="utf-8") as file:
        written = file.read()
    lines = [json.loads(line) for line in written.splitlines()]
    seen = [(line["method"], line["name"], line["status"]) for line in lines]
    assert ("PUT", name, 201) in seen and ("PUT", "other", 403) in seen and ("GET", f"/v1/values/{name}", 401) in seen, seen
    assert ("COMMAND", name, 200) in seen and ("DELETE", token_id, 200) in seen and ("GET", name, 200) not in seen, seen
    own = next(line for line in lines if line["name"] == name and line["status"] == 201)
    assert own["token"] == token_id and own["index"] == index and own["address"] == "127.0.0.1", own
    assert os.stat(path).st_mode & 0o077 == 0
    everything = written + node.log_tail(10000) + node.client().request("GET", "/metrics").body.decode()
    with open(f"/proc/{node.process.pid}/cmdline", encoding="utf-8") as file:
        everything += file.read()
    for secret in (token, cluster.token, WRONG, "a value"):
        assert secret not in everything, "a secret was written"


def test_without_an_audit_log_nothing_is_written(make_cluster, name):
    node = make_cluster(1, ("--audit-log", "/dev/full"), start=False).nodes[0]
    node.start()
    wait_until(lambda: node.client().get(name).status == 404, 30 * harness.slowness, "the node serves reads")
    assert not node.ready()
    assert node.client().put(name, "x").status == 503
    answer = node.client().put(name, "y")
    assert answer.status == 503 and "audit log" in answer.json["detail"], answer
    assert node.client().get(name).status in (200, 404)
    assert node.client().request("GET", "/livez").status == 200
