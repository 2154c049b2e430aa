"""An undo loses no moved value, and a plan writes nothing that its preview hasn't shown."""
import time

from audit_log import AuditLog
from commands import cairn, ports_of
from plans import carry_out, contents, numbered, preview, preview_pages, ready, send, write
from stores import expect


def test_a_renamed_value_stays_if_its_old_name_is_left_out(cluster, name):
    client, p = ready(cluster), f"{name}/"
    client.put(p + "s/a", "moved", ttl="24h")
    write(client, {p + "t/a": "replaced", p + "s/b": "plain"})
    renamed = carry_out(client, "rename", source=p + "s/", to=p + "t/", overwrite=True)["index"]
    undone = carry_out(client, "undo", indexes=[renamed], restore_ttls=False)
    assert {each["name"]: each["reason"] for each in undone["skipped"]} == {p + "s/a": "temporary", p + "t/a": "temporary"}
    assert contents(client, p) == {"s/b": "plain", "t/a": "moved"}
    assert cairn(ports_of(cluster), "undo", str(renamed)).returncode == 0
    assert contents(client, p) == {"s/a": "moved", "s/b": "plain", "t/a": "replaced"}
    assert "expire" in client.get(p + "s/a").json


def test_a_renamed_value_stays_if_its_old_name_is_a_skipped_conflict(cluster, name):
    for source, target in ((f"{name}/1/a/", f"{name}/1/z/"), (f"{name}/2/z/", f"{name}/2/a/")):
        client = ready(cluster)
        write(client, numbered(source, 3, "same"))
        renamed = carry_out(client, "rename", source=source, to=target)["index"]
        write(client, {source + "00001": "another"})
        pages = preview_pages(client, "undo", indexes=[renamed], skip_conflicts=True, limit=1)
        skipped = {each["name"] for page in pages for each in page["skipped"]}
        assert skipped == {source + "00001", target + "00001"}
        carry_out(client, "undo", indexes=[renamed], skip_conflicts=True)
        assert contents(client, target) == {"00001": "same"}
        assert contents(client, source) == {"00000": "same", "00001": "another", "00002": "same"}


def test_a_renamed_value_stays_if_its_old_name_is_a_lock(cluster, name):
    client, p = ready(cluster), f"{name}/"
    created = write(client, {p + "old": "moved"})
    carry_out(client, "rename", source=p + "old", to=p + "new")
    locked = client.put(p + "old", "lock", ttl="1h", create=True).json["index"]
    undone = carry_out(client, "undo", indexes=[f"{created}-{locked}"])
    assert {each["name"]: each["reason"] for each in undone["skipped"]} == {p + "old": "lock", p + "new": "lock"}
    assert contents(client, p) == {"old": "lock", "new": "moved"}


def rename_in_turn(client, prefix, *pairs):
    return [carry_out(client, "rename", source=prefix + source, to=prefix + to)["index"] for source, to in pairs]


def check_skipped(client, prefix, indexes, names):
    for limit in (1, 1000):
        pages = preview_pages(client, "undo", indexes=indexes, skip_conflicts=True, limit=limit)
        skipped = [each["name"] for page in pages for each in page["skipped"] if each["reason"] == "conflict"]
        assert skipped == [prefix + each for each in names], skipped
    carry_out(client, "undo", indexes=indexes, skip_conflicts=True)


def test_a_value_that_was_renamed_twice_stays_if_its_first_name_is_left_out(cluster, name):
    client = ready(cluster)
    for reused in ("a", "ab"):
        p = f"{name}/{reused}/"
        write(client, {p + "a": "moved"})
        indexes = rename_in_turn(client, p, "ab", "bc")
        write(client, {p + each: "other" for each in reused})
        check_skipped(client, p, indexes, reused + "c")
        assert contents(client, p) == {"c": "moved"} | dict.fromkeys(reused, "other")


def test_a_renamed_value_stays_if_its_old_name_keeps_another_renamed_value(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "first", p + "b": "second"})
    indexes = rename_in_turn(client, p, "bc", "ab")
    write(client, {p + "a": "other"})
    check_skipped(client, p, indexes, "abc")
    assert contents(client, p) == {"a": "other", "b": "first", "c": "second"}


