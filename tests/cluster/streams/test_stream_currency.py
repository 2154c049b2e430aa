"""A watcher is current, or knows that it isn't: nodes that are cut off, heartbeats, cursors of other clusters."""
import contextlib
import http.client
import itertools
import json
import re
import shutil
import socket
import time

import websocket

import cluster as harness
import contract
from client import TRANSPORTS, StreamRefused, wait_until
from relay import Relay


class Subscription:
    """One subscription on /v1/stream, read like the other streams."""

    def __init__(self, node, **subscribe):
        self.socket = websocket.create_connection(harness.in_store(f"ws://{node.host}:{node.http_port}/v1/stream"))
        self.request = {"id": 1, "subscribe": {"kind": "watch", **subscribe}}
        self.socket.send(json.dumps(self.request))
        self.end = None

    def receive(self, timeout=10.0):
        self.socket.settimeout(timeout * harness.slowness)
        message = json.loads(self.socket.recv())
        contract.check_socket_message(message)
        if "error" in message:
            self.end = message
            return None
        contract.check_socket_request(self.request)
        return message


def watches(node, name, **parameters):
    """One on each transport."""
    query = "&".join(f"{key}={value}" for key, value in parameters.items())
    opened = [node.stream(f"/v1/watch/{name}?{query}", transport=transport) for transport in TRANSPORTS]
    return [*opened, Subscription(node, name=name, **parameters)]


def until(stream, wanted):
    """The messages up to the first that is wanted; None stands for the end of the stream."""
    messages = []
    deadline = time.monotonic() + 15 * harness.slowness
    while not messages or not wanted(messages[-1]):
        assert time.monotonic() < deadline and None not in messages, messages
        messages.append(stream.receive(10 * harness.slowness))
    return messages


def until_end(stream):
    return until(stream, lambda message: message is None)[:-1]


def until_value(stream, value):
    return until(stream, lambda message: message and message.get("value") == value)


def refusal(node, path, transport):
    try:
        node.stream(path, transport=transport).close()
    except StreamRefused as refused:
        return refused
    raise AssertionError(f"{path} is opened over {transport}")


def check_told_to_retry(stream):
    assert stream.receive() is None and 0 < stream.retry_ms <= 1000 and stream.headers["retry-after"]


def check_streams_end(nodes, name, index, cut):
    """Returns local streams and a local long poll of the first node, which stay."""
    def poll(node, query=""):
        return harness.in_background(lambda: node.client(60).get(name, f"?after={index}&wait=60s{query}"))

    polls, local_poll = [poll(node) for node in nodes], poll(nodes[0], "&consistency=local")
    ending = [watches(node, name, heartbeat="500ms") for node in nodes]
    staying = watches(nodes[0], name, heartbeat="500ms", consistency="local")
    for stream in sum(ending, staying):
        until(stream, lambda message: message["type"] == "progress")
    cut()
    for streams in ending:
        for stream in streams:
            assert all(message["type"] == "progress" for message in until_end(stream))
        assert streams[0].close_code == 1013
        assert streams[-1].end["error"]["code"] == "UNAVAILABLE" and int(streams[-1].end["cursor"]) >= index
    for answer in (finish() for finish in polls):
        assert (answer.status, answer.json["code"]) == (503, "UNAVAILABLE"), answer
    return staying, local_poll


@harness.store_variant
def test_a_leader_and_its_follower_in_a_minority_end_their_streams(make_cluster, name):
    cluster = make_cluster(5, start=False)
    with Relay(cluster) as relay:
        cluster.start()
        leader, (follower, *others) = cluster.leader(), cluster.followers()
        client = leader.client()
        index = client.put(name, "old").json["index"]
        staying, local_poll = check_streams_end([leader, follower], name, index, lambda: relay.leave_only(
            joined=[(leader.id, follower.id), *itertools.combinations([node.id for node in others], 2)]))
        for query in ("", f"?cursor={index}"):
            for transport in ("websocket", "ndjson"):
                assert refusal(leader, f"/v1/watch/{name}{query}", transport).status == 503
            check_told_to_retry(leader.stream(f"/v1/watch/{name}{query}", transport="sse"))
        for stream in watches(leader, name, consistency="local"):
            assert stream.receive()["value"] == "old"
        cluster.leader(among=others).client().put(name, "new")
        relay.heal()
        for stream in staying:
            until_value(stream, "new")
        assert local_poll().json["value"] == "new"
        cluster.wait_ready()
        assert leader.stream(f"/v1/watch/{name}", transport="sse").next()["value"] == "new"


