"""A write can say why. Its comment is wherever its author is."""
import contextlib
import urllib.parse

import websocket

import cluster as harness
import etcd
import stores
from audit_log import AuditLog
from plans import changes_at, comment_of, listed, numbered, operations_for, ready, transact, version_comments, write
from quotas import OVERHEAD, usage
from stores import eventually, expect
from stream_socket import Socket, text
from waiters import Queue
from wire_format import PROTOBUF, field

ODD = 'a "quote", a \\, a\nnew line, \x1b[31m, \0, <b>, 100% & größe + 😀'


def encoded(comment: str) -> str:
    return urllib.parse.quote(comment, safe="")


@harness.quick
@harness.store_variant
def test_a_comment_is_wherever_the_author_is(cluster, name):
    client = ready(cluster)
    index = expect(client.put(name, "1", comment=ODD), 201).json["index"]
    for reader in (node.client() for node in cluster.nodes):
        assert comment_of(reader, name) == listed(reader, name, "&details=true")[""]["comment"] == ODD
        header = reader.request("GET", f"/v1/raw/{name}?details=true").headers["Cairn-Comment"]
        assert urllib.parse.unquote(header) == ODD and header.isascii() and header.isprintable()
        assert [change["comment"] for change in changes_at(reader, index)] == [ODD]
    assert "comment" not in client.get(name).json and "comment" not in listed(client, name)[""]
    assert "Cairn-Comment" not in client.request("GET", f"/v1/raw/{name}").headers
    client.put(name, "2")
    assert comment_of(client, name) is None
    assert client.get(name, f"?details=true&at={index}").json["comment"] == ODD
    client.delete(name, query="?comment=obsolete")
    assert version_comments(client, name) == ["obsolete", None, ODD]
    page = client.request("GET", f"/v1/changes?prefix={name}&keys_only=true").json
    assert [change.get("comment") for change in page["changes"]] == ["obsolete", None, ODD]


def test_every_write_over_http_takes_one(cluster, name):
    ready(cluster)
    client, value, why = cluster.followers()[0].client(), f"/v1/values/{name}", f"comment={encoded(ODD)}"
    operations = operations_for({name: "x"})
    for method, target, body, headers in (
            ("PUT", value, {"value": "x", "comment": ODD}, None), ("PUT", f"{value}?{why}", {"value": "x"}, None),
            ("PUT", value, {"value": "x", "comment": ODD, "keep_expiry": True}, None),
            ("PUT", value, {"value": "x", "comment": ODD, "prev_index": 0}, None),
            ("PUT", f"/v1/raw/{name}?{why}", b"x", None), ("PUT", f"/v1/raw/{name}?keep_expiry=true&{why}", b"x", None),
            ("PATCH", value, {"ttl": "1h", "comment": ODD}, None), ("PATCH", f"{value}?{why}", {"ttl": "1h"}, None),
            ("POST", f"{value}?{why}", {"set": {"value": text("x")}}, None),
            ("POST", f"{value}?{why}", {"delete": {}}, None),
            ("POST", f"{value}?{why}", field(2, field(1, "x")), PROTOBUF),
            ("POST", "/v1/txn", {"operations": operations, "comment": ODD}, None),
            ("POST", f"/v1/txn?{why}", {"operations": operations}, None),
            ("POST", f"/v1/txn?{why}", field(1, field(1, field(1, name))), PROTOBUF),
            ("DELETE", f"{value}?{why}", None, None), ("DELETE", f"/v1/raw/{name}?{why}", None, None),
            ("DELETE", f"/v1/values?prefix={name}&{why}", None, None)):
        before = client.put(name, "plain").json["index"]
        expect(client.request(method, target, body, headers), 200)
        changes = client.request("GET", f"/v1/changes?prefix={name}&since={before}").json["changes"]
        assert [change.get("comment") for change in changes] == [ODD], (method, target, body)


def test_every_write_on_a_websocket_takes_one(cluster, name):
    client = ready(cluster)
    commands = ({"operations": operations_for({name: "x"})}, {"txn": {"operations": operations_for({name: text("x")})}},
                {"name": name, "input": {"set": {"value": text("x")}}}, {"name": name, "input": {"delete": {}}})
    with contextlib.closing(Socket(cluster.followers()[0])) as socket:
        for number, command in enumerate(commands):
            assert "output" in socket.ask(id=1, comment=f"{number} {ODD}", **command)
            assert socket.ask(id=1, comment="x" * 501, **command)["error"]["status"] == 400
    url = harness.in_store(f"ws://127.0.0.1:{client.port}/v1/stream")
    with contextlib.closing(websocket.create_connection(url, 60, subprotocols=["cairn.v1.proto"])) as socket:
        socket.send_binary(field(1, 1) + field(8, field(1, field(1, field(1, name)))) + field(11, f"4 {ODD}"))
        socket.recv()
    assert version_comments(client, name) == [f"{number} {ODD}" for number in (4, 3, 2, 1, 0)]


def test_invalid_comments_change_nothing(cluster, name):
    client = ready(cluster)
    for wrong in ("x" * 501, "é" * 250 + "x", 7, True, ["x"], "\ud800"):
        for response in (client.put(name, "x", comment=wrong), transact(client, operations_for({name: "x"}), comment=wrong)):
            assert expect(response, 400).json["outcome"] == "not_applied"
    for wrong in ("x" * 501, "%FF", "%C3", "a&comment=b"):
        expect(client.request("PUT", f"/v1/raw/{name}?comment={wrong}", b"x"), 400)
    expect(client.put(name, "x", comment="one", query="?comment=two"), 400)
    expect(transact(client, [{"put": {"name": name, "value": "x", "comment": "inside"}}]), 400, "unknown_member")
    expect(client.get(name, "?comment=read"), 400, "unknown_parameter")
    expect(client.get(name), 404)
    for given, kept in (("é" * 250, "é" * 250), ("", None), (None, None), (" ", " ")):
        assert client.put(name, "x", comment=given).status < 300 and comment_of(client, name) == kept


