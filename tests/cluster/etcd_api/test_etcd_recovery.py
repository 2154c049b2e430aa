"""What clients of the etcd API see after restarts, snapshots and restores, and without a majority."""
import os

import cluster as harness
import etcd
from backups import restore, take_backup
from client import wait_until
from etcd import error_of, prefix
from etcd_grpc import Grpc
from etcd_setup import puts
from stores import Store

NO_LEADER = (etcd.UNAVAILABLE, "etcdserver: no leader")


class Written:
    """Keys with versions, a lease and a history, part of which is compacted."""

    def __init__(self, node):
        with etcd.client(node) as client:
            self.lease = client.grant(600)
            self.forgotten = client.put(b"/k/\xff", "1")
            self.compacted = client.put(b"/k/\xff", "2")
            client.call("Txn", success=puts(["/k/leased", "/k/deleted"], lease=self.lease))
            client.call("Compact", revision=self.compacted)
            client.call("DeleteRange", key="/k/deleted")
            client.put(b"/k/\xff", "3", lease=self.lease)
            self.keys, self.history = self.read_keys(client), self.read_history(client)
            self.revision = client.revision()

    def read_keys(self, client):
        lease = client.call("LeaseTimeToLive", ID=self.lease, keys=True)
        return client.call("Range", **prefix("/k/"))["kvs"], lease["grantedTTL"], sorted(lease["keys"])

    def read_history(self, client):
        assert error_of(client.get, "/k/", revision=self.forgotten).code == etcd.OUT_OF_RANGE
        with client.watch(**prefix("/k/"), start_revision=self.compacted + 1, prev_kv=True) as watch:
            return client.call("Range", **prefix("/k/"), revision=self.compacted)["kvs"], watch.events(4)

    def check(self, node):
        with etcd.client(node, Grpc) as client:
            assert client.revision() >= self.revision
            assert self.read_keys(client) == self.keys
            assert self.read_history(client) == self.history


@harness.store_variant
def test_restarts_and_snapshots_keep_keys_leases_and_history(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (restarted, _) = cluster.leader(), cluster.followers()
    written = Written(leader)
    for takes_snapshot in (False, True):
        written.check(restarted)
        if takes_snapshot:
            restarted.take_snapshot()
        restarted.kill()
        restarted.start()
        cluster.wait_for_etcd()
    written.check(restarted)


@harness.long
@harness.store_variant
def test_a_new_member_gets_the_history_with_its_snapshot(make_cluster):
    cluster = make_cluster(etcd=True, options=["--snapshot-entries", "20"])
    leader = cluster.leader()
    written = Written(leader)
    with etcd.client(leader) as client:
        revisions = [client.put("/counter", str(number)) for number in range(100)]
    wait_until(lambda: leader.status()["snapshot_index"] >= revisions[50], 10 * harness.slowness, "a snapshot")
    joined = cluster.join(4)
    cluster.wait_for_etcd()
    assert joined.status()["snapshot_index"] > written.revision
    written.check(joined)
    with etcd.client(joined, Grpc) as client, client.watch(key="/counter", start_revision=revisions[0]) as watch:
        revisions.append(client.put("/counter", "last"))
        assert [event["kv"]["mod_revision"] for event in watch.events(101)] == revisions
        assert client.call("MemberList")["members"][3]["clientURLs"] == [f"http://{joined.etcd_address}"]


@harness.store_variant
def test_a_restored_cluster_continues_with_higher_revisions(make_cluster, directory):
    (old,) = make_cluster(1, etcd=True).nodes
    written, file = Written(old), os.path.join(directory, "backup")
    take_backup(old, file)
    with etcd.client(old) as client:
        lost = client.put("/k/lost", "")
    cluster = make_cluster(1, start=False, etcd=True)
    restore(file, cluster.nodes[0], "--initial-cluster", cluster.initial_cluster)
    with etcd.client(cluster.start().nodes[0], Grpc) as client:
        assert written.read_keys(client) == written.keys
        assert lost < client.revision() < 10 ** 14, "Lua writes only 14 digits"
        assert client.keep_alive(written.lease)["TTL"] == 600
        # A client that has seen the lost write must not just go on.
        with client.watch(**prefix("/k/"), start_revision=lost + 1) as watch:
            assert watch.receive()["compact_revision"] > lost
        client.call("LeaseRevoke", ID=written.lease)
        assert not client.values("/k/")


@harness.store_variant
def test_without_a_majority(make_cluster):
    cluster = make_cluster(etcd=True)
    left = cluster.followers()[0]
    with etcd.client(left, Grpc, needs_leader=True) as strict, etcd.client(left, Grpc) as patient:
        lease = strict.grant(600)
        strict.put("/k", "before")
        strict.get("/k")
        renewals = strict.stream("LeaseKeepAlive", {"ID": lease})
        assert renewals.receive()["TTL"] == 600
        ending, lasting = strict.watch(key="/k"), patient.watch(key="/k")
        without_watches = strict.stream("Watch")
        others = [node for node in cluster.nodes if node is not left]
        for node in others:
            node.kill()
        for stream in (ending, without_watches, renewals, strict.stream("Watch")):
            assert error_of(stream.receive).args == NO_LEADER
        assert error_of(strict.get, "/k").args == error_of(strict.watch, key="/k").args == NO_LEADER
        assert patient.get("/k", serializable=True)["value"] == b"before"
        assert "leader" not in patient.call("Status") and not left.serves_etcd()

        others[0].start()
        cluster.wait_for_etcd()
        assert strict.keep_alive(lease)["TTL"] == 600
        strict.put("/k", "after")
        assert lasting.events(1)[0]["kv"]["value"] == b"after"


def test_a_member_that_copies_its_history_refuses_revisions_from_before_a_restore(make_cluster, directory):
    old = make_cluster(1, etcd=True).nodes[0]
    with etcd.client(old) as client:
        client.put("/k", "saved")
        take_backup(old, f"{directory}/backup")
        lost = client.put("/k", "lost")
    cluster = make_cluster(etcd=True, options=["--snapshot-entries", "20"], start=False)
    for node in cluster.nodes:
        restore(f"{directory}/backup", node, "--initial-cluster", cluster.initial_cluster)
    cluster.start()
    silent, leader, behind = cluster.nodes
    Store(cluster, "default").move_leader(leader)
    behind.terminate()
    with etcd.client(leader) as client:
        last = [client.put("/counter", str(number)) for number in range(200)][-1]
    wait_until(lambda: leader.status()["snapshot_index"] >= last - 50, 10 * harness.slowness, "a snapshot")
    behind.start()
    silent.pause()  # the member asks this node first for the history, and waits for its reply
    try:
        wait_until(lambda: behind.applied() >= last, 20 * harness.slowness, "the member catches up")
        with etcd.client(behind) as client:
            assert error_of(client.get, "/k", revision=lost, serializable=True).code == etcd.OUT_OF_RANGE
    finally:
        silent.resume()
