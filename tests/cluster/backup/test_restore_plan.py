"""`cairn verify`, `restore` and `store restore` agree about a damaged backup, in a directory and in a remote."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import time

import cluster as harness
from buckets import Bucket, counts
from cluster_backups import cairn, environment_of, following, new_store, now, wait_saved
from offsite import files_in, write_checkpoint
from rejoining import wait_for_refusal
from stand_in import proxy
from stores import Store, eventually


def saved_twice(make_cluster, directory, needs_encryption=False):
    """The first backup has 1 value of `red` and of `blue`, and the second 100 and 2."""
    cluster = make_cluster(1)
    bucket = Bucket(cluster, directory, needs_encryption)
    red, blue = new_store(cluster, "red"), new_store(cluster, "blue")
    cairn(cluster, "backup", "--all-stores", bucket.local)
    for number in range(99):
        red.write(str(number), "1")
    blue.write("second", "1")
    cairn(cluster, "backup", "--all-stores", bucket.local)
    return bucket


def sources(bucket):
    bucket.upload()
    return bucket.local, "offsite:"


def verdicts(bucket, source, *options, status=0):
    report = json.loads(bucket.run("verify", source, "--json", *options, status=status).stdout)
    return {store["store"]: store["verdict"] for store in report["stores"]}


def test_a_damaged_checkpoint_loses_nothing(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    for name in reversed(bucket.names("checkpoints/*")):
        os.truncate(bucket.local / name, 12)
        for source in sources(bucket):
            result = bucket.restore(source=source)
            assert counts(result) == {"default": 0, "red": 100, "blue": 2} and name in result.stderr
            assert "100 values" in bucket.run("store", "restore", "red", source, "--replace").stdout
            assert "unreadable" not in verdicts(bucket, source, "--quick").values()
            assert "CORRUPT" in bucket.run("verify", source, status=1).stdout
    shutil.rmtree(bucket.local / "stores/blue")  # without a checkpoint, nothing shows that it had no backup yet
    assert "--skip-store blue" in bucket.restore(source=bucket.local, status=1).stderr


def test_a_damaged_checkpoint_hides_no_lost_file(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    red, blue = Store(bucket.cluster, "red"), Store(bucket.cluster, "blue")
    red.client().put("brief", "", ttl="3s")
    blue.write("lost", "1")
    eventually(lambda: red.client().get("brief").status == 404, "more time has passed than a round takes")
    cairn(bucket.cluster, "backup", "--all-stores", bucket.local)
    (bucket.local / bucket.names("stores/blue/*/*.changes")[-1]).unlink()
    os.truncate(bucket.local / bucket.names("checkpoints/*")[-1], 12)
    stderr = bucket.restore(source=bucket.local).stderr
    assert "the store blue is stale" in stderr and "the store red is stale" not in stderr, stderr


def test_an_unfinished_copy_restores_one_moment_and_names_what_is_newer(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    (bucket.local / bucket.names("stores/blue/*/*.changes")[-1]).unlink()
    for source in sources(bucket):
        result = bucket.restore(source=source)
        assert counts(result) == {"default": 0, "red": 1, "blue": 1} and "complete only up to" in result.stderr
        assert verdicts(bucket, source, "--quick") == {"default": "current", "red": "stale", "blue": "stale"}
        assert counts(bucket.restore("--skip-store", "blue", source=source)) == {"default": 0, "red": 100}
    (bucket.local / bucket.names("checkpoints/*")[-1]).unlink()
    assert "the store red is stale" in bucket.restore(source=bucket.local).stderr


def test_a_lost_file_takes_the_other_stores_back_by_no_more_than_a_copy_takes(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    (bucket.local / bucket.names("stores/blue/*/*.changes")[-1]).unlink()
    newest = bucket.local / bucket.names("checkpoints/*")[-1]
    shutil.copy(newest, newest.with_stem(str(int(newest.stem) + 2 * 3_600_000)))
    assert "--skip-store blue" in bucket.restore(source=bucket.local, status=1).stderr


def test_a_store_whose_backup_has_stopped_is_named(make_cluster, directory):
    """test_old_release.py has the same with a real backup that stops."""
    bucket = saved_twice(make_cluster, directory, needs_encryption=True)
    later = now()
    write_checkpoint(bucket.local, later_s=5, stopped={"red"})
    for source in sources(bucket):
        replace = ("store", "restore", "red", source, "--replace", "--yes")
        for result in (bucket.restore(source=source), bucket.run(*replace)):
            assert result.stderr.count("is stale") == 1 and "the store red is stale, with its data of 20" in result.stderr
        for options in ((), ("--quick",)):
            assert verdicts(bucket, source, *options) == {"default": "current", "red": "stale", "blue": "current"}
        assert "--skip-store red" in bucket.restore("--to", later, source=source, status=2).stderr
    write_checkpoint(bucket.local, later_s=120, stopped={"default"})
    assert "the store default is stale" in bucket.restore(source=bucket.local).stderr


def test_unreadable_stores_can_be_skipped(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    new_store(bucket.cluster, "green")
    cairn(bucket.cluster, "backup", "--all-stores", bucket.local)
    os.truncate(bucket.local / bucket.names("stores/red/*/*.backup")[0], 100)
    (bucket.local / bucket.names("stores/blue/*/*.backup")[0]).unlink()
    skips = ("--skip-store", "blue", "--skip-store", "red")
    for source in sources(bucket):
        assert " ".join(skips) in bucket.restore(source=source, status=1).stderr
        assert verdicts(bucket, source, "--quick", status=1) == {
            "default": "current", "green": "current", "red": "unreadable", "blue": "unreadable"}
        assert verdicts(bucket, source, *skips) == {"default": "current", "green": "current"}
        result = bucket.restore(*skips, source=source)
        assert counts(result) == {"default": 0, "green": 1} and "red is left out" in result.stderr
    assert not any("/red/" in name for name in bucket.logged("fetched"))
    for name, source in (("typo", bucket.local), ("default", bucket.local), ("red", bucket.local / "stores/green")):
        assert "--skip-store" in bucket.restore("--skip-store", name, source=source, status=2).stderr

    copy = make_cluster(1, start=False)
    bucket.run("restore", "offsite:", *skips, "--data-dir", copy.nodes[0].data_dir,
               "--initial-cluster", copy.initial_cluster)
    assert new_store(copy.start(), "red").contents() == Store(copy, "red").contents() == {"name": "red"}


def test_a_quick_check_fetches_what_the_restore_does(make_cluster, directory):
    bucket = saved_twice(make_cluster, directory)
    then = now()
    for _ in range(2):
        cairn(bucket.cluster, "backup", "--all-stores", bucket.local)
        cairn(bucket.cluster, "store", "restore", "red", bucket.local, "--replace")
    cairn(bucket.cluster, "backup", "--all-stores", bucket.local)
    bucket.upload()
    for verify, restore in ((("--quick",), ()), (("--to", then), ("--to", then, "--drop-tokens"))):
        bucket.restore(*restore)
        needed = set(bucket.logged("fetched"))
        output = bucket.run("verify", "offsite:", *verify).stdout
        assert set(bucket.logged("fetched")) == needed, (verify, set(bucket.logged("fetched")) ^ needed)
        assert needed < set(files_in(bucket.local)), (verify, needed)
        assert "store red: current" in output and "the whole cluster has files" in output and "were not checked" in output
    # Without --drop-tokens, the restore also reads the end of `default`, which may have got its first token later.
    bucket.restore("--to", then)
    assert set(bucket.logged("fetched")) == needed | set(bucket.names("stores/default/*/*"))
    assert "doesn't reach that far" in bucket.run("verify", "offsite:", "--to", "1h", status=2).stdout
    # Without its fraction, a time could look like the last one that the backup has.
    assert ":05.250 " in bucket.run("verify", "offsite:", "--to", "2020-01-02T03:04:05.250Z", status=2).stdout
    assert "the store: current" in bucket.run("verify", bucket.local / "stores/red", "--quick").stdout


def test_files_that_an_old_release_has_expired_leave_no_hole(make_cluster, directory):
    """Such a release deletes what precedes a full backup, and keeps the old .since file."""
    cluster = make_cluster(1)
    path, single = pathlib.Path(directory, "all"), pathlib.Path(directory, "single")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        red = new_store(cluster, "red")
        wait_saved(cluster)
        red.client().put("brief", "", ttl="6s")
        eventually(lambda: red.client().get("brief").status == 404, "more time has passed than a follower needs")
        index = red.write("a", "1")
        cairn(cluster, "backup", "--all-stores", single)
        red.write("b", "1")
    generation, = path.glob("stores/red/*")
    old_base, = generation.glob("*.backup")
    shutil.copy(next(single.glob("stores/red/*/*.backup")), generation)
    old_base.unlink()
    assert "problem: a hole" in cairn(cluster, "verify", path, status=1).stdout
    for file in generation.glob("*.changes"):
        if int(file.name.split("-")[2]) < index:
            file.unlink()
    assert "warning: the store red is missing" in cairn(cluster, "verify", path).stdout


def test_the_name_of_a_remote_is_no_local_path(make_cluster, directory):
    bucket = Bucket(make_cluster(1), directory)
    for path, meant in (("offsite", "offsite:,"), ("offsite/prod", "offsite:prod,")):
        assert meant in bucket.run("backup", "--all-stores", "backup", "--copy-to", path, status=2).stderr
    for options in ((), ("--all-stores",)):
        assert "--copy-to" in bucket.run("backup", "offsite:", *options, status=2).stderr
    assert not any(bucket.home.glob("offsite*")) and not bucket.local.exists()
    assert "warning" not in bucket.run("backup", "--all-stores", "backup", "--copy-to", "./offsite").stderr
    assert "write folder:" in bucket.run("backup", "--all-stores", "backup", "--copy-to", "folder", status=2).stderr
    bucket.run("verify", "offsite")
    assert "remote" in bucket.run("convert", "backup", "offsite:etcd.db", "--format", "etcd", status=2).stderr
    bucket.run("backup", "at-12:30")


def test_two_backups_with_their_own_passwords_share_a_bucket(make_cluster, directory):
    bucket = Bucket(make_cluster(1), directory)
    bucket.run("backup", "--all-stores", "offsite-backup", "--copy-to", "offsite:prod")
    before = files_in(bucket.objects)
    refused = bucket.run("backup", "--all-stores", "other-backup", "--copy-to", "other:prod", status=1)
    assert "own folder" in refused.stderr and files_in(bucket.objects) == before
    # A backup that is in the bucket already goes on. A new one gets its own folder.
    bucket.run("backup", "--all-stores", "other-backup")
    bucket.rclone("copy", bucket.home / "other-backup", "other:other")
    bucket.rclone("config", "create", "third", "crypt", f"remote={bucket.objects}/third", "password=third", "--obscure")
    for name, path in (("offsite", "prod"), ("other", "other"), ("third", "")):
        new_store(bucket.cluster, name)
        bucket.run("backup", "--all-stores", f"{name}-backup", "--copy-to", f"{name}:{path}")
        assert name in counts(bucket.restore(source=f"{name}:{path}"))
    bucket.rclone("config", "update", "other", "password=changed", "--obscure")
    before = files_in(bucket.objects)
    changed = bucket.run("backup", "--all-stores", "other-backup", "--copy-to", "other:other", status=1)
    assert "encrypted with another password" in changed.stderr and files_in(bucket.objects) == before


def test_nodes_start_with_their_settings_unchanged(make_cluster, directory):
    """Node 4 has replaced node 3, so it has --join, while the others still list node 3."""
    old, path = make_cluster(3), pathlib.Path(directory, "all")
    new_store(old, "red")
    cairn(old, "backup", "--all-stores", path)
    for first in (0, 2):
        new = make_cluster(3, start=False)
        new.nodes[2] = harness.Node(new, 4)
        configs = {node: pathlib.Path(directory, f"{node.id}.toml") for node in new.nodes}
        for node, config in configs.items():
            last = 'join = "127.0.0.1:1"' if node.id == 4 else f'initial-cluster = "{new.initial_cluster}"'
            config.write_text(f'id = {node.id}\ndata-dir = "{node.data_dir}"\nraft = "{node.raft_address}"\n'
                              f'http = "{node.host}:{node.http_port}"\n{last}\n')
        restored = new.nodes[first]
        cairn(old, "restore", path, "--config", configs[restored])
        for node in sorted(new.nodes, key=lambda each, last=restored: each is last):  # the empty ones start first
            if node is not restored:
                cairn(old, "restore", "--config", configs[node], "--join", f"{restored.host}:{restored.http_port}")
            node.run([harness.binary, "serve", "--config", str(configs[node])], harness.clean_environment())
        new.wait_ready(timeout=30)
        eventually(lambda n=restored: [each["role"] for each in n.status()["members"]] == ["voter"] * 3, "all vote")
        for node in new.nodes:
            node.terminate()
        cairn(old, "restore", "--config", configs[restored], "--join", "127.0.0.1:1", status=2)
        for node in new.nodes:
            node.run([harness.binary, "serve", "--config", str(configs[node])], harness.clean_environment())
        new.wait_ready(timeout=30)
        assert Store(new, "red").contents() == {"name": "red"}
    for words in ((), (path, "--join", "127.0.0.1:1"), (path, "--config", "missing.toml")):
        cairn(old, "restore", *words, "--data-dir", f"{directory}/unused", status=2)
    for text, cause in (('data_dir = "a"', "data-dir?"), ('id = 9\ninitial-cluster = "1=a:1"', "node 9"),
                        ('raft = "0.0.0.0:7080"', "advertise-raft")):
        configs[restored].write_text(text)
        assert cause in cairn(old, "restore", path, "--config", configs[restored], status=2).stderr


def test_a_node_that_is_to_join_creates_no_cluster(make_cluster):
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]
    cairn(cluster, "restore", "--data-dir", node.data_dir, "--join", f"127.0.0.1:{harness.free_port()}")
    node.start()
    wait_for_refusal(node, "It waits for its cluster")


def test_a_lost_terminal_ends_a_backup_cleanly(make_cluster, directory):
    cluster, file, path = make_cluster(1), pathlib.Path(directory, "file"), pathlib.Path(directory, "all")
    for number in (signal.SIGHUP, signal.SIGINT):
        def interrupt(_request, sent=number):
            process.send_signal(sent)
            return process.wait()

        with proxy(cluster.nodes[0], interrupt) as slow, subprocess.Popen(
                [harness.binary, "backup", file, "--endpoint", f"127.0.0.1:{slow.port}"], env=environment_of(cluster),
                preexec_fn=lambda sent=number: signal.signal(sent, signal.SIG_DFL)) as process:
            assert process.wait() == -number and not os.listdir(directory)
    with subprocess.Popen(harness.dying_with_parent([harness.binary, "backup", "--follow", "--all-stores", str(path)]),
                          env=environment_of(cluster), stdout=subprocess.DEVNULL,
                          preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL)) as follower:
        eventually(lambda: any(path.glob("checkpoints/*")), "the backup runs")
        Store(cluster, "default").write("last", str(time.time()))
        follower.send_signal(signal.SIGHUP)
        assert follower.wait() == 0
    assert "1 value" in cairn(cluster, "store", "restore", "copy", path, "--from", "default").stdout
    editor = ("setsid", "-w", "env", "--default-signal=HUP", f"TMPDIR={directory}", "VISUAL=kill -HUP 0; true")
    assert "the editor failed" in cairn(cluster, "edit", "last", wrapper=editor, status=1).stderr
    assert os.listdir(directory) == ["all"]
