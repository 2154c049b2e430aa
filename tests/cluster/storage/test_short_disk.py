"""The past gives way on a short disk, deleting frees space and memory, and a full disk can be saved."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import resource
import subprocess
import threading

import cluster as harness
import etcd
import greedy
import metrics
from disks import small_disk
from paused_threads import paused_thread
from program import run
from stores import eventually, expect
from stream_socket import Socket

DROPPING = "dropping old versions"


def value(number, generation):
    return f"<generation {generation} of {number}>".encode().ljust(100_000, b".")


def write(node, numbers, generation):
    with contextlib.closing(node.client(60)) as client:
        for number in numbers:
            response = client.request("PUT", f"/v1/raw/v/{number}?timeout=30s", value(number, generation))
            assert response.status in (200, 201), (number, generation, response)


def unstarted(make_cluster, size=1, **options):
    greedy.skip_with_sanitizer()
    return make_cluster(size, ["--election-timeout-ms", str(int(1000 * harness.slowness))], start=False, **options)


def start(cluster, memory_mib):
    for node in cluster.nodes:
        node.enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (memory_mib * greedy.MIB,) * 2)
    cluster.start()


def fill_for_good(node, disk):
    """Deleting the node's present files then frees no space."""
    for number, path in enumerate(list(pathlib.Path(node.data_dir).rglob("*"))):
        with contextlib.suppress(FileNotFoundError):
            if path.is_file():
                os.link(path, f"{disk.filler}-{number}")
    disk.fill()


def versions(node, name):
    return len(expect(node.client().request("GET", f"/v1/history/{name}"), 200).json["versions"])


@harness.store_variant
def test_many_writers_overwrite_on_a_short_disk(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 310):
        start(cluster, 4096)
        for generation in range(5):
            for finish in [harness.in_background(lambda first=first: write(node, range(first, 750, 8), generation))
                           for first in range(8)]:
                finish(120)
        node.wait_for_log(DROPPING)


@contextlib.contextmanager
def repeating(step, pause_s):
    stop = threading.Event()

    def repeat():
        while not stop.wait(pause_s):
            step(stop)

    finish = harness.in_background(repeat)
    try:
        yield
    finally:
        stop.set()
        finish()


def stalling(cluster):
    """The leader's snapshot thread runs only now and then, as on a busy machine."""
    pid = cluster.leader().process.pid

    def stall(stop):
        with paused_thread(pid, "cairn-snap"):
            stop.wait(0.4)

    return repeating(stall, 0.2)


def restarting(cluster):
    follower = cluster.followers()[0]

    def restart(stop):
        follower.kill()
        stop.wait(1)
        follower.start()

    return repeating(restart, 1.5)


def check_large_overwrites_wait(cluster, rounds, disturb):
    """10 MB of data on the smallest disk that limits.md allows for it."""
    def put(number, content):
        with contextlib.closing(nodes[number % len(nodes)].client(120)) as client:
            for count in range(rounds):
                name = f"v/{(number + count) % 10}" if len(content) > 1 else "small"
                response = client.request("PUT", f"/v1/raw/{name}?timeout=60s", content)
                assert response.status in (200, 201), response

    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(small_disk(node, "tmpfs", 125))
        start(cluster, 32_768)  # the log's memory must not be what stops the writers
        nodes = [cluster.leader(), *cluster.followers()[1:]]
        with disturb(cluster):
            for finish in [harness.in_background(lambda n=n: put(n, greedy.LARGE if n else b"x")) for n in range(17)]:
                finish(300)
        assert not [node.id for node in nodes if "the disk is full" in node.log_tail(4000)]


def test_large_overwrites_wait_on_the_smallest_disk(make_cluster):
    check_large_overwrites_wait(unstarted(make_cluster), 30, stalling)


@harness.long
def test_large_overwrites_wait_on_the_smallest_disks_of_three_nodes(make_cluster):
    check_large_overwrites_wait(unstarted(make_cluster, 3), 60, stalling)


@harness.long
def test_large_overwrites_wait_while_a_follower_restarts_and_gets_snapshots(make_cluster):
    check_large_overwrites_wait(unstarted(make_cluster, 3), 120, restarting)


