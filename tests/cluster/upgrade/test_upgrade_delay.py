"""The cluster version rises only after --upgrade-delay, or by `cairn upgrade finish`."""
import datetime
import os
import pathlib
import time
import unittest

import stores
from backups import new_cluster, recover
from cluster_backups import cairn
from program import refused, run
from previous_version import OLDEST_SERVED_VERSION
from recordings import VERSIONS, recorded, recorded_token, unpack
from stores import eventually, expect

OLD, NEW = OLDEST_SERVED_VERSION, int(VERSIONS[-1])


def upgraded_cluster(make_cluster):
    """Three nodes of this program, with the data and the cluster version of the earlier release."""
    if OLD == NEW:
        raise unittest.SkipTest("this release has no newer cluster version than the last one")
    cluster = make_cluster(3, ["--rejoin"], start=False)
    first = cluster.nodes[0]
    unpack(recorded(str(OLD), "node-1.tar.xz"), first.data_dir)
    first.data_dir = os.path.join(first.data_dir, "data")
    recover(first, "--yes", "--raft", first.raft_address)
    cluster.use_token(recorded_token(str(OLD)))
    cluster.options += ["--admin-token-file", cluster.token_path]
    cluster.start()
    eventually(lambda: all(member["role"] == "voter" for member in first.status()["members"]), "all nodes vote")
    return cluster


def versions(cluster):
    return {node.status().get("cluster_version") for node in cluster.nodes if node.running}


def metric(cluster, name):
    return [float(node.client().request("GET", f"/metrics?names={name}").body.split()[-1]) for node in cluster.nodes]


def restart(cluster, node, *options):
    node.terminate()
    node.start(*options)
    cluster.wait_ready()


def test_an_operator_finishes_the_upgrade(make_cluster):
    cluster = upgraded_cluster(make_cluster)
    first, second, third = cluster.nodes
    until = eventually(lambda: second.status()["upgrade"].get("finishes_at"), "all members have reported")
    assert 23 * 3600 < datetime.datetime.fromisoformat(until).timestamp() - time.time() <= 24 * 3600, until
    shown = cairn(cluster, "status").stdout
    assert f"from cluster version {OLD} to {NEW}; you can go back until" in shown and "cairn upgrade finish" in shown, shown

    newer = make_cluster(1).nodes[0].client().request("GET", "/v1/cluster/backup")
    file = pathlib.Path(cluster.directory, "newer")
    file.write_bytes(newer.body)
    assert "cairn upgrade finish" in cairn(cluster, "store", "restore", "newer", file, status=None).stderr

    for token in (cluster.create_token("write ")[0], stores.Store(cluster, "tenant").with_token().token):
        expect(stores.StoreClient(first, token).request("POST", "/v1/cluster/upgrade"), 403)
    third.kill()
    assert "no response from node 3" in cairn(cluster, "upgrade", "finish", status=1).stderr
    assert versions(cluster) == {OLD} and "it waits for node 3" in cairn(cluster, "status").stdout
    third.start()
    cluster.wait_ready()
    finished = cluster.followers()[0].client().request("POST", "/v1/cluster/upgrade")
    assert finished.json == {"cluster_version": NEW, "changed": True}, finished
    assert cairn(cluster, "upgrade", "finish").stdout == f"the cluster version is already {NEW}\n"
    for node in cluster.nodes:
        node.wait_for_log(f"store tenant: the cluster version is now {NEW}")
    assert f"none in progress; cluster version {NEW}" in cairn(cluster, "status").stdout
    cairn(cluster, "store", "restore", "newer", file)


def test_the_longest_delay_counts(make_cluster):
    cluster = upgraded_cluster(make_cluster)
    for node, delay in zip(cluster.nodes, ("never", "0", "0")):
        restart(cluster, node, "--upgrade-delay", delay)
    waiting = {"next_version": NEW, "older_members": [], "silent_members": []}
    eventually(lambda: all(node.status()["upgrade"] == waiting for node in cluster.nodes), "only an operator can finish")
    assert metric(cluster, "cairn_upgrade_pending") == [1, 1, 1]
    assert metric(cluster, "cairn_upgrade_delay_seconds") == [float("inf"), 0, 0]
    began = time.monotonic()
    restart(cluster, cluster.nodes[0], "--upgrade-delay", "3s")
    eventually(lambda: versions(cluster) == {NEW}, "the version rises")
    assert time.monotonic() - began >= 3
    assert metric(cluster, "cairn_upgrade_pending") == [0, 0, 0]
    assert metric(cluster, "cairn_upgrade_delay_seconds") == [3, 0, 0]


def test_new_and_restored_clusters_have_the_newest_version(make_cluster):
    assert versions(make_cluster(3, ["--upgrade-delay", "never"])) == {NEW}
    for version in ("1", "20"):
        assert versions(new_cluster(make_cluster, recorded(version, "backup"), 3, "--drop-tokens")) == {NEW}


def test_an_invalid_delay_is_refused(directory):
    for delay in ("24", "-1h", "forever"):
        refused(run("serve", "--data-dir", directory, f"--upgrade-delay={delay}"), "--upgrade-delay", "never")
