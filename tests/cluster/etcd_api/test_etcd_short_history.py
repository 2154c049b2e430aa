"""A watch can restart at `compact_revision`, although each write pushes older ones out of the history."""
import cluster as harness
import etcd
from etcd_grpc import Grpc


def check_restart(make_cluster, options, has_large_values=False):
    (node,) = make_cluster(1, etcd=True, options=["--unsafe-no-fsync", *options]).nodes
    keys = [f"k/{number}" for number in range(128)]
    with etcd.client(node, Grpc) as client:
        def rewrite(times):
            puts = [{"request_put": {"key": key, "ignore_value": True}} for key in keys]
            return [client.call("Txn", success=puts)["header"]["revision"] for _ in range(times)]

        revisions = [client.put(key, bytes(2000)) for key in keys]
        revisions += rewrite(130)  # more than the 64 MiB of the history in memory
        if has_large_values:  # the history drops these values before their events
            del keys[8:]
            revisions += [client.put(key, bytes(100_000)) for key in keys]
            revisions += rewrite(30)
        with client.watch(key=keys[0], start_revision=revisions[0]) as watch:
            restart = watch.receive()["compact_revision"]
        revisions += rewrite(5)
        expected = [revision for revision in revisions if revision >= restart]
        with client.watch(key=keys[0], start_revision=restart) as watch:
            assert [event["kv"]["mod_revision"] for event in watch.events(len(expected))] == expected


@harness.store_variant
def test_without_a_history_on_disk(make_cluster):
    check_restart(make_cluster, ["--history", "0"])


@harness.long
def test_with_a_small_history_on_disk(make_cluster):
    check_restart(make_cluster, ["--history-bytes", "4MiB"])


@harness.long
def test_with_large_values(make_cluster):
    check_restart(make_cluster, ["--history", "0"], has_large_values=True)
