"""Long-running commands follow their token file."""
import contextlib
import pathlib
from typing import Any

import cluster as harness
from cluster_backups import cairn
from long_commands import replace, started
from stores import eventually


def new_token(cluster: Any, name: str) -> str:
    return str(cairn(cluster, "token", "create", name, "--admin").stdout.strip())


def test_running_commands_follow_their_token_file(make_cluster: Any, directory: str) -> None:
    cluster, home = make_cluster(1).require_tokens(), pathlib.Path(directory)
    client, path, child = cluster.nodes[0].client(), home / "rotating", ("--", harness.binary, "watch", "app/a")
    commands = (("events", "app/a"), ("watch", "app/a"), ("lock", "lock", "--ttl=20s", *child),
                ("elect", "leader", "me", *child), ("watch", "app/a", "--exec", "cat"),
                ("run", "app/", "--restart", "--", "sh", "-c", "echo $A; exec sleep 600"),
                ("backup", "--follow", f"{home}/backup"))
    replace(path, new_token(cluster, "first"))
    with contextlib.ExitStack() as stack:
        client.put("app/a", "zero")
        *watches, (backup, wait_for_backup) = [
            stack.enter_context(started(cluster, home / str(number), *words, CAIRN_TOKEN_FILE=str(path)))
            for number, words in enumerate(commands)]
        wait_for_backup("full backup")
        eventually(lambda: client.put("app/a", "ready") and "ready" in (home / "0").read_text(), "the events start")

        def expect_everywhere(value: str) -> None:
            for _, wait_for in watches:
                wait_for(value)

        expect_everywhere("ready")
        replace(path, new_token(cluster, "second"))
        cairn(cluster, "token", "revoke", "first")
        client.put("app/a", "after the first")
        expect_everywhere("after the first")
        # This time the new token is late, and the file is empty meanwhile.
        third = new_token(cluster, "third")
        replace(path, "")
        cairn(cluster, "token", "revoke", "second")
        client.put("app/a", "in between")
        client.put("app/a", "after the second")
        wait_for_backup("has no new token")
        replace(path, third)
        expect_everywhere("after the second")
        assert (home / "0").read_text().count("in between") == 1
        backup.terminate()
        assert backup.wait() == 0
        cairn(cluster, "verify", home / "backup")


def test_a_revoked_token_ends_a_watch_and_run_reports_it(make_cluster: Any, directory: str) -> None:
    cluster, home = make_cluster(1).require_tokens(), pathlib.Path(directory)
    client, path = cluster.nodes[0].client(), home / "rotating"
    options = ("--timeout=2s", f"--token-file={path}")
    client.put("app/a", "before")
    replace(path, new_token(cluster, "first"))
    with started(cluster, home / "watch", "watch", "app/a", *options) as (watch, wait_for_watch), \
            started(cluster, home / "run", "run", "app/", "--restart", *options, "--",
                    "sh", "-c", "echo $A; exec sleep 600") as (_, wait_for_run):
        wait_for_watch("before")
        wait_for_run("before")
        cairn(cluster, "token", "revoke", "first")
        client.put("app/a", "after")
        assert watch.wait(20 * harness.slowness) == 1
        wait_for_run("can't follow changes")
        replace(path, new_token(cluster, "second"))
        wait_for_run("following changes again")
        wait_for_run("after\n")
