"""POST /v1/undo and /v1/revert."""
import base64
import re
import time

import cluster as harness
from client import parse_time
from plans import carry_out, changes_at, contents, outline, preview, ready, send, write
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


def test_several_indexes_and_ranges(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "0"})
    first, second, other, last = (write(client, {p + rest: value}) for rest, value in ("a1", "a2", "b1", "a3"))
    for indexes in ([f"{first}-{second}", last], [last, str(second), first]):
        assert outline(preview(client, "undo", indexes=indexes), p) == {"a": "updated"}
    assert outline(preview(client, "undo", indexes=[f"{first}-{last}"]), p) == {"a": "updated", "b": "deleted"}
    (conflict,) = expect(send(client, "undo", indexes=[first, other, last]), 409).json["conflicts"]
    assert (conflict["name"], conflict["index"]) == (p + "a", second)
    carry_out(client, "undo", indexes=[f"{first}-{second}", last])
    assert contents(client, p) == {"a": "0", "b": "1"}


def test_a_conflict_changes_nothing_unless_it_is_skipped(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + rest: "good" for rest in ("back", "changed", "rest", "rewritten")})
    bad = write(client, {p + rest: "bad" for rest in ("back", "changed", "rest", "rewritten")})
    write(client, {p + "back": "good", p + "changed": "other", p + "rewritten": "bad"})
    later = write(client, {p + "changed": "newest"}, comment="a fix")
    before, plan = contents(client, p), preview(client, "undo", indexes=[bad])
    assert outline(plan, p) == {"back": "unchanged", "changed": "!changed", "rest": "updated", "rewritten": "!changed"}
    conflict = plan["conflicts"][0]
    assert (conflict["value"], conflict["prev_value"]) == ("good", {"value": "newest", "index": later})
    problem = expect(send(client, "undo", indexes=[bad]), 409, "conflicting_changes").json
    assert problem["outcome"] == "not_applied" and contents(client, p) == before
    conflict = problem["conflicts"][0]
    assert set(conflict) == {"name", "reason", "detail", "index", "time", "comment"}
    assert (conflict["index"], conflict["comment"]) == (later, "a fix")
    assert conflict["time"] == changes_at(client, later)[0]["time"]
    assert outline(preview(client, "undo", indexes=[bad], names=[p + "rest"]), p) == {"rest": "updated"}
    done = carry_out(client, "undo", indexes=[bad], skip_conflicts=True)
    assert outline(done, p) == {"back": "unchanged", "changed": "conflict", "rest": "updated", "rewritten": "conflict"}
    assert contents(client, p) == before | {"rest": "good"}


def test_locks_and_leases_are_skipped(cluster, name):
    client, p = ready(cluster), f"{name}/"
    start = write(client, {p + "override": "permanent"})
    puts = [{"name": p + "lock", "ttl": "1h", "create": True}, {"name": p + "lease"},
            {"name": p + "tied", "lease": p + "lease"},
            {"name": p + "override", "ttl": "1h"}]
    bad = client.request("POST", "/v1/txn", {"operations": [{"put": {"value": "x", **put}} for put in puts]}).json["index"]
    expected = {"lock": "lock", "lease": "lease", "tied": "deleted", "override": "updated"}
    assert outline(preview(client, "revert", prefix=p, to=start), p) == expected
    assert outline(carry_out(client, "undo", indexes=[bad]), p) == expected
    assert "expire" not in client.get(p + "override").json and len(contents(client, p)) == 3
    released = client.delete(p + "lock").json["deleted_index"]
    assert outline(carry_out(client, "undo", indexes=[released]), p) == {"lock": "lock"}


def test_an_override_is_undone_after_it_has_expired(cluster, name):
    client = ready(cluster)
    client.put(name, "info")
    bad = client.put(name, "debug", ttl="1ms").json["index"]
    eventually(lambda: client.get(name).status == 404, "the override expires")
    assert outline(carry_out(client, "undo", indexes=[bad])) == {name: "created"}
    assert contents(client, name) == {"": "info"}


def test_values_with_a_ttl_come_back_unless_the_request_says_no(cluster, name):
    client, p = ready(cluster), f"{name}/"
    client.put(p + "from/job.lock", "x", ttl="4m")
    expire = client.get(p + "from/job.lock").json["expire"]
    renamed = carry_out(client, "rename", source=p + "from/", to=p + "to/")["index"]
    assert set(outline(preview(client, "undo", indexes=[renamed], restore_ttls=False)).values()) == {"temporary"}
    done = carry_out(client, "undo", indexes=[renamed])
    assert outline(done, p) == {"from/job.lock": "created", "to/job.lock": "deleted"}
    assert client.get(p + "from/job.lock").json["expire"] == expire


