"""A team that asks for little, through both ports. It never tries anything twice."""
import base64
import contextlib
import itertools
import json
import threading
import time

import websocket

import cluster as harness
import etcd
import greedy_channels as channels
from client import Client, bearer, open_stream
from etcd_grpc import Grpc

LARGEST_BYTES = 3 << 19  # of a value with --etcd, and of a request to that API


def expect(answer, status):
    assert answer.status == status, answer
    return answer


@contextlib.contextmanager
def kept_open(stream):
    """The library answers pings only while it reads, and a node disconnects a silent WebSocket."""
    stopping = threading.Event()

    def send_pongs():
        while not stopping.wait(10):
            stream.socket.pong()
    finish = harness.in_background(send_pongs)
    try:
        yield
    finally:
        stopping.set()
    finish()  # only after a success, or its error would hide the cause


class LightTeam(contextlib.ExitStack):
    """Its names start with "light/". It has watches on the nodes that it has joined, until it is closed."""

    def __init__(self, node, token):
        super().__init__()
        self.token = token
        self.patience = 30 * harness.slowness
        self.rounds = 0
        self.seconds_between_largest = 0  # it makes only small requests meanwhile
        self.next_largest_at = 0
        self.watches = {}  # by node: a stream of events, and watches of the etcd API
        self.exits = {}
        self.began = time.monotonic()
        self.first_results = {}  # by idempotency key
        self.exchanges = (self._raw, self._escaped, self._grpc, self._etcd_json, self._websocket)
        self.next_exchange = itertools.cycle(self.exchanges).__next__
        with self.client(node) as client, etcd.client(node, token=token) as gateway:
            expect(client.put("light/lock", "held", ttl="10m"), 201)
            for version in range(11):
                client.put("light/config", str(version))
            expect(client.put("light/counter", "first"), 201)
            self._retry_write(client)
            self.lease = gateway.grant(3600)

    def join(self, node):
        stack = self.exits[node] = self.enter_context(contextlib.ExitStack())
        events = stack.enter_context(self.stream(node, "/v1/events/light/counter"))
        assert events.next(self.patience)["type"] == "subscribed"
        stack.enter_context(kept_open(events))
        clients = [stack.enter_context(etcd.client(node, kind, token=self.token)) for kind in (Grpc, etcd.Json)]
        self.watches[node] = events, [stack.enter_context(each.watch(key="light/counter")) for each in clients]

    def leave(self, node):
        del self.watches[node]
        self.exits.pop(node).close()

    def client(self, node):
        return contextlib.closing(Client(node.http_port, self.patience, token=self.token))

    def stream(self, node, path):
        return contextlib.closing(open_stream(node.http_port, path, timeout=self.patience, headers=bearer(self.token)))

    def _retry_write(self, client):
        """A key lasts ten minutes, so a long test takes a new one every five."""
        key = f"first-{(time.monotonic() - self.began) // 300:.0f}"
        result = expect(client.put(f"light/{key}", "x", headers={"Idempotency-Key": key}), 201).json
        assert result == self.first_results.setdefault(key, result), "the retry was applied again"

    def works(self, node, is_thorough):
        """With new connections. It sends and reads the largest value in one way, or if it is thorough in all."""
        self._use_small_values(node)
        for exchange in self.exchanges if is_thorough else [self.next_exchange()]:
            while (left_seconds := self.next_largest_at - time.monotonic()) > 0:
                time.sleep(min(left_seconds, 0.5))
                self._use_small_values(node)
            self.next_largest_at = time.monotonic() + self.seconds_between_largest
            self.rounds += 1
            exchange(node, b"%08d" % self.rounds)

    def _use_small_values(self, node):
        self.rounds += 1
        self._use_http(node)
        for kind in (Grpc, etcd.Json):
            self._use_etcd(node, kind)

    def _check_watches(self, index):
        for events, watches in self.watches.values():
            message = events.next(self.patience)
            assert message.get("index") == index, str(message)[:300]
            for watch in watches:
                assert [event["kv"]["mod_revision"] for event in watch.events(1)] == [index]

    def _use_http(self, node):
        value = f"{self.rounds:0100000}" if self.rounds % 5 == 0 else str(self.rounds)
        with self.client(node) as client, self.stream(node, "/v1/watch/light/counter") as watch:
            watch.next(self.patience)
            expect(client.request("PATCH", "/v1/values/light/lock", {"ttl": "10m"}), 200)
            self._retry_write(client)
            index = expect(client.get("light/counter"), 200).json["index"]
            index = expect(client.put("light/counter", value, prev_index=index), 200).json["index"]
            read = expect(client.request("POST", "/v1/txn", {"operations": [{"get": {"name": "light/counter"}}]}), 200)
            assert read.json["results"][0]["value"] == value
            assert watch.next(self.patience).get("index") == index
            self._check_watches(index)
            assert len(expect(client.request("GET", "/v1/history/light/config"), 200).json["versions"]) == 11
            expect(client.request("GET", "/livez"), 200)

    def _use_etcd(self, node, kind):
        with etcd.client(node, kind, token=self.token) as client, client.watch(key="light/counter", prev_kv=True) as watch:
            assert client.keep_alive(self.lease)["TTL"] == 3600
            old = client.get("light/counter")
            written = client.call(
                "Txn", compare=[{"key": "light/counter", "target": "MOD", "mod_revision": old["mod_revision"]}],
                success=[{"request_put": {"key": "light/counter", "value": kind.__name__}}])
            assert written.get("succeeded"), written
            assert [event["prev_kv"] for event in watch.events(1)] == [old]
            self._check_watches(written["header"]["revision"])
            assert client.values("light/co") == {b"light/config": b"10", b"light/counter": kind.__name__.encode()}

    def _raw(self, node, start):
        value = start.ljust(LARGEST_BYTES, b"\xff")
        with self.client(node) as client:
            written = client.request("PUT", "/v1/raw/light/large", value)
            assert written.status in (200, 201), written
            assert expect(client.request("GET", "/v1/raw/light/large"), 200).body == value

    def _escaped(self, node, start):
        """JSON needs six bytes for each of these."""
        value = start.decode().ljust(LARGEST_BYTES, "\x01")
        with self.client(node) as client:
            written = client.put("light/large", value)
            assert written.status in (200, 201), written
            assert expect(client.get("light/large"), 200).json["value"] == value

    def _etcd(self, node, start, kind):
        value = start.ljust(LARGEST_BYTES - 64, b"\xff")
        with etcd.client(node, kind, token=self.token) as client, client.watch(key="light/large") as watch:
            client.put("light/large", value)
            assert watch.events(1)[0]["kv"]["value"] == value
            assert client.get("light/large")["value"] == value

    def _grpc(self, node, start):
        self._etcd(node, start, Grpc)

    def _etcd_json(self, node, start):
        self._etcd(node, start, etcd.Json)

    def _websocket(self, node, start):
        value = base64.b64encode(start.ljust(LARGEST_BYTES, b"\xff")).decode()
        with contextlib.closing(websocket.create_connection(
                f"ws://{node.host}:{node.http_port}/v1/stream", timeout=self.patience, header=bearer(self.token),
                skip_utf8_validation=True)) as connection:
            for command in ({"set": {"value": value}}, {"get": {}}):
                connection.sock.sendall(channels.commands({"name": "light/large", "input": command}))
                reply = json.loads(connection.recv())
                assert "output" in reply, reply
            assert reply["output"]["get"]["value"]["value"] == value
