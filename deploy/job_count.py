"""Prints how many compilers can run at once, by the processors and the memory of this machine or container.

  job_count.py JOB_MIB [ROOT]

JOB_MIB is the memory that each needs; the result is 0 if not even one fits.
ROOT is the directory that has proc and sys (default: /).
"""
from __future__ import annotations

import math
import os
import sys
from collections.abc import Iterator


def words_of(path: str) -> list[str]:
    """Returns no words for a file that is missing: each version of cgroups has its own files."""
    try:
        with open(path, encoding="utf-8") as file:
            return file.read().split()
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return []


def limits_in(*paths: str) -> list[int]:
    """Leaves out "max" and -1, which mean no limit."""
    return [int(word) for path in paths for word in words_of(path) if word.isdigit()]


def number_after(names: tuple[str, ...], path: str) -> int | None:
    words = words_of(path)
    return next((int(words[words.index(name) + 1]) for name in names if name in words), None)


def cgroup_directories(root: str) -> Iterator[str]:
    """Yields this process's cgroups and their parents. A container often has only its own, mounted as the topmost."""
    for line in words_of(os.path.join(root, "proc/self/cgroup")):
        controllers, _, path = line.partition(":")[2].partition(":")
        parts = path.split("/")
        for length in range(1, len(parts) + 1):
            yield os.path.join(root, "sys/fs/cgroup", controllers, *parts[:length])


def job_count(job_bytes: int, root: str) -> int:
    counts = [len(os.sched_getaffinity(0))]
    if (available_kib := number_after(("MemAvailable:",), os.path.join(root, "proc/meminfo"))) is not None:
        counts.append(available_kib * 1024 // job_bytes)
    for directory in cgroup_directories(root):
        # The kernel can drop cached files, so only the processes' own memory counts as used.
        used_bytes = number_after(("anon", "total_rss"), f"{directory}/memory.stat") or 0
        limits = limits_in(*(f"{directory}/memory.{name}" for name in ("max", "high", "limit_in_bytes")))
        counts += [(limit - used_bytes) // job_bytes for limit in limits]
        quota_and_period = limits_in(*(f"{directory}/cpu.{name}" for name in ("max", "cfs_quota_us", "cfs_period_us")))
        if len(quota_and_period) == 2:
            counts.append(math.ceil(quota_and_period[0] / quota_and_period[1]))
    return max(min(counts), 0)


if __name__ == "__main__":
    print(job_count(int(sys.argv[1]) << 20, sys.argv[2] if len(sys.argv) > 2 else "/"))
