"""What a node advises when it doesn't start or stays outside: each test follows the advice."""
import pathlib
import shutil

import cluster as harness
from cluster_backups import cairn
from membership import remove, stop
from rejoining import check_data, start, wait_for_refusal, wait_for_voters, wipe
from restored_clusters import REJOIN, join_first_node, restore_first_node, restored_cluster


def exits_with(node, advice, *options, **settings):
    node.start(*options, **settings)
    node.wait_end(2)
    assert advice in node.log_tail(1), node.log_tail()


def test_a_node_without_its_data_can_take_a_new_id(make_cluster):
    cluster = start(make_cluster(3, start=False))
    first, second, lost = cluster.nodes
    wipe(lost)
    lost.start()
    wait_for_refusal(lost, "remove the member and add a node with a new id")
    lost.terminate()
    remove(cluster, lost)
    wait_for_voters([first, second, cluster.join(4)])
    check_data(cluster.node(4))


def test_a_node_with_another_list_is_set_up_again(make_cluster):
    cluster = make_cluster(3, start=False)
    *others, odd = cluster.nodes
    for node in others:
        node.start()
    odd.start("--initial-cluster", f"{cluster.initial_cluster},4=127.0.0.1:{harness.free_port()}", told_the_cluster=False)
    for node in cluster.nodes:
        wait_for_refusal(node, "it has another --initial-cluster")
    odd.terminate()
    odd.start()
    wait_for_voters(cluster.nodes)


def test_a_node_that_was_started_alone_stays_alone_or_is_restored_with_the_list(make_cluster, directory):
    cluster = make_cluster(2, start=False)
    first, second = cluster.nodes
    alone = ("--raft", first.raft_address)
    first.start(*alone, told_the_cluster=False)
    cluster.wait_ready([first])
    cairn(cluster, "set", "kept", "mine")
    first.terminate()
    exits_with(first, "to stay alone, remove --join", *alone, "--join", f"{second.host}:{second.http_port}",
               told_the_cluster=False)
    first.start(*alone, told_the_cluster=False)
    cluster.wait_ready([first])
    cairn(cluster, "backup", f"{directory}/backup")
    first.terminate()
    exits_with(first, "restore a backup on each with this list")
    shutil.rmtree(first.data_dir)
    for node in cluster.nodes:
        cairn(cluster, "restore", f"{directory}/backup", "--data-dir", node.data_dir, "--id", node.id,
              "--initial-cluster", cluster.initial_cluster)
    cluster.start()
    assert second.client().get("kept").json["value"] == "mine"


def test_a_damaged_request_to_join_is_written_again(make_cluster, directory):
    cluster = start(make_cluster(2, start=False))
    second = cluster.node(2)
    restore_first_node(cluster, directory)
    cairn(cluster, "restore", "--data-dir", second.data_dir, "--join", f"127.0.0.1:{harness.free_port()}")
    pathlib.Path(second.data_dir, "join").write_text("")
    exits_with(second, "run cairn restore --join again")
    join_first_node(second)
    wait_for_voters(cluster.nodes)


@harness.long
def test_a_restored_cluster_with_tokens_needs_the_token_to_rejoin(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory).require_tokens()
    node = cluster.node(2)
    wipe(node)
    node.start()
    wait_for_refusal(node, " ".join(REJOIN))
    node.terminate()
    exits_with(node, "Set --admin-token-file", *REJOIN)
    node.start(*REJOIN, "--admin-token-file", cluster.token_path)
    wait_for_voters(cluster.nodes)
    check_data(node)


@harness.long
def test_a_restored_cluster_that_has_lost_most_disks_is_recovered(make_cluster, directory):
    cluster = restored_cluster(make_cluster, directory)
    for survivor in cluster.node(2), cluster.node(1):
        lost = [node for node in cluster.nodes if node is not survivor]
        cluster.wait_on_all_disks("default", "team")
        wipe(*lost)
        for node in lost:
            node.start(*REJOIN)
        wait_for_refusal(lost[0], "run cairn recover on a node that still has it")
        stop([survivor])
        cairn(cluster, "recover", "--data-dir", survivor.data_dir, "--yes")
        survivor.start()
        wait_for_voters(cluster.nodes)
        check_data(lost[0])
