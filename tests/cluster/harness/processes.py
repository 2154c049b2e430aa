"""Process trees and terminals for the commands that run other programs."""
import contextlib
import fcntl
import os
import pty
import select
import subprocess
import unittest

import cluster as harness
import leaks
from commands import endpoints, ports_of

# Leaves the process group in every usual way, and ignores SIGTERM. One process keeps replacing itself by a child in a
# new session. They share a file lock, which is free once all are gone, and end when their directory is removed.
FAMILY = r"""
exec 9> "$1/alive"; flock 9
trap '' TERM HUP
stay='while [ -d "$0" ]; do sleep 1; done'
sh -c "$stay" "$1" &
setsid sh -c "$stay" "$1" &
(setsid sh -c "($stay) &" "$1" &)
nohup sh -c "$stay" "$1" > /dev/null 2>&1 &
sh -c 'kill -STOP $$' &
hop='[ -d "$0" ] && { sleep 0.02; setsid sh -c "$1" "$0" "$1" & }'
sh -c "$hop" "$1" "$hop"
echo begun $PPID
"""


def side_by_side(*works):
    for result in [harness.in_background(work) for work in works]:
        result()


@contextlib.contextmanager
def running(cluster, *words, token="", **options):
    with subprocess.Popen([harness.binary, *words], text=True, start_new_session=True, stdin=subprocess.DEVNULL,
                          env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster)), CAIRN_TOKEN=token),
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Family:
    def __init__(self, directory, label, then="wait"):
        self.directory = os.path.join(directory, label)
        os.mkdir(self.directory)
        script = os.path.join(self.directory, "script")
        with open(script, "w", encoding="ascii") as file:
            file.write(FAMILY + then)
        self.command = ["sh", script, self.directory]
        self.check = ["flock", "-n", os.path.join(self.directory, "alive"), "true"]
        self.parent = None

    def wait_begun(self, process):
        word, parent = process.stdout.readline().split()
        assert word == "begun"
        self.parent = int(parent)

    def is_gone(self):
        with open(os.path.join(self.directory, "alive"), "rb") as file:
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
        return False


class Terminal:
    """A shell script on a terminal of its own."""

    def __init__(self, cluster, script):
        try:
            self.ours, theirs = pty.openpty()
        except OSError as error:
            raise unittest.SkipTest(f"no terminal can be made here ({error})") from None
        self.shown = b""
        self.shell = subprocess.Popen(
            ["setsid", "-c", "bash", "-c", script, harness.binary], stdin=theirs, stdout=theirs, stderr=theirs,
            env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster))))
        os.close(theirs)

    def expect(self, text, then=b""):
        while text not in self.shown:
            assert select.select([self.ours], [], [], 20 * harness.slowness)[0], (text, self.shown)
            self.shown += os.read(self.ours, 4096)
        os.write(self.ours, then)

    def close(self):
        os.close(self.ours)
        self.shell.kill()
        self.shell.wait()


def finish(process, timeout=60):
    """(exit status, standard output, standard error)"""
    out, errors = process.communicate(timeout=timeout * harness.slowness)
    leaks.check(errors or "", "the errors of a command")
    return process.returncode, out, errors
