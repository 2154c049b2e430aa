"""Which periods `cairn verify` lists, after `cairn forget` and for stores that come and go."""
import json
import pathlib
import shutil
import time
import types

from buckets import Bucket, counts
from cluster_backups import cairn, following, new_store, now, restore, try_restore, wait_saved
from disks import BIG, overwrite, small_disk
from offsite import files_in
from program import needs
from stores import Store, eventually

SECRET = "a-secret-by-mistake"


def report(cluster, path, *options, status=0):
    return json.loads(cairn(cluster, "verify", path, "--json", *options, status=status).stdout)


def store_report(cluster, path, name, status=0):
    return next(each for each in report(cluster, path, status=status)["stores"] if each["store"] == name)


def outlast_a_transition(store):
    """`verify` accepts any gap of up to 5 seconds, because a running backup needs a round to notice a new store."""
    store.client().put("brief", "", ttl="5500ms")
    eventually(lambda: store.client().get("brief").status == 404, "the value has expired")


def erase(cluster, name):
    """Returns a moment whose state is erased, the index up to which that is so, and what the command has warned of."""
    store = Store(cluster, name)
    store.write("password", SECRET)
    moment = now()
    index = store.write("password", "replaced")
    result = cairn(cluster, "forget", "--before", index, "--store", name)
    assert result.stdout == f"erased the history up to index {index}\n"
    return moment, index, result.stderr


def test_an_erased_period_is_no_damage(make_cluster, directory):
    first = make_cluster(1)
    bucket = Bucket(first, directory, needs_encryption=False)
    new_store(first, "red")
    cairn(first, "backup", "--all-stores", bucket.local)
    cluster = bucket.cluster = restore(make_cluster, first, bucket.local)
    path = bucket.home / "restored"
    options = ("--all-stores", "--copy-to", str(bucket.home / "copy"))
    with following(cluster, path, *options):
        wait_saved(cluster)
    outlast_a_transition(Store(cluster, "red"))
    erased = {"default": [], "red": []}
    for _ in range(2):
        for name, indexes in erased.items():
            moment, index, advice = erase(cluster, name)
            indexes.append(index)
        with following(cluster, path, *options) as log:
            eventually(lambda: len(list(path.glob("stores/*/*/*.backup"))) == 2 + 2 * len(indexes), "there are new bases")
        for source in (path, bucket.home / "copy"):
            stores = report(cluster, source)["stores"]
            assert {each["store"]: [gap["forgotten_index"] for gap in each["erased"]] for each in stores} == erased
            assert report(cluster, source, "--quick")["ranges"] == report(cluster, source)["ranges"]
    assert "backups still have" in advice and log.read_text().count("because cairn forget has erased") == 4
    output = cairn(cluster, "verify", path).stdout
    assert output.count("erased: after") == 4 and "problem" not in output and "warning" not in output, output
    assert "because cairn forget had erased" in try_restore(cluster, path, "--to", moment, status=1).stderr
    assert "because cairn forget had erased" in cairn(cluster, "store", "restore", "copy", path, "--from", "red",
                                                      "--to", index - 1, status=1).stderr
    assert counts(try_restore(cluster, path)) == {"default": 1, "red": 2}

    # The record covers only the changes between its own two places.
    bases = sorted(path.glob("stores/red/*/*.backup"), key=lambda file: int(file.name.split("-")[1]))
    bases[1].unlink()
    assert len(store_report(cluster, path, "red", status=1)["holes"]) == 1


def test_a_lost_file_is_a_hole_although_the_store_was_erased_then(make_cluster, directory):
    cluster = make_cluster(1)
    path, single = pathlib.Path(directory, "all"), pathlib.Path(directory, "single")
    red = new_store(cluster, "red")
    with following(cluster, path, "--all-stores"):
        index = red.write("password", SECRET)
        wait_saved(cluster)
        red.write("password", "replaced")
    cairn(cluster, "forget", "--before", index, "--store", "red")
    last = red.write("later", "1")
    with following(cluster, path, "--all-stores"):
        cairn(cluster, "backup", "--all-stores", single)
    assert any(SECRET.encode() in content for content in files_in(path).values())
    generation, = path.glob("stores/red/*")
    shutil.copy(next(single.glob("stores/red/*/*.backup")), generation)
    assert store_report(cluster, path, "red")["erased"] == []
    for file in generation.glob("*.changes"):
        if int(file.name.split("-")[2]) >= last:
            file.unlink()
    damaged = store_report(cluster, path, "red", status=1)
    assert (len(damaged["holes"]), damaged["erased"]) == (1, [])


