"""The errors of calls. Wrong arguments raise TypeError or ValueError instead."""
import logging
from collections.abc import Sequence
from typing import Literal

from ._values import Json, PlanEntry, decode_name, entry_of, parse_json

log = logging.getLogger("cairn_client")


class CairnError(Exception):
    """A failed call. `status` is 0 if no node responded. The `outcome` of a write says whether it may have been applied."""

    def __init__(self, message: str, status: int = 0, code: str = "UNAVAILABLE", *, reason: str | None = None,
                 outcome: Literal["not_applied", "unknown"] | None = None, current_index: int | None = None,
                 failed: Sequence[Json] = (), conflicts: Sequence[PlanEntry] = ()) -> None:
        super().__init__(message)
        self.status, self.code, self.reason = status, code, reason
        self.outcome, self.current_index, self.failed, self.conflicts = outcome, current_index, failed, conflicts

    def __str__(self) -> str:
        return super().__str__() + (" (outcome unknown: the write may be applied)" if self.outcome == "unknown" else "")


class ConflictError(CairnError):
    """A condition failed, or somebody else holds the lock (status 412). Or a plan has `conflicts` (status 409)."""


class UnavailableError(CairnError):
    """No node could serve the call in time. It may succeed later."""


class LockLostError(CairnError):
    """The lock was lost before its block ended."""


def is_missing(error: CairnError) -> bool:
    """An unknown store and a proxy's error page have the same status, but say nothing about the value."""
    return error.status == 404 and error.reason == "no_such_value"


def error_of(status: int, body: bytes) -> CairnError:
    try:
        problem = parse_json(body)
    except ValueError:
        problem = {}  # a proxy's error page
    return error_of_problem(status, problem)


def error_of_problem(status: int, problem: Json) -> CairnError:
    code = problem.get("code", "INTERNAL")
    is_temporary = status in (408, 429, 500, 502, 503, 504, 507) and code != "QUOTA_EXCEEDED"
    is_conflict = status == 412 or problem.get("reason") == "conflicting_changes"
    kind = UnavailableError if is_temporary else ConflictError if is_conflict else CairnError
    return kind(problem.get("detail") or f"HTTP status {status}", status, code, reason=problem.get("reason"),
                outcome=problem.get("outcome"), current_index=problem.get("current_index"),
                failed=[{**item, "name": decode_name(item)} for item in problem.get("failed", ())],
                conflicts=[*map(entry_of, problem.get("conflicts", ()))])
