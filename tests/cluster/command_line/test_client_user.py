"""Commands that run for a long time with --user."""
import contextlib
import pathlib
import subprocess

import cluster as harness
import etcd
import leaks
import users
from cluster_backups import cairn, environment_of
from stores import eventually

PASSWORD = users.password_of("root")


@contextlib.contextmanager
def started(cluster, log, *words):
    """Yields the process, and a function that waits for a text in its output."""
    def has_printed(text):
        assert process.poll() is None, (words, log.read_text())
        return text in log.read_text()

    with leaks.watch(log).open("w") as output, subprocess.Popen(
            harness.dying_with_parent([harness.binary, *words]), stdin=subprocess.PIPE, stdout=output, stderr=output,
            env={**environment_of(cluster), "CAIRN_PASSWORD": PASSWORD}, start_new_session=True) as process:
        try:
            yield process, lambda text: eventually(lambda: has_printed(text), f"{words} prints {text}")
        finally:
            process.kill()


def test_commands_sign_in_when_authentication_is_enabled(make_cluster, directory):
    cluster, home = make_cluster(1, etcd=True), pathlib.Path(directory)
    node, child = cluster.nodes[0], ("--", harness.binary, "watch", "app/a")
    commands = (("watch", "app/a"), ("lock", "lock", "--ttl=6s", *child), ("elect", "leader", "me", *child),
                ("watch", "app/a", "--exec", "cat"), ("backup", "--follow", f"{home}/backup"))
    node.client().put("app/a", "open")
    with contextlib.ExitStack() as stack:
        *watches, (backup, wait_for_backup) = [
            stack.enter_context(started(cluster, home / str(number), name, "--user=root", *rest))
            for number, (name, *rest) in enumerate(commands)]
        wait_for_backup("full backup")
        for _, wait_for in watches:
            wait_for("open")
        root = users.protect(cluster)
        expiry = node.client().get("lock").json["expire"]
        eventually(lambda: node.client().get("lock").json["expire"] > expiry, "the lock is renewed")
        root.put("app/a", "protected")
        for _, wait_for in watches:
            wait_for("protected")
        backup.terminate()
        assert backup.wait() == 0
        cairn(cluster, "verify", home / "backup")


def test_a_wrong_password_ends_a_watch_once_it_is_needed(make_cluster, directory):
    cluster, log = make_cluster(1, etcd=True), pathlib.Path(directory, "log")
    cluster.nodes[0].client().put("a", "open")
    with started(cluster, log, "watch", "a", "--user=root:wrong") as (watch, wait_for):
        wait_for("open")
        users.enable(etcd.client(cluster.nodes[0]))
        assert watch.wait() == 1 and "password" in log.read_text(), log.read_text()


def test_the_password_leaves_the_process_list(make_cluster, directory):
    cluster, log, user = make_cluster(1), pathlib.Path(directory, "log"), f"root:{PASSWORD}"
    for words in (("lock", "a", "--user", user), ("lock", f"--user={user}", "b"), ("--user", user, "lock", "c")):
        with started(cluster, log, *words, "--", "sh", "-c", "echo begun; cat") as (process, wait_for):
            wait_for("begun")
            shown = subprocess.check_output(["ps", "-ww", "-o", "args", "-s", str(process.pid)], text=True)
            assert "root:" in shown and PASSWORD not in shown, shown


def test_a_watch_signs_in_each_time_that_authentication_is_enabled(make_cluster, directory):
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    users.enable(etcd.client(node))
    with started(cluster, pathlib.Path(directory, "log"), "watch", "a", "--user=root") as (_, wait_for):
        for value in ("first", "second", "third"):
            root = users.signed_in(node, "root")
            root.put("a", value)
            wait_for(value)
            root.call("AuthDisable")
            etcd.client(node).call("AuthEnable")
