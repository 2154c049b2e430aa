"""A store with much data keeps a long log on disk, instead of taking a snapshot whenever the log's memory is full."""
import contextlib
import json
import pathlib

import cluster as harness
import greedy
from program import run
from stores import eventually, expect

VALUES = 600
OVERWRITTEN = 270  # more than the log's memory holds, but too few for a snapshot


def value(number, generation):
    return f"<generation {generation} of {number}>".encode().ljust(100_000, b".")


def write(node, count, generation):
    with contextlib.closing(node.client()) as client:
        for number in range(count):
            assert client.request("PUT", f"/v1/raw/v{number}?timeout=30s", value(number, generation)).status in (200, 201)


def check_values(node):
    with contextlib.closing(node.client()) as client:
        for number in range(VALUES):
            assert client.request("GET", f"/v1/raw/v{number}").body == value(number, int(number < OVERWRITTEN)), number


def filled(make_cluster):
    cluster = make_cluster(1, ["--election-timeout-ms", str(int(500 * harness.slowness))], start=False)
    greedy.skip_with_sanitizer()
    greedy.start_with_memory(cluster, 256 * greedy.MIB)
    write(cluster.leader(), VALUES, 0)
    for _ in range(2):  # the first request may get a snapshot that had already begun
        cluster.nodes[0].take_snapshot()
    return cluster


def overwrite_without_snapshot(node):
    """Returns the index of the snapshot."""
    index = node.status()["snapshot_index"]
    write(node, OVERWRITTEN, 1)
    assert node.status()["snapshot_index"] == index
    return index


def restart(cluster, node):
    node.kill()
    node.start()
    cluster.wait_ready()


@harness.regular_store_variant
def test_a_long_log_restores_the_values_and_their_history(make_cluster):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    index = overwrite_without_snapshot(node)
    restart(cluster, node)
    check_values(node)
    assert node.status()["snapshot_index"] == index
    for number in (0, OVERWRITTEN // 2, OVERWRITTEN - 1):
        assert expect(node.client().request("GET", f"/v1/raw/v{number}?at={index}"), 200).body == value(number, 0)
    node.terminate()
    assert json.loads(run("verify", "--data-dir", node.data_dir, "--json").stdout)["sound"]
    assert run("recover", "--data-dir", node.data_dir, "--yes").returncode == 0
    node.start()
    cluster.wait_ready()
    check_values(node)


@harness.store_variant
def test_a_restart_does_not_put_the_next_snapshot_off(make_cluster):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    index = overwrite_without_snapshot(node)
    restart(cluster, node)
    write(node, OVERWRITTEN, 1)
    eventually(lambda: node.status()["snapshot_index"] > index, "the node takes a snapshot")


@harness.store_variant
def test_a_damaged_long_log_is_repaired_with_a_snapshot(make_cluster):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    overwrite_without_snapshot(node)
    min(pathlib.Path(node.data_dir).glob("wal/segment-*")).unlink()
    node.wait_for_log("repaired the Raft log")
    restart(cluster, node)
    check_values(node)


@harness.store_variant
def test_a_new_member_gets_the_snapshot_and_then_the_long_log(make_cluster):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    index = overwrite_without_snapshot(node)
    restart(cluster, node)
    joined = cluster.join(2)
    joined.wait_for_log(f"installed the leader's snapshot at index {index}")
    check_values(joined)
    assert node.status()["snapshot_index"] == index
