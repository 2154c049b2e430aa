"""POST /v1/copy and /v1/rename."""
import cluster as harness
import etcd
from plans import carry_out, changes_at, contents, outline, preview, ready, send, write
from stores import expect


def two_folders(client, p: str) -> dict[str, str]:
    write(client, {p + "a/new": "1", p + "a/differs": "1", p + "a/equal": "1", p + "b/differs": "2", p + "b/equal": "1",
                   p + "b/extra": "2"})
    return {"source": p + "a/", "to": p + "b/"}


@harness.quick
@harness.store_variant
def test_a_copy_overwrites_and_prunes_only_on_request(cluster, name):
    client, p = ready(cluster), f"{name}/"
    route = two_folders(client, p)
    index = client.get(p + "a/new").json["index"]
    assert preview(client, "copy", **route)["changes"] == [
        {"name": p + "b/new", "type": "created", "value": "1", "source": p + "a/new", "source_index": index}]
    done = carry_out(client, "copy", comment="promote", **route)
    assert outline(done, p) == {"b/new": "created", "b/differs": "exists", "b/equal": "unchanged"}
    assert done["changes"] == [{"name": p + "b/new", "type": "created", "source": p + "a/new"}] and done["unchanged"] == 1
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["promote"]
    assert carry_out(client, "copy", prune=True, **route)["changes"] == [{"name": p + "b/extra", "type": "deleted"}]
    assert outline(carry_out(client, "copy", overwrite=True, **route), p)["b/differs"] == "updated"
    assert contents(client, p + "a/") == contents(client, p + "b/") == dict.fromkeys(("new", "differs", "equal"), "1")
    assert "index" not in carry_out(client, "copy", overwrite=True, prune=True, **route)


def test_a_rename_is_one_change_that_can_be_undone(cluster, name):
    client, p = ready(cluster), f"{name}/"
    route = two_folders(client, p)
    before = contents(client, p)
    (conflict,) = expect(send(client, "rename", **route), 409, "conflicting_changes").json["conflicts"]
    assert (conflict["name"], conflict["reason"], conflict["source"]) == (p + "b/differs", "exists", p + "a/differs")
    moved = {"a/new": "deleted", "b/new": "created", "a/equal": "deleted", "b/equal": "unchanged"}
    assert outline(preview(client, "rename", **route), p) == moved | {"b/differs": "!exists"}
    assert contents(client, p) == before
    first = carry_out(client, "rename", skip_conflicts=True, **route)
    assert outline(first, p) == moved | {"b/differs": "conflict"}
    assert {"name": p + "a/new", "type": "deleted", "target": p + "b/new"} in first["changes"]
    second = carry_out(client, "rename", overwrite=True, **route)
    assert contents(client, p) == {"b/new": "1", "b/differs": "1", "b/equal": "1", "b/extra": "2"}
    carry_out(client, "undo", indexes=[first["index"], second["index"]])
    assert contents(client, p) == before


def test_one_value(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "1", p + "a/below": "1", p + "ab": "1"})
    assert outline(carry_out(client, "copy", source=p + "a", to=p + "a/copy"), p) == {"a/copy": "created"}
    assert outline(carry_out(client, "rename", source=p + "a", to=p + "b"), p) == {"a": "deleted", "b": "created"}
    assert set(contents(client, p)) == {"a/below", "a/copy", "ab", "b"}


def test_names_select_a_pair_by_either_side(cluster, name):
    client, p = ready(cluster), f"{name}/"
    route = two_folders(client, p) | {"prune": True}
    for selected in ("a/new", "b/new"):
        plan = preview(client, "rename", names=[p + selected], **route)
        assert outline(plan, p) == {"a/new": "deleted", "b/new": "created"}
    expect(send(client, "rename", names=["elsewhere"], **route), 400)
    expect(send(client, "rename", names=[p + "a/missing"], **route), 404)
    assert carry_out(client, "rename", names=[], **route) == {"changes": [], "skipped": [], "unchanged": 0}
    assert outline(carry_out(client, "rename", names=[p + "b/extra"], **route), p) == {"b/extra": "deleted"}


