"""A request on very many keys makes only its own store wait."""
import cluster as harness
import long_requests
import stores
from etcd_grpc import Grpc


def test_a_large_delete_leaves_the_raft_thread_to_the_other_stores(make_cluster):
    cluster = make_cluster(1, etcd=True, options=["--default-timeout-ms", "60000"])
    (node,), count = cluster.nodes, 250_000
    with stores.create(cluster, "heavy").on(node).etcd_client(Grpc) as client:
        long_requests.fill(client, count)
        before = long_requests.turns(cluster)
        deletion = harness.in_background(lambda: client.call("DeleteRange", **long_requests.KEYS))
        while left := client.call("Range", **long_requests.KEYS, count_only=True, serializable=True).get("count"):
            assert left == count, "a read saw a part of the delete"
        assert deletion()["deleted"] == count
        assert max(long_requests.turns(cluster) - before) <= 0.1, "seconds of CPU time in one turn"


@harness.long
def test_a_neighbor_keeps_its_lease_during_all_long_requests(make_cluster):
    heavy, neighbor = stores.create_many(make_cluster(etcd=True, options=["--default-timeout-ms", "60000"]), 2)
    for description, send in long_requests.requests(heavy, int(400_000 / harness.slowness ** 2)):
        _, *waits = long_requests.time_beside(neighbor, send, settle_seconds=0.3)
        harness.check_time(max(waits), 0.25 * harness.slowness, f"the neighbor's wait during: {description}")


test_a_neighbor_keeps_its_lease_during_all_long_requests.deadline_seconds = 600
