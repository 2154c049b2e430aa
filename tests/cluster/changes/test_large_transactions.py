"""A transaction has up to 10,000 operations, and every reader sees all of it or nothing."""
import contextlib
import itertools
import json
import time

import websocket

import cluster as harness
import etcd
import greedy
import whole_readers
from audit_log import AuditLog
from plans import OPERATIONS_MAX, changes_at, contents, listed, numbered, operations_for, ready, transact, write
from program import needs
from python_programs import COMPILED
from stores import eventually, expect
from stream_socket import Socket, text
from transports import JSON, Caller, JsonTransaction
from wire_format import PROTOBUF, field, fields


@harness.quick
def test_ten_thousand_operations_apply_at_one_index(cluster, name):
    ready(cluster)
    client, values = cluster.followers()[0].client(60), numbered(f"{name}/", OPERATIONS_MAX, "x")
    refused = expect(transact(client, operations_for(values | {f"{name}/more": "x"})), 400).json
    assert "10000" in refused["detail"].replace(",", "") and refused["outcome"] == "not_applied"
    assert contents(client, f"{name}/") == {}
    done = expect(transact(client, operations_for(values)), 200).json
    assert done["results"] == [{"index": done["index"]}] * OPERATIONS_MAX
    assert [value["index"] for value in listed(cluster.leader().client(), name).values()] == [done["index"]] * OPERATIONS_MAX
    assert sorted(change["name"] for change in changes_at(client, done["index"])) == list(values)


def test_only_gets_stay_out_of_the_log(cluster, name):
    def log_end():
        return max(node.status()["last_index"] for node in cluster.nodes)

    def reads_without_an_entry(node):
        before = log_end()
        read = expect(transact(node.client(60), gets), 200)
        assert read.json["results"] == [{"value": "x", "index": index}] * OPERATIONS_MAX
        assert read.headers["Cairn-Consistency"] == "linearizable"
        return log_end() == before

    client, values = ready(cluster), numbered(f"{name}/", OPERATIONS_MAX, "x")
    index, gets = write(client, values), [{"get": {"name": each}} for each in values]
    assert log_end() >= index
    for node in cluster.nodes:
        # The cluster sometimes appends an entry of its own, for example after an election.
        eventually(lambda n=node: reads_without_an_entry(n), f"gets on node {node.id} add nothing to the log")
    expect(transact(client, [*gets, gets[0]]), 400)


def test_on_a_websocket(cluster, name):
    client, values = ready(cluster), numbered(f"{name}/", OPERATIONS_MAX, "x")
    with contextlib.closing(Socket(cluster.followers()[0])) as socket:
        operations = operations_for(values)
        assert socket.ask(id=1, operations=[*operations, {"get": {"name": name}}])["error"]["status"] == 400
        index = socket.ask(id=2, operations=operations, timeout="60s")["output"]["index"]
        puts = [{"put": {"name": each, "value": "y", "prev_index": index}} for each in values]
        output = socket.ask(id=3, operations=puts, prev_values=False, timeout="60s")["output"]
        assert output["results"] == [{"index": output["index"]}] * OPERATIONS_MAX
        puts = [{"put": {"name": each, "value": text("z"), "prevIndex": str(output["index"])}} for each in values]
        output = socket.ask(id=4, txn={"operations": puts, "omitsPrevValues": True}, timeout="60s")["output"]
        assert output["results"] == [{"index": output["index"]}] * OPERATIONS_MAX
    assert contents(client, f"{name}/") == numbered("", OPERATIONS_MAX, "z")


def test_in_protobuf(cluster, name):
    def puts(count, value):
        return b"".join(field(1, field(1, field(1, each) + field(2, value))) for each in numbered(f"{name}/", count, ""))

    client = ready(cluster)
    expect(client.request("POST", "/v1/txn", puts(OPERATIONS_MAX + 1, "x"), PROTOBUF), 400)
    done = expect(client.request("POST", "/v1/txn?timeout=60s", puts(OPERATIONS_MAX, "x"), PROTOBUF), 200)
    assert client.get(f"{name}/09999").json["index"] == fields(done.body)[1]
    url = f"ws://127.0.0.1:{client.port}/v1/stream"
    with contextlib.closing(websocket.create_connection(url, 60, subprotocols=["cairn.v1.proto"])) as socket:
        socket.send_binary(field(1, 1) + field(6, "60s") + field(8, puts(OPERATIONS_MAX, "y")))
        index = fields(socket.recv(), 15)[1]
    assert {(value["value"], value["index"]) for value in listed(client, name).values()} == {("y", index)}


def test_a_stream_marks_all_changes_but_the_last(cluster, name, transport):
    client, values = ready(cluster), numbered(f"{name}/", 2000, "x")
    with contextlib.closing(cluster.followers()[0].stream(f"/v1/events/{name}/", transport=transport)) as stream:
        assert stream.next()["type"] == "subscribed"
        index = write(client, values | {f"outside-{name}": ""}, comment="not in streams")
        messages = [stream.next(30) for _ in values]
    assert [(message["name"], message["index"]) for message in messages] == [(each, index) for each in values]
    assert [message.get("more", False) for message in messages] == [True] * (len(values) - 1) + [False]


