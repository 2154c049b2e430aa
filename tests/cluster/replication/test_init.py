"""`cairn init`, and nodes that wait for it."""
import contextlib
import http.client
import json
import pathlib
import signal
import ssl
import subprocess
import time
import urllib.request

import cluster as harness
from program import run
from rejoining import cairn, check_data, eventually, grow, wait_for_refusal, wait_for_voters, wipe
from restored_clusters import leave_blank_directories

WAITING = ["--rejoin", "--wait-for-init"]


def init(nodes, *options, status=0):
    endpoints = ",".join(f"{node.host}:{node.http_port}" for node in nodes)
    done = run("init", "--endpoint", endpoints, *options, timeout=70)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def status_of_init(node, method, **headers):
    """Only a waiting node has this route, so the OpenAPI document of members lacks it."""
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
        connection.request(method, "/v1/cluster/init", headers={"Authorization": f"Bearer {node.cluster.token}", **headers})
        return connection.getresponse().status


@harness.quick
def test_init_creates_the_cluster_once_all_nodes_respond(make_cluster):
    cluster = make_cluster(3, WAITING, start=False)
    first, second, third = cluster.nodes
    for node in (first, second):
        node.start()
    wait_for_refusal(first, "run cairn init. Node 3")
    with urllib.request.urlopen(f"http://{first.host}:{first.http_port}/v1/cluster/init") as response:
        assert json.load(response)["awaited_nodes"] == [3]
    assert "nothing was changed" in init([first, second], "--timeout", "500ms", status=5)
    third.start()
    assert "created the cluster" in init([second])
    wait_for_voters(cluster.nodes)
    cairn(first, "set", "a", "b")
    third.kill()
    assert "already exists" in init([third, first])
    assert cairn(first, "get", "a").strip() == "b"


def test_init_needs_the_current_token_and_every_endpoint(make_cluster, directory):
    path = pathlib.Path(directory, "token")
    path.touch(0o600)
    path.write_text("a" * 40, encoding="ascii")
    cluster = make_cluster(1, [*WAITING, "--admin-token-file", str(path)], start=False)
    node, later = cluster.node(1), harness.Node(cluster, 2)
    node.start()
    assert "--admin-token-file" in init([node], status=1)
    path.rename(moved := f"{path}.moved")
    wait_for_refusal(node, "No such file")
    assert "No such file" in init([node], "--token-file", moved, "--timeout", "2s", status=5)
    pathlib.Path(moved).rename(path)
    cluster.token = "b" * 40
    path.write_text(cluster.token, encoding="ascii")
    eventually(lambda: status_of_init(node, "GET") == 200, "it knows the new token")
    assert status_of_init(node, "POST", Origin="http://example.com") == 403
    init([node, later], "--token-file", str(path), "--timeout", "500ms", status=5)
    later.start()
    assert '{"created":true}' in init([later, node], "--token-file", str(path), "--json")
    wait_for_voters([node, later])


def test_an_interrupted_init_can_be_repeated(make_cluster):
    cluster = make_cluster(3, start=False)
    leave_blank_directories(cluster, cluster.nodes[:1])  # node 1 has created its part
    for node in cluster.nodes:
        node.start(*WAITING)
    assert "created the cluster" in init(cluster.nodes)
    wait_for_voters(cluster.nodes)


@harness.long
def test_the_only_initial_member_waits_while_the_others_restart(make_cluster):
    cluster = make_cluster(1, WAITING, start=False)
    first = cluster.node(1)
    first.start()
    init([first])
    cairn(first, "store", "create", "team")
    for store in ("default", "team"):
        cairn(first, "set", "kept", store, "--store", store)
    grow(cluster, 3)
    for node in cluster.nodes[1:]:
        node.kill()
    wipe(first)
    first.start()
    time.sleep(3)  # twice as long as a node without the option waits
    wait_for_refusal(first, "run cairn init")
    for node in cluster.nodes[1:]:
        node.start()
    wait_for_voters(cluster.nodes)
    check_data(first)


def test_a_waiting_node_reloads_its_files_and_stops_cleanly(make_cluster, directory):
    def certify(name):
        assert run("certs", f"{directory}/{name}", "127.0.0.1").returncode == 0
        subprocess.run(["cp", "-rT", f"{directory}/{name}", f"{directory}/used"], check=True)

    def certificate():
        return ssl.get_server_certificate((node.host, node.http_port))

    certify("first")
    audit = pathlib.Path(directory, "audit")
    node = make_cluster(1, WAITING, start=False).node(1)
    node.start("--tls-cert", f"{directory}/used/127.0.0.1.crt", "--tls-key", f"{directory}/used/127.0.0.1.key",
               "--audit-log", str(audit))
    first = eventually(certificate, "it serves")
    certify("second")
    audit.unlink()
    node.process.send_signal(signal.SIGHUP)
    eventually(lambda: audit.exists() and certificate() != first, "it has the new files")
    node.terminate()


def test_wait_for_init_needs_rejoin(directory):
    refused = run("serve", "--wait-for-init", "--data-dir", directory)
    assert refused.returncode == 2 and "set --rejoin" in refused.stderr, refused
