"""A folder that one thread keeps in memory, while another runs its callback."""
import _thread
import atexit
import contextlib
import math
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, Generic, TypeVar, cast

from ._arguments import Duration, Name, bytes_of, check_callback, check_type
from ._connection import monotonic, pause, start_thread, stopwatch
from ._errors import CairnError, UnavailableError, log
from ._nodes import Nodes
from ._stream import Subscription, stream_path
from ._values import cursor_index, decode, decode_name

Values = Mapping[str, str | bytes]
_Member = TypeVar("_Member")
_StartThread = Callable[..., object]
_CATCH_UP_SECONDS = 1
_folders: set["Folder"] = set()


class _ChildThreads:
    """Starts the kind of thread that was in use at the fork.

    gevent may patch the child later. A Thread is then a greenlet, which dies with the native thread that started it.
    """

    def __init__(self) -> None:
        self._start, self._pid = _thread.start_new_thread, os.getpid()
        self._running: set[object] = set()
        atexit.register(self._stop)

    def start(self, _name: str, function: Callable[..., None], *arguments: object) -> None:
        def run() -> None:
            try:
                function(*arguments)
            finally:
                self._running.discard(run)

        self._running.add(run)
        self._start(run, ())  # Thread.start() waits, and gevent would then run the parent's other greenlets in the child

    def _stop(self) -> None:
        """gevent crashes at exit while native threads use it."""
        if self._pid == os.getpid() and self._start is not _thread.start_new_thread and self._running:
            for folder in list(_folders):
                folder.close()
            pause(2, lambda: not self._running)


def _restart_in_child() -> None:
    """Callbacks must continue in a worker that never reads its folder."""
    def restart(start: _StartThread) -> None:
        time.sleep(0.1)  # most children call exec or close their descriptors first
        for folder in list(_folders):
            folder._resume(start)

    for folder in list(_folders):
        if folder._reporter == (folder._pid, threading.get_ident()):  # a callback that forks keeps its thread
            folder._reporter = os.getpid(), threading.get_ident()
    if _folders:
        threads = _ChildThreads()
        threads.start("cairn-restart", restart, threads.start)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_restart_in_child)


class _MockableProperty(Generic[_Member]):
    """A test can assign a replacement. To undo that, unittest.mock deletes it, and pytest assigns the original."""

    def __init__(self, read: Callable[[Any], _Member]) -> None:
        self._read, self._name, self._original = read, read.__name__, f"_original_{read.__name__}"

    def __get__(self, instance: object, owner: object = None) -> _Member:
        if instance is None:
            return cast(_Member, self)
        return cast(_Member, vars(instance)[self._name]) if self._name in vars(instance) else self._read(instance)

    def __set__(self, instance: object, value: _Member) -> None:
        members = vars(instance)
        if self._name not in members:
            members[self._original], members[self._name] = self._read(instance), value
        elif value is members[self._original]:
            del members[self._name]
        else:
            members[self._name] = value

    def __delete__(self, instance: object) -> None:
        vars(instance).pop(self._name, None)


