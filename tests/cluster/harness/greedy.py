"""Nodes with little memory, and a client that fills them. heavy_team.py has more loads.

Each load is a context manager. It has reached its full strength when it is entered, and goes on until it is left.
"""
import collections
import contextlib
import http.client
import itertools
import json
import os
import resource
import shlex
import tempfile
import threading
import unittest
import uuid

import cgroup
import cluster as harness
from client import bearer, wait_until

MIB = 1 << 20
LARGE = b"x" * 1_000_000


def _limit_memory(node, memory_bytes, kind, cleanup):
    """Returns the name of the limit. A script applies it, since Node.enter needs fork(): see dying_with_parent()."""
    option = {resource.RLIMIT_RSS: "rss", resource.RLIMIT_DATA: "data", resource.RLIMIT_AS: "as"}[kind]
    name, start = f"RLIMIT_{option.upper()}", f"exec /usr/bin/prlimit --{option}={memory_bytes} --"
    if kind == resource.RLIMIT_RSS and not has_sanitizer():
        try:
            group = cgroup.MemoryCgroup(memory_bytes)
        except OSError as error:
            name += f", which the kernel doesn't enforce (no cgroup: {error})"
        else:
            cleanup.callback(group.remove)
            name, start = f"cgroup v{group.version}", f"echo $$ > {shlex.quote(group.processes_path)} && exec"
    script = os.path.join(node.cluster.directory, f"start-{node.id}")
    with open(script, "x", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o700)) as file:
        file.write(f'#!/bin/sh\n{start} {shlex.quote(node.program or harness.binary)} "$@"\n')
    node.program = script
    return name


def start_with_memory(cluster, memory_bytes, kind=resource.RLIMIT_RSS):
    """Prints which limit the nodes have. Instead of RLIMIT_RSS, each gets a cgroup where the machine allows it.

    The kernel doesn't enforce RLIMIT_RSS, but a node plans with it. peak_bytes() shows whether that was enough.
    """
    cleanup, stop = contextlib.ExitStack(), cluster.stop

    def stop_and_clean_up():
        with cleanup:
            stop()
    cluster.stop = stop_and_clean_up
    # A cgroup would count files in a tmpfs as the node's memory.
    on_disk = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="cairn-test-"))
    for node in cluster.nodes:
        node.data_dir = os.path.join(on_disk, os.path.basename(node.data_dir))
    names = {_limit_memory(node, memory_bytes, kind, cleanup) for node in cluster.nodes}
    print(f"    {memory_bytes // MIB} MiB for each node, by {min(names)}")
    cluster.start()
    for node in cluster.nodes:
        wait_until(lambda n=node: "max_bytes" in usage(n), 20 * harness.slowness, "the cluster has a limit")
    return cluster


def usage(node):
    with contextlib.closing(node.client()) as client:
        return client.request("GET", "/v1/usage").json


def has_sanitizer():
    with open(harness.binary, "rb") as file:
        return b"san_init\0" in file.read(MIB)  # __asan_init or __tsan_init


def skip_with_sanitizer():
    if has_sanitizer():
        raise unittest.SkipTest("a sanitizer needs several times the memory")


def peak_bytes(node):
    """The most that the process has had in memory."""
    assert node.running, f"node {node.id} has ended"
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM:"))


def transaction(operations):
    return "POST", "/v1/txn", json.dumps({"operations": operations}).encode()


class Greedy:
    """Its names start with "heavy/"."""

    def __init__(self, nodes, token=None):
        self.nodes = nodes
        self.token = token
        self.statuses = collections.Counter()  # of the answers to floods; None: there was none
        self.numbers = itertools.count()

    @contextlib.contextmanager
    def flood(self, make_request, connections=16, has_keys=False):
        """Each connection sends make_request(number), which is (method, target, body), again and again."""
        stopping = threading.Event()
        before = self.statuses.total()

        def send(node):
            connection = http.client.HTTPConnection(node.host, node.http_port, timeout=30 * harness.slowness)
            while not stopping.is_set():
                headers = {"Content-Type": "application/json", **bearer(self.token)}
                if has_keys:
                    headers["Idempotency-Key"] = uuid.uuid4().hex
                try:
                    connection.request(*make_request(next(self.numbers)), headers)
                    answer = connection.getresponse()
                    answer.read()
                    self.statuses[answer.status] += 1
                except (OSError, http.client.HTTPException):
                    self.statuses[None] += 1
                    connection.close()
                    stopping.wait(0.05)
            connection.close()

        finishers = [harness.in_background(lambda i=i: send(self.nodes[i % len(self.nodes)])) for i in range(connections)]
        try:
            self.wait_for_answers(before + connections)
            yield
        finally:
            stopping.set()
            for finish in finishers:
                finish()

    def wait_for_answers(self, total, *statuses):
        def count():
            seen = dict(self.statuses)
            return sum(seen.get(status, 0) for status in statuses or seen)
        wait_until(lambda: count() >= total, 120 * harness.slowness, f"{total} answers {statuses or ''}")

    def new_large_values(self):
        return self.flood(lambda number: ("PUT", f"/v1/raw/heavy/large/{number}", LARGE))

    def overwritten_large_values(self, names=8):
        return self.flood(lambda number: ("PUT", f"/v1/raw/heavy/over/{number % names}", LARGE))

    def new_small_values(self, **fields):
        def request(number):
            return transaction([{"put": {"name": f"heavy/small/{number:x}/{i:x}", "value": "x", **fields}}
                                for i in range(128)])
        return self.flood(request, has_keys=True)
