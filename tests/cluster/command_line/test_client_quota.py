"""The command line and size limits: refusals, cairn usage, and cairn delete --batches."""
import json
import os
import signal
import threading
import urllib.parse

import bulk
import cluster as harness
from commands import cairn, done, ports_of, start
from quotas import fill, limited, transact, usage
from stand_in import StandIn

QUOTA = {"status": 507, "code": "QUOTA_EXCEEDED", "outcome": "not_applied", "detail": "The store is full."}


def test_a_refusal_is_not_retried():
    with StandIn(lambda request: request.answer(507, QUOTA)) as node:
        for arguments, status in ((("set", "a", "b"), 1), (("lock", "a", "--wait", "1m", "--", "true"), 125)):
            node.asked.clear()
            result = cairn([node.port, node.port], *arguments)
            assert done(result, status) == b"" and b"The store is full." in result.stderr, result
            assert len(node.asked) == 1, node.asked


def test_commands_in_a_full_store(make_cluster, directory):
    cluster = limited(make_cluster, 5000)
    ports = ports_of(cluster)
    done(cairn(ports, "set", "a", "1"))
    fill(cluster.nodes[0])
    assert json.loads(done(cairn(ports, "set", "b", "1", "--json"), 1))["code"] == "QUOTA_EXCEEDED"
    assert done(cairn(ports, "import", stdin=b'{"name":"b","value":"1"}\n'), 1) == b"imported 0 values\n"
    edit = cairn(ports, "edit", "a", environment={"VISUAL": "echo longer >", "TMPDIR": directory})
    kept = os.path.join(directory, *os.listdir(directory))
    assert edit.returncode == 1 and b"store is full" in edit.stderr and f"is in {kept}".encode() in edit.stderr, edit
    with start(ports, "elect", "leader", "me", "--", "echo", "leading") as candidate:
        try:
            assert b'waiting for room to store "leader": The store is full' in candidate.stderr.readline()
            done(cairn(ports, "delete", "filler"))
            assert candidate.communicate(timeout=20 * harness.slowness) == (b"leading\n", b"")
        finally:
            candidate.kill()


def test_token_with_max_bytes(make_cluster):
    cluster = limited(make_cluster, 10_000).require_tokens()
    ports, admin = ports_of(cluster), {"CAIRN_TOKEN": cluster.token}
    create = ("token", "create", "ci", "--read", "flags/")
    for wrong in (("--max-bytes", "1KB"), ("--write", "a/", "--max-bytes", "0"), ("--write", "a/", "--max-bytes", "big")):
        done(cairn(ports, *create, *wrong, environment=admin), 2)
    token = done(cairn(ports, *create, "--write", "a/", "--write", "b/", "--max-bytes", "1KiB", environment=admin))
    listed = done(cairn(ports, "token", "list", environment=admin))
    assert b'read "flags/", write "a/" up to 1.0 KiB, write "b/" up to 1.0 KiB\n' in listed, listed
    result = cairn(ports, "set", "b/1", "x" * 1000, environment={"CAIRN_TOKEN": token.decode().strip()})
    assert result.returncode == 1 and b'1024 bytes under "b/"' in result.stderr, result


def test_usage_is_bounded():
    def respond(request):
        is_usage = request.path.startswith("/v1/usage")
        request.answer(200, {"values": 5, "bytes": 9} if is_usage else {"values": [], "folders": [], "next": "a"})

    with StandIn(respond) as node:
        result = cairn([node.port], "usage", "--json")
        assert result.returncode == 0 and json.loads(result.stdout)["truncated"] and b"longer PREFIX" in result.stderr


