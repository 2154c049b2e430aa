"""One table of scenarios about settings, retries and freshness. Each row becomes test_ROW_in_CLIENT for every client.

The JavaScript client is the one that the node serves. To try another bundle, set TABLE_MODULE to its path.
"""
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

import cluster as harness
import haproxy
import issuers
import stores
from python_programs import PYTHONPATH, eventually, needs_module, newest_python, urls
from waiters import Queue

DRIVER = os.path.join(harness.ROOT, "tests", "cluster", "harness", "table_driver")
LOCK_SCRIPTS = {
    "turns": """for worker in $(seq $2); do for _ in $(seq $3); do
                    echo waits $worker
                    $0 lock $1 --wait=5m -- sh -c "echo holds $worker; sleep 0.05"
                    sleep $((RANDOM % ($4 + 1)))e-3
                done & done; wait""",
    "lead": "exec $0 elect $1 me --ttl=2s -- sh -c 'echo leading; exec sleep 1000'",
    "hold": "$0 lock $1 --ttl=1h -- sh -c 'echo held; exec sleep 1000' || echo lost",
}
# Actions that print "done", "missing" or "failed", as scripts for the command line.
CALLS = {
    "get": '"$0" get "$1"',
    "delete": '"$0" delete "$1"',
    "txn": """printf '{"operations":[{"put":{"name":"%s","value":"1"}}]}' "$1" | "$0" txn""",
    "store": '"$0" store create "$1"',
}
PRINT_OUTCOME = "case $? in 0) echo done;; 3) echo missing;; *) echo failed;; esac"


def command_line(action, name, *rest):
    if action in CALLS:
        return ["sh", "-c", f"{CALLS[action]} --timeout=30s >/dev/null; {PRINT_OUTCOME}", harness.binary, name, *rest]
    start = [harness.binary, {"create": "set", "follow": "watch"}.get(action, action), name, "--timeout=30s"]
    if action == "lock":
        ttl, wait, count = rest
        return ["sh", "-c", f'seq {count} | xargs -P0 -I@@ "$@"', "sh", *start, f"--ttl={ttl}",
                *([] if wait == "0s" else [f"--wait={wait}"]), "--", "sh", "-c", "sleep 0.02; echo held"]
    if action in LOCK_SCRIPTS:
        return ["bash", "-c", LOCK_SCRIPTS[action], harness.binary, name, *rest]
    if action == "events":
        return [*start, "--prefix", "--json", *map("--{}={}".format, ("cursor", "cluster"), rest)]
    if action == "create":
        return [*start, "1", "--create"]
    return [*start, "--prefix", "--per-transaction", "--exec=jq -r .value; sleep 0.3"]


CLIENTS = {
    "command_line": command_line,
    "javascript": lambda *arguments: ["node", DRIVER + ".mjs", *arguments],
    "python": lambda *arguments: [sys.executable, "-BuWerror", DRIVER + ".py", *arguments],
    "asyncio": lambda *arguments: [sys.executable, "-BuWerror", DRIVER + "_async.py", *arguments],
    "newest_asyncio": lambda *arguments: [newest_python(), "-BuWerror", DRIVER + "_async.py", *arguments],
}
# Node.js only prints its warnings, and so does Python in a finalizer or a forgotten task.
WARNING = re.compile(r"(?<!Experimental)Warning\b|Exception ignored|never retrieved|Unclosed |Task was destroyed")


class Program:
    def __init__(self, command, environment):
        self.lines, self.errors = [], tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen(harness.dying_with_parent(command), env=environment, text=True, cwd="/",
                                        stdout=subprocess.PIPE, stderr=self.errors, start_new_session=True)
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

    def check_warnings(self):
        with self.errors:
            self.errors.seek(0)
            sys.stderr.write(text := self.errors.read())
        assert not WARNING.search(text), text


