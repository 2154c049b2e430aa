"""What a moment means: printed and local times, restores, wrong clocks, and unreadable files of the history."""
import contextlib
import datetime
import os
import pathlib
import re
import subprocess
import tempfile
import time
import unittest
import urllib.parse

import cluster as harness
import etcd
from client import wait_until
from etcd_grpc import Grpc
from process_clock import HOUR, ProcessClock
from program import needs, preloading

DAY = 86400


def cairn(node, *words, **variables):
    endpoint = f"127.0.0.1:{node.http_port if node else harness.free_port()}"
    return subprocess.run([harness.binary, *map(str, words)], capture_output=True, text=True, check=False, timeout=60,
                          env=harness.clean_environment(CAIRN_ENDPOINT=endpoint, **variables))


def done(result):
    assert result.returncode == 0, result
    return result.stdout


def ask(node, path, **parameters):
    return node.client().request("GET", f"{path}?{urllib.parse.urlencode(parameters)}")


def value_at(node, moment):
    """Returns the value of "a", or the status of the error."""
    response = ask(node, "/v1/values/a", at=moment)
    return response.json.get("value", response.status)


def forget(node, moment):
    return node.client().request("POST", "/v1/cluster/forget", {"before": moment})


def time_text(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).isoformat(timespec="milliseconds")


def cluster_time(node):
    return datetime.datetime.fromisoformat(ask(node, "/v1/values", details="true").headers["Cairn-Now"]).timestamp()


def write(node, value):
    """Returns the index, and a time of the cluster that is clearly between this write and the next."""
    index = node.client().put("a", value).json["index"]
    written = cluster_time(node)
    wait_until(lambda: cluster_time(node) > written + 0.1, 15, "time passes")
    return index, written + 0.05


def restart_from_snapshot(node):
    node.take_snapshot()
    node.terminate()
    node.start()
    node.cluster.wait_ready()


class Clock:
    """Shifts the wall clock of a node. Create it before the node starts."""

    def __init__(self, node):
        program = pathlib.Path(harness.binary)
        library = program.parent.parent / "tests" / "libshifted_clock.so"
        if not library.exists() or re.search(rb"__[at]san_init", program.read_bytes()):
            raise unittest.SkipTest(f"{library} is missing, or the program has a sanitizer")
        self.node = node
        self.path = pathlib.Path(node.cluster.directory, f"clock-{node.id}")
        self.path.write_text("0")
        node.environment.update(preloading(library), CLOCK_SHIFT_FILE=str(self.path))

    def set(self, seconds):
        self.path.with_suffix(".new").write_text(str(seconds))
        self.path.with_suffix(".new").rename(self.path)

    def shift(self, seconds):
        self.set(seconds)
        wait_until(lambda: abs(cluster_time(self.node) - time.time() - seconds) < 1, 30, "the cluster follows the clock")


