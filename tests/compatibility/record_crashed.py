#!/usr/bin/python3
"""Records the data directories of three nodes that were killed with SIGKILL in the middle of something.

  record_crashed.py --binary CAIRN [--newer CAIRN] DIRECTORY

Name the directory crashed/SCENARIO-VERSION, such as crashed/lagging-follower-20, after the program's cluster version.
Each scenario is a method of Recording. The upgrades need --newer, the program of a later version.
expected.json has the acknowledged values of each store, and the "undecided" ones, which may be there or not.
"""
import argparse
import contextlib
import http.client
import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster", "harness"))
import cluster as harness  # noqa: E402
import recordings  # noqa: E402
import stores  # noqa: E402
from stores import Store, eventually, expect  # noqa: E402

ELECTION_TIMEOUT_MS = 4000  # longer than the pauses, so that a paused leader stays the leader
ARRIVAL_S = 0.7  # for a message to reach a paused node, which can't confirm it


class Recording:
    def __init__(self, cluster, version, newer):
        self.cluster, self.version, self.newer = cluster, version, newer
        self.first, self.second, self.third = cluster.nodes
        self.default, self.shop = Store(cluster, "default"), stores.create(cluster, "shop")
        self.expected = {"acknowledged": {}, "undecided": {}}
        self.write("snapshot")
        for store in (self.default, self.shop):
            expect(store.client().put("ttl", "x", ttl="876000h"), 201)
            self.expected["acknowledged"][store.name]["ttl"] = "x"
            for node in cluster.nodes:
                store.take_snapshot(node)
            store.move_leader(self.first)
        self.write("log")

    def write(self, prefix, targets=None, count=3):
        for store in targets or (self.default, self.shop):
            for name in (*(f"{prefix}/{number}" for number in range(count)), "newest"):
                store.write(name, f"{prefix} in {store.name}")
                self.expected["acknowledged"].setdefault(store.name, {})[name] = f"{prefix} in {store.name}"

    def kill(self, *nodes):
        for node in nodes or self.cluster.nodes:
            if node.running:
                node.kill()

    def write_tail(self):
        """Only the leader gets these writes. Returns their names by store."""
        def send(store, name):
            return harness.in_background(lambda: store.on(self.first).client().put(name, "x", query="?timeout=1s"))

        both, names = (self.default, self.shop), [f"tail/{number}" for number in range(3)]
        self.write("last")  # an idle store would first ask its followers
        ends = [store.on(self.first).status()["last_index"] + len(names) for store in both]
        for node in (self.second, self.third):
            node.pause()
        for finish in [send(store, name) for store in both for name in names]:
            assert (answer := finish()).json["outcome"] == "unknown", answer
        assert all(store.on(self.first).status()["last_index"] >= end for store, end in zip(both, ends))
        self.kill()
        return {store.name: names for store in both}

    def uncommitted_tail(self):
        """The next election decides about the end of the first node's log."""
        self.expected["undecided"] = self.write_tail()

    def replaced_tail(self):
        """The other two nodes have committed other entries in place of that tail."""
        self.write_tail()
        for node in (self.second, self.third):
            node.start()
        self.cluster.wait_ready([self.second, self.third], timeout=60)
        self.write("next term")

    def lagging_follower(self):
        """The third node has missed writes, snapshots, a new store and a deletion."""
        deleted = stores.create(self.cluster, "deleted")
        deleted.write("name", "deleted")
        deleted.move_leader(self.first)
        deleted.wait_caught_up()
        self.kill(self.third)
        deleted.delete()
        late = stores.create(self.cluster, "late")
        for prefix in ("missed", "missed again"):
            for store in (self.default, self.shop, late):
                self.write(prefix, [store], 10)
                for node in (self.first, self.second):
                    store.take_snapshot(node)
        self.write("last", [self.default, self.shop, late])

    def restart_newer(self, *nodes):
        for node in nodes:
            node.terminate()
            node.program = self.newer
            node.start()
            self.cluster.wait_ready(timeout=60)
            self.write(f"upgraded {node.id}")

    def mixed_releases(self):
        """Two nodes ran the newer program."""
        self.restart_newer(self.first, self.second)

    def delayed_upgrade(self):
        """All nodes ran the newer program, and waited for --upgrade-delay."""
        self.restart_newer(*self.cluster.nodes)
        assert self.first.status()["cluster_version"] == self.version

    def rising_version(self):
        """`default` has the newer version. The store "shop" still has the old one, because it has lost its leader."""
        self.delayed_upgrade()
        self.default.move_leader(self.first)
        self.shop.move_leader(self.third)
        self.write("before the rise")
        self.shop.wait_caught_up()
        index = self.shop.on(self.first).applied()
        self.kill(self.third)
        self.third.start()
        eventually(lambda: self.first.client().request("POST", "/v1/cluster/upgrade").status == 200, "the version rises")
        self.write("after the rise", [self.default])
        assert all(node.applied() == index for node in self.shop.nodes[:2])

    def stall_before_catalog(self, store, method, target, body=None):
        """Lets the request's write to the store commit, but not the change of the catalog that follows it."""
        def send():
            with contextlib.suppress(OSError, http.client.HTTPException):
                answers.append(store.on(self.second).client().request(method, target, body))

        answers = []
        store.move_leader(self.third)
        self.write("last")
        self.cluster.wait_on_all_disks("default", store.name)
        index = store.on(self.second).applied()
        self.third.pause()
        finish = harness.in_background(send)
        time.sleep(ARRIVAL_S)
        self.first.pause()
        self.third.resume()
        eventually(lambda: store.on(self.second).applied() > index, "the store has the write", 2)
        assert not answers, answers
        self.kill()
        finish()

    def deletion(self):
        """The store "doomed" is frozen for its deletion, and still in the catalog."""
        doomed = stores.create(self.cluster, "doomed")
        doomed.write("name", "doomed")
        self.stall_before_catalog(doomed, "DELETE", "/v1/stores/doomed?force=true&timeout=30s")

    def binding(self):
        """The store "shop" has the token for a certificate, and the catalog still has the reservation."""
        token = {"name": "app", "certificate": "app", "grants": [{"access": "read", "prefix": ""}]}
        self.stall_before_catalog(self.shop, "POST", "/v1/tokens?timeout=30s", token)

    def move(self):
        """The store "shop" is leaving for another cluster, which the third node doesn't know yet."""
        self.kill(self.third)
        step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
        expect(stores.admin(self.cluster).request("PATCH", "/v1/stores/shop", {"move": step}), 200)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--newer", type=os.path.abspath)
    parser.add_argument("directory")
    arguments = parser.parse_args()
    scenario, _, version = os.path.basename(os.path.normpath(arguments.directory)).rpartition("-")
    harness.binary = os.path.abspath(arguments.binary)
    cluster = harness.Cluster(3, ("--election-timeout-ms", str(ELECTION_TIMEOUT_MS)))
    recordings.use_recorded_addresses(cluster, "crashed")
    try:
        cluster.start().require_tokens()
        recordings.wait_for_version(cluster, int(version))
        recording = Recording(cluster, int(version), arguments.newer)
        getattr(recording, scenario.replace("-", "_"))()
        recording.kill()
        recordings.save_cluster(cluster, arguments.directory, recording.expected)
    finally:
        cluster.stop()


if __name__ == "__main__":
    main()
