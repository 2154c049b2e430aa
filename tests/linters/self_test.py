#!/usr/bin/python3
"""Checks that tests/lint reports a bad new file of each language, in a small tree of its own.

  self_test.py --build-dir DIR      DIR has the linters' packages from npm and their plugin, or gets them

Ends with a line "N passed, N failed".
"""
import argparse
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.dirname(HERE))
import npm_packages  # noqa: E402
from linters import cpp_cases  # noqa: E402
from results import Results  # noqa: E402

COPIED = (".clang-format", ".clang-tidy", ".gitignore", "tests/lint", "tests/npm_packages.py", "tests/results.py",
          "tests/watchdog.py", "tests/join_tests.py", "tests/linters/clang_tidy.py", "tests/linters/units.py",
          "tests/linters/eslint.config.mjs", "tests/linters/package-lock.json", "deploy/dependencies.sh",
          "deploy/environment.yml", *glob.glob("tests/linters/plugin/*", root_dir=ROOT))
EXEMPT = ("tests/old.py", "before/moved.sh", "server/lacking.h", cpp_cases.AWAITS, *COPIED)
MESON = ("project('lint', 'cpp', default_options: ['unity=on'])\n"
         "static_library('new', 'tests/new.cc', extra_files: 'tests/new_test.cc')\n"
         + "".join(f"static_library({name!r}, {sources!r})\n" for name, sources in cpp_cases.LIBRARIES.items()))
AWAITS_TEXT, AWAIT_CASES = cpp_cases.awaits()
# Path: its text, and what the report about it contains; None: there must be no report.
FILES = {
    "tests/new.cc": ('#include "server/new.h"\n\n#include "server/shadow.h"\n\n'
                     "int* in_source = 0;\n", "modernize-use-nullptr"),
    "tests/new_test.cc": ('#include <cstddef>\n\n#define TEST_CASE(name) void test()\n\nTEST_CASE("new") {\n'
                          "    int* in_test = 0;\n}\n", ":6: use nullptr"),
    "server/new.h": ("#pragma once\n\ninline int* in_header = 0;\n", "modernize-use-nullptr"),
    "server/shadow.h": ("#pragma once\n\ninline int outer = 0;\n\ninline int hide(int outer) {\n    return outer;\n}\n",
                        "shadows"),
    "server/forgotten.cc": ("int forgotten;\n", "not part of the build"),
    "server/crooked.h": ("int   crooked;\n", "clang-format"),
    "tests/new.py": ("import os\n", "F401"),
    "tests/python_script": ("#!/usr/bin/env python3\nimport os\n", "F401"),
    "deploy/untyped": ("#!/usr/bin/python3\ndef untyped(value):\n    return value\n", "no-untyped-def"),
    "tests/untyped.py": ("def untyped(value):\n    return value\n", None),
    "tests/new.sh": ("#!/bin/sh\nrm $1\n", "SC2086"),
    "deploy/shell_script": ("#!/usr/bin/env bash\nrm $1\n", "SC2086"),
    "tests/new.mjs": ("const unused = 1;\n", "no-unused-vars"),
    "tests/node_script": ("#!/usr/bin/env node\nconst unused = 1;\n", "no-unused-vars"),
    "tests/new.ts": ("export let anything: any;\n", "no-explicit-any"),
    "tests/wide.ts": (f'export const text = "{"x" * 103}";\n', "max-len"),
    "tests/tall.ts": ("export function tall() {\n" + "  tall();\n" * 68 + "}\n", "max-lines-per-function"),
    "tests/old_wide.ts": (f'export const text = "{"x" * 103}";\n', None),
    "server/mistyped.ts": ('export const count: number = "one";\n', "TS2322"),
    "server/untyped.mjs": ("export const same = (value) => value;\n", "TS7006"),
    "server/good.mjs": ('import { EOL } from "node:os";\n\nconsole.log(EOL);\n', None),
    "tests/old.py": ("import os\n", None),
    "deploy/old.py": ("import os\n", "F401"),
    "after/moved.sh": ("#!/bin/sh\nrm $1\n", None),
    "node_modules/ignored.py": ("import os\n", None),
    **cpp_cases.files(),
}


def make_tree(tree, packages):
    texts = {path: text for path, (text, _) in FILES.items()}
    texts.update({"meson.build": MESON, "tests/lint_exempt.txt": "\n".join(EXEMPT),
                  "tests/linters/length_exempt.txt": "tests/old_wide.ts", cpp_cases.AWAITS: AWAITS_TEXT})
    for path in [*texts, *COPIED]:
        os.makedirs(os.path.join(tree, os.path.dirname(path)), exist_ok=True)
    for path, text in texts.items():
        with open(os.path.join(tree, path), "w", encoding="utf-8") as file:
            file.write(text)
    for path in COPIED:
        shutil.copy(os.path.join(ROOT, path), os.path.join(tree, path))
    subprocess.run(["git", "init", "--quiet"], cwd=tree, check=True)
    subprocess.run(["meson", "setup", "build", "-Dcpp_args=-std=c++23"], cwd=tree, env={**os.environ, "CXX": "clang++-22"},
                   stdout=subprocess.DEVNULL, check=True)
    os.makedirs(os.path.join(tree, "build", "tests"))
    os.symlink(packages, os.path.join(tree, "build", "tests", "linters"))


def lint(tree):
    ended = subprocess.run([os.path.join(tree, "tests", "lint")], stdout=subprocess.PIPE, text=True, check=False)
    return ended.returncode, ended.stdout


def is_as_expected(output, path, expected):
    """A report is a line that begins with the path, and the indented lines after it."""
    reports = re.findall(rf"^(?:/\S+/)?{re.escape(path)}\b.*(?:\n +.*)*", output, re.MULTILINE)
    return any(expected in report for report in reports) if expected else not reports


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build-dir", required=True, type=os.path.abspath)
    packages = os.path.join(parser.parse_args().build_dir, "tests", "linters")
    npm_packages.install(HERE, packages)
    with tempfile.TemporaryDirectory(prefix="cairn-test-") as tree:
        make_tree(tree, packages)
        status, output = lint(tree)
    verdicts = {f"{path}: {expected or 'no report'}": is_as_expected(output, path, expected)
                for path, (_, expected) in FILES.items()}
    verdicts.update({f"{form} {expected or 'no report'}": is_as_expected(output, line, expected)
                     for line, form, expected in AWAIT_CASES})
    verdicts["the exit status is 1"] = status == 1
    results = Results()
    if not all(verdicts.values()):
        print(re.sub(r"(?m)^", "    ", output))
    for name, is_right in verdicts.items():
        verdict = "PASS" if is_right else "FAIL"
        print(f"{verdict} lint finds bad files: {name}")
        results += Results.of(verdict)
    print(results)
    return 0 if results.good else 1


if __name__ == "__main__":
    sys.exit(main())
