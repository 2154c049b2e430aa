"""The lists of a plan and its response stay within the memory for clients."""
import collections
import contextlib
import json
import socket

import cluster as harness
import greedy
from commands import cairn, ports_of
from greedy import MIB
from plans import carry_out, contents, numbered, ready, send, write
from stores import expect

MEMORY_BYTES = 256 * MIB
TOO_LONG = "\x01" * 4094 + "/"  # JSON takes six bytes for each of these characters


def small_node(make_cluster):
    greedy.skip_with_sanitizer()
    cluster = greedy.start_with_memory(make_cluster(1, start=False), MEMORY_BYTES)
    return cluster.nodes[0], ready(cluster)


def send_without_reading(node, count, route, body):
    """Sends all requests at once, and counts the statuses. None means that the node has closed the connection."""
    data = json.dumps(body)
    head = f"POST /v1/{route}?timeout=60s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
    with contextlib.ExitStack() as stack:
        address = node.host, node.http_port
        connections = [stack.enter_context(socket.create_connection(address, 60 * harness.slowness)) for _ in range(count)]
        for connection in connections:
            connection.sendall(f"{head}Content-Length: {len(data)}\r\n\r\n{data}".encode())
        return collections.Counter(map(status_of, connections))


def status_of(connection):
    with contextlib.suppress(ConnectionResetError):
        if start := connection.recv(12, socket.MSG_WAITALL):
            return int(start[9:])
    return None


def check_floods(node, floods):
    for route, body, status in floods:
        statuses = send_without_reading(node, 40, route, body)
        assert set(statuses) <= {status, 503, None}, (route, statuses)
        # The other half is for data.
        assert greedy.peak_bytes(node) < MEMORY_BYTES // 2, (route, greedy.peak_bytes(node) // MIB)


def test_copies_with_long_targets(make_cluster):
    node, client = small_node(make_cluster)
    write(client, numbered("a/", 1000, "x"))
    conflicts = expect(send(client, "copy", source="a/", to=TOO_LONG), 409)
    assert conflicts.json["conflicts"][0]["reason"] == "name_too_long" and len(conflicts.body) < 5 * MIB
    skips = expect(send(client, "copy", source="a/", to=TOO_LONG, skip_conflicts=True), 200)
    assert skips.json["skipped"] and skips.json["truncated"] and len(skips.body) < 5 * MIB
    body = {"from": "a/", "to": TOO_LONG}
    check_floods(node, (("copy", body, 409), ("rename", {**body, "skip_conflicts": True}, 200),
                        ("copy", {**body, "dry_run": True}, 200)))


@harness.long
def test_undos_and_reverts_of_long_names(make_cluster):
    node, client = small_node(make_cluster)
    folder = "\x01" * 4000 + "/"
    first = write(client, numbered(folder, 250, "x"))
    write(client, numbered(folder, 250, "y"))
    check_floods(node, (("undo", {"indexes": [first]}, 409), ("undo", {"indexes": [first], "skip_conflicts": True}, 200),
                        ("revert", {"prefix": folder, "to": first, "dry_run": True}, 200)))


def test_a_copy_that_never_fits_is_not_worth_a_retry(make_cluster):
    _, client = small_node(make_cluster)
    write(client, numbered("a/", 1400, "x"))
    assert expect(send(client, "copy", source="a/", to="\x01" * 4000 + "/"), 409).json["reason"] == "too_many_changes"


def test_a_small_node_lists_all_ordinary_names(make_cluster):
    _, client = small_node(make_cluster)
    write(client, numbered("staging/" + "n" * 80, 10_000, "x"))
    assert len(expect(send(client, "copy", source="staging/", to="prod/"), 200).json["changes"]) == 10_000
    again = expect(send(client, "copy", source="staging/", to="prod/"), 200).json
    assert len(again["skipped"]) == 10_000 and "truncated" not in again


def test_an_idle_node_never_asks_for_a_retry(make_cluster):
    greedy.skip_with_sanitizer()
    cluster = greedy.start_with_memory(make_cluster(1, start=False, etcd=True), MEMORY_BYTES)
    client = ready(cluster)
    for part in range(10):
        write(client, numbered(f"a/{part}/", 1000, "x" * 860))
    refusal = carry_out(client, "copy", source="a/", to="b/", dry_run=True).get("refusal")
    copied = send(client, "copy", source="a/", to="b/")
    assert (copied.status, copied.json.get("reason")) in ((200, None), (409, "too_many_changes")), copied
    assert (refusal or {}).get("reason") == copied.json.get("reason"), (refusal, copied)
    assert cairn(ports_of(cluster), "copy", "a/", "b/").returncode == 0
    assert len(contents(client, "b/")) == 10_000


def test_a_dry_run_knows_whether_a_sync_fits(make_cluster):
    greedy.skip_with_sanitizer()
    client = ready(greedy.start_with_memory(make_cluster(1, start=False, etcd=True), MEMORY_BYTES))
    for count, value_bytes in ((10_000, 860), (10_000, 500), (10_000, 10), (8, 1_000_000)):
        request = {"prefix": f"{value_bytes}/", "values": numbered("", count, "x" * value_bytes)}
        refusal = carry_out(client, "sync", dry_run=True, **request).get("refusal", {"status": 200})
        assert send(client, "sync", **request).status == refusal["status"], (count, value_bytes, refusal)
