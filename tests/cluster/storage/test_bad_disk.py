"""Something happens to one node's disk or files while it runs: the others go on, and the node repairs what it can."""
import glob
import os
import shutil
import subprocess

import cluster as harness
from client import wait_until
from disks import BIG, figure, overwrite, small_disk
from program import run
from sample_values import check_values, fill

SMALL = ("--snapshot-entries", "200")


def has_trimmed(leader, stopped, index):
    if not harness.store:
        return figure(leader, "cairn_raft_first_index") > index
    # No metric has the first index of a store.
    status = leader.status()
    return status["snapshot_index"] > 5 * index and status["members"][stopped.id - 1]["state"] == "unreachable"


def newest(directory, pattern):
    return max(glob.glob(os.path.join(directory, pattern)))


def take_snapshot(node):
    answer = node.client().request("POST", "/v1/cluster/snapshot")
    assert answer.status == 200, answer


def make_leader(cluster, node):
    answer = node.client().request("POST", "/v1/cluster/leader", {"id": node.id})
    assert answer.status == 200, answer
    assert cluster.leader() is node


def wait_for_repair(node, damage):
    before = figure(node, "cairn_disk_damage_total")
    damage()
    wait_until(lambda: figure(node, "cairn_disk_damage_total") > before, 20 * harness.slowness, "it finds the damage")
    wait_until(lambda: is_intact(node), 20 * harness.slowness, "its files are intact")


def is_intact(node):
    """Checks a copy, because the node has locked the directory."""
    copy = node.data_dir + ".copy"
    shutil.rmtree(copy, ignore_errors=True)
    copied = subprocess.run(["cp", "-a", "--sparse=always", node.data_dir, copy], capture_output=True, check=False)
    return (copied.returncode == 0 and figure(node, "cairn_disk_failing") == 0
            and glob.glob(copy + ("/stores/*" if harness.store else "") + "/snapshot/snap*")
            and subprocess.run([harness.binary, "verify", copy], capture_output=True, check=False).returncode == 0)


@harness.store_variant
def test_a_leader_with_a_full_disk_hands_over(make_cluster, name):
    cluster = make_cluster(start=False)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs") as disk:
        cluster.start()
        make_leader(cluster, node)
        disk.fill()
        # More than its log has room for, and no write may fail.
        for i in range(36):
            answer = cluster.nodes[1 + i % 2].client().request("PUT", f"/v1/raw/{name}/big?timeout=30s", BIG.encode())
            assert answer.status in (200, 201), (i, answer)
        assert cluster.leader(among=cluster.nodes[1:]) is not node
        assert figure(node, "cairn_disk_full") == 1
        cluster.join(4)
        disk.empty()
        cluster.wait_ready()
        cluster.wait_caught_up()


@harness.store_variant
def test_a_leader_that_can_take_no_snapshots_hands_over(make_cluster, name):
    cluster = make_cluster(options=SMALL)
    node = cluster.leader()
    directory = os.path.join(node.store_dir, "snapshot")
    shutil.rmtree(directory)
    with open(directory, "w", encoding="utf-8"):
        pass
    others = [each for each in cluster.nodes if each is not node]
    writers = harness.Writers(cluster, name, count=3)
    wait_until(lambda: others[0].status()["leader"] in (others[0].id, others[1].id), 30 * harness.slowness,
               "another node leads")
    writers.wait_for(20)
    writers.stop().check(cluster)
    assert figure(node, "cairn_disk_failing") == 1
    status = run("status", "--endpoint", f"{others[0].host}:{others[0].http_port}")
    assert f"Node {node.id}: The disk is failing" in status.stdout, status
    assert others[0].client().request("POST", "/v1/cluster/leader", {"id": node.id}).status == 409
    os.unlink(directory)
    take_snapshot(node)
    wait_until(lambda: figure(node, "cairn_disk_failing") == 0, 5 * harness.slowness, "the disk counts as healthy")


@harness.store_variant
def test_a_damaged_snapshot_stops_neither_members_nor_backups(make_cluster, name):
    cluster = make_cluster(options=SMALL)
    leader, behind = cluster.leader(), cluster.followers()[0]
    behind.kill()
    fill(cluster, name, 300)
    # The log is kept for a while for a member that has stopped.
    wait_until(lambda: fill(cluster, name, 300) or take_snapshot(leader)
               or has_trimmed(leader, behind, 300), 30 * harness.slowness, "the log is trimmed")
    overwrite(newest(leader.store_dir, "snapshot/snapshot-*"), 1000)
    behind.start()
    behind.wait_for_log("installed the leader's snapshot")
    cluster.wait_caught_up()
    check_values(cluster, name, 300)

    # If the member got an older snapshot, only the periodic check finds the damage.
    leader.wait_for_log("replaced the damaged snapshot")
    take_snapshot(leader)
    os.unlink(newest(leader.store_dir, "snapshot/snapshot-*"))
    assert leader.client().request("GET", "/v1/cluster/backup").status == 200
    assert figure(leader, "cairn_disk_damage_total") == 2


@harness.store_variant
def test_a_single_node_repairs_its_files_from_memory(make_cluster, name):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    fill(cluster, name, 250)
    take_snapshot(node)
    fill(cluster, name, 25, start=250)
    for damage in (lambda: overwrite(newest(node.data_dir, "wal/segment-*"), 5000),
                   lambda: overwrite(newest(node.store_dir, "snapshot/snapshot-*"), 1000),
                   lambda: overwrite(os.path.join(node.data_dir, "identity"), 20),
                   lambda: shutil.rmtree(node.data_dir, ignore_errors=True)):
        wait_for_repair(node, damage)
    fill(cluster, name, 25, start=275)
    second = subprocess.run([harness.binary, "verify", node.data_dir], capture_output=True, text=True, check=False)
    assert "a running node is using" in second.stderr, second
    node.kill()
    node.start()
    cluster.wait_ready()
    check_values(cluster, name, 300)


@harness.store_variant
def test_a_leader_loses_its_directory_under_load(make_cluster, name):
    cluster = make_cluster(options=SMALL)
    node = cluster.leader()
    disk_id = node.status()["members"][node.id - 1].get("disk_id")
    writers = harness.Writers(cluster, name, count=3)
    writers.wait_for(50)
    shutil.rmtree(node.data_dir, ignore_errors=True)
    node.wait_for_log("repaired the Raft log")
    writers.wait_for(50)
    recorder = writers.stop()
    take_snapshot(node)
    wait_until(lambda: is_intact(node), 20 * harness.slowness, "its files are intact")
    node.kill()
    node.start()
    cluster.wait_ready()
    recorder.check(cluster)
    assert not glob.glob(node.data_dir + "/damaged-*")
    assert disk_id in (None, node.status()["members"][node.id - 1]["disk_id"])


@harness.store_variant
def test_a_node_stops_rather_than_overwrite_other_data(make_cluster):
    node, other = make_cluster(size=1).nodes[0], make_cluster(size=1).nodes[0]
    other.terminate()
    node.pause()
    shutil.rmtree(node.data_dir)
    os.rename(other.data_dir, node.data_dir)
    with open(os.path.join(node.data_dir, "identity"), "rb") as file:
        identity = file.read()
    node.resume()
    node.wait_end(expected=1)
    assert "another node's data has replaced this node's" in node.log_tail()
    with open(os.path.join(node.data_dir, "identity"), "rb") as file:
        assert file.read() == identity
