"""Reads and writes through every kind of client, each with all nodes as its endpoints."""
import contextlib
import os
import pathlib
import re
import socket
import subprocess

import cluster as harness
import etcd
import manual
from client import Client, wait_until
from etcd_programs import running
from program import at, needs, run
from python_programs import cairn_client, connect, urls


@contextlib.contextmanager
def nginx(nodes, directory):
    """Runs the manual's configuration without TLS, and yields its port."""
    needs("nginx")
    port, path = harness.free_port(), pathlib.Path(directory, "nginx.conf")
    text = re.search(r"<<'EOF'\n(.*?)\n *EOF", manual.read("proxy.md"), re.DOTALL)[1]
    text = re.sub(r"(?m)^ *(proxy_)?ssl_.*$", "", text).replace("https://", "http://")
    text = text.replace("listen 443 ssl", f"listen 127.0.0.1:{port}")
    for number, node in enumerate(nodes, 1):
        text = text.replace(f"10.0.0.{number}:8080", f"{node.host}:{node.http_port}")
    assert "10.0.0." not in text, text
    folders = "".join(f"{kind}_temp_path {directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    path.write_text(f"daemon off; master_process off; pid {directory}/nginx.pid; events {{}}\n"
                    f"http {{ access_log off; {folders}\n{text}\n}}")

    def is_listening():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with running(["nginx", "-e", "stderr", "-c", str(path)], directory):
        wait_until(is_listening, 15 * harness.slowness, "nginx listens")
        yield port


def through_nginx(nodes, directory, method, name):
    """Each request may go to any node, and nothing retries it but nginx. The body is too large for nginx's memory."""
    body = b"x" * 100_000 if method == "PUT" else None
    with nginx(nodes, directory) as port, contextlib.closing(Client(port, 30 * harness.slowness)) as client:
        responses = [client.request(method, f"/v1/raw/{name}", body) for _ in range(2 * len(nodes))]
    return [response for response in responses if response.status not in (200, 201)]


def through_cairn(nodes, _directory, method, name):
    ended = run(*(("set", name, "x") if method == "PUT" else ("get", name)), *at(*nodes), timeout=30)
    return [ended] if ended.returncode != 0 else []


def through_python(nodes, _directory, method, name):
    with connect(nodes) as cairn:
        try:
            return [] if (cairn.set(name, "x") if method == "PUT" else cairn.get(name)) is not None else ["missing"]
        except cairn_client.CairnError as error:
            return [error]


def through_javascript(nodes, directory, method, name):
    needs("node")
    module = pathlib.Path(directory, "cairn.mjs")
    module.write_bytes(nodes[0].client().request("GET", "/cairn.js").body)
    ended = subprocess.run(
        ["node", os.path.join(os.path.dirname(__file__), "table_driver.mjs"), "txn" if method == "PUT" else "get", name],
        env=harness.clean_environment(CAIRN_ENDPOINT=urls(nodes), TABLE_MODULE=str(module)), capture_output=True, text=True,
        check=False)
    return [ended] if ended.stdout != "done\n" else []


def through_etcdctl(nodes, _directory, method, name):
    """It sends a request to whichever endpoint connects first, so it gets each order of them."""
    ends = []
    for first in range(2 * len(nodes)):
        endpoints = ",".join(nodes[(first + step) % len(nodes)].etcd_address for step in range(len(nodes)))
        ends.append(subprocess.run(
            [etcd.program("etcdctl"), f"--endpoints={endpoints}", "--dial-timeout=30s",
             f"--command-timeout={5 * harness.slowness}s", *(("put", name, "x") if method == "PUT" else ("get", name))],
            capture_output=True, text=True, check=False, env={}))
    return [ended for ended in ends if ended.returncode != 0]


# Each takes the nodes, a directory, "GET" or "PUT", and a name. It returns the failures.
CLIENTS = {"nginx": through_nginx, "cairn": through_cairn, "python": through_python, "javascript": through_javascript,
           "etcdctl": through_etcdctl}
