"""etcd's leases under failover, their rights, and requests with very many keys."""
import concurrent.futures
import time

import cluster as harness
import etcd
from audit_log import AuditLog
from etcd import error_of, prefix
from etcd_grpc import Grpc
from etcd_setup import DENIED, create_token, puts


def test_a_lease_outlives_the_time_without_a_leader(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (left, paused), ttl_s = cluster.leader(), cluster.followers(), int(2 * harness.slowness)
    with etcd.client(left, Grpc) as client:
        kept, abandoned = client.grant(ttl_s), client.grant(ttl_s)
        client.call("Txn", success=puts(["/kept"], lease=kept) + puts(["/abandoned"], lease=abandoned))
        assert left.client().request("PUT", f"/v1/raw/http?ttl={ttl_s}s", b"x").status == 201
        paused.pause()  # unlike a restarted node, it counts the time
        leader.kill()
        time.sleep(ttl_s)  # the outage must be longer than the TTL
        paused.resume()
        cluster.wait_ready([left, paused])
        assert client.keep_alive(kept)["TTL"] == ttl_s
        assert left.client().get("http").status == 404, "the TTLs of the HTTP API go on"
        assert client.get("/kept") and client.get("/abandoned")
        assert 0 < client.call("LeaseTimeToLive", ID=abandoned)["TTL"] <= ttl_s


def test_revoking_needs_the_rights_for_all_keys(make_cluster):
    cluster = make_cluster(1, etcd=True)
    (node,) = cluster.nodes
    with etcd.client(node) as early:
        foreign, own = early.grant(600), early.grant(600)
        early.call("Txn", success=puts(["/app/1", "/app/2", "/service/leader", "/x/1"], lease=foreign)
                   + puts(["/app/3", "/x/2"], lease=own))
    cluster.require_tokens()
    token = create_token(node, "app", ("write", "/app/"), ("read", "/service/"), ("write", "/x/"))
    with etcd.client(node, token=token) as app, etcd.client(node) as admin:
        assert error_of(app.call, "LeaseRevoke", ID=foreign).args == DENIED
        assert error_of(app.keep_alive, foreign).args == error_of(app.put, "/app/4", "", lease=foreign).args == DENIED
        assert app.keep_alive(own)["TTL"] == 600
        app.call("LeaseRevoke", ID=own)

        granted = app.grant(600)
        admin.put("/service/backup", "", lease=granted)
        assert error_of(app.call, "LeaseRevoke", ID=granted).args == DENIED
        assert app.keep_alive(granted)["TTL"] == 600, "its owner can't be locked out"
        assert list(admin.values("/")) == [b"/app/1", b"/app/2", b"/service/backup", b"/service/leader", b"/x/1"]


def test_refusals_before_the_log_and_the_branch_in_the_audit_log(make_cluster):
    cluster = make_cluster(1, start=False, etcd=True)
    (node,) = cluster.nodes
    log = AuditLog(node)
    cluster.start().require_tokens()
    with etcd.client(node, token=create_token(node, "reader", ("read", ""))) as reader, etcd.client(node) as admin:
        lease = admin.grant(600)
        applied = node.applied()
        for refused in (lambda: reader.grant(600), lambda: reader.keep_alive(lease),
                        lambda: reader.call("LeaseRevoke", ID=lease)):
            assert error_of(refused).args == DENIED
        assert error_of(admin.grant, 10 ** 10).code == etcd.OUT_OF_RANGE
        assert node.applied() == applied

        holds, fails = ([{"key": "/none", "target": "VERSION", "version": version}] for version in (0, 1))
        nested = {"request_txn": {"compare": fails, "success": puts(["/n1"]), "failure": puts(["/n2"])}}
        for compare, failure, branch, names in ((holds, puts(["/else"]), "success", ["/then", "/n2"]),
                                                (fails, puts(["/else"]), "failure", ["/else"]), (fails, [], "failure", [])):
            admin.call("Txn", compare=compare, success=[*puts(["/then"]), nested], failure=failure)
            line = log.lines()[-1]
            assert (line["branch"], [each["name"] for each in line.get("operations", [])]) == (branch, names), line
            assert line["name"] == (names or ["/none"])[0], line


def check_many_keys(cluster, count):
    leader = cluster.leader()
    with etcd.client(leader, Grpc) as client, concurrent.futures.ThreadPoolExecutor(4) as pool:
        def fill(**fields):
            list(pool.map(lambda first: client.call("Txn", success=puts(
                [f"/k/{number:07}" for number in range(first, min(first + 128, count))], **fields)), range(0, count, 128)))

        def terms():
            return {node.status()["term"] for node in cluster.nodes}

        lease = client.grant(6000)
        fill(lease=lease)
        if count == 1_000_000:
            assert "1000000" in error_of(client.put, "/other", "", lease=lease).message
        before = terms()
        assert len(client.call("LeaseTimeToLive", ID=lease, keys=True)["keys"]) == count
        exist = [{**prefix("/k/"), "target": "VERSION", "result": "GREATER"}]
        assert client.call("Txn", compare=exist)["succeeded"]
        assert client.call("Txn", compare=exist, success=puts(["/compared"]))["succeeded"]
        with client.watch(**prefix("/k/")) as watch:
            revision = client.call("LeaseRevoke", ID=lease)["header"]["revision"]
            events = watch.events(count)
            assert len(events) == count and {event["kv"]["mod_revision"] for event in events} == {revision}
        cluster.wait_caught_up()
        assert terms() == before

        fill()
        before = terms()
        assert client.call("DeleteRange", **prefix("/k/"))["deleted"] == count
        cluster.wait_caught_up()
        assert terms() == before and not client.values("/k/")


def test_more_than_ten_thousand_keys_in_one_request(make_cluster):
    check_many_keys(make_cluster(1, etcd=True), 10_500)


@harness.long
def test_a_million_keys_in_one_request_keep_the_leader(make_cluster):
    # A build with a sanitizer needs as long for fewer.
    cluster = make_cluster(options=["--default-timeout-ms", "60000"], etcd=True)
    check_many_keys(cluster, int(1_000_000 / harness.slowness ** 2))


test_a_million_keys_in_one_request_keep_the_leader.deadline_seconds = 600
