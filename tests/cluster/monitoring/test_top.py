"""Who causes the load: /v1/clients, cairn top, tokens in the access log, and when tokens were last used."""
import base64
import contextlib
import fcntl
import json
import os
import pty
import select
import struct
import subprocess
import termios
import time

import cluster as harness
import etcd
import greedy_channels as channels
import raw_grpc
import transports
from access_logs import lines_of
from audit_log import AuditLog
from client import Client, parse_time, wait_until
from commands import cairn, done, endpoints, ports_of
from etcd_grpc import Grpc
from stand_in import StandIn

LARGE = "x" * 50_000


def create_token(cluster, name, prefix=""):
    """Its secret and its id. Every node knows it."""
    if not cluster.token:
        cluster.require_tokens()
    body = {"name": name, "grants": [{"access": "write", "prefix": prefix}]}
    created = cluster.nodes[0].client().request("POST", "/v1/tokens", body).json
    cluster.wait_caught_up()
    return created["token"], created["id"]


def report_of(node):
    answer = node.client().request("GET", "/v1/clients")
    assert answer.status == 200, answer
    return answer.json


def figures_of(node, token_id):
    return next((client for client in report_of(node)["clients"] if client["id"] == token_id), {})


def wait_for_figures(node, token_id, condition):
    return wait_until(lambda: (found := figures_of(node, token_id)) and condition(found) and found,
                      transports.patience(), "the figures")


def requests_of(client):
    return client["reads"], client["writes"], client["refused"]


def run(cluster, *arguments, token=None):
    return cairn(ports_of(cluster)[:1], *arguments, environment={"CAIRN_TOKEN": token or cluster.token})


@harness.quick
def test_top_names_a_flood_with_the_sum_of_all_nodes(etcd_cluster):
    cluster = etcd_cluster
    token, token_id = create_token(cluster, "flood", "hot")
    for node in cluster.nodes:
        with contextlib.closing(Client(node.http_port, token=token)) as client:
            client.request("PUT", "/v1/raw/?name=hot%1B", "x")
            for _ in range(150):
                assert client.request("GET", "/v1/raw/?name=hot%1B").status == 200
            assert client.get("hot/missing").status == 404 and client.get("forbidden").status == 403
    report = json.loads(done(run(cluster, "top", "--once", "--json")))
    first = report["clients"][0]
    assert (first["token"], first["id"], first["addresses"]) == ("flood", token_id, ["127.0.0.1"]), report
    assert requests_of(first) == (453, 3, 3) and first["nodes"] == report["nodes"] == [1, 2, 3], report
    assert report["names"][0] == {"name": "hot\x1b", "reads": 450, "writes": 3} and not report["missing"], report
    assert "forbidden" not in [entry.get("name") for entry in report["names"]], report
    text = done(run(cluster, "top", "--once")).decode()
    rows = [line.split() for line in text.splitlines()]
    assert rows[3][:4] == ["flood", "453", "3", "3"] and ["450", "3", "hot\\x1b"] in rows, text


def test_only_administrators_see_it(etcd_cluster):
    node = etcd_cluster.nodes[0]
    token, _ = create_token(etcd_cluster, "curious")
    assert Client(node.http_port, token=token).request("GET", "/v1/clients").status == 403
    assert Client(node.http_port).request("GET", "/v1/clients").status == 401
    refused = run(etcd_cluster, "top", token=token)
    assert done(refused, 1) == b"" and b"administrators" in refused.stderr, refused
    stranger = figures_of(node, "0" * 16)
    assert stranger["token"] is None and stranger["refused"] >= 1, stranger


def test_every_transport_counts(etcd_cluster):
    node = etcd_cluster.nodes[0]
    etcd_cluster.wait_for_transactions()
    for transport in transports.WRITERS:
        token, token_id = create_token(etcd_cluster, transport.__name__)
        node.client().put("written", "before")
        with contextlib.closing(transport(transports.Caller(node, token, "127.0.0.9"))) as writer:
            writer.send("written", LARGE)
            assert writer.answer().status == 200, transport
            least = len(LARGE) if transport.has_value else 1
            found = wait_for_figures(node, token_id, lambda it, least=least: it["bytes_in"] >= least)
        assert requests_of(found)[1:] == (1, 0) and found["addresses"] == ["127.0.0.9"], (transport, found)
    for transport in transports.READERS:
        token, token_id = create_token(etcd_cluster, transport.__name__)
        index = node.client().put("followed", "before").json["index"]
        with contextlib.closing(transport(transports.Caller(node, token, "127.0.0.9"))) as reader:
            reader.follow("followed", index)
            node.client().put("followed", LARGE)
            assert reader.answer().result == LARGE, transport
            found = wait_for_figures(node, token_id, lambda it: it["bytes_out"] >= len(LARGE))
        assert found["reads"] >= 1 and found["connections"] == 1, (transport, found)
        assert found["bytes_out"] < 2 * len(LARGE), (transport, found)


