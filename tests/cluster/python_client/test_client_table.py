"""One table of scenarios about settings, retries and freshness. Each row becomes test_ROW_in_CLIENT for all three clients.

The JavaScript client is the one that the node serves. To try another bundle, set TABLE_MODULE to its path.
"""
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import time

import cluster as harness
import stores
from python_programs import SOURCE, eventually, urls

DRIVER = os.path.join(harness.ROOT, "tests", "cluster", "harness", "table_driver")


def command_line(action, name, *rest):
    start = [harness.binary, {"create": "set", "follow": "watch"}.get(action, action), name, "--timeout=30s"]
    if action == "lock":
        ttl, wait, count = rest
        return ["sh", "-c", f'seq {count} | xargs -P0 -I@@ "$@"', "sh", *start, f"--ttl={ttl}",
                *([] if wait == "0s" else [f"--wait={wait}"]), "--", "sh", "-c", "sleep 0.02; echo held"]
    if action == "events":
        return [*start, "--prefix", "--json", *map("--{}={}".format, ("cursor", "cluster"), rest)]
    if action == "create":
        return [*start, "1", "--create"]
    return [*start, "--prefix", "--per-transaction", "--exec=jq -r .value; sleep 0.3"]


CLIENTS = {
    "command_line": command_line,
    "javascript": lambda *arguments: ["node", DRIVER + ".mjs", *arguments],
    "python": lambda *arguments: [sys.executable, "-Bu", DRIVER + ".py", *arguments],
}


class Program:
    def __init__(self, command, environment):
        self.lines = []
        self.process = subprocess.Popen(harness.dying_with_parent(command), env=environment, text=True, cwd="/",
                                        stdout=subprocess.PIPE, start_new_session=True)
        self.wait_for_output = harness.in_background(self.read)

    def read(self):
        for line in self.process.stdout:
            self.lines.append(line.strip())

    def output(self):
        self.wait_for_output()
        assert self.process.wait() == 0, (self.process.returncode, self.lines)
        return self.lines

    def events_until(self, name):
        eventually(lambda: any(json.loads(line).get("name") == name for line in self.lines))
        self.close()
        return [event for event in map(json.loads, self.lines) if event["type"] not in ("subscribed", "progress", "synced")]

    def close(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


class Scene(contextlib.ExitStack):
    """A cluster of one node, and the client under test."""

    def __init__(self, client, cluster):
        super().__init__()
        self.command, self.cluster, self.node = CLIENTS[client], cluster, cluster.nodes[0]
        self.endpoints = [urls(cluster.nodes)]
        self.module = pathlib.Path(cluster.directory, "cairn.mjs")
        self.module.write_bytes(self.node.client().request("GET", "/cairn.js").body)

    def start(self, *arguments, under=(), **variables):
        path = os.pathsep.join(filter(None, [SOURCE, os.environ.get("PYTHONPATH")]))
        environment = harness.clean_environment(CAIRN_ENDPOINT=",".join(self.endpoints), PYTHONPATH=path, **variables)
        program = Program([*under, *self.command(*map(str, arguments))], {"TABLE_MODULE": str(self.module), **environment})
        return self.enter_context(contextlib.closing(program))

    def add_first_node(self, handle):
        """It calls handle(request), and disconnects without a response."""
        methods = dict.fromkeys(("do_GET", "do_PUT", "do_POST", "do_PATCH", "do_DELETE"), lambda request: handle(request))
        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), methods)
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        self.endpoints.insert(0, f"http://127.0.0.1:{server.server_port}")

    def forward(self, request):
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        with contextlib.closing(http.client.HTTPConnection(self.node.host, self.node.http_port)) as connection:
            connection.request(request.command, request.path, body, dict(request.headers))
            connection.getresponse()

    def fill(self, count):
        client = self.node.client()
        return [client.put(f"app/{number:02}", "1").json["index"] for number in range(count)]

    def recreate(self):
        self.node.kill()
        shutil.rmtree(self.node.data_dir)
        self.cluster.start()


def row(but=(), tier=lambda test: test):
    """`but` lists the clients that lack the feature."""
    def add(scenario, client):
        def test(make_cluster):
            with Scene(client, make_cluster(1)) as scene:
                scenario(scene)
        globals()[f"test_{scenario.__name__}_in_{client}"] = tier(test)

    return lambda scenario: [add(scenario, client) for client in CLIENTS if client not in but]


def check_writes_to_blue(scene, *under, **variables):
    blue = stores.create(scene.cluster, "blue")
    scene.start("create", "a", under=under, **variables).output()
    assert (blue.client().get("a").status, scene.node.client().get("a").status) == (200, 404)


@row(but=["javascript"])  # it reads no variables
def store_of_the_parent(scene):
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=blue", "--")


