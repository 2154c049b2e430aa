"""A plan that exceeds one transaction is applied in steps, whose order and size the node decides."""
import concurrent.futures

import cluster as harness
from plans import (carry_out, changes_at, contents, each_step, numbered, outline, preview, preview_pages, ready, send,
                   transact, write)
from stores import eventually, expect


def one_node(make_cluster, *options):
    return ready(make_cluster(1, ["--unsafe-no-fsync", *options]))


def written_by(steps):
    return [sorted(change["name"] for change in step["changes"]) for step in steps if "index" in step]


def refusals(client, route, **body):
    return [page["refusal"] for page in preview_pages(client, route, steps=True, **body) if "refusal" in page]


def test_a_large_rename_and_its_undo_keep_each_value_under_one_name(make_cluster):
    client = one_node(make_cluster)
    values = numbered("", 6000, "x")
    write(client, numbered("old/", 6000, "x"))
    *_, last = preview_pages(client, "rename", source="old/", to="new/", steps=True)
    assert last["needs_steps"] and "refusal" not in last
    indexes = [step["index"] for step in each_step(client, "rename", source="old/", to="new/")]
    assert len(indexes) > 1 and (contents(client, "old/"), contents(client, "new/")) == ({}, values)
    counts = []
    for _ in each_step(client, "undo", indexes=indexes):
        old, new = contents(client, "old/"), contents(client, "new/")
        assert old | new == values and not old.keys() & new.keys()
        counts.append(len(old))
    assert 0 < counts[0] < counts[-1] == 6000, counts


def test_deletions_come_last_and_tied_values_after_them(make_cluster):
    client = one_node(make_cluster)
    write(client, {"app/a": "old", "app/c": "old", "lease": "x"})
    values = {"b": "new", "c": "new", "0": {"value": "tied", "lease": "lease"}}
    steps = each_step(client, "sync", prefix="app/", values=values, prune=True, limit=1)
    assert written_by(steps) == [["app/b"], ["app/c"], ["app/a"], ["app/0"]]


def test_a_tight_quota_frees_space_first_and_counts_all_pages(make_cluster):
    client = one_node(make_cluster, "--max-data-bytes", "1MiB")
    write(client, numbered("app/z", 8, "x" * 100_000))
    request = {"prefix": "app/", "prune": True, "limit": 2}
    too_much = refusals(client, "sync", values=numbered("a", 11, "y" * 100_000), **request)
    assert [(each["status"], each["reason"]) for each in too_much] == [(507, "store_full")]
    values = numbered("a", 9, "y" * 100_000)
    order = written_by(each_step(client, "sync", page_limit=2, values=values, **request))
    assert [names[0][4] for names in order] == ["z"] * 4 + ["a"] * 5 and contents(client, "app/") == values


def test_a_tight_quota_deletes_tied_values_and_shrinks_others_before_it_grows(make_cluster):
    client = one_node(make_cluster, "--max-data-bytes", "1MiB")
    write(client, {"lease": "", "app/y": "x" * 500_000})
    expect(client.put("app/z", "x" * 500_000, lease="lease"), 201)
    values = {"a": "x" * 900_000, "y": "small"}
    assert written_by(each_step(client, "sync", prefix="app/", values=values, prune=True)) == [
        ["app/z"], ["app/y"], ["app/a"]]


def test_a_step_leaves_out_a_lease_whose_values_an_earlier_step_has_deleted(make_cluster):
    client = one_node(make_cluster)
    write(client, {"lease": "", "b/keep": "precious", "b/z": "precious"})
    for name, lease in (("b/tied", "b/keep"), ("b/w", "b/z"), ("a/keep", "lease"), ("a/more", "lease")):
        expect(client.put(name, "other", lease=lease), 201)
    steps = each_step(client, "copy", source="a/", to="b/", overwrite=True, prune=True, limit=1)
    assert written_by(steps) == [["b/tied"], ["b/w"], ["b/more"]]
    assert contents(client, "b/") == {"keep": "precious", "more": "other", "z": "precious"}


def test_a_step_renames_no_lease_whose_value_an_earlier_step_has_replaced(make_cluster):
    client = one_node(make_cluster)
    write(client, {"a/m": "new", "a/n": "next", "a/z": "lease"})
    expect(client.put("b/m", "old", lease="a/z"), 201)
    request = {"source": "a/", "to": "b/", "overwrite": True}
    assert outline(preview(client, "rename", **request))["b/z"] == "lease"
    assert written_by(each_step(client, "rename", limit=1, **request)) == [["a/m", "b/m"], ["a/n", "b/n"]]
    assert contents(client, "") == {"a/z": "lease", "b/m": "new", "b/n": "next"}


