"""cairn run, and cairn watch --per-transaction."""
import contextlib
import os
import pty
import signal
import socket
import subprocess
import sys
import threading

import cluster as harness
from client import wait_until
from commands import cairn, done, endpoints, transact
from folders import prepare, refused
from processes import Family
from stand_in import StandIn

# Prints its settings and the signals that it gets. SIGTERM ends it with status 7.
SERVICE = """
trap 'exit 7' TERM
for name in HUP USR1 USR2 ALRM WINCH; do trap "echo $name" $name; done
echo "$HOST:$PORT"
while :; do sleep 1000 & wait $!; done
"""


@contextlib.contextmanager
def started(ports, *words, token=""):
    with subprocess.Popen([harness.binary, *words], text=True, start_new_session=True, stdin=subprocess.PIPE,
                          env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports), CAIRN_TOKEN=token),
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def test_values_stay_data(cluster, name, directory):
    _, ports = prepare(cluster)
    code = f"$(touch {directory}/ran); `touch {directory}/ran` '\" $HOME"
    transact(ports, name, **{"db/host": "db1\n", "db.port": "\ufeff1\r\n", "code": code, "pem": "a\nb\n", "empty": "",
                             "folder/": ""})
    transact(ports, f"{name}2", other="x")
    for more in ((), ("--restart",)):
        printed = done(cairn(ports, "run", name, *more, "--", "env", "-0", environment={"DB_HOST": "old", "MINE": "kept"}))
        seen = dict(entry.split("=", 1) for entry in printed.decode().split("\0")[:-1])
        wanted = {"DB_HOST": "db1", "DB_PORT": "1", "CODE": code, "PEM": "a\nb\n", "EMPTY": "", "MINE": "kept"}
        assert wanted.items() <= seen.items() and not {"FOLDER_", "2_OTHER"} & seen.keys(), seen
        assert done(cairn(ports, "run", name, *more, "--", "cat", stdin=b"input")) == b"input"
        assert cairn(ports, "run", name, *more, "--", "sh", "-c", "exit 42").returncode == 42
        refused(cairn(ports, "run", name, *more, "--", "no-such-program"), "can't run no-such-program", status=127)
        refused(cairn(ports, "run", f"{name}/none", *more, "--", "true"), "no values under", "--allow-empty", status=125)
        done(cairn(ports, "run", f"{name}/none", "--allow-empty", *more, "--", "true"))
        refused(cairn(ports, "run", name, "--defaults", f"{name}/none", *more, "--", "true"), f"{name}/none", status=125)
    assert not os.listdir(directory)
    refused(cairn(ports, "run", name, "echo", "--timeout", "5s"), "--timeout: follows COMMAND", status=2)
    with started(ports, "run", name, "--", "sh", "-c", "echo $$") as process:
        assert int(process.stdout.readline()) == process.pid  # so it gets every signal


def test_what_cannot_be_a_variable(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, **{"a/b": "1", "a-b": "2", "ld/preload": "x", "path": "x", "nul": "\0", "ü": "x",
                             "big": "x" * 2**17})
    for more in ((), ("--restart",)):
        result = cairn(ports, "run", name, *more, "--", "echo", "ran")
        refused(result, "would both set A_B", "--allow LD_PRELOAD", "--allow PATH", "NUL byte", "printable ASCII", "128 KiB",
                status=125)
        assert not result.stdout
        refused(cairn([harness.free_port()], "run", name, "--timeout", "50ms", *more, "--", "true"), "no node", status=125)
    transact(ports, f"{name}2", path="/usr/bin", ld_x="1")
    assert done(cairn(ports, "run", f"{name}2", "--allow", "PATH,LD_X", "--", "printenv", "PATH")) == b"/usr/bin\n"
    refused(cairn(ports, "run", f"{name}2", "--allow", "PATH", "--", "true"), "--allow LD_X", status=125)


