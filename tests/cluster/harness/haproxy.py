"""A real HAProxy in `mode http`. By default, it keeps a request to the node open after its client has left."""
import contextlib
import os
import socket
import subprocess

import cluster as harness
from program import needs
from stores import eventually

SETTINGS = """
global
    nbthread 1
    maxconn 200
defaults
    mode http
    timeout connect 2s
    timeout client 90s
    timeout server 90s
    {option}
listen cairn
    bind 127.0.0.1:{port}
    balance roundrobin
"""


def _is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def in_front_of(nodes, directory, abortonclose=False):
    """Yields the proxy's URL. Each request goes to the next node."""
    needs("haproxy")
    port = harness.free_port()
    path = os.path.join(directory, f"haproxy-{port}.cfg")
    with open(path, "w", encoding="ascii") as file:
        file.write(SETTINGS.format(port=port, option="option abortonclose" if abortonclose else ""))
        file.writelines(f"    server node{node.id} {node.host}:{node.http_port}\n" for node in nodes)
    with subprocess.Popen(["haproxy", "-db", "-q", "-f", path], stdin=subprocess.DEVNULL) as process:
        try:
            eventually(lambda: process.poll() is not None or _is_listening(port), "HAProxy listens")
            assert process.poll() is None, "HAProxy has ended"
            yield f"http://127.0.0.1:{port}"
        finally:
            process.kill()
