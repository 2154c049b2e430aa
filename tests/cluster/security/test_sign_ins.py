"""People who sign in through an issuer, and what carries their tokens to another process or cluster."""
import contextlib
import http.client
import json
import os
import pathlib
import time

import cluster as harness
import leaks
import sample_identities
import stores
from backups import restore, take_backup
from client import Response, bearer, parse_time
from etcd_grpc import Grpc
from identities import (MakeCluster, author, check_ends, create, holder, revoke, rights, start_trusting, tokens, trusting,
                        update, wait_for_keys, whoami)
from issuers import (AUDIENCE, CLIENT_ID, CLIENT_SECRET, CONFIDENTIAL_CLIENT_ID, TOKEN, Json, RealProvider, StandInIssuer,
                     write_issuers)
from moves import Clusters
from recordings import check_digests
from stores import eventually, expect

ANA = "company:ana@example.com"


def authenticate(node: harness.Node, body: Json) -> Response:
    for member in ("code", "code_verifier"):
        leaks.mark(body.get(member))
    return holder(node, "").request("POST", "/v1/authenticate", body)


def wait_for_sign_in(node: harness.Node) -> Json:
    """Returns the first issuer, once the node knows where its people sign in."""
    def known() -> Json | None:
        issuer = expect(holder(node, "").request("GET", "/v1/issuers"), 200).json["issuers"][0]
        return issuer if "authorization_endpoint" in issuer else None

    return dict(eventually(known, "the node has the issuer's document"))


def test_a_person_signs_in_at_a_real_provider(make_cluster: MakeCluster, directory: str) -> None:
    with RealProvider() as company:
        cluster = start_trusting(make_cluster, directory, 3, company=company.settings())
        node, admin = cluster.followers()[0], cluster.leader().client()
        issuer = wait_for_sign_in(node)
        assert "openid" in issuer.pop("scopes") and issuer == {
            "name": "company", "url": company.url, "audience": CLIENT_ID, "client_id": CLIENT_ID,
            "authorization_endpoint": company.discovery["authorization_endpoint"]}, issuer
        ops = create(admin, "ops", "write app/", issuer="company", claims={"groups": "ops"})
        body = company.authenticate_body("company")
        person = expect(authenticate(node, body), 200).json
        assert person["name"] == ANA and abs(parse_time(person["expire"]) - time.time() - 12 * 3600) < 60, person
        listed = tokens(admin)[person["id"]]
        assert [listed[key] for key in ("name", "issuer", "signed_in", "matches")] == [ANA, "company", True, [ops["id"]]]
        assert rights(listed) == ["write app/"]
        for refused in (body, company.authenticate_body("company", "bob@example.com"),
                        *({**company.authenticate_body("company"), key: "x" * 43} for key in ("code_verifier", "nonce"))):
            expect(authenticate(node, refused), 401)
        late = company.authenticate_body("company")
    expect(authenticate(node, late), 503)
    assert [author(holder(each, person["token"]), "app/a") for each in cluster.nodes] == [ANA] * 3
    with Grpc(node.etcd_port, token=person["token"]) as grpc:
        grpc.put("app/b", "x")
    session = expect(holder(node, person["token"]).request("POST", "/v1/session"), 201).json
    assert session["issuer"] == "company" and author(holder(node, session["token"]), "app/a") == ANA
    expect(holder(node, session["token"]).put("other", ""), 403)
    revoke(holder(node, session["token"]), session)
    for token in (person, session):
        expect(holder(node, token["token"]).get("app/a"), 401)


def test_a_client_with_a_secret(make_cluster: MakeCluster, directory: str) -> None:
    secret = pathlib.Path(directory, "secret")
    secret.touch(0o600)
    secret.write_text(CLIENT_SECRET + "\n", encoding="ascii")
    with RealProvider() as company:
        settings = company.settings(client_id=CONFIDENTIAL_CLIENT_ID, client_secret_file=str(secret))
        node = start_trusting(make_cluster, directory, company=settings).nodes[0]
        assert CLIENT_SECRET not in str(wait_for_sign_in(node))
        create(node.client(), "ana", "read ", issuer="company", claims={"email": "ana@example.com"})
        expect(authenticate(node, company.authenticate_body("company", client_id=CONFIDENTIAL_CLIENT_ID)), 200)
        assert CLIENT_SECRET not in node.log_tail(4000)


