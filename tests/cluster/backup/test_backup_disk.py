"""A backup whose own disk is full deletes what has expired before it writes."""
import json
import pathlib
import shutil
import types

from buckets import counts
from cluster_backups import cairn, following, new_store, try_restore
from disks import BIG, small_disk
from offsite import files_in
from program import needs
from stores import Store, eventually


def write_large_value(store, path):
    index = store.write("large", BIG)
    eventually(lambda: any(int(file.name.split("-")[-2]) >= index for file in path.glob(f"stores/{store.name}/*/*-*-*")),
               "the backup has the value")


def check_full_disk(cluster, disk, options, expire):
    """`expire(path)` runs beside the backup, and leaves large files that a short --keep doesn't need."""
    path, default = pathlib.Path(f"{disk.path}-link"), Store(cluster, "default")
    pathlib.Path(disk.path, "all").mkdir()
    path.symlink_to(f"{disk.path}/all")  # so that the log beside it is on another disk
    for count in (1, 2):
        with following(cluster, path, "--all-stores", *options):
            expire(path)
        with following(cluster, path, "--all-stores", *options):
            default.write("covered", str(count))
        default.write(f"unsaved-{count}", "1")
        disk.fill()
        before = {name for name in files_in(path) if name.startswith("stores/")}
        refused = cairn(cluster, "backup", "--follow", "--all-stores", path, "--keep", "7d", *options, status=1)
        assert "No space left on device" in refused.stderr and before <= files_in(path).keys()
        newest = max(path.glob("checkpoints/*"))
        with following(cluster, path, "--all-stores", "--keep", "1ms", *options):
            eventually(lambda last=newest: max(path.glob("checkpoints/*")) > last, "the backup continues")
        assert "restart with a shorter --keep" in refused.stderr
        disk.empty()
        for source in (path, *options[1:]):
            assert json.loads(cairn(cluster, "verify", source, "--json").stdout)["sound"]
        result = try_restore(cluster, path)
        assert counts(result)["default"] == 1 + count and "warning" not in result.stderr, result


def backup_disk(directory):
    return small_disk(types.SimpleNamespace(data_dir=f"{directory}/small", running=False), "tmpfs", 64)


def test_a_shorter_keep_frees_the_files_of_a_deleted_store(make_cluster, directory):
    needs("rclone")
    cluster, copy = make_cluster(1), pathlib.Path(directory, "copy")

    def delete_a_store(path):
        store = new_store(cluster, "large")
        write_large_value(store, path)
        store.delete()

    with backup_disk(directory) as disk:
        check_full_disk(cluster, disk, ("--copy-to", str(copy)), delete_a_store)


def test_a_shorter_keep_prunes_the_last_store_before_the_first_one_writes(make_cluster, directory):
    cluster, single = make_cluster(1), pathlib.Path(directory, "single")
    store = new_store(cluster, "zebra")

    def supersede_a_large_value(path):
        write_large_value(store, path)
        store.write("large", "small")
        cairn(cluster, "backup", "--all-stores", single)
        generation, = path.glob("stores/zebra/*")
        shutil.copy(next(single.glob("stores/zebra/*/*.backup")), generation)  # the service takes one each day
        shutil.rmtree(single)

    with backup_disk(directory) as disk:
        check_full_disk(cluster, disk, (), supersede_a_large_value)


def test_a_shorter_keep_deletes_nothing_of_another_cluster(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    store = new_store(cluster, "gone")
    cairn(cluster, "backup", "--all-stores", path)
    store.delete()
    cairn(cluster, "backup", "--all-stores", path)
    before = files_in(path)
    refused = cairn(make_cluster(1), "backup", "--follow", "--all-stores", path, "--keep", "1ms", status=1)
    assert "another cluster" in refused.stderr and files_in(path) == before