@contextlib.contextmanager
def continuous_backup(node, path, *options):
    """Yields a function that waits until the backup has an index."""
    def wait_for(index):
        wait_until(lambda: any(float(file.name.split("-")[-2]) >= index for file in path.glob("*-*")
                               if file.suffix != ".tmp"), 30, f"the backup has index {index}")

    command = [harness.binary, "backup", "--follow", str(path), "--endpoint", f"127.0.0.1:{node.http_port}",
               "--store", harness.store or "default", *options]
    with subprocess.Popen(harness.dying_with_parent(command), env=harness.clean_environment(),
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for(0)
            yield wait_for
        finally:
            process.terminate()
    assert process.returncode == 0


def test_a_printed_time_includes_its_change(make_cluster):
    node = make_cluster(size=1).nodes[0]
    secret, _ = write(node, "hunter2")
    last, _ = write(node, "removed")
    printed = re.match(r"index \d+  (\S+ \S+ \S+)", done(cairn(node, "changes", TZ="CET-1")))[1]
    for text in (printed, printed[:19], printed[11:19]):
        assert done(cairn(node, "get", "a", "--at", text, TZ="CET-1")).strip() == "removed"
        assert f"index {last} " in done(cairn(node, "changes", "--since", text, "--until", text, TZ="CET-1"))
    done(cairn(node, "forget", "--before", printed))
    assert value_at(node, secret) == 410


def test_the_future_is_refused(make_cluster):
    node = make_cluster(size=1).nodes[0]
    first, now = write(node, "1")
    write(node, "2")
    for future in (time_text(now + 600), "9999-01-01T00:00:00Z"):
        for response, status in ((forget(node, future), 400), (ask(node, "/v1/changes", since=future), 400),
                                 (ask(node, "/v1/values", at=future), 410), (ask(node, "/v1/values/a", at=future), 410)):
            assert response.status == status and "in the future" in response.json["detail"], response
        assert len(ask(node, "/v1/changes", until=future).json["changes"]) == 2
    for option in ("--since", "--until"):
        result = cairn(node, "changes", option, 1798490000)
        assert result.returncode == 1 and "ahead of this cluster" in result.stderr, result
    assert value_at(node, first) == "1"


def test_a_local_time_is_read_rightly_or_refused():
    berlin, lord_howe = "CET-1CEST,M3.5.0,M10.5.0/3", "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0"
    has_file = os.path.exists("/usr/share/zoneinfo/Asia/Tokyo")
    for zone, local, utc in (
            (berlin, "2026-03-29 01:59", "2026-03-29T00:59"), (berlin, "2026-03-29 02:30", None),
            (berlin, "2026-03-29 03:00", "2026-03-29T01:00"), (berlin, "2026-10-25 02:30", None),
            (berlin, "2026-10-25 03:00", "2026-10-25T02:00"), (berlin, "2026-02-30", None),
            (lord_howe, "2026-04-05 01:45", None), (lord_howe, "2026-04-05 01:15", "2026-04-04T14:15"),
            (":Asia/Tokyo", "2026-07-01", "2026-06-30T15:00" if has_file else None), ("", "2026-07-01", "2026-07-01T00:00"),
            ("Europe/Nowhere", "14:05", None), ("Europe", "14:05", None), ("CEST", "14:05", None),
            ("CET-1CEST", "14:05", None), ("Europe/Nowhere", "2026-07-01 14:05:00 +0200", "2026-07-01T12:05")):
        result = cairn(None, "get", "a", "--at", local, "--curl", TZ=zone)
        assert f"at={utc}" in urllib.parse.unquote(result.stdout) if utc else result.returncode == 2, (zone, result)
    for zone, status in (("UTC", 0), ("Etc/UTC", 0), ("Europe/Berlin", 2), ("Etc/GMT+5", 2)):
        assert cairn(None, "get", "a", "--at", "14:05", "--curl", TZ=zone, TZDIR="/nonexistent").returncode == status, zone


def check_unknown(node, index, seconds, value):
    """The node has been restored to `value`, and must know nothing about the earlier index and time."""
    for is_from_disk in (False, True):
        if is_from_disk:
            write(node, "later")
            restart_from_snapshot(node)
        for moment in (time_text(seconds), index):
            assert value_at(node, moment) == 410
            for path, parameter in (("/v1/values", "at"), ("/v1/changes", "since"), ("/v1/changes", "until")):
                assert ask(node, path, **{parameter: moment}).status == 410, (path, parameter, moment)
        wait_until(lambda: value_at(node, "1ms") != 410, 15, "the leader has set the clock")
        assert value_at(node, ask(node, "/v1/changes").json["oldest"]["time"]) == value
        if not harness.store:
            with etcd.client(node, Grpc) as client:
                assert "compacted" in str(etcd.error_of(client.values, "a", revision=index))


@harness.regular_store_variant
def test_a_restored_store_knows_no_earlier_moment(make_cluster, directory):
    node = make_cluster(size=1).nodes[0]
    write(node, "10")
    done(cairn(node, "backup", f"{directory}/backup"))
    lost = write(node, "20")
    check_unknown(restored_node(make_cluster, f"{directory}/backup"), *lost, "10")


def restored_node(make_cluster, *source):
    copy = make_cluster(size=1, start=False, etcd=not harness.store)
    if harness.store:
        copy.store_backup = source
    else:
        done(cairn(None, "restore", *source, "--data-dir", copy.nodes[0].data_dir,
                   "--initial-cluster", copy.initial_cluster))
    return copy.start().nodes[0]


@harness.long
def test_no_earlier_moment_is_known_after_restore_to_and_recover(make_cluster, directory):
    cluster = make_cluster(size=1, etcd=True)
    node, path = cluster.nodes[0], pathlib.Path(directory, "backup")
    with continuous_backup(node, path):
        kept, _ = write(node, "10")
        lost = write(node, "20")
    check_unknown(restored_node(make_cluster, path, "--to", kept), *lost, "10")
    node.terminate()
    stopped = time.time()
    done(cairn(None, "recover", "--data-dir", node.data_dir, "--yes"))
    check_unknown(cluster.start().nodes[0], lost[0], stopped, "20")


@harness.store_variant
def test_a_wrong_clock_changes_no_moment(make_cluster):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    clock = Clock(node)
    cluster.start()
    values = {write(node, value)[1]: value for value in ("first", "second")}

    def check(reader):
        assert {seconds: value_at(reader, time_text(seconds)) for seconds in values} == values

    for shift in (-60, 3 * DAY):
        clock.shift(shift)
        _, shown = write(node, str(shift))
        node.take_snapshot()
        check(node)
        assert value_at(node, "1ms") == str(shift)
        clock.shift(0)
        values[shown] = values[cluster_time(node)] = str(shift)
        check(node)
    restart_from_snapshot(node)
    check(node)
    if not harness.store:
        check(cluster.join(2))


@harness.long
def test_a_leader_with_a_wrong_clock_changes_no_moment(make_cluster):
    cluster = make_cluster(start=False)
    clocks = {node.id: Clock(node) for node in cluster.nodes}
    right, wrong = cluster.start().leader(), cluster.followers()[0]
    values = {write(right, value)[1]: value for value in ("first", "second")}
    for shift in (-60, 3 * DAY, -60):
        clocks[wrong.id].set(shift)
        for leader, error in ((wrong, shift), (right, 0)):
            wait_until(lambda n=leader: n.client().request("POST", "/v1/cluster/leader", {"id": n.id}).status == 200,
                       30, "it leads")
            clocks[leader.id].shift(error)
            value = str(len(values))
            values[write(leader, value)[1]] = value
    for node in cluster.nodes:
        assert {seconds: value_at(node, time_text(seconds)) for seconds in values} == values


@harness.long
def test_forget_refuses_a_time_that_the_clock_showed_twice(make_cluster):
    cluster = make_cluster(size=1, start=False, options=["--history", "0"])
    node = cluster.nodes[0]
    clock = Clock(node)
    cluster.start()
    _, begin = write(node, "hunter2")
    wait_until(lambda: cluster_time(node) > begin + 5, 30, "time passes")
    clock.shift(-5)
    _, repeated = write(node, "removed")
    response = forget(node, time_text(repeated))
    assert response.status == 400 and "twice" in response.json["detail"], response
    assert "twice" in cairn(node, "revert", "a", "--to", time_text(repeated)).stderr
    assert value_at(node, time_text(repeated)) == "hunter2"


@harness.long
def test_a_wrong_clock_changes_and_deletes_nothing_in_a_backup(make_cluster, directory):
    cluster = make_cluster(size=1, start=False)
    node, path = cluster.nodes[0], pathlib.Path(directory, "backup")
    clock = Clock(node)
    cluster.start()
    indexes = {}
    for shifts in ((0, -60, 0, 3 * DAY), (3 * DAY, 6 * DAY, 0, 0)):
        with continuous_backup(node, path, "--keep", "1h") as wait_for:
            for shift in shifts:
                clock.shift(shift)
                index, shown = write(node, "value")
                indexes[shown] = index
                wait_for(index)

    def check(source):
        """The times of a clock that was ahead will come again, so they are in doubt. The refusal names the index."""
        for seconds, index in indexes.items():
            result = cairn(None, "restore", source, "--to", time_text(seconds),
                           "--data-dir", tempfile.mkdtemp(dir=directory), RCLONE_CONFIG="/dev/null")
            if seconds > time.time() + DAY:
                assert result.returncode == 2 and f"it is index {index}," in result.stderr, (index, result)
                result = cairn(None, "restore", path, "--to", index, "--data-dir", tempfile.mkdtemp(dir=directory))
            assert f"index {index} of" in done(result), (index, result)

    check(path)
    tomorrow = time_text(time.time() + DAY)
    assert cairn(None, "restore", path, "--to", tomorrow, "--data-dir", f"{directory}/no").returncode == 2
    needs("rclone")
    check(f":local:{path}")


def work_and_pause(make_cluster):
    """Restarts a node after a night. Returns it, and a function that works for 25 minutes and pauses for two hours."""
    cluster = make_cluster(size=1, start=False)
    node, clock = cluster.nodes[0], ProcessClock(cluster.directory)
    node.environment.update(clock.environment)

    def shift(wall_seconds, boot_seconds):
        clock.shift(wall_seconds, boot_seconds)
        wait_until(lambda: abs(cluster_time(node) - time.time() - wall_seconds) < 30, 30, "the cluster follows the clock")

    cluster.start()
    write(node, "yesterday")
    node.terminate()
    clock.shift(DAY, DAY)
    cluster.start()

    def work():
        early, _ = write(node, "hunter2")
        shift(DAY + 1500, DAY + 1500)
        good, good_time = write(node, "good")
        shift(DAY + 1500 + 2 * HOUR, DAY + 1500)
        return early, good, time_text(good_time), write(node, "bad")[0]
    return node, work


@harness.regular_store_variant
def test_a_paused_machine_changes_no_time_and_leaves_durations_in_doubt(make_cluster):
    node, work = work_and_pause(make_cluster)
    early, good, good_time, _ = work()
    assert value_at(node, good_time) == value_at(node, "10m") == "good"
    for words in (("revert", "a", "--to", "10m"), ("revert", "--all", "--to", "10m"), ("forget", "--before", "10m")):
        refused = cairn(node, *words)
        assert refused.returncode == 1 and re.findall(r"index (\d+)", refused.stderr) == [str(good), str(early)], refused
    assert ask(node, "/v1/values", at="10m").json["other_index"] == early
    assert node.client().get("a").json["value"] == "bad" and value_at(node, early) == "hunter2"
    done(cairn(node, "revert", "a", "--to", good_time))
    assert node.client().get("a").json["value"] == "good"
    # Nothing has changed between the two meanings of this duration.
    done(cairn(node, "revert", "a", "--to", "10h"))
    assert node.client().get("a").json["value"] == "yesterday"
    done(cairn(node, "forget", "--before", good_time))
    assert value_at(node, early) == 410


def test_a_restore_after_a_paused_machine_goes_by_the_stamps(make_cluster, directory):
    node, work = work_and_pause(make_cluster)
    path = pathlib.Path(directory, "backup")
    with continuous_backup(node, path) as wait_for:
        wait_for(write(node, "before a restart")[0])
        restart_from_snapshot(node)
        early, good, good_time, bad = work()
        wait_for(bad)
    assert f"index {good} of" in done(cairn(None, "restore", path, "--to", good_time, "--data-dir", f"{directory}/good"))
    online = cairn(node, "store", "restore", "copy", path, "--to", "10m")
    offline = cairn(None, "restore", path, "--to", "10m", "--data-dir", f"{directory}/no", **node.environment)
    for status, refused in ((1, online), (2, offline)):
        assert refused.returncode == status, refused
        assert re.findall(r"index (\d+)", refused.stderr) == [str(good), str(early)], refused


def node_with_clocks(make_cluster):
    """Returns a node, and a function that shifts its clocks. With `reboots`, the node is down meanwhile."""
    cluster = make_cluster(size=1, start=False)
    node, clock = cluster.nodes[0], ProcessClock(cluster.directory)
    node.environment.update(clock.environment)
    cluster.start()

    def shift(wall_seconds, boot_seconds, reboots=False):
        if reboots:
            node.terminate()
        clock.shift(wall_seconds, boot_seconds)
        if reboots:
            cluster.start()
        wait_until(lambda: abs(cluster_time(node) - time.time() - wall_seconds) < 30, 30, "the cluster follows the clock")
    return node, shift


def test_a_time_in_an_outage_reads_the_changes_since_the_clock_was_set_back(make_cluster):
    node, shift = node_with_clocks(make_cluster)
    write(node, "first")
    shift(2 * HOUR, 0)
    write(node, "ahead")
    shift(0, 0)
    _, evening = write(node, "evening")
    shift(DAY, DAY, reboots=True)
    write(node, "morning")
    assert value_at(node, time_text(evening + 10 * HOUR)) == value_at(node, "14h") == "evening"


def test_a_moment_in_an_outage_is_in_doubt_after_a_reboot_has_corrected_the_clock(make_cluster):
    node, shift = node_with_clocks(make_cluster)
    before, stopped = write(node, "before the outage")
    shift(-4 * HOUR, HOUR, reboots=True)
    behind, _ = write(node, "after the outage")
    shift(2 * HOUR, 2 * HOUR, reboots=True)
    for moment in (time_text(stopped + HOUR / 2), "90m"):
        for words in (("forget", "--before", moment), ("revert", "a", "--to", moment)):
            refused = cairn(node, *words)
            assert refused.returncode == 1, refused
            assert sorted(map(int, re.findall(r"index (\d+)", refused.stderr))) == [before, behind], refused


def test_a_revert_refuses_a_duration_with_two_meanings(make_cluster):
    for jump in (-HOUR, HOUR):
        node, shift = node_with_clocks(make_cluster)
        indexes = []
        for seconds in (2 * HOUR, 2 * HOUR + 1200, 2 * HOUR + 1500):
            indexes.append(write(node, str(seconds))[0])
            shift(seconds, seconds)
        shift(seconds + jump, seconds)
        by_stamps, by_running_time = indexes[0 if jump < 0 else 2], indexes[1]
        assert ask(node, "/v1/values", limit=1, keys_only="true", at="10m").json["index"] == by_stamps
        refused = cairn(node, "revert", "--all", "--to", "10m")
        assert re.findall(r"index (\d+)", refused.stderr) == [str(by_stamps), str(by_running_time)], refused


def start_node_that_obeys_modes(make_cluster, directory):
    cluster = make_cluster(size=1, start=False)
    node = cluster.nodes[0]
    if os.getuid() == 0:  # root would read the files whatever their mode is
        script = pathlib.Path(directory, "cairn")
        script.write_text(f'#!/bin/sh\nexec setpriv --bounding-set -dac_override,-dac_read_search "{harness.binary}" "$@"\n')
        script.chmod(0o700)
        node.program = str(script)
    cluster.start()
    return node


def files_with_secret(folder):
    found = []
    for file in folder.glob("*"):
        with contextlib.suppress(FileNotFoundError):
            found += [file] if b"secret" in file.read_bytes() else []
    return found


@harness.store_variant
def test_an_idle_store_repeats_an_erasure_that_has_failed(make_cluster, directory):
    for is_sealed in (False, True):
        for mode, warning in ((0o500, "can't delete"), (0o100, "can't look for forgotten changes")):
            node = start_node_that_obeys_modes(make_cluster, directory)
            write(node, "secret")
            last, _ = write(node, "public")
            if is_sealed:
                restart_from_snapshot(node)
            folder = pathlib.Path(node.store_dir, "history")
            (file,) = wait_until(lambda: files_with_secret(folder), 15, "the history has the secret")
            folder.chmod(mode)
            try:
                assert forget(node, last).status == 200
                node.wait_for_log(warning)
                node.wait_for_log("erased the forgotten past")
                assert file.exists()
            finally:
                folder.chmod(0o700)
            wait_until(lambda: not files_with_secret(folder), 60, "the secret is erased")
            node.wait_for_log("deleted the forgotten changes")


def test_unreadable_files_are_kept_until_they_are_erased(make_cluster, directory):
    node = start_node_that_obeys_modes(make_cluster, directory)
    moment = time_text(write(node, "1")[1])
    last, _ = write(node, "2")
    restart_from_snapshot(node)
    file = min(pathlib.Path(node.data_dir, "history").glob("*.changes"))
    assert value_at(node, moment) == "1"
    file.chmod(0)
    assert value_at(node, moment) == 503
    restart_from_snapshot(node)
    assert value_at(node, moment) == 410
    node.wait_for_log("the file is kept")
    file.chmod(0o600)
    restart_from_snapshot(node)
    assert value_at(node, moment) == "1"
    file.chmod(0)
    restart_from_snapshot(node)
    assert forget(node, last).status == 200
    wait_until(lambda: not file.exists(), 15, "the file is erased")