@harness.store_variant
def test_a_learner_without_a_leader_ends_its_streams(make_cluster, name):
    cluster = make_cluster(1)
    leader, learner = cluster.nodes[0], harness.Node(cluster, 2)
    client = leader.client()
    answer = client.request("POST", "/v1/cluster/members", {"id": 2, "raft": learner.raft_address, "learner": True})
    assert answer.status == 201, answer
    learner.joins = leader
    learner.start()
    cluster.wait_ready([learner])
    assert [member["role"] for member in leader.status()["members"]] == ["voter", "learner"]
    check_streams_end([learner], name, client.put(name, "old").json["index"], leader.pause)


@harness.store_variant
def test_nodes_that_are_cut_off_one_way_end_their_streams(make_cluster, name):
    cluster = make_cluster(5, start=False)
    with Relay(cluster) as relay:
        cluster.start()
        leader, (mute, deaf, *_) = cluster.leader(), cluster.followers()
        index = leader.client().put(name, "old").json["index"]

        def cut():
            for node in cluster.nodes:
                relay.cut(mute.id, node.id)
                relay.cut(node.id, deaf.id)

        healthy = watches(leader, name, heartbeat="1s")
        check_streams_end([mute, deaf], name, index, cut)
        leader.client().put(name, "new")
        for stream in healthy:
            until_value(stream, "new")


@harness.store_variant
def test_a_node_that_was_paused_and_cut_off_sends_no_progress(make_cluster, name):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        cluster.start()
        leader, (paused, other) = cluster.leader(), cluster.followers()
        index = leader.client().put(name, "old").json["index"]
        poll = harness.in_background(lambda: paused.client(60).get(name, f"?after={index}&wait=3s"))
        stream = paused.stream(f"/v1/watch/{name}?heartbeat=1s", transport="ndjson")
        assert stream.next()["value"] == "old"
        paused.pause()
        try:
            relay.leave_only(joined=[(leader.id, other.id)])
            leader.client().put(name, "new")
            stream.nothing(3.5)
        finally:
            paused.resume()
        assert until_end(stream) == []
        assert poll().status == 503


@harness.store_variant
def test_a_node_that_lags_waits_for_a_cursor(make_cluster, name):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        cluster.start()
        leader, (lagging, other) = cluster.leader(), cluster.followers()
        client = leader.client()
        client.put(name, "old")
        cluster.wait_caught_up()
        relay.leave_only(joined=[(leader.id, other.id)])
        index = client.put(name, "seen").json["index"]
        streams = watches(lagging, name, cursor=str(index), heartbeat="250ms", consistency="local")
        assert lagging.client().get(name, f"?consistency=local&after={index}&wait=100ms").status == 304
        poll = harness.in_background(lambda: lagging.client(60).get(name, f"?consistency=local&after={index}&wait=60s"))
        for stream in streams * 2:
            message = stream.receive()
            assert (message["type"], message["cursor"]) == ("progress", str(index)), message
        client.put(name, "new")
        relay.heal()
        for stream in streams:
            assert {message["type"] for message in until_value(stream, "new")[:-1]} <= {"progress"}
        assert poll().json["value"] == "new"


def test_heartbeats(cluster, name):
    node = cluster.followers()[0]
    streams = watches(node, name, heartbeat="250ms")
    for stream in streams:
        assert [stream.receive(8)["type"] for _ in range(5)] == ["value"] + 4 * ["progress"]
    for parameter, value in (("heartbeat", "249ms"), ("heartbeat", "10s"), ("heartbeat", "1"), ("consistency", "lease"),
                             ("cluster", "12"), ("cluster", "g" * 16), ("cluster", "-" + "1" * 15)):
        for transport in TRANSPORTS:
            assert refusal(node, f"/v1/watch/{name}?{parameter}={value}", transport).status == 400
        subscription = Subscription(node, name=name, **{parameter: value})
        assert subscription.receive() is None and subscription.end["error"]["detail"].startswith(f"{parameter} must be")