def test_a_quick_check_lists_the_periods_of_the_full_one(make_cluster, directory):
    cluster = make_cluster(1)
    bucket, default = Bucket(cluster, directory, needs_encryption=False), Store(cluster, "default")
    path = bucket.local

    def wait_for_round():
        newest = max(path.glob("checkpoints/*"), default=None)
        default.write("round", "1")
        eventually(lambda: max(path.glob("checkpoints/*"), default=None) != newest, "the backup has another checkpoint")

    with following(cluster, path, "--all-stores"):
        new_store(cluster, "red")
        wait_saved(cluster)
        cairn(cluster, "store", "delete", "red", "--force")
        wait_for_round()
        between = now()
        wait_for_round()
        new_store(cluster, "red")
        wait_saved(cluster)
        cairn(cluster, "backup", "--all-stores", bucket.home / "single-1")
    # Only the catalog shows for how long these stores exist without files.
    time.sleep(0.01)  # so that the moment isn't in the backup's last millisecond
    unsaved = now()
    cairn(cluster, "store", "delete", "red", "--force")
    new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", bucket.home / "single-2")
    new_store(cluster, "brief").delete()
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
    for base in bucket.home.glob("single-*/stores/default/*/*.backup"):  # the service takes one each day
        shutil.copy(base, next(path.glob("stores/default/*")))
    bucket.upload()
    ranges = report(cluster, path, status=None)["ranges"]
    for source in (path, "offsite:"):
        quick = json.loads(bucket.run("verify", source, "--quick", "--json").stdout)["ranges"]
        assert quick == ranges, (source, quick, ranges)
    other_moment = json.loads(bucket.run("verify", "offsite:", "--to", between, "--json").stdout)["ranges"]

    def is_listed(moment, periods):
        return any(each["first"]["time"] <= moment <= each["last"]["time"] for each in periods)

    assert is_listed(between, ranges) and is_listed(between, other_moment) and not is_listed(unsaved, ranges)
    assert counts(try_restore(cluster, path, "--to", between)) == {"default": 1}


def test_saved_changes_that_are_lost_after_a_forget_are_a_hole(make_cluster, directory):
    cluster = make_cluster(1)
    default = Store(cluster, "default")
    for name, harm in ("missing", pathlib.Path.unlink), ("damaged", lambda file: file.write_text("garbage")):
        path = pathlib.Path(directory, name)
        with following(cluster, path, "--all-stores"):
            eventually(lambda p=path: any(p.glob("checkpoints/*")), "the backup has begun")
        with following(cluster, path, "--all-stores"):
            index = default.write("password", SECRET)
        cairn(cluster, "forget", "--before", index)
        for file in path.glob("stores/default/*/*.changes"):
            if int(file.name.split("-")[2]) >= index:
                harm(file)
        with following(cluster, path, "--all-stores"):
            eventually(lambda p=path: len(list(p.rglob("*.backup"))) == 2, "there is a new base")
        found = store_report(cluster, path, "default", status=1)
        assert (len(found["holes"]), found["erased"]) == (1, []), found


def backup_with_an_eventful_day(cluster, directory):
    """Returns the backup, and the older base of `default`, in whose span a store was created."""
    path, single, default = pathlib.Path(directory, "all"), pathlib.Path(directory, "single"), Store(cluster, "default")
    for number in range(5):
        default.write(f"large-{number}", BIG)
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        new_store(cluster, "red")
        wait_saved(cluster)
    cairn(cluster, "backup", "--all-stores", single)
    default.write("later", "1")
    with following(cluster, path, "--all-stores"):
        pass
    older, = path.glob("stores/default/*/*.backup")
    shutil.copy(next(single.glob("stores/default/*/*.backup")), older.parent)  # the service takes one each day
    return path, older


def test_a_quick_check_needs_no_more_space_than_a_restore(make_cluster, directory):
    needs("rclone")
    cluster = make_cluster(1)
    path, _ = backup_with_an_eventful_day(cluster, directory)
    with small_disk(types.SimpleNamespace(data_dir=f"{directory}/small", running=False), "tmpfs", 8) as disk:
        output = cairn(cluster, "verify", f":local:{path}", "--quick", wrapper=("env", f"TMPDIR={disk.path}")).stdout
    assert "only estimated" in output and "the newest moment can be restored" in output, output


def test_a_quick_check_names_the_damage_that_it_has_found(make_cluster, directory):
    cluster = make_cluster(1)
    path, older = backup_with_an_eventful_day(cluster, directory)
    overwrite(older, 5000)
    assert any(older.name in warning for warning in report(cluster, path, "--quick")["warnings"])


def test_a_single_backup_records_an_erased_period_in_the_directory_of_a_service(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
    outlast_a_transition(red)
    _, index, _ = erase(cluster, "red")
    cairn(cluster, "backup", "--all-stores", path)
    assert [gap["forgotten_index"] for gap in store_report(cluster, path, "red")["erased"]] == [index]
