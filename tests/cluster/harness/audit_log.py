"""A node's audit log that a test can read, make fail, and repair."""
import contextlib
import json
import os
import pathlib
import signal

import cluster as harness
from client import wait_until


class AuditLog:
    """Make it before the node starts. The node gets a symbolic link, which it follows again after SIGHUP."""

    def __init__(self, node):
        self.node = node
        self.file = pathlib.Path(node.cluster.directory, f"audit-{node.id}")
        self.link = f"{self.file}.link"
        os.symlink(self.file, self.link)
        node.environment["CAIRN_AUDIT_LOG"] = self.link

    def lines(self, containing=""):
        complete = self.file.read_bytes().split(b"\n")[:-1]
        return [json.loads(line) for line in complete if containing.encode() in line]

    def lines_from(self, address):
        return self.lines(f'"address":"{address}"')

    def fail(self):
        """Returns the name and the answer of the write with which the node noticed it."""
        self._point_to("/dev/full")
        return self._write_until(503)

    def repair(self):
        self._point_to(self.file)
        self._write_until(201)

    @contextlib.contextmanager
    def failing(self):
        self.fail()
        try:
            yield
        finally:
            self.repair()

    def _point_to(self, target):
        os.remove(self.link)
        os.symlink(target, self.link)
        self.node.process.send_signal(signal.SIGHUP)

    def _write_until(self, status):
        def write():
            name = f"probe/{os.urandom(8).hex()}"
            answer = client.put(name, "x")
            return answer.status == status and (name, answer)

        with contextlib.closing(self.node.client()) as client:
            return wait_until(write, 10 * harness.slowness, f"a write gets {status}")
