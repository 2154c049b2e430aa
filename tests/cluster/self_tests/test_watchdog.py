"""A test that hangs fails, its processes end, and the other tests go on: in every runner."""
import os
import re
import signal
import subprocess
import sys

from watchdog import TIMED_OUT, limited

import cluster as harness
from client import wait_until
from program import needs

TESTS = os.path.join(harness.ROOT, "tests")
# A daemon in a session of its own. It keeps standard output open, so the output ends only when the daemon does.
DAEMON = "trap '' TERM; setsid sleep 1000 &"
HANGING_TESTS = f"""
import ctypes, os, signal, subprocess, threading

def test_in_python():
    threading.Event().wait()

def test_in_c():
    subprocess.run({DAEMON!r}, shell=True)
    mutex, libc = ctypes.create_string_buffer(64), ctypes.PyDLL(None)
    libc.pthread_mutex_lock(mutex)
    libc.pthread_mutex_lock(mutex)

def test_in_its_clean_up():
    try:
        threading.Event().wait()
    finally:
        threading.Event().wait()

def test_stopped():
    os.kill(os.getpid(), signal.SIGSTOP)

test_in_python.deadline_seconds = test_in_c.deadline_seconds = test_in_its_clean_up.deadline_seconds = 0.1
test_stopped.deadline_seconds = 0.1

def test_that_exits():
    os._exit(0)

def test_that_leaves_a_thread_and_a_daemon():
    threading.Thread(target=threading.Event().wait).start()
    subprocess.run({DAEMON!r}, shell=True)
"""


def write(directory, name, text):
    path = os.path.join(directory, name)
    with open(path, "x", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, 0o755)
    return path


def run_runner(folder, code, *arguments):
    """Runs code in which `run` is the runner of that folder. Returns the lines of the output, whose pipe all must close."""
    start = f"import sys; sys.path.insert(0, {os.path.join(TESTS, folder)!r}); import run\n"
    ended = subprocess.run([sys.executable, "-B", "-c", start + code, *arguments], stdout=subprocess.PIPE,
                           stderr=subprocess.STDOUT, text=True, check=False)
    return ended.stdout.splitlines()


def verdicts(lines):
    return [found[0] for line in lines if (found := re.match(r"(PASS|FAIL) .*?(?=: |$| \()(: \w+)?", line))]


def test_cluster_tests(directory):
    os.mkdir(os.path.join(directory, "topic"))
    write(directory, "topic/test_hanging.py", HANGING_TESTS)
    code = f"run.HERE = {directory!r}; sys.path.append(run.HERE); run.main()"
    lines = run_runner("cluster", code, "--binary", harness.binary, "--slowness", str(harness.slowness))
    failed = re.findall(r"(?m)^FAIL test_hanging::(\w+)", "\n".join(lines))
    assert failed == re.findall(r"def (\w+)", HANGING_TESTS)[:-1], "\n".join(lines)
    assert lines[-1] == "1 passed, 5 failed", "\n".join(lines)


def test_commands():
    def status(seconds, script):
        command = limited(seconds, "sh", "-c", f"{DAEMON} {script}")
        return subprocess.run(command, capture_output=True, check=False).returncode

    assert status(1000, "exit 3") == 3
    assert status(1000, "kill -KILL $$") == 128 + signal.SIGKILL
    assert status(0.1, "sleep 1000") == TIMED_OUT


def test_nothing_outlives_an_interrupted_run(directory):
    started = os.path.join(directory, "started")
    script = f"{DAEMON} trap - TERM; touch {started}; sleep 1000"
    with subprocess.Popen(limited(1000, "sh", "-c", script), stdout=subprocess.PIPE) as process:
        wait_until(lambda: os.path.exists(started), 20 * harness.slowness, "the daemon runs")
        process.terminate()
        assert process.stdout.read() == b"" and process.wait() == 128 + signal.SIGTERM


def test_simulation(directory):
    program = write(directory, "sim", f"#!/bin/sh\n{DAEMON} sleep 1000\n")
    lines = run_runner("sim", "run.LIMIT_SECONDS = 0.1; run.main()", "--binary", program, "--short")
    assert lines[-1] == "0 passed, 2 failed", lines


def test_nemesis():
    code = """
import os, time
class Run:
    def __init__(self, *_): pass
    def tell(self, _): return 0
    def play(self, size, *_):
        if size == 3:
            watchdog.allow(0)
            time.sleep(1000)
        return True
watchdog = run.Watchdog("nemesis", 1000)
run.Run, run.Watchdog = Run, lambda *_: watchdog
run.main()"""
    lines = run_runner("nemesis", code, "--binary", harness.binary, "--seed", "7")
    assert lines[-2].startswith("FAIL nemesis: 3 nodes, seed 7: killed") and lines[-1] == "1 passed, 1 failed", lines


def test_browser(directory):
    needs("node")
    write(directory, "scenarios.mjs", """
import { readSync } from "node:fs";
for (const name of ["hangs", "crashes", "passes"].slice(Number(process.env.SKIP))) {
  console.log(JSON.stringify({ do: "begin", name }));
  readSync(0, Buffer.alloc(100));
  if (name === "crashes") process.exit(1);
  while (name === "hangs");
  console.log(`PASS browser: ${name}`);
}""")
    code = f"""
import types
def answer_to(request, nodes, watchdog, real=run.answer_to):
    answer = real(request, nodes, watchdog)
    if request["name"] == "hangs":
        watchdog.allow(0.1)
    return answer
run.answer_to, run.PARTS, run.clusters.binary = answer_to, 1, "cairn"
options = types.SimpleNamespace(browser="", require_tools=False,
                                work={directory!r}, tier=None, filter="", slowness=1, long=False, screenshots="")
print(run.play_in_parts(options))"""
    lines = run_runner("browser", code)
    assert verdicts(lines) == ["FAIL browser: hangs", "FAIL browser: crashes", "PASS browser: passes"], lines
    assert lines[-1] == "1 passed, 2 failed", lines


@harness.long
def test_compiled_tests(directory):
    needs("clang++-22")
    source = write(directory, "cases.cc", """
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <doctest/doctest.h>
#include <unistd.h>
TEST_CASE("in another part") {}
TEST_CASE("passes") {}
TEST_CASE("hangs") { for (;;) pause(); }
TEST_CASE("crashes") { abort(); }
TEST_CASE("fails") { CHECK(false); }
TEST_CASE("passes, too") {}""")
    subprocess.run(["clang++-22", source, "-o", f"{directory}/cases"], check=True)
    code = f"""
import run_compiled
run_compiled.LIMIT_SECONDS = 2
print(run_compiled.Part({{}}, ["{directory}/cases"], "cases", (2, 6)).run({harness.slowness}))"""
    output = subprocess.check_output([sys.executable, "-B", "-c", code], cwd=TESTS, text=True)
    assert "FAIL cases: hangs (took too long)\n" in output and output.endswith("2 passed, 3 failed\n"), output


def test_programs_under_test_inherit_no_ignored_signals():
    code = "import subprocess, watchdog; watchdog.Watchdog('', 60).run(lambda: subprocess.run(['cat', '/proc/self/status']))"
    status = subprocess.check_output(["env", "--ignore-signal=HUP,INT,QUIT", sys.executable, "-Bc", code], cwd=TESTS,
                                     text=True)
    assert int(re.search(r"SigIgn:\s*(\w+)", status)[1], 16) & 0b111 == 0, status  # signals 1 to 3
