"""Stores are created, used, limited, restored and deleted. test_store_isolation.py has tokens."""
import collections
import contextlib
import json
import pathlib
import subprocess
import time

import websocket

import cluster as harness
import etcd
import etcd_locks as locks
import stores
from etcd import error_of
from etcd_grpc import Grpc
from quotas import limited
from recordings import VERSIONS, recorded, recorded_values, values_of
from stores import Store, admin, create, eventually, expect, listed, refusal_of, rest_of, restore


@harness.quick
def test_create_use_list_and_delete(etcd_cluster):
    first, second, third = (node.client() for node in etcd_cluster.nodes)
    made = expect(stores.add_store(first, "life", max_bytes=5000), 201).json
    assert (made["name"], made["values"], made["bytes"], made["max_bytes"]) == ("life", 0, 0, 5000), made
    expect(second.request("POST", "/v1/stores", {"name": "life"}), 409, "store_exists")
    index = expect(third.put("life", "in the store", query="?store=life"), 201).json["index"]
    assert index < 10, "a new store counts from the start"
    expect(first.get("life"), 404, "no_such_value")
    expect(first.put("life", "in the default one", query="?store=default"), 201)
    store = Store(etcd_cluster, "life")
    assert store.contents() == {"life": "in the store"} and first.get("life").json["value"] == "in the default one"
    assert "Cairn-Store" in store.client().get("life").headers["Vary"]

    found = listed(second)
    assert list(found) == sorted(found) and "default" in found, found
    assert (found["life"]["values"], found["life"]["bytes"]) == (1, 216) and found["life"]["leader"], found
    status = store.nodes[1].status()
    assert (status["store"], status["usage"]) == ("life", {"values": 1, "bytes": 216, "max_bytes": 5000}), status
    assert "store" not in etcd_cluster.nodes[1].status()

    expect(second.request("DELETE", "/v1/stores/life"), 409, "store_not_empty")
    expect(store.client().delete("life"), 200)
    assert expect(second.request("DELETE", "/v1/stores/life"), 200).json == {"name": "life"}
    for client in (third, first, second):
        assert "life" not in listed(client)
        expect(client.get("life", "?store=life"), 404, "no_such_store")
    expect(first.request("DELETE", "/v1/stores/life"), 404, "no_such_store")


def test_a_new_store_is_there_on_every_node_at_once(etcd_cluster):
    clients = [node.client() for node in etcd_cluster.nodes]
    for number in range(6):
        name = f"new-{number}"
        expect(stores.add_store(clients[number % 3], name), 201)
        expect(clients[(number + 1) % 3].put("a", name, query=f"?store={name}"), 201)
        assert expect(clients[(number + 2) % 3].get("a", f"?store={name}"), 200).json["value"] == name
        expect(clients[number % 3].request("DELETE", f"/v1/stores/{name}?force=true"), 200)


def test_one_of_many_who_create_the_same_store_wins(etcd_cluster):
    racing = [harness.in_background(lambda n=node: stores.add_store(n.client(), "race")) for node in etcd_cluster.nodes * 2]
    assert sorted(finish().status for finish in racing) == [201] + [409] * 5
    Store(etcd_cluster, "race").write("a", "x")


def test_wrong_names_never_mean_the_default_store(etcd_cluster):
    create(etcd_cluster, "a" * 63)
    node, client = etcd_cluster.nodes[1], admin(etcd_cluster)
    for name in ("", "A", "a_b", "-a", "a-", "a.b", "a/b", "..", "a" * 64, "ä", "a\0", 1, None):
        expect(client.request("POST", "/v1/stores", {"name": name}), 400)
    for query, header in (("?store=none", None), ("?store=", None), ("?store=Default", None), ("", "none"), ("", ""),
                          ("?store=default", "a" * 63), (f"?store={'a' * 63}", "default")):
        headers = {} if header is None else {"Cairn-Store": header}
        expect(client.put("misplaced", "x", query=query, headers=headers), 404, "no_such_store")
        assert refusal_of(node, f"/v1/watch/misplaced{query}", headers=headers) == 404
        assert refusal_of(node, f"/v1/stream{query}", headers=headers) == 404
    for kind in (etcd.Json, Grpc):
        for name in ("none", ""):
            with Store(etcd_cluster, name).on(node).etcd_client(kind) as lost:
                assert error_of(lost.put, "misplaced", "x").code == etcd.FAILED_PRECONDITION
    expect(client.get("misplaced"), 404, "no_such_value")
    expect(client.request("POST", "/v1/stores", {"name": "default"}), 409)
    expect(client.request("PATCH", "/v1/stores/default", {"max_bytes": 1000}), 409)
    expect(client.request("DELETE", "/v1/stores/default?force=true"), 409)
    expect(restore(client, "default", Store(etcd_cluster, "a" * 63).backup(), replace=True), 409)
    expect(client.request("POST", f"/v1/tokens?store={'a' * 63}", {"name": "a", "grants": [{"access": "admin"}]}),
           409, "wrong_state")


