"""No process that the command of `lock`, `elect` or `watch --exec` starts outlives the lock, or cairn."""
import contextlib
import json
import os
import signal
import subprocess

import cluster as harness
from client import wait_until
from commands import cairn, done, endpoints, ports_of
from processes import Family, Terminal, finish, running, side_by_side
from secure_cluster import Secure


def kill_by_name(holder, family):
    """As `pkill -9 cairn` and `pkill -9 -f 'cairn lock'`, but only among these processes."""
    with open(f"/proc/{family.parent}/comm", "rb") as name, open(f"/proc/{family.parent}/cmdline", "rb") as line:
        if os.path.basename(harness.binary).encode() in name.read() or b"\0lock\0" in line.read():
            os.kill(family.parent, signal.SIGKILL)
    holder.kill()


def stop_both_and_kill(holder, family):
    holder.send_signal(signal.SIGSTOP)
    os.kill(family.parent, signal.SIGSTOP)
    holder.kill()


def test_all_are_gone_before_the_next_holder_begins(cluster, name, directory):
    cluster.wait_for_transactions()
    endings = {
        "kill": lambda holder, _: holder.kill(),
        "group": lambda holder, _: os.killpg(holder.pid, signal.SIGKILL),
        "name": kill_by_name,
        "stop": lambda holder, _: os.killpg(holder.pid, signal.SIGSTOP),
        "guard": lambda _, family: os.kill(family.parent, signal.SIGKILL),
        "stopped-guard": stop_both_and_kill,
        "exit": lambda *_: None,
    }

    def end(label):
        family, lock = Family(directory, label, "exit 7" if label == "exit" else "wait"), f"{name}/{label}"
        verb = ("elect", lock, "x") if label == "group" else ("lock", lock)
        with running(cluster, *verb, "--ttl", f"{3 * harness.slowness}s", "--", *family.command) as holder:
            family.wait_begun(holder)
            endings[label](holder, family)
            after = cairn(ports_of(cluster), "lock", lock, "--wait", "100s", "--", *family.check)
            assert after.returncode == 0, (label, after)
            holder.send_signal(signal.SIGCONT)
            status = finish(holder)[0]
            assert status == {"stop": 125, "guard": 137, "exit": 7}.get(label, -signal.SIGKILL), (label, status)

    side_by_side(*(lambda label=label: end(label) for label in endings))


def test_a_deleted_lock_ends_all_at_once(cluster, name, directory):
    family = Family(directory, "deleted")
    with running(cluster, "lock", name, "--ttl", "1h", "--", *family.command) as holder:
        family.wait_begun(holder)
        assert not family.is_gone()
        assert cluster.nodes[0].client().delete(name).status == 200
        assert holder.wait(20 * harness.slowness) == 125 and family.is_gone()


def test_a_holder_whose_token_is_revoked_ends_in_time(make_cluster, name, directory):
    secure = Secure(make_cluster(3, start=False), directory)
    token = json.loads(secure.cairn("token", "create", "holder", "--write", name, "--json"))
    family = Family(directory, "revoked")
    ca, writer = os.pipe()  # can be read only once
    os.write(writer, secure.read("ca.crt").encode())
    os.close(writer)
    with running(secure.cluster, "lock", name, "--ttl", f"{2 * harness.slowness}s", "--endpoint", secure.endpoints(),
                 "--ca", f"/dev/fd/{ca}", "--", *family.command, token=token["token"], pass_fds=[ca]) as holder:
        os.close(ca)
        family.wait_begun(holder)
        first = secure.cairn("get", name, "--json")
        wait_until(lambda: secure.cairn("get", name, "--json") != first, 10 * harness.slowness, "it is renewed")
        secure.cairn("token", "revoke", token["id"])
        secure.cairn("lock", name, "--wait", "20s", "--", *family.check)
        assert finish(holder)[0] == 125


def test_the_process_group_dies_even_with_cairn_and_its_guard(cluster, name):
    with running(cluster, "lock", name, "--", "sh", "-c", "sleep 100 & echo $PPID; wait") as holder:
        guard = int(holder.stdout.readline())
        holder.send_signal(signal.SIGSTOP)
        os.kill(guard, signal.SIGKILL)
        holder.kill()
        finish(holder, 10)  # reads until no process has its output open


