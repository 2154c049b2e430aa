"""Lets coroutines wait for the blocking client. asyncio is imported late, so that other programs start without it."""
import dis
import inspect
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import copy_context
from types import FrameType
from typing import Any, TypeVar

from ._connection import start_thread

_Result = TypeVar("_Result")


def in_thread(function: Callable[[], _Result]) -> Future[_Result]:
    """The loop's executor has only a few threads, which waiters would take from the holder that wants to release."""
    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)

    future: Future[_Result] = Future()
    future.set_running_or_notify_cancel()  # so that cancelling a task leaves it alone
    start_thread("cairn-async", copy_context().run, run)
    return future


async def result_of(future: Future[_Result]) -> _Result:
    import asyncio
    return await asyncio.wrap_future(future)


def current_task() -> object:
    """Returns None outside of a coroutine."""
    try:
        return sys.modules["asyncio"].current_task()
    except (KeyError, AttributeError, RuntimeError):
        return None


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
