"""Links that silently lose all packets, in network namespaces (tests/nemesis/network.py). Connections stay open, and TCP
repeats what was lost less and less often, so nodes must not rely on it."""
import importlib.util
import os
import time
import unittest

import cluster as harness
from client import wait_until

# By its path, because this folder has another module of that name.
_spec = importlib.util.spec_from_file_location(
    "nemesis_network", os.path.join(harness.ROOT, "tests", "nemesis", "network.py"))
network = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(network)

CUT_SECONDS = 4.0


@harness.long
def test_writes_go_on_soon_after_links_heal(make_cluster, name):
    cluster = make_cluster(start=False)
    try:
        links = network.NamespaceNetwork()
        links.begin(cluster.nodes)
    except network.Unavailable as reason:
        raise unittest.SkipTest(str(reason)) from None
    try:
        cluster.initial_cluster = ",".join(f"{n.id}={n.raft_address}" for n in cluster.nodes)
        cluster.start()
        for number in range(2):
            cluster.leader()
            for node in cluster.nodes:
                for other in cluster.nodes:
                    if other is not node:
                        links.cut(node.id, other.id)
            time.sleep(CUT_SECONDS)
            links.heal()
            began = time.monotonic()
            client = cluster.nodes[number].client()
            wait_until(lambda c=client: c.put(name, "x", query="?timeout=1s").status in (200, 201),
                       15 * harness.slowness, "a write succeeds")
            took = time.monotonic() - began
            print(f"    written again after {took:.2f} s")
            harness.check_time(took, 1.5 * harness.slowness, "the first write after the links were healed")
    finally:
        links.end()