class Scene(contextlib.ExitStack):
    """A cluster of one node, and the client under test."""

    def __init__(self, client, cluster):
        super().__init__()
        self.command, self.cluster, self.node = CLIENTS[client], cluster, cluster.nodes[0]
        self.endpoints = [urls(cluster.nodes)]
        self.module = pathlib.Path(cluster.directory, "cairn.mjs")
        self.module.write_bytes(self.node.client().request("GET", "/cairn.js").body)

    def start(self, *arguments, under=(), **variables):
        environment = harness.clean_environment(CAIRN_ENDPOINT=",".join(self.endpoints), PYTHONPATH=PYTHONPATH, **variables)
        program = Program([*under, *self.command(*map(str, arguments))], {"TABLE_MODULE": str(self.module), **environment})
        self.callback(program.check_warnings)
        return self.enter_context(contextlib.closing(program))

    def add_first_node(self, handle):
        """It calls handle(request), and disconnects without a response."""
        methods = dict.fromkeys(("do_GET", "do_PUT", "do_POST", "do_PATCH", "do_DELETE"), lambda request: handle(request))
        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), methods)
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        self.endpoints.insert(0, f"http://127.0.0.1:{server.server_port}")

    def use_proxy(self, status):
        """The only endpoint responds with this status, and with the node as the location."""
        node = self.endpoints.pop()

        def respond(request):
            request.rfile.read(int(request.headers.get("Content-Length", 0)))
            request.send_response_only(status)
            request.send_header("Location", node + request.path)
            request.send_header("Content-Length", "0")
            request.end_headers()

        self.add_first_node(respond)

    def forward(self, request):
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        with contextlib.closing(http.client.HTTPConnection(self.node.host, self.node.http_port)) as connection:
            connection.request(request.command, request.path, body, dict(request.headers))
            response = connection.getresponse()
            return response.status, response.read()

    def fill(self, count):
        client = self.node.client()
        return [client.put(f"app/{number:02}", "1").json["index"] for number in range(count)]

    def recreate(self):
        self.node.kill()
        shutil.rmtree(self.node.data_dir)
        self.cluster.start()


def row(but=(), tier=lambda test: test, depends_on_aiohttp=False, long_in=None):
    """`but` lists the clients that lack the feature. With the newest aiohttp, only long runs have all rows.

    If both Python clients use the same code for a row, `long_in` names the one that only long runs have.
    """
    def add(scenario, client):
        def test(make_cluster):
            if client == "asyncio":
                needs_module("aiohttp")
            with Scene(client, make_cluster(1)) as scene:
                scenario(scene)
        is_long = client == long_in or (client == "newest_asyncio" and not depends_on_aiohttp)
        globals()[f"test_{scenario.__name__}_in_{client}"] = (harness.long if is_long else tier)(test)

    return lambda scenario: [add(scenario, client) for client in CLIENTS if client not in but]


def check_writes_to_blue(scene, *under, **variables):
    blue = stores.create(scene.cluster, "blue")
    scene.start("create", "a", under=under, **variables).output()
    assert (blue.client().get("a").status, scene.node.client().get("a").status) == (200, 404)


@row(but=["javascript"], long_in="asyncio")  # it reads no variables
def store_of_the_parent(scene):
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=blue", "--")


@row(but=["javascript"], long_in="python")
def variables_that_the_parent_overruled(scene):
    endpoint, scene.endpoints = scene.endpoints[0], [f"http://127.0.0.1:{harness.free_port()}"]
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=blue", "--endpoint", endpoint, "--",
                         CAIRN_STORE="default")


@row(long_in="asyncio")
def own_store_under_a_parent(scene):
    check_writes_to_blue(scene, harness.binary, "lock", "job", "--store=default", "--", "env", "CAIRN_STORE=blue")


@row()
def lost_response(scene):
    scene.add_first_node(scene.forward)
    scene.start("create", "a").output()
    assert len(scene.node.client().request("GET", "/v1/history/a").json["versions"]) == 1
    assert scene.start("lock", "job", "1h", "0s", 1).output() == ["held"]
    assert scene.node.client().get("job").status == 404


@row(long_in="asyncio")
def not_found_from_a_proxy(scene):
    assert scene.start("get", "a").output() == ["missing"]
    scene.use_proxy(404)
    for action in ("get", "delete"):
        assert (lines := scene.start(action, "a").output()) == ["failed"], (action, lines)


