"""cairn backup --follow, and cairn restore and cairn verify with its directory."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import types

import cluster as harness
from backups import Follower, files_in, span
from client import bearer, wait_until
from disks import BIG, small_disk
from program import content, refused, run
from stand_in import StandIn, proxy

# For tests that compare exact indexes: confirming a backup would add log entries. Such a follower exits with 1.
UNCONFIRMED = ("--after", "false")


def verify(path, status=0):
    result = run("verify", path, "--json")
    assert result.returncode == status, result
    return json.loads(result.stdout)


def restore(directory, backup, *options):
    target = tempfile.mkdtemp(dir=directory)
    choice = "--drop-tokens" if harness.store else "--keep-tokens"  # a store's tokens can't be those of a cluster
    tokens = [] if "--drop-tokens" in options else [choice]
    return run("restore", backup, "--data-dir", target, *tokens, *options), target


def restored(directory, backup, *options):
    """The index, the digest of the whole state, and the id of the new cluster."""
    result, _ = restore(directory, backup, *options)
    assert result.returncode == 0, result
    found = re.search(r"index (\d+).* digest (\w+).*new cluster (\w+)", result.stdout, re.DOTALL)
    return int(found[1]), found[2], found[3]


def not_restored(directory, backup, status, text, *options):
    result, target = restore(directory, backup, *options)
    assert result.returncode == status and text in result.stderr and not content(target), result
    return result.stderr


def start_copy(make_cluster, original, *backup):
    """`backup` has the arguments for restoring it."""
    copy = make_cluster(1, start=False)
    copy.token = original.token
    if harness.store:
        copy.options += ["--admin-token-file", original.token_path]
        copy.store_backup = backup
    else:
        result = run("restore", *backup, "--data-dir", copy.nodes[0].data_dir, "--initial-cluster", copy.initial_cluster)
        assert result.returncode == 0, result
    return copy.start()


def ok(answer):
    assert answer.status in (200, 201, 204), answer
    return answer


def write(node, name, value, **fields):
    return int(ok(node.client().put(name, value, **fields)).headers["ETag"].strip('"'))


@harness.quick
@harness.store_variant
def test_every_moment_is_restored_exactly(make_cluster, directory):
    cluster = make_cluster(1, etcd=True).require_tokens()
    node = cluster.nodes[0]
    client = node.client()
    token = ok(client.request("POST", "/v1/tokens", {"name": "b", "grants": [{"access": "backup"}]})).json["token"]
    old_token, old_id = cluster.create_token("read ")
    write(node, "before", "the base")
    moments = []

    def remember():
        file = pathlib.Path(directory, f"single-{len(moments)}")
        file.write_bytes(ok(client.request("GET", "/v1/cluster/backup")).body)
        moments.append(restored(directory, file)[:2])

    with Follower(directory, [node], *UNCONFIRMED, token=token) as follower:
        second = run(*follower.arguments, environment={"CAIRN_TOKEN": token})
        assert second.returncode == 1 and "another cairn backup --follow" in second.stderr, second
        write(node, "lease", "", ttl="1h")
        write(node, "tied", b"\xff\x00", lease="lease")
        timed = write(node, "before", "changed")
        remember()
        ok(client.request("PATCH", "/v1/values/lease", {"ttl": "2h"}))
        remember()
        new_token, _ = cluster.create_token("read ")
        ok(client.request("DELETE", f"/v1/tokens/{old_id}"))
        write(node, "short", "lived", ttl="100ms")
        wait_until(lambda: client.get("short").status == 404, 10 * harness.slowness, "the value expires")
        remember()
        for number in range(3):
            write(node, f"large/{number}", "x" * 600_000)
        ok(client.request("DELETE", "/v1/values?prefix=large/"))  # an entry of several parts
        ok(client.delete("lease"))
        remember()
        follower.stop(1)

    assert {file.stat().st_mode & 0o777 for file in follower.path.iterdir()} == {0o600}
    [whole] = verify(follower.path)["ranges"]
    for index, digest in moments:
        assert restored(directory, follower.path, "--to", str(index))[:2] == (index, digest)
    newest = restored(directory, follower.path)
    assert newest[:2] == moments[-1] and newest == restored(directory, follower.path, "--to", whole["last"]["time"])
    assert restored(directory, follower.path, "--to", whole["first"]["time"])[0] >= whole["first"]["index"]
    time = client.get("before", "?details=true").json["time"]
    assert restored(directory, follower.path, "--to", time) == restored(directory, follower.path, "--to", str(timed))
    for outside in ("1h", "0", "2200-01-01", str(newest[0] + 1)):
        not_restored(directory, follower.path, 2, f"(index {whole['first']['index']}) to ", "--to", outside)
    printed = re.match(r"can restore from (.* \+0100) \(.* to (.* \+0100) ",
                       run("verify", follower.path, environment={"TZ": "CET-1"}).stdout)
    if printed[1] != printed[2]:  # or else the range may have no whole second
        assert restored(directory, follower.path, "--to", printed[1])[0] <= restored(
            directory, follower.path, "--to", printed[2])[0]
    not_restored(directory, f"{directory}/single-0", 2, "--to: needs the directory", "--to", "5")

    copy = start_copy(make_cluster, cluster, follower.path, "--to", str(moments[2][0]), "--keep-tokens")
    reader = copy.nodes[0].client()
    assert [reader.get("tied", headers=bearer(each)).status for each in (new_token, old_token)] == [200, 401]
    ok(reader.delete("lease"))
    assert list(copy.nodes[0].values()) == ["before"]

    before = content(follower.path)
    other = run(*Follower(directory, copy.nodes).arguments, environment={"CAIRN_TOKEN": token})
    assert other.returncode == 1 and "another cluster" in other.stderr and content(follower.path) == before, other


@harness.store_variant
def test_the_backup_survives_a_failover_and_a_crash(make_cluster, directory):
    cluster = make_cluster()
    leader, others = cluster.leader(), cluster.followers()
    with Follower(directory, [leader, *others]) as follower:
        follower.wait_for(write(leader, "a", "1"))
        leader.kill()
        wait_until(lambda: others[0].client().put("b", "2").status in (200, 201), 20 * harness.slowness, "a new leader")
        follower.wait_for(write(others[0], "c", "3"))
    before = content(follower.path)
    [saved] = verify(follower.path)["ranges"]
    assert "resumes" not in follower.log.read_text()
    write(others[0], "d", "while it was down")
    with follower:
        last = write(others[1], "e", "5")
        follower.wait_for(last)
    assert re.search(rf"resumes after .* \+0100 \(index {saved['last']['index']}\)", follower.log.read_text())
    after = content(follower.path)
    assert all(after[name] == before[name] for name in before.keys() & after.keys())
    assert len(verify(follower.path)["ranges"]) == 1 and len(list(follower.path.glob("*.backup"))) == 1
    result, _ = restore(directory, follower.path)
    assert f"5 values, index {last} " in result.stdout, result


@harness.store_variant
def test_holes_and_damage_are_reported(make_cluster, directory):
    node = make_cluster(1, etcd=True).nodes[0]
    with Follower(directory, [node], *UNCONFIRMED) as follower:
        first = write(node, "a", "1")
        follower.wait_for(first)
        second = write(node, "a", "2")
        follower.wait_for(second)
        third = write(node, "a", "3")
        follower.stop(1)
    newest = restored(directory, follower.path)

    copy = shutil.copytree(follower.path, pathlib.Path(directory, "copy"))
    [middle] = [file for file in copy.glob("*.changes") if span(file)[0] < second <= span(file)[1]]
    good = middle.read_bytes()
    for bad in (good[:-1], good[:20] + bytes([good[20] ^ 1]) + good[21:], b"", None):
        middle.unlink()
        if bad is not None:
            middle.write_bytes(bad)
        report = verify(copy, 1)
        assert [each["file"] for each in report["damage"]] == ([] if bad is None else [str(middle)]), report
        for options in ((), ("--to", str(third))):
            assert f"(index {first})" in not_restored(directory, copy, 1, "has a hole", *options)
        if not harness.store:
            not_restored(directory, copy, 2, "can't be read to rule that out", "--to", str(first))
        assert restored(directory, copy, "--to", str(first), "--drop-tokens")[0] == first
    [base] = copy.glob("*.backup")
    base.write_bytes(base.read_bytes()[:-1])
    not_restored(directory, copy, 1, "no intact .backup file", "--to", str(first))

    (follower.path / middle.name).unlink()
    with follower:  # it fetches again what is missing
        wait_until(lambda: run("verify", follower.path).returncode == 0, 20 * harness.slowness, "the backup is whole")
    assert restored(directory, follower.path) == newest

    lost = write(node, "a", "lost")
    last = write(node, "a", "last")
    with proxy(node, refusing(410)) as trimmed, Follower(
            directory, [types.SimpleNamespace(host="127.0.0.1", http_port=trimmed.port)], *UNCONFIRMED) as follower:
        follower.wait_for(last)
    assert re.search(r"the backup has a hole after .* \+0100 .* continues at .* \+0100 ", follower.log.read_text())
    [hole] = verify(follower.path, 1)["holes"]
    assert hole["after"]["index"] == third and hole["before"]["index"] >= last, hole
    assert "problem: a hole after" in run("verify", follower.path).stdout
    not_restored(directory, follower.path, 1, ", or from ", "--to", str(lost))
    assert restored(directory, follower.path)[0] >= last and restored(directory, follower.path, "--to", str(third)) == newest


@harness.store_variant
def test_small_files_are_merged_and_old_ones_deleted(make_cluster, directory):
    node = make_cluster(1, etcd=True).nodes[0]
    follower = Follower(directory, [node])
    unmerged = pathlib.Path(directory, "unmerged")
    for number in range(18):  # each run writes a file at once
        index = write(node, "a", str(number))
        with follower:
            follower.wait_for(index)
            follower.stop()
        shutil.copytree(follower.path, unmerged, dirs_exist_ok=True)  # a copy that never deletes
    assert len(files_in(follower.path)) == len(files_in(unmerged))  # a copy may still need them
    for file in files_in(follower.path):
        os.utime(file, (0, 0))
    with follower:
        index = write(node, "a", "an hour later")
        follower.wait_for(index)
        follower.stop()
    shutil.copytree(follower.path, unmerged, dirs_exist_ok=True)
    assert len(files_in(follower.path)) <= len(files_in(unmerged)) - 13
    newest = restored(directory, follower.path)
    assert newest[0] == index and restored(directory, unmerged) == newest and len(verify(unmerged)["ranges"]) == 1

    [old_base] = follower.path.glob("*.backup")
    with Follower(directory, [node], "--keep", "1ms") as follower:
        wait_until(lambda: write(node, "a", "later") and not old_base.exists(), 30 * harness.slowness, "it is deleted")
        last = write(node, "a", "last")
        follower.stop()
    [kept] = verify(follower.path)["ranges"]
    assert kept["first"]["index"] >= index and restored(directory, follower.path)[0] == last


def check_whole(directory, follower, last):
    [whole] = verify(follower.path)["ranges"]
    assert whole["last"]["index"] >= last and restored(directory, follower.path, "--to", str(last))[0] == last
    assert "has a hole" not in follower.log.read_text()


def fail_and_resume(node, directory, run_failing, cause):
    """`run_failing(arguments)` runs the command so that it can't write 1 MB: first a base, and then changes."""
    follower = Follower(directory, [node])
    for _ in range(2):
        last = write(node, "large", BIG)
        before = content(follower.path)
        result = run_failing(follower.arguments)
        assert result.returncode == 1 and re.search(f"{follower.path}/.*: {cause}", result.stderr), result
        assert set(follower.path.iterdir()) == set(files_in(follower.path)), "a temporary file is left"
        assert before.items() <= content(follower.path).items()
        if before:
            assert verify(follower.path)["ranges"][0]["last"]["index"] < last
        else:
            assert not files_in(follower.path)
        with follower:
            follower.wait_for(last)
            follower.stop()
        check_whole(directory, follower, last)


