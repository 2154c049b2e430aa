"""No token of one store can read, change, watch or detect anything in another, and no store disturbs the others."""
import contextlib
import json
import os

import cluster as harness
import etcd
import metrics
import stores
from audit_log import AuditLog
from etcd import error_of
from etcd_grpc import Grpc
from stores import Store, StoreClient, admin, create, eventually, expect, flooding, refusal_of, rest_of, restore
from transports import READERS, WRITERS, Caller

SECRET = "hush"  # in the name of the other store, and in all that it has
WRITE_ALL = {"access": "write", "prefix": ""}
ADMIN_TOKEN = {"name": "more", "grants": [{"access": "admin"}]}
PUBLIC_ROUTES = ("get /v1/issuers",
                 "get /livez", "get /readyz", "get /openapi.json", "get /", "get /dashboard/{file}", "get /cairn.js",
                 "post /v1/authenticate", "delete /v1/session")


def routes_of(node):
    """(method, target, body) for each operation of the API that needs a token."""
    for path, operations in node.client().request("GET", "/openapi.json").json["paths"].items():
        for method, operation in operations.items():
            if f"{method} {path}" in PUBLIC_ROUTES:
                continue
            query = "&".join(f"{each['name']}=1" for each in operation["parameters"]
                             if each.get("in") == "query" and each.get("required"))
            target = path.format(name="k", key="k", id="1" if "members" in path else "0123456789abcdef")
            yield method.upper(), f"{target}?{query}".rstrip("?"), {} if "requestBody" in operation else None


def tenants(cluster, name):
    """Two new stores for administrators of their own. The second one has secrets, and so has the default store."""
    if cluster.token is None:
        cluster.require_tokens()
        Store(cluster, "default").write(f"{SECRET}-default", SECRET)
    own, other = (create(cluster, store).with_token() for store in (name, f"{SECRET}-{name}"))
    other.write(SECRET, SECRET)
    return own, other


@harness.quick
def test_the_token_selects_the_store_on_every_transport(etcd_cluster):
    own, other = tenants(etcd_cluster, "transports")
    default = Store(etcd_cluster, "default")
    for number, transport in enumerate((*WRITERS, *READERS)):
        name, caller = f"t/{number}/k", Caller(etcd_cluster.nodes[number % 3], own.token, "127.0.0.1")
        index = own.write(name, "before")
        with contextlib.closing(transport(caller)) as connection:
            if transport in READERS:
                connection.follow(name, index)
            for store in (other, default):
                store.write(name, SECRET)
            before = own.client().get(name).body
            if transport in READERS:
                own.write(name, "after")
                assert connection.answer().result == "after", transport
            else:
                connection.send(name, "after")
                assert connection.answer().status == 200 and own.client().get(name).body != before, transport
        for store in (other, default):
            value = store.client().get(name).json
            assert value["value"] == SECRET and "expire" not in value, (transport, value)
    for kind in (etcd.Json, Grpc):
        with own.nodes[1].etcd_client(kind) as client:
            client.put("/etcd", "x")
            assert SECRET not in str(client.values("")) and other.nodes[1].etcd_client().get("/etcd") is None


def test_other_stores_look_the_same_whether_they_exist_or_not(etcd_cluster):
    own, other = tenants(etcd_cluster, "asking")
    writer = Store(etcd_cluster, "default").with_token(WRITE_ALL)
    for node, tenant, names in ((own.nodes[0], own, (other.name, "none", "default")),
                                (writer.nodes[1], writer, (other.name, "none"))):
        client = node.client()
        for method, path, body in routes_of(etcd_cluster.nodes[0]):
            texts = set()
            for name in names:
                for answer in (client.request(method, path, body, {"Cairn-Store": name}),
                               client.request(method, f"{path}{'&' if '?' in path else '?'}store={name}", body)):
                    detail = expect(answer, 403, "not_permitted").json["detail"]
                    texts.add((detail.replace(name, "NAME"), tuple(sorted(answer.headers))))
            assert len(texts) == 1, (path, texts)
        for name in names:
            assert refusal_of(node, f"/v1/stream?store={name}") == refusal_of(node, f"/v1/watch/k?store={name}") == 403
            tenant.headers = {"Cairn-Store": name}
            for kind in (etcd.Json, Grpc):
                with node.etcd_client(kind) as kube:
                    for method, request in (("Range", {"key": SECRET}), ("Status", {}), ("LeaseLeases", {})):
                        assert error_of(kube.call, method, **request).code == etcd.PERMISSION_DENIED, (name, method)
        tenant.headers = {"Cairn-Store": tenant.name}
        tenant.write("named", "its own store")


