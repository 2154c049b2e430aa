"""Every test runs in exactly one tier, and no failure is lost on its way to the closing line."""
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import tiers
import yaml

import cluster as harness

ROOT = Path(harness.ROOT)
SAMPLE_TESTS = """
import cluster as harness
from program import needs

@harness.quick
@harness.regular_store_variant
def test_quick(): pass

@harness.store_variant
def test_unmarked(): pass

@harness.long
@harness.regular_store_variant
def test_long(): pass

@harness.nightly("memory")
def test_nightly(): needs("a-tool-that-nobody-has")
"""


def run(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def test_options_select_tiers(directory):
    Path(directory, "topic").mkdir()
    Path(directory, "topic/test_sample.py").write_text(SAMPLE_TESTS)
    code = f"import sys; sys.path[:0] = ['{ROOT}/tests/cluster', '{directory}']; import run; run.HERE = '{directory}'"

    def verdicts(*options):
        output = run(sys.executable, "-Bc", f"{code}; run.main()", "--binary", harness.binary, *options).stdout
        return {name: verdict for verdict, name in re.findall(r"(?m)^(\w+) test_sample::test_(\S+)", output)}

    quick, regular = {"quick"}, {"unmarked", "quick[other-store]"}
    assert verdicts("--tier", "quick").keys() == quick
    assert verdicts("--tier", "regular").keys() == regular
    assert verdicts("--long").keys() == quick | regular | {"long", "long[other-store]", "unmarked[other-store]"}
    assert verdicts("--tier", "memory") == {"nightly": "SKIP"}
    assert verdicts("--filter", "nightly", "--require-tools") == {"nightly": "FAIL"}


def test_the_help_and_the_workflow_have_every_nightly_part():
    assert tuple(re.findall(r"(?m)^ {24}(\S+)", run(ROOT / "tests/run", "--help").stdout)) == tiers.NIGHTLY
    jobs = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())["jobs"]
    assert {f"--nightly {part}" for part in tiers.NIGHTLY} <= set(jobs["tests"]["strategy"]["matrix"]["options"])
    assert run(ROOT / "tests/run", "--nightly", "memry").returncode == 2


def report(directory, output):
    """Returns what is shown of a runner with this output, and the lines of the summary."""
    ended = run(ROOT / "tests/report.py", "--logs", directory, "--summaries", directory, "part", "run", "echo", output)
    assert Path(directory, "part.log").read_text() == output + "\n"
    return ended.stdout, Path(directory, "part").read_text().splitlines()


def test_a_failure_comes_with_the_command_that_repeats_it(directory):
    for failure, name in {"test_a::test_b[other-store][sse] (0.10 s): no": "test_a::test_b[other-store][sse]",
                          "browser: editor: it isn't lost (1.0 s): Error: no": "editor: it isn't lost",
                          "browser: editor: hangs: killed, not done after 9 s": "editor: hangs",
                          "node_tests: GET: 200 (or 304) (exit status 1)": "GET: 200 (or 304)",
                          "fault: two-votes: tests: nothing in 3 s": "two-votes"}.items():
        shown, summary = report(directory, f"noise\nPASS other\nthe cause\nFAIL {failure}\n1 passed, 1 failed")
        assert summary == [f"FAIL {failure}", f"    again: run --filter {shlex.quote(name)}", "1 passed, 1 failed"]
        assert "the cause" in shown and "noise" not in shown and "PASS" not in shown, shown
    assert report(directory, "    again: sim --seed 7\nFAIL seeds\n0 passed, 1 failed")[1][1] == "    again: sim --seed 7"


def test_a_runner_without_a_result_has_failed(directory):
    shown, summary = report(directory, "PASS first\nTraceback")
    assert "Traceback" in shown and summary[-1] == "1 passed, 1 failed", (shown, summary)


def test_ci_adds_up_both_tiers(directory):
    for path in (".ci/run", "tests/run", "tests/totals.sh"):
        Path(directory, path).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / path, Path(directory, path))

    def closing_line(quick):
        regular = "echo 5 passed, 0 failed, 1 skipped"
        Path(directory, "tests/run").write_text(f'#!/bin/sh\nif [ "$1" = --regular ]; then {regular}; else {quick}; fi\n')
        ended = run("bash", f"{directory}/.ci/run")
        return ended.stdout.splitlines()[-1], ended.returncode

    assert closing_line("echo 2 passed, 0 failed") == ("7 passed, 0 failed, 1 skipped", 0)
    assert closing_line("echo 2 passed, 3 failed; exit 1") == ("7 passed, 3 failed, 1 skipped", 1)
    assert closing_line("exit 1") == ("5 passed, 1 failed, 1 skipped", 1)