@harness.store_variant
def test_a_failed_write_is_an_error_and_leaves_no_hole(make_cluster, directory):
    def run_limited(arguments):
        return subprocess.run(["prlimit", "--fsize=100000", harness.binary, *arguments], capture_output=True, text=True,
                              check=False, env=harness.clean_environment(), timeout=20 * harness.slowness)

    fail_and_resume(make_cluster(1, etcd=True).nodes[0], directory, run_limited, "File too large")


@harness.long
@harness.store_variant
def test_a_full_disk_is_an_error_and_leaves_no_hole(make_cluster, directory):
    def run_on_full_disk(arguments):
        disk.fill()
        result = run(*arguments, timeout=20)
        disk.empty()
        return result

    node = make_cluster(1, etcd=True).nodes[0]
    with small_disk(types.SimpleNamespace(data_dir=f"{directory}/small", running=False), "tmpfs") as disk:
        fail_and_resume(node, disk.path, run_on_full_disk, "No space left on device")


@harness.long
@harness.store_variant
def test_large_changes_begin_a_new_base(make_cluster, directory):
    node = make_cluster(1, etcd=True).nodes[0]
    with Follower(directory, [node]) as follower:
        # A change has both values, so these are just under 64 MiB.
        indexes = [write(node, "large", BIG) for _ in range(31)]
        follower.wait_for(indexes[-1])
        [old_base] = follower.path.glob("*.backup")
        indexes += [write(node, "large", BIG) for _ in range(2)]
        wait_until(lambda: len(list(follower.path.glob("*.backup"))) == 2, 30 * harness.slowness, "a new base")
        last = write(node, "after", "the base")
        follower.stop()
    check_whole(directory, follower, last)
    assert restored(directory, follower.path, "--to", str(indexes[0]))[0] == indexes[0]
    newest = restored(directory, follower.path)
    [new_base] = set(follower.path.glob("*.backup")) - {old_base}
    for each in (old_base, new_base):  # either one is enough
        aside = each.rename(pathlib.Path(directory, "aside"))
        assert restored(directory, follower.path)[:2] == newest[:2]
        aside.rename(each)


