"""What the backup jobs, maintenance jobs and probes of etcd call."""
import base64
import hashlib
import json
import os
import pathlib
import subprocess

import cluster as harness
import etcd
import etcd_grpc
from audit_log import AuditLog
from backups import restore
from etcd_setup import etcdctl
from program import run
from raw_grpc import RawGrpc, framed

SNAPSHOT = "/etcdserverpb.Maintenance/Snapshot"


@harness.quick
def test_etcdctl_saves_a_backup_that_cairn_restores(make_cluster, directory):
    (node,), file = make_cluster(1, etcd=True).nodes, pathlib.Path(directory, "snapshot.db")
    values = {b"/k/%d" % number: os.urandom(700000) for number in range(4)}
    with etcd.client(node, etcd_grpc.Grpc) as client:
        for key, value in values.items():
            client.put(key, value)
    for job in (["snapshot", "save", file], ["defrag"], ["defrag", "--cluster"], ["alarm", "disarm"], ["endpoint", "status"],
                ["endpoint", "health"]):
        ended = etcdctl(node, *job)
        assert ended.returncode == 0, ended
    hashed = etcdctl(node, "endpoint", "hashkv")
    assert hashed.returncode != 0 and "cairn verify" in hashed.stderr, hashed

    saved = file.read_bytes()
    assert len(saved) % 512 == 32 and hashlib.sha256(saved[:-32]).digest() == saved[-32:]
    assert f"intact, {len(saved)} bytes" in run("verify", file).stdout
    assert subprocess.run([harness.binary, "verify", "-"], input=saved, capture_output=True, check=False).returncode == 0
    cluster, damaged = make_cluster(1, start=False, etcd=True), pathlib.Path(directory, "damaged")
    flipped = [saved[:at] + bytes([saved[at] ^ 1]) + saved[at:][1:] for at in (1000, -1, -33, -48, -49)]
    for content in (saved[:-1], saved[:-32], saved[:-1024], saved[:544], saved + b"\0", *flipped):
        damaged.write_bytes(content)
        assert run("verify", damaged).returncode == 1
    restore(damaged, cluster.nodes[0], "--initial-cluster", cluster.initial_cluster, status=1)
    restore(file, cluster.nodes[0], "--initial-cluster", cluster.initial_cluster)
    with etcd.client(cluster.start().nodes[0], etcd_grpc.Grpc) as client:
        assert client.values("/k/") == values

    # Clients that stall and leave give their places back.
    for _ in range(3):
        with RawGrpc(node, window=1000) as slow:
            call = slow.calls[slow.begin(SNAPSHOT, framed("Snapshot"))]
            slow.wait(lambda slow=slow, call=call: len(call.data) == 1000 or call.is_over)
            assert not call.is_over and slow.call("Status").status[0] == 0, call.headers


@harness.store_variant
def test_rights_and_probes(make_cluster, directory):
    cluster = make_cluster(1, start=False, etcd=True)
    (node,) = cluster.nodes
    log = AuditLog(node)
    cluster.start().require_tokens()
    writer, _ = cluster.create_token("write ")
    made = run("token", "create", "backups", "--backup", f"--endpoint=http://127.0.0.1:{node.http_port}",
               environment={"CAIRN_TOKEN": cluster.token})
    for token, status in ((None, 400), (writer, 403), (made.stdout.strip(), 200)):
        with etcd.client(node, token=token) as client:
            got, text = client.request("POST", "/v3/maintenance/snapshot")
            assert got == status, text[:200]
            assert client.request("POST", "/v3/maintenance/defragment")[0] == (200 if token else 400)
    messages = [json.loads(line)["result"] for line in text.splitlines()]
    file = pathlib.Path(directory, "snapshot.db")
    file.write_bytes(b"".join(base64.b64decode(message["blob"]) for message in messages))
    assert int(messages[0]["remaining_bytes"]) + len(base64.b64decode(messages[0]["blob"])) + 32 == file.stat().st_size
    assert run("verify", file).returncode == 0
    assert [line["status"] for line in log.lines(SNAPSHOT)] == [401, 403, 200]

    with RawGrpc(node) as probe:
        def begin(method, **request):
            return probe.calls[probe.begin(f"/grpc.health.v1.Health/{method}", framed("HealthCheck", **request))]

        check, unknown = begin("Check"), begin("Check", service="x")
        watch, other = begin("Watch"), begin("Watch", service="x")
        probe.wait(lambda: check.is_over and unknown.is_over and watch.data and other.data)
        assert check.messages("HealthCheck") == watch.messages("HealthCheck") == [{"status": "SERVING"}]
        assert unknown.status[0] == etcd.NOT_FOUND and other.messages("HealthCheck") == [{"status": "SERVICE_UNKNOWN"}]
        cluster.create_token("read a")  # the node reviews the tokens of all streams
        assert probe.call("MemberList").status[0] == 0 and not watch.is_over
        node.process.terminate()
        probe.wait(lambda: watch.is_over)
        assert watch.status == (etcd.UNAVAILABLE, "etcdserver: server stopped")
    node.wait_end()