def test_locks_stay_and_other_ttls_are_copied(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a/lease": "", p + "a/held": "free"})
    lock = {"ttl": "1h", "create": True}
    for rest, members in (("a/tied", {"lease": p + "a/lease"}), ("a/promo", {"ttl": "4m"}),
                          ("a/team-leader", {"ttl": "720h"}),
                          ("a/backup", lock), ("b/held", lock), ("b/extra", lock)):
        expect(client.put(p + rest, "x", **members), 201)
    route = {"source": p + "a/", "to": p + "b/", "overwrite": True, "prune": True}
    settings = ("tied", "promo", "team-leader")
    before = {rest: client.get(f"{p}a/{rest}").json for rest in settings}
    kept = {**dict.fromkeys(("b/backup", "b/held", "b/extra"), "lock"), "b/lease": "lease"}
    temporary = {f"b/{rest}": "temporary" for rest in settings}
    assert outline(preview(client, "rename", restore_ttls=False, **route), p) == kept | temporary
    done = carry_out(client, "rename", **route)
    moved = {f"a/{rest}": "deleted" for rest in settings} | {f"b/{rest}": "created" for rest in settings}
    assert outline(done, p) == kept | moved
    for rest in settings:
        assert client.get(f"{p}b/{rest}").json == before[rest] | {"name": f"{p}b/{rest}", "index": done["index"]}
    assert set(contents(client, p + "a/")) == {"lease", "held", "backup"}


def test_the_leases_of_the_etcd_api_stay(make_cluster):
    cluster = make_cluster(1, etcd=True)
    client = ready(cluster)
    start = write(client, {"a": ""})
    with etcd.client(cluster.nodes[0]) as other:
        other.put("key", "x", lease=other.grant(7200))
    for route, members in (("rename", {"source": ".etcd-leases/", "to": "b/"}), ("revert", {"all": True, "to": start})):
        done = carry_out(client, route, **members)
        assert done["skipped"] and not done["changes"], done
    response = send(client, "copy", source="a", to=".etcd-leases/0000000000000001")
    assert response.status == 400 or not response.json["changes"], response


def test_a_folder_moves_up(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a/x": "1", p + "a/a/y": "2"})
    route = {"source": p + "a/", "to": p, "prune": True}
    assert outline(preview(client, "rename", **route), p) == {"x": "created", "a/x": "deleted", "a/y": "!inside_source"}
    carry_out(client, "rename", skip_conflicts=True, **route)
    assert contents(client, p) == {"x": "1", "a/a/y": "2"}


def test_a_target_can_be_too_long(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {(p + "a/").ljust(4096, "n"): "", p + "a/short": ""})
    (conflict,) = expect(send(client, "copy", source=p + "a/", to=p + "bb/"), 409).json["conflicts"]
    assert conflict["reason"] == "name_too_long"
    carry_out(client, "copy", source=p + "a/", to=p + "bb/", skip_conflicts=True)
    assert contents(client, p + "bb/") == {"short": ""}


def test_wrong_copies(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "", p + "a/x": ""})
    for route in ("copy", "rename"):
        for source, to in (("a/", "b"), ("a", "b/"), ("a", "a"), ("a/", "a/"), ("a/", "a/b/"), ("a", "n" * 4096)):
            expect(send(client, route, source=p + source, to=p + to), 400)
        for wrong in ({"to": ""}, {"source": ""}, {"to": None}, {"to": 7}, {"prune": True}, {"overwrite": "yes"}):
            expect(send(client, route, **{"source": p + "a", "to": p + "b", **wrong}), 400)
        expect(send(client, route, source=p + "a"), 400)
        expect(send(client, route, source=p + "a", to=p + "b", indexes=[1]), 400, "unknown_member")
        expect(send(client, route, source=p + "none", to=p + "b"), 404, "no_such_value")
        expect(send(client, route, source=p + "none/", to=p + "a/", prune=True), 404, "no_such_value")
    assert set(contents(client, p)) == {"a", "a/x"}
