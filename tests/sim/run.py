#!/usr/bin/env python3
"""Runs the simulation for tests/run: kept seeds, then others until the time is over, on every core.

  run.py --binary cairn_sim [--seconds S] [--base N]   N: the first of the others; by default drawn from the clock
  run.py --binary cairn_sim --short [--base N]         only a few fixed seeds, and as many others

tests/sim/seeds.txt keeps seeds that once found something, each with what it was. A failure prints the line that
reproduces it. Ends with a line "N passed, N failed".
"""
import argparse
import os
import re
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(HERE))
from watchdog import limited  # noqa: E402

LIMIT_SECONDS = 900  # for a run, beyond its --seconds
FAR = 10**9  # between the seeds that two cores begin with
KEPT_FIXED = 60  # seeds 1 to this are run each time, so that a change that breaks something is seen with a known seed
SHORT = 10  # seeds of each kind
slowness = 1.0


def kept_seeds():
    with open(os.path.join(HERE, "seeds.txt"), encoding="utf-8") as file:
        return [int(found[1]) for line in file if (found := re.match(r"(\d+)\b", line))]


def run(name, *arguments, seconds=0):
    """One test case: nothing is wrong in any of these seeds."""
    began = time.monotonic()
    ended = subprocess.run(limited(seconds + LIMIT_SECONDS * slowness, *arguments), capture_output=True, text=True, check=False)
    output = (ended.stdout + ended.stderr).rstrip()
    good = ended.returncode == 0
    if not good:
        seed = re.search(r"reproduce: cairn_sim --seed (\d+)", output)
        output += "\nagain: " + shlex.join([arguments[0], "--seed", seed[1]] if seed else arguments)
    verdict = f"{'PASS' if good else 'FAIL'} simulation: {name} ({time.monotonic() - began:.1f} s)"
    print(re.sub(r"(?m)^", "    ", output) + f"\n{verdict}\n", end="", flush=True)
    return good


def run_short(options):
    return [run(f"{SHORT} seeds from {base}", options.binary, "--runs", str(SHORT), "--base", str(base))
            for base in (1, options.base)]


def run_long(options):
    seeds = kept_seeds()
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        fixed = pool.submit(run, f"seeds 1 to {KEPT_FIXED}", options.binary, "--runs", str(KEPT_FIXED), "--base", "1")
        kept = pool.map(lambda seed: run(f"seed {seed}, which found something once", options.binary, "--seed", str(seed)), seeds)
        results = [fixed.result(), *kept]
        results += pool.map(lambda base: run(f"seeds from {base}", options.binary, "--seconds", str(options.seconds),
                                             "--base", str(base), seconds=options.seconds),
                            [options.base + core * FAR for core in range(os.cpu_count() or 1)])
    return results


def main():
    global slowness
    parser = argparse.ArgumentParser()
    parser.add_argument("--binary", required=True)
    parser.add_argument("--seconds", type=int, default=90)
    parser.add_argument("--base", type=int, default=int(time.time()) * 1000)
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--slowness", type=float, default=1.0, help="factor for the time limit")
    options = parser.parse_args()
    slowness = options.slowness
    results = run_short(options) if options.short else run_long(options)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
