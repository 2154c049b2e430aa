"""The command line on a machine that has a wrong clock, or sleeps."""
import json
import subprocess
import threading
import time

import cluster as harness
from client import parse_time, wait_until
from commands import cairn, done, endpoints, lines_of, ports_of
from process_clock import HOUR, PAUSED_MACHINE, STANDSTILLS, ProcessClock, losing_first_response
from stand_in import StandIn


def with_a_past(make_cluster, directory):
    """Returns a node on which app/a became "first" 3 hours ago, "second" an hour ago, and "third" now."""
    cluster, clock = make_cluster(size=1, start=False), ProcessClock(directory, -3 * HOUR, "node")
    node = cluster.nodes[0]
    node.environment.update(clock.environment)
    cluster.start().wait_for_transactions()
    for hours, value in ((0, "first"), (2, "second"), (3, "third")):
        clock.shift((hours - 3) * HOUR, hours * HOUR)
        wait_until(lambda text=value: node.client().put("app/a", text).status < 300, 20, "the node has woken up")
    return node


def test_a_duration_counts_back_from_the_time_of_the_cluster(make_cluster, directory):
    node, clock = with_a_past(make_cluster, directory), ProcessClock(directory)

    def run(*words, status=0):
        result = cairn([node.http_port], *words, environment=clock.environment)
        assert result.returncode == status, result
        return result.stdout

    for hours in (2, -2):
        clock.shift(hours * HOUR)
        for command in ("get", "list", "export"):
            assert b"second" in run(command, "app/a", "--at", "10m")
        assert b"at=10m" in run("get", "app/a", "--at", "10m", "--curl")
        lately = time.strftime("%FT%TZ", time.gmtime(time.time() - 600))
        for until in ("10m", lately):
            lines = run("changes", "--since", "90m", "--until", until, "--json").splitlines()
            assert {json.loads(line)["value"] for line in lines} == {"second"}, lines
        run("changes", "--since", "1m", "--until", lately, status=2)
    run("revert", "app", "--to", "10m")
    assert run("get", "app/a") == b"second"
    clock.shift(2 * HOUR)
    run("forget", "--before", "150m")
    assert run("get", "app/a", "--at", "2h") == b"first"


def test_the_cluster_decides_the_day_of_a_time(make_cluster, directory):
    node, clock = with_a_past(make_cluster, directory), ProcessClock(directory)
    lately = time.strftime("%H:%M", time.gmtime(time.time() - 600))
    for hours in (-2, 48):
        clock.shift(hours * HOUR)
        result = cairn([node.http_port], "get", "app/a", "--at", lately, environment={"TZ": "UTC", **clock.environment})
        assert result.stdout == b"second" and result.stderr.count(b" means ") == 1, result


def test_store_restore_counts_back_from_the_time_of_the_cluster(make_cluster, directory):
    ports, backup = ports_of(make_cluster(size=1)), f"{directory}/backup"
    assert cairn(ports, "backup", "--all-stores", backup).returncode == 0
    environment = {"TZ": "UTC", **ProcessClock(directory, -2 * HOUR).environment}
    result = cairn(ports, "store", "restore", "copy", backup, "--from", "default", "--to", "10m", environment=environment)
    minutes = [time.strftime("%F %H:%M", time.gmtime(time.time() - seconds)) for seconds in (540, 600, 660)]
    assert any(minute.encode() in result.stderr for minute in minutes), result


def test_later_requests_keep_the_moment(directory):
    def respond(request):
        sent.append(request.path + request.body.decode())
        clock.shift(HOUR, HOUR)
        if request.command == "POST" and len(sent) == 1:
            request.answer(503, {"outcome": "not_applied"})
        else:
            request.answer(200, {"index": 1, "changes": [], "next": "7" if len(sent) == 1 else ""})

    for words in (("changes", "--since", "10m"), ("forget", "--before", "10m")):
        clock, sent = ProcessClock(directory), []
        with StandIn(respond) as node:
            done(cairn([node.port], *words, environment=clock.environment))
        assert "1h10m" in sent[1], sent


def test_import_ignores_the_clock_of_a_follower(make_cluster, directory):
    cluster = make_cluster(start=False)
    clocks = {node.id: ProcessClock(directory, name=str(node.id)) for node in cluster.nodes}
    for node in cluster.nodes:
        node.environment.update(clocks[node.id].environment)
    cluster.start().require_tokens()
    token, _ = cluster.create_token("write app/")
    follower, expire = cluster.followers()[0], time.time() + 3 * HOUR
    clocks[follower.id].shift(2 * HOUR)
    line = lines_of({"name": "app/a", "value": "x", "expire": time.strftime("%FT%TZ", time.gmtime(expire))})
    done(cairn([follower.http_port], "import", stdin=line, environment={"CAIRN_TOKEN": token}))
    assert abs(parse_time(follower.client().get("app/a").json["expire"]) - expire) < 60


def test_a_write_is_not_retried_after_a_standstill(directory):
    for words in (("set", "a", "old"), ("delete", "a"), ("txn",)):
        for standstill, expected in (((0, 0), (0, 2)), *((each, (6, 1)) for each in STANDSTILLS)):
            clock = ProcessClock(directory)
            with losing_first_response(clock, standstill) as node:
                result = cairn([node.port], *words, stdin=b'{"operations":[]}', environment=clock.environment)
            assert (result.returncode, len(node.asked)) == expected, (standstill, result)


def test_a_lock_survives_a_jump_of_the_clock_only_if_it_is_renewed(directory):
    clock, renewals, is_cut_off = ProcessClock(directory), [], threading.Event()

    def respond(request):
        request.answer(403 if is_cut_off.is_set() or request.command == "GET" else 200, {"index": 2})
        if request.command == "PATCH":
            renewals.append(request.path)

    with StandIn(respond) as node:
        command = [harness.binary, "lock", "a", "--ttl", "10m", "--", "sh", "-c", "echo; exec sleep 600"]
        environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(node.port), **clock.environment)
        with subprocess.Popen(harness.dying_with_parent(command), env=environment, stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE) as holder:
            try:
                holder.stdout.readline()
                clock.shift(*PAUSED_MACHINE)
                wait_until(lambda: renewals, 20, "the lock is renewed at once")
                clock.shift(HOUR + 200)
                wait_until(lambda: len(renewals) == 2, 20, "the lock is still held")
                is_cut_off.set()
                clock.shift(2 * HOUR)
                assert b"was lost" in holder.communicate(timeout=20)[1]
            finally:
                holder.kill()
