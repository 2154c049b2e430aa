"""A team that takes as much as its token allows, through each transport.

Each load is a context manager. It has reached its full strength when it is entered, and goes on until it is left.
"""
import base64
import contextlib
import functools
import itertools
import json
import os
import resource
import select
import socket
import threading
import time

import cluster as harness
import etcd
import greedy
import greedy_channels as channels
import raw_grpc
from client import wait_until
from greedy import LARGE, MIB
from greedy_channels import commands, text_frame

ALL = etcd.prefix("heavy/")
WATCHED = b"w" * 100_000
HOLD_SECONDS = 7  # longer than a request waits for memory. Then new connections replace those that were cut
STEP_SECONDS, STEP_BYTES = 0.1, 4096  # of slow clients: fast enough for all timeouts


class Worker:
    """A thread of a load. It runs session(worker) again and again, and closes its channels each time."""

    def __init__(self, team, node, stopping, session):
        self.team, self.node, self.stopping = team, node, stopping
        self.channels = []
        self.is_strong = False
        self.progress = 0  # counts responses, and requests whose responses it won't read
        self.finish = harness.in_background(lambda: self._run(session))

    def _run(self, session):
        try:
            while not self.stopping.is_set():
                try:
                    session(self)
                except channels.CUT:
                    self.count(None)
                    self.is_strong = True
                    self.stopping.wait(0.05)
                finally:
                    while self.channels:
                        self.channels.pop().close()
        finally:
            self.is_strong = True

    def open(self, connect, is_slow=False):
        self.channels.append(connect(self.node, is_slow))
        if self.stopping.is_set():  # interrupt() may have missed it
            raise ConnectionAbortedError()
        return self.channels[-1]

    def wait_until_strong(self):
        """Beside many other loads, 100,000 watches can take minutes. So this fails only if the progress stops."""
        while not self.is_strong:
            wait_until(lambda seen=self.progress: self.is_strong or self.progress > seen, 120 * harness.slowness,
                       "the load gets stronger")

    def count(self, status):
        self.progress += 1
        # interrupt() causes errors. It also leaves thousands of buffered messages, which must not each wait for the lock.
        if not self.stopping.is_set():
            with self.team.lock:
                self.team.statuses[status] += 1
        return status

    def interrupt(self):
        for channel in list(self.channels):
            with contextlib.suppress(OSError):  # it is closed already
                channel.socket.shutdown(socket.SHUT_RDWR)

    def read_slowly(self, step_bytes, seconds):
        sockets = {channel.socket.fileno(): channel.socket for channel in self.channels} if step_bytes else {}
        poll = select.poll()
        for descriptor in sockets:
            poll.register(descriptor, select.POLLIN)
        ends = time.monotonic() + seconds
        while not self.stopping.wait(STEP_SECONDS) and time.monotonic() < ends:
            for descriptor, _ in poll.poll(0):
                with contextlib.suppress(ConnectionError):  # it was cut
                    sockets[descriptor].recv(step_bytes)

    def write_slowly(self, send_part, data):
        """Most of it at once, so that the node has much to keep."""
        self.is_strong = True
        slow_from = len(data) * 3 // 4
        send_part(data[:slow_from])
        for at in range(slow_from, len(data), STEP_BYTES):
            if self.stopping.wait(STEP_SECONDS):
                raise ConnectionAbortedError()
            send_part(data[at:at + STEP_BYTES])


