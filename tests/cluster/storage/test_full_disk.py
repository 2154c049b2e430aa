"""A leader whose disk is full: a small file system of its own, really full."""
import os
import subprocess

import cluster as harness
from client import wait_until
from disks import BIG, MEBIBYTE, small_disk


@harness.store_variant
def test_scenario_7_a_full_disk_refuses_writes_and_nothing_else(make_cluster, name):
    cluster = make_cluster(size=1, start=False)
    with small_disk(cluster.nodes[0], "tmpfs") as disk:
        check_full_disk(cluster, cluster.nodes[0], disk, name)


@harness.store_variant
def test_scenario_7_a_full_btrfs_disk_is_like_any_other(make_cluster, name):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    with small_disk(node, "btrfs") as disk:
        start_with_values(cluster, name)
        disk.fill()
        write_until_refused(node, name)
        check_degraded(node, name)
        node.kill()
        disk.fill()  # the node needs no room at all
        check_restart_and_recovery(cluster, disk, name)


@harness.long
@harness.store_variant
def test_scenario_7_a_log_that_is_copied_on_write_gets_room_from_its_reserve(make_cluster, name):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    with small_disk(node, "btrfs") as disk:
        start_with_values(cluster, name)
        node.terminate()
        # A copy lacks the attribute that turns copy-on-write off, like the files of earlier releases.
        for path in log_files(node):
            with open(path, "rb") as original, open(path + ".copy", "wb") as copy:
                copy.write(original.read())
            os.rename(path + ".copy", path)
        node.start()
        cluster.wait_ready()
        disk.fill()
        write_until_refused(node, name)
        check_degraded(node, name)
        node.kill()
        check_restart_and_recovery(cluster, disk, name)


@harness.long
@harness.store_variant
def test_scenario_7_a_node_that_can_write_nothing_waits_for_room(make_cluster, name):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    with small_disk(node, "btrfs") as disk:
        start_with_values(cluster, name)
        # The file system's snapshot shares all blocks: overwriting needs room, and deleting frees none.
        subprocess.run(["btrfs", "-q", "subvolume", "snapshot", disk.path, disk.path + "/kept"], check=True)
        disk.fill()
        for _ in range(5):
            if node.client().put(f"{name}/big", BIG, query="?timeout=1s").status not in (200, 201):
                break
        assert node.client().put(f"{name}/big", "y", query="?timeout=1s").status == 507
        assert node.client().get(f"{name}/0").status == 200
        node.kill()
        disk.fill()
        node.start()
        wait_until(lambda: node.log_tail(1000).count("the disk is full:") == 2, 15 * harness.slowness, "it starts")
        wait_until(lambda: node.client().request("GET", "/livez").status == 200, 15 * harness.slowness, "it lives")
        disk.empty()
        cluster.wait_ready()
        assert node.client().put(f"{name}/new", "x").status == 201
        assert all(node.client().get(f"{name}/{i}").status == 200 for i in range(20))


def log_files(node):
    directory = os.path.join(node.data_dir, "wal")
    return [os.path.join(directory, name) for name in os.listdir(directory)]


def start_with_values(cluster, name):
    cluster.start()
    node = cluster.nodes[0]
    client = node.client()
    for i in range(20):
        assert client.put(f"{name}/{i}", "x").status == 201
    wait_until(lambda: [os.path.getsize(path) for path in log_files(node)] == [16 * MEBIBYTE] * 2,
               20 * harness.slowness, "the next segment is made ahead")


def write_until_refused(node, name):
    """Returns how many MiB were accepted."""
    client = node.client()
    for written in range(28):
        answer = client.put(f"{name}/big", BIG)
        if answer.status == 507:
            assert answer.json["code"] == "DISK_FULL" and answer.json["outcome"] == "not_applied", answer
            assert int(answer.headers["Retry-After"]) > 0
            return written
        assert answer.status in (200, 201), answer
    raise AssertionError("no refusal although the segments must be full by now")


def check_full_disk(cluster, node, disk, name):
    start_with_values(cluster, name)
    disk.fill()
    # What is there is used first; the first refusal comes when the last segment is begun, not when it is used up.
    written = write_until_refused(node, name)
    assert written > 7, f"refused after {written} MiB"
    check_degraded(node, name)
    node.kill()
    check_restart_and_recovery(cluster, disk, name)
    assert node.log_tail(1000).count("the disk is full") == 2, "not once, and once after the restart"


def check_restart_and_recovery(cluster, disk, name):
    node = cluster.nodes[0]
    node.start()
    wait_until(lambda: answers_507(node, name), 15 * harness.slowness, "it leads again and still refuses")
    check_degraded(node, name + "/0")

    disk.empty()
    wait_until(lambda: node.client().put(f"{name}/big", BIG).status == 200, 10 * harness.slowness, "writes go on")
    cluster.wait_ready()
    for i in range(20, 40):
        assert node.client().put(f"{name}/{i}", "x").status == 201
    node.wait_for_log("the disk has space for the next segment")


def answers_507(node, name):
    return node.client().put(f"{name}/big", "y", query="?timeout=1s").status == 507


def check_degraded(node, prefix):
    client = node.client()
    for i in range(5):
        answer = client.put(f"{prefix}/new{i}", "x", query="?timeout=2s")
        assert answer.status == 507, answer
        assert client.get(f"{prefix}/new{i}").status == 404
    assert client.request("PUT", "/v1/raw/new", b"x").status == 507
    assert client.post("new", {"set": {"value": "eA=="}}).status == 507
    assert client.request("GET", "/livez").status == 200
    ready = client.request("GET", "/readyz")
    assert ready.status == 503 and ready.json["detail"] == "The disk is full.", ready
    values = client.request("GET", "/v1/values?limit=3&keys_only=true").json["values"]
    victim = [v["name"] for v in values if not v["name"].endswith("big")][0]
    assert client.get(victim).status == 200
    stream = node.stream(f"/v1/events/{victim}")
    assert stream.receive()["type"] == "subscribed"
    assert client.delete(victim).status == 200
    assert stream.receive()["type"] == "deleted"
    assert client.get(victim).status == 404
