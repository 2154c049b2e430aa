"""What the manual promises where tokens, partitions, signals and the audit log meet."""
import json
import os
import pathlib
import signal

import cluster as harness
from client import TRANSPORTS, Client, bearer, open_stream, wait_until
from program import refused, run
from relay import Relay
from stream_socket import Socket, text


def test_a_revoked_token_on_a_node_that_is_cut_off(make_cluster, name):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        cluster.start().require_tokens()
        cut_off, others = cluster.leader(), cluster.followers()
        token, token_id = cluster.create_token("write ")
        index = cut_off.client().put(name, "before").json["index"]
        cluster.wait_caught_up()
        streams = [open_stream(cut_off.http_port, f"/v1/watch/{name}", transport, headers=bearer(token))
                   for transport in TRANSPORTS]
        local = open_stream(cut_off.http_port, f"/v1/watch/{name}?consistency=local", headers=bearer(token))
        relay.leave_only(joined=[[node.id for node in others]])
        leader = cluster.leader(among=others).client()
        assert leader.request("DELETE", f"/v1/tokens/{token_id}").status == 200
        assert leader.put(name, "secret").status == 200
        revoked = Client(cut_off.http_port, token=token)
        for answer in (revoked.put(name, "x", query="?timeout=500ms"), revoked.get(name, "?timeout=500ms"),
                       revoked.get(name, "?consistency=lease&timeout=500ms")):
            assert answer.status in (503, 504), answer
        assert revoked.get(name, "?consistency=local").json["value"] == "before"
        assert revoked.request("GET", f"/v1/values?at_index={index}").json["values"][0]["value"] == "before"

        def values(stream):
            return [message["value"] for message in iter(lambda: stream.receive(15 * harness.slowness), None)
                    if message["type"] == "value"]

        for stream in streams:
            assert values(stream) == ["before"]
        relay.heal()
        assert values(local)[0] == "before"  # and it ends
        assert revoked.get(name, "?consistency=local").status == 401
        assert cluster.leader().client().get(name).json["value"] == "secret"


def test_the_audit_log_is_rotated_and_has_transactions_without_their_values(make_cluster, directory, name):
    path = pathlib.Path(directory, "audit")
    cluster = make_cluster(1, ("--audit-log", str(path))).require_tokens()
    node = cluster.nodes[0]
    client = node.client()
    path.rename(f"{path}.1")
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: client.put(name, "a value") and path.read_text(encoding="utf-8"), 10 * harness.slowness,
               "the new file is written")
    put = {"name": name, "value": "a value"}
    assert client.request("POST", "/v1/txn", {"operations": [{"put": put}]}).status == 200
    socket = Socket(node, header=bearer(cluster.token))
    socket.say(id=1, txn={"operations": [{"put": {**put, "value": text("a value")}}]})
    assert "output" in json.loads(socket.socket.recv())
    assert client.request("PUT", f"/v1/raw/{name}", "a value").status == 200
    assert client.request("GET", "/v1/cluster/backup").status == 200
    assert Client(node.http_port).get(name, f"?token={cluster.token}").status == 401
    written = path.read_text(encoding="utf-8")  # at once: each line is written before its response
    assert [(line["route"], line["status"]) for line in map(json.loads, written.splitlines()[-5:])] == [
        ("/v1/txn", 200), ("/v1/stream", 200), ("/v1/raw/{name}", 200), ("/v1/cluster/backup", 200),
        ("/v1/values/{name}", 401)]
    assert not [secret for secret in (cluster.token, "a value", text("a value")) if secret in written]


def test_a_node_refuses_secrets_that_everybody_can_read(directory):
    certs = os.path.join(directory, "certs")
    assert run("certs", certs, "127.0.0.1").returncode == 0
    for file in ("127.0.0.1.key", "admin.token"):
        os.chmod(os.path.join(certs, file), 0o644)
    serve = ("serve", "--data-dir", os.path.join(directory, "data"), "--http", "127.0.0.1:0")
    refused(run(*serve, f"--admin-token-file={certs}/admin.token"), "admin.token")
    for kind, more in (("tls", ()), ("peer", (f"--peer-ca={certs}/ca.crt",))):
        refused(run(*serve, f"--{kind}-cert={certs}/127.0.0.1.crt", f"--{kind}-key={certs}/127.0.0.1.key", *more),
                "127.0.0.1.key")


def test_a_node_refuses_to_listen_for_other_machines_without_protection(directory):
    certs = os.path.join(directory, "certs")
    assert run("certs", certs, "127.0.0.1").returncode == 0
    tls = (f"--tls-cert={certs}/127.0.0.1.crt", f"--tls-key={certs}/127.0.0.1.key")
    token = f"--admin-token-file={certs}/admin.token"
    for http, raft, options, missing in (("0.0.0.0", "127.0.0.1", (token,), "--tls-cert"),
                                         ("0.0.0.0", "127.0.0.1", tls, "--admin-token-file"),
                                         ("127.0.0.1", "0.0.0.0", (*tls, token), "--peer-cert")):
        port = harness.free_port()
        ended = run("serve", "--data-dir", os.path.join(directory, "data"), f"--http={http}:0", f"--raft={raft}:{port}",
                    "--initial-cluster", f"1=127.0.0.1:{port}", "--log-level=error", *options)
        refused(ended, missing, "--insecure")


def test_sighup_ends_a_node_that_has_nothing_to_reload(make_cluster):
    node = make_cluster(1).nodes[0]
    node.process.send_signal(signal.SIGHUP)
    node.wait_end(-signal.SIGHUP)
