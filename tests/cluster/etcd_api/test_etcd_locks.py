"""etcd's Lock and Election services, over gRPC and JSON."""
import contextlib
import os
import socket
import unittest

import cluster as harness
import etcd
import metrics
from audit_log import AuditLog
from client import wait_until
from etcd import error_of
from etcd_grpc import Grpc
from etcd_locks import call, eventually, join, key_of, queue, start
from etcd_programs import running
from etcd_setup import create_token
from quotas import wait_for_limit
from relay import Relay

UNKNOWN, DEADLINE_EXCEEDED = 2, 4
EXPIRED = (UNKNOWN, "mutex: session is expired")
NOT_LEADER = (UNKNOWN, "election: not leader")
DENIED = (UNKNOWN, "etcdserver: permission denied")


def hold(client, name):
    return call(client, "Lock", name=name, lease=client.grant(600))["key"]


def clients_of(node, **options):
    """With a name that only this client uses."""
    for kind in (Grpc, etcd.Json):
        with kind(node.etcd_port, node.host, **options) as client:
            yield client, f"/locks-{os.urandom(4).hex()}"


def check_locks(client, name):
    lease = client.grant(600)
    locked = call(client, "Lock", name=name, lease=lease)
    key, revision = key_of(name, lease), locked["header"]["revision"]
    assert locked["key"] == key
    assert client.get(key) == \
        {"key": key, "create_revision": revision, "mod_revision": revision, "version": 1, "lease": lease}
    assert call(client, "Lock", name=name, lease=lease)["key"] == key and client.get(key)["create_revision"] == revision

    # The order isn't that of the keys.
    ids = [lease // 2 - number for number in range(4)]
    waiters = [join(client, name, lease=client.grant(600, ID=each))[0] for each in ids]
    waiters.pop(1).cancel()
    eventually(lambda: not client.get(key_of(name, ids[1])), "the canceled waiter is gone")
    client.call("LeaseRevoke", ID=ids[2])
    released = call(client, "Unlock", key=key)["header"]["revision"]
    second = waiters[0].result()
    assert second["key"] == key_of(name, ids[0]) and second["header"]["revision"] >= released
    client.call("LeaseRevoke", ID=ids[0])
    assert error_of(waiters[1].result).args == EXPIRED
    call(client, "Unlock", key=waiters[2].result()["key"])
    assert call(client, "Unlock", key=key)["header"] and queue(client, name) == []

    own = client.get(call(client, "Lock", name=name)["key"])
    assert own["key"] == key_of(name, own["lease"]) and client.call("LeaseTimeToLive", ID=own["lease"])["grantedTTL"] == 60
    negative = client.grant(600, ID=-lease)
    assert call(client, "Lock", name=f"{name}-", lease=negative)["key"] == f"{name}-/-{lease:x}".encode()
    error = error_of(call, client, "Lock", name=name, lease=ids[0])
    assert error.args == (UNKNOWN, "etcdserver: requested lease not found") and error.status in (None, 500)
    assert error_of(call, client, "Unlock").args == (UNKNOWN, "etcdserver: key is not provided")


def check_elections(client, name):
    assert error_of(call, client, "Leader", name=name).args == (UNKNOWN, "election: no leader")
    lease = client.grant(600)
    won = call(client, "Campaign", name=name, lease=lease, value="a")
    leader = won["leader"]
    assert leader == {"name": name.encode(), "key": key_of(name, lease), "rev": won["header"]["revision"], "lease": lease}
    observer = start(client, "Observe", name=name)
    assert observer.result()["kv"] == call(client, "Leader", name=name)["kv"] == client.get(leader["key"])
    waiter, second_lease = join(client, name, "Campaign", value="next")
    assert call(client, "Campaign", name=name, lease=lease, value="b")["leader"] == leader
    proclaimed = call(client, "Proclaim", leader=leader, value="c")["header"]["revision"]
    seen = [observer.result()["kv"] for _ in range(2)]
    assert [kv["value"] for kv in seen] == [b"b", b"c"] and seen[1]["mod_revision"] == proclaimed

    stale = {**leader, "rev": leader["rev"] + 1}
    assert error_of(call, client, "Proclaim", leader=stale, value="x").args == NOT_LEADER
    call(client, "Resign", leader=stale)
    assert call(client, "Leader", name=name)["kv"]["value"] == b"c"
    for method in ("Proclaim", "Resign"):
        assert error_of(call, client, method).args == (UNKNOWN, '"leader" field must be provided')
    call(client, "Resign", leader=leader)
    second = waiter.result()
    assert second["leader"]["lease"] == second_lease and second["header"]["revision"] == second["leader"]["rev"]
    assert observer.result()["kv"]["value"] == b"next"
    assert error_of(call, client, "Proclaim", leader=leader, value="x").args == NOT_LEADER

    call(client, "Resign", leader=second["leader"])
    third = call(client, "Campaign", name=name, value="own lease")["leader"]
    assert observer.result()["kv"]["lease"] == third["lease"] != 0
    call(client, "Proclaim", leader={**third, "lease": 0}, value="another lease")
    assert observer.result()["kv"]["lease"] not in (0, third["lease"])
    observer.cancel()


def test_locks_and_elections(etcd_cluster):
    for client, name in clients_of(etcd_cluster.followers()[0]):
        check_locks(client, f"{name}/lock")
        check_elections(client, f"{name}/election")


def test_etcd_passes_the_same_checks():
    with etcd.Reference() as reference:
        if reference.version < (3, 5):
            raise unittest.SkipTest("etcd before 3.5 gives the lock to a waiter whose lease has ended")
        for client, name in clients_of(reference):
            check_locks(client, f"{name}/lock")
            check_elections(client, f"{name}/election")


@harness.quick
def test_etcdctl_shares_locks_and_elections(etcd_cluster, directory):
    ctl = [etcd.program("etcdctl"), f"--endpoints={etcd_cluster.nodes[1].etcd_address}", "--dial-timeout=30s"]
    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        for method, name, command in (("Lock", "/shared-lock", ["lock", "/shared-lock"]),
                                      ("Campaign", "/shared-election", ["elect", "/shared-election", "ctl"])):
            first = key_of(name, join(client, name, method)[1])
            with running([*ctl, *command], directory) as output:
                eventually(lambda name=name: len(queue(client, name)) == 2, "etcdctl waits")
                last, _ = join(client, name, method)
                second = queue(client, name)[1]
                assert second.decode() not in output()
                call(client, "Unlock", key=first)
                eventually(lambda second=second: second.decode() in output(), "it is etcdctl's turn")
                assert not last.call.done()
                client.call("LeaseRevoke", ID=client.get(second)["lease"])
                last.result()


def test_waiters_that_give_up_leave_nothing(etcd_cluster):
    for client, name in clients_of(etcd_cluster.followers()[0]):
        holder = hold(client, name)
        for method in ("Lock", "Campaign"):
            impatient = start(client, method, name=name, lease=client.grant(600), timeout_ms=100)
            assert error_of(impatient.result).code == DEADLINE_EXCEEDED
            for lease in [client.grant(600) for _ in range(10)]:
                start(client, method, name=name, lease=lease).cancel()
        with etcd.client(etcd_cluster.nodes[0], Grpc) as leaving:
            join(leaving, name)
        eventually(lambda: queue(client, name) == [holder], "only the holder is left")

        without_lease = start(client, "Lock", name=name)
        lease = client.get(eventually(lambda: queue(client, name)[1:], "it waits")[0])["lease"]
        without_lease.cancel()
        eventually(lambda: client.call("LeaseTimeToLive", ID=lease)["TTL"] == -1, "its lease is revoked")

        for method, error in (("Lock", EXPIRED), ("Campaign", NOT_LEADER)):
            waiter, lease = join(client, name, method)
            client.call("DeleteRange", key=key_of(name, lease))
            assert error_of(waiter.result).args == error
        assert error_of(call, client, "Lock", name="x" * 5000).code == etcd.INVALID_ARGUMENT


def test_a_call_that_gives_up_leaves_the_key_to_a_later_one(etcd_cluster):
    with etcd.client(etcd_cluster.nodes[0]) as one, etcd.client(etcd_cluster.nodes[1], Grpc) as other:
        holder = hold(one, "/again")
        earlier, lease = join(one, "/again")
        key, behind = key_of("/again", lease), join(one, "/again")
        later = start(other, "Lock", name="/again", lease=lease)
        eventually(lambda: one.get(key)["version"] == 2, "the later call has the key")
        earlier.connection.sock.shutdown(socket.SHUT_WR)
        assert earlier.connection.sock.recv(1) == b""
        call(one, "Unlock", key=holder)
        assert later.result()["key"] == key
        start(one, "Lock", name="/again", lease=lease).cancel()
        both = [start(client, "Lock", name="/again", lease=behind[1]) for client in (one, other)]
        eventually(lambda: one.get(key_of("/again", behind[1]))["version"] == 3, "three calls share a key")
        assert queue(one, "/again")[0] == key
        call(one, "Unlock", key=key)
        assert {pending.result()["key"] for pending in (behind[0], *both)} == {key_of("/again", behind[1])}


def reads_of(node):
    return metrics.of(node)["cairn_reads_total"].total()


def test_a_release_wakes_one_waiter_however_long_they_wait(make_cluster):
    node = make_cluster(1, ["--default-timeout-ms", str(int(1000 * harness.slowness))], etcd=True).nodes[0]
    with etcd.client(node, Grpc) as client:
        key = hold(client, "/many")
        waiters = [join(client, "/many")[0] for _ in range(40)]
        expiring, _ = join(client, "/many", lease=client.grant(2 * int(harness.slowness)))
        assert error_of(expiring.result).args == EXPIRED
        client.call("Compact", revision=client.put("/other", ""))
        before = reads_of(node)
        for number, waiter in enumerate(waiters):
            assert not any(later.call.done() for later in waiters[number:])
            call(client, "Unlock", key=key)
            key = waiter.result()["key"]
        assert 0 < reads_of(node) - before <= 2 * len(waiters)


def test_waiters_outlast_a_leader_and_end_with_their_node(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (staying, stopping) = cluster.leader(), cluster.followers()
    with contextlib.ExitStack() as stack:
        client, *others = (stack.enter_context(etcd.client(*each))
                           for each in ((staying, Grpc), (stopping, Grpc), (stopping, etcd.Json)))
        holder, observer = hold(client, "/l"), start(client, "Observe", name="/l")
        assert observer.result()["kv"]["key"] == holder
        (canceled, _), (waiter, lease) = join(client, "/l"), join(client, "/l")
        ended = [join(other, "/l")[0] for other in others]
        leader.kill()
        canceled.cancel()
        leader.start()
        cluster.wait_ready()
        cluster.leader()
        stopping.terminate()
        for pending in ended:
            assert error_of(pending.result).args == (etcd.UNAVAILABLE, "etcdserver: server stopped")
        cluster.leader([leader, staying])
        eventually(lambda: queue(client, "/l") == [holder, key_of("/l", lease)], "the others are gone")
        call(client, "Unlock", key=holder)
        assert waiter.result()["key"] == observer.result()["kv"]["key"] == key_of("/l", lease)


@harness.long
def test_giving_up_without_a_leader(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, followers = cluster.leader(), cluster.followers()
    with etcd.client(leader) as client, etcd.client(leader, needs_leader=True) as strict:
        holder = hold(client, "/held")
        (waiter, _), (strict_waiter, _) = join(client, "/held"), join(strict, "/held")
        leases = [client.grant(600) for _ in range(2)]
        for node in followers:
            node.kill()
        # Their writes are in the leader's log, and only it can be elected with them.
        uncertain = start(client, "Lock", name="/free", lease=leases[0])
        patient = start(client, "Lock", name="/kept", lease=leases[1])
        assert error_of(strict_waiter.result).args == (etcd.UNAVAILABLE, "etcdserver: no leader")
        uncertain.cancel()
        waiter.cancel()
        followers[0].start()
        assert patient.result()["key"] == key_of("/kept", leases[1])
        eventually(lambda: queue(client, "/held") == [holder] and not queue(client, "/free"), "their keys are gone")


@harness.long
def test_a_lost_write_doesnt_take_the_lock_from_the_next_call(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (first, second) = cluster.leader(), cluster.followers()
    with etcd.client(first) as one, etcd.client(second) as other:
        lease = one.grant(600)
        leader.pause()
        lost = start(one, "Lock", name="/l", lease=lease, timeout_ms=50)
        eventually(lambda: cluster.leader([first, second]), "there is a new leader")
        key = call(other, "Lock", name="/l", lease=lease)["key"]
        assert error_of(lost.result).code == DEADLINE_EXCEEDED
        leader.kill()
        assert queue(one, "/l") == [key]


@harness.long
def test_a_waiter_goes_on_when_its_node_missed_the_release(make_cluster):
    cluster = make_cluster(options=("--snapshot-entries", "200"), start=False, etcd=True)
    with Relay(cluster) as relay:
        cluster.start()
        leader, (behind, other) = cluster.leader(), cluster.followers()
        with etcd.client(leader) as client, etcd.client(behind, Grpc) as far:
            holder, observer = hold(client, "/l"), start(far, "Observe", name="/l")
            assert observer.result()["kv"]["key"] == holder
            waiter, lease = join(far, "/l")
            for node in (leader, other):
                relay.part(node.id, behind.id)
            # The leader's disk keeps the log for a member that is silent but still connected.
            relay.break_connection(leader.id, behind.id)
            call(client, "Unlock", key=holder)
            missed = behind.applied()

            def is_trimmed():
                for number in range(300):
                    client.put(f"/other/{number}", "")
                return metrics.of(leader)["cairn_raft_first_index"].value() > missed + 300

            wait_until(is_trimmed, 60 * harness.slowness, "the leader has trimmed its log")
            relay.heal()
            assert waiter.result()["key"] == observer.result()["kv"]["key"] == key_of("/l", lease)
            assert "installed the leader's snapshot" in behind.log_tail(1000)


def test_tokens_quotas_and_the_audit_log(make_cluster):
    cluster = make_cluster(1, ["--max-data-bytes", "20000"], start=False, etcd=True)
    (node,) = cluster.nodes
    log = AuditLog(node)
    wait_for_limit(cluster.start().require_tokens(), 20_000)
    for kind, name in ((Grpc, "/a/grpc"), (etcd.Json, "/a/json")):
        token, token_id = cluster.create_token("write /a/")
        with etcd.client(node, kind, token=token) as client, etcd.client(node) as admin, \
                etcd.client(node, kind, token=create_token(node, "reader", ("read", "/a/"))) as reader, \
                etcd.client(node, kind, token=None) as nobody:
            holder, lease = hold(admin, name), client.grant(600)
            for method in ("Lock", "Campaign"):
                assert error_of(call, client, method, name="/b", lease=lease).args == DENIED
                assert error_of(call, reader, method, name=name).args == DENIED
                assert error_of(call, nobody, method, name=name).args == (UNKNOWN, "etcdserver: user name is empty")
            assert error_of(call, reader, "Unlock", key=holder).args == DENIED
            assert error_of(call, reader, "Leader", name="/b").args == DENIED
            assert error_of(call, reader, "Observe", name="/b").code == etcd.PERMISSION_DENIED
            assert call(reader, "Leader", name=name)["kv"]["key"] == holder
            assert error_of(call, client, "Campaign", name=name, lease=lease, value=bytes(30_000)).args == \
                (UNKNOWN, "etcdserver: mvcc: database space exceeded")

            before = len(log.lines())
            join(client, name, lease=lease)[0].cancel()
            lines = eventually(lambda: log.lines()[before + 1:] and log.lines()[before:], "the removal has its line")
            assert [(line["route"], line["name"], line["status"]) for line in lines] == \
                [("/v3lockpb.Lock/Lock", key_of(name, lease).decode(), 200)] * 2, lines

            (waiter, _), observer = join(client, name), start(client, "Observe", name=name)
            observer.result()
            assert node.client().request("DELETE", f"/v1/tokens/{token_id}").status in (200, 204)
            assert error_of(waiter.result).message == error_of(observer.result).message == "etcdserver: invalid auth token"
