"""The measurements of tests/bench/websockets. Each takes a new server, and returns its figures by their labels."""
import contextlib
import ctypes
import dataclasses
import functools
import os
import signal
import statistics
import subprocess
import time

import systems
import cluster as harness
from websocket_servers import WATCH_PATH, Instance

# After these, Cairn's index has three digits like the number of the change, so all messages have the same size.
INITIAL_CHANGES = 100
WARM_UP_CHANGES = 20  # a new TCP connection acknowledges its first segments at once, which costs more
NAMES_PER_SOCKET = 100
# Together they end before the first heartbeat.
SETTLING_SECONDS, QUIET_SECONDS = 2, 4


@dataclasses.dataclass
class Load:
    program: str
    core: int
    subscribers: int
    changes: int
    profile_path: str | None = None


class Subscribers(contextlib.AbstractContextManager):
    """A process of websocket_load.cc, which describes the commands."""

    def __init__(self, load: Load, count: int, path: str = WATCH_PATH, names: int = 0):
        self.process = subprocess.Popen(harness.dying_with_parent([load.program, str(count), path, str(names)]),
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        os.sched_setaffinity(self.process.pid, {load.core})
        self.change = INITIAL_CHANGES
        self.frame_bytes = 0  # of the last command

    def __exit__(self, *_) -> None:
        self.process.kill()
        self.process.communicate()

    def run(self, command: str, instances: list[Instance], action=lambda: None) -> float:
        """Returns the milliseconds from the start of action() until the last subscriber has the change."""
        print(command, self.change, *(instance.port for instance in instances), file=self.process.stdin, flush=True)
        began_ns = time.monotonic_ns()
        action()
        line = self.process.stdout.readline()
        assert line, f"the subscribers failed in `{command} {self.change}`"
        ended_ns, self.frame_bytes = map(int, line.split())
        return (ended_ns - began_ns) / 1e6

    def receive_change(self, server, instance: Instance) -> float:
        self.change += 1
        return self.run("receive", [], lambda: server.publish(instance, self.change))


def cpu_microseconds(pid: int) -> float:
    """Unlike systems.scheduled(), this includes threads that have ended, as Bun's compiler threads do."""
    clock = ctypes.c_int()
    error = ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock))
    assert not error, os.strerror(error)
    return time.clock_gettime_ns(clock.value) / 1000