def test_the_etcd_api_counts(etcd_cluster):
    node = etcd_cluster.nodes[0]
    for kind in (etcd.Json, Grpc):
        name = f"etcd/{kind.__name__}"
        token, token_id = create_token(etcd_cluster, kind.__name__, "etcd/")
        with kind(node.etcd_port, token=token) as client:
            client.put(name, LARGE)
            client.get(name)
            etcd.error_of(client.put, "forbidden", "x")
            found = wait_for_figures(node, token_id, lambda it: min(it["bytes_in"], it["bytes_out"]) >= len(LARGE))
            assert requests_of(found) == (1, 1, 1), (kind, found)
            assert {"name": name, "reads": 1, "writes": 1} in report_of(node)["names"]
            with client.watch(key=name) as watch:
                node.client().put(name, LARGE)
                watch.events(1)
                wait_for_figures(node, token_id, lambda it: it["watches"] == 1 and it["bytes_out"] >= 2 * len(LARGE))


def test_an_upload_that_is_cut_counts_as_refused(make_cluster):
    options = ("--max-buffered-bytes", str(2 << 20), "--client-timeout-ms", "600000", "--default-timeout-ms", "60000")
    cluster = make_cluster(1, etcd=True, options=options)
    node, value = cluster.leader(), "x" * 1_000_000

    def check(name, connect, request):
        token, token_id = create_token(cluster, name)
        with contextlib.closing(connect(token)) as stalled, contextlib.closing(Client(node.http_port, token=token)) as other:
            stalled.send(request, lambda send_part, data: send_part(data[:-1]))
            wait_for_figures(node, token_id, lambda it: it["memory_bytes"] >= len(value))
            assert other.put(name, value).status == 201
            assert figures_of(node, token_id)["refused"] == 1, name

    address = "127.0.0.1", node.http_port
    check("http", lambda token: channels.Http(*address, f"Bearer {token}", False), ("PUT", "/v1/raw/cut", value.encode()))
    check("websocket", lambda token: channels.WebSocket(*address, f"Bearer {token}", False, "/v1/stream"),
          channels.commands({"op": "set", "name": "cut", "value": value}))
    check("grpc", lambda token: channels.Grpc(node, token, False),
          ("Put", raw_grpc.framed("Put", key="cut", value=value), True))
    check("json", lambda token: channels.Http(node.host, node.etcd_port, token, False),
          ("POST", "/v3/kv/put", json.dumps({"key": "Y3V0", "value": value}).encode()))


def test_a_range_of_many_pages_is_one_read(etcd_cluster):
    node = etcd_cluster.nodes[0]
    token, token_id = create_token(etcd_cluster, "pages", "pages/")
    with Grpc(node.etcd_port, token=token) as client:
        for first in range(0, 1200, 100):
            client.call("Txn", success=[{"request_put": {"key": f"pages/{first + number}"}} for number in range(100)])
        assert len(client.call("Range", **etcd.prefix("pages/"))["kvs"]) == 1200
    assert requests_of(wait_for_figures(node, token_id, lambda it: it["reads"] > 0)) == (1, 12, 0)


def test_busy_names_are_found_among_many_and_can_be_any_bytes(make_cluster):
    cluster = make_cluster(size=1, options=("--gateway-threads", "2"), etcd=True)
    node = cluster.nodes[0]
    binary, long_name = b"\x00\xff", "a" + "é" * 2000
    for number in range(20):
        with etcd.client(node) as client:  # connections take turns on the threads
            for part in range(2):
                names = [f"rare/{number}/{part}/{i}" for i in range(100)] + [binary, long_name]
                client.call("Txn", success=[{"request_range": {"key": name}} for name in names])
    names = report_of(node)["names"]
    assert len(names) == 50 and all(20 <= entry["reads"] <= 40 for entry in names[:2]), names[:3]
    assert {entry.get("name_base64") or (entry["name"], entry["truncated"]) for entry in names[:2]} == {
        base64.b64encode(binary).decode(), (long_name[:128], True)}, names[:2]


def test_without_tokens_each_address_is_a_client(make_cluster):
    node = make_cluster(size=1).nodes[0]
    for address, count in (("127.0.0.7", 1), ("127.0.0.8", 30)):
        for _ in range(count):
            with contextlib.closing(transports.Put(transports.Caller(node, None, address))) as writer:
                writer.send("a", "x")
                writer.answer()
    clients = {client["addresses"][0]: client for client in report_of(node)["clients"]}
    assert [clients[address]["writes"] for address in ("127.0.0.7", "127.0.0.8")] == [1, 30], clients
    assert all(client["token"] is None for client in clients.values()), clients
    for number in range(1000):
        transports.Put(transports.Caller(node, None, f"127.2.{number // 250}.{number % 250 + 1}")).close()
    clients = report_of(node)["clients"]
    assert len(clients) < 950 and clients[0]["writes"] == 30, "light addresses are forgotten, and heavy ones stay"


