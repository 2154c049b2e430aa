"""With its default limits, a node stays within the memory that it may use."""
import contextlib
import itertools
import json
import resource
import threading

import cluster as harness
import etcd
import greedy
from client import wait_until

SMALL = 256 * greedy.MIB
MEDIUM = 512 * greedy.MIB
LARGE = 2048 * greedy.MIB
JSON = {"Content-Type": "application/json"}


class Machines:
    """A cluster whose nodes may each use so much memory."""

    def __init__(self, make_cluster, memory_bytes, kind=resource.RLIMIT_RSS, **options):
        greedy.skip_with_sanitizer()
        self.memory_bytes = memory_bytes
        self.cluster = make_cluster(options=["--election-timeout-ms", str(int(1000 * harness.slowness))], start=False,
                                    **options)
        greedy.start_with_memory(self.cluster, memory_bytes, kind)
        self.nodes = self.cluster.nodes
        self.max_bytes = greedy.usage(self.nodes[0])["max_bytes"]
        assert self.max_bytes == {SMALL: SMALL // 3, MEDIUM: MEDIUM * 13 // 30, LARGE: LARGE // 2}[memory_bytes]
        self.peak_bytes = 0

    def check(self, when):
        """These loads use little of the memory for clients, so it must still be free."""
        clients_bytes = 12 * greedy.MIB + self.memory_bytes // 8
        for node in self.nodes:
            if node.process is not None:
                assert node.running, f"node {node.id} has ended {when}"
                self.peak_bytes = max(self.peak_bytes, greedy.peak_bytes(node))
                assert self.peak_bytes < self.memory_bytes - clients_bytes, \
                    f"node {node.id} had {self.peak_bytes >> 20} MiB {when}"

    def fill(self, client, load):
        with load:
            refused = client.statuses[507] + 20
            while client.statuses[507] < refused:
                client.wait_for_answers(client.statuses.total() + 20)
        assert 0.95 * self.max_bytes < greedy.usage(self.nodes[0])["bytes"] <= self.max_bytes
        self.check("when it was full")

    @contextlib.contextmanager
    def snapshots(self):
        stopping = threading.Event()

        def take():
            while not stopping.wait(0.1):
                for node in self.nodes:
                    if node.running:
                        node.client(120).request("POST", "/v1/cluster/snapshot?timeout=60s")
        finish = harness.in_background(take)
        try:
            yield
        finally:
            stopping.set()
            finish(120)

    def churn(self, make_request, count):
        """Overwrites during snapshots. A follower misses it, and gets a snapshot while it has the old state."""
        absent = self.cluster.followers()[0]
        self.check("before a kill")
        absent.kill()
        client = greedy.Greedy([node for node in self.nodes if node is not absent])
        with client.flood(make_request, has_keys=True):
            with self.snapshots():
                while client.statuses[200] < count:
                    client.wait_for_answers(client.statuses[200] + 20, 200)
            absent.start()
            wait_until(lambda: "installed the leader's snapshot" in absent.log_tail(4000), 120 * harness.slowness,
                       "the follower has a snapshot")
        self.cluster.wait_caught_up(120)
        self.check("during snapshots")

    def restart_and_delete(self, name):
        for node in self.nodes:
            node.kill()
            node.start()
        self.cluster.wait_ready(timeout=120)
        client = self.nodes[0].client()
        assert client.delete(name).status == 200
        assert client.put(name, "").status == 201
        self.cluster.wait_caught_up(120)
        self.check("after a restart")
        print(f"    {greedy.usage(self.nodes[0])}: at most {self.peak_bytes >> 20} of {self.memory_bytes >> 20} MiB")


def with_large_values(machines):
    client = greedy.Greedy(machines.nodes)
    machines.fill(client, client.new_large_values())
    listed = machines.nodes[0].client().request("GET", "/v1/values?prefix=heavy/large/&limit=1").json["values"]
    names = [name for name in (f"heavy/large/{i}" for i in range(next(client.numbers)))
             if machines.nodes[0].client().request("GET", f"/v1/usage?prefix={name}").json["values"]]
    machines.churn(lambda number: ("PUT", f"/v1/raw/{names[number % len(names)]}", greedy.LARGE), 3 * len(names))
    machines.restart_and_delete(listed[0]["name"])


def with_small_values(machines, **fields):
    client = greedy.Greedy(machines.nodes)
    machines.fill(client, client.new_small_values(**fields))
    batches = greedy.usage(machines.nodes[0])["values"] // 128

    def overwrite(number):
        return greedy.transaction([{"put": {"name": f"heavy/small/{number % batches:x}/{i:x}", "value": "y", **fields}}
                                   for i in range(128)])
    machines.churn(overwrite, batches)
    machines.restart_and_delete("heavy/small/0/0")


def with_values_of(machines, size):
    """Transactions of half a MB."""
    count = min(500_000 // size, 128)

    def request(batch):
        return greedy.transaction([{"put": {"name": f"heavy/{batch:x}/{i:x}", "value": "x" * size}} for i in range(count)])
    client = greedy.Greedy(machines.nodes)
    machines.fill(client, client.flood(request, has_keys=True))
    batches = greedy.usage(machines.nodes[0])["values"] // count
    machines.churn(lambda number: request(number * 7919 % (batches - 32)), batches)
    machines.restart_and_delete("heavy/0/0")


def nightly(test):
    """With 2 GiB, the snapshots of three nodes add up to dozens of GB."""
    test.deadline_seconds = 3600 if test.__name__.endswith("2_gib") else 600
    return harness.nightly("memory")(test)


@nightly
def test_large_values_in_256_mib(make_cluster):
    with_large_values(Machines(make_cluster, SMALL))


@nightly
def test_large_values_in_256_mib_of_address_space(make_cluster):
    with_large_values(Machines(make_cluster, SMALL, resource.RLIMIT_AS))


@nightly
def test_small_values_in_256_mib(make_cluster):
    with_small_values(Machines(make_cluster, SMALL), ttl="1h")


@nightly
def test_values_that_the_allocator_rounds_up_most_in_256_mib(make_cluster):
    with_values_of(Machines(make_cluster, SMALL), 8192)


@nightly
def test_values_that_the_allocator_rounds_up_most_in_2_gib(make_cluster):
    """From this size on, it also adds a page."""
    with_values_of(Machines(make_cluster, LARGE), 16384)


@nightly
def test_sorting_and_deleting_all_keys_of_a_full_node(make_cluster):
    machines = Machines(make_cluster, SMALL, size=1, etcd=True)
    node = machines.nodes[0]
    client = greedy.Greedy(machines.nodes)
    machines.fill(client, client.new_small_values(ttl="1h"))
    count = greedy.usage(node)["values"]

    def sort():
        with etcd.Json(node.etcd_port) as reader:
            assert len(reader.values("heavy/", sort_target="MOD", limit=5000)) == 5000
            assert "too large" in etcd.error_of(reader.values, "heavy/", sort_target="MOD").message
    for finish in [harness.in_background(sort) for _ in range(4)]:
        finish(120)
    machines.check("after sorted ranges")
    with etcd.Json(node.etcd_port) as writer:
        assert writer.call("DeleteRange", **etcd.prefix("heavy/"))["deleted"] == count
    machines.fill(client, client.new_large_values())
    print(f"    {count} keys: at most {machines.peak_bytes >> 20} MiB")


@nightly
def test_large_values_in_2_gib(make_cluster):
    with_large_values(Machines(make_cluster, LARGE))


@nightly
def test_millions_of_small_values_in_2_gib(make_cluster):
    with_small_values(Machines(make_cluster, LARGE), ttl="1h")


@nightly
def test_large_values_in_512_mib(make_cluster):
    """Of the nodes that keep freed pages for a while, these have the smallest reserve."""
    with_large_values(Machines(make_cluster, MEDIUM))


@nightly
def test_values_that_the_allocator_rounds_up_most_in_512_mib(make_cluster):
    with_values_of(Machines(make_cluster, MEDIUM), 16384)


def with_holes(make_cluster, sizes):
    """An allocator keeps objects of a size together. One in sixteen stays, and the next size can't use the rest."""
    machines = Machines(lambda **options: make_cluster(size=1, **options), SMALL)
    client = machines.nodes[0].client()
    for size in sizes:
        value, count = "x" * size, min(900_000 // size, 128)
        for batch in itertools.count():
            puts = [{"put": {"name": f"{'gone' if i % 16 else 'kept'}/{size}/{batch // 64}/{i}", "value": value}}
                    for i in range(batch * count, (batch + 1) * count)]
            if (status := client.request("POST", "/v1/txn", json.dumps({"operations": puts}), JSON).status) != 200:
                break
        assert status == 507
        for part in range(batch // 64 + 1):
            assert client.request("DELETE", f"/v1/values?prefix=gone/{size}/{part}/").status == 200
        machines.check(f"after values of {size} bytes")
    print(f"    at most {machines.peak_bytes >> 20} MiB")


@nightly
def test_values_that_leave_holes_in_the_memory(make_cluster):
    with_holes(make_cluster, (3500, 2500, 1750, 1250, 7000, 5000, 870, 620, 2000, 1000, 3000, 1500, 430))


@nightly
def test_values_that_leave_holes_in_large_pages(make_cluster):
    """These share pages only if the allocator's pages have 64 KiB, as in Debian's jemalloc for arm64."""
    with_holes(make_cluster, (20_000, 24_000, 28_000, 40_000, 48_000, 56_000, 80_000, 95_000, 110_000, 160_000, 225_000))


def test_a_node_refuses_transparent_huge_pages(cluster):
    """One byte in use would keep a whole huge page in memory."""
    with open(f"/proc/{cluster.nodes[0].process.pid}/status", encoding="ascii") as file:
        assert "THP_enabled:\t1\n" not in file.readlines()


def test_a_full_node_goes_on_and_restarts(make_cluster):
    machines = Machines(lambda **options: make_cluster(size=1, **options), SMALL)
    client = greedy.Greedy(machines.nodes)
    machines.fill(client, client.new_large_values())
    listed = machines.nodes[0].client().request("GET", "/v1/values?limit=1").json["values"]
    machines.restart_and_delete(listed[0]["name"])
