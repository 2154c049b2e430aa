"""Which JWTs a node accepts, and how it gets their keys."""
import functools
import hashlib
import hmac
import json
import os
import pathlib
import signal
import subprocess
import time

import cluster as harness
import etcd
import stores
from api_server import ApiServer
from client import Client, wait_until
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from etcd_grpc import Grpc
from identities import (MakeCluster, Site, author, create, holder, start_trusting, trusting, wait_for_keys, whoami)
from issuers import AUDIENCE, KEYS, Key, RealProvider, StandInIssuer, base64url, write_issuers
from stores import eventually, expect

MANY_GROUPS = [f"{number:08}-0000-4000-8000-000000000000" for number in range(210)]


def resigned(jwt: str, signature: bytes) -> str:
    return f"{jwt.rpartition('.')[0]}.{base64url(signature)}"


def invalid_jwts(issuer: StandInIssuer, other: StandInIssuer, decoy: StandInIssuer) -> list[tuple[str, str]]:
    """Each JWT with the words of which its refusal must have one. The node trusts `other`, but not `decoy`."""
    sign, now, key = issuer.sign, int(time.time()), issuer.keys[0]
    symmetric = sign(header={"alg": "HS256"})
    public = key.private.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    mac = hmac.digest(public, symmetric.rpartition(".")[0].encode(), hashlib.sha256)
    header, _, signature = sign().split(".")
    return [
        (resigned(sign(header={"alg": "none"}), b""), "alg"), (sign(header={"alg": "none"}), "alg"),
        (resigned(symmetric, mac), "alg"), (sign(header={"alg": None}), "alg"),
        (sign(header={"alg": "ES256"}), "alg signature key"),
        (decoy.sign(), "iss"), (sign({"iss": issuer.url + "/"}), "iss"), (sign({"iss": None}), "iss"),
        (sign({"iss": [issuer.url]}), "iss"),
        (sign({"aud": "other"}), "aud"), (sign({"aud": ["other"]}), "aud"), (sign({"aud": []}), "aud"),
        (sign({"aud": None}), "aud"), (sign({"aud": AUDIENCE + "x"}), "aud"),
        (sign({"exp": None}), "exp"), (sign({"exp": now - 1}), "exp"), (sign({"exp": str(now + 600)}), "exp"),
        (sign({"exp": -1e300}), "exp"), (sign({"nbf": now + 600}), "nbf"), (sign({"iat": now + 600}), "iat"),
        (sign({"sub": None}), "sub"), (sign({"sub": ""}), "sub"),
        (sign(key=other.keys[0]), "key kid"), (other.sign({"iss": issuer.url}, {"kid": key.kid}), "alg signature key"),
        (sign(header={"kid": key.kid}, key=decoy.keys[0]), "signature"),
        (f"{header}.{sign({'sub': 'root'}).split('.')[1]}.{signature}", "signature"),
        (sign(header={"jku": decoy.url + KEYS}, key=decoy.keys[0]), "key kid"),
        (sign(header={"x5u": decoy.url + KEYS}, key=decoy.keys[0]), "key kid"),
        (sign(header={"jwk": decoy.keys[0].jwk(), "kid": None}, key=decoy.keys[0]), "key kid signature"),
        (sign(header={"crit": ["new"], "new": 1}), "crit"), (sign(header={"typ": "logout+jwt"}), "typ"),
        (sign({"padding": "x" * 11_000}), "bytes large long")]


def test_a_refusal_names_the_failed_check(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer("ES256") as other, StandInIssuer() as decoy:
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings(), other=other.settings()), issuer)
        site.bind({"aud": AUDIENCE}, "write ")
        faults = []
        for number, (jwt, words) in enumerate(invalid_jwts(issuer, other, decoy)):
            response = from_own_address(site.node, jwt, number).put("a", "")
            if (response.status, response.json.get("reason")) != (401, "invalid_token") or jwt in response.json["detail"] \
                    or not any(word in response.json["detail"] for word in words.split()):
                faults.append((number, words, response.status, response.body))
        assert not faults, faults
        assert not decoy.fetches, decoy.fetches
        expect(site.admin.get("a"), 404)
        now = int(time.time())
        for claims in ({"aud": ["other", AUDIENCE]}, {"nbf": now + 30, "iat": now + 30}, {"iat": None},
                       {"exp": now + 600.5}):
            expect(site.job(**claims).get("a"), 404)


def from_own_address(node: harness.Node, jwt: str, number: int) -> Client:
    """A node delays an address that has sent many wrong tokens."""
    client = holder(node, jwt)
    expect(client.request("GET", "/livez", headers={"Authorization": ""}), 200)
    client.connection.close()
    client.connection.source_address = (f"127.1.{number // 250}.{number % 250 + 1}", 0)
    return client


