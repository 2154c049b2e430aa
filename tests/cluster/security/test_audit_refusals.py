"""A request that changes nothing takes one line of at most 8 KiB in the audit log."""
import contextlib
import json

import etcd
from audit_log import AuditLog
from client import bearer, quoted
from plans import numbered, operations_for, ready, send, transact, write
from stores import expect
from stream_socket import Socket, text

LINE_BYTES_MAX = 8192
COUNT = 100


def audited_cluster(make_cluster, **options):
    """Returns the log, a client of the administrator, and a client that can only read."""
    cluster = make_cluster(1, start=False, **options)
    log = AuditLog(cluster.nodes[0])
    admin = ready(cluster.start().require_tokens())
    reader = cluster.nodes[0].client(60)
    reader.token = cluster.create_token("read ")[0]
    return log, admin, reader


@contextlib.contextmanager
def one_bounded_line(log, status, operations):
    start = log.file.stat().st_size
    yield
    added = log.file.read_bytes()[start:]
    assert added.count(b"\n") == 1 and len(added) <= LINE_BYTES_MAX, (added.count(b"\n"), len(added))
    line = json.loads(added)
    assert line["status"] == status and line.get("name", line.get("name_base64")), line
    assert len(line.get("operations", ())) + line.get("omitted_operations", 0) == operations, line


def test_refused_plans(make_cluster):
    log, admin, reader = audited_cluster(make_cluster)
    write(admin, numbered("few/", COUNT, "x"))
    for letter in ("n", "\x01", "\u202e"):
        folder = letter * (4000 // len(letter.encode())) + "/"
        for route in ("copy", "rename"):
            with one_bounded_line(log, 403, 2 * COUNT):
                expect(send(reader, route, source="few/", to=folder, comment='"' * 500), 403)
        index = write(admin, numbered(folder, COUNT, "x"))
        assert [each["name"] for each in log.lines()[-1]["operations"]] == list(numbered(folder, COUNT, "x"))
        with one_bounded_line(log, 200, 0):
            assert not expect(send(reader, "copy", source="few/", to=folder), 200).json["changes"]
        with one_bounded_line(log, 403, COUNT):
            expect(send(reader, "undo", indexes=[index]), 403)
        with one_bounded_line(log, 403, COUNT):
            expect(send(reader, "revert", prefix=folder, to=index - 1), 403)


def test_refused_writes_and_transactions_that_only_read(make_cluster):
    log, admin, reader = audited_cluster(make_cluster, etcd=True)
    names = numbered("\x01" * 4000, COUNT, "x")
    with one_bounded_line(log, 403, 0):
        expect(reader.request("PUT", "/v1/raw/?name=" + quoted("\x01" * 4096), "x"), 403)
    with one_bounded_line(log, 403, 0):
        expect(reader.request("PUT", "/v1/raw/?name=" + "%FF" * 4096 + "&comment=" + "%22" * 500, "x"), 403)
    with one_bounded_line(log, 403, COUNT):
        expect(transact(reader, operations_for(names)), 403)
    with one_bounded_line(log, 200, COUNT):
        expect(transact(reader, [{"get": {"name": name}} for name in names]), 200)
    with one_bounded_line(log, 412, COUNT + 1):
        expect(transact(admin, [*operations_for(names), {"check": {"name": "absent", "index": 1}}]), 412)
    with contextlib.closing(Socket(log.node, header=bearer(reader.token))) as socket:
        puts = [{"put": {"name": name, "value": text("x")}} for name in list(names)[:10]]
        with one_bounded_line(log, 403, len(puts)):
            assert socket.ask(id=1, txn={"operations": puts})["error"]["status"] == 403
    with etcd.client(log.node, token=reader.token) as client, one_bounded_line(log, 403, COUNT):
        puts = [{"request_put": {"key": name}} for name in names]
        assert etcd.error_of(client.call, "Txn", success=puts).code == etcd.PERMISSION_DENIED


def test_a_refusal_with_ordinary_names_lists_them_all(make_cluster):
    log, _, reader = audited_cluster(make_cluster)
    names = numbered("app/", COUNT, "x")
    expect(transact(reader, operations_for(names), comment="release"), 403)
    line = log.lines()[-1]
    assert [each["name"] for each in line["operations"]] == list(names), line
    assert line["comment"] == "release" and "omitted_operations" not in line, line
