"""Deprecated: lets coroutines wait for the blocking client, with threads. New programs use connect_async().

Released programs rely on two things that Python offers no public way to learn: that a stream is about to be used in an
`async` statement, and that the task behind asyncio.to_thread() was cancelled. So only this file reads bytecode and private
fields. asyncio is imported late, so that other programs start without it.
"""
import contextlib
import dis
import inspect
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import copy_context
from types import FrameType
from typing import Any, TypeVar

from ._connection import start_thread
from ._errors import CairnError
from ._io import Result, current_task, run
from ._lock_turns import LockTurns, is_exiting
from ._stream_reader import StreamReader
from ._values import Change

_Stream = TypeVar("_Stream", bound="StreamInTasks")
_Lock = TypeVar("_Lock", bound="LockInTasks")


def in_thread(function: Callable[[], Result]) -> Future[Result]:
    """The loop's executor has only a few threads, which waiters would take from the holder that wants to release."""
    def work() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    future: Future[Result] = Future()
    future.set_running_or_notify_cancel()  # so that cancelling a task leaves it alone
    start_thread("cairn-async", copy_context().run, work)
    return future


async def result_of(future: Future[Result]) -> Result:
    import asyncio
    return await asyncio.wrap_future(future)


def is_async_statement(caller: FrameType | None) -> bool:
    """Whether the result of the caller's current call goes straight into `async for` or `async with`."""
    code = caller.f_code.co_code[caller.f_lasti + 2:] if caller else b""
    steps = ((dis.opname[opcode], argument) for opcode, argument in zip(code[::2], code[1::2]) if opcode)  # 0 is a cache
    first, second = next(steps, ("", 0)), next(steps, ("", 0))
    # Since Python 3.14, `async with` begins by loading __aexit__.
    return first[0] in ("GET_AITER", "BEFORE_ASYNC_WITH") or (first, second) == (("COPY", 1), ("LOAD_SPECIAL", 3))


class Awaiter:
    """The task that waits for this thread, if `caller` is the worker of asyncio.to_thread().

    Python has no public way to find it. If its executor ever looks different, there is no task, and nothing is cancelled.
    """

    def __init__(self, caller: FrameType | None) -> None:
        self._future: Any = None
        self._is_result_dropped, self._job = False, None
        self.task: Any = None
        while caller and self._job is None and caller.f_globals.get("__name__") == "concurrent.futures.thread":
            self._job, caller = getattr(caller.f_locals.get("self"), "future", None), caller.f_back
        # The thread can begin before the task has started to wait. Other executors may have no task at all.
        for tries in range(1000 if threading.current_thread().name.startswith("asyncio") else 2):
            if self._job is None or self._find_task() or (self._future is not None and tries >= 50):
                break
            time.sleep(0.001)

    def owner(self) -> object:
        """The task or thread that makes the call."""
        return self.task or current_task() or threading.current_thread()

    def _find_future(self) -> Any:
        for callback in filter(inspect.isfunction, getattr(self._job, "_done_callbacks", ())):
            if self._future is None and callback.__module__ == "asyncio.futures":
                self._future = inspect.getclosurevars(callback).nonlocals.get("destination")
        return self._future

    def _find_task(self) -> bool:
        self._find_future()
        for callback, _ in self._callbacks():
            self.task = getattr(callback, "__self__", self.task)
        return self.task is not None or self.is_cancelled()

    def _callbacks(self) -> list[tuple[Any, Any]]:
        return list(getattr(self._future, "_callbacks", None) or ())

    def is_cancelled(self) -> bool:
        return self._is_result_dropped or (self._find_future() is not None and self._future.cancelled())

    def watch_delivery(self) -> None:
        """A task that is cancelled just after the result has arrived never gets it. That shows only before it wakes."""
        def check(_: object) -> None:
            self._is_result_dropped = getattr(self.task, "_must_cancel", False)

        def insert_check() -> None:
            callbacks = self._callbacks()
            self._future.add_done_callback(check)
            for callback, context in callbacks:
                self._future.remove_done_callback(callback)
                self._future.add_done_callback(callback, context=context)

        if self.task is None:
            self._find_task()
        if self.task is not None:
            try:
                self._future.get_loop().call_soon_threadsafe(insert_check)
            except RuntimeError:  # the loop is closed
                self._is_result_dropped = True


class StreamInTasks:
    """Adds `async for` and `async with` to the blocking client's streams."""
    _reader: StreamReader
    _take: Callable[..., Change | None]
    _reading: Future[None] | None = None  # a thread that receives for a task

    def _connects_in_thread(self, caller: FrameType | None) -> bool:
        """An `async` statement awaits the connection next. Any other caller counts on it as soon as its call returns."""
        if is_async_statement(caller):
            self._reading = in_thread(lambda: run(self._reader.receive()))
        return self._reading is not None

    def _finish_reading(self) -> None:
        reading, self._reading = self._reading, None
        try:
            if reading:
                reading.result()
        except CairnError as error:
            if error.code != "CLOSED":
                raise

    async def _await_reading(self, reading: Future[None]) -> None:
        try:
            with contextlib.suppress(Exception):  # _finish_reading() raises it
                await result_of(reading)
        except BaseException:
            self._reader.ending.is_unwanted = True
            raise
        self._finish_reading()

    def __aiter__(self: _Stream) -> _Stream:
        return self

    async def __anext__(self) -> Change:
        """Cancelling it ends the thread and the connection. The next read resumes, and misses nothing."""
        self._reader.ending.is_unwanted = False
        while not self._reader.is_closed():
            if self._reading is None and (change := self._take()):
                return change
            self._reading = self._reading or in_thread(lambda: run(self._reader.fill()))
            await self._await_reading(self._reading)
        self._reader.close()
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """The same as close(), for contextlib.aclosing()."""
        self._reader.close()

    async def __aenter__(self: _Stream) -> _Stream:
        if self._reading:
            await self._await_reading(self._reading)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._reader.close()


class LockInTasks(LockTurns):
    """Adds `async with` to the blocking client's locks."""

    async def __aenter__(self: _Lock) -> _Lock:
        def clean_up() -> None:
            if acquired.exception() is None:  # this waits for the thread
                run(self._end(claim))

        abandoned = threading.Event()
        claim = self._new_claim(None, abandoned.is_set)
        acquired = in_thread(lambda: run(self._acquire(claim)))
        try:
            await result_of(acquired)
        except BaseException as error:
            abandoned.set()
            if not isinstance(error, (Exception, GeneratorExit)):  # the task is cancelled
                await result_of(in_thread(clean_up))
            raise
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if (held := self._held) is not None:
            claim = held
            await result_of(in_thread(lambda: run(self._end(claim, is_exiting(error)))))