def test_a_malformed_jwt_is_refused(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"sub": "job"}, "read ")
        header, payload, signature = site.issuer.sign().split(".")
        odd = [base64url(text) for text in (b"[]", b"null", b"{", b'{"iss":"\xff"}', b'{"exp":1e999}', b"[" * 9000,
                                            b'{"a":' * 1500 + b"1" + b"}" * 1500)]
        jwts = [f"{header}.{payload}", f"{header}..{signature}", f"{header}.{payload}.{signature}.x", "..",
                f"{header}.{payload}.A", *(f"{header}.{part}.{signature}" for part in odd),
                *(f"{part}.{payload}.{signature}" for part in odd)]
        for number, jwt in enumerate(jwts):
            expect(from_own_address(site.node, jwt, number).get("a"), 401)
        with Grpc(site.node.etcd_port, token=site.issuer.sign({"aud": "other"})) as grpc:
            assert etcd.error_of(grpc.get, "a").code == etcd.UNAUTHENTICATED


def test_each_algorithm_and_key_rotation(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        issuer.keys += [Key(algorithm) for algorithm in ("PS256", "ES256", "ES384")]
        site = Site(start_trusting(make_cluster, directory, 3, ci=issuer.settings()), issuer)
        site.bind({"sub": "job"}, "read ")
        for key in issuer.keys:
            expect(holder(site.node, issuer.sign(key=key)).get("a"), 404)
        old, before = issuer.sign(), issuer.fetches[KEYS]
        issuer.rotate()
        clients = [holder(node, jwt) for node in site.cluster.nodes for jwt in (old, *(issuer.sign() for _ in range(5)))]
        for finish in [harness.in_background(lambda c=client: c.get("a")) for client in clients]:
            expect(finish(), 404)
        assert issuer.fetches[KEYS] - before <= 2 * len(site.cluster.nodes), issuer.fetches


def test_a_withdrawn_key_stops_working(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"sub": "job"}, "read ")
        old = site.job()
        stream = site.node.stream("/v1/events/a", {"Authorization": f"Bearer {old.token}"})
        site.issuer.rotate(keep_old=False)
        expect(site.job().get("a"), 404)
        expect(old.get("a"), 401, "invalid_token")
        stores.rest_of(stream)


def test_a_short_max_age_ends_a_withdrawn_key(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        issuer.cache_control, began = "public, Max-Age=0", time.monotonic()
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings()), issuer)
        site.bind({"sub": "job"}, "read ")
        old = site.job()
        expect(old.get("a"), 404)
        issuer.rotate(keep_old=False)
        wait_until(lambda: old.get("a").status == 401, 15 + 5 * harness.slowness, "the node drops the key")
        # One fetch is at the start, and the refused JWT causes another.
        assert issuer.fetches[KEYS] <= 2 + (time.monotonic() - began) / 10, issuer.fetches


