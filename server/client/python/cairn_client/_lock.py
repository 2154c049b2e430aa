"""Locks and leader election, with the same rules and defaults as `cairn lock` and `cairn elect`."""
import contextlib
import functools
import inspect
import math
import os
import random
import socket
import time
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from ._arguments import Duration, Name, bytes_of, if_match, name_path, put_body, seconds_of
from ._connection import pause, start_thread, stopwatch
from ._errors import CairnError, ConflictError, LockLostError, UnavailableError, is_missing, log
from ._nodes import Nodes, new_key
from ._stream import Subscription, stream_path
from ._values import decode, value_of

_CLEANUP_SECONDS = 0.5  # keeps Ctrl-C prompt
_Parameters = ParamSpec("_Parameters")
_Result = TypeVar("_Result")


class Lock:
    """A reusable lock for a `with` block, a decorator, or acquire() and release(). `index` is its fencing token."""

    def __init__(self, new_tenure: Callable[[], "Tenure"], wait_seconds: float) -> None:
        self._new_tenure, self._wait_seconds = new_tenure, wait_seconds
        self.name, self.index = new_tenure().name, 0  # also checks the arguments
        self._held: Tenure | None = None
        self._claims: dict[int, Tenure] = {}  # by process; threads that share this object take turns

    def acquire(self) -> bool:
        """Returns True, or raises ConflictError after `wait`."""
        tenure, pid, deadline = self._new_tenure(), os.getpid(), time.monotonic() + self._wait_seconds
        try:
            pause(self._wait_seconds, lambda: self._claims.setdefault(pid, tenure) is tenure)
            if self._claims.get(pid) is not tenure:
                raise ConflictError(f"{self.name!r} is locked here.", 412, "ALREADY_EXISTS", outcome="not_applied")
            tenure.begin(deadline)
        except BaseException:
            if self._claims.get(pid) is tenure:
                del self._claims[pid]
            raise
        self.index, self._held = tenure.index, tenure
        return True

    def release(self) -> None:
        """Raises LockLostError if the lock was lost, and RuntimeError if it wasn't acquired."""
        if self._held is None:
            raise RuntimeError(f"the lock {self.name!r} isn't held; call acquire() first")
        self.__exit__(None, None, None)

    def is_valid(self) -> bool:
        """Reads the clock and never waits. It becomes false before the lock can expire, until the next acquire()."""
        return (held := self._held) is not None and held.is_valid()

    def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is no longer valid, and returns True. Returns False after the timeout."""
        seconds = math.inf if timeout is None else seconds_of("timeout", timeout, 0)
        return (held := self._held) is None or held.wait_lost(seconds)

    def __enter__(self) -> "Lock":
        self.acquire()
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        held, self._held = self._held, None
        if held:
            try:
                held.end(is_exiting=error is not None and not isinstance(error, Exception))
            finally:
                self._claims.pop(os.getpid(), None)

    def __call__(self, function: Callable[_Parameters, _Result]) -> Callable[_Parameters, _Result]:
        is_coroutine = inspect.iscoroutinefunction(function)
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function) or is_coroutine:
            raise TypeError("an async function or a generator would run without the lock; use `with` inside it")

        @functools.wraps(function)
        def locked(*arguments: _Parameters.args, **options: _Parameters.kwargs) -> _Result:
            with self:
                return function(*arguments, **options)
        return locked


class Tenure:
    """One acquisition of a lock, which a background thread renews."""

    def __init__(self, nodes: Nodes, name: Name, holder: str | None, ttl: Duration, timeout: Duration | None) -> None:
        self.name, self.index = name, 0
        self._nodes, self._path, self._seconds = nodes, name_path("values", name), nodes.call_seconds(timeout)
        self._ttl_seconds = seconds_of("ttl", ttl, 1)  # a shorter one would be lost with each change of the leader
        holder = f"{socket.gethostname()} pid {os.getpid()}" if holder is None else holder
        self._holder = bytes_of("holder", holder)
        self._body = put_body(holder, ttl, create=True)
        self._pid, self._has_ended = os.getpid(), False
        self._age = stopwatch(counts_jumps=False)  # since the last successful request was first sent
        self._undecided_key: dict[str, str] | None = None  # of a request that may have taken the lock
        self._failure: Exception | None = None

    def is_valid(self) -> bool:
        if self._age() >= self._ttl_seconds * 2 / 3 or self._pid != os.getpid() or self._nodes.is_closed:
            self._has_ended = True
        return not self._has_ended

    def begin(self, deadline: float) -> None:
        try:
            self._acquire(deadline)
            start_thread("cairn-lock", self._keep, stopwatch())
        except BaseException:
            self._release(_CLEANUP_SECONDS)
            raise

    def wait_lost(self, seconds: float) -> bool:
        pause(seconds, lambda: not self.is_valid())
        return not self.is_valid()

    def end(self, is_exiting: bool) -> None:
        was_valid = self.is_valid()
        seconds = min(self._seconds, self._ttl_seconds) if was_valid and not is_exiting else _CLEANUP_SECONDS
        if self._pid == os.getpid() and not (self._release(seconds) and was_valid) and not is_exiting:
            raise LockLostError(f"The lock {self.name!r} was lost. {self._failure or ''}".strip(), code="LOCK_LOST")

    def _acquire(self, deadline: float) -> None:
        refusals = 0
        while True:
            try:
                if self._take():
                    return
                continue
            except ConflictError as error:
                refusals += 1
                if time.monotonic() >= deadline:
                    error.args = (f"{self.name!r} is locked. To wait longer, set `wait`.",)
                    raise
            except CairnError as error:
                # If all candidates gave up, nobody would lead once the store has space again.
                may_pass = isinstance(error, UnavailableError) or (error.code == "QUOTA_EXCEEDED" and deadline == math.inf)
                is_misconfigured = error.reason == "tls_failed" and not refusals
                if not may_pass or is_misconfigured or time.monotonic() >= deadline:
                    raise
                log.warning("Still trying to acquire %r: %s", self.name, error)
                pause(min(1, deadline - time.monotonic()), lambda: self._nodes.is_closed)
                continue
            self._wait_until_free(deadline, refusals - 1)

    def _take(self) -> bool:
        """Returns False if the lock expired before the response arrived."""
        # With a new key, the lock from an attempt with an unknown outcome would block its own holder.
        if is_first := self._undecided_key is None:
            self._undecided_key, self._age = new_key(), stopwatch(counts_jumps=False)
        try:
            self.index = self._nodes.call("PUT", self._path, self._seconds, self._body, self._undecided_key,
                                          name=self.name)["index"]
            if self._age() >= self._ttl_seconds / 4:  # a failover has used up part of the TTL
                self._age = self._renew(min(self._seconds, self._ttl_seconds / 4))
        except CairnError as error:
            has_expired = self.index > 0 and error.status in (404, 412)
            is_refused = error.status == 412 or error.code == "QUOTA_EXCEEDED"
            if has_expired or is_refused or (is_first and not self.index and error.outcome == "not_applied"):
                self._undecided_key, self.index = None, 0
            if not has_expired:
                raise
        return self.index > 0

    def _wait_until_free(self, deadline: float, lost_races: int) -> None:
        """Each refused write costs a log entry, so a waiter that has just lost a race pauses and reads first."""
        def is_over() -> bool:
            return self._nodes.is_closed or time.monotonic() >= deadline

        path, attempted = stream_path("watch", self.name, False), time.monotonic()
        try:
            while not is_over():
                with contextlib.closing(Subscription(self._nodes, path, self._seconds, is_over)) as subscription:
                    while (message := subscription.read())["type"] != "value" or decode(message) is not None:
                        continue
                if time.monotonic() - attempted >= min(lost_races, 10):
                    return
                seconds = random.SystemRandom().uniform(0, min(1, 0.016 * 4 ** min(lost_races, 3)))
                pause(min(seconds, deadline - time.monotonic()), is_over)
                self._nodes.call("GET", self._path, self._seconds, cancelled=is_over, name=self.name)
        except CairnError as error:
            if is_missing(error):
                return
            if not is_over() and not isinstance(error, UnavailableError):
                raise
            pause(0.1, is_over)  # the next attempt to acquire the lock reports an outage

    def _check_holder(self, seconds: float) -> None:
        """A recreated cluster may have given the same index to another holder."""
        found = self._nodes.call("GET", self._path, seconds, cancelled=lambda: False, name=self.name)
        if value_of(found).data != self._holder:
            raise ConflictError("It has another holder.", 412, "CONFLICT")

    def _renew(self, seconds: float) -> Callable[[], float]:
        age = stopwatch(counts_jumps=False)
        self._nodes.call("PATCH", self._path, seconds, {"ttl": self._body["ttl"]}, if_match(self.index))
        self._check_holder(seconds)
        return age

    def _keep(self, waited: Callable[[], float]) -> None:
        interval_seconds = self._ttl_seconds / 4
        while not self.wait_lost(min(interval_seconds / 6, 1)):  # short waits, because they don't count sleep
            # After a jump of the wall clock, a renewal shows whether the clock was corrected or the machine was paused.
            if max(self._age(), waited()) < interval_seconds:
                continue
            try:
                waited, self._age, self._failure = stopwatch(), self._renew(interval_seconds), None
            except Exception as error:  # also from the function that returns the token
                if not self._has_ended:
                    log.warning("Can't renew the lock %r: %s", self.name, error)
                    self._failure = error
                if isinstance(error, CairnError) and error.status in (404, 412):
                    self._has_ended = True

    def _release(self, seconds: float) -> bool:
        """Returns False if the lock was gone. It also works after the client was closed."""
        self._has_ended = True
        try:
            if self._undecided_key and not self.index:
                # Repeating the request reveals its result, and keeps a delayed copy from taking the lock later.
                self.index = self._nodes.call("PUT", self._path, seconds, self._body, self._undecided_key,
                                              cancelled=lambda: False)["index"]
            if self.index:
                self._check_holder(seconds)
                self._nodes.call("DELETE", self._path, seconds, None, new_key() | if_match(self.index),
                                 cancelled=lambda: False)
        except CairnError as error:
            if error.status in (404, 412):
                return False
            log.warning("Can't release the lock %r, so it will expire: %s", self.name, error)
        return True
