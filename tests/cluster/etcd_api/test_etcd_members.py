"""Every node knows the client addresses of a member that is down."""
import cluster as harness
import etcd
from client import wait_until


def wait_for_addresses(node, members):
    def has_all():
        status = node.status()
        if not status:
            return False
        with etcd.client(node) as client:
            urls = [member.get("clientURLs") for member in client.call("MemberList")["members"]]
        addresses = [member.get("http") for member in status["members"]]
        return (urls == [each.etcd_port and [f"http://{each.etcd_address}"] for each in members] and
                addresses == [f"{each.host}:{each.http_port}" for each in members])

    wait_until(has_all, 5 * harness.slowness, f"node {node.id} lists all addresses")


@harness.store_variant
def test_addresses_outlast_restarts(make_cluster):
    cluster = make_cluster(etcd=True)
    leader, (down, restarted) = cluster.leader(), cluster.followers()
    down.kill()
    restarted.kill()
    restarted.start()
    wait_for_addresses(restarted, cluster.nodes)
    restarted.terminate()
    leader.kill()
    restarted.start()
    wait_for_addresses(restarted, cluster.nodes)  # without a quorum


@harness.long
def test_a_new_member_gets_the_newest_addresses_with_its_snapshot(make_cluster):
    cluster = make_cluster(etcd=True, options=["--snapshot-entries", "20"])
    leader, (down, _) = cluster.leader(), cluster.followers()
    down.kill()
    down.etcd_port, down.http_port = harness.free_port(), harness.free_port()
    down.start()
    cluster.wait_ready()
    written = [leader.client().put("counter", str(number)).json["index"] for number in range(100)]
    wait_until(lambda: leader.status()["snapshot_index"] >= written[50], 10 * harness.slowness, "a snapshot")
    down.kill()
    joined = cluster.join(4)
    assert joined.status()["snapshot_index"] > written[0]
    wait_for_addresses(joined, cluster.nodes)

    down.etcd_port = None
    down.start()
    cluster.wait_ready()
    down.kill()
    wait_for_addresses(joined, cluster.nodes)