class HeavyTeam(greedy.Greedy):
    """Its names start with "heavy/" or "heavy-locks/". Its loads go to `nodes`, and grow with their memory."""

    def __init__(self, nodes, token, memory_bytes):
        super().__init__(nodes, token)
        self.scale = 1 + memory_bytes // (400 * MIB)
        self.lock = threading.Lock()
        self.leases = []
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        self.connections_max = hard // 8  # of one load to one node

    def fill(self, max_bytes):
        """Writes what the loads need. Then fills a tenth of its quota with small values, and the rest with large ones."""
        with etcd.client(self.nodes[0], token=self.token) as client:
            self.leases = [client.grant(3600) for _ in range(8)]
        with contextlib.closing(self.nodes[0].client()) as client:
            large = [f"{folder}/{i}" for folder, count in (("read", 4), ("over", 8)) for i in range(count)]
            for name, value in {"escapes": b"\x01" * len(LARGE), "watched": WATCHED, **dict.fromkeys(large, LARGE)}.items():
                assert client.request("PUT", f"/v1/raw/heavy/{name}", value).status == 201
        with self.new_small_values():
            self.wait_for_answers(max_bytes // 10 // (128 * 220), 200)
        with self.new_large_values():
            self.wait_for_answers(self.statuses[507] + 20, 507)
        return self

    def loads(self):
        """By name, such as "grpc: large_writes"."""
        return {f"{transport.name}: {name}": getattr(transport, name)
                for transport in (HttpLoads(self), WebSocketLoads(self), GrpcLoads(self), JsonLoads(self),
                                  JsonWebSocketLoads(self)) for name in transport.loads}

    @contextlib.contextmanager
    def _running(self, session, threads):
        stopping = threading.Event()
        workers = [Worker(self, node, stopping, session) for node in self.nodes * threads]
        try:
            for worker in workers:
                worker.wait_until_strong()
            yield
        finally:
            stopping.set()
            for worker in workers:
                worker.interrupt()
            for worker in workers:
                worker.finish()

    def repeat(self, connect, requests, connections=16, responses=None, pause_seconds=0):
        """Each connection sends the requests, and reads their responses."""
        def session(worker):
            channel = worker.open(connect)
            for _ in range(20):  # within the window of a gRPC connection
                for request in requests:
                    channel.send(request)
                for _ in range(responses or len(requests)):
                    worker.count(channel.take())
                worker.is_strong = True
                if worker.stopping.wait(pause_seconds):
                    return
        return self._running(session, connections)

    def download(self, connect, request, connections=6):
        """The same for a response that takes long. The load is strong once it begins."""
        def session(worker):
            channel = worker.open(connect)
            channel.send(request)
            worker.count(channel.peek())
            worker.is_strong = True
            channel.drop_response()
        return self._running(session, connections)

    def hold(self, connect, requests, connections, *, messages=0, together=1, step_bytes=0, is_answered=True,
             seconds=HOLD_SECONDS):
        """Connections send the requests, or requests(node). They read that many messages, and then step_bytes at a time.

        `together` of them send before they read. It opens no more once a message or a handshake was refused.
        """
        def session(worker):
            made = requests(worker.node) if callable(requests) else requests
            count, unread = min(connections * self.scale, self.connections_max), []
            for number in range(count):
                try:
                    channel = worker.open(connect, is_slow=not messages)
                    channel.send(made[0])
                    if number == 0 and is_answered and not messages:
                        worker.count(channel.peek())
                    for request in made[1:]:
                        channel.send(request)
                        worker.progress += 1
                    worker.progress += 1
                    unread.append(channel)
                    if len(unread) == together or number == count - 1:
                        if any(worker.count(each.take()) != 200 for each in unread * messages):
                            break
                        unread.clear()
                except channels.CUT as error:
                    if not worker.channels:  # the node is down, or takes none
                        raise
                    worker.count(None)
                    if worker.stopping.is_set() or messages or isinstance(error, ConnectionRefusedError):
                        break
            worker.is_strong = True
            worker.read_slowly(step_bytes, seconds)
        return self._running(session, 1)

    def send_slowly(self, connect, request):
        def session(worker):
            channel = worker.open(connect)
            channel.send(request, worker.write_slowly)
            worker.count(channel.take())
            worker.stopping.wait(STEP_SECONDS)
        return self._running(session, 40 * self.scale)

    @contextlib.contextmanager
    def watch_without_reading(self, connect, requests_from, connections, step_bytes=0):
        """requests_from(index) starts watches a few changes ago. Values of 100 KB and 1 MB go on changing."""
        def requests(node):
            if (status := node.status()) is None:
                raise ConnectionRefusedError()
            return requests_from(max(status["applied_index"] - 3, 1))
        with self.repeat(HttpLoads(self).connect, [("PUT", "/v1/raw/heavy/watched", WATCHED)], 1, pause_seconds=0.05), \
                self.repeat(HttpLoads(self).connect, [("PUT", "/v1/raw/heavy/over/1", LARGE)], 2, pause_seconds=0.5), \
                self.hold(connect, requests, connections, step_bytes=step_bytes):
            yield


def get(target):
    return "GET", target, b""


class HttpLoads:
    name = "http"
    loads = ("large_writes", "escaped_writes", "new_small_values", "new_large_values", "large_reads", "large_results",
             "lists", "unread_responses", "unread_lists", "slow_readers", "unread_watches", "unread_current_values",
             "slow_watchers", "long_polls", "slow_bodies")
    GETS = [{"get": {"name": f"heavy/read/{i}"}} for i in range(4)]
    LIST = get("/v1/values?prefix=heavy/&limit=1000")

    def __init__(self, team):
        self.team = team
        self.large_writes = team.overwritten_large_values
        self.new_small_values, self.new_large_values = team.new_small_values, team.new_large_values

    def connect(self, node, is_slow):
        return channels.Http(node.host, node.http_port, f"Bearer {self.team.token}", is_slow)

    def escaped_writes(self):
        body = json.dumps({"value": "\x01" * len(LARGE)}).encode()
        return self.team.repeat(self.connect, [("PUT", "/v1/values/heavy/escapes", body)], 8)

    def large_reads(self):
        return self.team.flood(lambda _: greedy.transaction(self.GETS), connections=32, has_keys=True)

    def large_results(self):
        request = greedy.transaction([{"delete": {"name": "heavy/none"}}, *self.GETS])
        return self.team.flood(lambda _: request, connections=32, has_keys=True)

    def lists(self):
        return self.team.download(self.connect, self.LIST)

    def unread_responses(self):
        return self.team.hold(self.connect, [get("/v1/values/heavy/escapes")], 200)

    def unread_lists(self):
        return self.team.hold(self.connect, [self.LIST], 100)

    def slow_readers(self):
        return self.team.hold(self.connect, [get("/v1/values/heavy/escapes")], 100, step_bytes=STEP_BYTES)

    def unread_watches(self, step_bytes=0):
        return self.team.watch_without_reading(
            self.connect, lambda index: [get(f"/v1/events/heavy/?prefix=true&cursor={index}")], 200, step_bytes)

    def slow_watchers(self):
        return self.unread_watches(STEP_BYTES)

    def unread_current_values(self):
        return self.team.hold(self.connect, [get("/v1/watch/heavy/?prefix=true")], 200)

    def long_polls(self):
        """More than a small node takes connections."""
        return self.team.hold(self.connect, [get("/v1/values/heavy/none?after=0&wait=60s")], 2500, is_answered=False)

    def slow_bodies(self):
        return self.team.send_slowly(self.connect, ("PUT", "/v1/raw/heavy/over/0", LARGE))


class WebSocketLoads:
    name = "websocket"
    loads = ("large_writes", "large_reads", "many_calls", "unread_responses", "slow_readers", "unread_watches",
             "unread_current_values", "slow_watchers", "many_watches", "slow_bodies")
    READ = {"name": "heavy/read/0", "input": {"get": {}}}

    def __init__(self, team):
        self.team = team
        self.write = commands({"name": "heavy/over/0", "input": {"set": {"value": base64.b64encode(LARGE).decode()}}})

    def connect(self, node, is_slow):
        return channels.WebSocket(node.host, node.http_port, f"Bearer {self.team.token}", is_slow, "/v1/stream")

    def large_writes(self):
        return self.team.repeat(self.connect, [self.write])

    def large_reads(self):
        return self.team.repeat(self.connect, [commands({"txn": {"operations": HttpLoads.GETS}})])

    def many_calls(self):
        delete = {"txn": {"operations": [{"delete": {"name": "heavy/none"}}]}}
        return self.team.repeat(self.connect, [commands(*[delete] * 128)], 32, responses=128)

    def unread_responses(self, step_bytes=0):
        return self.team.hold(self.connect, [commands(self.READ), commands(*[self.READ] * 20)], 50, step_bytes=step_bytes)

    def slow_readers(self):
        return self.unread_responses(STEP_BYTES)

    def unread_watches(self, step_bytes=0):
        def requests(index):
            events = {"kind": "events", "name": "heavy/", "prefix": True, "cursor": str(index)}
            return [commands(*[{"subscribe": events}] * 5)]
        return self.team.watch_without_reading(self.connect, requests, 100, step_bytes)

    def slow_watchers(self):
        return self.unread_watches(STEP_BYTES)

    def unread_current_values(self):
        everything = {"subscribe": {"kind": "watch", "name": "heavy/", "prefix": True}}
        return self.team.hold(self.connect, [commands(*[everything] * 25)], 20)

    def many_watches(self):
        watches = commands(*({"subscribe": {"kind": "watch", "name": f"heavy/{i}"}} for i in range(1000)))
        return self.team.hold(self.connect, [watches], 100, messages=1000)

    def slow_bodies(self):
        return self.team.send_slowly(self.connect, self.write)


class EtcdStreamLoads:
    """A subclass has stream(method, requests), which makes a request, and connect_stream(method, node, is_slow)."""
    loads = ("unread_watches", "slow_watchers", "many_watches", "many_streams", "keep_alives", "unread_keep_alives")
    streams_per_connection = 1
    connections_together = 1

    def __init__(self, team):
        self.team = team
        self.watcher = functools.partial(self.connect_stream, "Watch")
        self.renewer = functools.partial(self.connect_stream, "LeaseKeepAlive")

    def watches(self, many_fields):
        return self.stream("Watch", [{"create_request": fields} for fields in many_fields])

    def unread_watches(self, step_bytes=0):
        def requests(index):
            return [self.watches([{**ALL, "prev_kv": True, "start_revision": index}] * 5)]
        return self.team.watch_without_reading(self.watcher, requests, 100, step_bytes)

    def slow_watchers(self):
        return self.unread_watches(STEP_BYTES)

    def many_watches(self):
        watches = self.watches({"key": f"heavy/{i}"} for i in range(1000))
        return self.team.hold(self.watcher, [watches], 100, messages=1000, together=self.connections_together)

    def many_streams(self):
        streams = [self.watches([{"key": "heavy/none"}])] * self.streams_per_connection
        return self.team.hold(self.watcher, streams, max(2500 // len(streams), 12))

    def renewals(self):
        return self.stream("LeaseKeepAlive", [{"ID": lease} for lease in self.team.leases * 100])

    def keep_alives(self):
        return self.team.hold(self.renewer, [self.renewals()], 8, messages=800,
                              together=self.connections_together, seconds=0)

    def unread_keep_alives(self):
        return self.team.hold(self.renewer, [self.renewals()], 100)


class EtcdLoads(EtcdStreamLoads):
    """A subclass also has call(method, **request) and lock(name), which make requests, and connect(node, is_slow)."""
    loads = ("large_writes", "large_reads", "large_results", "many_calls", "lists", "sorted_ranges", "transactions",
             "unread_responses", "unread_lists", "unread_sorted_ranges", "slow_readers", *EtcdStreamLoads.loads,
             "lock_waiters", "slow_bodies")
    READ = etcd.prefix("heavy/read/")
    SORTED = {**ALL, "sort_target": "VALUE", "sort_order": "DESCEND"}

    def large_writes(self):
        return self.team.repeat(self.connect, [self.call("Put", key="heavy/over/0", value=LARGE, prev_kv=True)])

    def large_reads(self):
        return self.team.repeat(self.connect, [self.call("Range", **self.READ)])

    def large_results(self):
        operations = [{"request_put": {"key": "heavy/watched", "value": WATCHED}}, {"request_range": self.READ}]
        return self.team.repeat(self.connect, [self.call("Txn", success=operations)])

    def many_calls(self):
        calls = [self.call("DeleteRange", key="heavy/none")] * self.streams_per_connection
        return self.team.repeat(self.connect, calls, max(100 // len(calls), 8))

    def lists(self):
        return self.team.download(self.connect, self.call("Range", **ALL))

    def sorted_ranges(self):
        return self.team.download(self.connect, self.call("Range", **self.SORTED))

    def transactions(self):
        compare = [{**ALL, "target": "MOD", "result": "GREATER", "mod_revision": 0}]
        # A transaction can't return more than the memory for clients.
        reads = [{"request_range": self.READ}] * 4 + [{"request_range": {**self.SORTED, "keys_only": True}}]
        return self.team.download(self.connect, self.call("Txn", compare=compare, success=reads))

    def _unread(self, request, step_bytes=0):
        calls = [request] * min(self.streams_per_connection, 5)
        return self.team.hold(self.connect, calls, 100 // len(calls), step_bytes=step_bytes)

    def unread_responses(self):
        return self._unread(self.call("Range", key="heavy/read/0"))

    def unread_lists(self):
        return self._unread(self.call("Range", **ALL))

    def unread_sorted_ranges(self):
        return self._unread(self.call("Range", **self.SORTED))

    def slow_readers(self):
        return self._unread(self.call("Range", **self.READ), STEP_BYTES)

    def lock_waiters(self):
        """Each has a lease of its own, which the node grants."""
        count = min(self.streams_per_connection, 100)
        return self.team.hold(self.connect, lambda _: [self.lock(b"heavy-locks/" + os.urandom(4).hex().encode())] * count,
                              500 // count)

    def slow_bodies(self):
        return self.team.send_slowly(self.connect, self.call("Put", key="heavy/over/0", value=LARGE))


class GrpcLoads(EtcdLoads):
    name = "grpc"
    loads = (*EtcdLoads.loads, "unread_range_streams")
    streams_per_connection = 1000

    def __init__(self, team):
        super().__init__(team)
        self.windows = itertools.cycle((raw_grpc.WINDOW_MAX, 65535))  # a slow client holds back by TCP, or by HTTP/2

    def connect(self, node, is_slow):
        return channels.Grpc(node, self.team.token, is_slow, next(self.windows) if is_slow else raw_grpc.WINDOW_MAX)

    def connect_stream(self, _method, node, is_slow):
        return self.connect(node, is_slow)

    @staticmethod
    def call(method, **request):
        return method, raw_grpc.framed(method, **request), False

    @staticmethod
    def stream(method, requests):
        return method, b"".join(raw_grpc.framed(method, **request) for request in requests), True

    @staticmethod
    def lock(name):
        return "/v3lockpb.Lock/Lock", bytes([0, 0, 0, 0, len(name) + 2, 0x0a, len(name)]) + name, False

    def unread_range_streams(self):
        return self._unread(("/etcdserverpb.KV/RangeStream", raw_grpc.framed("Range", **ALL), False))


def etcd_json(request):
    return json.dumps(etcd.to_json(request)).encode()


class JsonLoads(EtcdLoads):
    name = "json"

    def connect(self, node, is_slow):
        return channels.Http(node.host, node.etcd_port, self.team.token, is_slow)

    def connect_stream(self, _method, node, is_slow):
        return channels.JsonLines(node.host, node.etcd_port, self.team.token, is_slow)

    def call(self, method, **request):
        return self.stream(method, [request])

    @staticmethod
    def stream(method, requests):
        return "POST", f"/v3/{etcd.METHODS[method][1]}", b"".join(map(etcd_json, requests))

    @staticmethod
    def lock(name):
        return "POST", "/v3/lock/lock", json.dumps({"name": base64.b64encode(name).decode()}).encode()


class JsonWebSocketLoads(EtcdStreamLoads):
    name = "json on websocket"
    # These loads come last, when the nodes are saturated. A stream then creates only about one watch per second.
    connections_together = 100

    def connect_stream(self, method, node, is_slow):
        return channels.WebSocket(node.host, node.etcd_port, self.team.token, is_slow, f"/v3/{etcd.METHODS[method][1]}")

    @staticmethod
    def stream(_method, requests):
        return b"".join(text_frame(etcd_json(request)) for request in requests)
