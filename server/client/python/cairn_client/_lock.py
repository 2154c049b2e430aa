"""A lock as threads and coroutines use it."""
import functools
import inspect
import math
import os
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import ParamSpec, TypeVar

from ._arguments import Duration, seconds_of
from ._asyncio import Awaiter, current_task, in_thread, result_of
from ._connection import Cancelled, monotonic
from ._errors import ConflictError
from ._tenure import Tenure

_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")


@dataclass(eq=False)
class _Claim:
    """One caller's place among those that share a Lock object."""
    tenure: Tenure
    owner: object  # the thread or task that called acquire(); None for a block
    is_abandoned: Cancelled = field(default_factory=lambda: lambda: False)
    is_first: threading.Event = field(default_factory=threading.Event)
    is_loss_seen: bool = False
    endings: list[None] = field(default_factory=lambda: [None])  # only one thread can pop this


def _is_exiting(error: BaseException | None) -> bool:
    return error is not None and not isinstance(error, Exception)


class Lock:
    """A reusable lock for `with`, `async with`, a decorator, or acquire() and release(). `index` is its fencing token."""

    def __init__(self, new_tenure: Callable[[], Tenure], wait_seconds: float) -> None:
        self._new_tenure, self._wait_seconds = new_tenure, wait_seconds
        self.name, self.index = new_tenure().name, 0  # also checks the arguments
        self._held: _Claim | None = None
        self._queues: dict[int, list[_Claim]] = {}  # by process; the first claim has its turn

    def acquire(self) -> bool:
        """Returns True, or raises ConflictError after `wait`. A holder that has seen its loss needs no release() first."""
        awaiter = Awaiter(sys._getframe().f_back)
        owner, held = awaiter.task or current_task() or threading.current_thread(), self._held
        # Any other claim stays, because its release() is still to come and would end the new one.
        if held and held.owner is owner and held.is_loss_seen:
            self._end(held)
        self._acquire(_Claim(self._new_tenure(), owner, awaiter.is_cancelled))
        awaiter.watch_delivery()
        return True

    def release(self) -> None:
        """Raises LockLostError if the lock was lost, and RuntimeError if it wasn't acquired."""
        if self._held is None:
            raise RuntimeError(f"the lock {self.name!r} isn't held; call acquire() first")
        self.__exit__(None, None, None)

    def is_valid(self) -> bool:
        """Reads the clock and never waits. It becomes false before the lock can expire, until the next acquire()."""
        return not self._wait_lost(0)

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is no longer valid, and returns True. Returns False after the timeout."""
        return self._wait_lost(math.inf if timeout is None else seconds_of("timeout", timeout, 0))

    def _wait_lost(self, seconds: float) -> bool:
        if (held := self._held) is None:
            return True
        is_lost = held.tenure.wait_lost(seconds)
        if is_lost and held.owner is not None:
            caller = Awaiter(sys._getframe(1).f_back).task or current_task() or threading.current_thread()
            held.is_loss_seen |= caller is held.owner
        return is_lost

    def _acquire(self, claim: _Claim) -> None:
        deadline, queue = monotonic() + self._wait_seconds, self._queues.setdefault(os.getpid(), [])
        try:
            queue.append(claim)
            while queue[0] is not claim:
                if monotonic() >= deadline or claim.is_abandoned():
                    raise ConflictError(f"{self.name!r} is locked here.", 412, "ALREADY_EXISTS", outcome="not_applied")
                claim.is_first.wait(min(deadline - monotonic(), 0.1))
            claim.tenure.begin(deadline, claim.is_abandoned, lambda: self._end(claim))
        except BaseException:
            self._leave_queue(claim)
            raise
        self.index, self._held = claim.tenure.index, claim
        if claim.is_abandoned():
            self._end(claim)

    def _end(self, claim: _Claim, is_exiting: bool = True) -> None:
        """Only the first call for a claim has an effect."""
        try:
            claim.endings.pop()
        except IndexError:
            return
        if self._held is claim:
            self._held = None
        try:
            claim.tenure.end(is_exiting)
        finally:
            self._leave_queue(claim)

    def _leave_queue(self, claim: _Claim) -> None:
        if claim in (queue := self._queues.get(os.getpid(), [])):
            queue.remove(claim)
        for first in queue[:1]:
            first.is_first.set()

    def __enter__(self) -> "Lock":
        self._acquire(_Claim(self._new_tenure(), None))
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if held := self._held:
            self._end(held, _is_exiting(error))

    async def __aenter__(self) -> "Lock":
        def clean_up() -> None:
            if acquired.exception() is None:  # this waits for the thread
                self._end(claim)

        abandoned = threading.Event()
        claim = _Claim(self._new_tenure(), None, abandoned.is_set)
        acquired = in_thread(lambda: self._acquire(claim))
        try:
            await result_of(acquired)
        except BaseException as error:
            abandoned.set()
            if not isinstance(error, (Exception, GeneratorExit)):  # the task is cancelled
                await result_of(in_thread(clean_up))
            raise
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if held := self._held:
            await result_of(in_thread(functools.partial(self._end, held, _is_exiting(error))))

    def __call__(self, function: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
        is_coroutine = inspect.iscoroutinefunction(function)
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function) or is_coroutine:
            raise TypeError("an async function or a generator would run without the lock; take the lock inside it")

        @functools.wraps(function)
        def locked(*arguments: _Parameters.args, **options: _Parameters.kwargs) -> _Result:
            with self:
                return function(*arguments, **options)
        return locked
