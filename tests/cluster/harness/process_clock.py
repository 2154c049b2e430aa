"""Wrong clocks and sleep for a single process."""
import pathlib
import re
import unittest

import cluster as harness
from program import preloading
from stand_in import StandIn

HOUR = 3600
# By how much the wall clock and CLOCK_BOOTTIME get ahead of CLOCK_MONOTONIC.
SLEEP, PAUSED_MACHINE, SLEEP_AND_CORRECTION = (HOUR, HOUR), (HOUR, 0), (0, HOUR)
STANDSTILLS = (SLEEP, PAUSED_MACHINE, SLEEP_AND_CORRECTION)


class ProcessClock:
    """The clocks of the processes that are started with `environment`."""

    def __init__(self, directory, wall_seconds=0, name="clock"):
        program = pathlib.Path(harness.binary)
        library = program.parent.parent / "tests" / "libshifted_clock.so"
        if not library.exists() or re.search(rb"__[at]san_init", program.read_bytes()):
            raise unittest.SkipTest(f"{library} is missing, or the program has a sanitizer")
        self._path = pathlib.Path(directory, name)
        self.environment = {**preloading(library), "CLOCK_SHIFT_FILE": str(self._path)}
        self.shift(wall_seconds)

    def shift(self, wall_seconds, boot_seconds=0):
        self._path.with_suffix(".new").write_text(f"{wall_seconds} {boot_seconds}")
        self._path.with_suffix(".new").rename(self._path)


def losing_first_response(clock, standstill):
    """A node whose first response gets lost while the client stands still. It would apply a retry again."""
    def respond(request):
        if len(node.asked) == 1:
            clock.shift(*standstill)
        else:
            request.answer(200, {"name": "a", "index": 2, "results": []})

    node = StandIn(respond)
    return node
