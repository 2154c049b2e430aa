"""A create with `wait` gets its name in the order of arrival, on a healthy cluster."""
import contextlib
import time

import cluster as harness
import metrics
from client import parse_time
from stores import eventually, expect
from stream_socket import Socket, text
from waiters import Queue, Waiter, new_key
from wire_format import field, fields

SHORT = "50ms"


def create(name, value="socket", **more):
    return {"put": {"name": name, "value": value, "create": True, **more}}


def leader_queue(cluster, name, **options):
    return Queue(cluster.leader().client(), name, **options)


@harness.quick
@harness.regular_store_variant
def test_waiters_on_three_nodes_get_the_name_in_order(cluster, name):
    queue = leader_queue(cluster, name)
    waiters = [queue.join(cluster.node(node_id), f"waiter {number}", is_raw=number % 2 == 1)
               for number, node_id in enumerate((3, 1, 2, 2, 1, 3))]
    queue.check_turns(*waiters)
    queue.wait_for(0)


def test_a_free_name_is_taken_without_waiting(cluster, name):
    for node in cluster.nodes:
        client = node.client()
        expect(client.put(f"{name}/{node.id}/body", "x", create=True, query="?wait=60s"), 201)
        expect(client.put(f"{name}/{node.id}/header", "x", headers={"If-None-Match": "*"}, query="?wait=60s"), 201)
        expect(client.request("PUT", f"/v1/values/?name=/{name}/{node.id}%FF&wait=60s", {"value": "x", "create": True}), 201)


def test_a_waiter_can_have_a_lease(cluster, name):
    queue, lease = leader_queue(cluster, name), f"{name}-lease"
    for value in (lease, f"{lease}-ended"):
        expect(queue.client.put(value, "", ttl="1h"), 201)
    orphan = queue.join(cluster.nodes[0], "orphan", lease=f"{lease}-ended")
    tied = queue.join(cluster.nodes[1], "tied", lease=lease)
    last = queue.join(cluster.nodes[2], "last")
    expect(queue.client.delete(f"{lease}-ended"), 200)
    queue.check_turns(tied)
    expect(orphan.response(), 412, "no_such_lease")
    assert queue.client.get(name).json["lease"] == lease
    expect(queue.client.delete(lease), 200)
    queue.check_holder(last)


def test_every_kind_of_deletion_hands_over(cluster, name):
    queue = leader_queue(cluster, f"{name}/lock")
    client = queue.client
    deletions = (lambda: client.request("PATCH", f"/v1/values/{queue.name}", {"ttl": "1ms"}),
                 lambda: client.request("DELETE", f"/v1/values?prefix={name}/"),
                 lambda: client.request("POST", "/v1/txn", {"operations": [{"delete": {"name": queue.name}}]}))
    waiters = [queue.join(node, f"waiter {node.id}") for node in cluster.nodes]
    for delete, waiter in zip(deletions, waiters):
        expect(delete(), 200)
        queue.check_holder(waiter)


def test_the_expiry_of_a_lease_hands_over(cluster, name):
    expect(cluster.nodes[0].client().put(f"{name}-lease", "", ttl="1h"), 201)
    queue = leader_queue(cluster, name, lease=f"{name}-lease")
    waiter = queue.join(cluster.followers()[0], "waiter")
    expect(queue.client.request("PATCH", f"/v1/values/{name}-lease", {"ttl": "1ms"}), 200)
    queue.check_holder(waiter)


def test_commands_on_a_websocket_share_the_queue(cluster, name):
    queue, (first, second) = leader_queue(cluster, name), cluster.followers()
    with contextlib.closing(Socket(first)) as in_json, \
            contextlib.closing(Socket(second, subprotocols=["cairn.v1.proto"])) as in_protobuf:
        with queue.growing():
            in_json.say(id=1, wait="60s", operations=[create(name, "json", ttl="1h")])
        plain = queue.join(cluster.leader(), "http")
        with queue.growing():
            put = field(1, name) + field(2, "protobuf") + field(5, 1)
            in_protobuf.socket.send_binary(field(1, 7) + field(8, field(1, field(1, put))) + field(10, "60s"))
        assert in_json.ask(id=2, operations=[{"get": {"name": name}}])["id"] == 2, "a waiter blocks no other command"

        queue.release()
        assert queue.next_holder() == "json"
        assert in_json.hear() == {"id": 1, "output": {"index": queue.index, "results": [{"index": queue.index}]}}
        queue.check_turns(plain)
        queue.release()
        assert queue.next_holder() == "protobuf"
        reply = in_protobuf.socket.recv()
        assert (fields(reply)[1], fields(reply, 15)[1]) == (7, queue.index), reply


