"""Notes when the machine stood still: when a small file took so long to reach the disk that a cluster rightly looks
for another leader. A test that failed meanwhile says nothing about the program, and runs once more.
"""
import contextlib
import multiprocessing
import os
import tempfile
import time

import cluster as harness

SHORTEST_SECONDS = 0.3  # the shortest election timeout
PAUSE_SECONDS = 0.03


class Watch:
    """A process of its own that watches the directory of the tests' data until the end of the block."""

    def __init__(self):
        self.notes = tempfile.NamedTemporaryFile("w+", prefix="cairn-test-standstill-")

    def __enter__(self):
        self.process = multiprocessing.get_context("fork").Process(target=self._run, daemon=True)
        self.process.start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.join()
        self.notes.close()

    def _run(self):
        harness.die_with_parent()
        with tempfile.TemporaryFile() as file, contextlib.suppress(KeyboardInterrupt):
            while True:
                began = time.monotonic()
                os.pwrite(file.fileno(), b"x", 0)
                os.fdatasync(file.fileno())
                time.sleep(PAUSE_SECONDS)
                ended = time.monotonic()
                if ended - began > SHORTEST_SECONDS + PAUSE_SECONDS:
                    print(ended, ended - began, file=self.notes, flush=True)

    def longest_since(self, began):
        """In seconds; 0: none since this time.monotonic()."""
        with open(self.notes.name, encoding="ascii") as notes:
            seen = [tuple(map(float, line.split())) for line in notes]
        return max((length for ended, length in seen if ended > began), default=0)
