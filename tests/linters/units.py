"""Divides C++ files into units for Clang, one for each library of a build directory. Paths are absolute."""
import dataclasses
import functools
import itertools
import json
import os
import re
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
INCLUDE = re.compile(r'^#include "(.+)"', re.MULTILINE)
CONDITION = re.compile(r"^# *(if|endif)", re.MULTILINE)


@dataclasses.dataclass
class Unit:
    sources: list
    arguments: list  # of the compiler
    headers: list = dataclasses.field(default_factory=list)  # to check in this unit


@functools.cache
def text_of(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


@functools.cache
def directly_included(path):
    named = (os.path.join(ROOT, name) for name in INCLUDE.findall(text_of(path)))
    return list(filter(os.path.exists, named))  # others are generated


def included(paths):
    """These files and all files of this repository that they include, however deep."""
    found, waiting = set(), list(paths)
    while waiting:
        path = waiting.pop()
        if path not in found:
            found.add(path)
            waiting += directly_included(path)
    return found


def without_precompiled_header(arguments):
    """Clang can't read that of GCC. Files must also compile without it, because fuzzers and the simulation have none."""
    # GCC's option is followed by -include and the header. A library of one unit includes the header as text.
    for first, count in (("-fpch-preprocess", 3), ("-include-pch", 2), ("-include", 2)):
        if first in arguments:
            at = arguments.index(first)
            return arguments[:at] + arguments[at + count:]
    return arguments


def without_code_generation(arguments):
    """Clang doesn't know many of GCC's options with -f. Only those of sanitizers change what the source means."""
    return [each for each in arguments if not each.startswith("-f") or each.startswith("-fsanitize")]


def units_of_build(build_directory):
    """All sources of a library are one unit if the build joins any of them, because their names are then unique."""
    listed = subprocess.run(["meson", "introspect", "--targets", build_directory], check=True, capture_output=True)
    together, alone = [], []
    for target in json.loads(listed.stdout):
        for group in target["target_sources"]:
            if group.get("language") != "cpp":  # Meson also lists the linker and custom commands
                continue
            arguments = without_code_generation(without_precompiled_header(group["parameters"]))
            # With unity=on, Meson generates files that include several sources.
            joined = [os.path.normpath(name) for generated in group["generated_sources"] if "-unity" in generated
                      for name in re.findall(r"^#include<(.+)>$", text_of(generated), re.MULTILINE)]
            together.append(Unit([*target["extra_files"], *joined], arguments))  # extra_files: for tests/join_tests.py
            alone += [Unit([path], arguments) for path in group["sources"]]
    return together + alone


def has_nested_conditions(path):
    depths = itertools.accumulate(1 if word == "if" else -1 for word in CONDITION.findall(text_of(path)))
    return any(depth > 1 for depth in depths)


def units_with(sources, headers, arguments):
    """readability-redundant-preprocessor skips included files, so a header that it may report is a source of its own."""
    alone = set(filter(has_nested_conditions, headers))
    units = [Unit(sources, arguments, sorted(headers - alone)), *(Unit([path], arguments) for path in sorted(alone))]
    return [unit for unit in units if unit.sources or unit.headers]


def divide(paths, candidates):
    """Units in which each of the files is checked once, and the files that none of the candidates uses."""
    left, units = set(paths), []
    for candidate in candidates:
        if sources := [path for path in dict.fromkeys(candidate.sources) if path in left]:
            left.difference_update(sources)
            headers = left & included(sources)
            units += units_with(sources, headers, candidate.arguments)
            left -= headers
    for candidate in candidates:
        if left and (headers := left & included(filter(os.path.exists, candidate.sources))):
            units += units_with([], headers, candidate.arguments)
            left -= headers
    return units, sorted(left)