def test_nobody_detects_a_store_without_a_token(etcd_cluster):
    own, other = tenants(etcd_cluster, "probing")
    for token in (None, own.token):
        client = StoreClient(etcd_cluster.nodes[0], token)
        for path in ("/readyz", "/livez", "/v1/cluster", "/metrics", "/metrics/recent", "/openapi.json", "/v1/nothing"):
            there, missing = (client.request("GET", path, headers={"Cairn-Store": name}) for name in (other.name, "none"))
            assert (there.status, sorted(there.headers)) == (missing.status, sorted(missing.headers)), (path, there, missing)
    with etcd.client(etcd_cluster.nodes[0], token=None) as nobody:
        seen = set()
        for name in (other.name, "none"):
            nobody.headers["Cairn-Store"] = name
            seen.add((nobody.request("POST", "/v3/cluster/member/list", "{}")[0], nobody.request("GET", "/health")[0],
                      error_of(nobody.get, "k").args))
        assert len(seen) == 1, seen


def test_an_administrator_of_a_store_does_not_administer_the_cluster(etcd_cluster):
    own, other = tenants(etcd_cluster, "admin")
    client = own.client()
    for method, path, body in (
            ("GET", "/v1/stores", None), ("POST", "/v1/stores", {"name": "more"}), ("DELETE", "/v1/stores/none", None),
            ("POST", "/v1/stores", {"name": other.name}), ("PATCH", "/v1/stores/admin", {"max_bytes": None}),
            ("DELETE", f"/v1/stores/{other.name}?force=true", None), ("DELETE", "/v1/stores/admin", None),
            ("PUT", "/v1/uploads/0123456789abcdef?offset=0", b"x"), ("DELETE", "/v1/cluster/members/3", None),
            ("POST", "/v1/cluster/members", {"id": 9, "raft": f"127.0.0.1:{harness.free_port()}"}),
            ("GET", "/v1/certificates", None), ("PUT", "/v1/certificates/a", None), ("DELETE", "/v1/certificates/a", None),
            ("POST", "/v1/cluster/leader", {"id": 2}), ("POST", "/v1/tokens", {**ADMIN_TOKEN, "certificate": "kube"})):
        expect(client.request(method, path, body), 403, "not_permitted")
    for store in (other, Store(etcd_cluster, "default")):
        token_id = store.client().request("GET", "/v1/tokens").json["tokens"][0]["id"]
        expect(client.request("DELETE", f"/v1/tokens/{token_id}"), 404, "no_such_token")
    expect(own.with_token().client().get(SECRET), 404, "no_such_value")


