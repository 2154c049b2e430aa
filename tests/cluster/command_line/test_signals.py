"""Each process of a command gets a signal once, and then its time, whatever starts it and whoever sends it."""
import contextlib
import os
import pathlib
import shlex
import signal
import sys

import cluster as harness
from client import wait_until
from commands import transact
from folders import prepare
from processes import Terminal, running, side_by_side

ONE_NODE_IS_ENOUGH = True

# Logs its signals, and ends when the file `go` appears. A child that it starts to clean up must be left alone.
SERVICE = """
import os, signal, subprocess, sys, time
log = open(sys.argv[1] + "/log", "a", buffering=1)
reader, writer = os.pipe()
os.set_blocking(writer, False)
signal.set_wakeup_fd(writer)  # gets a byte for each signal, also if Python would call the handler only once
for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
    signal.signal(number, lambda *_: None)
print("ready", os.getpid(), file=log)
first = os.read(reader, 1)
print("told", file=log)
status = subprocess.call(["sh", "-c", 'while [ -d "$0" ] && [ ! -e "$0/go" ]; do sleep 0.05; done', sys.argv[1]])
os.close(writer)
print("ended", status, *first, *os.read(reader, 100), file=log)
"""
# As npm does.
RELAY = """
import signal, subprocess, sys
signal.signal(signal.SIGTERM, lambda number, _: child.send_signal(number))
child = subprocess.Popen(sys.argv[1:])
child.wait()
"""
WRAPPERS = {
    "none": [],
    "script": ["sh", "-c", '"$@"; true', "-"],
    "deferred-trap": ["sh", "-c", 'trap true TERM; "$@"; true', "-"],
    "relaying-trap": ["sh", "-c", 'trap \'kill $!\' TERM; "$@" & wait', "-"],
    "relay": [sys.executable, "-Sc", RELAY],
    "own-group": ["sh", "-c", '"$@"; true', "-", sys.executable, "-Sc",
                  "import os, sys; os.setpgid(0, 0); os.execv(sys.argv[1], sys.argv[1:])"],
}


class Service:
    def __init__(self, directory, label, wrapper):
        self.label = label
        self.directory = pathlib.Path(directory, label)
        self.directory.mkdir()
        (self.directory / "log").touch()
        (self.directory / "service").write_text(SERVICE)
        self.command = [*WRAPPERS[wrapper], sys.executable, "-S", str(self.directory / "service"), str(self.directory)]

    def wait_for(self, word):
        """Returns the numbers after the word."""
        def lines():
            return [line.split() for line in (self.directory / "log").read_text().splitlines() if line.startswith(word)]

        wait_until(lines, 20 * harness.slowness, f"{self.label} is {word}")
        return [int(number) for number in lines()[0][1:]]

    def check_end(self, number):
        (self.directory / "go").touch()
        assert self.wait_for("ended") == [0, number], (self.label, self.wait_for("ended"))


def words_of(verb, name, service):
    lock = f"{name}-{service.label}"
    return {
        "run": ["run", name, "--restart", "--stop-timeout", "5m", "--", *service.command],
        "lock": ["lock", lock, "--", *service.command],
        "elect": ["elect", lock, "x", "--", *service.command],
        "watch": ["watch", f"{name}/a", "--stop-timeout", "5m", "--exec", shlex.join(service.command)],
    }[verb]


def outlast_leftovers(cluster, name):
    """Returns after the time that a command's processes have if it ends without a signal."""
    with running(cluster, "lock", f"{name}-clock", "--", "sh", "-c", "trap '' TERM; sleep 100 &") as clock:
        assert clock.wait(20 * harness.slowness) == 0


def check_signals(cluster, name, directory, cases):
    client, ports = prepare(cluster)
    transact(ports, name, a="1")
    services = [Service(directory, "-".join(case), case[1]) for case in cases]
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(running(cluster, *words_of(case[0], name, service)))
                     for case, service in zip(cases, services)]
        for service in services:
            service.wait_for("ready")
        for (_, _, number), process, service in zip(cases, processes, services):
            process.send_signal(signal.Signals[number])
            service.wait_for("told")
        outlast_leftovers(cluster, name)
        for (verb, _, number), process, service in zip(cases, processes, services):
            assert process.poll() is None, service.label
            assert client.get(f"{name}-{service.label}").status == (200 if verb in ("lock", "elect") else 404)
            service.check_end(signal.Signals[number])
        for process, service in zip(processes, services):
            assert process.wait(20 * harness.slowness) != 125 and "killed" not in process.stderr.read(), service.label
            assert client.get(f"{name}-{service.label}").status == 404


