#!/usr/bin/env python3
"""Joins C++ test files into one, which compiles in a fraction of the time: they instantiate the same templates.

  join_tests.py OUTPUT FILE...

Unlike Meson's unity builds, it puts each file into its own namespace, so test files may use the same names.
"""
import os
import re
import sys

NAMED_NAMESPACE = re.compile(r"^(namespace cairn[\w:]*) \{$")


def isolated(path, text):
    """The lines of a file as (line, number). If it has test cases, all after its includes is in a namespace of its own."""
    lines = [(line, number) for number, line in enumerate(text.splitlines(), 1)]
    if not any(line.startswith("TEST_CASE") for line, _ in lines):
        return lines
    name = re.sub(r"\W", "_", "_".join(path.split(os.sep)[-2:]))
    if any(NAMED_NAMESPACE.match(line) for line, _ in lines):
        return [(NAMED_NAMESPACE.sub(rf"\1::{name} {{", line), number) for line, number in lines]
    end = max(number for line, number in lines if line.startswith("#include"))
    return [*lines[:end], (f"namespace {name} {{", end), *lines[end:], ("}", len(lines))]


def joined(paths):
    """Lines with #line directives, so that compilers and doctest name the original files."""
    for path in paths:
        with open(path, encoding="utf-8") as file:
            lines = isolated(path, file.read())
        expected = None
        for line, number in lines:
            if number != expected:
                yield f'#line {number} "{path}"'
            yield line
            expected = number + 1


if __name__ == "__main__":
    with open(sys.argv[1], "w", encoding="utf-8") as output:
        output.writelines(line + "\n" for line in joined(sys.argv[2:]))
