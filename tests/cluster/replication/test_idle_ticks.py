"""An idle node runs several ticks for one wake-up."""
import pathlib
import re
import time

import metrics
import stores
from client import wait_until


def wake_ups(node):
    """The main thread is the Raft thread."""
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text(encoding="ascii")
    return int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", status)[1])


def wake_ups_per_tick(node):
    def ticks():
        return metrics.of(node)["cairn_raft_thread_delay_seconds"].value("_count")

    ticks_before, before = ticks(), wake_ups(node)
    time.sleep(1.5)
    return (wake_ups(node) - before) / (ticks() - ticks_before)


def test_an_idle_follower_wakes_up_less_often_than_it_ticks(make_cluster):
    cluster = make_cluster()
    follower = cluster.followers()[0]
    wait_until(lambda: wake_ups_per_tick(follower) < 0.9, 30, "the follower postpones ticks")


def test_so_does_a_node_with_idle_stores(make_cluster):
    cluster = make_cluster(size=1)
    cluster.require_tokens()
    stores.create(cluster, "idle")
    wait_until(lambda: wake_ups_per_tick(cluster.nodes[0]) < 0.9, 30, "the node postpones ticks")