def test_writers_wait_for_a_snapshot_thread_that_gets_no_processor(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 310):
        start(cluster, 32_768)  # the log's memory must not be what stops the writer
        expect(node.client().put("lock", "mine", ttl="1h"), 201)
        node.take_snapshot()
        with paused_thread(node.process.pid, "cairn-snap"), contextlib.closing(node.client(60)) as client:
            responses = (client.request("PUT", f"/v1/raw/v/{count % 750}?timeout=2s", value(count % 750, count // 750))
                         for count in range(4000))
            refusal = next(response for response in responses if response.status not in (200, 201))
            for _ in range(100):
                expect(client.request("PATCH", "/v1/values/lock", {"ttl": "1h"}), 200)
            expect(client.put("flag", "on"), 201)
            expect(client.delete("v/1"), 200)
        assert refusal.status in (503, 504), refusal
        for generation in range(2):
            write(node, range(750), generation)
        assert "No space left" not in node.log_tail(4000)


def write_until_refused(node, path, value_bytes):
    """Returns the refusal. `path` ends in a query."""
    timeout = f"{int(2000 * harness.slowness)}ms"
    with contextlib.closing(node.client(60)) as client:
        responses = (client.request("PUT", f"{path}&timeout={timeout}", b"%d" % count + b"." * value_bytes)
                     for count in range(10_000))
        return next(response for response in responses if response.status not in (200, 201))


def queued_writes(node):
    return metrics.of(node)["cairn_queue_depth"].value(queue="writes_queued")


def test_a_renewal_passes_its_users_writes_that_wait_for_the_snapshot_thread(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 125):
        start(cluster, 32_768)
        expect(node.client().put("lock", "mine", ttl="1h"), 201)
        with paused_thread(node.process.pid, "cairn-snap"), contextlib.closing(node.client(60)) as client:
            # Unlike larger values, these count as small writes, as the renewal does.
            assert write_until_refused(node, "/v1/raw/v?store=default", 50_000).status in (503, 504)
            finish = harness.in_background(
                lambda: expect(node.client(60).request("PUT", "/v1/raw/v?timeout=60s", b"." * 50_000), 200))
            eventually(lambda: queued_writes(node), "the put waits")
            expect(client.request("PATCH", "/v1/values/lock", {"ttl": "1h"}), 200)
            assert queued_writes(node), "the put no longer waits"
        finish()


def test_a_renewal_gets_into_a_queue_that_waiting_puts_have_filled(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 125), contextlib.ExitStack() as sockets:
        start(cluster, 32_768)
        expect(node.client().put("lock", "mine", ttl="1h"), 201)
        with paused_thread(node.process.pid, "cairn-snap"):
            assert write_until_refused(node, "/v1/raw/v?store=default", 50_000).status in (503, 504)
            finish = harness.in_background(
                lambda: expect(node.client(60).request("PUT", "/v1/raw/v?timeout=60s", b"." * 50_000), 200))
            eventually(lambda: queued_writes(node), "the put waits")
            for _ in range(300):  # more than the queue takes
                last = sockets.enter_context(contextlib.closing(Socket(node)))
                for number in range(60):
                    last.say(id=number, timeout="60s", operations=[{"put": {"name": "tiny", "value": ""}}])
            assert last.hear()["error"]["status"] == 503
            expect(node.client().request("PATCH", "/v1/values/lock", {"ttl": "1h"}), 200)
            assert queued_writes(node) > 10_000, "the puts no longer wait"
        finish()


def test_renewals_through_a_follower_pass_writes_that_wait_for_the_leaders_snapshot_thread(make_cluster):
    cluster = unstarted(make_cluster, 3, etcd=True)
    leader, follower, _ = cluster.nodes
    with small_disk(leader, "tmpfs", 125):
        start(cluster, 32_768)
        cluster.wait_for_etcd()
        eventually(lambda: leader.client().request("POST", "/v1/cluster/leader", {"id": leader.id}).status == 200,
                   "it leads")
        expect(follower.client().put("lock", "mine", ttl="1h"), 201)
        with etcd.client(follower) as client:
            lease = client.grant(3600)
        with paused_thread(leader.process.pid, "cairn-snap"):
            assert write_until_refused(follower, "/v1/raw/v?store=default", 50_000).status in (503, 504)
            finish = harness.in_background(
                lambda: expect(follower.client(60).request("PUT", "/v1/raw/v?timeout=60s", b"." * 50_000), 200))
            eventually(lambda: queued_writes(leader), "the put waits")
            for node in (follower, leader):
                expect(node.client().request("PATCH", "/v1/values/lock", {"ttl": "1h"}), 200)
                with etcd.client(node) as client:
                    assert client.keep_alive(lease)["TTL"] == 3600
            assert queued_writes(leader), "the put no longer waits"
        finish()


def test_renewals_outlast_a_stalled_snapshot_thread_of_a_follower(make_cluster):
    cluster = unstarted(make_cluster, 2)
    leader, follower = cluster.nodes
    lock = "lock-" + "x" * 500  # with a long name, the renewals need more than any writer may still take

    def renew():
        with contextlib.closing(leader.client(60)) as client:
            for _ in range(1200):
                expect(client.request("PATCH", f"/v1/values/{lock}?timeout=30s", {"ttl": "1h"}), 200)

    with small_disk(follower, "tmpfs", 125):
        start(cluster, 32_768)
        eventually(lambda: leader.client().request("POST", "/v1/cluster/leader", {"id": leader.id}).status == 200,
                   "it leads")
        expect(leader.client().put(lock, "mine", ttl="1h"), 201)
        with paused_thread(follower.process.pid, "cairn-snap"):
            assert write_until_refused(leader, "/v1/raw/v?store=default", 50_000).status in (503, 504)
            for finish in [harness.in_background(renew) for _ in range(4)]:
                finish(120)
            expect(leader.client(60).delete("v"), 200)


def test_an_etcd_transaction_passes_no_put_that_waits_for_the_snapshot_thread(make_cluster):
    """The Lock service relies on this order after a put with an unknown outcome."""
    cluster = unstarted(make_cluster, etcd=True)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 125):
        start(cluster, 32_768)
        cluster.wait_for_etcd()
        with paused_thread(node.process.pid, "cairn-snap"):
            assert write_until_refused(node, "/v1/raw/v?store=default", 50_000).status in (503, 504)
            put = harness.in_background(
                lambda: expect(node.client(60).request("PUT", "/v1/raw/v?timeout=60s", b"." * 50_000), 200))
            eventually(lambda: queued_writes(node), "the put waits")
            body = json.dumps({"success": [{"request_delete_range": {"key": "YQ=="}}]}).encode()
            connection = http.client.HTTPConnection(node.host, node.etcd_port, 60)
            connection.request("POST", "/v3/kv/txn", body)
            eventually(lambda: queued_writes(node) == 2, "the transaction waits behind the put")
        put()
        with contextlib.closing(connection):
            assert connection.getresponse().status == 200


def test_writers_of_many_stores_wait_for_the_snapshot_thread(make_cluster):
    cluster = unstarted(make_cluster)
    node, names = cluster.nodes[0], [f"store-{number}" for number in range(40)]
    with small_disk(node, "tmpfs", 310):
        start(cluster, 32_768)
        for name in names:
            expect(node.client().request("POST", "/v1/stores", {"name": name}), 201)
            expect(node.client().request("PUT", f"/v1/values/lock?store={name}", {"value": "mine", "ttl": "1h"}), 201)
        with paused_thread(node.process.pid, "cairn-snap"), concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            refusals = pool.map(lambda name: write_until_refused(node, f"/v1/raw/v?store={name}", 100_000), names)
            assert {refusal.status for refusal in refusals} <= {503, 504}
            assert "the disk is full" not in node.log_tail(4000)
            with contextlib.closing(node.client(60)) as client:
                for name in names + names[:1] * 15_000:  # more than any writer may still take
                    expect(client.request("PATCH", f"/v1/values/lock?store={name}", {"ttl": "1h"}), 200)
        write(node, range(100), 0)
        assert "No space left" not in node.log_tail(4000)


def test_the_leader_drops_versions_for_the_short_disk_of_a_follower(make_cluster):
    cluster = unstarted(make_cluster, 2)
    leader, follower = cluster.nodes
    with small_disk(follower, "tmpfs", 310):
        start(cluster, 4096)
        eventually(lambda: leader.client().request("POST", "/v1/cluster/leader", {"id": leader.id}).status == 200,
                   "it leads")
        for generation in range(4):
            write(leader, range(750), generation)
        leader.wait_for_log("the disk of another node is nearly full")


def test_a_disk_that_another_program_fills_costs_an_idle_store_no_versions(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]

    def count_ticks():
        return metrics.of(node)["cairn_raft_thread_delay_seconds"].value("_count")

    def wait_for_checks():
        ticks = count_ticks()
        eventually(lambda: count_ticks() > ticks + 300, "the node has checked its disk a few times")

    with small_disk(node, "tmpfs", 600) as disk:
        start(cluster, 4096)
        for generation in range(3):
            write(node, range(200), generation)
        node.take_snapshot()
        wait_for_checks()
        disk.fill()
        wait_for_checks()
        assert sum(versions(node, f"v/{number}") for number in range(200)) == 600


def check_that_a_backup_drops_no_versions(cluster, short_nodes, directory):
    """Another program fills these disks except for 1 MB, and nobody writes."""
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(small_disk(node, "tmpfs")) for node in short_nodes]
        for node in short_nodes:
            node.environment["CAIRN_HISTORY"] = "0"  # the space of its files might be enough for the snapshot
        cluster.start()
        client = cluster.nodes[0].client()
        for number in range(1000):
            assert client.request("PUT", f"/v1/raw/v/{number % 100}", str(number).encode().ljust(5000)).status in (200, 201)
        cluster.wait_on_all_disks()
        expect(client.request("POST", "/v1/cluster/leader", {"id": 1}), 200)
        for node, disk in zip(short_nodes, disks):
            disk.fill()
            os.truncate(disk.filler, os.path.getsize(disk.filler) - 1_000_000)
            assert run("backup", f"{directory}/{node.id}", "--endpoint", f"127.0.0.1:{node.http_port}").returncode == 0
        for node in short_nodes:
            node.wait_for_log("making a backup from memory")
            eventually(lambda n=node: n.log_tail(1000).count("can't take a snapshot") > 1
                       or "took a snapshot" in n.log_tail(1000), "it has tried the snapshot again")
        assert sum(versions(cluster.leader(), f"v/{number}") for number in range(100)) == 1000


