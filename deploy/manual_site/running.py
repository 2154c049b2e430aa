"""Runs the program, to learn what it says about itself."""
import contextlib
import json
import os
import socket
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from .links import ManualError

DEADLINE_SECONDS = 120
STARTS_MAX = 3
# A node has these only after it has measured a link, has a second store, and knows of a backup.
LATE_METRICS = ("cairn_peer_round_trip_seconds", "cairn_peer_reached", "cairn_store_data_bytes", "cairn_backup_age_seconds",
                "cairn_store_backup_age_seconds")


class NodeEnded(ManualError):
    pass


def free_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as sockets:
        bound = [sockets.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [each.getsockname()[1] for each in bound]
    return [f"127.0.0.1:{port}" for port in ports]


def request(address: str, path: str, body: object = None) -> str:
    data = None if body is None else json.dumps(body).encode()
    sent = urllib.request.Request(f"http://{address}{path}", data, {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sent, timeout=10) as response:
        return str(response.read(), "utf-8")


def metrics_after_use(address: str) -> str:
    """Can be repeated. Raises OSError while the cluster isn't ready."""
    if "second" not in [store["name"] for store in json.loads(request(address, "/v1/stores"))["stores"]]:
        request(address, "/v1/stores", {"name": "second"})
    cluster = json.loads(request(address, "/v1/cluster"))
    request(address, "/v1/cluster/backup/confirm", {"ages_ms": {cluster["founding_id"]: 0}})
    return request(address, "/metrics")


class Program:
    def __init__(self, path: Path) -> None:
        self.path = path
        # The user's settings would change the nodes, or add them to a real cluster.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("CAIRN_")}
        words = self.output("--version").split()
        if len(words) < 2 or words[0] != "cairn":
            raise ManualError(f"{path} is not Cairn")
        self.version = words[1]

    def output(self, *arguments: str) -> str:
        return subprocess.run([str(self.path), *arguments], env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout

    @contextlib.contextmanager
    def node(self, log: Path, *options: str) -> Iterator["subprocess.Popen[bytes]"]:
        with log.open("ab") as file, subprocess.Popen([str(self.path), "serve", *options], env=self.environment,
                                                      stdin=subprocess.DEVNULL, stdout=file, stderr=file) as process:
            try:
                yield process
            finally:
                process.kill()

    def ask_cluster(self, work: Path) -> tuple[str, str]:
        work.mkdir()
        addresses = free_addresses(4)
        http, raft, log = addresses[:2], addresses[2:], work / "log"
        with contextlib.ExitStack() as stack:
            nodes = [stack.enter_context(self.node(
                log, "--id", str(i + 1), "--data-dir", str(work / str(i)), "--http", http[i], "--raft", raft[i],
                "--initial-cluster", f"1={raft[0]},2={raft[1]}", "--unsafe-no-fsync")) for i in range(2)]
            deadline, problem = time.monotonic() + DEADLINE_SECONDS, ""
            while time.monotonic() < deadline:
                time.sleep(0.1)
                if any(node.poll() is not None for node in nodes):
                    raise NodeEnded(f"a node has ended:\n{log.read_text('utf-8')}")
                # Until both have their ports, another process might answer there.
                if log.read_text("utf-8").count("started node") < len(nodes):
                    problem = "they haven't started"
                    continue
                try:
                    # The leader has metrics that a follower lacks.
                    metrics = metrics_after_use(http[0]) + request(http[1], "/metrics")
                    missing = [name for name in LATE_METRICS if f"# TYPE {name} " not in metrics]
                    if not missing:
                        return request(http[0], "/openapi.json"), metrics
                    problem = f"they lack {', '.join(missing)}"
                except OSError as error:
                    problem = str(error)
        raise ManualError(f"can't read the metrics of the nodes: {problem}\n{log.read_text('utf-8')}")

    def routes_and_metrics(self, work: Path) -> tuple[str, str]:
        """The texts of /openapi.json and /metrics, from two nodes that keep their data in `work`."""
        for attempt in range(1, STARTS_MAX):
            with contextlib.suppress(NodeEnded):  # another process may have taken one of the ports
                return self.ask_cluster(work / f"cluster-{attempt}")
        return self.ask_cluster(work / "cluster")