def test_a_command_fails_like_one_without_wait_when_its_wait_is_over(cluster, name):
    queue = leader_queue(cluster, name)
    with contextlib.closing(Socket(cluster.followers()[0])) as socket:
        waited = socket.ask(id=1, wait=SHORT, operations=[create(name)])
        plain = socket.ask(id=1, operations=[create(name)])
    assert waited == plain and waited["error"]["status"] == 412, (waited, plain)
    assert queue.client.get(name).json["index"] == queue.index


def test_bad_requests(cluster, name):
    client, body = cluster.followers()[0].client(), {"value": "x", "create": True}
    requests = [("PUT", f"/v1/values/{name}?wait={wait}", body) for wait in ("61s", "60001ms", "-1s", "soon", "5", "")]
    requests += [("PUT", f"/v1/values/{name}?wait=1s&wait=1s", body),
                 ("PUT", f"/v1/values/{name}?wait=1s", {"value": "x"}),
                 ("PUT", f"/v1/values/{name}?wait=1s", {"value": "x", "create": False}),
                 ("PUT", f"/v1/values/{name}?wait=1s", {"value": "x", "prev_index": 1}),
                 ("PUT", f"/v1/raw/{name}?wait=1s", "x"),
                 ("PUT", f"/v1/raw/{name}?wait=1s", "x", {"If-Match": "*"}),
                 ("PUT", f"/v1/raw/{name}?wait=61s", "x", {"If-None-Match": "*"}),
                 ("PATCH", f"/v1/values/{name}?wait=1s", {"ttl": "1s"}),
                 ("DELETE", f"/v1/values/{name}?wait=1s"),
                 ("POST", "/v1/txn?wait=1s", {"operations": [create(name)]})]
    for request in requests:
        response = client.request(*request)
        assert response.status == 400 and "wait" in response.json["detail"], (request, response)
    expect(client.get(name), 404)


def test_bad_commands(cluster, name):
    others = ([{"put": {"name": name, "value": "x"}}], [{"delete": {"name": name}}], [{"get": {"name": name}}],
              [create(name), create(f"{name}-2")], [{"check": {"name": "a", "index": 0}}, create(name)])
    commands = [{"wait": "1s", "operations": operations} for operations in others]
    commands += [{"wait": wait, "operations": [create(name)]} for wait in ("61s", "soon", 5)]
    commands += [{"wait": "1s", "name": name, "input": {"set": {"value": text("x")}}},
                 {"wait": "1s", "subscribe": {"name": name, "kind": "watch"}}]
    with contextlib.closing(Socket(cluster.followers()[0])) as socket:
        for command in commands:
            reply = socket.ask(id=1, **command)
            assert reply.get("error", {}).get("status") == 400, (command, reply)
    expect(cluster.nodes[0].client().get(name), 404)


def test_the_end_of_a_wait_is_not_replayed(cluster, name):
    queue, key = leader_queue(cluster, name), new_key()
    for node, wait_ms in zip(cluster.nodes, (50, 100, 150)):
        began = time.monotonic()
        response = expect(Waiter(node, name, "late", f"{wait_ms}ms", key).response(), 412, "value_exists")
        assert time.monotonic() - began >= wait_ms / 1000
        assert (response.json["current_index"], response.json["outcome"]) == (queue.index, "not_applied"), response
        assert "Idempotency-Replayed" not in response.headers, response
    queue.release()
    assert "Idempotency-Replayed" not in queue.check_holder(Waiter(cluster.nodes[0], name, "late", key=key)).headers


