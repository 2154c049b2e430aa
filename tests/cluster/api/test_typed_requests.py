"""Requests as people type them. The OpenAPI document has only the canonical forms, so most are sent with curl."""
import json
import os
import subprocess

import cluster as harness
import stores
from commands import cairn, ports_of
from rejoining import wait_for_refusal, wipe
from stream_socket import Socket

PAGE = "https://app.example.com"
VALUES = {
    "true": "true", "8080": "8080", "-0": "-0", "1.10": "1.10", "1E+2": "1E+2", "9" * 30: "9" * 30, "[ ]": "[]",
    '{ "z" : [1, -2, null, {}],\n "a": "x \\"y\\": \\u00e9{", "value": false}':
        '{"z":[1,-2,null,{}],"a":"x \\"y\\": é{","value":false}',
    # The limits for the members of a request don't apply within a value.
    '{"max_size":1,"maxSize":2,"id":3}': '{"max_size":1,"maxSize":2,"id":3}',
    "[" * 50_000 + "]" * 50_000: "[" * 50_000 + "]" * 50_000,
    "[" + "0, " * 5000 + "0]": "[" + "0," * 5000 + "0]",
}


def curl(node, method, target, body=None, *headers):
    """Returns the status, the parsed body, and the head in lowercase."""
    command = ["curl", "-si", "--noproxy", "*", "-X", method, "-H", "Expect:", f"http://127.0.0.1:{node.http_port}{target}"]
    command += [f"-H{header}" for header in headers] + ([] if body is None else ["--data-binary", "@-"])
    output = subprocess.run(command, input=(body or "").encode(), capture_output=True, check=True, timeout=60).stdout
    head, _, content = output.decode().partition("\r\n\r\n")
    return int(head.split()[1]), json.loads(content or "null"), head.lower()


@harness.quick
def test_any_json_is_a_value_on_each_transport(cluster, name):
    cluster.wait_for_transactions()
    node = cluster.nodes[0]
    socket = Socket(node)
    for sent, stored in VALUES.items():
        operations = f'"operations":[{{"put":{{"value":{sent},"name":"{name}/%s","ttl":null}}}}]'
        assert curl(node, "PUT", f"/v1/values/{name}/put", f'{{"value":{sent},"ttl":null}}')[0] < 300
        assert curl(node, "POST", "/v1/txn", "{%s}" % (operations % "txn"))[0] == 200
        socket.socket.send('{%s,"id":4}' % (operations % "socket"))
        assert socket.hear().keys() == {"id", "output"}
        assert [each["value"] for each in node.client().get(f"{name}/").json["values"]] == [stored] * 3
    assert curl(node, "PUT", f"/v1/values/{name}", '{"value":[' + "0," * 600_000 + "0]}")[0] == 413


def test_every_route_takes_the_form_type_but_not_from_a_page(make_cluster):
    cluster = make_cluster(1, ["--allowed-origin", PAGE])
    cluster.wait_for_transactions()
    node = cluster.node(1)
    for method, target, body in (
            ("PUT", "/v1/values/a", {"value": "x&y=+%41", "keep_expiry": None, "value_base64": None}),
            ("PATCH", "/v1/values/a", {"ttl": "1h"}), ("POST", "/v1/values/b", {"set": {"value": "aGk="}}),
            ("POST", "/v1/txn", {"operations": [{"put": None, "delete": {"name": "b", "name_base64": None}}]}),
            ("POST", "/v1/stores", {"name": "shop", "upload": None, "replace": None}),
            ("PATCH", "/v1/stores/shop", {"max_bytes": 100_000, "suspended": None}),
            ("POST", "/v1/cluster/forget", {"before": 1}), ("POST", "/v1/cluster/leader", {"id": 1}),
            ("POST", "/v1/cluster/backup/confirm", {"ages_ms": {}}),
            ("POST", "/v1/cluster/members", {"id": 2, "raft": f"127.0.0.1:{harness.free_port()}", "learner": None}),
            ("POST", "/v1/tokens", {"name": "a", "grants": [{"access": "admin"}], "ttl": None, "certificate": None})):
        for header, status in (("Origin: https://other.example", 403), ("Origin: null", 403), (f"Origin: {PAGE}", 415),
                               ("Sec-Fetch-Site: cross-site", 403)):
            assert curl(node, method, target, json.dumps(body), header)[0] == status, (target, header)
        status, response, _ = curl(node, method, target, json.dumps(body))
        assert status < 300, (target, response)
    assert curl(node, "GET", "/v1/values/a", None, f"Authorization: Bearer {response['token']}")[1]["value"] == "x&y=+%41"


