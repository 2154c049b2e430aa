"""cairn changes, undo, revert and forget, and --at."""
import itertools
import json
import os
import pathlib
import re
import signal
import threading
import urllib.parse

import bulk
import cluster as harness
from client import wait_until
from commands import ALL_BYTES, cairn, done, start
from folders import files_in, prepare, refused, stored
from plan_commands import before_write, last_index, lines_of, take_back
from stand_in import StandIn, proxy, small_node

ONE_NODE_IS_ENOUGH = True
ODD = os.fsdecode(b"\x1b[2J\xff")


def transact(client, *operations):
    answer = client.request("POST", "/v1/txn", {"operations": list(operations)})
    assert answer.status == 200, answer
    return answer.json["index"]


def put(name, value, **more):
    return {"put": {"name": name, "value": value, **more}}


def delete(name):
    return {"delete": {"name": name}}


def delete_prefix(client, prefix):
    return client.request("DELETE", f"/v1/values?prefix={prefix}").json["index"]


def contents(ports, name):
    return {rest: value.get("value") for rest, value in stored(ports, name).items()}


def test_changes_are_blocks(cluster, name):
    client, ports = prepare(cluster)
    first = client.put(f"{name}/a", "1").json["index"]
    second = transact(client, put(f"{name}/b", "x", ttl="1h"), delete(f"{name}/a"), put(f"{name}/c", "\x1b[2J"))
    third = int(last_index(cairn(ports, "set", f"{name}/{ODD}", "-", stdin=ALL_BYTES)))

    def shown(*more, ports=ports):
        return [re.sub(r"  \d{4}-\S+ \S+ [-+]\d{4}$", "", line)
                for line in lines_of(cairn(ports, "changes", f"{name}/", *more), name)]

    whole = [f"index {third}", "create \\x1b[2J\\xff", "", f"index {second}", "create b (with an expiry)", "delete a",
             "create c", "", f"index {first}", "create a"]
    assert shown() == shown("--since", "1h") == whole, shown()
    assert shown("--since", str(first), "--until", str(second), "--diff") == [
        f"index {second}", "create b (with an expiry)", "  + x", "delete a", "  - 1", "create c", "  + \\x1b[2J"]
    assert shown("--limit", "1", "--diff") == [*whole[:2], "    binary data: 0 B before, 256 B after"]
    with proxy(cluster.nodes[0], edit=lambda target: re.sub(r"limit=\d+", "limit=1", target)) as node:
        assert shown(ports=[node.port]) == whole and shown("--limit", "2", ports=[node.port]) == whole[:7]
    listed = [json.loads(line) for line in done(cairn(ports, "changes", f"{name}/", "--json")).splitlines()]
    assert listed == client.request("GET", f"/v1/changes?prefix={name}/").json["changes"] and len(listed) == 5
    assert shown("--by", "nobody") == []
    refused(cairn(ports, "changes", "--by", "nobody"), 'no changes by a token named "nobody"', status=0)


def test_command_lines():
    with StandIn(lambda request: request.answer(404, {"detail": "No such path."})) as node:
        def run(*words, **more):
            return cairn([node.port], *words, **more)

        for words, cause in (
                (("changes", "--since", "yesterday"), "is not a moment"), (("changes", "--by", ""), "empty"),
                (("changes", "--since", "1m", "--until", "1h"), "later than --until"), (("undo", "0"), "INDEX"),
                (("undo", "5", "--curl"), "several requests"), (("revert", "a", "--to", "5", "--curl"), "several requests"),
                (("revert", "", "--to", "5"), "--all"), (("revert", "a", "--all", "--to", "5"), "--all"),
                (("revert", "a"), "--to"), (("forget",), "--before"),
                (("get", "a", "--at", "5", "--after", "1", "--wait", "1s"), "--at")):
            refused(run(*words), cause, status=2)
        assert b"/v1/changes?prefix=a/&since=5&by=ci&" in done(run("changes", "a/", "--since", "5", "--by", "ci", "--curl"))
        assert b"""'{"before":"5"}'""" in done(run("forget", "--before", "5", "--curl"))
        local = run("get", "a", "--at", "2026-12-26 14:05", "--curl", environment={"TZ": "CET-1"})
        assert local.stderr == b"cairn: --at 2026-12-26 14:05 means 2026-12-26 14:05:00 +0100\n", local
        assert "at=2026-12-26T13:05:00." in urllib.parse.unquote(local.stdout.decode()), local
        printed = run("get", "a", "--at", "2026-12-26 14:05:00 +0100", "--curl")
        assert "at=2026-12-26T13:05:00." in urllib.parse.unquote(printed.stdout.decode()), printed
        assert done(run("complete", "rev")).startswith(b"revert\t") and b"--to\t" in done(run("complete", "revert", "--t"))
        assert not node.asked


