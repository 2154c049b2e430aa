"""One team does the worst that its token allows. Everything keeps working for the other one."""
import contextlib
import itertools
import threading
import time

import cluster as harness
import etcd
import greedy
import metrics
from client import wait_until
from etcd_setup import create_token
from greedy import MIB
from heavy_team import HeavyTeam
from light_team import LightTeam

SMALL, LARGE = 256 * MIB, 2048 * MIB
REFUSALS = {None, 408, 410, 429, 503, 504, 507}  # None: it was cut
UNANSWERED = ("long_polls", "slow_bodies")
CONNECTION_HOGS = ("http: long_polls", "json: many_streams", "json on websocket: many_streams")


def client_bytes(node):
    return metrics.of(node)["cairn_queue_depth"].value(queue="client_bytes")


class Teams:
    """Three nodes with a store that is full, but for a few values of the light team."""

    def __init__(self, make_cluster, memory_bytes):
        self.memory_bytes = memory_bytes
        options = ["--election-timeout-ms", str(int(1000 * harness.slowness)),
                   "--default-timeout-ms", str(int(5000 * harness.slowness))]
        self.cluster = greedy.start_with_memory(make_cluster(options=options, start=False, etcd=True), memory_bytes)
        self.nodes = self.cluster.require_tokens().nodes
        # The connection that asks has a charge too. Those before it may not have ended yet.
        self.idle_bytes = {node: min(client_bytes(node) or 0 for _ in range(5)) for node in self.nodes}
        max_bytes = greedy.usage(self.nodes[0])["max_bytes"] - 6 * MIB
        heavy_token = create_token(self.nodes[0], "heavy", {"access": "write", "prefix": "heavy/", "max_bytes": max_bytes},
                                   {"access": "write", "prefix": "heavy-locks/", "max_bytes": MIB})
        self.light = LightTeam(self.nodes[0], create_token(self.nodes[0], "light", ("write", "light/")))
        self.cluster.wait_caught_up()
        self.heavy = HeavyTeam(self.nodes, heavy_token, memory_bytes).fill(max_bytes)
        self.loads = self.heavy.loads()
        self.peak_bytes = 0

    def __enter__(self):
        for node in self.nodes:
            self.light.join(node)
        return self

    def __exit__(self, failure, *details):
        self.light.__exit__(failure, *details)  # an error in close() would hide the failure
        if failure is None:
            for node in self.nodes:
                self._check_nothing_is_charged(node)
            print(f"    at most {self.peak_bytes // MIB} MiB")

    def _check_nothing_is_charged(self, node):
        try:
            wait_until(lambda: client_bytes(node) <= self.idle_bytes[node], 30 * harness.slowness, "the pool is empty")
        except AssertionError as error:
            raise AssertionError(f"node {node.id}: {client_bytes(node)} bytes, at first {self.idle_bytes[node]}") from error

    def check_memory(self):
        for node in self.nodes:
            if node.process is not None:
                self.peak_bytes = max(self.peak_bytes, greedy.peak_bytes(node))
                assert greedy.has_sanitizer() or self.peak_bytes < self.memory_bytes, (node.id, self.peak_bytes)

    @contextlib.contextmanager
    def under(self, name):
        try:
            with self.loads[name]():
                yield
            assert set(self.heavy.statuses) <= {200, 201, *REFUSALS}
            self.check_memory()
        except (AssertionError, OSError, etcd.Error) as error:
            raise AssertionError(f"during {name}, with the statuses {dict(self.heavy.statuses)}") from error

    @contextlib.contextmanager
    def under_only(self, name):
        """A load with a mistake would be refused at no cost. So the nodes must accept some of it."""
        for node in self.heavy.nodes:
            wait_until(lambda n=node: client_bytes(n) < self.idle_bytes[n] + 2 * MIB, 30 * harness.slowness,
                       "the load before has ended")
        self.heavy.statuses.clear()
        with self.under(name):
            yield
            assert name.endswith(UNANSWERED) or {200, 201, 507} & set(self.heavy.statuses), "all of it was refused"

    def light_works(self, nodes, is_thorough=True):
        for node in nodes:
            self.light.works(node, is_thorough)

    @contextlib.contextmanager
    def snapshots(self):
        """The nodes that the light team uses take one after another."""
        stopping = threading.Event()

        def take():
            while not stopping.wait(0.2):
                for node in list(self.light.watches):
                    with contextlib.closing(node.client(120)) as client:
                        # On a busy machine, a gigabyte can take longer than a request may wait.
                        for _ in range(4):
                            if (answer := client.request("POST", "/v1/cluster/snapshot?timeout=60s")).status != 504:
                                break
                        assert answer.status == 200, answer
        finish = harness.in_background(take)
        try:
            yield
        finally:
            stopping.set()
            finish(120)

    def catch_up(self, names):
        """A follower misses writes. It gets a snapshot while it has the old state, and while all nodes have these loads."""
        absent = self.cluster.followers()[0]
        others = [node for node in self.nodes if node is not absent]
        self.light.leave(absent)
        self.check_memory()
        absent.kill()
        installed = absent.log_tail(100_000).count("installed the leader's snapshot")
        self.heavy.nodes = others
        with self.snapshots(), self.under_only("http: large_writes"):
            self.heavy.wait_for_answers(self.memory_bytes // 4 // len(greedy.LARGE), 200)
        self.heavy.nodes = self.nodes
        with contextlib.ExitStack() as stack:
            stack.enter_context(self.snapshots())
            for name in names:
                stack.enter_context(self.under(name))
            absent.start()
            deadline = time.monotonic() + 180 * harness.slowness
            while absent.log_tail(100_000).count("installed the leader's snapshot") == installed:
                assert absent.running and time.monotonic() < deadline, "the follower got no snapshot"
                self.light_works(others, is_thorough=self.memory_bytes == SMALL)
            self.light_works(others)
        self.cluster.wait_caught_up(120)
        self.cluster.wait_ready([absent], 120)
        self.light.join(absent)
        self.light_works([absent])


def nightly(part, seconds):
    def mark(test):
        test.deadline_seconds = seconds
        return harness.nightly(part)(test)
    return mark


def test_some_loads_of_each_transport(make_cluster):
    names = ("http: large_reads", "http: unread_responses", "http: unread_current_values", "http: long_polls",
             "websocket: large_writes", "websocket: unread_responses", "grpc: lists", "grpc: unread_watches",
             "grpc: slow_bodies", "json: slow_readers", "json: lock_waiters", "json on websocket: slow_watchers")
    with Teams(make_cluster, SMALL) as teams:
        for name, node in zip(names, itertools.cycle(teams.nodes)):
            teams.heavy.nodes = [node]
            with teams.under_only(name):
                teams.light_works([node], is_thorough=False)


def each_load(teams):
    with teams, teams.snapshots():
        for name in teams.loads:
            with teams.under_only(name):
                teams.light_works(teams.nodes, is_thorough=teams.memory_bytes == SMALL)


def all_loads_at_once(teams):
    with teams, teams.snapshots(), contextlib.ExitStack() as stack:
        # Loads that keep thousands of streams or connections come last, or they would leave none for the others.
        # For the same reason, each node gets only one of those that take all connections.
        names = sorted((name for name in teams.loads if name not in CONNECTION_HOGS),
                       key=lambda name: name.endswith("many_streams"))
        # A check takes half a minute on saturated nodes. One after every fourth load still reaches each node in turn.
        checked = {*names[::4], names[-1], *CONNECTION_HOGS}
        for name, node in (*zip(names, itertools.cycle(teams.nodes)), *zip(CONNECTION_HOGS, teams.nodes, strict=True)):
            teams.heavy.nodes = [node]
            stack.enter_context(teams.under(name))
            if name in checked:
                teams.light_works([node], is_thorough=False)
        teams.light_works(teams.nodes)


def catch_up(teams):
    with teams:
        for transport in ("http", "websocket", "grpc", "json"):
            teams.catch_up([f"{transport}: {load}" for load in
                            ("large_writes", "large_reads", "unread_watches", "slow_readers", "slow_bodies")])


@nightly("each-load", 1800)
def test_each_load_during_snapshots_in_256_mib(make_cluster):
    each_load(Teams(make_cluster, SMALL))


@nightly("each-load", 1800)
def test_each_load_during_snapshots_in_2_gib(make_cluster):
    each_load(Teams(make_cluster, LARGE))


@nightly("all-loads", 1800)
def test_all_loads_at_once_in_256_mib(make_cluster):
    all_loads_at_once(Teams(make_cluster, SMALL))


@nightly("each-load", 600)
def test_loads_during_catch_up_in_256_mib(make_cluster):
    catch_up(Teams(make_cluster, SMALL))


@nightly("each-load", 1200)
def test_loads_during_catch_up_in_2_gib(make_cluster):
    teams = Teams(make_cluster, LARGE)
    # Without a pause it would write several MB/s for as long as the snapshot takes, which isn't light.
    teams.light.seconds_between_largest = 4
    catch_up(teams)
