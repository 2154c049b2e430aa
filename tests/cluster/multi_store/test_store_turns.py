"""Stores and TLS handshakes take turns on a node's threads. tests/bench/many_stores measures how well."""
import contextlib
import resource
import select
import socket

import cluster as harness
import stores
from control_planes import ControlPlanes


@contextlib.contextmanager
def connections(node, count):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    with contextlib.ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        address = node.host, node.http_port
        yield [stack.enter_context(socket.create_connection(address, 20 * harness.slowness)) for _ in range(count)]


def test_a_write_overtakes_the_flood_of_another_store(make_cluster):
    cluster = make_cluster(1).require_tokens()
    node, both = cluster.nodes[0], [store.with_token() for store in stores.create_many(cluster, 2)]

    def overtakes():
        with connections(node, 513) as clients, select.epoll() as poll:
            clients[-1].sendall(b"HEAD /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert clients[-1].recv(4096).endswith(b"\r\n\r\n")  # so the node has accepted all
            for store in both * 10:
                store.write("active", "x")
            node.pause()
            for client in clients:
                poll.register(client, select.EPOLLIN | select.EPOLLONESHOT)
                client.sendall(b"PUT /v1/raw/a HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n"
                               b"Content-Length: 1\r\n\r\nx" % both[client is clients[-1]].token.encode())
            node.resume()
            order = []  # epoll reports the sockets in the order of their responses
            stores.eventually(lambda: order.extend(ready for ready, _ in poll.poll(1)) or len(order) == 513, "all respond")
            assert all(client.recv(11) == b"HTTP/1.1 20" for client in clients)
            return order.index(clients[-1].fileno()) < 256

    assert any(overtakes() for _ in range(10))


def test_a_burst_of_tls_clients_keeps_its_first_one(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, [])
    node = secure.cluster.nodes[0]
    with connections(node, 1100) as clients:
        for client in (clients[-1], clients[0]):
            with secure.tls().wrap_socket(client, server_hostname=node.host) as tls:
                tls.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                assert tls.recv(12) == b"HTTP/1.1 200"


@harness.nightly("kubernetes")
def test_api_servers_come_back_after_restarts(make_cluster, directory):
    planes = ControlPlanes(make_cluster, directory, 30)
    with planes.api_servers() as servers:
        servers.wait_for()
        for node, stop in zip(planes.cluster.nodes, (harness.Node.kill, harness.Node.terminate)):
            _, elections = planes.restart(node, stop, servers)
            assert elections == 0 or not harness.is_long_run or harness.slowness > 1, elections
        assert servers.finish()["updates"] > 0


test_api_servers_come_back_after_restarts.deadline_seconds = 300
