"""cairn copy and cairn rename."""
import json

import cluster as harness
import plans
from commands import cairn, done, ports_of
from folders import refused
from plan_commands import before_write, last_index, lines_of
from plans import numbered
from stand_in import StandIn, small_node


def prepare_folders(client, folder):
    values = {"a/new": "1", "a/other": "1", "a/same": "1", "ab": "1", "b/other": "2", "b/same": "1", "b/extra": "2"}
    plans.write(client, {f"{folder}/{rest}": value for rest, value in values.items()})
    return values


@harness.quick
def test_copy_a_folder(cluster, name):
    client, ports, folder = plans.ready(cluster), ports_of(cluster), name
    before, words = prepare_folders(client, folder), ("copy", f"{folder}/a", f"{folder}/b")
    *lines, left_out, summary = lines_of(cairn(ports, *words, "--dry-run", "--diff"), folder)
    assert lines == ["create b/new", "  + 1"] and left_out.startswith("left out b/other ("), (lines, left_out)
    counted, _, advice = summary.partition("; --planned-at ")
    assert counted == "would create 1, update 0, delete 0; 1 unchanged; 1 left out"
    assert advice.endswith(" applies this plan"), summary
    assert plans.contents(client, f"{folder}/") == before
    refused(cairn(ports, *words), "add --overwrite", status=0)
    assert plans.contents(client, f"{folder}/") == {**before, "b/new": "1"}
    change, counts = map(json.loads, done(cairn(ports, *words, "--overwrite", "--json")).splitlines())
    assert change == {"change": "update", "name": f"{folder}/b/other"} and counts["unchanged"] == 2, counts
    assert done(cairn(ports, *words)) == b"nothing to change; 3 unchanged\n"


@harness.quick
def test_rename_a_folder(cluster, name):
    client, ports, folder = plans.ready(cluster), ports_of(cluster), name
    before, words = prepare_folders(client, folder), ("rename", f"{folder}/a/", f"{folder}/b")
    result = cairn(ports, *words)
    refused(result, f'"{folder}/b/other" ', "nothing was changed", "add --overwrite", status=4)
    assert result.stdout == b"" and plans.contents(client, f"{folder}/") == before
    assert json.loads(cairn(ports, *words, "--json").stdout)["change"] == "conflict"
    result = cairn(ports, *words, "--overwrite", "--diff")
    assert lines_of(result, folder) == [
        "create b/new", "  + 1", "delete a/new", "update b/other", "  - 2", "  + 1", "delete a/other", "delete a/same",
        f"created 1, updated 1, deleted 3 at index {last_index(result)}; 1 unchanged"]
    assert plans.contents(client, f"{folder}/") == {
        "ab": "1", "b/new": "1", "b/other": "1", "b/same": "1", "b/extra": "2"}
    done(cairn(ports, "undo", last_index(result)))
    assert plans.contents(client, f"{folder}/") == before


def test_command_lines_of_copy(cluster, name):
    with StandIn(lambda request: request.answer(500, {})) as node:
        for words in ((), ("a",), ("", "b"), ("a", ""), ("a", "b", "--curl"), ("a", "b" * 4097)):
            assert cairn([node.port], "copy", *words).returncode == 2, words
        assert not node.asked
    plans.write(plans.ready(cluster), {name: "1"})
    for words in (("copy", name), ("rename", "-m", "why", "a", name)):
        assert done(cairn(ports_of(cluster), "complete", *words)) == f"{name}\n".encode()


def test_steps_keep_a_value_and_its_source_together(cluster, name):
    client = plans.ready(cluster)
    for command in ("copy", "rename"):
        source, target = f"{name}/{command}/a/", f"{name}/{command}/b/"
        plans.write(client, numbered(source, 200, "mine"))
        step = 2 if command == "copy" else 3  # a renamed value counts twice
        interfere = before_write(step, lambda _, source=source: client.put(f"{source}00150", "theirs"))
        with small_node(cluster.nodes[0], interfere) as node:
            refused(cairn([node.port], command, source, target), f'"{source}00150" meanwhile',
                    "128 of 200 changes" if command == "copy" else "256 of 400 changes")
            assert plans.contents(client, target) == numbered("", 128, "mine")
            assert len(plans.contents(client, source)) == (200 if command == "copy" else 72)
            assert cairn([node.port], command, source, target).returncode == 0
        assert plans.contents(client, target) == {**numbered("", 200, "mine"), "00150": "theirs"}


@harness.long
def test_a_renamed_value_counts_twice(cluster, name):
    client, ports = plans.ready(cluster), ports_of(cluster)
    plans.write(client, numbered(f"{name}/a/", 5001, "x"))
    for more in (("--dry-run",), ()):
        done(cairn(ports, "copy", f"{name}/a/", f"{name}/b/", "--atomic", *more))
        refused(cairn(ports, "rename", f"{name}/a/", f"{name}/c/", "--atomic", *more), "too many", "nothing was changed")
    refused(cairn(ports, "rename", f"{name}/a/", f"{name}/c/"), "they take several", status=0)
    assert plans.contents(client, f"{name}/") == {**numbered("b/", 5001, "x"), **numbered("c/", 5001, "x")}
