"""No interface returns a value that ended longer ago than --history, and old changes only use spare space."""
import contextlib
import datetime
import os
import pathlib
import time

import cluster as harness
import etcd
import metrics
import plans
from disks import MEBIBYTE, small_disk
from etcd_grpc import Grpc
from process_clock import HOUR, ProcessClock
from stores import create, eventually, expect

DAY = 24 * HOUR
SECRET = "hunter2"


def start_with_clock(cluster, directory):
    """Returns a function that lets the node's machine sleep until so many seconds after this call."""
    clock = ProcessClock(directory)
    cluster.nodes[0].environment.update(clock.environment)
    cluster.start()

    def sleep_until(seconds):
        def is_awake():  # a request that is under way during the sleep times out
            now = get(cluster.nodes[0], "/v1/values?limit=1&details=true&keys_only=true").headers.get("Cairn-Now")
            return now and datetime.datetime.fromisoformat(now).timestamp() > began + seconds - 1

        began = time.time()
        clock.shift(seconds, seconds)
        eventually(is_awake, "the node has woken up")

    return sleep_until


def get(node, target):
    return node.client().request("GET", target)


def restart(node):
    node.terminate()
    node.start()
    node.cluster.wait_ready()


def displace(node):
    """Afterwards, only the history on disk has the earlier changes."""
    for _ in range(10):
        node.client().put("large", "x" * MEBIBYTE)
    node.take_snapshot()
    restart(node)


def write_secrets(node):
    """Returns the index at which two names had the secret, and the last index."""
    client = plans.ready(node.cluster)
    written = plans.write(client, {"s/deleted": SECRET, "s/replaced": SECRET})
    return written, plans.write(client, {"s/deleted": None, "s/replaced": "public"})


def check_hidden(node, written, ended):
    assert get(node, "/v1/history/s/deleted").status == 404
    history = expect(get(node, "/v1/history/s/replaced"), 200).json
    assert [version["value"] for version in history["versions"]] == ["public"] and history["truncated"], history
    listed = expect(get(node, "/v1/changes?prefix=s/"), 200).json
    assert listed["changes"] == [], listed
    for target in (f"/v1/values/s/deleted?at={written}", f"/v1/raw/s/replaced?at={written}",
                   f"/v1/values?prefix=s/&at={written}", f"/v1/changes?prefix=s/&since={written}"):
        expect(get(node, target), 410)
    assert get(node, f"/v1/cluster/history?after={written}").status in (409, 410)
    for route, body in (("undo", {"indexes": [ended]}), ("revert", {"prefix": "s/", "to": written})):
        expect(plans.send(node.client(), route, dry_run=True, **body), 410)
    with contextlib.closing(node.stream("/v1/events?prefix=s/", cursor=str(written))) as stream:
        assert [stream.next()["type"] for _ in range(2)] == ["subscribed", "gap"]
    with etcd.client(node, Grpc) as client:
        assert "compacted" in etcd.error_of(client.get, "s/deleted", revision=written).message
        with client.watch(key="s/deleted", start_revision=ended, prev_kv=True) as watch:
            assert watch.receive()["compact_revision"] >= ended
    assert plans.contents(node.client(), "s/") == {"replaced": "public"}
    assert expect(get(node, f"/v1/values/s/replaced?at={ended}"), 200).json["value"] == "public"


