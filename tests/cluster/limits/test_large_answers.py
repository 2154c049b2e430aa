"""A node of 256 MiB sends lists and revisions that are as large as its data, to several clients at once."""
import base64
import contextlib
import itertools
import json
import random
import threading

import cluster as harness
import etcd
import etcd_grpc
import greedy
import greedy_channels as channels
import metrics
import raw_grpc
from etcd import prefix
from etcd_grpc import Grpc
from etcd_setup import create_token

MEMORY_BYTES = 256 * greedy.MIB
LAST_VALUE = b"the last value"


@contextlib.contextmanager
def small_node(make_cluster, count, value_bytes):
    """Yields the node, a client, and the random values that it has under "data/a/" and "data/b/"."""
    cluster = greedy.start_with_memory(make_cluster(1, start=False, etcd=True), MEMORY_BYTES).require_tokens()
    node = cluster.nodes[0]
    values = {b"data/%c/%06d" % (b"ab"[2 * i // count], i): random.randbytes(value_bytes) for i in range(count)}
    keys, step = list(values), min(128, 1_000_000 // value_bytes)
    with etcd.client(node, Grpc) as client:
        for at in range(0, count, step):
            client.call("Txn", success=[{"request_put": {"key": key, "value": values[key]}} for key in keys[at:at + step]])
        yield node, client, values
    assert greedy.has_sanitizer() or greedy.peak_bytes(node) < MEMORY_BYTES, greedy.peak_bytes(node)


def all_at_once(works):
    return [finish() for finish in [harness.in_background(work) for work in works]]


def test_a_transaction_that_reads_much_stays_within_the_pool(make_cluster):
    """While the pool is overdrawn, the node refuses other users."""
    with small_node(make_cluster, 400, 100_000) as (node, client, values):
        def read(**request):
            response = client.call("Txn", success=[{"request_range": request}])
            return response["responses"][0]["response_range"]["kvs"]

        def read_much():
            try:
                for _ in range(5):
                    keys = [item["key"] for item in read(**prefix("data/"), sort_target="VALUE", keys_only=True)]
                    assert keys == sorted(values, key=values.get)
                    assert [item["value"] for item in read(**prefix("data/a/"))] == list(values.values())[:200]
            finally:
                done.set()

        done, peak_bytes = threading.Event(), 0
        finish = harness.in_background(read_much)
        while not done.is_set():
            peak_bytes = max(peak_bytes, metrics.of(node)["cairn_queue_depth"].value(queue="client_bytes"))
        finish()
        assert peak_bytes <= metrics.of(node)["cairn_queue_limit"].value(queue="client_bytes"), peak_bytes


def test_watches_from_the_past_that_do_not_read(make_cluster):
    with small_node(make_cluster, 340, 100_000) as (node, client, values), contextlib.ExitStack() as stack:
        token = create_token(node, "idle", ("read", "data/"))
        puts = [{"request_put": {"key": key, "value": bytes(100_000)}} for key in list(values)[:30]]
        revisions = [client.call("Txn", success=puts[at:at + 10])["header"]["revision"] for at in (0, 10, 20)]
        watch = {**prefix("data/"), "prev_kv": True, "start_revision": revisions[0]}
        request = "Watch", raw_grpc.framed("Watch", create_request=watch) * 5, True
        idlers = [stack.enter_context(channels.Grpc(node, token, is_slow=True, window=65535)) for _ in range(100)]
        for idler in idlers:
            idler.send(request)
        for idler in idlers:
            with contextlib.suppress(*channels.CUT):
                idler.ping()
        with client.watch(**watch) as reader:
            last = client.put("data/last", LAST_VALUE)
            assert [event["kv"]["mod_revision"] for event in reader.events(31)] == [*sorted(revisions * 10), last]


class EtcdWatcher:
    """It only collects bytes while the node sends, because a client that pauses may be cut."""

    def __init__(self, node, token, transport, start, fragment, **fields):
        self.transport, self.start, self.fragment = transport, start, fragment
        request = {"create_request": {**prefix(start), "prev_kv": True, "fragment": fragment, **fields}}
        text = json.dumps(etcd.to_json(request)).encode()
        if transport == "grpc":
            self.channel = channels.Grpc(node, token, False)
            self.channel.send(("Watch", raw_grpc.framed("Watch", **request), True))
        elif transport == "json":
            self.channel = channels.JsonLines(node.host, node.etcd_port, token, False)
            self.channel.send(("POST", "/v3/watch", text))
        else:
            self.channel = channels.WebSocket(node.host, node.etcd_port, token, False, "/v3/watch")
            self.channel.send(channels.text_frame(text))
        assert self.channel.take() == 200
        self.messages = []

    def _decode(self, message):
        if self.transport == "grpc":
            return etcd_grpc.decode("Watch", message)
        return etcd.from_json(json.loads(message)["result"])

    def collect(self):
        last = LAST_VALUE if self.transport == "grpc" else base64.b64encode(LAST_VALUE)
        while not self.messages or last not in self.messages[-1][-1000:]:
            message = self.channel.message()
            assert message is not None, f"the stream over {self.transport} has ended"
            if len(message) < channels.SHORT_BYTES:
                assert not self._decode(message).get("canceled"), (self.transport, self._decode(message))
            self.messages.append(message)

    def deletions(self):
        """Each is a key, its revision and its last value."""
        found, flags = [], []
        for response in map(self._decode, self.messages):
            deleted = [event for event in response["events"] if event.get("type") == "DELETE"]
            found += [(event["kv"]["key"], event["kv"]["mod_revision"], event["prev_kv"]["value"]) for event in deleted]
            flags += [response.get("fragment", False)] if deleted else []
        assert flags == [True] * (len(flags) - 1) + [False] and (len(flags) > 1) == self.fragment, (self.transport, flags)
        return found


class EventWatcher:
    """The same for /v1/events on a WebSocket."""

    def __init__(self, node, token, start):
        self.start = start
        self.channel = channels.WebSocket(node.host, node.http_port, f"Bearer {token}", False,
                                          f"/v1/events/{start}?prefix=true")
        assert json.loads(self.channel.message())["type"] == "subscribed"
        self.messages = []

    def collect(self):
        while not self.messages or LAST_VALUE not in self.messages[-1]:
            self.messages.append(self.channel.message())

    def deletions(self):
        events = [event for event in map(json.loads, self.messages) if event["type"] != "progress"]
        assert {event["type"] for event in events[:-1]} == {"deleted"}, {event["type"] for event in events}
        return [(event["name"].encode(), event["deleted_index"], base64.b64decode(event["value_base64"]))
                for event in events[:-1]]


def delete_all(client):
    revision = client.call("DeleteRange", **prefix("data/"))["header"]["revision"]
    client.call("Txn", success=[{"request_put": {"key": f"data/{part}/last", "value": LAST_VALUE}} for part in "ab"])
    return revision


def check_deletion(client, values, watchers, past_revision=None):
    with contextlib.ExitStack() as stack:
        for watcher in watchers:
            stack.callback(watcher.channel.close)
        finishers = [harness.in_background(watcher.collect) for watcher in watchers]
        revision = past_revision or delete_all(client)
        for finish in finishers:
            finish()
    for number, watcher in enumerate(watchers):
        expected = [(key, revision, value) for key, value in values.items() if key.startswith(watcher.start.encode())]
        assert watcher.deletions() == expected, f"watcher {number} got other events"


def test_four_watchers_get_the_deletion_of_32_mb(make_cluster):
    with small_node(make_cluster, 320, 100_000) as (node, client, values):
        check_deletion(client, values, [EtcdWatcher(node, node.cluster.token, "grpc", "data/", False) for _ in range(4)])


def test_watchers_from_the_past_get_a_revision_that_exceeds_the_pool(make_cluster):
    with small_node(make_cluster, 2500, 20_000) as (node, client, values):
        revision = delete_all(client)
        kinds = ("grpc", "data/", False), ("grpc", "data/a/", True), ("json", "data/b/", False)
        watchers = [EtcdWatcher(node, node.cluster.token, *kind, start_revision=revision) for kind in kinds]
        check_deletion(client, values, watchers, revision)
        assert metrics.of(node)["cairn_stream_messages_total"].value() == 2 * (len(values) + 2)


def check_deletion_on_all_transports(make_cluster, count, value_bytes):
    for fragment in (False, True):
        with small_node(make_cluster, count, value_bytes) as (node, client, values):
            tokens = (create_token(node, f"reader-{number}", ("read", "data/")) for number in itertools.count())
            watchers = [EtcdWatcher(node, next(tokens), transport, start, fragment)
                        for transport in ("grpc", "json", "websocket") for start in ("data/", "data/a/", "data/b/")]
            watchers += [EventWatcher(node, next(tokens), start) for start in ("data/", "data/b/")]
            check_deletion(client, values, watchers)


@harness.long
def test_a_revision_of_large_values_on_all_transports(make_cluster):
    check_deletion_on_all_transports(make_cluster, 32, 1_000_000)


@harness.long
def test_a_revision_of_small_values_on_all_transports(make_cluster):
    check_deletion_on_all_transports(make_cluster, 32_000, 1000)


def list_over_grpc(node):
    """Returns a function that decodes the response, which can wait until no client reads."""
    with etcd.client(node, Grpc) as client:
        response = client.request(etcd_grpc.path_of("Range"), etcd_grpc.encode("Range", prefix("data/")))
    return lambda: etcd_grpc.decode("Range", response)


def list_over_json(node):
    with etcd.client(node) as client:
        status, body = client.request("POST", "/v3/kv/range", json.dumps(etcd.to_json(prefix("data/"))))
    assert status == 200, body[:300]
    return lambda: etcd.from_json(json.loads(body))


@contextlib.contextmanager
def changing(client, values):
    """Overwrites, deletes and creates keys, and displaces the history in memory. Yields the list of changes: a revision,
    a key, and a value or None."""
    changes, stopping, keys = [], threading.Event(), list(values)

    def change():
        count_max = max(1, 10_000_000 // max(len(values[keys[0]]), 10_000))
        while not stopping.wait(0.005) and len(changes) < 2 * count_max:
            key, deleted = random.sample(keys, 2)
            value = random.randbytes(len(values[key]))
            key += random.choice((b"", b"", b"+"))
            revision = client.call("Txn", success=[{"request_put": {"key": key, "value": value}},
                                                   {"request_delete_range": {"key": deleted}}])["header"]["revision"]
            changes.extend([(revision, key, value), (revision, deleted, None)])
    finish = harness.in_background(change)
    try:
        yield changes
    finally:
        stopping.set()
        finish()


def check_lists(make_cluster, count, value_bytes, *, clients, has_writes):
    with small_node(make_cluster, count, value_bytes) as (node, client, values):
        with changing(client, values) if has_writes else contextlib.nullcontext([]) as changes:
            decoders = all_at_once([lambda: list_over_grpc(node), lambda: list_over_json(node)] * (clients // 2))
    for decode in decoders:
        response = decode()
        state = values | {key: value for revision, key, value in changes if revision <= response["header"]["revision"]}
        expected = sorted((key, value) for key, value in state.items() if value is not None)
        assert [(kv["key"], kv["value"]) for kv in response["kvs"]] == expected, "not the values of its revision"
        assert response["count"] == len(expected) and "more" not in response


def test_lists_of_all_data_at_once_during_writes(make_cluster):
    check_lists(make_cluster, 340, 100_000, clients=6, has_writes=True)


@harness.long
def test_lists_of_large_values_at_once(make_cluster):
    for has_writes in (False, True):
        check_lists(make_cluster, 70, 1_000_000, clients=12, has_writes=has_writes)


@harness.long
def test_lists_of_small_values_at_once(make_cluster):
    for has_writes in (False, True):
        check_lists(make_cluster, 200_000, 100, clients=8, has_writes=has_writes)


test_lists_of_small_values_at_once.deadline_seconds = 240
test_a_revision_of_small_values_on_all_transports.deadline_seconds = 240
