"""The audit log and the headers of writes, beyond the rules that test_service_rules.py checks on every transport."""
import contextlib
import json
import os
import socket
import time

import cluster as harness
import metrics
from access_logs import TRACE, TRACEPARENT, logging_cluster, wait_for_line
from audit_log import AuditLog
from client import raw_exchange, wait_until
from stream_socket import Socket, text
from transports import HTTP_WRITERS, Caller, Put, patience, reset


def audited_node(make_cluster):
    cluster = make_cluster(1, start=False)
    log = AuditLog(cluster.nodes[0])
    cluster.start().wait_for_transactions()
    return cluster.nodes[0], log


def operations_of(line):
    return [(operation["type"], operation["name"]) for operation in line.get("operations", [])]


def test_a_write_behind_a_long_poll_has_its_line_after_a_reset(make_cluster):
    node, log = audited_node(make_cluster)
    client = node.client()
    index = client.put("polled", "x").json["index"]
    for number in range(10):
        with socket.create_connection((node.host, node.http_port), patience()) as connection:
            connection.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
            connection.recv(4096)
            poll = f"GET /v1/values/polled?after={index}&wait=50ms HTTP/1.1\r\nHost: localhost\r\n\r\n"
            put = f"PUT /v1/raw/put/{number} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx"
            connection.sendall((poll + put).encode())
            if number % 2:  # the node may drop the write of an earlier reset, but has begun this one
                connection.recv(4096)
            reset(connection)
    assert client.get("polled", f"?after={index}&wait=50ms").status == 304  # it ends after the others
    client.close()
    wait_until(lambda: metrics.of(node)["cairn_http_connections"].value() == 1, patience(), "the connections are gone")

    def has_all_lines():
        applied = sorted(node.values("put/"))
        return applied and applied == sorted(line["name"] for line in log.lines("put/"))

    wait_until(has_all_lines, patience(), "each applied write has one line")


def test_administrative_requests_have_one_line_with_their_status(make_cluster):
    node, log = audited_node(make_cluster)
    _, token_id = node.cluster.require_tokens().create_token("read a/")
    client = node.client()
    for method, target, body, status in (
            ("GET", "/v1/tokens", None, 200), ("POST", "/v1/tokens", {"name": "x", "grants": [{"access": "admin"}]}, 201),
            ("POST", "/v1/tokens", {}, 400), ("PATCH", f"/v1/tokens/{token_id}", {"ttl": "1h"}, 200),
            ("DELETE", f"/v1/tokens/{token_id}", None, 200),
            ("DELETE", f"/v1/tokens/{token_id}", None, 404), ("POST", "/v1/session", None, 201),
            ("DELETE", "/v1/session", None, 204), ("POST", "/v1/cluster/snapshot", None, 200),
            ("GET", "/v1/cluster/backup", None, 200), ("POST", "/v1/cluster/leader", {"id": 1}, 200),
            ("POST", "/v1/cluster/members", {"id": 1, "raft": node.raft_address}, 200),
            ("DELETE", "/v1/cluster/members/9", None, 404)):
        before = len(log.lines())
        answer = client.request(method, target, body)
        lines = [(line["method"], line["status"]) for line in log.lines()[before:]]
        assert answer.status == status and lines == [(method, status)], (target, answer, lines)


def test_the_line_of_a_transaction_has_its_operations_and_real_names(make_cluster):
    node, log = audited_node(make_cluster)
    client = node.client()
    operations = [{"get": {"name": "a/read"}}, {"check": {"name": "a/absent", "index": 0}},
                  {"delete": {"name": "a/old"}}, {"put": {"name": "a/new", "value": "x"}}]
    index = client.request("POST", "/v1/txn", {"operations": operations}).json["index"]
    line = log.lines()[-1]
    assert (line["name"], line["index"], line["status"]) == ("a/old", index, 200), line
    assert operations_of(line) == [("get", "a/read"), ("check", "a/absent"), ("delete", "a/old"), ("put", "a/new")], line

    assert client.request("POST", "/v1/txn", {"operations": [{"check": {"name": "a/new", "index": 0}}]}).status == 412
    line = log.lines()[-1]
    assert (line["name"], line["status"], operations_of(line)) == ("a/new", 412, [("check", "a/new")]), line


