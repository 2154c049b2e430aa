"""Whether the chart creates a cluster, restores one or waits. Plain processes play its pods."""
import os
import pathlib
import shutil
import subprocess

import cluster as harness
import rejoining
from client import bearer
from cluster_backups import now
from program import needs, run
from rejoining import cairn, check_data, eventually, wait_for_refusal, wait_for_voters, wipe

REMOTE = "offsite:"


class Pods:
    """Stopped nodes with the chart's options, and an empty, encrypted bucket. The last node plays the Service."""

    def __init__(self, make_cluster, directory, count=3):
        needs("rclone")
        self.make_cluster, self.directory = make_cluster, directory
        self.cluster = make_cluster(min(count, 3), ["--rejoin", "--wait-for-init"], start=False)
        self.cluster.use_token("cairn_" + "a" * 64)
        self.nodes = self.cluster.nodes
        self.nodes += [harness.Node(self.cluster, number) for number in range(4, count + 1)]
        *self.others, self.last = self.nodes
        self.cluster.options += ["--admin-token-file", self.cluster.token_path,
                                 "--join", f"{self.last.host}:{self.last.http_port}"]
        self.config = pathlib.Path(directory, "rclone.conf")
        self.set_password("right")

    def rclone(self, *arguments):
        subprocess.run(["rclone", "--config", self.config, *arguments], capture_output=True, check=True)

    def set_password(self, password):
        self.rclone("config", "create", "offsite", "crypt", f"remote={self.directory}/bucket", f"password={password}")

    def fill_bucket(self):
        """Returns a read-only token of the cluster in the backup."""
        lost = rejoining.start(self.make_cluster(1, start=False)).require_tokens()
        token, _ = lost.create_token("read kept")
        cairn(lost.node(1), "backup", "--all-stores", f"{self.directory}/backup")
        self.rclone("copy", f"{self.directory}/backup", REMOTE)
        return token

    def step(self, *arguments, status):
        endpoints = ",".join(f"{node.host}:{node.http_port}" for node in self.nodes)
        done = run("kubernetes", *arguments, "--endpoint", endpoints, "--token-file", self.cluster.token_path,
                   *(["--timeout", "1s"] if status == 5 else []),
                   environment={"RCLONE_CONFIG": str(self.config)}, timeout=60)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    def create(self, remote=REMOTE, status=0):
        return self.step("create", "--remote", remote, status=status)

    def restore(self, *options, node=None, status=0):
        node = node or self.last
        os.makedirs(f"{node.data_dir}/lost+found", exist_ok=True)
        return self.step("restore", REMOTE, "--id", str(node.id), "--data-dir", node.data_dir, "--raft", node.raft_address,
                         "--initial-cluster", self.cluster.initial_cluster, *options, status=status)


def start_waiting(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        wait_for_refusal(node, "run cairn init")


def test_a_cluster_is_created_only_beside_an_empty_bucket(make_cluster, directory):
    pods = Pods(make_cluster, directory)
    pods.fill_bucket()
    start_waiting(pods.nodes)
    error = pods.create(status=1)
    assert "has a backup" in error and "restore.enabled=true" in error and "backup.acceptNewCluster=true" in error
    assert "can't be read" in pods.create("typo:", status=1)
    pods.set_password("wrong")
    assert "can't be read" in pods.create(status=1)
    shutil.rmtree(f"{directory}/bucket")
    assert "created the cluster" in pods.create()
    assert "already exists" in pods.create("typo:")

    pods.last.kill()
    assert "already has other data" in pods.restore(status=1)
    shutil.rmtree(pods.last.data_dir)
    assert "wasn't restored" in pods.restore(status=1)


def test_the_last_pod_restores_once_and_the_others_join(make_cluster, directory):
    pods = Pods(make_cluster, directory)
    reader = pods.fill_bucket()
    first, second = pods.others
    assert "Pod 3 restores" in pods.restore(node=first)
    start_waiting([first])
    assert f":{second.http_port}" in pods.restore(status=5)
    start_waiting([second])
    assert "Restored as node 3" in pods.restore("--installation", "one")
    pods.last.start()
    wait_for_voters(pods.nodes)
    check_data(first)
    read = run("get", "kept", "--endpoint", f"{first.host}:{first.http_port}", environment={"CAIRN_TOKEN": reader})
    assert read.stdout.strip() == "default", read

    pods.last.kill()
    for installation in ("one", ""):
        assert "restored earlier" in pods.restore("--installation", installation)
    for other_request in (["--installation", "two"], ["--to", "2026-01-01T00:00:00Z"]):
        assert "restore.enabled=false" in pods.restore(*other_request, status=1)
    os.remove(f"{pods.last.data_dir}/restore-request")  # as after a restore by an older chart
    assert "restored earlier" in pods.restore()
    shutil.rmtree(pods.last.data_dir)
    assert "joins it" in pods.restore()
    pods.last.start()
    wait_for_voters(pods.nodes)
    assert cairn(pods.last, "get", "more").strip() == "1"

    # The survivor has newer data than the backup.
    wipe(second, pods.last)
    second.start()
    wait_for_refusal(second, "It has found one")
    eventually(lambda: not first.status()["leader"], "the leader is gone")
    assert "has data, but no leader" in pods.restore(status=5)
    wipe(first)
    start_waiting([first])
    eventually(lambda: "in contact with a cluster" in pods.restore(status=5), "the second pod remembers the cluster")


def test_a_pod_that_is_no_initial_member_restores(make_cluster, directory):
    pods = Pods(make_cluster, directory, 4)
    pods.fill_bucket()
    start_waiting(pods.others)
    pods.restore()
    for _ in range(2):
        pods.last.start()
        wait_for_voters(pods.nodes)
        check_data(pods.others[0])
        pods.last.kill()


def test_an_earlier_moment_revives_no_token_unasked(make_cluster, directory):
    pods = Pods(make_cluster, directory, 1)
    lost, path = make_cluster(1).require_tokens(), f"{directory}/backup"
    leaked, leaked_id = lost.create_token("read kept")
    cairn(lost.node(1), "backup", "--all-stores", path)
    then = now()
    cairn(lost.node(1), "token", "revoke", leaked_id)
    cairn(lost.node(1), "backup", "--all-stores", path)
    pods.rclone("copy", path, REMOTE)
    assert "set restore.tokens" in pods.restore("--to", then, status=1)
    pods.restore("--to", then, "--drop-tokens")
    pods.last.start()
    eventually(lambda: pods.last.client().get("kept").status == 404, "the administrator's token works")
    assert pods.last.client().get("kept", headers=bearer(leaked)).status == 401


def test_a_failed_restore_says_so_and_can_be_corrected(make_cluster, directory):
    pods = Pods(make_cluster, directory, 1)
    assert "nothing was restored" in pods.restore(status=1)
    pods.fill_bucket()
    assert "restore.to" in pods.restore("--to", "2026-13-01T00:00:00Z", status=2)
    assert "nothing was restored" in pods.restore("--to", "2001-01-01T00:00:00Z", status=1)
    assert "has no store typo" in pods.restore("--skip-store=typo", status=1)
    os.mkdir(f"{pods.last.data_dir}/snapshot")
    assert "identity: missing" in pods.restore(status=1)
    os.mkdir(f"{pods.last.data_dir}/unfinished-restore")  # as after a kill
    pods.restore()
    assert "restored earlier" in pods.restore()
    check_data(pods.cluster.start().node(1))
