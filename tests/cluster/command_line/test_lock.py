"""`cairn lock` and `cairn elect`: one at a time, whatever happens to nodes and holders."""
import itertools
import os
import pty
import signal
import subprocess
import time
import unittest

import cluster as harness
from client import wait_until
from commands import ports_of
from processes import finish


def start(cluster, *words, **options):
    cluster.wait_for_transactions()  # new ttls come with them
    environment = {**os.environ, "CAIRN_ENDPOINT": ",".join(f"127.0.0.1:{port}" for port in ports_of(cluster))}
    return subprocess.Popen([harness.binary, *words], env=environment, text=True, start_new_session=True,
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)


def run(cluster, *words):
    return finish(start(cluster, *words))


@harness.quick
def test_a_command_runs_while_it_has_the_lock(cluster, name):
    client = cluster.nodes[0].client()
    holder = start(cluster, "lock", name, "--ttl", "3s", "--", "sh", "-c",
                   "echo $CAIRN_LOCK_INDEX; sleep 5; exit 7")
    index = int(holder.stdout.readline())
    assert run(cluster, "lock", name, "--", "true")[0] == 125
    # Its ttl is over long before the command is.
    waiting = start(cluster, "lock", name, "--wait", "60s", "--", "sh", "-c", "echo $CAIRN_LOCK_INDEX")
    time.sleep(3.5)
    assert client.get(name).json["index"] == index and holder.poll() is None
    assert finish(holder)[0] == 7
    status, out, _ = finish(waiting)
    assert status == 0 and int(out) > index
    assert client.get(name).status == 404, "it isn't released"


def test_exit_statuses_are_those_of_the_command(cluster, name):
    assert run(cluster, "lock", name, "--", "/no/such/program")[0] == 127
    assert run(cluster, "lock", name, "--", "/")[0] == 126
    assert run(cluster, "lock", name, "--", "sh", "-c", "kill -9 $$")[0] == 137
    assert run(cluster, "lock", name, "--ttl", "1ms", "--", "true")[0] == 2
    assert run(cluster, "lock", name)[0] == 2
    told = start(cluster, "lock", name, "--", "sh", "-c", "echo begun; exec sleep 60")
    assert told.stdout.readline() == "begun\n"
    told.terminate()
    assert finish(told)[0] == 143
    assert cluster.nodes[0].client().get(name).status == 404


def test_the_command_dies_with_its_holder(cluster, name):
    holder = start(cluster, "lock", name, "--", "sh", "-c", "echo $$; exec sleep 60")
    command = int(holder.stdout.readline())
    holder.kill()
    wait_until(lambda: not os.path.exists(f"/proc/{command}") or "Z" in open(f"/proc/{command}/stat").read().split()[2],
               10, "the command is dead")


def test_a_lost_lock_ends_the_command(cluster, name):
    client = cluster.nodes[0].client()
    holder = start(cluster, "lock", name, "--ttl", "2s", "--", "sh", "-c", "trap '' TERM; echo begun; sleep 60 & wait")
    assert holder.stdout.readline() == "begun\n"
    assert client.delete(name).status == 200
    status, _, errors = finish(holder, 5)
    assert status == 125 and "was lost" in errors, (status, errors)


def test_no_two_hold_it_while_leaders_die(make_cluster, name, directory):
    cluster = make_cluster()
    log = os.path.join(directory, "log")
    work = f"echo begin $CAIRN_LOCK_INDEX >> {log}; sleep 0.1; echo end $CAIRN_LOCK_INDEX >> {log}"

    def lines():
        with open(log, encoding="ascii") as file:
            return [line.split() for line in file]

    workers = [start(cluster, "lock", name, "--ttl", "3s", "--wait", "100s", "--", "sh", "-c", work) for _ in range(12)]
    wait_until(lambda: os.path.exists(log), 20, "somebody has the lock")
    for _ in range(2):
        before = len(lines())
        leader = cluster.leader()
        leader.kill()
        wait_until(lambda b=before: len(lines()) > b + 2 or all(w.poll() is not None for w in workers), 30, "it goes on")
        leader.start()
        cluster.wait_ready()
    for worker in workers:
        assert finish(worker, 100)[0] in (0, 125)
    indexes = [int(index) for _, index in lines()]
    assert indexes == sorted(indexes), "a later holder has a smaller index"
    for (what, index), (then, after) in itertools.pairwise(lines()):
        assert (what, then) == ("end", "begin") or (then == "end" and after == index) or (
            what == "begin" and then == "begin" and int(after) > int(index)), lines()


