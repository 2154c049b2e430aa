"""The background probes and the check of an idle node notice what they are meant to."""
import contextlib

import stores
from health_probes import Probes
from idle_node import check_idle, leftovers
from stores import eventually, expect
from waiters import Queue


@contextlib.contextmanager
def failing_with(text):
    try:
        yield
    except AssertionError as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"it passed instead of reporting {text!r}")


def test_probes_notice_a_short_outage(make_cluster):
    cluster = make_cluster(1).require_tokens()
    store, admin = stores.create(cluster, "s").with_token(), stores.admin(cluster)
    with failing_with("is suspended"), Probes(store.nodes) as probes:
        expect(admin.request("PATCH", "/v1/stores/s", {"suspended": True}), 200)
        eventually(lambda: probes.failures, "a probe fails")
        expect(admin.request("PATCH", "/v1/stores/s", {"suspended": False}), 200)
        eventually(probes.are_enough, "there are enough probes")


def test_probes_notice_a_warning_of_a_ready_node(make_cluster):
    cluster = make_cluster()
    leader, stopped = cluster.leader(), cluster.followers()[0]
    with failing_with("member_unreachable"), Probes([leader]) as probes:
        stopped.pause()
        eventually(lambda: any("member_unreachable" in failure for failure in probes.failures), "a probe lists it")


def test_probes_must_overlap_the_work(make_cluster):
    with failing_with("too few probes"), Probes(make_cluster(1).nodes):
        pass


def test_an_open_stream_and_a_waiter_are_leftovers(make_cluster):
    cluster = make_cluster(1).require_tokens()
    node = cluster.nodes[0]
    with contextlib.closing(node.stream("/v1/watch/a")), contextlib.closing(node.client()) as client:
        with failing_with("cairn_streams{watch,websocket}"):
            check_idle(cluster, 0)
        waiter = Queue(client, "lock").join(node, "waiter")
        assert {"cairn_queue_depth{waiters}", "cairn_http_connections", "cairn_http_connection_bytes", "cairn_values",
                "clients.clients.watches", "clients.clients.memory_bytes", "status.usage.bytes"} <= set(leftovers(node))
        waiter.disconnect()
    check_idle(cluster)