def test_a_transaction_on_a_websocket_cannot_choose_its_name_in_the_log(make_cluster):
    node, log = audited_node(make_cluster)
    assert node.client().put("a/prod/db", "x").status == 201
    with contextlib.closing(Socket(node)) as one:
        one.say(id=1, name="b/payroll", txn={"operations": [{"deletePrefix": {"prefix": "a/prod/"}}]})
        assert "output" in one.hear() and not node.values("a/")
    line = log.lines()[-1]
    assert (line["name"], operations_of(line)) == ("a/prod/", [("delete_prefix", "a/prod/")]), line
    assert not log.lines("payroll")


def test_a_write_with_an_id_in_use_is_refused_like_any_other(make_cluster, name):
    node, log = audited_node(make_cluster)
    with contextlib.closing(Socket(node)) as one:
        assert one.ask(id=1, subscribe={"name": "other", "kind": "watch"})["type"] == "value"
        error = one.ask(id=1, name=name, input={"set": {"value": text("x")}})["error"]
    statuses = [line["status"] for line in log.lines(name)]
    assert (error["status"], error.get("outcome"), statuses) == (400, "not_applied", [400]), (error, statuses)


def test_a_write_with_a_body_over_the_limit_has_its_line(make_cluster, name):
    node, log = audited_node(make_cluster)
    head = f"PUT /v1/raw/{name} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100000000\r\nExpect: 100-continue\r\n\r\n"
    received, _ = raw_exchange(node.http_port, head.encode(), patience())
    assert received.startswith(b"HTTP/1.1 413 "), received
    assert [line["status"] for line in log.lines(name)] == [413], log.lines()


def test_the_line_of_an_applied_write_is_written_late_or_goes_to_the_log(make_cluster):
    node, log = audited_node(make_cluster)
    name, answer = log.fail()
    assert answer.json["outcome"] == "unknown" and node.client().get(name).status == 200, answer
    log.repair()
    assert [line["status"] for line in log.lines(name)] == [201]

    name, _ = log.fail()
    node.terminate()
    missing = [line for line in node.log_tail().splitlines() if "missing from the audit log" in line]
    assert len(missing) == 1 and name in missing[0] and not log.lines(name), missing


def ask_without_token(node, address, count):
    """For paths of almost 8 KiB."""
    request = f"GET /v1/values/{'n' * 8000} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()
    with socket.create_connection((node.host, node.http_port), patience(), (address, 0)) as connection:
        for _ in range(count):
            connection.sendall(request)
            received = b""
            while not received.endswith(b"}"):
                more = connection.recv(4096)
                assert more, received
                received += more
            assert received.startswith(b"HTTP/1.1 401 "), received


def test_the_lines_of_strangers_are_short_and_limited(make_cluster, name):
    node, log = audited_node(make_cluster)
    node.cluster.require_tokens()
    addresses, each = [f"127.0.1.{number}" for number in range(1, 17)], 150
    began = time.monotonic()
    ask_without_token(node, addresses[0], each)
    assert 100 <= len(log.lines_from(addresses[0])) <= 101 + (time.monotonic() - began)
    for finish in [harness.in_background(lambda a=a: ask_without_token(node, a, each)) for a in addresses[1:]]:
        finish()
    lines = log.lines("nnnn")
    assert 1000 <= len(lines) <= 1001 + 10 * (time.monotonic() - began), len(lines)
    assert {line["name"] for line in lines} == {("/v1/values/" + "n" * 100)[:100] + "…"}

    wait_until(lambda: len(lines) + sum(line["omitted"] for line in log.lines('"omitted"')) == len(addresses) * each,
               patience(), "the rest is counted")
    assert len(log.lines('"omitted"')) <= 2 + (time.monotonic() - began)
    assert os.path.getsize(log.file) < 500_000

    # Clients with a token lose no line, even at the same address.
    writer = Put(Caller(node, node.cluster.token, addresses[0]))
    writer.send(name, "x")
    assert writer.answer().status == 201 and [line["status"] for line in log.lines(name)] == [201]


