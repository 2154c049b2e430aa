"""What a node spends on clients fits its memory, and one token can't take what the others need."""
import contextlib
import http.client
import json
import os
import re
import resource
import socket
import ssl
import unittest

import websocket

import cluster as harness
import metrics
from client import TRANSPORTS, Client, StreamRefused, bearer, wait_until
from greedy import has_sanitizer
from program import run
from stream_socket import Socket

MEBIBYTE = 1 << 20
MEMORY = 256 * MEBIBYTE


def small_node(make_cluster, *options, memory=MEMORY):
    """A cluster of one node that takes this for its memory. The kernel doesn't enforce it."""
    cluster = make_cluster(size=1, options=options, start=False)
    cluster.nodes[0].enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (memory, memory))
    cluster.start().wait_for_transactions()
    return cluster.nodes[0]


def two_tokens(node):
    node.cluster.require_tokens()
    return [node.cluster.create_token(f"write {team}/")[0] for team in ("heavy", "light")]


def head(line, token=None, body=b""):
    headers = {"Host": "localhost", "Content-Type": "application/json", "Content-Length": len(body), **bearer(token)}
    return (f"{line} HTTP/1.1\r\n" + "".join(f"{k}: {v}\r\n" for k, v in headers.items()) + "\r\n").encode()


def connect(node, held):
    connection = held.enter_context(socket.socket())
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.settimeout(10 * harness.slowness)
    connection.connect((node.host, node.http_port))
    return connection


def light_works(node, token):
    """On new connections."""
    with contextlib.closing(node.stream("/v1/events/light/a", headers=bearer(token))) as stream, \
            contextlib.closing(Client(node.http_port, 15 * harness.slowness, token=token)) as client:
        assert stream.next(10 * harness.slowness)["type"] == "subscribed"
        written = client.put("light/a", "x" * 20000)
        assert written.status in (200, 201), written
        assert client.get("light/a").json["index"] == written.json["index"]
        assert stream.next(10 * harness.slowness)["index"] == written.json["index"]


@harness.quick
def test_one_token_can_not_take_all_streams(make_cluster):
    node = small_node(make_cluster, "--gateway-threads", "2")
    heavy, light = two_tokens(node)
    answers = []
    with contextlib.ExitStack() as held:
        for _ in range(3):
            own = held.enter_context(contextlib.closing(Socket(node, header=bearer(heavy))))
            for number in range(1000):
                own.say(id=number, subscribe={"name": "heavy/" + "a" * 4000, "kind": "events"})
            answers += [own.hear() for _ in range(1000)]
        assert 1800 < sum("error" not in answer for answer in answers) < 2200
        assert answers[-1]["error"]["reason"] == "too_many_streams", answers[-1]
        light_works(node, light)
        light_works(node, light)  # on the other thread


def test_one_token_can_not_take_all_connections(make_cluster):
    """Also with idle connections that show no token, and with a limit for the address that both teams have."""
    for options in (("--max-connections", "40"), ("--max-connections-per-address", "40")):
        node = make_cluster(size=1, options=(*options, "--gateway-threads", "2")).nodes[0]
        heavy, light = two_tokens(node)
        with contextlib.ExitStack() as held:
            clients = [held.enter_context(contextlib.closing(Client(node.http_port, token=heavy))) for _ in range(50)]
            statuses = [client.get("heavy/a").status for client in clients]
            assert 30 <= statuses.count(404) <= 35 and set(statuses) == {404, 503}, statuses
            for _ in range(80):
                connect(node, held)
            light_works(node, light)


def overloads(node):
    return metrics.of(node)["cairn_http_problems_total"].value(code="OVERLOADED")


def check_reserve(node, new_connection, token, others):
    """The node is full. `others` are tokens that get no more."""
    def status(path, sent):
        with contextlib.closing(new_connection()) as connection:
            connection.request("GET", path, headers=bearer(sent))
            return connection.getresponse().status

    with contextlib.ExitStack() as held:
        first_byte = b"\x16" if isinstance(new_connection(), http.client.HTTPSConnection) else b"G"
        for number in range(100):  # more than the reserve has, idle or slow
            connect(node, held).sendall(first_byte * (number % 2))
        assert [status(path, None) for path in ("/livez", "/readyz")] == [200, 200]
        assert [status(path, token) for path in ("/metrics", "/v1/cluster", "/v1/tokens")] == [200, 200, 200]
        for other in others:
            assert status("/v1/values/a", other) == 503
        assert status("/v1/watch/a", token) == 503


