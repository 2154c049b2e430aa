"""Clusters with a size limit, and writes that reach it."""
import cluster as harness
from client import wait_until

OVERHEAD = 200  # of each value


def usage(node, query=""):
    answer = node.client().request("GET", f"/v1/usage{query}")
    assert answer.status == 200, answer
    return answer.json


def wait_for_limit(cluster, max_bytes):
    for node in cluster.nodes:
        if node.running:
            wait_until(lambda n=node: n.status()["usage"].get("max_bytes") == max_bytes, 15 * harness.slowness,
                       f"node {node.id} has the limit {max_bytes}")


def limited(make_cluster, max_bytes, size=1):
    cluster = make_cluster(size, ("--max-data-bytes", str(max_bytes)))
    wait_for_limit(cluster, max_bytes)
    return cluster


def fill(node, name="filler"):
    """Writes one value that takes all the room that is left."""
    used = usage(node)
    answer = node.client().put(name, "x" * (used["max_bytes"] - used["bytes"] - OVERHEAD - len(name)))
    assert answer.status == 201 and usage(node)["bytes"] == used["max_bytes"], answer


def transact(client, *operations, headers=None):
    return client.request("POST", "/v1/txn", {"operations": list(operations)}, headers)
