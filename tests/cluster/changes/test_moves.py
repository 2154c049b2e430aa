"""The history records moves, and an undo takes back both halves of one or neither."""
import json

import cluster as harness
from client import Client, quoted
from commands import cairn, ports_of
from plans import carry_out, changes_at, contents, numbered, outline, preview, ready, transact, write
from quotas import usage
from stores import expect


def moves_in(entries):
    return [(each.get("name"), each.get("moved_from"), each.get("moved_to")) for each in entries]


def versions(client: Client, name: str):
    return expect(client.request("GET", f"/v1/history/{quoted(name)}"), 200).json["versions"]


def move(source, target, **members):
    return {"move": {"from": source, "to": target, **members}}


@harness.quick
def test_a_move_keeps_all_but_the_name(cluster, name):
    client, (a, b, lease) = ready(cluster), (f"{name}/{rest}" for rest in ("a", "b", "lease"))
    write(client, {lease: ""})
    client.put(a, "1", ttl="1h", lease=lease, type="string")
    before = client.get(a).json
    done = expect(transact(client, [move(a, b), {"get": {"name": a}}, {"get": {"name": b}}], comment="why"), 200).json
    index = done["index"]
    assert done["results"][:2] == [{"index": index}, {"value": None}]
    assert client.get(b).json == before | {"name": b, "index": index} == done["results"][2] | {"name": b}
    assert moves_in(changes_at(client, index)) == [(a, None, b), (b, a, None)]
    assert (versions(client, b)[0]["moved_from"], versions(client, a)[0]["moved_to"]) == (a, b)
    assert versions(client, b)[0]["comment"] == "why"


def test_the_conditions_of_a_move(cluster, name):
    client, (a, b, c, tied) = ready(cluster), (f"{name}/{rest}" for rest in ("a", "b", "c", "tied"))
    index = write(client, {a: "a", b: "b"})

    def failed(*operations):
        return [(each["operation"], each["name"]) for each in expect(transact(client, operations), 412).json["failed"]]

    assert failed(move(a, b)) == failed(move(a, b, prev_index=index + 1)) == [(0, b)]
    assert failed(move(c, tied), move(a, b), {"check": {"name": a, "index": 0}}) == [(0, c), (1, b), (2, a)]
    for wrong in ([move(a, a)], [move(a, "")], [{"move": {"from": a}}], [move(a, c, ttl="1m")], [move(a, c), move(a, tied)],
                  [move(a, c), {"delete": {"name": a}}], [{"put": {"name": c, "value": "", "moved_from": a}}]):
        expect(transact(client, wrong), 400)
    client.put(tied, "", lease=a)
    assert failed(move(a, c)) == [(0, a)]
    assert failed({"delete": {"name": a}}, move(tied, c)) == [(1, a)]
    expect(transact(client, [move(tied, b, prev_index=index)]), 200)
    assert contents(client, f"{name}/") == {"a": "a", "b": ""}


def test_a_transaction_moves_only_so_many_bytes(cluster, name):
    client, names = ready(cluster), [f"{name}/{number}" for number in range(5)]
    write(client, dict.fromkeys(names, "x" * 10**6))
    expect(transact(client, [move(each, each + "b") for each in names]), 400, "result_too_large")
    expect(transact(client, [move(each, each + "b") for each in names[1:]]), 200)


def test_a_caller_sees_only_the_names_that_it_may_read(make_cluster):
    cluster = make_cluster(1).require_tokens()
    admin, client = ready(cluster), cluster.nodes[0].client()
    client.token, _ = cluster.create_token("write public/")
    write(admin, {"secret/a": "1", "public/b": "2"})
    index = transact(admin, [move("secret/a", "public/a"), move("public/b", "secret/b")]).json["index"]
    assert moves_in(changes_at(client, index)) == [("public/b", None, None), ("public/a", None, None)]
    assert "secret" not in json.dumps([versions(client, "public/a"), versions(client, "public/b")])
    for operation in (move("secret/b", "public/c"), move("public/a", "secret/c")):
        expect(transact(client, [operation]), 403)


def test_a_rename_works_in_a_full_store(make_cluster):
    cluster = make_cluster(1, ["--max-data-bytes", "10000"])
    client = ready(cluster)
    write(client, {"old": "x" * (10_000 - 203)})
    carry_out(client, "rename", source="old", to="new")
    assert usage(cluster.nodes[0])["bytes"] == 10_000
    expect(transact(client, [move("new", "much-longer")]), 507)
    source = "s" * 1000
    operations = [{"put": {"name": "new", "value": "x" * 9000, "moved_from": source}}, {"delete": {"name": source}}]
    expect(transact(client, operations), 507)
    operations[0]["put"]["value"] = ""
    expect(transact(client, operations), 200)
    assert usage(cluster.nodes[0])["bytes"] == 203 + 1000 - 128