def check_limit(make_cluster, directory, move):
    """Both pairs of changes are in one file of the history. `move` gets the node, before the first pair expires."""
    cluster = make_cluster(1, ["--history", "24h"], etcd=True, start=False)
    sleep_until, node = start_with_clock(cluster, directory), cluster.nodes[0]
    written, ended = write_secrets(node)
    sleep_until(HOUR // 2)
    young = node.client().put("young", "first").json["index"]
    node.client().put("young", "second")
    move(node)
    sleep_until(DAY - HOUR // 4)
    assert expect(get(node, f"/v1/values/s/deleted?at={written}"), 200).json["value"] == SECRET
    assert SECRET in get(node, "/v1/history/s/deleted").body.decode()
    sleep_until(DAY + HOUR // 4)
    check_hidden(node, written, ended)
    assert expect(get(node, f"/v1/values/young?at={young}"), 200).json["value"] == "first"
    assert len(get(node, "/v1/history/young").json["versions"]) == 2
    assert [change["value"] for change in get(node, "/v1/changes?prefix=young").json["changes"]] == ["second", "first"]
    restart(node)
    check_hidden(node, written, ended)


@harness.store_variant
def test_the_limit_holds_in_memory(make_cluster, directory):
    check_limit(make_cluster, directory, lambda node: None)


def test_the_limit_holds_for_the_changes_in_a_snapshot(make_cluster, directory):
    check_limit(make_cluster, directory, lambda node: (node.take_snapshot(), restart(node)))


@harness.store_variant
def test_the_limit_holds_on_disk(make_cluster, directory):
    check_limit(make_cluster, directory, displace)


def test_without_a_history_the_limit_is_a_minute(make_cluster, directory):
    cluster = make_cluster(1, ["--history", "0"], etcd=True, start=False)
    sleep_until, node = start_with_clock(cluster, directory), cluster.nodes[0]
    written, ended = write_secrets(node)
    sleep_until(61)
    check_hidden(node, written, ended)


def test_every_node_of_an_idle_cluster_hides_a_value_also_after_a_crash(make_cluster):
    cluster = make_cluster(options=["--history", "3s"], etcd=True)
    written, ended = write_secrets(cluster.leader())
    ended_at = time.time()
    for node in cluster.nodes:
        eventually(lambda n=node: get(n, "/v1/history/s/deleted").status == 404, "the deletion is too old")
        check_hidden(node, written, ended)
    clocks = [pathlib.Path(node.data_dir, "clock") for node in cluster.nodes]
    eventually(lambda: all(each.exists() and each.stat().st_mtime > ended_at + 3.3 for each in clocks),
               "the nodes have saved the time")
    for node in cluster.nodes:
        node.kill()
    cluster.start()
    check_hidden(cluster.nodes[0], written, ended)


def test_a_compacted_watch_can_restart_while_changes_expire(make_cluster, directory):
    cluster = make_cluster(1, ["--history", "1h"], etcd=True, start=False)
    sleep_until, node = start_with_clock(cluster, directory), cluster.nodes[0]
    cluster.wait_for_etcd()
    revisions = []
    for seconds in (0, 600, 1800):
        sleep_until(seconds)
        with etcd.client(node, Grpc) as client:
            revisions.append(client.put("a", str(seconds)))
    sleep_until(HOUR + 570)
    with etcd.client(node, Grpc) as client, client.watch(key="a", start_revision=revisions[0]) as watch:
        restart_revision = watch.receive()["compact_revision"]
    sleep_until(HOUR + 630)
    with etcd.client(node, Grpc) as client, client.watch(key="a", start_revision=restart_revision) as watch:
        assert watch.events(1)[0]["kv"]["mod_revision"] == revisions[2]


def test_forget_says_how_to_erase_what_is_hidden(make_cluster, directory):
    cluster = make_cluster(1, ["--history", "1h"], start=False)
    sleep_until, node = start_with_clock(cluster, directory), cluster.nodes[0]
    sleep_until(HOUR)
    _, ended = write_secrets(node)
    sleep_until(3 * HOUR)
    detail = expect(node.client().request("POST", "/v1/cluster/forget", {"before": "150m"}), 410).json["detail"]
    assert f"index {ended}" in detail and "Nothing was erased" in detail, detail
    expect(node.client().request("POST", "/v1/cluster/forget", {"before": ended}), 200)
    assert SECRET.encode() not in expect(get(node, "/v1/cluster/backup"), 200).body


def test_the_default_is_30_days(make_cluster, directory):
    cluster = make_cluster(1, etcd=True, start=False)
    sleep_until, node = start_with_clock(cluster, directory), cluster.nodes[0]
    written, ended = write_secrets(node)
    sleep_until(29 * DAY)
    displace(node)
    assert expect(get(node, f"/v1/values/s/deleted?at={written}"), 200).json["value"] == SECRET
    sleep_until(30 * DAY + HOUR)
    check_hidden(node, written, ended)


def test_old_changes_share_a_tenth_of_the_disk_and_give_way_silently(make_cluster, directory):
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]

    def history_mebibytes():
        return metrics.of(node)["cairn_history_disk_bytes"].value() / MEBIBYTE

    with small_disk(node, "tmpfs", 400) as disk:
        sleep_until = start_with_clock(cluster, directory)
        quiet, *busy = (create(cluster, name) for name in ("quiet", "red", "blue"))
        quiet.write("k", "old")
        for store in busy:
            for _ in range(300):
                store.write("k", "x" * 100_000)
        eventually(lambda: history_mebibytes() > 55, "the changes of a day may take more than a tenth")
        sleep_until(2 * DAY)
        eventually(lambda: history_mebibytes() <= 40, "the old changes take a tenth")
        assert history_mebibytes() > 30
        for _ in range(40):
            busy[0].write("k", "y" * 100_000)
        free = os.statvfs(disk.path)
        with open(disk.filler, "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, free.f_bavail * free.f_frsize - 75 * MEBIBYTE)
        eventually(lambda: 3.5 < history_mebibytes() < 30, "old changes give way to another program")
        assert metrics.of(node)["cairn_short_histories"].value() == 0
        assert not node.status().get("problems") and "nearly full" not in node.log_tail(1000)
