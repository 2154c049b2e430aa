"""`cairn backup --copy-to`: no mistake on the backup's machine harms the remote."""
import os
import pathlib
import shutil

import cluster as harness
from cluster_backups import ages, cairn, following, new_store, now, restore, wait_saved
from offsite import EncryptedService, Service, files_in, restored_counts, verify
from stores import Store, eventually


def production(make_cluster, directory, *options, kind=Service):
    """Returns a service that has uploaded the stores `default` and `red`, and the second of them."""
    cluster = make_cluster(1)
    red = new_store(cluster, "red")
    service = kind(cluster, f"{directory}/production", f"{directory}/remote", *options).start()
    service.wait_saved()
    return service, red


def founding_id(cluster):
    return eventually(lambda: cluster.leader().status().get("founding_id"), "the cluster is founded")


def test_local_harm_never_reaches_the_remote(make_cluster, directory):
    def change_base(edit):
        base = next(service.path.glob("stores/red/*/*.backup"))
        base.write_bytes(edit(base.read_bytes()))

    service, red = production(make_cluster, directory, kind=EncryptedService)
    harms = (lambda: shutil.rmtree(service.path), lambda: shutil.rmtree(service.path / "stores/red"),
             lambda: change_base(lambda data: data[:-9]), lambda: change_base(lambda data: data[::-1]))
    with service:
        for number, harm in enumerate(harms):
            service.stop()
            before = files_in(service.remote)
            harm()
            red.write(str(number), "while the backup was down")
            service.start().wait_saved()
            assert before.items() <= files_in(service.remote).items()
        next(service.path.glob("stores/red/*/*.backup")).unlink()
        red.write("last", "while it runs")
        eventually(lambda: any(service.path.glob("stores/red/*/*.backup")), "the file is fetched again")
        service.stop()
    for path in (service.decrypted(), service.path):
        assert len(verify(service.cluster, path)["ranges"]) == 1
        assert restored_counts(service.cluster, path) == {"default": 0, "red": 6}


test_local_harm_never_reaches_the_remote.deadline_seconds = 180


def test_another_password_is_refused(make_cluster, directory):
    service, red = production(make_cluster, directory, kind=EncryptedService)
    with service:
        service.stop()
        before = files_in(service.remote)
        red.write("a", "1")
        for path in ("", "folder"):
            service.set_password("second", path)
            service.start().wait_for_log("encrypted with another password")
            service.stop(1)
        with EncryptedService(service.cluster, f"{directory}/new-machine", service.remote) as replacement:
            replacement.set_password("second", "folder")
            replacement.start().wait_for_log("use the password of the original")
            replacement.stop(1)
        assert files_in(service.remote) == before
        shutil.rmtree(service.remote)
        service.remote.mkdir()
        (service.remote / "notes.txt").write_text("not encrypted")
        service.start().wait_saved()
        assert "is empty now" in service.stop()
        assert restored_counts(service.cluster, service.decrypted()) == {"default": 0, "red": 2}
        (service.remote / min(before).split("/")[0]).touch()
        service.start().wait_for_log("also has files that are encrypted with another password")


test_another_password_is_refused.deadline_seconds = 180


def test_the_next_cluster_is_saved_despite_a_cut_object(make_cluster, directory):
    service, _ = production(make_cluster, directory, kind=EncryptedService)
    with service:
        service.stop()
        service.cluster = restore(make_cluster, service.cluster, service.path)
        name = next(service.path.glob("stores/red/*/*.backup")).relative_to(service.path)
        os.truncate(service.remote / service.rclone("backend", "encode", service.target, name), 100)
        shutil.rmtree(service.path)
        Store(service.cluster, "red").write("a", "1")
        service.start().wait_saved()
        assert f"{name} can't be read" in service.stop()
    assert restored_counts(service.cluster, service.decrypted()) == {"default": 0, "red": 2}


test_the_next_cluster_is_saved_despite_a_cut_object.deadline_seconds = 180


def test_idle_stores_get_new_full_backups(make_cluster, directory):
    service, _ = production(make_cluster, directory, "--keep", "1s")
    with service:
        first = list(service.remote.glob("stores/*/*/*.backup"))
        eventually(lambda: not any(file.exists() for file in first), "the first full backups have expired", 60)
        service.stop()
    assert verify(service.cluster, service.remote)["sound"]
    assert restored_counts(service.cluster, service.remote) == {"default": 0, "red": 1}