def test_reports_show_only_the_own_store(etcd_cluster):
    own, other = tenants(etcd_cluster, "reports")
    own.write("mine", "x")
    assert other.contents() and own.contents()
    for node in own.nodes[:2]:
        for path in ("/v1/values?details=true", "/v1/changes", "/v1/usage", "/v1/cluster", "/v1/clients", "/v1/tokens",
                     "/metrics", "/v1/cluster/backup", "/readyz"):
            body = expect(node.client().request("GET", path), 200).body
            assert SECRET.encode() not in body and b'"tests"' not in body, (path, body)
        assert node.status()["usage"]["values"] == 1
        clients = node.client().request("GET", "/v1/clients").json
        assert {row["token"] for row in clients["clients"]} == {"of-reports"} and len(clients["tokens"]) == 1, clients
        families = metrics.of(node)
        assert all(name.startswith("cairn_store_") for name in families), list(families)
        assert {labels["store"] for family in families.values() for _, labels, _ in family.samples} == {"reports"}
    reader = Store(etcd_cluster, "default").with_token({"access": "read", "prefix": "none/"})
    for path in ("/metrics", "/v1/cluster"):
        body = expect(reader.client().request("GET", path), 200).body
        assert SECRET.encode() not in body and b"cairn_store_" not in body and b"cairn_stores" not in body, path
    assert metrics.of(etcd_cluster.nodes[0])["cairn_store_values"].value(store=other.name) == 1
    rows = admin(etcd_cluster).request("GET", "/v1/clients").json["clients"]
    assert other.name in [row.get("store") for row in rows], rows


def test_leases_history_and_idempotency_keys(etcd_cluster):
    own, other = tenants(etcd_cluster, "keys")
    for store in (other, own):
        answer = expect(store.client().put("once", store.name, headers={"Idempotency-Key": "same"}), 201)
        assert "Idempotency-Replayed" not in answer.headers
    for store in (other, own):  # with the same token, too
        chosen = Store(etcd_cluster, store.name).client()
        assert "Idempotency-Replayed" not in expect(chosen.put("twice", "x", headers={"Idempotency-Key": "k"}), 201).headers
    expect(own.client().put("tied", "x", lease=SECRET), 412, "no_such_lease")
    assert SECRET not in own.client().request("GET", "/v1/history/once").body.decode()
    with own.nodes[0].etcd_client() as mine, other.nodes[0].etcd_client() as theirs:
        lease = theirs.grant(600)
        theirs.put("/leased", SECRET, lease=lease)
        assert "leases" not in mine.call("LeaseLeases") and mine.call("LeaseTimeToLive", ID=lease, keys=True)["TTL"] == -1
        assert error_of(mine.call, "LeaseRevoke", ID=lease).code == error_of(mine.put, "a", "", lease=lease).code == \
            etcd.NOT_FOUND
        assert "TTL" not in mine.keep_alive(lease) and mine.grant(600, ID=lease) == lease
        mine.call("LeaseRevoke", ID=lease)
        revision = mine.revision()
        theirs.put("/more", "x")
        assert theirs.get("/leased") and mine.revision() == revision
    expect(own.client().request("POST", "/v1/cluster/forget", {"before": str(own.write("last", "x"))}), 200)
    assert SECRET in [change["name"] for change in other.client().request("GET", "/v1/changes").json["changes"]]


def test_one_connection_with_the_tokens_of_two_stores(etcd_cluster):
    """A proxy sends the requests of all its clients over the same connections."""
    own, other = tenants(etcd_cluster, "proxy")
    client = own.client()
    with own.nodes[1].etcd_client(Grpc) as channel:
        for store in (other, own, other, own):
            client.token, channel.metadata = store.token, [("token", store.token)]
            assert (client.get(SECRET).status == 200) == (channel.get(SECRET) is not None) == (store is other)
            assert channel.call("Authenticate", name="any", password=store.token)["token"] == store.token


def test_a_new_token_works_on_every_node_at_once_until_it_is_revoked(etcd_cluster):
    own, _ = tenants(etcd_cluster, "fresh")
    for number in range(9):
        store = own if number % 3 else create(etcd_cluster, f"fresh-{number}")
        token, token_id = store.create_token("write ", node=store.nodes[number % 3])
        holder = Store(etcd_cluster, store.name, token)
        if number % 2:
            holder.nodes[(number + 1) % 3].etcd_client().put("k", "x")
        else:
            expect(holder.nodes[(number + 1) % 3].client().put(str(number), "x"), 201)
    stream = holder.nodes[1].stream("/v1/watch/late")
    stream.next()
    expect(store.client().request("DELETE", f"/v1/tokens/{token_id}"), 200)
    store.write("late", "x")
    assert not [message for message in rest_of(stream) if "value" in message]
    for node in holder.nodes:
        expect(node.client().put("k", "x"), 401)


