"""What one sick node refuses, how it recovers, and what `cairn status` says about nodes and endpoints."""
import contextlib
import http.client
import json
import os
import signal
import threading
import unittest

import cluster as harness
import etcd
import metrics
import sicknesses
import stores
from all_clients import nginx, through_nginx
from audit_log import AuditLog
from disks import SmallDisk, small_disk
from etcd_grpc import Grpc
from program import at, run
from sicknesses import PROBE, kinds_of
from stores import eventually, expect

OTHER_ENDPOINT = (etcd.UNAVAILABLE, "there is no connection available")


def problem_lines(ended):
    return [line.removeprefix("problem  ") for line in ended.stdout.splitlines() if line.startswith("problem  ")]


@harness.store_variant
def test_a_full_node_that_is_behind_refuses_reads_and_ends_streams(make_cluster):
    cluster = make_cluster(start=False, etcd=True)
    sick = cluster.nodes[0]
    with sicknesses.full_disk(cluster, [sick]), etcd.client(sick, Grpc) as client:
        # A read that waited for its timeout would get 504.
        refused = expect(sick.client(75).get(PROBE, "?timeout=60s"), 503, "not_ready")
        assert refused.json["detail"].startswith("The disk is full."), refused
        assert expect(sick.client().get(PROBE, "?consistency=local"), 200).json["value"] == "stored"
        assert sick.status()["not_ready_reason"] == "The disk is full." and "disk_stalled" not in kinds_of(sick)
        assert metrics.of(sick)["cairn_disk_stalled"].value() == 0 and "stalled" not in sick.log_tail(1000)
        assert etcd.error_of(client.get, PROBE).args == OTHER_ENDPOINT

        def watch():
            with client.watch(key=PROBE) as stream:
                stream.receive()
        assert etcd.error_of(watch).args == OTHER_ENDPOINT

        os.unlink(os.path.join(sick.data_dir, "something-else"))
        eventually(lambda: sick.client().get("small/99").status == 200, "it catches up")
        eventually(lambda: kinds_of(sick) <= {"history_short"}, "its problems are gone")


def test_a_full_audit_disk_fails_no_write_halfway_and_recovers_without_requests(make_cluster):
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]
    try:
        disk = SmallDisk(os.path.join(cluster.directory, "audit"), "tmpfs", 1)
    except PermissionError as error:
        raise unittest.SkipTest(f"no tmpfs can be mounted here ({error})") from None
    with contextlib.ExitStack() as stack:
        stack.callback(disk.unmount)
        node.environment["CAIRN_AUDIT_LOG"] = path = os.path.join(disk.path, "log")
        cluster.start()
        disk.fill()
        client = node.client()
        responses = [client.put(f"a/{number}", "x") for number in range(100)]
        refusals = {(each.json["reason"], each.json["outcome"]) for each in responses if each.status != 201}
        assert refusals == {("audit_log_failed", "not_applied")}
        assert "No space left" in expect(client.request("GET", "/readyz"), 503).json["detail"]
        expect(client.delete("a/0"), 503, "audit_log_failed")
        expect(client.request("GET", "/v1/cluster/backup"), 503, "audit_log_failed")
        expect(client.get("a/0"), 200)

        disk.empty()
        cluster.wait_ready()
        expect(client.put("b", "x"), 201)
        with open(path, encoding="utf-8") as file:
            assert file.read().count('"status":201}') == len(node.values())


def test_an_audit_log_that_takes_no_lines_counts_as_failed(make_cluster):
    cluster = make_cluster(1, start=False)
    node, path = cluster.nodes[0], os.path.join(cluster.directory, "pipe")
    os.mkfifo(path)
    pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
    with contextlib.ExitStack() as stack:
        stack.callback(os.close, pipe)
        node.environment["CAIRN_AUDIT_LOG"] = path
        cluster.start()
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(pipe, b"\n")
        held = harness.in_background(lambda: node.client(120).put("held", "x"))
        eventually(lambda: "audit_log_failed" in kinds_of(node), "it notices the stall")
        assert expect(node.client().put("refused", "x"), 503).json["outcome"] == "not_applied"
        os.read(pipe, 1 << 20)
        expect(held(), 201)
        cluster.wait_ready()


