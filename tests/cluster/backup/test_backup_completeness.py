"""A backup records which stores have their last changes. Its stop, `verify` and the restores go by that record."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time

import cluster as harness
from buckets import Bucket, counts
from cluster_backups import cairn, following, new_store, try_restore, wait_saved
from offsite import write_checkpoint
from program import needs
from stand_in import StandIn
from stores import Store, eventually


def relay(node, before):
    """Passes requests on, unless before(request) has responded."""
    def respond(request):
        if before(request):
            return
        with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
            connection.request(request.command, request.path, request.body or None, dict(request.headers))
            response = connection.getresponse()
            headers = [each for each in response.getheaders() if each[0].lower().startswith("cairn-")]
            with contextlib.suppress(ConnectionError):  # a stop ends the request that is under way
                request.answer(response.status, response.read(), headers=headers)
    return StandIn(respond)


@contextlib.contextmanager
def service(port, path, *options):
    command = [harness.binary, "backup", "--follow", str(path), *options, "--endpoint", f"127.0.0.1:{port}"]
    with subprocess.Popen(harness.dying_with_parent(command), env=harness.clean_environment(), text=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def stop(process, status):
    process.terminate()
    log = process.communicate(timeout=90)[1]
    assert process.returncode == status, log
    return log


def verdicts(cluster, path, *options):
    report = json.loads(cairn(cluster, "verify", path, "--json", *options).stdout)
    return {each["store"]: each["verdict"] for each in report["stores"]}


def test_a_distant_backup_of_busy_stores_is_current_and_stops_with_all_changes(make_cluster, directory):
    cluster, path, ended = make_cluster(1), pathlib.Path(directory, "all"), threading.Event()
    stores = [new_store(cluster, f"store-{number}") for number in range(20)]
    cairn(cluster, "backup", "--all-stores", path)
    first = max(path.glob("checkpoints/*"))

    def write_on():
        while not ended.wait(0.5):
            for store in stores:
                store.write("busy", "1")

    def is_in_a_later_round():
        newest = max(path.glob("checkpoints/*.checkpoint"))
        return sum(file > first for file in path.glob("checkpoints/*.checkpoint")) >= 2 and any(
            file.stat().st_mtime_ns > newest.stat().st_mtime_ns for file in path.glob("stores/*/*/*.changes"))

    with relay(cluster.nodes[0], lambda _: time.sleep(0.25)) as far, service(far.port, path, "--all-stores") as process:
        join = harness.in_background(write_on)
        try:
            eventually(is_in_a_later_round, "some stores are ahead of the checkpoint", 60)
            for options in (("--quick",), ()):
                assert set(verdicts(cluster, path, *options).values()) == {"current"}
            for store in stores:
                Store(cluster, store.name).write("last", "1")
            assert stop(process, 0) == ""
        finally:
            ended.set()
            join()
    result = try_restore(cluster, path)
    assert counts(result) == {"default": 0, **{store.name: 3 for store in stores}} and "warning" not in result.stderr


def test_a_stop_names_the_stores_that_it_could_not_save(make_cluster, directory):
    cluster, path, refused = make_cluster(1), pathlib.Path(directory, "all"), set()
    stores = [new_store(cluster, name) for name in ("blue", "idle", "red")]

    def refuse(request):
        if request.path.rpartition("store=")[2].split("&")[0] in refused:
            request.answer(503, {"detail": "Not now."})
            return True
        return False

    with relay(cluster.nodes[0], refuse) as near, service(near.port, path, "--all-stores") as process:
        wait_saved(cluster)
        refused.add("red")
        stores[0].write("last", "1")
        index = stores[2].write("last", "1")
        assert "the last changes of the stores red may be missing" in stop(process, 5)
    for options in (("--quick",), ()):
        assert verdicts(cluster, path, *options) == {**dict.fromkeys(("blue", "default", "idle"), "current"), "red": "stale"}
    for result in (try_restore(cluster, path), cairn(cluster, "store", "restore", "copy", path, "--from", "red")):
        assert re.findall(r"store (\w+) is stale.*it had reached index (\d+)", result.stderr) == [("red", str(index))]
    cairn(cluster, "backup", "--all-stores", path)
    assert set(verdicts(cluster, path).values()) == {"current"}


def test_a_stop_that_reaches_no_node_is_recorded_until_the_backup_catches_up(make_cluster, directory):
    cluster = make_cluster(1)
    node, every, one = cluster.nodes[0], pathlib.Path(directory, "all"), pathlib.Path(directory, "one")
    copy = pathlib.Path(directory, "copy")
    options = ("--all-stores", "--copy-to", str(copy))
    needs("rclone")
    new_store(cluster, "red")
    with service(node.http_port, every, *options) as first, service(node.http_port, one, "--store", "default") as second:
        wait_saved(cluster)
        eventually(lambda: any(one.glob("*.backup")), "both backups run")
        node.kill()
        second.terminate()
        assert "the last changes of the stores default, red may be missing" in stop(first, 5)
        assert "the last changes of the store may be missing" in stop(second, 5)
    assert counts(try_restore(cluster, every)) == {"default": 0, "red": 1}

    def count_warnings(path):
        outputs = (cairn(cluster, "verify", path).stdout, cairn(cluster, "verify", path, "--quick").stdout,
                   try_restore(cluster, path).stderr)
        assert not any("without a stop" in output for output in outputs), outputs
        return [len(re.findall(r"is stale.*was stopped at .*couldn't save the last changes", each)) for each in outputs]

    assert verdicts(cluster, copy, "--quick") == {"default": "stale", "red": "stale"}
    assert [count_warnings(path) for path in (every, copy, one)] == [[2] * 3, [2] * 3, [1] * 3]
    node.start()
    cluster.wait_ready()
    with following(cluster, every, *options), following(cluster, one, "--store", "default"):
        pass
    assert [count_warnings(path) for path in (every, copy, one)] == [[0] * 3] * 3


def test_a_backup_that_was_killed_ends_without_a_stop(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")

    def check(is_open):
        for options in ((), ("--quick",)):
            report = json.loads(cairn(cluster, "verify", path, "--json", *options).stdout)
            assert report["ends_without_stop"] == is_open and (report["warnings"] == [] or is_open), report
            assert ("note: the backup ends at" in cairn(cluster, "verify", path, *options).stdout) == is_open
        assert ("without a stop" in try_restore(cluster, path).stderr) == is_open

    with service(cluster.nodes[0].http_port, path, "--all-stores"):
        wait_saved(cluster)
        check(False)
    check(True)
    with following(cluster, path, "--all-stores"):
        pass
    check(False)


def test_an_older_backup_says_what_it_has_not_recorded(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", path)
    assert "warning" not in try_restore(cluster, path).stderr
    write_checkpoint(path, later_s=1, stopped=set())
    assert "didn't record whether every store has its last changes" in try_restore(cluster, path).stderr
    assert set(verdicts(cluster, path, "--quick").values()) == {"current"}


def test_a_damaged_record_is_not_trusted(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    cairn(cluster, "backup", "--all-stores", path)
    newest = max(path.glob("checkpoints/*"))
    newest.write_text(newest.read_text().replace("\n", " default 3 0 0\n", 1))
    assert "corrupt or unreadable" in cairn(cluster, "verify", path, status=1).stdout


def test_an_upload_that_was_cut_short_hides_no_intact_file(make_cluster, directory):
    cluster = make_cluster(1)
    bucket, red = Bucket(cluster, directory), new_store(cluster, "red")
    new_store(cluster, "idle")
    cairn(cluster, "backup", "--all-stores", bucket.local)
    checkpoints = set(bucket.names("checkpoints/*"))
    for name in ("intact", "cut"):
        red.write(name, "1")
        cairn(cluster, "backup", "--all-stores", bucket.local)
    for name in set(bucket.names("checkpoints/*")) - checkpoints:
        (bucket.local / name).unlink()
    os.truncate(bucket.local / bucket.names("stores/red/*/*.changes")[-1], 10)
    generation, = bucket.local.glob("stores/idle/*")
    renewal, = shutil.copytree(generation, generation.with_name(f"generation-{time.time_ns() // 10**6}")).iterdir()
    os.truncate(renewal, 100)
    bucket.upload()
    for source in (bucket.local, "offsite:"):
        result = bucket.restore(source=source)
        assert counts(result) == {"default": 0, "idle": 1, "red": 1}
        assert re.findall(r"store (\w+) is stale", result.stderr) == ["red"]
        for options in ((), ("--to", renewal.name.split("-")[1])):
            result = bucket.run("store", "restore", "idle", source, "--replace", *options)
            assert "1 value" in result.stdout and "has the same data" in result.stderr and "stale" not in result.stderr
        result = bucket.run("store", "restore", "red", source, "--replace", "--yes")
        assert "2 values" in result.stdout and "red is stale" in result.stderr
    (bucket.local / bucket.names("stores/red/*/*.changes")[-1]).unlink()
    assert "has the same data" in cairn(cluster, "verify", bucket.local).stdout


@harness.long
def test_a_download_that_never_ends_takes_no_other_store_from_the_stop(make_cluster, directory):
    needs("rclone")
    cluster, downloading = make_cluster(1), threading.Event()
    path, copy = pathlib.Path(directory, "all"), pathlib.Path(directory, "copy")
    red = new_store(cluster, "red")

    def drip(request):
        if not request.path.startswith("/v1/cluster/backup?") or "store=big" not in request.path:
            return False
        downloading.set()
        request.answer(200, b"x", length=10**6)
        with contextlib.suppress(ConnectionError):
            for _ in range(1000):
                time.sleep(0.5)
                request.wfile.write(b"x")
        return True

    with relay(cluster.nodes[0], drip) as slow, service(slow.port, path, "--all-stores", "--copy-to", str(copy)) as process:
        wait_saved(cluster)
        new_store(cluster, "big")
        eventually(downloading.is_set, "the full backup has begun")
        red.write("last", "1")
        assert "the stores big may be missing: the time for the stop is over" in stop(process, 5)
    result = try_restore(cluster, copy)
    assert counts(result) == {"default": 0, "red": 2} and "big is left out" in result.stderr


def test_a_backup_that_waits_for_its_cluster_hides_no_files_of_a_crash(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    red = new_store(cluster, "red")
    cairn(cluster, "backup", "--all-stores", path)
    checkpoints = set(path.glob("checkpoints/*"))
    red.write("later", "1")
    cairn(cluster, "backup", "--all-stores", path)
    for later in set(path.glob("checkpoints/*")) - checkpoints:
        later.unlink()
    assert verdicts(cluster, path, "--quick")["red"] == "stale"
    with StandIn(lambda request: request.answer(503, {})) as down, service(down.port, path, "--all-stores"):
        eventually(lambda: down.asked, "the backup runs")
        assert verdicts(cluster, path, "--quick")["red"] == "stale"
        assert "red is stale" in try_restore(cluster, path).stderr