def resume_through(node, directory, stand_ins, *options):
    """Resumes a backup of `node` with these as its endpoints."""
    with Follower(directory, [node]) as follower:
        follower.stop()
    last = write(node, "a", "while it was down")
    endpoints = [types.SimpleNamespace(host="127.0.0.1", http_port=each.port) for each in stand_ins]
    with Follower(directory, endpoints, *options) as follower:
        follower.wait_for(last)
    check_whole(directory, follower, last)
    assert len(list(follower.path.glob("*.backup"))) == 1


def refusing(*statuses):
    """For proxy(): gives these statuses to the first requests for changes."""
    left = list(statuses)

    def before(request):
        is_refused = bool(left) and request.path.startswith("/v1/cluster/history")
        if is_refused:
            request.answer(left.pop(0), {"detail": "Refused."})
        return is_refused
    return before


@harness.store_variant
def test_a_node_that_has_the_history_is_used(make_cluster, directory):
    node = make_cluster(1, etcd=True).nodes[0]
    with proxy(node, refusing(*[410] * 1000)) as without, proxy(node, refusing(503)) as starting:
        resume_through(node, directory, [without, starting], "--timeout", "5m")


@harness.long
@harness.store_variant
def test_an_outage_of_all_nodes_starts_the_wait_for_the_history_again(make_cluster, directory):
    node = make_cluster(1, etcd=True).nodes[0]
    with proxy(node, refusing(410, 503, 503, 410)) as first, StandIn(lambda request: request.answer(503, {})) as down:
        resume_through(node, directory, [first, down], "--timeout", "2s")


def test_invalid_options(directory):
    without_unit = run("backup", "--follow", directory, "--keep", "7")
    assert without_unit.returncode == 2 and "7d" in without_unit.stderr and "7s" not in without_unit.stderr, without_unit
    refused(run("backup", directory, "--keep", "7d"), "--follow")
    refused(run("backup", "--follow", directory, "--keep", "long"), "not a duration")
    refused(run("backup", "--follow", directory, "--consistency", "local"), "--follow")
    refused(run("backup", "--follow", "-"), "needs a directory")
    refused(run("restore", directory, "--to", "noon"), "--to", "noon")
    refused(run("restore", directory, "--data-dir", f"{directory}/data"), "no files of cairn backup --follow")
