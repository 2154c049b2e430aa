"""Requests an undo, a revert, a copy or a rename. The node makes the plan."""
from collections.abc import Iterable

from ._arguments import Duration, Name, bytes_member, check_type, comment_member, flag_members
from ._nodes import Nodes, new_key
from ._values import Json, Plan, plan_of

Indexes = int | range | str | Iterable[int | range | str]


def encode_indexes(indexes: Indexes) -> list[int | str]:
    def encode(item: int | range | str) -> int | str:
        check_type("each index", item, int, range, str)
        if not isinstance(item, range):
            return item
        if not item or item.step != 1:
            raise ValueError(f"a range of indexes must not be empty, and must have the step 1, not {item}")
        return f"{item[0]}-{item[-1]}"

    if isinstance(indexes, (bytes, bytearray)):  # their items would pass as indexes
        raise TypeError("indexes must be numbers, ranges or text, not bytes")
    return [*map(encode, [indexes] if isinstance(indexes, (int, range, str)) else indexes)]


def copy_members(source: Name, target: Name, overwrite: bool, prune: bool) -> Json:
    return bytes_member("from", source) | bytes_member("to", target) | flag_members(overwrite=overwrite, prune=prune)


def plan_options(dry_run: bool, names: Iterable[Name] | None, planned_at: int | None, skip_conflicts: bool,
                 restore_ttls: bool, comment: str | None) -> Json:
    check_type("restore_ttls", restore_ttls, bool)
    check_type("planned_at", planned_at, int, type(None))
    body = flag_members(dry_run=dry_run, skip_conflicts=skip_conflicts) | comment_member(comment)
    if not restore_ttls:
        body["restore_ttls"] = False
    if planned_at is not None:
        body["planned_at"] = planned_at
    if isinstance(names, (str, bytes)):
        raise TypeError("names must be a list of names, not one name")
    if names is not None:
        body["names"] = []
        for name in names:
            ((field, text),) = bytes_member("names", name).items()
            body.setdefault(field, []).append(text)
    return body


async def request_plan(nodes: Nodes, route: str, body: Json, timeout: Duration | None) -> Plan:
    """A dry run loads all pages, each within the timeout."""
    path = f"/v1/{route}"
    if not body.get("dry_run"):
        return plan_of([await nodes.call("POST", path, timeout, body, new_key())])
    pages = [await nodes.call("POST", path, timeout, body, is_read=True)]
    # A duration would mean a later moment for each page.
    body = body | {"planned_at": pages[0]["index"]} | ({"to": pages[0]["to"]} if route == "revert" else {})
    while after := {f"after{end}": pages[-1][f"next{end}"] for end in ("", "_base64") if f"next{end}" in pages[-1]}:
        pages.append(await nodes.call("POST", path, timeout, body | after, is_read=True))
    return plan_of(pages)
