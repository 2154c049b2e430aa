#!/usr/bin/env python3
"""Ends tests that hang, from outside: a timer inside a process can't interrupt C code, and dies with the process.

  watchdog.py SECONDS COMMAND...

The watchdog runs the work in a child process. When the time is over, it sends SIGABRT, on which Python prints its stacks and
doctest names its test case. However the work ends, the watchdog kills all processes that it has left, also daemons.
The exit status is the command's, 124 if it took too long, or 128 plus the signal that ended it.
"""
from __future__ import annotations

import contextlib
import ctypes
import faulthandler
import glob
import mmap
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable
from typing import NoReturn

sys.dont_write_bytecode = True
from results import Results  # noqa: E402

TIMED_OUT = 124
ABORT_SECONDS = 2  # to print stacks
CLEAN_UP_SECONDS = 10  # after SIGINT or SIGTERM
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36
_SIGNALS = {signal.SIGCHLD, signal.SIGINT, signal.SIGTERM}
_libc = ctypes.CDLL(None, use_errno=True)


def limited(seconds: float, *command: str) -> list[str]:
    """The command line that runs the command under a watchdog."""
    return [sys.executable, os.path.abspath(__file__), str(seconds), *command]


def end_with_parent(by: signal.Signals) -> None:
    """This process gets the signal when the thread that started it ends."""
    _libc.prctl(_PR_SET_PDEATHSIG, by)


class _State(ctypes.Structure):
    _fields_ = [("seconds", ctypes.c_double), ("deadline", ctypes.c_double), ("begun", ctypes.c_int),
                ("test", ctypes.c_char * 500), ("passed", ctypes.c_int), ("failed", ctypes.c_int), ("skipped", ctypes.c_int)]


class Watchdog:
    """Its state is shared with all processes that are forked later. `seconds` limits what the work does outside of tests.

    The process that calls run() or run_tests() must have no threads, and no children of its own: they would be killed.
    """

    def __init__(self, name: str, seconds: float) -> None:
        self.name, self.seconds = name, seconds
        self._state = _State.from_buffer(mmap.mmap(-1, ctypes.sizeof(_State)))

    @property
    def begun(self) -> int:
        """The number of tests that have begun. After a restart, the work must skip that many."""
        return int(self._state.begun)

    @property
    def results(self) -> Results:
        return Results(self._state.passed, self._state.failed, self._state.skipped)

    def begin(self, test: str) -> None:
        self._state.begun += 1
        self._state.test = test.encode()[:_State.test.size]

    def allow(self, seconds: float) -> None:
        """Sets the deadline, from now."""
        self._state.seconds, self._state.deadline = seconds, time.monotonic() + seconds

    def end(self, results: Results) -> None:
        """Counts the results, and ends the current test if there is one."""
        total = self.results + results
        self._state.passed, self._state.failed, self._state.skipped = total.passed, total.failed, total.skipped
        self._state.test = b""
        self.allow(self.seconds)

    def run_tests(self, work: Callable[[], object]) -> None:
        """If the work hangs or ends in a test, that test fails, and the work starts again for the remaining ones."""
        while True:
            status = self.run(work)
            test = self._state.test.decode(errors="replace")
            if test or status != 0:
                print(f"FAIL {test or self.name}: {self.describe(status)}", flush=True)
                self.end(Results(failed=1))
            if not test:
                return

    def describe(self, status: int | None) -> str:
        if status is None:
            return f"killed, not done after {self._state.seconds:.0f} s"
        return f"ended by {signal.Signals(-status).name}" if status < 0 else f"ended with exit status {status}"

    def run(self, work: Callable[[], object]) -> int | None:
        """Returns the exit status, minus the signal that ended the work, or None if it took too long.

        After SIGINT or SIGTERM, it lets the work clean up and raises SystemExit.
        """
        _libc.prctl(_PR_SET_CHILD_SUBREAPER, 1)
        self.allow(self.seconds)
        sys.stdout.flush()
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
        try:
            child = os.fork()
            if child == 0:
                _be_child(work, mask)
            return self._watch(child)
        finally:
            _kill_descendants()
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _watch(self, child: int) -> int | None:
        while time.monotonic() < self._state.deadline:
            received = signal.sigtimedwait(_SIGNALS, 0.1)
            if received and received.si_signo != signal.SIGCHLD:
                # The terminal sends SIGINT to the whole process group.
                if received.si_signo == signal.SIGTERM or os.getpgid(child) != os.getpgrp():
                    os.kill(child, received.si_signo)
                _wait_for(child, CLEAN_UP_SECONDS)
                sys.exit(128 + received.si_signo)
            if (status := _reap().get(child)) is not None:
                return status
        os.kill(child, signal.SIGABRT)
        os.kill(child, signal.SIGCONT)
        _wait_for(child, ABORT_SECONDS)
        return None


def _stop_passing_on_ignored_signals() -> None:
    """nohup and a shell's `&` ignore signals, and programs under test would inherit that.

    A handler that does nothing still protects this process, and exec() resets it to the default action.
    """
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        os.setpgid(0, 0)  # a shell that hangs up sends SIGHUP to the process group of each job
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2,
                   signal.SIGTSTP):
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, lambda *_: None)


def _be_child(work: Callable[[], object], mask: set[int | signal.Signals]) -> NoReturn:
    """Ends without waiting for threads or running exit handlers, which could hang."""
    status = 1
    try:
        end_with_parent(signal.SIGKILL)
        faulthandler.enable()
        _stop_passing_on_ignored_signals()
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        try:
            work()
        finally:
            sys.stdout.flush()
        status = 0
    except BaseException:  # nothing may return into the parent's code
        traceback.print_exc()
    finally:
        os._exit(status)


def _reap() -> dict[int, int]:
    """The exit statuses of the children that have ended, by process id. Orphaned descendants become children."""
    ended = {}
    with contextlib.suppress(ChildProcessError):
        while (found := os.waitpid(-1, os.WNOHANG))[0]:
            ended[found[0]] = os.waitstatus_to_exitcode(found[1])
    return ended


def _wait_for(child: int, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while child not in _reap() and time.monotonic() < deadline:
        time.sleep(0.01)


def _children() -> list[int]:
    found = []
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError), open(path, "rb") as file:
            if file.read().rpartition(b")")[2].split()[1:2] == [b"%d" % os.getpid()]:
                found.append(int(path.split("/")[2]))
    return found


def _kill_descendants() -> None:
    """One generation at a time. The id of a child can't go to another process before it is reaped."""
    deadline = time.monotonic() + CLEAN_UP_SECONDS
    while children := _children():
        if time.monotonic() > deadline:
            print(f"watchdog: can't end the processes {children}", file=sys.stderr)
            return
        for child in children:
            with contextlib.suppress(PermissionError):  # such as sudo; reported above
                os.kill(child, signal.SIGKILL)
        time.sleep(0.01)
        _reap()


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    command = sys.argv[2:]

    def execute() -> None:
        for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(ignored_by_python, signal.SIG_DFL)
        os.execvp(command[0], command)

    end_with_parent(signal.SIGTERM)
    watchdog = Watchdog(os.path.basename(command[0]), float(sys.argv[1]))
    status = watchdog.run(execute)
    if status is not None and status >= 0:
        return status
    print(f"{watchdog.name}: {watchdog.describe(status)}", file=sys.stderr)
    return TIMED_OUT if status is None else 128 - status


if __name__ == "__main__":
    sys.exit(main())
