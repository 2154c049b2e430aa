"""How stores share a node's descriptors and disk, and how restores take turns."""
import concurrent.futures
import contextlib
import glob
import json
import os
import pathlib
import socket
import time

import cluster as harness
import metrics
import stores
from cluster_backups import cairn
from disks import MEBIBYTE, small_disk
from stores import admin, create, create_many, eventually, expect

LARGE = "x" * (MEBIBYTE // 2)


def command(node, *arguments):
    done = stores.run(*arguments, "--endpoint", f"{node.host}:{node.http_port}", timeout=60)
    assert done.returncode == 0, done
    return done.stdout


def open_store_files(node):
    paths = []
    for link in glob.glob(f"/proc/{node.process.pid}/fd/*"):
        with contextlib.suppress(FileNotFoundError):
            paths.append(os.readlink(link))
    return [path for path in paths if "/stores/" in path]


def uploads(node):
    return glob.glob(f"{node.data_dir}/stores/upload-*")


def short_histories(cluster):
    return {name for name, store in stores.listed(admin(cluster)).items() if "short_history_seconds" in store}


def check_descriptors(make_cluster, store_count, files_max, watch_count):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    node.files_max = files_max
    cluster.start()
    made = create_many(cluster, store_count)
    eventually(lambda: len(glob.glob(f"{node.data_dir}/stores/*/history/*")) >= store_count, "all have a history")
    with contextlib.ExitStack() as watches:
        for number in range(watch_count):
            watches.callback(made[number % store_count].on(node).stream("/v1/watch/own").close)
        for _ in range(32):
            made[0].write("large", LARGE)
        made[0].take_snapshot(node)
        eventually(lambda: not open_store_files(node), "no store has an open file", 5)


def test_an_idle_store_has_no_open_file(make_cluster):
    check_descriptors(make_cluster, store_count=5, files_max=256, watch_count=5)


@harness.long
def test_300_stores_and_800_watches_fit_into_1024_files(make_cluster):
    check_descriptors(make_cluster, store_count=300, files_max=1024, watch_count=800)


def is_restored(cluster, backup):
    """Right after a burst of writes, the node may not have trimmed its log and histories yet."""
    upload_id = os.urandom(8).hex()
    for offset in range(0, len(backup), stores.PIECE_BYTES):
        answer = admin(cluster).request("PUT", f"/v1/uploads/{upload_id}?offset={offset}",
                                        backup[offset:offset + stores.PIECE_BYTES],
                                        {"Content-Type": "application/octet-stream"})
        if answer.status == 507:
            return False
        expect(answer, 204)
    answer = stores.add_store(admin(cluster), "restored", upload=upload_id)
    return answer.status != 507 and expect(answer, 201) is not None


def check_largest_give_way(make_cluster, mebibytes, busy_count):
    cluster = make_cluster(size=1, options=["--history-bytes", "1GiB"], start=False)
    node = cluster.nodes[0]
    # On a busy machine, the log is trimmed later. Without the margin, it can leave no space for any history.
    with small_disk(node, "tmpfs", mebibytes + 64):
        cluster.start()
        quiet = create(cluster, "quiet")
        first = quiet.write("k", "first")
        for _ in range(2):
            quiet.write("k", LARGE)
        busy = create_many(cluster, busy_count)
        for number in range(mebibytes):
            busy[number % busy_count].write("k", LARGE)
            if number % 20 == 0:
                quiet.write("small", str(number))
        names = {store.name for store in busy}
        eventually(lambda: short_histories(cluster) == names, "the busy stores have short histories", 5)
        status = command(node, "status")
        assert "history of the store s0 reaches back only" in status and f"recent history of {busy_count} stores" in status
        assert "short_histories" not in quiet.on(node).status()
        eventually(lambda: is_restored(cluster, quiet.backup()), "the histories have made space for a restore")

        quiet.take_snapshot(node)  # so that only the disk has its past after the restart
        node.terminate()
        node.start()
        cluster.wait_ready()
        assert expect(quiet.client().get("k", f"?at={first}"), 200).json["value"] == "first"


def test_the_largest_histories_give_way_first(make_cluster):
    check_largest_give_way(make_cluster, mebibytes=250, busy_count=2)


@harness.long
def test_a_quiet_store_keeps_its_history_beside_14_busy_ones(make_cluster):
    check_largest_give_way(make_cluster, mebibytes=600, busy_count=14)


def test_a_short_history_is_reported_after_a_restart_but_not_after_forget(make_cluster):
    cluster = make_cluster(size=1, options=["--history-bytes", "2MiB"])
    node, store = cluster.nodes[0], create(cluster, "busy")
    for _ in range(6):
        store.write("k", LARGE)
    store.take_snapshot(node)
    node.terminate()
    node.start()
    cluster.wait_ready()
    eventually(lambda: short_histories(cluster) == {"busy"}, "the history is short", 5)
    assert metrics.of(node)["cairn_short_histories"].value() == 1
    command(node, "forget", "--store", "busy", "--before", str(store.write("k", "last")))
    eventually(lambda: not short_histories(cluster), "the history has all that it may have")


def check_restore_on_small_disk(make_cluster, directory, size):
    source = stores.Store(make_cluster(size=1), "default")
    for number in range(48):
        source.write(f"k{number}", LARGE)
    path = pathlib.Path(directory, "backup")
    path.write_bytes(source.backup())
    cluster = make_cluster(size=size, start=False)
    node, small = cluster.nodes[0], cluster.nodes[-1]
    with small_disk(small, "tmpfs", 200) as disk:
        pathlib.Path(disk.filler).write_bytes(bytes(108 * MEBIBYTE))  # the log takes 32, and 60 stay free
        other = create(cluster.start(), "other")
        other.write("k", "first")
        other.take_snapshot(small)
        files = eventually(lambda: glob.glob(f"{small.data_dir}/stores/*/history/*"), "the store has a history")
        time.sleep(2 if size > 1 else 0)  # members report their space every second, and nothing shows that
        restore = ("store", "restore", "copy", str(path), "--endpoint", f"{node.host}:{node.http_port}")
        refused = stores.run(*restore, timeout=60)
        assert refused.returncode != 0 and f"The disk of {'node 3' if size > 1 else ''}" in refused.stderr, refused
        assert all(map(os.path.exists, files)) and not short_histories(cluster)
        disk.empty()
        eventually(lambda: stores.run(*restore, timeout=60).returncode == 0, "it fits")


def test_a_restore_that_would_delete_the_histories_is_refused(make_cluster, directory):
    check_restore_on_small_disk(make_cluster, directory, size=1)


@harness.long
def test_a_restore_is_refused_for_the_disk_of_another_member(make_cluster, directory):
    check_restore_on_small_disk(make_cluster, directory, size=3)


def test_deleting_a_store_takes_no_snapshot_of_another(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    older = create(cluster, "older")
    stores.Store(cluster, "default").write("large", LARGE)
    node.take_snapshot()
    snapshots = os.listdir(f"{node.data_dir}/snapshot")
    for store in (older, create(cluster, "newer")):
        store.write("k", "v")
        store.delete()
    eventually(lambda: not stores.directories(node), "the files are gone")
    node.kill()
    assert stores.run("verify", node.data_dir).returncode == 0
    cluster.start()
    assert list(stores.listed(node.client())) == ["default"] and not stores.directories(node)
    assert os.listdir(f"{node.data_dir}/snapshot") == snapshots and "damaged" not in node.log_tail()


def test_a_refused_write_names_the_limit_that_was_reached(make_cluster):
    cluster = make_cluster(size=1, options=["--max-data-bytes", "2MiB"])
    small, empty = create(cluster, "small", max_bytes=MEBIBYTE), create(cluster, "empty", max_bytes=MEBIBYTE)
    small.write("a", LARGE)
    assert "its quota of 1" in expect(small.client().put("b", LARGE), 507).json["detail"]
    for name in "ab":
        stores.Store(cluster, "default").write(name, LARGE)
    detail = expect(empty.client().put("a", LARGE), 507, "store_full").json["detail"]
    assert "The cluster is full" in detail and "Delete values" not in detail
    eventually(lambda: "empty refuses writes, because the cluster" in cairn(cluster, "status").stdout, "the status agrees")


def test_a_small_store_takes_locks_in_a_full_cluster_also_after_a_restart(make_cluster):
    cluster = make_cluster(options=["--max-data-bytes", "1000000"])
    quiet, *tenants = (create(cluster, name) for name in ("quiet", "big", "first", "second"))
    quiet.write("settings", "x" * 100_000)
    for tenant, value_bytes in zip(tenants, (100_000, 1000, 1000)):
        for store in (quiet, *tenants):
            store.wait_caught_up()
        client = tenant.client()
        for size in (value_bytes, value_bytes // 100):
            assert any(client.put(f"{size}/{number}", "x" * size).status == 507 for number in range(200))
    expect(quiet.client().put("lock", "mine", ttl="1h", create=True), 201)
    for node in cluster.nodes:
        node.terminate()
    cluster.start()
    expect(quiet.client().put("next-lock", "mine", ttl="1h", create=True), 201)
    expect(tenants[0].client().put("more", "x" * 1000), 507, "store_full")


def test_restores_take_turns(make_cluster, directory):
    cluster = make_cluster()
    node, source = cluster.nodes[0], create(cluster, "source")
    source.write("k", LARGE)
    backup, path = source.backup(), pathlib.Path(directory, "backup")
    path.write_bytes(backup)

    def restore(number):
        if number % 2:
            command(node, "store", "restore", f"copy{number}", str(path))
        else:
            expect(stores.restore(cluster.nodes[number % 3].client(60), f"copy{number}", backup), 201)

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        list(pool.map(restore, range(20)))
    assert all(stores.Store(cluster, f"copy{number}").client().get("k").json["value"] == LARGE for number in range(20))
    for name, status in (("source", 409), ("default", 409), ("Not a name", 400)):
        expect(stores.restore(node.client(), name, backup), status)
    eventually(lambda: not uploads(node), "no upload is left")
    for _ in range(10):
        stores.upload(node.client(), b"abandoned")
    restore(21)


def test_a_waiting_restore_ends_when_its_client_leaves(make_cluster):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    backup = create(cluster, "source").backup()
    bodies = [json.dumps({"name": f"copy{number}", "upload": stores.upload(node.client(), backup)}) for number in range(10)]
    node.pause()  # so that all requests arrive together
    for body in bodies:
        with socket.create_connection((node.host, node.http_port)) as connection:
            connection.sendall(f"POST /v1/stores HTTP/1.1\r\nHost: {node.host}\r\nContent-Type: application/json\r\n"
                               f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
    node.resume()
    eventually(lambda: not uploads(node), "no upload is left")
    assert sum(name.startswith("copy") for name in stores.listed(node.client())) < len(bodies)


@harness.long
def test_an_abandoned_upload_gives_way_on_a_full_disk(make_cluster):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    with small_disk(node, "tmpfs") as disk:
        cluster.start()
        stores.upload(node.client(), bytes(64 * MEBIBYTE))
        disk.fill()
        eventually(lambda: node.client().request("PUT", "/v1/uploads/0123456789abcdef?offset=0", b"x").status == 204,
                   "another upload finds space")
