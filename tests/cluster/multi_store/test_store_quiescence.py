"""Idle stores get no ticks, but still notice all that concerns them."""
import contextlib

import cluster as harness
import metrics
from relay import Relay
from stores import create, eventually, expect, rest_of


def wait_quiescent(nodes):
    eventually(lambda: all(metrics.of(node)["cairn_stores_quiescent"].value() == 1 for node in nodes),
               "the store is quiescent")


def test_watches_polls_and_ttls_work_in_a_quiescent_store(make_cluster):
    cluster = make_cluster()
    store = create(cluster, "idle")
    index, node = store.write("a", "1"), store.followers()[0]
    with contextlib.closing(node.stream("/v1/events/a?heartbeat=250ms")) as stream:
        wait_quiescent(cluster.nodes)
        poll = harness.in_background(lambda: node.client().get("a", f"?wait=4s&after={index}"))
        # They outlast what the last linearizable read has proved.
        assert [stream.receive()["type"] for _ in range(22)][-20:] == ["progress"] * 20
        expect(poll(), 304)
        expect(node.client().put("a", "2", ttl="1s"), 200)
        assert [stream.next()["type"] for _ in range(2)] == ["updated", "deleted"]
        wait_quiescent(cluster.nodes)


def test_a_quiescent_store_fails_over_and_ends_the_streams_of_a_cut_off_node(make_cluster):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        store = create(cluster.start(), "idle")
        leader, followers = store.leader(), store.followers()
        stream = leader.stream("/v1/watch/a")
        wait_quiescent(cluster.nodes)
        relay.leave_only([[node.id for node in followers]])
        rest_of(stream)
        assert stream.close_code == 1013
        wait_quiescent([node.real for node in followers])  # so they have a leader, without any request
        expect(followers[0].client().put("a", "missed"), 201)
        wait_quiescent([node.real for node in followers])
        relay.heal()
        wait_quiescent(cluster.nodes)
        assert leader.client().get("a", "?consistency=local").json["value"] == "missed"