def sign_in(store, **headers):
    """Returns the response, and the headers with which a browser renews the session."""
    node = store.nodes[0]
    page = {"Origin": f"http://{node.host}:{node.http_port}"}
    answer = expect(node.client().request("POST", "/v1/session", headers={**page, **headers}), 201)
    return answer.json, {**page, "Cookie": answer.headers["Set-Cookie"].partition(";")[0]}


def test_sessions(etcd_cluster):
    own, other = tenants(etcd_cluster, "sessions")
    own.write("k", "own")
    first, cookie = sign_in(own)
    browser = StoreClient(etcd_cluster.nodes[0], None, cookie)
    renewed = expect(browser.request("POST", "/v1/session"), 201).json
    for session in (first, renewed):
        client = StoreClient(etcd_cluster.nodes[1], session["token"])
        assert session["store"] == "sessions" and client.get("k").json["value"] == "own"
        for name in (other.name, "default"):
            expect(client.get(SECRET, f"?store={name}"), 403)
        expect(client.request("GET", "/v1/stores"), 403)
    expect(browser.request("POST", f"/v1/session?store={other.name}"), 403)
    expect(browser.request("DELETE", "/v1/session"), 204)
    expect(client.get("k"), 401)

    session, _ = sign_in(Store(etcd_cluster, own.name))
    assert "store" not in session
    expect(StoreClient(etcd_cluster.nodes[1], session["token"]).get(SECRET, f"?store={other.name}"), 200)


def test_a_valid_token_on_a_node_that_missed_a_replacement(make_cluster):
    cluster = make_cluster().require_tokens()
    shop = create(cluster, "shop").with_token()
    shop.write("k", "x")
    shop.wait_caught_up()
    backup, late = shop.backup(), cluster.followers()[0]
    late.terminate()
    shop.write("k", "y")
    expect(restore(admin(cluster), "shop", backup, replace=True), 200)
    late.start()

    def read():
        answer = shop.on(late).client().get("k")
        assert answer.status in (200, 503, 504), answer
        return answer.status == 200

    for finish in [harness.in_background(lambda: eventually(read, "the token works")) for _ in range(30)]:
        finish()
    assert metrics.of(late)["cairn_http_wrong_tokens_total"].value() == 0


def test_tokens_of_restored_and_deleted_stores(etcd_cluster):
    own, other = tenants(etcd_cluster, "restored")
    client, backup = admin(etcd_cluster), other.backup()
    session = StoreClient(etcd_cluster.nodes[1], sign_in(own)[0]["token"])
    expect(restore(client, "copy", backup), 201)
    assert client.request("GET", "/v1/tokens?store=copy").json["tokens"] == []
    expect(other.client().get(SECRET, "?store=copy"), 403)
    for taken in (backup, Store(etcd_cluster, "default").backup()):
        expect(restore(client, "twin", taken, keep_tokens=True), 409)

    expect(restore(client, own.name, backup, replace=True), 200)
    own.write("after", "the replacement")
    assert own.contents() == {SECRET: SECRET, "after": "the replacement"} and other.contents() == {SECRET: SECRET}
    expect(session.get("after"), 401)

    stream = other.nodes[2].stream(f"/v1/watch/{SECRET}")
    other.delete()
    rest_of(stream)
    expect(other.nodes[2].client().get(SECRET), 401)
    expect(restore(client, "heir", backup, keep_tokens=True), 201)
    assert other.contents() == {SECRET: SECRET} and other.nodes[1].status()["store"] == "heir"