def test_health_checks_get_into_a_full_node(make_cluster):
    for options in (("--max-connections", "5"), ("--max-connections-per-address", "5")):
        node = make_cluster(size=1, options=options).nodes[0]
        with contextlib.ExitStack() as held:
            def is_full():
                client = held.enter_context(contextlib.closing(node.client()))
                return client.get("a").status == 503
            wait_until(is_full, 10 * harness.slowness, "the node is full")
            check_reserve(node, lambda: http.client.HTTPConnection(node.host, node.http_port, timeout=30), None, [None])


def test_an_administrator_gets_into_a_full_node_with_tls(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    heavy, light = two_tokens(node)
    certs = os.path.join(cluster.directory, "certs")
    assert run("certs", certs, node.host).returncode == 0
    node.terminate()
    node.start("--max-connections", "5", "--tls-cert", f"{certs}/{node.host}.crt", "--tls-key", f"{certs}/{node.host}.key")
    trust = ssl.create_default_context(cafile=f"{certs}/ca.crt")

    def new_connection():
        return http.client.HTTPSConnection(node.host, node.http_port, timeout=30, context=trust)

    with contextlib.ExitStack() as held:
        def is_served():
            connection = new_connection()
            with contextlib.suppress(ConnectionRefusedError):
                connection.request("GET", "/v1/values/heavy/a", headers=bearer(heavy))
                if connection.getresponse().status == 404:
                    return held.enter_context(contextlib.closing(connection))
            connection.close()
            return None
        for _ in range(5):
            wait_until(is_served, 15 * harness.slowness, "a connection")
        check_reserve(node, new_connection, cluster.token, [heavy, light, None])


def check_large_deletion(node, value_bytes, streams):
    client = node.client(60)
    assert client.put("lease", "x", ttl="1h").status == 201
    for begin in range(0, 10000, 125):
        puts = [{"put": {"name": f"a/{i}", "value": "v" * value_bytes, "lease": "lease"}} for i in range(begin, begin + 125)]
        answer = client.request("POST", "/v1/txn", {"operations": puts})
        assert answer.status == 200, answer
    cursor = str(node.applied())

    def reader(kind, transport):
        stream = node.stream(f"/v1/{kind}/a/?prefix=true", transport=transport, cursor=cursor)
        assert stream.receive()["type"] in ("subscribed", "progress")

        def read():
            with contextlib.closing(stream):
                names = set()
                while len(names) < 10000:
                    message = stream.next(20 * harness.slowness)
                    assert message is not None and message["type"] != "gap", (kind, transport, len(names), message)
                    names.add(message["name"])
        return harness.in_background(read)

    readers = [reader(*stream) for stream in streams]
    assert client.delete("lease").status == 200
    for finish in readers:
        finish(60 * harness.slowness)


def test_the_end_of_a_large_lease_reaches_a_reader(make_cluster):
    check_large_deletion(small_node(make_cluster, "--gateway-threads", "0"), 1000, [("events", "websocket")])


@harness.long
def test_the_end_of_a_large_lease_reaches_all_readers(make_cluster):
    streams = [(kind, transport) for kind in ("events", "watch") for transport in TRANSPORTS]
    check_large_deletion(small_node(make_cluster, "--gateway-threads", "1"), 1024, streams)


def peak_bytes(node):
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s*(\d+)", file.read())[1]) * 1024


def gets(prefix):
    return [{"get": {"name": f"{prefix}/{i}"}} for i in range(4)]


def ask_without_reading(node, held, token, line, body=None):
    data = body if isinstance(body, bytes) else json.dumps(body).encode() if body else b""
    request = head(line, token, data) + data
    for _ in range(450):
        connection = connect(node, held)
        connection.setblocking(False)
        with contextlib.suppress(OSError):  # as much as the node takes
            connection.send(request)


def say_without_reading(node, held, token, message):
    for _ in range(100):
        with contextlib.suppress(OSError, websocket.WebSocketException):
            own = Socket(node, header=bearer(token), sockopt=[(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)])
            held.callback(own.socket.shutdown)
            own.socket.settimeout(0.05)
            for number in range(128):
                own.say(id=number, **message)


def watch_without_reading(node, held, token):
    for number in range(100):
        with contextlib.suppress(OSError, StreamRefused):
            name = "control" if number % 2 else number % 4
            stream = node.stream(f"/v1/watch/heavy/{name}", headers=bearer(token), receive_buffer=4096)
            held.callback(stream.socket.shutdown)


LOADS = {
    "transactions that read": (ask_without_reading, "POST /v1/txn", {"operations": gets("heavy")}),
    "transactions that write": (ask_without_reading, "POST /v1/txn",
                                {"operations": [*gets("heavy"), {"put": {"name": "heavy/x", "value": ""}}]}),
    "lists": (ask_without_reading, "GET /v1/values?prefix=heavy/"),
    "versions": (ask_without_reading, "GET /v1/history/heavy/0"),
    "control characters": (ask_without_reading, "GET /v1/values/heavy/control"),
    "documents": (ask_without_reading, "GET /openapi.json"),
    "bodies": (ask_without_reading, "PUT /v1/raw/heavy/body", b"x" * 60000),
    "commands that read": (say_without_reading, {"name": "heavy/0", "input": {"get": {}}}),
    "commands that write": (say_without_reading, {"name": "heavy/x", "input": {"set": {"value": "eHh4" * 10000}}}),
    "subscriptions": (say_without_reading, {"subscribe": {"name": "heavy/control", "kind": "watch"}}),
    "watches": (watch_without_reading,),
}


@harness.nightly("memory")
def test_a_small_node_survives_clients_that_do_not_read(make_cluster):
    node = small_node(make_cluster, "--gateway-threads", "1")
    heavy, light = two_tokens(node)
    admin = node.client(60)
    for name in (*(f"heavy/{i}" for i in (0, 0, 0, 0, 1, 2, 3)), "light/large"):
        assert admin.request("PUT", f"/v1/raw/{name}", b"x" * 1000000).status in (200, 201)
    assert admin.request("PUT", "/v1/raw/heavy/control", b"\x01" * MEBIBYTE).status == 201
    for what, (load, *arguments) in LOADS.items():
        with contextlib.ExitStack() as held:
            load(node, held, heavy, *arguments)
            light_works(node, light)
            with contextlib.closing(Client(node.http_port, 60, token=light)) as client:
                assert client.get("light/large").status == 200, what
        wait_until(lambda: metrics.of(node)["cairn_http_connections"].value() < 10, 20 * harness.slowness, "they are gone")
        print(f"    {what}: at most {peak_bytes(node) // MEBIBYTE} MiB")
        assert peak_bytes(node) < MEMORY * harness.slowness, what  # sanitizers need more memory as well as more time


test_a_small_node_survives_clients_that_do_not_read.deadline_seconds = 180


def test_a_small_node_serves_large_requests_of_a_few_clients(make_cluster):
    if has_sanitizer():
        raise unittest.SkipTest("with a sanitizer, a request takes longer than the next one may wait for memory")
    node = small_node(make_cluster, "--gateway-threads", "0")

    def work(prefix):
        client = node.client(60)
        puts = [{"put": {"name": f"{prefix}/{i}", "value": "x" * 1000000}} for i in range(4)]
        for operations in (puts, puts, gets(prefix)):
            answer = client.request("POST", "/v1/txn?timeout=30s", {"operations": operations})
            assert answer.status == 200, answer
        assert client.request("PUT", f"/v1/raw/{prefix}/0", b"y" * MEBIBYTE).status == 200
        assert len(client.get(f"{prefix}/0").json["value"]) == MEBIBYTE

    for finish in [harness.in_background(lambda i=i: work(f"client-{i}")) for i in range(3)]:
        finish()


def test_a_node_says_what_fits_into_its_memory(make_cluster):
    log = small_node(make_cluster, "--max-buffered-bytes", str(64 * MEBIBYTE), "--max-data-bytes", "100MiB").log_tail()
    assert "may use 256.0 MiB of memory; its limit for the data is 100.0 MiB, " in log, log
    assert "clients get 64.0 MiB and 3839 connections" in log, log
    assert "--max-data-bytes is 100.0 MiB, but only 85.3 MiB fits" in log, log
    assert "--max-buffered-bytes is 64.0 MiB, but only 44.0 MiB fits" in log, log


def test_a_node_with_one_cpu_starts_no_gateway_threads(make_cluster):
    """The number of threads is that of --gateway-threads 0. This shows a difference only with three CPUs or more."""
    counts = []
    for options in ((), ("--gateway-threads", "0"), ("--gateway-threads", "2")):
        cluster = make_cluster(size=1, options=options, start=False)
        node = cluster.nodes[0]
        node.environment = {"CAIRN_GATEWAY_THREADS": ""}
        node.enter = lambda: os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
        cluster.start()
        counts.append(len(os.listdir(f"/proc/{node.process.pid}/task")))
    assert counts[0] == counts[1] == counts[2] - 2, counts
