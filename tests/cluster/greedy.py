"""A client that takes as much as its token allows, on nodes with little memory.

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
import socket
import threading
import unittest
import uuid

import websocket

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

    def prepare(self):
        """Writes what the loads read."""
        client = self.nodes[0].client()
        for name, value in [("escapes", b"\x01" * len(LARGE)), *((f"read/{i}", LARGE) for i in range(4))]:
            assert client.request("PUT", f"/v1/raw/heavy/{name}", value).status == 201
        client.close()
        return self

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

    @contextlib.contextmanager
    def _connections(self, count, target):
        """They send one request, and read nothing."""
        head = f"GET {target} HTTP/1.1\r\nHost: localhost\r\n"
        head += "".join(f"{name}: {value}\r\n" for name, value in bearer(self.token).items())
        with contextlib.ExitStack() as stack:
            for node in self.nodes * count:
                connection = stack.enter_context(socket.socket())
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
                connection.settimeout(30 * harness.slowness)
                with contextlib.suppress(ConnectionError):  # the node has too many
                    connection.connect((node.host, node.http_port))
                    connection.sendall(f"{head}\r\n".encode())
            yield

    def new_large_values(self):
        return self.flood(lambda number: ("PUT", f"/v1/raw/heavy/large/{number}", LARGE))

    def overwritten_large_values(self, names=8):
        return self.flood(lambda number: ("PUT", f"/v1/raw/heavy/over/{number % names}", LARGE))

    def new_small_values(self, **fields):
        def request(number):
            return transaction([{"put": {"name": f"heavy/small/{number:x}/{i:x}", "value": "x", **fields}}
                                for i in range(128)])
        return self.flood(request, has_keys=True)

    def large_reads(self):
        gets = [{"get": {"name": f"heavy/read/{i}"}} for i in range(4)]
        return self.flood(lambda _: transaction(gets), connections=32, has_keys=True)

    def large_results(self):
        operations = [{"delete": {"name": "heavy/none"}}, *({"get": {"name": f"heavy/read/{i}"}} for i in range(4))]
        return self.flood(lambda _: transaction(operations), connections=32, has_keys=True)

    def unread_responses(self):
        return self._connections(200, "/v1/values/heavy/escapes")

    def unread_streams(self):
        return self._connections(200, "/v1/events/heavy/?prefix=true")

    def long_polls(self):
        """More than a small node takes connections."""
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 16384)), hard))
        return self._connections(1500, "/v1/values/heavy/none?after=0&wait=60s")

    @contextlib.contextmanager
    def subscriptions(self):
        messages = [json.dumps({"id": i, "subscribe": {"kind": "watch", "name": f"heavy/{i}"}}) for i in range(1000)]
        frames = b"".join(websocket.ABNF.create_frame(message, websocket.ABNF.OPCODE_TEXT).format() for message in messages)
        with contextlib.ExitStack() as stack:
            for node in self.nodes:
                for _ in range(21):
                    connection = websocket.create_connection(
                        f"ws://{node.host}:{node.http_port}/v1/stream", timeout=30 * harness.slowness,
                        header=bearer(self.token), skip_utf8_validation=True)
                    stack.callback(connection.shutdown)
                    connection.sock.sendall(frames)
                    answers = [json.loads(connection.recv()) for _ in messages]
                    if all("error" in answer for answer in answers):
                        break
            yield
