"""A restart needs no more memory than the node has, and deletes nothing that the next attempt could use."""
import contextlib
import pathlib

import greedy
import stores
from greedy import MIB
from stores import eventually, expect


def small_node(make_cluster):
    greedy.skip_with_sanitizer()
    cluster = make_cluster(1, ["--unsafe-no-fsync", "--history", "0"], start=False)
    return greedy.start_with_memory(cluster, 256 * MIB), cluster.nodes[0]


def write(store, names):
    with contextlib.closing(store.client()) as client:
        for name in names:
            assert client.request("PUT", f"/v1/raw/v/{name}?timeout=30s", b"x" * 100_000).status in (200, 201)


def check_restart(cluster, node):
    running_bytes = greedy.peak_bytes(node)
    node.terminate()
    cluster.start()
    assert greedy.peak_bytes(node) < running_bytes + 32 * MIB, (greedy.peak_bytes(node) // MIB, running_bytes // MIB)


def test_a_start_skips_the_log_of_a_deleted_store(make_cluster):
    cluster, node = small_node(make_cluster)
    quiet, busy = stores.create_many(cluster, 2)
    write(quiet, range(840))
    write(busy, [0] * 1300)
    busy.delete()
    eventually(lambda: len(stores.directories(node)) == 1, "the store's files are gone")
    check_restart(cluster, node)
    expect(quiet.client().get("v/839"), 200)


def test_a_start_does_not_load_the_deleted_values_of_all_stores(make_cluster):
    cluster, node = small_node(make_cluster)
    *emptied, last = stores.create_many(cluster, 4)
    for store in emptied:
        write(store, range(700))
        store.take_snapshot(node)
        expect(store.client().request("DELETE", "/v1/values?prefix=v/"), 200)
    write(last, range(700))
    check_restart(cluster, node)
    expect(last.client().get("v/699"), 200)


def test_the_history_is_there_when_a_missing_snapshot_is_put_back(make_cluster):
    cluster = make_cluster(1)
    node, store = cluster.nodes[0], stores.create(cluster, "shop")
    index = expect(store.client().put("a", "old"), 201).json["index"]
    expect(store.client().put("a", "new"), 200)
    store.take_snapshot(node)
    node.terminate()
    snapshot = max(pathlib.Path(node.data_dir).glob("stores/*/snapshot/*"))
    history = sorted(snapshot.parent.parent.glob("history/*.changes"))
    content = snapshot.read_bytes()
    snapshot.write_bytes(content[:-10])
    cluster.start()
    expect(node.client().request("GET", "/v1/changes"), 200)  # it waits for the history thread
    node.terminate()
    assert history and all(path.exists() for path in history)
    snapshot.write_bytes(content)
    cluster.start()
    assert expect(store.client().get("a", f"?at={index}"), 200).json["value"] == "old"
