"""Requests an undo, a revert, a copy, a rename or a sync. The node makes the plan."""
import math
from collections.abc import Iterable, Mapping
from typing import Any

from ._arguments import Duration, Name, bytes_member, check_type, comment_member, flag_members, put_body
from ._errors import error_of_problem
from ._nodes import Nodes, new_key
from ._values import Json, Plan, plan_of

Indexes = int | range | str | Iterable[int | range | str]
Setting = str | bytes | int | float | bool | Mapping[str, str | bytes]
# A mapping is invariant in its keys.
Settings = Mapping[str, Setting] | Mapping[bytes, Setting] | Mapping[Name, Setting]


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


def _encode_setting(name: Name, setting: Any) -> object:
    what = f"the setting {name!r}"
    check_type(what, setting, str, bytes, int, float, bool, Mapping)
    if isinstance(setting, Mapping):
        if not {"value"} <= setting.keys() <= {"value", "type"}:
            raise TypeError(f"{what} needs the key 'value' and may have 'type'; for a folder, use names such as 'db/host'")
        return put_body(**setting)
    if isinstance(setting, float) and not math.isfinite(setting):
        raise ValueError(f"{what} must be finite, not {setting}")
    if not isinstance(setting, (str, bytes)):
        return setting
    body = put_body(setting)
    # The node records the type only of a plain string.
    return body.get("value", body) if isinstance(setting, str) else body


def sync_members(prefix: Name, values: Settings, overwrite: bool, prune: bool, allow_empty: bool) -> Json:
    check_type("values", values, Mapping)
    check_type("overwrite", overwrite, bool)
    body: Json = {"values": {}, "overwrite": overwrite}
    for name, setting in values.items():
        check_type("each name", name, str, bytes)
        ((field, key),) = bytes_member("values", name).items()
        body.setdefault(field, {})[key] = _encode_setting(name, setting)
    return body | bytes_member("prefix", prefix) | flag_members(prune=prune, allow_empty=allow_empty)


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
    refusal = pages[0].get("refusal")
    return plan_of(pages, error_of_problem(refusal["status"], refusal) if refusal else None)
