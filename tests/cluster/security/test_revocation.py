"""What is revoked stays revoked, and a token can't get in the way of others."""
import os
import secrets

import cluster as harness
from backups import recover, restore, take_backup
from client import Client, bearer, wait_until
from stream_socket import Socket
from wire_format import PROTOBUF, field, ok

REVOKED = "was revoked and is ignored"


def write_token(path):
    token = f"cairn_{secrets.token_hex(32)}"
    with open(path, "w", encoding="ascii", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write(token)
    return token


def status_with(token, node):
    return Client(node.http_port, token=token).request("GET", "/v1/tokens").status


def check_revoked(nodes, *tokens):
    """A node logs this instead of creating the token, once after each start."""
    for node in nodes:
        wait_until(lambda n=node: REVOKED in n.log_tail(4000).rpartition("--- ")[2], 10 * harness.slowness,
                   f"node {node.id} says that its token is revoked")
    for node in nodes:
        assert [status_with(token, node) for token in tokens] == [401] * len(tokens)
        assert node.log_tail(4000).rpartition("--- ")[2].count(REVOKED) == 1


def test_the_token_of_the_file_stays_revoked(make_cluster, directory):
    path, backup = os.path.join(directory, "admin.token"), os.path.join(directory, "backup")
    options = ("--admin-token-file", path)
    revoked = write_token(path)
    cluster = make_cluster(3, options)
    cluster.token = revoked
    client = cluster.leader().client()
    token_id = ok(client.request("GET", "/v1/tokens")).json["tokens"][0]["id"]
    assert client.request("DELETE", f"/v1/tokens/{token_id}").status == 409  # the last administrator
    session = ok(client.request("POST", "/v1/session")).json["token"]
    successor = ok(client.request("POST", "/v1/tokens", {"name": "next", "grants": [{"access": "admin"}]})).json["token"]
    lagging = cluster.followers()[0]
    lagging.kill()
    ok(client.request("DELETE", f"/v1/tokens/{token_id}"))
    cluster.token = successor
    lagging.start()
    check_revoked(cluster.nodes, revoked, session)

    ok(cluster.leader().client().request("POST", "/v1/session"))
    take_backup(cluster.leader(), backup)
    for node in cluster.nodes:
        node.take_snapshot()
    for node in cluster.nodes:
        node.kill()
    check_revoked(cluster.start().nodes, revoked, session)

    for node in cluster.nodes:
        node.kill()
    survivor = cluster.nodes[0]
    recover(survivor, "--yes")
    survivor.start()
    kept, dropped = (make_cluster(1, options, start=False) for _ in range(2))
    for restored, flags in ((kept, ["--keep-tokens"]), (dropped, ["--drop-tokens"])):
        result = restore(backup, restored.nodes[0], "--initial-cluster", restored.initial_cluster, *flags)
        assert ("Access tokens kept: 1." in result.stdout) == (restored is kept), result  # a session is no token
        restored.nodes[0].start("--insecure")
    check_revoked([survivor, kept.nodes[0]], revoked, session)
    assert status_with(successor, kept.nodes[0]) == 200

    # Without any token the node serves nobody, rather than everybody. A new token is the way back in.
    node = dropped.nodes[0]
    node.wait_for_log(REVOKED)
    assert [status_with(token, node) for token in (revoked, None)] == [503, 503]
    assert "was revoked" in node.client().request("GET", "/readyz").json["detail"]
    fresh = write_token(path)
    for node in (node, survivor):
        node.kill()
        node.start()
        wait_until(lambda n=node: status_with(fresh, n) == 200, 10 * harness.slowness, "the new token works")
        assert status_with(revoked, node) == 401


def test_a_reader_cannot_make_the_writes_of_the_owner_fail(make_cluster):
    cluster = make_cluster(1).require_tokens()
    node = cluster.nodes[0]
    owner = node.client()
    token, _ = cluster.create_token("read a/", "write b/")
    reader = Client(node.http_port, token=token)
    socket = Socket(node, header=bearer(token))
    ok(owner.put("a/lease", ""))
    ok(owner.put("a/other", ""))
    for lease in ("a/lease", "a/missing"):
        operations = {"operations": [{"put": {"name": "b/x", "value": "", "lease": lease}}]}
        for answer in (reader.put("b/x", "", lease=lease), reader.request("POST", "/v1/txn", operations),
                       reader.request("POST", "/v1/txn", field(1, field(1, field(1, "b/x") + field(6, lease))), PROTOBUF)):
            assert answer.status == 403, answer
        assert socket.ask(id=1, txn=operations)["error"]["status"] == 403
    socket.close()
    ok(owner.put("a/lease", "", lease="a/other"))

    ok(owner.put("b/x", "", lease="a/other"))
    ok(reader.put("b/x", "mine", keep_expiry=True))
    assert reader.get("b/x").json["lease"] == "a/other"

    key = {"Idempotency-Key": "job-42"}
    ok(reader.put("b/job", "mine", headers=key))
    first = ok(owner.put("a/job", "done", headers=key))
    assert ok(owner.put("a/job", "done", headers=key)).json == first.json
    assert owner.put("a/job", "else", headers=key).status == 422