@harness.quick
def test_one_name_selects_both_halves(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "old/x": "x", p + "old/y": "y"})
    renamed = carry_out(client, "rename", source=p + "old/", to=p + "new/")["index"]
    edited = write(client, {p + "new/y": "edited"})
    carry_out(client, "undo", indexes=[renamed], names=[p + "new/x"])
    assert contents(client, p) == {"old/x": "x", "new/y": "edited"}
    assert outline(preview(client, "undo", indexes=[renamed], names=[p + "old/y"], skip_conflicts=True), p) == {
        "old/y": "conflict", "new/y": "conflict"}
    undone = carry_out(client, "undo", indexes=[renamed, edited], names=[p + "old/y"])["index"]
    assert contents(client, p) == {"old/x": "x", "old/y": "y"}
    assert versions(client, p + "old/y")[0]["moved_from"] == p + "new/y" and len(changes_at(client, undone)) == 2


def test_the_undo_of_an_undo_keeps_the_value(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "z/x": "moved"})
    renamed = carry_out(client, "rename", source=p + "z/x", to=p + "a/x")["index"]
    undone = carry_out(client, "undo", indexes=[renamed])["index"]
    write(client, {p + "a/x": "other"})
    cairn(ports_of(cluster), "undo", str(undone), "--skip-conflicts")
    assert outline(carry_out(client, "undo", indexes=[undone], skip_conflicts=True), p) == {"a/x": "conflict",
                                                                                            "z/x": "conflict"}
    assert contents(client, p) == {"z/x": "moved", "a/x": "other"}


def test_two_names_that_swap_in_one_write_keep_their_moves(cluster, name):
    client, (a, b, spare) = ready(cluster), (f"{name}/{rest}" for rest in ("a", "b", "spare"))
    write(client, {a: "a", b: "b"})
    indexes = [expect(transact(client, [move(*pair)]), 200).json["index"] for pair in ((a, spare), (b, a), (spare, b))]
    for wanted in ({"a": "a", "b": "b"}, {"a": "b", "b": "a"}):
        indexes = [carry_out(client, "undo", indexes=indexes)["index"]]
        assert contents(client, f"{name}/") == wanted
        assert sorted(moves_in(changes_at(client, indexes[0]))) == [(a, b, b), (b, a, a)]


def test_a_rename_onto_a_copy_is_a_move(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "old/x": "moved"})
    indexes = [carry_out(client, route, source=p + "old/", to=p + "new/")["index"] for route in ("copy", "rename")]
    assert outline(preview(client, "undo", indexes=indexes[:1]), p) == {"new/x": "!changed"}
    assert outline(preview(client, "undo", indexes=indexes[1:]), p) == {"old/x": "created", "new/x": "unchanged"}
    write(client, {p + "old/x": "other"})
    carry_out(client, "undo", indexes=indexes, skip_conflicts=True)
    assert contents(client, p) == {"old/x": "other", "new/x": "moved"}


def test_a_put_beside_a_deletion_is_no_move(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "old": "true"})
    index = write(client, {p + "new": "true", p + "old": None})
    assert outline(carry_out(client, "undo", indexes=[index], names=[p + "new"]), p) == {"new": "deleted"}


def test_the_history_of_a_value_continues_across_moves(cluster, name):
    client, ports, (a, b, c) = ready(cluster), ports_of(cluster), (f"{name}/{rest}" for rest in "abc")
    first = write(client, {a: "1"})
    write(client, {a: "2"})
    carry_out(client, "rename", source=a, to=b)
    write(client, {a: "unrelated", b: "3"})
    index = carry_out(client, "rename", source=b, to=c)["index"]
    lines = [json.loads(line) for line in cairn(ports, "history", c, "--json").stdout.splitlines()]
    assert [(each.get("name", c), each["value"]) for each in lines] == [(c, "3"), (b, "3"), (b, "2"), (a, "2"), (a, "1")]
    assert f'moved from "{b}"' in cairn(ports, "history", c).stdout.decode()
    assert f'delete {b} (moved to "{c}")' in cairn(ports, "changes", "--since", str(index - 1)).stdout.decode()
    assert cairn(ports, "history", c, "--restore", str(first)).returncode == 0
    assert contents(client, f"{name}/") == {"a": "unrelated", "c": "1"}
    carry_out(client, "rename", source=a, to=c, overwrite=True)
    assert {b"unrelated", b"3", b"2"} <= set(cairn(ports, "history", c).stdout.split())


def test_each_step_of_a_large_change_has_both_halves(make_cluster):
    cluster = make_cluster(1, ["--unsafe-no-fsync"])
    client, values = ready(cluster), numbered("", 6000, "x")
    write(client, {f"old/{rest}": value for rest, value in values.items()})
    client.put("old/00001", "1", type="string", ttl="1h")
    arguments = ("rename", "old/", "new/")
    for folder in ("new/", "old/", "new/"):
        indexes = json.loads(cairn(ports_of(cluster), *arguments, "--json", timeout=120).stdout.splitlines()[-1])["indexes"]
        for changes in (changes_at(client, index) for index in indexes):
            assert 2 * sum("moved_from" in each for each in changes) == len(changes)
        assert len(indexes) == 2 and contents(client, folder).keys() == values.keys()
        assert client.get(folder + "00001").json.keys() == {"name", "value", "index", "expire", "type"}
        arguments = ("undo", *map(str, indexes))