def test_certificates(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 2, ("a", "b"))
    for name in "ab":
        secure.add_tenant(name)
    node = secure.cluster.nodes[1]
    clients = {name: StoreClient(node, None, tls=secure.tls(name)) for name in "ab"}
    for name in "ab":
        with etcd.Json(node.etcd_port, tls=secure.tls(name)) as kube:
            assert kube.get("k") is None
            kube.put("k", name)
    for name, other in ("ab", "ba"):
        assert clients[name].get("k").json["value"] == name
        expect(clients[name].get("k", f"?store={other}"), 403, "not_permitted")
    twin = {"name": "twin", "certificate": "a", "grants": [WRITE_ALL]}
    for store in ("default", "a", "b"):
        expect(secure.admin(store, node).request("POST", "/v1/tokens", twin), 409, "certificate_in_use")

    expect(secure.admin(node=node).request("DELETE", "/v1/stores/a?force=true"), 200)
    expect(stores.add_store(secure.admin(), "a"), 201)
    expect(clients["a"].get("k"), 401)
    expect(secure.admin("b").request("POST", "/v1/tokens", twin), 201)
    assert expect(clients["a"].get("k"), 200).json["value"] == "b"


def test_logs_name_the_store(make_cluster, directory):
    path = os.path.join(directory, "access")
    cluster = make_cluster(1, ("--access-log", path, "--log-format", "json"), start=False)
    log = AuditLog(cluster.nodes[0])
    tenants(cluster.start(), "logs")[0].write("logged", "x")
    assert [line["store"] for line in log.lines('"logged"')] == ["logs"]
    assert ["store" in line for line in log.lines(f"{SECRET}-default")] == [False]
    with open(path, encoding="utf-8") as file:
        line = eventually(lambda: next((line for line in file if "/logged" in line), None), "the access log has the write")
    assert json.loads(line)["store"] == "logs"


def check_undisturbed(cluster, writes):
    quiet, noisy = tenants(cluster, f"quiet-{writes}")
    backup, written = noisy.backup(), []

    def go_on(more):
        goal = len(statuses) + more
        while len(statuses) < goal:
            answer = quiet.nodes[len(written) % 3].client().put("k", "x", headers={"Idempotency-Key": str(len(written))})
            if answer.status == 503 and answer.json["reason"] == "leader_changed":
                continue  # the leaders of new stores are still spreading
            assert answer.status in (200, 201), answer
            written.append(answer.json["index"])
            # Reading also answers pings. A node disconnects a WebSocket that is silent during a long flood.
            assert stream.next()["index"] == written[-1]

    with contextlib.closing(quiet.nodes[1].stream("/v1/events/k")) as stream:
        assert stream.next()["type"] == "subscribed"
        with flooding([node.client() for node in noisy.nodes * 2]) as statuses:
            go_on(writes)
            with noisy.nodes[0].etcd_client() as kube:
                kube.call("Compact", revision=kube.revision())
            expect(admin(cluster).request("PATCH", f"/v1/stores/{noisy.name}", {"max_bytes": 1000}), 200)
            expect(restore(admin(cluster), noisy.name, backup, replace=True), 200)
            go_on(50)
            assert 507 in statuses
            noisy.delete()
            go_on(20)
    assert quiet.nodes[2].etcd_client().get("k", revision=written[0])


def test_a_store_that_is_flooded_compacted_full_restored_and_deleted_disturbs_no_other(etcd_cluster):
    check_undisturbed(etcd_cluster, 50)


@harness.long
def test_a_long_flood_disturbs_no_other_store(etcd_cluster):
    check_undisturbed(etcd_cluster, 5000)


test_a_long_flood_disturbs_no_other_store.deadline_seconds = 240


def test_a_store_of_an_open_cluster_gets_no_token(make_cluster):
    client = create(make_cluster(1), "open").client()
    assert "This cluster has no tokens" in expect(client.request("POST", "/v1/tokens", ADMIN_TOKEN), 409).json["detail"]
    assert client.request("GET", "/v1/tokens").json["tokens"] == []
