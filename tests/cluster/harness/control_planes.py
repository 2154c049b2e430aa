"""Many tenants that use a cluster like Kubernetes API servers, for tests and benchmarks."""
import collections
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import time

import api_server_load
import cluster as harness
import stores

TENANTS_PER_PROCESS = 70  # which needs 13,000 file descriptors


class ApiServers:
    """`tenants` has the arguments of each api_server_load.Tenant."""

    def __init__(self, tenants):
        self.complete = {"connections": api_server_load.CONNECTIONS * sum(len(tenant["ports"]) for tenant in tenants),
                         "watches": api_server_load.WATCHES * len(tenants)}
        parts = [tenants[first:first + TENANTS_PER_PROCESS] for first in range(0, len(tenants), TENANTS_PER_PROCESS)]
        commands = [[sys.executable, api_server_load.__file__, json.dumps(part)] for part in parts]
        self.processes = [subprocess.Popen(harness.dying_with_parent(command), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                           text=True, start_new_session=True) for command in commands]

    def counters(self, command="count"):
        total = collections.Counter()
        for process in self.processes:
            print(command, file=process.stdin, flush=True)
            line = process.stdout.readline()
            assert line, "the API servers have failed"
            total.update(json.loads(line))
        return total

    def wait_for(self, seconds=600, **expected):
        """Waits until all connections and watches are open, and further counters are as expected. Returns the counters."""
        deadline, expected = time.monotonic() + seconds * harness.slowness, {**self.complete, **expected}
        while True:
            counters = self.counters()
            if all(counters[name] == count for name, count in expected.items()):
                return counters
            assert time.monotonic() < deadline, f"expected {expected}, got {counters}"
            time.sleep(0.25)

    def finish(self):
        """Ends the updates, and checks that each has reached its watch and that all leases exist. Returns the counters."""
        self.counters("finish")
        counters = self.wait_for(30, missing_events=0, unrenewed_leases=0)
        assert not counters["lost_leases"], counters
        return counters

    def close(self):
        for process in self.processes:
            process.kill()
            process.communicate()


class ControlPlanes(stores.Certified):
    """Three nodes that also use TLS among them, with a store and a certificate for each tenant."""

    def __init__(self, make_cluster, directory, count):
        def with_peer_tls(size, options, **more):
            files = {"cert": "127.0.0.1.crt", "key": "127.0.0.1.key", "ca": "ca.crt"}
            peer = [f"--peer-{kind}={os.path.join(self.certs, file)}" for kind, file in files.items()]
            return make_cluster(size, options=options + peer, **more)

        self.names = [f"tenant-{number}" for number in range(count)]
        super().__init__(with_peer_tls, directory, 3, self.names)
        for name in self.names:
            self.add_tenant(name)
        self.spread_leaders()

    def api_servers(self):
        ports = [node.etcd_port for node in self.cluster.nodes]
        return contextlib.closing(ApiServers([{"ports": ports, "files": self.files(name)} for name in self.names]))

    def spread_leaders(self):
        """Returns how many tenants each running node leads, once the counts differ by less than two."""
        def spread():
            time.sleep(0.2)
            with contextlib.closing(self.admin(node=running[0])) as client:
                listed = client.request("GET", "/v1/stores").json.get("stores", [])
            leaders = [store.get("leader") for store in listed if store["name"] != "default"]
            counts = {node: leaders.count(node.id) for node in running}
            return sum(counts.values()) == len(self.names) and max(counts.values()) - min(counts.values()) < 2 and counts

        running = [node for node in self.cluster.nodes if node.running]
        return stores.eventually(spread, "the leaders are spread", 120)

    def leader_changes(self):
        """In all stores. Unlike the metrics, the logs outlast a restart."""
        return sum(pathlib.Path(node.log_path).read_bytes().count(b" leader in term ") for node in self.cluster.nodes)

    def restart(self, node, stop, servers):
        """Returns the seconds from the node's start until all its clients are back, and the elections since its start.
        The handover of each store that the node gets back doesn't count."""
        stop(node)
        servers.wait_for(connections=servers.complete["connections"] // 3 * 2, unprepared=0)
        self.spread_leaders()
        before, began = self.leader_changes(), time.monotonic()
        node.start()
        servers.wait_for()
        seconds, led = time.monotonic() - began, self.spread_leaders()[node]
        return seconds, max(self.leader_changes() - before - led, 0)