def test_a_source_that_expires_does_not_stop_the_steps(make_cluster):
    client = one_node(make_cluster)
    write(client, {"a/1": "x", "a/3": "x"})
    expect(client.put("a/2", "x", ttl=f"{2 * harness.slowness}s"), 201)
    steps = each_step(client, "rename", source="a/", to="b/", limit=1)
    next(steps)
    eventually(lambda: client.get("a/2").status == 404, "the value expires")
    assert written_by(steps) == [["a/3", "b/3"]]


def test_a_plan_skips_a_tie_that_would_fail(make_cluster):
    client = one_node(make_cluster)
    write(client, {"root": ""})
    expect(client.put("tied", "", lease="root"), 201)
    values = {"a": {"value": "", "lease": "tied"}, "b": {"value": "", "lease": "app/c"}, "c": ""}
    done = carry_out(client, "sync", prefix="app/", values=values, names=["app/a", "app/b"])
    assert outline(done, "app/") == {"a": "lease", "b": "lease"}


def test_an_outdated_plan_is_noticed_beyond_the_listed_names(make_cluster):
    client = one_node(make_cluster)
    for folder in ("a/", "b/", "a/z", "b/z"):
        planned_at = write(client, numbered(folder, 5100, "x"))
    write(client, {"b/z05099": "theirs"})
    expect(send(client, "copy", source="a/", to="b/", overwrite=True, planned_at=planned_at), 412)


def test_no_step_follows_a_preview_that_is_incomplete_or_refused(make_cluster):
    client = one_node(make_cluster)
    write(client, {"a/1": "x", "a/2": "x", "a/3": "x", "b/3": "other"})
    request = {"source": "a/", "to": "b/"}
    first, _, last = preview_pages(client, "rename", steps=True, limit=1, **request)
    for steps in (True, first["steps"], last["steps"], "", "1.2", 7):
        expect(send(client, "rename", steps=steps, planned_at=first["index"], **request), 400)
    *_, last = preview_pages(client, "copy", steps=True, **request)
    expect(send(client, "copy", steps=last["steps"], **request), 400)
    assert contents(client, "b/") == {"3": "other"}


def test_a_change_since_the_plan_stops_the_preview_or_the_step(make_cluster):
    client = one_node(make_cluster)
    planned_at = write(client, numbered("a/", 3, "x"))
    request = {"source": "a/", "to": "b/", "planned_at": planned_at, "limit": 1}
    steps = each_step(client, "copy", **request)
    first = next(steps)
    write(client, {"a/00001": "y"})
    refused = expect(send(client, "copy", steps=first["steps"], after=first["next"], **request), 412)
    assert refused.json["failed"][0]["name"] == "a/00001" and contents(client, "b/") == {"00000": "x"}
    outdated = refusals(client, "copy", **{**request, "to": "c/"})
    assert [each["failed"][0]["name"] for each in outdated] == ["a/00001"]


def test_a_repeated_step_says_the_same_on_any_node(make_cluster):
    cluster = make_cluster(3)
    client, other = ready(cluster), cluster.nodes[0].client(60)
    write(client, {**numbered("a/", 5, "x"), "b/extra": "x"})
    *_, last = preview_pages(client, "rename", source="a/", to="b/", prune=True, steps=True)
    request = {"source": "a/", "to": "b/", "prune": True, "planned_at": last["index"], "limit": 4}
    for number in range(4):
        members = {**request, "steps": last["steps"], **({"after": last["next"]} if "next" in last else {})}
        last, again = (expect(send(each, "rename", {"Idempotency-Key": f"step-{number}"}, **members), 200).json
                       for each in (client, other))
        assert last == again and last["changes"]
    assert "steps" not in last and contents(client, "b/") == numbered("", 5, "x")


def test_a_sync_comes_in_parts(make_cluster):
    client = one_node(make_cluster)
    write(client, {"app/a": "old", "app/bb": "old", "app/z": "old"})
    parts = {None: ({"b": "1"}, {"until": "app/b"}), "app/b": ({"c": "2", "d": "3"}, {"until": "app/d"}),
             "app/d": ({"e": "4"}, {})}
    members, after, shown = {"steps": True, "dry_run": True}, None, {}
    while members["steps"]:
        values, until = parts[after]
        page = carry_out(client, "sync", prefix="app/", prune=True, values=values, **until, **members,
                         **({"after": after} if after else {}))
        if "dry_run" in members:
            shown |= outline(page, "app/")
            members = {"planned_at": page["index"], **({"dry_run": True} if "next" in page else {})}
        members["steps"], after = page.get("steps"), page.get("next")
    assert shown == {**dict.fromkeys("bcde", "created"), **dict.fromkeys(("a", "bb", "z"), "deleted")}
    assert contents(client, "app/") == {"b": "1", "c": "2", "d": "3", "e": "4"}
    for wrong in ({"until": "app/a", "after": "app/a", "steps": True}, {"until": "b", "steps": True}, {"until": "app/c"}):
        expect(send(client, "sync", prefix="app/", values={"b": "1"}, dry_run=True, **wrong), 400)


