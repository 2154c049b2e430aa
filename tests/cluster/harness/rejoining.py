"""Clusters whose nodes run with --rejoin."""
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
