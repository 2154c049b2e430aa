"""Results, and how they are decoded from the JSON of the HTTP API."""
import base64
import json
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

if TYPE_CHECKING:
    from ._errors import CairnError

Json = dict[str, Any]
ValueType = Literal["string", "other"]
_MARK_FIELDS = frozenset(("lock", "value_type", "moved_from", "moved_from_base64", "moved_to", "moved_to_base64"))


@dataclass(frozen=True, slots=True)
class Value:
    """One version of a value. `value` is text, or bytes if it isn't valid UTF-8.

    `type` says whether the file that it came from had a string or something else.
    """
    name: str
    value: str | bytes
    index: int
    expire: datetime | None = None
    lease: str | None = None
    lock: bool = False
    type: ValueType | None = None

    @property
    def data(self) -> bytes:
        """The content as bytes, also if it happens to be valid text."""
        return self.value.encode() if isinstance(self.value, str) else self.value

    @property
    def text(self) -> str:
        """The content as text. Raises UnicodeDecodeError for binary content."""
        return self.value if isinstance(self.value, str) else self.value.decode()


@dataclass(frozen=True, slots=True)
class Change:
    """An item of watch(), events(), changes() or history(). `more` means that its transaction or folder is incomplete."""
    type: str
    name: str
    value: str | bytes | None
    index: int
    previous: Value | None = None
    expire: datetime | None = None
    lease: str | None = None
    expired: bool = False
    more: bool = False
    cursor: str | None = None
    time: datetime | None = None
    by: str | None = None
    cluster: str | None = None
    comment: str | None = None
    lock: bool = False
    value_type: ValueType | None = None
    moved_from: str | None = None
    moved_to: str | None = None


@dataclass(frozen=True, slots=True)
class Written:
    """The result of a write. Only a conditional write has `previous`."""
    index: int
    previous: Value | None


@dataclass(frozen=True, slots=True)
class Added:
    """The result of an add. `value` is the sum."""
    value: int
    index: int


@dataclass(frozen=True, slots=True)
class TransactionResult:
    """`results` has a Value or None for each get, an index for a put or move, a bool for a delete, and None for checks.

    For an add, it has an Added.
    """
    index: int
    results: list[Any]


@dataclass(frozen=True, slots=True)
class PlanEntry:
    """A name in a plan. A change has a `type`; a skipped name and a conflict have a `reason` and a `detail`.

    Only a dry run has content: the wanted `value`, and the current one as `previous`.
    `index`, `time`, `by` and `comment` are those of the later write that conflicts with an undo.
    """
    name: str
    type: str | None = None
    reason: str | None = None
    detail: str | None = None
    value: str | bytes | None = None
    previous: Value | None = None
    expire: datetime | None = None
    lease: str | None = None
    source: str | None = None
    source_index: int | None = None
    target: str | None = None
    index: int | None = None
    time: datetime | None = None
    by: str | None = None
    comment: str | None = None
    lock: bool = False
    value_type: ValueType | None = None
    moved_from: str | None = None
    moved_to: str | None = None


@dataclass(frozen=True, slots=True)
class Plan:
    """The result of undo(), revert(), copy(), rename() or sync().

    `index` is that of the transaction, or None if nothing had to be written. In a dry run, it is the moment of the plan.
    `refusal` is the error that applying a dry run would get for rights, a quota or its size.
    """
    index: int | None
    changes: list[PlanEntry]
    skipped: list[PlanEntry]
    conflicts: list[PlanEntry]
    unchanged: int
    to: int | None = None
    truncated: bool = False
    refusal: "CairnError | None" = None


def parse_json(text: bytes) -> Json:
    parsed = json.loads(text)
    if not isinstance(parsed, dict):
        raise json.JSONDecodeError("expected a JSON object", "", 0)
    return parsed


def decode(item: Json, field: str = "value") -> str | bytes | None:
    encoded = item.get(f"{field}_base64")
    return item.get(field) if encoded is None else base64.b64decode(encoded)


def decode_name(item: Json, field: str = "name") -> str:
    name = decode(item, field) or ""
    return name if isinstance(name, str) else name.decode(errors="surrogateescape")


def cursor_index(message: Json) -> int:
    return int(message.get("cursor", "0").partition(".")[0])


def _time(text: str | None) -> datetime | None:
    if text is None:
        return None
    whole, _, fraction = text.removesuffix("Z").partition(".")  # Python 3.10 accepts only 3 or 6 digits, and no Z
    return datetime.fromisoformat(f"{whole}.{fraction[:6]:0<6}+00:00")


def value_of(item: Json, name: str = "") -> Value:
    return Value(name or decode_name(item), decode(item) or "", item["index"], _time(item.get("expire")),
                 decode_name(item, "lease") or None, item.get("lock", False), item.get("type"))


def _marks_of(item: Json) -> Json:
    if _MARK_FIELDS.isdisjoint(item):  # most changes have none, and streams decode many
        return {}
    return {"lock": item.get("lock", False), "value_type": item.get("value_type"),
            "moved_from": decode_name(item, "moved_from") or None, "moved_to": decode_name(item, "moved_to") or None}


def change_of(item: Json) -> Change:
    name, previous = decode_name(item), item.get("prev_value")
    return Change(item["type"], name, decode(item), item.get("deleted_index", item.get("index", 0)),
                  value_of(previous, name) if previous else None, _time(item.get("expire")),
                  decode_name(item, "lease") or None, item.get("expired", False), item.get("more", False),
                  item.get("cursor"), _time(item.get("time")), item.get("by"), item.get("cluster"), item.get("comment"),
                  **_marks_of(item))


def entry_of(item: Json) -> PlanEntry:
    name, previous = decode_name(item), item.get("prev_value")
    return PlanEntry(name, item.get("type"), item.get("reason"), item.get("detail"), decode(item),
                     value_of(previous, name) if previous else None, _time(item.get("expire")),
                     decode_name(item, "lease") or None, decode_name(item, "source") or None, item.get("source_index"),
                     decode_name(item, "target") or None, item.get("index"), _time(item.get("time")), item.get("by"),
                     item.get("comment"), **_marks_of(item))


def plan_of(pages: list[Json], refusal: "CairnError | None" = None) -> Plan:
    changes, skipped, conflicts = ([entry_of(item) for page in pages for item in page.get(field, ())]
                                   for field in ("changes", "skipped", "conflicts"))
    return Plan(pages[0].get("index"), changes, skipped, conflicts, sum(page["unchanged"] for page in pages),
                pages[0].get("to"), pages[0].get("truncated", False), refusal)


def added_of(item: Json) -> Added:
    return Added(int(item["value"]), item["index"])


def result_of(operation: Json, result: Json) -> Value | Added | int | None:
    if "add" in operation:
        return added_of(result)
    if "get" in operation:
        return None if decode(result) is None else value_of(result, decode_name(operation["get"]))
    return result.get("deleted" if "delete" in operation else "index")