def test_a_sign_in_names_the_failed_check(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as programs:
        node = start_trusting(make_cluster, directory, ci=issuer.settings(client_id=AUDIENCE),
                              programs=programs.settings()).nodes[0]
        wait_for_sign_in(node)
        for name in ("ci", "programs"):
            create(node.client(), name, "read ", issuer=name, claims={"sub": "job"})
        before = tokens(node.client())
        for claims, word in (({"nonce": None}, "nonce"), ({"aud": "other"}, "aud"), ({"azp": "other"}, "azp"),
                             ({"exp": 1}, "exp"), ({"sub": "stranger"}, "claim")):
            assert word in expect(authenticate(node, issuer.authenticate_body("ci", claims)), 401).json["detail"], claims
        foreign = issuer.authenticate_body("ci", {"iss": programs.url}, key=programs.keys[0])
        expect(authenticate(node, foreign), 401)
        for body in (programs.authenticate_body("programs"), issuer.authenticate_body("unknown"),
                     {**issuer.authenticate_body("ci", {"nonce": ""}), "nonce": ""}):
            assert authenticate(node, body).status in (400, 401), body
        valid = issuer.authenticate_body("ci")
        for member in valid:
            expect(authenticate(node, {key: value for key, value in valid.items() if key != member}), 400)
        assert tokens(node.client()) == before and not programs.fetches[TOKEN]
        assert "authorization_endpoint" not in holder(node, "").request("GET", "/v1/issuers").json["issuers"][1]


def test_a_sign_in_follows_the_tokens_that_matched(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        first, second = site.bind({"groups": "a"}, "read a"), site.bind({"groups": "b"}, "read b")
        person, colleague = (expect(site.sign_in(sub=name, groups=["a", "b", "c"]), 200).json for name in ("ana", "bob"))
        client = holder(site.node, person["token"])
        session = expect(client.request("POST", "/v1/session"), 201).json["token"]
        site.bind({"groups": "c"}, "read c")
        expect(client.get("c"), 403)
        expect(update(site.admin, person, "admin"), 409)
        expect(client.request("DELETE", f"/v1/tokens/{colleague['id']}"), 403)
        expect(client.request("DELETE", f"/v1/tokens/{first['id']}"), 403)
        a, b, of_session, other = (site.node.stream(f"/v1/events/{name}", bearer(token)) for name, token in (
            ("a", person["token"]), ("b", person["token"]), ("a", session), ("b", colleague["token"])))
        revoke(holder(site.node, colleague["token"]), colleague)
        check_ends(other)
        expect(update(site.admin, first, "write new", max_bytes=1000), 200)
        check_ends(a)
        check_ends(of_session)
        assert author(client, "new") == "ci:ana" and rights(whoami(client)["token"]) == ["read b", "write new"]
        expect(client.put("new", "x" * 2000), 507)
        revoke(site.admin, second)
        check_ends(b)
        revoke(site.admin, first)
        for token in (person["token"], session):
            assert holder(site.node, token).get("new").status in (401, 403)


def test_a_whole_team_signs_in(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        (own,) = tokens(site.admin).values()
        site.bind({"groups": "ops"}, "admin")
        people = [expect(site.sign_in(sub=f"person {number}", groups="ops"), 200).json for number in range(40)]
        for person in people:
            assert whoami(holder(site.node, person["token"]))["by"] == person["name"]
        expect(holder(site.node, people[0]["token"]).request("DELETE", f"/v1/tokens/{own['id']}"), 409)


def test_wrong_codes_cause_few_calls_and_keep_out_no_other_address(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"sub": "job"}, "read ")
        wrong = {**site.issuer.authenticate_body("ci"), "code": "wrong"}
        statuses: list[int] = []

        def send(body: Json, address: str = "127.0.0.2") -> int:
            connection = http.client.HTTPConnection(site.node.host, site.node.http_port, 60, (address, 0))
            with contextlib.closing(connection):
                connection.request("POST", "/v1/authenticate?timeout=30s", json.dumps(body),
                                   {"Content-Type": "application/json"})
                statuses.append(status := connection.getresponse().status)
                return status

        site.issuer.responding.clear()
        flood = [harness.in_background(lambda: send(wrong)) for _ in range(69)]  # 4 are under way, and 64 wait
        eventually(lambda: 503 in statuses, "the queue is full")
        honest = harness.in_background(lambda: send(site.issuer.authenticate_body("ci"), "127.0.0.3"))
        eventually(lambda: statuses.count(503) >= 2, "another request is dropped")
        began = time.monotonic()
        site.issuer.responding.set()
        assert honest() == 200
        assert {finish() for finish in flood} == {401, 503}
        assert site.issuer.fetches[TOKEN] <= 9 + 20 * (time.monotonic() - began), site.issuer.fetches


def test_a_sign_in_is_for_one_store(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        shop = stores.create(site.cluster, "shop")
        create(shop.client(), "team", "write ", issuer="ci", claims={"groups": "shop"})
        site.bind({"groups": "operators"}, "admin")
        expect(site.sign_in(groups="shop"), 401)
        token = expect(site.sign_in("shop", groups="shop"), 200).json["token"]
        assert author(holder(site.node, token), "a") == "ci:job" and shop.contents() == {"a": "x"}
        assert holder(site.node, token, "default").put("a", "").status in (401, 403, 404)
        for store in (None, "shop"):
            operator = expect(site.sign_in(store, sub="root", groups="operators"), 200).json["token"]
            assert author(holder(site.node, operator, "shop"), "a").endswith("ci:root")


def test_snapshots_the_log_and_backups_carry_the_tokens(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 3) as site:
        cluster, backup = site.cluster, os.path.join(directory, "backup")
        samples = [sample_identities.write(site.admin, site.issuer, "snapshot")]
        cluster.wait_caught_up()
        for node in cluster.nodes:
            node.take_snapshot()
        samples.append(sample_identities.write(site.admin, site.issuer, "log"))
        expect(site.job(**sample_identities.claims_for("log")).put("bound/a", ""), 201)
        take_backup(site.node, backup)
        for node in cluster.nodes:
            node.kill()
        cluster.start()
        restored = make_cluster(1, cluster.options, start=False)
        restore(backup, restored.nodes[0], "--initial-cluster", restored.initial_cluster, "--keep-tokens")
        restored.token = cluster.token
        for each in (cluster, restored.start()):
            wait_for_keys(each, site.issuer.sign())
            for node in each.nodes:
                for sample in samples if each is cluster else map(sample_identities.in_backup, samples):
                    sample_identities.check(node, sample, issuer=site.issuer)
                assert node.client().get("bound/a", "?details=true").json["by"] == "ci:log"
        check_digests(cluster)


def test_a_store_keeps_the_tokens_in_a_restore_and_a_move(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        options = ["--issuers", write_issuers(directory, ci=issuer.settings(client_id=AUDIENCE))]
        with Clusters(make_cluster, directory, source_options=options, target_options=options) as both:
            for cluster in (both.a, both.b):
                wait_for_keys(cluster, issuer.sign())
            shop = stores.create(both.a, "shop")
            sample = sample_identities.in_backup(sample_identities.write(shop.client(), issuer, "shop"))
            backup = shop.backup()
            expect(stores.restore(stores.admin(both.a), "copy", backup), 201)
            job = issuer.sign(sample_identities.claims_for("shop"))
            expect(holder(both.a.nodes[0], job, "copy").get("bound/a"), 401)
            both.move("shop")
            sample_identities.check(both.b.nodes[0], sample, "shop", issuer)
            stores.Store(both.b, "shop").delete()
            expect(stores.restore(stores.admin(both.b), "again", backup, keep_tokens=True), 201)
            sample_identities.check(both.b.nodes[0], sample, "again", issuer)
