#!/usr/bin/env python3
"""Runs the test programs that Meson lists, on all cores, and counts their test cases.

Ends with a line "N passed, N failed". doctest programs run in parts of some test cases. A case that crashes or hangs fails,
and the rest of its part runs in a new process. A part that reports nothing counts as one failure. Any other program is one
test, by its exit status.
A program's suite in Meson is its tier, by default "regular". Test cases in doctest's suite "long" are long in any program.
"""
import argparse
import concurrent.futures
import json
import os
import re
import subprocess
import sys
import time

import tiers
from results import Results
from watchdog import TIMED_OUT, limited

COUNT = re.compile(r"\[doctest\] unskipped test cases passing the current filters: (\d+)")
SUMMARY = re.compile(r"\[doctest\] test cases:\s*(\d+)\s*\|\s*\d+ passed\s*\|\s*(\d+) failed\s*\|\s*(\d+) skipped")
PARTS = 16  # of a program
LIMIT_SECONDS = 600


def failed_cases(output):
    """doctest also names those that only print something."""
    return dict.fromkeys(re.findall(r"^TEST CASE: +(.+)$(?:\n(?!={9}).*)*?\n.* ERROR: ", output, re.MULTILINE))


def listed_tests(build_dir, selected):
    out = subprocess.run(["meson", "introspect", "--tests", build_dir], check=True, capture_output=True)
    return [test for test in json.loads(out.stdout) if (test["suite"][0].partition(":")[2] or tiers.REGULAR) in selected]


def count_cases(command):
    counted = subprocess.run(limited(LIMIT_SECONDS, *command, "--count"), capture_output=True, text=True, check=True)
    return int(COUNT.search(counted.stdout)[1])


def is_doctest(program):
    with open(program, "rb") as file:
        return b"[doctest] " in file.read()


class Part:
    """Some test cases of a doctest program, or another program as a whole."""

    def __init__(self, test, command, name, cases=None, left_out=0):
        self.command, self.name, self.cases, self.left_out = command, name, cases, left_out
        self.directory = test.get("workdir") or None
        self.environment = {**os.environ, **test.get("env", {})}

    def run(self, slowness):
        began = time.monotonic()
        selection = [f"--first={self.cases[0]}", f"--last={self.cases[1]}"] if self.cases else []
        ended = subprocess.run(limited(LIMIT_SECONDS * slowness, *self.command, *selection), cwd=self.directory,
                               env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, check=False)
        output = ended.stdout.decode("utf-8", "replace")
        name = f"{self.name} {self.cases[0]} to {self.cases[1]}" if self.cases else self.name
        results, rest = self._judge(ended.returncode, output)
        verdict = "took too long" if ended.returncode == TIMED_OUT else f"exit status {ended.returncode}"
        if results.failed:
            failed = [f"{self.name}: {case}" for case in failed_cases(output)] or [name]
            print(output.rstrip() + "".join(f"\nFAIL {each} ({verdict})" for each in failed) + "\n", end="", flush=True)
        else:
            print(f"PASS {name}: {results}, {time.monotonic() - began:.1f} s\n", end="", flush=True)
        if rest:
            self.cases = rest
            results += self.run(slowness)
        return results

    def _judge(self, status, output):
        """Returns the results, and the first and last of the cases that haven't run, if any."""
        if self.cases is None:
            return Results.of("PASS" if status == 0 else "FAIL"), None
        summaries = SUMMARY.findall(output)
        if not summaries:
            return Results(failed=1), None
        first, last = self.cases
        reached, failed, skipped = map(int, summaries[-1])
        # After a crash, doctest has counted the program's cases up to the one that crashed.
        if "test case CRASHED" in output and first <= reached <= last:
            return Results(reached - first + 1 - failed, failed), (reached + 1, last) if reached < last else None
        # Each part reports as skipped what the whole program does; the first one counts it. A filter skips, too.
        skipped = 0 if first > 1 else skipped - self.left_out
        return Results(last - first + 1 - failed, max(failed, int(status != 0)), skipped), None


def parts_of(test, filter_text, with_long):
    command = list(test["cmd"])
    if not is_doctest(command[0]):
        if command[0].endswith(".py"):  # this Python has the modules that tests need
            command.insert(0, sys.executable)
        return [Part(test, command, test["name"])] if filter_text in test["name"] else []
    command += ["--no-version=true", "--no-intro=true", "--no-colors=true"]
    all_cases = count_cases([*command, "--no-skip"] if filter_text else command)
    if not with_long:
        command.append("--test-suite-exclude=long")
    if filter_text:
        command.append("--test-case=*" + filter_text.replace("\\", "\\\\").replace(",", "\\,") + "*")
    cases = count_cases(command)
    size = -(-cases // PARTS) or 1
    return [Part(test, command, test["name"], (first, min(first + size - 1, cases)), all_cases - cases)
            for first in range(1, cases + 1, size)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build-dir", required=True)
    tiers.add_options(parser)
    parser.add_argument("--list-targets", action="store_true", help="only print what must be built first")
    parser.add_argument("--slowness", type=float, default=1)
    arguments = parser.parse_args()
    with_long = tiers.LONG in tiers.selected(arguments)
    tests = listed_tests(arguments.build_dir, tiers.selected(arguments))
    if arguments.list_targets:
        paths = [os.path.relpath(os.path.realpath(test["cmd"][0]), os.path.realpath(arguments.build_dir)) for test in tests]
        print(*(path for path in paths if not path.startswith("..")), sep="\n")
        return 0
    parts = [part for test in tests for part in parts_of(test, arguments.filter, with_long)]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = sum(pool.map(lambda part: part.run(arguments.slowness), parts), Results())
    print(results, flush=True)
    return 0 if results.good else 1


if __name__ == "__main__":
    sys.exit(main())
