"""Counts with callgrind how many instructions a node needs for a request, outside the kernel.

h2load sends the same request with 64 in flight: on 64 connections for HTTP, and on 4 for gRPC. Values have 64 bytes.
"""
import http.client
import json
import os
import platform
import re
import shlex
import shutil
import ssl
import subprocess

import binary_load
import common
import cluster as harness
from client import bearer, wait_until

RECORD = os.path.join(common.HERE, "instructions.json")
RISE_MAX = 1.05
WARM_UP_REQUESTS, REQUESTS = 640, 3200
ROLES = ("alone", "leader", "follower")
CALLS = ("HTTP put", "HTTP get", "gRPC put", "gRPC get")
SECURITY = ("plain", "TLS and tokens")
# It rereads the log at a fixed rate, so its share would grow with the time that callgrind takes.
UNCOUNTED = "cairn::raft::WalScrubber::step*"
NAME, VALUE = "bench-000001", "x" * 64


def system_name():
    """The counts depend on the system's libraries."""
    release = platform.freedesktop_os_release()
    return f"{release['ID']} {release.get('VERSION_ID', '')} {platform.machine()}"


class CountedCluster:
    """Its first node runs in callgrind, and serves clients on its Raft thread, as on a small machine."""

    def __init__(self, size, is_secure, options):
        options = ["--gateway-threads", "0", "--election-timeout-ms", "3000", *options]
        self.cluster = harness.Cluster(size, options, etcd=True)
        self.node = self.cluster.nodes[0]
        self.is_secure = is_secure
        self.token = None
        self.dumps = 0

    def path(self, name):
        return os.path.join(self.cluster.directory, name)

    def start(self):
        self.node.program = self.path("counted")
        valgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={self.path('callgrind')}",
                    f"--toggle-collect={UNCOUNTED}", "--collect-atstart=yes", harness.binary]
        with open(self.node.program, "w", encoding="utf-8") as script:
            script.write(f'#!/bin/sh\nexec {shlex.join(valgrind)} "$@"\n')
        os.chmod(self.node.program, 0o700)
        if self.is_secure:
            certs = self.path("certs")
            subprocess.run([harness.binary, "certs", certs, "127.0.0.1"], check=True, stdout=subprocess.DEVNULL)
            own = f"{certs}/127.0.0.1"
            for side in ("tls", "peer"):
                self.cluster.options += [f"--{side}-cert", f"{own}.crt", f"--{side}-key", f"{own}.key"]
            self.cluster.options += ["--peer-ca", f"{certs}/ca.crt"]
        for node in self.cluster.nodes:
            node.start()
        wait_until(lambda: self.ask(self.node, "GET", "/health", port=self.node.etcd_port), 120, "the node serves")
        if self.is_secure:
            wanted = {"name": "bench", "grants": [{"access": "admin"}]}
            self.token = self.ask(self.node, "POST", "/v1/tokens", wanted)["token"]
        self.ask(self.node, "PUT", f"/v1/values/{NAME}", {"value": VALUE})

    def ask(self, node, method, path, body=None, port=None):
        """The JSON of a success, or None."""
        address = node.host, port or node.http_port
        if self.is_secure:
            context = ssl.create_default_context(cafile=self.path("certs/ca.crt"))
            connection = http.client.HTTPSConnection(*address, timeout=30, context=context)
        else:
            connection = http.client.HTTPConnection(*address, timeout=30)
        try:
            headers = {"Content-Type": "application/json", **bearer(self.token)}
            connection.request(method, path, body and json.dumps(body), headers)
            answer = connection.getresponse()
            return json.load(answer) if answer.status < 300 else None
        finally:
            connection.close()

    def lead(self, node):
        wait_until(lambda: self.ask(node, "POST", "/v1/cluster/leader", {"id": node.id}), 60, f"node {node.id} leads")

    def send(self, call, requests):
        protocol, kind = call.split()
        headers = bearer(self.token)
        if protocol == "HTTP":
            options, port, path = ["--h1", "-c64"], self.node.http_port, f"/v1/values/{NAME}"
            body = json.dumps({"value": VALUE}, separators=",:").encode() if kind == "put" else None
            headers.update({":method": "PUT", "Content-Type": "application/json"} if body else {})
        else:
            options, port = ["-c4", "-m16"], self.node.etcd_port
            path = "/etcdserverpb." + binary_load.Grpc.METHODS[kind].decode()
            body = binary_load.Grpc.encode(kind, NAME.encode(), VALUE.encode())
            headers.update({"content-type": "application/grpc", "te": "trailers"})
        if body:
            with open(self.path("body"), "wb") as file:
                file.write(body)
            options += ["-d", self.path("body")]
        options += [f"-H{name}: {value}" for name, value in headers.items()]
        url = f"{'https' if self.is_secure else 'http'}://{self.node.host}:{port}{path}"
        report = subprocess.check_output(["h2load", f"-n{requests}", *options, url], text=True)
        # A failed gRPC call has the status 200 too, but no message. A message has at least 16 bytes.
        assert f" {requests} 2xx" in report and int(re.search(r"\((\d+)\) data", report)[1]) >= 16 * requests, report

    def instructions_for(self, call, requests):
        """Returns their number, and callgrind's file."""
        vgdb = ["vgdb", f"--pid={self.node.process.pid}"]
        subprocess.run([*vgdb, "zero"], check=True, capture_output=True)
        self.send(call, requests)
        subprocess.run([*vgdb, "dump"], check=True, capture_output=True)
        self.dumps += 1
        profile = self.path(f"callgrind.{self.dumps}")
        with open(profile, encoding="utf-8") as file:
            return int(re.search(r"^summary: (\d+)", file.read(), re.MULTILINE)[1]), profile

    def per_request(self, call):
        """The difference between a short and a long run leaves out the connections and their handshakes."""
        self.send(call, WARM_UP_REQUESTS)
        few, _ = self.instructions_for(call, WARM_UP_REQUESTS)
        many, profile = self.instructions_for(call, WARM_UP_REQUESTS + REQUESTS)
        return round((many - few) / REQUESTS), profile


