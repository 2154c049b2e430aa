"""Restores all stores to a time that the cluster's clock has shown twice."""
import datetime
import json
import pathlib
import time

import cluster as harness
from cluster_backups import cairn, following, listed, new_store, restore, try_restore, wait_saved
from process_clock import ProcessClock
from stores import Store, eventually


def cluster_time(store):
    headers = store.client().request("GET", "/v1/values?details=true").headers
    return datetime.datetime.fromisoformat(headers["Cairn-Now"]).timestamp()


class WrongClock:
    """A node whose clock the test sets, relative to `moment`."""

    def __init__(self, make_cluster, directory):
        self.cluster, self.clock = make_cluster(1, start=False), ProcessClock(directory)
        self.cluster.nodes[0].environment.update(self.clock.environment)
        self.default = Store(self.cluster.start(), "default")
        self.moment_s = int(time.time()) + 1000
        self.moment = datetime.datetime.fromtimestamp(self.moment_s, datetime.timezone.utc).isoformat()

    def set_before_moment(self, seconds):
        shift = int(self.moment_s - seconds - time.time())
        self.clock.shift(shift)
        eventually(lambda: abs(cluster_time(self.default) - time.time() - shift) < 30, "the cluster follows the clock")

    def pass_moment(self):
        self.set_before_moment(2 * harness.slowness)
        eventually(lambda: cluster_time(self.default) > self.moment_s + 1, "the clock shows the moment")


def test_the_advice_for_a_moment_in_doubt_works(make_cluster, directory):
    node, path = WrongClock(make_cluster, directory), pathlib.Path(directory, "all")
    cluster, moment = node.cluster, node.moment
    stores = [node.default, new_store(cluster, "shop"), new_store(cluster, "idle")]

    def write(value, count):
        for store in stores[:count]:
            store.write("a", value)

    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        write("before", 3)
        node.pass_moment()
        write("fast", 3)
        node.set_before_moment(300)
        write("good", 2)
        node.pass_moment()
        write("bad", 2)

    error = try_restore(cluster, path, "--to", moment, status=2).stderr
    assert "--in-doubt earlier" in error and "--in-doubt later" in error and "cairn store restore" not in error, error
    verify = ("verify", path, "--quick", "--to", moment)
    report = cairn(cluster, *verify, status=2).stdout
    assert "store default: in doubt\n" in report and "current" not in report and "--in-doubt later" in report, report
    assert json.loads(cairn(cluster, *verify, "--json", status=2).stdout)["stores"][0]["verdict"] == "in doubt"
    for choice, expected in (("earlier", ["before"] * 3), ("later", ["good", "good", "fast"])):
        assert cairn(cluster, *verify, "--in-doubt", choice).stdout.count(": current") == 3
        copy = restore(make_cluster, cluster, path, "--to", moment, "--in-doubt", choice)
        assert [Store(copy, store.name).contents()["a"] for store in stores] == expected, choice


def test_a_store_that_was_created_meanwhile_is_not_left_out(make_cluster, directory):
    node, path = WrongClock(make_cluster, directory), pathlib.Path(directory, "all")
    cluster, moment = node.cluster, node.moment
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        node.pass_moment()
        shop = new_store(cluster, "shop")
        wait_saved(cluster)
        node.set_before_moment(300)
        shop.write("a", "good")
        node.pass_moment()
        shop.write("a", "bad")
    assert "--in-doubt" in try_restore(cluster, path, "--to", moment, status=2).stderr
    earlier, later = (restore(make_cluster, cluster, path, "--to", moment, "--in-doubt", each)
                      for each in ("earlier", "later"))
    assert list(listed(earlier.nodes[0], "name")) == ["default"] and Store(later, "shop").contents()["a"] == "good"
