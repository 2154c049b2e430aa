"""Lets coroutines wait for the blocking client. asyncio is imported late, so that other programs start without it."""
import inspect
import sys
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import copy_context
from types import FrameType
from typing import Any, TypeVar

from ._connection import Cancelled, start_thread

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


def awaiter_of(caller: FrameType | None) -> Cancelled | None:
    """If `caller` is the worker of asyncio.to_thread(), returns a test for whether its coroutine has stopped waiting.

    Python has no public way to learn that. If its executor ever looks different, the test is never true.
    """
    if caller and caller.f_code.co_name == "<lambda>":
        caller = caller.f_back
    job: Any = None
    while caller and job is None and caller.f_globals.get("__name__") == "concurrent.futures.thread":
        job, caller = getattr(caller.f_locals.get("self"), "future", None), caller.f_back

    def is_cancelled() -> bool:
        callbacks = filter(inspect.isfunction, getattr(job, "_done_callbacks", ()))
        cells = (cell for each in callbacks if each.__module__ == "asyncio.futures"
                 for name, cell in zip(each.__code__.co_freevars, each.__closure__ or ()) if name == "destination")
        return any(cell.cell_contents.cancelled() for cell in cells)

    return None if job is None else is_cancelled