def test_the_query_chooses_the_store_for_etcds_json(etcd_cluster):
    create(etcd_cluster, "query").write("k", "own")
    url = f"http://{etcd_cluster.nodes[0].host}:{etcd_cluster.nodes[0].etcd_port}/v3/kv/range"
    for version in ("--http1.1", "--http2-prior-knowledge"):
        def read(query, option=version):
            command = ["curl", "-sS", option, "-H", "Content-Type: application/json", "-d", '{"key":"aw=="}']
            return json.loads(subprocess.check_output([*command, f"{url}?{query}"], timeout=30 * harness.slowness))

        assert [each["value"] for each in read("store=query").get("kvs", [])] == ["b3du"], version
        for query in ("store=none", "store=query&store=query", "store=query&x=%zz"):
            assert read(query).get("code") == etcd.FAILED_PRECONDITION, (version, query)


def test_streams_follow_their_store_and_end_with_it(etcd_cluster, transport):
    store = create(etcd_cluster, f"streams-{transport}")
    by_header = store.nodes[0].stream("/v1/events/k", transport=transport)
    by_query = etcd_cluster.nodes[1].stream(f"/v1/events/k?store={store.name}", transport=transport)
    default = etcd_cluster.nodes[1].stream("/v1/events/k", transport=transport)
    for stream in (by_header, by_query, default):
        assert stream.next()["type"] == "subscribed"
    Store(etcd_cluster, "default").write("k", "default")
    index = store.write("k", "own")
    for stream in (by_header, by_query):
        event = stream.next()
        assert (event["value"], event["index"]) == ("own", index), event
    poll = harness.in_background(lambda: store.nodes[2].client().get("k", f"?after={index}&wait=30s"))
    store.delete()
    polled = poll()  # it gets 503 if it arrives while the store is frozen
    expect(store.nodes[2].client().get("k") if b"is being replaced" in polled.body else polled, 404, "no_such_store")
    assert not [message for stream in (by_header, by_query) for message in rest_of(stream) if "value" in message]
    Store(etcd_cluster, "default").write("k", "still here")
    assert [default.next()["value"] for _ in range(2)] == ["default", "still here"]
    default.close()


def test_a_websocket_has_one_store(etcd_cluster):
    store, node = create(etcd_cluster, "socket"), etcd_cluster.nodes[2]
    url = f"ws://{node.host}:{node.http_port}/v1/stream?store=socket"
    with contextlib.closing(websocket.create_connection(url, 10 * harness.slowness)) as socket:
        socket.send(json.dumps({"id": 1, "name": "socket", "input": {"set": {"value": "aGk="}}}))
        assert "output" in json.loads(socket.recv())
        socket.send(json.dumps({"id": 2, "subscribe": {"name": "socket", "kind": "watch"}}))
        assert json.loads(socket.recv())["value"] == "hi" and store.contents() == {"socket": "hi"}
        store.delete()
        while "error" not in (message := json.loads(socket.recv())):
            pass
        assert (message["id"], message["error"]["reason"]) == (2, "no_such_store"), message


