"""Waiters and tokens, stores, quotas, memory and the audit log."""
import contextlib
import resource

import quotas
import stores
from audit_log import AuditLog
from client import Client, bearer
from cluster_backups import cairn
from stores import eventually, expect
from stream_socket import Socket
from waiters import Queue, Waiter, new_key

MEMORY = 256 << 20


def command(name, value="socket", number=1):
    return {"id": number, "wait": "60s", "operations": [{"put": {"name": name, "value": value, "create": True}}]}


def test_waiting_needs_the_right_to_write(token_cluster, name):
    queue = Queue(token_cluster.nodes[0].client(), f"{name}/lock")
    reader, _ = token_cluster.create_token(f"read {name}/")
    waiter = queue.join(token_cluster.nodes[0], "waiter")
    token_cluster.wait_caught_up()
    for node in token_cluster.nodes:
        expect(Waiter(node, queue.name, "reader", token=reader).response(), 403)
        client = Client(node.http_port, token=reader)
        assert client.request("GET", f"/v1/waiters?prefix={name}/").json == {"waiters": [{"name": queue.name, "count": 1}]}
        for query in ("", f"?prefix={name}", "?prefix=other/"):
            expect(client.request("GET", f"/v1/waiters{query}"), 403)
        expect(Client(node.http_port).request("GET", f"/v1/waiters?prefix={name}/"), 401)
    queue.check_turns(waiter)


def test_a_revoked_token_leaves_the_queue(token_cluster, name):
    queue = Queue(token_cluster.nodes[0].client(), name)
    token, token_id = token_cluster.create_token(f"write {name}")
    revoked = [queue.join(node, "revoked", token=token) for node in token_cluster.nodes]
    with contextlib.closing(Socket(token_cluster.followers()[0], header=bearer(token))) as socket:
        with queue.growing():
            socket.say(**command(name))
        last = queue.join(token_cluster.nodes[0], "last")
        expect(queue.client.request("DELETE", f"/v1/tokens/{token_id}"), 200)
        for waiter in revoked:
            expect(waiter.response(), 401, "invalid_token")
        reply = socket.hear()
        assert reply["error"]["status"] == 401 if reply else socket.close_code == 1008, (reply, socket.close_code)
    queue.wait_for(1)
    queue.check_turns(last)


def test_another_request_of_another_token_does_not_share_the_place_of_a_key(token_cluster, name):
    queue, key = Queue(token_cluster.nodes[0].client(), name), new_key()
    token, _ = token_cluster.create_token(f"write {name}")
    first = queue.join(token_cluster.nodes[0], "first", key=key)
    second = queue.join(token_cluster.nodes[1], "second")
    queue.check_turns(first, second, queue.join(token_cluster.nodes[2], "third", key=key, token=token))


def test_a_waiter_keeps_its_place_when_its_token_is_replaced(token_cluster, name):
    queue = Queue(token_cluster.nodes[0].client(), name)
    (old, old_id), (new, _) = (token_cluster.create_token(f"write {name}") for _ in range(2))
    first = queue.join(token_cluster.nodes[1], "first", key=new_key(), token=old)
    second = queue.join(token_cluster.nodes[2], "second")
    expect(queue.client.request("DELETE", f"/v1/tokens/{old_id}"), 200)
    expect(first.response(), 401)
    queue.wait_for(1)
    queue.check_turns(queue.join(token_cluster.nodes[0], "first", key=first.key, token=new), second)


def test_each_store_has_its_own_queue(token_cluster, name):
    store = stores.create(token_cluster, "own-queue").with_token()
    store.write("ready", "")
    own, default = Queue(store.client(), name), Queue(token_cluster.nodes[0].client(), name)
    bystander = default.join(token_cluster.nodes[1], "default")
    own.check_turns(*[own.join(node, f"waiter {node.id}") for node in reversed(store.nodes)])
    own.release()
    assert default.count() == 1 and not bystander.has_response()
    default.check_turns(bystander)


def test_a_suspended_store_ends_its_waits(token_cluster, name):
    store = stores.create(token_cluster, "suspended").with_token()
    store.write("ready", "")
    queue = Queue(store.client(), name)
    waiters = [queue.join(node, f"waiter {node.id}", key=new_key()) for node in store.nodes]
    cairn(token_cluster, "store", "suspend", store.name)
    for waiter in waiters:
        assert expect(waiter.response(), 503, "store_suspended").json["outcome"] == "not_applied"
        expect(Waiter(waiter.node, name, "later").response(), 503, "store_suspended")
    cairn(token_cluster, "store", "resume", store.name)
    assert store.contents()[name] == "holder"
    queue.wait_for(0)
    queue.check_turns(*[queue.join(each.node, each.value, key=each.key) for each in waiters])


