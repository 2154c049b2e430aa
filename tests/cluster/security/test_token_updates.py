"""PATCH /v1/tokens/ID, the audit log of tokens, and authors that never look alike."""
import pathlib
import secrets
import unittest

import cluster as harness
import etcd
import previous_version
import stores
from audit_log import AuditLog
from client import bearer
from etcd_grpc import Grpc
from identities import (MakeCluster, author, check_ends, create, grants, holder, revoke, rights, stable, tokens, update,
                        whoami)
from issuers import AUDIENCE, StandInIssuer, write_issuers
from stores import eventually, expect


@harness.quick
def test_a_token_gets_new_rights_and_keeps_its_secret(token_cluster: harness.Cluster, name: str) -> None:
    admin = token_cluster.followers()[0].client()
    token = create(admin, "web", f"read {name}/a/")
    assert "revision" not in tokens(admin)[token["id"]]
    client = holder(token_cluster.leader(), token["token"])
    session = holder(token_cluster.leader(), expect(client.request("POST", "/v1/session"), 201).json["token"])
    expect(client.put(f"{name}/b/x", ""), 403)
    updated = expect(update(admin, token, f"write {name}/b/"), 200).json
    assert stable(updated) == tokens(admin)[token["id"]] and (updated["name"], updated["revision"]) == ("web", 1), updated
    for each in (client, session, *(holder(node, token["token"]) for node in token_cluster.nodes)):
        assert author(each, f"{name}/b/x") == "web"
        expect(each.get(f"{name}/a/x"), 403)


def test_streams_follow_an_update(token_cluster: harness.Cluster, name: str, transport: str) -> None:
    node = token_cluster.nodes[1]
    admin = node.client()
    token = create(admin, "web", f"read {name}/kept", f"read {name}/lost")
    session = expect(holder(node, token["token"]).request("POST", "/v1/session"), 201).json["token"]
    kept, lost, of_session = (node.stream(f"/v1/events/{name}/{end}", bearer(secret), transport=transport)
                              for end, secret in (("kept", token["token"]), ("lost", token["token"]), ("lost", session)))
    with Grpc(node.etcd_port, token=token["token"]) as grpc, grpc.watch(key=f"{name}/lost") as watch:
        expect(update(admin, token, f"read {name}/kept"), 200)
        expect(admin.put(f"{name}/lost", "hidden"), 201)
        expect(admin.put(f"{name}/kept", "shown"), 201)
        assert kept.next()["type"] == "subscribed" and kept.next()["value"] == "shown"
        check_ends(lost)
        check_ends(of_session)
        try:
            assert watch.receive().get("canceled")
        except etcd.Error as error:
            assert "permission denied" in str(error.args) or "auth token" in str(error.args), error
    kept.close()


def test_an_update_changes_only_what_it_names(token_cluster: harness.Cluster, name: str) -> None:
    admin = token_cluster.leader().client()
    token = create(admin, "web", "read other/", f"write {name}/", ttl="1h")
    client = holder(token_cluster.leader(), token["token"])
    limited = expect(update(admin, token, max_bytes=1000), 200).json
    assert {grant["access"]: grant.get("max_bytes") for grant in limited["grants"]} == {"read": None, "write": 1000}
    assert "expire" in limited
    expect(client.put(f"{name}/large", "x" * 2000), 507)
    permanent = expect(update(admin, token, ttl=None), 200).json
    assert "expire" not in permanent and permanent["grants"] == limited["grants"], permanent
    assert expect(update(admin, token, max_bytes=None), 200).json["revision"] == 3
    expect(client.put(f"{name}/large", "x" * 2000), 201)


def test_an_update_moves_the_expiry(token_cluster: harness.Cluster) -> None:
    node = token_cluster.leader()
    admin, seconds = node.client(), f"{int(1000 * harness.slowness)}ms"
    extended, permanent = (create(admin, "brief", "read ", ttl=seconds) for _ in range(2))
    expect(update(admin, extended, ttl="1h"), 200)
    expect(update(admin, permanent, ttl=None), 200)
    shortened = create(admin, "lasting", "read ")
    expect(update(admin, shortened, ttl=seconds), 200)
    eventually(lambda: holder(node, shortened["token"]).get("x").status == 401, "the token expires")
    for token in (extended, permanent):
        expect(holder(node, token["token"]).get("x"), 404)
    expect(update(admin, shortened, ttl="1h"), 404, "no_such_token")


