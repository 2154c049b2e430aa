"""A store with much data keeps a long log on disk, instead of taking a snapshot whenever the log's memory is full."""
import contextlib
import json
import os
import pathlib
import resource
import unittest

import cluster as harness
import greedy
from disks import small_disk
from old_release import cluster_version_of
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


def start_on_own_disk(cluster, memory_mib=256):
    cluster.nodes[0].enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (memory_mib * greedy.MIB,) * 2)
    return cluster.start()


def small_cluster(make_cluster):
    greedy.skip_with_sanitizer()
    return make_cluster(1, ["--election-timeout-ms", str(int(500 * harness.slowness))], start=False)


def filled(make_cluster):
    return fill(greedy.start_with_memory(small_cluster(make_cluster), 256 * greedy.MIB))


def fill(cluster):
    write(cluster.leader(), VALUES, 0)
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


@harness.store_variant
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


def check_past(node, index):
    with contextlib.closing(node.client()) as client:
        for number in range(0, OVERWRITTEN, 30):
            assert expect(client.request("GET", f"/v1/raw/v{number}?at={index}"), 200).body == value(number, 0)
        changes = expect(client.request("GET", f"/v1/changes?since={index}&keys_only=true&limit=1000"), 200).json["changes"]
    assert [change["name"] for change in reversed(changes)] == [f"v{number}" for number in range(OVERWRITTEN)]


@harness.regular_store_variant
def test_a_start_writes_what_the_history_lacks(make_cluster):
    """An earlier release deletes all these files before it refuses the data."""
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    index = overwrite_without_snapshot(node)
    for lost in (slice(None), slice(1), slice(1, 2)):
        node.kill()
        files = [path for path in sorted(pathlib.Path(node.store_dir).glob("history/*.changes"))
                 if int(path.name[:20]) >= index]
        assert files[lost]
        for path in files[lost]:
            path.unlink()
        cluster.start()
        check_past(node, index)


def rot_log(node):
    """The node finds a missing file sooner than wrong bytes. It may be paused."""
    sorted(pathlib.Path(node.data_dir).glob("wal/segment-*"))[-2].unlink()
    node.resume()
    node.wait_for_log("the Raft log is damaged")


@harness.store_variant
def test_a_node_repairs_its_log_before_it_stops(make_cluster):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    index = overwrite_without_snapshot(node)
    rot_log(node)
    node.terminate()
    cluster.start()
    check_values(node)
    check_past(node, index)


@harness.store_variant
def test_a_node_that_cannot_repair_its_log_keeps_serving_the_data(make_cluster, directory):
    cluster = small_cluster(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 600) as disk:
        fill(start_on_own_disk(cluster))
        overwrite_without_snapshot(node)
        node.pause()  # or it could compact its log while the disk fills
        for number, path in enumerate(list(pathlib.Path(node.data_dir).rglob("*"))):
            if path.is_file():
                os.link(path, f"{disk.filler}-{number}")  # deleting the file frees no space
        disk.fill()
        rot_log(node)
        node.wait_for_log("only its memory")
        node.client().put("refused", "x", query="?timeout=2s")
        node.process.terminate()
        node.wait_for_log("not stopping")
        exported = run("export", "--endpoint", f"127.0.0.1:{node.http_port}")
        assert exported.returncode == 0 and exported.stdout.count("<generation") == VALUES, exported.stderr
        status = run("status", "--endpoint", f"127.0.0.1:{node.http_port}").stdout
        advice = status.partition("only its memory")[2].partition("with: cairn ")[2].splitlines()[0]
        saved = run(*advice.replace("FILE", f"{directory}/saved").split())
        assert saved.returncode == 0 and run("verify", f"{directory}/saved").returncode == 0, saved
        disk.empty()
        node.wait_end(0, 40)
        cluster.start()
        check_values(node)


def test_a_stop_finds_missing_files(make_cluster):
    cluster = make_cluster(1)
    node = cluster.nodes[0]
    for pattern in ("snapshot/*", "wal/segment-*"):
        node.client().put("a", pattern)
        node.take_snapshot()
        max(pathlib.Path(node.data_dir).glob(pattern)).unlink()
        node.terminate()
        assert any(pathlib.Path(node.data_dir).glob(pattern))
        cluster.start()
        assert node.client().get("a").json["value"] == pattern


def test_a_node_stops_without_a_repair_only_beside_a_majority(make_cluster):
    node, other, _ = make_cluster(3).nodes
    node.take_snapshot()
    other.kill()
    folder = pathlib.Path(node.data_dir, "snapshot")
    folder.rename(folder.with_name("moved"))
    folder.touch()
    node.process.terminate()
    node.wait_for_log("not stopping")
    other.start()
    node.wait_end(0)


def test_a_refused_start_deletes_no_history(make_cluster, directory):
    cluster = filled(make_cluster)
    node = cluster.nodes[0]
    overwrite_without_snapshot(node)
    node.terminate()
    oldest = min(pathlib.Path(node.data_dir).glob("history/*.changes"))
    assert run("certs", f"{directory}/tls", "127.0.0.1").returncode == 0
    certificate = ["--tls-cert", f"{directory}/tls/127.0.0.1.crt", "--tls-key", f"{directory}/tls/127.0.0.1.key"]
    for option in ("--history=0", "--history-bytes=16MiB"):
        refused = run("serve", "--data-dir", node.data_dir, "--http", f"0.0.0.0:{node.http_port}", option, *certificate)
        assert refused.returncode == 2 and "token" in refused.stderr and oldest.exists(), refused


def test_a_snapshot_makes_room_first(make_cluster):
    for memory_mib in (256, 512, 4096) if harness.is_long_run else (256,):
        cluster = small_cluster(make_cluster)
        node = cluster.nodes[0]
        with small_disk(node, "tmpfs", 310):
            start_on_own_disk(cluster, memory_mib)
            for generation in range(5):
                write(node, 750, generation)
            assert "can't take a snapshot" not in node.log_tail(4000)


@harness.with_old_release
def test_a_refused_rollback_keeps_the_past(make_cluster):
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]
    node.program = os.environ["OLD_CAIRN"]
    fill(start_on_own_disk(cluster))
    node.program = None
    restart(cluster, node)
    assert run("upgrade", "finish", "--endpoint", f"127.0.0.1:{node.http_port}").returncode == 0
    index = overwrite_without_snapshot(node)
    node.terminate()
    node.program = os.environ["OLD_CAIRN"]
    if cluster_version_of(node.program) < cluster_version_of(harness.binary):
        node.start()
        node.wait_end(1)
    else:  # a release of the same cluster version takes over
        cluster.start()
        check_past(node, index)
        node.terminate()
    node.program = None
    cluster.start()
    check_past(node, index)