@row(but=["javascript"])
def variables_that_the_parent_overruled(scene):
    endpoint, scene.endpoints = scene.endpoints[0], [f"http://127.0.0.1:{harness.free_port()}"]
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=blue", "--endpoint", endpoint, "--",
                         CAIRN_STORE="default")


@row()
def own_store_under_a_parent(scene):
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=default", "--", "env", "CAIRN_STORE=blue")


@row()
def lost_response(scene):
    scene.add_first_node(scene.forward)
    scene.start("create", "a").output()
    assert len(scene.node.client().request("GET", "/v1/history/a").json["versions"]) == 1
    assert scene.start("lock", "job", "1h", "0s", 1).output() == ["held"]
    assert scene.node.client().get("job").status == 404


def check_uses_second_node(scene):
    scene.fill(1)
    writer, reader = scene.start("create", "a"), scene.start("follow", "app/00")
    holder = scene.start("lock", "job", "6s", "0s", 1)
    writer.output()
    eventually(lambda: reader.lines == ["1"])
    assert holder.output() == ["held"]


@row()
def dead_first_node(scene):
    scene.endpoints.insert(0, f"http://127.0.0.1:{harness.free_port()}")
    check_uses_second_node(scene)


@row(tier=harness.long)
def paused_first_node(scene):
    scene.add_first_node(lambda request: request.rfile.read())
    check_uses_second_node(scene)


@row()
def late_lock_during_a_restart(scene):
    has_begun = threading.Event()
    scene.add_first_node(lambda _: has_begun.set())
    scene.node.terminate()
    program = scene.start("lock", "job", "5s", "0s", 1)
    eventually(has_begun.is_set)
    time.sleep(4)  # more than two thirds of the TTL
    scene.node.start()
    assert program.output() == ["held"]


@row(tier=harness.long)
def late_lock_that_has_expired(scene):
    def outlast(request):
        scene.forward(request)
        eventually(lambda: scene.node.client().get("job").status == 404)

    scene.add_first_node(outlast)
    assert scene.start("lock", "job", "3s", "0s", 1).output() == ["held"]
    assert len(scene.node.client().request("GET", "/v1/history/job").json["versions"]) == 4, "it takes the lock again"


@row()
def cursor_equals_the_index(scene):
    first, second = scene.fill(2)
    assert scene.start("events", "app/", first).events_until("app/01")[0]["cursor"] == str(second)


@row()
def saved_cursor_ahead_of_a_new_cluster(scene):
    indexes = scene.fill(20)
    [saved] = scene.start("events", "app/", indexes[-2]).events_until("app/19")
    scene.recreate()
    scene.fill(2)
    events = scene.start("events", "app/", saved["cursor"]).events_until("app/01")
    assert [event["type"] for event in events] == ["gap", "value", "value"], events


@row()
def saved_cursor_behind_a_new_cluster(scene):
    def resume(last):
        events = scene.start("events", "app/", saved["cursor"], saved.get("cluster") or "0").events_until(last)
        return [event["type"] for event in events]

    saved, _ = scene.start("events", "app/", scene.fill(12)[-3], "0").events_until("app/11")
    assert resume("app/11") == ["created"]
    scene.recreate()
    scene.fill(20)
    assert (types := resume("app/19")) == ["gap"] + ["value"] * 20, types


@row()
def slow_consumer_and_a_dead_node(scene):
    scene.fill(1)
    client, program = scene.node.client(), scene.start("follow", "app/00")
    eventually(lambda: program.lines)
    for number in range(2, 101):
        client.put("app/00", str(number))
    calls = len(program.lines)
    eventually(lambda: "100" in program.lines or len(program.lines) > calls + 1)
    scene.node.kill()
    eventually(lambda: "100" in program.lines or len(program.lines) > calls + 15)
    assert program.lines[-1] == "100", program.lines
    scene.cluster.start()
    scene.node.client().put("app/00", "back")
    eventually(lambda: program.lines[-1] == "back")


def check_log_entries(scene, waiters):
    first = scene.node.client().put("job", "test").json["index"]
    program = scene.start("lock", "job", "1m", "5m", waiters)
    eventually(lambda: scene.node.applied() >= first + waiters)
    began = time.monotonic()
    scene.node.client().delete("job")
    assert program.output() == ["held"] * waiters
    entries, seconds = scene.node.applied() - first, time.monotonic() - began
    print(f"    {waiters} waiters: {entries} log entries in {seconds:.1f} s")
    # Each waiter also writes every few seconds, so that it doesn't starve.
    assert entries < waiters * (8 + seconds / 5)


@row()
def lock_with_20_waiters(scene):
    check_log_entries(scene, 20)


@row(tier=harness.long)
def lock_with_80_waiters(scene):
    check_log_entries(scene, 80)