def test_the_last_nodes_that_serve_reads_stay_ready(make_cluster):
    cluster = make_cluster(start=False, etcd=True)
    *sick, healthy = cluster.nodes
    logs = [AuditLog(node) for node in sick]
    cluster.start()
    for log in logs:
        log.fail()
    client, failover = sick[0].client(), {"Cairn-Refusal-Status": "502"}
    eventually(lambda: not sick[0].ready(), "another node is better")
    expect(client.put("a", "x"), 503, "audit_log_failed")
    refused = expect(client.request("PUT", "/v1/raw/a", b"x", failover), 502, "audit_log_failed")
    assert refused.json["outcome"] == "not_applied"

    healthy.kill()
    cluster.wait_ready(sick)
    assert "audit log" in client.request("GET", "/readyz").json["detail"]
    expect(client.request("PUT", "/v1/raw/a", b"x", failover), 503, "audit_log_failed")
    with etcd.client(sick[0], Grpc) as other:
        assert "audit log" in etcd.error_of(other.put, "a", "x").message


def test_a_learner_is_no_reason_for_the_last_voter_to_leave_its_load_balancer(make_cluster):
    cluster = make_cluster(1, start=False)
    voter = cluster.nodes[0]
    log = AuditLog(voter)
    cluster.start()
    learner = harness.Node(cluster, 2)
    learner.joins = voter
    eventually(lambda: run("members", "add", "2", learner.raft_address, "--learner", *at(voter)).returncode == 0,
               "it is added")
    cluster.nodes.append(learner)
    learner.start()
    cluster.wait_ready()
    eventually(lambda: voter.status()["members"][1].get("problems") == [], "the voter knows that the learner is ready")
    log.fail()
    eventually(lambda: "audit_log_failed" in kinds_of(voter), "it notices its audit log")
    assert voter.ready()


def test_nginx_sends_writes_past_a_node_that_is_no_member(make_cluster, directory):
    cluster = make_cluster()
    outsider = make_cluster(start=False).nodes[0]
    outsider.start("--rejoin", "--wait-for-init")
    eventually(lambda: outsider.client().put("a", "x").headers["Cairn-Member"] == "false", "it waits for its cluster")
    assert not through_nginx([outsider, *cluster.nodes[:2]], directory, "PUT", "a")


def test_nginx_says_that_a_write_without_a_quorum_is_not_applied(make_cluster, directory):
    cluster = make_cluster()
    with nginx(cluster.nodes, directory) as port:
        for node in cluster.nodes[1:]:
            node.kill()
        eventually(lambda: cluster.nodes[0].status()["leader"] in (0, None), "the last node knows no leader")
        for _ in range(4):
            # The harness's client would expect the headers of a node.
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
                connection.request("PUT", "/v1/raw/a", b"x")
                assert json.load(connection.getresponse())["outcome"] == "not_applied"
        assert run("set", "a", "x", "--timeout", "1s", "--endpoint", f"127.0.0.1:{port}").returncode == 5


def test_an_administrator_is_refused_at_once_in_another_store_of_a_full_node(make_cluster):
    cluster = make_cluster(start=False)
    sick, healthy = cluster.nodes[0], cluster.nodes[2]
    with small_disk(sick, "tmpfs", 100) as disk:
        sicknesses.start(cluster)
        cluster.require_tokens()
        shop = stores.create(cluster, "shop")
        cluster.wait_caught_up()
        disk.fill()
        for _ in range(40):
            sicknesses.write_large(healthy)
        for number in range(100):
            expect(healthy.client().put(f"small/{number}", "x"), 201)
        eventually(lambda: sick.client().get(PROBE).status == 503, "it refuses reads of `default`")
        eventually(lambda: "disk is full" in shop.on(sick).client().get("a").json["detail"], "it names the cause")


