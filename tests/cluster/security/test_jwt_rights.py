"""What an outside identity may do, and how the cluster tells identities apart."""
import time

import cluster as harness
import etcd
import stores
from audit_log import AuditLog
from client import Client, bearer, parse_time
from etcd_grpc import Grpc
from identities import (MakeCluster, Site, author, check_ends, create, grants, holder, revoke, rights, start_trusting,
                        tokens, trusting, update, wait_for_keys, whoami)
from issuers import StandInIssuer, write_issuers
from plans import carry_out, send
from stores import eventually, expect
from stream_socket import Socket
from waiters import Queue, Waiter


@harness.quick
def test_a_jwt_works_on_every_api_without_a_log_entry(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 3) as site:
        claims = {"repository_id": "456", "ref": "refs/heads/main"}
        token = site.bind(claims, "write app/")
        listed = tokens(site.admin)[token["id"]]
        assert "token" not in token and (listed["issuer"], listed["claims"]) == ("ci", claims), (token, listed)
        site.cluster.wait_caught_up()
        for node in site.cluster.nodes:
            client = holder(node, site.issuer.sign(claims))
            assert author(client, "app/http") == "ci:job"
            expect(client.put("other", ""), 403)
            socket = Socket(node, header=bearer(site.issuer.sign(claims)))
            assert "error" not in socket.ask(id=1, txn={"operations": [{"put": {"name": "app/socket", "value": ""}}]})
            assert socket.ask(id=2, txn={"operations": [{"put": {"name": "other", "value": ""}}]})["error"]["status"] == 403
            socket.close()
            with Grpc(node.etcd_port, token=site.issuer.sign(claims)) as grpc:
                grpc.put("app/grpc", "x")
                assert etcd.error_of(grpc.put, "other", "x").code == etcd.PERMISSION_DENIED
            with Grpc(node.etcd_port) as grpc:
                grpc.metadata += [("authorization", f"Bearer {site.issuer.sign(claims)}")]
                grpc.put("app/bearer", "x")
        changes = site.admin.request("GET", "/v1/changes").json["changes"]
        assert [change["by"] for change in changes] == ["ci:job"] * 12, changes
        leader = site.cluster.leader()
        before = leader.status()["last_index"]
        for number in range(30):
            expect(site.job(sub=f"reader {number}", **claims).get("app/http"), 200)
        assert leader.status()["last_index"] - before <= 3  # an idle leader also appends its time


def test_which_claims_match(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as other:
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings(), other=other.settings()), issuer)
        both = site.bind({"repository_id": "456", "ref": "main"}, "write app/")
        group = site.bind({"groups": "ops"}, "read ops/")
        nested = site.bind({"/kubernetes.io/a~1b": "shop"}, "read shop/")
        email = site.bind({"email": "ana@example.com"}, "read ana/")
        for claims, token in (({"repository_id": "456", "ref": "main"}, both), ({"groups": "ops"}, group),
                              ({"groups": ["dev", "ops"]}, group), ({"kubernetes.io": {"a/b": "shop"}}, nested),
                              ({"email": "ana@example.com", "email_verified": True}, email)):
            assert whoami(site.job(**claims))["token"]["matches"] == [token["id"]], claims
        for claims in ({}, {"repository_id": "456"}, {"repository_id": "4567", "ref": "main"}, {"groups": "OPS"},
                       {"groups": "dev,ops"}, {"groups": {"ops": "ops"}}, {"/kubernetes.io/a~1b": "shop"},
                       {"kubernetes.io": {"a": {"b": "shop"}}}, {"email": "ana@example.com"},
                       {"email": "ana@example.com", "email_verified": False}):
            response = site.job(**claims).get("app/a")
            assert response.status == 401 and "claim" in response.json["detail"], (claims, response)
        expect(holder(site.node, other.sign({"groups": "ops"})).get("ops/a"), 401, "invalid_token")
        expires = int(time.time()) + 300
        identity = whoami(site.job(groups=["ops"], repository_id="456", ref="main", exp=expires))["token"]
        assert (identity["name"], identity["issuer"], rights(identity)) == ("ci:job", "ci", ["read ops/", "write app/"])
        assert set(identity["matches"]) == {both["id"], group["id"]} and abs(parse_time(identity["expire"]) - expires) < 2