@row(long_in="python")
def address_that_ends_in_v1(scene):
    scene.fill(1)
    scene.endpoints[0] += "/v1"
    program = scene.start("get", "app/00")
    program.wait_for_output()
    assert program.lines == ["failed"] or (not program.lines and program.process.wait() != 0), program.lines


@row()
def redirect_that_would_turn_a_write_into_a_read(scene):
    assert scene.start("txn", "a").output() == ["done"]
    scene.use_proxy(303)
    for action in ("txn", "store", "delete"):
        assert (lines := scene.start(action, "a").output()) == ["failed"], (action, lines)


@row()
def write_without_a_key_and_a_dead_first_node(scene):
    scene.endpoints.insert(0, f"http://127.0.0.1:{harness.free_port()}")
    assert scene.start("store", "blue").output() == ["done"]


@row(but=["command_line"])  # each process makes one call
def many_calls_at_once(scene):
    assert (lines := scene.start("many", "a", 30).output()) == ["missing"] * 30, lines


@row(but=["command_line"], depends_on_aiohttp=True)
def more_calls_than_descriptors(scene):
    lines = scene.start("flood", "a", 750, under=["prlimit", "--nofile=512"]).output()
    assert lines == ["missing"] * 750, set(lines)


@row(but=["command_line"])
def waiters_and_streams_leave_connections_for_calls(scene):
    file, queue = pathlib.Path(scene.cluster.directory, "call"), Queue(scene.node.client(), "job")
    program = scene.start("crowd", "job", 110, file)
    queue.wait_for(110)
    file.touch()
    assert eventually(lambda: program.lines) == ["done"]


@row(but=["command_line"])
def three_readers_of_one_stream(scene):
    program = scene.start("share", "a", 30)
    eventually(lambda: "29" in program.lines and len(program.lines) >= 30)
    assert sorted(map(int, program.lines)) == list(range(30)), program.lines


@row(but=["command_line", "javascript"], depends_on_aiohttp=True)  # fetch() only reports a closed connection
def missing_client_certificate(scene):
    certs = os.path.join(scene.cluster.directory, "certs")
    subprocess.run([harness.binary, "certs", certs, "127.0.0.1"], check=True, capture_output=True)
    ca, own = f"{certs}/ca.crt", f"{certs}/127.0.0.1"
    scene.node.terminate()
    scene.cluster.options = ["--tls-cert", f"{own}.crt", "--tls-key", f"{own}.key", "--client-ca", ca,
                             "--require-client-cert", "--admin-token-file", f"{certs}/admin.token"]
    scene.node.start()
    scene.endpoints = [urls([scene.node], "https")]
    program = scene.start("refused", "a", CAIRN_CA=ca)
    eventually(lambda: len(program.lines) == 3)
    assert program.output() == ["not_applied", "None", "not_applied"], program.lines


@row(but=["command_line"], depends_on_aiohttp=True)
def documented_limits(scene):
    """Each pair is the last size that works, and the first that doesn't."""
    pairs = [("name", 4096, 4097), ("value", 1 << 20, (1 << 20) + 1), ("comment", 500, 501), ("operations", 10_000, 10_001),
             ("sum", 2 ** 63 - 1, 2 ** 63), ("sum", -2 ** 63, -2 ** 63 - 1), ("lock_ttl_ms", 1000, 999)]
    cases = [f"{kind}={size}" for kind, *sizes in pairs for size in sizes]
    lines = scene.start("limits", *cases).output()
    assert lines == ["done", "refused"] * len(pairs), list(zip(cases, lines))


def check_giving_up(scene, how):
    file, queue = pathlib.Path(scene.cluster.directory, "end"), Queue(scene.node.client(), "job")
    scene.endpoints = [scene.enter_context(haproxy.in_front_of([scene.node], scene.cluster.directory))]
    with queue.growing():
        program = scene.start("give_up", "job", how, file)
    file.touch()
    assert program.output() == []
    queue.release()
    assert queue.client.put("job", "next", create=True, query="?wait=1s").status == 201, queue.client.get("job").json


