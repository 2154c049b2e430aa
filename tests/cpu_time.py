"""The CPU time of a test, with the nodes and browsers that it uses. os.times() leaves out processes that still run."""
import collections
import contextlib
import os

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def of_process_tree() -> float:
    """The seconds that this process and its descendants have used, whether those have ended or not."""
    children, ticks = collections.defaultdict(list), {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            with open(f"/proc/{name}/stat", "rb", buffering=0) as file:
                fields = file.read().rpartition(b")")[2].split()
            children[int(fields[1])].append(int(name))
            ticks[int(name)] = sum(map(int, fields[11:15]))  # utime, stime, cutime and cstime
    tree = [os.getpid()]
    for pid in tree:
        tree += children[pid]
    return sum(ticks[pid] for pid in tree) / TICKS_PER_SECOND


class Meter:
    """Measures one test after the other."""

    def __init__(self) -> None:
        self._seconds = of_process_tree()

    def lap(self) -> str:
        """The CPU time since the last call, as the runners print it."""
        before, self._seconds = self._seconds, of_process_tree()
        # The time of a process is lost if it outlives its parent.
        return f"{max(self._seconds - before, 0):.2f} s of CPU time"