def test_keep_case(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, **{"TF_VAR_region": "eu", "no_proxy": "a", "NO_PROXY": "b", "Db/host": "c"})
    for more in ((), ("--restart",)):
        refused(cairn(ports, "run", name, *more, "--", "true"), "would both set NO_PROXY", "--keep-case", status=125)
        assert done(cairn(ports, "run", name, "--keep-case", *more, "--", "printenv", "TF_VAR_region", "no_proxy",
                          "NO_PROXY", "Db_host")) == b"eu\na\nb\nc\n"
    guarded = ("LD_X", "http_proxy", "Https_Proxy", "npm_config_registry")
    transact(ports, name, **dict.fromkeys(guarded, "x"))
    refused(cairn(ports, "run", name, "--keep-case", "--allow", "ld_x,HTTP_PROXY", "--", "true"),
            *(f"--allow {variable}" for variable in guarded), status=125)
    done(cairn(ports, "run", name, "--keep-case", "--allow", ",".join(guarded), "--", "printenv", *guarded))
    refused(cairn(ports, "run", name, "--allow", "http_proxy", "--", "true"), "in capitals", status=2)


@harness.quick
def test_one_restart_for_a_transaction(cluster, name):
    client, ports = prepare(cluster)
    transact(ports, name, host="a", port="1")
    with started(ports, "run", name, "--restart", "--", "sh", "-c", SERVICE) as process:
        assert process.stdout.readline() == "a:1\n"
        transact(ports, name, host="b", port="2")
        assert process.stdout.readline() == "b:2\n"
        assert process.stderr.readline() == "cairn: restarting the command for HOST, PORT\n"
        client.put(f"{name}/host", "b")
        transact(ports, name, host="c", path="/tmp")
        assert "--allow PATH" in process.stderr.readline() and "keeps its last" in process.stderr.readline()
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGWINCH):
            process.send_signal(number)
            assert process.stdout.readline() == f"{number.name[3:]}\n"
        transact(ports, name, path=None, port=None)
        assert process.stdout.readline() == "c:\n"
        transact(ports, name, host=None)
        assert "restarting" in process.stderr.readline() and "are gone" in process.stderr.readline()
        process.terminate()
        assert process.wait() == 7 and process.stdout.read() == ""


def test_no_start_with_half_a_transaction(cluster, name):
    client, ports = prepare(cluster)
    transact(ports, name, host="0", port="0")
    with started(ports, "run", name, "--restart", "--", "sh", "-c", 'echo "$HOST $PORT"; exec sleep 1000') as process:
        seen = [process.stdout.readline()]
        for i in range(1, 101):
            puts = [{"put": {"name": f"{name}/{rest}", "value": str(i)}} for rest in ("host", "port")]
            assert client.request("POST", "/v1/txn", {"operations": puts}).status == 200
        while seen[-1] not in ("100 100\n", ""):
            seen.append(process.stdout.readline())
        assert all(len(set(line.split())) == 1 for line in seen), seen


def test_a_restart_ends_all_processes_first(cluster, name, directory):
    _, ports = prepare(cluster)
    transact(ports, name, port="1")
    family = Family(directory, "family")
    guarded = ("sh", "-c", '"$1" -n "$0" true || echo overlap; shift; exec "$@"', f"{family.directory}/alive", "flock")
    with started(ports, "run", name, "--restart", "--stop-timeout", "100ms", "--", *guarded, *family.command) as process:
        for port in "23":
            family.wait_begun(process)
            transact(ports, name, port=port)
            assert "restarting" in process.stderr.readline() and "--stop-timeout" in process.stderr.readline()
        family.wait_begun(process)
    wait_until(family.is_gone, 10 * harness.slowness, "they end with cairn")


