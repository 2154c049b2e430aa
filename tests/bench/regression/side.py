"""The cluster of one of the two compared programs, and what its processes use."""
import contextlib
import ctypes
import dataclasses
import os
import resource
import subprocess
import tempfile
import time

import cluster as harness
import greedy

# A busy machine must cause neither an election nor a timeout.
NODE_OPTIONS = ("--election-timeout-ms", "2000", "--default-timeout-ms", "60000")
QUIET_SECONDS, QUIET_CPU_US_MAX, SETTLE_SECONDS_MAX = 0.03, 3000, 3

_libc = ctypes.CDLL(None)


@dataclasses.dataclass(frozen=True)
class Program:
    path: str
    memory_mib: int
    options: list


def process_cpu_us(pid):
    """Unlike systems.scheduled(), it includes the threads that have ended."""
    clock = ctypes.c_int()
    if error := _libc.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return time.clock_gettime_ns(clock.value) / 1000


def children_cpu_us():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1e6 * (usage.ru_utime + usage.ru_stime)


class Side:
    def __init__(self, program, size):
        self.program = program
        self.cluster = harness.Cluster(size, [*NODE_OPTIONS, *program.options], etcd=True)
        self.leader = None
        for node in self.cluster.nodes:
            node.program = program.path
            # A node plans with this limit as with a cgroup's, and setting it needs no privileges.
            node.enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (program.memory_mib << 20,) * 2)

    def start(self):
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_ready(timeout=120)
        self.cluster.wait_for_etcd()
        self.leader = self.cluster.leader()

    def stop(self):
        self.cluster.stop()

    def prepare_round(self):
        self.leader = self.cluster.leader()
        self.settle()

    def settle(self):
        """Waits for the work that follows a response: on followers, in the history, and in snapshots."""
        deadline = time.monotonic() + SETTLE_SECONDS_MAX
        while time.monotonic() < deadline:
            before_us = self.cpu_us()
            time.sleep(QUIET_SECONDS)
            if self.cpu_us() - before_us < QUIET_CPU_US_MAX:
                return

    def cpu_us(self):
        return sum(process_cpu_us(node.process.pid) for node in self.cluster.nodes)

    def cpu_us_for(self, work):
        before_us = self.cpu_us()
        work()
        self.settle()
        return self.cpu_us() - before_us

    def restart_cpu_us(self):
        for node in self.cluster.nodes:
            node.kill()
        self.start()
        self.settle()
        return self.cpu_us()

    def peak_mib(self):
        return max(map(greedy.peak_bytes, self.cluster.nodes)) / greedy.MIB

    def take_snapshot(self):
        # A node without a new entry would keep the snapshot that it has.
        with contextlib.closing(self.leader.client()) as client:
            response = client.put("before-snapshot", "x")
        assert response.status in (200, 201), response
        self.leader.take_snapshot()

    def run_command(self, *words, output_bytes_min=0):
        """Runs the program in an empty directory, and returns the command's own CPU time in microseconds."""
        environment = harness.clean_environment(CAIRN_ENDPOINT=f"{self.leader.host}:{self.leader.http_port}")
        with tempfile.TemporaryDirectory(dir=self.cluster.directory) as directory, tempfile.TemporaryFile() as output:
            before_us = children_cpu_us()
            result = subprocess.run([self.program.path, *words], cwd=directory, env=environment, stdin=subprocess.DEVNULL,
                                    stdout=output, stderr=subprocess.PIPE, timeout=120, check=False)
            used_us = children_cpu_us() - before_us
            assert result.returncode == 0, result
            assert output.tell() >= output_bytes_min, f"cairn {words[0]} printed only {output.tell()} bytes"
        return used_us
