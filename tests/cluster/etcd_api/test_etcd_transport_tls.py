"""TLS and client certificates on both ports, the options of the etcd API, and deploy/up --etcd."""
import http.client
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess

import cluster as harness
import etcd
from certificates import DAY, Certificate
from client import wait_until
from deployment import Scripts, two_free_ports
from etcd_setup import begin_json
from raw_grpc import RawGrpc


def context_for(ca, certificate=None, protocols=()):
    context = ssl.create_default_context(cadata=ca.text)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if certificate:
        context.load_cert_chain(*(certificate.directory / f"{certificate.name}.{end}" for end in ("crt", "key")))
    if protocols:
        context.set_alpn_protocols(protocols)
    return context


def status_of(port, context, verb, path, body=None, **headers):
    """None if the handshake fails."""
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=15 * harness.slowness, context=context)
    try:
        connection.request(verb, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        return connection.getresponse().status
    except (ssl.SSLError, ConnectionError):
        return None
    finally:
        connection.close()


def test_client_certificates(make_cluster, directory):
    ca, clients, later = (Certificate(directory, name) for name in ("ca", "clients", "later"))
    Certificate(directory, "node", ca, "127.0.0.1")
    kube, nobody = (Certificate(directory, name, clients, "127.0.0.1", usage="clientAuth") for name in ("kube", "nobody"))
    expired = Certificate(directory, "expired", clients, "127.0.0.1", begins=-2 * DAY, ends=-DAY)
    foreign = Certificate(directory, "foreign", later, "127.0.0.1")
    cluster = make_cluster(1, etcd=True).require_tokens()
    node = cluster.nodes[0]
    for name in ("kube", "foreign"):
        token = {"name": name, "certificate": name, "grants": [{"access": "write", "prefix": "k"}]}
        assert node.client().request("POST", "/v1/tokens", token).status == 201
    node.terminate()
    client_ca = pathlib.Path(directory, "client-ca")
    client_ca.write_text(clients.text)
    os.chmod(f"{directory}/node.key", 0o600)
    node.start(f"--tls-cert={directory}/node.crt", f"--tls-key={directory}/node.key", f"--client-ca={client_ca}",
               "--allowed-origin=https://app.example")

    def both(certificate, **headers):
        context = context_for(ca, certificate)
        return (status_of(node.http_port, context, "PUT", "/v1/raw/k", "v", **headers),
                status_of(node.etcd_port, context, "POST", "/v3/kv/put", json.dumps({"key": "aw=="}), **headers))

    wait_until(lambda: both(kube) == (200, 200), 15 * harness.slowness, "the certificate has its token's rights")
    assert both(None) == (401, 400)
    assert both(None, Authorization=f"Bearer {cluster.token}") == (200, 200)
    assert both(nobody) == (401, 403)
    assert both(kube, Authorization="Bearer wrong") == (401, 401)
    assert both(expired) == both(foreign) == (None, None)
    assert both(kube, Origin="https://app.example") == (401, 400)
    own = context_for(ca, kube)
    assert status_of(node.http_port, own, "GET", "/v1/raw/other") == 403
    assert status_of(node.http_port, own, "GET", "/v1/raw/k", Sec_Fetch_Site="same-origin") == 200
    assert status_of(node.http_port, own, "GET", "/v1/raw/k", Sec_Fetch_Site="cross-site") == 401
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec_WebSocket_Version": "13",
               "Sec_WebSocket_Key": "A" * 22 + "=="}
    assert status_of(node.http_port, own, "GET", "/v1/watch/k", **upgrade) == 101
    assert status_of(node.http_port, own, "GET", "/v1/watch/k", Origin="https://app.example", **upgrade) == 401
    assert {status_of(node.http_port, context_for(ca, nobody), "GET", "/livez") for _ in range(25)} == {200}

    with RawGrpc(node, tls=context_for(ca, kube, ["h2", "http/1.1"])) as client:
        assert client.socket.selected_alpn_protocol() == "h2"
        assert client.call("Put", key="k", value="x" * 300000).status == (0, "")
        assert client.call("Range", key="k").messages("Range")[0]["kvs"][0]["value"] == b"x" * 300000
        assert client.call("Put", key="other").status[0] == etcd.PERMISSION_DENIED
        assert not client.socket.session.has_ticket
        for headers, status in (({}, "200"), ({"origin": "https://app.example"}, "400"), ({}, "200")):
            call = client.finish(begin_json(client, "/v3/kv/put", '{"key":"aw=="}', **headers))
            assert call.headers[":status"] == status
            assert call.headers.get("access-control-allow-origin") == headers.get("origin")
    for path, options, text in (("/version", [], "etcdserver"), ("/health", [], '"true"'),
                                ("/v3/kv/range", ["-d", '{"key":"aw=="}'], '"count":"1"')):
        for version in ("2", "1.1"):
            answer = subprocess.run(
                ["curl", "-sSf", "--noproxy", "*", f"--http{version}", "-w", " %{http_version}", "--cacert", "ca.crt",
                 "--cert", "./kube.crt", "--key", "kube.key", *options, f"https://127.0.0.1:{node.etcd_port}{path}"],
                cwd=directory, capture_output=True, text=True, check=False)
            assert text in answer.stdout and answer.stdout.endswith(f" {version}"), answer
    for port, chosen in ((node.etcd_port, "h2"), (node.http_port, None)):
        with context_for(ca, None, ["h2", "http/1.1"]).wrap_socket(socket.create_connection((node.host, port)),
                                                                   server_hostname=node.host) as connection:
            assert connection.selected_alpn_protocol() == chosen

    client_ca.write_text(later.text)
    if not harness.is_long_run:  # the node takes two seconds to notice
        node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: both(foreign) == (200, 200), 15 * harness.slowness, "the new CA counts")
    assert both(kube) == (None, None)


def test_options_that_are_refused(directory):
    port = harness.free_port()
    for options, text in [
            ([f"--etcd=0.0.0.0:{port}"], f"--etcd 0.0.0.0:{port} is open to other machines"),
            (["--advertise-etcd=localhost:1"], "set --etcd, too"),
            ([f"--etcd=127.0.0.1:{port}", "--advertise-etcd=0.0.0.0:1"], "clients can't connect"),
            ([f"--etcd=127.0.0.1:{port}", f"--raft=127.0.0.1:{port}"], "use two different ports"),
            (["--client-ca=ca.crt"], "set --tls-cert and --tls-key, too")]:
        ended = subprocess.run([harness.binary, "serve", f"--data-dir={directory}", "--http=127.0.0.1:0", *options],
                               text=True, capture_output=True, env=harness.clean_environment(), timeout=60, check=False)
        assert ended.returncode == 2 and text in ended.stderr, ended


@harness.long
def test_up_prints_lines_for_etcdctl(directory):
    path = os.path.dirname(etcd.program("etcdctl")) + os.pathsep + os.environ["PATH"]
    scripts = Scripts(directory)
    try:
        ports = ("--http-port", two_free_ports(), "--raft-port", two_free_ports(), "--etcd-port", two_free_ports())
        for arguments in (("--nodes", 1, "--etcd", *ports), ("--secure",)):
            lines = [line for line in scripts.run("up", *arguments).splitlines() if " etcdctl " in line]
            answers = [subprocess.run(["bash", "-c", line], capture_output=True, text=True, check=True,
                                      env={**os.environ, "PATH": path}).stdout for line in lines]
            assert answers == ["OK\n", "greeting\nhello\n"], lines
    finally:
        scripts.run("down")
