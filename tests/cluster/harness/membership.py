"""Starts, stops, removes and damages the members of a cluster."""
import glob
import os

import cluster as harness
from client import wait_until


def stop(nodes):
    for node in nodes:
        node.terminate()


def start_all(cluster, nodes, **options):
    for node in nodes:
        node.start(**options)
    cluster.wait_ready(nodes)


def wait_founded(cluster):
    """Every node has saved that the founding id is committed."""
    def has_saved(node):
        with open(os.path.join(node.data_dir, "identity"), encoding="ascii") as file:
            return "\ncommitted " in file.read()
    wait_until(lambda: all(has_saved(node) for node in cluster.nodes), 15 * harness.slowness, "the cluster is founded")


def transfer(node, target):
    return node.client().request("POST", "/v1/cluster/leader", b'{"id":%d}' % target,
                                 {"Content-Type": "application/json"})


def members(node):
    status = node.status()
    return {m["id"]: m["role"] for m in status["members"]} if status else None


def wait_for_members(cluster, expected, timeout=20.0):
    """Every running node has applied a configuration with these roles."""
    for node in cluster.nodes:
        if node.running:
            wait_until(lambda n=node: members(n) == expected, timeout * harness.slowness,
                       f"node {node.id} knows {expected}, not {members(node)}")


def wait_until_noted(node):
    """The cluster knows which data directory each member has."""
    wait_until(lambda: all("disk_id" in m for m in node.status()["members"]), 10.0 * harness.slowness,
               "the data directories are noted")


def voters(*ids):
    return {i: "voter" for i in ids}


def any_running(cluster, but=None):
    return next(n for n in cluster.nodes if n.running and n is not but)


def remove(cluster, node, via=None):
    answer = (via or any_running(cluster, but=node)).client().request(
        "DELETE", f"/v1/cluster/members/{node.id}?timeout=20s")
    assert answer.status == 200, answer
    return answer


def wait_until_ended(node):
    """It ends by itself, says why, and the exit status is a clean one."""
    node.wait_end(0)
    assert "was removed from the cluster" in node.log_tail(4000), node.log_tail()


def damage(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)
        file.seek(offset)
        file.write(bytes([byte[0] ^ 0xff]))


def spoil_log(node):
    newest = sorted(glob.glob(os.path.join(node.data_dir, "wal", "*")))
    for path in newest:
        damage(path, 4096 + 3000)  # within records that others follow
