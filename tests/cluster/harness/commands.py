"""Runs the client commands against a cluster."""
import json
import re
import signal
import subprocess

import cluster as harness
import leaks
from client import wait_until

ALL_BYTES = bytes(range(256))


def endpoints(*ports):
    return ",".join(f"127.0.0.1:{port}" for port in ports)


def cairn(ports, *arguments, stdin=b"", timeout=30.0, environment=None):
    """Runs a command; what it prints is bytes."""
    return leaks.checked(subprocess.run(
        [harness.binary, *arguments], input=stdin, capture_output=True, check=False, timeout=timeout * harness.slowness,
        env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports), **(environment or {}))))


def done(result, status=0):
    assert result.returncode == status, result
    errors = result.stderr.partition(b"cairn: to take back what was applied: ")[0]
    if "restore" in result.args and status == 0:
        errors = re.sub(rb"(?m)^cairn: store \S+: .*\n", b"", errors)  # who has access
    if "forget" in result.args and status == 0:
        errors = re.sub(rb"^cairn: backups still have .*\n", b"", errors)
    assert (errors == b"") == (status == 0), result
    assert errors.count(b"\n") <= 1, result
    return result.stdout


def ports_of(cluster):
    return [node.http_port for node in cluster.nodes]


def bash(line, stdin=b""):
    return subprocess.run(["bash", "-c", line], input=stdin, capture_output=True, check=False,
                          timeout=30 * harness.slowness, env=harness.clean_environment())


def edit(ports, name, directory, text, *more):
    return cairn(ports, "edit", name, *more, environment={"VISUAL": f"echo {text} >", "TMPDIR": directory})


def lines_of(*values):
    return "".join(json.dumps(value) + "\n" for value in values).encode()


def start(ports, *arguments):
    return subprocess.Popen([harness.binary, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                            env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports)),
                            preexec_fn=lambda: (harness.die_with_parent(), signal.signal(signal.SIGINT, signal.SIG_DFL)))


class Following:
    """A stream that is being printed, with what it has printed so far."""

    def __init__(self, ports, *arguments):
        # pylint: disable=consider-using-with
        self.process = subprocess.Popen(
            [harness.binary, *arguments], stdout=subprocess.PIPE, stdin=subprocess.DEVNULL, start_new_session=True,
            env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports)))
        self.lines = []
        self.reading = harness.in_background(self._read)

    def _read(self):
        for line in self.process.stdout:
            self.lines.append(line)

    def messages(self, kind=None):
        parsed = [json.loads(line) for line in list(self.lines)]
        return [m for m in parsed if (m["type"] == kind if kind else m["type"] not in ("subscribed", "progress", "synced"))]

    def wait_for(self, condition, what):
        try:
            wait_until(condition, 20.0 * harness.slowness, what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.lines[-3:]}") from None

    def end(self):
        self.process.send_signal(signal.SIGINT)
        status = self.process.wait(10 * harness.slowness)
        self.reading()
        return status


def transact(ports, name, **values):
    operations = [{"delete": {"name": f"{name}/{rest}"}} if value is None
                  else {"put": {"name": f"{name}/{rest}", "value": value}} for rest, value in values.items()]
    return json.loads(done(cairn(ports, "txn", stdin=json.dumps({"operations": operations}).encode())))["index"]