@row(but=["command_line"], depends_on_aiohttp=True)
def cancelled_waiter_behind_haproxy(scene):
    check_giving_up(scene, "cancel")


@row(but=["command_line", "javascript"], depends_on_aiohttp=True)  # its client has no close()
def closed_waiter_behind_haproxy(scene):
    check_giving_up(scene, "close")


@row(but=["command_line"])
def change_between_subscribing_and_reading(scene):
    program = scene.start("subscribe", "a")
    eventually(lambda: program.lines == ["loaded", "1"])


@row(but=["command_line"])
def folder_in_a_new_cluster(scene):
    scene.fill(3)
    program = scene.start("folder", "app/")
    eventually(lambda: program.lines == ["00,01,02"])
    scene.recreate()
    scene.fill(1)
    eventually(lambda: program.lines[-1] == "00")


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


@row(long_in="asyncio")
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


@row(long_in="asyncio")
def cursor_equals_the_index(scene):
    first, second = scene.fill(2)
    assert scene.start("events", "app/", first).events_until("app/01")[0]["cursor"] == str(second)


@row(long_in="python")
def saved_cursor_ahead_of_a_new_cluster(scene):
    indexes = scene.fill(20)
    [saved] = scene.start("events", "app/", indexes[-2]).events_until("app/19")
    scene.recreate()
    scene.fill(2)
    events = scene.start("events", "app/", saved["cursor"]).events_until("app/01")
    assert [event["type"] for event in events] == ["gap", "value", "value"], events


@row(long_in="asyncio")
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


def check_overtaking(scene, turns, pause_ms):
    overtaken, most = {}, 0
    lines = scene.start("turns", "job", 5, turns, pause_ms).output()
    for verb, worker in map(str.split, lines):
        if verb == "waits":
            overtaken[worker] = 0
        else:
            most = max(most, overtaken.pop(worker))
            overtaken = {other: count + 1 for other, count in overtaken.items()}
    print(f"    at most {most} others went first; {scene.node.applied() / (5 * turns):.1f} log entries for each turn")
    assert len(lines) == 10 * turns and most <= 20


@row(tier=harness.long)
def five_workers_take_turns(scene):
    check_overtaking(scene, 130, 200)


@row()
def workers_that_return_at_once_take_turns(scene):
    check_overtaking(scene, 15, 0)


@row()
def leader_after_a_long_outage(scene):
    program = scene.start("lead", "leader")
    eventually(lambda: program.lines)
    scene.node.terminate()
    count = len(program.lines)
    time.sleep(2)  # the TTL
    scene.node.start()
    eventually(lambda: len(program.lines) > count)


@row()
def lock_that_an_operator_gave_away(scene):
    file, client = pathlib.Path(scene.cluster.directory, "end"), scene.node.client()
    program = scene.start("hold", "job", file)
    eventually(lambda: program.lines)
    client.delete("job")
    client.put("job", "other")
    file.touch()
    assert program.output() == ["held", "lost"] and client.get("job").json["value"] == "other"


@row(but=["command_line"], long_in="python")  # its status is that of the command, whatever the release gets
def not_found_from_a_proxy_is_no_lost_lock(scene):
    def respond(request):
        status, body = (404, b"") if file.exists() else scene.forward(request)
        request.wfile.write(b"HTTP/1.0 %d Proxy\r\n\r\n%s" % (status, body))

    file = pathlib.Path(scene.cluster.directory, "end")
    scene.endpoints.clear()
    scene.add_first_node(respond)
    program = scene.start("hold", "job", file)
    eventually(lambda: program.lines)
    file.touch()
    assert (lines := program.output()) == ["held"], lines


@row(long_in="asyncio")
def lock_whose_index_a_new_cluster_gave_away(scene):
    scene.fill(10)
    file = pathlib.Path(scene.cluster.directory, "end")
    program = scene.start("hold", "job", file)
    eventually(lambda: program.lines)
    index = scene.node.client().get("job").json["index"]
    scene.recreate()
    client = scene.node.client()
    while client.put("job", "other").json["index"] < index:
        continue
    file.touch()
    assert (lines := program.output()) == ["held", "lost"], lines
    assert client.get("job").json["value"] == "other"