def test_the_terminal_stays_with_the_command(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, port="1")
    script = ("import os, signal\nsignal.pthread_sigmask(signal.SIG_BLOCK, [2])\nprint('port', os.environ['PORT'])\n"
              "signal.sigwait([2])\nprint('interrupt')\nprint('got', input(), len(signal.sigpending()))")
    pid, terminal = pty.fork()
    if pid == 0:
        os.execve(harness.binary, ["cairn", "run", name, "--restart", "--", sys.executable, "-Suc", script],
                  harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports)))
    with open(terminal, "r+b", buffering=0) as screen:
        def wait_for(text):
            while text not in (line := screen.readline()):
                pass
            return line

        wait_for(b"port 1")
        transact(ports, name, port="2")
        wait_for(b"port 2")
        screen.write(b"\x03")
        wait_for(b"interrupt")
        screen.write(b"line\n")
        assert b"got line 0" in wait_for(b"got")  # Ctrl-C came once
        assert os.waitpid(pid, 0)[1] == 0


def test_the_command_outlasts_the_cluster(make_cluster):
    cluster = make_cluster(1)
    _, ports = prepare(cluster)
    transact(ports, "app", host="a", port="1")
    timeout = f"{harness.slowness}s"
    with started(ports, "run", "app", "--restart", "--timeout", timeout, "--", "sh", "-c", SERVICE) as process:
        assert process.stdout.readline() == "a:1\n"
        cluster.nodes[0].kill()
        assert "will keep trying" in process.stderr.readline()
        process.send_signal(signal.SIGSTOP)
        cluster.nodes[0].start()
        transact(ports, "app", host="b", port=None)
        process.send_signal(signal.SIGCONT)
        assert process.stdout.readline() == "b:\n" and "again" in process.stderr.readline()


def test_folders_are_read_at_one_moment_and_again_after_a_failure(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, **{"own/host": "a", "all/port": "a"})
    steps, is_stuck, ends = [], threading.Event(), threading.Event()

    def respond(request):
        if request.path.startswith("/v1/values") and "all" in request.path.replace(name, "") and steps:
            if steps.pop(0)():
                with contextlib.suppress(OSError):  # the last request outlasts its client
                    request.answer(403, {"detail": "Not now.", "outcome": "not_applied"})
                return
        with socket.create_connection(("127.0.0.1", ports[0])) as node, contextlib.suppress(OSError):
            request.headers.replace_header("Host", f"127.0.0.1:{ports[0]}")
            node.sendall(f"{request.requestline}\r\nConnection: close\r\n".encode()
                         + request.headers.as_bytes().replace(b"\n", b"\r\n"))
            while piece := node.recv(65536):
                request.wfile.write(piece)

    def write(text):
        transact(ports, name, **{"own/host": text, "all/port": text})

    run = ("run", f"{name}/own", "--defaults", f"{name}/all", "--timeout", "300s")
    steps.append(lambda: write("b"))  # between the reads of the two folders
    with StandIn(respond) as proxy:
        assert done(cairn([proxy.port], *run, "--", "printenv", "HOST", "PORT")) == b"a\na\n" and not steps
    with StandIn(respond) as proxy, started([proxy.port], *run, "--restart", "--", "sh", "-c", SERVICE) as process:
        assert process.stdout.readline() == "b:b\n"
        steps.extend([lambda: True] * 3)  # more often than the feeds report the change
        write("d")
        assert process.stdout.readline() == "d:d\n"
        steps.append(lambda: is_stuck.set() or ends.wait())
        write("e")
        is_stuck.wait()
        process.terminate()
        assert process.wait() == 7
        ends.set()


def test_a_renamed_folder_restarts_nothing(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, **{"own/host": "a", "all/port": "1"})
    run = ("run", f"{name}/own", "--defaults", f"{name}/all", "--restart")
    with started(ports, *run, "--", "sh", "-c", SERVICE) as process:
        assert process.stdout.readline() == "a:1\n"
        for folder in ("own", "all"):
            done(cairn(ports, "rename", f"{name}/{folder}/", f"{name}/away/"))
            assert f'no values under "{name}/{folder}/"' in process.stderr.readline()
            assert "keeps its last valid environment" in process.stderr.readline()
            done(cairn(ports, "rename", f"{name}/away/", f"{name}/{folder}/"))
        transact(ports, name, **{"own/host": "b"})
        assert process.stdout.readline() == "b:1\n"


