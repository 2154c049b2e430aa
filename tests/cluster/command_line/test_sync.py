"""cairn sync and cairn export --dir."""
import contextlib
import json
import os
import pathlib

import cluster as harness
from commands import ALL_BYTES, cairn, done
from folders import files_in, fill, prepare, refused, stored
from stand_in import StandIn, small_node

ONE_NODE_IS_ENOUGH = True


@harness.quick
def test_only_differences_are_written_in_one_transaction(cluster, name, directory):
    client, ports = prepare(cluster)
    lines = "".join(f"line {i}\n" for i in range(20))
    fill(directory, {"db/host": b"db1\n", "same": b"x", "old": b"x", "conf": lines.encode(),
                     ".git/HEAD": b"x", "a/.git": b"x"})
    client.put(f"{name}2/other", "x")
    drift = cairn(ports, "sync", directory, name, "--dry-run")
    assert (drift.returncode, drift.stderr) == (4, b"") and not stored(ports, name), drift
    done(cairn(ports, "sync", directory, name))
    before = stored(ports, name)
    assert sorted(before) == ["conf", "db/host", "old", "same"]
    assert done(cairn(ports, "sync", directory, name, "--dry-run", "--prune")) == b"nothing to change; 4 unchanged\n"
    os.remove(os.path.join(directory, "old"))
    assert b"kept 1 without a file" in done(cairn(ports, "sync", directory, name))
    assert stored(ports, name) == before
    changed = lines.replace("line 1\n", "").replace("line 15", "\x1b[2J")
    fill(directory, {"db/host": b"db1", "conf": changed.encode(), "new": b"\0"})
    assert b"db1" not in cairn(ports, "sync", directory, name, "--dry-run", "--keys-only").stdout
    shown = done(cairn(ports, "sync", directory, name, "--prune", "--diff")).decode().replace(f"{name}/", "")
    after = stored(ports, name)
    index = after["new"]["index"]
    assert shown.splitlines() == [
        "update conf", "    line 0", "  - line 1", "    line 2", "    line 3", "    …", "    line 13", "    line 14",
        "  - line 15", "  + \\x1b[2J", "    line 16", "    line 17", "update db/host", "  - db1", "  + db1 (no line end)",
        "create new", "    binary data: 0 B before, 1 B after", "delete old", "  - x",
        f"created 1, updated 2, deleted 1 at index {index}; 1 unchanged"], shown
    assert {rest: value["index"] for rest, value in after.items()} == {
        "conf": index, "db/host": index, "new": index, "same": before["same"]["index"]}
    assert client.get(f"{name}2/other").status == 200
    refused(cairn(ports, "sync", directory, "", "--prune"), "needs a PREFIX", status=2)
    os.mkdir(empty := os.path.join(directory, "empty"))
    refused(cairn(ports, "sync", empty, name, "--prune"), "--allow-empty")
    assert b"deleted 4" in done(cairn(ports, "sync", empty, name, "--prune", "--allow-empty"))


def test_another_writer_makes_it_fail(cluster, name, directory):
    client, ports = prepare(cluster)
    for rest in ("changed", "large", "pruned"):
        client.put(f"{name}/{rest}", "x" * (40_000 if rest == "large" else 1))
    fill(directory, {"changed": b"mine", "large": b"mine", "created": b"mine"})
    for rest in ("large", "changed", "pruned", "created"):
        def interfere(request, rest=rest):
            if request.command == "POST":
                client.put(f"{name}/{rest}", "theirs")
            answer = client.request(request.command, request.path, json.loads(request.body) if request.body else None)
            request.answer(answer.status, answer.body)

        with StandIn(interfere) as node:
            result = cairn([node.port], "sync", directory, name, "--prune")
        refused(result, f'changed "{name}/{rest}" meanwhile', "nothing was changed", status=4)
        assert "mine" not in [value["value"] for value in stored(ports, name).values()]