def test_followers_of_a_folder_see_all_or_nothing(cluster, name, directory):
    needs("node")
    client, prefix = ready(cluster), f"{name}/"
    readers = {**whole_readers.command_lines(harness.binary, prefix), "python": whole_readers.python_line(COMPILED, prefix),
               "javascript": whole_readers.javascript_line(cluster.nodes[0], directory, prefix)}
    whole_readers.check_whole(cluster, client, readers, directory, prefix, 3000)


def test_a_list_and_a_read_see_all_or_nothing(cluster, name):
    def by_list(reader):
        target = f"/v1/values?prefix={name}/&limit=300&consistency=local&timeout=60s"
        return [value["value"] for value in expect(reader.request("GET", target), 200).json["values"]]

    def by_gets(reader):
        gets = [{"get": {"name": each}} for each in numbered(f"{name}/", 2, "")]
        return [result["value"] for result in expect(transact(reader, gets), 200).json["results"]]

    def overlaps_a_write(read, reader):
        """Reads until the new values appear. Returns whether it still got the old ones after the write was sent."""
        new = str(next(generations))
        first, second, *others = operations_for(numbered(f"{name}/", OPERATIONS_MAX, new))
        body = json.dumps({"operations": [first, *others, second]})  # each read covers the first and the last operation
        cluster.wait_caught_up()
        with contextlib.closing(JsonTransaction(Caller(cluster.nodes[-1], None, "127.0.0.1"))) as writer:
            writer.ask("/v1/txn?timeout=60s", {"Content-Type": JSON}, body)
            old_reads, deadline = 0, time.monotonic() + 20 * harness.slowness
            while (seen := set(read(reader))) != {new} and time.monotonic() < deadline:
                assert len(seen) == 1, f"{read.__name__} saw a part of the transaction: {seen}"
                old_reads += 1
            assert writer.answer().status == 200 and seen == {new}, (writer.response, seen)
        return old_reads > 0

    generations = itertools.count()
    write(ready(cluster), numbered(f"{name}/", OPERATIONS_MAX, "first"))
    for node, read in itertools.product(cluster.nodes, (by_list, by_gets)):
        with contextlib.closing(node.client(60)) as reader:
            eventually(lambda: overlaps_a_write(read, reader), f"{read.__name__} on node {node.id} overlaps a write")


def test_it_is_audited_survives_a_restart_and_is_applied_once(make_cluster):
    cluster = make_cluster(1, start=False)
    (node,), values, key = cluster.nodes, numbered("v/", OPERATIONS_MAX, "x"), {"Idempotency-Key": "large"}
    audit = AuditLog(node)
    first = expect(transact(ready(cluster.start()), operations_for(values), key), 200)
    (line,) = audit.lines("v/09999")
    assert line["index"] == first.json["index"] and line["operations"] == [{"type": "put", "name": each} for each in values]
    for _source in ("log", "snapshot"):
        node.kill()
        node.start()
        cluster.wait_ready()
        again = expect(transact(ready(cluster), operations_for(values), key), 200)
        assert (again.body, again.headers["Idempotency-Replayed"]) == (first.body, "true")
        assert [value["index"] for value in listed(node.client(), "").values()] == [first.json["index"]] * OPERATIONS_MAX
        node.take_snapshot()


def test_the_limit_of_the_etcd_api_stays_its_own(make_cluster):
    cluster = make_cluster(1, etcd=True)
    client, node = ready(cluster), cluster.nodes[0]
    with etcd.client(node) as other, other.watch(**etcd.prefix("v/")) as watch:
        assert node.status()["max_txn_ops"] == 128
        puts = [{"request_put": {"key": each}} for each in numbered("v/", 129, "")]
        assert "too many operations" in etcd.error_of(other.call, "Txn", success=puts).message
        index = write(client, numbered("v/", 2000, "x"))
        assert [event["kv"]["mod_revision"] for event in watch.receive()["events"]] == [index] * 2000


def test_a_small_node_stays_within_its_memory(make_cluster):
    """The bodies are nearly as large as they may be, and fill the node."""
    def send(number):
        values = numbered(f"{number:02}/", OPERATIONS_MAX, "x" * 580)
        response = transact(node.client(60), operations_for(values), {"Idempotency-Key": str(number)}, comment="why")
        assert response.status == 200 or (response.status in (503, 507) and "detail" in response.json), response
        return number, response

    greedy.skip_with_sanitizer()
    cluster = greedy.start_with_memory(make_cluster(1, start=False), 256 * greedy.MIB)
    (node,), client = cluster.nodes, ready(cluster)
    responses = dict(finish() for finish in [harness.in_background(lambda n=number: send(n)) for number in range(6)])
    while len(responses) == 6 or responses[len(responses) - 1].status != 507:
        assert len(responses) < 40, responses
        responses.update([send(len(responses))])
    for number, response in responses.items():
        count = client.request("GET", f"/v1/usage?prefix={number:02}/").json["values"]
        outcome = "applied" if response.status == 200 else response.json["outcome"]
        assert count in {"applied": [OPERATIONS_MAX], "not_applied": [0], "unknown": [0, OPERATIONS_MAX]}[outcome], response
    index = max(response.json["index"] for response in responses.values() if response.status == 200)
    undone = client.request("POST", "/v1/undo?timeout=60s", {"indexes": [index]})
    assert undone.status == 200 or undone.json["outcome"] == "not_applied", undone
    print(f"    {[response.status for response in responses.values()]}, undo {undone.status}: "
          f"at most {greedy.peak_bytes(node) >> 20} MiB")
    assert greedy.peak_bytes(node) < 256 * greedy.MIB
