"""The access log, request ids and traces."""
import os
import signal

import cluster as harness
import metrics
from access_logs import TRACE, TRACEPARENT, lines_of, logging_cluster, wait_for_line
from audit_log import AuditLog
from client import quoted, raw_exchange, wait_until


@harness.quick
def test_lines_ids_and_traces(make_cluster, directory, name):
    cluster = logging_cluster(make_cluster, directory)
    follower, leader = cluster.followers()[0], cluster.leader()
    client = follower.client()
    answer = client.put(name, "x", headers={"X-Request-Id": "mine-1", "traceparent": TRACEPARENT})
    assert answer.headers["x-request-id"] == "mine-1", answer.headers
    line = wait_for_line(follower, "mine-1")
    assert line["trace_id"] == TRACE and line["method"] == "PUT" and line["status"] == 201, line
    assert line["route"] == "/v1/values/{name}" and line["target"] == f"/v1/values/{quoted(name)}", line
    assert line["bytes"] == len(answer.body) and line["index"] == answer.json["index"], line
    assert line["node"] == follower.id and line["remote"].startswith("127.0.0.1:") and line["duration_ms"] > 0, line
    passed_on = wait_for_line(leader, "mine-1", method="FORWARD")
    assert passed_on["trace_id"] == TRACE and passed_on["remote"] == f"node {follower.id}", passed_on
    assert passed_on["index"] == line["index"] and passed_on["duration_ms"] <= line["duration_ms"] + 1, passed_on
    # One that we make, and ids and traces that count as none.
    answer = client.get(name, headers={"X-Request-Id": "not one", "traceparent": "00-" + "0" * 32 + "-1-01"})
    made = answer.headers["x-request-id"]
    assert made != "not one" and len(made) == 24, made
    assert "trace_id" not in wait_for_line(follower, made)
    # What could not be understood has a line, too, without what was sent.
    raw_exchange(follower.http_port, b"GET /secret\x01 HTTP/1.1\r\nHost: a\r\n\r\n")
    wait_until(lambda: any(l["status"] == 400 and l["target"] == "" for l in lines_of(follower.access_log)), 10, "a line")
    stream = follower.stream(f"/v1/watch/{name}")
    stream.next()
    wait_until(lambda: any(l["status"] == 101 for l in lines_of(follower.access_log)), 10, "the stream's line")
    stream.close()


def test_only_harmless_parts_of_a_target_are_logged(make_cluster, directory):
    cluster = make_cluster(1, ("--log-format", "json"), start=False, etcd=True)
    node = cluster.nodes[0]
    node.access_log, audit = os.path.join(directory, "access"), AuditLog(node)
    node.environment["CAIRN_ACCESS_LOG"] = node.access_log
    secret = cluster.start().require_tokens().token
    http, etcd, token = node.http_port, node.etcd_port, f"Authorization: Bearer {secret}\r\n"
    parameters = [*query_parameters(harness.openapi_document())]
    documented = "/v1/values?" + "&".join(f"{name}=1" for name in sorted({*parameters} - {"search"}))
    assert "search" in parameters and "prefix=1" in documented
    for number, (port, line, headers, logged) in enumerate((
            (http, f"GET /v1/values/a?access_token={secret}", "", "/v1/values/a?..."),
            (http, f"GET /v1/values/a&access_token={secret}", "", "/v1/values/a&..."),
            (http, f"GET /v1/values?prefix=a/&search={secret}&limit=5", token, "/v1/values?prefix=a/&limit=5&..."),
            (http, f"GET /v1/values?%73earch={secret}&{secret}", token, "/v1/values?..."),
            (http, f"GET /v1/values?limit=5?token={secret};key={secret}", token, "/v1/values?limit=5&..."),
            (http, f"POST /v1/cluster/snapshot?token={secret}", token, "/v1/cluster/snapshot?..."),
            (http, f"PUT /{secret}/v1/values/a", "Transfer-Encoding: chunked\r\n", "..."),
            (http, f"DELETE /v1/tokens/{secret}", token, "..."),
            (http, f"DELETE /v1/tokens/{secret}", "", "..."),
            (http, "DELETE /v1/tokens/9f86d081884c7d65", token, "/v1/tokens/9f86d081884c7d65"),
            (http, f"{secret}GET /livez", "", "/livez"),
            (http, f"GET {documented}", token, documented),
            (etcd, f"POST /v3/kv/range?token={secret}", "", "/v3/kv/range?..."),
            (etcd, f"GET /health?serializable=true&token={secret}", "", "/health?serializable=true&..."),
            (etcd, f"GET /v2/keys/{secret}", "", "..."))):
        head = f"{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nX-Request-Id: id-{number}\r\n{headers}\r\n"
        raw_exchange(port, head.encode(), 10 * harness.slowness, half_close=True)
        assert wait_for_line(node, f"id-{number}")["target"] == logged, number
    node.terminate()
    for log in (lines_of(node.access_log), audit.lines(), node.log_tail(1000)):
        assert secret[:30] not in str(log)


def query_parameters(part):
    """Yields the names of the query parameters in a part of the OpenAPI document."""
    if isinstance(part, dict) and part.get("in") == "query":
        yield part["name"]
    elif isinstance(part, (dict, list)):
        for inner in part.values() if isinstance(part, dict) else part:
            yield from query_parameters(inner)


def test_rotation_and_metrics(make_cluster, directory, name):
    cluster = logging_cluster(make_cluster, directory)
    node = cluster.nodes[0]
    client = node.client()
    client.put(name, "x", headers={"X-Request-Id": "before"})
    wait_for_line(node, "before")
    os.rename(node.access_log, node.access_log + ".1")
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: os.path.exists(node.access_log), 10, "a new file")
    client.put(name, "y", headers={"X-Request-Id": "after"})
    wait_for_line(node, "after")
    assert not any(l["request_id"] == "before" for l in lines_of(node.access_log))
    families = metrics.of(node)
    assert families["cairn_access_log_lines_total"].value() >= 2
    assert families["cairn_access_log_dropped_total"].value() == 0
    for i in range(100):
        client.put(name, str(i), headers={"X-Request-Id": f"last-{i}"})
    node.terminate()
    ids = {l["request_id"] for l in lines_of(node.access_log)}
    assert all(f"last-{i}" in ids for i in range(100)), "a clean stop loses no line"


def test_without_it_ids_come_back_only_when_sent(cluster, name):
    client = cluster.leader().client()
    assert "x-request-id" not in client.put(name, "x").headers
    assert "x-request-id" not in client.get(name, headers={"X-Request-Id": "not one"}).headers
    assert client.get(name, headers={"X-Request-Id": "mine"}).headers["x-request-id"] == "mine"


def test_who_changes_the_cluster_is_in_the_log(cluster):
    leader = cluster.leader()
    answer = leader.client().request("POST", "/v1/cluster/snapshot", headers={"X-Request-Id": "who-1"})
    assert answer.status == 200 and answer.headers["x-request-id"] == "who-1", answer
    wait_until(lambda: 'POST "/v1/cluster/snapshot" from 127.0.0.1:' in leader.log_tail()
               and "request_id=who-1" in leader.log_tail(), 10, "the log says who")


def test_a_log_that_cant_be_opened_is_said_at_the_start(make_cluster, directory):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    node.start("--access-log", os.path.join(directory, "missing", "log"))
    node.wait_end(1)
    assert "--access-log" in node.log_tail(), node.log_tail()
