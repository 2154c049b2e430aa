"""The command line stays current when its node is cut off or paused, and after a gap."""
import contextlib
import json
import time

import cluster as harness
from client import wait_until
from commands import Following, cairn, done, ports_of
from relay import Relay
from stand_in import StandIn


def follow_past(cluster, bad, name, fail):
    """All commands begin at the node `bad`, which `fail` then takes away."""
    others = [node for node in cluster.nodes if node is not bad]
    ports = [node.http_port for node in (bad, *others)]
    client = others[0].client()
    index = client.put(name, "old").json["index"]
    assert client.put(name + "-lock", "taken").status == 201
    waits = [Following(ports, "lock", name + "-lock", "--wait", "100s", "--", "echo", "new"),
             Following(ports, "get", name, "--after", str(index), "--wait", "60s")]
    streams = [Following(ports, "watch", name), Following(ports, "watch", name, "--exec", "cat; echo"),
               Following(ports, "events", name, "--json")]
    with contextlib.ExitStack() as stack:
        for each in waits + streams:
            stack.callback(each.process.kill)
        for each in streams:
            each.wait_for(lambda e=each: e.lines, "it has begun")
        fail()
        cluster.leader(among=others)
        assert client.put(name, "new").status == 200 and client.delete(name + "-lock").status == 200
        written = time.monotonic()
        streams.append(Following(ports, "watch", name))
        stack.callback(streams[-1].process.kill)
        for each in waits + streams:
            each.wait_for(lambda e=each: b"new" in b"".join(e.lines), f"{each.process.args} has the new value")
        harness.check_time(time.monotonic() - written, 5 + 3 * harness.slowness, "leaving the node")
        assert [json.loads(line)["type"] for line in streams[2].lines].count("updated") == 1


def test_a_paused_node_is_left(cluster, name):
    bad = cluster.leader()
    try:
        follow_past(cluster, bad, name, bad.pause)
    finally:
        bad.resume()


def test_a_node_that_is_cut_off_is_left(make_cluster, name):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        cluster.start().wait_for_transactions()
        bad = cluster.followers()[0]
        follow_past(cluster, bad, name, lambda: relay.leave_only([[n.id for n in cluster.nodes if n is not bad]]))


def test_a_watch_notices_a_cluster_that_was_set_up_anew(make_cluster, name):
    first, second = make_cluster(1), make_cluster(1)
    for end in ("gone", "stays"):
        assert first.nodes[0].client().put(f"{name}/{end}", "old").status == 201
    for _ in range(20):  # beyond the cursor
        assert second.nodes[0].client().put("other", "").status in (200, 201)
    assert second.nodes[0].client().put(f"{name}/stays", "new").status == 201
    ports = ports_of(first) + ports_of(second)
    script = 'echo "${CAIRN_NAME##*/}=$(cat)$CAIRN_DELETED"'
    watches = [Following(ports, "watch", name, "--prefix", "--exec", script, "--count", "5"),
               Following(ports, "watch", f"{name}/gone", "--exec", script, "--count", "3"),
               Following(ports, "watch", name, "--prefix", "--json", "--count", "5")]
    wait_until(lambda: all(len(w.lines) >= n for w, n in zip(watches, (2, 1, 3))), 20 * harness.slowness, "all have begun")
    first.nodes[0].kill()
    for watch in watches:
        assert watch.process.wait(20 * harness.slowness) == 0
        watch.reading()
    assert watches[0].lines == [b"gone=old\n", b"stays=old\n", b"stays=new\n", b"gone=1\n"]
    assert watches[1].lines == [b"gone=old\n", b"gone=1\n"]
    assert [(m["type"], m.get("value")) for m in watches[2].messages()[2:]] == [
        ("gap", None), ("value", "new"), ("value", None)]


def value(name, text, cursor="0"):
    return {"type": "value", "name": name, "value": text, "index": 5, "cursor": cursor}


def test_vanished_names_are_found_over_several_gaps():
    gap = {"type": "gap", "cursor": "0"}
    streams = iter([
        [value("a", "1"), value("b", "1"), value("c", "1"), value("d", "1"), {"type": "synced", "cursor": "5"},
         value("d", None, "6")],
        [gap, value("a", "1"), value("aa", "1")],  # breaks off before it is complete
        [gap, value("c", "2"), {"type": "synced", "cursor": "90"}],
    ])
    with StandIn(lambda request: request.stream(*next(streams))) as node:
        lines = done(cairn([node.port], "watch", "", "--prefix", "--count", "13")).decode().splitlines()
    assert lines[-4:] == ["5\tvalue\tc\t2", "90\tnot set\ta", "90\tnot set\taa", "90\tnot set\tb"], lines


def test_the_cluster_is_named_to_each_node():
    def first(request):
        progress = {"type": "progress", "cursor": "0", "cluster": "ab"}
        streams = [[progress], [progress, value("a", "1", "7"), {**progress, "cursor": "8"}],
                   [{"type": "gap", "cursor": "0", "cluster": "cd"}]]
        request.stream(*streams[len(one.asked) - 1])

    def second(request):
        request.stream(*([value("a", "2", "9")] if "cursor" in request.path else []))

    with StandIn(first) as one, StandIn(second) as two:
        printed = done(cairn([one.port, two.port], "watch", "a", "--json", "--count", "3"))
    assert [json.loads(line) for line in printed.splitlines()] == [
        value("a", "1", "7"), value("a", "2", "9"), {"type": "gap", "cursor": "0"}]
    assert [target.partition("?")[2] for target in one.asked] == [
        "heartbeat=1s&cluster=0", "heartbeat=1s&cluster=ab", "cursor=9&heartbeat=1s&cluster=ab"]
    assert two.asked == ["/v1/watch/a?heartbeat=1s&cluster=ab", "/v1/watch/a?cursor=8&heartbeat=1s&cluster=ab"]


def test_events_begin_with_subscribed_also_before_a_gap(cluster, name):
    printed = done(cairn(ports_of(cluster), "events", name, "--json", "--cursor", str(1 << 52), "--count", "1"))
    assert [json.loads(line) for line in printed.splitlines()] == [
        {"type": "subscribed", "cursor": str(1 << 52)}, {"type": "gap", "cursor": "0"}]