def test_a_swap_by_renames_is_undone_whole_or_not_at_all(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "first", p + "b": "second"})
    carry_out(client, "undo", indexes=rename_in_turn(client, p, "at", "ba", "tb"))
    assert contents(client, p) == {"a": "first", "b": "second"}
    indexes = rename_in_turn(client, p, "at", "ba", "tb")
    write(client, {p + "a": "other"})
    check_skipped(client, p, indexes, "ab")
    assert contents(client, p) == {"a": "other", "b": "first"}


def test_a_renamed_value_is_a_conflict_if_a_write_that_is_not_undone_has_made_it(cluster, name):
    client = ready(cluster)
    for value in ("edited", "created"):
        p = f"{name}/{value}/"
        created = write(client, {p + "a": "created"})
        write(client, {p + "a": value})
        indexes = [created, *rename_in_turn(client, p, "ab")]
        refused = expect(send(client, "undo", indexes=indexes), 409).json
        assert [(each["name"], each["reason"]) for each in refused["conflicts"]] == [(p + "b", "changed")]
        check_skipped(client, p, indexes, "b")
        assert contents(client, p) == {"b": value}


def test_a_renewed_copy_is_a_conflict(cluster, name):
    client, p = ready(cluster), f"{name}/"
    client.put(p + "a", "1", ttl="1h")
    copied = carry_out(client, "copy", source=p + "a", to=p + "b")["index"]
    expect(client.request("PATCH", f"/v1/values/{p}b", {"ttl": "24h"}), 200)
    refused = expect(send(client, "undo", indexes=[copied]), 409, "conflicting_changes")
    assert [each["name"] for each in refused.json["conflicts"]] == [p + "b"]


def test_a_name_that_the_write_did_not_change_blocks_no_undo(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "good", p + "b": "same"})
    bad = write(client, {p + "a": "bad", p + "b": "same"})
    write(client, {p + "b": "later"})
    assert [each["name"] for each in carry_out(client, "undo", indexes=[bad])["skipped"]] == [p + "b"]
    assert contents(client, p) == {"a": "good", "b": "later"}


def test_a_revert_depends_on_the_values_that_it_does_not_list(cluster, name):
    client, p = ready(cluster), f"{name}/"
    good = write(client, {p + "a": "good", p + "b": "untouched"})
    write(client, {p + "a": "bad"})
    planned_at = preview(client, "revert", prefix=p, to=good)["index"]
    write(client, {p + "b": "later"})
    expect(send(client, "revert", prefix=p, to=good, planned_at=planned_at), 412)
    carry_out(client, "revert", prefix=p, to=good, planned_at=planned_at, names=[p + "a"])
    assert contents(client, p) == {"a": "good", "b": "later"}


def test_a_duration_that_has_passed_a_change_since_the_preview_is_refused(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "good"})
    planned_at = write(client, {p + "a": "bad"})
    time.sleep(1)  # a moment is accurate to half a second
    expect(send(client, "revert", prefix=p, to="1ms", planned_at=planned_at), 400)
    planned_at = write(client, {p + "a": "worse"})
    time.sleep(0.6)
    write(client, {f"{name}-elsewhere": ""})
    planned_at = preview(client, "revert", prefix=p, to=planned_at)["index"]
    assert carry_out(client, "revert", prefix=p, to="1ms", planned_at=planned_at)["changes"] == []


def test_the_transaction_of_a_copy_checks_its_source(make_cluster, name):
    cluster = make_cluster(size=1, start=False)
    log = AuditLog(cluster.nodes[0])
    cluster.start()
    client = ready(cluster)
    write(client, {f"{name}/a": "1"})
    carry_out(client, "copy", source=f"{name}/a", to=f"{name}/b")
    (line,) = log.lines("/v1/copy")
    assert line["operations"] == [{"type": "put", "name": f"{name}/b"}, {"type": "check", "name": f"{name}/a"}]
