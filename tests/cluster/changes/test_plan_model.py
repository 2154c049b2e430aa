"""On seeded histories, a plan gives each name the wanted content or reports it, and does what its dry run shows."""
import collections
import time

import cluster as harness
from client import parse_time
from plans import Json, all_pages, carry_out, outline, preview, ready
from random_histories import NAMES, History, State, content_of, is_temporary


def seeds() -> range:
    return range(200 if harness.is_long_run else 25)


def apply(history: History, route: str, counts: collections.Counter, **members) -> tuple[State, State, dict[str, Json]]:
    """Returns the values before and after, and the skipped entries by name."""
    before = history.read()
    shown = preview(history.client, route, limit=history.random.choice((1, 3, 1000)), skip_conflicts=True, **members)
    assert history.read() == before
    done = carry_out(history.client, route, skip_conflicts=True, planned_at=shown["index"], **members)
    after = history.now = history.read()
    assert (outline(shown), shown["unchanged"]) == (outline(done), done["unchanged"])
    written = {name: "deleted" if name not in after else "updated" if name in before else "created"
               for name in before | after if before.get(name) != after.get(name)}
    assert written == {change["name"]: change["type"] for change in done["changes"]}
    for change in shown["changes"]:
        name = change["name"]
        assert change.get("value") == after.get(name, {}).get("value"), change
        assert change.get("prev_value", {}).get("index") == before.get(name, {}).get("index"), change
        assert name not in after or after[name]["index"] == done["index"], change
    counts.update(outline(done).values())
    return before, after, {entry["name"]: entry for entry in done["skipped"]}


def without_moved(skipped: dict[str, Json], wanted: State, after: State) -> tuple[dict[str, Json], set[str]]:
    """Splits off the names that stay because they look like the target of a rename, whose source is skipped."""
    moved = {name for name, entry in skipped.items() if "was moved here" in entry.get("detail", "")}
    others = {name: entry for name, entry in skipped.items() if name not in moved}
    for name in moved:
        sources = [source for source in skipped if source != name and source in wanted]
        assert any(wanted[source]["value"] == after[name]["value"] for source in sources), name
    return others, moved


def check_restored(names, wanted: State, before: State, after: State, skipped: dict[str, Json]) -> None:
    for name in names:
        reason = skipped.get(name, {}).get("reason")
        if reason in (None, "unchanged"):
            assert content_of(after.get(name)) == content_of(wanted.get(name)), (name, wanted.get(name), after.get(name))
        elif reason == "lease":
            assert any(value.get("lease") == name for value in before.values()), name
        elif reason == "conflict":
            assert content_of(before.get(name)) != content_of(wanted.get(name)) or is_temporary(wanted.get(name)), name
    for name, value in before.items():
        assert "lease" not in value or after.get(name) == value, f"{name} is tied to a lease"
    assert all(before.get(name) == value for name, value in after.items() if is_temporary(value)), "a lock came back"


def test_an_undo_restores_what_it_does_not_report(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        for index, wanted, written in history.random.sample(history.writes[-6:], 3):
            names = {name for name in wanted | written if wanted.get(name) != written.get(name)}
            before, after, skipped = apply(history, "undo", counts, indexes=[index])
            skipped, moved = without_moved(skipped, wanted, after)
            # A temporary value that the write left as it was is skipped as unchanged, whatever has happened since.
            rewritten = {name for name in skipped
                         if is_temporary(wanted.get(name)) and content_of(wanted[name]) == content_of(written.get(name))}
            check_restored(names - rewritten - moved, wanted, before, after, skipped)
            for name in before.keys() | after.keys():
                if name not in names or (name in before and before[name]["index"] != index):
                    assert before.get(name) == after.get(name), f"the undo of {index} has overwritten {name}"
            for name in (name for name, entry in skipped.items() if entry["reason"] == "temporary"):
                assert any(is_temporary(state.get(name)) for state in (wanted, written, before)), name
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "temporary", "lease", "conflict"}, counts


def test_an_undo_of_the_newest_writes_has_no_conflicts(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        first, wanted, _ = history.random.choice(history.writes)
        before, after, skipped = apply(history, "undo", counts, indexes=[f"{first}-{history.writes[-1][0]}"])
        skipped, moved = without_moved(skipped, wanted, after)
        changes = all_pages(client, f"/v1/changes?prefix={history.prefix}&since={first - 1}", "changes")
        expired = {each["name"] for each in changes if each.get("expired") and is_temporary(wanted.get(each["name"]))}
        check_restored(set(history.names) - expired - moved, wanted, before, after, skipped)
    assert "conflict" not in counts, counts


def test_a_revert_restores_what_it_does_not_report(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        for folder in ("x/", ""):
            (index, _, wanted), prefix = history.random.choice(history.writes[10:]), history.prefix + folder
            before, after, skipped = apply(history, "revert", counts, prefix=prefix, to=index)
            check_restored([name for name in history.names if name.startswith(prefix)], wanted, before, after, skipped)
            assert all(before.get(name) == after.get(name) for name in history.names if not name.startswith(prefix))
            for name in (name for name, entry in skipped.items() if entry["reason"] == "temporary"):
                assert is_temporary(wanted.get(name)) or is_temporary(before.get(name)), name
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "temporary", "lease"}, counts


def is_left_alone(name: str, values: State, now: float) -> bool:
    """The rule of a copy for locks and leases."""
    value = values.get(name, {})
    is_lock = "expire" in value and (name.endswith(".lock") or parse_time(value["expire"]) < now + 600)
    return is_lock or "lease" in value or any(other.get("lease") == name for other in values.values())


def model_of_copy(history: History, route: str, overwrite: bool, prune: bool) -> State:
    before = history.read()
    expected = dict(before)
    for source in history.names[:len(NAMES)]:
        target = source.replace("/x/", "/y/")
        if is_left_alone(source, before, time.time()) or is_left_alone(target, before, time.time()):
            continue
        if source not in before:
            if prune:
                expected.pop(target, None)
        elif overwrite or target not in before or is_same(before[source], before[target]):
            expected[target] = before[source]
            if route == "rename":
                del expected[source]
    return expected


def is_same(one: Json, other: Json) -> bool:
    return content_of(one) == content_of(other) and (
        "expire" not in one or abs(parse_time(one["expire"]) - parse_time(other["expire"])) < 600)


def test_a_copy_and_a_rename_follow_the_model_and_can_be_undone(make_cluster):
    def contents(state):
        return {name: content_of(value) for name, value in state.items()}

    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        for route in ("copy", "rename"):
            flags = {flag: history.random.random() < 0.5 for flag in ("overwrite", "prune")}
            expected = model_of_copy(history, route, **flags)
            before, after, _ = apply(history, route, counts, source=f"{seed}/x/", to=f"{seed}/y/", **flags)
            assert contents(after) == contents(expected), (seed, route, flags, before)
            if before != after:
                index = client.request("GET", "/v1/changes?limit=1").json["changes"][0]["index"]
                carry_out(client, "undo", indexes=[index], restore_ttls=True)
                assert contents(history.read()) == contents(before), (seed, route, flags)
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "temporary", "lease", "exists", "conflict"}, counts
