"""The etcd API behind nginx's grpc_pass, with the settings that the manual names."""
import os
import pathlib
import re
import socket

import cluster as harness
import etcd
import manual
from client import wait_until
from etcd_grpc import Grpc
from etcd_programs import running
from program import needs


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def test_grpc_pass(etcd_cluster, directory, name):
    needs("nginx")
    port, configuration = harness.free_port(), pathlib.Path(directory, "nginx.conf")
    settings = re.findall(r"`((?:grpc|client)_\w+ \w+;)`", manual.read("proxy.md"))
    assert len(settings) == 3, settings
    folders = "".join(f"{kind}_temp_path {directory};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    servers = "".join(f"server {node.etcd_address};" for node in etcd_cluster.nodes)
    configuration.write_text(f"""
        daemon off; master_process off; pid {directory}/nginx.pid; events {{}}
        http {{
            access_log off; {folders}
            upstream cairn {{ {servers} keepalive 8; }}
            server {{ listen 127.0.0.1:{port} http2; {"".join(settings)} location / {{ grpc_pass grpc://cairn; }} }}
        }}""")
    with running(["nginx", "-e", "stderr", "-c", str(configuration)], directory):
        wait_until(lambda: is_listening(port), 15 * harness.slowness, "nginx listens")
        with Grpc(port) as client, client.watch(key=name) as watch, client.stream("LeaseKeepAlive") as renewals:
            lease = client.grant(600)
            for value in (b"small", os.urandom(1 << 20), os.urandom(1 << 20), b"last"):
                client.put(name, value, lease=lease)
                assert watch.events(1)[0]["kv"]["value"] == client.get(name)["value"] == value
                renewals.send({"ID": lease})
                assert renewals.receive()["TTL"] == 600
            watch.send({"cancel_request": {"watch_id": 0}})
            assert watch.receive()["canceled"]
            error = etcd.error_of(client.call, "LeaseRevoke", ID=77)
            assert error.args == (etcd.NOT_FOUND, "etcdserver: requested lease not found")