@row(but=["command_line", "python"])  # neither has a way to cancel a call from elsewhere
def request_that_ends_while_the_lock_is_taken(scene):
    def end_the_request(request):
        scene.forward(request)
        file.touch()
        eventually(lambda: program.lines)

    file = pathlib.Path(scene.cluster.directory, "end")
    scene.add_first_node(end_the_request)
    program = scene.start("abandon", "job", file)
    eventually(lambda: program.lines == ["cancelled"] and scene.node.client().get("job").status == 404)


@row(but=["command_line", "python"])
def request_that_ends_during_a_short_outage(scene):
    def stop_the_node(request):
        if not file.exists():
            scene.forward(request)
            scene.node.pause()
            file.touch()

    file = pathlib.Path(scene.cluster.directory, "end")
    scene.add_first_node(stop_the_node)
    program = scene.start("abandon", "job", file)
    eventually(lambda: program.lines == ["cancelled"])
    time.sleep(1)  # longer than the caller waits for the release
    scene.node.resume()
    eventually(lambda: scene.node.client().get("job").status == 404)


def check_log_entries(scene, waiters):
    first = scene.node.client().put("job", "test").json["index"]
    program = scene.start("lock", "job", "1m", "5m", waiters)
    all_waiting = [{"name": "job", "count": waiters}]
    eventually(lambda: scene.node.client().request("GET", "/v1/waiters").json["waiters"] == all_waiting)
    began = time.monotonic()
    scene.node.client().delete("job")
    assert program.output() == ["held"] * waiters
    entries, seconds = scene.node.applied() - first, time.monotonic() - began
    print(f"    {waiters} waiters: {entries} log entries in {seconds:.1f} s")
    assert entries < 4 * waiters  # each creates the lock, may renew it after a long wait, and deletes it


@row(long_in="asyncio")
def lock_with_20_waiters(scene):
    check_log_entries(scene, 20)


@row(tier=harness.long)
def lock_with_80_waiters(scene):
    check_log_entries(scene, 80)


class TokenFile:
    """Turns authentication on. `variables` make a client use this file."""

    def __init__(self, scene):
        self.scene, self.path = scene, pathlib.Path(scene.cluster.require_tokens().directory, "client.token")
        self.variables, self.id = {"CAIRN_TOKEN_FILE": str(self.path)}, None
        self.renew()

    def write(self, token):
        draft = self.path.with_suffix(".new")
        draft.touch(0o600)
        draft.write_text(token + "\n")
        draft.replace(self.path)

    def renew(self):
        """Returns the id of the previous token."""
        old, (token, self.id) = self.id, self.scene.cluster.create_token("write ")
        self.write(token)
        return old

    def revoke(self, token_id):
        stores.expect(self.scene.node.client().request("DELETE", f"/v1/tokens/{token_id}"), 200)


@row(long_in="asyncio")
def token_file_without_a_token(scene):
    empty = pathlib.Path(scene.cluster.directory, "empty")
    empty.touch(0o600)
    for path in (empty, empty.with_name("missing"), empty.parent):
        program = scene.start("create", "a", CAIRN_TOKEN_FILE=str(path))
        assert program.process.wait() != 0 and scene.node.client().get("a").status == 404, path
        program.errors.seek(0)
        assert str(path) in program.errors.read()
    program = scene.start("create", "a", CAIRN_TOKEN_FILE=(secret := "cairn_" + "5" * 64))
    assert program.process.wait() != 0
    program.errors.seek(0)
    assert secret not in program.errors.read()


