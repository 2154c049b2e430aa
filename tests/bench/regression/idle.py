"""The group for a node without clients. Its token expires, so the node has to keep track of the time across restarts."""
import contextlib
import re
import shutil
import subprocess
import time

import cluster as harness
from regression import verdict

FLUSH_CALLS = "fsync,fdatasync,syncfs,msync"


def written_kib(side):
    """In whole pages, as the disk gets them. It stays 0 on a tmpfs."""
    with open(f"/proc/{side.leader.process.pid}/io", encoding="ascii") as file:
        return int(re.search(r"^write_bytes: (\d+)", file.read(), re.MULTILINE)[1]) / 1024


def increases(sides, counter, seconds):
    """Idle nodes don't disturb each other, so both are measured at once."""
    before = [counter(side) for side in sides]
    time.sleep(seconds)
    return [counter(side) - start for side, start in zip(sides, before)]


@contextlib.contextmanager
def traced_flushes(side):
    """Yields the file in which strace lists the node's flushes, or None if strace is missing or may not attach."""
    if not shutil.which("strace"):
        yield None
        return
    path = f"{side.leader.log_path}-flushes"
    command = ["strace", "-f", "-e", f"trace={FLUSH_CALLS}", "-o", path, "-p", str(side.leader.process.pid)]
    with subprocess.Popen(harness.dying_with_parent(command), stderr=subprocess.PIPE, text=True) as strace:
        try:
            yield path if " attached" in strace.stderr.readline() else None
        finally:
            strace.terminate()
            strace.communicate()


def count_flushes(path):
    with open(path, encoding="utf-8") as file:
        return len(re.findall(r"^\d+ +\w+\(", file.read(), re.MULTILINE))


def compare(comparison):
    round_seconds, disk_seconds = comparison.scale, 15 * comparison.scale
    with comparison.clusters() as sides:
        for side in sides:
            side.cluster.require_tokens().create_token("read app/", ttl="90d")
        # CPU time comes first: strace would add to it, and the writes that follow a start end meanwhile.
        rounds = [increases(sides, lambda side: side.cpu_us(), round_seconds) for _ in range(comparison.rounds or 10)]
        comparison.judge("CPU time", verdict.IDLE_CPU_TIME, rounds, (round_seconds, "s"))
        # One long interval, because a median of short ones would hide a write every few seconds.
        with traced_flushes(sides[0]) as old_trace, traced_flushes(sides[1]) as new_trace:
            written = increases(sides, written_kib, disk_seconds)
        comparison.judge(f"disk writes in {disk_seconds:g} s", verdict.DISK_WRITES, [written])
        title = f"flushes in {disk_seconds:g} s"
        if old_trace and new_trace:
            comparison.judge(title, verdict.FLUSHES, [(count_flushes(old_trace), count_flushes(new_trace))])
        else:
            comparison.report("SKIP", title, "needs strace, and permission to attach it")
        comparison.memory_row(threshold=verdict.IDLE_MEMORY)