def test_null_never_drops_a_condition(cluster, name):
    client, socket = cluster.nodes[0].client(), Socket(cluster.nodes[0])
    index = client.put(name, "kept").json["index"]
    puts = [{"value": "x", member: None} for member in ("value", "prev_index", "create", "lease", "lease_base64", "tll")]
    for put in puts:
        assert client.request("PUT", f"/v1/values/{name}", put).status == 400, put
    for operation in (*({"put": {"name": name, **put}} for put in puts), {"delete": {"name": name, "prev_index": None}},
                      {"check": {"name": name, "index": None}}, {"check": None}):
        refused = client.request("POST", "/v1/txn", {"operations": [operation]})
        assert refused.status == 400 and socket.ask(id=1, operations=[operation]) == {"id": 1, "error": refused.json}
    for grants in (None, [None], [{"access": "read", "prefix": None}],
                   [{"access": "write", "prefix": "", "max_bytes": None}]):
        assert client.request("POST", "/v1/tokens", {"name": "a", "grants": grants}).status == 400
    assert client.get(name).json["index"] == index


def test_operations_on_a_socket_have_the_options_of_commands(cluster, name):
    socket = Socket(cluster.nodes[1])
    message = {"id": 7, "operations": [{"put": {"name": name, "value": "true", "create": True}}, {"get": {"name": name}}]}
    first = socket.ask(**message, idempotency_key=name, timeout="10s")
    assert first["output"]["results"][1]["value"] == "true"
    assert socket.ask(**message, idempotency_key=name)["replayed"]
    assert socket.ask(**message)["error"]["failed"][0]["current_index"] == first["output"]["index"]
    for more in ({"txn": {}}, {"unsubscribe": {}}, {"name": "a"}, {"typo": 1}, {"operations": {}}, {"operations": []}):
        reply = socket.ask(**{**message, **more})
        assert (reply["id"], reply["error"]["status"]) == (7, 400), more
    refused = socket.ask(id=7, txn={"operations": [{"put": {"name": name, "value": "a b!"}}]})
    assert '"operations"' in refused["error"]["detail"]
    socket.say(id=8, subscribe={"name": name, "kind": "events", "cursor": first["output"]["index"] - 1})
    assert [socket.hear()["type"] for _ in range(2)] == ["subscribed", "created"]


def test_a_document_is_sent_to_the_raw_route(cluster, name):
    for body in ('{"pool":20}', "{}", "[1]", "hello", '{"ttl":5}', '{"value":1,"unit":"s"}', json.dumps({"a": [0] * 99})):
        status, problem, _ = curl(cluster.nodes[0], "PUT", f"/v1/values/{name}", body)
        assert status == 400 and "/v1/raw" in problem["detail"], problem


def test_indexes_need_no_quotes(cluster, name):
    client = cluster.nodes[0].client()
    index = client.put(name, "a").json["index"]
    assert client.get(name, headers={"If-None-Match": f"1, {index}"}).status == 304
    for tag, status in (("0", 412), (f"{index + 1}", 412), (f"{index}x", 400), ("", 400), ("-1", 400), (f"{index}", 200)):
        assert client.delete(name, {"If-Match": tag}).status == status, tag


def test_a_final_slash_follows_the_folder(cluster, name, transport):
    node = cluster.nodes[0]
    streams = [node.stream(f"/v1/{kind}/{name}/", transport=transport) for kind in ("watch", "events")]
    assert streams[1].next()["type"] == "subscribed"
    for written in (f"{name}-other", f"{name}/a"):
        node.client().put(written, "x")
    for stream in streams:
        assert stream.next()["name"] == f"{name}/a"
        stream.close()


def test_a_final_slash_lists_the_folder_and_never_deletes_it(cluster, name):
    node, client = cluster.nodes[0], cluster.nodes[0].client()
    index = client.put(f"{name}/a", "1").json["index"]
    for method, route, advice in (("DELETE", "values", f"?prefix={name}/"), ("DELETE", "raw", "?prefix="),
                                  ("GET", "raw", f"/v1/values/{name}/"), ("GET", "history", "/v1/changes")):
        assert advice in stores.expect(client.request(method, f"/v1/{route}/{name}/"), 400).json["detail"]
    for target in (f"{name}/?keys_only=True&details=FALSE", f"{name}/?keys_only=true&prefix=true",
                   f"?prefix={name}/&keys_only=true"):
        assert curl(node, "GET", f"/v1/values/{target}")[1] == {"values": [{"name": f"{name}/a", "index": index}]}
    for target in (f"values/{name}/?prefix=b", f"values/{name}//", f"values/{name}/?name=b", f"watch/{name}/?prefix=false"):
        assert client.request("GET", f"/v1/{target}").status == 400, target
    assert client.request("GET", f"/v1/values/?name={name}/").status == 404
    for command, advice in ((["get"], "list"), (["get", "--json"], "list"), (["history"], "changes"),
                            (["delete"], "delete --prefix --dry-run")):
        result = cairn(ports_of(cluster), *command, f"{name}/")
        assert f"cairn {advice} {name}/" in result.stderr.decode() and f"{name}/a" not in result.stdout.decode(), result
    assert f"{name}/a" in cairn(ports_of(cluster), "watch", "--count", "1", f"{name}/").stdout.decode()


