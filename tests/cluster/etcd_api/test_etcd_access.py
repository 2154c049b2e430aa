"""Tokens, quotas and the audit log apply to the etcd API."""
import etcd
from audit_log import AuditLog
from etcd import error_of, prefix
from etcd_grpc import Grpc
from etcd_setup import DENIED, create_token, lease_name, puts, secure_node
from quotas import wait_for_limit
from raw_grpc import RawGrpc, framed

INVALID = (etcd.UNAUTHENTICATED, "etcdserver: invalid auth token")
FULL = (etcd.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")


def test_a_token_is_the_password(make_cluster):
    node = secure_node(make_cluster)
    token = node.cluster.token
    for kind in (etcd.Json, Grpc):
        with etcd.client(node, kind, token=None) as nobody, etcd.client(node, kind, token="x" * 40) as stranger:
            assert nobody.call("Authenticate", name="anybody", password=token)["token"] == token
            assert error_of(nobody.call, "Authenticate", name="tests", password="x" * 40).args == \
                (etcd.INVALID_ARGUMENT, "etcdserver: authentication failed, invalid user ID or password")
            for method, request in (("Range", {"key": "a"}), ("Put", {"key": "a"}), ("Txn", {}), ("LeaseGrant", {"TTL": 9}),
                                    ("LeaseLeases", {}), ("Compact", {"revision": 1}), ("Status", {})):
                assert error_of(nobody.call, method, **request).args == \
                    (etcd.INVALID_ARGUMENT, "etcdserver: user name is empty"), method
                assert error_of(stranger.call, method, **request).args == INVALID, method
            assert nobody.call("MemberList")["members"] and node.serves_etcd()


def test_a_large_request_needs_a_token_even_on_a_public_stream(make_cluster):
    with RawGrpc(secure_node(make_cluster)) as nobody:
        small, large = (nobody.calls[nobody.begin("/grpc.health.v1.Health/Watch", framed("HealthCheck", service=service))]
                        for service in ("", "x" * 5000))
        nobody.wait(lambda: small.data and large.is_over)
        assert small.messages("HealthCheck") == [{"status": "SERVING"}]
        assert large.status == (etcd.INVALID_ARGUMENT, "etcdserver: user name is empty")


def test_rights_for_keys_and_ranges(make_cluster):
    node = secure_node(make_cluster)
    token = create_token(node, "app", ("write", "/own/"), ("read", "/shared/"))
    with etcd.client(node) as admin, etcd.client(node, Grpc, token=token) as client:
        admin.call("Txn", success=puts(["/shared/a", "/secret", "/own0"], value="x"))
        revision = client.put("/own/a", "x")
        for allowed in (prefix("/own/"), prefix("/shared/"), {"key": "/shared/a", "range_end": "/shared0"},
                        {"key": "/own/a", "range_end": "/own/b"}):
            assert client.call("Range", **allowed)["count"] == 1
            client.watch(**allowed).close()
        for denied in ({"key": "/secret"}, prefix("/own"), prefix(""), {"key": "/own/", "range_end": "\0"},
                       {"key": "/own/", "range_end": "/own0\0"}, {"key": "/own/", "range_end": "/shared0"}):
            read = {"request_range": denied}
            for method, request in (("Range", denied), ("DeleteRange", denied), ("Txn", {"compare": [denied]}),
                                    ("Txn", {"failure": [read]}),
                                    ("Txn", {"success": [{"request_txn": {"success": [read]}}]})):
                assert error_of(client.call, method, **request).args == DENIED, (method, request)
            with client.stream("Watch", {"create_request": denied}) as stream:
                refused = stream.receive()
                assert refused["canceled"] and "permission denied" in refused["cancel_reason"], refused
        for method, request in (("Put", {"key": "/shared/a"}), ("DeleteRange", prefix("/shared/")),
                                ("Txn", {"success": puts(["/own/b"]), "failure": puts(["/shared/b"])}),
                                ("Compact", {"revision": revision})):
            assert error_of(client.call, method, **request).args == DENIED, (method, request)
        assert admin.revision() == revision
    with etcd.client(node, token=create_token(node, "kube", ("write", ""))) as client:
        client.call("Compact", revision=revision)


def test_rights_for_leases(make_cluster):
    node = secure_node(make_cluster)
    owner, successor, other, reader, keeper = (etcd.client(node, token=create_token(node, name, grant)) for name, grant in (
        ("app", ("write", "/a/")), ("app", ("write", "/a/")), ("other", ("write", "/a/")), ("reader", ("read", "/a/")),
        ("keeper", ("write", ".etcd-leases/"))))
    assert error_of(reader.grant, 600).args == DENIED
    lease = owner.grant(600)
    successor.put("/a/1", "x", lease=lease)
    assert error_of(other.put, "/a/2", "x", lease=lease).args == DENIED
    assert error_of(other.keep_alive, lease).args == DENIED
    for method in ("LeaseRevoke", "LeaseTimeToLive"):
        assert error_of(other.call, method, ID=lease).args == DENIED, method
    assert "leases" not in other.call("LeaseLeases")
    for client in (owner, successor, keeper):
        assert client.keep_alive(lease)["TTL"] == 600 and client.call("LeaseLeases")["leases"] == [{"ID": lease}]
    assert successor.call("LeaseTimeToLive", ID=lease, keys=True)["keys"] == [b"/a/1"]
    assert error_of(other.call, "LeaseTimeToLive", ID=lease, keys=True).args == DENIED, "a renewal keeps the owner"
    owner.call("LeaseRevoke", ID=lease)
    assert reader.get("/a/1") is None and node.client().get(lease_name(lease)).status == 404


def test_revoking_a_token_ends_its_streams(make_cluster):
    cluster = make_cluster(1, etcd=True).require_tokens()
    (node,), (token, token_id) = cluster.nodes, cluster.create_token("write /a/")
    with etcd.client(node, Grpc, token=token) as client, etcd.client(node, token=token) as gateway:
        renewals = client.stream("LeaseKeepAlive", {"ID": client.grant(600)})
        assert renewals.receive()["TTL"] == 600
        streams = [renewals, client.watch(key="/a/1"), gateway.watch(key="/a/1")]
        assert node.client().request("DELETE", f"/v1/tokens/{token_id}").status in (200, 204)
        with etcd.client(node) as admin:
            admin.put("/a/1", "after the revocation")
        for stream in streams:
            assert error_of(stream.receive).args == INVALID
            stream.close()
        assert error_of(client.get, "/a/1").args == INVALID


def test_quotas(make_cluster):
    cluster = make_cluster(1, ["--max-data-bytes", "20000"], etcd=True).require_tokens()
    wait_for_limit(cluster, 20_000)
    (node,) = cluster.nodes
    token = create_token(node, "app", {"access": "write", "prefix": "/a/", "max_bytes": 5000})
    with etcd.client(node, Grpc, token=token) as limited, etcd.client(node) as admin:
        for client, key, size in ((limited, "/a/", 3000), (admin, "/b/", 10_000)):
            client.put(f"{key}1", bytes(size))
            assert error_of(client.put, f"{key}2", bytes(size)).args == FULL
            both = puts([f"{key}small"]) + puts([f"{key}2"], value=bytes(size))
            assert error_of(client.call, "Txn", success=both).args == FULL
            client.call("Txn", success=[*both, {"request_delete_range": {"key": f"{key}1"}}])
            assert len(client.values(key)) == 2


def test_audit_log(make_cluster):
    cluster = make_cluster(1, start=False, etcd=True)
    (node,) = cluster.nodes
    log = AuditLog(node)
    cluster.start().require_tokens()
    token = create_token(node, "app", ("write", "/a/"))
    for kind, key in ((Grpc, "/a/grpc"), (etcd.Json, "/a/json")):
        with etcd.client(node, kind, token=token) as client:
            before = len(log.lines())
            revision = client.put(key, "a secret")
            client.get(key)
            error_of(client.get, "/b")
            deleted = client.call("Txn", success=[{"request_delete_range": {"key": key}}])["header"]["revision"]
            lease = client.grant(600)
            client.call("LeaseRevoke", ID=lease)
            lines = log.lines()[before:]
            assert [(line["token_name"], line["name"], line["status"]) for line in lines] == \
                [("app", key, 200), ("app", "/b", 403), ("app", key, 200)] + [("app", lease_name(lease), 200)] * 2, lines
            assert (lines[0]["index"], lines[2]["index"]) == (revision, deleted), lines
            assert "put" in lines[0]["route"].lower(), lines
    with etcd.client(node, Grpc, token=token) as client, log.failing():
        assert error_of(client.put, "/a/unlogged", "").code == etcd.UNAVAILABLE
        assert client.get("/a/unlogged") is None
    assert not log.lines("a secret") and not log.lines(token)
