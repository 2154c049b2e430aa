"""Ways to give real nodes each kind of problem.

Each is a context manager that takes a cluster that hasn't started, and the nodes that are to be sick. It starts the cluster,
stores the value PROBE, and then causes the problem.
"""
import contextlib
import os
import pathlib
import shutil
import subprocess

import stores
from audit_log import AuditLog
from certificates import DAY, Certificate
from disks import BIG, small_disk
from relay import Relay
from restored_clusters import leave_blank_directories
from stores import eventually, expect

PROBE = "probe"


def start(cluster):
    cluster.start()
    expect(cluster.nodes[0].client().put(PROBE, "stored"), 201)
    cluster.wait_caught_up()


def kinds_of(node):
    return {problem["kind"] for problem in node.status()["problems"]}


def write_large(node):
    return node.client().request("PUT", "/v1/raw/large?timeout=30s", BIG.encode())


@contextlib.contextmanager
def failed_audit_log(cluster, sick):
    logs = [AuditLog(node) for node in sick]
    start(cluster)
    for log in logs:
        log.fail()
    yield


@contextlib.contextmanager
def full_disk(cluster, sick):
    """A minority gets more than its log has space for, and so falls behind."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(node, "tmpfs", 100)) for node in sick]
        start(cluster)
        for disk in disks:
            disk.fill()
        if len(sick) == len(cluster.nodes):
            assert any(write_large(cluster.nodes[0]).status == 507 for _ in range(40))
        else:
            healthy = cluster.nodes[-1]
            for _ in range(40):
                assert write_large(healthy).status in (200, 201)
            for number in range(100):  # more messages than the leader sends without a reply
                expect(healthy.client().put(f"small/{number}", "x"), 201)
        yield


@contextlib.contextmanager
def stalled_disk(cluster, sick):
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(node, "ext4")) for node in sick]
        start(cluster)
        for disk in disks:
            subprocess.run(["fsfreeze", "--freeze", disk.path], check=True)
            stack.callback(subprocess.run, ["fsfreeze", "--unfreeze", disk.path], check=True)
        for number in range(1 if len(sick) == len(cluster.nodes) else 100):
            cluster.nodes[-1].client().put(f"small/{number}", "x", query="?timeout=1s")
        yield


def block_snapshots(node):
    folder = pathlib.Path(node.store_dir, "snapshot")
    shutil.rmtree(folder)
    folder.touch()


@contextlib.contextmanager
def failing_snapshots(cluster, sick):
    start(cluster)
    for node in sick:
        block_snapshots(node)
        expect(node.client().request("POST", "/v1/cluster/snapshot"), 500)
    yield


@contextlib.contextmanager
def lost_snapshots(cluster, sick):
    start(cluster)
    for node in sick:
        node.take_snapshot()
        block_snapshots(node)
    yield


def give_certificate(node, authority, **validity):
    own = Certificate(authority.directory, f"node-{node.id}", authority, node.host, **validity)
    os.chmod(own.directory / f"{own.name}.key", 0o600)
    node.environment |= {"CAIRN_PEER_CERT": str(own.directory / f"{own.name}.crt"),
                         "CAIRN_PEER_KEY": str(own.directory / f"{own.name}.key"),
                         "CAIRN_PEER_CA": str(authority.directory / f"{authority.name}.crt")}


@contextlib.contextmanager
def expiring_certificate(cluster, sick):
    authority = Certificate(cluster.directory, "ca")
    for node in cluster.nodes:
        give_certificate(node, authority, ends=DAY if node in sick else 100 * DAY)
    start(cluster)
    yield


@contextlib.contextmanager
def expired_certificate(cluster, sick):
    authority = Certificate(cluster.directory, "ca")
    for node in cluster.nodes:
        give_certificate(node, authority)
    start(cluster)
    for node in sick:
        node.terminate()
        give_certificate(node, authority, begins=-2 * DAY, ends=-DAY)
        node.start()
    yield


@contextlib.contextmanager
def cut_off(cluster, sick):
    with Relay(cluster) as relay:
        start(cluster)
        for node in sick:
            for other in cluster.nodes:
                relay.part(node.id, other.id)
        yield


@contextlib.contextmanager
def unheard(cluster, sick):
    """These nodes still hear the leader."""
    with Relay(cluster) as relay:
        start(cluster)
        expect(cluster.nodes[-1].client().request("POST", "/v1/cluster/leader", {"id": cluster.nodes[-1].id}), 200)
        for node in sick:
            for other in cluster.nodes:
                relay.cut(node.id, other.id)
        yield


@contextlib.contextmanager
def wiped_data(cluster, sick):
    """The nodes get directories without data. With no directory at all, they wouldn't run as members."""
    leave_blank_directories(cluster, sick)
    for node in sick:
        os.rename(node.data_dir, f"{node.data_dir}-blank")
    start(cluster)
    eventually(lambda: all("disk_id" in member for member in cluster.leader().status()["members"]), "disks are recorded")
    cluster.wait_on_all_disks()
    for node in sick:
        node.terminate()
        shutil.rmtree(node.data_dir)
        os.rename(f"{node.data_dir}-blank", node.data_dir)
        node.start()
        eventually(lambda n=node: n.status()["leader"], "it hears the leader")
        eventually(lambda n=node: "no_leader" in kinds_of(n), "it knows that the leader doesn't hear it")
    yield


@contextlib.contextmanager
def damaged_store(cluster, sick):
    start(cluster)
    store = stores.create(cluster, "shop")
    store.write("a", "1")
    for node in sick:
        store.take_snapshot(node)
    for node in sick:
        node.terminate()
        stores.flip_bit(stores.directories(node)[0])
    for node in sick:
        node.start()
    yield


@contextlib.contextmanager
def short_history(cluster, sick):
    for node in sick:
        node.environment["CAIRN_HISTORY_BYTES"] = "2MiB"
    start(cluster)
    for _ in range(6):
        assert write_large(cluster.nodes[0]).status in (200, 201)
    yield
