"""`cairn diff`, and the comment of an edit. The rules of diff are in tests/scripts/commands."""
import pathlib

from commands import cairn, done, ports_of
from plans import comment_of, ready, write


def differences(result):
    assert (result.returncode, result.stderr) == (4, b""), result
    return result.stdout


def test_a_folder_and_its_past(cluster, name):
    client, ports = ready(cluster), ports_of(cluster)
    then = str(write(client, {f"{name}/pool": "20"}))
    assert done(cairn(ports, "diff", name, "--at", then)) == b""
    write(client, {f"{name}/pool": "30"})
    assert differences(cairn(ports, "diff", name, "--at", then)).split() == f"update {name}/pool - 20 + 30".encode().split()


def test_an_edit_takes_a_comment(cluster, name, directory):
    client, editor = ready(cluster), pathlib.Path(directory, "editor")
    editor.write_text('#!/bin/sh\necho line >> "$1"\n', encoding="ascii")
    editor.chmod(0o700)
    for comment in ("created", "changed"):
        done(cairn(ports_of(cluster), "edit", name, "-m", comment, environment={"EDITOR": str(editor)}))
        assert comment_of(client, name) == comment
