"""On seeded histories, a plan gives each name the wanted content or reports it, and does what its dry run shows."""
import collections

import cluster as harness
from plans import Json, carry_out, each_step, outline, preview, ready
from random_histories import NAMES, History, State, content_of, is_lease, is_lock


def seeds() -> range:
    return range(200 if harness.is_long_run else 12)


def apply(history: History, route: str, counts: collections.Counter, **members) -> tuple[State, State, dict[str, Json]]:
    """Returns the values before and after, and the skipped entries by name."""
    before = history.read()
    shown = preview(history.client, route, limit=history.random.choice((1, 3, 1000)), skip_conflicts=True, **members)
    assert history.read() == before
    members |= {"skip_conflicts": True, "planned_at": shown["index"]}
    if history.random.random() < 0.5:
        steps = [carry_out(history.client, route, **members)]
        done = steps[0]
    else:
        steps = list(each_step(history.client, route, page_limit=2, limit=history.random.choice((1, 3)), **members))
        done = {**shown, "changes": [change for step in steps for change in step["changes"]]}
    history.indexes = [step["index"] for step in steps if "index" in step]
    after = history.now = history.read()
    assert (outline(shown), shown["unchanged"]) == (outline(done), done["unchanged"])
    written = {name: "deleted" if name not in after else "updated" if name in before else "created"
               for name in before | after if before.get(name) != after.get(name)}
    # A rename also moves a value onto an equal target.
    moved = {entry["name"]: "updated" for entry in done["skipped"] if route == "rename" and entry["reason"] == "unchanged"}
    assert written == {change["name"]: change["type"] for change in done["changes"]} | moved
    for change in shown["changes"]:
        name = change["name"]
        assert change.get("value") == after.get(name, {}).get("value"), change
        assert change.get("prev_value", {}).get("index") == before.get(name, {}).get("index"), change
        assert name not in after or after[name]["index"] in history.indexes, change
    counts.update(outline(done).values())
    return before, after, {entry["name"]: entry for entry in done["skipped"]}


def check_restored(names, wanted: State, before: State, after: State, skipped: dict[str, Json]) -> None:
    for name in names:
        reason = skipped.get(name, {}).get("reason")
        if reason in (None, "unchanged"):
            assert content_of(after.get(name)) == content_of(wanted.get(name)), (name, wanted.get(name), after.get(name))
        elif reason == "lease":
            assert is_lease(name, before) or "lease" in wanted[name], name
        elif reason == "conflict":
            assert content_of(before.get(name)) != content_of(wanted.get(name)), name
    for name in before.keys() | after.keys():
        if is_lock(before.get(name)) or is_lock(after.get(name)) or is_lease(name, before):
            assert before.get(name) == after.get(name), f"{name} is a lock or a lease"


def skipped_locks(skipped: dict[str, Json]) -> list[str]:
    return [name for name, entry in skipped.items() if entry["reason"] == "lock"]


def test_an_undo_restores_what_it_does_not_report(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        for index, wanted, written in history.random.sample(history.writes[-6:], 3):
            names = {name for name in wanted | written if wanted.get(name) != written.get(name)}
            before, after, skipped = apply(history, "undo", counts, indexes=[index])
            check_restored(names, wanted, before, after, skipped)
            for name in before.keys() | after.keys():
                if name not in names or (name in before and before[name]["index"] != index):
                    assert before.get(name) == after.get(name), f"the undo of {index} has overwritten {name}"
            assert all(any(is_lock(state.get(name)) for state in (wanted, written, before))
                       for name in skipped_locks(skipped))
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "lock", "lease", "conflict"}, counts


def test_an_undo_of_the_newest_writes_has_no_conflicts(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in seeds():
        history = History(client, f"{seed}/", seed)
        first, wanted, _ = history.random.choice(history.writes)
        before, after, skipped = apply(history, "undo", counts, indexes=[f"{first}-{history.writes[-1][0]}"])
        check_restored(history.names, wanted, before, after, skipped)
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
            assert all(is_lock(wanted.get(name)) or is_lock(before.get(name)) for name in skipped_locks(skipped))
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "lock", "lease"}, counts


def model_of_copy(history: History, route: str, overwrite: bool, prune: bool) -> State:
    before = history.read()
    expected = dict(before)
    for source in history.names[:len(NAMES)]:
        target = source.replace("/x/", "/y/")
        if any(is_lock(before.get(name)) or is_lease(name, before) for name in (source, target)):
            continue
        if source not in before:
            if prune:
                expected.pop(target, None)
        elif target in before and is_same(before[source], before[target]) and route == "copy":
            continue
        elif overwrite or target not in before or is_same(before[source], before[target]):
            expected[target] = before[source]
            if route == "rename":
                del expected[source]
    return expected


def is_same(one: Json, other: Json) -> bool:
    """The histories record only one type, and a missing one is no difference."""
    return content_of(one | {"type": None}) == content_of(other | {"type": None})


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
                carry_out(client, "undo", indexes=history.indexes)
                assert contents(history.read()) == contents(before), (seed, route, flags)
    assert set(counts) == {"created", "updated", "deleted", "unchanged", "lock", "lease", "exists", "conflict"}, counts