def test_a_backup_from_a_follower_with_a_short_disk_drops_no_versions(make_cluster, directory):
    cluster = make_cluster(start=False)
    check_that_a_backup_drops_no_versions(cluster, cluster.nodes[2:], directory)


@harness.long
def test_a_backup_drops_no_versions_if_all_disks_are_short(make_cluster, directory):
    cluster = make_cluster(start=False)
    check_that_a_backup_drops_no_versions(cluster, cluster.nodes, directory)


def test_deleting_frees_a_disk_that_the_values_have_filled(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 200) as disk:
        start(cluster, 4096)
        client = node.client()
        assert any(client.request("PUT", f"/v1/raw/v/{i}", value(i, 0)).status == 507 for i in range(3000))
        disk.fill()
        os.truncate(disk.filler, max(os.path.getsize(disk.filler) - 150_000, 0))  # too little for two of the values
        deleted = expect(client.request("DELETE", "/v1/values?prefix=v/"), 200).json["index"]
        eventually(lambda: node.status()["snapshot_index"] >= deleted, "a snapshot fits", 40)
        eventually(lambda: node.client().put("a", "x").status == 201, "writes go on")
        write(node, range(300), 1)


@harness.store_variant
def test_a_full_disk_is_saved_within_the_memory(make_cluster, directory):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 700) as disk:
        start(cluster, 256)
        write(node, range(850), 0)
        node.take_snapshot()
        write(node, range(10), 1)
        fill_for_good(node, disk)
        saved = run("backup", f"{directory}/current", "--endpoint", f"127.0.0.1:{node.http_port}")
        assert saved.returncode == 0, saved
        node.wait_for_log("making a backup from memory")
        # Other clients get an earlier format.
        earlier = expect(node.client(60).request("GET", "/v1/cluster/backup"), 200)
        pathlib.Path(directory, "earlier").write_bytes(earlier.body)
        assert greedy.peak_bytes(node) < 200 * greedy.MIB
        assert versions(node, "v/0") == 2, "dropping them can't have helped"
        disk.empty()
        eventually(lambda: node.client().request("POST", "/v1/cluster/snapshot").status == 200, "snapshots go on")
    for name in ("current", "earlier"):
        assert json.loads(run("verify", f"{directory}/{name}", "--json").stdout)["values"] == 850
        assert b"<generation 1 of 9>" in pathlib.Path(directory, name).read_bytes()