@contextlib.contextmanager
def profiled(pid: int, path: str | None):
    if not path:
        yield
        return
    command = ["perf", "record", "--quiet", "-g", "--freq=10000", f"--pid={pid}", f"--output={path}", "--delay=-1",
               "--control=fd:0,1"]
    with subprocess.Popen(harness.dying_with_parent(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as perf:
        try:
            os.write(perf.stdin.fileno(), b"enable\n")
            assert perf.stdout.readline() == b"ack\n", "perf can't record; check kernel.perf_event_paranoid"
            yield
        finally:
            perf.send_signal(signal.SIGINT)
            perf.wait()


def publish_initial_changes(server) -> list[Instance]:
    """Returns the instances, all of which then have the current value."""
    instances = server.instances()
    for change in range(1, INITIAL_CHANGES):
        server.publish(instances[0], change)
    for instance in instances:
        server.publish(instance, INITIAL_CHANGES)
    return instances


def deliver(server, load: Load, path: str = WATCH_PATH) -> tuple[float, float, float]:
    """Returns the µs of CPU time for a delivery, the ms until all have a change, and the bytes of a message."""
    instance = publish_initial_changes(server)[0]
    with Subscribers(load, load.subscribers, path) as subscribers:
        subscribers.run("connect", [instance])
        for _ in range(WARM_UP_CHANGES):
            subscribers.receive_change(server, instance)
        with profiled(instance.pid, load.profile_path):
            before_us = cpu_microseconds(instance.pid)
            times_ms = [subscribers.receive_change(server, instance) for _ in range(load.changes)]
            used_us = cpu_microseconds(instance.pid) - before_us
        return (used_us / load.changes / load.subscribers, statistics.median(times_ms),
                subscribers.frame_bytes / load.subscribers)


def delivery(server, load: Load) -> dict[str, float]:
    labels = "CPU time for a delivery, µs", "until the last subscriber has a change, ms", "a message on the wire, bytes"
    return dict(zip(labels, deliver(server, load), strict=True))


def wss(server, load: Load) -> dict[str, float]:
    return {"CPU time for a delivery over TLS, µs": deliver(server, load, f"wss:{WATCH_PATH}")[0]}


def latency(server, load: Load) -> dict[str, float]:
    alone = dataclasses.replace(load, subscribers=1, changes=20 * load.changes)
    return {"from a write until a single subscriber has it, ms": deliver(server, alone)[1]}


def numbered_names(server, load: Load, names: int, subscribers: Subscribers) -> tuple[float, float]:
    """Returns the µs for a change of all names: without what the writes need when nobody subscribes, and with it."""
    instance = server.instances()[0]

    def publish() -> None:
        subscribers.change += 1
        server.publish_each(instance, subscribers.change, names)

    def receive() -> None:
        subscribers.change += 1
        subscribers.run("receive", [], lambda: server.publish_each(instance, subscribers.change, names))

    def used_us(change) -> float:
        for _ in range(WARM_UP_CHANGES):
            change()
        with profiled(instance.pid, load.profile_path):
            before_us = cpu_microseconds(instance.pid)
            for _ in range(load.changes):
                change()
            return cpu_microseconds(instance.pid) - before_us

    with subscribers:
        writes_us = used_us(publish)
        subscribers.run("connect", [instance])
        all_us = used_us(receive)
        return (all_us - writes_us) / load.changes, all_us / load.changes


def own_names(server, load: Load) -> dict[str, float]:
    used_us = numbered_names(server, load, load.subscribers, Subscribers(load, load.subscribers, WATCH_PATH + "*"))
    labels = "CPU time for a delivery, each subscriber on its own name, µs", "own names, with the writes, µs"
    return {label: each_us / load.subscribers for label, each_us in zip(labels, used_us, strict=True)}


def multiplexed(load: Load) -> Subscribers:
    """Has as many subscriptions as the other rows have subscribers."""
    return Subscribers(load, socket_count(load), "/v1/stream", NAMES_PER_SOCKET)


def socket_count(load: Load) -> int:
    return max(load.subscribers // NAMES_PER_SOCKET, 1)


def many_names(server, load: Load) -> dict[str, float]:
    used_us = numbered_names(server, load, NAMES_PER_SOCKET, multiplexed(load))
    labels = (f"CPU time for a delivery, {NAMES_PER_SOCKET} names on each socket, µs",
              f"{NAMES_PER_SOCKET} names, with the writes, µs")
    return {label: each_us / socket_count(load) / NAMES_PER_SOCKET for label, each_us in zip(labels, used_us, strict=True)}


def subscribing(server, load: Load) -> dict[str, float]:
    """The figure includes the current value, and a share of the connection."""
    instance = server.instances()[0]
    server.publish_each(instance, INITIAL_CHANGES, NAMES_PER_SOCKET)
    # As in connection(), the early subscribers warm up the server and stay.
    with multiplexed(load) as early, multiplexed(load) as subscribers:
        early.run("connect", [instance])
        with profiled(instance.pid, load.profile_path):
            before_us = cpu_microseconds(instance.pid)
            subscribers.run("connect", [instance])
            used_us = cpu_microseconds(instance.pid) - before_us
    each_us = used_us / socket_count(load) / NAMES_PER_SOCKET
    return {f"CPU time for subscribing to one of {NAMES_PER_SOCKET} names, µs": each_us}


def quiet(server, load: Load) -> dict[str, float]:
    instance = publish_initial_changes(server)[0]

    def share_of_core() -> float:
        time.sleep(SETTLING_SECONDS)
        with profiled(instance.pid, load.profile_path):
            before_us = cpu_microseconds(instance.pid)
            time.sleep(QUIET_SECONDS)
            return (cpu_microseconds(instance.pid) - before_us) / QUIET_SECONDS / 1e4

    empty = share_of_core()
    with Subscribers(load, load.subscribers) as subscribers:
        subscribers.run("connect", [instance])
        subscribers.receive_change(server, instance)
        return {"CPU time without subscribers, % of a core": empty, "the same with quiet subscribers": share_of_core()}


def connection(server, load: Load) -> dict[str, float]:
    instance = publish_initial_changes(server)[0]
    # The early subscribers warm up the server. They stay connected, or the others would reuse their memory.
    with Subscribers(load, load.subscribers // 10) as early, Subscribers(load, load.subscribers) as subscribers:
        early.run("connect", [instance])
        before_mib = systems.resident_mebibytes([instance.pid])
        with profiled(instance.pid, load.profile_path):
            before_us = cpu_microseconds(instance.pid)
            subscribers.run("connect", [instance])
            used_us = cpu_microseconds(instance.pid) - before_us
        subscribers.receive_change(server, instance)
        grown_mib = systems.resident_mebibytes([instance.pid]) - before_mib
        return {"CPU time for a connection, µs": used_us / load.subscribers,
                "memory for a subscriber, KiB": grown_mib * 1024 / load.subscribers}


def reconnection(role: str, server, load: Load) -> dict[str, float]:
    """`role` is that of the node to kill. It makes no difference to the peers."""
    survivors = publish_initial_changes(server)
    killed = survivors.pop(0 if role == "leader" else 1)
    with Subscribers(load, load.subscribers) as subscribers:
        subscribers.run("connect", [killed])
        took_ms = subscribers.run("reconnect", survivors, lambda: server.kill(killed))
        subscribers.receive_change(server, survivors[0])  # checks that the new subscriptions work
        return {f"until all have reconnected after a kill (Cairn: {role}), ms": took_ms}


CPU_ROWS = {"delivery": delivery, "wss": wss, "own-names": own_names, "many-names": many_names,
            "subscribing": subscribing, "quiet": quiet, "connection": connection}
NUMBERED_ROWS = ("own-names", "many-names", "subscribing")  # Nchan has no request that publishes to many channels
ROWS = {**CPU_ROWS, "latency": latency,
        **{f"kill-{role}": functools.partial(reconnection, role) for role in ("follower", "leader")}}