def test_a_large_change_is_announced(cluster, name, directory):
    _, ports = prepare(cluster)
    with small_node(cluster.nodes[0]) as node:
        small = [node.port]
        fill(directory, {f"{i:03}": b"1" for i in range(129)})
        refused(cairn(small, "sync", directory, name, "--atomic"), "129 changes are too many", "nothing was changed")
        fill(directory, {"zz": b"x" * (2**20 + 1)})
        for through in (small, ports):
            refused(cairn(through, "sync", directory, name, "--keys-only"), '"zz" has 1.0 MiB', "too large",
                    "nothing was changed")
        assert not stored(ports, name)
        os.remove(os.path.join(directory, "zz"))
        result = cairn(small, "sync", directory, name, "--json")
        assert result.returncode == 0 and b"they take several" in result.stderr, result
        first, *_, counts = map(json.loads, result.stdout.splitlines())
        assert first == {"change": "create", "name": f"{name}/000"} and counts["created"] == 129 == len(stored(ports, name))
        fill(directory, {f"{i:03}": b"2" for i in range(128)})
        done(cairn(small, "sync", directory, name, "--atomic"))


def test_large_values_are_replaced_at_once(cluster, name, directory):
    client, ports = prepare(cluster)
    for small in (0, 200):  # without and with the request for the cluster's limits
        for i in range(5):  # more than a transaction may return
            client.put(f"{name}/{i}", "x" * 900_000)
        done(cairn(ports, "sync", fill(directory, {str(i): b"small" for i in range(5 + small)}), name, "--atomic"))


def test_run_needs_the_right_to_read(make_cluster):
    cluster = make_cluster(1)
    _, ports = prepare(cluster)
    reader = {"CAIRN_TOKEN": cluster.require_tokens().create_token("read app/")[0]}
    refused(cairn(ports, "run", "other", "--", "true", environment=reader), "token", status=125)


def test_a_named_pipe_is_refused(cluster, name, directory):
    _, ports = prepare(cluster)
    os.mkfifo(os.path.join(fill(directory, {"new": b"x"}), "pipe"))
    refused(cairn(ports, "sync", directory, name, "--prune"), "pipe: is neither", "nothing was changed")
    assert not stored(ports, name)


def test_export_is_the_inverse(cluster, name, directory):
    client, ports = prepare(cluster)
    files = {"bytes": ALL_BYTES, "a b/ü\n": b"", os.fsdecode(b"\xff"): b"x", "..x": b"x",
             "was-file/a": b"x", "was-folder": b"x"}
    done(cairn(ports, "sync", fill(os.path.join(directory, "in"), files), name))
    out = pathlib.Path(directory, "new", "out")
    export = ("export", name, "--dir", str(out))
    assert cairn(ports, *export, "--dry-run").returncode == 4 and not out.exists()
    done(cairn(ports, *export))
    assert files_in(out) == files
    (out / "bytes").chmod(0o640)
    untouched = (out / "..x").stat()
    client.put(f"{name}/bytes", "new")
    (out / "was-file/a").unlink()
    (out / "was-file").rmdir()
    (out / "was-folder").unlink()
    fill(out, {"was-file": b"x", "was-folder/deep/a": b"x", ".git/HEAD": b"x"})
    refused(cairn(ports, *export), "is a file, not a folder", "is a folder", "no file was changed")
    done(cairn(ports, *export, "--prune"))
    assert files_in(out) == {**files, "bytes": b"new", ".git/HEAD": b"x"}
    assert (out / "bytes").stat().st_mode & 0o777 == 0o640 and (out / "..x").stat().st_ino == untouched.st_ino
    refused(cairn(ports, "export", f"{name}-typo", "--dir", str(out), "--prune"), "would delete every file")
    with contextlib.chdir(out / "was-file"):
        refused(cairn(ports, *export, "--prune"), "current folder or above")
    done(cairn(ports, "export", f"{name}-typo", "--dir", str(out), "--prune", "--allow-empty"))
    assert os.listdir(out) == [".git"]
