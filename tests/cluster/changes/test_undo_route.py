"""POST /v1/undo and /v1/revert. tests/scripts/plans has the rules."""
import re
import time

import cluster as harness
from client import parse_time
from plans import carry_out, changes_at, contents, outline, ready, send, write
from process_clock import HOUR, ProcessClock
from stores import eventually, expect


@harness.quick
@harness.store_variant
def test_an_undo_is_one_transaction(cluster, name):
    client, p = ready(cluster), f"{name}/"
    first = write(client, {p + "updated": "old", p + "deleted": "old", p + "same": "old"})
    bad = write(client, {p + "updated": "new", p + "deleted": None, p + "created": "new", p + "same": "old"})
    write(client, {p + "later": "stays"})
    plan = carry_out(client, "undo", indexes=[bad], dry_run=True)
    assert plan["changes"] == [
        {"name": p + "created", "type": "deleted", "prev_value": {"value": "new", "index": bad}},
        {"name": p + "deleted", "type": "created", "value": "old"},
        {"name": p + "updated", "type": "updated", "value": "old", "prev_value": {"value": "new", "index": bad}}]
    assert plan["index"] > bad and (plan["conflicts"], plan["unchanged"]) == ([], 1)
    assert contents(client, p)["updated"] == "new"
    done = carry_out(cluster.followers()[0].client(), "undo", indexes=[bad], comment="it broke the shop")
    assert done["changes"] == [{"name": change["name"], "type": change["type"]} for change in plan["changes"]]
    assert outline(done, p)["same"] == "unchanged" and "conflicts" not in done
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["it broke the shop"] * 3
    assert contents(client, p) == {"updated": "old", "deleted": "old", "same": "old", "later": "stays"}
    again = carry_out(client, "undo", indexes=[bad])
    assert "index" not in again and (again["changes"], again["unchanged"]) == ([], 4)
    carry_out(client, "undo", indexes=[done["index"]])
    assert contents(client, p) == {"updated": "new", "created": "new", "same": "old", "later": "stays"}
    expect(send(client, "undo", indexes=[first]), 409, "conflicting_changes")


def test_a_revert_refuses_a_moment_in_doubt(make_cluster):
    def shift(wall_seconds, boot_seconds):
        clock.shift(wall_seconds, boot_seconds)
        goal = time.time() + wall_seconds - 30
        eventually(lambda: parse_time(client.get("a", "?details=true").headers["Cairn-Now"]) > goal, "the cluster follows")

    cluster = make_cluster(1, start=False)
    clock = ProcessClock(cluster.directory)
    cluster.nodes[0].environment.update(clock.environment)
    client = ready(cluster.start())
    early = write(client, {"a": "early"})
    shift(HOUR, HOUR)
    good = write(client, {"a": "good"})
    shift(3 * HOUR, HOUR)  # the machine was paused
    write(client, {"a": "bad"})
    for dry_run in (True, False):
        detail = expect(send(client, "revert", name="a", to="10m", dry_run=dry_run), 400).json["detail"]
        assert re.findall(r"index (\d+)", detail) == [str(good), str(early)], detail
    assert contents(client, "a") == {"": "bad"}
