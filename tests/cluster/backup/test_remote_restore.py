"""`cairn verify`, `restore` and `store restore` read an encrypted remote of rclone."""
import json
import pathlib
import re
import shutil
import time

from buckets import Bucket, counts
from cluster_backups import cairn, following, new_store, now, restore, wait_saved
from offsite import files_in
from program import needs
from stores import Store


def filled_bucket(make_cluster, directory):
    """`red` has two full backups, and changes after each. Also returns a time at which it had 2 of its 4 values."""
    cluster = make_cluster(1)
    bucket = Bucket(cluster, directory)
    red = new_store(cluster, "red")
    new_store(cluster, "blue")
    with following(cluster, bucket.local, "--all-stores"):
        wait_saved(cluster)
        red.write("a", "1")
        then = now()
        red.write("b", "2")
    cairn(cluster, "backup", "--all-stores", bucket.home / "single")
    shutil.copy(next(bucket.home.glob("single/stores/red/*/*.backup")), next(bucket.local.glob("stores/red/*")))
    with following(cluster, bucket.local, "--all-stores"):
        red.write("c", "the last value")
    bucket.upload()
    return bucket, then


def test_a_restore_fetches_only_what_it_needs(make_cluster, directory):
    bucket, then = filled_bucket(make_cluster, directory)
    before = files_in(bucket.objects)
    old_base, new_base = bucket.names("stores/red/*/*.backup")
    for options, values, unneeded in (((), 4, old_base), (("--to", then), 2, new_base)):
        expected = bucket.restore(*options, source=bucket.local)
        result = bucket.restore(*options)
        assert result.stdout == expected.stdout and counts(result) == {"default": 0, "red": values, "blue": 1}
        assert "fetching" in result.stderr and "warning" not in result.stderr
        assert unneeded not in bucket.logged("fetched") and bucket.logged("calls").count("copy") == 3
    bucket.run("store", "restore", "copy", "offsite:", "--from", "red", "--to", then)
    assert all(name.startswith(("stores/red/", "checkpoints/")) for name in bucket.logged("fetched"))
    assert bucket.names("stores/red/*/*.changes")[-1] not in bucket.logged("fetched")
    assert cairn(bucket.cluster, "get", "a", "--store", "copy").stdout.strip() == "1"
    assert "3 values" in bucket.run("store", "restore", "from-file", f"offsite:{new_base}").stdout
    assert "4 keys" in bucket.run("convert", "offsite:stores/red", "etcd.db", "--format", "etcd", "--allow-open").stdout
    assert bucket.run("verify", "offsite:").stdout == bucket.run("verify", "backup").stdout.replace("backup:", "offsite::")
    assert files_in(bucket.objects) == before
    (bucket.home / "single").rename(bucket.home / "offsite:")
    assert counts(bucket.restore())["red"] == 3 and not bucket.logged("calls")


def test_only_a_needed_object_fails_a_restore(make_cluster, directory):
    bucket, then = filled_bucket(make_cluster, directory)
    new_base = bucket.names("stores/red/*/*.backup")[-1]
    bucket.cut_short(new_base, *bucket.names("checkpoints/*")[1:])
    assert new_base in json.loads(bucket.run("verify", "offsite:", "--json").stdout)["warnings"][-1]
    result = bucket.restore()
    assert counts(result)["red"] == 4 and f"warning: offsite:/{new_base}" in result.stderr
    bucket.upload()
    bucket.cut_short(*(name for name in bucket.names("stores/red/*/*.changes")
                       if b"the last value" in (bucket.local / name).read_bytes()))
    assert re.search("archived or cut short.*each intact store", bucket.restore(status=1).stderr)
    bucket.run("store", "restore", "blue", "offsite:", "--replace")
    assert "--to" in bucket.run("store", "restore", "red", "offsite:", "--replace", status=1).stderr
    bucket.run("verify", "offsite:", status=1)
    assert counts(bucket.restore("--to", then))["red"] == 2


def test_a_remote_that_fails_is_no_damaged_backup(make_cluster, directory):
    bucket, _ = filled_bucket(make_cluster, directory)
    assert "downloads fail" in bucket.restore(status=2, FAULT="[[ $names == *red* ]] && exit 1").stderr
    assert "downloads fail" in bucket.run("verify", "offsite:", status=2, FAULT="[ $1 = copy ] && exit 1").stderr
    bucket.restore(status=2, FAULT="grep -q red fetched && exit 1")
    assert counts(bucket.restore(FAULT="[[ $names == *red* ]] && mkdir once && exit 1"))["red"] == 4
    for source, text in (("offsite:nothing", "empty or doesn't exist"), ("typo:", "can't be read"),
                         ("offsite:stores", "no backup directory")):
        assert text in bucket.restore(source=source, status=2).stderr
    assert "rclone is not on PATH" in bucket.restore(status=2, PATH="/nowhere").stderr
    assert "TMPDIR" in bucket.restore(status=2, TMPDIR="nowhere").stderr


