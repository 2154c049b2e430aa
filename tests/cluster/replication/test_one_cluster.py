"""Empty nodes with their usual options create no second cluster, and join none that their settings don't lead to."""
import os
import time

import cluster as harness
from cluster_backups import cairn
from membership import stop
from program import run
from rejoining import check_data, start, wait_for_refusal, wait_for_voters, wipe
from restored_clusters import REJOIN, join_first_node, leave_blank_directories, restore_first_node


def check_serves_nothing(node, advice):
    wait_for_refusal(node, advice)
    assert node.client().get("kept", "?consistency=local").status == 503
    assert node.client().put("lock", "second holder").status == 503
    assert not os.path.exists(f"{node.data_dir}/identity")


@harness.quick
def test_a_majority_on_empty_disks_serves_nothing(make_cluster):
    cluster = start(make_cluster(3, start=False))
    survivor, *lost = cluster.nodes
    wipe(*lost)
    for node in lost:
        node.start()
    for node in lost:
        check_serves_nothing(node, "run cairn recover on a node that still has it")
    wait_for_refusal(survivor, "cairn recover")
    stop(cluster.nodes)
    cairn(cluster, "recover", "--data-dir", survivor.data_dir, "--yes")
    survivor.start()
    for node in lost:
        node.start(*REJOIN)
    wait_for_voters(cluster.nodes)
    check_data(lost[0])


def test_a_new_cluster_waits_for_its_last_initial_member(make_cluster):
    cluster = make_cluster(3, start=False)
    *early, late = cluster.nodes
    for node in early:
        node.start()
    for node in early:
        check_serves_nothing(node, f"running and empty. Node 3 at {late.raft_address}")
        node.wait_for_log("running and empty")
    late.start()
    wait_for_voters(cluster.nodes)


def test_an_initial_member_that_has_never_connected_needs_no_option(make_cluster):
    """It has said that it is empty, and failed before it could create its part."""
    cluster = make_cluster(3, start=False)
    *others, late = cluster.nodes
    leave_blank_directories(cluster, others)
    for node in others:
        node.start()
    cluster.wait_ready(others)
    assert others[0].client().put("kept", "x").status == 201
    late.start()
    wait_for_voters(cluster.nodes)
    assert late.client().get("kept").json["value"] == "x"


def test_a_cluster_at_the_address_of_join_stops_the_initial_members(make_cluster):
    cluster, successor = make_cluster(2, start=False), make_cluster(1).node(1)
    for node in cluster.nodes:
        node.start("--join", f"{successor.host}:{successor.http_port}")
    for node in cluster.nodes:
        check_serves_nothing(node, "it has found a cluster")


def test_the_first_node_of_a_restored_cluster_creates_no_second_one(make_cluster, directory):
    cluster = start(make_cluster(1, start=False))
    first, *others = cluster.nodes[0], cluster.join(2), cluster.join(3)
    restore_first_node(cluster, directory)
    for node in others:
        join_first_node(node)
    wait_for_voters(cluster.nodes)
    # While the others are silent, it can't know better. It stops serving once their leader calls.
    stop(others)
    wipe(first)
    first.start()
    cluster.wait_ready([first])
    for node in others:
        node.start()
    wait_for_refusal(first, "started a second cluster")
    assert first.client().get("kept", "?consistency=local").status == 503
    others[0].terminate()  # the first cluster then has no leader
    until = time.monotonic() + 6
    while time.monotonic() < until:
        assert first.client().put("lock", "second holder").status == 503
        time.sleep(0.2)
    others[0].start()
    wipe(first)
    first.start()
    check_serves_nothing(first, " ".join(REJOIN) + " and --join")
    endpoints = ",".join(f"{node.host}:{node.http_port}" for node in cluster.nodes)
    assert run("get", "kept", "--endpoint", endpoints).stdout.strip() == "default"
    wipe(first)
    first.start(*REJOIN, "--join", f"{others[0].host}:{others[0].http_port}")
    wait_for_voters(cluster.nodes)
    check_data(first)


