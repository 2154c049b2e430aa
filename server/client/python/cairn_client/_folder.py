"""A folder that one thread keeps in memory, while another runs its callback."""
import _thread
import atexit
import math
import os
import threading
import time
from collections.abc import Callable
from typing import Any, Generic, TypeVar, cast

from ._arguments import Duration, Name, check_callback
from ._blocking_io import BlockingIo, ThreadSignal
from ._clock import monotonic
from ._connection import pause, start_thread
from ._follower import Follower, Values
from ._io import run
from ._nodes import Nodes
from ._stream_reader import Subscription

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


class Folder(Follower):
    """The result of follow().

    `values` is an immutable mapping of one moment, whose names lack the prefix.
    `error` is the failure of the connection or of the last callback, or None.
    """
    _changed: ThreadSignal

    def __init__(self, nodes: Nodes, io: BlockingIo, prefix: Name, on_change: Callable[[Values], object] | None,
                 seconds: float) -> None:
        check_callback("on_change", on_change)
        super().__init__(nodes, prefix, on_change, seconds)
        self._io, self._pid, self._reporter = io, os.getpid(), (0, 0)  # the reporter's process and thread
        self._claims = {self._pid: (self._changed, -math.inf)}  # with each process's deadline for catching up
        self._start_reader(run(self._load()))
        try:
            self._reporter = self._pid, threading.get_ident()
            run(self._call_back(is_first=True))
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
        """Waits until `values` has the write with this index, or raises UnavailableError. Then it waits for the callback."""
        self._resume()
        run(self._wait_for(index, timeout))

    def _catch_up(self) -> None:
        """A worker's first requests may come hours after the fork. They all wait until the same deadline."""
        self._resume()
        if (claim := self._claims.get(os.getpid())) and (left := claim[1] - monotonic()) > 0:
            pause(left, lambda: self._is_current() or self._connection_error is not None or self._is_closed())

    def _resume(self, start: _StartThread = start_thread) -> None:
        """Starts the threads in a child, once."""
        if (pid := os.getpid()) == self._pid or self._is_closed() or self not in _folders:
            return
        claim = ThreadSignal(), monotonic() + _CATCH_UP_SECONDS
        if self._claims.setdefault(pid, claim) is not claim:
            return
        self._changed, self._pid = claim[0], pid
        self._start_reader(None, start)
        if self._reporter[0] != pid:
            self._start_reporter(start)

    def _start_reader(self, subscription: Subscription | None, start: _StartThread = start_thread) -> None:
        _folders.add(self)
        self._io.after_fork.add(self._resume)
        self._thread = start("cairn-follow", self._run, subscription, self._pid)

    def _start_reporter(self, start: _StartThread = start_thread) -> None:
        self._reporter = 0, 0
        if self._on_change is not None:
            start("cairn-callback", self._report, self._pid)

    def _run(self, subscription: Subscription | None, pid: int) -> None:
        run(self._follow(subscription, lambda: self._is_closed() or pid != os.getpid()))  # a greenlet survives a fork
        if pid == os.getpid():
            self._has_stopped = True
            _folders.discard(self)
            self._io.after_fork.discard(self._resume)
            self._changed.set()

    def _report(self, pid: int) -> None:
        while pid == os.getpid() and not self._is_closed():
            thread = threading.get_ident()  # changes when gevent patches the process
            self._reporter = pid, thread
            self._resume()
            self._changed.clear()
            had_stopped = self._has_stopped
            if not run(self._call_back()):
                if had_stopped:
                    return
                self._changed.event.wait(1)
            elif self._reporter == (os.getpid(), thread):  # the callback may have forked
                pid = os.getpid()

    def close(self) -> None:
        """Stops following, and keeps the last values. It doesn't wait for a running callback."""
        self._closed = True

    def __enter__(self) -> "Folder":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
