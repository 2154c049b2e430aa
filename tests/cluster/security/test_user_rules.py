"""Rules that follow from etcd's bugs with authentication. Each test names those of its rule."""
import base64
import contextlib
import functools
import glob
import json
import os
import pathlib
import re

import cluster as harness
import etcd
import etcd_grpc
import etcd_locks
import stores
import users
from audit_log import AuditLog
from etcd_grpc import Grpc, grpc
from users import DENIED, READ, READWRITE, WRITE, on_key, on_prefix, outcome

KINDS = (etcd.Json, Grpc)
PUBLIC = ("Authenticate", "AuthStatus", "MemberList", "Alarm")
# The rest of etcd 3.7's API, like etcd.METHODS.
UNIMPLEMENTED = {
    "MemberAdd": ("Cluster", "cluster/member/add"), "MemberRemove": ("Cluster", "cluster/member/remove"),
    "MemberUpdate": ("Cluster", "cluster/member/update"), "MemberPromote": ("Cluster", "cluster/member/promote"),
    "Hash": ("Maintenance", "maintenance/hash"), "HashKV": ("Maintenance", "maintenance/hashkv"),
    "MoveLeader": ("Maintenance", "maintenance/transfer-leadership"), "Downgrade": ("Maintenance", "maintenance/downgrade")}
OTHER_METHODS = {"RangeStream": ("KV", None), "Defragment": ("Maintenance", "maintenance/defragment"),
                 "Snapshot": ("Maintenance", "maintenance/snapshot")}
LEADER = {"leader": {"name": "a", "key": "a/1", "rev": 1, "lease": 1}}
LOCK_REQUESTS = {"Lock": {"name": "a"}, "Unlock": {"key": "a/1"}, "Campaign": {"name": "a"}, "Proclaim": LEADER,
                 "Leader": {"name": "a"}, "Observe": {"name": "a"}, "Resign": LEADER}
# Valid requests, so that only the missing credentials can be the reason for an error.
REQUESTS = {
    **dict.fromkeys(("Range", "RangeStream", "Put", "DeleteRange"), {"key": "a"}), "Compact": {"revision": 1},
    "Watch": {"create_request": {"key": "a"}}, "LeaseGrant": {"TTL": 60},
    **dict.fromkeys(("LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive"), {"ID": 1}),
    **dict.fromkeys(("UserGet", "UserDelete", "RoleAdd"), {"name": "root"}),
    **dict.fromkeys(("RoleGet", "RoleDelete"), {"role": "root"}),
    **dict.fromkeys(("UserAdd", "UserChangePassword"), {"name": "a", "password": "b"}),
    "UserGrantRole": {"user": "a", "role": "root"}, "UserRevokeRole": {"name": "a", "role": "root"},
    "RoleGrantPermission": {"name": "a", "perm": {"key": "a"}}, "RoleRevokePermission": {"role": "a", "key": "a"},
    "Authenticate": {"name": "root", "password": users.password_of("root")}}


def clients_of(cluster, name, *permissions):
    """Adds a user, and returns its clients for JSON and gRPC."""
    users.add_user(users.root_of(cluster), name, *permissions)
    return [users.signed_in(node, name, kind) for node, kind in zip(cluster.nodes[1:], KINDS)]


def first_responses(node, token, method, service, path):
    """Yields the text of the error or of the watch's cancellation, or None, for gRPC and each JSON path."""
    request = REQUESTS.get(method, {})
    with etcd.client(node, Grpc, token=token) as client:
        call = client.channel.stream_stream(f"/etcdserverpb.{service}/{method}")(
            iter([etcd_grpc.encode(method, request) if request else b""]), metadata=client.metadata,
            timeout=20 * harness.slowness)
        try:
            response = next(call)
            yield etcd_grpc.decode(method, response).get("cancel_reason") if method == "Watch" else None
        except grpc.RpcError as error:
            yield "unimplemented" if error.code() == grpc.StatusCode.UNIMPLEMENTED else error.details()
    paths = [path, f"kv/{path}"] if method in ("LeaseRevoke", "LeaseTimeToLive", "LeaseLeases") else [path] if path else []
    for each in paths:
        with etcd.client(node, token=token) as client:
            client.connection.request("POST", f"/v3/{each}", json.dumps(etcd.to_json(request)), client.headers)
            message = json.loads(client.connection.getresponse().readline())
        error = message["error"] if isinstance(message.get("error"), dict) else message
        yield ("unimplemented" if error.get("code") == etcd.UNIMPLEMENTED
               else error.get("message") or message.get("result", {}).get("cancel_reason"))


