"""A cluster with the certificates and commands of `cairn certs`, as the command line sees it."""
import os
import re
import resource
import signal
import socket
import subprocess

import cluster as harness
from client import raw_exchange, wait_until
from program import run
from secure_cluster import Secure


@harness.quick
def test_the_printed_commands_start_a_secure_cluster(make_cluster, directory, name):
    secure = Secure(make_cluster(4, start=False), directory)
    assert "created" in secure.cairn("set", name, "x")
    assert secure.cairn("get", name) == "x"
    assert secure.cairn("watch", name, "--count", "1").endswith("\tx\n")
    assert "leader   node" in secure.cairn("status")
    token_file = os.path.join(secure.certs, "admin.token")
    assert secure.cairn("get", name, "--token-file", token_file, token="") == "x"
    line = secure.cairn("get", name, "--token-file", token_file, "--curl", token="")
    assert subprocess.run(["bash", "-c", line], capture_output=True, check=True).stdout == b"x"

    # Another server, with the same CA.
    fourth = secure.cluster.node(4)
    made = run("certs", secure.certs, fourth.host)
    assert made.returncode == 0, made
    (line,) = secure.serve_lines(made.stdout)
    secure.start([line.replace("ID", "4").replace("MEMBER", "127.0.0.1")])
    assert secure.cairn("get", name, CAIRN_ENDPOINT=f"https://{fourth.host}:{fourth.http_port}") == "x"


def test_what_the_command_line_says_about_tls_and_tokens(make_cluster, directory, name):
    secure = Secure(make_cluster(3, start=False), directory)
    assert "--token-file or CAIRN_TOKEN" in secure.cairn("set", name, "x", token="", status=1)
    assert "--token-file or CAIRN_TOKEN" in secure.cairn("get", name, token="x" * 40, status=1)
    assert "set --ca" in secure.cairn("get", name, CAIRN_CA="", status=1)
    assert "https://" in secure.cairn("get", name, CAIRN_ENDPOINT=secure.endpoints("http://"), status=1)
    port = secure.cluster.node(1).http_port
    assert "not for localhost" in secure.cairn("get", name, CAIRN_ENDPOINT=f"https://localhost:{port}", status=1)

    created = secure.cairn("token", "create", "ci", "--write", f"{name}/", "--ttl", "1d")
    assert re.fullmatch(r"cairn_[\w-]{43}\n", created), "not only the token"
    limited = created.strip()
    secure.cairn("set", f"{name}/a", "x", token=limited)
    assert "allow writing" in secure.cairn("set", name, "x", token=limited, status=1)
    secure.cairn("token", "list", token=limited, status=1)
    listed = secure.cairn("token", "list")
    assert limited not in listed, "a secret was printed"
    row = re.search(rf'^([0-9a-f]{{16}})  ci .*  write "{name}/"$', listed, re.MULTILINE)
    assert row, listed
    assert secure.cairn("token", "revoke", row[1]) == f"revoked token {row[1]}\n"
    secure.cairn("get", f"{name}/a", token=limited, status=1)
    secure.cairn("token", "revoke", row[1], status=3)


def test_unfinished_handshakes_hold_nobody_up(make_cluster, directory, name):
    secure = Secure(make_cluster(3, start=False), directory)
    node = secure.cluster.node(1)
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
    before = node.resident_bytes()
    strangers = []
    for i in range(2000):
        strangers.append(socket.create_connection((node.host, node.http_port), 10))
        if i % 2:
            strangers[-1].sendall(b"\x16\x03\x01\x02\x00\x01")  # the beginning of a ClientHello
    endpoint = f"https://{node.host}:{node.http_port}"
    assert "created" in secure.cairn("set", name, "x", CAIRN_ENDPOINT=endpoint)
    assert node.resident_bytes() - before < (64 << 20) * harness.slowness  # sanitizers need more
    for stranger in strangers:
        stranger.close()
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def test_http_on_the_https_port_is_told(make_cluster, directory):
    secure = Secure(make_cluster(3, start=False), directory)
    node = secure.cluster.node(2)
    received, closed = raw_exchange(node.http_port, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", host=node.host)
    assert received.startswith(b"HTTP/1.1 400 ") and b"https://" in received and closed, received


def test_certificates_are_renewed_without_a_disconnect(make_cluster, directory):
    secure = Secure(make_cluster(3, start=False), directory)
    node = secure.cluster.node(1)

    def ask(connection):
        connection.request("GET", "/livez")
        answer = connection.getresponse()
        answer.read()
        return answer.status

    def certificate():
        connection = secure.connect(node)
        assert ask(connection) == 200
        return connection.sock.getpeercert()["serialNumber"]

    kept = secure.connect(node)
    assert ask(kept) == 200
    first = certificate()
    for end in ("crt", "key"):
        os.unlink(os.path.join(secure.certs, f"{node.host}.{end}"))
    node.process.send_signal(signal.SIGHUP)  # without files: it keeps what it has
    wait_until(lambda: "keeping the current certificate" in node.log_tail(), 10 * harness.slowness, "it says so")
    assert certificate() == first
    assert run("certs", secure.certs, node.host).returncode == 0
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: certificate() != first, 10 * harness.slowness, "the new certificate is used")
    assert ask(kept) == 200, "the old connection"


def test_a_running_cluster_moves_to_tls_member_by_member(make_cluster, directory, name):
    cluster = make_cluster(3)
    certs = os.path.join(directory, "certs")
    assert run("certs", certs, "127.0.0.1").returncode == 0
    files = [f"--peer-{kind}={certs}/{file}" for kind, file in (
        ("cert", "127.0.0.1.crt"), ("key", "127.0.0.1.key"), ("ca", "ca.crt"))]
    for options in ([*files, "--insecure"], files):
        for node in cluster.nodes:
            node.terminate()
            node.start(*options)
            cluster.wait_ready()
            assert cluster.leader().client().put(f"{name}/{node.id}/{len(options)}", "x").status == 201
    cluster.wait_caught_up()
    stranger, rest = cluster.node(3), cluster.nodes[:2]

    def told():
        return sum(node.log_tail(1000).count("TLS") for node in rest)
    before = told()
    stranger.terminate()
    stranger.start()  # without TLS
    wait_until(lambda: told() > before, 20 * harness.slowness, "it is refused")
    assert not stranger.ready()
    assert cluster.leader(rest).client().put(name, "x").status == 201