def test_a_store_that_is_created_again_inherits_nothing(make_cluster):
    cluster = make_cluster(1, etcd=True).require_tokens()
    store, key = create(cluster, "again", max_bytes=5000), {"Idempotency-Key": "once"}
    tenant, (node,) = store.with_token(), store.nodes
    lease = node.etcd_client().grant(600)
    old = [store.write(f"old/{number}", "x") for number in range(20)]
    old.append(expect(store.client().put("once", "x", headers=key), 201).json["index"])
    store.delete()
    cluster.nodes[0].terminate()
    cluster.start()
    create(cluster, "again")

    client = store.client()
    assert store.contents() == {} and listed(admin(cluster))["again"]["max_bytes"] > 5000
    assert client.request("GET", "/v1/tokens").json["tokens"] == []
    assert client.request("GET", "/v1/changes").json["changes"] == []
    expect(tenant.client().get("once"), 401)
    written = expect(client.put("once", "x", headers=key), 201)
    assert "Idempotency-Replayed" not in written.headers and written.json["index"] > old[-1], written
    expect(client.get("old/0", f"?at={old[-1]}"), 410)
    for cursor in (old[0], old[-1]):
        with contextlib.closing(node.stream("/v1/events/?prefix=true", cursor=str(cursor))) as stream:
            assert "gap" in (stream.next()["type"], stream.next()["type"])
    with node.etcd_client() as kube:
        assert kube.call("LeaseTimeToLive", ID=lease)["TTL"] == -1
        assert "compacted" in error_of(kube.get, "old/0", revision=old[-1]).message


def test_each_store_is_an_etcd(etcd_cluster):
    for kind in (Grpc, etcd.Json):
        made = [create(etcd_cluster, f"etcd-{kind.__name__.lower()}-{number}") for number in range(2)]
        with made[0].nodes[0].etcd_client(kind) as one, made[1].nodes[1].etcd_client(kind) as other:
            early = {client: client.put("/k", "early") for client in (one, other)}
            with one.watch(key="/k") as watch:
                other.put("/k", "other")
                revision = one.put("/k", "one")
                assert [(event["kv"]["value"], event["kv"]["mod_revision"]) for event in watch.events(1)] == \
                    [(b"one", revision)]
            one.call("Compact", revision=revision)
            assert "compacted" in error_of(one.get, "/k", revision=early[one]).message
            assert other.get("/k", revision=early[other])["value"] == b"early"

            for client in (one, other):
                assert client.grant(600, ID=7) == 7
                client.put("/leased", "x", lease=7)
                locks.call(client, "Lock", name="/lock", lease=7)
            waiting, _ = locks.join(one, "/lock")
            one.call("LeaseRevoke", ID=7)
            assert waiting.result()["key"] and one.get("/leased") is None
            assert other.get("/leased") and other.keep_alive(7)["TTL"] == 600 and len(locks.queue(other, "/lock")) == 1

            with other.watch(key="/k") as watch:
                made[1].delete()
                assert error_of(watch.receive).code == etcd.FAILED_PRECONDITION


def test_values_expire_in_an_idle_store(etcd_cluster):
    """Nothing but a watch looks at the store meanwhile."""
    store = create(etcd_cluster, "idle")
    began = time.monotonic()
    index = expect(store.client().put("k", "x", ttl="1500ms"), 201).json["index"]
    with contextlib.closing(store.followers()[0].stream("/v1/events/k", cursor=str(index))) as stream:
        assert stream.next()["type"] == "subscribed" and stream.next(10 * harness.slowness)["expired"]
    assert time.monotonic() - began >= 1.5
    harness.check_time(time.monotonic() - began, 2.5 * harness.slowness, "the value expires")


def test_a_quota(etcd_cluster):
    store, client = create(etcd_cluster, "quota", max_bytes=1000), admin(etcd_cluster)
    store.write("a", "x" * 799)
    for node in store.nodes:
        expect(node.client().put("b", ""), 507, "store_full")
    assert error_of(store.nodes[1].etcd_client().put, "b", "").code == etcd.RESOURCE_EXHAUSTED
    expect(client.put("quota", "x" * 2000), 201)
    assert expect(client.request("PATCH", "/v1/stores/quota", {"max_bytes": 1201}), 200).json["max_bytes"] == 1201
    expect(store.nodes[1].client().put("b", ""), 201)
    expect(client.request("PATCH", "/v1/stores/quota", {"max_bytes": 300}), 200)
    expect(store.nodes[2].client().put("b", "x"), 507, "store_full")
    expect(store.client().put("a", "smaller"), 200)
    lifted = expect(client.request("PATCH", "/v1/stores/quota", {"max_bytes": None}), 200).json
    assert lifted["max_bytes"] == listed(client)["default"]["max_bytes"]
    expect(store.nodes[2].client().put("c", "x" * 2000), 201)
    for body in ({"max_bytes": -1}, {"max_bytes": "1MB"}, {"name": "other"}):
        expect(client.request("PATCH", "/v1/stores/quota", body), 400)
    expect(client.request("PATCH", "/v1/stores/none", {"max_bytes": 1000}), 404, "no_such_store")