def test_a_drill_never_becomes_the_backup_that_is_restored(make_cluster, directory):
    service, red = production(make_cluster, directory)
    with service:
        service.stop()
        before = files_in(service.remote)
        copy = restore(make_cluster, service.cluster, service.remote)
        with Service(copy, f"{directory}/drill", service.remote, "--keep", "1ms").start() as drill:
            for number in range(3):
                Store(copy, "default").write(str(number), "only in the drill")
                drill.wait_saved()
            assert before.items() <= files_in(service.remote).items()
            red.write("a", "in production")
            then = now()
            service.start()
            assert "was still running" in drill.wait_end(1)
            assert "was still running" in drill.start().wait_end(1)
        # A drill that is restored while production's backup runs uploads nothing.
        copy = restore(make_cluster, service.cluster, service.path)
        red.write("a", "again")
        service.wait_saved()
        with Service(copy, f"{directory}/second", service.remote).start() as second:
            second.wait_end(1)
        service.stop()
    assert len(list(service.remote.glob("stores/default/*"))) == 2
    for options in ((), ("--to", then)):
        assert restored_counts(copy, service.remote, *options) == {"default": 0, "red": 2}
    assert "is ignored" in verify(copy, service.remote)["warnings"][0]
    with drill.start("--accept-new-cluster", founding_id(drill.cluster)):
        drill.wait_saved()
        drill.stop()
    assert restored_counts(copy, service.remote) == {"default": 3, "red": 1}


test_a_drill_never_becomes_the_backup_that_is_restored.deadline_seconds = 180


def test_a_drill_between_two_uploads_waits_for_the_next(make_cluster, directory):
    service, red = production(make_cluster, directory)
    with service:
        service.stop()
        copy = restore(make_cluster, service.cluster, service.remote)
        with Service(copy, f"{directory}/drill", service.remote).start(interval="2m") as drill:
            drill.wait_for_log("the first upload waits")
            drill.wait_saved(drill.path)
            service.start().wait_saved()
            assert "was still running" in drill.stop(1)
            drill.start().wait_end(1)
        service.stop()
    assert len(list(service.remote.glob("stores/default/*"))) == 1


def test_only_a_descendant_is_followed(make_cluster, directory):
    service, red = production(make_cluster, directory, "--keep", "1h")
    cluster, node = service.cluster, service.cluster.nodes[0]
    with service:
        node.terminate()
        cairn(cluster, "recover", "--data-dir", node.data_dir, "--yes")
        cluster.start()
        service.wait_saved()
        service.stop()
        service.start(interval="1h").wait_saved()
        red.write("last", "not uploaded yet")
        service.wait_saved(service.path)
        node.kill()
        shutil.rmtree(node.data_dir)
        cluster.start()
        assert "neither restored nor recovered" in service.wait_end(1)
        assert ages(node) == {"default": None}
        cairn(cluster, "backup", f"{directory}/other")
        shutil.rmtree(service.path)
        service.cluster = restore(make_cluster, cluster, f"{directory}/other")
        assert f"--accept-new-cluster {founding_id(service.cluster)}" in service.start().wait_end(1)
        cairn(cluster, "backup", "--all-stores", service.path, status=1)
        assert restored_counts(cluster, service.remote) == {"default": 0, "red": 2}
        service.start("--accept-new-cluster", founding_id(service.cluster)).wait_saved()
        service.stop()
    assert restored_counts(cluster, service.remote) == {"default": 0}
    cairn(cluster, "backup", "--all-stores", f"{directory}/own")
    refused = cairn(cluster, "backup", "--all-stores", f"{directory}/own", "--copy-to", service.remote, status=1)
    assert "another cluster than the directory" in refused.stderr


def test_a_forgotten_option_accepts_no_further_cluster(make_cluster, directory):
    first, second, empty = (make_cluster(1) for _ in range(3))
    Store(second, "default").write("a", "real data")
    for path, scope in ((f"{directory}/all", "--all-stores"), (f"{directory}/one", "--store=default")):
        with following(first, path, scope):
            eventually(lambda: any(pathlib.Path(path).rglob("*.backup")), "the cluster is saved")
        accepted = ("--accept-new-cluster", founding_id(second))
        assert " ".join(accepted) in cairn(second, "backup", path, "--follow", scope, status=1).stderr
        with following(second, path, scope, *accepted):
            eventually(lambda: any(pathlib.Path(path).rglob(f"*{accepted[1]}*.backup")), "the cluster is saved")
        refused = cairn(empty, "backup", path, "--follow", "--keep=1ms", scope, *accepted, status=1)
        assert f"--accept-new-cluster {founding_id(empty)}" in refused.stderr
        saved = {file.name.split("-")[0] for file in pathlib.Path(path).rglob("*.backup")}
        assert founding_id(second) in saved and founding_id(empty) not in saved, (scope, saved)


