"""The port of the etcd API: bad input, flow control and limits of gRPC and JSON, with clients on bare sockets."""
import contextlib
import gzip
import json
import os
import signal
import socket
import struct
import time

import cluster as harness
import etcd
import metrics
from client import raw_exchange, wait_until
from etcd_setup import begin_json
from raw_grpc import (CANCEL, CONTINUATION, DATA, DEADLINE_EXCEEDED, END_STREAM, ENHANCE_YOUR_CALM, INTERNAL_ERROR, NO_ERROR,
                      PING, PRIORITY, RST_STREAM, SETTINGS, RawGrpc, frame, framed)

OK = (0, "")
TOO_LARGE = (etcd.INVALID_ARGUMENT, "etcdserver: request is too large")
TOO_MANY = (etcd.RESOURCE_EXHAUSTED, "etcdserver: too many requests")
INTERNAL = 13
MIB = 1 << 20


def gauge(node, name):
    return metrics.of(node)[f"cairn_http_{name}"].value()


def wait_for_gauge(node, name, is_right):
    wait_until(lambda: is_right(gauge(node, name)), 15 * harness.slowness, f"{name} is as expected")


def request_bytes(path, body="", headers="", verb="POST", host="localhost"):
    return f"{verb} {path} HTTP/1.1\r\nHost: {host}\r\n{headers}Content-Length: {len(body)}\r\n\r\n{body}".encode()


def exchange(node, path, body="", headers="", **options):
    """The status and the body as it was sent."""
    data = request_bytes(path, body, headers + "Connection: close\r\n", **options)
    with socket.create_connection((node.host, node.etcd_port), 15 * harness.slowness) as connection:
        connection.sendall(data)
        head, _, rest = connection.makefile("rb").read().partition(b"\r\n\r\n")
    return int(head.split()[1]), rest


def test_bad_calls_get_a_status_and_leave_the_connection_usable(etcd_cluster, name):
    put = framed("Put", key=name, value="bad")
    with RawGrpc(etcd_cluster.nodes[1]) as client:
        for data, headers, code, http_status in [
                (put, {":method": "GET"}, etcd.INVALID_ARGUMENT, "405"),
                (put, {"content-type": "application/json"}, etcd.INVALID_ARGUMENT, "415"),
                (put, {":path": None}, etcd.INVALID_ARGUMENT, "200"),
                (put, {":late": "x"}, etcd.INVALID_ARGUMENT, "200"),
                (put, {":path": "/etcdserverpb.KV/\xe4%"}, etcd.UNIMPLEMENTED, "200"),
                (put, {"grpc-timeout": "-1S"}, etcd.INVALID_ARGUMENT, "200"),
                (put, {"grpc-timeout": "123456789m"}, etcd.INVALID_ARGUMENT, "200"),
                (put, {"large": "x" * 20000}, etcd.RESOURCE_EXHAUSTED, "200"),
                (b"\1" + put[1:], {"grpc-encoding": "snappy"}, etcd.UNIMPLEMENTED, "200"),
                (b"\2" + put[1:], {}, etcd.INVALID_ARGUMENT, "200"),
                (b"", {}, etcd.INVALID_ARGUMENT, "200"),
                (put[:3], {}, etcd.INVALID_ARGUMENT, "200"),
                (put[:-1], {}, etcd.INVALID_ARGUMENT, "200"),
                (put + put, {}, etcd.INVALID_ARGUMENT, "200")]:
            call = client.finish(client.begin("Put", data, headers=headers))
            assert (call.status[0], call.headers[":status"]) == (code, http_status), (data, str(headers)[:80], call.headers)
        announced = client.finish(client.begin("Put", b"\0\xff\xff\xff\xff", ends=False))
        assert announced.status == TOO_LARGE
        client.wait(lambda: announced.reset == NO_ERROR)
        odd = {":authority": "#initially=[http://127.0.0.1:2379]", "grpc-timeout": "99999999H"}
        assert "kvs" not in client.call("Range", odd, key=name).messages("Range")[0]