def test_leases_and_expiries(cluster, name):
    client = ready(cluster)
    client.put(f"{name}/lease", "", comment="created")
    client.put(f"{name}/tied", "", lease=f"{name}/lease", comment="tied")
    client.delete(f"{name}/lease", query="?comment=released")
    assert version_comments(client, f"{name}/tied") == ["released", "tied"]
    client.put(name, "", ttl="1h", comment="brief")
    expect(client.request("PATCH", f"/v1/values/{name}", {"ttl": "2h", "comment": "longer"}), 200)
    assert comment_of(client, name) == "brief", "a renewal is no new version"
    client.request("PATCH", f"/v1/values/{name}", {"ttl": "1ms"})
    eventually(lambda: client.get(name).status == 404, "the value expires")
    assert version_comments(client, name) == [None, "brief"]


def test_a_transaction_gives_it_to_each_change(cluster, name):
    client = ready(cluster)
    write(client, numbered(f"{name}/", 300, "old"), comment="first")
    index = write(client, numbered(f"{name}/", 400, "new") | numbered(f"{name}/", 100, None), comment="second")
    assert [change["comment"] for change in changes_at(client, index)] == ["second"] * 400
    assert version_comments(client, f"{name}/00000") == version_comments(client, f"{name}/00299") == ["second", "first"]


def test_a_retry_needs_the_same_comment(cluster, name):
    client, key = ready(cluster), {"Idempotency-Key": name}
    first = expect(client.put(name, "x", comment="one", headers=key), 201)
    again = cluster.nodes[0].client().put(name, "x", comment="one", headers=key)
    assert (again.body, again.headers["Idempotency-Replayed"]) == (first.body, "true")
    for other in ("two", None):
        expect(client.put(name, "x", comment=other, headers=key), 422)
    assert version_comments(client, name) == ["one"]


def test_a_create_keeps_it_while_it_waits(cluster, name):
    client = ready(cluster)
    waiter = Queue(client, name).join(cluster.followers()[0], "next", comment="my turn")
    client.delete(name, query="?comment=done")
    expect(waiter.response(), 201)
    assert version_comments(client, name) == ["my turn", "done", None]


def test_it_counts_toward_quotas(make_cluster):
    cluster = make_cluster(1)
    ready(cluster)
    store = stores.create(cluster, "small", max_bytes=1000)
    client, node = store.client(), store.nodes[0]
    write(client, {"a": "", "b": ""}, comment="é" * 50)
    assert usage(node)["bytes"] == 2 * (OVERHEAD + 101) and usage(node, "?prefix=a")["bytes"] == OVERHEAD + 101
    expect(client.put("c", "", comment="x" * 198), 507, "store_full")
    expect(client.put("c", "", comment="x" * 197), 201)
    expect(client.put("a", "", comment="x" * 101), 507, "store_full")
    expect(client.delete("c", query=f"?comment={'x' * 500}"), 200)
    write(client, {"a": "", "b": ""})
    assert usage(node)["bytes"] == 2 * (OVERHEAD + 1)


def test_tokens_and_the_audit_log(make_cluster):
    cluster = make_cluster(1, start=False)
    audit = AuditLog(cluster.nodes[0])
    admin, limited = ready(cluster.start().require_tokens()), cluster.nodes[0].client()
    grant = {"access": "write", "prefix": "app/", "max_bytes": 1000}
    limited.token = admin.request("POST", "/v1/tokens", {"name": "deploy", "grants": [grant]}).json["token"]
    index = expect(limited.put("app/a", "x", comment=ODD), 201).json["index"]
    assert [(change["by"], change["comment"]) for change in changes_at(limited, index)] == [("deploy", ODD)]
    assert [(line["token_name"], line["comment"]) for line in audit.lines("app/a")] == [("deploy", ODD)]
    expect(limited.put("app/b", "x" * 100, comment="x" * 500), 507, "grant_full")
    hidden = write(admin, {"secret": "x"}, comment="hush")
    assert changes_at(limited, hidden) == [] and b"hush" not in limited.request("GET", "/v1/changes").body
    admin.delete("secret", query="?comment=removed")
    admin.put("secret", "plain")
    with contextlib.closing(Socket(cluster.nodes[0], header={"Authorization": f"Bearer {cluster.token}"})) as socket:
        socket.ask(id=1, operations=operations_for({"secret": "x"}), comment="on a socket")
    assert [line.get("comment") for line in audit.lines("secret")] == ["hush", "removed", None, "on a socket"]


def test_the_etcd_api_beside_comments(make_cluster):
    cluster = make_cluster(1, etcd=True)
    client = ready(cluster)
    with etcd.client(cluster.nodes[0]) as other, other.watch(key="a", prev_kv=True) as watch:
        index = client.put("a", "1", comment="why").json["index"]
        stored = {"key": b"a", "value": b"1", "create_revision": index, "mod_revision": index, "version": 1}
        assert other.get("a") == stored
        other.put("a", "", ignore_value=True)
        assert [event.get("prev_kv") for event in watch.events(2)] == [None, stored]
    assert version_comments(client, "a") == [None, "why"]
    assert usage(cluster.nodes[0])["bytes"] == OVERHEAD + 2
