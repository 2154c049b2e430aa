#!/usr/bin/python3
"""Lints the OpenAPI document that a node gives, with lint.mjs; ends with a line "N passed, N failed".

  run.py --binary CAIRN --work DIR [--slowness F]

DIR is where the linter's packages are installed. That nodes do what the document says is tested in tests/cluster.
"""
import argparse
import json
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(HERE))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "cluster", "harness"))
import cluster as harness  # noqa: E402  pylint: disable=wrong-import-position
import npm_packages  # noqa: E402  pylint: disable=wrong-import-position
from watchdog import limited  # noqa: E402  pylint: disable=wrong-import-position

LIMIT_SECONDS = 120


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True)
    parser.add_argument("--work", required=True)
    parser.add_argument("--slowness", type=float, default=1.0)
    options = parser.parse_args()
    harness.binary = os.path.abspath(options.binary)
    harness.slowness = options.slowness
    npm_packages.install(HERE, options.work)
    with open(os.path.join(options.work, "openapi.json"), "w", encoding="utf-8") as file:
        json.dump(harness.openapi_document(), file)
    linted = subprocess.run(limited(LIMIT_SECONDS * options.slowness, "node", "lint.mjs"), cwd=options.work,
                            stdin=subprocess.DEVNULL, check=False)
    return linted.returncode


if __name__ == "__main__":
    sys.exit(main())
