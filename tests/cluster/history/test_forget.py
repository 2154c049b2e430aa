"""After a forget, no file of a running node has the secret."""
import contextlib
import pathlib

import cluster as harness
import stores
from stores import eventually, expect

SECRET = "a-secret-by-mistake"
ERASED = "erased the forgotten past"


def has_secret(node):
    with contextlib.suppress(FileNotFoundError):  # a file was renamed, so the caller has to look again
        paths = pathlib.Path(node.data_dir).rglob("*")
        return any(SECRET.encode() in path.read_bytes() for path in paths if not path.is_dir())
    return True


def wait_erased(nodes):
    for node in nodes:
        eventually(lambda n=node: not has_secret(n), f"the files of node {node.id} are clean", 60)


def leak(store):
    """Stores and removes the secret. Returns the requests whose results have it, with their responses."""
    index = store.write("updated", SECRET)
    swapped = store.write("swapped", SECRET)
    store.write("deleted", SECRET)
    store.write("kept", "current")
    operations = [{"get": {"name": "kept"}}, {"get": {"name": "deleted"}},
                  {"put": {"name": "swapped", "value": "new", "prev_index": swapped}}]
    requests = [("PUT", "/v1/values/updated", {"value": "new", "prev_index": index}, {"Idempotency-Key": f"put{index}"}),
                ("POST", "/v1/txn", {"operations": operations}, {"Idempotency-Key": f"swap{index}"}),
                ("DELETE", "/v1/values/deleted", None, {"Idempotency-Key": f"delete{index}"})]
    return [(request, expect(store.client().request(*request), 200).body) for request in requests]


def forget(store):
    expect(store.client().request("POST", "/v1/cluster/forget", {"before": str(store.write("deleted", "again"))}), 200)


def restart(cluster):
    for node in cluster.nodes:
        if node.running:
            node.kill()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()


@harness.quick
def test_all_members_erase_the_secret_and_retries_stay_safe(make_cluster):
    cluster = make_cluster()
    idle, store = stores.create_many(cluster, 2)
    away = cluster.followers()[0]
    store.move_leader(cluster.leader())
    sent = leak(store)
    store.take_snapshot(away)
    assert all(has_secret(node) for node in cluster.nodes)
    away.kill()
    forget(store)
    assert SECRET.encode() not in store.backup()
    away.start()
    wait_erased(cluster.nodes)
    restart(cluster)
    store.write("leader", "elected")
    for request, first in sent:
        assert SECRET.encode() in first
        assert expect(store.client().request(*request), 200).body == first.replace(SECRET.encode(), b"")
    assert store.contents()["deleted"] == "again"
    assert idle.contents() == {"own": idle.name}


@harness.long
def test_recycled_segments_and_uploads_are_erased(make_cluster):
    cluster = make_cluster(size=1, options=["--snapshot-entries", "10"])
    store = stores.Store(cluster, "default")
    for _ in range(60):
        store.write("deleted", SECRET * 50_000)
    stores.upload(store.client(), SECRET.encode())
    forget(store)
    wait_erased(cluster.nodes)
    restart(cluster)
    assert store.contents() == {"deleted": "again"}


@harness.long
def test_a_member_that_gets_a_snapshot_erases_its_old_files(make_cluster):
    cluster = make_cluster(options=["--snapshot-entries", "20"])
    store, away = stores.Store(cluster, "default"), cluster.followers()[0]
    leak(store)
    store.take_snapshot(away)
    away.kill()
    forget(store)
    for number in range(60):
        store.write("later", str(number))
    wait_erased(node for node in cluster.nodes if node.running)
    restart(cluster)
    away.wait_for_log("installed the leader's snapshot")
    wait_erased(cluster.nodes)


@harness.long
def test_repeated_forgets_share_a_round_which_survives_a_restart(make_cluster):
    cluster = make_cluster(size=1)
    node, store = cluster.nodes[0], stores.create(cluster, "tenant")
    forget(store)
    node.wait_for_log(ERASED)
    snapshots = node.log_tail(1000).count("took a snapshot")
    for _ in range(30):
        leak(store)
        forget(store)
    assert node.log_tail(1000).count("took a snapshot") - snapshots < 10
    wait_erased([node])
    leak(store)
    forget(store)
    store.take_snapshot(node)  # so the restart doesn't apply the forget again
    restart(cluster)
    wait_erased([node])


def test_a_node_that_was_away_erases_the_secret_of_a_deleted_store(make_cluster):
    cluster = make_cluster()
    store, away = stores.create(cluster, "leaky"), cluster.followers()[0]
    store.move_leader(cluster.leader())
    leak(store)
    eventually(lambda: has_secret(away), "the node has the secret")
    away.kill()
    forget(store)
    store.delete()
    away.start()
    wait_erased([away])
