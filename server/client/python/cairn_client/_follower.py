"""The rules that keep a folder in memory, and that call its callback. Each client adds its threads or tasks."""
import contextlib
import math
from collections import deque
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from types import MappingProxyType

from ._arguments import Duration, Name, bytes_of, check_type
from ._clock import monotonic, stopwatch
from ._errors import CairnError, UnavailableError, log
from ._io import Cancelled, Signal, current_task, is_cancellation
from ._nodes import Nodes
from ._stream_reader import Subscription, stream_path, subscribe
from ._values import cursor_index, decode, decode_name

Values = Mapping[str, str | bytes]
# Has the folder whose callback is running. The list is emptied afterwards, because tasks that it has started share it.
_calling: ContextVar[list[object] | None] = ContextVar("cairn_calling", default=None)


def _is_callback_failure(error: BaseException) -> bool:
    """A callback also fails if it awaits a task that was cancelled. Python 3.10 can't tell that from its own end."""
    is_own_end = getattr(current_task(), "cancelling", lambda: True)
    return isinstance(error, (Exception, SystemExit)) or (is_cancellation(error) and not is_own_end())


class Follower:
    def __init__(self, nodes: Nodes, prefix: Name, on_change: Callable[[Values], object] | None, seconds: float) -> None:
        self._nodes, self._on_change, self._seconds = nodes, on_change, seconds
        self._path, self._prefix = stream_path("watch", prefix, True), bytes_of("prefix", prefix)
        self._values: Values = MappingProxyType({})
        self._version = self._reported_version = 0  # they count the mappings. A version is set after its values
        self._reported: Values | None = None
        self._changed: Signal = nodes.io.new_signal()
        self._closed, self._has_stopped, self._current_seconds, self._age = False, False, 0.0, stopwatch()
        self._connection_error: Exception | None = None
        self._callback_error: BaseException | None = None
        # `values` has all writes up to a heartbeat's index. An update proves only its own, because a node skips an
        # overwritten value, and sends the newer one later.
        self._complete_index, self._must_reload = 0, False
        self._update_indexes: deque[int] = deque(maxlen=1000)

    def _is_current(self) -> bool:
        return self._age() < self._current_seconds and not self._is_closed()

    def _is_closed(self) -> bool:
        return self._closed or self._nodes.is_closed

    async def _wait_for(self, index: int, timeout: Duration | None) -> None:
        check_type("index", index, int)
        seconds, began = self._nodes.call_seconds(timeout), monotonic()

        async def pause() -> None:
            await self._nodes.io.pause(min(0.001 + (monotonic() - began) / 10, 0.05), lambda: False)

        while index > self._complete_index and index not in (updates := self._update_indexes.copy()):
            if self._is_closed() or self._has_stopped:
                raise CairnError("The folder is no longer followed.", code="CLOSED") from self._connection_error
            if (waited := monotonic() - began) >= seconds:
                raise UnavailableError(f"The folder didn't reach index {index} in time.") from self._connection_error
            # A busy folder gets no heartbeat, so only a download can prove an index that no update had.
            if waited > 1 and updates and updates[-1] > index:
                self._must_reload = True
            await pause()
        # A callback must not wait for itself, or for one that waits for it.
        version = self._version if self._on_change is not None and not _calling.get() else 0
        while self._reported_version < version and not self._is_closed():
            if monotonic() - began >= seconds:  # the callback may need something that the caller holds
                log.warning("The callback for %s didn't finish with index %d in time", self._path, index)
                return
            await pause()

    async def _load(self) -> Subscription:
        deadline = monotonic() + self._seconds
        while True:
            subscription = await subscribe(self._nodes, self._path, max(deadline - monotonic(), 0.001), self._is_closed)
            try:
                subscription.exchange.deadline = deadline  # limits only the download of the values
                await self._advance(subscription, is_synced=False)
                subscription.exchange.deadline = math.inf
                return subscription
            except BaseException as error:
                subscription.close()
                if not isinstance(error, UnavailableError):
                    raise
                await self._nodes.io.pause(0.1, self._is_closed)
                if monotonic() >= deadline:
                    raise

    async def _advance(self, subscription: Subscription, is_synced: bool) -> None:
        """Reads up to the next heartbeat or whole transaction, or else all current values."""
        draft: dict[str, str | bytes] | None = None if is_synced else {}
        silence_seconds = subscription.exchange.silence_seconds
        while True:
            waited, message = stopwatch() if is_synced else None, await subscription.read()
            if waited and max(waited(), subscription.body.backlog_age()) > silence_seconds:
                raise UnavailableError("The stream was interrupted or is behind, so its next messages may be old.")
            if message["type"] == "gap":
                draft, is_synced = {}, False
                self._mark_outdated()
            elif message["type"] == "value":
                draft = dict(self._values.items()) if draft is None else draft
                whole_name = decode_name(message).encode(errors="surrogateescape")
                name = whole_name[len(self._prefix):].decode(errors="surrogateescape")
                if (value := decode(message)) is None:
                    draft.pop(name, None)
                else:
                    draft[name] = value
                if is_synced and not message.get("more"):
                    break
            elif message["type"] == "synced":
                subscription.body.backlog_age = stopwatch()
                break
            elif draft is None:
                break
        if draft is not None and draft != self._values:
            self._values = MappingProxyType(draft)
            self._version += 1
        if message["type"] == "synced":
            self._update_indexes.clear()
            self._must_reload = False
        if message["type"] == "value":
            self._update_indexes.append(cursor_index(message))
        elif "." not in message.get("cursor", ""):  # a cursor with a dot is inside a transaction
            self._complete_index = cursor_index(message)
        self._age, self._current_seconds = subscription.body.backlog_age, silence_seconds
        self._connection_error = None

    def _mark_outdated(self) -> None:
        """The next values may come from a recreated cluster, which counts its indexes anew."""
        self._current_seconds, self._complete_index = 0, 0
        self._update_indexes.clear()

    async def _follow(self, subscription: Subscription | None, must_stop: Cancelled) -> None:
        """Also returns if the token is rejected for good."""
        while not must_stop():
            try:
                # A new connection reads the whole folder, because a resumed one doesn't say when it has caught up.
                is_synced = subscription is not None
                subscription = subscription or await subscribe(self._nodes, self._path, self._seconds, must_stop)
                with contextlib.closing(subscription):
                    while not must_stop() and not (is_synced and self._must_reload):
                        await self._advance(subscription, is_synced)
                        is_synced = True
                        self._changed.set()
                subscription = None
            except Exception as error:
                if must_stop():
                    break
                subscription, is_outage = None, isinstance(error, UnavailableError)
                self._mark_outdated()
                (log.warning if is_outage else log.error)("Keeping the last values of %s: %s", self._path, error)
                self._connection_error = error
                # Nodes block an address that keeps sending a wrong token.
                if isinstance(error, CairnError) and error.status == 401 and not self._nodes.rotates_token:
                    log.error("Stopped following %s, because its token was rejected", self._path)
                    break
                is_brief = isinstance(error, UnavailableError) and not error.reason
                await self._nodes.io.pause(0.1 if is_brief else 2, self._is_closed)

    async def _call_back(self, is_first: bool = False) -> bool:
        """Passes on the newest values. Returns False if the callback has seen them. Only the first call raises its error."""
        version, values = self._version, self._values
        is_new = values is not self._reported
        if is_new and self._on_change is not None:
            call: list[object] = [self]
            outer = _calling.set(call)
            try:
                await self._nodes.io.resolve(self._on_change(values))
                self._callback_error = None
            except BaseException as error:
                if is_first or not _is_callback_failure(error):
                    raise
                log.exception("The callback for %s failed", self._path)
                self._callback_error = error
            finally:
                call.clear()
                _calling.reset(outer)
        self._reported, self._reported_version = values, version
        return is_new
