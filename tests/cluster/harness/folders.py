"""Directories and folders of values for `cairn sync` and `cairn export`."""
import json
import pathlib

from commands import cairn, done, ports_of


def fill(folder, files):
    for rest, content in files.items():
        path = pathlib.Path(folder, rest)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    return str(folder)


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in pathlib.Path(folder).rglob("*") if path.is_file()}


def stored(ports, name):
    listed = map(json.loads, done(cairn(ports, "export", f"{name}/")).splitlines())
    return {value["name"].removeprefix(f"{name}/"): value for value in listed}


def refused(result, *causes, status=1):
    assert result.returncode == status and all(cause.encode() in result.stderr for cause in causes), result


def prepare(cluster):
    cluster.wait_for_transactions()
    return cluster.nodes[0].client(), ports_of(cluster)
