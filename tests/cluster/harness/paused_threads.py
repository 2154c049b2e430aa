"""Stops one thread of a node, as a busy machine does to a thread with a low priority."""
import contextlib
import ctypes
import os
import pathlib
import unittest

import cluster as harness

SEIZE, INTERRUPT, DETACH = 0x4206, 0x4207, 17  # requests of ptrace(2)
WAIT_FOR_THREADS = 0x40000000  # __WALL


def ptrace(request, thread):
    if ctypes.CDLL(None, use_errno=True).ptrace(request, thread, None, None) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextlib.contextmanager
def paused_thread(pid, name):
    """Waits until the thread is idle, so that it holds no lock which the other threads need."""
    (task,) = [task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if (task / "comm").read_text().strip() == name]
    thread = int(task.name)
    harness.wait_until(lambda: (task / "stat").read_text().split()[2] == "S", 10 * harness.slowness, f"{name} is idle")
    try:
        ptrace(SEIZE, thread)
    except PermissionError:
        raise unittest.SkipTest("ptrace is forbidden") from None
    try:
        ptrace(INTERRUPT, thread)
        os.waitpid(thread, WAIT_FOR_THREADS)
        yield
    finally:
        ptrace(DETACH, thread)
