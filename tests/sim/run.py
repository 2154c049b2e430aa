#!/usr/bin/env python3
"""Runs the simulation for tests/run, on every core.

  run.py --binary cairn_sim [--seconds S] [--base N]   seeds 1 to 60, then new ones for S seconds
  run.py --binary cairn_sim --short                    only seeds 1 to 20

N is the first new seed, by default from the clock. A failure prints the line that reproduces it.
Ends with a line "N passed, N failed".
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
SHORT_SEEDS = 20  # CI plays no others, so a failure stays until it is fixed
LONG_SEEDS = 60
BATCH = 10  # fixed seeds in one process
slowness = 1.0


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


def run_fixed(binary, count):
    def run_batch(base):
        return run(f"seeds {base} to {base + BATCH - 1}", binary, "--runs", str(BATCH), "--base", str(base))

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return list(pool.map(run_batch, range(1, count + 1, BATCH)))


def run_new(options):
    def run_from(base):
        return run(f"seeds from {base}", options.binary, "--seconds", str(options.seconds), "--base", str(base),
                   seconds=options.seconds)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return list(pool.map(run_from, [options.base + core * FAR for core in range(os.cpu_count() or 1)]))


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
    results = run_fixed(options.binary, SHORT_SEEDS if options.short else LONG_SEEDS)
    if not options.short:
        results += run_new(options)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
