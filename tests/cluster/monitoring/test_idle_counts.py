"""After work that succeeds, fails or is canceled, every count and account of a node is back at zero."""
import contextlib
import json
import socket

import cluster as harness
import etcd
import etcd_locks
import metrics
import raw_grpc
import stores
from client import TRANSPORTS, bearer
from etcd_grpc import Grpc
from health_probes import start_steady
from idle_node import check_idle
from plans import carry_out, numbered, send, write
from stores import eventually, expect
from stream_socket import Socket
from transports import READERS, WRITERS, Caller
from waiters import Queue, Waiter, new_key

LARGE = "x" * 500_000


def ends_idle(work):
    """Makes a test of work(cluster, stack). The stack closes the connections that are left."""
    def test(make_cluster):
        cluster = start_steady(make_cluster)
        with contextlib.ExitStack() as stack:
            work(cluster, stack)
        check_idle(cluster)
    return test


def hold(stack, connection):
    return stack.enter_context(contextlib.closing(connection))


def connect(stack, kind, node, token):
    return hold(stack, kind(Caller(node, token, "127.0.0.1")))


def wait_for_gauge(node, name, **labels):
    eventually(lambda: metrics.of(node)[name].total(**labels) > 0, f"node {node.id} counts {name} {labels}")


@ends_idle
def test_after_writes_of_every_transport(cluster, stack):
    token, _ = cluster.create_token("write a/")
    for node in cluster.nodes:
        for kind in WRITERS:
            writer, key = connect(stack, kind, node, token), new_key()
            write(node.client(), {"a/value": "old"})
            for name, is_allowed in (("a/value", True), ("a/value", True), ("forbidden", False)):  # the second is a replay
                writer.send(name, "x" * 100_000, key)
                assert (writer.answer().status < 300) == is_allowed, (kind, name)
            writer.send("a/abandoned", LARGE)
            writer.reset()
        client = hold(stack, node.client())
        expect(client.put("a/large", LARGE * 4), 413)
        expect(client.put("a/value", "", prev_index=1), 412)
        expect(client.request("POST", "/v1/txn", LARGE, {"Content-Type": "application/json"}), 400)
        expect(stores.StoreClient(node, "wrong").get("a/value"), 401)


@ends_idle
def test_after_streams_of_every_transport(cluster, stack):
    client = hold(stack, cluster.nodes[0].client())
    token, token_id = cluster.create_token("read a/")
    index = write(client, {"a/changed": "old", "a/quiet": "old"})
    served, abandoned, revoked = groups = [
        [connect(stack, kind, node, token) for node in cluster.nodes for kind in READERS] for _ in range(3)]
    for group in groups:
        for reader in group:
            reader.follow("a/changed" if group is served else "a/quiet", index)
    write(client, {"a/changed": "new"})
    assert {reader.answer().result for reader in served} == {"new"}
    for reader in abandoned:
        reader.close()
    expect(client.request("DELETE", f"/v1/tokens/{token_id}"), 200)
    assert 200 not in {reader.answer().status for reader in revoked}
    for node in cluster.nodes:
        own = hold(stack, Socket(node, header=bearer(cluster.token)))
        own.ask(id=1, subscribe={"name": "a/quiet", "kind": "watch"})
        assert own.ask(id=1, unsubscribe={})["type"] == "unsubscribed"


@ends_idle
def test_after_waits_that_end_in_every_way(cluster, stack):
    queue = Queue(hold(stack, cluster.nodes[0].client()), "a/lock")
    for node in cluster.nodes:
        queue.check_turns(queue.join(node, "first"), queue.join(node, "second", key=new_key()))
        expect(Waiter(node, queue.name, "impatient", wait="10ms").response(), 412)
        queue.join(node, "gone").disconnect()
        queue.wait_for(0)
        leaving = queue.join(node, "leaving", key=new_key())
        expect(Waiter(node, queue.name, leaving.value, wait="0s", key=leaving.key).response(), 412)
        expect(leaving.response(), 412)
        token, token_id = cluster.create_token("write a/", node=node)
        revoked = queue.join(node, "revoked", token=token)
        expect(queue.client.request("DELETE", f"/v1/tokens/{token_id}"), 200)
        expect(revoked.response(), 401)
        queue.wait_for(0)
        with contextlib.closing(Socket(node, header=bearer(cluster.token))) as own, queue.growing():
            own.say(id=1, operations=[{"put": {"name": queue.name, "value": "closed", "create": True}}], wait="60s")
        queue.wait_for(0)
    waiters = [queue.join(node, f"waiter {node.id}") for node in cluster.nodes]
    stores.Store(cluster, "default").move_leader(cluster.followers()[0])
    queue.wait_for(len(waiters))
    for waiter in waiters:
        waiter.disconnect()
    queue.wait_for(0)


