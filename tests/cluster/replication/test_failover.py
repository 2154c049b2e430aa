"""Nodes are killed, stopped and paused; nothing acknowledged is lost, and writing goes on soon."""
import threading
import time

import cluster as harness
from client import parse_time, wait_until

GAP_SECONDS_MAX = 2.0


def check_gap(gap):
    harness.check_time(gap, GAP_SECONDS_MAX * harness.slowness, "no write succeeded")


@harness.store_variant
def test_kill_the_leader_under_load(make_cluster, name):
    cluster = make_cluster()
    writers = harness.Writers(cluster, name)
    gaps = []
    for _ in range(3):
        writers.wait_for(200)
        leader = cluster.leader()
        killed = time.monotonic()
        leader.kill()
        gaps.append(writers.gap_after(killed))
        writers.wait_for(100)
        leader.start()
        cluster.wait_ready()
    recorder = writers.stop()
    recorder.check(cluster)
    print(f"    gaps {', '.join(f'{g:.2f} s' for g in gaps)}; {len(recorder.acknowledged)} acknowledged,"
          f" {len(recorder.not_applied)} refused, {recorder.unknown} unknown")
    for gap in gaps:
        check_gap(gap)


@harness.long
@harness.store_variant
def test_a_counter_survives_its_leader(make_cluster, name):
    """Increments by compare-and-set from six threads while the leader is killed: none is lost or counted twice."""
    cluster = make_cluster()
    cluster.leader().client().put(name, "0")
    acknowledged, unknown = [], []
    enough = threading.Event()

    def increment(thread):
        at = thread
        client = cluster.nodes[at % 3].client(5.0)
        while not enough.is_set():
            attempt = None
            try:
                got = client.get(name, "?timeout=1s")
                if got.status == 200:
                    attempt = got.json["index"]
                    answer = client.put(name, str(int(got.json["value"]) + 1), query="?timeout=1s",
                                        headers={"If-Match": f'"{attempt}"'})
                    if answer.status == 200:
                        assert answer.json["prev_value"]["index"] == attempt, answer
                        acknowledged.append(attempt)
                        continue
                    if answer.status == 412:
                        continue
                    assert answer.status in (503, 504), answer
                    if answer.json["outcome"] == "unknown":
                        unknown.append(attempt)
            except (OSError, harness.http.client.HTTPException):
                if attempt is not None:
                    unknown.append(attempt)
            at += 1
            client = cluster.nodes[at % 3].client(5.0)
            time.sleep(0.01)

    threads = [harness.in_background(lambda t=t: increment(t)) for t in range(6)]
    for _ in range(2):
        time.sleep(1.0)
        leader = cluster.leader()
        leader.kill()
        time.sleep(1.0)
        leader.start()
    try:
        wait_until(lambda: len(acknowledged) > 100, 30.0 * harness.slowness, "100 increments")
    finally:
        enough.set()
    for finish in threads:
        finish()
    cluster.wait_ready()
    assert len(set(acknowledged)) == len(acknowledged), "two updates of the same index were acknowledged"
    value = int(cluster.leader().client().get(name).json["value"])
    assert len(acknowledged) <= value <= len(acknowledged) + len(unknown), (value, len(acknowledged), len(unknown))
    harness.check_same_everywhere(cluster, [name])


@harness.quick
@harness.regular_store_variant
def test_kill_all_and_restart(make_cluster, name):
    cluster = make_cluster()
    client = cluster.followers()[0].client()
    client.put(f"{name}/ttl", "x", ttl="1h")
    index = client.put(f"{name}/deleted", "x").json["index"]
    client.delete(f"{name}/deleted", headers={"If-Match": f'"{index}"'})
    before = parse_time(client.get(f"{name}/ttl").json["expire"])
    began = time.monotonic()
    for _ in range(2):
        writers = harness.Writers(cluster, f"{name}/{time.monotonic()}")
        writers.wait_for(300)
        for node in cluster.nodes:
            node.kill()
        recorder = writers.stop()
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready()
        recorder.check(cluster)
    client = cluster.leader().client()
    assert client.get(f"{name}/deleted").status == 404
    # Log time stands still while no node runs: the deadline may have moved by that much, but not back.
    moved = parse_time(client.get(f"{name}/ttl").json["expire"]) - before
    assert -0.1 <= moved <= time.monotonic() - began, f"the deadline moved by {moved:.1f} s"


@harness.store_variant
def test_a_ttl_runs_on_over_a_restart(make_cluster, name):
    cluster = make_cluster()
    sent = time.monotonic()
    cluster.leader().client().put(name, "x", ttl="3s")
    acknowledged = time.monotonic()
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready()
    client = cluster.followers()[0].client()
    gone = wait_until(lambda: client.get(name).status == 404 and time.monotonic(), 30, "the value expired")
    assert gone >= sent + 3.0, "expired too early"
    restart = 3.0  # the clock of a stopped cluster may stand still while nobody can stamp
    harness.check_time(gone - acknowledged, 3.0 + 1.0 + restart * harness.slowness, "a TTL of 3 s")


