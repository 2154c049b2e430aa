"""Backups of all stores, their age, --after, and backups that must not mislead."""
import datetime
import json
import os
import pathlib
import pty
import re
import shutil
import subprocess
import tempfile
import time

import cluster as harness
from client import bearer
from cluster_backups import ages, cairn, environment_of, following, listed, new_store, now, restore, try_restore, wait_saved
from stores import Store, eventually, expect


@harness.quick
def test_all_stores_come_back_as_they_were(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    path = pathlib.Path(directory, "all")
    token = cairn(cluster, "token", "create", "backups", "--backup", "--all-stores").stdout.strip()
    red = new_store(cluster, "red", "--max-bytes", "1MB").with_token()
    new_store(cluster, "idle")
    with following(cluster, path, "--all-stores", token=token):
        wait_saved(cluster)
        new_store(cluster, "gone")
        wait_saved(cluster)
        red.write("a", "then")
        then = now()
        red.write("a", "later")
    cairn(cluster, "store", "delete", "gone", "--force")
    cairn(cluster, "backup", "--all-stores", path, token=token)
    assert [file.suffix for file in path.glob("stores/idle/*/*")] == [".backup"]
    report = json.loads(cairn(cluster, "verify", path, "--json").stdout)
    assert {each["store"]: each["current"] for each in report["stores"]} == {
        "default": True, "gone": False, "idle": True, "red": True}
    assert "needs a time" in try_restore(cluster, path, "--to", "5", status=2).stderr

    copy = restore(make_cluster, cluster, path, "--to", then, "--keep-tokens", size=3 if harness.is_long_run else 1)
    assert Store(copy, "red", red.token).contents() == {"name": "red", "a": "then"}
    assert Store(copy, "gone").contents() == {"name": "gone"} and listed(copy.nodes[0], "max_bytes")["red"] == 10**6
    cairn(cluster, "store", "restore", "back", path, "--from", "gone")
    assert Store(cluster, "back").contents() == {"name": "gone"}
    assert "has no store nowhere" in cairn(cluster, "store", "restore", "nowhere", path, status=1).stderr

    # The backup goes on with the restored cluster, and keeps the past of the old one.
    Store(copy, "red").write("a", "restored")
    cairn(copy, "backup", "--all-stores", path, token=token)
    cairn(copy, "verify", path)
    without_tokens = restore(make_cluster, copy, path, "--drop-tokens")
    assert Store(without_tokens, "red").contents()["a"] == "restored"
    assert Store(without_tokens, "red").client().request("GET", "/v1/tokens").json["tokens"] == []
    cairn(without_tokens, "store", "restore", "red", path, "--replace", "--to", then, "--allow-open", "--yes")
    assert Store(without_tokens, "red").contents()["a"] == "then"


def test_a_token_for_all_stores_only_takes_backups(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    tenant = new_store(cluster, "red").with_token({"access": "backup"})
    token = cairn(cluster, "token", "create", "backups", "--backup", "--all-stores").stdout.strip()
    client = cluster.nodes[0].client()
    for store in ("default", "red"):
        for request in (("GET", "/v1/values/name", None), ("PUT", "/v1/values/a", {"value": "1"}),
                        ("POST", "/v1/tokens", {"name": "x", "grants": [{"access": "admin"}]}),
                        ("POST", "/v1/cluster/forget", {"before": 1}), ("DELETE", "/v1/stores/red", None)):
            expect(client.request(*request, {**bearer(token), "Cairn-Store": store}), 403)
    cairn(cluster, "token", "create", "x", "--backup", "--all-stores", "--store", "red", status=1)
    cairn(cluster, "token", "create", "x", "--backup", "--all-stores", "--read", "", status=2)
    cairn(cluster, "backup", "--all-stores", f"{directory}/all", token=tenant.token, status=1)
    other = {"ages_ms": {cluster.nodes[0].status()["founding_id"]: 0}}
    assert tenant.client().request("POST", "/v1/cluster/backup/confirm", other).json == {"confirmed": 0}
    cairn(cluster, "backup", f"{directory}/red", token=tenant.token)
    assert re.search(r"backup +\d+s old.*never backed up: default\n", cairn(cluster, "status").stdout)


def test_the_age_counts_what_is_stored_and_survives_restarts(make_cluster, directory):
    cluster = make_cluster()
    Store(cluster, "default").write("large", "x" * 200_000)
    cairn(cluster, "backup", "--follow", f"{directory}/full", wrapper=("prlimit", "--fsize=100000"), status=1)
    Store(cluster, "default").backup()
    for node in cluster.nodes:
        assert b"\ncairn_backup_age_seconds " not in node.client().request("GET", "/metrics").body
    eventually(lambda: "backup   never backed up" in cairn(cluster, "status").stdout, "the status says so")
    cairn(cluster, "backup", f"{directory}/file")
    cluster.nodes[0].take_snapshot()
    eventually(lambda: ages(cluster.nodes[0])["default"] >= 1, "the backup ages")
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    Store(cluster, "default").write("a", "1")
    for node in cluster.nodes:
        assert ages(node)["default"] >= 1
        assert b"\ncairn_backup_age_seconds " in node.client().request("GET", "/metrics").body


def test_the_age_waits_for_the_after_command(make_cluster, directory):
    cluster = make_cluster(1)
    new_store(cluster, "red")
    path, remote = pathlib.Path(directory, "all"), pathlib.Path(directory, "remote")
    with following(cluster, path, "--all-stores", "--after", f"cp -rt {remote} {path}", "--after-interval", "1ms") as log:
        eventually(lambda: "the command ended with status 1" in log.read_text(), "the copy fails")
        assert ages(cluster.nodes[0]) == {"default": None, "red": None}
        remote.mkdir()
        wait_saved(cluster)
    assert "store red: 1 value" in try_restore(cluster, remote / "all").stdout
    for options in (("--after", "true"), ("--follow", "--after", " "), ("--follow", "--after-interval", "1s"),
                    ("--all-stores", "--store", "red")):
        cairn(cluster, "backup", path, *options, status=2)
    assert "backup of all stores" in cairn(cluster, "backup", "--follow", path, "--store", "red", status=1).stderr


def check_rollback(make_cluster, directory, lost, written, *options, has_changes=True):
    cluster = make_cluster(1)
    node, store = cluster.nodes[0], Store(cluster, "default")
    path = pathlib.Path(tempfile.mkdtemp(dir=directory), "backup")

    def save():
        with following(cluster, path, *(options or ("--store", "default"))) as log:
            return log

    store.write("both", "1")
    if has_changes:
        save()
    node.pause()
    disk = shutil.copytree(node.data_dir, path.parent / "disk")
    node.resume()
    for number in range(lost):
        store.write(f"lost/{number}", "1")
    first, then = store.contents(), now()
    save()
    node.kill()
    shutil.rmtree(node.data_dir)
    shutil.move(disk, node.data_dir)
    # Times are exact to half a second, so after a shorter outage both pasts can show the time `then`.
    eventually(lambda: time.time() > datetime.datetime.fromisoformat(then).timestamp() + 0.6, "that time is over")
    cluster.start()
    for number in range(written):
        store.write(f"new/{number}", "1")
    assert "gone back" in save().read_text()
    cairn(cluster, "verify", path)
    for name, to, values in (("first", ("--to", then), first), ("second", (), store.contents())):
        cairn(cluster, "store", "restore", name, path, "--from", "default", *to)
        assert Store(cluster, name).contents() == values


def test_both_pasts_of_a_node_that_went_back_are_kept(make_cluster, directory):
    check_rollback(make_cluster, directory, 5, 20)


@harness.long
def test_every_kind_of_rollback_is_noticed(make_cluster, directory):
    for lost, written in ((1, 5), (2, 5), (20, 1), (5, 3)):
        for has_changes in (True, False):
            check_rollback(make_cluster, directory, lost, written, "--all-stores", has_changes=has_changes)


@harness.long
def test_slow_copies_are_complete(make_cluster, directory):
    cluster = make_cluster(1)
    red, path = new_store(cluster, "red"), pathlib.Path(directory, "all")
    seen = set()
    for number in range(19):
        red.write(str(number), "1")
        cairn(cluster, "backup", "--all-stores", path)
        seen |= set(path.rglob("*.*"))
        if number == 2:
            copy = shutil.copytree(path, pathlib.Path(directory, "copy"))
    assert all(file.exists() for file in seen)
    shutil.copytree(path / "checkpoints", copy / "checkpoints", dirs_exist_ok=True)
    assert "complete only up to" in cairn(cluster, "verify", copy).stdout
    earlier, newest = (try_restore(cluster, each).stdout for each in (copy, path))
    assert "store red: 4 values" in earlier and len(set(re.findall(r"new cluster (\w+)", earlier + newest))) == 2
    shutil.rmtree(copy / "stores/red")
    assert "the store red lacks files" in cairn(cluster, "verify", copy, status=1).stdout
    try_restore(cluster, copy, status=1)

    for file in seen:
        os.utime(file, (0, time.time() - 7200))
    cairn(cluster, "backup", "--all-stores", path)
    assert len(list(path.rglob("*.*"))) < 10 and "store red: 20 values" in try_restore(cluster, path).stdout


def test_an_expired_token_stays_expired(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    path = pathlib.Path(directory, "backup")
    with following(cluster, path):
        token, _ = cluster.create_token("write ", ttl="1s")
        eventually(lambda: cluster.nodes[0].client().get("a", headers=bearer(token)).status == 401, "the token expires")
    assert "Access tokens kept: 1." in try_restore(cluster, path, "--keep-tokens").stdout
    copy = restore(make_cluster, cluster, path, "--keep-tokens")
    expect(copy.nodes[0].client().put("a", "1", headers=bearer(token)), 401)


def test_a_backup_names_its_store(make_cluster, directory):
    cluster = make_cluster(1)
    target, file = new_store(cluster, "tenant-2"), pathlib.Path(directory, "file")
    file.write_bytes(new_store(cluster, "tenant-20").backup())
    assert "store tenant-20" in cairn(cluster, "verify", file).stdout
    replace = ["store", "restore", "tenant-2", file, "--replace"]
    keyboard, terminal = pty.openpty()
    with open(keyboard, "r+b", buffering=0) as screen, open(terminal, "rb"):
        screen.write(b"n\n")
        assert subprocess.call([harness.binary, *replace], stdin=terminal, stderr=terminal, env=environment_of(cluster)) == 1
        os.write(terminal, b"END")
        shown = b""
        while b"END" not in shown:  # a terminal delivers its output in parts
            shown += screen.read(4096)
        assert b"[y/N]" in shown and target.contents() == {"name": "tenant-2"}
    assert "the backup has the store tenant-20" in cairn(cluster, *replace, status=1).stderr
    assert "warning" not in cairn(cluster, *replace, "--from", "tenant-20").stderr
    cairn(cluster, *replace, "--from", "other", status=1)


def test_the_backup_of_a_deleted_store_stays(make_cluster, directory):
    cluster = make_cluster(1)
    new_store(cluster, "red")
    cairn(cluster, "backup", f"{directory}/file")
    cairn(cluster, "store", "delete", "red", "--force")
    cairn(cluster, "store", "create", "red")
    assert ["stays as" in cairn(cluster, "backup", f"{directory}/file").stderr for _ in range(2)] == [True, False]
    [kept] = pathlib.Path(directory).glob("file.stores/red.backup.*")
    wait_saved(cluster)
    cairn(cluster, "store", "restore", "red", kept, "--replace")
    assert "never backed up: red\n" in cairn(cluster, "status").stdout
    assert Store(cluster, "red").contents() == {"name": "red"}


@harness.long
def test_the_backup_goes_on_after_forget_replace_and_recovery(make_cluster, directory):
    cluster = make_cluster(1)
    node, red, path = cluster.nodes[0], new_store(cluster, "red"), pathlib.Path(directory, "all")
    cairn(cluster, "backup", "--all-stores", path)
    expect(red.client().request("POST", "/v1/cluster/forget", {"before": str(red.write("a", "1"))}), 200)
    with following(cluster, path, "--all-stores"):
        eventually(lambda: len(list(path.glob("stores/red/*/*.backup"))) == 2, "a new full backup")
        cairn(cluster, "store", "restore", "red", path, "--replace")
        wait_saved(cluster)
        node.terminate()
        cairn(cluster, "recover", "--data-dir", node.data_dir, "--yes")
        cluster.start()
        red.write("b", "1")
        wait_saved(cluster)
    assert "erased: after" in cairn(cluster, "verify", path).stdout
    with following(cluster, path, "--all-stores", "--keep", "1s"):
        eventually(lambda: len(list(path.glob("stores/*/generation-*"))) == 2, "the old generations expire")
    assert "store red: 3 values" in try_restore(cluster, path).stdout


@harness.long
def test_a_single_backup_of_all_stores_needs_no_history(make_cluster, directory):
    cluster = make_cluster(1, options=["--history", "0"])
    red, path = new_store(cluster, "red"), pathlib.Path(directory, "all")
    for count in (2, 3):
        red.write(str(count), "1")
        cairn(cluster, "backup", "--all-stores", path)
        assert f"store red: {count} values" in try_restore(cluster, path).stdout
    cairn(cluster, "verify", path)


def test_what_a_restore_would_lose_or_revive_is_reported(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    path = pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", path)
    new_store(cluster, "gone")
    cairn(cluster, "store", "delete", "gone", "--force")
    for value in "12":
        red.write("a", value)
        cairn(cluster, "backup", "--all-stores", path)
    assert "the store gone has no files" in cairn(cluster, "verify", path).stdout
    min(path.glob("stores/red/*/*.changes"), key=os.path.getmtime).unlink()
    assert "lacks files of the store red" in try_restore(cluster, path, status=1).stderr

    token, token_id = cluster.create_token("write ", ttl=f"{harness.slowness}s")
    file = pathlib.Path(directory, "file")
    file.write_bytes(Store(cluster, "default").backup())
    eventually(lambda: cluster.nodes[0].client().get("a", headers=bearer(token)).status == 401, "the token expires")
    assert re.search(f"have expired since the backup.*{token_id}", try_restore(cluster, file, "--keep-tokens").stderr)


def test_the_backup_of_one_store_is_not_mixed_with_others(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "one")
    with following(cluster, path, "--store", "default"):
        wait_saved(cluster)
    files = sorted(path.rglob("*"))
    assert "has the backup of one store" in cairn(cluster, "backup", "--all-stores", path, status=1).stderr
    assert sorted(path.rglob("*")) == files

    base = next(path.glob("*.backup"))
    shutil.copy(base, path / f"{int(base.name[:16], 16) ^ 1:016x}{base.name[16:]}")
    result = try_restore(cluster, path, status=None)
    assert result.returncode != 0 and "has backups of two clusters" in result.stderr, result
    foreign = next(pattern for pattern in re.findall(r"\w{16}-\*", result.stderr) if not base.match(pattern))
    for file in path.glob(foreign):
        file.rename(pathlib.Path(directory, file.name))
    try_restore(cluster, path)


def test_changes_under_a_wrong_name_are_not_restored(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    for value in "123":
        red.write("a", value)
        cairn(cluster, "backup", "--all-stores", path)
    files = sorted(path.glob("stores/red/*/*.changes"), key=os.path.getsize)
    for other in files[:-1]:  # its checksum is right, so only its range shows the mistake
        shutil.copy(files[-1], other)
    assert "does not match the file name" in cairn(cluster, "verify", path, status=1).stdout
    try_restore(cluster, path, status=1)