def test_the_duration_of_requests_leaves_out_the_wait(make_cluster, name):
    node = make_cluster(size=1).leader()
    Queue(node.client(), name)
    expect(Waiter(node, name, "late", "2s").response(), 412)
    metrics = node.client().request("GET", "/metrics").body.decode()
    (line,) = [line for line in metrics.splitlines()
               if line.startswith("cairn_http_request_duration_seconds_sum") and 'status="4' in line and "PUT" in line]
    assert float(line.split()[-1]) < 2, line


def test_a_wait_can_be_longer_than_the_timeout(make_cluster, name):
    cluster = make_cluster(3, ("--default-timeout-ms", str(int(500 * harness.slowness))))
    queue = leader_queue(cluster, name)
    waiters = [queue.join(node, f"waiter {node.id}") for node in cluster.nodes]
    expect(Waiter(cluster.nodes[0], name, "clock", f"{int(600 * harness.slowness)}ms").response(), 412)
    queue.check_turns(*waiters)


def test_a_repeated_key_keeps_its_place_on_another_node(cluster, name):
    queue, key = leader_queue(cluster, name), new_key()
    expect(Waiter(cluster.nodes[0], name, "first", f"{int(200 * harness.slowness)}ms", key).response(), 412)
    queue.wait_for(0)
    second = queue.join(cluster.nodes[1], "second")
    first = queue.join(cluster.nodes[2], "first", key=key)
    queue.check_turns(first, second)


def test_a_key_that_is_not_repeated_blocks_nobody(cluster, name):
    queue = leader_queue(cluster, name)
    expect(Waiter(cluster.nodes[0], name, "gone", SHORT, new_key()).response(), 412)
    queue.wait_for(0)
    queue.check_turns(queue.join(cluster.nodes[1], "present", wait="8s"))  # shorter than a place is kept


def test_two_requests_with_one_key_have_one_place(cluster, name):
    queue = leader_queue(cluster, name)
    for nodes in (cluster.followers(), [cluster.leader()] * 2):
        first = queue.join(nodes[0], "twin", key=new_key())
        other = queue.join(cluster.nodes[0], "other")
        second = Waiter(nodes[1], name, "twin", key=first.key)
        expect(Waiter(nodes[1], name, "clock", SHORT).response(), 412)  # by now the node has the second request
        queue.release()
        assert queue.next_holder() == "twin"
        responses = [twin.response() for twin in (first, second)]
        assert [(each.status, each.json.get("index")) for each in responses] == [(201, queue.index)] * 2, responses
        queue.check_turns(other)
        queue.release()
        queue = leader_queue(cluster, name)


def test_a_success_is_replayed_without_waiting(cluster, name):
    queue = leader_queue(cluster, name)
    winner = queue.join(cluster.nodes[0], "winner", key=new_key())
    second, third = (queue.join(node, f"waiter {node.id}") for node in cluster.nodes[1:])
    queue.check_turns(winner)
    index = queue.index
    for later in (second, third):  # while the winner has the name, and while somebody else has it
        for node in cluster.nodes:
            replay = expect(Waiter(node, name, "winner", "59s", winner.key).response(), 201)
            assert (replay.json["index"], replay.headers["Idempotency-Replayed"]) == (index, "true"), replay
        queue.check_turns(later)
    expect(Waiter(cluster.nodes[0], name, "another value", key=winner.key).response(), 422)


def test_the_ttl_counts_from_the_write(cluster, name):
    queue = leader_queue(cluster, name)
    waiter = queue.join(cluster.followers()[0], "waiter", ttl="1h")
    expect(Waiter(cluster.nodes[0], name, "clock", "500ms").response(), 412)
    expect(queue.client.put(f"{name}-earlier", "", ttl="1h"), 201)
    queue.check_turns(waiter)
    earlier, later = (parse_time(queue.client.get(each).json["expire"]) for each in (f"{name}-earlier", name))
    assert later > earlier - 0.1, (earlier, later)


