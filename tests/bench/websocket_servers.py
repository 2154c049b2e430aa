"""The servers of tests/bench/websockets. Each pushes the same messages from one thread.

instances() lists the processes of a system, Cairn's leader first. publish() sets the value on one of them, and
publish_each() sets the numbered values.
"""
import contextlib
import glob
import http.client
import io
import json
import os
import socket
import ssl
import sys
from typing import NamedTuple

import common
import cluster as harness
import greedy
import systems
from certificates import Certificate
from client import wait_until

sys.path.insert(0, os.path.dirname(common.HERE))  # the system can have a package named watchdog too
import npm_packages  # noqa: E402

NAME = "watched"
WATCH_PATH = f"/v1/watch/{NAME}"
VALUE_PATH = f"/v1/values/{NAME}"
VALUE_BYTES = 100


class Instance(NamedTuple):
    pid: int
    port: int
    tls: ssl.SSLContext | None = None  # for its clients


def value_of(change: int) -> str:
    return f"#{change}".ljust(VALUE_BYTES, "x")


def text_of(body: dict) -> str:
    return json.dumps(body, separators=(",", ":"))


def message_of(name: str, change: int) -> str:
    """The message that Cairn makes of the value."""
    return text_of({"type": "value", "name": name, "value": value_of(change), "index": change, "cursor": str(change)})


def request(instance: Instance, method: str, path: str, body: str | None = None) -> tuple[int, bytes]:
    connection = (http.client.HTTPSConnection("127.0.0.1", instance.port, timeout=30, context=instance.tls) if instance.tls
                  else http.client.HTTPConnection("127.0.0.1", instance.port, timeout=30))
    with contextlib.closing(connection):
        connection.request(method, path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read()


def send(instance: Instance, method: str, path: str, body: str) -> None:
    status, text = request(instance, method, path, body)
    assert status in (200, 201, 202), (status, text)


class Cairn(systems.Cairn):
    def __init__(self, program: str, options: list[str]):
        super().__init__(program, options)
        for node in self.cluster.nodes:
            node.environment["CAIRN_GATEWAY_THREADS"] = "0"  # a variable, so that --option overrides it

    def start(self) -> None:
        with contextlib.redirect_stdout(io.StringIO()):  # it would print the limit in every round
            greedy.start_with_memory(self.cluster, 2048 * greedy.MIB)

    def instances(self) -> list[Instance]:
        return [Instance(node.process.pid, node.http_port) for node in (self.cluster.leader(), *self.cluster.followers())]

    def publish(self, instance: Instance, change: int) -> None:
        send(instance, "PUT", VALUE_PATH, text_of({"value": value_of(change)}))

    def publish_each(self, instance: Instance, change: int, names: int) -> None:
        puts = [{"put": {"name": f"{NAME}{number}", "value": value_of(change)}} for number in range(names)]
        # Earlier releases take only small transactions.
        for first in range(0, names, 100):
            send(instance, "POST", "/v1/txn", text_of({"operations": puts[first:first + 100]}))

    def kill(self, instance: Instance) -> None:
        next(node for node in self.cluster.nodes if node.http_port == instance.port).kill()


class Pair(systems.Peer):
    """Two independent processes. A subclass provides their command()."""

    def __init__(self, has_tls: bool):
        super().__init__()
        self.tls, self.tls_files = None, []  # the certificate's file, and that of its key
        if has_tls:
            authority = Certificate(self.directory, "ca")
            Certificate(self.directory, "server", authority, "127.0.0.1")
            self.tls_files = [f"{self.directory}/server.{kind}" for kind in ("crt", "key")]
            self.tls = ssl.create_default_context(cadata=authority.text)
            self.tls.verify_flags &= ~ssl.VERIFY_X509_STRICT

    def start(self) -> None:
        for port in self.client_ports[:2]:
            self.spawn(*self.command(port))
            wait_until(lambda: socket.create_connection(("127.0.0.1", port)), 20, f"{type(self).__name__} listens").close()

    def instances(self) -> list[Instance]:
        return [Instance(pid, port, self.tls) for pid, port in zip(self.pids(), self.client_ports[:2], strict=True)]

    def publish(self, instance: Instance, change: int) -> None:
        send(instance, "PUT", VALUE_PATH, message_of(NAME, change))

    def kill(self, instance: Instance) -> None:
        self.processes[self.pids().index(instance.pid)].kill()


class TlsCairn(Pair):
    """Each process is a cluster of one node."""
    publish = Cairn.publish

    def __init__(self, program: str, options: list[str]):
        super().__init__(has_tls=True)
        self.program, self.options = os.path.abspath(program), options

    def start(self) -> None:
        super().start()
        wait_until(lambda: all(request(each, "GET", "/readyz")[0] == 200 for each in self.instances()), 20, "Cairn is ready")

    def command(self, port: int) -> list[str]:
        return ["env", "CAIRN_GATEWAY_THREADS=0", self.program, "serve", "--data-dir", f"{self.directory}/{port}",
                "--http", f"127.0.0.1:{port}", "--raft", f"127.0.0.1:{harness.free_port()}",
                "--tls-cert", self.tls_files[0], "--tls-key", self.tls_files[1], *self.options]


class Nchan(Pair):
    def __init__(self, connections_max: int, has_tls: bool):
        super().__init__(has_tls)
        self.connections_max = connections_max

    def command(self, port: int) -> list[str]:
        path = os.path.join(self.directory, str(port))
        os.makedirs(path)
        tls_settings = " ssl; ssl_protocols TLSv1.3; ssl_certificate {}; ssl_certificate_key {}"
        tls = tls_settings.format(*self.tls_files) if self.tls else ""
        with open(f"{path}/nginx.conf", "w", encoding="utf-8") as file:
            # A master process would restart the worker after its kill.
            file.write(f"""load_module /usr/lib/nginx/modules/ngx_nchan_module.so;
                daemon off; master_process off; pid pid; error_log stderr;
                events {{ worker_connections {self.connections_max}; multi_accept on; }}
                http {{ access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fcgi;
                  uwsgi_temp_path uwsgi; scgi_temp_path scgi;
                  server {{ listen 127.0.0.1:{port}{tls}; nchan_message_buffer_length 1;
                    location = {VALUE_PATH} {{ nchan_publisher http; nchan_channel_id {NAME}; }}
                    location = {WATCH_PATH} {{ nchan_subscriber websocket; nchan_channel_id {NAME};
                      nchan_subscriber_first_message oldest; }} }} }}""")
        return ["/usr/sbin/nginx", "-p", path, "-c", "nginx.conf"]


class UWebSockets(Pair):
    def __init__(self, packages_directory: str, has_tls: bool):
        npm_packages.install(os.path.join(common.HERE, "uwebsockets"), packages_directory)
        super().__init__(has_tls)
        # npm runs no install script, so the program stays in its platform's package. The shortest name is for glibc.
        self.program = min(glob.glob(f"{packages_directory}/node_modules/@oven/bun-linux-*/bin/bun"), key=len)
        self.script = os.path.join(packages_directory, "server.mjs")

    def publish_each(self, instance: Instance, change: int, names: int) -> None:
        send(instance, "POST", "/v1/txn", "\n".join(message_of(f"{NAME}{number}", change) for number in range(names)))

    def command(self, port: int) -> list[str]:
        return ["env", "DO_NOT_TRACK=1", self.program, self.script, str(port), *self.tls_files]  # uploads no crash reports
