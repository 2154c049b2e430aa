"""Members of a cluster that was restored or recovered, whose id and founders aren't those of --initial-cluster."""
import os
import shutil

import cluster as harness
from cluster_backups import cairn
from membership import remove, stop, wait_for_members, wait_founded, wait_until_ended
from rejoining import check_data, eventually, start, wait_for_refusal, wait_for_voters, wipe
from restored_clusters import (REJOIN, join_first_node, leave_blank_directories, recover_first_node, restore_first_node,
                               restored_cluster)


def start_once_and_rejoin(node):
    """The supervisor starts the node on its new disk before the operator has set --rejoin."""
    node.start()
    wait_for_refusal(node, "creates no second one")
    advice = node.client().request("GET", "/readyz?timeout=1s").json["detail"]
    node.terminate()
    node.start(*REJOIN)
    eventually(node.ready, f"node {node.id} has rejoined")
    assert " ".join(REJOIN) in advice, advice


def test_a_node_that_started_once_on_its_new_disk_rejoins(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory)
    for node in cluster.node(2), cluster.node(1):  # one that has joined, and the restored one
        wipe(node)
        start_once_and_rejoin(node)
        wait_for_voters(cluster.nodes)
        check_data(node)


@harness.long
def test_a_node_that_started_once_rejoins_before_and_after_a_recovery(make_cluster, directory):
    cluster = make_cluster(3, start=False)
    first, second, third = cluster.nodes
    leave_blank_directories(cluster, [second])
    blank = shutil.move(second.data_dir, directory)
    start(cluster)
    wipe(second)
    start_once_and_rejoin(second)
    wait_for_voters(cluster.nodes)
    recover_first_node(cluster)
    shutil.copytree(blank, second.data_dir)
    second.start()
    second.wait_for_log("if node 2 has lost its disk, start it with " + " ".join(REJOIN))
    second.terminate()
    first.terminate()  # so that the evidence arrives only while the node runs
    second.start(*REJOIN)
    eventually(second.status, "it runs")
    first.start()
    wait_for_voters([first, second])
    third.start(*REJOIN)
    wait_for_voters(cluster.nodes)
    check_data(second)


def test_a_node_that_has_joined_a_restored_cluster_exits_when_it_is_removed(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory)
    remove(cluster, cluster.node(3))
    wait_until_ended(cluster.node(3))


def replace_the_last_initial_member(cluster, is_restored):
    """Node 2 can't find the cluster at the addresses of its list. It follows the members that connect to it only if
    their cluster was created from that list."""
    first, second, third = cluster.nodes
    later = [cluster.join(4), cluster.join(5)]
    wait_for_voters(cluster.nodes)
    for node in first, third:
        remove(cluster, node, via=second)
        wait_until_ended(node)
    wipe(second)
    second.start()
    second.wait_for_log(" ".join(REJOIN))
    second.terminate()
    second.start(*REJOIN)
    if is_restored:
        wait_for_refusal(second, "Set --join")
        second.terminate()
        second.start(*REJOIN, "--join", f"{later[0].host}:{later[0].http_port}")
    wait_for_voters([second, *later])
    check_data(second)


@harness.long
def test_a_node_that_started_once_rejoins_the_successors_of_the_initial_members(make_cluster, directory):
    replace_the_last_initial_member(start(make_cluster(3, start=False)), is_restored=False)
    replace_the_last_initial_member(restored_cluster(make_cluster, directory), is_restored=True)


def test_a_node_with_the_data_of_another_cluster_keeps_it(make_cluster):
    cluster = start(make_cluster(2, start=False))
    first, survivor = cluster.nodes
    wait_founded(cluster)
    stop(cluster.nodes)
    cairn(cluster, "recover", "--data-dir", first.data_dir, "--yes")
    first.start()
    cluster.wait_ready([first])
    survivor.start(*REJOIN)
    wait_for_refusal(survivor, f"{' '.join(REJOIN)} and empty data directories")
    assert survivor.client().get("kept", "?consistency=local").json["value"] == "default"
    assert not os.path.exists(f"{survivor.data_dir}/before-rejoin")
    wipe(survivor)
    survivor.start(*REJOIN)
    wait_for_voters(cluster.nodes)
    check_data(survivor)


def move(node):
    """As in "Change a node's address": only the node's own entry of its list changes."""
    cluster, old = node.cluster, node.raft_address
    node.terminate()
    node.raft_port = harness.free_port()
    cluster.initial_cluster = cluster.initial_cluster.replace(old, node.raft_address)
    node.start()
    cluster.wait_ready()
    eventually(lambda: all(node.raft_address in [member["raft"] for member in each.status()["members"]]
                           for each in cluster.nodes), "all nodes know the new address")


def test_the_nodes_of_a_restored_cluster_change_their_addresses(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory)
    for node_id in 1, 2, 1:
        move(cluster.node(node_id))
    check_data(cluster.node(1))


@harness.long
def test_a_restored_cluster_moves_to_new_addresses_twice(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory)
    for chosen in cluster.node(1), cluster.node(2):
        cluster.wait_on_all_disks("default", "team")
        stop(cluster.nodes)
        for node in cluster.nodes:
            node.raft_port = harness.free_port()
        cluster.initial_cluster = ",".join(f"{node.id}={node.raft_address}" for node in cluster.nodes)
        chosen.start()
        chosen.wait_end(2)
        assert "cairn recover --raft" in chosen.log_tail(1)
        cairn(cluster, "recover", "--data-dir", chosen.data_dir, "--raft", chosen.raft_address, "--yes")
        for node in cluster.nodes:
            if node is not chosen:
                shutil.rmtree(node.data_dir)
            node.start(*REJOIN)
        wait_for_voters(cluster.nodes)
        check_data(cluster.node(3))


def cluster_with_learner(make_cluster):
    cluster = start(make_cluster(1, start=False))
    learner = harness.Node(cluster, 2)
    cairn(cluster, "members", "add", 2, learner.raft_address, "--learner")
    learner.joins = cluster.nodes[0]
    cluster.nodes.append(learner)
    learner.start()
    cluster.wait_ready()
    return cluster, learner


def test_a_learner_can_stay_one_after_a_restore_and_a_recovery(make_cluster, directory):
    cluster, learner = cluster_with_learner(make_cluster)
    for node_id, begin_anew in (3, restore_first_node), (4, recover_first_node):
        printed = begin_anew(cluster, directory)
        assert "node 2 was a learner" in printed and "cairn restore --join URL --learner" in printed, printed
        del cluster.nodes[2:]
        join_first_node(learner, "--learner")
        cluster.wait_ready()
        check_data(learner)
        # A node that comes later gets its vote in every store, so the learner has had the time for that.
        later = harness.Node(cluster, node_id)
        cluster.nodes.append(later)
        join_first_node(later)
        wait_for_members(cluster, {1: "voter", 2: "learner", node_id: "voter"})
        team = cluster.nodes[0].client().request("GET", "/v1/cluster?store=team").json
        assert {member["id"]: member["role"] for member in team["members"]}[2] == "learner", team


def test_a_learner_that_starts_the_new_cluster_is_named(make_cluster, directory):
    cluster, learner = cluster_with_learner(make_cluster)
    cairn(cluster, "backup", "--all-stores", f"{directory}/backup")
    restore = ("restore", f"{directory}/backup", "--data-dir", f"{directory}/data")
    assert "--join" in cairn(cluster, *restore, "--learner", status=2).stderr
    restored = cairn(cluster, *restore, "--initial-cluster", f"1=127.0.0.1:1,2={learner.raft_address}")
    assert "node 2 was a learner, but is a voter" in restored.stderr, restored