def test_rule_1_every_method_requires_credentials_unless_it_is_listed(etcd_cluster):
    """CVE-2026-33413."""
    node, methods = etcd_cluster.nodes[1], {**etcd.METHODS, **OTHER_METHODS, **UNIMPLEMENTED}
    sources = "".join(pathlib.Path(path).read_text() for path in glob.glob(f"{harness.ROOT}/server/etcd/methods/*.cc"))
    served = set(re.findall(r'"/(?:etcdserverpb|v3lockpb|v3electionpb)\.\w+/(\w+)"', sources))
    assert served == {*methods, *LOCK_REQUESTS} - set(UNIMPLEMENTED), "add new methods to this test"
    admin = users.root_of(etcd_cluster)
    before = admin.call("AuthStatus")["authRevision"], admin.values(""), admin.call("LeaseLeases").get("leases")
    for token, (_, refusal) in ((None, users.NO_CREDENTIALS), ("abcdefghijklmnop.12", users.INVALID_TOKEN)):
        for method, where in methods.items():
            for text in first_responses(node, token, method, *where):
                if method in PUBLIC:
                    assert text is None or (token and method != "Authenticate" and text == refusal), (method, token, text)
                else:
                    assert refusal in (text or "") or (method in UNIMPLEMENTED and text == "unimplemented"), (method, text)
        for kind in KINDS:
            with etcd.client(node, kind, token=token) as client:
                for method, request in LOCK_REQUESTS.items():
                    assert etcd.error_of(etcd_locks.call, client, method, **request).message == refusal, method
    with etcd.client(node, Grpc, token=None) as over_grpc, etcd.client(node, token=None) as over_json:
        assert over_grpc.request("/grpc.health.v1.Health/Check") == b"\x08\x01"
        assert [over_json.request("GET", path)[0] for path in ("/health", "/livez", "/readyz", "/version")] == [200] * 4
        assert over_json.request("GET", "/metrics")[0] in (401, 404)
    assert before == (admin.call("AuthStatus")["authRevision"], admin.values(""), admin.call("LeaseLeases").get("leases"))


def placements(operation):
    """Transactions that have the operation in each branch, at each depth."""
    requests = [{branch: [operation]} for branch in ("success", "failure")]
    for _ in range(2):
        yield from requests
        requests = [{branch: [{"request_txn": inner}]} for branch in ("success", "failure") for inner in requests]
    yield from requests


@harness.regular_store_variant
def test_rule_2_nested_transactions_and_both_branches_are_checked(etcd_cluster):
    """CVE-2026-33343."""
    admin = users.root_of(etcd_cluster)
    admin.put("2/other", "secret")
    for client in clients_of(etcd_cluster, "second", on_prefix(READWRITE, "2/own")):
        for key, expected in (("2/own", None), ("2/other", DENIED)):
            compare = {"compare": [{"key": key, "target": "VALUE", "result": "EQUAL", "value": "secret"}]}
            for operation in ({"request_range": {"key": key}}, {"request_put": {"key": key}},
                              {"request_delete_range": {"key": key}}, {"request_txn": compare}):
                for request in placements(operation):
                    assert outcome(client.call, "Txn", **request) == expected, request
    assert admin.get("2/other")["value"] == b"secret"


