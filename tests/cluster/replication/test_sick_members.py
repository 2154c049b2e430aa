"""A member that is slow or keeps freezing harms nobody else. tests/sim/pace.h compares the rates."""
import contextlib
import pathlib
import time

import cluster as harness
import stores
from greedy import start_with_memory
from relay import Relay
from stores import eventually

VALUE = bytes(50_000)
INSTALLED = "installed the leader's snapshot"


@contextlib.contextmanager
def small_nodes(make_cluster):
    """Yields the cluster, a client of its leader, the relay, and the follower whose links the relay can slow down."""
    cluster = make_cluster(options=["--election-timeout-ms", "1500"], start=False)
    with Relay(cluster) as relay:
        start_with_memory(cluster, 256 << 20)
        sick = cluster.followers()[0]
        relay.slow_node = sick.id
        yield cluster, cluster.leader().client(70), relay, sick


def write(client, count, names=20):
    for number in range(count):
        answer = client.request("PUT", f"/v1/raw/k{number % names}?timeout={min(5 * harness.slowness, 60):.0f}s", VALUE)
        assert answer.status in (200, 201), answer


def test_a_slow_follower_stalls_no_writer_and_is_fed_from_the_disk(make_cluster):
    with small_nodes(make_cluster) as (cluster, client, relay, sick):
        relay.bytes_per_second = 125_000
        write(client, 1000)  # twice the memory of the log
        assert sick.applied() < 500
        relay.bytes_per_second = None
        cluster.wait_caught_up()
        assert sick.values() == cluster.leader().values()
        assert INSTALLED not in sick.log_tail(4000)


def test_a_follower_needs_one_snapshot_however_much_is_written_meanwhile(make_cluster):
    with small_nodes(make_cluster) as (cluster, client, relay, sick):
        leader = cluster.leader()
        sick.kill()
        write(client, 200, names=200)
        leader.take_snapshot()
        relay.bytes_per_second = 250_000
        sick.start()
        sick.wait_for_log(f"leader: {leader.id}")
        eventually(lambda: relay.slow_bytes > 1_500_000, "the snapshot is on its way")
        write(client, 1000)
        relay.bytes_per_second = None
        cluster.wait_caught_up()
        assert sick.log_tail(4000).count(INSTALLED) == 1


@harness.long
def test_the_log_is_not_kept_for_a_slow_follower_without_limit(make_cluster):
    with small_nodes(make_cluster) as (cluster, client, relay, sick):
        relay.bytes_per_second = 125_000
        write(client, 7000)
        log = pathlib.Path(cluster.leader().data_dir, "wal")
        eventually(lambda: len(list(log.glob("segment-*"))) <= 12, "the log has at most 192 MiB")
        relay.bytes_per_second = None
        cluster.wait_caught_up()
        sick.wait_for_log(INSTALLED)


test_the_log_is_not_kept_for_a_slow_follower_without_limit.deadline_seconds = 300  # it writes gigabytes


def led_by(node, viewer):
    listed = stores.listed(viewer.client())
    return {name for name, store in listed.items() if name != "default" and store.get("leader") == node.id}


def with_spread_stores(make_cluster):
    cluster = make_cluster()
    made = stores.create_many(cluster, 6)
    first, _, last = cluster.nodes
    stores.Store(cluster, "default").move_leader(first)
    eventually(lambda: all(len(led_by(node, first)) == 2 for node in cluster.nodes), "the leaders are spread", 40)
    return made, first, last


def holds_for(seconds, condition):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert condition()
        time.sleep(0.1)


@harness.long
def test_a_node_that_keeps_freezing_gets_no_leaders_until_it_is_well(make_cluster):
    made, first, sick = with_spread_stores(make_cluster)
    for _ in range(4):
        sick.pause()
        for store in made:
            store.write("a", "b")
        time.sleep(1)
        sick.resume()
        holds_for(1.5, lambda: not led_by(sick, first))
    eventually(lambda: len(led_by(sick, first)) == 2, "it leads its share again", 40)


@harness.long
def test_an_operator_can_take_all_leaders_from_a_node(make_cluster):
    made, first, relieved = with_spread_stores(make_cluster)
    moved, kept = led_by(relieved, first), led_by(first, first)
    for store in made:
        if store.name in moved:
            store.move_leader(first)
    holds_for(5, lambda: led_by(first, first) == moved | kept and not led_by(relieved, first))
