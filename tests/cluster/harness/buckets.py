"""An encrypted remote of rclone in a local directory, and the commands that read it."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import cluster as harness
import leaks
from cluster_backups import cairn
from program import needs

# Logs each call, and the files that it names. Then it runs the shell lines in FAULT.
RCLONE = """#!/bin/bash
echo $1 >> {home}/calls
[[ $* =~ --files-from-raw\\ ([^ ]+) ]] && names=$(tee -a {home}/fetched < ${{BASH_REMATCH[1]}})
eval "$FAULT"
GOGC=400 exec {rclone} "$@"
"""


class Bucket:
    """A directory behind the remotes `offsite:` and `other:`, which have different passwords.

    Each start of rclone derives its key anew. So without `needs_encryption`, only a long run has `other:` and a password.
    """

    def __init__(self, cluster, directory, needs_encryption=True):
        needs("rclone")
        self.cluster, self.home = cluster, pathlib.Path(directory)
        self.local, self.objects, self.temporary = (self.home / name for name in ("backup", "bucket", "tmp"))
        self.objects.mkdir()
        self.temporary.mkdir()
        (self.home / "rclone").write_text(RCLONE.format(home=self.home, rclone=shutil.which("rclone")))
        (self.home / "rclone").chmod(0o755)
        if not needs_encryption and not harness.is_long_run:
            (self.home / "rclone.conf").write_text(f"[offsite]\ntype = alias\nremote = {self.objects}\n")
            return
        for name in ("offsite", "other"):
            self.rclone("config", "create", name, "crypt", f"remote={self.objects}", f"password={name}", "--obscure")
        for password in re.findall("password = (.*)", (self.home / "rclone.conf").read_text()):
            leaks.mark(password)

    def rclone(self, *words):
        return subprocess.run(["rclone", "--config", self.home / "rclone.conf", *words], capture_output=True, text=True,
                              check=True).stdout

    def upload(self):
        self.rclone("sync", self.local, "offsite:")

    def names(self, pattern):
        """Returns the matching files of the backup, oldest first."""
        paths = sorted(self.local.glob(pattern), key=lambda path: int(path.stem.split("-")[-1]))
        return [str(path.relative_to(self.local)) for path in paths]

    def cut_short(self, *names):
        for line in self.rclone("cryptdecode", "--reverse", "offsite:", *names).splitlines():
            path = self.objects / line.split()[-1]
            os.truncate(path, path.stat().st_size - 5)

    def run(self, *arguments, status=0, **settings):
        for log in ("calls", "fetched"):
            (self.home / log).write_text("")
        settings = {"PATH": f"{self.home}:{os.environ['PATH']}", "RCLONE_CONFIG": "rclone.conf", "TMPDIR": "tmp", **settings}
        wrapper = ["env", "-C", self.home, *(f"{name}={value}" for name, value in settings.items())]
        result = cairn(self.cluster, *arguments, status=status, wrapper=wrapper)
        assert not any(self.temporary.iterdir())
        return result

    def restore(self, *options, source="offsite:", **settings):
        return self.run("restore", source, "--data-dir", tempfile.mkdtemp(dir=self.home), *options, **settings)

    def logged(self, log):
        return (self.home / log).read_text().split()


def counts(result):
    return {name: int(count) for name, count in re.findall(r"(?m)^store (\S+): (\d+) value", result.stdout)}