def test_a_remote_has_deleted_stores_and_ignores_a_drill(make_cluster, directory):
    bucket, then = filled_bucket(make_cluster, directory)
    drill = restore(make_cluster, bucket.cluster, bucket.local)
    Store(drill, "red").write("d", "only in the drill")
    cairn(drill, "backup", "--all-stores", bucket.home / "drill")
    cairn(bucket.cluster, "store", "delete", "blue", "--force")
    with following(bucket.cluster, bucket.local, "--all-stores"):
        Store(bucket.cluster, "default").write("production", "goes on")
    for part in ("stores/red", "."):  # the drill's upload has begun, and then it is complete
        shutil.copytree(bucket.home / "drill" / part, bucket.local / part, dirs_exist_ok=True)
        bucket.upload()
        assert "4 values" in bucket.run("store", "restore", "red", "offsite:", "--replace").stdout
        assert counts(bucket.restore("--to", then)) == {"default": 0, "red": 2, "blue": 1}
    bucket.cut_short(*files_in(bucket.home / "drill"))
    assert counts(bucket.restore()) == {"default": 1, "red": 4}
    result = bucket.run("store", "restore", "red", "offsite:", "--replace")
    assert "4 values" in result.stdout and "older checkpoints" in result.stderr


def test_expired_objects_and_those_of_another_password_are_warnings(make_cluster, directory):
    bucket, _ = filled_bucket(make_cluster, directory)
    cairn(bucket.cluster, "store", "delete", "blue", "--force")
    with following(bucket.cluster, bucket.local, "--all-stores"):
        Store(bucket.cluster, "red").write("d", "later")
    (bucket.local / f"{time.time_ns()}.since").touch()  # as with --keep and a key that can't delete
    bucket.upload()
    bucket.cut_short(bucket.names("stores/red/*/*.backup")[0], *bucket.names("stores/blue/*/*"))
    assert "another password" in bucket.restore(source="other:", status=2).stderr
    bucket.rclone("copy", bucket.home / "single", "other:")
    report = bucket.run("verify", "offsite:").stdout
    assert "have expired" in report and "doesn't need the file" in report
    result = bucket.restore()
    assert counts(result) == {"default": 0, "red": 5} and "another password" in result.stderr


def test_a_killed_download_leaves_no_files(make_cluster, directory):
    bucket, _ = filled_bucket(make_cluster, directory)
    command = ("restore", "offsite:", "--data-dir", "data")
    bucket.run(*command, status=-9, FAULT="[[ $names == *red* ]] && cp -a tmp seen && kill -9 $PPID")
    seen, = (bucket.home / "seen").iterdir()
    assert seen.stat().st_mode & 0o777 == 0o700 and any(seen.rglob("*.backup"))
    seen.rename(bucket.temporary / seen.name)  # as after a power loss
    assert counts(bucket.run(*command))["red"] == 4


def test_a_restore_that_is_killed_while_it_writes_can_be_repeated(make_cluster, directory):
    needs("strace")
    cluster, backup = make_cluster(1), f"{directory}/backup"
    new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", backup)
    copy = make_cluster(1, start=False)
    node = copy.nodes[0]
    data = pathlib.Path(node.data_dir)
    command = ("restore", backup, "--data-dir", data, "--initial-cluster", copy.initial_cluster)
    for step in range(1, 30):
        kill = ("strace", "-o", "/dev/null", "-e", f"inject=/^rename:signal=KILL:when={step}")
        if cairn(cluster, *command, wrapper=kill, status=None).returncode != -9:
            break
        refusal = cairn(cluster, "serve", "--data-dir", data, "--http", f"{node.host}:{node.http_port}",
                        "--raft", copy.initial_cluster.split("=")[1], status=None)
        assert "restore a backup" in refusal.stderr
    assert step > 4 and "already contains data" in cairn(cluster, *command, status=2).stderr
    assert cairn(copy.start(), "get", "name", "--store", "red").stdout.strip() == "red"
    node.terminate()
    (data / "identity").unlink()
    (data / "unfinished-restore").mkdir()
    before = files_in(data)
    cairn(cluster, *command, status=2)
    assert files_in(data) == before, "a node's own data is never taken for an unfinished restore"