def test_text_that_is_not_utf8_stays_out_of_the_log(etcd_cluster):
    node = etcd_cluster.nodes[0]
    with RawGrpc(node) as client:
        assert "unmarshalling" in client.finish(client.begin("Authenticate", b"\0\0\0\0\3\x0a\1\xff")).status[1]
    assert "UTF-8" not in node.log_tail()


def test_large_messages_pass_both_windows(etcd_cluster, name):
    value = os.urandom(MIB + MIB // 2)
    with RawGrpc(etcd_cluster.nodes[0], window=100) as client:
        assert client.call("Put", key=name, value=value).status == OK
        stream = client.begin("Range", framed("Range", key=name))
        client.wait(lambda: len(client.calls[stream].data) == 100)
        assert client.call("Range", key=name, count_only=True).status == OK, "an unread response stalls no other call"
        client.open_window(stream, 2 * MIB)
        assert client.finish(stream).messages("Range")[0]["kvs"][0]["value"] == value

        # Far more than one window, in messages of both sides of half a window.
        watch = client.begin("Watch", ends=False)
        client.open_window(watch, MIB)
        sizes = [30000, 33000, 10, 65000, 32000, 50000] * 2
        for size in sizes:
            client.send_data(watch, framed("Watch", create_request={"key": name, "filters": [0] * size}), False)
        client.wait(lambda: len(client.calls[watch].messages("Watch")) == len(sizes))


@harness.long
def test_streams_take_turns_and_can_all_be_cancelled(etcd_cluster, name):
    with RawGrpc(etcd_cluster.nodes[0]) as client:
        streams = [client.watch(key=name) for _ in range(1100)]
        for stream in streams:
            client.wait(lambda stream=stream: client.calls[stream].data)
        assert client.call("Put", key=name, value="x").status == OK
        for stream in streams:
            client.wait(lambda stream=stream: len(client.calls[stream].messages("Watch")) == 2)
        client.send(b"".join(frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)) for stream in streams))
        assert client.call("Put", key=name, value="x" * MIB).status == OK

    with RawGrpc(etcd_cluster.nodes[0], window=0) as client:
        calls = [client.calls[client.begin("Range", framed("Range", key=name))] for _ in range(2)]
        client.wait(lambda: all(call.headers for call in calls))
        client.send(frame(SETTINGS, payload=struct.pack(">HI", 4, 2 * MIB)))
        client.wait(lambda: any(call.is_over for call in calls))
        assert all(len(call.data) > MIB // 2 for call in calls)


def test_floods_of_frames_end_the_connection(etcd_cluster):
    node = etcd_cluster.nodes[1]
    for one in (frame(PING, payload=bytes(8)), frame(SETTINGS), frame(PRIORITY, 0, 9, bytes(5)), frame(DATA, 0, 1),
                frame(RST_STREAM, 0, 1, bytes(4))):
        with RawGrpc(node) as client:
            client.begin("Watch", ends=False)
            for _ in range(3):
                client.send(one * 300)
                client.ping()
            client.send(one * 900)
            client.wait_closed()
            assert client.goaway[1] == ENHANCE_YOUR_CALM, one
    with RawGrpc(node) as client:
        client.begin("Range", headers={"large": "x" * 40000}, ends=False)
        client.wait_closed()
        assert client.goaway[1] == ENHANCE_YOUR_CALM
    with RawGrpc(node) as client:
        stream, frames = client.head("Range", flags=0)
        client.send(frames + frame(CONTINUATION, 0, stream) * 2000)
        client.wait_closed()
    assert raw_exchange(node.etcd_port, b"PRI * HTTP/2.0\r\n\r\nnot the preface")[0] == b""


def test_json_requests(etcd_cluster):
    node = etcd_cluster.nodes[1]
    assert json.loads(exchange(node, "/version", verb="GET")[1])["etcdserver"] == "3.7.1"
    assert json.loads(exchange(node, "/health?serializable=true", verb="GET")[1])["health"] == "true"
    for path, body, status, code in [
            ("/v3beta/kv/put", '{"key":"anNvbg==","value":"fQ","prevKv":true,"new":{"a":"}\\""},"lease":null} x', 200, None),
            ("/v3/kv/range", '{"key":"anNvbg==","sort_order":1,"sort_target":"MOD","limit":"3"}', 200, None),
            ("/v3/maintenance/status", "", 200, None),
            ("/v3/kv/range", "", 400, 3), ("/v3/kv/range", "{", 400, 3), ("/v3/kv/range", "[]", 400, 3),
            ("/v3/kv/range", '{"key":"%"}', 400, 3), ("/v3/kv/txn", '{"success":[{"request_txn":' * 5000, 400, 3),
            ("/v3/watch", "{} x", 400, 3), ("/v3/watch", "{}" * 1001, 400, 3),
            ("/v3/kv/put", '{"key":"anNvbg==","value":"%s"}' % ("A" * 2200000), 400, 3),
            ("/v3/lease/revoke", '{"ID":4}', 404, 5), ("/v3/cluster/member/add", "{}", 501, 12), ("/v1/values", "", 404, 5)]:
        got, text = exchange(node, path, body)
        answer = json.loads(text)
        assert (got, answer.get("code")) == (status, code), (path, body[:80], text)
        assert answer.get("error") == answer.get("message")
    assert exchange(node, "/v3/kv/range", verb="GET")[0] == 405
    assert json.loads(exchange(node, "/v3/lease/grant", '{"TTL":30,"ID":9007199254740993}')[1])["ID"] == "9007199254740993"

    status, text = exchange(node, "/v3/lease/keepalive", '{"ID":9007199254740993}\n{"ID":"5"}')
    *parts, last, _, _ = text.split(b"\r\n")
    assert (status, last) == (200, b"0") and [int(size, 16) for size in parts[::2]] == [len(part) for part in parts[1::2]]
    assert [json.loads(part)["result"].get("TTL") for part in parts[1::2]] == ["30", None]
    with etcd.client(node) as client:
        for _ in range(2):
            assert client.request("POST", "/v3/lease/keepalive", b'{"ID":5}')[0] == 200
            assert client.connection.sock, "the connection outlives a stream"


def test_web_pages_cannot_use_json(etcd_cluster):
    node, put = etcd_cluster.nodes[0], '{"key":"cGFnZQ=="}'
    assert exchange(node, "/v3/kv/put", put, "Origin: https://other.example\r\n")[0] == 403
    assert exchange(node, "/v3/kv/put", put, "Sec-Fetch-Site: cross-site\r\n")[0] == 403
    status, text = exchange(node, "/v3/kv/put", put, "Origin: http://other.example\r\n", host="other.example")
    assert status == 403 and b"--allowed-host" in text
    with etcd.client(node) as client:
        assert client.get("page") is None
    for path in ("/version", "/health"):
        assert exchange(node, path, verb="GET", host="other.example")[0] == 200


def test_json_numbers_that_may_have_lost_digits_are_refused(etcd_cluster):
    node = etcd_cluster.nodes[0]
    large = 1798325412652345
    for number, exact in (("1e3", 1000), ("12.0", 12), ("9.9999999999999E+13", 10**14 - 1), (str(large), large),
                          ("1.798325412652345e15", large), ("1.7983254126523e+15", None), ("1e+14", None),
                          ("-1e+15", None), ("9007199254740993.0", None), ("1.5", None), ('"1.7983254126523e+15"', None)):
        status, text = exchange(node, "/v3/lease/timetolive", '{"a":"\\"1e20","ID":%s}' % number)
        assert (status, json.loads(text).get("ID")) == ((200, str(exact)) if exact else (400, None)), (number, text)
    status, text = exchange(node, "/v3/watch", '{"create_request":{"key":"YQ==","start_revision":1.7983254126523e+15}}')
    assert status == 400 and b"may have lost digits" in text


def compressed(message, change=lambda data: data):
    data = change(gzip.compress(message[5:]))
    return struct.pack(">BI", 1, len(data)) + data


def test_gzip_messages(etcd_cluster, name):
    encoding = {"grpc-encoding": "gzip"}
    with RawGrpc(etcd_cluster.nodes[0]) as client:
        def put(value, *change):
            message = compressed(framed("Put", key=name, value=value), *change)
            return client.finish(client.begin("Put", message, headers=encoding)).status

        create = framed("Watch", create_request={"key": name})
        watch = client.calls[client.begin("Watch", compressed(create) + create, ends=False, headers=encoding)]
        client.wait(lambda: len(watch.messages("Watch")) == 2)
        for value in (b"small", b"x" * MIB, os.urandom(100000)):
            assert put(value) == OK
            assert client.call("Range", encoding, key=name).messages("Range")[0]["kvs"][0]["value"] == value
        assert client.finish(client.begin("Status", compressed(framed("Status")), headers=encoding)).status == OK
        assert put("named", lambda data: data[:3] + b"\x0c" + data[4:10] + b"\2\0ab" + b"file\0" + data[10:]) == OK
        assert put(bytes(8 * MIB)) == TOO_LARGE
        assert put(bytes(8 * MIB), lambda data: data[:-4] + struct.pack("<I", 100))[0] == INTERNAL
        for change in (lambda data: b"", lambda data: data[:12], lambda data: data[:-8] + bytes(4) + data[-4:],
                       lambda data: data[:10] + b"\xff" + data[11:], lambda data: data + data):
            assert put("damaged", change)[0] == INTERNAL
        assert client.call("Range", key=name).messages("Range")[0]["kvs"][0]["value"] == b"named"


def test_a_call_after_its_deadline_is_refused(etcd_cluster, name):
    with RawGrpc(etcd_cluster.leader()) as client:
        for timeout in ("0S", "0n", "1n"):
            assert client.call("Put", {"grpc-timeout": timeout}, key=name).status[0] == DEADLINE_EXCEEDED
            assert client.call("LeaseKeepAlive", {"grpc-timeout": timeout}, ID=1).status[0] == DEADLINE_EXCEEDED
        late = client.begin("Put", ends=False, headers={"grpc-timeout": "20m"})
        client.ping()
        time.sleep(0.03)
        client.send_data(late, framed("Put", key=name), True)
        assert client.finish(late).status[0] == DEADLINE_EXCEEDED
        assert client.call("Put", key=name).status == OK
        assert client.call("Range", key=name).messages("Range")[0]["kvs"][0]["version"] == 1


def test_json_over_http2(etcd_cluster, name):
    node, value = etcd_cluster.nodes[1], os.urandom(300000)
    key = json.dumps(etcd.to_json({"key": name}))
    with RawGrpc(node) as client:
        def answer(*arguments, **headers):
            call = client.finish(begin_json(client, *arguments, **headers))
            return int(call.headers[":status"]), bytes(call.data)

        watch = client.calls[begin_json(client, "/v3/watch", '{"create_request":%s}' % key)]
        client.wait(lambda: b'"created":true' in watch.data)
        assert answer("/v3/kv/put", json.dumps(etcd.to_json({"key": name, "value": value})))[0] == 200
        client.wait(lambda: watch.data.count(b"\n") == 2)
        assert etcd.from_json(json.loads(watch.data.split(b"\n")[1]))["result"]["events"][0]["kv"]["value"] == value
        assert etcd.from_json(json.loads(answer("/v3/kv/range", key)[1]))["kvs"][0]["value"] == value
        status, text = answer("/v3/lease/keepalive", '{"ID":5}{"ID":6}')
        assert (status, [json.loads(line)["result"]["ID"] for line in text.splitlines()]) == (200, ["5", "6"])

        for verb, path, body in (("GET", "/version", ""), ("HEAD", "/version", ""), ("GET", "/health?serializable=true", ""),
                                 ("GET", "/metrics", ""), ("GET", "/v3/kv/put", ""), ("OPTIONS", "/v3/kv/put", ""),
                                 ("POST", "/v3/kv/range", "{"), ("POST", "/v3/kv/range", ""), ("POST", "/v3/watch", "x"),
                                 ("POST", "/v3/cluster/member/add", "")):
            assert answer(path, body, **{":method": verb}) == exchange(node, path, body, verb=verb), (verb, path)
        for headers in ({"origin": "https://other.example"}, {"sec-fetch-site": "cross-site"}, {":authority": "a.test"}):
            assert answer("/v3/kv/deleterange", key, **headers)[0] == 403
        assert b"too large" in answer("/v3/kv/put", " " * (4 * MIB))[1]
        assert client.call("Range", key=name).messages("Range")[0]["count"] == 1


def test_members_know_each_others_urls(etcd_cluster):
    expected = [[f"http://{node.etcd_address}"] for node in etcd_cluster.nodes]
    with etcd.client(etcd_cluster.nodes[2]) as client:
        wait_until(lambda: [member.get("clientURLs") for member in client.call("MemberList")["members"]] == expected,
                   15 * harness.slowness, "the member list is complete")


def test_logs_strangers_and_shutdown(make_cluster, directory):
    access, audit = (os.path.join(directory, name) for name in ("access", "audit"))
    cluster = make_cluster(1, ["--log-format=json", f"--access-log={access}", f"--audit-log={audit}"], etcd=True)
    node = cluster.require_tokens().nodes[0]
    with RawGrpc(node) as stranger:
        put = framed("Put", key="a", value="x" * MIB)
        for token, code in ((None, etcd.INVALID_ARGUMENT), ("wrong", etcd.UNAUTHENTICATED)):
            stream = stranger.begin("Put", ends=False, headers={"token": token})
            assert stranger.send_data(stream, put, True) <= 65535 and stranger.finish(stream).status[0] == code
            assert stranger.finish(stranger.begin("Watch", ends=False, headers={"token": token})).status[0] == code
        assert stranger.call("MemberList").status == OK
        assert b"user name is empty" in stranger.finish(begin_json(stranger, "/v3/kv/range", " " * MIB)).data
        large = compressed(framed("Authenticate", name="x" * MIB))
        assert "user name is empty" in stranger.finish(
            stranger.begin("Authenticate", large, headers={"grpc-encoding": "gzip"})).status[1]
        metadata = {"authorization": f"Bearer {cluster.token}", "x-request-id": "mine"}
        assert stranger.call("Put", metadata, key="a").status == OK
    for headers in ("Content-Length: 1000000\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\nfffff\r\n" + "x" * 5000):
        answer = raw_exchange(node.etcd_port, f"POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\n{headers}".encode())[0]
        assert answer.startswith(b"HTTP/1.1 400 "), answer
    for scheme in ("", "Bearer "):
        assert exchange(node, "/v3/kv/put", '{"key":"YQ=="}', f"Authorization: {scheme}{cluster.token}\r\n")[0] == 200
    durations = metrics.of(node)["cairn_http_request_duration_seconds"]
    assert durations.value("_count", route="/etcdserverpb.KV/Put", method="POST", status="2xx") == 3

    token, token_id = cluster.create_token("read a")
    with RawGrpc(node, token=cluster.token) as client, etcd.client(node) as gateway, gateway.watch(key="a") as watch:
        kept, revoked = client.watch(key="a"), client.begin("Watch", ends=False, headers={"token": token})
        client.wait(lambda: client.calls[kept].data and client.calls[revoked].headers)
        assert node.client().request("DELETE", f"/v1/tokens/{token_id}").status == 200
        assert client.finish(revoked).status[0] == etcd.UNAUTHENTICATED

        put = framed("Put", key="b")
        unfinished = client.begin("Put", put[:6], ends=False)
        client.ping()
        node.process.send_signal(signal.SIGTERM)
        assert client.finish(kept).status == (etcd.UNAVAILABLE, "etcdserver: server stopped")
        assert client.goaway == (unfinished, NO_ERROR)
        assert etcd.error_of(watch.receive).code == etcd.UNAVAILABLE
        client.begin("Put", framed("Put", key="too late"))
        client.send_data(unfinished, put[6:], True)
        assert client.finish(unfinished).status == OK
        client.wait_closed()
    node.wait_end()
    with open(access, encoding="utf-8") as file:
        mine, = [line for line in map(json.loads, file) if line["request_id"] == "mine"]
    assert (mine["route"], mine["target"], mine["status"]) == ("/etcdserverpb.KV/Put", "/etcdserverpb.KV/Put", 200)
    with open(audit, encoding="utf-8") as file:
        puts = [(line["status"], line.get("name")) for line in map(json.loads, file) if line["route"] == mine["route"]]
    assert [status for status, _ in puts[:2]] == [401, 401] and puts[-1] == (200, "b"), puts


@harness.long
def test_slow_and_idle_clients(make_cluster):
    node = make_cluster(1, [f"--client-timeout-ms={int(100 * harness.slowness)}"], etcd=True).nodes[0]
    with RawGrpc(node, window=1000) as client, RawGrpc(node) as idle:
        watch = client.watch(key="a")
        short = client.begin("Watch", ends=False, headers={"grpc-timeout": "1m"})
        unsent = client.begin("Put", framed("Put", key="a")[:-1], ends=False)
        client.wait(lambda: client.calls[watch].data)
        with etcd.client(node) as gateway:
            gateway.put("a", "x" * 100000)
        unread = client.begin("Range", framed("Range", key="a"))
        assert client.finish(short).status[0] == client.finish(unsent).status[0] == DEADLINE_EXCEEDED
        assert client.finish(unread).reset == INTERNAL_ERROR
        idle.ping()
        client.open_window(watch, MIB)
        client.wait(lambda: len(client.calls[watch].messages("Watch")) == 2)
    with etcd.client(node) as gateway:
        gateway.watch(key="a").close()
    wait_for_gauge(node, "connections", lambda count: count == 1)
    wait_for_gauge(node, "buffered_bytes", lambda size: size == 0)


def test_both_ports_share_the_limit_of_connections(make_cluster):
    node = make_cluster(1, ["--max-connections=2"], etcd=True).nodes[0]
    wait_for_gauge(node, "connections", lambda count: count == 1)
    with RawGrpc(node) as first, contextlib.closing(node.client()) as second:
        assert first.call("Status").status == OK
        # The node may not have noticed yet that the connection for the gauge is closed.
        wait_until(lambda: second.get("missing").status == 404, 15 * harness.slowness, "the second connection is admitted")
        with RawGrpc(node) as surplus:
            code, message = surplus.call("Status").status
            assert code == etcd.UNAVAILABLE and "--max-connections" in message
            surplus.wait_closed()
        assert exchange(node, "/v3/maintenance/status")[0] == 503
        assert exchange(node, "/health", verb="GET")[0] == 200


@harness.long
def test_cancelled_calls_count_until_they_end(make_cluster):
    cluster = make_cluster(3, ["--default-timeout-ms=60000"], start=False, etcd=True)
    *others, patient = cluster.nodes
    for node in others:
        node.start()
    patient.start("--election-timeout-ms=600000")
    cluster.wait_ready()
    cluster.wait_for_etcd()
    with RawGrpc(patient) as client:
        batches = []
        for _ in range(4096):
            stream, frames = client.head("Put")
            batches.append((stream, frames + frame(DATA, END_STREAM, stream, framed("Put", key="a"))))
        for node in others:
            node.pause()
        try:
            client.send(b"".join(frames for _, frames in batches))
            client.ping()
            client.send(b"".join(frame(RST_STREAM, 0, stream, struct.pack(">I", CANCEL)) for stream, _ in batches))
            assert client.call("Status").status == TOO_MANY
        finally:
            for node in others:
                node.resume()
        wait_until(lambda: client.call("Range", key="a").status == OK, 30 * harness.slowness, "the calls have ended")


@harness.long
def test_memory_of_unread_responses_is_bounded(make_cluster):
    node = make_cluster(1, [f"--max-buffered-bytes={32 * MIB}"], etcd=True).nodes[0]
    with RawGrpc(node) as reader, RawGrpc(node, window=100) as stuck:
        read = [reader.watch(key="a") for _ in range(100)]
        unread = [stuck.watch(key="b") for _ in range(300)]
        reader.wait(lambda: all(reader.calls[stream].data for stream in read))
        stuck.wait(lambda: all(stuck.calls[stream].data for stream in unread))
        assert reader.call("Put", key="a", value="x" * MIB).status == OK
        for stream in read:
            reader.wait(lambda stream=stream: len(reader.calls[stream].data) > MIB)

        assert reader.call("Put", key="b", value="x" * MIB).status == OK
        for _ in range(300):
            stuck.begin("Range", framed("Range", key="a"))
        stuck.wait(lambda: any(call.is_over for call in stuck.calls.values()))
        assert gauge(node, "buffered_bytes") < 40 * MIB
        assert reader.call("Put", key="small").status == OK
    wait_for_gauge(node, "buffered_bytes", lambda size: size == 0)