@harness.store_variant
def test_a_cursor_that_the_cluster_never_gave_out(cluster, name):
    client = cluster.leader().client()
    index = client.put(name, "x").json["index"]
    for node in cluster.nodes:
        for consistency in ("linearizable", "local"):
            for stream in watches(node, name, cursor=str(index + 1000), consistency=consistency):
                messages = [m for m in until_value(stream, "x") if m["type"] != "progress"]
                assert [m["type"] for m in messages] == ["gap", "value"] and int(messages[1]["cursor"]) < index + 1000
            answer = node.client().get(name, f"?after={index + 1000}&wait=60s&consistency={consistency}")
            assert answer.json["index"] == index, answer
    events = cluster.nodes[0].stream(f"/v1/events/{name}?prefix=true", transport="sse", cursor=f"{index + 1000}.2")
    assert [events.next()["type"] for _ in range(3)] == ["subscribed", "gap", "value"]
    client.put(name, "y")
    assert events.next()["type"] == "updated"


@harness.store_variant
def test_a_watch_follows_a_cluster_that_is_set_up_anew(make_cluster, name):
    cluster = make_cluster(1)
    node = cluster.nodes[0]
    cursor = str(max(node.client().put(name, "old").json["index"] for _ in range(20)))
    node.kill()
    shutil.rmtree(node.data_dir)
    cluster.lacks_store = True
    node.start()
    cluster.wait_ready()
    for stream in watches(node, name, cursor=cursor):
        messages = until(stream, lambda message: message["type"] == "value")
        assert messages[-2]["type"] == "gap" and messages[-1]["value"] is None, messages


@harness.store_variant
def test_a_stream_names_its_cluster_if_it_is_asked_to(cluster, name):
    node = cluster.followers()[0]
    cursor = str(node.client().put(name, "x").json["index"])
    ids = set()
    for stream in watches(node, name, cluster="0", heartbeat="250ms"):
        first, value, progress = (stream.receive() for _ in range(3))
        assert (first["type"], first["cursor"], value["value"]) == ("progress", "0", "x") and "cluster" not in value
        ids |= {first["cluster"], progress["cluster"]}
    own, = ids
    assert re.fullmatch("[0-9a-f]{16}", own)
    for stream in watches(node, name, cluster=own, cursor=cursor, heartbeat="250ms"):
        first, second = stream.receive(), stream.receive()
        assert (first["type"], first["cursor"], first["cluster"], second["type"]) == ("progress", cursor, own, "progress")
    for stream in watches(node, name, cluster="0123456789abcdef", cursor=cursor):
        gap, value = stream.receive(), stream.receive()
        assert (gap["type"], gap["cluster"], value["value"]) == ("gap", own, "x")
    events = node.stream(f"/v1/events/{name}?cluster=0123456789abcdef", cursor=cursor)
    assert [events.receive()["type"] for _ in range(3)] == ["gap", "subscribed", "value"]
    for stream in watches(node, name, cursor=cursor):
        assert "cluster" not in stream.receive()
    binary = websocket.create_connection(harness.in_store(f"ws://{node.host}:{node.http_port}/v1/stream"),
                                         subprotocols=["cairn.v1.proto"])
    subscribe = b"\x0a\x01a\x10\x01\x2a\x05local\x32\x02" + b"1s\x3a\x010"  # stream.proto
    binary.send_binary(b"\x08\x01\x12" + bytes([len(subscribe)]) + subscribe)
    assert b"\x82\x01\x10" + own.encode() in binary.recv()


def test_an_event_source_is_told_to_retry_if_there_are_too_many_connections(make_cluster, name):
    origin = "https://app.example"
    node = make_cluster(1, ("--max-connections", "16", "--allowed-origin", origin)).nodes[0]
    with contextlib.ExitStack() as held:
        for _ in range(16):
            held.enter_context(socket.create_connection((node.host, node.http_port)))

        def ask(accept):
            connection = held.enter_context(contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)))
            connection.request("GET", f"/v1/watch/{name}", headers={"Accept": accept, "Origin": origin})
            return connection.getresponse()

        wait_until(lambda: ask("application/x-ndjson").status == 503, 10 * harness.slowness, "a refusal")
        answer = wait_until(lambda: (got := ask("text/event-stream")).getheader("Retry-After") and got.status == 200 and got,
                            10 * harness.slowness, "a stream that says to retry")
        assert answer.getheader("Access-Control-Allow-Origin") == origin
        assert re.fullmatch(rb"retry: \d+\n\n", answer.read())
