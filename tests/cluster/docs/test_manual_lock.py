"""The programs of the lock guide, as the page has them: against each other, and against a node that fails."""
import contextlib
import functools
import http.server
import json
import multiprocessing.util
import os
import pathlib
import random
import re
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import threading
import time

import cluster as harness
import manual
import stores
from manual_pages import install_client
from program import needs
from python_programs import PYTHONPATH, urls
from secure_shell import AWKWARD_NAME, SecureShell
from stores import eventually, expect
from waiters import Queue

PAGE, LOCK = "guides/distributed-lock.md", "locks/report"
HEADINGS = ("Command line", "JavaScript", "Python", "Go", "Java", "curl")
WITHOUT_LIBRARY = ("Go", "Java", "curl")
FILES = {"sh": "lock.sh", "js": "lock.mjs", "python": "lock.py", "go": "lock.go", "java": "Lock.java"}
JAVA_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData")  # for a quick start
ENDLESS_WORK = (r"(func|void) work\(.*\n",
                lambda found: found[0] + ("\tselect {}\n" if found[1] == "func" else "Thread.sleep(Long.MAX_VALUE);\n"))

down_port = functools.cache(harness.free_port)  # of a node that is down


@functools.cache
def build_directory():
    """It is deleted when the process ends."""
    directory = tempfile.TemporaryDirectory(prefix="cairn-test-")
    multiprocessing.util.Finalize(None, directory.cleanup, exitpriority=0)  # atexit doesn't run in the runner's processes
    return directory


@functools.cache
def command_of(heading, *edit):
    """Compiles the program of a section, and returns the command that starts it. `edit` is a pattern and its replacement."""
    needs("node", "go", "javac", "java", "curl", "jq", "uuidgen")
    (block,) = manual.runnable(f"{PAGE}#{heading}")
    folder = tempfile.mkdtemp(dir=build_directory().name)
    source = pathlib.Path(folder, FILES[block.language])
    text = re.sub(*edit, block.text) if edit else block.text
    assert not edit or text != block.text, f"{heading} has no {edit[0]}"
    source.write_text(text, "utf-8")
    if block.language == "go":
        assert not subprocess.check_output(["gofmt", "-d", source]), "run gofmt on the program"
        subprocess.run(["go", "build", "-ldflags=-s -w", "-o", "lock", source], cwd=folder, check=True,
                       env={**os.environ, "GOTOOLCHAIN": "local", "GOGC": "400"})
        return [f"{folder}/lock"]
    if block.language == "java":
        subprocess.run(["javac", *(f"-J{option}" for option in JAVA_OPTIONS), "-Xlint:all", "-Werror", source], check=True)
        return ["java", *JAVA_OPTIONS, "-cp", folder, "Lock"]
    return {"sh": ["bash"], "js": ["node"], "python": [sys.executable, "-B"]}[block.language] + [str(source)]


@contextlib.contextmanager
def started(command, directory, endpoints, token):
    with contextlib.suppress(FileExistsError):
        os.symlink(harness.binary, f"{directory}/cairn")
    curl_home = tempfile.mkdtemp(dir=directory)
    pathlib.Path(curl_home, ".curlrc").write_text(f'header = "Authorization: Bearer {token}"\n', "ascii")
    environment = harness.clean_environment(
        CAIRN_ENDPOINT=endpoints, BASE=endpoints.split(",")[0], PYTHONPATH=PYTHONPATH, no_proxy="*",
        PATH=f"{directory}:{os.environ['PATH']}", CAIRN_TOKEN=token, CURL_HOME=curl_home)
    with subprocess.Popen(harness.dying_with_parent(command), env=environment, cwd=directory, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, start_new_session=True) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def end_of(process):
    output, _ = process.communicate(timeout=40 * harness.slowness)
    return process.returncode, output


def counter(client):
    return int(expect(client.get("counter"), 200).json["value"])


def lost_updates(cluster, directory, commands):
    """The test adds 1 to the counter too, under the lock. Between its read and its write, every program queues or ends."""
    client = cluster.nodes[0].client()
    client.put("counter", "0")
    queue, count = Queue(client, LOCK), counter(client)
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(started(command, directory, urls(random.sample(cluster.nodes, 3)), cluster.token))
                     for command in commands]
        eventually(lambda: queue.count() == sum(process.poll() is None for process in processes), "all wait or have ended")
        expect(client.put("counter", str(count + 1)), 200)
        queue.release()
        for process in processes:
            status, output = end_of(process)
            assert status == 0, (process.args, output)
    expect(client.get(LOCK), 404)
    return len(commands) + 1 - counter(client)


