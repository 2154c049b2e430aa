"""Keeps the data of test clusters in memory.

Each new node fills two log segments with zeros and syncs them, which is gigabytes a minute in a run of all tests. A test
that kills a process can't tell a tmpfs from a disk, because the kernel keeps what the process wrote in either.
"""
import contextlib
import os
import tempfile
from collections.abc import Iterator

import cluster as harness

PATH = "/dev/shm"
FREE_BYTES_MIN = 4 << 30


def is_usable(path: str) -> bool:
    """In containers it is small. Some tests run scripts that they have put beside the data."""
    if not os.access(path, os.W_OK):
        return False
    status = os.statvfs(path)
    return status.f_bavail * status.f_frsize >= FREE_BYTES_MIN and not status.f_flag & os.ST_NOEXEC


@contextlib.contextmanager
def for_clusters(wants_disk: bool = False) -> Iterator[None]:
    """Clusters that are made in this block use the tmpfs, unless it is unusable or the caller wants the disk.

    The end of the block also frees the memory that killed tests have left.
    """
    if wants_disk or not is_usable(PATH):
        yield
        return
    with tempfile.TemporaryDirectory(prefix="cairn-tests-", dir=PATH) as directory:
        os.chmod(directory, 0o711)  # some nodes run as another user
        harness.parent_directory = directory
        try:
            yield
        finally:
            harness.parent_directory = None
