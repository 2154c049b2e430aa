"""Large transactions, comments and plans beside the nodes and clients of a release before cluster version 25."""
import collections
import json
import os
import pathlib
import unittest

import cluster as harness
import whole_readers
from cluster_backups import cairn, following, restore
from old_release import cluster_version_of
from plans import (OPERATIONS_MAX, Json, carry_out, comment_of, contents, numbered, operations_for, outline, preview, ready,
                   send, transact, write)
from program import needs
from random_histories import History
from stores import eventually, expect


def old_program(version_min: int) -> str:
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    if not version_min <= cluster_version_of(os.environ["OLD_CAIRN"]) < 25:
        raise unittest.SkipTest(f"the old release has no cluster version from {version_min} to 24")
    return os.environ["OLD_CAIRN"]


def old_cluster(make_cluster, old: str, size: int) -> harness.Cluster:
    cluster = make_cluster(size, start=False)
    for node in cluster.nodes:
        node.program = old
    cluster.start().wait_for_transactions()
    return cluster


def switch(cluster: harness.Cluster, nodes: list[harness.Node], program: str) -> None:
    for node in nodes:
        node.terminate()
        node.program = program
        node.start()
        cluster.wait_ready()


def use_plans(node: harness.Node, p: str) -> None:
    """Leaves 40 values in the folder c/."""
    client, key = node.client(), {"Idempotency-Key": p}
    good = write(client, numbered(p + "a/", 40, "good"))
    carry_out(client, "undo", indexes=[write(client, numbered(p + "a/", 40, "bad"))])
    write(client, numbered(p + "a/", 40, None))
    carry_out(client, "revert", prefix=p, to=good)
    carry_out(client, "copy", source=p + "a/", to=p + "b/")
    first, again = (expect(send(client, "rename", key, source=p + "b/", to=p + "c/"), 200) for _ in range(2))
    assert first.json == again.json and contents(client, p + "c/") == numbered("", 40, "good")


def check_features_wait(node: harness.Node) -> None:
    client, put = node.client(), operations_for({"early": ""})
    assert node.status()["max_operations"] == 128
    requests = (lambda c: transact(c, operations_for(numbered("early", 129, ""))), lambda c: transact(c, put, comment="why"),
                lambda c: transact(c, put, prev_values=False), lambda c: c.put("early", "", comment="why"),
                lambda c: c.delete("mixed/c/00000", query="?comment=why"),
                lambda c: send(c, "copy", source="mixed/c/", to="early/", comment="why"))
    for finish in [harness.in_background(lambda r=request: r(node.client())) for request in requests]:
        assert expect(finish(), 503, "cluster_too_old").json["outcome"] == "not_applied"
    expect(send(client, "copy", source="mixed/", to="early/"), 409, "too_many_changes")
    assert contents(client, "early") == {}


@harness.with_old_release
def test_the_old_release_can_take_over_until_version_25(make_cluster):
    old = old_program(24)
    cluster = old_cluster(make_cluster, old, 3)
    first, *others = cluster.nodes
    switch(cluster, [first], harness.binary)
    assert cluster.leader() is not first
    use_plans(first, "mixed/")
    write(first.client(), numbered("mixed/d/", 128, ""))
    expect(send(others[0].client(), "undo", indexes=[1]), 404, "no_such_path")
    switch(cluster, others, harness.binary)
    use_plans(cluster.leader(), "new/")
    check_features_wait(first)
    values = contents(first.client(), "")
    first.take_snapshot()
    switch(cluster, cluster.nodes, old)
    assert all(contents(node.client(), "") == values for node in cluster.nodes)
    cairn(cluster, "undo", "--last", program=old)
    switch(cluster, cluster.nodes, harness.binary)
    cairn(cluster, "upgrade", "finish")
    write(ready(cluster), numbered("late/", 129, ""), comment="now")
    assert comment_of(first.client(), "late/00128") == "now"
    first.terminate()
    first.program = old
    first.start()
    first.wait_end(1)
    first.program = harness.binary
    first.start()
    cluster.wait_ready()


test_the_old_release_can_take_over_until_version_25.deadline_seconds = 180


@harness.with_old_release
def test_old_clients_see_all_of_a_large_transaction_or_nothing(make_cluster, directory):
    needs("node")
    old, cluster = old_program(24), make_cluster(1)
    source = pathlib.Path(old).parents[2] / "server/client/python"
    readers = {**whole_readers.command_lines(old, "app/"),
               "javascript": whole_readers.javascript_line(old_cluster(make_cluster, old, 1).nodes[0], directory, "app/")}
    assert source.is_dir(), "OLD_CAIRN must be build/server/cairn in the tree of its release"
    readers["python"] = whole_readers.python_line(str(source), "app/")
    whole_readers.check_whole(cluster, ready(cluster), readers, directory, "app/", OPERATIONS_MAX)


