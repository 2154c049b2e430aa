"""`cairn kubernetes`, without Kubernetes."""
import hashlib
import os
import pathlib
import time

from offsite import Service
from program import run
from rejoining import eventually, wait_for_voters


def hook(node, step, *options, replicas=3, status=0):
    """The nodes' address is 127.0.0.1, so its last parts serve as the domain."""
    checksum = ["--checksum", "new"] if step == "pre" else []
    done = run("kubernetes", f"{step}-upgrade", "--endpoint", f"{node.host}:{node.http_port}", "--domain", "0.0.1",
               "--replicas", str(replicas), *checksum, *options, timeout=120)
    assert done.returncode == status, done
    return done.stdout + done.stderr


def stop(cluster, node_id):
    cluster.node(node_id).kill()
    eventually(lambda: cluster.leader().status()["members"][node_id - 1]["state"] == "unreachable", "the node is missed")


def test_only_a_restart_that_keeps_the_majority_is_allowed(make_cluster):
    cluster = make_cluster(3)
    node = cluster.node(2)
    assert "leader" in hook(node, "pre")
    stop(cluster, 1)
    assert "restart node 3 while node 1 is not ready" in hook(node, "pre", "--timeout", "2s", "--applied", "3:old", status=1)
    assert "No pod stops" in hook(node, "pre", "--applied", "3:new")
    cluster.node(1).start()
    wait_for_voters(cluster.nodes)
    stop(cluster, 3)
    assert "unreachable" in hook(node, "pre")
    cluster.node(1).kill()
    eventually(lambda: not node.status()["leader"], "the leader is gone")
    assert "No node is ready" in hook(cluster.node(1), "pre", "--timeout", "2s", "--pods", f"{node.host}:{node.http_port}")


def test_no_response_allows_only_an_installation(make_cluster):
    silent, unknown = make_cluster(1, start=False).node(1), "$(REPLICAS):$(CHECKSUM)"
    for options in (["--applied", "3:old"], ["--applied", unknown, "--installed"]):
        error = hook(silent, "pre", "--timeout", "100ms", *options, status=1)
        assert "no node responds" in error and "--no-hooks" in error and "upgradeHooks.enabled=false" in error
    assert "isn't installed yet" in hook(silent, "pre", "--timeout", "100ms", "--applied", unknown)
    pod = make_cluster(1).node(1)
    error = hook(silent, "pre", "--timeout", "2s", "--pods", f"{pod.host}:{pod.http_port}", status=1)
    assert "Service doesn't respond" in error


def test_a_running_cluster_refuses_a_new_restore(make_cluster):
    node, options = make_cluster(1).node(1), ("--restore", "noon", "--applied-restore")
    for applied in ("none,none", "morning,$(FINISHED)"):
        assert "restore.enabled=false" in hook(node, "pre", *options, applied, replicas=1, status=1)
    for applied in ("noon,none", "none,noon", "$(APPLIED),$(FINISHED)"):
        assert "leader" in hook(node, "pre", *options, applied, replicas=1)


def test_members_leave_only_if_a_majority_stays(make_cluster):
    cluster = make_cluster(5, ["--rejoin"])
    wait_for_voters(cluster.nodes)
    node = cluster.node(2)
    stop(cluster, 1)
    assert "unreachable" in hook(node, "pre", replicas=5)
    assert "only 2 of 5 voters" in hook(node, "pre", "--timeout", "2s", "--applied", "5:new", status=1)
    hook(node, "post", "--first-id", "2", replicas=4)
    wait_for_voters(cluster.nodes[1:])
    hook(node, "pre", "--first-id", "2", "--applied", "4:new")
    wait_for_voters(cluster.nodes[1:4])


def test_missing_and_outdated_secrets(make_cluster, directory):
    node, path, token = make_cluster(1, start=False).node(1), pathlib.Path(directory, "token"), "t" * 40
    assert "don't exist yet" in hook(node, "pre", "--token-file", path, "--applied", "$(REPLICAS):$(CHECKSUM)")
    assert "--token-file" in hook(node, "pre", "--token-file", path, "--applied", "3:old", status=2)
    path.touch(0o600)
    path.write_text(token + "\n")
    options = ("--token-file", path, "--applied", "3:new", "--token-sha256")
    assert "No pod stops" in hook(node, "pre", *options, hashlib.sha256(token.encode()).hexdigest())
    assert "older one" in hook(node, "pre", *options, "0" * 64, status=1)


def test_a_backup_is_ready_only_while_it_uploads(make_cluster, directory):
    def probe(*options):
        return run("kubernetes", "check-backup", stamp, *options).returncode

    stamp = f"{directory}/stamp"
    service = Service(make_cluster(1), f"{directory}/service", f"{directory}/remote", "--stamp-file", stamp)
    service.set_fault("[ $call != upload ] || exit 1")
    with service.start():
        service.wait_for_log("rclone copy")
        assert probe() == 5
        service.set_fault("")
        eventually(lambda: probe() == 0, "the backup is ready")
    os.utime(stamp, (time.time() - 600,) * 2)
    assert (probe(), probe("--interval", "1h")) == (5, 0)
