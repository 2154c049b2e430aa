"""What the client's rules need from the outside. They are coroutines that await nothing else, so both clients share them.

The asyncio client runs them on its loop. The blocking client's implementation never suspends,
so run() finishes them at once.
"""
import http.client
import json
import math
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, Protocol, TypeVar
from urllib.parse import SplitResult

from ._errors import UnavailableError

Cancelled = Callable[[], bool]
Result = TypeVar("Result")
Work = Coroutine[Any, Any, Result]
# Locks have their own pools, so that a burst of calls delays no renewal or release.
Pool = Literal["calls", "locks", "cleanups"]


class NetworkFailure(http.client.HTTPException):
    """Has a message or the socket's error. A bare OSError comes from the program's signal handler instead."""


BAD_EXCHANGE = (NetworkFailure, json.JSONDecodeError, UnicodeDecodeError)
# Other messages would quote the response, in which a wrong server may have repeated the token.
INVALID_RESPONSE = "invalid or partial response"


@dataclass
class Exchange:
    """The limits of one request or stream, on the clock of monotonic(). Passing them raises NetworkFailure."""
    connect_deadline: float
    deadline: float
    cancelled: Cancelled
    silence_seconds: float = math.inf
    has_sent: bool = False

    def error_of(self, url: SplitResult, failure: Exception) -> UnavailableError:
        """`failure` is one of BAD_EXCHANGE."""
        text = str(failure) if isinstance(failure, NetworkFailure) else INVALID_RESPONSE
        is_tls = "[SSL" in text and any(word in text for word in ("CERTIFICATE", "_CA", "WRONG_VERSION"))
        return UnavailableError(f"{url.geturl()}: {text}", reason="tls_failed" if is_tls else None,
                                outcome="unknown" if self.has_sent else "not_applied")


class Reply(NamedTuple):
    status: int
    content_type: str
    data: bytes


class Body(Protocol):
    """The body of a stream. Dropping the last reference closes it too."""
    backlog_age: Callable[[], float]  # the seconds since there was last nothing to read

    async def read(self, exchange: Exchange) -> bytes:
        """Returns some of the bytes that have arrived, and none at the end."""

    def close(self) -> None: ...


class Signal(Protocol):
    def set(self) -> None: ...

    def clear(self) -> None: ...

    async def wait_at_most(self, seconds: float) -> None: ...


class Slots(Protocol):
    """A semaphore that costs little while a slot is free."""

    def try_take(self) -> bool: ...

    async def take(self, deadline: float = math.inf) -> bool:
        """Waits for a slot after try_take() has failed. Returns False at the deadline."""

    def release(self) -> None: ...


class Io(Protocol):
    async def send(self, url: SplitResult, method: str, target: str, body: bytes | None, headers: dict[str, str],
                   exchange: Exchange) -> Reply: ...

    async def open_stream(self, url: SplitResult, target: str, headers: dict[str, str], exchange: Exchange) -> Body:
        """Raises the CairnError of any status but 200."""

    def slots(self, pool: Pool) -> Slots | None:
        """The slots limit the calls in progress, and so their connections."""

    def distrust(self, url: SplitResult) -> None:
        """Later requests use none of the present connections."""

    async def pause(self, seconds: float, cancelled: Cancelled) -> None: ...

    async def resolve(self, result: Result | Awaitable[Result], deadline: float = math.inf) -> Result:
        """Finishes a call of the program's function, which may be an async one. Raises TimeoutError at the deadline."""

    def new_signal(self) -> Signal: ...

    def spawn(self, name: str, work: Callable[[], Work[object]], *, must_finish: bool = False) -> Callable[[], object]:
        """Runs `work` in the background, and returns a function that may end it early. close() waits if it must finish."""

    async def finish(self, work: Callable[[], Work[Result]]) -> Result:
        """Awaits `work`, which goes on if the caller is cancelled. It starts again if it is cancelled itself."""


def current_task() -> object:
    """Returns None outside of a coroutine. It doesn't import asyncio, which most programs don't need."""
    try:
        return sys.modules["asyncio"].current_task()
    except (KeyError, AttributeError, RuntimeError):
        return None


def caller() -> object:
    return current_task() or threading.current_thread()


def is_cancellation(error: BaseException) -> bool:
    return "asyncio" in sys.modules and isinstance(error, sys.modules["asyncio"].CancelledError)


def run(work: Work[Result]) -> Result:
    """Runs a coroutine whose Io blocks."""
    try:
        work.send(None)
    except StopIteration as end:
        result: Result = end.value
        return result
    work.close()
    raise RuntimeError("a blocking call has tried to suspend")
