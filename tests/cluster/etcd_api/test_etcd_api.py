"""The etcd API beside the HTTP API, and the differences from etcd that server/docs/etcd.md lists."""
import json
import urllib.parse

import cluster as harness
import etcd
from client import wait_until
from etcd import error_of, prefix
from etcd_grpc import Grpc
from etcd_setup import MIB, lease_name, puts


def target(path, key):
    return f"/v1/{path}/?name={urllib.parse.quote(key, safe='')}"


def check_refused(client, mentioned, method, **request):
    """The error names the limit, is none that clients retry, and nothing has changed."""
    before = client.revision()
    error = error_of(client.call, method, **request)
    assert error.code in (etcd.INVALID_ARGUMENT, etcd.FAILED_PRECONDITION, etcd.RESOURCE_EXHAUSTED), error
    assert mentioned in error.message.replace(",", ""), error
    assert client.revision() == before


@harness.quick
def test_both_apis_have_the_same_values(etcd_cluster, name):
    key, http = f"/{name}/".encode() + b"\xff\0/", etcd_cluster.nodes[0].client()
    with etcd.client(etcd_cluster.nodes[1], Grpc) as client, client.watch(key=key, prev_kv=True) as watch:
        created = client.put(key, b"\0one")
        stream = etcd_cluster.nodes[2].stream(target("watch", key))
        assert stream.next()["index"] == created
        read = http.request("GET", target("raw", key))
        assert (read.body, read.headers["ETag"]) == (b"\0one", f'"{created}"'), read

        changed = http.request("PUT", target("raw", key), b"two", {"If-Match": f'"{created}"'}).json["index"]
        second = {"key": key, "create_revision": created, "mod_revision": changed, "version": 2, "value": b"two"}
        assert client.get(key) == second
        assert client.get(key, revision=changed - 1)["value"] == b"\0one"
        unchanged = {"key": key, "target": "MOD", "mod_revision": changed}
        response = client.call("Txn", compare=[unchanged], success=[{"request_delete_range": {"key": key}}])
        deleted = response["header"]["revision"]

        assert http.request("GET", target("raw", key)).status == 404
        assert [(message["value"], message["index"]) for message in (stream.next(), stream.next())] == \
            [("two", changed), (None, deleted)]
        first, update, deletion = watch.events(3)
        assert update == {"kv": second, "prev_kv": first["kv"]}
        assert deletion == {"type": "DELETE", "kv": {"key": key, "mod_revision": deleted}, "prev_kv": second}
        stream.close()


def test_transactions_and_expiry_of_the_http_api_are_events(etcd_cluster, name):
    http = etcd_cluster.nodes[0].client()
    with etcd.client(etcd_cluster.nodes[1]) as client, client.watch(**prefix(name)) as watch:
        operations = [{"put": {"name": f"{name}/lease", "value": "", "ttl": "200ms"}},
                      {"put": {"name": f"{name}/tied", "value": "", "lease": f"{name}/lease"}}]
        index = http.request("POST", "/v1/txn", {"operations": operations}).json["index"]
        keys = [f"{name}/lease".encode(), f"{name}/tied".encode()]
        assert [event["kv"] for event in watch.receive()["events"]] == \
            [{"key": key, "create_revision": index, "mod_revision": index, "version": 1} for key in keys]
        ended = watch.receive()["events"]
        assert sorted((event["type"], event["kv"]["key"]) for event in ended) == [("DELETE", key) for key in keys]
        assert len(client.values(name, revision=ended[0]["kv"]["mod_revision"] - 1)) == 2 and not client.values(name)


def test_a_lease_is_a_value_that_only_the_http_api_shows(etcd_cluster, name):
    http = etcd_cluster.nodes[0].client()
    with etcd.client(etcd_cluster.nodes[1], Grpc) as client, client.watch(**prefix(".")) as watch:
        lease = client.grant(600)
        client.put(f".{name}", "x", lease=lease)
        shown = http.get(lease_name(lease)).json
        assert shown["value"] == "600" and "expire" in shown, shown
        assert http.get(f".{name}").json["lease"] == lease_name(lease)
        assert client.get(lease_name(lease)) is None
        assert client.call("Range", **prefix("."), count_only=True)["count"] == 1
        assert "deleted" not in client.call("DeleteRange", **prefix(".etcd-leases/"))
        assert error_of(client.put, lease_name(lease), "1").code == etcd.INVALID_ARGUMENT
        assert client.keep_alive(lease)["TTL"] == 600

        assert http.delete(lease_name(lease)).status == 200
        assert [(event.get("type"), event["kv"]["key"].decode()) for event in watch.events(2)] == \
            [(None, f".{name}"), ("DELETE", f".{name}")]
        assert client.call("LeaseTimeToLive", ID=lease)["TTL"] == -1 and "TTL" not in client.keep_alive(lease)


@harness.quick
def test_a_lease_expires_unless_it_is_renewed(etcd_cluster, name):
    with etcd.client(etcd_cluster.followers()[0], Grpc) as client, client.stream("LeaseKeepAlive") as renewals:
        renewed, left = client.grant(2), client.call("LeaseGrant", TTL=1)
        assert left["TTL"] == 2
        client.call("Txn", success=puts([f"{name}/a", f"{name}/b"], lease=left["ID"]) + puts([f"{name}/c"], lease=renewed))

        def has_expired():
            renewals.send({"ID": renewed})
            assert renewals.receive()["TTL"] == 2
            return len(client.values(name)) < 3

        with client.watch(**prefix(name)) as watch:
            wait_until(has_expired, 20 * harness.slowness, "the lease expires")
            assert list(client.values(name)) == [f"{name}/c".encode()]
            assert len(watch.receive()["events"]) == 2
        client.call("LeaseRevoke", ID=renewed)  # its expiry would change the revision in the middle of a later test


