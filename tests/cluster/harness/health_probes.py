"""Probes nodes in the background, to check that they stay ready and list no problem while a test works."""
import collections
import contextlib
import http.client
import threading
from collections.abc import Callable, Collection, Sequence

import cluster as harness
from client import Client
from stores import eventually

PROBES_MIN = 200  # of each node; they miss a fault that fails 3 % of the probes in one of 400 runs
PAUSE_SECONDS = 0.002


def start_steady(make_cluster: Callable[..., harness.Cluster]) -> harness.Cluster:
    """Three nodes with tokens and the etcd API, for which a busy machine causes no election and no `disk_stalled`."""
    return make_cluster(3, ["--election-timeout-ms", "2000"], etcd=True).require_tokens()


class Probes:
    """One thread for each node, until the end of the block. Problems of the kinds in `excused` don't count."""

    def __init__(self, nodes: Sequence[harness.Node], excused: Collection[str] = ()) -> None:
        self.nodes, self.excused = list(nodes), excused
        self.counts = {node.id: 0 for node in nodes}
        self.failures: list[str] = []
        self.stopping = threading.Event()
        self.finishers: list[Callable[[], None]] = []

    def __enter__(self) -> "Probes":
        for node in self.nodes:  # the others report a node's start for a moment longer
            with contextlib.closing(node.client()) as client:
                eventually(lambda: not self._complaint(client), f"node {node.id} is healthy before the work")
        self.finishers = [harness.in_background(lambda n=node: self._probe(n)) for node in self.nodes]
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        self.stopping.set()
        for finish in self.finishers:
            finish()
        if error_type is None:
            assert not self.failures, (f"{len(self.failures)} of {sum(self.counts.values())} probes failed: "
                                       f"{collections.Counter(self.failures).most_common(5)}")
            assert self.are_enough(), f"too few probes overlapped the work: {self.counts}"

    def are_enough(self) -> bool:
        return min(self.counts.values()) >= PROBES_MIN

    def _complaint(self, client: Client) -> str | None:
        readiness = client.request("GET", f"/readyz?timeout={int(5 * harness.slowness)}s")
        if readiness.status != 200:
            return f"/readyz: {readiness.json['detail']}"
        response = client.request("GET", "/v1/cluster")
        if response.status != 200:
            return f"/v1/cluster: {response.json['detail']}"
        status = response.json
        lists = {status["node"]: status["problems"]} | {
            member["id"]: member["problems"] for member in status["members"]
            if member["id"] in self.counts and "problems" in member}
        return ", ".join(f"{problem['kind']} of node {node_id}" for node_id, problems in lists.items()
                         for problem in problems if problem["kind"] not in self.excused)

    def _probe(self, node: harness.Node) -> None:
        with contextlib.closing(node.client(15 * harness.slowness)) as client:
            while not self.stopping.wait(PAUSE_SECONDS):
                try:
                    complaint = self._complaint(client)
                except (OSError, http.client.HTTPException) as error:
                    complaint = repr(error)
                if complaint:
                    self.failures.append(f"node {node.id}: {complaint}")
                self.counts[node.id] += 1


def check_healthy_during(nodes: Sequence[harness.Node], work: Callable[[int], None], excused: Collection[str] = ()) -> None:
    """Calls work(0), work(1) and so on: once for each node, and then until enough probes have overlapped it."""
    with Probes(nodes, excused) as probes:
        rounds = 0
        while not probes.failures and (rounds < len(nodes) or not probes.are_enough()):
            work(rounds)
            rounds += 1
