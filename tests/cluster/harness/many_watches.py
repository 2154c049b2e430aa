"""Thousands of watches on one node, for test_many_watches.py and tests/bench/watches."""
import contextlib
import json

import etcd
import etcd_grpc
import greedy_channels as channels
import raw_grpc

PER_CONNECTION = 1000
OPTIONS = ["--client-timeout-ms=60000"]  # each connection is silent until its turn comes


class OnGrpc:
    """A stream of etcd's Watch."""

    def __init__(self, node):
        self.channel = channels.Grpc(node, None, is_slow=False)

    def _receive(self):
        message = self.channel.message()
        assert message is not None, "the stream has ended"
        response = etcd_grpc.decode("Watch", message)
        assert not response.get("canceled"), response
        return response

    def watch(self, names):
        """Their ids count from 1."""
        self.channel.send(("Watch", b"".join(raw_grpc.framed("Watch", create_request={"key": name, "watch_id": number})
                                             for number, name in enumerate(names, 1)), True))
        for _ in names:
            assert self._receive()["created"]

    def next_events(self):
        """Each is the id of a watch, a name and a value."""
        response = self._receive()
        return [(response["watch_id"], event["kv"]["key"].decode(), event["kv"]["value"].decode())
                for event in response["events"]]


class OnWebSocket:
    """The same on /v1/stream."""

    def __init__(self, node):
        self.channel = channels.WebSocket(node.host, node.http_port, None, False, "/v1/stream")

    def _receive(self):
        while (message := json.loads(self.channel.message())).get("type") == "progress":
            pass
        assert "error" not in message, message
        return message

    def watch(self, names):
        self.channel.send(channels.commands(*({"subscribe": {"kind": "events", "name": name}} for name in names)))
        for _ in names:
            assert self._receive()["type"] == "subscribed"

    def next_events(self):
        message = self._receive()
        return [(message["id"], message["name"], message["value"])]


def anonymous_bytes(node):
    """The resident memory without the program's own pages."""
    with open(f"/proc/{node.process.pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) * 1024 for line in file if line.startswith("RssAnon:"))


def watch_and_write(node, kind, count, is_one_name=False):
    """Checks that each watch gets its event. Returns the resident bytes of an idle one, beyond those of its connection."""
    groups = [[f"/registry/pods/default/{0 if is_one_name else start + i:08}" for i in range(PER_CONNECTION)]
              for start in range(0, count, PER_CONNECTION)]
    with contextlib.ExitStack() as stack:
        client = stack.enter_context(etcd.client(node))
        watchers = [kind(node) for _ in groups]
        for watcher in watchers:
            stack.callback(watcher.channel.close)
        client.revision()
        before = anonymous_bytes(node)
        for watcher, names in zip(watchers, groups):
            watcher.watch(names)
        bytes_each = (anonymous_bytes(node) - before) / count
        for watcher, names in zip(watchers, groups):
            unwritten = names if not is_one_name else names[:1] if watcher is watchers[0] else []
            for at in range(0, len(unwritten), 128):
                client.call("Txn", success=[{"request_put": {"key": name, "value": name[-8:]}}
                                            for name in unwritten[at:at + 128]])
            events = []
            while len(events) < len(names):
                events += watcher.next_events()
            assert sorted(events) == [(number, name, name[-8:]) for number, name in enumerate(names, 1)]
    return bytes_each