test_no_two_hold_it_while_leaders_die.deadline_seconds = 150


def test_a_command_ends_before_the_lock_can_be_anothers(make_cluster, name):
    cluster = make_cluster()
    # The shell ends with SIGTERM, what it started doesn't; and it keeps standard output open.
    holder = start(cluster, "lock", name, "--ttl", "6s", "--", "sh", "-c",
                   "(trap '' TERM; echo begun; sleep 60) & wait")
    assert holder.stdout.readline() == "begun\n"
    began = time.monotonic()
    for node in cluster.nodes:
        node.pause()
    try:
        status, _, errors = finish(holder, 20)
        took = time.monotonic() - began
    finally:
        for node in cluster.nodes:
            node.resume()
    assert status == 125 and "was lost" in errors, (status, errors)
    harness.check_time(took, 6 * 5 / 6 + 0.5 * harness.slowness, "the command ran without the cluster")


def test_who_wakes_up_too_late_is_ended(cluster, name):
    """And the index shows who was first, for what it does before that."""
    holder = start(cluster, "lock", name, "--ttl", "1s", "--", "sh", "-c", "echo $CAIRN_LOCK_INDEX; exec sleep 60")
    index = int(holder.stdout.readline())
    holder.send_signal(signal.SIGSTOP)
    status, out, _ = run(cluster, "lock", name, "--wait", "30s", "--", "sh", "-c", "echo $CAIRN_LOCK_INDEX")
    assert status == 0 and int(out) > index
    holder.send_signal(signal.SIGCONT)
    assert finish(holder, 5)[0] == 125


def test_who_is_told_to_stop_does_not_campaign_again(cluster, name):
    leader = start(cluster, "elect", name, "x", "--ttl", "2s", "--", "sh", "-c", "trap '' TERM; echo leads; sleep 60 & wait")
    assert leader.stdout.readline() == "leads\n"
    leader.terminate()
    time.sleep(0.2)  # the command got it, and goes on
    assert cluster.nodes[0].client().delete(name).status == 200
    assert finish(leader, 10)[0] == 125


def test_in_the_background_it_leaves_the_terminal_alone(cluster, name):
    cluster.wait_for_transactions()
    try:
        terminal, theirs = pty.openpty()
    except OSError as error:
        raise unittest.SkipTest(f"no terminal can be made here ({error})") from None
    script = f"set -m; {harness.binary} lock {name} --endpoint 127.0.0.1:{ports_of(cluster)[0]} -- sleep 60 & wait"
    shell = subprocess.Popen(["setsid", "-c", "bash", "-c", script], stdin=theirs, stdout=theirs, stderr=theirs)
    try:
        wait_until(lambda: cluster.nodes[0].client().get(name).status == 200, 10, "it has the lock")
        time.sleep(0.2)
        with open(f"/proc/{shell.pid}/stat", encoding="ascii") as file:
            *_, group, _session, _tty, foreground = file.read().rsplit(")", 1)[1].split()[:6]
        assert foreground == group, "the shell isn't in the foreground any more"
    finally:
        os.close(terminal)  # ends them all
        os.close(theirs)
        shell.kill()
        shell.wait()


def test_a_leader_campaigns_again(cluster, name):
    client = cluster.nodes[0].client()
    leader = start(cluster, "elect", name, "first", "--ttl", "2s", "--", "sh", "-c", "echo leads; exec sleep 60")
    assert leader.stdout.readline() == "leads\n"
    assert client.get(name).json["value"] == "first"
    second = start(cluster, "elect", name, "second", "--ttl", "2s", "--", "sh", "-c", "echo leads; exec sleep 60")
    # The value is gone, so that both campaign; each leads in the end.
    assert client.delete(name).status == 200
    for _ in range(2):
        wait_until(lambda: client.get(name).status == 200, 10, "somebody leads")
        leading = client.get(name).json["value"]
        process = {"first": leader, "second": second}[leading]
        assert process.stdout.readline() == "leads\n"
        process.terminate()
        assert finish(process)[0] == 143
        wait_until(lambda v=leading: client.get(name).status == 404 or client.get(name).json["value"] != v, 10,
                   "it is released")
