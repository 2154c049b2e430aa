"""Transactions of the etcd API with --max-txn-ops."""
import json
import pathlib
import random
import subprocess

import cluster as harness
import etcd
import metrics
from client import wait_until
from etcd import error_of, prefix
from etcd_grpc import Grpc

TOO_MANY = (etcd.INVALID_ARGUMENT, "etcdserver: too many operations in txn request")


def operations(kind, count, start="k/", **fields):
    return [{f"request_{kind}": {"key": f"{start}{number:05}", **fields}} for number in range(count)]


def check_too_many(client, **request):
    error = error_of(client.call, "Txn", **request)
    assert (error.code, error.message) == TOO_MANY, error


@harness.store_variant
def test_only_the_setting_of_the_asked_node_counts(make_cluster):
    cluster = make_cluster(etcd=True, start=False)
    limits = (1100, 128, 1)
    cluster.nodes[0].environment["CAIRN_MAX_TXN_OPS"] = "1100"
    cluster.nodes[2].environment["CAIRN_MAX_TXN_OPS"] = "1"
    for node, limit in zip(cluster.start().nodes, limits):
        with etcd.client(node) as client:
            for kind in ("put", "range"):
                done = client.call("Txn", compare=[{"key": "missing"}] * limit, success=operations(kind, limit))
                assert len(done["responses"]) == limit
                check_too_many(client, failure=operations(kind, limit + 1))
                client.call("Txn", success=[{"request_txn": {"success": operations(kind, limit - 1)}}])
                check_too_many(client, success=[{"request_txn": {"success": operations(kind, limit)}}])
            check_too_many(client, compare=[{"key": "missing"}] * (limit + 1))
            assert len(client.values("k/")) == max(limits)
    puts = [{"put": {"name": str(number), "value": ""}} for number in range(129)]
    assert cluster.nodes[2].client().request("POST", "/v1/txn", {"operations": puts}).status == 200


def test_a_put_collides_with_any_of_overlapping_deletes(make_cluster):
    draw, letters = random.Random(1), "abcdefghijkl"
    with etcd.client(make_cluster(1, etcd=True, options=["--unsafe-no-fsync"]).nodes[0]) as client:
        for _ in range(200):
            ranges = [(draw.choice(letters), draw.choice(["", "\0", *letters])) for _ in range(5)]
            key = draw.choice(letters)
            txn = [*({"request_delete_range": {"key": first, "range_end": end}} for first, end in ranges),
                   {"request_put": {"key": key}}]
            if any(first <= key and (end == "\0" or key < end) if end else first == key for first, end in ranges):
                assert "duplicate key" in error_of(client.call, "Txn", success=txn).message
            else:
                assert client.call("Txn", success=txn)["succeeded"]


def cpu_seconds(node):
    return metrics.of(node)["cairn_process_cpu_seconds_total"].value()


@harness.long
def test_no_mix_of_operations_takes_quadratic_time(make_cluster):
    """Only the node's CPU time counts, because the client takes several times as long for its messages."""
    (node,) = make_cluster(1, etcd=True, options=["--max-txn-ops", "10000"]).nodes
    with etcd.client(node, Grpc) as client:
        deletes = [{"request_delete_range": prefix(f"d/{number}/")} for number in range(5000)]
        mixes = {"puts with a lease": operations("put", 10_000, lease=client.grant(600)),
                 "puts that keep it": operations("put", 10_000, ignore_lease=True),
                 "deletes and puts": deletes + operations("put", 5000, ignore_lease=True),
                 "puts and ranges": operations("put", 5000) + operations("range", 5000),
                 "ranges": [{"request_range": prefix(f"k/{number:05}")} for number in range(10_000)],
                 "ranges of the past": operations("range", 10_000, revision=client.put("past", "")),
                 "deletes": operations("delete_range", 10_000, prev_kv=True)}
        for what in sorted(mixes, key=lambda each: each != "ranges of the past"):
            client.put("present", "")
            before = cpu_seconds(node)
            assert len(client.call("Txn", success=mixes[what])["responses"]) == 10_000
            harness.check_time(cpu_seconds(node) - before, 0.5 * harness.slowness, what)


@harness.long
def test_watch_audit_backup_and_undo_of_the_largest_transaction(make_cluster, directory):
    audit, backup = pathlib.Path(directory, "audit"), pathlib.Path(directory, "backup")
    cluster = make_cluster(1, etcd=True, options=["--max-txn-ops", "10000", "--audit-log", str(audit)])
    (node,) = cluster.nodes
    environment = harness.clean_environment(CAIRN_ENDPOINT=f"{node.host}:{node.http_port}")

    def cairn(*arguments):
        result = subprocess.run([harness.binary, *map(str, arguments)], env=environment, capture_output=True, check=False)
        assert result.returncode == 0, result.stderr
        return result.stdout

    with subprocess.Popen([harness.binary, "backup", "--follow", backup], env=environment, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as follower:
        try:
            wait_until(lambda: list(backup.rglob("*.backup")), 10 * harness.slowness, "the first backup")
            with etcd.client(node) as client, client.watch(**prefix("k/")) as watch:
                revision = client.call("Txn", success=operations("put", 10_000, value="v"))["header"]["revision"]
                events = watch.receive()["events"]
        finally:
            follower.terminate()
    assert [event["kv"]["mod_revision"] for event in events] == [revision] * 10_000
    lines = map(json.loads, audit.read_text().splitlines())
    assert [len(line["operations"]) for line in lines if line.get("index") == revision] == [10_000]
    cairn("store", "restore", "copy", backup, "--from", "default")
    assert cairn("export", "--store", "copy").count(b'"k/') == 10_000

    node.kill()
    cluster.options = []  # the log is valid without the option
    with etcd.client(cluster.start().nodes[0]) as client:
        with client.watch(**prefix("k/"), start_revision=revision) as watch:
            assert watch.receive()["events"] == events
        cairn("undo", revision)
        assert not client.values("k/")