def test_the_limit_of_the_nodes_holds_for_all_stores_together(make_cluster):
    cluster = limited(make_cluster, 100_000, size=3)
    one, other = (create(cluster, name, max_bytes=90_000) for name in ("one", "other"))
    one.write("a", "x" * 60_000)
    backup = one.backup()
    other.write("a", "x" * 30_000)
    assert one.contents() and other.contents()
    for store in (one, other, Store(cluster, "default")):
        for node in store.nodes:
            expect(node.client().put("b", "x" * 20_000), 507, "store_full")
    expect(restore(admin(cluster), "copy", backup), 507, "store_full")
    expect(other.client().put("a", "y" * 30_000), 200)
    one.delete()
    eventually(lambda: other.client().put("b", "x" * 50_000).status == 201, "the room of the deleted store is free")


@harness.quick
def test_a_copy(etcd_cluster):
    source, client = create(etcd_cluster, "source"), etcd_cluster.followers()[0].client()
    values = {f"k/{number}": str(number) * 400_000 for number in range(3)}
    index = max(source.write(name, value) for name, value in values.items())
    backup = source.backup()
    expect(restore(client, "source", backup), 409, "store_exists")
    expect(restore(client, "copy", backup, max_bytes=1000), 507, "store_full")
    assert expect(restore(client, "copy", backup), 201).json["values"] == 3
    copy = Store(etcd_cluster, "copy")
    assert copy.contents() == values and copy.write("k/0", "changed") > index and source.contents() == values

    names = set(listed(client))
    expect(restore(client, "of-default", Store(etcd_cluster, "default").backup()), 201)
    assert set(listed(client)) == names | {"of-default"}
    for store in (source, copy):
        store.delete()


def test_a_store_is_replaced_under_open_watches(etcd_cluster):
    store = create(etcd_cluster, "replaced", max_bytes=50_000)
    store.write("k", "saved")
    backup = store.backup()
    store.write("later", "x")
    index = store.write("k", "lost")
    streams = [node.stream("/v1/watch/k") for node in store.nodes]
    assert [stream.next()["value"] for stream in streams] == ["lost"] * 3
    with store.nodes[1].etcd_client(Grpc) as kube, kube.watch(key="k") as watch:
        assert expect(restore(admin(etcd_cluster), "replaced", backup, replace=True), 200).json["max_bytes"] == 50_000
        assert store.contents() == {"k": "saved"}
        assert error_of(watch.receive).code == etcd.UNAVAILABLE
        with kube.watch(key="k", start_revision=index + 1) as resumed:
            assert resumed.receive()["compact_revision"] > index
    for node, stream in zip(store.nodes, streams):
        rest_of(stream)
        with contextlib.closing(node.stream("/v1/watch/k", cursor=stream.cursor)) as resumed:
            assert resumed.next()["type"] == "gap" and resumed.next()["value"] == "saved"
    assert store.write("k", "new") > index


def test_writes_after_a_replacement_reach_the_new_store(etcd_cluster):
    store = create(etcd_cluster, "busy")
    backup = store.backup()
    writers = harness.Writers(store, "w", count=3)
    try:
        writers.wait_for(20)
        expect(restore(admin(etcd_cluster), "busy", backup, replace=True), 200)
        replaced = time.monotonic()
        writers.wait_for(20)
    finally:
        recorder = writers.stop()
    recorder.acknowledged = [write for write, (began, _) in zip(recorder.acknowledged, recorder.successes)
                             if began > replaced]
    recorder.check(store)


