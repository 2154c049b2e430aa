"""Following a folder in whole transactions: the long poll, and `more` in streams."""
import concurrent.futures
import contextlib
import http.client
import json
import random

import cluster as harness
import stores
from client import bearer


def transact(client, values):
    operations = [{"put": {"name": name, "value": value}} for name, value in values.items()]
    return stores.expect(client.request("POST", "/v1/txn", {"operations": operations}), 200).json["index"]


def poll(node, prefix, index, more="&wait=10ms", **options):
    return node.client().request("GET", f"/v1/values?prefix={prefix}&after_index={index}{more}", **options)


@contextlib.contextmanager
def changes(node, path):
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port, timeout=30)) as connection:
        connection.request("GET", path)
        yield (message for message in map(json.loads, connection.getresponse()) if "name" in message)


@harness.quick
def test_a_poll_ends_only_for_its_folder(make_cluster):
    cluster = make_cluster()
    cluster.wait_for_transactions()
    node, client = cluster.followers()[0], cluster.leader().client()
    index = poll(node, "db/", 0).json["index"]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        polls = {prefix: pool.submit(poll, node, prefix, index, "&wait=30s")
                 for prefix in ("", "d", "da", "db/", "db/a", "e")}
        assert poll(node, "db/", index, "&wait=200ms").status == 304
        written = transact(client, {"db/host": "a", "db/port": "1"})
        for prefix in ("", "d", "db/"):
            assert [value["index"] for value in polls.pop(prefix).result().json["values"]] == [written] * 2
        transact(client, dict.fromkeys(polls, "x"))
        assert all(len(each.result().json["values"]) == 1 for each in polls.values())
    assert poll(node, "db/h", written).status == 304
    client.request("DELETE", "/v1/values/db/host")
    assert poll(node, "db/h", written).json["values"] == []
    assert poll(node, "none/", 10**9, "&delimiter=/").json["index"] > written
    assert poll(node, "db/", 1, "&at=1").status == client.request("GET", "/v1/values?wait=1s").status == 400


def test_a_poll_needs_its_token_to_the_end(make_cluster):
    cluster = make_cluster(1).require_tokens()
    node = cluster.leader()
    stores.create(cluster, "shop")
    grants = [{"access": "read", "prefix": "db/"}]
    token = node.client().request("POST", "/v1/tokens?store=shop", {"name": "web", "grants": grants}).json
    headers = bearer(token["token"])
    assert poll(node, "d", 0, headers=headers).status == 403
    index = poll(node, "db/", 0, headers=headers).json["index"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(poll, node, "db/", index, "&wait=60s", headers=headers)
        node.client().put("db/host", "in another store")
        assert poll(node, "db/", index, "&wait=200ms", headers=headers).status == 304
        node.client().request("DELETE", f"/v1/tokens/{token['id']}?store=shop")
        assert waiting.result().status == 401


def test_events_say_where_a_transaction_ends(make_cluster):
    """The sizes cross the limits of the parts in which a node passes events on, live and from its history."""
    def check(stream):
        assert [next(stream).get("more", False) for _ in expected] == expected

    cluster = make_cluster(1)
    cluster.wait_for_transactions()
    node, expected = cluster.leader(), []
    client = node.client()
    path = f"/v1/events/a/in/?prefix=true&cursor={client.put('start', '').json['index']}"
    with changes(node, path) as live:
        for number, (count, size) in enumerate([(50, 1)] * 60 + [(1, 1), (3, 300_000), (1, 300_000), (2, 1)]):
            transact(client, {f"a/in/{number}/{n}": "x" * size for n in range(count)} |
                     {f"a/out/{number}/{n}": "" for n in range(50)})
            expected += [True] * (count - 1) + [False]
        client.request("DELETE", "/v1/values?prefix=a/")
        expected += [True] * (len(expected) - 1) + [False]
        check(live)
    for _ in ("memory", "disk"):
        with changes(node, path) as resumed:
            check(resumed)
        node.client().request("POST", "/v1/cluster/snapshot")
        node.terminate()
        node.start()
        cluster.wait_ready()


def test_a_slow_watch_never_rests_on_half_a_transaction(make_cluster):
    cluster = make_cluster(1, options=("--client-timeout-ms", "600000"))  # the watch must outlast slow writes
    cluster.wait_for_transactions()
    node, choice, written = cluster.leader(), random.Random(1), {}
    client = node.client()
    path = f"/v1/watch/a/?prefix=true&cursor={client.put('start', '').json['index']}"
    with contextlib.ExitStack() as stack:
        slow = stack.enter_context(changes(node, path))
        for _ in range(400):
            names = [f"a/{n}" for n in choice.sample(range(20), choice.randint(1, 3))]
            written[transact(client, dict.fromkeys(names, "x" * 30_000))] = names
        for stream in (slow, stack.enter_context(changes(node, path))):
            state = {}
            for message in stream:
                state[message["name"]] = message["index"]
                if not message.get("more"):
                    assert all(state.get(name, 0) >= index for index in state.values() for name in written[index])
                    if message["index"] == max(written):
                        break