def test_leases_are_listed_by_expiry(etcd_cluster):
    with etcd.client(etcd_cluster.nodes[0]) as client:
        def listed():
            return [lease["ID"] for lease in client.call("LeaseLeases")["leases"] if lease["ID"] in leases]

        leases = [client.grant(ttl) for ttl in (9000, 600, 600, 600, 600, 600)]
        assert listed() == [*leases[1:], leases[0]]
        client.keep_alive(leases[1])
        assert listed() == [*leases[2:], leases[1], leases[0]]


def test_compaction_leaves_the_history_of_the_http_api(etcd_cluster, name):
    with etcd.client(etcd_cluster.nodes[0]) as client:
        old, new = client.put(name, "old"), client.put(name, "new")
        client.call("Compact", revision=new)
    for node in etcd_cluster.nodes:
        with etcd.client(node) as client:
            assert error_of(client.get, name, revision=old).code == etcd.OUT_OF_RANGE
        assert node.client().request("GET", f"/v1/values?prefix={name}&at_index={old}").json["values"][0]["value"] == "old"


def test_limits_of_sizes(etcd_cluster, name):
    with etcd.client(etcd_cluster.followers()[0], Grpc) as client:
        client.put(name.ljust(4096, "k"), "")
        check_refused(client, "4096", "Put", key=name.ljust(4097, "k"))
        check_refused(client, "etcdserver: request is too large", "Put", key=name, value=bytes(3 * MIB // 2 + 9000))
        for number in range(3):
            client.put(f"{name}/{number}", bytes(3 * MIB // 2))
        assert len(client.values(f"{name}/")) == 3
        check_refused(client, "4 MiB", "DeleteRange", **prefix(f"{name}/"), prev_kv=True)
        assert client.call("DeleteRange", **prefix(f"{name}/"))["deleted"] == 3


def test_limits_of_transactions(etcd_cluster, name):
    def nested(*counts):
        return [{"request_txn": {"success": puts(f"{name}/{at}/{number}" for number in range(count))}}
                for at, count in enumerate(counts)]

    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        past = client.put(name, "")
        client.call("Txn", success=nested(100, 100, 50))
        check_refused(client, "too many operations", "Txn", success=nested(100, 100, 57))
        comparing = {"request_txn": {"compare": [{"key": name}] * 100}}
        client.call("Txn", success=[comparing] * 10)
        check_refused(client, "too many operations", "Txn", success=[comparing] * 11)
        check_refused(client, "revision", "Txn", success=[*puts([name]), {"request_range": {"key": name, "revision": past}}])


def test_a_sort_target_without_an_order_sorts_before_the_limit(etcd_cluster, name):
    with etcd.client(etcd_cluster.nodes[0]) as client:
        for key, value in zip("abcd", "4321"):
            client.put(f"{name}/{key}", value)
        assert client.values(name, sort_target="VALUE", limit=1) == {f"{name}/d".encode(): b"1"}


def test_requests_that_only_etcd_accepts(etcd_cluster, name):
    with etcd.client(etcd_cluster.nodes[0], Grpc) as client:
        to_the_end = {"request_delete_range": {"key": name, "range_end": "\0"}}
        branches = puts([name]), [{"request_delete_range": {"key": name}}]
        nested = [{"request_txn": {"success": branch}} for branch in branches]
        for operations in ([to_the_end, *puts([name])], nested):
            check_refused(client, "duplicate key", "Txn", success=operations)
        check_refused(client, "invalid sort option", "Range", key=name, sort_order=7)
        with client.watch(key=name, start_revision=-1) as watch:
            assert watch.receive()["compact_revision"]
            watch.send({"create_request": {"key": name, "watch_id": -1}})
            assert watch.receive()["canceled"]


def test_members_and_status(etcd_cluster):
    leader = etcd_cluster.leader()
    for node in etcd_cluster.nodes:
        with etcd.client(node) as client:
            members, status = client.call("MemberList")["members"], client.call("Status")
            assert [(member["ID"], member["clientURLs"]) for member in members] == \
                [(each.id, [f"http://{each.etcd_address}"]) for each in etcd_cluster.nodes]
            assert (status["header"]["member_id"], status["leader"], status["version"]) == (node.id, leader.id, "3.7.1")
            assert list(client.call("Alarm")) == ["header"]
            assert json.loads(client.request("GET", "/version")[1]) == \
                {"etcdserver": "3.7.1", "etcdcluster": "3.7.0", "storage": "3.7.0"}


def test_other_methods_name_the_way_in_cairn(etcd_cluster):
    with etcd.client(etcd_cluster.nodes[0], Grpc) as grpc, etcd.client(etcd_cluster.nodes[0]) as gateway:
        for method, path, hint in (("Cluster/MemberAdd", "cluster/member/add", "cairn members"),
                                   ("Maintenance/HashKV", "maintenance/hashkv", "cairn verify")):
            for error in (error_of(grpc.request, f"/etcdserverpb.{method}"), error_of(gateway.call, path)):
                assert error.code == etcd.UNIMPLEMENTED and hint in error.message, (method, error)