def test_every_write_has_server_timing_and_takes_its_ids_to_the_leader(make_cluster, directory, name):
    cluster = logging_cluster(make_cluster, directory)
    cluster.wait_for_transactions()
    follower, leader = cluster.followers()[0], cluster.leader()
    client = follower.client()
    steps = {}
    for transport in HTTP_WRITERS:
        client.put(name, "x")
        with contextlib.closing(transport(Caller(follower, None, "127.0.0.1"))) as writer:
            writer.send(name, "y", headers={"X-Request-Id": transport.__name__, "traceparent": TRACEPARENT})
            assert writer.answer().status == 200
        timing = writer.response.headers.get("Server-Timing", "")
        steps[transport.__name__] = [part.partition(";")[0] for part in timing.split(", ")]
    assert steps == dict.fromkeys(steps, ["queue", "forward", "commit", "total"]), json.dumps(steps)
    for request_id in steps:
        assert wait_for_line(leader, request_id, method="FORWARD")["trace_id"] == TRACE


def test_web_pages_can_send_and_read_a_request_id(make_cluster, name):
    origin = {"Origin": "https://app.example.com"}
    client = make_cluster(1, ("--allowed-origin", origin["Origin"])).nodes[0].client()
    preflight = client.request("OPTIONS", f"/v1/values/{name}", headers={
        **origin, "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x-request-id"})
    assert "X-Request-Id" in preflight.headers["Access-Control-Allow-Headers"].split(", "), preflight
    answer = client.put(name, "x", headers={**origin, "X-Request-Id": "mine"})
    assert answer.headers["X-Request-Id"] == "mine", answer
    assert "X-Request-Id" in answer.headers["Access-Control-Expose-Headers"].split(", "), answer


def test_if_none_match_does_not_confirm_an_old_deadline(make_cluster, name):
    cluster = make_cluster(1)
    cluster.wait_for_transactions()
    client = cluster.nodes[0].client()
    known = {"If-None-Match": client.put(name, "x").headers["ETag"]}
    assert client.get(name, headers=known).status == 304
    deadlines = []
    for ttl in ("1h", "2h"):
        assert client.request("PATCH", f"/v1/values/{name}", {"ttl": ttl}).headers["ETag"] == known["If-None-Match"]
        answer, raw = client.get(name, headers=known), client.request("GET", f"/v1/raw/{name}", headers=known)
        assert (answer.status, raw.status) == (200, 200) and "Cairn-Expire" in raw.headers, (answer, raw)
        deadlines.append(answer.json["expire"])
    assert deadlines[0] < deadlines[1]
    assert client.get(name, headers={"If-None-Match": "*"}).status == 304


def test_a_weak_if_match_never_matches_and_says_so(make_cluster, name):
    cluster = make_cluster(1)
    cluster.wait_for_transactions()
    client = cluster.nodes[0].client()
    tag = client.put(name, "x").headers["ETag"]
    for method, body in (("PUT", {"value": "y"}), ("PATCH", {"ttl": "1h"}), ("DELETE", None), ("GET", None)):
        answer = client.request(method, f"/v1/values/{name}", body, {"If-Match": f"W/{tag}"})
        assert answer.status == 412 and "weak" in answer.json["detail"] and "W/" in answer.json["detail"], answer
    assert "weak" not in client.put(name, "y", headers={"If-Match": '"1"'}).json["detail"]
    assert client.get(name, headers={"If-None-Match": f"W/{tag}"}).status == 304
    assert client.put(name, "y", headers={"If-Match": tag}).status == 200
