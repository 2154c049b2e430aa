"""A backup service with --copy-to, whose remote is a local directory behind an rclone that tests can disturb."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time

import cluster as harness
import leaks
from cluster_backups import cairn, environment_of
from program import needs
from stores import eventually

# The file `fault` has shell lines that run first. In an upload, $2 is the directory, $3 the remote, and $names the list.
RCLONE = """#!/bin/bash
names=${{@: -2:1}}
[[ $* == *--ignore-* ]] && call=upload || call=$1
eval "$(cat {home}/fault)"
GOGC=400 exec {rclone} --config /dev/null "$@"
"""


class Service:
    def __init__(self, cluster, home, remote, *options):
        needs("rclone")
        self.cluster, self.options = cluster, options
        self.home, self.remote = pathlib.Path(home), pathlib.Path(remote)
        self.target = str(remote)
        self.path, self.log = self.home / "backup", self.home / "log"
        self.home.mkdir(exist_ok=True)
        (self.home / "rclone").write_text(RCLONE.format(home=self.home, rclone=shutil.which("rclone")))
        (self.home / "rclone").chmod(0o755)
        self.set_fault("")
        self.process = None

    def set_fault(self, lines):
        (self.home / "next").write_text(lines)
        (self.home / "next").replace(self.home / "fault")

    def start(self, *options, interval="1ms"):
        command = [harness.binary, "backup", "--follow", "--all-stores", str(self.path), "--copy-to", self.target,
                   "--after-interval", interval, *self.options, *options]
        environment = {**environment_of(self.cluster), "PATH": f"{self.home}:{os.environ['PATH']}"}
        with leaks.watch(self.log).open("wb") as log:
            self.process = subprocess.Popen(harness.dying_with_parent(command), env=environment, stdout=log, stderr=log)
        return self

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.kill()
        if failure:
            print(self.log.read_text()[-3000:])

    def kill(self):
        self.process.kill()
        self.process.wait()

    def wait_end(self, status):
        assert self.process.wait(90 * harness.slowness) == status, self.log.read_text()
        return self.log.read_text()

    def stop(self, status=0):
        self.process.terminate()
        return self.wait_end(status)

    def wait_for_log(self, text):
        eventually(lambda: text in self.log.read_text(), f"the backup logs: {text}", 40)

    def wait_saved(self, where=None):
        """Waits until a checkpoint in the remote, or in that directory, has all writes so far."""
        goal_ns = time.time_ns()

        def is_saved():
            assert self.process.poll() is None, self.log.read_text()
            newest = max((where or self.remote).glob("checkpoints/*.checkpoint"), default=None)
            marks = newest.read_text().splitlines()[1:] if newest else []
            # A fault may have cut the file short.
            return marks and all(len(words) > 3 and int(words[3]) > goal_ns for words in map(str.split, marks))

        eventually(lambda: is_saved() or time.sleep(0.05), "all writes are saved", 60)


class EncryptedService(Service):
    """Uses rclone's `crypt`, as the manual does. `remote` has the encrypted files."""

    def __init__(self, cluster, home, remote, *options):
        self.stamp = pathlib.Path(home, "stamp")
        super().__init__(cluster, home, remote, "--stamp-file", str(self.stamp), *options)
        self.set_password("first")

    def rclone(self, *arguments, check=True):
        return subprocess.run(["rclone", "--config", "/dev/null", *arguments], capture_output=True, text=True,
                              check=check).stdout.strip()

    def obscure(self, password):
        return leaks.mark(self.rclone("obscure", leaks.mark(password)))

    def set_password(self, password, path=""):
        self.target = f":crypt,remote='{self.remote}',password={self.obscure(password)}:{path}"

    def decrypted(self):
        """Returns a directory with the files that can be downloaded."""
        copy = self.home / "decrypted"
        shutil.rmtree(copy, ignore_errors=True)
        self.rclone("copy", self.target, copy, "--retries=1", check=False)
        return copy

    def wait_saved(self, where=None):
        goal_ns = time.time_ns()

        def is_reported():
            assert self.process.poll() is None, self.log.read_text()
            return self.stamp.exists() and self.stamp.stat().st_mtime_ns > goal_ns

        if where:
            super().wait_saved(where)
        else:
            eventually(lambda: is_reported() or time.sleep(0.05), "all writes are reported as saved", 60)


def files_in(path):
    return {str(file.relative_to(path)): file.read_bytes() for file in path.rglob("*") if file.is_file()}


def verify(cluster, path, status=0):
    return json.loads(cairn(cluster, "verify", path, "--json", status=status).stdout or "{}")


def restored_counts(cluster, path, *options):
    """Returns the number of values in each restored store, or None if the restore is refused."""
    with tempfile.TemporaryDirectory(dir=harness.parent_directory) as data:
        result = cairn(cluster, "restore", path, "--data-dir", data, *options, status=None)
    counts = {name: int(count) for name, count in re.findall(r"(?m)^store (\S+): (\d+) value", result.stdout)}
    return counts if result.returncode == 0 else None


def write_checkpoint(path, later_s, stopped):
    """Repeats the newest checkpoint for a later time, up to which all stores but the `stopped` ones were idle."""
    newest = max(path.glob("checkpoints/*"), key=lambda file: int(file.stem))
    marks = [line.split() for line in newest.read_text().splitlines()[1:]]
    lines = "".join(f"{name} {generation} {index} {int(time_ns) + (0 if name in stopped else later_s * 10**9)}\n"
                    for name, generation, index, time_ns in marks)
    crc = 0xFFFFFFFF
    for byte in lines.encode():
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    newest.with_stem(str(int(newest.stem) + later_s * 1000)).write_text(f"{crc ^ 0xFFFFFFFF:08x}\n{lines}")
