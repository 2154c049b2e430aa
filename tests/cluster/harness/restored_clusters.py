"""Restores or recovers a cluster of rejoining.start() in place, as the manual does: the others join its first node."""
import pathlib
import shutil
import tempfile

from cluster_backups import cairn
from rejoining import eventually, start, wait_for_voters, wipe

REJOIN = ("--rejoin", "--wait-for-init")


def leave_blank_directories(cluster, nodes):
    """Interrupts a first start before its election. These nodes keep their directories, which have no term and no log."""
    def is_member(node):
        return node.default_client().request("GET", "/v1/cluster").status == 200

    for node in cluster.nodes:
        node.start("--heartbeat-ms", "30000", "--election-timeout-ms", "60000")
    eventually(lambda: all(is_member(node) for node in cluster.nodes), "all nodes have created their directories")
    for node in cluster.nodes:
        node.kill()
        if node not in nodes:
            shutil.rmtree(node.data_dir)


def restore_first_node(cluster, directory):
    """Backs the cluster up, and returns all that `cairn restore --config` prints. The other nodes are left empty."""
    first, work = cluster.nodes[0], pathlib.Path(tempfile.mkdtemp(dir=directory))
    cairn(cluster, "backup", "--all-stores", work / "backup")
    wipe(*cluster.nodes)
    (work / "cairn.toml").write_text(f'id = {first.id}\ndata-dir = "{first.data_dir}"\nraft = "{first.raft_address}"\n'
                                     f'initial-cluster = "{cluster.initial_cluster}"\n')
    restored = cairn(cluster, "restore", work / "backup", "--config", work / "cairn.toml")
    first.start()
    return restored.stdout + restored.stderr


def recover_first_node(cluster, _directory=None):
    """Returns what `cairn recover` prints. The other nodes are left empty."""
    first, *others = cluster.nodes
    cluster.wait_on_all_disks("default", "team")
    first.terminate()
    wipe(*others)
    recovered = cairn(cluster, "recover", "--data-dir", first.data_dir, "--yes")
    first.start()
    return recovered.stdout


def join_first_node(node, *options):
    first = node.cluster.nodes[0]
    cairn(node.cluster, "restore", "--data-dir", node.data_dir, "--join", f"{first.host}:{first.http_port}", *options)
    node.start()


def restored_cluster(make_cluster, directory):
    cluster = start(make_cluster(3, start=False))
    restore_first_node(cluster, directory)
    for node in cluster.nodes[1:]:
        join_first_node(node)
    wait_for_voters(cluster.nodes)
    return cluster
