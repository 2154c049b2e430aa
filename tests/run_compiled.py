#!/usr/bin/python3
"""Runs the test programs that Meson lists, on all cores, and counts their test cases.

Ends with a line "N passed, N failed". doctest programs run in parts of some test cases; a part that crashes, hangs or
reports nothing counts as one failure more. Any other program is one test, by its exit status.
Programs and test cases in the suite "long" run only with --long or --filter.
"""
import argparse
import concurrent.futures
import json
import os
import re
import signal
import subprocess
import sys
import time

from results import Results

COUNT = re.compile(r"\[doctest\] unskipped test cases passing the current filters: (\d+)")
SUMMARY = re.compile(r"\[doctest\] test cases:\s*\d+\s*\|\s*\d+ passed\s*\|\s*(\d+) failed\s*\|\s*(\d+) skipped")
PARTS = 16  # of a program
LIMIT_SECONDS = 600


def failed_cases(output):
    """doctest also names those that only print something."""
    return "; ".join(re.findall(r"^TEST CASE: +(.+)$(?:\n(?!={9}).*)*?\n.* ERROR: ", output, re.MULTILINE))


def listed_tests(build_dir, with_long):
    out = subprocess.run(["meson", "introspect", "--tests", build_dir], check=True, capture_output=True)
    return [test for test in json.loads(out.stdout) if with_long or "cairn:long" not in test["suite"]]


def count_cases(command):
    counted = subprocess.run([*command, "--count"], capture_output=True, text=True, check=True)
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
        process = subprocess.Popen(self.command, cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True)
        try:
            raw, _ = process.communicate(timeout=LIMIT_SECONDS * slowness)
            verdict = f"exit status {process.returncode}"
            if process.returncode < 0:
                verdict = f"ended by {signal.Signals(-process.returncode).name}"
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            raw, _ = process.communicate()
            verdict = f"still running after {LIMIT_SECONDS * slowness} s"
        output = raw.decode("utf-8", "replace")
        results = self._judge(process.returncode, output)
        print(f"{output if results.failed else ''}{'FAIL' if results.failed else 'PASS'} {self.name}: {results},"
              f" {time.monotonic() - began:.1f} s" + (f" ({verdict}) {failed_cases(output)}" if results.failed else ""),
              flush=True)
        return results

    def _judge(self, status, output):
        if self.cases is None:
            return Results.of("PASS" if status == 0 else "FAIL")
        summaries = SUMMARY.findall(output)
        if not summaries:
            return Results(failed=1)
        failed, skipped = map(int, summaries[-1])
        # Each part reports as skipped what the whole program does; the first one counts it. A filter skips, too.
        skipped = 0 if self.cases[0] > 1 else skipped - self.left_out
        return Results(self.cases[1] - self.cases[0] + 1 - failed, max(failed, int(status != 0)), skipped)


def parts_of(test, filter_text, with_long):
    command = list(test["cmd"])
    if not is_doctest(command[0]):
        return [Part(test, command, test["name"])] if filter_text in test["name"] else []
    command += ["--no-version=true", "--no-intro=true", "--no-colors=true"]
    all_cases = count_cases([*command, "--no-skip"] if filter_text else command)
    if not with_long:
        command.append("--test-suite-exclude=long")
    if filter_text:
        command.append("--test-case=*" + filter_text.replace(",", "\\,") + "*")
    cases = count_cases(command)
    size = -(-cases // PARTS) or 1
    parts = []
    for first in range(1, cases + 1, size):
        last = min(first + size - 1, cases)
        parts.append(Part(test, [*command, f"--first={first}", f"--last={last}"], f"{test['name']} {first} to {last}",
                          (first, last), all_cases - cases))
    return parts


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build-dir", required=True)
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--list-targets", action="store_true", help="only print what must be built first")
    parser.add_argument("--filter", default="")
    parser.add_argument("--slowness", type=float, default=1)
    arguments = parser.parse_args()
    with_long = arguments.long or bool(arguments.filter)
    tests = listed_tests(arguments.build_dir, with_long)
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
