"""A dry run says whether applying it would be refused, and a plan knows its names."""
from audit_log import AuditLog
from plans import carry_out, numbered, preview_pages, ready, send, write
from stores import expect


def check_refusal(client, route, reason, **members):
    """Applies the plan, which must end as its dry runs have said."""
    refusals = [carry_out(client, route, dry_run=True, limit=limit, **members).get("refusal") for limit in (1, 1000)]
    applied = send(client, route, **members)
    assert refusals[0] == refusals[1]
    assert (refusals[0] or {}).get("reason") == applied.json.get("reason") == reason, (refusals, applied)
    assert applied.status == (refusals[0] or {"status": 200})["status"]


def test_a_plan_beyond_one_transaction(make_cluster):
    client = ready(make_cluster(1, ["--unsafe-no-fsync", "--max-value-bytes", "100000"]))
    write(client, numbered("a/", 5001, ""))
    check_refusal(client, "rename", "too_many_changes", source="a/", to="b/")
    check_refusal(client, "copy", None, source="a/", to="b/")
    for number in range(10):
        write(client, {f"large/{number}": "x" * 100_000})
    check_refusal(client, "copy", "too_many_changes", source="large/", to="larger/")
    check_refusal(client, "sync", "value_too_large", prefix="c/", values={"a": "", "z": "x" * 100_001})


def test_rights_and_quotas(make_cluster):
    cluster = make_cluster(1, ["--max-data-bytes", "10000"]).require_tokens()
    admin, client = ready(cluster), cluster.nodes[0].client()
    grants = [{"prefix": "", "access": "read"}, {"prefix": "team/", "access": "write", "max_bytes": 1000}]
    client.token = admin.request("POST", "/v1/tokens", {"name": "team", "grants": grants}).json["token"]
    index = write(admin, {"team/a": "x", "z": "x"})
    check_refusal(client, "undo", "not_permitted", indexes=[index])
    assert '"z"' in carry_out(client, "undo", dry_run=True, indexes=[index])["refusal"]["detail"]
    fitting = {"a": "", "b": "x" * (1000 - 2 * 206)}
    check_refusal(client, "sync", "grant_full", prefix="team/", values=fitting, comment="!")
    check_refusal(client, "sync", None, prefix="team/", values=fitting)
    check_refusal(admin, "sync", "store_full", prefix="other/", values={"a": "", "b": "x" * 9000})
    check_refusal(client, "revert", None, prefix="team/", to=index)


def test_a_refusal_is_no_line_of_the_audit_log(make_cluster):
    cluster = make_cluster(1, start=False)
    log = AuditLog(cluster.nodes[0])
    cluster.start().require_tokens()
    client = ready(cluster)
    client.token, _ = cluster.create_token("read ")
    assert carry_out(client, "sync", dry_run=True, prefix="app/", values={"a": "1"})["refusal"]["status"] == 403
    write(cluster.nodes[0].client(), {"last": ""})
    assert log.lines("last") and not log.lines("app/")


def test_a_name_that_the_plan_lacks(cluster, name):
    client, p = ready(cluster), f"{name}/"
    good = write(client, {p + "staging/pool": "1", p + "staging/a": "1"})
    bad = write(client, {p + "staging/pool": "2", p + "staging/a": "2"})
    names = [p + "staging/a", p + "staging/pol", p + "staging/pool"]
    for route, members in (("copy", {"source": p + "staging/", "to": p + "prod/"}), ("undo", {"indexes": [bad]}),
                           ("revert", {"prefix": p, "to": good}),
                           ("sync", {"prefix": p + "staging/", "values": {"a": 3, "pool": 3}})):
        for more in ({}, {"dry_run": True}, {"dry_run": True, "limit": 1}):
            assert "staging/pol" in expect(send(client, route, names=names, **members, **more), 404,
                                           "no_such_value").json["detail"]
        assert sum(len(page["changes"]) for page in preview_pages(client, route, names=names[::2], limit=1, **members)) == 2
