"""`cairn lock` and `cairn elect` wait in the nodes' queue."""
import os
import subprocess
import time

import cluster as harness
import metrics
from processes import finish
from stores import eventually, expect
from waiters import Queue


def start(nodes, *words):
    environment = {**os.environ, "CAIRN_ENDPOINT": ",".join(f"{node.host}:{node.http_port}" for node in nodes)}
    return subprocess.Popen([harness.binary, *words], env=environment, text=True, start_new_session=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def join(queue, nodes, *words):
    with queue.growing():
        return start(nodes, *words, "--", "sh", "-c", "echo $CAIRN_LOCK_INDEX")


def wait_for_repetition(queue, node):
    """A command is out of the queue between two requests. When this returns, its next request has just begun."""
    def refusals():
        return metrics.of(node)["cairn_http_request_duration_seconds"].total("_count", method="PUT", status="4xx")

    before = refusals()
    eventually(lambda: refusals() > before, "a request has waited in vain")
    queue.wait_for(2)


def check_turns(queue, command, later):
    queue.release()
    status, output, errors = finish(command)
    assert (status, errors) == (0, ""), (status, errors)
    assert int(output) < expect(later.response(), 201).json["index"]


def test_commands_keep_their_place_for_longer_than_a_request_and_their_ttl(make_cluster, name):
    cluster = make_cluster()
    cluster.wait_for_transactions()
    leader = cluster.leader()

    def last_index_if_idle():
        before = leader.status()["last_index"]
        time.sleep(0.3)
        return leader.status()["last_index"] == before and before

    for words in (("lock", f"{name}/a", "--wait", "2m"), ("elect", f"{name}/b", "candidate")):
        queue = Queue(leader.client(), words[1])
        idle_index = eventually(last_index_if_idle, "the cluster is idle")
        command = join(queue, cluster.nodes[:1], *words, "--ttl", "3s")
        later = queue.join(cluster.nodes[1], "later")
        wait_for_repetition(queue, cluster.nodes[0])
        assert leader.status()["last_index"] == idle_index, "waiting has written to the log"
        check_turns(queue, command, later)


def test_a_command_keeps_its_place_when_its_node_freezes(make_cluster, name):
    cluster = make_cluster()
    cluster.wait_for_transactions()
    leader = cluster.leader()
    follower = next(node for node in cluster.nodes if node is not leader)
    queue = Queue(leader.client(), name)
    command = join(queue, [follower, leader], "lock", name, "--wait", "2m")
    later = queue.join(leader, "later")
    follower.pause()
    try:
        wait_for_repetition(queue, leader)
        check_turns(queue, command, later)
    finally:
        follower.resume()


def test_a_command_gives_up_when_its_wait_is_over(cluster, name):
    queue = Queue(cluster.nodes[0].client(), name)
    status, _, errors = finish(start(cluster.nodes, "lock", name, "--wait", "200ms", "--", "true"))
    assert status == 125 and "is still locked" in errors, (status, errors)
    queue.wait_for(0)