def test_invalid_bindings(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        valid = {"name": "a", "issuer": "ci", "claims": {"a": "b"}, "grants": grants("read ")}
        for change in ({"issuer": None}, {"issuer": "unknown"}, {"issuer": ""}, {"claims": None}, {"claims": {}},
                       {"claims": {"a": None}}, {"claims": {"a": ["b"]}}, {"claims": {"": "b"}}, {"claims": "a=b"},
                       {"claims": {str(number): "b" for number in range(9)}}, {"certificate": "a"}, {"name": "ci:job"},
                       {"name": "ci:job", "issuer": None, "claims": None}):
            body = {key: value for key, value in {**valid, **change}.items() if value is not None}
            assert site.admin.request("POST", "/v1/tokens", body).status == 400, change
        with etcd.client(site.node) as client:
            assert etcd.error_of(client.call, "UserAdd", name="ci:job", password="a password").code == etcd.INVALID_ARGUMENT
        (own,) = tokens(site.admin).values()
        numeric = site.bind({"id": 456}, "read ")
        assert tokens(site.admin)[numeric["id"]]["claims"] == {"id": "456"}
        site.bind({"sub": "job"}, "admin")
        expect(site.job().request("DELETE", f"/v1/tokens/{own['id']}"), 409)
        expect(update(site.job(), own, "read a"), 409)


def test_the_author_and_the_audit_log_name_the_identity(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as named:
        path = write_issuers(directory, ci=issuer.settings(), named=named.settings(name_claim="actor"))
        cluster = make_cluster(1, ["--issuers", path], start=False)
        log = AuditLog(cluster.nodes[0])
        site = Site(cluster.start().require_tokens(), issuer)
        site.bind({"aud": "cairn-test"}, "write ")
        create(site.admin, "named", "write ", issuer="named", claims={"sub": "job"})
        assert author(site.job(email="ana@example.com", email_verified=True), "a") == "ci:ana@example.com"
        assert log.lines()[-1]["token_name"] == "ci:ana@example.com"
        assert author(site.job(email="ana@example.com"), "a") == "ci:job"
        assert author(holder(site.node, named.sign({"actor": "bob"})), "a") == "named:bob"
        clients = [site.job(sub=subject) for subject in ("x" * 200 + "1", "x" * 200 + "2", "é" * 100, "a" + "é" * 100)]
        authors = [author(client, "a") for client in clients]
        assert len(set(authors)) == 4 and max(len(each.encode()) for each in authors) <= 100, authors
        assert [whoami(client)["by"] for client in clients] == authors
        odd = site.job(sub="line\nbreak\x1b[0m")
        assert odd.get("a").status == 401 or author(odd, "a").isprintable()


def test_a_subject_cannot_imitate_a_name(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as named:
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings(), named=named.settings(name_claim="actor")),
                    issuer)
        wait_for_keys(site.cluster, named.sign())
        site.bind({"aud": "cairn-test"}, "write ")
        create(site.admin, "named", "write ", issuer="named", claims={"aud": "cairn-test"})
        texts = ["ana@example.com", "bob", "sub:ana@example.com", "sub:bob", "sub:sub:bob",
                 "repo:acme/app:ref:refs/heads/a@b"]
        authors = []
        for signer, claim in ((issuer, "email"), (named, "actor")):
            for number, text in enumerate(texts):
                for claims in ({"sub": text}, {"sub": f"u-{number}", claim: text, "email_verified": True}):
                    authors.append(author(holder(site.node, signer.sign(claims)), "a"))
        assert len(set(authors)) == len(authors), authors
        assert authors[:3] == ["ci:sub:ana@example.com", "ci:ana@example.com", "ci:bob"], authors
        assert {"ci:repo:acme/app:ref:refs/heads/a@b", "named:bob", "named:sub:bob"} <= set(authors), authors


def test_the_clients_report_names_an_identity(make_cluster: MakeCluster, directory: str) -> None:
    def names(admin: Client) -> set[tuple[str, str]]:
        clients = expect(admin.request("GET", "/v1/clients"), 200).json["clients"]
        return {(each["token"], each.get("store", "default")) for each in clients if (each["token"] or "").startswith("ci:")}

    with trusting(make_cluster, directory) as site:
        stores.create(site.cluster, "team").write("first", "")
        tenant = holder(site.node, create(holder(site.node, site.cluster.token, "team"), "tenant", "admin")["token"])
        create(tenant, "bound", "write ", issuer="ci", claims={"sub": "member"})
        site.bind({"sub": "operator"}, "admin")
        for store, subject in ((None, "operator"), ("team", "operator"), ("team", "member")):
            author(site.job(store, sub=subject), "a")
        assert names(site.admin) == {("ci:operator", "default"), ("ci:operator", "team"), ("ci:member", "team")}
        assert names(tenant) == {("ci:member", "team")}


def test_streams_end_when_the_jwt_expires(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        site.bind({"sub": "job"}, "write ")
        queue = Queue(site.admin, "lock")
        expires = int(time.time() + 2 + harness.slowness)
        client = site.job(exp=expires)
        streams = [node.stream("/v1/events/a", bearer(client.token), transport=transport)
                   for node in site.cluster.nodes for transport in ("websocket", "sse", "ndjson")]
        socket, waiter = Socket(site.node, header=bearer(client.token)), queue.join(site.node, "late", token=client.token)
        poll = harness.in_background(lambda: site.job(exp=expires).get("lock", f"?after={queue.index}&wait=60s"))
        with Grpc(site.node.etcd_port, token=client.token) as grpc, grpc.watch(key="a") as watch:
            for stream in streams:
                check_ends(stream)
                assert expires <= time.time() < expires + 2 * harness.slowness
            # etcd's clients resume a watch only after this code, and then send their new JWT.
            assert etcd.error_of(watch.receive).code == etcd.UNAVAILABLE
            assert etcd.error_of(lambda: grpc.get("a")).code == etcd.UNAUTHENTICATED
        assert socket.hear() is None and socket.close_code == 1008
        assert "exp" in expect(client.get("a"), 401, "invalid_token").json["detail"]
        expect(poll(), 401)
        expect(waiter.response(), 401)
        queue.release()
        expect(site.admin.get("lock"), 404)


def test_streams_follow_the_tokens_that_match(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        first, second = site.bind({"groups": "a"}, "read a", "read both"), site.bind({"groups": "b"}, "read b")
        client = site.job(groups=["a", "b", "c"])
        a, b, both = (site.node.stream(f"/v1/events/{name}", bearer(client.token)) for name in ("a", "b", "both"))
        expect(client.get("c"), 403)
        third = site.bind({"groups": "c"}, "read c", "read both")
        expect(client.get("c"), 404)
        with Grpc(site.node.etcd_port, token=client.token) as grpc, grpc.watch(key="both") as watch:
            revoke(site.admin, first)
            expect(site.admin.put("a", "hidden"), 201)
            check_ends(a)
            expect(update(site.admin, second, "read other"), 200)
            expect(site.admin.put("b", "hidden"), 201)
            check_ends(b)
            expect(site.admin.put("both", "shown"), 201)
            assert both.next()["type"] == "subscribed" and both.next()["value"] == "shown" and watch.events(1)
            revoke(site.admin, second)
            expect(update(site.admin, third, ttl="100ms"), 200)
            check_ends(both)
            assert etcd.error_of(watch.receive).code == etcd.UNAVAILABLE
            assert etcd.error_of(lambda: grpc.get("both")).code == etcd.UNAUTHENTICATED
        expect(client.get("c"), 401, "invalid_token")


def test_a_write_counts_against_the_oldest_token_that_allows_it(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"groups": "a"}, "read ")
        oldest = site.bind({"groups": "a"}, grants=[{"access": "write", "prefix": "a/", "max_bytes": 1000}])
        site.bind({"groups": "b"}, grants=[{"access": "write", "prefix": "a/"},
                                           {"access": "write", "prefix": "b/", "max_bytes": 5000}])
        client, large = site.job(groups=["a", "b"]), "x" * 2000
        expect(client.put("a/1", large), 507)
        expect(client.put("b/1", large), 201)
        expect(client.put("b/2", large * 2), 507)
        operations = [{"put": {"name": "b/3", "value": ""}}, {"put": {"name": "a/3", "value": large}}]
        expect(client.request("POST", "/v1/txn", {"operations": operations}), 507)
        expect(site.job(groups="b").put("a/1", large), 201)
        expect(update(site.admin, oldest, max_bytes=2500), 200)
        expect(client.put("a/2", large), 507)
        revoke(site.admin, oldest)
        expect(client.put("a/2", large), 201)


def test_an_idempotency_key_belongs_to_the_identity(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        site.bind({"groups": "a"}, "write ")
        key = {"Idempotency-Key": "job-42"}
        first = expect(site.job(groups="a").put("a", "1", headers=key), 201)
        again = holder(site.cluster.nodes[0], site.issuer.sign({"groups": "a"})).put("a", "1", headers=key)
        assert again.headers["Idempotency-Replayed"] == "true" and again.json == first.json, again
        expect(site.job(groups="a").put("a", "2", headers=key), 422)
        expect(site.job(groups="a", sub="colleague").put("a", "2", headers=key), 200)


def test_an_identity_waits_for_a_lock(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 3) as site:
        site.bind({"groups": "stays"}, "write lock")
        leaves = site.bind({"groups": "leaves"}, "write lock")
        site.cluster.wait_caught_up()
        queue, follower = Queue(site.admin, "lock"), site.cluster.followers()[0]
        waiters: list[Waiter] = [queue.join(follower, group, token=site.issuer.sign({"sub": group, "groups": group}))
                                 for group in ("leaves", "stays")]
        expect(update(site.admin, leaves, "read lock"), 200)
        queue.check_turns(waiters[1])
        assert site.admin.get("lock", "?details=true").json["by"] == "ci:stays"
        assert waiters[0].response().status in (401, 403)


def test_an_identity_finds_and_undoes_its_change(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"groups": "a"}, "write a/")
        site.bind({"groups": "a"}, "write b/")
        client = site.job(groups="a")
        operations = [{"put": {"name": name, "value": ""}} for name in ("a/1", "b/1")]
        index = expect(client.request("POST", "/v1/txn", {"operations": operations}), 200).json["index"]
        expect(site.job(groups="a", sub="colleague").put("a/2", ""), 201)
        foreign = expect(site.admin.put("c/1", ""), 201).json["index"]
        own = client.request("GET", f"/v1/changes?prefix=a/&by={whoami(client)['by']}").json["changes"]
        assert [change["index"] for change in own] == [index], own
        undone = carry_out(client, "undo", indexes=[index])
        assert len(undone["changes"]) == 2
        assert site.admin.request("GET", "/v1/changes?limit=1").json["changes"][0]["by"] == "ci:job"
        send(client, "undo", indexes=[foreign])
        expect(site.admin.get("c/1"), 200)


def test_an_etcd_lease_belongs_to_the_identity(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"groups": "a"}, "write a/")
        own, renewed, colleague = (Grpc(site.node.etcd_port, token=site.issuer.sign({"groups": "a", "sub": subject}))
                                   for subject in ("job", "job", "colleague"))
        with own, renewed, colleague:
            lease = own.grant(600)
            own.put("a/held", "x", lease=lease)
            assert renewed.keep_alive(lease)["TTL"] == 600
            assert etcd.error_of(colleague.call, "LeaseRevoke", ID=lease).code == etcd.PERMISSION_DENIED
            renewed.call("LeaseRevoke", ID=lease)
            assert own.get("a/held") is None


def test_a_jwt_is_for_the_store_that_the_request_chooses(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        shop, other = stores.create(site.cluster, "shop"), stores.create(site.cluster, "other")
        create(shop.with_token().client(), "team", "admin", issuer="ci", claims={"groups": "shop"})
        site.bind({"groups": "writers"}, "write ")
        operators = site.bind({"groups": "operators"}, "admin")
        other.write("a", "")
        shop.wait_caught_up()
        member = site.job("shop", groups="shop")
        assert author(member, "a") == "ci:job" and whoami(member)["store"] == "shop"
        expect(member.request("POST", "/v1/stores", {"name": "more"}), 403)
        with Grpc(site.node.etcd_port, token=member.token) as grpc:
            grpc.metadata += [("cairn-store", "shop")]
            assert grpc.get("a")["value"] == b"x"
        for store, groups in ((None, "shop"), ("other", "shop"), ("shop", "writers"), ("missing", "shop")):
            assert site.job(store, groups=groups).get("a").status in (401, 403), (store, groups)
        operator = site.job("other", groups="operators", sub="root")
        assert author(operator, "a").endswith("ci:root")
        stream = other.on(site.node).stream("/v1/events/b", bearer(operator.token))
        revoke(site.admin, operators)
        check_ends(stream)
        eventually(lambda: operator.put("a", "").status == 401, "the identity has lost the store")
        expect(site.admin.get("a"), 404)
