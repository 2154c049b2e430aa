"""Checks arguments, and encodes them for the HTTP API."""
import base64
import inspect
import math
import re
from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from typing import Any, Literal
from urllib.parse import quote_from_bytes

from ._values import Json, ValueType

Name = str | bytes
Duration = float | timedelta | str
Moment = int | datetime | timedelta | str
Consistency = Literal["linearizable", "lease", "local"]

_UNIT_SECONDS = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400}
_DURATION_PART = r"(\d+(?:\.\d+)?)([num]s|[smhd])"
DURATION = re.compile(f"({_DURATION_PART})+")
_UNFIT_FOR_PATH = re.compile(r"[\x00-\x1f\x7f-\x9f\udc80-\udcff]|(^|/)\.{0,2}(/|$)")
# The required and the optional keys.
_OPERATIONS: dict[str, tuple[list[str], list[str]]] = {
    "put": (["name", "value"], ["ttl", "lease", "keep_expiry", "create", "index", "lock", "type"]),
    "delete": (["name"], ["index"]), "check": (["name", "index"], []), "get": (["name"], []),
    "move": (["from", "to"], ["index"]), "add": (["name"], ["by", "min", "max", "ttl"])}


def check_type(what: str, given: object, *types: type) -> None:
    if not isinstance(given, types) or (isinstance(given, bool) and bool not in types):
        raise TypeError(f"{what} must be {' or '.join(kind.__name__ for kind in types)}, not {type(given).__name__}")


def check_callback(what: str, given: object) -> None:
    if inspect.iscoroutinefunction(given):
        raise TypeError(f"{what} must not be async; use connect_async() for that")


def seconds_of(what: str, given: Duration, least: float = 0.001) -> float:
    check_type(what, given, int, float, timedelta, str)
    if isinstance(given, str):
        if not DURATION.fullmatch(given):
            raise ValueError(f"{what} must be a duration such as '30s', not {given!r}")
        given = sum(float(count) * _UNIT_SECONDS[unit] for count, unit in re.findall(_DURATION_PART, given))
    seconds = given.total_seconds() if isinstance(given, timedelta) else given
    if not least <= seconds < math.inf:
        raise ValueError(f"{what} must be finite and at least {least}s, not {seconds}s")
    return seconds


def duration_text(seconds: float) -> str:
    return f"{math.ceil(seconds * 1000)}ms"


def moment_text(moment: Moment | None) -> str | None:
    if isinstance(moment, float):
        raise TypeError("a number means an index; for a Unix time, pass datetime.fromtimestamp(seconds)")
    check_type("a moment", moment, int, datetime, timedelta, str, type(None))
    if isinstance(moment, datetime):
        return moment.astimezone(timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    if isinstance(moment, timedelta):
        return duration_text(seconds_of("a moment", moment, 0))
    return None if moment is None else str(moment)


def bytes_of(what: str, given: Name) -> bytes:
    check_type(what, given, str, bytes, bytearray, memoryview)
    return given.encode(errors="surrogateescape") if isinstance(given, str) else bytes(given)


def name_path(route: str, name: Name, is_prefix: bool = False) -> str:
    """Puts the name in the path if it fits there, and otherwise in the query."""
    raw = bytes_of("name", name)
    whole = raw + b"x" if is_prefix and raw[-1:] != b"." else raw
    if not whole:
        raise ValueError("name must not be empty")
    fits = len(raw) + is_prefix <= 512 and not _UNFIT_FOR_PATH.search(whole.decode(errors="surrogateescape"))
    return f"/v1/{route}/{'' if fits else '?name='}{quote_from_bytes(raw)}"


def with_query(path: str, **parameters: Name | None) -> str:
    for key, value in parameters.items():
        if value is not None:
            path += f"{'&' if '?' in path else '?'}{key}={quote_from_bytes(bytes_of(key, value))}"
    return path


def _index(index: int, least: int = 1) -> int:
    check_type("index", index, int)
    if index < least:
        raise ValueError(f"index must be at least {least}, not {index}; to require a new name, pass create=True")
    return index


def if_match(index: int | None) -> dict[str, str]:
    return {} if index is None else {"If-Match": f'"{_index(index)}"'}


def bytes_member(field: str, given: Name) -> Json:
    raw = bytes_of(field, given)
    try:
        # JSON needs six bytes for a control character, so a large value could exceed the limit for bodies.
        if not re.search(rb"[\x00-\x08\x0b\x0e-\x1f]", raw):
            return {field: raw.decode()}
    except UnicodeDecodeError:
        pass
    return {f"{field}_base64": base64.b64encode(raw).decode()}


def flag_members(**flags: bool) -> Json:
    for key, flag in flags.items():
        check_type(key, flag, bool)
    return {key: True for key, flag in flags.items() if flag}


def comment_member(comment: str | None) -> Json:
    check_type("comment", comment, str, type(None))
    return {"comment": comment} if comment else {}


def put_body(value: str | bytes, ttl: Duration | None = None, lease: Name | None = None, keep_expiry: bool = False,
             create: bool = False, lock: bool | None = None, type: ValueType | None = None) -> Json:
    body = bytes_member("value", value) | ({} if lease is None else bytes_member("lease", lease))
    if ttl is not None:
        body["ttl"] = duration_text(seconds_of("ttl", ttl))
    if lock is not None:
        check_type("lock", lock, bool)
        body["lock"] = lock
    if type is not None:
        if type not in ("string", "other"):
            raise ValueError(f"type must be 'string' or 'other', not {type!r}")
        body["type"] = type
    return body | flag_members(keep_expiry=keep_expiry, create=create)


def add_body(by_field: str, by: int = 1, min: int | None = None, max: int | None = None,
             ttl: Duration | None = None) -> Json:
    limits = {field: limit for field, limit in (("min", min), ("max", max)) if limit is not None}
    for what, number in ({"by": by} | limits).items():
        check_type(what, number, int)
        if not -2**63 <= number < 2**63:
            raise ValueError(f"{what} must fit into 64 bits, not {number}")
    return {by_field: by, **limits} | ({} if ttl is None else {"ttl": duration_text(seconds_of("ttl", ttl))})


def key_header(key: str) -> dict[str, str]:
    check_type("idempotency_key", key, str)
    if not re.fullmatch("[!-~]+", key):
        raise ValueError("idempotency_key must be printable ASCII without spaces, and must not be empty")
    return {"Idempotency-Key": key}


def encode_operation(operation: Mapping[str, Mapping[str, Any]]) -> Json:
    check_type("each operation", operation, Mapping)
    if len(operation) != 1 or not operation.keys() <= _OPERATIONS.keys():
        raise TypeError(f"an operation has exactly one of the keys {list(_OPERATIONS)}, not {list(operation)}")
    ((kind, given),) = operation.items()
    check_type(kind, given, Mapping)
    fields, (required, optional) = dict(given), _OPERATIONS[kind]
    if not {*required} <= fields.keys() <= {*required, *optional}:
        raise TypeError(f"{kind} needs the keys {required} and may have {optional}, but has {list(fields)}")
    body: Json = {}
    for field in ("from", "to") if kind == "move" else ("name",):
        body |= bytes_member(field, fields.pop(field))
    if kind == "add":
        body |= add_body("by", **fields)
    elif kind == "check":
        body["index"] = _index(fields["index"], 0)
    elif "index" in fields:
        body["prev_index"] = _index(fields.pop("index"))
    return {kind: body | put_body(**fields) if kind == "put" else body}