def test_the_emptied_first_node_of_a_grown_cluster_stops_at_the_call_of_one_survivor(make_cluster):
    cluster = make_cluster(1)
    first, survivor, last = cluster.nodes[0], cluster.join(2), cluster.join(3)
    wait_for_voters(cluster.nodes)
    assert first.client().put("lock", "first holder", ttl="1h", create=True).status == 201
    cluster.wait_on_all_disks()
    wipe(first)
    for node in (survivor, last):
        node.kill()
    first.start()
    cluster.wait_ready([first])  # it can't know better yet
    survivor.start()
    wait_for_refusal(first, "started a second cluster")
    # Silence doesn't show that the first cluster is gone.
    survivor.kill()
    until = time.monotonic() + 6
    while time.monotonic() < until:
        assert first.client().put("lock", "second holder", ttl="1h", create=True).status == 503
        time.sleep(0.2)
    first.terminate()
    first.start()
    cluster.wait_ready([first])  # the message names this way to keep the second cluster
    for node in (survivor, last):
        node.start()
    wait_for_refusal(first, "started a second cluster")
    cluster.wait_ready([survivor, last])
    assert last.client().get("lock").json["value"] == "first holder"


def test_join_says_what_failed_and_claims_no_cluster(make_cluster):
    node = make_cluster(1, start=False).nodes[0]
    address = f"127.0.0.1:{harness.free_port()}"
    node.start("--raft", node.raft_address, "--join", address, told_the_cluster=False)
    node.wait_for_log(f"can't join the cluster at {address}")
    assert "refused" in node.log_tail() and "found" not in node.log_tail(), node.log_tail()


def test_a_lone_node_serves_although_a_cluster_has_a_dead_member_at_its_address(make_cluster):
    old = start(make_cluster(3, start=False))
    stop(old.nodes)
    lone = make_cluster(1, start=False)
    node = lone.node(1)
    node.raft_port = old.node(1).raft_port
    lone.initial_cluster = f"1={node.raft_address}"
    start(lone)
    for member in old.nodes[1:]:
        member.start()
    leader = old.leader(old.nodes[1:])
    assert leader.client().put("a", "old").status == 201
    until = time.monotonic() + 1.5
    while time.monotonic() < until:
        assert node.client().put("a", "new").status in (200, 201)
        time.sleep(0.1)


def disks_of(node):
    return {member["id"]: (member["raft"], member["disk_id"]) for member in node.status()["members"]}


def staging_with(make_cluster, raft_port):
    """New nodes that wait for `cairn init`. The third has this port."""
    staging = make_cluster(3, REJOIN, start=False)
    staging.node(3).raft_port = raft_port
    staging.initial_cluster = ",".join(f"{node.id}={node.raft_address}" for node in staging.nodes)
    return staging


def test_a_node_at_the_address_of_a_dead_member_stays_out_of_that_cluster(make_cluster):
    production = start(make_cluster(3, start=False))
    first, second, dead = production.nodes
    before = disks_of(second)
    dead.kill()
    staging = staging_with(make_cluster, dead.raft_port)
    for node in staging.nodes:
        node.start()
    check_serves_nothing(staging.node(3), "counts this node as a member of its cluster")
    first.terminate()
    check_serves_nothing(staging.node(1), "won't create a cluster")
    first.start()
    production.wait_ready([first, second])
    assert disks_of(second) == before
    # The way that the message names.
    cairn(production, "members", "remove", 3)
    staging.node(3).terminate()
    staging.node(3).start()
    cairn(staging, "init", "--timeout", f"{int(30 * harness.slowness)}s")
    assert staging.node(3).client().get("kept").status == 404


def test_a_listed_address_with_a_node_of_another_cluster_leads_nowhere(make_cluster):
    production = make_cluster(3)
    production.node(1).terminate()
    for member in production.nodes[1:]:  # the list has the wrong id for the first, and the right one for the second
        staging = staging_with(make_cluster, member.raft_port)
        staging.node(1).start()
        check_serves_nothing(staging.node(1), f"this address belongs to node {member.id} of another cluster")