def test_a_sync_writes_expiries_and_leases_that_it_is_given(make_cluster):
    client = one_node(make_cluster)
    values = {"a/later": {"value": "x", "expire": "2100-01-01T00:00:00Z"},
              "gone": {"value": "x", "expire": "2001-01-01T00:00:00Z"},
              "a/tied": {"value": "x", "lease": "z"}, "z": "lease", "orphan": {"value": "x", "lease": "missing"}}
    done = carry_out(client, "sync", all=True, values=values)
    assert outline(done) == {"a/later": "created", "a/tied": "created", "z": "created", "gone": "expired", "orphan": "lease"}
    later, tied = (expect(client.get(name), 200).json for name in ("a/later", "a/tied"))
    assert later["expire"].startswith(("2100-01-01", "2099-12-31")) and "lock" not in later and tied["lease"] == "z"
    assert "index" not in carry_out(client, "sync", all=True, values=values)
    expect(send(client, "sync", all=True, values=values, prune=True), 400)


def test_a_sync_ties_nothing_to_a_lease_that_it_prunes(make_cluster):
    client = one_node(make_cluster)
    write(client, {"app/lease": ""})
    values = {"plain": "x", "tied": {"value": "x", "lease": "app/lease"}}
    done = carry_out(client, "sync", prefix="app/", values=values, prune=True)
    assert outline(done, "app/") == {"lease": "deleted", "plain": "created", "tied": "lease"}


def test_syncs_that_prune_at_once_leave_one_of_their_folders(make_cluster):
    cluster = make_cluster(3)
    ready(cluster)
    clients = [node.client(60) for node in cluster.nodes]
    statuses = set()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for folder in range(30):
            def sync(number, prefix=f"{folder}/"):
                return send(clients[number], "sync", prefix=prefix, values={str(number): "x"}, prune=True).status
            statuses |= set(pool.map(sync, range(3)))
            assert len(contents(clients[0], f"{folder}/")) == 1
    assert 200 in statuses and statuses <= {200, 412}


def test_a_pruning_sync_notices_new_settings_but_not_locks(make_cluster):
    client = one_node(make_cluster)
    planned_at = write(client, {"app/a": "old"})
    expect(transact(client, [{"put": {"name": "app/lock", "value": "x", "ttl": "1m", "create": True}}]), 200)
    request = {"prefix": "app/", "values": {"a": "new"}, "prune": True}
    planned_at = carry_out(client, "sync", planned_at=planned_at, **request)["index"]
    write(client, {"app/b": "new"})
    assert expect(send(client, "sync", planned_at=planned_at, **request), 412).json["failed"][0]["name"] == "app/b"


def test_the_pages_of_an_undo_have_each_name_once_in_any_order_of_writing(make_cluster):
    client = one_node(make_cluster)
    names = list(numbered("", 2500, None))
    for folder, order in (("up/", names), ("down/", names[::-1]), ("mixed/", sorted(names, key=lambda name: name[::-1]))):
        indexes = [write(client, {folder + name: "x" for name in order[at:at + size]})
                   for at, size in ((0, 1200), *((at, 26) for at in range(1200, 2500, 26)))]
        write(client, {f"{folder}later": "x"})
        shown = preview(client, "undo", indexes=[f"{indexes[0]}-{indexes[-1]}"], limit=700)
        assert [change["name"] for change in shown["changes"]] == [folder + name for name in names]
        sparse = preview(client, "undo", indexes=indexes[1::7], limit=50)
        assert outline(sparse).keys() == {change["name"] for index in indexes[1::7] for change in changes_at(client, index)}


@harness.long
def test_an_undo_exceeds_the_memory_of_one_request(make_cluster):
    client = one_node(make_cluster)
    first, *_, last = [write(client, numbered(f"{part}/", 5, str(part) * 1_000_000)) for part in range(8)]
    assert expect(send(client, "undo", indexes=[f"{first}-{last}"], dry_run=True), 200).json["changes"]
    deleted = [step["index"] for step in each_step(client, "undo", indexes=[f"{first}-{last}"])]
    assert contents(client, "") == {}
    assert len(written_by(each_step(client, "undo", indexes=deleted))) > 5
    assert len(contents(client, "")) == 40
