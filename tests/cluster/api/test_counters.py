"""The state machine adds to counters, so no request conflicts with another."""
import concurrent.futures
import json

import cluster as harness
import etcd
from commands import cairn, done, ports_of
from folders import refused
from plans import carry_out, changes_at, ready, transact
from stores import eventually, expect
from stream_socket import Socket

INT64_MAX = 2**63 - 1


def add(client, name, by=1, headers=None, **members):
    return client.request("PATCH", f"/v1/values/{name}", {"add": by, **members}, headers)


def add_from_many_clients(cluster, name, **members):
    def work(number):
        client = cluster.nodes[number % len(cluster.nodes)].client(60)
        return [add(client, name, **members) for _ in range(20)]

    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        return [response for responses in pool.map(work, range(30)) for response in responses]


@harness.quick
def test_each_add_gets_a_number_of_its_own(cluster, name):
    results = [expect(response, 200).json for response in add_from_many_clients(cluster, name)]
    assert [int(result["value"]) for result in sorted(results, key=lambda result: result["index"])] == list(range(1, 601))


def test_exactly_as_many_adds_succeed_as_max_allows(cluster, name):
    responses = add_from_many_clients(cluster, name, max=100)
    assert sorted(int(each.json["value"]) for each in responses if each.status == 200) == list(range(1, 101))
    assert {(each.status, each.json["reason"]) for each in responses if each.status != 200} == {(412, "out_of_range")}


def test_a_failed_add_changes_nothing(cluster, name):
    client = cluster.nodes[0].client()
    expect(add(client, name, -1, min=0), 412, "out_of_range")
    expect(add(client, name, headers={"If-Match": "*"}), 412, "no_such_value")
    assert client.get(name).status == 404
    for content in ("", "abc", "1.0", " 1", "1\n", "+1", "1e3", "0x1", str(INT64_MAX + 1)):
        index = client.put(name, content).json["index"]
        expect(add(client, name), 409, "not_a_counter")
        assert client.get(name).json["index"] == index
    for content, by in ((INT64_MAX, 1), (-INT64_MAX, -2)):
        index = client.put(name, str(content)).json["index"]
        expect(add(client, name, by), 409, "counter_overflow")
        expect(add(client, name, -by, prev_index=index + 1), 412, "condition_failed")
        assert add(client, name, str(-content), prev_index=index).json["value"] == "0"
    for body in ('{"add":1.5}', '{"add":null}', '{"add":true}', '{"add":"x"}', '{"add":01}', '{"add":9223372036854775808}',
                 '{"add":1,"max":null}', '{"add":1,"min":2,"max":1}', '{"add":1,"ttl":5}', '{"add":1,"by":1}', '{"max":1}'):
        expect(client.request("PATCH", f"/v1/values/{name}", body.encode(), {"Content-Type": "application/json"}), 400)


def test_a_ttl_applies_only_when_the_add_creates_the_value(cluster, name):
    client = cluster.nodes[0].client()
    add(client, name, ttl="1h")
    first = client.get(name).json
    second = add(client, name, ttl="2h").json
    assert "lock" not in first and client.get(name).json == first | second
    client.put(name, "5", type="string")
    assert add(client, name, ttl="1ms").json == client.get(name).json
    add(client, f"{name}/brief", 7, ttl="1ms")
    eventually(lambda: client.get(f"{name}/brief").status == 404, "the counter expires")
    assert add(client, f"{name}/brief").json["value"] == "1"


def test_a_retry_counts_once(cluster, name):
    key = {"Idempotency-Key": name}
    results = [add(node.client(), name, 5, key).json for node in cluster.nodes]
    assert results == [results[0]] * 3 and cluster.nodes[0].client().get(name).json["value"] == "5"
    expect(add(cluster.nodes[0].client(), name, 6, key), 422)


def test_an_add_in_a_transaction_and_on_a_websocket(cluster, name):
    client, other = cluster.nodes[0].client(), f"{name}/other"
    operations = [{"put": {"name": other, "value": "x"}}, {"add": {"name": name, "by": 2, "max": 4}},
                  {"get": {"name": name}}]
    first = expect(transact(client, operations), 200).json
    assert first["results"][1:] == [{"value": "2", "index": first["index"]}] * 2
    socket = Socket(cluster.nodes[1])
    second = socket.ask(id=1, operations=operations)["output"]
    socket.close()
    assert second["results"][1]["value"] == "4"
    assert [each["operation"] for each in expect(transact(client, operations), 412, "out_of_range").json["failed"]] == [1]
    assert client.get(other).json["index"] == second["index"]
    for wrong in ([{"add": {"name": name}}], [operations[1], operations[1]]):
        expect(transact(client, wrong), 400)


def test_others_see_an_ordinary_write(make_cluster):
    cluster = make_cluster(1, etcd=True).require_tokens()
    client = cluster.nodes[0].client()
    add(client, "hits")
    index = add(client, "hits", 2, comment="why").json["index"]
    (change,) = changes_at(client, index)
    assert (change["type"], change["value"], change["comment"]) == ("updated", "3", "why")
    assert change["prev_value"]["value"] == "1"
    with etcd.client(cluster.nodes[0]) as other:
        (key,) = other.call("Range", key="hits")["kvs"]
    assert (key["value"], key["version"], key["mod_revision"]) == (b"3", 2, index)
    carry_out(client, "undo", indexes=[index])
    assert client.get("hits").json["value"] == "1"
    client.token, _ = cluster.create_token("read ")
    expect(add(client, "hits"), 403)


def test_the_command(cluster, name):
    ports = ports_of(cluster)
    sums = [done(cairn(ports, "add", name, *words)) for words in ((), ("41",), ("-50", "--min", "-8"))]
    assert sums == [b"1\n", b"42\n", b"-8\n"]
    refused(cairn(ports, "add", name, "9", "--max", "0"), "beyond its limit", status=4)
    refused(cairn(ports, "add", name, "1.5"), "whole number", status=2)
    assert json.loads(done(cairn(ports, "add", name, "--json")))["value"] == "-7"


def test_an_add_ignores_no_condition(cluster, name):
    client = cluster.nodes[0].client()
    expect(add(client, name, headers={"If-None-Match": "*"}), 400)
    expect(client.get(name), 404)


def test_a_lock_stays_one(cluster, name):
    client = cluster.nodes[0].client()
    client.put(name, "1", ttl="1h", create=True)
    expect(add(client, name), 200)
    assert client.get(name).json["lock"]


def test_a_new_counter_needs_room(make_cluster):
    cluster = make_cluster(1).require_tokens()
    admin, client = ready(cluster), cluster.nodes[0].client()
    grants = [{"prefix": "team/", "access": "write", "max_bytes": 300}]
    client.token = admin.request("POST", "/v1/tokens", {"name": "team", "grants": grants}).json["token"]
    expect(add(client, "team/a"), 200)
    for refusal in (add(client, "team/b"), transact(client, [{"add": {"name": "team/b", "by": 1}}])):
        assert refusal.json["reason"] == "grant_full" and "team/" in refusal.json["detail"], refusal
