"""Values with each kind of mark and move, for tests of what keeps them."""
from client import Client
from plans import Json, all_pages, carry_out, listed, transact
from stores import expect

TTL = "876000h"


def write(client: Client, prefix: str) -> None:
    expect(client.put(prefix + "lock", "", ttl=TTL, create=True), 201)
    expect(client.put(prefix + "old", "1", type="other"), 201)
    expect(client.request("PATCH", f"/v1/values/{prefix}old", {"ttl": TTL}), 200)
    carry_out(client, "rename", source=prefix + "old", to=prefix + "new")
    expect(client.put(prefix + "new", "2", ttl=TTL, type="string"), 200)
    expect(transact(client, [{"move": {"from": prefix + "new", "to": prefix + "last"}}]), 200)


def records(entry: Json, prefix: str, type_key: str = "type") -> list[str]:
    return ["lock"] * ("lock" in entry) + [entry[key].removeprefix(prefix) for key in (type_key, "moved_from", "moved_to")
                                           if key in entry]


def check(client: Client, prefix: str) -> None:
    values = {name: records(value, prefix) for name, value in listed(client, prefix).items()}
    assert values == {"lock": ["lock"], "last": ["string"]}, values
    for name, expected in (("last", [["string", "new"]]), ("new", [["last"], ["string"], ["other", "old"]]),
                           ("old", [["new"], ["other"]])):
        versions = expect(client.request("GET", f"/v1/history/{prefix}{name}"), 200).json["versions"]
        assert [records(version, prefix) for version in versions] == expected, versions


def check_changes(client: Client, prefix: str) -> None:
    changes = list(all_pages(client, f"/v1/changes?timeout=60s&prefix={prefix}", "changes"))
    assert [records(change, prefix, "value_type") for change in changes] == [
        ["string", "last"], ["string", "new"], ["string"], ["other", "new"],
        ["other", "old"], ["other"], ["other"], ["lock"]]
    assert records(changes[2]["prev_value"], prefix) == ["other"]