@harness.with_old_release
def test_an_old_backup_has_whole_transactions_and_no_comments(make_cluster, directory):
    old, cluster = old_program(18), make_cluster(1)
    client, full, continuous = ready(cluster), pathlib.Path(directory, "full"), pathlib.Path(directory, "continuous")
    client.put("first", "", comment="before the backup")
    with following(cluster, continuous, program=old):
        eventually(lambda: any(continuous.glob("*.backup")), "the full backup is saved")
        # Each transaction takes several parts of the history.
        indexes = {content: write(client, numbered("v/", OPERATIONS_MAX, content * 150), comment="why") for content in "ab"}
        carry_out(client, "rename", source="first", to="second", comment="why")
    cairn(cluster, "backup", full, program=old)
    for path, options, content in ((full, [], "b"), (continuous, [], "b"), (continuous, ["--to", indexes["a"]], "a")):
        cairn(cluster, "verify", path, program=old)
        copy = make_cluster(1, start=False)
        node = copy.nodes[0]
        node.program = old
        cairn(cluster, "restore", path, "--data-dir", node.data_dir, "--id", 1, "--initial-cluster", copy.initial_cluster,
              *options, program=old)
        assert contents(copy.start().nodes[0].client(), "v/") == numbered("", OPERATIONS_MAX, content * 150)
    with following(cluster, continuous):  # today's command continues the directory, with comments
        client.put("later", "", comment="saved")
    restored = restore(make_cluster, cluster, continuous).nodes[0].client()
    assert [comment_of(restored, name) for name in ("second", "later")] == [None, "saved"]
    cairn(cluster, "backup", full)
    refused = cairn(cluster, "restore", full, "--data-dir", f"{full}-data", program=old, status=None)
    assert refused.returncode and "upgrade" in refused.stderr, refused
    assert "corrupt" in cairn(cluster, "restore", continuous, "--data-dir", f"{full}-data", program=old, status=1).stderr


def old_outline(cluster: harness.Cluster, old: str, *words: object) -> dict[str, str]:
    result = cairn(cluster, *words, "--dry-run", "--json", program=old, status=None)
    lines = [json.loads(line) for line in result.stdout.splitlines()]
    assert lines, result
    return {line["name"]: line["change"] for line in lines if "change" in line}


def differences(plan: Json, old: dict[str, str]) -> list[tuple[str, str | None, str | None]]:
    """Each name with what the old command line and the node say. After a conflict, the former shows only conflicts."""
    words = {"created": "create", "updated": "update", "deleted": "delete", "temporary": "left_out", "lease": "left_out",
             "!changed": "conflict", "unchanged": None}
    new = outline(plan)
    names = {name for name in old | new if "conflict" not in old.values() or name in old or new[name] == "!changed"}
    return [(name, old.get(name), new.get(name)) for name in names if old.get(name) != words.get(new.get(name))]


@harness.with_old_release
def test_the_node_plans_as_the_old_command_line_does(make_cluster):
    old, cluster = old_program(24), make_cluster(1, ["--unsafe-no-fsync"])
    client, found, count = ready(cluster), collections.defaultdict(list), 0
    for seed in range(30):
        history = History(client, f"{seed}/", seed)
        indexes = [index for index, _, _ in history.writes]
        chosen = [[index] for index in indexes[-5:] + indexes[:1]] + [indexes[-4::2], [f"{indexes[-6]}-{indexes[-2]}"]]
        requests = [(["undo", *each], {"indexes": each}) for each in chosen]
        requests += [(["revert", history.prefix, "--to", to], {"prefix": history.prefix, "to": to}) for to in indexes[::8]]
        for words, members in requests:
            plan = preview(client, words[0], **members)
            count += len(outline(plan))
            for name, before, now in differences(plan, old_outline(cluster, old, *words)):
                found[words[0], before, now].append((name, words[1:]))
    print(f"    {count} names;", {kind: len(cases) for kind, cases in found.items()})
    found.pop(("undo", "conflict", "unchanged"), None)  # a value that is already back is no conflict anymore
    found.pop(("undo", "conflict", "conflict"), None)  # one that the write didn't change is skipped, and blocks nothing
    assert not found, {kind: cases[:3] for kind, cases in found.items()}
