"""The locks of the blocking client."""
import functools
import inspect
from collections.abc import Callable
from typing import ParamSpec

from ._arguments import Duration
from ._io import Result, caller, run
from ._lock_turns import LockTurns, is_exiting

_Parameters = ParamSpec("_Parameters")


class Lock(LockTurns):
    """A reusable lock for `with`, a decorator, or acquire() and release(). `index` is its fencing token."""

    def acquire(self) -> bool:
        """Returns True, or raises ConflictError after `wait`. A holder that has seen its loss needs no release() first."""
        run(self._acquire(self._new_claim(caller())))
        return True

    def release(self) -> None:
        """Raises LockLostError if the lock was lost, and RuntimeError if it wasn't acquired."""
        run(self._end(self._required_claim(), exits=False))

    def is_valid(self) -> bool:
        """Reads the clock and never waits. It becomes false before the lock can expire, until the next acquire()."""
        return self._is_valid(caller())

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is no longer valid, and returns True. Returns False after the timeout."""
        return run(self._wait_lost(timeout, caller()))

    def __enter__(self) -> "Lock":
        run(self._acquire(self._new_claim()))
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if held := self._held:
            run(self._end(held, is_exiting(error)))

    def __call__(self, function: Callable[_Parameters, Result]) -> Callable[_Parameters, Result]:
        is_coroutine = inspect.iscoroutinefunction(function)
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function) or is_coroutine:
            raise TypeError("an async function or a generator would run without the lock; take the lock inside it")

        @functools.wraps(function)
        def locked(*arguments: _Parameters.args, **options: _Parameters.kwargs) -> Result:
            with self:
                return function(*arguments, **options)
        return locked
