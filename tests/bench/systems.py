"""Clusters of Cairn and of etcd for benchmarks, and what their processes use."""
import contextlib
import glob
import http.client
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time

import common
import cluster as harness
import metrics
from client import wait_until


def call(port, method, path, body=None):
    """(status, JSON) of one request."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request(method, path, json.dumps(body) if body is not None else None)
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read() or b"null")
    finally:
        connection.close()


def delayed(ports, delay_ms):
    """Ports that lead to these with a delay, one way, until this program ends. Without a delay, the same ports."""
    if not delay_ms:
        return ports
    near = [harness.free_port() for _ in ports]
    command = [sys.executable, os.path.join(common.HERE, "delay.py"), str(delay_ms), *map("{}:{}".format, near, ports)]
    # pylint: disable=consider-using-with
    process = subprocess.Popen(harness.dying_with_parent(command), stdout=subprocess.PIPE)
    assert process.stdout.readline() == b"ready\n", "the delay didn't start"
    return near


class Cairn:
    def __init__(self, program, options, delay_ms=None, etcd=False):
        self.cluster = harness.Cluster(3, options, etcd)
        for node in self.cluster.nodes:
            node.program = os.path.abspath(program)
        ports = delayed([node.raft_port for node in self.cluster.nodes], delay_ms)
        self.cluster.initial_cluster = ",".join(f"{number}=127.0.0.1:{port}" for number, port in enumerate(ports, 1))

    def start(self):
        self.cluster.start()

    def syncs(self):
        return metrics.of(self.cluster.leader())["cairn_disk_append_duration_seconds"].value("_count")

    def failover_seconds(self):
        leader, client = self.cluster.leader(), random.choice(self.cluster.followers()).client()
        began = time.monotonic()
        leader.kill()
        while client.put("failover", "x").status not in (200, 201):
            assert time.monotonic() < began + 30, "no new leader"
        took = time.monotonic() - began
        leader.start()
        self.cluster.wait_ready()
        time.sleep(1)  # a node doesn't vote right after its start
        return took

    def ports(self):
        """Those of the etcd API if it is on, else of HTTP; the leader's first."""
        leader = self.cluster.leader()
        return [n.etcd_port or n.http_port for n in sorted(self.cluster.nodes, key=lambda n: n is not leader)]

    def pids(self):
        return [n.process.pid for n in self.cluster.nodes]

    def stop(self):
        self.cluster.stop()


class Peer:
    """Three processes of another store."""

    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="peer-bench-")
        self.client_ports = [harness.free_port() for _ in range(3)]
        self.processes = []

    def spawn(self, *command):
        with open(os.path.join(self.directory, f"log-{len(self.processes)}"), "wb") as log:
            # pylint: disable=consider-using-with
            self.processes.append(subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL,
                                                   start_new_session=True, preexec_fn=harness.die_with_parent))

    def ports(self):
        """The leader's first."""
        leader = wait_until(lambda: next(filter(self.leads, self.client_ports), None), 60,
                            f"{type(self).__name__} has a leader")
        return [leader] + [p for p in self.client_ports if p != leader]

    def pids(self):
        return [p.pid for p in self.processes]

    def stop(self):
        for process in self.processes:
            process.kill()
            process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


class Etcd(Peer):
    """With `certs`, a folder of `cairn certs`, the members use TLS, and serve clients with certificates on `tls_ports`."""

    def __init__(self, program, delay_ms=None, certs=None):
        super().__init__()
        self.certs = certs
        self.tls_ports = [harness.free_port() for _ in range(3)] if certs else []
        self.program = program
        self.delay_ms = delay_ms

    def start(self):
        own_ports = [harness.free_port() for _ in range(3)]
        scheme, tls = "http", []
        if self.certs:
            options = (f"cert-file={self.certs}/127.0.0.1.crt", f"key-file={self.certs}/127.0.0.1.key",
                       f"trusted-ca-file={self.certs}/ca.crt", "client-cert-auth")
            scheme, tls = "https", [prefix + option for prefix in ("--", "--peer-") for option in options]
        peers = [f"{scheme}://127.0.0.1:{port}" for port in delayed(own_ports, self.delay_ms)]
        members = ",".join(f"n{i}={peer}" for i, peer in enumerate(peers))
        for i, (port, peer) in enumerate(zip(self.client_ports, peers)):
            client = f"http://127.0.0.1:{port}" + (f",https://127.0.0.1:{self.tls_ports[i]}" if tls else "")
            self.spawn(self.program, "--name", f"n{i}", "--data-dir", os.path.join(self.directory, f"data-{i}"),
                       "--listen-client-urls", client, "--advertise-client-urls", client, *tls,
                       "--listen-peer-urls", f"{scheme}://127.0.0.1:{own_ports[i]}", "--initial-advertise-peer-urls", peer,
                       "--initial-cluster", members, "--initial-cluster-token", "bench",
                       "--logger", "zap", "--log-level", "error", "--quota-backend-bytes", str(8 << 30))
        for port in self.client_ports:
            wait_until(lambda p=port: call(p, "GET", "/health")[1].get("health") == "true", 30, "etcd is healthy")
        print("etcd", call(self.client_ports[0], "GET", "/version")[1]["etcdserver"])

    @staticmethod
    def leads(port):
        status = call(port, "POST", "/v3/maintenance/status", {})[1]
        return status.get("leader") == status["header"]["member_id"]

    def revision(self):
        """Each write adds one."""
        return int(call(self.ports()[0], "POST", "/v3/kv/range", {"key": "AA=="})[1]["header"]["revision"])


@contextlib.contextmanager
def started(store):
    try:
        store.start()
        yield store
    finally:
        store.stop()


def scheduled(pids):
    """For how many microseconds all their threads ran, and how often they got a CPU."""
    microseconds = switches = 0
    for path in (path for pid in pids for path in glob.glob(f"/proc/{pid}/task/*/schedstat")):
        with open(path, encoding="ascii") as file:
            ran_ns, _, slices = map(int, file.read().split())
        microseconds, switches = microseconds + ran_ns / 1000, switches + slices
    return microseconds, switches


def resident_mebibytes(pids):
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/statm", encoding="ascii") as file:
            total += int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    return total / (1 << 20)