@harness.regular_store_variant
def test_rule_3_prev_kv_and_leases_are_checked_inside_transactions(etcd_cluster):
    """etcd's issue 21681."""
    admin = users.root_of(etcd_cluster)
    foreign = admin.grant(600)
    admin.put("3/other", "secret", lease=foreign)
    for client in clients_of(etcd_cluster, "third", on_prefix(WRITE, "3/own")):
        for method, field, more, expected in (
                ("Put", "request_put", {}, None), ("DeleteRange", "request_delete_range", {}, None),
                ("Put", "request_put", {"lease": client.grant(600)}, None),
                ("Put", "request_put", {"prev_kv": True}, DENIED),
                ("DeleteRange", "request_delete_range", {"prev_kv": True}, DENIED),
                ("Put", "request_put", {"lease": foreign}, DENIED)):
            assert outcome(client.call, method, key="3/own", **more) == expected, (method, more)
            operation = {field: {"key": "3/own", **more}}
            running = [{"success": [operation]}, {"success": [{"request_txn": {"success": [operation]}}]}]
            for request in running if "lease" in more else placements(operation):
                assert outcome(client.call, "Txn", **request) == expected, request
    assert admin.call("LeaseTimeToLive", ID=foreign, keys=True)["keys"] == [b"3/other"]


@harness.regular_store_variant
def test_rule_4_a_watch_with_an_open_end_is_no_single_key(etcd_cluster):
    """GHSA-xg4h-6gfc-h4m8."""
    for client in clients_of(etcd_cluster, "fourth", on_key(READ, "4/a"), on_key(READ, "\0"), (READ, b"z", b"\0")):
        for key, end, is_allowed in (("4/a", "", True), ("4/a", "4/a\0", True), ("4/a", "\0", False),
                                     ("4/a", "4/a\0\0", False),
                                     ("\0", "", True), ("\0", "\0", False), ("", "\0", False), ("z", "\0", True)):
            refusal = users.watch_refusal(client, key=key, range_end=end)
            assert refusal is None if is_allowed else DENIED[1] in (refusal or ""), (key, end, refusal)


@harness.regular_store_variant
def test_rule_5_leases_reveal_no_unreadable_keys(etcd_cluster):
    """etcd's issue 15815."""
    admin, node = users.root_of(etcd_cluster), etcd_cluster.nodes[0]
    for client in clients_of(etcd_cluster, "fifth", on_prefix(READWRITE, "5/own"), on_prefix(WRITE, "5/blind")):
        for hidden in ("5/blind-hidden", "5/other-hidden"):
            lease = client.grant(600)
            client.put("5/own", "", lease=lease)
            assert client.call("LeaseTimeToLive", ID=lease, keys=True)["keys"] == [b"5/own"]
            admin.put(hidden, "", lease=lease)
            try:
                shown = client.call("LeaseTimeToLive", ID=lease, keys=True)
            except etcd.Error as error:
                shown = error.args
                assert shown == DENIED
            assert "hidden" not in repr(shown)
            with contextlib.closing(users.http_client(node, users.sign_in(node, "fifth"))) as http:
                for target in ("values?lease=%s", "values?prefix=5/own&lease=%s", "values/%s?details=true"):
                    assert b"hidden" not in http.request("GET", "/v1/" + target % f".etcd-leases/{lease:016x}").body


def use_secrets(cluster):
    """Sends passwords and tokens in right and wrong ways. Returns them all."""
    admin, node = users.protect(cluster), cluster.nodes[0]
    secrets = ["first-password", "second-password", "wrong-password", "password-as-name", "refused-password", cluster.token]
    admin.call("UserAdd", name="alice", password="first-password")
    for password in secrets[:2]:
        admin.call("UserChangePassword", name="alice", password=password)
        secrets.append(users.sign_in(node, "alice", password))
    for kind in KINDS:
        with etcd.client(node, kind) as root, etcd.client(node, kind, token=secrets[-1]) as alice:
            assert outcome(root.call, "UserAdd", name="alice", password="refused-password")
            assert outcome(root.call, "UserAdd", name="bob", hashedPassword="refused-password")
            assert outcome(alice.call, "UserChangePassword", name="root", password="refused-password") == DENIED
            assert outcome(root.call, "Authenticate", name="alice", password="wrong-password") == users.WRONG_PASSWORD
            assert outcome(root.call, "Authenticate", name="password-as-name", password="alice") == users.WRONG_PASSWORD
            assert root.call("Authenticate", name="x", password=secrets[-1])["token"] == secrets[-1]
        with etcd.client(node, kind, token=secrets[-2]) as stale:
            assert outcome(stale.put, "a", "") == users.INVALID_TOKEN
    http = users.http_client(node, None)
    for body in ('{"name":"alice","password":"wrong-password"}', '{"name":"alice","password":"wrong-password',
                 '{"name":"alice","wrong-password":""}', '{"name":"password-as-name","password":"x"}'):
        answer = http.request("POST", "/v1/authenticate", body, {"Content-Type": "application/json"})
        assert answer.status in (400, 401) and b"wrong-password" not in answer.body, answer
        assert admin.request("POST", "/v3/auth/authenticate", body)[0] == 400
    session = stores.expect(http.request("POST", "/v1/session", headers={"Authorization": f"Bearer {secrets[-1]}"}), 201)
    return [*secrets, users.password_of("root"), session.json["token"],
            re.search("=([^;]+)", session.headers["Set-Cookie"])[1]]


