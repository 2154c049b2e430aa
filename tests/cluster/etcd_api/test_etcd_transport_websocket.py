"""The streams of etcd's JSON gateway on WebSockets."""
import contextlib
import json
import os

import websocket

import cluster as harness
import etcd


def connect(node, path, **options):
    options.setdefault("suppress_origin", "origin" not in options)
    return contextlib.closing(websocket.create_connection(
        f"ws://{node.etcd_address}/v3/{path}", timeout=15 * harness.slowness, http_no_proxy=["*"], **options))


def refusal(node, path, **options):
    try:
        with connect(node, path, **options):
            return None
    except websocket.WebSocketBadStatusException as error:
        return error.status_code


def send(socket, **request):
    socket.send(json.dumps(etcd.to_json(request)))


def receive(socket):
    return etcd.from_json(json.loads(socket.recv())["result"])


def close_code(socket):
    kind, data = socket.recv_data()
    assert kind == websocket.ABNF.OPCODE_CLOSE, data
    return int.from_bytes(data[:2], "big")


def test_watches_and_keep_alives(etcd_cluster, name):
    node = etcd_cluster.nodes[1]
    with etcd.client(node) as client, connect(node, "watch") as watch, connect(node, "lease/keepalive") as renewals:
        for watch_id in (1, 2):
            send(watch, create_request={"key": f"{name}/{watch_id}", "watch_id": watch_id, "progress_notify": True})
            assert receive(watch)["created"]
        values = [b"small", os.urandom(200000), b"last"]
        revisions = [client.put(f"{name}/2", value) for value in values]
        events = []
        while len(events) < len(values):
            events += receive(watch).get("events", [])
        assert [(event["kv"]["mod_revision"], event["kv"]["value"]) for event in events] == list(zip(revisions, values))
        send(watch, cancel_request={"watch_id": 2})
        assert receive(watch)["canceled"]
        send(watch, progress_request={})
        assert receive(watch)["header"]["revision"] >= revisions[-1]
        watch.send("no JSON")
        assert json.loads(watch.recv())["error"]["grpc_code"] == etcd.INVALID_ARGUMENT and close_code(watch) == 1008

        lease = client.grant(600)
        renewals.send(json.dumps({"ID": lease}) * 100)  # more than a stream takes at once
        send(renewals, ID=5)
        assert [receive(renewals).get("TTL") for _ in range(101)] == [600] * 100 + [None]
    assert refusal(node, "watch", origin="https://other.example") == 403
    assert refusal(node, "watch", host="other.example") == 403
    assert refusal(node, "kv/put") == 405


def test_tokens(make_cluster):
    cluster = make_cluster(1, ["--allowed-origin=https://app.example"], etcd=True).require_tokens()
    node, (token, token_id) = cluster.nodes[0], cluster.create_token("read a")
    assert refusal(node, "watch") == 400
    assert refusal(node, "watch", subprotocols=["Bearer", "wrong"]) == 401
    assert refusal(node, "watch", cookie=f"token={token}", origin="https://app.example") == 400
    for options in ({"subprotocols": ["Bearer", token], "origin": "https://app.example"}, {"cookie": f"a=b; token={token}"},
                    {"header": [f"Authorization: {token}"]}):
        with connect(node, "watch", **options) as watch:
            for key, is_allowed in (("a", True), ("b", False)):
                send(watch, create_request={"key": key})
                assert receive(watch).get("canceled", False) != is_allowed
    with connect(node, "maintenance/snapshot", cookie=f"token={cluster.token}") as snapshot:
        send(snapshot)
        while "remaining_bytes" in receive(snapshot):
            pass
        assert receive(snapshot)["blob"] and close_code(snapshot) == 1000
    with connect(node, "watch", cookie=f"token={token}") as revoked, \
            connect(node, "watch", cookie=f"token={cluster.token}") as kept:
        assert node.client().request("DELETE", f"/v1/tokens/{token_id}").status == 200
        assert json.loads(revoked.recv())["error"]["grpc_code"] == etcd.UNAUTHENTICATED and close_code(revoked) == 1008
        send(kept, create_request={"key": "a"})
        assert receive(kept)["created"]
        node.process.terminate()
        assert close_code(kept) == 1001
    node.wait_end()
