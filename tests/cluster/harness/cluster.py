"""Starts and torments real cairn processes.

A Cluster owns its processes, ports and data directories, ends only what it started, and keeps every node's log.
A node that crashes, or a report of a sanitizer, is one of its problems(). Waiting is always for a condition, with a
deadline.
"""
import contextlib
import ctypes
import fcntl
import functools
import glob
import http.client
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time

import leaks
from client import Client, bearer, open_stream, quoted, store_header, wait_until

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))

binary = None  # set by run.py
slowness = 1.0  # how much slower than a release build things may be (sanitizers)
is_long_run = False  # --long
store = None  # the store of the running test, set by run.py; None: `default`
parent_directory = None  # where clusters keep their files, set by tmpfs.py; None: the usual temporary directory
varies_threads = True  # False: all nodes have the default number of threads, for benchmarks

_libc = ctypes.CDLL(None, use_errno=True)
_reserved_ports = set()
_PORTS = (15000, 30999)
_PR_SET_PDEATHSIG = 1
_SANITIZER_REPORT = re.compile(rb"Sanitizer:|runtime error:")


def _in_tier(tier_of_transport):
    def mark(test):
        test.tier = tier_of_transport
        return test
    return mark


def quick(test):
    """A decorator for the one test of a feature that tests/run has. It may use only the packages of `quick-test`."""
    return _in_tier(lambda _transport: "quick")(test)


def long(test):
    """A decorator for a test that runs only with --long or --filter."""
    return _in_tier(lambda _transport: "long")(test)


def long_for(*transports):
    """The same for some transports of a test."""
    return _in_tier(lambda transport: "long" if transport in transports else "regular")


def nightly(part):
    """A decorator for a test that runs only with `tests/run --nightly PART` or --filter. tests/tiers.py lists the parts."""
    return _in_tier(lambda _transport: part)


def with_old_release(test):
    """A decorator for a test that runs only with `tests/run --upgrade REVISION`."""
    return _in_tier(lambda _transport: "upgrade")(test)


def store_variant(test):
    """A decorator for a test that, with --long or --filter, runs again on a store other than `default`.

    Its clusters create that store once they are ready. Clients, streams, status(), leader(), store_dir and the command line
    then refer to it. The test fails if it leaves values in `default`.
    """
    test.store_variant = "long"
    return test


def regular_store_variant(test):
    """The same for a variant that is regular, unless the test itself is long."""
    test.store_variant = "regular"
    return test


def in_store(target):
    """Adds the test's store to a URL or path, for requests that don't go through Node."""
    return f"{target}{'&' if '?' in target else '?'}store={store}" if store else target


def check_time(seconds, seconds_max, what):
    """An upper limit for wall-clock time. It only counts in a long run, where nothing else keeps the machine busy."""
    assert not is_long_run or seconds < seconds_max, f"{what}: {seconds:.2f} s, more than {seconds_max:.2f} s"


def dying_with_parent(command):
    """The command line for a program that must not outlive this thread.

    Use it instead of preexec_fn, which makes Python call fork(). On Debian 13, gRPC's handler for fork() waits for ever while
    a channel is open, whatever GRPC_ENABLE_FORK_SUPPORT says.
    """
    return ["/usr/bin/setpriv", "--pdeathsig", "KILL", "--", *command]


def die_with_parent():
    """The same for a process that has been forked."""
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


@functools.cache
def _port_locks():
    """A file in which a process locks one byte for each of its ports, until it ends."""
    path = os.path.join(tempfile.gettempdir(), f"cairn-test-ports-{os.getuid()}")
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o600)