def test_reads_at_a_moment(cluster, name, directory):
    client, ports = prepare(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/many/{i}" for i in range(1001)))
    then = str(client.put(f"{name}/a", ALL_BYTES).json["index"])
    time = client.get(f"{name}/a", "?details=true").json["time"]
    before = {words: done(cairn(ports, *words)) for words in (
        ("get", f"{name}/a"), ("list", f"{name}/"), ("export", f"{name}/"))}
    wait_until(lambda: client.put(f"{name}-clock", "").status and client.get(
        f"{name}-clock", "?details=true").json["time"] > time, 10 * harness.slowness, "the clock has advanced")
    delete_prefix(client, f"{name}/many/")
    transact(client, put(f"{name}/a", "new"), put(f"{name}/b", "new"))
    for words, output in before.items():
        assert done(cairn(ports, *words, "--at", then)).split() == output.split(), words
    assert done(cairn(ports, "get", f"{name}/a", "--at", time)) == ALL_BYTES
    done(cairn(ports, "get", f"{name}/b", "--at", then), 3)
    done(cairn(ports, "export", name, "--dir", directory, "--at", then, "--exclude", "many"))
    assert files_in(directory) == {"a": ALL_BYTES}
    refused(cairn(ports, "list", "--at", "2001-01-01"), "means 2001-01-01 00:00:00", "oldest")


@harness.quick
def test_undo_can_be_undone(cluster, name):
    client, ports = prepare(cluster)
    transact(client, put(f"{name}/a", "1"), put(f"{name}/b", "1"), put(f"{name}/same", "1"))
    index = transact(client, put(f"{name}/a", "2"), delete(f"{name}/b"), put(f"{name}/c", "2"), put(f"{name}/same", "1"))
    client.put(f"{name}/ab", "later")
    after = stored(ports, name)
    difference = ["update a", "  - 2", "  + 1", "create b", "  + 1", "delete c", "  - 2"]
    assert lines_of(cairn(ports, "undo", str(index), "--dry-run", "--diff"), name) == [
        *difference, "would create 1, update 1, delete 1; 1 unchanged"]
    assert stored(ports, name) == after
    result = cairn(ports, "undo", str(index), "--diff")
    undone = last_index(result)
    assert lines_of(result, name) == [*difference, f"created 1, updated 1, deleted 1 at index {undone}; 1 unchanged"]
    assert contents(ports, name) == {"a": "1", "ab": "later", "b": "1", "same": "1"}
    assert done(cairn(ports, "undo", str(index))) == b"nothing to change; 4 unchanged\n"
    *changes, counts = map(json.loads, done(cairn(ports, "undo", undone, "--json")).splitlines())
    assert changes[0] == {"change": "update", "name": f"{name}/a"} and counts["index"] > int(undone), counts
    assert contents(ports, name) == {rest: value["value"] for rest, value in after.items()}
    refused(cairn(ports, "undo", "1"), "no value was changed at index 1", status=3)
    ahead = cairn(ports, "undo", "99999999", "--json")
    assert (ahead.returncode, json.loads(ahead.stdout)["reason"]) == (3, "index_too_old"), ahead


def test_any_bytes_come_back(cluster, name):
    client, ports = prepare(cluster)
    large = ALL_BYTES * 2100
    done(cairn(ports, "set", f"{name}/{ODD}", "-", stdin=ALL_BYTES))
    for i in range(2):
        then = client.put(f"{name}/{i}", large).json["index"]
    done(cairn(ports, "undo", str(delete_prefix(client, f"{name}/"))))
    assert done(cairn(ports, "get", f"{name}/{ODD}")) == ALL_BYTES and done(cairn(ports, "get", f"{name}/1")) == large
    done(cairn(ports, "delete", f"{name}/{ODD}"))
    client.put(f"{name}/1", large[1:])
    assert b"\x1b" not in done(cairn(ports, "revert", name, "--to", str(then)))
    assert done(cairn(ports, "get", f"{name}/{ODD}")) == ALL_BYTES and done(cairn(ports, "get", f"{name}/1")) == large


def test_undo_checks_all_names_first(cluster, name):
    client, ports = prepare(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/{i:03}" for i in range(200)))
    index = str(delete_prefix(client, f"{name}/"))
    client.put(f"{name}/199", "brief")
    client.delete(f"{name}/199")
    bulk.write(cluster.nodes[0], [f"{name}/busy"] * 1100)  # more than a page of other changes
    with small_node(cluster.nodes[0]) as node:
        for through, more in itertools.product((ports, [node.port]), ((), ("--dry-run",))):
            refused(cairn(through, "undo", index, *more), '/199" has changed since', "nothing was changed",
                    f"cairn revert {name}/ --to {int(index) - 1} --dry-run", status=4)
    assert list(stored(ports, name)) == ["busy"]


def test_undo_never_suggests_reverting_everything(cluster, name):
    client, ports = prepare(cluster)
    for names in ([name], [f"{name}/a", f"{name}-other/a"]):
        index = transact(client, *(put(each, "1") for each in names))
        client.put(names[0], "2")
        result = cairn(ports, "undo", str(index))
        refused(result, f"cairn revert FOLDER --to {index - 1}", f"cairn get NAME --at {index - 1}", status=4)
        assert b"--all" not in result.stderr, result


def test_a_write_in_between_is_not_overwritten(cluster, name):
    client, ports = prepare(cluster)
    for command in ("undo", "revert"):
        then = client.put(f"{name}/a", "1").json["index"]
        index = client.put(f"{name}/a", "2").json["index"]
        words = (str(index),) if command == "undo" else (name, "--to", str(then))
        with proxy(cluster.nodes[0], before_write(1, lambda _: client.put(f"{name}/a", "theirs"))) as node:
            refused(cairn([node.port], command, *words), f'changed "{name}/a" meanwhile', "nothing was changed", status=4)
        assert contents(ports, name) == {"a": "theirs"}


def test_a_revert_can_be_repeated_beside_a_lock(cluster, name):
    client, ports = prepare(cluster)
    then = str(transact(client, put(f"{name}/a", "1")))
    transact(client, put(f"{name}/a", "2"), put(f"{name}/lock", "x", ttl="1h", create=True))
    for _ in range(2):
        assert b"left out" in done(cairn(ports, "revert", f"{name}/", "--to", then))
        assert contents(ports, name) == {"a": "1", "lock": "x"}
    done(cairn(ports, "revert", f"{name}/lock", "--to", then), 1)


def test_locks_and_leases_are_left_out(cluster, name):
    client, ports = prepare(cluster)
    client.put(f"{name}/released", "x", ttl="1h", create=True)
    client.put(f"{name}/tied", "x", lease=f"{name}/released")
    then = transact(client, put(f"{name}/plain", "1"), put(f"{name}/taken", "1"))
    transact(client, delete(f"{name}/taken"))
    index = transact(client, delete(f"{name}/released"), put(f"{name}/plain", "2"), put(f"{name}/owner", "x"),
                     put(f"{name}/taken", "x", ttl="1h", create=True))
    client.put(f"{name}-outside", "x", lease=f"{name}/owner")
    client.put(f"{name}/taken", "again", ttl="1h", prev_index=index)
    expected = ["left out owner (is the lease of other values)", "update plain", "left out released (was a lock)",
                "left out taken (is a lock)", "left out tied (was tied to a lease that has ended)"]
    for words in (("revert", name, "--to", str(then), "--dry-run"), ("undo", str(index))):
        *lines, summary = lines_of(cairn(ports, *words, "--keys-only"), name)
        assert lines == expected and summary.endswith("; 4 left out"), (lines, summary)
    assert contents(ports, name) == {"owner": "x", "plain": "1", "taken": "again"}
    assert client.get(f"{name}-outside").status == 200
    client.put(f"{name}/brief", "x", ttl="50ms")
    wait_until(lambda: b"expire " in cairn(ports, "changes", f"{name}/brief").stdout, 10 * harness.slowness, "it expires")
    expiry = json.loads(done(cairn(ports, "changes", f"{name}/brief", "--limit", "1", "--json")))["index"]
    assert b"/brief (would have expired by now)" in done(cairn(ports, "undo", str(expiry)), 1)
    assert client.get(f"{name}/brief").status == 404


@harness.quick
def test_revert_keeps_to_its_folder(cluster, name):
    client, ports = prepare(cluster)
    folder = f"{name}/prod"
    earlier = {f"prod/{rest}": "1" for rest in ("a", "b", "same", "é")}
    then = transact(client, *(put(f"{name}/{rest}", value) for rest, value in earlier.items()))
    transact(client, put(f"{folder}/a", "2"), delete(f"{folder}/b"), delete(f"{folder}/é"), put(f"{folder}/z", "2"),
             put(f"{folder}uction/a", "2"), put(folder, "2"))
    changed = contents(ports, name)
    index = last_index(cairn(ports, "revert", folder, "--to", str(then)))
    assert contents(ports, name) == {"prod": "2", "production/a": "2", **earlier}
    assert done(cairn(ports, "revert", folder, "--to", str(then))) == b"nothing to change; 4 unchanged\n"
    done(cairn(ports, "undo", index))
    assert contents(ports, name) == changed
    refused(cairn(ports, "revert", f"{folder}/none", "--to", str(then)), "there are no values under", status=3)
    assert f"delete {folder}\n".encode() in cairn(ports, "revert", "--all", "--to", str(then), "--dry-run").stdout


def test_steps_say_how_far_they_got(cluster, name):
    client, ports = prepare(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/{i:03}" for i in range(300)))
    index = delete_prefix(client, f"{name}/")
    with small_node(cluster.nodes[0], before_write(3, lambda _: client.put(f"{name}/299", "theirs"))) as node:
        refused(cairn([node.port], "undo", str(index), "--atomic"), "300 changes are too many")
        result = cairn([node.port], "undo", str(index))
    refused(result, "they take several", '/299" meanwhile', "256 of 300 changes were applied",
            f"see cairn revert {name}/ --to {index - 1}")
    assert len(stored(ports, name)) == 257
    take_back(ports, result)
    assert contents(ports, name) == {"299": "theirs"}

    has_arrived, is_interrupted = threading.Event(), threading.Event()

    def wait_for_interrupt(_):
        has_arrived.set()
        is_interrupted.wait(20 * harness.slowness)

    revert = ("revert", name, "--to", str(index - 1), "--keys-only")
    with small_node(cluster.nodes[0], before_write(1, wait_for_interrupt)) as node, start([node.port], *revert) as reverting:
        assert has_arrived.wait(20 * harness.slowness)
        reverting.send_signal(signal.SIGINT)
        is_interrupted.set()
        errors = reverting.communicate()[1]
    assert reverting.returncode == -signal.SIGINT and b"128 of 300 changes were applied" in errors, errors
    assert cairn(ports, *revert).returncode == 0
    assert contents(ports, name) == {f"{i:03}": "x" for i in range(300)}


def test_a_lost_response_is_applied_once(cluster, name):
    client, ports = prepare(cluster)
    client.put(f"{name}/a", "1")
    index = client.put(f"{name}/a", "2").json["index"]

    def apply_and_fail(request):
        key = {"Idempotency-Key": request.headers["Idempotency-Key"]}
        assert client.request("POST", request.path, json.loads(request.body), key).status == 200
        request.answer(503, {"outcome": "unknown"})
        return True

    with proxy(cluster.nodes[0], before_write(1, apply_and_fail)) as node:
        undone = last_index(cairn([node.port, *ports], "undo", str(index)))
    assert stored(ports, name)["a"] == {"name": f"{name}/a", "value": "1", "index": int(undone)}


def test_rights_quotas_and_forget(make_cluster):
    cluster = make_cluster(1)
    _, ports = prepare(cluster)
    cluster.require_tokens()
    client, admin = cluster.nodes[0].client(), {"CAIRN_TOKEN": cluster.token}
    team, partial = ({"CAIRN_TOKEN": cluster.create_token(*grants)[0]} for grants in (
        ["write a/"], ["read a/", "write a/0"]))
    grants = [{"access": "write", "prefix": "a/", "max_bytes": 30_000}]
    small = {"CAIRN_TOKEN": client.request("POST", "/v1/tokens", {"name": "small", "grants": grants}).json["token"]}
    both = transact(client, put("a/secret", "hunter2"), put("b/hidden", "x"))
    assert lines_of(cairn(ports, "changes", "--by", "tests", environment=team), "a")[1:] == ["create secret"]
    assert b"  by tests\n" in done(cairn(ports, "changes", environment=team))
    for first in (0, 100):
        then = transact(client, *(put(f"a/{i:03}", "x") for i in range(first, first + 100)))
    index = delete_prefix(client, "a/")
    with small_node(cluster.nodes[0]) as node:
        for through in (ports, [node.port]):
            refused(cairn(through, "undo", str(both), environment=team), "can't read 1 of the changes")
            refused(cairn(through, "undo", str(index), environment=partial), "nothing was changed")
            refused(cairn(through, "undo", str(index), environment=small), "30000 bytes", "nothing was changed")
            refused(cairn(through, "undo", str(index), "--dry-run", environment=small), "30000 bytes")
    assert done(cairn(ports, "list", "a/", "--keys-only", environment=admin)) == b""
    # The folder is over its quota in between, unless the deletion comes first.
    transact(client, put("a/z", "x" * 100_000))
    grants[0]["max_bytes"] = 50_000
    enough = {"CAIRN_TOKEN": client.request("POST", "/v1/tokens", {"name": "enough", "grants": grants}).json["token"]}
    with small_node(cluster.nodes[0]) as node:
        result = cairn([node.port], "revert", "a", "--to", str(then), environment=enough)
    assert b"created 201, updated 0, deleted 1" in result.stdout, result

    index = last_index(cairn(ports, "set", "a/secret", "new", environment=admin))
    refused(cairn(ports, "forget", "--before", index, environment=team), "token")
    erased = done(cairn(ports, "forget", "--before", index, environment=admin))
    assert erased == f"erased the history up to index {index}\n".encode()
    result = cairn(ports, "changes", "--diff", environment=admin)
    assert (result.returncode, result.stdout) == (0, b"") and f"begins after index {index}".encode() in result.stderr, result
    refused(cairn(ports, "undo", index, environment=admin), "oldest")

    later = client.put("a/later", "x").json["index"]
    result = cairn(ports, "changes", "--since", "1h", environment=admin)
    refused(result, f"begins after index {index}", status=0)
    assert re.findall(r"^index (\d+)", result.stdout.decode(), re.MULTILINE) == [str(later)], result
    for words in (("changes", "--since", str(then)), ("changes", "--since", "1h", "--json"),
                  ("changes", "--since", "2h", "--until", "1h"), ("get", "a/later", "--at", "1h"),
                  ("revert", "a", "--to", "1h")):
        refused(cairn(ports, *words, environment={**admin, "TZ": "CET-1"}), f"oldest moment is index {index}", " +0100.")


@harness.store_variant
def test_one_command_takes_back_all_batches(cluster, name, directory):
    client, ports = prepare(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/{i:03}" for i in range(100, 400)))
    for i in range(300):
        pathlib.Path(directory, f"{i:03}").write_text("new")
    lines = "".join(json.dumps({"name": f"{name}/{i:03}", "value": "new"}) + "\n" for i in range(300)).encode()
    for words in (("sync", directory, name, "--prune"), ("import", "--replace")):
        before = contents(ports, name)
        with small_node(cluster.nodes[0], before_write(2, lambda _: client.put(f"{name}/by-{words[0]}", "theirs"))) as node:
            result = cairn([node.port], *words, stdin=lines)
        after = contents(ports, name)
        assert result.returncode == 0 and after["000"] == after["299"] == "new", result
        with small_node(cluster.nodes[0]) as node:
            undone = take_back([node.port], result)
            assert contents(ports, name) == {**before, f"by-{words[0]}": "theirs"}
            redone = take_back([node.port], undone)
        assert contents(ports, name) == after
        take_back(ports, redone)


@harness.long
def test_deleting_in_batches_can_be_taken_back(cluster, name):
    _, ports = prepare(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/{i:05}" for i in range(10_500)))
    before = contents(ports, name)
    take_back(ports, cairn(ports, "delete", "--prefix", f"{name}/", "--batches"))
    assert contents(ports, name) == before


def test_undo_of_several_indexes(cluster, name):
    client, ports = prepare(cluster)
    first, second, third = (str(client.put(f"{name}/a", value).json["index"]) for value in "123")
    refused(cairn(ports, "undo", first, third), f"has changed since: index {second}", status=4)
    assert cairn(ports, "undo", "999999999").returncode == 3
    for words in ((), ("5-4",), ("4-",), ("3-5", "5"), ("--last", ""), ("--last", "a", "b")):
        done(cairn(ports, "undo", *words), 2)
    done(cairn(ports, "undo", f"{second}-{third}"))
    assert contents(ports, name) == {"a": "1"}
    index = transact(client, *(put(f"{name}/{i:02}", "x") for i in range(30)))
    client.put(f"{name}/tied", "x", lease=f"{name}/20")
    done(cairn(ports, "undo", str(index)))
    assert list(contents(ports, name)) == ["20", "a", "tied"]


def test_undo_last_and_revert_of_one_value(cluster, name):
    client, ports = prepare(cluster)
    refused(cairn(ports, "undo", "--last", name), "no write under", status=3)
    then = str(client.put(f"{name}/db", "1").json["index"])
    for rest, value in (("db", "2"), ("db", "3"), ("db2", "kept"), ("db2", "wrong")):
        client.put(f"{name}/{rest}", value)
    done(cairn(ports, "undo", "--last"))
    done(cairn(ports, "undo", "--last", f"{name}/db"))
    assert contents(ports, name) == {"db": "2", "db2": "kept"}
    done(cairn(ports, "revert", f"{name}/db", "--to", then))
    assert contents(ports, name) == {"db": "1", "db2": "kept"}
    done(cairn(ports, "revert", f"{name}/db2", "--to", then))
    client.put(f"{name}/db/later", "kept")
    done(cairn(ports, "revert", f"{name}/db", "--to", then))
    assert contents(ports, name) == {"db": "1", "db/later": "kept"}


def test_an_added_ttl_is_taken_back(cluster, name):
    client, ports = prepare(cluster)
    then = str(client.put(name, "1").json["index"])
    for ttl in ("1h", "20ms"):
        for words in (("undo", "--last", name), ("revert", name, "--to", then)):
            assert client.request("PATCH", f"/v1/values/{name}", {"ttl": ttl}).status == 200
            wait_until(lambda: ttl == "1h" or b"expire " in cairn(ports, "changes", name, "--limit", "1").stdout,
                       10 * harness.slowness, "it expires")
            done(cairn(ports, *words))
            value = client.get(name).json
            assert value["value"] == "1" and "expire" not in value, (ttl, words, value)


def test_import_writes_only_what_differs(cluster, name):
    client, ports = prepare(cluster)
    transact(client, *(put(f"{name}/{i}", "x") for i in range(14)), put(f"{name}/brief", "x", ttl="1h"))
    exported = done(cairn(ports, "export", f"{name}/"))
    index = transact(client, put(f"{name}/1", "other"), put(f"{name}/2", "x", ttl="1h"))
    assert done(cairn(ports, "import", "--replace", "--dry-run", stdin=exported)).count(b"replace " + name.encode()) == 2
    assert done(cairn(ports, "import", "--replace", stdin=exported)) == b"imported 2 values, kept 13 that are equal\n"
    assert [rest for rest, value in stored(ports, name).items() if value["index"] > index] == ["1", "2"]


def test_undo_last_warns_of_earlier_batches():
    def change(index):
        return {"index": index, "type": "created", "name": "a", "value": "x", "time": "2026-01-01T00:00:00.000Z"}

    def respond(request):
        changes = [change(8)] * 128 if "until=8" in request.path else [] if "since=9" in request.path else [change(9)]
        if request.path.startswith("/v1/undo"):
            request.answer(200, {"index": 10, "changes": [], "skipped": [], "steps": "any"})
            return
        request.answer(200, {"changes": changes, "values": [], "index": 10, "cluster_id": "1" * 16, "store": "default"})

    with StandIn(respond) as node:
        refused(cairn([node.port], "undo", "--last"), "takes back one transaction", status=0)
