"""How stores share a node's connections, which connections stay, and how the operator learns of the others."""
import contextlib
import itertools
import resource

import cluster as harness
import greedy
import metrics
import stores
from greedy import MIB
from raw_grpc import NO_ERROR, RawGrpc, framed
from stores import eventually

READER = {"access": "read", "prefix": ""}


def rejections(node, limit):
    return metrics.of(node)["cairn_http_rejections_total"].value(limit=limit)


def connect_all(held, node, token, count_max=1000):
    """Opens gRPC connections until one is refused, and returns the others."""
    clients = []
    while len(clients) < count_max:
        client = held.enter_context(RawGrpc(node, token=token))
        if client.call("Range", key="a").status[0] != 0:
            break
        clients.append(client)
    return clients


def small_node(make_cluster):
    """Returns a node of 256 MiB and two stores."""
    greedy.skip_with_sanitizer()
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    cluster = greedy.start_with_memory(make_cluster(1, start=False, etcd=True), 256 * MIB)
    cluster.require_tokens()
    return cluster.nodes[0], *(store.with_token() for store in stores.create_many(cluster, 2))


def test_many_tokens_get_a_store_no_more_connections(make_cluster):
    cluster = make_cluster(1, ["--max-connections=160"], etcd=True).require_tokens()
    node = cluster.nodes[0]
    heavy, light = stores.create_many(cluster, 2)
    *tokens, other = (store.with_token(READER).token for store in [heavy] * 4 + [light])
    with contextlib.ExitStack() as held:
        counts = [len(connect_all(held, node, token)) for token in tokens]
        assert 130 <= sum(counts) <= 140 and counts[1] > 0, counts
        assert len(connect_all(held, node, other)) >= 14
    node.wait_for_log("(limit connection_share), the last of store s")


def test_the_operator_learns_of_refused_connections(make_cluster):
    node = make_cluster(1, ["--max-connections=100"], etcd=True).require_tokens().nodes[0]
    with contextlib.ExitStack() as held:
        for _ in range(300):
            held.enter_context(RawGrpc(node)).ping()
        node.wait_for_log("100 connections; raise --max-connections")
        eventually(lambda: rejections(node, "connection_share") >= 200, "the refusals are counted")
    assert node.log_tail(1000).count("raise --max-connections") == 1


def test_idle_connections_stay_while_their_certificate_has_a_token(make_cluster, directory):
    def impatient(size, options, **others):
        return make_cluster(size, [*options, "--max-connections=40", "--client-timeout-ms=200"], **others)

    certified = stores.Certified(impatient, directory, 1, ["kube"])
    certified.add_tenant("kube")
    node, tls = certified.cluster.nodes[0], certified.tls("kube")
    with contextlib.ExitStack() as held:
        clients = [held.enter_context(RawGrpc(node, tls=tls)) for _ in range(28)]  # unauthenticated ones get 20
        for _ in range(3):  # also long enough for the node to free the buffers of the others
            with RawGrpc(node, tls=certified.tls()) as unauthenticated:
                unauthenticated.wait_closed()
                assert unauthenticated.goaway == (0, NO_ERROR)
        assert all(client.call("Put", key="a").status[0] == 0 for client in clients[1:])
        stores.expect(certified.admin().request("DELETE", "/v1/stores/kube?force=true"), 200)
        for client in clients:
            client.wait_closed()


def test_health_checks_without_a_token_give_way(make_cluster):
    node = make_cluster(1, ["--max-connections=10", "--client-timeout-ms=200"], etcd=True).require_tokens().nodes[0]
    with RawGrpc(node) as holder:
        holder.begin("/grpc.health.v1.Health/Watch", bytes(5), ends=False)

        def is_displaced():
            with contextlib.ExitStack() as held:
                connect_all(held, node, node.cluster.token)
            return rejections(node, "unauthenticated") > 0

        eventually(is_displaced, "the connection is closed")
        holder.wait_closed()


@harness.long
def test_connections_return_memory_to_the_data(make_cluster):
    node, heavy, light = small_node(make_cluster)
    with contextlib.ExitStack() as held:
        assert len(connect_all(held, node, heavy.token, 3000)) == 3000
        few = connect_all(held, node, light.token, 61)
        writer = light.client()
        for number in itertools.count():
            if writer.request("PUT", f"/v1/raw/{number}", greedy.LARGE).status == 507:
                break
        eventually(lambda: rejections(node, "connection_memory") > 1000, "the largest store loses connections")
        assert [client.call("Range", key="a").status[0] for client in few] == [0] * 61
    assert greedy.peak_bytes(node) < 256 * MIB


@harness.long
def test_unread_responses_in_the_kernel_count(make_cluster):
    node, heavy, light = small_node(make_cluster)
    heavy.write("large", "x" * 180_000)  # it just fits into the buffers of the two sockets
    with contextlib.ExitStack() as held:
        few = connect_all(held, node, light.token, 61)
        for client in connect_all(held, node, heavy.token, 3000):
            with contextlib.suppress(ConnectionError):
                client.begin("Range", framed("Range", key="large"))
        eventually(lambda: rejections(node, "connection_memory") > 0, "the largest store loses connections")
        assert [client.call("Range", key="a").status[0] for client in few] == [0] * 61