@ends_idle
def test_after_clients_that_stop_halfway(cluster, stack):
    def begin(node, line, body=b"", length=0):
        connection = stack.enter_context(socket.socket())
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.settimeout(15 * harness.slowness)
        connection.connect((node.host, node.http_port))
        connection.sendall(f"{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {cluster.token}\r\n"
                           "Content-Type: application/json\r\n"
                           f"Content-Length: {length or len(body)}\r\n\r\n".encode() + body)
        return connection

    client = hold(stack, cluster.nodes[0].client(60))
    for node in cluster.nodes:
        for transport in TRANSPORTS:
            hold(stack, node.stream("/v1/events/a/", transport=transport, receive_buffer=4096).socket)
    for name in numbered("a/", 16, ""):
        write(client, {name: LARGE})
    plan = json.dumps({"from": "a/", "to": "b/", "dry_run": True}).encode()
    for node in cluster.nodes:
        for line, body in (("GET /v1/values?prefix=a/", b""), ("GET /v1/cluster/backup", b""), ("POST /v1/copy", plan),
                           ("GET /v1/changes?since=10m", b"")):
            begun = begin(node, line, body).recv(1000)
            assert begun.startswith(b"HTTP/1.1 200"), (line, begun)
        begin(node, "PUT /v1/raw/half", LARGE.encode(), 2 * len(LARGE))
        wait_for_gauge(node, "cairn_http_buffered_bytes")
    carry_out(client, "undo", indexes=[carry_out(client, "rename", source="a/", to="b/")["index"]])
    expect(send(client, "copy", source="missing/", to="b/"), 404)


@ends_idle
def test_after_calls_of_the_etcd_api(cluster, stack):
    for node in cluster.nodes:
        for kind in (etcd.Json, Grpc):
            client = stack.enter_context(etcd.client(node, kind))
            watch = stack.enter_context(client.watch(**etcd.prefix("a/")))
            client.put(f"a/{node.id}", LARGE)
            watch.events(1)
            assert etcd.error_of(client.put, "a/tied", "", lease=1).code == etcd.NOT_FOUND
            assert etcd.error_of(client.put, "a/large", LARGE * 4).code == etcd.INVALID_ARGUMENT
            (holder, first), (canceled, second), (ended, third), (served, fourth) = (
                etcd_locks.join(client, "lock") for _ in range(4))
            holder.result()
            client.keep_alive(first)
            canceled.cancel()
            for lease in (third, second, first):
                client.call("LeaseRevoke", ID=lease)
            served.result()
            etcd.error_of(ended.result)
            client.call("LeaseRevoke", ID=fourth)
        for resets_streams in (True, False):
            raw = stack.enter_context(raw_grpc.RawGrpc(node, window=100, token=cluster.token))
            streams = [raw.watch(**etcd.prefix("a/"), start_revision=client.get("a/1")["mod_revision"]),
                       raw.begin("Range", raw_grpc.framed("Range", **etcd.prefix("a/")))]
            raw.wait(lambda: all(raw.calls[stream].data for stream in streams))
            streams.append(raw.begin("Put", raw_grpc.framed("Put", key="half", value=LARGE)[:30_000], ends=False))
            for stream in streams if resets_streams else ():
                raw.send(raw_grpc.frame(raw_grpc.RST_STREAM, 0, stream, raw_grpc.CANCEL.to_bytes(4, "big")))
            raw.ping()


@ends_idle
def test_after_stores_in_use_are_suspended_and_deleted(cluster, stack):
    admin = hold(stack, stores.admin(cluster))
    for name, method, body in (("suspended", "PATCH", {"suspended": True}), ("deleted", "DELETE", None)):
        store = stores.create(cluster, name, max_bytes=600_000).with_token()
        queue = Queue(hold(stack, store.client()), "lock")
        expect(queue.client.put("large", LARGE), 201)
        expect(queue.client.put("too-much", LARGE), 507)
        waiters = [queue.join(node, "waiter") for node in store.nodes]
        streams = [node.stream("/v1/watch/lock", transport=transport) for node in store.nodes for transport in TRANSPORTS]
        expect(admin.request(method, f"/v1/stores/{name}{'' if body else '?force=true'}", body), 200)
        assert all(waiter.response().status >= 400 for waiter in waiters)
        for stream in streams:
            stores.rest_of(stream)
    expect(admin.request("PATCH", "/v1/stores/suspended", {"suspended": False}), 200)
    expect(stores.restore(admin, "restored", stores.Store(cluster, "default").backup()), 201)
    expect(stores.restore(admin, "invalid", b"not a backup"), 400)


@ends_idle
def test_after_requests_without_a_quorum(cluster, stack):
    leader, (follower, other) = cluster.leader(), cluster.followers()
    for survivor, paused in ((leader, (follower, other)), (follower, (leader, other))):
        cluster.wait_ready(timeout=30)
        writers = [connect(stack, kind, survivor, cluster.token) for kind in WRITERS for _ in range(2)]
        with contextlib.ExitStack() as pause:
            for node in paused:
                pause.callback(node.resume)
                node.pause()
            eventually(lambda: survivor.client().get("a", "?timeout=100ms").status > 500, "reads fail")
            for writer in writers:
                writer.send("a", "x" * 50_000, timeout="200ms")
            for abandoned, patient in zip(writers[::2], writers[1::2]):
                abandoned.reset()
                assert patient.answer().status in (503, 504)
    cluster.wait_ready(timeout=30)
