"""No request or event keeps a node busy for long, and no answer to a write gets lost on the way."""
import itertools
import json
import math
import re
import socket
import time

import bulk
import cluster as harness
import costly
import metrics
from client import raw_exchange, wait_until
from relay import Relay

VALUES = 170000
# Trimming the log is work as well, which only one test is about.
NO_SNAPSHOTS = ("--snapshot-entries", "1000000000")


def longest_delay(node):
    """The bound of its bucket."""
    delays = metrics.of(node)["cairn_raft_thread_delay_seconds"]
    buckets = [(float(labels["le"]), value) for suffix, labels, value in delays.samples if suffix == "_bucket"]
    return min(seconds for seconds, count in buckets if count == delays.value("_count"))


def check_turns(cluster, after, seconds_max=0.05):
    """For how long the Raft thread of a node did one thing. It counts CPU time, so other processes don't matter."""
    longest = {node.id: longest_delay(node) for node in cluster.nodes}
    slowness = harness.slowness if harness.slowness > 2 else 1  # up to 2, it's for other processes
    assert max(longest.values()) <= seconds_max * slowness, f"longest delays after {after}: {longest}"


def fill(cluster, name, expire_at=math.inf):
    """VALUES values, or as many as a slow machine can set until shortly before they expire."""
    names = itertools.takewhile(lambda _: time.monotonic() < expire_at - 1, (f"{name}/{i}" for i in range(VALUES)))
    bulk.write(cluster.leader(), names, expire_at)
    cluster.wait_caught_up()
    check_turns(cluster, "writing the values")


def all_at_once(works):
    finishers = [harness.in_background(work) for work in works]
    return [finish() for finish in finishers]


def test_deletes_of_large_values_through_a_follower(cluster, name):
    """Each answer carries the deleted value, so that all of them are more than a queue between nodes takes."""
    leader, follower = cluster.leader(), cluster.followers()[0]
    client = leader.client()
    paths = [f"/v1/raw/{name}/{i}" for i in range(64)]
    for path in paths:
        assert client.request("PUT", path, b"x" * (1 << 20)).status == 201
    query = f"?timeout={min(60, int(5 * harness.slowness))}s"
    answers = all_at_once([lambda p=path: follower.client().request("DELETE", p + query) for path in paths])
    failed = [a for a in answers if a.status != 200]
    assert not failed, f"{len(failed)} of {len(answers)} got no answer, such as {failed[0]}"


def test_answers_lost_with_a_connection_between_nodes(make_cluster, name):
    """The leader applies forwarded writes, but its replies are lost. Clients must not wait for them."""
    # The follower must not begin an election before it has forwarded the writes.
    cluster = make_cluster(start=False, options=("--election-timeout-ms", "1500"))
    with Relay(cluster) as relay:
        cluster.start()
        leader, follower = cluster.leader(), cluster.followers()[0]
        names = [f"{name}/{i}" for i in range(16)]
        relay.cut(leader.id, follower.id)
        finishers = [harness.in_background(lambda n=each: follower.client().put(n, "x")) for each in names]
        wait_until(lambda: len(leader.values(f"{name}/")) == len(names), 5.0 * harness.slowness, "writes are applied")
        relay.break_connection(leader.id, follower.id)
        relay.heal()
        began = time.monotonic()
        answers = [finish() for finish in finishers]
        later = follower.client().put(f"{name}/later", "x")
        took = time.monotonic() - began
        harness.check_time(took, 2.0 * harness.slowness, f"waiting for {answers[0]}")
        assert {(a.status, a.json["outcome"]) for a in answers} == {(503, "unknown")}, answers
        assert later.status == 201, later


@harness.long
def test_the_most_expensive_requests(make_cluster):
    cluster = make_cluster(size=1)
    cluster.wait_for_transactions()
    for description, send, expected in costly.requests(cluster.leader()):
        assert send() == expected, description
        check_turns(cluster, description, seconds_max=0.1)  # the end of a large lease alone can take 0.03


def test_many_expensive_requests_at_once(make_cluster):
    """Each is cheap enough, but not hundreds of them in one turn."""
    cluster = make_cluster(size=1, options=NO_SNAPSHOTS)
    cluster.wait_for_transactions()
    for description, send in costly.floods(cluster.leader()):
        send()
        check_turns(cluster, description, seconds_max=0.1)


def http_request(method, path, body=b""):
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def test_large_and_small_requests_keep_their_order(cluster, name):
    """Another thread works on the large ones."""
    for node in cluster.nodes[:2]:
        path = f"/v1/raw/{name}/{node.id}"
        requests = [("PUT", b"~" * 300000), ("GET", b""), ("HEAD", b""), ("DELETE", b""), ("GET", b"")]
        received, _ = raw_exchange(node.http_port, b"".join(http_request(method, path, body) for method, body in requests),
                                   timeout=10.0 * harness.slowness, half_close=True)
        answers = re.findall(rb"HTTP/1.1 (\d+).*?\r\n\r\n(~*)", received, re.DOTALL)
        assert [(int(status), len(body)) for status, body in answers] == [
            (201, 0), (200, 300000), (200, 0), (200, 300000), (404, 0)]


def test_a_node_stops_while_it_parses_large_requests(make_cluster, name):
    cluster = make_cluster(size=2)
    request = http_request("PUT", f"/v1/values/{name}", json.dumps({"value": "\x01" * 300000}).encode())
    for node in cluster.nodes:
        for _ in range(8):
            with socket.create_connection((node.host, node.http_port), timeout=30) as connection:
                connection.sendall(request)
        node.terminate()  # checks the exit status


@harness.long
def test_many_new_values(make_cluster, name):
    """One more takes no longer, however many there are."""
    cluster = make_cluster(size=1, options=NO_SNAPSHOTS)
    bulk.write(cluster.leader(), (f"{name}/{i}" for i in range(400000)))
    check_turns(cluster, "writing many values")


@harness.long
def test_many_values_expire_after_an_outage(make_cluster, name):
    cluster = make_cluster(options=NO_SNAPSHOTS)
    expire_at = time.monotonic() + 7.0 * harness.slowness
    fill(cluster, name, expire_at=expire_at)
    followers = cluster.followers()
    for node in followers:
        node.pause()
    time.sleep(max(0.0, expire_at - time.monotonic()) + 1.0)  # without a quorum, nothing expires
    for node in followers:
        node.resume()
    wait_until(lambda: all(metrics.of(n)["cairn_values"].value() == 0 for n in cluster.nodes),
               20.0 * harness.slowness, "all values have expired")
    check_turns(cluster, "expiry")


@harness.long
def test_a_watch_of_many_values(make_cluster, name):
    cluster = make_cluster(options=NO_SNAPSHOTS)
    fill(cluster, name)
    for node in cluster.nodes:
        bulk.watch(node, f"{name}/", VALUES)
    check_turns(cluster, "a watch of everything on each node")


@harness.long
def test_a_snapshot_after_many_writes(make_cluster, name):
    """It frees most of the log."""
    cluster = make_cluster(size=1, options=("--snapshot-entries", "400000"))
    node = cluster.leader()
    bulk.write(node, (f"{name}/{i % 20000}" for i in range(400000)))
    seconds_max = 0.03  # freeing them all at once takes longer
    check_turns(cluster, "writing", seconds_max)
    node.take_snapshot()
    check_turns(cluster, "a snapshot", seconds_max)
