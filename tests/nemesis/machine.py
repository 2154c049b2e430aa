"""The cluster that is tormented: nodes with a disk, a clock and a program of their own."""
import os
import shutil
import subprocess
import time

import cluster as harness
import disks
import stores
from client import wait_until
from program import preloading

SMALL_DISK_MEBIBYTES = 300
IDLE_STORES = 12
DEFAULT_GROUP = 1


class Clocks:
    """Wall clocks that can jump while a node runs: shifted_clock.cc reads a file for each node."""

    def __init__(self, program):
        self.unavailable = None
        # Built beside the program, as checker.program() is.
        self.library = os.path.join(os.path.dirname(os.path.dirname(program)), "tests", "libshifted_clock.so")
        if _is_sanitized(program):
            self.unavailable = "a sanitizer's build takes no preloaded library"
        elif not self._works():
            self.unavailable = f"{self.library} is missing or doesn't change the clock"

    def environment(self, path):
        """The wall clock only: timers and log time go by clocks that nobody sets."""
        return {**preloading(self.library), "CLOCK_SHIFT_FILE": path}

    def _works(self):
        path = f"/tmp/cairn-nemesis-clock-{os.getpid()}"
        set_clock(path, -86400 * 365)
        try:
            done = subprocess.run(["date", "+%s"], env={**os.environ, **self.environment(path)}, capture_output=True,
                                  text=True, check=False)
        finally:
            os.unlink(path)
        return done.returncode == 0 and abs(int(done.stdout) - time.time() + 86400 * 365) < 3600


def set_clock(path, offset_seconds):
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(f"{offset_seconds:+d}\n")
    os.rename(path + ".new", path)


def _is_sanitized(program):
    with open(program, "rb") as file:
        content = file.read()
    return b"__asan_init" in content or b"__tsan_init" in content


class Machine(harness.Node):
    """A node, and what is around it."""

    def __init__(self, cluster, node_id):
        super().__init__(cluster, node_id)
        self.disk = None
        self.clock_path = os.path.join(cluster.directory, f"clock-{node_id}")
        self.is_old = False
        self.options = []
        if cluster.clocks.unavailable is None:
            set_clock(self.clock_path, 0)
            self.environment = cluster.clocks.environment(self.clock_path)

    def start(self, *options, **more):
        self.program = self.cluster.programs[1 if self.is_old else 0]
        super().start(*self.options, *options, **more)


class TormentedCluster(harness.Cluster):
    """`programs`: the newer and the older one. `network` is begun for its nodes."""

    def __init__(self, size, options, network, clocks, programs):
        super().__init__(0, options)
        self.network = network
        self.clocks = clocks
        self.programs = programs
        self.nodes = [Machine(self, i + 1) for i in range(size)]
        self.removed = []
        self.stores = [stores.Store(self, "default")]  # oldest first
        self.group, self.first_index = DEFAULT_GROUP, 1  # of the workload's store
        self.patient = None  # one that leads longer than it should, see run.py
        network.begin(self.nodes)
        self.initial_cluster = getattr(network, "initial_cluster", None) or ",".join(
            f"{n.id}={n.raft_address}" for n in self.nodes)

    def node(self, node_id):
        return next((n for n in self.nodes if n.id == node_id), None)

    def add_stores(self):
        """Call it after start(), which creates the workload's store, and after require_tokens()."""
        names = ["default"]
        if harness.store:
            names.append(harness.store)
            self.group = int(os.path.basename(self.nodes[0].store_dir))
            self.first_index = self.nodes[0].status()["snapshot_index"] + 1
        self.stores = [stores.Store(self, name) for name in names] + stores.create_many(self, IDLE_STORES)

    def give_small_disks(self, count, choose):
        """Returns why not, or None. The first node keeps the whole log, so it must not fall behind and get a snapshot."""
        try:
            for node in choose.sample(self.nodes[1:], count):
                node.disk = disks.SmallDisk(node.data_dir, "tmpfs", SMALL_DISK_MEBIBYTES)
        except PermissionError as error:
            return f"no file system can be mounted ({error})"
        return None

    def remove_member(self, node, via):
        answer = via.client(30.0).request("DELETE", f"/v1/cluster/members/{node.id}?timeout=20s")
        if answer.status != 200:
            return answer
        self.nodes.remove(node)
        self.removed.append(node)
        return answer

    def add_member(self, via):
        node = Machine(self, max(n.id for n in self.nodes + self.removed) + 1)
        self.network.add(node)
        node.joins = via
        node.start()
        self.nodes.append(node)
        return node

    def come_to_rest(self, timeout):
        """All faults are over: every node serves, and all of them show the same. Raises when that takes too long."""
        for node in self.nodes:
            if node.process is None:
                node.start()
        self.wait_ready(timeout=timeout)
        self.wait_caught_up(timeout)
        wait_until(self._all_alike, timeout * harness.slowness, "all nodes show the same values")

    def _all_alike(self):
        first, *others = (node.values("n/") for node in self.nodes)
        return all(other == first for other in others)

    def stop(self):
        try:
            super().stop()
        finally:
            for node in self.nodes + self.removed:
                if node.disk is not None:
                    node.disk.unmount()
            self.network.end()
            shutil.rmtree(self.directory, ignore_errors=True)