def test_a_waiter_that_disconnects_leaves_the_queue(cluster, name):
    queue = leader_queue(cluster, name)
    gone = [queue.join(node, "gone", key=key) for node in cluster.nodes for key in (None, new_key())]
    sockets = [Socket(node) for node in cluster.nodes]
    for socket in sockets:
        with queue.growing():
            socket.say(id=1, wait="60s", operations=[create(name)])
    last = queue.join(cluster.nodes[0], "last")
    for waiter in gone:
        waiter.disconnect()
    sockets[0].socket.shutdown()
    for socket in sockets[1:]:
        socket.socket.send_close()  # the node replies to pending commands first, but must not wait for their turn
    queue.wait_for(1)
    queue.check_turns(last)
    for socket in sockets:
        socket.socket.shutdown()


def test_waiting_writes_no_log_entry(make_cluster, name):
    cluster = make_cluster()
    cluster.wait_for_transactions()
    leader = cluster.leader()
    queue = Queue(leader.client(), name)

    def entries_of(action):
        before = leader.status()["last_index"]
        action()
        return leader.status()["last_index"] - before

    def wait():
        for number, node in enumerate(cluster.nodes * 3):
            waiters.append(queue.join(node, f"waiter {number}", key=new_key()))
        for node in cluster.nodes:
            expect(Waiter(node, name, "impatient", "100ms", new_key()).response(), 412)

    eventually(lambda: entries_of(lambda: time.sleep(0.3)) == 0, "the new cluster is idle")
    waiters = []
    assert entries_of(wait) == 0
    for node in cluster.nodes:
        depths = metrics.of(node)["cairn_queue_depth"]
        assert not any(depths.value(queue=f"writes_{kind}") for kind in ("queued", "committing", "forwarded", "held_bytes"))
    assert entries_of(lambda: queue.check_turns(*waiters)) == 2 * len(waiters), "a turn is one delete and one create"


def test_a_refused_create_that_never_returns_blocks_nobody(cluster, name):
    queue = leader_queue(cluster, name)
    for node in cluster.nodes * 5:
        expect(node.client().put(name, "old", create=True), 412)
    queue.check_turns(Waiter(cluster.followers()[0], name, "waiter"))


def test_every_node_lists_the_waiters(cluster, name):
    queues = {part: leader_queue(cluster, f"{name}{part}") for part in ("/a", "/b", "/idle", "-outside")}
    waiters = [queues[part].join(node, "waiter") for part, node in zip(("/b", "/a", "/b", "-outside"), cluster.nodes * 2)]
    wanted = [{"name": f"{name}/a", "count": 1}, {"name": f"{name}/b", "count": 2}]
    for node in cluster.nodes:
        client = node.client()
        assert client.request("GET", f"/v1/waiters?prefix={name}/").json == {"waiters": wanted}
        assert client.request("GET", f"/v1/waiters?prefix={name}/&after={name}/a").json == {"waiters": wanted[1:]}
        assert client.request("GET", f"/v1/waiters?prefix={name}/none").json == {"waiters": []}
        assert wanted[1] in client.request("GET", "/v1/waiters").json["waiters"]
        expect(client.request("GET", "/v1/waiters?prefx=a"), 400, "unknown_parameter")
    for waiter in waiters:
        waiter.disconnect()


def test_the_list_of_waiters_has_pages(cluster, name):
    names, client = [f"{name}/{number:04}" for number in range(1001)], cluster.followers()[0].client()

    def page(after=""):
        return expect(client.request("GET", f"/v1/waiters?prefix={name}/{after}"), 200).json

    with contextlib.ExitStack() as sockets:
        for begin in range(0, len(names), 125):
            batch = names[begin:begin + 125]
            expect(client.request("POST", "/v1/txn", {"operations": [create(each) for each in batch]}), 200)
            if begin == 1000:
                eventually(lambda: len(page()["waiters"]) == 1000, "one page is full")
                assert "next" not in page()
            socket = Socket(cluster.nodes[begin % 3])
            sockets.callback(socket.socket.shutdown)
            for number, each in enumerate(batch):
                socket.say(id=number, wait="60s", operations=[create(each)])
        eventually(lambda: "next" in page(), "there is a second page")
        first = page()
        second = page(f"&after={first['next']}")
        assert first["waiters"] + second["waiters"] == [{"name": each, "count": 1} for each in names]
        assert (len(first["waiters"]), "next" in second) == (1000, False)
    eventually(lambda: page() == {"waiters": []}, "all have left")
