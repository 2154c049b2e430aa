"""The client's methods."""
import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from ._arguments import (DURATION, Consistency, Duration, Moment, Name, bytes_member, bytes_of, check_type, comment_member,
                         duration_text, encode_operation, flag_members, if_match, moment_text, name_path, put_body,
                         seconds_of, with_query)
from ._connection import stopwatch
from ._errors import CairnError, is_missing
from ._folder import Folder, Values
from ._lock import Lock
from ._nodes import Nodes, new_key
from ._plans import Indexes, copy_members, encode_indexes, plan_options, request_plan
from ._settings import File, resolve
from ._stream import Stream
from ._tenure import Tenure
from ._values import (Change, Json, Plan, TransactionResult, Value, Written, change_of, decode, decode_name, result_of,
                      value_of)

_OLD_OPERATIONS_MAX = 128  # in a transaction before cluster version 25


class Client:
    """The result of connect(). Threads and forked processes can share it. `timeout` limits a call with all its retries."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes, self._held = nodes, set[Tenure]()

    def get(self, name: Name, *, at: Moment | None = None, consistency: Consistency | None = None,
            timeout: Duration | None = None) -> Value | None:
        """Returns None if there is no value. `at` reads an earlier moment."""
        path = with_query(name_path("values", name), at=moment_text(at), consistency=consistency)
        return self._value(name, "GET", path, timeout, {})

    def set(self, name: Name, value: str | bytes, *, ttl: Duration | None = None, lease: Name | None = None,
            keep_expiry: bool = False, create: bool = False, index: int | None = None, comment: str | None = None,
            timeout: Duration | None = None) -> Written:
        """Raises ConflictError if the value doesn't have `index`, or if it exists although `create` is set."""
        if create and index is not None:
            raise ValueError("pass only one of create and index")
        body = put_body(value, ttl, lease, keep_expiry, create) | comment_member(comment)
        return self._write(name, body, if_match(index), timeout)

    def update(self, name: Name, value: str | bytes, *, ttl: Duration | None = None, lease: Name | None = None,
               keep_expiry: bool = False, index: int | None = None, comment: str | None = None,
               timeout: Duration | None = None) -> Written:
        """Like set(), but raises ConflictError if there is no value."""
        body = put_body(value, ttl, lease, keep_expiry) | comment_member(comment)
        return self._write(name, body, if_match(index) or {"If-Match": "*"}, timeout)

    def renew(self, name: Name, ttl: Duration, index: int, *, comment: str | None = None,
              timeout: Duration | None = None) -> None:
        """Sets the TTL of the value with this index, counted from now. The index stays the same."""
        check_type("index", index, int)
        body = {"ttl": duration_text(seconds_of("ttl", ttl))} | comment_member(comment)
        self._nodes.call("PATCH", name_path("values", name), timeout, body, if_match(index))

    def delete(self, name: Name, *, index: int | None = None, comment: str | None = None,
               timeout: Duration | None = None) -> Value | None:
        """Returns the deleted value, or None. Raises ConflictError if the value doesn't have `index`."""
        path, held = with_query(name_path("values", name), **comment_member(comment)), self._held.copy()
        deleted = self._value(name, "DELETE", path, timeout, new_key() | if_match(index))
        for tenure in held:
            if deleted and tenure.raw_name == bytes_of("name", name):
                tenure.on_deletion(deleted.index)
        return deleted

    def delete_prefix(self, prefix: Name, *, comment: str | None = None, timeout: Duration | None = None) -> int:
        """Deletes all values whose names start with the prefix, and returns their number."""
        raw, held = bytes_of("prefix", prefix), self._held.copy()
        path = with_query("/v1/values", prefix=raw, **comment_member(comment))
        response = self._nodes.call("DELETE", path, timeout, None, new_key())
        for tenure in held:
            if response["deleted"] and tenure.raw_name.startswith(raw):
                tenure.on_deletion(None, response["index"])
        return int(response["deleted"])

    def list(self, prefix: Name = "", *, at: Moment | None = None, consistency: Consistency | None = None,
             timeout: Duration | None = None) -> Iterator[Value]:
        """Iterates over the values of one moment, in name order. The timeout applies to each page."""
        return map(value_of, self._pages(bytes_of("prefix", prefix), moment_text(at), timeout, consistency=consistency))

    def names(self, prefix: Name = "", *, at: Moment | None = None, consistency: Consistency | None = None,
              timeout: Duration | None = None) -> Iterator[str]:
        """Like list(), but downloads only the names."""
        items = self._pages(bytes_of("prefix", prefix), moment_text(at), timeout, consistency=consistency, keys_only="true")
        return map(decode_name, items)

    def txn(self, operations: Iterable[Mapping[str, Mapping[str, Any]]], *, comment: str | None = None,
            timeout: Duration | None = None) -> TransactionResult:
        """Applies all operations at one index, or raises ConflictError with `failed`."""
        encoded = [encode_operation(operation) for operation in operations]
        body, held = {"operations": encoded} | comment_member(comment), self._held.copy()
        if len(encoded) > _OLD_OPERATIONS_MAX:  # the result has no use for them, and they count toward its size limit
            body["prev_values"] = False
        response = self._nodes.call("POST", "/v1/txn", timeout, body, new_key())
        deleted = {bytes_of("name", decode_name(operation["delete"])): operation["delete"].get("prev_index")
                   for operation, result in zip(encoded, response["results"]) if held and result.get("deleted")}
        for tenure in held:
            if tenure.raw_name in deleted:
                tenure.on_deletion(deleted[tenure.raw_name], response["index"])
        return TransactionResult(response["index"], [*map(result_of, encoded, response["results"])])

    def history(self, name: Name, *, timeout: Duration | None = None) -> Iterator[Change]:
        """Iterates over the latest versions, newest first. A deletion has the value None."""
        path = first = name_path("history", name)
        common = {"type": "value", "name": bytes_of("name", name)}
        while True:
            page = self._nodes.call("GET", path, timeout)
            yield from (change_of(item | common) for item in page["versions"])
            if "next" not in page:
                return
            path = with_query(first, after=str(page["next"]))

    def changes(self, prefix: Name = "", *, since: Moment | None = None, until: Moment | None = None,
                by: str | None = None, timeout: Duration | None = None) -> Iterator[Change]:
        """Iterates over past changes, newest first. `by` is the name of a token."""
        base = with_query("/v1/changes", prefix=bytes_of("prefix", prefix), until=moment_text(until), by=by)
        elapsed, start, after = stopwatch(), moment_text(since), None
        age_seconds = seconds_of("since", start, 0) if start and DURATION.fullmatch(start) else None
        while True:
            page = self._nodes.call("GET", with_query(base, since=start, after=after, limit=after and "1000"), timeout)
            yield from map(change_of, page["changes"])
            if (after := page.get("next")) is None:
                return
            if age_seconds is not None:  # nodes count a duration from each request
                start = duration_text(age_seconds + elapsed())

    def undo(self, indexes: Indexes, *, restore_ttls: bool = False, dry_run: bool = False,
             names: Iterable[Name] | None = None, planned_at: int | None = None, skip_conflicts: bool = False,
             comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Takes back the writes at these indexes. Raises ConflictError with `conflicts` if a value has changed again."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, comment) | flag_members(restore_ttls=restore_ttls)
        return request_plan(self._nodes, "undo", body | {"indexes": encode_indexes(indexes)}, timeout)

    def revert(self, prefix: Name | None = None, *, to: Moment, name: Name | None = None, all: bool = False,
               dry_run: bool = False, names: Iterable[Name] | None = None, planned_at: int | None = None,
               skip_conflicts: bool = False, comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Returns the values with a prefix, the value with a name, or all values to the moment `to`."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, comment) | flag_members(all=all)
        for field, given in (("prefix", prefix), ("name", name)):
            if given is not None:
                body |= bytes_member(field, given)
        return request_plan(self._nodes, "revert", body | {"to": moment_text(to)}, timeout)

    def copy(self, source: Name, target: Name, *, overwrite: bool = False, prune: bool = False, dry_run: bool = False,
             names: Iterable[Name] | None = None, planned_at: int | None = None, skip_conflicts: bool = False,
             comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Copies a value, or a folder if both names end with a slash. Without `overwrite`, it skips targets that differ."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, comment)
        return request_plan(self._nodes, "copy", body | copy_members(source, target, overwrite, prune), timeout)

    def rename(self, source: Name, target: Name, *, overwrite: bool = False, prune: bool = False, dry_run: bool = False,
               names: Iterable[Name] | None = None, planned_at: int | None = None, skip_conflicts: bool = False,
               comment: str | None = None, timeout: Duration | None = None) -> Plan:
        """Like copy(), but also deletes the source. Without `overwrite`, a target that differs raises ConflictError."""
        body = plan_options(dry_run, names, planned_at, skip_conflicts, comment)
        return request_plan(self._nodes, "rename", body | copy_members(source, target, overwrite, prune), timeout)

    def follow(self, prefix: Name, on_change: Callable[[Values], object] | None = None, *,
               timeout: Duration | None = None) -> Folder:
        """Loads a folder and keeps it current. Calls on_change(values) now, and from a thread with the newest values."""
        return Folder(self._nodes, prefix, on_change, self._nodes.call_seconds(timeout))

    def watch(self, name: Name, *, prefix: bool | None = None, on_synced: Callable[[], object] | None = None,
              timeout: Duration | None = None) -> Stream:
        """Iterates over the current value and its updates. The timeout applies only to the first connection."""
        return Stream(self._nodes, "watch", name, prefix, None, self._nodes.call_seconds(timeout), on_synced)

    def events(self, name: Name, *, prefix: bool | None = None, cursor: str | int | None = None, cluster: str | None = None,
               on_synced: Callable[[], object] | None = None, timeout: Duration | None = None) -> Stream:
        """Iterates over every change after this call, or after `cursor` or an index. Another `cluster` causes a gap."""
        check_type("cursor", cursor, str, int, type(None))
        return Stream(self._nodes, "events", name, prefix, moment_text(cursor), self._nodes.call_seconds(timeout), on_synced,
                      cluster)

    def lock(self, name: Name, *, ttl: Duration = 15, wait: Duration | None = 0, holder: str | None = None,
             timeout: Duration | None = None) -> Lock:
        """Returns a lock that isn't held yet. Acquiring it raises ConflictError after `wait`; None waits forever."""
        wait_seconds = math.inf if wait is None else seconds_of("wait", wait, 0)
        return Lock(lambda: Tenure(self._nodes, self._held, name, holder, ttl, timeout), wait_seconds)

    def elect(self, name: Name, candidate: str, *, ttl: Duration = 15,
              timeout: Duration | None = None) -> Lock:
        """Returns a lock that waits until this program is the leader."""
        return self.lock(name, ttl=ttl, wait=None, holder=candidate, timeout=timeout)

    def request(self, method: str, path: str, body: Json | bytes | None = None, *,
                headers: Mapping[str, str] | None = None, timeout: Duration | None = None) -> Any:
        """Sends any other request, and returns its JSON, its bytes or None. It retries a write only if that is safe."""
        check_type("body", body, dict, bytes, type(None))
        fields = {key.title(): value for key, value in (headers or {}).items()}
        if not re.fullmatch(r"[A-Za-z]+ /[!-~]*", f"{method} {path}"):
            raise ValueError("pass a method such as 'GET', and a percent-encoded path such as '/v1/cluster'")
        if not all(re.fullmatch("[A-Za-z0-9_-]+", key) and re.fullmatch("[ -~]*", value) for key, value in fields.items()):
            raise ValueError("headers must have valid names, and values of printable ASCII")
        return self._nodes.call(method.upper(), path, timeout, body, fields, raw=True)

    def close(self) -> None:
        """Ends all calls, streams and folders. Locks become invalid, and are released when their blocks end."""
        self._nodes.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<cairn_client.Client {','.join(url.geturl() for url in self._nodes.urls)} store={self._nodes.store!r}>"

    def _value(self, name: Name, method: str, path: str, timeout: Duration | None, headers: dict[str, str]) -> Value | None:
        try:
            return value_of(self._nodes.call(method, path, timeout, None, headers, name=name))
        except CairnError as error:
            if is_missing(error):
                return None
            raise

    def _write(self, name: Name, body: Json, condition: dict[str, str], timeout: Duration | None) -> Written:
        response = self._nodes.call("PUT", name_path("values", name), timeout, body, new_key() | condition, name=name)
        previous = response.get("prev_value")
        return Written(response["index"], value_of(previous, decode_name(response)) if previous else None)

    def _pages(self, prefix: bytes, at: str | None, timeout: Duration | None, **query: str | None) -> Iterator[Json]:
        base = with_query("/v1/values", prefix=prefix, limit="1000", **query)
        page = first = self._nodes.call("GET", with_query(base, at=at), timeout)
        yield from page["values"]
        while after := decode(page, "next"):
            moment = {"at" if at else "at_index": str(first.get("index", at))}  # older nodes know only at_index
            page = self._nodes.call("GET", with_query(base, after=after, **moment), timeout)
            yield from page["values"]


def connect(endpoints: str | Iterable[str] | None = None, *, token: str | Callable[[], str] | None = None,
            ca: File | None = None, client_cert: File | None = None, client_key: File | None = None,
            user: str | None = None, password: str | None = None, store: str | None = None,
            timeout: Duration = 10) -> Client:
    """Returns a client without contacting a node. Missing arguments come from CAIRN_ENDPOINT, CAIRN_TOKEN and so on."""
    settings = resolve(endpoints, token, user, password, ca, client_cert, client_key, store)
    return Client(Nodes(settings, seconds_of("timeout", timeout)))
