"""A node of 2 GiB takes 100,000 watches."""
import cluster as harness
import greedy
from many_watches import OPTIONS, OnGrpc, OnWebSocket, watch_and_write


def start_node(make_cluster):
    return greedy.start_with_memory(make_cluster(1, OPTIONS, start=False, etcd=True), 2048 * greedy.MIB).nodes[0]


def test_12000_watches_on_12_streams(make_cluster):
    watch_and_write(start_node(make_cluster), OnGrpc, 12_000)


def check_100000(make_cluster, kind):
    for is_one_name in (False, True):
        bytes_each = watch_and_write(start_node(make_cluster), kind, 100_000, is_one_name)
        print(f"    {bytes_each:.0f} bytes for each watch of {'one name' if is_one_name else 'a name of its own'}")
        assert greedy.has_sanitizer() or bytes_each <= 1000


@harness.long
def test_100000_watches_on_etcd_streams(make_cluster):
    check_100000(make_cluster, OnGrpc)


@harness.long
def test_100000_subscriptions_on_websockets(make_cluster):
    check_100000(make_cluster, OnWebSocket)


test_100000_watches_on_etcd_streams.deadline_seconds = test_100000_subscriptions_on_websockets.deadline_seconds = 240