def test_rule_6_no_password_or_token_reaches_any_log(make_cluster):
    """CVE-2021-28235, and etcd's issues 11943 and 20941."""
    cluster = make_cluster(2, options=("--log-level", "debug"), start=False, etcd=True)
    audits = [AuditLog(node) for node in cluster.nodes]
    for node in cluster.nodes:
        node.environment["CAIRN_ACCESS_LOG"] = os.path.join(cluster.directory, f"access-{node.id}")
    secrets = use_secrets(cluster.start())
    cluster.wait_caught_up()
    cluster.nodes[0].take_snapshot()
    backup = stores.expect(cluster.nodes[0].client().request("GET", "/v1/cluster/backup"), 200)
    for node in cluster.nodes:
        node.terminate()
    os.remove(cluster.token_path)
    files = {str(path): path.read_bytes().rstrip(b"\0")
             for path in pathlib.Path(cluster.directory).rglob("*") if path.is_file()}
    assert audits[0].lines("Authenticate") and b"Authenticate" in files[cluster.nodes[0].environment["CAIRN_ACCESS_LOG"]]
    assert any("/wal/" in path and b"alice" in content for path, content in files.items())
    forms = [form for secret in secrets for form in (secret.encode()[-24:], base64.b64encode(secret.encode())[:16])]
    forms += [bytes.fromhex(secret[-32:]) for secret in secrets if re.fullmatch("[0-9a-f]{32}", secret[-32:])]
    assert not [(path, form) for path, content in {**files, "backup": backup.body}.items()
                for form in forms if form in content]


def check_rights(node, tokens):
    with etcd.client(node, token=tokens["alice"]) as alice, etcd.client(node, token=tokens["gone"]) as gone:
        assert [outcome(alice.call, "Range", key=key, range_end=end, serializable=True)
                for key, end in (("a", "c"), ("a", "d"), ("revoked", ""))] == [None, DENIED, DENIED]
        assert [outcome(alice.put, key, "") for key in ("a", "b", "w")] == [DENIED, None, None]
        assert outcome(gone.get, "a") == users.INVALID_TOKEN
    with etcd.client(node, token=None) as anyone:
        assert outcome(anyone.get, "a", serializable=True) == users.NO_CREDENTIALS
    assert users.sign_in(node, "alice") == tokens["alice"] and node.client().request("GET", "/v1/stores").status == 200


def test_rule_7_rights_are_rebuilt_after_restarts_and_snapshots(make_cluster):
    """etcd's issues 14409 and 14648."""
    cluster = make_cluster(options=("--snapshot-entries", "100"), etcd=True)
    node, absent = cluster.nodes[0], cluster.nodes[2]
    absent.terminate()
    cluster.leader()
    admin = users.protect(cluster)
    users.add_role(admin, "shared", on_prefix(READWRITE, "b"), on_key(READ, "revoked"))
    users.add_user(admin, "alice", on_prefix(READ, "a"), on_key(WRITE, "w"), roles=["shared"])
    users.add_user(admin, "gone", roles=["shared"])
    tokens = {name: users.sign_in(node, name) for name in ("alice", "gone")}
    users.revoke(admin, "shared", on_key(READ, "revoked"))
    admin.call("UserDelete", name="gone")

    def restart(nodes):
        for each in nodes:
            each.kill()
        for each in nodes:
            each.start()
        cluster.wait_ready(nodes)
        for each in nodes:
            check_rights(each, tokens)

    restart(cluster.nodes[:2])  # from the log
    with etcd.client(node) as admin:
        for _ in range(2):
            for _ in range(250):
                admin.put("filler", "")
            for each in cluster.nodes[:2]:
                each.take_snapshot()
    absent.start()
    cluster.wait_ready()
    absent.wait_for_log("installed")
    check_rights(absent, tokens)
    restart(cluster.nodes)  # from snapshots


