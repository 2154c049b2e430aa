"""A plan reads and writes only with the caller's rights, and in the caller's store."""
import stores
from audit_log import AuditLog
from client import Client
from plans import carry_out, changes_at, contents, outline, preview, ready, send, write
from stores import expect

SECRET = "hush"


def client_with(cluster, *grants: str) -> Client:
    client = cluster.nodes[-1].client()
    client.token, _ = cluster.create_token(*grants, node=cluster.nodes[-1])
    return client


def check_refused(client: Client, route: str, **members) -> None:
    for dry_run in (True, False):
        response = expect(send(client, route, dry_run=dry_run, **members), 403, "not_permitted")
        assert SECRET.encode() not in response.body, response


def test_read_access_is_enough_only_for_a_dry_run(token_cluster, name):
    admin, p = ready(token_cluster), f"{name}/"
    good = write(admin, {p + "a/x": "1", p + "b/x": "1"})
    bad = write(admin, {p + "b/x": "2"})
    reader, writer = client_with(token_cluster, f"read {p}"), client_with(token_cluster, f"read {p}a/", f"write {p}b/")
    copy = {"source": p + "a/", "to": p + "b/", "overwrite": True}
    for route, members in (("undo", {"indexes": [bad]}), ("revert", {"prefix": p, "to": good}), ("copy", copy),
                           ("rename", copy)):
        assert outline(preview(reader, route, **members), p)["b/x"] == "updated"
        expect(send(reader, route, **members), 403, "not_permitted")
    expect(send(writer, "rename", **copy), 403)
    assert contents(admin, p) == {"a/x": "1", "b/x": "2"}
    index = carry_out(writer, "copy", **copy)["index"]
    assert [change["by"] for change in changes_at(admin, index)] == ["limited"]
    carry_out(writer, "undo", indexes=[index])
    (conflict,) = expect(send(writer, "undo", indexes=[good], names=[p + "b/x"]), 409).json["conflicts"]
    assert conflict["by"] == "limited"


def test_nothing_unreadable_is_revealed(token_cluster, name):
    admin, p = ready(token_cluster), f"{name}/"
    start = write(admin, {p + "own/a": "1"})
    mixed = write(admin, {p + "own/a": "2", f"{p}other/{SECRET}": SECRET})
    foreign = write(admin, {f"{p}other/{SECRET}": f"{SECRET} again", p + "other/known": SECRET}, comment=SECRET)
    client = client_with(token_cluster, f"write {p}own/")
    for indexes in ([mixed], [f"{start}-{foreign}"]):
        check_refused(client, "undo", indexes=indexes)
    assert SECRET.encode() not in expect(send(client, "undo", indexes=[foreign]), 404).body
    check_refused(client, "undo", indexes=[mixed], names=[p + "own/a"], skip_conflicts=True)
    for members in ({"prefix": p}, {"prefix": p + "other/"}, {"prefix": p + "missing/"}, {"name": p + "other/known"},
                    {"name": p + "other/missing"}, {"all": True}, {"prefix": p + "own/", "name": p + "other/known"}):
        check_refused(client, "revert", to=start, **members)
    for route in ("copy", "rename"):
        for own, other in (("own/", "other/"), ("own/", "missing/"), ("own/a", "other/known"), ("own/a", "other/missing")):
            check_refused(client, route, source=p + other, to=p + own)
            check_refused(client, route, source=p + own, to=p + other)
    assert outline(carry_out(client, "revert", prefix=p + "own/", to=start), p) == {"own/a": "updated"}


def test_an_unreadable_value_keeps_its_lease_and_its_name(token_cluster, name):
    admin, p = ready(token_cluster), f"{name}/"
    start = write(admin, {p + "own/start": ""})
    created = write(admin, {p + "own/lease": ""})
    admin.put(p + SECRET, SECRET, lease=p + "own/lease")
    client = client_with(token_cluster, f"write {p}own/")
    for route, members in (("undo", {"indexes": [created]}), ("revert", {"prefix": p + "own/", "to": start}),
                           ("rename", {"source": p + "own/lease", "to": p + "own/new"})):
        for dry_run in (True, False):
            plan = carry_out(client, route, dry_run=dry_run, **members)
            assert list(outline(plan).values()) == ["lease"] and SECRET not in str(plan), plan
    expect(admin.get(p + SECRET), 200)


def test_a_token_with_several_folders_undoes_a_change_of_them_all(token_cluster, name):
    ready(token_cluster)
    client = client_with(token_cluster, f"write a-{name}/", f"write z-{name}/")
    index = write(client, {f"{folder}-{name}/{number}": "" for folder in "az" for number in range(20)})
    planned_at = preview(client, "undo", indexes=[index])["index"]
    write(token_cluster.nodes[0].client(), {f"m-{name}": SECRET})
    assert len(carry_out(client, "undo", indexes=[index], planned_at=planned_at)["changes"]) == 40


def test_a_replay_for_another_token_has_no_unreadable_names(token_cluster, name):
    admin, key = ready(token_cluster), {"Idempotency-Key": name}
    index = write(admin, {f"{name}/{SECRET}": ""})
    expect(send(admin, "undo", key, indexes=[index]), 200)
    again = expect(send(client_with(token_cluster, "write elsewhere/"), "undo", key, indexes=[index]), 200)
    assert again.json["truncated"] and SECRET.encode() not in again.body


def test_a_plan_stays_in_its_store(token_cluster, name):
    admin = ready(token_cluster)
    write(admin, {"a/x": SECRET})
    shop = stores.create(token_cluster, "shop")
    tenant = shop.with_token().client()
    expect(send(tenant, "copy", source="a/", to="b/"), 404, "no_such_value")
    expect(tenant.request("POST", "/v1/copy?store=default", {"from": "a/", "to": "b/"}), 403)
    write(tenant, {"a/x": "own"})
    index = expect(admin.request("POST", "/v1/rename?store=shop", {"from": "a/", "to": "b/"}), 200).json["index"]
    assert shop.contents() == {"b/x": "own"} and contents(admin, "a/") == {"x": SECRET}
    carry_out(tenant, "undo", indexes=[index])
    assert shop.contents() == {"a/x": "own"}
    expect(admin.request("PATCH", "/v1/stores/shop", {"suspended": True}), 200)
    expect(send(tenant, "copy", source="a/", to="b/"), 503, "store_suspended")


def test_refusals_are_audited_and_no_plan_is_written_without_a_line(make_cluster):
    cluster = make_cluster(1, start=False)
    audit = AuditLog(cluster.nodes[0])
    admin = ready(cluster.start().require_tokens())
    write(admin, {"a": ""})
    expect(send(client_with(cluster, "read "), "copy", source="a", to="b"), 403)
    assert [(line["token_name"], line["status"]) for line in audit.lines("/v1/copy")] == [("limited", 403)]
    with audit.failing():
        expect(send(admin, "copy", source="a", to="b"), 503, "audit_log_failed")
    expect(admin.get("b"), 404)
