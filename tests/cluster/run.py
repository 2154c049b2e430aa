#!/usr/bin/python3
"""Runs the cluster tests: every function test_… in the files TOPIC/test_*.py. What they share is in harness/.

A test asks for what it needs by the names of its parameters:
  cluster       three running nodes, shared by the tests of one file (made anew after a failure); only one
                node if the file sets ONE_NODE_IS_ENOUGH = True, unless the run is long
  etcd_cluster  the same with the etcd API
  token_cluster the same with the etcd API and authentication; a file uses only one of the three
  make_cluster  a function (size=3, options=(), start=True, etcd=False) that makes a cluster of the test's own
  directory     an empty directory
  name          a name for values that no other test uses
  transport     each transport of streams: the test runs once for each
A test also fails when one of its nodes crashes, or does what its OpenAPI document doesn't say (contract.py), or
when a log has a secret (leaks.py). It can raise unittest.SkipTest.
A test is regular, unless @harness.quick, @harness.long or @harness.nightly gives it another tier.
One with @harness.store_variant runs again on a store other than `default`; --filter other-store selects these variants.

A test that hangs or ends its process fails, and the rest of its file runs in a new process (watchdog.py).
Several files run at the same time. Ends with a line "N passed, N failed".
"""
import argparse
import functools
import gc
import glob
import importlib
import inspect
import multiprocessing
import multiprocessing.connection
import os
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
import unittest

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "harness"), HERE, os.path.dirname(HERE)]
# pylint: disable=wrong-import-position
import client  # noqa: E402
import cluster as harness  # noqa: E402
import contract  # noqa: E402
import cpu_time  # noqa: E402
import leaks  # noqa: E402
import once  # noqa: E402, F401
import previous_version  # noqa: E402
import standstill  # noqa: E402
import tiers  # noqa: E402
import tmpfs  # noqa: E402
from program import MissingTool  # noqa: E402
from results import Results  # noqa: E402
from watchdog import Watchdog, end_with_parent  # noqa: E402

OTHER_STORE = "other-store"  # the hyphen keeps it apart from the names of tests
DEADLINE_SECONDS = 120  # ends a test that hangs; it is generous, because several tests share the processors
CLEAN_UP_SECONDS = 30  # after a test's deadline, or as long again if that is shorter; then the watchdog kills it
LANES = min(max(5, os.cpu_count()), 8)  # files at the same time: they wait more than they compute
LONGEST = (  # begin first
    "test_stream_conformance", "test_failover", "test_backup", "test_attacks_websocket", "test_partitions",
    "test_compatibility", "test_histories", "test_manual", "test_networks", "test_stream_currency",
    "test_snapshots", "test_containers", "test_bad_input", "test_membership", "test_client", "test_linearizable")
ALONE = (  # their floods would delay others, or they measure waits that others would cause
    "test_limits", "test_stalls", "test_memory", "test_two_teams", "test_large_answers", "test_store_memory",
    "test_long_requests")
QUICK_STARTS = {"TCELL_MINIMIZE": "1"}  # or each rclone first fills a table of all Unicode characters

selected_tiers = ()  # main() sets both
requires_tools = False
new_cluster = harness.Cluster


class DeadlineExceeded(BaseException):
    """Not an Exception, so that no test catches it by accident."""


def on_alarm(_signal, _frame):
    raise DeadlineExceeded()


class Fixtures:
    """What one file's tests are given, and its end."""

    def __init__(self, shared_size):
        self.shared, self.shared_size = None, shared_size
        self.own = []
        self.directories = []
        self.meter = cpu_time.Meter()

    def give(self, test, transport):
        makers = {"cluster": self.cluster, "etcd_cluster": lambda: self.cluster(etcd=True),
                  "token_cluster": lambda: self.cluster(etcd=True, tokens=True),
                  "make_cluster": lambda: self.make_cluster,
                  "directory": self.directory, "transport": lambda: transport,
                  "name": lambda: f"{test.__name__}-{transport}" if transport else test.__name__}
        return {p: makers[p]() for p in inspect.signature(test).parameters}

    def cluster(self, etcd=False, tokens=False):
        if self.shared is None:
            self.shared = new_cluster(self.shared_size, etcd=etcd)
            self.shared.start()
            if tokens:
                self.shared.require_tokens()
        assert self.shared.etcd == etcd and (self.shared.token or not tokens), "a file uses only one kind of shared cluster"
        return self.shared

    def make_cluster(self, size=3, options=(), start=True, etcd=False):
        made = new_cluster(size, options, etcd)
        self.own.append(made)
        return made.start() if start else made

    def directory(self):
        self.directories.append(tempfile.mkdtemp(prefix="cairn-test-"))
        return self.directories[-1]

    def clusters(self):
        return self.own + ([self.shared] if self.shared else [])

    def show_logs(self):
        for used in self.clusters():
            for node in used.nodes:
                print(f"    --- log of node {node.id}, HTTP port {node.http_port}"
                      f" ({'running' if node.running else 'not running'})")
                print("    " + node.log_tail().replace("\n", "\n    "))

    def end_test(self, passed):
        ending, self.own = self.own, []
        if self.shared is not None and not passed:
            ending.append(self.shared)
            self.shared = None
        try:
            stop_all(ending)
        finally:
            for directory in self.directories:
                shutil.rmtree(directory, ignore_errors=True)
            self.directories = []

    def end_file(self):
        ending, self.shared = ([self.shared] if self.shared else []), None
        stop_all(ending)