def test_what_is_left_gets_sigterm_first_and_strangers_are_spared(cluster, name, directory):
    log = os.path.join(directory, "log")
    left = f"(trap 'echo ended > {log}; exit' TERM; touch {log}; while :; do sleep 0.05; done) &"
    done(cairn(ports_of(cluster), "lock", name, "--", "sh", "-c",
               f"exec 2> /dev/null; {left} until [ -e {log} ]; do sleep 0.01; done"))
    with open(log, encoding="ascii") as file:
        assert file.read() == "ended\n"
    # A child that the shell had before it became cairn.
    script = 'sleep 100 >&- 2>&- & echo $!; exec "$0" lock "$1" --endpoint "$2" -- sh -c \'kill -9 $PPID; sleep 100\''
    result = subprocess.run(["sh", "-c", script, harness.binary, name, endpoints(*ports_of(cluster))], check=False,
                            capture_output=True, timeout=30 * harness.slowness, env=harness.clean_environment())
    with open(f"/proc/{int(result.stdout)}/stat", encoding="ascii") as file:
        assert file.read().split()[2] != "Z"
    os.kill(int(result.stdout), signal.SIGKILL)
    assert result.returncode == 137, result


def test_all_that_exec_started_end_with_the_watch(cluster, name, directory):
    def end(label, signal_number, then):
        family = Family(directory, label, then)
        more = ("--count", "1") if signal_number is None else ("--stop-timeout", "500ms")
        with running(cluster, "watch", name, "--exec", "exec " + " ".join(family.command), *more) as watch:
            family.wait_begun(watch)
            if signal_number is not None:
                assert not family.is_gone()
                os.killpg(watch.pid, signal_number)
            assert watch.wait(20 * harness.slowness) == -(signal_number or 0)
            if signal_number == signal.SIGKILL:
                wait_until(family.is_gone, 10 * harness.slowness, "all are gone")
            assert family.is_gone(), label

    side_by_side(lambda: end("kill", signal.SIGKILL, "wait"), lambda: end("term", signal.SIGTERM, "wait"),
                 lambda: end("background", signal.SIGKILL, "exit"), lambda: end("count", None, "exit"))


def test_a_command_that_ignores_its_input_has_not_failed(cluster, name):
    client = cluster.nodes[0].client()
    for i in range(60):
        assert client.put(f"{name}/{i}", "x" * (200_000 if i % 20 == 0 else 10)).status == 201
    with running(cluster, "watch", name, "--prefix", "--count", "60", "--exec", "true",
                 preexec_fn=lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN)) as watch:
        assert finish(watch) == (0, "", "")
    assert done(cairn(ports_of(cluster), "watch", f"{name}/0", "--count", "1", "--exec", "wc -c")) == b"200000\n"
    failed = cairn(ports_of(cluster), "watch", f"{name}/0", "--count", "1", "--exec", "exit 3")
    assert failed.returncode == 0 and b"failed" in failed.stderr and b"status 3" in failed.stderr, failed


def test_a_failed_command_is_retried_until_there_is_a_newer_value(cluster, name, directory):
    client = cluster.nodes[0].client()
    for end, value in (("a", "bad"), ("b", "early")):
        assert client.put(f"{name}/{end}", value).status == 201
    script = f'v=$(cat); echo $v; [ $v = good ] || {{ [ $v = early ] && [ -e {directory}/ready ]; }}'
    with running(cluster, "watch", name, "--prefix", "--exec", script, "--retry", "--count", "2") as watch:
        runs = []
        while runs.count("bad\n") < 2 or runs.count("early\n") < 2:  # one name doesn't hold up the other
            runs.append(watch.stdout.readline())
            assert runs[-1], finish(watch)
        assert client.put(f"{name}/a", "good").status == 200
        assert "good\n" in iter(watch.stdout.readline, "")
        os.mkdir(os.path.join(directory, "ready"))
        assert set(watch.stdout.read().split()) == {"early"}
        status, _, errors = finish(watch)
        assert status == 0 and "retrying in 500ms" in errors and "retrying in 1s" in errors, errors


def test_a_command_keeps_the_terminal(cluster, name):
    script = f"""
        $0 lock {name} -- sh -c 'echo one; read a; echo "got $a"; exec sleep 100'; echo "status $?"
        read b; echo "the shell got $b"
        trap : INT
        $0 watch {name} --exec 'echo two; read c < /dev/tty; echo "got $c"; exec sleep 100' | cat
        echo "watch ${{PIPESTATUS[0]}}"; read"""
    with contextlib.closing(Terminal(cluster, script)) as terminal:
        terminal.expect(b"one", b"\x1afirst\n")  # Ctrl-Z would leave it stopped with the lock
        terminal.expect(b"got first", b"\x03")
        terminal.expect(b"status 130", b"second\n")
        terminal.expect(b"the shell got second")
        terminal.expect(b"two", b"third\n")
        terminal.expect(b"got third", b"\x03")
        terminal.expect(b"watch 130")
        assert b"failed" not in terminal.shown
