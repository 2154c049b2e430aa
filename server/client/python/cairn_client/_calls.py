"""The methods that make one call. The asyncio client inherits them, and the blocking client runs them."""
import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

from ._arguments import (Consistency, Duration, Moment, Name, add_body, bytes_member, bytes_of, check_type, comment_member,
                         duration_text, encode_operation, flag_members, if_match, key_header, moment_text, name_path,
                         put_body, seconds_of, with_query)
from ._errors import CairnError, is_missing
from ._nodes import Nodes, new_key
from ._plans import Indexes, Settings, copy_members, encode_indexes, plan_options, request_plan, sync_members
from ._tenure import Tenure
from ._values import (Added, Json, Plan, TransactionResult, Value, ValueType, Written, added_of, decode_name, result_of,
                      value_of)


def _only_reads(path: str, body: Json | bytes | None) -> bool:
    """Whether a POST certainly writes nothing, so that it may be repeated."""
    route = path.partition("?")[0]
    if route.startswith("/ofrep/"):
        return True
    if not re.fullmatch("/v1/(txn|undo|revert|copy|rename|sync)", route) and not route.startswith("/v1/values/"):
        return False
    try:
        members = json.loads(body) if isinstance(body, bytes) else body
    except ValueError:
        return False
    if not isinstance(members, dict):
        return False
    if route.startswith("/v1/values/"):
        return members.keys() == {"get"}
    if route != "/v1/txn":
        return members.get("dry_run") is True
    operations = members.get("operations")
    return isinstance(operations, list) and all(isinstance(each, dict) and each.keys() <= {"get", "check"}
                                                for each in operations)


