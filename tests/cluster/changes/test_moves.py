"""The history records moves, and an undo takes back both halves of one or neither."""
import cluster as harness
from client import Client, quoted
from plans import carry_out, changes_at, contents, outline, preview, ready, transact, write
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
