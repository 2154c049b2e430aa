"""Small file systems for the data directory of a node."""
import contextlib
import ctypes
import errno
import os
import shutil
import subprocess
import unittest

import metrics

CLONE_NEWNS = 0x00020000
MEBIBYTE = 1 << 20
BIG = "v" * (MEBIBYTE - 100)


class SmallDisk:
    """A file system that only this process and its children see, so that nothing is left whatever happens."""

    def __init__(self, path, kind, mebibytes):
        self.path = path
        os.makedirs(path, mode=0o700)
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.unshare(CLONE_NEWNS) != 0:
            raise PermissionError(f"unshare: {os.strerror(ctypes.get_errno())}")
        commands = [["mount", "--make-rprivate", "/"]]
        if kind == "tmpfs":
            commands += [["mount", "-t", "tmpfs", "-o", f"size={mebibytes}m,mode=0700", "tmpfs", path]]
        else:
            if not shutil.which(f"mkfs.{kind}"):
                raise PermissionError(f"mkfs.{kind} is not installed")
            image = path + ".image"
            with open(image, "wb") as file:
                file.truncate(mebibytes * MEBIBYTE)
            commands += [[f"mkfs.{kind}", "-q", image], ["mount", "-o", "loop", image, path]]
        for command in commands:
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise PermissionError(f"{' '.join(command)}: {done.stderr.strip()}")
        self.filler = os.path.join(path, "something-else")

    def fill(self):
        for _ in range(10):  # a node can delete files meanwhile
            self._append_until_full()
            status = os.statvfs(self.path)
            if status.f_bavail * status.f_frsize < MEBIBYTE:
                return
        raise AssertionError(f"the disk doesn't stay full: {status}")

    def _append_until_full(self):
        with open(self.filler, "ab", buffering=0) as file:
            # btrfs finds some more room after a sync.
            for piece_bytes in (MEBIBYTE, 4096, 4096):
                try:
                    while True:
                        file.write(b"\0" * piece_bytes)
                except OSError as error:
                    assert error.errno == errno.ENOSPC, error
                self.sync()

    def empty(self):
        os.unlink(self.filler)
        self.sync()  # btrfs reports freed space after its next commit, which can take 30 seconds

    def sync(self):
        subprocess.run(["sync", "--file-system", self.path], check=True)

    def unmount(self):
        subprocess.run(["umount", "-l", self.path], check=True)


@contextlib.contextmanager
def small_disk(node, kind, mebibytes=None):
    try:
        disk = SmallDisk(node.data_dir, kind, mebibytes or (300 if kind == "tmpfs" else 200))
    except PermissionError as error:
        raise unittest.SkipTest(f"no {kind} can be mounted here ({error})") from None
    try:
        yield disk
    finally:
        if node.running:
            node.kill()
        disk.unmount()


def figure(node, name):
    return metrics.of(node)[name].value()


def overwrite(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(b"garbage!")
