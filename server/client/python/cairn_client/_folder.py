"""A folder that a background thread keeps in memory."""
import contextlib
import math
import os
import threading
import time
from collections.abc import Callable, Mapping
from types import MappingProxyType

from ._arguments import Name, bytes_of, check_callback
from ._connection import pause, stopwatch
from ._errors import CairnError, UnavailableError, log
from ._nodes import Nodes
from ._stream import Subscription, stream_path
from ._values import decode, decode_name

Values = Mapping[str, str | bytes]
_folders: set["Folder"] = set()


def _restart_in_child() -> None:
    for folder in list(_folders):
        # A callback that forks keeps its thread.
        if folder._thread is not threading.current_thread():
            folder._start(None)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_restart_in_child)


class Folder:
    """The result of follow(). Reading never waits.

    `values` is an immutable mapping of one moment, whose names lack the prefix.
    `error` is the failure of the connection or of the last callback, or None.
    """

    def __init__(self, nodes: Nodes, prefix: Name, on_change: Callable[[Values], object] | None, seconds: float) -> None:
        check_callback("on_change", on_change)
        self.values: Values = MappingProxyType({})
        self._nodes, self._on_change, self._seconds = nodes, on_change, seconds
        self._path, self._prefix = stream_path("watch", prefix, True), bytes_of("prefix", prefix)
        self._closed, self._current_seconds, self._age = False, 0.0, stopwatch()
        self._connection_error: Exception | None = None
        self._callback_error: BaseException | None = None
        subscription = self._load()
        self._reported: Values = self.values
        if on_change is not None:
            on_change(self.values)
        self._start(subscription)

    @property
    def error(self) -> BaseException | None:
        return self._connection_error or self._callback_error

    def is_current(self) -> bool:
        """Whether a node has confirmed the values within the last three heartbeats."""
        return self._age() < self._current_seconds and not self._is_closed()

    def _is_closed(self) -> bool:
        return self._closed or self._nodes.is_closed

    def _load(self) -> Subscription:
        deadline = time.monotonic() + self._seconds
        while True:
            cancel_at = math.inf  # limits only the download of the values
            subscription = Subscription(self._nodes, self._path, max(deadline - time.monotonic(), 0.001),
                                        lambda: self._is_closed() or time.monotonic() > cancel_at)
            try:
                cancel_at = deadline
                self._advance(subscription, is_synced=False)
                cancel_at = math.inf
                return subscription
            except UnavailableError:
                pause(0.1, self._is_closed)
                if time.monotonic() >= deadline:
                    raise

    def _advance(self, subscription: Subscription, is_synced: bool) -> None:
        """Reads up to the next heartbeat or whole transaction, or else all current values."""
        draft: dict[str, str | bytes] | None = None if is_synced else {}
        while True:
            waited, message = stopwatch(), subscription.read()
            if is_synced and waited() > subscription.silence_seconds:
                raise UnavailableError("The stream was interrupted, so its next messages may be old.")
            if message["type"] == "gap":
                draft, is_synced, self._current_seconds = {}, False, 0
            elif message["type"] == "value":
                draft = dict(self.values.items()) if draft is None else draft
                name = bytes_of("name", decode_name(message))[len(self._prefix):].decode(errors="surrogateescape")
                if (value := decode(message)) is None:
                    draft.pop(name, None)
                else:
                    draft[name] = value
                if is_synced and not message.get("more"):
                    break
            elif message["type"] == "synced" or draft is None:
                break
        if draft is not None and draft != self.values:
            self.values = MappingProxyType(draft)
        self._connection_error, self._age, self._current_seconds = None, stopwatch(), subscription.silence_seconds

    def _start(self, subscription: Subscription | None) -> None:
        self._thread = threading.Thread(target=self._run, args=(subscription,), name="cairn-follow", daemon=True)
        _folders.add(self)
        self._thread.start()

    def _run(self, subscription: Subscription | None) -> None:
        while not self._is_closed():
            try:
                # A new connection reads the whole folder, because a resumed one doesn't say when it has caught up.
                is_synced = subscription is not None
                subscription = subscription or Subscription(self._nodes, self._path, self._seconds, self._is_closed)
                with contextlib.closing(subscription):
                    while not self._is_closed():
                        self._advance(subscription, is_synced)
                        is_synced = True
                        self._report()
            except Exception as error:
                if self._is_closed():
                    break
                subscription, self._current_seconds, is_outage = None, 0, isinstance(error, UnavailableError)
                (log.warning if is_outage else log.error)("Keeping the last values of %s: %s", self._path, error)
                self._connection_error = error
                # Nodes block an address that keeps sending a wrong token.
                if isinstance(error, CairnError) and error.status == 401 and not self._nodes.rotates_token:
                    log.error("Stopped following %s, because its token was rejected", self._path)
                    break
                pause(0.1 if isinstance(error, UnavailableError) and not error.reason else 2, self._is_closed)
        _folders.discard(self)

    def _report(self) -> None:
        if self._on_change is not None and self._reported is not self.values and not self._is_closed():
            try:
                self._on_change(self.values)
                self._callback_error = None
            except (Exception, SystemExit) as error:
                log.exception("The callback for %s failed", self._path)
                self._callback_error = error
        self._reported = self.values

    def close(self) -> None:
        """Stops following, and keeps the last values. It doesn't wait for a running callback."""
        self._closed = True

    def __enter__(self) -> "Folder":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