def test_a_terminal_is_redrawn(etcd_cluster):
    create_token(etcd_cluster, "any")
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 10, 80, 0, 0))
    environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(etcd_cluster)), TERM="xterm",
                                            CAIRN_TOKEN=etcd_cluster.token)
    shown = b""
    with subprocess.Popen([harness.binary, "top"], stdout=theirs, env=environment) as process:
        try:
            while shown.count(b"\x1b[J") < 2:
                assert select.select([ours], [], [], transports.patience())[0], shown
                shown += os.read(ours, 65536)
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)
    for screen in shown.split(b"\x1b[J")[:2]:
        assert screen.startswith(b"\x1b[H") and screen.count(b"\n") < 10, screen
        assert b"TOKEN" in screen and b"NAME" in screen, screen


def test_nodes_that_fail_or_are_down_are_named():
    def respond(request):
        if request.path.startswith("/v1/cluster"):
            ports = (new.port, old.port, harness.free_port())
            members = [{"id": i + 1, "http": f"127.0.0.1:{port}"} for i, port in enumerate(ports)]
            request.answer(200, {"node": 2, "members": members})
        else:
            request.answer(500, {"detail": "It has failed."})

    with StandIn(lambda request: request.answer(200, {"node": 1, "clients": [], "names": []})) as new:
        with StandIn(respond) as old:
            text = done(cairn([old.port], "top", "--once")).decode()
            assert "on node 1\nWithout node 2: It has failed." in text and "Without node 3: " in text, text
            report = json.loads(done(cairn([old.port], "top", "--once", "--json")))
            assert report["nodes"] == [1] and [each["node"] for each in report["missing"]] == [2, 3], report


def test_the_logs_and_the_list_of_tokens_say_who_was_there(make_cluster, directory):
    cluster = make_cluster(options=("--log-format", "json"), start=False, etcd=True)
    node, path = cluster.nodes[2], os.path.join(directory, "access")
    audit = AuditLog(node)
    for each in cluster.nodes:
        each.start(*(("--access-log", path) if each is node else ()))
    cluster.wait_ready()
    cluster.wait_for_etcd()
    token, token_id = create_token(cluster, "used")
    create_token(cluster, "unused")
    began = time.time()
    with contextlib.closing(Client(node.http_port, token=token)) as client, Grpc(node.etcd_port, token=token) as grpc:
        client.get("a")
        grpc.get("a")
    wait_until(lambda: [(line["token_name"], line["route"]) for line in lines_of(path) if line.get("token") == token_id]
               == [("used", "/v1/values/{name}"), ("used", "/etcdserverpb.KV/Range")], transports.patience(), "two lines")

    tokens = {each["name"]: each for each in map(json.loads, done(run(cluster, "token", "list", "--json")).splitlines())}
    last_used = tokens["used"]["last_used"]
    assert began - 2 <= parse_time(last_used) <= time.time() and "last_used" not in tokens["unused"], tokens
    assert last_used.encode() in done(run(cluster, "token", "list"))
    assert not [line for line in audit.lines_from("127.0.0.1") if line["route"] == "/v1/clients"]

    node.kill()
    listed = run(cluster, "token", "list")
    assert listed.returncode == 0 and b"leave out node 3" in listed.stderr, listed
    cluster.nodes[1].kill()
    assert json.loads(done(run(cluster, "top", "--once", "--json")))["nodes"] == [1], "it needs no leader"


@harness.long
def test_figures_end_after_a_minute_and_the_last_use_stays(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    token, token_id = create_token(cluster, "brief")
    with contextlib.closing(Client(node.http_port, token=token)) as client:
        client.put("brief", "x")
    began = time.monotonic()
    wait_until(lambda: time.sleep(1) or not figures_of(node, token_id), 60 + transports.patience(), "it is idle")
    assert time.monotonic() - began > 50
    for number in range(100):  # so many accounts that the node drops the idle one
        with contextlib.closing(Client(node.http_port, token=create_token(cluster, str(number))[0])) as client:
            client.request("GET", "/v1/cluster")
    report = report_of(node)
    assert report["names"] == [], report
    assert token_id in [each["id"] for each in report["tokens"]], report


def test_renewing_a_sign_in_is_no_write_without_a_token(make_cluster):
    cluster = make_cluster(size=1)
    cluster.require_tokens()
    node = cluster.nodes[0]
    cookie = node.client().request("POST", "/v1/session").headers["Set-Cookie"].partition(";")[0]
    with contextlib.closing(Client(node.http_port)) as browser:
        assert browser.request("POST", "/v1/session", headers={"Cookie": cookie}).status == 201
    figures = figures_of(node, "0" * 16)
    assert figures["reads"] > 0 and figures["writes"] == 0, figures