class Calls:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes, self._held = nodes, set[Tenure]()

    def _new_tenure(self, name: Name, holder: str | None, ttl: Duration, timeout: Duration | None) -> Tenure:
        return Tenure(self._nodes, self._held, name, holder, ttl, timeout)

    async def get(self, name: Name, *, at: Moment | None = None, consistency: Consistency | None = None,
                  timeout: Duration | None = None) -> Value | None:
        """Returns None if there is no value. `at` reads an earlier moment."""
        path = with_query(name_path("values", name), at=moment_text(at), consistency=consistency)
        return await self._value(name, "GET", path, timeout, {})

    async def set(self, name: Name, value: str | bytes, *, ttl: Duration | None = None, lease: Name | None = None,
                  keep_expiry: bool = False, create: bool = False, index: int | None = None, lock: bool | None = None,
                  type: ValueType | None = None, comment: str | None = None, timeout: Duration | None = None) -> Written:
        """Raises ConflictError if the value doesn't have `index`, or if it exists although `create` is set.

        `create` with a TTL or a lease makes a lock, unless `lock` is False.
        """
        if create and index is not None:
            raise ValueError("pass only one of create and index")
        body = put_body(value, ttl, lease, keep_expiry, create, lock, type) | comment_member(comment)
        return await self._write(name, body, if_match(index), timeout)

    async def update(self, name: Name, value: str | bytes, *, ttl: Duration | None = None, lease: Name | None = None,
                     keep_expiry: bool = False, index: int | None = None, lock: bool | None = None,
                     type: ValueType | None = None, comment: str | None = None, timeout: Duration | None = None) -> Written:
        """Like set(), but raises ConflictError if there is no value."""
        body = put_body(value, ttl, lease, keep_expiry, lock=lock, type=type) | comment_member(comment)
        return await self._write(name, body, if_match(index) or {"If-Match": "*"}, timeout)

    async def renew(self, name: Name, ttl: Duration, index: int, *, comment: str | None = None,
                    timeout: Duration | None = None) -> None:
        """Sets the TTL of the value with this index, counted from now. The index stays the same."""
        check_type("index", index, int)
        body = {"ttl": duration_text(seconds_of("ttl", ttl))} | comment_member(comment)
        await self._nodes.call("PATCH", name_path("values", name), timeout, body, if_match(index))

    async def add(self, name: Name, by: int = 1, *, min: int | None = None, max: int | None = None,
                  ttl: Duration | None = None, comment: str | None = None, idempotency_key: str | None = None,
                  timeout: Duration | None = None) -> Added:
        """Adds to a counter; a missing value counts as 0. Raises ConflictError if the sum would be beyond `min` or `max`.

        `ttl` applies only if the add creates the value. `idempotency_key` makes your own repetition of the call count once.
        """
        body = add_body("add", by, min, max, ttl) | comment_member(comment)
        key = new_key() if idempotency_key is None else key_header(idempotency_key)
        return added_of(await self._nodes.call("PATCH", name_path("values", name), timeout, body, key, name=name))

    async def delete(self, name: Name, *, index: int | None = None, comment: str | None = None,
                     timeout: Duration | None = None) -> Value | None:
        """Returns the deleted value, or None. Raises ConflictError if the value doesn't have `index`."""
        path, held = with_query(name_path("values", name), **comment_member(comment)), self._held.copy()
        deleted = await self._value(name, "DELETE", path, timeout, new_key() | if_match(index))
        for tenure in held:
            if deleted and tenure.raw_name == bytes_of("name", name):
                await tenure.on_deletion(deleted.index)
        return deleted

    async def delete_prefix(self, prefix: Name, *, comment: str | None = None, timeout: Duration | None = None) -> int:
        """Deletes all values whose names start with the prefix, and returns their number."""
        raw, held = bytes_of("prefix", prefix), self._held.copy()
        path = with_query("/v1/values", prefix=raw, **comment_member(comment))
        response = await self._nodes.call("DELETE", path, timeout, None, new_key())
        for tenure in held:
            if response["deleted"] and tenure.raw_name.startswith(raw):
                await tenure.on_deletion(None, response["index"])
        return int(response["deleted"])

    async def txn(self, operations: Iterable[Mapping[str, Mapping[str, Any]]], *, comment: str | None = None,
                  timeout: Duration | None = None) -> TransactionResult:
        """Applies all operations at one index, or raises ConflictError with `failed`."""
        encoded = [encode_operation(operation) for operation in operations]
        # The result has no use for the replaced values, and they count toward its size limit.
        body, held = {"operations": encoded, "prev_values": False} | comment_member(comment), self._held.copy()
        is_read = _only_reads("/v1/txn", body)
        response = await self._nodes.call("POST", "/v1/txn", timeout, body, {} if is_read else new_key(), is_read=is_read)
        deleted = {bytes_of("name", decode_name(operation["delete"])): operation["delete"].get("prev_index")
                   for operation, result in zip(encoded, response["results"]) if held and result.get("deleted")}
        for tenure in held:
            if tenure.raw_name in deleted:
                await tenure.on_deletion(deleted[tenure.raw_name], response["index"])
        return TransactionResult(response["index"], [*map(result_of, encoded, response["results"])])

    async def undo(self, indexes: Indexes, *, restore_ttls: bool = True, dry_run: bool = False,
                   names: Iterable[Name] | None = None, planned_at: int | None = None, skip_conflicts: bool = False,
                   comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Takes back the writes at these indexes. Raises ConflictError with `conflicts` if a value has changed again."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, restore_ttls, comment)
        return await request_plan(self._nodes, "undo", body | {"indexes": encode_indexes(indexes)}, timeout)

    async def revert(self, prefix: Name | None = None, *, to: Moment, name: Name | None = None, all: bool = False,
                     dry_run: bool = False, names: Iterable[Name] | None = None, planned_at: int | None = None,
                     skip_conflicts: bool = False, restore_ttls: bool = True, comment: str | None = None,
                     timeout: Duration | None = None) -> Plan:
        """Returns the values with a prefix, the value with a name, or all values to the moment `to`."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, restore_ttls, comment) | flag_members(all=all)
        for field, given in (("prefix", prefix), ("name", name)):
            if given is not None:
                body |= bytes_member(field, given)
        return await request_plan(self._nodes, "revert", body | {"to": moment_text(to)}, timeout)

    async def copy(self, source: Name, target: Name, *, overwrite: bool = False, prune: bool = False, dry_run: bool = False,
                   names: Iterable[Name] | None = None, planned_at: int | None = None, skip_conflicts: bool = False,
                   restore_ttls: bool = True, comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Copies a value, or a folder if both names end with a slash. Without `overwrite`, it skips targets that differ."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, restore_ttls, comment)
        return await request_plan(self._nodes, "copy", body | copy_members(source, target, overwrite, prune), timeout)

    async def rename(self, source: Name, target: Name, *, overwrite: bool = False, prune: bool = False,
                     dry_run: bool = False, names: Iterable[Name] | None = None, planned_at: int | None = None,
                     skip_conflicts: bool = False, restore_ttls: bool = True,
                     comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Like copy(), but also deletes the source. Without `overwrite`, a target that differs raises ConflictError."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, restore_ttls, comment)
        return await request_plan(self._nodes, "rename", body | copy_members(source, target, overwrite, prune), timeout)

    async def sync(self, prefix: Name, values: Settings, *, overwrite: bool = True, prune: bool = False,
                   allow_empty: bool = False, dry_run: bool = False, names: Iterable[Name] | None = None,
                   planned_at: int | None = None, skip_conflicts: bool = False, restore_ttls: bool = True,
                   comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Makes a folder have these values, whose names lack the prefix. `prune` deletes all others."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, restore_ttls, comment)
        body |= sync_members(prefix, values, overwrite, prune, allow_empty)
        return await request_plan(self._nodes, "sync", body, timeout)

    async def request(self, method: str, path: str, body: Json | bytes | None = None, *,
                      headers: Mapping[str, str] | None = None, timeout: Duration | None = None) -> Any:
        """Sends any other request, and returns its JSON, its bytes or None. It retries a write only if that is safe."""
        check_type("body", body, dict, bytes, type(None))
        fields = {key.title(): value for key, value in (headers or {}).items()}
        if not re.fullmatch(r"[A-Za-z]+ /[!-~]*", f"{method} {path}"):
            raise ValueError("pass a method such as 'GET', and a percent-encoded path such as '/v1/cluster'")
        if not all(re.fullmatch("[A-Za-z0-9_-]+", key) and re.fullmatch("[ -~]*", value) for key, value in fields.items()):
            raise ValueError("headers must have valid names, and values of printable ASCII")
        is_read = method.upper() == "OPTIONS" or (method.upper() == "POST" and _only_reads(path, body))
        return await self._nodes.call(method.upper(), path, timeout, body, fields, raw=True, is_read=is_read)

    async def _value(self, name: Name, method: str, path: str, timeout: Duration | None,
                     headers: dict[str, str]) -> Value | None:
        try:
            return value_of(await self._nodes.call(method, path, timeout, None, headers, name=name))
        except CairnError as error:
            if is_missing(error):
                return None
            raise

    async def _write(self, name: Name, body: Json, condition: dict[str, str], timeout: Duration | None) -> Written:
        response = await self._nodes.call("PUT", name_path("values", name), timeout, body, new_key() | condition, name=name)
        previous = response.get("prev_value")
        return Written(response["index"], value_of(previous, decode_name(response)) if previous else None)
