"""Creates with `wait` beside the clients and nodes of an earlier release, which is named in OLD_CAIRN."""
import os
import shlex
import subprocess
import unittest

import cluster as harness
from stores import Store, eventually, expect
from waiters import Queue, Waiter, busy_waiters, new_key


def old_program():
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    return os.environ["OLD_CAIRN"]


def counter(cluster, name):
    return int(cluster.nodes[0].client().get(f"{name}-counter").json["value"])


@harness.with_old_release
def test_the_old_lock_command_gets_its_turn(make_cluster, name):
    old, cluster = old_program(), make_cluster()

    def work(node):
        cairn, wait = shlex.quote(old), f"{int(10 * harness.slowness)}s"
        add_one = f"count=$({cairn} get {name}-counter) && {cairn} set {name}-counter $((count + 1))"
        for _ in range(5):
            ended = subprocess.run([old, "lock", name, "--wait", wait, "--", "sh", "-c", add_one],
                                   env=harness.clean_environment(CAIRN_ENDPOINT=f"{node.host}:{node.http_port}"),
                                   capture_output=True, check=False)
            assert ended.returncode == 0, ended

    with busy_waiters(cluster.nodes, name) as turns:
        for finish in [harness.in_background(lambda node=node: work(node)) for node in cluster.nodes[1:]]:
            finish()
    assert counter(cluster, name) == sum(turns) + 10


@harness.with_old_release
def test_new_nodes_wait_under_an_old_leader(make_cluster, name):
    """A leader without a queue orders nothing, so each node orders only its own waiters."""
    cluster = make_cluster(start=False)
    old, *new = cluster.nodes
    for node in cluster.nodes:
        node.program = old_program()
    cluster.start()
    for node in new:
        node.terminate()
        node.program = harness.binary
        node.start()
        cluster.wait_ready()
    Store(cluster, "default").move_leader(old)
    assert cluster.leader() is old

    queue = Queue(old.client(), name)
    waiters = {}
    for node in new * 3:
        value = f"{node.id}/{len(waiters)}"
        waiters[value] = Waiter(node, name, value, key=new_key())
        refusal = expect(Waiter(node, name, "clock", "100ms").response(), 412)  # by now the node has the waiter
        assert refusal.json["current_index"] == queue.index, refusal
    order = []
    for _ in range(4):
        queue.release()
        order.append(queue.next_holder())
        expect(waiters.pop(order[-1]).response(), 201)

    Store(cluster, "default").move_leader(new[0])
    Store(cluster, "default").move_leader(old)
    while waiters:
        queue.release()
        order.append(queue.next_holder())
        expect(waiters.pop(order[-1]).response(), 201)
    for node in new:
        own = [value for value in order if value.startswith(f"{node.id}/")]
        assert own == sorted(own), order

    queue.release()
    with busy_waiters(new, name) as turns:
        eventually(lambda: min(turns) >= 3, "every worker gets further turns")
    assert counter(cluster, name) == sum(turns)
