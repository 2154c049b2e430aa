"""Takes, renews and releases a lock on the nodes, with the same rules and defaults as `cairn lock` and `cairn elect`."""
import contextlib
import math
import os
import socket
from collections.abc import Callable

from ._arguments import Duration, Name, bytes_of, if_match, name_path, put_body, seconds_of
from ._backoff import Backoff, Releases
from ._connection import Cancelled, monotonic, pause, start_thread, stopwatch
from ._errors import CairnError, ConflictError, LockLostError, UnavailableError, log
from ._nodes import Nodes, new_key
from ._stream import Subscription, stream_path
from ._values import cursor_index, decode, value_of

_CLEANUP_SECONDS = 0.5  # keeps Ctrl-C prompt


def _is_lost(error: CairnError) -> bool:
    """Whether the value is gone, or somebody else's. A proxy's 404 says nothing about it."""
    return error.status == 412 or (error.status == 404 and error.code == "NOT_FOUND")


class Tenure:
    """One acquisition of a lock, which a background thread renews."""

    def __init__(self, nodes: Nodes, releases: Releases, name: Name, holder: str | None, ttl: Duration,
                 timeout: Duration | None) -> None:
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
        self._releases, self._has_waited = releases, False
        self._is_abandoned: Cancelled = lambda: False

    def is_valid(self) -> bool:
        if self._age() >= self._ttl_seconds * 2 / 3 or self._pid != os.getpid() or self._nodes.is_closed:
            self._has_ended = True
        return not self._has_ended

    def begin(self, deadline: float, is_abandoned: Cancelled, on_abandoned: Callable[[], object]) -> None:
        """If the caller gives up, this raises an error. If that shows only later, a thread calls `on_abandoned`."""
        self._is_abandoned = is_abandoned
        try:
            self._acquire(deadline)
            start_thread("cairn-lock", self._keep, stopwatch(), on_abandoned)
        except BaseException:
            self._release(_CLEANUP_SECONDS, retries_later=is_abandoned())
            raise

    def wait_lost(self, seconds: float) -> bool:
        pause(seconds, lambda: not self.is_valid())
        return not self.is_valid()

    def end(self, is_exiting: bool) -> None:
        was_valid = self.is_valid()
        seconds = min(self._seconds, self._ttl_seconds) if was_valid and not is_exiting else _CLEANUP_SECONDS
        if self._pid != os.getpid():
            return
        if not (self._release(seconds, retries_later=was_valid and is_exiting) and was_valid) and not is_exiting:
            raise LockLostError(f"The lock {self.name!r} was lost. {self._failure or ''}".strip(), code="LOCK_LOST")

    def _must_stop(self) -> bool:
        return self._nodes.is_closed or self._is_abandoned()

    def _acquire(self, deadline: float) -> None:
        backoff = Backoff()
        pause(min(self._releases.pause_end(self._path), deadline) - monotonic(), self._must_stop)
        while True:
            sent_at = monotonic()
            try:
                if self._take():
                    return
                continue
            except ConflictError as error:
                self._has_waited = True
                backoff.on_refusal(error.current_index or 0, sent_at)
                if monotonic() >= deadline:
                    error.args = (f"{self.name!r} is locked. To wait longer, set `wait`.",)
                    raise
            except CairnError as error:
                # If all candidates gave up, nobody would lead once the store has space again.
                may_pass = isinstance(error, UnavailableError) or (error.code == "QUOTA_EXCEEDED" and deadline == math.inf)
                is_misconfigured = error.reason == "tls_failed" and not self._has_waited
                if not may_pass or is_misconfigured or monotonic() >= deadline:
                    raise
                log.warning("Still trying to acquire %r: %s", self.name, error)
                pause(min(1, deadline - monotonic()), self._must_stop)
                continue
            self._wait_for_turn(backoff, deadline)

    def _take(self) -> bool:
        """Returns False if the lock expired before the response arrived."""
        # With a new key, the lock from an attempt with an unknown outcome would block its own holder.
        if is_first := self._undecided_key is None:
            self._undecided_key, self._age = new_key(), stopwatch(counts_jumps=False)
        try:
            self.index = self._nodes.call("PUT", self._path, self._seconds, self._body, self._undecided_key,
                                          cancelled=self._must_stop, name=self.name)["index"]
            if self._age() >= self._ttl_seconds / 4:  # a failover has used up part of the TTL
                self._age = self._renew(min(self._seconds, self._ttl_seconds / 4))
        except CairnError as error:
            has_expired = self.index > 0 and _is_lost(error)
            is_refused = error.status == 412 or error.code == "QUOTA_EXCEEDED"
            if has_expired or is_refused or (is_first and not self.index and error.outcome == "not_applied"):
                self._undecided_key, self.index = None, 0
            if not has_expired:
                raise
        return self.index > 0

    def _wait_for_turn(self, backoff: Backoff, deadline: float) -> None:
        def is_over() -> bool:
            return self._must_stop() or monotonic() >= min(due, deadline)

        path, due = stream_path("watch", self.name, False), math.inf
        try:
            with contextlib.closing(Subscription(self._nodes, path, self._seconds, is_over)) as subscription:
                while not is_over():
                    if (message := subscription.read(due - monotonic()))["type"] == "value":
                        holder_index = 0 if decode(message) is None else message["index"]
                        due = backoff.on_update(holder_index, cursor_index(message), monotonic())
        except CairnError as error:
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

    def _keep(self, waited: Callable[[], float], on_abandoned: Callable[[], object]) -> None:
        interval_seconds = self._ttl_seconds / 4
        while not self.wait_lost(min(interval_seconds / 6, 1)):  # short waits, because they don't count sleep
            if self._is_abandoned():
                break
            # After a jump of the wall clock, a renewal shows whether the clock was corrected or the machine was paused.
            if max(self._age(), waited()) < interval_seconds:
                continue
            try:
                waited, self._age, self._failure = stopwatch(), self._renew(interval_seconds), None
            except Exception as error:  # also from the function that returns the token
                if not self._has_ended:
                    log.warning("Can't renew the lock %r: %s", self.name, error)
                    self._failure = error
                if isinstance(error, CairnError) and _is_lost(error):
                    self._has_ended = True
        if self._is_abandoned():
            on_abandoned()

    def _release(self, seconds: float, retries_later: bool = False) -> bool:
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
                self._releases.record(self._path, self.index, self._has_waited)
        except CairnError as error:
            if _is_lost(error):
                return False
            if retries_later and isinstance(error, UnavailableError):
                # The program outlives a cancelled task, so its release can outlast a change of the leader.
                with contextlib.suppress(RuntimeError):  # Python may refuse new threads at exit
                    start_thread("cairn-lock", self._release, min(self._seconds, self._ttl_seconds))
                    log.warning("Still trying to release the lock %r: %s", self.name, error)
                    return True
            log.warning("Can't release the lock %r, so it will expire: %s", self.name, error)
        return True
