"""Commands that bring values to files and back: export, import, backup, edit; and watch --exec."""
import json
import os
import subprocess

import cluster as harness
from client import wait_until
from commands import cairn, done, ports_of


def exported(cluster, prefix):
    return done(cairn(ports_of(cluster), "export", prefix))


@harness.quick
def test_what_is_exported_can_be_imported(cluster, name):
    client = cluster.nodes[0].client()
    for i in range(250):  # more than a page, and than a transaction
        assert client.put(f"{name}/{i:03}", f"{i}\n").status == 201
    assert client.put(f"{name}/bytes", b"\x00\xff").status == 201
    assert client.put(f"{name}/short", "x", ttl="100s").status == 201
    lines = exported(cluster, f"{name}/")
    assert len(lines.splitlines()) == 252
    expired = json.loads(lines.splitlines()[-1]) | {"name": f"{name}/gone", "expire": "2020-01-01T00:00:00Z"}
    lines += json.dumps(expired).encode() + b"\n"
    assert client.request("DELETE", f"/v1/values?prefix={name}/").status == 200
    assert client.put(f"{name}/007", "newer").status == 201
    told = done(cairn(ports_of(cluster), "import", stdin=lines))
    assert told == b"imported 251 values, kept 1 that exist, left out 1 that have expired\n", told
    assert client.get(f"{name}/007").json["value"] == "newer"
    assert client.get(f"{name}/249").json["value"] == "249\n"
    assert "expire" in client.get(f"{name}/short").json
    done(cairn(ports_of(cluster), "import", "--replace", stdin=lines))
    assert client.get(f"{name}/007").json["value"] == "7\n"

    def without_index(text):
        return [{k: v for k, v in json.loads(line).items() if k not in ("index", "expire")}
                for line in text.splitlines() if b"/gone" not in line]

    assert without_index(exported(cluster, f"{name}/")) == without_index(lines)
    refused = cairn(ports_of(cluster), "import", stdin=b'{"name":"a"}\n')
    assert refused.returncode == 1 and b"line 1" in refused.stderr, refused


def test_a_backup_is_whole(cluster, name, directory):
    assert cluster.nodes[0].client().put(name, "x").status == 201
    path = os.path.join(directory, "backup")
    assert done(cairn(ports_of(cluster), "backup", path)).startswith(b"wrote ")
    assert os.stat(path).st_mode & 0o777 == 0o600 and os.listdir(directory) == ["backup"]
    restored = subprocess.run([harness.binary, "restore", path, "--data-dir", os.path.join(directory, "data")],
                              capture_output=True, check=False)
    assert restored.returncode == 0, restored
    missing = cairn(ports_of(cluster), "backup", os.path.join(directory, "no", "backup"))
    assert missing.returncode == 1, missing


def test_a_value_is_edited(cluster, name, directory):
    client = cluster.nodes[0].client()
    editor = os.path.join(directory, "editor")

    def edit(script, **options):
        with open(editor, "w", encoding="ascii") as file:
            file.write(f"#!/bin/sh\n{script}\n")
        os.chmod(editor, 0o700)
        return cairn(ports_of(cluster), "edit", name, environment={"EDITOR": editor, "TMPDIR": directory}, **options)

    assert done(edit('echo first > "$1"')).startswith(b"created")
    assert client.get(name).json["value"] == "first"  # without the line end of the editor
    assert client.put(name, "second", ttl="100s").status == 200
    done(edit("sed -i s/second/third/ \"$1\""))
    edited = client.get(name).json
    assert edited["value"] == "third" and "expire" in edited, edited
    assert done(edit("true")) == b"not changed\n"
    assert edit("exit 1").returncode == 1 and client.get(name).json["value"] == "third"
    # Somebody else is faster.
    taken = edit(f'echo mine > "$1"; {harness.binary} set {name} theirs --endpoint 127.0.0.1:{ports_of(cluster)[0]}')
    assert taken.returncode == 4 and client.get(name).json["value"] == "theirs", taken
    kept = taken.stderr.decode().strip().rsplit(" ", 1)[1]
    with open(kept, encoding="ascii") as file:
        assert file.read() == "mine\n"


@harness.quick
def test_a_command_runs_for_each_update(cluster, name, directory):
    client = cluster.nodes[0].client()
    seen = os.path.join(directory, "seen")
    assert client.put(name, "one").status == 201
    watching = subprocess.Popen(
        [harness.binary, "watch", name, "--exec", f'[ "$CAIRN_INDEX" -gt 0 ] && (cat; echo " $CAIRN_NAME $CAIRN_DELETED") >> {seen}', "--count", "3",
         "--endpoint", f"127.0.0.1:{ports_of(cluster)[0]}"], stdin=subprocess.DEVNULL)

    def told():
        try:
            with open(seen, encoding="ascii") as file:
                return file.read().splitlines()
        except FileNotFoundError:
            return []

    for value, expected in (("two", f"one {name} "), (None, f"two {name} "), (None, f" {name} 1")):
        wait_until(lambda e=expected: e in told(), 10, f"the command got {expected!r}")
        if value:
            assert client.put(name, value).status == 200
        elif client.get(name).status == 200:
            assert client.delete(name).status == 200
    assert watching.wait(10) == 0


def test_options_before_the_command_and_mistyped_ones(cluster, name):
    port = ports_of(cluster)[0]
    before = subprocess.run([harness.binary, "--timeout=5s", "--endpoint", f"127.0.0.1:{port}", "set", "--", name, "-5"],
                            capture_output=True, check=False)
    assert before.returncode == 0, before
    assert cluster.nodes[0].client().get(name).json["value"] == "-5"
    mistyped = subprocess.run([harness.binary, "stats"], capture_output=True, check=False)
    assert mistyped.returncode == 2 and b"did you mean status?" in mistyped.stderr, mistyped
