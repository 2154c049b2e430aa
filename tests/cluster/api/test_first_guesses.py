"""What people send before they have read the manual: it works, or the error shows what does."""
import json
import re

import websocket

import etcd

INTERNALS = re.compile(r"TYPE_|googleapis|cairn\.server|atomix\.|etcdserverpb|proto\b|INVALID_ARGUMENT:")
WRONG_VALUES = ("x", 1.5, -1, True, [], [1], [[]], {"x": 1}, {"name": {}})


def replies_to(cluster, *messages, skipped=("progress", "synced")):
    socket = websocket.create_connection(f"ws://127.0.0.1:{cluster.nodes[0].http_port}/v1/stream", timeout=15)
    try:
        for message in messages:
            socket.send(json.dumps(message))
            while (reply := json.loads(socket.recv())).get("type") in skipped:
                pass
            yield reply
    finally:
        socket.close()


def test_short_subscriptions(etcd_cluster, name):
    etcd_cluster.leader().client().put(f"{name}/a", "1")
    for message in ({"watch": f"{name}/a"}, {"watch": {"name": f"{name}/a"}}, {"watch": f"{name}/", "prefix": True},
                    {"subscribe": {"kind": "watch", "prefix": f"{name}/"}}, {"watch": {"prefix": f"{name}/"}}):
        for ending in ({"id": 1, "unsubscribe": True}, {"unsubscribe": 1}, {"id": 1, "unsubscribe": []}):
            first, last = replies_to(etcd_cluster, {"id": 1, **message}, ending)
            assert (first.get("name"), first.get("value")) == (f"{name}/a", "1"), first
            assert last.get("type") == "unsubscribed", last
    for message in ({"events": name, "cursor": 1},
                    {"subscribe": {"kind": "events", "name": name, "cursor": 1}, "input": None}):
        (reply,) = replies_to(etcd_cluster, {"id": 1, **message})
        assert reply.get("type") in ("subscribed", "gap"), reply


def test_ambiguous_messages_get_an_example(etcd_cluster):
    follow, end = '"subscribe":{"kind":"watch"', '"unsubscribe":{}'
    for message, example in (({"subscribe": "a"}, follow), ({"prefix": "app/"}, follow), ({"watch": "app/"}, follow),
                             ({"name": "app/", "watch": {}, "prefix": True}, follow), ({"name": "a", "watch": "b"}, follow),
                             ({"subscribe": {"kind": "watch", "name": "a", "prefix": "app/"}},
                              '"prefix" must be true or false'),
                             ({"subscribe": {"name": "a"}}, '"watch" or "events"'), ({"unsubscribe": 2}, end),
                             ({"unsubscribe": False}, end), ({"get": "a"}, '"operations":[{"get"'),
                             ({"subscribe": {}, "unsubscribe": {}}, "only one of"), ({"put": {}}, '"operations":[{"put"')):
        (reply,) = replies_to(etcd_cluster, {"id": 1, **message})
        assert example in reply["error"]["detail"], (message, reply)


def with_wrong_values(valid):
    """Yields copies with one wrong or unknown member, at each depth."""
    if isinstance(valid, dict):
        yield {**valid, "unknown": 1}
        for key, member in valid.items():
            yield from ({**valid, key: wrong} for wrong in (*WRONG_VALUES, *with_wrong_values(member)))
    elif isinstance(valid, list):
        yield from ([wrong] for wrong in (*WRONG_VALUES, *with_wrong_values(valid[0])))


def test_no_error_shows_the_internals_of_protobuf(etcd_cluster, name):
    node, errors = etcd_cluster.nodes[0], []
    update = {"update": {"value": "eA==", "prev_index": 1, "ttl": "1s"}}
    for valid in ({"id": 1, "subscribe": {"kind": "watch", "name": name, "prefix": False}},
                  {"id": 1, "name": name, "input": update},
                  {"id": 1, "timeout": "1s", "txn": {"operations": [{"name": name}]}}):
        for message in with_wrong_values(valid):
            replies = replies_to(etcd_cluster, message, skipped=())
            errors += [reply["error"]["detail"] for reply in replies if "error" in reply]
    client = node.client()
    for body in with_wrong_values(update):
        response = client.request("POST", f"/v1/values/{name}", json.dumps(body), {"Content-Type": "application/json"})
        errors.append(response.json["detail"])
    with etcd.Json(node.etcd_port) as other:
        for body in with_wrong_values({"compare": [{"key": "eA==", "target": "MOD", "mod_revision": 1}],
                                       "success": [{"request_range": {"key": "eA==", "keys_only": True}}]}):
            errors.append(other.request("POST", "/v3/kv/txn", json.dumps(body))[1].decode())
    assert len(errors) > 250 and [error for error in errors if INTERNALS.search(error)] == []


def test_streams_take_a_prefix_like_lists(etcd_cluster, name, transport):
    node = etcd_cluster.followers()[0]
    node.client().put(f"{name}-a", "1")
    watch, events = (node.stream(f"/v1/{kind}?prefix={name}-", transport=transport) for kind in ("watch", "events"))
    assert (watch.next()["name"], events.next()["type"]) == (f"{name}-a", "subscribed")
    for each in (name, f"{name}-b"):
        node.client().put(each, "2")
    assert watch.next()["name"] == events.next()["name"] == f"{name}-b"


def test_parameters(etcd_cluster, name):
    client, path = etcd_cluster.leader().client(), f"/v1/values/{name}"

    def send(method, target, body=None):
        headers = {"Content-Type": "application/json"} if body else {}
        return client.request(method, target, body and json.dumps(body), headers)

    for body in ({"value": "x"}, {"value": "x", "ttl": "1h"}):
        assert send("PUT", f"{path}?ttl=1h", body).status < 300 and "expire" in send("GET", path).json
    for method, target, body, advice in (("PUT", f"{path}?ttl=1h", {"value": "x", "ttl": "2h"}, "different TTLs"),
                                         ("PUT", f"{path}?ttl=1h", {"value": "x", "keep_expiry": True}, "keep_expiry"),
                                         ("PUT", f"{path}?lease=a", {"value": "x"}, "body"),
                                         ("PATCH", f"{path}?ttl=1h", {"ttl": "1h"}, "body"),
                                         ("GET", f"{path}?watch=true", None, "/v1/watch/NAME"),
                                         ("GET", "/v1/values?watch=true", None, "/v1/watch?prefix="),
                                         ("GET", "/v1/watch?name=a", None, "/v1/watch/NAME"),
                                         ("DELETE", f"{path}?recursive=true", None, "/v1/values?prefix=")):
        response = send(method, target, body)
        assert response.status == 400 and advice in response.json["detail"], (target, response)
    client.put(f"flags/{name}", "true")
    for body in ('{"context":[]}', '{"context":[ ]}', '{"context":[1]}'):
        response = client.request("POST", f"/ofrep/v1/evaluate/flags/{name}", body, {"Content-Type": "application/json"})
        assert response.status == (400 if "1" in body else 200), (body, response)