def test_bad_uploads_change_nothing(etcd_cluster):
    store, client = create(etcd_cluster, "kept"), admin(etcd_cluster)
    store.write("k", "saved" * 100)
    backup = store.backup()
    store.write("k", "current")
    flipped = [backup[:at] + bytes([backup[at] ^ 1]) + backup[at + 1:] for at in (0, 20, len(backup) // 2, len(backup) - 1)]
    for damaged in (b"x", backup[:-1], backup[:len(backup) // 2], backup + b"\0", *flipped):
        expect(restore(client, "kept", damaged, replace=True), 400)
    expect(restore(client, "never", backup[:-1]), 400)
    assert store.contents() == {"k": "current"} and "never" not in listed(client)

    path = "/v1/uploads/0123456789abcdef"
    expect(client.request("PUT", f"{path}?offset=1", b"x"), 409, "wrong_state")
    expect(client.request("PUT", "/v1/uploads/not-an-id?offset=0", b"x"), 400)
    for offset, end in ((0, 100), (0, 100), (50, None)):
        expect(client.request("PUT", f"{path}?offset={offset}", backup[offset:end]), 204)
    expect(client.request("PUT", f"{path}?offset={len(backup) + 1}", b"x"), 409, "wrong_state")
    request = {"name": "never", "upload": "0123456789abcdef"}
    expect(etcd_cluster.nodes[1].client().request("POST", "/v1/stores", request), 409, "wrong_state")
    expect(client.request("POST", "/v1/stores", request), 201)
    expect(client.request("POST", "/v1/stores", {**request, "name": "twice"}), 409, "wrong_state")


def test_backups_of_all_versions_become_stores(etcd_cluster):
    for version in VERSIONS:
        store = Store(etcd_cluster, f"version-{version}")
        expect(restore(admin(etcd_cluster), store.name, pathlib.Path(recorded(version, "backup")).read_bytes()), 201)
        assert values_of(store.nodes[1]) == recorded_values(version)
        store.nodes[2].etcd_client().put("/new", "x")
        store.delete()


def wait_until_spread(cluster, count):
    def is_spread():
        leaders = collections.Counter(store["leader"] for store in listed(admin(cluster)).values())
        return 0 not in leaders and all(leaders[node.id] >= count // 3 - 1 for node in cluster.nodes)

    eventually(is_spread, "every node leads its share of the stores", 40)


def test_failover_restart_and_spreading_of_leaders(make_cluster):
    cluster = make_cluster()
    made = stores.create_many(cluster, 9)
    made.pop().delete()
    expect(admin(cluster).request("PATCH", "/v1/stores/s0", {"max_bytes": 7000}), 200)
    wait_until_spread(cluster, 9)
    victim = cluster.leader()
    victim.kill()
    killed = time.monotonic()
    for store in made:
        store.write("after", "the crash")
    harness.check_time(time.monotonic() - killed, 2 * harness.slowness, "all stores take writes")
    made.append(create(cluster, "meanwhile"))
    for name, value in (("own", "meanwhile"), ("after", "the crash")):
        made[-1].write(name, value)
    victim.start()
    cluster.wait_ready()
    wait_until_spread(cluster, 9)

    for node in made[1].nodes:
        node.take_snapshot()
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    found = listed(admin(cluster))
    assert set(found) == {"default", *(store.name for store in made)} and found["s0"]["max_bytes"] == 7000, found
    for store in made:
        assert store.contents() == {"own": store.name, "after": "the crash"}


@harness.nightly("memory")
def test_the_largest_number_of_stores(make_cluster):
    """Nodes with less than 4 GiB of memory have fewer."""
    cluster, count = make_cluster(), 0
    client = admin(cluster)
    while (answer := stores.add_store(client, f"s{count}")).status == 201:
        expect(client.put("own", str(count), query=f"?store=s{count}"), 201)
        count += 1
    expect(answer, 409, "too_many_stores")
    assert count <= 1024 and len(listed(client)) == count + 1
    print(f"    {count} stores")
    expect(restore(client, "s1", Store(cluster, "s1").backup(), replace=True), 200)
    Store(cluster, "s0").delete()
    create(cluster, "s0").write("own", "0")
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        node.start()
    cluster.wait_ready(timeout=60)
    for number in range(count):
        assert Store(cluster, f"s{number}").contents() == {"own": str(number)}


test_the_largest_number_of_stores.deadline_seconds = 400