def reserve_port(port):
    """Returns whether the port was free. No other test then takes it, also in another run."""
    if port in _reserved_ports:
        return False
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            fcntl.lockf(_port_locks(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    _reserved_ports.add(port)
    return True


def free_port():
    """A reserved port. Outgoing connections use higher ones."""
    for _ in range(1000):
        port = random.SystemRandom().randint(*_PORTS)  # tests seed the shared generator
        if reserve_port(port):
            return port
    raise RuntimeError("no free port")


def clean_environment(**more):
    """This environment without CAIRN_… variables, which are options of the program, but with the test's store."""
    kept = {k: v for k, v in os.environ.items() if not k.startswith("CAIRN_")}
    kept.pop("CI", None)  # it hides values at a terminal
    kept["XDG_CONFIG_HOME"] = "/nonexistent"  # the developer's context must not lead a test to a real cluster
    return {**kept, **({"CAIRN_STORE": store} if store else {}), **more}


def is_etcd_healthy(port, host="127.0.0.1"):
    connection = http.client.HTTPConnection(host, port, timeout=5.0)
    try:
        connection.request("GET", "/health")
        return connection.getresponse().status == 200
    finally:
        connection.close()


class Node:
    def __init__(self, cluster, node_id):
        self.cluster = cluster
        self.id = node_id
        self.host = "127.0.0.1"
        self.program = None  # where it isn't `binary`
        self.environment = {}
        self.enter = None  # called in the new process: where it is to live
        self.http_port = free_port()
        self.raft_port = free_port()
        self.etcd_port = free_port() if cluster.etcd else None  # None: it starts without --etcd
        self.data_dir = os.path.join(cluster.directory, f"data-{node_id}")
        self.log_path = os.path.join(cluster.directory, f"log-{node_id}")
        self.process = None
        self.log_checked = 0  # bytes of the log that problems() has seen
        self.joins = None  # the node of a running cluster that it asks to be taken in
        self.files_max = None  # how many files it may have open

    def start(self, *options, told_the_cluster=True):
        command = [
            self.program or binary, "serve", "--id", str(self.id), "--data-dir", self.data_dir,
            "--http", f"{self.host}:{self.http_port}", *self.cluster.options, *options]
        if self.etcd_port is not None:
            command += ["--etcd", self.etcd_address]
        if self.joins is not None:
            command += ["--raft", self.raft_address, "--join", f"{self.joins.host}:{self.joins.http_port}"]
            if self.cluster.token:
                command += ["--admin-token-file", self.cluster.token_path]
        elif told_the_cluster:
            command += ["--raft", self.raft_address,
                        "--initial-cluster", self.cluster.initial_cluster]
        variables = {}
        if varies_threads:
            # HTTP runs on the Raft thread of node 1, as on small machines, and on threads of its own on all others.
            variables["CAIRN_GATEWAY_THREADS"] = "0" if self.id == 1 else "2"
        if not self.host.startswith("127."):
            variables["CAIRN_INSECURE"] = "true"  # not an argument: older versions don't know it
        environment = clean_environment(**variables)
        environment.pop("CAIRN_STORE", None)  # only for clients
        self.run(command, {**environment, **self.environment})

    def run(self, command, environment):
        assert self.process is None, f"node {self.id} runs already"
        self.cluster.started.add(self)
        for option, path in zip(command, command[1:]):
            if option in ("--access-log", "--audit-log") and not str(path).startswith("/dev/std"):
                leaks.watch(path)
        with open(self.log_path, "ab") as log:
            log.write(f"--- {' '.join(command)}\n".encode())
            log.flush()
            if self.files_max is not None:
                command = ["/usr/bin/prlimit", f"--nofile={self.files_max}", "--", *command]
            self.process = subprocess.Popen(
                command if self.enter else dying_with_parent(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env=environment, preexec_fn=self._enter if self.enter else None, start_new_session=True)

    def _enter(self):
        die_with_parent()
        self.enter()

    @property
    def raft_address(self):
        return f"{self.host}:{self.raft_port}"

    @property
    def etcd_address(self):
        return f"{self.host}:{self.etcd_port}"

    @property
    def store_dir(self):
        """The directory with `snapshot` and `history` of the test's store."""
        if not store:
            return self.data_dir
        (found,) = glob.glob(os.path.join(self.data_dir, "stores", "[0-9]*"))
        return found

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        """SIGKILL: no flush, no goodbye."""
        self.process.kill()
        self.wait_end(-signal.SIGKILL)

    def terminate(self, timeout=15.0):
        """SIGTERM, after which it must end with status 0."""
        self.process.terminate()
        self.wait_end(0, timeout)

    def wait_end(self, expected=0, timeout=20.0):
        """Waits until the process has ended. Any other than the expected exit status fails the test."""
        try:
            status = self.process.wait(timeout * slowness)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"node {self.id} still runs after {timeout * slowness} s") from None
        self.process = None
        if status != expected:
            self.cluster.crashes.append(f"node {self.id} {_named_status(status)}:\n{self.log_tail()}")

    def sanitizer_report(self):
        """What a sanitizer has written to the log since the last call, or an empty text. Also looks for secrets."""
        try:
            with open(self.log_path, "rb") as file:
                file.seek(self.log_checked)
                text = file.read()
        except FileNotFoundError:
            return ""
        self.log_checked += len(text)
        leaks.check(text, f"the log of node {self.id}")
        found = _SANITIZER_REPORT.search(text)
        return text[max(found.start() - 200, 0):][:20000].decode("utf-8", "replace") if found else ""

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def client(self, timeout=15.0):
        return Client(self.http_port, timeout, self.host, self.cluster.token, store)

    def default_client(self, timeout=15.0):
        """A client of `default`, also in a store variant."""
        client = self.client(timeout)
        client.store, client.token = None, self.cluster.default_token or client.token
        return client

    def stream(self, path, headers=None, **options):
        headers = {**bearer(self.cluster.token), **store_header(store), **(headers or {})}
        return open_stream(self.http_port, path, host=self.host, headers=headers, **options)

    def ready(self):
        client = self.default_client(2.0) if store and self.cluster.lacks_store else self.client(2.0)
        try:
            return client.request("GET", "/readyz").status == 200
        finally:
            client.close()

    def serves_etcd(self):
        return is_etcd_healthy(self.etcd_port, self.host)

    def status(self):
        client = self.client(5.0)
        try:
            answer = client.request("GET", "/v1/cluster")
            return answer.json if answer.status == 200 else None
        finally:
            client.close()

    def values(self, prefix=""):
        """Every value with its index, by name, as the node has them itself."""
        shown, after = {}, ""
        client = self.client(5.0)
        while True:
            page = client.request("GET", f"/v1/values?prefix={prefix}&consistency=local&limit=1000{after}").json
            shown.update((v["name"], (v.get("value"), v["index"])) for v in page["values"])
            if "next" not in page:
                client.close()
                return shown
            after = f"&after={quoted(page['next'])}"

    def take_snapshot(self) -> None:
        """On a busy machine, a snapshot can take longer than a request waits by default."""
        with contextlib.closing(self.client(75.0)) as client:
            answer = client.request("POST", "/v1/cluster/snapshot?timeout=60s")
        assert answer.status == 200, answer

    def applied(self):
        return self.status()["applied_index"]

    def resident_bytes(self):
        with open(f"/proc/{self.process.pid}/statm", encoding="ascii") as file:
            return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def wait_for_log(self, text):
        """The log is written by a thread of its own."""
        wait_until(lambda: text in self.log_tail(4000), 10.0 * slowness, f"node {self.id} logs: {text}")

    def log_tail(self, lines=40):
        try:
            with open(self.log_path, "rb") as file:
                return b"\n".join(file.read().splitlines()[-lines:]).decode("utf-8", "replace")
        except OSError:
            return ""


def _named_status(status):
    return f"ended with {signal.Signals(-status).name}" if status < 0 else f"ended with exit status {status}"


class Cluster:
    node_type = Node

    def __init__(self, size=3, options=(), etcd=False):
        self.etcd = etcd  # whether nodes serve the etcd API
        self.directory = tempfile.mkdtemp(prefix="cairn-test-", dir=parent_directory)
        self.options = list(options)
        self.token = None  # that all clients of this cluster send
        self.started = set()  # nodes that ever ran, also those that are in `nodes` no more
        self.crashes = []
        self.lacks_store = True  # wait_ready() creates the store of a variant; set it again when the nodes start over
        self.default_token = None  # for `default`, if `token` belongs to the store of a variant
        self.store_backup = None  # arguments of `cairn store restore`, if the store of a variant isn't to start empty
        self.nodes = [self.node_type(self, i + 1) for i in range(size)]
        self.initial_cluster = ",".join(f"{n.id}={n.raft_address}" for n in self.nodes)

    def start(self):
        for node in self.nodes:
            node.start()
        self.wait_ready()
        if self.etcd:
            self.wait_for_etcd()
        return self

    def require_tokens(self):
        """Turns authentication on. From then on all clients of this cluster send an administrator's token."""
        grants = [{"access": "admin"}]
        created = wait_until(lambda: self._create_first_token(grants), 10.0 * slowness, "the cluster supports tokens")
        return self.use_token(created["token"])

    def use_token(self, token):
        self.token = leaks.mark(token)
        with open(self.token_path, "x", encoding="ascii", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write(self.token)
        return self

    @property
    def token_path(self):
        return os.path.join(self.directory, "token")

    def _create_first_token(self, grants):
        answer = self.nodes[0].default_client().request("POST", "/v1/tokens", {"name": "tests", "grants": grants})
        return answer.json if answer.status == 201 else None

    def create_token(self, *grants, ttl=None, node=None):
        """Grants are like "read app/". Returns the token and its id."""
        parts = [{"access": access, "prefix": prefix} for access, _, prefix in (g.partition(" ") for g in grants)]
        body = {"name": "limited", "grants": parts, **({"ttl": ttl} if ttl else {})}
        answer = (node or self.nodes[0]).client().request("POST", "/v1/tokens", body)
        assert answer.status == 201, answer
        return answer.json["token"], answer.json["id"]

    def wait_ready(self, nodes=None, timeout=15.0):
        for node in nodes or self.nodes:
            wait_until(lambda n=node: self._alive(n) and n.ready(), timeout * slowness, f"node {node.id} is ready")
        if store and self.lacks_store:
            self._create_store(nodes or self.nodes)

    def _create_store(self, nodes):
        self.lacks_store = False
        command = ["restore", store, *self.store_backup] if self.store_backup else ["create", store]
        environment = clean_environment(CAIRN_ENDPOINT=f"{nodes[0].host}:{nodes[0].http_port}", CAIRN_TOKEN=self.token or "")
        created = subprocess.run([binary, "store", *command, "--timeout", f"{int(20 * slowness)}s"], env=environment,
                                 capture_output=True, check=False)
        assert created.returncode == 0, created
        wait_until(lambda: all(node.status() for node in nodes), 15.0 * slowness, "the nodes have the store")
        # With one leader for both, a node that confuses the two stores would pass.
        leader = self.leader(nodes)
        if other := next((node for node in nodes if node is not leader), None):
            wait_until(lambda: other.default_client().request("POST", "/v1/cluster/leader", {"id": other.id}).status == 200,
                       15.0 * slowness, "another node leads `default`")
        self.wait_ready(nodes)

    def check_default_is_empty(self):
        for node in self.nodes:
            if node.running:
                node.resume()
                answer = wait_until(lambda n=node: n.default_client().request("GET", "/v1/cluster"), 15.0 * slowness, "status")
                assert not answer.json.get("usage", {}).get("values"), "the store variant has written to `default`"

    @staticmethod
    def _alive(node):
        assert node.running, f"node {node.id} doesn't run"
        return True

    def join(self, node_id):
        """Starts another node, which asks a running one to be taken in; waits until it serves."""
        assert node_id == len(self.nodes) + 1
        node = Node(self, node_id)
        node.joins = next(n for n in self.nodes if n.running)
        self.nodes.append(node)
        node.start()
        self.wait_ready([node])
        return node

    def node(self, node_id):
        return self.nodes[node_id - 1]

    def leader(self, among=None, timeout=10.0):
        """The node that all running nodes (of `among`) name as their leader and that says so itself."""
        candidates = list(among or [n for n in self.nodes if n.running])

        def agreed():
            named = {(s["leader"], s["term"]) for s in (n.status() for n in candidates) if s}
            if len(named) != 1:
                return None
            leader = self.node(named.pop()[0]) if min(named)[0] else None
            return leader if leader in candidates else None

        return wait_until(agreed, timeout * slowness, "the nodes agree on a leader")

    def followers(self):
        leader = self.leader()
        return [n for n in self.nodes if n.running and n is not leader]

    def wait_for_transactions(self):
        """Waits until the first node takes transactions."""
        client = self.nodes[0].client()
        refused = {"operations": [{"delete": {"name": "a", "prev_index": 1}}]}  # one that only reads needs no version
        wait_until(lambda: client.request("POST", "/v1/txn", refused).status == 412, 20.0 * slowness,
                   "there are transactions")
        client.close()

    def wait_for_etcd(self):
        """A new cluster serves the etcd API once its leader has heard from all members."""
        for node in self.nodes:
            if node.running and node.etcd_port is not None:
                wait_until(node.serves_etcd, 20.0 * slowness, f"node {node.id} serves the etcd API")

    def wait_caught_up(self, timeout=15.0):
        """All running nodes have applied what the furthest of them had when this was called."""
        running = [n for n in self.nodes if n.running]
        goal = max(wait_until(n.status, timeout * slowness, "status")["applied_index"] for n in running)
        for node in running:
            wait_until(lambda n=node: n.applied() >= goal, timeout * slowness,
                       f"node {node.id} has applied {goal}")

    def wait_on_all_disks(self, *store_names):
        """All running nodes have synced what is committed in these stores, or in the test's store.

        A node can acknowledge and apply a write that is only on the disks of the others, and a recovery would lose it.
        """
        running = {node.id: node for node in self.nodes if node.running}

        def leader_status(name):
            for node in running.values():
                with contextlib.closing(Client(node.http_port, 5.0, node.host, self.token, name)) as client:
                    if (status := client.request("GET", "/v1/cluster").json).get("state") == "leader":
                        return status
            return None

        def is_synced(name):
            status = leader_status(name)
            return status and all(member.get("match_index", 0) >= status["last_index"]
                                  for member in status["members"] if member["id"] in running)
        for name in store_names or [store]:
            wait_until(lambda n=name: is_synced(n), 15 * slowness, "all nodes have the leader's log")

    def problems(self):
        """Unexpected ends of nodes, and reports of sanitizers, since the last call."""
        for node in self.started:
            if node.process is not None and not node.running:
                node.wait_end(expected=None)
        found, self.crashes = self.crashes, []
        for node in self.started:
            if report := node.sanitizer_report():
                found.append(f"sanitizer report of node {node.id}:\n{report}")
        return found

    def stop(self):
        """Kills all nodes; for the end of a test. Raises when there were problems()."""
        found = self.problems()
        for node in self.started:
            if node.process is not None:
                node.kill()
        found += self.problems()
        shutil.rmtree(self.directory, ignore_errors=True)
        assert not found, "\n".join(found)


def openapi_document():
    """What a node of this program says that it does."""
    cluster = Cluster(1)
    try:
        cluster.start()
        return cluster.nodes[0].client().request("GET", "/openapi.json").json
    finally:
        cluster.stop()


def check_same_everywhere(cluster, names):
    """Every node's own state, read locally, is the same once they have caught up."""
    cluster.wait_caught_up()
    for name in names:
        answers = {(a.status, a.body) for a in (
            n.client().get(name, "?consistency=local") for n in cluster.nodes if n.running)}
        assert len(answers) == 1, f"the nodes differ on {name}: {answers}"


def in_background(work):
    """Runs work() in a thread; the function returned waits for its end, and gives its value or raises its error."""
    outcome = {}

    def run():
        try:
            outcome["value"] = work()
        except BaseException as error:  # pylint: disable=broad-except
            outcome["error"] = error

    thread = threading.Thread(target=run, daemon=True)
    thread.start()

    def finish(timeout=60.0):
        thread.join(timeout * slowness)
        assert not thread.is_alive(), f"still running after {timeout * slowness} s"
        if "error" in outcome:
            raise outcome["error"]
        return outcome["value"]

    return finish


class Recorder:
    """What clients were told, from many threads, write by write."""

    def __init__(self):
        self.lock = threading.Lock()
        self.acknowledged = []  # (name, value, index)
        self.not_applied = []  # names: refused with the promise that nothing was written
        self.unknown = 0
        self.unexpected = []
        self.successes = []  # (began, ended), monotonic

    def acknowledge(self, name, value, index, began):
        with self.lock:
            self.acknowledged.append((name, value, index))
            self.successes.append((began, time.monotonic()))

    def refuse(self, name, answer):
        """An answer that is no acknowledgement, or None when there was none."""
        with self.lock:
            if answer is None:
                self.unknown += 1
                return
            problem = answer.json
            outcome = problem.get("outcome")
            if answer.status in (503, 504) and outcome == "unknown":
                self.unknown += 1
            elif answer.status in (429, 503, 504) and outcome == "not_applied":
                self.not_applied.append(name)
            else:
                self.unexpected.append(answer)

    def first_success_after(self, moment):
        """When the first write that began after the moment was acknowledged, or None."""
        with self.lock:
            return min((ended for began, ended in self.successes if began > moment), default=None)

    def check(self, cluster):
        """Everything acknowledged is there, on every node; nothing that was refused is."""
        assert not self.unexpected, self.unexpected[:3]
        cluster.wait_caught_up()
        for node in cluster.nodes:
            if not node.running:
                continue
            there = node.values()
            for name, value, index in self.acknowledged:
                assert name in there, f"acknowledged, and not there on node {node.id}: {name} at {index}"
                assert there[name] == (value, index), (name, value, index, there[name])
            for name in self.not_applied:
                assert name not in there, f"refused as not applied, and there on node {node.id}: {name}"


class Writers:
    """Threads that write values of unique names, each through one node until that fails, then through the next."""

    def __init__(self, cluster, prefix, count=8):
        self.cluster = cluster
        self.prefix = prefix
        self.recorder = Recorder()
        self.stopping = threading.Event()
        self.finishers = [in_background(lambda i=i: self._write(i)) for i in range(count)]

    def _write(self, thread):
        number = 0
        at = thread
        client = self._client(at)
        while not self.stopping.is_set():
            number += 1
            name, value = f"{self.prefix}/{thread}/{number}", f"{thread}-{number}"
            began = time.monotonic()
            try:
                answer = client.put(name, value, query="?timeout=1s")
            except (OSError, http.client.HTTPException):
                answer = None
            if answer is not None and answer.status == 201:
                self.recorder.acknowledge(name, value, answer.json["index"], began)
                continue
            self.recorder.refuse(name, answer)
            at += 1
            client = self._client(at)
            time.sleep(0.01)

    def _client(self, at):
        return self.cluster.nodes[at % len(self.cluster.nodes)].client(5.0)

    def wait_for(self, writes, timeout=20.0):
        """Until so many more writes were acknowledged."""
        goal = len(self.recorder.acknowledged) + writes
        wait_until(lambda: len(self.recorder.acknowledged) >= goal, timeout * slowness, f"{writes} writes acknowledged")

    def gap_after(self, moment):
        """Seconds from the moment until a write that began later was acknowledged."""
        wait_until(lambda: self.recorder.first_success_after(moment), 20.0 * slowness, "writes succeed again")
        return self.recorder.first_success_after(moment) - moment

    def stop(self):
        self.stopping.set()
        for finish in self.finishers:
            finish()
        return self.recorder