def test_unknown_keys_cause_few_fetches(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        site.bind({"sub": "job"}, "read ")
        key, before, began = Key("ES256"), site.issuer.fetches.total(), time.monotonic()
        clients = [from_own_address(site.node, site.issuer.sign(header={"kid": f"unknown-{number}"}, key=key), number)
                   for number in range(100)]
        flood = [harness.in_background(functools.partial(client.get, "a")) for client in clients]  # each waits for a fetch
        expect(site.job().get("a"), 404)
        assert {finish().status for finish in flood} <= {401, 429, 503}
        assert site.issuer.fetches.total() - before <= 10 + time.monotonic() - began, site.issuer.fetches
        site.issuer.stop()
        assert holder(site.node, site.issuer.sign(key=key)).get("a").status in (401, 503)
        expect(site.job().get("a"), 404)


def test_an_issuer_that_hangs_delays_nobody_else(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as hanging, StandInIssuer() as issuer:
        hanging.responding.clear()
        site = Site(start_trusting(make_cluster, directory, a=hanging.settings(), ci=issuer.settings()), issuer)
        site.bind({"sub": "job"}, "write ")
        create(site.admin, "late", "read ", issuer="a", claims={"sub": "job"})
        waiting = harness.in_background(lambda: holder(site.node, hanging.sign()).get("a", "?timeout=1s"))
        began = time.monotonic()
        expect(site.job().put("a", ""), 201)
        expect(site.admin.put("b", ""), 201)
        assert time.monotonic() - began < 1 * harness.slowness
        issuer.rotate()
        expect(site.job().get("a"), 200)
        assert waiting().status in (503, 504)
        site.node.terminate(5)


def test_a_node_without_keys_is_unavailable_until_it_has_them(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        issuer.stop()
        node = start_trusting(make_cluster, directory, ci=issuer.settings()).nodes[0]
        create(node.client(), "bound", "read ", issuer="ci", claims={"sub": "job"})
        client = holder(node, issuer.sign())
        expect(client.get("a"), 503, "not_ready")
        with Grpc(node.etcd_port, token=client.token) as grpc:
            assert etcd.error_of(grpc.get, "a").code == etcd.UNAVAILABLE
        eventually(lambda: "issuer" in json.dumps(node.status()), "the node lists the problem")
        assert node.ready()
        issuer.start()
        eventually(lambda: client.get("a").status == 404, "the node has the keys")
        eventually(lambda: "issuer" not in json.dumps(node.status()), "the problem is gone")


def test_a_document_for_another_issuer_is_not_used(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as decoy:
        issuer.discovery = decoy.discovery
        node = start_trusting(make_cluster, directory, ci=issuer.settings()).nodes[0]
        expect(holder(node, issuer.sign(key=decoy.keys[0])).get("a"), 503, "not_ready")
        assert issuer.fetches and not decoy.fetches, decoy.fetches


def test_keys_from_a_file_and_a_reload(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        keys = pathlib.Path(directory, "keys.json")
        keys.write_text(json.dumps(issuer.jwks()), encoding="ascii")
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings(keys_file=str(keys))), issuer)
        site.bind({"sub": "job"}, "read ")
        client = site.job()
        stream = site.node.stream("/v1/events/a", {"Authorization": f"Bearer {client.token}"})
        write_issuers(directory, ci=issuer.settings(keys_file=str(keys), audience="new"))
        site.node.process.send_signal(signal.SIGHUP)
        eventually(lambda: client.get("a").status == 401, "the old audience is refused")
        stores.rest_of(stream)
        expect(site.job(aud="new").get("a"), 404)
        assert not issuer.fetches, issuer.fetches


def test_a_cluster_without_issuers_fetches_nothing(make_cluster: MakeCluster) -> None:
    with StandInIssuer() as issuer:
        node = make_cluster(1).require_tokens().nodes[0]
        assert expect(holder(node, "").request("GET", "/v1/issuers"), 200).json == {"issuers": []}
        expect(holder(node, issuer.sign()).get("a"), 401)
        assert holder(node, "").request("POST", "/v1/authenticate", issuer.authenticate_body("ci")).status in (400, 401)
        bound = {"name": "a", "issuer": "ci", "claims": {"a": "b"}, "grants": [{"access": "admin"}]}
        expect(node.client().request("POST", "/v1/tokens", bound), 400)
        assert not issuer.fetches, issuer.fetches


def test_a_large_jwt_and_a_large_first_request(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory, 2) as site:
        site.bind({"groups": MANY_GROUPS[-1]}, "write ")
        site.cluster.wait_caught_up()

        def fresh() -> str:
            jwt = site.issuer.sign({"groups": MANY_GROUPS})
            assert len(jwt) > 11_000
            return jwt

        value = "x" * 500_000
        for node in site.cluster.nodes:
            expect(holder(node, fresh()).put(f"http/{node.id}", value), 201)
            for transport in ("websocket", "sse"):
                node.stream("/v1/events/a", {"Authorization": f"Bearer {fresh()}"}, transport=transport).close()
            for kind in (Grpc, etcd.Json):
                with kind(node.etcd_port, token=fresh()) as client:
                    client.put("etcd", value)
        site.issuer.rotate()
        expect(holder(site.node, fresh()).put("after a fetch", value), 201)


def test_a_program_of_a_real_provider(make_cluster: MakeCluster, directory: str) -> None:
    with RealProvider() as company:
        cluster = start_trusting(make_cluster, directory, company=company.settings())
        create(cluster.nodes[0].client(), "robots", "write app/", issuer="company", claims={"client_id": "robot"})
        wait_for_keys(cluster, company.program_jwt())
        assert author(holder(cluster.nodes[0], company.program_jwt()), "app/a") == "company:robot"


@harness.nightly("kubernetes")
def test_a_service_account_of_a_real_api_server(make_cluster: MakeCluster, directory: str) -> None:
    subprocess.run(["openssl", "genrsa", "-out", "accounts.key", "2048"], cwd=directory, check=True, capture_output=True)
    secure = stores.Certified(make_cluster, directory, 1, ["kube"])
    secure.add_tenant("kube")
    server, accounts = ApiServer(secure, directory, "kube"), "/api/v1/namespaces/default/serviceaccounts"

    def jwt_of(account: str, *audiences: str) -> str:
        assert server.request("POST", accounts, {"metadata": {"name": account}})[0] in (201, 409)
        status, body = server.request("POST", f"{accounts}/{account}/token", {"spec": {"audiences": audiences}})
        assert status == 201, body
        return str(json.loads(body)["status"]["token"])

    with server.serving():
        own = os.path.join(directory, "own.token")
        pathlib.Path(own).write_text(jwt_of("cairn"), encoding="ascii")
        cluster = start_trusting(make_cluster, directory, kube={
            "url": f"https://127.0.0.1:{server.port}", "audience": "cairn", "ca": secure.ca, "keys_token_file": own})
        node, jwt = cluster.nodes[0], jwt_of("web", "cairn")
        claims = {"/kubernetes.io/namespace": "default", "/kubernetes.io/serviceaccount/name": "web"}
        token = create(node.client(), "web", "write app/", issuer="kube", claims=claims)
        wait_for_keys(cluster, jwt)
        assert author(holder(node, jwt), "app/a") == "kube:system:serviceaccount:default:web"
        assert whoami(holder(node, jwt))["token"]["matches"] == [token["id"]]
        for refused in (jwt_of("web"), jwt_of("other", "cairn")):
            expect(holder(node, refused).get("app/a"), 401, "invalid_token")


test_a_service_account_of_a_real_api_server.deadline_seconds = 180  # type: ignore[attr-defined]
