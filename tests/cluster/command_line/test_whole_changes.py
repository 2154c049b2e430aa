"""Commands write a change in one transaction wherever it fits, and in steps beyond that."""
import json
import pathlib

import cluster as harness
import greedy
import plans
from commands import cairn, done, ports_of
from folders import refused
from plan_commands import before_write, last_index, take_back
from plans import OPERATIONS_MAX, numbered
from stand_in import StandIn, proxy, small_node


def settings(directory, count, value):
    path = pathlib.Path(directory, "settings.env")
    path.write_text("".join(f"K{number:05}={value}\n" for number in range(count)), encoding="utf-8")
    return str(path)


def indexes(client, name):
    return {value["index"] for value in plans.listed(client, f"{name}/").values()}


def paths(node):
    return [target.partition("?")[0] for target in node.asked]


@harness.quick
def test_each_command_takes_one_transaction(cluster, name, directory):
    client, ports = plans.ready(cluster), ports_of(cluster)
    then = last_index(cairn(ports, "sync", settings(directory, 600, "synced"), name, "--atomic"))
    for words, value in ((("import", settings(directory, 600, "imported"), name, "--replace"), "imported"),
                         (("undo", "--last", name, "--atomic"), "synced"), (("undo", "--last", name), "imported"),
                         (("revert", name, "--to", then, "--atomic"), "synced")):
        result = cairn(ports, *words)
        assert (result.returncode, result.stderr) == (0, b""), result
        assert plans.contents(client, f"{name}/") == numbered("K", 600, value) and len(indexes(client, name)) == 1


@harness.long
def test_the_limit_and_one_more(cluster, name, directory):
    client, ports = plans.ready(cluster), ports_of(cluster)
    done(cairn(ports, "sync", settings(directory, OPERATIONS_MAX, "1"), name, "--atomic"))
    assert len(indexes(client, name)) == 1
    larger = settings(directory, OPERATIONS_MAX + 1, "2")
    refused(cairn(ports, "sync", larger, name, "--atomic"), "10001 changes are too many", "nothing was changed")
    result = cairn(ports, "sync", larger, name, "-m", "both steps")
    refused(result, "they take several", status=0)
    assert {value["comment"] for value in plans.listed(client, f"{name}/", "&details=true").values()} == {"both steps"}
    refused(cairn(ports, "undo", "--last", name, "--dry-run"), "takes back one transaction", status=0)
    refused(take_back(ports, result), "they take several", status=0)
    assert plans.contents(client, f"{name}/") == numbered("K", OPERATIONS_MAX, "1")
    assert cairn(ports, "import", larger, name, "--replace").stdout == b"imported 10001 values\n"
    assert len(indexes(client, name)) == 2


@harness.long
def test_a_small_node_takes_the_largest_steps(make_cluster, directory):
    greedy.skip_with_sanitizer()
    cluster = greedy.start_with_memory(make_cluster(1, start=False), 256 * greedy.MIB)
    client, ports = plans.ready(cluster), ports_of(cluster)
    result = cairn(ports, "import", settings(directory, 2 * OPERATIONS_MAX, "x" * 560), "a/")
    assert result.stdout == b"imported 20000 values\n", result
    take_back(ports, result)
    assert not plans.listed(client, "a/") and greedy.peak_bytes(cluster.nodes[0]) < 256 * greedy.MIB


def test_a_small_change_needs_no_more_requests(cluster, name, directory):
    plans.ready(cluster)
    with proxy(cluster.nodes[0]) as node:
        index = last_index(cairn([node.port], "sync", settings(directory, 128, "1"), name, "-m", "why"))
        assert paths(node) == ["/v1/values", "/v1/sync", "/v1/sync"]
        node.asked.clear()
        done(cairn([node.port], "sync", settings(directory, 128, "1"), name))
        assert set(paths(node)) == {"/v1/values"}
        for words in (("undo", index), ("revert", f"{name}/", "--to", index), ("rename", f"{name}/", f"{name}-new")):
            node.asked.clear()
            done(cairn([node.port], *words, "-m", "why"))
            assert paths(node) == [f"/v1/{words[0]}"] * 2


def test_a_message_lists_only_a_few_names(cluster, name, directory):
    plans.ready(cluster)

    def fail_conditions(request):
        request.answer(412, {"failed": [{"name": each} for each in numbered(f"{name}/K", 600, None)]})
        return True

    with proxy(cluster.nodes[0], before_write(1, fail_conditions)) as node:
        result = cairn([node.port], "sync", settings(directory, 600, "mine"), name)
    refused(result, '/K00009" and at least ', " more meanwhile", "nothing was changed", status=4)
    assert b"K00010" not in result.stderr, result


def test_a_node_need_not_compare_a_huge_folder_twice():
    change = {"name": "a/b", "type": "deleted", "prev_value": {"value": "x", "index": 7}}
    for unchanged, names in ((100_000, None), (100_001, ["YS9i"])):
        plan, bodies = {"index": 9, "changes": [change], "skipped": [], "unchanged": unchanged, "steps": "any"}, []

        def respond(request, plan=plan, bodies=bodies):
            bodies.append(json.loads(request.body))
            request.answer(200, plan)

        with StandIn(respond) as node:
            done(cairn([node.port], "revert", "a/", "--to", "5"))
        assert [body.get("names_base64") for body in bodies] == [None, names]


def test_a_sync_fails_if_another_one_has_come_in_between(cluster, name, directory):
    client = plans.ready(cluster)
    for more, theirs in (((), {f"{name}/K00000": "theirs"}), (("--prune",), {f"{name}/other": "theirs"}),
                         (("--prune", "--exclude", "other"), {f"{name}/K00000": "theirs"})):
        plans.write(client, {f"{name}/K00000": "1"})
        with small_node(cluster.nodes[0], before_write(1, lambda _, theirs=theirs: plans.write(client, theirs))) as node:
            refused(cairn([node.port], "sync", settings(directory, 2, "1"), name, *more), "meanwhile", status=4)
        assert client.get(f"{name}/K00001").status == 404