def test_one_signal_and_time_to_end(cluster, name, directory):
    check_signals(cluster, name, directory, [
        ("run", "script", "SIGTERM"), ("run", "deferred-trap", "SIGTERM"), ("lock", "script", "SIGHUP"),
        ("lock", "relay", "SIGTERM"), ("lock", "own-group", "SIGTERM"), ("elect", "relaying-trap", "SIGTERM"),
        ("watch", "script", "SIGINT")])


@harness.long
def test_every_wrapper_with_every_verb(cluster, name, directory):
    check_signals(cluster, name, directory,
                  [(verb, wrapper, "SIGTERM") for verb in ("run", "lock", "elect", "watch") for wrapper in WRAPPERS])


def test_a_signal_that_has_arrived_is_not_passed_on(cluster, name, directory):
    _, ports = prepare(cluster)
    transact(ports, name, a="1")
    cases = [("run", signal.SIGINT), ("lock", signal.SIGINT), ("watch", signal.SIGINT), ("run", signal.SIGTERM)]
    services = [Service(directory, f"{verb}-{number}", "script") for verb, number in cases]
    with contextlib.ExitStack() as stack:
        terminals = [stack.enter_context(contextlib.closing(Terminal(
            cluster, f'trap : INT TERM; "$0" {shlex.join(words_of(verb, name, service))}; echo finished; read')))
            for (verb, _), service in zip(cases, services)]
        for (_, number), terminal, service in zip(cases, terminals, services):
            service.wait_for("ready")
            if number == signal.SIGINT:
                os.write(terminal.ours, b"\x03")
            else:
                os.killpg(terminal.shell.pid, number)
            service.wait_for("told")
        outlast_leftovers(cluster, name)
        for (_, number), terminal, service in zip(cases, terminals, services):
            service.check_end(number)
            terminal.expect(b"finished")


def test_a_signal_to_all_processes_as_from_systemd(cluster, name, directory):
    _, ports = prepare(cluster)
    transact(ports, name, a="1")
    service = Service(directory, "all", "none")
    with running(cluster, *words_of("run", name, service)) as process:
        ids = service.wait_for("ready")
        ids += map(int, pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split())
        for each in (*ids, process.pid):
            os.kill(each, signal.SIGTERM)
        service.wait_for("told")
        outlast_leftovers(cluster, name)
        service.check_end(signal.SIGTERM)


def test_the_time_has_its_limits(cluster, name, directory):
    client, ports = prepare(cluster)
    transact(ports, name, a="1")

    def check(verb, wrapper, status, message):
        service = Service(directory, f"{verb}-{wrapper}", wrapper)
        words = [f"{harness.slowness / 2}s" if word == "5m" else word for word in words_of(verb, name, service)]
        with running(cluster, *words) as process:
            service.wait_for("ready")
            process.terminate()
            if verb == "lock":
                service.wait_for("told")
                assert client.delete(f"{name}-{service.label}").status == 200
            assert message in process.stderr.read() and process.wait() == status, service.label

    side_by_side(lambda: check("run", "none", 137, "--stop-timeout"), lambda: check("run", "script", 143, "--stop-timeout"),
                 lambda: check("watch", "script", -15, "--stop-timeout"), lambda: check("lock", "script", 125, "was lost"))


def test_a_restart_signals_once(cluster, name, directory):
    _, ports = prepare(cluster)
    transact(ports, name, a="1")
    service = Service(directory, "restart", "relaying-trap")
    with running(cluster, *words_of("run", name, service)) as process:
        service.wait_for("ready")
        transact(ports, name, a="2")
        service.wait_for("told")
        process.terminate()
        outlast_leftovers(cluster, name)
        service.check_end(signal.SIGTERM)
        process.wait(20 * harness.slowness)


def test_who_ignores_an_interrupt_gets_sigterm(cluster, name):
    with running(cluster, "lock", name, "--", "sh", "-c", "(echo begun; exec sleep 1000) & wait") as process:
        assert process.stdout.readline() == "begun\n"
        process.send_signal(signal.SIGINT)
        assert process.wait(20 * harness.slowness) == 130