def stop_all(clusters):
    """Stops every one of them, then raises the first error."""
    errors = []
    for one in clusters:
        try:
            one.stop()
        except AssertionError as error:
            errors.append(error)
    if errors:
        raise errors[0]


def on_terminate(_signal, _frame):
    sys.exit("ended by a signal")


def variants(test, label, store):
    if store and not hasattr(test, "store_variant"):
        return []
    label += f"[{store}]" if store else ""
    if "transport" not in inspect.signature(test).parameters:
        return [(label, None)]
    return [(f"{label}[{transport}]", transport) for transport in client.TRANSPORTS]


def run_test(test, transport, label, fixtures, watch, watchdog):
    limit = getattr(test, "deadline_seconds", DEADLINE_SECONDS) * harness.slowness
    watchdog.begin(label)
    for watch_of_try in (watch, None):
        watchdog.allow(limit + min(limit, CLEAN_UP_SECONDS * harness.slowness))
        if results := try_test(test, transport, label, fixtures, watch_of_try, limit):
            watchdog.end(results)
            return


def try_test(test, transport, label, fixtures, watch, limit):
    """Returns its Results, or None if it failed while the machine stood still, as far as there is a watch."""
    began = time.monotonic()
    problems, skipped = [], None
    signal.setitimer(signal.ITIMER_REAL, limit)
    random.seed(None if harness.is_long_run else label)  # only a long run makes new choices
    try:
        test(**fixtures.give(test, transport))
        for used in fixtures.clusters() if harness.store else ():
            used.check_default_is_empty()
    except unittest.SkipTest as reason:
        skipped = reason
        if requires_tools and isinstance(reason, MissingTool):
            problems.append(str(reason))
    except DeadlineExceeded:
        problems.append(traceback.format_exc() + f"not done after {limit:.0f} s")
    except Exception:  # pylint: disable=broad-except
        problems.append(traceback.format_exc())
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    for used in fixtures.clusters():
        problems += used.problems()
    problems += leaks.take()
    contradictions = contract.take_contradictions()
    if contradictions and not problems:
        problems.append("not what the OpenAPI document says:\n" + "\n".join(contradictions[:5]))
    if problems:
        print("    " + "\n".join(problems).rstrip().replace("\n", "\n    "))
        fixtures.show_logs()
    try:
        fixtures.end_test(passed=not problems)
    except AssertionError as error:
        problems.append(str(error))
        print(error)
    problems += leaks.take()  # what the nodes have logged since
    stood_still = watch.longest_since(began) if problems and watch else 0
    verdict = "AGAIN" if stood_still else "FAIL" if problems else "SKIP" if skipped else "PASS"
    why = problems[0].splitlines()[-1] if problems else skipped
    if stood_still:
        why = f"the machine stood still for {stood_still:.1f} s; {why}"
    times = f"{time.monotonic() - began:.2f} s, {fixtures.meter.lap()}"
    print(f"{verdict} {label} ({times}){f': {why}' if why else ''}", flush=True)
    return None if stood_still else Results.of(verdict)


@functools.cache
def topics():
    """The folder of each test file, by the file's name."""
    paths = [os.path.split(path) for path in glob.glob("*/test_*.py", root_dir=HERE)]
    return {name.removesuffix(".py"): folder for folder, name in paths}


def test_files():
    return sorted(topics())


def tier_of(test, transport, store):
    """A variant is never in an earlier tier than its test. An unknown tier is an error, because nothing would run it."""
    if new_cluster is previous_version.Cluster and not store:
        if not previous_version.applies(test.__name__):
            return None
        if test.__name__ in previous_version.MORE:
            return tiers.QUICK
    own = test.tier(transport) if hasattr(test, "tier") else tiers.REGULAR
    assert own in tiers.ALL, f"{test.__name__}: tests/tiers.py has no part {own}"
    return max(own, test.store_variant, key=tiers.ALL.index) if store else own


def names_in(file_name):
    return vars(importlib.import_module(f"{topics()[file_name]}.{file_name}"))