@harness.store_variant
def test_a_stopped_follower_catches_up(make_cluster, name):
    cluster = make_cluster()
    follower = cluster.followers()[0]
    follower.terminate()
    writers = harness.Writers(cluster, name, count=4)
    writers.wait_for(1000)
    recorder = writers.stop()
    follower.start()
    cluster.wait_ready()
    recorder.check(cluster)


@harness.store_variant
def test_a_paused_follower_catches_up_and_disturbs_nobody(make_cluster, name):
    cluster = make_cluster()
    leader, (paused, other) = cluster.leader(), cluster.followers()
    term = leader.status()["term"]
    client = other.client()
    paused.pause()
    for i in range(200):
        assert client.put(f"{name}/{i}", str(i)).status == 201
    time.sleep(2.0)  # well over its election timeout: it would campaign if it could
    paused.resume()
    cluster.wait_caught_up()
    wait_until(lambda: paused.client().get(f"{name}/199", "?consistency=local").status == 200, 10, "caught up")
    time.sleep(1.0)
    after = leader.status()
    assert (after["leader"], after["term"]) == (leader.id, term), after


@harness.store_variant
def test_a_paused_leader_is_replaced_and_reads_nothing_stale(make_cluster, name):
    cluster = make_cluster()
    for round_number in range(3):
        leader = cluster.leader()
        others = cluster.followers()
        old, new = f"old {round_number}", f"new {round_number}"
        others[0].client().put(name, old)
        paused = time.monotonic()
        leader.pause()
        # Asked of a leader that stands still, and answered by it when it wakes up, deposed.
        asked = [harness.in_background(lambda: leader.client(20.0).get(name, "?timeout=5s")) for _ in range(5)]
        client = others[0].client()
        wait_until(lambda: client.put(name, new, query="?timeout=500ms").status == 200, 15, "another leader")
        check_gap(time.monotonic() - paused - 0.5)
        leader.resume()
        for finish in asked:
            answer = finish()
            assert answer.status in (200, 503, 504), answer
            if answer.status == 200:
                assert answer.json["value"] == new, f"a deposed leader answered the old value: {answer}"
        cluster.wait_ready()


@harness.store_variant
def test_stopping_the_leader_hands_over(make_cluster, name):
    cluster = make_cluster()
    writers = harness.Writers(cluster, name)
    writers.wait_for(100)
    leader = cluster.leader()
    stopped = time.monotonic()
    leader.terminate()
    gap = writers.gap_after(stopped)
    writers.wait_for(100)
    recorder = writers.stop()
    recorder.check(cluster)
    print(f"    gap {gap:.2f} s")
    check_gap(gap)


@harness.quick
@harness.store_variant
def test_without_a_quorum_it_says_so_and_recovers(make_cluster, name):
    cluster = make_cluster()
    survivor, (first, second) = cluster.leader(), cluster.followers()
    client = survivor.client()
    client.put(name, "before")
    first.kill()
    second.kill()
    refused = []
    for i in range(5):
        began = time.monotonic()
        answer = client.put(f"{name}/{i}", "x", query="?timeout=1s")
        took = time.monotonic() - began
        assert answer.status in (503, 504), answer
        harness.check_time(took, 1.0 + 1.0 * harness.slowness, "a write with a timeout of 1 s")
        if answer.json["outcome"] == "not_applied":
            refused.append(i)
    # By now it knows that it can't lead.
    answer = client.put(f"{name}/last", "x", query="?timeout=1s")
    assert answer.status == 503 and answer.json["code"] == "UNAVAILABLE", answer
    assert answer.json["outcome"] == "not_applied" and int(answer.headers["Retry-After"]) > 0, answer
    began = time.monotonic()
    assert client.get(name, "?timeout=1s").status in (503, 504)
    harness.check_time(time.monotonic() - began, 1.0 + 1.0 * harness.slowness, "a read with a timeout of 1 s")
    local = client.get(name, "?consistency=local")
    assert local.status == 200 and local.json["value"] == "before", local
    first.start()
    cluster.wait_ready([survivor, first])
    assert client.put(f"{name}/after", "x").status == 201
    assert client.get(name).json["value"] == "before"
    for i in refused + ["last"]:
        assert client.get(f"{name}/{i}").status == 404, f"write {i} was refused and is there"


@harness.store_variant
def test_two_of_three_are_enough_to_restart(make_cluster, name):
    cluster = make_cluster()
    for node in cluster.nodes:
        node.terminate()
    cluster.nodes[0].start()
    cluster.nodes[2].start()
    cluster.wait_ready([cluster.nodes[0], cluster.nodes[2]])
    assert cluster.nodes[2].client().put(name, "x").status == 201
    cluster.nodes[1].start()
    cluster.wait_ready()
    assert cluster.nodes[1].client().get(name).json["value"] == "x"


@harness.long
@harness.store_variant
def test_five_nodes_survive_two(make_cluster, name):
    cluster = make_cluster(size=5)
    writers = harness.Writers(cluster, name)
    writers.wait_for(100)
    victims = [cluster.leader(), cluster.followers()[0]]
    killed = time.monotonic()
    for node in victims:
        node.kill()
    gap = writers.gap_after(killed)
    writers.wait_for(100)
    for node in victims:
        node.start()
    cluster.wait_ready()
    writers.stop().check(cluster)
    check_gap(gap)