def test_spring_gets_all_keys_of_its_maps_or_does_not_start(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, **{"eureka/defaultZone": "x"})
    result = cairn(ports, "run", name, "--style", "spring", "--", "true", environment={"SPRING_APPLICATION_JSON": "[1"})
    refused(result, "is not a JSON object", "not started", status=125)


def test_the_command_outlasts_its_token(make_cluster):
    cluster = make_cluster(1)
    _, ports = prepare(cluster)
    transact(ports, "app", host="a", port="1")
    token, token_id = cluster.require_tokens().create_token("read app/")
    with started(ports, "run", "app", "--restart", "--", "sh", "-c", SERVICE, token=token) as process:
        assert process.stdout.readline() == "a:1\n"
        assert cluster.nodes[0].client().request("DELETE", f"/v1/tokens/{token_id}").status == 200
        assert "will keep trying" in process.stderr.readline()
        process.terminate()
        assert process.wait() == 7


def test_exec_once_for_a_transaction(cluster, name):
    client, ports = prepare(cluster)
    first = transact(ports, name, host="a", port="1")
    command = "echo $CAIRN_INDEX $(jq -r .value)"
    with started(ports, "watch", f"{name}/", "--prefix", "--per-transaction", "--count", "4", "--exec", command) as process:
        index, *values = process.stdout.readline().split()
        assert int(index) >= first and values == ["a", "1"]
        index = transact(ports, name, host="b", port=None)
        assert process.stdout.readline() == f"{index} b null\n"
        puts = [{"put": {"name": f"{name}{rest}", "value": "c"}} for rest in ("/host", "/port", "-outside")]
        index = client.request("POST", "/v1/txn", {"operations": puts}).json["index"]
        assert process.stdout.readline() == f"{index} c c\n"
        index = client.request("DELETE", f"/v1/values?prefix={name}/").json["index"]
        assert process.stdout.readline() == f"{index} null null\n" and process.wait() == 0


def test_a_failed_run_is_repeated_with_newer_changes(cluster, name):
    _, ports = prepare(cluster)
    transact(ports, name, a="1")
    command = 'values=$(jq -j .value); echo $values; [ $values = 12 ]'
    with started(ports, "watch", f"{name}/", "--prefix", "--per-transaction", "--retry", "--count", "1", "--exec",
                 command) as process:
        assert [process.stdout.readline() for _ in range(2)] == ["1\n", "1\n"]
        assert "retrying in 500ms" in process.stderr.readline()
        transact(ports, name, b="2")
        assert process.wait() == 0 and process.stdout.read().endswith("12\n")


def test_a_gap_is_one_run():
    def value(name, text, index):
        return {"type": "value", "name": name, "value": text, "index": index, "cursor": "0"}

    streams = [
        [value("a/gone", "1", 1), value("a/same", "2", 2), {"type": "synced", "cursor": "2"}],
        [{"type": "created", "name": "a/half", "value": "3", "index": 3, "cursor": "3.1"}, {"type": "gap", "cursor": "0"}],
        [value("a/new", "4", 4), value("a/same", "2", 2), {"type": "synced", "cursor": "5"}]]
    first_run = threading.Event()

    def respond(request):
        assert len(streams) == 3 or first_run.wait(20 * harness.slowness)
        request.stream(*(streams.pop(0) if streams else ()))

    with StandIn(respond) as node, started([node.port], "watch", "a/", "--prefix", "--per-transaction", "--exec",
                                           "echo $(jq -r '.name, .value')") as process:
        assert process.stdout.readline() == "a/gone 1 a/same 2\n"
        first_run.set()
        assert process.stdout.readline() == "a/gone null a/new 4\n"
