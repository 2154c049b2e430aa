"""Each program in tests/bench still runs and prints its figures. The runs are too short for the figures to mean anything."""
import os
import re
import subprocess
import sys
from pathlib import Path

import cgroup
import cluster as harness
from program import MissingTool, needs
from python_programs import needs_module

BENCH = Path(harness.ROOT, "tests", "bench")
RUN_ELSEWHERE = {"counts"}  # by tests/run --regular and --long
PARTS = {"skeleton.cc", "slow_sync.cc", "small_calls.cc", "websocket_load.cc"}  # the benchmarks start or load these


def benchmark(test):
    test.deadline_seconds = 300
    return harness.nightly("benchmarks")(test)


def built(name):
    path = Path(harness.binary).parents[1] / "tests" / name
    if not path.exists():
        raise MissingTool(f"{path} is not built; tests/run --nightly benchmarks builds it")
    return path


def output_of(name, arguments, *more, statuses=(0,)):
    """`arguments` are separated by spaces, so paths go into `more`."""
    command = [sys.executable, "-B", BENCH / name, "--binary", harness.binary, *arguments.split(), *more]
    result = subprocess.run(harness.dying_with_parent(command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True, env=harness.clean_environment(), check=False)
    assert result.returncode in statuses, f"{result.stdout}\n{name} exited with status {result.returncode}"
    return result.stdout


def run(name, directory, arguments, *more, statuses=(0,)):
    """For the programs with the options of common.py."""
    return output_of(name, arguments, *more, "--no-install", "--directory", directory, statuses=statuses)


def check_figures(output, *labels):
    """Each label must be in the output, with a number as the next word."""
    for label in labels:
        assert re.search(re.escape(label) + r"[ :|*]+-?\d", output), f"{output}\nno figure after {label!r}"


def test_every_benchmark_has_a_test():
    programs = {path.name for path in BENCH.iterdir()
                if path.is_file() and (path.suffix == ".cc" or os.access(path, os.X_OK))}
    untested = {name for name in programs - RUN_ELSEWHERE - PARTS if f"test_{name}" not in globals()}
    assert not untested, f"add a test to {__file__} for {', '.join(sorted(untested))}"


@benchmark
def test_against(directory):
    """So short a run can show a loss by chance, which is status 1."""
    output = run("against", directory, "--scale 0.02 --rounds 1 --old-binary", harness.binary, statuses=(0, 1))
    check_figures(output, "small: gRPC get, CPU time", "names: range delete, longest pause", "large: snapshot, CPU time",
                  "5 KB values, CPU time", "cairn export, CPU time", "disk writes in 0.3 s", "overload: peak memory")
    assert re.match(r"\d+ passed, \d+ failed", output.splitlines()[-1]), output


@benchmark
def test_against_tells_a_failed_load_from_a_loss(directory):
    output = run("against", directory, "--only idle --option=--no-such-option --old-binary", harness.binary, statuses=(2,))
    assert output.endswith("FAIL idle: the load failed\n0 passed, 1 failed\n"), output


@benchmark
def test_backup():
    output = output_of("backup", "--stores 3 --busy 1 --seconds 1")
    check_figures(output, "writes: median", "peak memory", "new files of idle stores")


@benchmark
def test_compare(directory):
    needs("wrk", "etcd", "nginx")
    output = run("compare", directory, "--rounds 1 --keys 100 --rows put2,get1,get4,rate100,failover --markdown",
                 "--peers", "etcd,nginx,skeleton", "--skeleton", built("skeleton"), "--small-calls", built("small_calls"))
    check_figures(output, "etcd-grpc", "etcd-json", "etcd-c++", "cairn-c++", "nginx", "skeleton",
                  "writes per second, 2 in flight",
                  "single linearizable read", "p99 latency at 100 writes per second", "to the next write")
    # With several requests in flight, wrk drives Cairn and binary_load.py drives etcd's gRPC.
    put2, get1 = re.findall(r"^etcd-grpc .*", output, re.MULTILINE)[:2]
    assert "x p99" not in put2 and "x p99" in get1, output


@benchmark
def test_counters(directory):
    needs("wrk", "etcd")
    check_figures(run("counters", directory, "--rounds 1"), "against puts", "against etcd's increments")


@benchmark
def test_etcd_api(directory):
    needs("etcd")
    output = run("etcd_api", directory, "--rounds 1 --seconds 0.2 --values 500 --stall-keys 1000",
                 "--rows", "put-1,get,fanout,page,delete,memory,stall", "--small-calls", built("small_calls"))
    check_figures(output, "one at a time, per second", "one key, per second", "100 watchers, per second",
                  "their count, per second", "in a range", "without mapped files", "sorted by revision, which takes")


@benchmark
def test_etcd_snapshot(directory):
    needs("etcd", "etcdctl")
    output = run("etcd_snapshot", directory, "--rounds 1 --keys 1000")
    check_figures(output, "restore Cairn's backup", "restore etcd's snapshot", "convert Cairn's backup")


@benchmark
def test_features(directory):
    needs("curl", "node", "npm")
    output = run("features", directory, "--rounds 1 --scale 0.02 --seed 7", statuses=(0, 3))
    if "needs Chromium" in output:
        raise MissingTool("Chromium is not installed")
    check_figures(output, "| get | 40 bytes", "| undo | 10 values", "| get with a JWT | 2 bound tokens")
    assert re.search(r"^\| get \|( [^|]+ \|){7}$", output, re.MULTILINE), f"{output}\nan interface has no figures"


@benchmark
def test_flags(directory):
    needs("wrk")
    check_figures(run("flags", directory, "--rounds 1"), "against local reads", "flags, against 100")


@benchmark
def test_locks(directory):
    output = run("locks", directory, "--rounds 1 --workers 2,5 --seconds 0.2 --waiters 50 --turns 20")
    check_figures(output, "2 workers", "5 workers", "with 10 waiters", "with 50 waiters")


@benchmark
def test_log_costs(directory):
    needs("etcd")
    output = run("log_costs", directory, "overwrite --rounds 1 --megabytes 1")
    assert len(re.findall(r"\d µs of CPU time for each write", output)) == 2, output
    check_figures(output, "start: median")
    other = Path(directory, "other-cairn")
    other.symlink_to(harness.binary)
    check_figures(run("log_costs", directory, "start --megabytes 1 --against", other), "start: median")
    output = run("log_costs", directory, "catch-up --missed 100")
    check_figures(output, "2 stores: the leaders read", "50 stores: the leaders read")


def can_create_cgroups():
    try:
        cgroup.MemoryCgroup(1 << 30).remove()
    except OSError:
        return False
    return True


@benchmark
def test_many_stores(directory):
    """Leaves out the row `ttl`, which waits for half a minute."""
    needs("wrk", "etcd")
    rows = {"one": "other build: writes per second", "idle": "3 watched stores, against one: a node's CPU time",
            "light": "until all take writes", "spread": "against one store: writes per second",
            "tenants": "etcd clusters: updates per second", "flood": "gRPC get: p99 of a quiet store, against the flood",
            "failover": "in the slowest round"}
    if can_create_cgroups():
        rows["capacity"] = "lost leases"
    output = run("many_stores", directory, "--rounds 1 --seconds 1 --stores 3 --clients 3 --tenants 1 --capacity 1",
                 "--rows", ",".join(rows), "--against", harness.binary)
    check_figures(output, *rows.values())


@benchmark
def test_move():
    check_figures(output_of("move", "--rounds 1 --megabytes 1"), "backup and restore", "pause of a move")


@benchmark
def test_nested_import(directory):
    check_figures(run("nested_import", directory, "--rounds 1 --settings 100"), "import json", "sync yaml", "export toml")


@benchmark
def test_networks(directory):
    needs("etcd")
    output = run("networks", directory, "--rounds 1 --seconds 0.2 --loads 1x64 --round-trips 2",
                 "--small-calls", built("small_calls"))
    check_figures(output, "1, 64 bytes | 2 ms")


@benchmark
def test_history(directory):
    check_figures(run("history", directory, "share --rounds 1 --scale 0.01"), "a small put")
    check_figures(run("history", directory, "month --rounds 1 --scale 0.01"), "one name's history", "memory, MiB")


@benchmark
def test_past(directory):
    needs("etcd")
    check_figures(run("past", directory, "--rounds 1 --changes 100"), "watch prefixes", "read keys", "with connecting")


@benchmark
def test_polls(directory):
    needs("wrk")
    check_figures(run("polls", directory, "--rounds 1 --polls 10"), "10 polls, against none")


@benchmark
def test_python_client(directory):
    check_figures(run("python_client", directory, "--rounds 2 --reads 5"), "cairn_client", "ratio")


@benchmark
def test_python_streams(directory):
    needs_module("aiohttp")
    check_figures(run("python_streams", directory, "--rounds 1 --tasks 5 --changes 3"), "cairn_client", "ratio")


@benchmark
def test_bulk(directory):
    needs("etcd", "etcdctl", "node")
    check_figures(run("bulk", directory, "--rounds 1 --values 200"), "cairn list", "follow() in Python",
                  "list() in JavaScript", "cairn revert of deletions", "cairn export --dir")


@benchmark
def test_large_plans(directory):
    output = run("large_plans", directory, "--rounds 1 --writes 20 --values 200 --settings 50 --earlier", harness.binary)
    check_figures(output, "undo of 200 writes", "revert of an import of 2000", "first sync through the route",
                  "rename of 200 values with the command")


@benchmark
def test_transactions(directory):
    output = run("transactions", directory, "--rounds 1 --operations 10000")
    check_figures(output, "CPU time of 10000 operations", "beside a deletion", "beside a transaction that overwrites")


@benchmark
def test_identities(directory):
    needs("wrk")
    check_figures(run("identities", directory, "--rounds 2"), "cairn put", "cairn get", "new token")


@benchmark
def test_users(directory):
    needs("wrk")
    check_figures(run("users", directory, "--rounds 2"), "against a token's", "against probes")


@benchmark
def test_watches(directory):
    check_figures(run("watches", directory, "--connections 1"), "over gRPC", "`/v1/stream`")


@benchmark
def test_websockets(directory):
    needs("nginx", "npm")
    output = run("websockets", directory, "--subscribers 200 --rounds 1 --changes 5",
                 "--load-generator", built("websocket_load"))
    check_figures(output, "delivery, cairn", "connection, nchan", "delivery, uwebsockets", "kill-leader, cairn",
                  "own-names, cairn", "many-names, uwebsockets", "quiet, cairn", "wss, cairn", "wss, nchan",
                  "wss, uwebsockets", "latency, cairn", "subscribing, cairn", "subscribing, uwebsockets")
    assert "cairn / better peer" in output and "names, with the writes" in output, output
