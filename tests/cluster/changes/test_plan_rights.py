"""A plan needs a working audit log. tests/scripts/plans has the rules."""
from audit_log import AuditLog
from client import Client
from plans import ready, send, write
from stores import expect


def client_with(cluster, *grants: str) -> Client:
    client = cluster.nodes[-1].client()
    client.token, _ = cluster.create_token(*grants, node=cluster.nodes[-1])
    return client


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
