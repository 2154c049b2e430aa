"""Takes, renews and releases a lock on the nodes, with the same rules and defaults as `cairn lock` and `cairn elect`."""
import contextlib
import math
import os
import socket
from collections.abc import Callable
from typing import Any

from ._arguments import Duration, Name, bytes_of, if_match, name_path, put_body, seconds_of, with_query
from ._clock import monotonic, stopwatch
from ._errors import CairnError, ConflictError, LockLostError, UnavailableError, log
from ._io import Cancelled, caller
from ._nodes import GIVE_UP, Nodes, new_key
from ._values import value_of

_CLEANUP_SECONDS = 0.5  # keeps Ctrl-C prompt
_ROUND_SECONDS = 3  # the longest wait of one request, so that a frozen node is noticed


def _is_lost(error: CairnError) -> bool:
    """Whether the value is gone, or somebody else's. A proxy's 404 says nothing about it."""
    return error.status == 412 or (error.status == 404 and error.code == "NOT_FOUND")


class Tenure:
    """One acquisition of a lock, which is renewed in the background."""

    def __init__(self, nodes: Nodes, held: set["Tenure"], name: Name, holder: str | None, ttl: Duration,
                 timeout: Duration | None) -> None:
        self.name, self.raw_name, self.index = name, bytes_of("name", name), 0
        self._nodes, self._path, self._seconds = nodes, name_path("values", name), nodes.call_seconds(timeout)
        self._ttl_seconds = seconds_of("ttl", ttl, 1)  # a shorter one would be lost with each change of the leader
        holder = f"{socket.gethostname()} pid {os.getpid()}" if holder is None else holder
        self._holder = bytes_of("holder", holder)
        self._body = put_body(holder, ttl, create=True)
        self._pid, self._has_ended = os.getpid(), False
        self._age = stopwatch(counts_jumps=False)  # since the last successful request was first sent
        self._key: dict[str, str] = {}  # it also identifies the position in the queue
        self._uses_queue = False  # false if the wait was over at the key's first request
        self._is_undecided = False  # a request may have taken the lock
        self._is_hurried = False  # the release has only _CLEANUP_SECONDS
        self._failure: Exception | None = None
        self._held, self._is_deleted_by_client = held, False
        self._stop_renewing: Callable[[], object] = lambda: None

    def is_valid(self) -> bool:
        if self._age() >= self._ttl_seconds * 2 / 3 or self._pid != os.getpid() or self._nodes.is_closed:
            self._has_ended = True
        return not self._has_ended

    async def begin(self, deadline: float) -> None:
        try:
            self._nodes.acquiring[self] = os.getpid(), caller()
            await self._acquire(deadline)
            self._held.add(self)
            waited = stopwatch()
            self._stop_renewing = self._nodes.io.spawn("cairn-lock", lambda: self._keep(waited))
        except BaseException as error:
            # Ctrl-C and an exit end the program. A cancelled task doesn't.
            is_cancelled = not isinstance(error, (Exception, KeyboardInterrupt, SystemExit))
            await self._nodes.io.finish(lambda: self._release(_CLEANUP_SECONDS, retries_later=is_cancelled))
            raise
        finally:
            self._nodes.acquiring.pop(self, None)

    async def wait_lost(self, seconds: float) -> bool:
        await self._nodes.io.pause(seconds, lambda: not self.is_valid())
        return not self.is_valid()

    async def end(self, is_exiting: bool) -> None:
        was_valid = self.is_valid()
        self._stop_renewing()
        self._held.discard(self)
        seconds = min(self._seconds, self._ttl_seconds) if was_valid and not is_exiting else _CLEANUP_SECONDS
        if self._pid != os.getpid() or self._is_deleted_by_client:
            return
        was_held = await self._nodes.io.finish(lambda: self._release(seconds, retries_later=was_valid and is_exiting))
        if not (was_held and was_valid) and not is_exiting:
            raise LockLostError(f"The lock {self.name!r} was lost. {self._failure or ''}".strip(), code="LOCK_LOST")

    async def on_deletion(self, deleted_index: int | None, index: int = 0) -> None:
        """This client has deleted the name, at `index`. That is a release, unless the lock was already gone."""
        self._has_ended = True
        # A write can expire the lock at its own index, which the moment before it doesn't show.
        if deleted_index is None and self._age() < self._ttl_seconds:
            with contextlib.suppress(CairnError):
                deleted_index = await self._check_holder(self._seconds, at=str(index - 1))
        self._is_deleted_by_client |= deleted_index == self.index

    def _must_stop(self) -> bool:
        return self._nodes.is_closed

    async def _call(self, *arguments: Any, **options: Any) -> Any:
        """A hurried release goes on while others make progress, so its limit applies to silence and not to their number."""
        nodes = self._nodes
        if not self._is_hurried:
            return await nodes.call(*arguments, pool="locks", **options)
        if nodes.is_closed:  # starting thousands of releases delays the first responses
            nodes.cleanup_at = monotonic()
        age = stopwatch()
        while True:
            began = monotonic()
            try:
                result = await nodes.call(*arguments, pool="cleanups", **options)
            except UnavailableError:
                if nodes.cleanup_at <= began or age() >= self._ttl_seconds:
                    raise
                continue
            except CairnError:
                nodes.cleanup_at = monotonic()
                raise
            nodes.cleanup_at = monotonic()
            return result

    async def _acquire(self, deadline: float) -> None:
        has_waited = False
        while not self.index:
            if not self._key:
                self._key, self._age = new_key(), stopwatch(counts_jumps=False)
                self._uses_queue = monotonic() < deadline
            try:
                await self._take(deadline)
            except ConflictError as error:
                has_waited = True
                if monotonic() >= deadline:
                    error.args = (f"{self.name!r} is locked. To wait longer, set `wait`.",)
                    raise
            except CairnError as error:
                # If all candidates gave up, nobody would lead once the store has space again.
                may_pass = isinstance(error, UnavailableError) or (error.code == "QUOTA_EXCEEDED" and deadline == math.inf)
                # A call with an unknown outcome keeps its token, but the next call can have a new one.
                may_pass |= error.status == 401 and error.outcome == "unknown" and self._nodes.rotates_token
                if not may_pass or (error.reason == "tls_failed" and not has_waited) or monotonic() >= deadline:
                    raise
                log.warning("Still trying to acquire %r: %s", self.name, error)
                await self._nodes.io.pause(min(1, deadline - monotonic()), self._must_stop)

    async def _take(self, deadline: float) -> None:
        """Leaves `index` at 0 if the lock expired before the response arrived."""
        seconds, wait_end = self._seconds, min(deadline, monotonic() + _ROUND_SECONDS)
        if self._uses_queue:  # retries may outlast the wait only a little
            seconds = max(wait_end - monotonic(), 0) + min(seconds, max(seconds / 3, _ROUND_SECONDS))
        await self._create(seconds, wait_end, self._must_stop)
        try:
            if self._age() >= self._ttl_seconds / 4:  # the write may have happened at any time since the first request
                self._age = await self._renew(min(self._seconds, self._ttl_seconds / 4))
        except CairnError as error:
            self.index = 0  # the same key reveals it again
            if not _is_lost(error):
                raise
            self._key, self._is_undecided = {}, False

    async def _create(self, seconds: float, wait_end: float, cancelled: Cancelled) -> None:
        was_undecided, self._is_undecided = self._is_undecided, True
        try:
            written = await self._call("PUT", self._path, seconds, self._body, self._key, cancelled=cancelled,
                                       name=self.name, wait_end=wait_end if self._uses_queue else None)
            self.index = written["index"]
        except CairnError as error:
            is_refused = error.status == 412 or error.code == "QUOTA_EXCEEDED"
            self._is_undecided = not is_refused and (was_undecided or error.outcome != "not_applied")
            raise

    async def _check_holder(self, seconds: float, at: str | None = None) -> int:
        """Returns the value's index. A recreated cluster may have given the same index to another holder."""
        path = with_query(self._path, at=at)
        found = value_of(await self._call("GET", path, seconds, cancelled=lambda: False, name=self.name))
        if found.data != self._holder:
            raise ConflictError("It has another holder.", 412, "CONFLICT")
        return found.index

    async def _renew(self, seconds: float) -> Callable[[], float]:
        age = stopwatch(counts_jumps=False)
        await self._call("PATCH", self._path, seconds, {"ttl": self._body["ttl"]}, if_match(self.index))
        await self._check_holder(seconds)
        return age

    async def _keep(self, waited: Callable[[], float]) -> None:
        interval_seconds = self._ttl_seconds / 4
        while not await self.wait_lost(min(interval_seconds / 6, 1)):  # short waits, because they don't count sleep
            # After a jump of the wall clock, a renewal shows whether the clock was corrected or the machine was paused.
            if max(self._age(), waited()) < interval_seconds:
                continue
            try:
                waited, self._age, self._failure = stopwatch(), await self._renew(interval_seconds), None
            except Exception as error:  # also from the function that returns the token
                if not self._has_ended:
                    log.warning("Can't renew the lock %r: %s", self.name, error)
                    self._failure = error
                if isinstance(error, CairnError) and _is_lost(error):
                    self._has_ended = True
        self._held.discard(self)

    async def _release(self, seconds: float, retries_later: bool = False) -> bool:
        """Returns False if the lock was gone. It also works after the client was closed."""
        self._has_ended, self._is_hurried = True, seconds == _CLEANUP_SECONDS
        self._held.discard(self)
        try:
            if self._is_undecided and not self.index:
                # A proxy may keep the request waiting after a disconnect. The response also reveals whether it has won.
                await self._create(seconds, GIVE_UP, lambda: False)
            if self.index:
                await self._check_holder(seconds)
                await self._call("DELETE", self._path, seconds, None, new_key() | if_match(self.index),
                                 cancelled=lambda: False)
        except CairnError as error:
            if _is_lost(error):
                return False
            if retries_later and isinstance(error, UnavailableError):
                # The program outlives a cancelled task, so its release can outlast a change of the leader.
                with contextlib.suppress(RuntimeError):  # Python may refuse new threads at exit
                    self._nodes.io.spawn("cairn-lock", lambda: self._release(min(self._seconds, self._ttl_seconds)),
                                         must_finish=True)
                    log.warning("Still trying to release the lock %r: %s", self.name, error)
                    return True
            log.warning("Can't release the lock %r, so it will expire: %s", self.name, error)
        return True