@manual.covers(f"{PAGE}#Go", f"{PAGE}#Java")
def test_all_programs_share_one_lock(token_cluster, directory):
    commands = [command_of(heading) for heading in HEADINGS]
    assert {block.heading for block in manual.blocks(PAGE)} == {"Distributed lock", *HEADINGS}
    served = expect(token_cluster.nodes[0].client().request("GET", "/cairn.js"), 200)
    with contextlib.suppress(FileExistsError):
        install_client(build_directory().name, served.body.decode())
    assert lost_updates(token_cluster, directory, commands * 2) == 0
    manual.followed.update(manual.blocks(PAGE))


def test_the_counter_shows_a_program_with_another_lock(token_cluster, directory):
    assert lost_updates(token_cluster, directory, [command_of("curl"), command_of("Go", LOCK, f"{LOCK}/other")]) == 1


def script_with_name(heading, name):
    """The program of a section as a shell script, for the lock `name`."""
    (block,) = manual.runnable(f"{PAGE}#{heading}")
    if block.language == "sh":
        return block.text.replace(LOCK, shlex.quote(name))
    return shlex.join(command_of(heading, f'"{LOCK}"', lambda _: json.dumps(name)))


def test_all_programs_take_any_name_on_a_secure_cluster(make_cluster, directory):
    shell, name = SecureShell(make_cluster, directory), f"locks/{AWKWARD_NAME}"
    scripts = [script_with_name(heading, name) for heading in HEADINGS]
    with contextlib.suppress(FileExistsError):
        install_client(build_directory().name, shell.client.request("GET", "/cairn.js").body.decode())
    shell.run(f"cairn set counter 0 && cairn set {shlex.quote(name)} holder")
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(shell.started(script)) for script in scripts]
        wanted = [{"name": name, "count": len(scripts)}]
        eventually(lambda: shell.client.request("GET", "/v1/waiters").json["waiters"] == wanted, "all wait for that name")
        shell.run(f"cairn delete {shlex.quote(name)}")
        for heading, process in zip(HEADINGS, processes):
            status, output = end_of(process)
            assert status == 0, (heading, output)
    assert (counter(shell.client), shell.names()) == (len(scripts), ["counter"])


def test_programs_say_that_they_do_not_trust_a_node(make_cluster, directory):
    shell = SecureShell(make_cluster, directory)
    for heading in ("Go", "Java"):
        with shell.started(f"unset CAIRN_CA; {shlex.join(command_of(heading))}") as process:
            assert select.select([process.stdout], [], [], 5 * harness.slowness)[0], f"{heading} prints nothing"
            assert "certifica" in process.stdout.readline(), heading


class FaultyNode(http.server.ThreadingHTTPServer):
    """Records requests and passes them to a real node. Its `fault(request, forward)` returns the response, or None."""

    daemon_threads = True

    def __init__(self, node, fault):
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.node, self.fault, self.requests = node, fault, []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *details):
        self.shutdown()
        super().__exit__(*details)

    def sent(self, method):
        return [request for request in self.requests if request.command == method]