def test_batches_empty_a_prefix_of_a_full_store(make_cluster):
    cluster = limited(make_cluster, 2_500_000)
    node, ports = cluster.nodes[0], ports_of(cluster)
    # No folders; a name that starts others; characters with the same first byte; names that start like a dot segment.
    names = ["p", "pa", *(f"pa{i}" for i in range(10_001)), *(f"p{chr(0x4e00 + i)}" for i in range(300)),
             *(f"p/.{letter}{i}" for letter in "é+" for i in range(200))]
    bulk.write(node, ["o", *names, "q"])
    fill(node)
    refused = cairn(ports, "delete", "--prefix", "p")
    assert done(refused, 1) == b"" and b"add --batches" in refused.stderr, refused
    for wrong in ((), ("--prefix", "--curl"), ("--prefix", "--idempotency-key", "k")):
        done(cairn(ports, "delete", "p", "--batches", *wrong), 2)
    done(cairn(ports, "delete", "--prefix", "", "--batches"), 1)
    result = cairn(ports, "delete", "--prefix", "p", "--batches")
    assert (result.returncode, result.stdout) == (0, f"deleted {len(names)} values\n".encode()), result
    assert f" of {len(names)} values\n".encode() in result.stderr, result
    assert sorted(node.values()) == ["filler", "o", "q"]
    assert json.loads(done(cairn(ports, "delete", "--prefix", "q", "--batches", "--json")))["deleted"] == 1


def test_batches_delete_leases_with_many_values(make_cluster):
    cluster = limited(make_cluster, 10_000_000)
    node = cluster.nodes[0]
    client = node.client()
    for lease, folder in (("p/lease/1", "p/tied"), ("p/lease/2", "elsewhere")):
        client.put(lease, "")
        for first in range(0, 5120, 128):
            puts = ({"put": {"name": f"{folder}/{i}", "value": "", "lease": lease}} for i in range(first, first + 128))
            assert transact(client, *puts).status == 200
    result = cairn(ports_of(cluster), "delete", "--prefix", "p/", "--batches")
    assert (result.returncode, result.stdout) == (0, b"deleted 2 values\n"), result
    assert b"5120 more values ended with their lease" in result.stderr and usage(node)["values"] == 0, result


def endless(on_batch):
    """A node on which writers stay ahead. `on_batch(request)` answers a transaction."""
    def respond(request):
        if request.path.startswith("/v1/usage"):
            request.answer(200, {"values": 128, "bytes": 1})
        elif request.command == "GET":
            name = urllib.parse.parse_qs(request.path.partition("?")[2]).get("after", ["p"])[0] + "x"
            request.answer(200, {"values": [{"name": name}], "next": name})
        elif request.command == "DELETE":
            request.answer(409, {"code": "CONFLICT", "outcome": "not_applied"})
        else:
            on_batch(request)
    return StandIn(respond)


def delete_one(request):
    request.answer(200, {"index": 7, "results": [{"deleted": True}]})


def test_batches_end_while_others_keep_writing():
    with endless(delete_one) as node:
        result = cairn([node.port], "delete", "--prefix", "p", "--batches")
        batches = sum(target.startswith("/v1/txn") for target in node.asked)
    assert (result.returncode, result.stdout) == (1, f"deleted {batches} values\n".encode()), result
    assert b"other clients keep writing" in result.stderr, result


def test_batches_are_counted_after_a_failure():
    answers = [delete_one, delete_one, lambda request: request.answer(401, {"detail": "Revoked."})]
    with endless(lambda request: answers.pop(0)(request)) as node:
        result = cairn([node.port], "delete", "--prefix", "p", "--batches")
    assert (result.returncode, result.stdout) == (1, b"deleted 2 values\n") and b"Revoked." in result.stderr, result


def test_batches_are_counted_after_an_interrupt():
    has_arrived, is_interrupted = threading.Event(), threading.Event()

    def wait_for_interrupt(request):
        has_arrived.set()
        is_interrupted.wait(20 * harness.slowness)
        delete_one(request)

    with endless(wait_for_interrupt) as node, start([node.port], "delete", "--prefix", "p", "--batches") as deleting:
        assert has_arrived.wait(20 * harness.slowness)
        deleting.send_signal(signal.SIGINT)
        is_interrupted.set()
        printed, errors = deleting.communicate()
    assert (deleting.returncode, printed) == (-signal.SIGINT, b"deleted 1 values\n") and b"interrupted" in errors, errors