def test_a_backup_from_memory_stays_whole_whatever_happens_meanwhile(make_cluster, directory):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 700) as disk, \
            contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=60)) as download:
        start(cluster, 4096)
        write(node, range(850), 0)
        node.take_snapshot()
        write(node, range(10), 1)
        fill_for_good(node, disk)
        download.request("GET", "/v1/cluster/backup")
        response, saved = download.getresponse(), b""
        node.wait_for_log("making a backup from memory")
        # Each of these changes values that aren't sent yet, or needs a snapshot and so has to wait.
        requests = (("POST", "/v1/cluster/snapshot", None), ("GET", "/v1/cluster/backup", None),
                    ("PUT", "/v1/raw/v/98", value(98, 2)), ("DELETE", "/v1/values/v/99", None),
                    ("POST", "/v1/cluster/forget", {"before": node.applied()}))
        for is_full in (True, False):
            if not is_full:
                disk.empty()
                eventually(lambda: node.client().put("a", "x").status == 201, "writes go on")
            for method, path, body in requests:
                assert node.client().request(method, f"{path}?timeout=300ms", body).status not in (400, 500), path
                saved += response.read(1_000_000)
        saved += response.read()
        eventually(lambda: node.client().request("POST", "/v1/cluster/snapshot").status == 200, "snapshots go on")
        assert node.client().get("v/99").status == 404
    pathlib.Path(directory, "backup").write_bytes(saved)
    assert json.loads(run("verify", f"{directory}/backup", "--json").stdout)["values"] == 850
    assert b"<generation 0 of 98>" in saved and b"<generation 2 of 98>" not in saved