class Forwarder(http.server.BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        headers = {key: self.headers[key] for key in ("Authorization", "Content-Type", "Idempotency-Key", "If-Match")
                   if key in self.headers}
        if "form-urlencoded" in headers.get("Content-Type", ""):  # nodes accept curl's type, but OpenAPI doesn't list it
            headers["Content-Type"] = "application/json"

        def forward():
            with contextlib.closing(self.server.node.client(60)) as client:
                client.token = None
                response = client.request(self.command, self.path, body or None, headers)
            return response.status, response.body, response.headers["ETag"]

        self.server.requests.append(self)
        if (response := self.server.fault(self, forward)) is None:
            return
        status, content, tag = response
        with contextlib.suppress(ConnectionError):  # the program has given up
            self.send_response(status)
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Connection", "close")
            if tag:
                self.send_header("ETag", tag)
            self.end_headers()
            self.wfile.write(content)

    do_GET = do_PUT = do_PATCH = do_POST = do_DELETE = respond

    def log_message(self, *_):
        pass


def run_with_faults(cluster, directory, heading, fault, edit=()):
    """Runs a program in a new store. Returns its exit status, its FaultyNode, and a client of the store."""
    store = stores.create(cluster, f"s{os.urandom(4).hex()}").with_token()
    store.write("counter", "0")
    with FaultyNode(store.nodes[0], fault) as node:
        down = "" if heading == "curl" else f"http://127.0.0.1:{down_port()},"
        with started(command_of(heading, *edit), directory, down + node.url, store.token) as process:
            status, output = end_of(process)
    print(f"    {heading} ended with {status}: {output[-200:]!r}")
    return status, node, store.client()


def check_each(check, headings, edit=()):
    """Checks the programs at the same time, because they mostly wait."""
    down_port()
    for heading in headings:
        command_of(heading, *edit)
    for finish in [harness.in_background(functools.partial(check, heading)) for heading in headings]:
        finish()


def test_programs_repeat_requests_with_one_key(token_cluster, directory):
    def fault(request, forward):
        attempt = len(request.server.sent(request.command))
        if request.command == "PUT" and attempt <= 3:
            return (503, 504, 412)[attempt - 1], b"{}", None
        response = forward()
        return None if (request.command, attempt) in (("PUT", 4), ("POST", 1)) else response

    def check(heading):
        status, node, client = run_with_faults(token_cluster, directory, heading, fault)
        assert (status, counter(client), client.get(LOCK).status) == (0, 1, 404), heading
        keys = [{request.headers["Idempotency-Key"] for request in node.sent(method)} for method in ("PUT", "POST")]
        assert len(keys[0]) == len(keys[1]) == 1 and keys[0] != keys[1], (heading, keys)

    check_each(check, WITHOUT_LIBRARY)


def check_lost_lock(cluster, directory, heading, method, attempt=1, edit=()):
    """Somebody else gets the lock just before the program has the response to that request. Returns the FaultyNode."""
    def fault(request, forward):
        response = forward()
        if (request.command, len(request.server.sent(method))) == (method, attempt):
            expect(request.server.node.client().put(LOCK, "next holder"), 200)
        return response

    status, node, client = run_with_faults(cluster, directory, heading, fault, edit)
    assert status != 0 and (counter(client), client.get(LOCK).json["value"]) == (0, "next holder"), heading
    return node


def test_programs_do_not_start_with_a_lock_that_has_expired(token_cluster, directory):
    def check(heading):
        assert not check_lost_lock(token_cluster, directory, heading, "PUT").sent("GET"), heading

    check_each(check, WITHOUT_LIBRARY)


def test_programs_do_not_write_after_they_have_lost_the_lock(token_cluster, directory):
    check_each(lambda heading: check_lost_lock(token_cluster, directory, heading, "GET"), WITHOUT_LIBRARY)


def test_a_renewal_that_finds_the_lock_lost_ends_the_work(token_cluster, directory):
    def check(heading):
        node = check_lost_lock(token_cluster, directory, heading, "PATCH", edit=ENDLESS_WORK)
        assert len(node.sent("PATCH")) >= 2, heading

    check_each(check, ("Go", "Java"), ENDLESS_WORK)


@harness.long
def test_programs_exit_before_a_lock_that_they_cannot_renew_expires(token_cluster, directory):
    def fault(request, forward):
        if len(request.server.sent("PATCH")) <= 2:
            return forward()
        return request.rfile.read() or None  # no response, until the program disconnects

    def check(heading):
        status, node, client = run_with_faults(token_cluster, directory, heading, fault, ENDLESS_WORK)
        assert status != 0 and len(node.sent("PATCH")) > 2, heading
        assert not harness.is_long_run or client.get(LOCK).status == 200, f"{heading} has outlived its lock"

    check_each(check, ("Go", "Java"), ENDLESS_WORK)


@harness.long
def test_programs_exit_if_the_response_to_a_renewal_stops_after_its_head(token_cluster, directory):
    def check(heading):
        renewed_at = []

        def fault(request, forward):
            if len(request.server.sent("PATCH")) <= 1:
                renewed_at[:] = [time.monotonic()]
                return forward()
            request.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 40\r\n\r\n")
            return request.rfile.read() or None

        status, _, _ = run_with_faults(token_cluster, directory, heading, fault, ENDLESS_WORK)
        assert status != 0, heading
        assert not harness.is_long_run or time.monotonic() - renewed_at[0] < 12, f"{heading} has worked for too long"

    check_each(check, ("Go", "Java"), ENDLESS_WORK)


for compiling in [test for name, test in list(globals().items()) if name.startswith("test_")]:
    compiling.deadline_seconds = 180  # Go may have to compile its standard library