def wanted_tests(file_name, pattern):
    if "::" in pattern and not file_name.endswith(pattern.partition("::")[0]):
        return []  # importing all files takes seconds
    return [(label, test, transport, store) for store in (None, OTHER_STORE) for name, test in names_in(file_name).items()
            if name.startswith("test_") and inspect.isfunction(test)
            for label, transport in variants(test, f"{file_name}::{name}", store)
            if pattern in label and tier_of(test, transport, store) in selected_tiers]


def run_file(file_name, pattern, watch, watchdog):
    sys.stdout.reconfigure(line_buffering=True)  # the process may be killed
    fixtures = Fixtures(1 if names_in(file_name).get("ONE_NODE_IS_ENOUGH") and not harness.is_long_run else 3)
    try:
        for label, test, transport, store in wanted_tests(file_name, pattern)[watchdog.begun:]:
            if store != harness.store:
                fixtures.end_file()  # the variants share a new cluster
                harness.store = store
            run_test(test, transport, label, fixtures, watch, watchdog)
        fixtures.end_file()
    except AssertionError as error:
        print(f"FAIL {file_name}: {error}")
        watchdog.end(Results(failed=1))
    finally:
        fixtures.end_test(passed=False)  # does nothing but after a signal


class FileProcess:
    """Runs the tests of a file in a process of its own. Unless it runs alone, their output is printed at the end."""

    def __init__(self, file_name, pattern, watch, is_alone):
        self.watchdog = Watchdog(file_name, DEADLINE_SECONDS * harness.slowness)
        self.output = None if is_alone else tempfile.TemporaryFile()
        sys.stdout.flush()
        self.process = multiprocessing.get_context("fork").Process(target=self._run, args=(file_name, pattern, watch),
                                                                   daemon=True)
        self.process.start()

    def _run(self, file_name, pattern, watch):
        end_with_parent(signal.SIGTERM)
        if self.output:
            os.dup2(self.output.fileno(), 1)
            os.dup2(self.output.fileno(), 2)
        self.watchdog.run_tests(lambda: run_file(file_name, pattern, watch, self.watchdog))

    def finish(self):
        self.process.join()
        if self.output:
            self.output.seek(0)
            print(self.output.read().decode(errors="replace"), end="", flush=True)
        if self.process.exitcode != 0:
            print(f"FAIL {self.watchdog.name}: its watchdog {self.watchdog.describe(self.process.exitcode)}", flush=True)
            self.watchdog.end(Results(failed=1))
        return self.watchdog.results


def run_files(file_names, lanes, pattern, watch):
    results, waiting, running = Results(), list(file_names), {}
    while waiting or running:
        while waiting and len(running) < lanes:
            started = FileProcess(waiting.pop(0), pattern, watch, is_alone=min(lanes, len(file_names)) == 1)
            running[started.process.sentinel] = started
        for sentinel in multiprocessing.connection.wait(running):
            results += running.pop(sentinel).finish()
    return results


def main():
    global selected_tiers, requires_tools, new_cluster
    # Not ignored, as it is where a shell started this in the background: programs under test would ignore it, too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    tiers.add_options(parser)
    parser.add_argument("--require-tools", action="store_true", help="fail a test whose tool is missing")
    parser.add_argument("--topic", choices=sorted(set(topics().values())), help="only the tests in this folder")
    parser.add_argument("--slowness", type=float, default=1.0, help="factor for all time limits")
    parser.add_argument("--previous-version", action="store_true", help="start clusters at the previous cluster version")
    arguments = parser.parse_args()
    new_cluster = previous_version.Cluster if arguments.previous_version else harness.Cluster
    harness.binary = os.path.abspath(arguments.binary)
    harness.slowness = arguments.slowness
    harness.is_long_run = arguments.long
    selected_tiers, requires_tools = tiers.selected(arguments), arguments.require_tools
    if not arguments.long and arguments.tier not in tiers.NIGHTLY:
        client.pause_seconds_max = 0.1
    if not os.access(harness.binary, os.X_OK):
        sys.exit(f"no program at {harness.binary}")
    os.environ.update(QUICK_STARTS)
    signal.signal(signal.SIGALRM, on_alarm)
    signal.signal(signal.SIGTERM, on_terminate)
    contract.use(harness.openapi_document())

    files = [name for name in test_files()
             if arguments.topic in (None, topics()[name]) and wanted_tests(name, arguments.filter)]
    files.sort(key=lambda name: LONGEST.index(name) if name in LONGEST else len(LONGEST))
    gc.freeze()  # or the collector of each forked process would visit, and so copy, all imported modules
    with tmpfs.for_clusters(wants_disk=arguments.long), standstill.Watch() as watch:
        results = run_files([name for name in files if name not in ALONE], LANES, arguments.filter, watch)
        results += run_files([name for name in files if name in ALONE], 1, arguments.filter, watch)
    print(results, flush=True)
    sys.exit(0 if results.good else 1)


if __name__ == "__main__":
    main()
