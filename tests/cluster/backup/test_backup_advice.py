"""What a message about a backup advises works."""
import pathlib
import re
import shutil

from buckets import counts
from cluster_backups import cairn, new_store, restore, try_restore
from offsite import write_checkpoint
from stores import Store


def test_an_ignored_cluster_can_be_restored_as_the_warning_says(make_cluster, directory):
    original, path, aside = make_cluster(1), pathlib.Path(directory, "all"), pathlib.Path(directory, "drill")
    red = new_store(original, "red")
    cairn(original, "backup", "--all-stores", path)
    drill = restore(make_cluster, original, path)
    Store(drill, "default").write("drill", "1")
    for name in "ab":
        Store(drill, "red").write(name, "1")
    shutil.copytree(path, aside)
    cairn(drill, "backup", "--all-stores", aside)
    red.write("original", "1")
    cairn(original, "backup", "--all-stores", path)
    write_checkpoint(path, later_s=2 * 3600, stopped=set())  # the original runs on
    shutil.copytree(aside, path, dirs_exist_ok=True)  # as in a remote that both have used
    result = try_restore(original, path)
    assert counts(result) == {"default": 0, "red": 2}

    first, last = re.search(r"generations before (\S+) and the checkpoints after (\d+)", result.stderr).groups()
    for generation in path.glob("stores/default/*"):
        if generation < pathlib.Path(first):
            shutil.rmtree(generation)
    for checkpoint in path.glob("checkpoints/*"):
        if int(checkpoint.stem) > int(last):
            checkpoint.unlink()
    result = try_restore(original, path)
    assert counts(result) == {"default": 1, "red": 3} and "warning" not in result.stderr, result


def test_the_moments_that_a_refusal_lists_can_be_restored(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", path)
    red.write("later", "1")
    cairn(cluster, "backup", "--all-stores", path)
    command = ("store", "restore", "red", path, "--replace", "--to")
    refusal = cairn(cluster, *command, "1h", status=1).stderr
    (first_time, first_index), (last_time, last_index) = re.findall(r"(?:from|to) (\d[^(]*) \(index (\d+)\)", refusal)
    for moment in (first_time, first_index, last_time, last_index):
        cairn(cluster, *command, moment)
    assert red.contents() == {"name": "red", "later": "1"}
