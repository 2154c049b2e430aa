"""What people who know etcd try first: the wrong port, etcd's way to write an address, and its probes."""
import json

import cluster as harness
import etcd
from client import wait_until
from etcd_programs import Secure
from program import refused, run


def test_each_port_points_to_the_other(etcd_cluster):
    node = etcd_cluster.nodes[0]
    result = run("get", "a", "--endpoint", node.etcd_address)
    assert result.returncode == 1 and "--http" in result.stderr, result
    assert "--etcd" in node.client().request("GET", "/version").json["detail"]
    with etcd.client(node) as client:
        assert b"--http" in client.request("GET", "/metrics")[1]
        assert "cairn members lead" in etcd.error_of(client.call, "maintenance/transfer-leadership").message
    refused(run("serve", "--etcd", "http://127.0.0.1:2379"), "without a scheme")


def test_a_node_without_a_leader_is_alive(make_cluster):
    node, *others = make_cluster(etcd=True).nodes
    for each in (node, *others):
        each.kill()
    node.start()
    with etcd.client(node) as client:
        status, body = wait_until(lambda: client.request("GET", "/health?exclude=NOSPACE&serializable=true"),
                                  10 * harness.slowness, "it answers")
        assert (status, json.loads(body)["health"]) == (200, "true")
        assert client.request("GET", "/health")[0] == 503


def test_a_certificate_without_a_token_is_denied(make_cluster, directory):
    secure = Secure(make_cluster, directory)
    certs = f"{directory}/certs"
    assert run("certs", certs, "--client", "nobody").returncode == 0
    secure.tls.load_cert_chain(f"{certs}/clients/nobody.crt", f"{certs}/clients/nobody.key")
    with secure.client(secure.nodes[0]) as client:
        error = etcd.error_of(client.get, "a")
    assert error.args == (etcd.PERMISSION_DENIED, "etcdserver: permission denied"), error


def test_a_client_certificate_is_for_no_member(directory):
    """Not even if it is from the members' CA and named like a member's host."""
    certs = f"{directory}/certs"
    for arguments in (["localhost"], ["--client", "localhost"]):
        assert run("certs", certs, *arguments).returncode == 0
    result = run("serve", "--data-dir", f"{directory}/data", "--http", "127.0.0.1:0",
                 "--raft", f"localhost:{harness.free_port()}", "--peer-ca", f"{certs}/ca.crt",
                 "--peer-cert", f"{certs}/clients/localhost.crt", "--peer-key", f"{certs}/clients/localhost.key")
    assert result.returncode != 0 and "is for no host" in result.stderr, result