def test_a_stop_uploads_the_last_changes_or_fails(make_cluster, directory):
    service, red = production(make_cluster, directory)
    with service:
        service.stop()
        service.start(interval="1h").wait_saved()
        for number in range(100):
            red.write(str(number), "1")
        service.stop()
        assert restored_counts(service.cluster, service.remote)["red"] == 101
        service.start().wait_saved()
        service.set_fault("[ $call != upload ] || exit 0")
        red.write("lost", "1")
        assert "not uploaded" in service.stop(1)
    path, copy = pathlib.Path(directory, "after"), pathlib.Path(directory, "copy")
    with following(service.cluster, path, "--all-stores", "--after", f"cp -rT {path} {copy}"):
        eventually(copy.exists, "the command has run")
        red.write("last", "1")
    assert restored_counts(service.cluster, copy)["red"] == 103


@harness.long
def test_an_upload_that_hangs_is_ended_and_repeated(make_cluster, directory):
    service, red = production(make_cluster, directory, "--keep", "2s", kind=EncryptedService)
    with service:
        first = next(service.path.glob("stores/red/*/*.backup"))
        service.set_fault("trap '' TERM; sleep 1000")
        red.write("a", "1")
        service.wait_for_log("timed out")
        eventually(lambda: not first.exists(), "pruning goes on")
        service.set_fault("")
        service.wait_saved()
    with following(service.cluster, f"{directory}/after", "--keep", "1s", "--after-interval", "1s",
                   "--after", f"! mkdir {directory}/once || sleep 1000") as log:
        eventually(lambda: "timed out" in log.read_text() and "has succeeded" in log.read_text(), "it is repeated", 40)


def test_expired_files_are_deleted_if_the_key_may(make_cluster, directory):
    service, red = production(make_cluster, directory, "--keep", "1s")
    with service:
        (service.remote / "notes.txt").write_text("not ours")
        service.set_fault("[ $call != delete ] || exit 1")
        red.delete()
        eventually(lambda: not (service.path / "stores/red").exists(), "the store expires")
        service.wait_for_log("old files stay")
        service.stop()
        service.start().wait_saved()
        assert "fetching" not in service.stop() and (service.remote / "stores/red").exists()
        verify(service.cluster, service.remote)
        service.set_fault("")
        service.start()
        eventually(lambda: not (service.remote / "stores/red").exists(), "the remote has no folder of the store")
        service.stop()
    assert verify(service.cluster, service.remote)["sound"] and (service.remote / "notes.txt").exists()


def test_a_later_file_takes_no_moment_away(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    new_store(cluster, "idle")
    cairn(cluster, "backup", "--all-stores", path)
    then = now()
    cairn(cluster, "backup", "--all-stores", path)
    for value in "12":
        red.write("a", value)
        cairn(cluster, "backup", "--all-stores", path)
    sorted(path.glob("stores/red/*/*.changes"), key=lambda file: file.stat().st_mtime_ns)[-2].unlink()
    assert restored_counts(cluster, path, "--to", then) == {"default": 0, "idle": 1, "red": 1}
    [period] = verify(cluster, path, 1)["ranges"]
    assert restored_counts(cluster, path, "--to", period["last"]["time"])


def test_verify_fails_for_a_store_that_was_missed(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
    late = new_store(cluster, "late")
    then = now()
    late.client().put("brief", "", ttl="6s")
    eventually(lambda: late.client().get("brief").status == 404, "more time has passed than a follower needs")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
    assert restored_counts(cluster, path, "--to", then) is None
    assert "problem: the store late is missing from" in cairn(cluster, "verify", path, status=1).stdout


def test_invalid_options(cluster, directory):
    path = f"{directory}/all"
    for options in (("--follow", "--copy-to", "x:"), ("--all-stores", "--copy-to", ""),
                    ("--accept-new-cluster", "00000000000000ab"), ("--all-stores", "--accept-new-cluster"),
                    ("--all-stores", "--accept-new-cluster", "true"), ("--all-stores", "--accept-new-cluster", "0" * 16),
                    ("--all-stores", "--copy-to", f"{path}/copy"),
                    ("--all-stores", "--follow", "--copy-to", "x:", "--after", "true")):
        cairn(cluster, "backup", path, *options, status=2)
    lacking = cairn(cluster, "backup", path, "--follow", "--all-stores", "--copy-to", "x:", wrapper=("env", "PATH=/none"),
                    status=1)
    assert "rclone is not on PATH" in lacking.stderr
