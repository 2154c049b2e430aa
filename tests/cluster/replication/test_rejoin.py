"""--rejoin: nodes that lost their data, or were removed, come back under their ids."""
import os
import shutil

import cluster as harness
from rejoining import cairn, check_data, eventually, grow, start, wait_for_refusal, wait_for_voters, wipe


@harness.quick
def test_a_wiped_node_votes_again_in_every_store(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False)).require_tokens()
    node = cluster.node(2)
    wipe(node)
    node.start()
    node.wait_end(2)
    assert "--admin-token-file" in node.log_tail(1)
    node.start("--admin-token-file", cluster.token_path)
    wait_for_voters(cluster.nodes)
    cluster.node(1).terminate()
    check_data(node)
    for disk_id in (1, "", "0" * 16, "x" * 16):
        body = {"id": 1, "raft": node.raft_address, "disk_id": disk_id}
        assert node.client().request("POST", "/v1/cluster/members", body).status == 400


@harness.long
def test_each_disk_is_lost_under_writes_and_an_old_one_comes_back(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    writers = harness.Writers(cluster, "w", 1)
    for node in cluster.nodes:
        node.kill()
        os.rename(node.data_dir, node.data_dir + "-old")
        node.start()
        wait_for_voters(cluster.nodes)
    node = cluster.node(3)
    wipe(node)
    os.rename(node.data_dir + "-old", node.data_dir)
    node.start()
    wait_for_voters(cluster.nodes)
    writers.stop().check(cluster)
    assert "intact" in cairn(node, "verify", "--data-dir", node.data_dir + "/before-rejoin")


@harness.long
def test_removed_ids_return_with_and_without_their_data(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    grow(cluster, 5)
    first, second, third, fourth, fifth = cluster.nodes
    for keeps_data in (True, False):
        fifth.terminate()
        for node in (fifth, fourth):
            cairn(first, "members", "remove", str(node.id))
        wait_for_refusal(fourth, "It was removed")
        wait_for_voters(cluster.nodes[:3])
        fourth.terminate()
        third.terminate()  # it misses their return
        for node in (fourth, fifth):
            if not keeps_data:
                shutil.rmtree(node.data_dir)
            node.start()
        cluster.wait_ready([fourth, fifth])
        third.start()
        wait_for_voters(cluster.nodes)
    first.terminate()
    second.terminate()
    check_data(fifth)


@harness.long
def test_empty_initial_members_join_their_successors(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    grow(cluster, 6)
    for node in cluster.nodes[:3]:
        cairn(cluster.node(4), "members", "remove", str(node.id))
        wipe(node)
    for node in cluster.nodes[:3]:
        node.start("--join", f"127.0.0.1:{cluster.node(4).http_port}")
    wait_for_voters(cluster.nodes)
    check_data(cluster.node(1))


@harness.long
def test_a_single_initial_member_finds_the_grown_cluster(make_cluster):
    cluster = start(make_cluster(1, ["--rejoin"], start=False))
    grow(cluster, 3)
    wipe(cluster.node(1))
    cluster.node(1).start()
    wait_for_voters(cluster.nodes)
    check_data(cluster.node(1))


@harness.long
def test_a_new_cluster_needs_all_initial_members(make_cluster):
    cluster = make_cluster(3, ["--rejoin"], start=False)
    cluster.options += ["--join", f"127.0.0.1:{cluster.node(1).http_port}"]
    for node in cluster.nodes[:2]:
        node.start()
        wait_for_refusal(node, "running and empty. " + ("Node 2" if node.id == 1 else "Node 3"))
    cluster.node(3).start()
    wait_for_voters(cluster.nodes)


@harness.long
def test_a_running_member_keeps_its_id(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    member = cluster.followers()[0]
    twin = harness.Node(cluster, member.id)
    twin.data_dir += "-twin"
    twin.joins = cluster.leader()
    twin.start()
    wait_for_refusal(twin, "is running")
    member.kill()
    wait_for_voters([twin, *(node for node in cluster.nodes if node.running)])
    check_data(twin)


@harness.long
def test_a_copy_stays_out_while_the_member_restarts(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    member, copy = cluster.node(3), harness.Node(cluster, 3)
    copy.data_dir += "-copy"
    copy.log_path += "-copy"
    member.terminate()
    shutil.copytree(member.data_dir, copy.data_dir)
    member.start()
    wait_for_voters(cluster.nodes)
    copy.start("--raft", copy.raft_address, told_the_cluster=False)
    for node in cluster.nodes[:2]:
        node.wait_for_log("already runs at another address")
    member.terminate()
    for node in cluster.nodes[:2]:
        node.wait_for_log("this is a copy")
    member.start()
    wait_for_voters(cluster.nodes)
    assert cluster.node(1).status()["members"][2]["raft"] == member.raft_address


@harness.long
def test_nothing_starts_empty_when_most_disks_are_lost(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    survivor, *lost = cluster.nodes
    wipe(*lost)
    for node in lost:
        node.start()
    for node in cluster.nodes:
        wait_for_refusal(node, "cairn recover")
    survivor.terminate()
    cairn(survivor, "recover", "--data-dir", survivor.data_dir, "--yes")
    survivor.start()
    wait_for_voters(cluster.nodes)
    check_data(lost[0])


@harness.long
def test_all_nodes_move_to_new_addresses(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    first, *others = cluster.nodes
    for node in cluster.nodes:
        node.terminate()
        node.raft_port = harness.free_port()
    cluster.initial_cluster = ",".join(f"{node.id}={node.raft_address}" for node in cluster.nodes)
    first.start()
    first.wait_end(2)
    assert "cairn recover --raft" in first.log_tail(1)
    cairn(first, "recover", "--data-dir", first.data_dir, "--raft", first.raft_address, "--yes")
    for node in others:
        shutil.rmtree(node.data_dir)
    cluster.start()
    wait_for_voters(cluster.nodes)
    check_data(others[0])


def replace_disk(cluster, node):
    wipe(node)
    node.start()
    wait_for_voters(cluster.nodes)


@harness.long
def test_a_copy_of_a_rejoined_node_belongs_to_its_cluster(make_cluster):
    cluster, staging = start(make_cluster(3, ["--rejoin"], start=False)), make_cluster(3, ["--rejoin"], start=False)
    replace_disk(cluster, cluster.node(3))
    cluster.node(3).terminate()
    shutil.copytree(cluster.node(3).data_dir, staging.node(3).data_dir)
    staging.node(3).start()
    staging.node(3).wait_end(2)
    assert "belongs to another cluster" in staging.node(3).log_tail(1)


@harness.long
def test_a_node_keeps_its_data_when_the_others_go_back_to_before_its_rejoin(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    *others, newer = cluster.nodes
    for node in others:
        node.pause()
        shutil.copytree(node.data_dir, node.data_dir + "-old")
        node.resume()
    replace_disk(cluster, newer)
    cairn(newer, "set", "only", "here")
    cluster.wait_on_all_disks("default")
    newer.terminate()
    wipe(*others)
    for node in others:
        os.rename(node.data_dir + "-old", node.data_dir)
        node.start()
    cluster.nodes.append(harness.Node(cluster, 4))
    cluster.node(4).start()
    cluster.wait_ready([*others, cluster.node(4)])
    newer.start()
    newer.wait_for_log("no record of this data directory")
    wait_for_refusal(newer, "cairn recover")
    assert newer.values()["only"][0] == "here" and not os.path.exists(newer.data_dir + "/before-rejoin")
    replace_disk(cluster, newer)


@harness.long
def test_a_repaired_disk_that_was_replaced_is_refused(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    old, new = cluster.node(3), harness.Node(cluster, 3)
    old.kill()
    shutil.rmtree(old.data_dir + "/wal")
    old.start()
    wait_for_voters(cluster.nodes)
    old.kill()
    new.data_dir += "-new"
    new.joins = cluster.node(1)
    new.start()
    wait_for_voters([*cluster.nodes[:2], new])
    new.kill()
    old.start()
    wait_for_refusal(old, "rejects this node")
    new.start()
    wait_for_voters([*cluster.nodes[:2], new])
    assert not os.path.exists(new.data_dir + "/before-rejoin")


@harness.long
def test_a_wiped_node_that_waits_is_not_shown_as_a_voter(make_cluster):
    cluster = start(make_cluster(3, ["--rejoin"], start=False))
    first, second, third = cluster.nodes
    second.kill()
    wipe(third)
    third.start()
    eventually(lambda: [each["role"] for each in first.status()["members"]] == ["voter", "voter", "learner"],
               "it has no vote")


def test_an_unknown_token_is_retried_before_the_node_exits(make_cluster):
    cluster = make_cluster(3).require_tokens()
    node = cluster.node(3)
    wipe(node)
    with open(cluster.token_path, "w", encoding="ascii") as file:
        file.write("cairn_" + "0" * 64)
    node.start("--rejoin", "--admin-token-file", cluster.token_path)
    node.wait_end(2)
    *earlier, last = node.log_tail().splitlines()
    assert "--admin-token-file" in last and any("token is not valid" in line for line in earlier), earlier