def test_an_update_can_depend_on_the_revision(token_cluster: harness.Cluster) -> None:
    admin = token_cluster.nodes[0].client()
    token = create(admin, "web", "read a")
    expect(update(admin, token, "read b", prev_revision=1), 412)
    expect(update(admin, token, "read c", prev_revision=0), 200)
    expect(update(admin, token, "read d", prev_revision=0), 412)
    assert rights(tokens(admin)[token["id"]]) == ["read c"]


def test_invalid_updates_change_nothing(token_cluster: harness.Cluster) -> None:
    admin = token_cluster.nodes[0].client()
    token = create(admin, "web", "write a")
    before = tokens(admin)[token["id"]]
    for body in ({}, [], {"grants": []}, {"grants": None}, {"grants": grants("own a")}, {"grants": grants("read")},
                 {"name": "other"}, {"claims": {"a": "b"}}, {"ttl": "soon"}, {"ttl": "-1s"}, {"max_bytes": -1},
                 {"max_bytes": "many"}, {"ttl": "1h", "prev_revision": -1}, {"prev_revision": 0},
                 {"grants": grants(*(f"read {number}/" for number in range(1000)))}):
        response = admin.request("PATCH", f"/v1/tokens/{token['id']}", body)
        assert response.status in (400, 413), (str(body)[:100], response)
    expect(update(admin, {"id": "0123456789abcdef"}, "read a"), 404, "no_such_token")
    assert tokens(admin)[token["id"]] == before


def test_nobody_gives_more_than_they_have(token_cluster: harness.Cluster) -> None:
    node = token_cluster.nodes[0]
    token = create(node.client(), "web", "write ")
    expect(update(holder(node, token["token"]), token, "admin"), 403)
    expect(update(holder(node, ""), token, "admin"), 401)
    tenant = stores.create(token_cluster, "giving").with_token().client()
    expect(update(tenant, token, "admin"), 404, "no_such_token")
    own = create(tenant, "own", "backup")
    everything = grants("backup_all_stores")
    at_creation = tenant.request("POST", "/v1/tokens", {"name": "all", "grants": everything})
    assert at_creation.status in (400, 403), at_creation
    expect(update(tenant, own, grants=everything), at_creation.status)
    certified = create(stores.Store(token_cluster, "giving").client(), "certified", "read a", certificate="giving")
    expect(update(tenant, certified, "read b"), 200)
    assert rights(tokens(node.client())[token["id"]]) == ["write"]


def test_a_demoted_administrator_loses_other_stores(token_cluster: harness.Cluster) -> None:
    node = token_cluster.nodes[1]
    store = stores.create(token_cluster, "demoted")
    store.write("a", "1")
    token = create(node.client(), "deputy", "admin")
    stream = store.on(node).stream("/v1/events/a", bearer(token["token"]))
    expect(update(node.client(), token, "write "), 200)
    store.write("a", "hidden")
    assert "hidden" not in str(stores.rest_of(stream))
    assert holder(node, token["token"], "demoted").put("a", "2").status in (403, 404)
    expect(holder(node, token["token"]).request("GET", "/v1/tokens"), 403)


def test_the_last_administrator_stays(make_cluster: MakeCluster) -> None:
    cluster = make_cluster(1).require_tokens()
    admin = cluster.nodes[0].client()
    (own,) = tokens(admin).values()
    other = create(admin, "other", "admin", ttl="1h")
    expect(update(admin, own, "write "), 409)
    expect(update(admin, own, ttl="1h"), 409)
    expect(update(admin, other, ttl=None), 200)
    expect(update(admin, own, "write "), 200)
    expect(update(admin, own, "admin"), 403)
    expect(holder(cluster.nodes[0], other["token"]).request("DELETE", f"/v1/tokens/{other['id']}"), 409)