def test_a_deleted_store_ends_its_waits(token_cluster, name):
    store = stores.create(token_cluster, "deleted")
    store.write("ready", "")
    queue = Queue(store.client(), name)
    waiters = [queue.join(node, "waiter") for node in store.nodes]
    store.delete()
    for waiter in waiters:
        response = waiter.response()
        assert response.status in (404, 503), response  # 503 while the store is frozen for its deletion
        eventually(lambda node=waiter.node: Waiter(node, name, "later").response().json["reason"] == "no_such_store",
                   "the store is gone")


def test_a_waiter_that_exceeds_the_quota_passes_its_turn_on(make_cluster, name):
    cluster = quotas.limited(make_cluster, 100_000, size=3)
    queue = Queue(cluster.leader().client(), name)
    large = [queue.join(node, "x" * 1000) for node in cluster.nodes]
    small = queue.join(cluster.followers()[0], "small")
    quotas.fill(cluster.leader())
    queue.check_turns(small)
    for waiter in large:
        expect(waiter.response(), 507, "store_full")


def test_the_audit_log_has_one_line_for_each_wait(make_cluster, name):
    cluster = make_cluster(start=False)
    logs = [AuditLog(node) for node in cluster.nodes]
    cluster.start()
    leader, (first, second) = cluster.leader(), cluster.followers()
    queue = Queue(leader.client(), name)
    served = queue.join(first, "served")
    with contextlib.closing(Socket(second)) as socket:
        with queue.growing():
            socket.say(**command(name))
        queue.join(leader, "gone").disconnect()
        queue.wait_for(2)
        for _ in range(3):  # only the first of these has a line
            expect(Waiter(second, name, "impatient", "50ms", "one-key").response(), 412)
        queue.check_turns(served)
        indexes = [queue.index]
        queue.release()
        indexes.append(socket.hear()["output"]["index"])

    def lines(node):
        return [line for line in logs[node.id - 1].lines(f'"name":"{name}"') if line["method"] != "DELETE"]

    def summary(node):
        return [(line["method"], line["status"], line.get("index")) for line in lines(node)]

    assert summary(first) == [("PUT", 201, indexes[0])]
    assert summary(second) == [("PUT", 412, None), ("COMMAND", 200, indexes[1])]
    eventually(lambda: len(lines(leader)) >= 2, "the waiter that disconnected has a line")
    _holder, gone = lines(leader)
    assert gone["status"] >= 400 and "index" not in gone, gone


def test_waiters_are_charged_to_their_client(make_cluster):
    cluster = make_cluster(1, start=False)
    (node,) = cluster.nodes
    node.enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (MEMORY, MEMORY))
    cluster.start().require_tokens()
    (heavy, heavy_id), (light, _) = (cluster.create_token(f"write {team}/") for team in ("heavy", "light"))
    crowded, quiet = (Queue(node.client(), f"{team}/lock") for team in ("heavy", "light"))
    value = "x" * 50_000

    def charged():
        clients = crowded.client.request("GET", "/v1/clients").json["clients"]
        return sum(each["memory_bytes"] for each in clients if each["id"] == heavy_id)

    with contextlib.ExitStack() as held:
        socket = Socket(node, header=bearer(heavy))
        held.callback(socket.socket.shutdown)
        for number in range(100):
            socket.say(**command(crowded.name, value, number))
        crowded.wait_for(100)
        eventually(lambda: charged() >= 100 * len(value), "the values of the waiters are charged")
        waiters = []
        while not (refused := [each for each in waiters if each.has_response()]):
            assert len(waiters) * 10 * len(value) < MEMORY, "the node takes waiters without a limit"
            count = crowded.count()
            waiters.append(Waiter(node, crowded.name, value * 10, token=heavy))
            held.callback(waiters[-1].disconnect)
            eventually(lambda count=count: crowded.count() != count or waiters[-1].has_response(), "it waits or is refused")
        assert expect(refused[0].response(), 503).json["code"] == "OVERLOADED"
        expect(Client(node.http_port, token=light).put("light/other", value), 201)
        quiet.check_turns(quiet.join(node, "light", token=light))
    crowded.wait_for(0)
    eventually(lambda: charged() < len(value), "the memory is returned")
