"""--rejoin: nodes that lost their data, or were removed, come back under their ids."""
import os
import shutil
import subprocess

import cluster as harness
from client import wait_until


def eventually(condition, what):
    return wait_until(condition, 20.0 * harness.slowness, what)


def cairn(node, *arguments):
    environment = harness.clean_environment(CAIRN_ENDPOINT=f"{node.host}:{node.http_port}",
                                            CAIRN_TOKEN=node.cluster.token or "")
    done = subprocess.run([harness.binary, *arguments], env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    return done.stdout


def wait_for_voters(nodes):
    """A member is shown as a voter only if it votes in every store."""
    def roles(node):
        return {m["id"]: m["role"] for m in (node.status() or {}).get("members", []) if "disk_id" in m}
    expected = {node.id: "voter" for node in nodes}
    eventually(lambda: all(roles(node) == expected and node.ready() for node in nodes), f"the members are {expected}")


def wait_for_refusal(node, text):
    eventually(lambda: text in node.client().request("GET", "/readyz?timeout=1s").json.get("detail", ""),
               f"the status says: {text}")
    assert node.client().request("GET", "/livez").status == 200


def start(cluster):
    cluster.start()
    cluster.wait_for_transactions()
    cairn(cluster.node(1), "store", "create", "team")
    for store in ("default", "team"):
        cairn(cluster.node(1), "set", "kept", store, "--store", store)
    wait_for_voters(cluster.nodes)
    cluster.wait_on_all_disks("default", "team")
    return cluster


def check_data(node):
    for store in ("default", "team"):
        assert cairn(node, "get", "kept", "--store", store).strip() == store
        cairn(node, "set", "more", "1", "--store", store)


def wipe(*nodes):
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data_dir)


def grow(cluster, size):
    for node_id in range(len(cluster.nodes) + 1, size + 1):
        cluster.nodes.append(harness.Node(cluster, node_id))
        cluster.nodes[-1].start()
    wait_for_voters(cluster.nodes)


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
        wait_for_refusal(node, "running and empty. Node 3")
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