def test_a_backup_from_memory_ends_before_its_old_values_fill_the_memory(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 700) as disk, \
            contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=60)) as download:
        start(cluster, 256)
        write(node, range(850), 0)
        node.take_snapshot()
        write(node, range(10), 1)
        fill_for_good(node, disk)
        download.request("GET", "/v1/cluster/backup")
        response = download.getresponse()
        node.wait_for_log("making a backup from memory")
        disk.empty()
        eventually(lambda: node.client().put("a", "x").status == 201, "writes go on")
        for first in range(0, 850, 10):
            write(node, range(first, first + 10), 2)
            with contextlib.suppress(ConnectionError):
                response.read(300_000)
        node.wait_for_log("too many values have changed")
        assert greedy.peak_bytes(node) < 200 * greedy.MIB


@harness.store_variant
def test_a_node_starts_in_little_memory_after_its_values_were_deleted(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    start(cluster, 4096)
    write(node, range(2800), 0)
    node.take_snapshot()
    deleted = expect(node.client().request("DELETE", "/v1/values?prefix=v/"), 200).json["index"]
    eventually(lambda: node.status()["snapshot_index"] >= deleted, "a snapshot lacks the deleted values")
    node.kill()
    start(cluster, 256)
    assert greedy.peak_bytes(node) < 200 * greedy.MIB


def test_the_log_leaves_the_space_for_a_snapshot_while_snapshots_fail(make_cluster):
    cluster = unstarted(make_cluster)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs", 200), contextlib.ExitStack() as obstacle:
        start(cluster, 4096)
        write(node, range(100), 0)
        node.take_snapshot()
        folder = os.path.join(node.data_dir, "snapshot")
        subprocess.run(["mount", "--bind", "-o", "ro", folder, folder], check=True)
        obstacle.callback(subprocess.run, ["umount", "-l", folder], check=True)
        client = node.client()
        assert any(client.request("PUT", f"/v1/raw/v/{i % 100}?timeout=2s", value(i, 1)).status > 500 for i in range(3000))
        obstacle.close()
        eventually(lambda: node.client().request("POST", "/v1/cluster/snapshot").status == 200, "a snapshot fits", 40)
        eventually(lambda: node.ready() and node.client().put("a", "x").status == 201, "writes go on", 40)


def test_overwrites_fill_no_small_disk_while_a_member_is_down(make_cluster):
    cluster = unstarted(make_cluster, 3)
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(small_disk(node, "tmpfs", 200))
        start(cluster, 4096)
        cluster.nodes[2].kill()
        cluster.leader(cluster.nodes[:2])

        def overwrite(numbers):
            with contextlib.closing(cluster.nodes[0].client(60)) as client:
                for number in numbers:
                    target = f"/v1/raw/v/{number % 100}?timeout=30s"
                    eventually(lambda t=target: client.request("PUT", t, value(0, 0)).status in (200, 201), "it writes", 40)

        for finish in [harness.in_background(lambda first=first: overwrite(range(first, 2200, 4))) for first in range(4)]:
            finish(240)
        cluster.nodes[2].start()
        cluster.wait_ready(timeout=60)