def count(selection, options, profiles):
    """Yields (row, instructions per request) for the rows that match. Profiles are copied to that directory, if given."""
    for security in SECURITY:
        for size, roles in ((1, ROLES[:1]), (3, ROLES[1:])):
            rows = {f"{call}, {role}, {security}": (call, role) for role in roles for call in CALLS}
            rows = {row: parts for row, parts in rows.items() if re.search(selection, row)}
            if not rows:
                continue
            counted = CountedCluster(size, security != "plain", options)
            try:
                counted.start()
                for row, (call, role) in rows.items():
                    counted.lead(counted.cluster.nodes[role == "follower"])
                    instructions, profile = counted.per_request(call)
                    if profiles:
                        shutil.copy(profile, os.path.join(profiles, re.sub(r"\W+", "-", row)))
                    yield row, instructions
            finally:
                counted.cluster.stop()


def record_count(recorded, row, instructions):
    """Never raises a count: a record that follows each small loss lets the losses add up."""
    rounded = round(instructions, -2)
    if rounded > recorded.get(row, rounded):
        print(f"--record doesn't raise '{row}' from {recorded[row]:,} to {rounded:,}; find the cause with --profiles")
    else:
        recorded[row] = rounded


def report(arguments):
    """Prints a test's result for each row, and returns the exit status."""
    with open(RECORD, encoding="utf-8") as file:
        record = json.load(file)
    recorded = record.setdefault(system_name(), {})
    results = {"PASS": 0, "FAIL": 0, "SKIP": 0}
    for row, instructions in count(arguments.rows, arguments.option, arguments.profiles):
        if arguments.record:
            record_count(recorded, row, instructions)
        result = "SKIP" if row not in recorded else "PASS" if instructions <= RISE_MAX * recorded[row] else "FAIL"
        results[result] += 1
        print(f"{result:4} {row:36} {instructions:7,} instructions; recorded for {system_name()}: {recorded.get(row)}",
              flush=True)
    if arguments.record:
        with open(RECORD, "w", encoding="utf-8") as file:
            print(json.dumps(record, indent=2), file=file)
    print(f"{results['PASS']} passed, {results['FAIL']} failed, {results['SKIP']} skipped")
    return 1 if results["FAIL"] else 0