def test_wrong_undos(cluster, name):
    client = ready(cluster)
    index = write(client, {name: "x"})
    for wrong in ([], [0], [-1], [1.5], ["x"], ["5-3"], ["0-3"], ["3-"], [True], [None], [[index]], index, None, [2**64]):
        assert expect(send(client, "undo", indexes=wrong), 400).json["outcome"] == "not_applied", wrong
    expect(send(client, "undo"), 400)
    expect(send(client, "undo", indexes=list(range(1, 10_002))), 400)
    for other in ({"to": 1}, {"overwrite": True}, {"index": index}):
        expect(send(client, "undo", indexes=[index], **other), 400, "unknown_member")
    empty = write(client, {f"{name}/missing": None})
    for indexes in ([empty], [index, empty]):
        expect(send(client, "undo", indexes=indexes), 404, "no_such_value")
    expect(send(client, "undo", indexes=[empty + 1000]), 410, "index_too_old")
    expect(send(client, "undo", indexes=[index], planned_at=index - 1), 404, "no_such_value")
    assert contents(client, name) == {"": "x"}


@harness.store_variant
def test_a_revert_keeps_to_its_names(cluster, name):
    client, p = ready(cluster), f"{name}/"
    old = {"db": "0", "db/host": "0", "db/port": "0", "db/still": "0", "db/back": "0", "dbx": "0"}
    good = write(client, {p + rest: value for rest, value in old.items()})
    new = {"db": "1", "db/host": "1", "db/port": None, "db/new": "1", "db/back": "0", "dbx": "1"}
    write(client, {p + rest: value for rest, value in new.items()})
    folder = {"db/host": "updated", "db/port": "created", "db/new": "deleted", "db/back": "unchanged"}
    for members, expected in (({"name": p + "db"}, {"db": "updated"}), ({"prefix": p + "db/"}, folder),
                              ({"name": p + "db", "prefix": p + "db/"}, folder | {"db": "updated"}),
                              ({"prefix": p + "db"}, folder | {"db": "updated", "dbx": "updated"})):
        assert outline(preview(client, "revert", to=good, **members), p) == expected, members
    done = carry_out(client, "revert", prefix=p + "db/", to=str(good), comment="back")
    assert (outline(done, p), done["to"], done["unchanged"]) == (folder, good, 2)
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["back"] * 3
    assert contents(client, p) == old | {"db": "1", "dbx": "1"}


def test_a_revert_of_everything_and_its_moments(make_cluster):
    client = ready(make_cluster(1))
    good = write(client, {"a": "0", "b/c": "0"})
    bad = write(client, {"a": "1", "b/c": None, "d": "1"})
    assert carry_out(client, "revert", all=True, to="1ns", dry_run=True)["to"] >= good
    expect(send(client, "revert", all=True, to="2001-01-01T00:00:00Z"), 410)
    carry_out(client, "revert", all=True, to=good)
    assert contents(client, "") == {"a": "0", "b/c": "0"}
    expect(send(client, "revert", all=True, to=bad + 1000), 410)
    expect(client.request("POST", "/v1/cluster/forget", {"before": bad}), 200)
    expect(send(client, "revert", all=True, to=good), 410, "index_too_old")
    expect(send(client, "undo", indexes=[bad]), 410, "index_too_old")
    expect(send(client, "copy", source="a", to="z", planned_at=good), 410, "index_too_old")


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


def test_wrong_reverts(cluster, name):
    client = ready(cluster)
    index = write(client, {name: "x"})
    for wrong in ({}, {"prefix": ""}, {"name": ""}, {"all": False}, {"all": True, "prefix": name},
                  {"all": True, "name": name},
                  {"prefix": 7}, {"name": "n" * 4097}, {"name": name, "name_base64": "YQ=="}, {"name_base64": "!"},
                  {"name": name, "to": "yesterday"}, {"name": name, "to": None}, {"name": name, "to": -1}):
        expect(send(client, "revert", **{"to": index, **wrong}), 400)
    expect(send(client, "revert", name=name), 400)
    for missing in ({"name": f"{name}/none"}, {"prefix": f"{name}/none/"}):
        expect(send(client, "revert", to=index, **missing), 404, "no_such_value")


def test_any_name_and_bytes(cluster, name):
    def in_base64(rest):
        return base64.b64encode(name.encode() + rest).decode()

    client = ready(cluster)
    good = client.put("", b"\xfe", query=f"?name={name}%FF/a").json["index"]
    bad = client.put("", b"\xfd", query=f"?name={name}%FF/a").json["index"]
    change = {"name_base64": in_base64(b"\xff/a"), "type": "updated", "value_base64": "/g==",
              "prev_value": {"value_base64": "/Q==", "index": bad}}
    for route, members in (("undo", {"indexes": [bad], "names": [], "names_base64": [in_base64(b"\xff/a")]}),
                           ("revert", {"to": good, "prefix_base64": in_base64(b"\xff/")}),
                           ("revert", {"to": good, "name_base64": in_base64(b"\xff/a")})):
        assert preview(client, route, **members)["changes"] == [change]
    client.put("", "", query=f"?name={name}%FF/b")
    route = {"from_base64": in_base64(b"\xff/"), "to_base64": in_base64(b"\xfe/")}
    assert len(preview(client, "rename", limit=1, **route)["changes"]) == 4
    changes = carry_out(client, "rename", **route)["changes"]
    assert {"name_base64": in_base64(b"\xfe/a"), "type": "created", "source_base64": in_base64(b"\xff/a")} in changes
    assert {"name_base64": in_base64(b"\xff/a"), "type": "deleted", "target_base64": in_base64(b"\xfe/a")} in changes
    assert client.request("GET", f"/v1/raw/?name={name}%FE/a").body == b"\xfd"