def test_the_token_of_the_file_cannot_be_updated(make_cluster: MakeCluster, directory: str) -> None:
    path, secret = pathlib.Path(directory, "admin.token"), f"cairn_{secrets.token_hex(32)}"
    path.touch(0o600)
    path.write_text(secret, encoding="ascii")
    admin = holder(make_cluster(1, ["--admin-token-file", str(path)]).nodes[0], secret)
    (own,) = tokens(admin).values()
    create(admin, "other", "admin")
    assert "--admin-token-file" in expect(update(admin, own, "read a"), 409).json["detail"]


def test_the_audit_log_has_the_name_and_rights_of_a_token(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer:
        cluster = make_cluster(1, ["--issuers", write_issuers(directory, ci=issuer.settings())], start=False)
        log = AuditLog(cluster.nodes[0])
        admin = cluster.start().require_tokens().nodes[0].client()
        for members in ({}, {"issuer": "ci", "claims": {"team": "a"}}):
            token = create(admin, "leaked", "read a/", **members)
            expect(update(admin, token, "read a/", "write b/"), 200)
            expect(update(admin, token, ttl="1h"), 200)
            revoke(admin, token)
            lines, both = log.lines("/v1/tokens")[-4:], ["read a/", "write b/"]
            assert [(line["method"], line["target"]["name"], rights(line["target"])) for line in lines] == [
                ("POST", "leaked", ["read a/"]), ("PATCH", "leaked", both), ("PATCH", "leaked", both),
                ("DELETE", "leaked", both)], lines
            assert all(line["name"] == token["id"] and members.items() <= line["target"].items() for line in lines), lines


def test_a_store_cannot_imitate_an_administrator_of_the_cluster(token_cluster: harness.Cluster) -> None:
    node = token_cluster.nodes[0]
    stores.create(token_cluster, "alike").write("first", "")
    operator = holder(node, create(node.client(), "operator", "admin")["token"], "alike")
    namesake = holder(node, create(operator, "operator", "admin")["token"])
    assert [author(each, "a") for each in (operator, namesake)] == ["cluster:operator", "operator"]
    assert [whoami(each)["by"] for each in (operator, namesake)] == ["cluster:operator", "operator"]
    assert author(holder(node, operator.token), "alike") == "operator"
    expect(namesake.request("POST", "/v1/tokens", {"name": "cluster:operator", "grants": grants("admin")}), 400)
    with etcd.client(node, token=namesake.token) as client:
        assert etcd.error_of(client.call, "UserAdd", name="cluster:operator", password="a password").code \
            == etcd.INVALID_ARGUMENT


def test_updates_and_identities_need_version_26(directory: str) -> None:
    if previous_version.VERSION >= 26:
        raise unittest.SkipTest("this program serves no earlier version")
    with StandInIssuer() as issuer:
        path = write_issuers(directory, ci=issuer.settings(client_id=AUDIENCE))
        cluster = previous_version.Cluster(1, ["--issuers", path, "--upgrade-delay", "1h"])
        try:
            node = cluster.start().require_tokens().nodes[0]
            admin = node.client()
            token = create(admin, "web", "read a")
            before = tokens(admin)
            bound = {"name": "bound", "issuer": "ci", "claims": {"a": "b"}, "grants": grants("read a")}
            for response in (update(admin, token, "read b"), admin.request("POST", "/v1/tokens", bound)):
                assert response.status == 503 and "upgrade is finished" in response.json["detail"], response
            sign_in = holder(node, "").request("POST", "/v1/authenticate", issuer.authenticate_body("ci", {"a": "b"}))
            assert sign_in.status >= 400 and tokens(admin) == before, sign_in
        finally:
            cluster.stop()


def test_the_author_has_no_mark_before_version_26() -> None:
    if previous_version.VERSION >= 26:
        raise unittest.SkipTest("this program serves no earlier version")
    cluster = previous_version.Cluster(1, ["--upgrade-delay", "1h"])
    try:
        node = cluster.start().require_tokens().nodes[0]
        stores.create(cluster, "team").write("first", "")
        operator = holder(node, create(node.client(), "operator", "admin")["token"], "team")
        assert author(operator, "a") == whoami(operator)["by"] == "operator"
    finally:
        cluster.stop()
