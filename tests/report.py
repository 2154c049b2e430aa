#!/usr/bin/env python3
"""Runs one part of tests/run, keeps its whole output in a log, and prints only progress, skips and failures.

A runner prints a test's details, then a line that starts with PASS, FAIL or SKIP. Its last line is "N passed, N failed".
Among the details, "again: COMMAND" can say how to repeat the test. A runner that ends without its last line has failed.

The summary file gets each failure with the command that repeats it, and then the part's totals.
"""
import argparse
import os
import re
import shlex
import signal
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
from results import Results  # noqa: E402

PROGRESS_SECONDS = 60
DETAIL_LINES_MAX = 40
LINE_CHARACTERS_MAX = 400
TOTALS = re.compile(r"(\d+) passed, (\d+) failed(?:, (\d+) skipped)?")
# Each finds the name that --filter takes in a line of its runner.
TEST_NAMES = (r"FAIL (test_\w+(?:::[\w\[\]-]+)?)", r"FAIL browser: (.+?)(?: \([\d.]+ s\)|: killed, |: ended (?:by|with) )",
              r"FAIL \w+_tests: (.+) \((?:took too long|exit status \d+)\)$", r"FAIL fault: ([\w-]+)")


def show(*lines: str) -> None:
    """Writes them at once, because several parts can run at the same time."""
    sys.stdout.write("".join(f"{line}\n" for line in lines))
    sys.stdout.flush()


class Report:
    def __init__(self, name: str, log_path: str, repeat_part: str) -> None:
        self.name, self.log_path, self.repeat_part = name, os.path.relpath(log_path), repeat_part
        self.began = time.monotonic()
        self.seen = Results()
        self.details: list[str] = []  # the lines since the last verdict
        self.failures: list[str] = []

    def read(self, line: str) -> None:
        verdict = line.partition(" ")[0]
        if verdict not in ("PASS", "FAIL", "SKIP", "AGAIN"):
            self.details.append(line)
            return
        if verdict == "FAIL":
            self._show_failure(line)
        elif verdict != "PASS":
            show(line[:LINE_CHARACTERS_MAX])
        self.seen += Results.of(verdict)
        self.details = []

    def show_progress(self, ended: threading.Event) -> None:
        while not ended.wait(PROGRESS_SECONDS):
            show(f"  {self.name}: {self.seen} so far, after {self._elapsed()}")

    def finish(self) -> Results:
        totals = TOTALS.fullmatch(self.details[-1]) if self.details else None
        if not totals:
            self.read(f"FAIL {self.name}: it ended without a result")
        results = Results(*map(int, totals.groups("0"))) if totals else self.seen
        if results.failed and not self.failures:
            self._show_failure(f"FAIL {self.name}")
        cpu_seconds = os.times().children_user + os.times().children_system
        show(f"  {self.name}: {results} in {self._elapsed()}, with {cpu_seconds:.0f} s of CPU time")
        return results

    def _show_failure(self, line: str) -> None:
        details = [each[:LINE_CHARACTERS_MAX] for each in self.details if not each.lstrip().startswith("again: ")]
        if len(details) > DETAIL_LINES_MAX:
            details[DETAIL_LINES_MAX:] = [f"    ({len(details) - DETAIL_LINES_MAX} more lines in {self.log_path})"]
        failure = [line[:LINE_CHARACTERS_MAX], f"    again: {self._repeat_command(line)}"]
        show(*failure, *details)
        self.failures += failure

    def _repeat_command(self, line: str) -> str:
        for detail in self.details:
            if given := re.fullmatch(r" *again: (.+)", detail):
                return given[1]
        for pattern in TEST_NAMES:
            if named := re.match(pattern, line):
                return f"{self.repeat_part} --filter {shlex.quote(named[1])}"
        return self.repeat_part

    def _elapsed(self) -> str:
        minutes, seconds = divmod(round(time.monotonic() - self.began), 60)
        return f"{minutes} min {seconds} s" if minutes else f"{seconds} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logs", required=True, help="the directory for NAME.log")
    parser.add_argument("--summaries", required=True, help="the directory for the summary file NAME")
    parser.add_argument("name")
    parser.add_argument("repeat_part", help="the command line that repeats the whole part")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    log_path = os.path.join(options.logs, f"{options.name}.log")
    report, ended = Report(options.name, log_path, options.repeat_part), threading.Event()
    # Ctrl-C also reaches the runner, which needs its pipe until it has cleaned up.
    signal.signal(signal.SIGINT, lambda *_: ended.set())
    threading.Thread(target=report.show_progress, args=(ended,), daemon=True).start()
    with open(log_path, "w", encoding="utf-8", buffering=1) as log, subprocess.Popen(
            options.command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8", errors="replace") as runner:
        for line in runner.stdout or ():
            log.write(line)
            report.read(line.rstrip("\n"))
    if ended.is_set():
        sys.exit(128 + signal.SIGINT)
    ended.set()
    results = report.finish()
    with open(os.path.join(options.summaries, options.name), "w", encoding="utf-8") as summary:
        print(*report.failures, results, sep="\n", file=summary)


if __name__ == "__main__":
    main()
