"""`cairn diff`, and a copy that applies what was reviewed."""
import json
import pathlib

from commands import cairn, done, ports_of
from folders import refused
from plans import comment_of, contents, ready, write


def differences(result):
    assert (result.returncode, result.stderr) == (4, b""), result
    return result.stdout


def test_two_folders(cluster, name):
    client, ports, (a, b) = ready(cluster), ports_of(cluster), (f"{name}/{folder}" for folder in "ab")
    write(client, {f"{a}/same": "1", f"{b}/same": "1"})
    client.put(f"{a}/lock", "", ttl="1h", create=True)
    assert done(cairn(ports, "diff", a, b)) == b""
    write(client, {f"{a}/gone": "", f"{a}/pool": "20", f"{b}/pool": "30", f"{b}/new": "", f"{a}/log": "info", f"{a}x": ""})
    client.put(f"{b}/log", "info", ttl="1h")
    assert differences(cairn(ports, "diff", a, b, "--keys-only")).decode().replace(f"{b}/", "").splitlines() == [
        "delete gone", "update log (gets an expiry)", "create new", "update pool"]
    assert b"- 20\n" in differences(cairn(ports, "diff", f"{a}/", f"{b}/"))
    assert json.loads(differences(cairn(ports, "diff", a, b, "--json")).splitlines()[0]) == {"change": "delete",
                                                                                             "name": f"{b}/gone"}
    refused(cairn(ports, "diff", f"{a}1", f"{b}1"), "no values", status=3)
    for wrong in ((a,), (a, ""), (a, b, "--at", "1")):
        assert cairn(ports, "diff", *wrong).returncode == 2


def test_a_folder_and_its_past(cluster, name):
    client, ports = ready(cluster), ports_of(cluster)
    then = str(write(client, {f"{name}/pool": "20"}))
    assert done(cairn(ports, "diff", name, "--at", then)) == b""
    write(client, {f"{name}/pool": "30"})
    assert differences(cairn(ports, "diff", name, "--at", then)).split() == f"update {name}/pool - 20 + 30".encode().split()


def test_a_copy_applies_what_was_reviewed(cluster, name):
    client = ready(cluster)
    ports = ports_of(cluster)
    a, b = (f"{name}/{folder}/" for folder in "ab")
    write(client, {a + "pool": "20", b + "extra": ""})
    words = ("copy", a, b, "--prune")
    summary = json.loads(done(cairn(ports_of(cluster), *words, "--dry-run", "--json")).splitlines()[-1])
    write(client, {a + "pool": "unreviewed"})
    assert cairn(ports, *words, "--planned-at", str(summary["planned_at"])).returncode == 4
    assert contents(client, b) == {"extra": ""}
    planned_at = done(cairn(ports_of(cluster), *words, "--dry-run")).partition(b"--planned-at ")[2].split()[0]
    write(client, {a + "later": "", b + "stays": ""})
    assert cairn(ports, *words, "--planned-at", planned_at).returncode == 0
    assert contents(client, b) == {"pool": "unreviewed", "stays": ""}


def test_a_reviewed_plan_without_changes_can_be_outdated(cluster, name):
    client, words = ready(cluster), ("copy", f"{name}/a/", f"{name}/b/", "--overwrite", "--planned-at")
    planned_at = str(write(client, {f"{name}/a/x": "1", f"{name}/b/x": "1"}))
    assert b"nothing to change" in done(cairn(ports_of(cluster), *words, planned_at))
    write(client, {f"{name}/b/x": "2"})
    assert cairn(ports_of(cluster), *words, planned_at).returncode == 4


def test_a_lease_is_a_difference(cluster, name):
    client = ready(cluster)
    write(client, {f"{name}/lease": "", f"{name}/a/x": "1"})
    client.put(f"{name}/b/x", "1", lease=f"{name}/lease")
    assert b"lease" in differences(cairn(ports_of(cluster), "diff", f"{name}/a", f"{name}/b"))


def test_an_edit_takes_a_comment(cluster, name, directory):
    client, editor = ready(cluster), pathlib.Path(directory, "editor")
    editor.write_text('#!/bin/sh\necho line >> "$1"\n', encoding="ascii")
    editor.chmod(0o700)
    for comment in ("created", "changed"):
        done(cairn(ports_of(cluster), "edit", name, "-m", comment, environment={"EDITOR": str(editor)}))
        assert comment_of(client, name) == comment