class Folder:
    """The result of follow().

    `values` is an immutable mapping of one moment, whose names lack the prefix.
    `error` is the failure of the connection or of the last callback, or None.
    """

    def __init__(self, nodes: Nodes, prefix: Name, on_change: Callable[[Values], object] | None, seconds: float) -> None:
        check_callback("on_change", on_change)
        self._values: Values = MappingProxyType({})
        self._nodes, self._on_change, self._seconds = nodes, on_change, seconds
        self._path, self._prefix = stream_path("watch", prefix, True), bytes_of("prefix", prefix)
        self._closed, self._current_seconds, self._age = False, 0.0, stopwatch()
        self._connection_error: Exception | None = None
        self._callback_error: BaseException | None = None
        self._pid, self._changed, self._reporter = os.getpid(), threading.Event(), (0, 0)  # its process and thread
        self._claims = {self._pid: (self._changed, -math.inf)}  # with each process's deadline for catching up
        # `values` has all writes up to a heartbeat's index. An update proves only its own, because a node skips an
        # overwritten value, and sends the newer one later.
        self._complete_index, self._must_reload = 0, False
        self._update_indexes: deque[int] = deque(maxlen=1000)
        subscription = self._load()
        self._reported: Values = self._values
        self._start_reader(subscription)
        try:
            self._reporter = self._pid, threading.get_ident()
            if on_change is not None:
                on_change(self._reported)
            self._start_reporter()
        except BaseException:
            self.close()
            raise

    @_MockableProperty
    def values(self) -> Values:
        self._catch_up()
        return self._values

    @_MockableProperty
    def error(self) -> BaseException | None:
        self._resume()
        return self._connection_error or self._callback_error

    def is_current(self) -> bool:
        """Whether a node has confirmed the values within the last three heartbeats."""
        self._catch_up()
        return self._is_current()

    def wait_for(self, index: int, timeout: Duration | None = None) -> None:
        """Returns once `values` includes the write with this index. Raises UnavailableError after the timeout."""
        check_type("index", index, int)
        seconds, began = self._nodes.call_seconds(timeout), monotonic()
        self._resume()
        while index > self._complete_index and index not in (updates := self._update_indexes.copy()):
            if self._is_closed() or self not in _folders:
                raise CairnError("The folder is no longer followed.", code="CLOSED") from self._connection_error
            if (waited := monotonic() - began) >= seconds:
                raise UnavailableError(f"The folder didn't reach index {index} in time.") from self._connection_error
            # A busy folder gets no heartbeat, so only a download can prove an index that no update had.
            if waited > 1 and updates and updates[-1] > index:
                self._must_reload = True
            time.sleep(min(0.001 + waited / 10, 0.05))

    def _is_current(self) -> bool:
        return self._age() < self._current_seconds and not self._is_closed()

    def _is_closed(self) -> bool:
        return self._closed or self._nodes.is_closed

    def _catch_up(self) -> None:
        """A worker's first requests may come hours after the fork. They all wait until the same deadline."""
        self._resume()
        if (claim := self._claims.get(os.getpid())) and (left := claim[1] - monotonic()) > 0:
            pause(left, lambda: self._is_current() or self._connection_error is not None or self._is_closed())

    def _resume(self, start: _StartThread = start_thread) -> None:
        """Starts the threads in a child, once."""
        if (pid := os.getpid()) == self._pid or self._is_closed() or self not in _folders:
            return
        claim = threading.Event(), monotonic() + _CATCH_UP_SECONDS
        if self._claims.setdefault(pid, claim) is not claim:
            return
        self._changed, self._pid = claim[0], pid
        self._start_reader(None, start)
        if self._reporter[0] != pid:
            self._start_reporter(start)

    def _load(self) -> Subscription:
        deadline = monotonic() + self._seconds
        while True:
            cancel_at = math.inf  # limits only the download of the values
            subscription = Subscription(self._nodes, self._path, max(deadline - monotonic(), 0.001),
                                        lambda: self._is_closed() or monotonic() > cancel_at)
            try:
                cancel_at = deadline
                self._advance(subscription, is_synced=False)
                cancel_at = math.inf
                return subscription
            except UnavailableError:
                pause(0.1, self._is_closed)
                if monotonic() >= deadline:
                    raise

    def _advance(self, subscription: Subscription, is_synced: bool) -> None:
        """Reads up to the next heartbeat or whole transaction, or else all current values."""
        draft: dict[str, str | bytes] | None = None if is_synced else {}
        while True:
            waited, message = stopwatch(), subscription.read()
            if is_synced and max(waited(), subscription.socket.backlog_age()) > subscription.silence_seconds:
                raise UnavailableError("The stream was interrupted or is behind, so its next messages may be old.")
            if message["type"] == "gap":
                draft, is_synced = {}, False
                self._mark_outdated()
            elif message["type"] == "value":
                draft = dict(self._values.items()) if draft is None else draft
                name = bytes_of("name", decode_name(message))[len(self._prefix):].decode(errors="surrogateescape")
                if (value := decode(message)) is None:
                    draft.pop(name, None)
                else:
                    draft[name] = value
                if is_synced and not message.get("more"):
                    break
            elif message["type"] == "synced":
                subscription.socket.backlog_age = stopwatch()
                break
            elif draft is None:
                break
        if draft is not None and draft != self._values:
            self._values = MappingProxyType(draft)
        if message["type"] == "synced":
            self._update_indexes.clear()
            self._must_reload = False
        if message["type"] == "value":
            self._update_indexes.append(cursor_index(message))
        elif "." not in message.get("cursor", ""):  # a cursor with a dot is inside a transaction
            self._complete_index = cursor_index(message)
        self._age, self._current_seconds = subscription.socket.backlog_age, subscription.silence_seconds
        self._connection_error = None

    def _mark_outdated(self) -> None:
        """The next values may come from a recreated cluster, which counts its indexes anew."""
        self._current_seconds, self._complete_index = 0, 0
        self._update_indexes.clear()

    def _start_reader(self, subscription: Subscription | None, start: _StartThread = start_thread) -> None:
        _folders.add(self)
        self._nodes.after_fork.add(self._resume)
        self._thread = start("cairn-follow", self._run, subscription, self._pid)

    def _start_reporter(self, start: _StartThread = start_thread) -> None:
        self._reporter = 0, 0
        if self._on_change is not None:
            start("cairn-callback", self._report, self._on_change, self._pid)

    def _run(self, subscription: Subscription | None, pid: int) -> None:
        def must_stop() -> bool:
            return self._is_closed() or pid != os.getpid()  # a greenlet survives a fork

        while not must_stop():
            try:
                # A new connection reads the whole folder, because a resumed one doesn't say when it has caught up.
                is_synced = subscription is not None
                subscription = subscription or Subscription(self._nodes, self._path, self._seconds, must_stop)
                with contextlib.closing(subscription):
                    while not must_stop() and not (is_synced and self._must_reload):
                        self._advance(subscription, is_synced)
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
                pause(0.1 if isinstance(error, UnavailableError) and not error.reason else 2, self._is_closed)
        if pid == os.getpid():
            _folders.discard(self)
            self._nodes.after_fork.discard(self._resume)
            self._changed.set()

    def _report(self, on_change: Callable[[Values], object], pid: int) -> None:
        while pid == os.getpid() and not self._is_closed():
            thread = threading.get_ident()  # changes when gevent patches the process
            self._reporter = pid, thread
            self._resume()
            self._changed.clear()
            is_following, values = self in _folders, self._values
            if values is self._reported:
                if not is_following:
                    return
                self._changed.wait(1)
                continue
            try:
                on_change(values)
                self._callback_error = None
            except (Exception, SystemExit) as error:
                log.exception("The callback for %s failed", self._path)
                self._callback_error = error
            self._reported = values
            if self._reporter == (os.getpid(), thread):  # the callback may have forked
                pid = os.getpid()

    def close(self) -> None:
        """Stops following, and keeps the last values. It doesn't wait for a running callback."""
        self._closed = True

    def __enter__(self) -> "Folder":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
