"""A write can say why. Its comment is wherever its author is."""
import contextlib
import urllib.parse

import websocket

import cluster as harness
import etcd
from audit_log import AuditLog
from plans import changes_at, comment_of, listed, operations_for, ready, version_comments, write
from quotas import OVERHEAD, usage
from stores import expect
from stream_socket import Socket, text
from wire_format import field

ODD = 'a "quote", a \\, a\nnew line, \x1b[31m, \0, <b>, 100% & größe + 😀'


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