def test_status_says_that_a_node_does_not_respond(make_cluster, directory):
    cluster = make_cluster()
    environment = {"XDG_CONFIG_HOME": directory}
    assert run("context", "add", "prod", *at(*cluster.nodes), environment=environment).returncode == 0
    for number in (signal.SIGSTOP, signal.SIGKILL):
        cluster.node(3).process.send_signal(number)
        cluster.leader(cluster.nodes[:2])

        def status(*options):
            return run("status", "--context", "prod", *options, environment=environment, timeout=30)
        eventually(lambda: "Node 3 doesn't respond." in status().stdout, "it misses the node")
        plain, as_json = status(), status("--check", "--json")
        assert len(problem_lines(plain)) == 1 and plain.returncode == 0 and "not an endpoint" not in plain.stderr, plain
        assert as_json.returncode == 1 and "Node 3 doesn't respond." in as_json.stderr, as_json
        assert json.loads(as_json.stdout)["members"]
    cluster.node(3).wait_end(-signal.SIGKILL)


def test_status_notices_endpoints_of_two_clusters(make_cluster, directory):
    cluster, backup = make_cluster(), os.path.join(directory, "backup")
    restored, *others = cluster.nodes
    assert run("backup", backup, *at(restored)).returncode == 0
    restored.terminate()
    restored.data_dir += "-restored"
    done = run("restore", backup, "--data-dir", restored.data_dir, "--id", "1",
               "--initial-cluster", f"1={restored.raft_address}")
    assert done.returncode == 0, done
    restored.start("--raft", restored.raft_address, told_the_cluster=False)
    cluster.wait_ready()
    for endpoints in (cluster.nodes, others + [restored]):
        ended = run("status", "--check", *at(*endpoints), timeout=30)
        assert ended.returncode == 1 and "belongs to another cluster" in problem_lines(ended)[0], ended
    assert run("status", "--check", *at(restored)).returncode == 0


def test_a_suspended_store_needs_no_operator(make_cluster):
    cluster = make_cluster(1)
    node, store = cluster.nodes[0], stores.create(cluster, "shop")
    assert run("store", "suspend", "shop", *at(node)).returncode == 0
    assert store.on(node).status()["problems"] == [{"kind": "store_suspended", "detail": "The store is suspended."}]
    for options in ((), ("--store", "shop")):
        assert run("status", "--check", *options, *at(node)).returncode == 0


def test_keep_alive_streams_outlive_the_leader_and_a_short_outage(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (left, other), stopping = cluster.leader(), cluster.followers(), threading.Event()
    counts = [0] * 8

    def renew(slot):
        with etcd.client(left, Grpc) as client, client.stream("LeaseKeepAlive") as stream:
            lease = client.grant(600)
            while not stopping.is_set():
                stream.send({"ID": lease})
                assert stream.receive()["TTL"] == 600
                counts[slot] += 1

    def wait_for_renewals():
        before = list(counts)
        eventually(lambda: all(now > then + 2 for now, then in zip(counts, before)), "all clients renew their leases")

    finishers = [harness.in_background(lambda slot=slot: renew(slot)) for slot in range(len(counts))]
    try:
        wait_for_renewals()
        other.pause()
        leader.kill()
        expect(left.client().put("refused", "x"), 503)  # so the renewals have been refused too
        other.resume()
        wait_for_renewals()
    finally:
        stopping.set()
        for finish in finishers:
            finish()


@harness.store_variant
def test_a_write_with_an_idempotency_key_outlives_the_leader(make_cluster):
    cluster = make_cluster()
    leader, follower = cluster.leader(), cluster.followers()[0]
    leader.pause()
    write = harness.in_background(lambda: follower.client(60).request(
        "PUT", "/v1/raw/a?timeout=30s", b"x", {"Idempotency-Key": "once", "If-None-Match": "*"}))
    expect(write(), 201)
    leader.resume()
    assert len(expect(follower.client().request("GET", "/v1/history/a"), 200).json["versions"]) == 1