@row(long_in="asyncio")
def token_replaced_before_a_401(scene):
    def replace_and_forward(request):
        if not statuses:
            file.revoke(file.renew())
        status, body = scene.forward(request)
        statuses.append(status)
        request.send_response_only(status)
        request.send_header("Content-Type", "application/json" if status < 300 else "application/problem+json")
        request.send_header("Content-Length", str(len(body)))
        request.end_headers()
        request.wfile.write(body)

    file, statuses, scene.endpoints = TokenFile(scene), [], []
    scene.add_first_node(replace_and_forward)
    assert scene.start("txn", "a", **file.variables).output() == ["done"] and statuses == [401, 200], statuses
    file.revoke(file.id)
    assert scene.start("txn", "a", **file.variables).output() == ["failed"] and statuses == [401, 200, 401], statuses


@row(long_in="python")
def token_replaced_after_a_lost_response(scene):
    """The new token doesn't share the idempotency keys of the old one."""
    def apply_and_replace(request):
        scene.forward(request)
        file.renew()

    file = TokenFile(scene)
    scene.add_first_node(apply_and_replace)
    assert scene.start("txn", "a", **file.variables).output() == ["done"]
    assert len(scene.node.client().request("GET", "/v1/history/a").json["versions"]) == 1


def check_nothing_is_missed(scene, file, replace):
    """replace(write) ends the clients' token, and calls write() while they can't use it."""
    def write():
        names.append(f"app/{len(names)}")
        client.put(names[-1], "1")

    def has_all():
        seen = [event["name"] for event in map(json.loads, events.lines) if event["type"] == "created"]
        in_folder = ",".join(name.removeprefix("app/") for name in names)
        return seen == names and all(folder.lines[-1:] == [in_folder] for folder in folders)

    client, names = scene.node.client(), []
    events = scene.start("events", "app/", client.put("start", "1").json["index"], **file.variables)
    folders = [] if scene.command is command_line else [scene.start("folder", "app/", **file.variables)]
    leader = scene.start("lead", "job", **file.variables)
    write()
    eventually(lambda: has_all() and leader.lines)
    index = client.get("job").json["index"]
    replace(write)
    expire = client.get("job").json["expire"]
    write()
    eventually(has_all)
    eventually(lambda: client.get("job").json["expire"] != expire)
    assert (client.get("job").json["index"], leader.lines) == (index, ["leading"])


@row(long_in="python")
def token_replaced_under_streams_and_a_lock(scene):
    def replace(write):
        file.revoke(file.renew())
        write()

    check_nothing_is_missed(scene, file := TokenFile(scene), replace)


@row(long_in="asyncio")
def token_file_that_is_repaired_late(scene):
    file, client = TokenFile(scene), scene.node.client()
    program = scene.start("events", "app/", client.put("start", "1").json["index"], **file.variables)
    client.put("app/before", "1")
    eventually(lambda: any("app/before" in line for line in program.lines))
    file.write("")
    file.revoke(file.id)
    client.put("app/during", "1")
    time.sleep(1.5)  # a node ends the stream within a second, and the client doesn't show its rejected attempt
    file.renew()
    assert [event["name"] for event in program.events_until("app/during")] == ["app/before", "app/during"]


@row(long_in="asyncio")
def jwt_that_expires_under_streams_and_a_lock(scene):
    def outlive(write):
        file.write(issuer.sign())
        write()
        eventually(lambda: client.request("GET", "/v1/whoami", headers={"Authorization": f"Bearer {brief}"}).status == 401)
        write()

    issuer = scene.enter_context(issuers.StandInIssuer())
    scene.node.terminate()
    scene.cluster.options = ["--issuers", issuers.write_issuers(scene.cluster.directory, ci=issuer.settings())]
    scene.cluster.start()
    file, client = TokenFile(scene), scene.node.client()
    rule = {"name": "jobs", "issuer": "ci", "claims": {"sub": "job"}, "grants": [{"access": "write", "prefix": ""}]}
    stores.expect(client.request("POST", "/v1/tokens", rule), 201)
    assert scene.start("txn", "first", **file.variables).output() == ["done"]  # it may have to install its interpreter
    file.write(brief := issuer.sign({"groups": ["g" * 36] * 200}, ttl=2 + 2 * harness.slowness))
    check_nothing_is_missed(scene, file, outlive)