def test_a_folder_in_the_path_needs_the_right_to_list_it(make_cluster):
    cluster = make_cluster(1)
    cluster.require_tokens()
    store = stores.create(cluster, "shop")
    store.write("app/a", "1")
    client = store.with_token({"prefix": "app/", "access": "read"}).client()
    assert [each["name"] for each in client.get("app/").json["values"]] == ["app/a"]
    assert client.get("").status == client.get("other/").status == client.request("GET", "/v1/watch/").status == 403


def test_a_poll_notices_a_recreated_cluster(make_cluster):
    cluster = make_cluster(1)
    cluster.wait_for_transactions()
    node = cluster.node(1)
    node.client().put("app/a", "old")
    old = node.client().request("GET", "/v1/values?prefix=app/&after_index=0").json
    poll = f"?after_index={old['index']}&cluster={old['cluster']}"
    assert node.client().get("app/", f"{poll}&wait=10ms").status == 304
    wipe(node)
    cluster.start()
    cluster.wait_for_transactions()
    for _ in range(old["index"]):
        node.client().put("other", "x")
    for consistency in ("linearizable", "local"):
        new = stores.expect(node.client().get("app/", f"{poll}&wait=60s&consistency={consistency}"), 200).json
        assert new["values"] == [] and new["cluster"] != old["cluster"]
    assert node.client().get("app/", f"?at_index={old['index']}&cluster={old['cluster']}").status == 410


def test_a_waiting_node_has_the_rules_of_a_member(make_cluster, directory):
    token = "a" * 40
    with open(f"{directory}/token", "w", encoding="ascii") as file:
        file.write(token)
    os.chmod(file.name, 0o600)
    node = make_cluster(1, ["--rejoin", "--wait-for-init", "--allowed-origin", PAGE, "--allowed-host", "cairn.example",
                            "--admin-token-file", file.name], start=False).node(1)
    node.start()
    wait_for_refusal(node, "cairn init")
    bearer, allowed = f"authorization: bearer {token}", f"access-control-allow-origin: {PAGE}"
    status, _, head = curl(node, "OPTIONS", "/v1/values/a", None, f"Origin: {PAGE}", "Access-Control-Request-Method: PUT")
    assert status == 204 and allowed in head and "authorization" in head
    status, _, head = curl(node, "GET", "/v1/values/a", None, f"Origin: {PAGE}", "Host: cairn.example")
    assert status == 503 and allowed in head and "cairn-member: false" in head
    assert "access-control" not in curl(node, "GET", "/livez", None, "Origin: https://other.example")[2]
    for header, status in (("Host: other.example", 421), (f"Origin: {PAGE}", 403), ("Transfer-Encoding: gzip", 501),
                           ("Filler: " + "x" * 50_000, 431)):
        assert curl(node, "POST", "/v1/cluster/init", None, bearer, header)[0] == status, header[:30]
    assert curl(node, "GET", "/v1/cluster/init", None, bearer)[1]["state"] == "empty"


def test_a_put_takes_the_default_type_of_fetch(cluster, name):
    node, plain = cluster.nodes[0], "Content-Type: text/plain;charset=UTF-8"
    for method, body, status in (("PUT", '{"value":"x"}', 201), ("PATCH", '{"ttl":"1h"}', 200), ("POST", '{"get":{}}', 415)):
        assert curl(node, method, f"/v1/values/{name}", body, plain, "Origin: https://other.example")[0] == 403
        assert curl(node, method, f"/v1/values/{name}", body, plain)[0] == status
    assert "/v1/raw" in curl(node, "PUT", f"/v1/values/{name}", "hello", plain)[1]["detail"]


def test_a_subscription_to_a_folder_without_prefix_gets_a_hint(cluster, name):
    for kind in ("watch", "events"):
        socket = Socket(cluster.nodes[0])
        assert "prefix" in socket.ask(id=1, subscribe={"kind": kind, "name": f"{name}/"})["hint"]
        cluster.nodes[0].client().request("PUT", f"/v1/values/?name={name}/", {"value": kind})
        assert "hint" not in (message := socket.hear()) and message["value"] == kind
        assert "hint" not in socket.ask(id=2, subscribe={"kind": kind, "name": f"{name}/", "prefix": True})


def test_a_flag_survives_slips_of_typing(cluster, name):
    flag, ports = f"flags/{name}", ports_of(cluster)
    for before, after in (("true\n", "off"), ("40%", "50"), ("False", "")):
        assert cairn(ports, "set", flag, before).stderr == b""
        assert cairn(ports, "set", flag, after, "--validate").returncode == 1
        assert b"warning" in cairn(ports, "set", flag, after).stderr
    for value in ("blue", "true", "10%", "FALSE"):
        assert cairn(ports, "set", flag, value, "--validate").returncode == 0
    cluster.wait_caught_up()
    assert curl(cluster.nodes[0], "POST", f"//ofrep/v1/evaluate/flags/{name}", "{}")[1]["value"] is False
