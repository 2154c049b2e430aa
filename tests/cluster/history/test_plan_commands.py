"""What cairn undo and cairn revert print for the plans of the node."""
import json

import cluster as harness
import plans
from commands import cairn, done, ports_of
from folders import refused
from plan_commands import last_index, lines_of
from plans import numbered


@harness.quick
def test_conflicts_can_be_skipped(cluster, name):
    client, ports, folder = plans.ready(cluster), ports_of(cluster), name
    names = [f"{folder}/{rest}" for rest in ("back", "bad", "theirs")]
    plans.write(client, dict.fromkeys(names, "good"))
    index = str(plans.write(client, dict.fromkeys(names, "bad")))
    later = plans.write(client, {names[0]: "good", names[2]: "better"}, comment="by hand")
    result = cairn(ports, "undo", index)
    refused(result, f'"{names[2]}" has changed since: index {later}', '"by hand"', "add --skip-conflicts", status=4)
    assert result.stdout == b"" and b"/back" not in result.stderr, result
    assert json.loads(cairn(ports, "undo", index, "--json").stdout) == {
        "change": "conflict", "name": names[2], "index": later, "comment": "by hand"}
    result = cairn(ports, "undo", index, "--skip-conflicts", "--keys-only")
    change, left_out, summary = lines_of(result, folder)
    assert change == "update bad" and left_out.startswith(f"left out theirs (has changed since: index {later}"), result
    assert summary == f"created 0, updated 1, deleted 0 at index {last_index(result)}; 1 unchanged; 1 left out"
    assert plans.contents(client, f"{folder}/") == {"back": "good", "bad": "good", "theirs": "better"}


def test_a_conflict_on_a_later_page_prints_no_differences(cluster, name):
    client = plans.ready(cluster)
    index = str(plans.write(client, numbered(f"{name}/", 1200, "bad")))
    plans.write(client, {f"{name}/{number:05}": "theirs" for number in range(1100, 1200)})
    ports = ports_of(cluster)
    result = cairn(ports, "undo", index)
    refused(result, '/01109" has changed since', "at least 90 more names have changed since", status=4)
    assert result.stdout == b"" and b"/01110" not in result.stderr, result


def test_the_status_of_a_dry_run(cluster, name):
    client = plans.ready(cluster)
    client.put(f"{name}/released", "x", ttl="1h")
    client.put(f"{name}/tied", "x", lease=f"{name}/released")
    then = str(plans.write(client, {name: "1", f"{name}/log": "info", **numbered(f"{name}/many/", 1100, "1")}))
    index = plans.write(client, {name: "2", f"{name}/released": None, f"{name}/owner": "x", f"{name}/many/00000": None,
                                 **numbered(f"{name}/many/0", 1100, "2")})
    client.put(f"{name}-outside", "x", lease=f"{name}/owner")
    override = client.put(f"{name}/log", "debug", ttl="1h").json["index"]
    for words, status in ((("undo", str(index), str(override)), 0), (("revert", name, "--to", then), 0),
                          (("revert", f"{name}/log", "--to", then), 0), (("revert", f"{name}/owner", "--to", then), 1),
                          (("revert", f"{name}/none", "--to", then), 3), (("revert", f"{name}/none/", "--to", then), 3),
                          (("undo", "999999999"), 3), (("undo", "1"), 3), (("undo", then, "--skip-conflicts"), 0)):
        for more in ((), ("--json",)):
            result = cairn(ports_of(cluster), *words, *more, "--dry-run")
            assert result.returncode == status and bool(result.stderr) == bool(status), result


def test_all_values_of_an_empty_store(make_cluster):
    cluster = make_cluster(1)
    client = plans.ready(cluster)
    plans.write(client, {"a": "1"})
    then = str(plans.write(client, {"a": None}))
    ports = ports_of(cluster)
    assert done(cairn(ports, "revert", "--all", "--to", then)) == b"nothing to change; 0 unchanged\n"
    done(cairn(ports, "revert", "a/", "--to", "999999999"), 1)


def test_undo_last_warns_only_after_a_full_step(cluster, name):
    client = plans.ready(cluster)
    for count, comment in ((600, None), (128, "another change")):
        plans.write(client, numbered(f"{name}/", count, "x"), comment=comment)
        plans.write(client, {f"{name}/last": str(count)})
        done(cairn(ports_of(cluster), "undo", "--last", name, "--dry-run"))
