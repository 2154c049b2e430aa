"""Clocks that tests of other programs can't freeze, and that notice a pause of the machine."""
import time
from collections.abc import Callable


def monotonic() -> float:
    """freezegun stops time.monotonic(), and only in some threads. It leaves this clock alone."""
    return time.clock_gettime(time.CLOCK_MONOTONIC) if hasattr(time, "CLOCK_MONOTONIC") else time.monotonic()


def _wall_clock() -> float:
    return time.clock_gettime(time.CLOCK_REALTIME) if hasattr(time, "CLOCK_REALTIME") else time.time()


def stopwatch(counts_jumps: bool = True) -> Callable[[], float]:
    """Counts the seconds that may have passed on the nodes.

    The monotonic clock stops while the machine sleeps, and only the wall clock may show that a virtual machine was paused.
    Without `counts_jumps`, the wall clock counts only on systems where no other clock shows sleep.
    """
    def steady() -> float:
        return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else monotonic()

    steady_start, wall_start = steady(), _wall_clock()
    if not counts_jumps and hasattr(time, "CLOCK_BOOTTIME"):
        return lambda: steady() - steady_start
    return lambda: max(steady() - steady_start, _wall_clock() - wall_start)