@harness.regular_store_variant
def test_rule_8_missing_permissions_and_empty_ranges_are_refused(etcd_cluster):
    """etcd's issues 13086 and 15619."""
    users.add_role(users.root_of(etcd_cluster), "eighth")
    for kind in KINDS:
        with etcd.client(etcd_cluster.nodes[1], kind) as admin:
            grant = functools.partial(outcome, admin.call, "RoleGrantPermission", name="eighth")
            assert grant() == (etcd.INVALID_ARGUMENT, "etcdserver: permission not given")
            for key, end in (("", ""), ("", "\0"), ("", "a"), ("a", "a"), ("b", "a"), ("a\0", "a"), ("a" * 5000, "")):
                assert grant(perm={"key": key, "range_end": end}) == (
                    etcd.INVALID_ARGUMENT, "etcdserver: invalid auth management"), (key, end)
            assert grant(perm={"key": "a", "permType": 3})[0] == etcd.INVALID_ARGUMENT
            assert "perm" not in admin.call("RoleGet", role="eighth")


def test_rule_9_the_certificate_of_a_proxy_identifies_none_of_its_clients(make_cluster, directory):
    """etcd's issue 10366."""
    secure = stores.Certified(make_cluster, directory, 1, ["root"])
    node = secure.cluster.nodes[0]
    admin = etcd.client(node, token=secure.token, tls=secure.tls())
    stores.eventually(lambda: outcome(admin.call, "RoleAdd", name="root") is None, "the cluster supports users")
    users.enable(admin)
    users.add_user(admin, "alice", on_key(READ, "own"))
    token = admin.call("Authenticate", name="alice", password=users.password_of("alice"))["token"]
    pems = [pathlib.Path(path).read_bytes() for path in (secure.ca, *reversed(secure.files("root")))]
    http = stores.StoreClient(node, None, tls=secure.tls("root"))
    with etcd.client(node, tls=secure.tls("root")) as over_json, etcd.client(node, Grpc, tls=pems) as over_grpc:
        for header in ("forwarded", "x-forwarded-for", "via", "x-real-ip", "grpcgateway-accept"):
            for sent, is_root in (({}, True), ({header: "x"}, False),
                                  ({header: "x", "authorization": f"Bearer {token}"}, False)):
                over_json.headers, over_grpc.metadata = sent, list(sent.items())
                for client in (over_json, over_grpc):
                    assert (outcome(client.get, "other") is None) == is_root, (sent, client)
                    assert (outcome(client.get, "own") is None) == (is_root or "authorization" in sent), (sent, client)
                expected = (404,) if is_root else (403,) if "authorization" in sent else (401, 429)
                assert http.get("other", headers=sent).status in expected, sent


def test_rule_10_absent_options_mean_that_a_password_is_required(etcd_cluster):
    """etcd's issue 11418."""
    users.root_of(etcd_cluster)
    node = etcd_cluster.nodes[0]
    for number, kind in enumerate(KINDS):
        with etcd.client(node, kind) as admin:
            name = f"tenth-{number}"
            for options in ({}, {"options": {}}):
                assert outcome(admin.call, "UserAdd", name=name, **options)[0] == etcd.INVALID_ARGUMENT
            admin.call("UserAdd", name=name, hashedPassword=users.hashed("right"))
            assert [outcome(users.sign_in, node, name, each) for each in ("", "wrong", "right")] == [
                users.WRONG_PASSWORD, users.WRONG_PASSWORD, None]
            admin.call("UserAdd", name=f"{name}-without", password="ignored", options={"no_password": True})
            admin.call("UserChangePassword", name=f"{name}-without", hashedPassword=users.hashed("ignored"))
            assert all(outcome(users.sign_in, node, f"{name}-without", each) for each in ("", "ignored"))
