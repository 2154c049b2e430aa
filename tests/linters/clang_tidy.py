"""Runs the checks of .clang-tidy on C++ files, with the compile commands of a build directory.

clangd runs the checks, because it looks only at the file itself: clang-tidy also walks through all headers of Boost and
protobuf, which takes four times as long. Reading those headers still takes most of the time. So many files of a library
are checked as one file, which also contains the headers that are to be checked. Paths are absolute.
"""
import concurrent.futures
import ctypes.util
import dataclasses
import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile

import join_tests

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
CLANGD = "clangd-22"
INCLUDE = re.compile(r'^#include "(.+)"', re.MULTILINE)
PROBLEM = re.compile(r"^E\[[\d:.]+\] (\[[\w.-]+\]) Line (\d+): (.*)$", re.MULTILINE)
FILES_MAX = 48  # up to which small units are joined, so that a large library still uses several cores
# A header declares names for others, and its `member{}` lets them leave that member out of an initializer.
ONLY_IN_SOURCES = ("[misc-unused-using-decls]", "[readability-redundant-member-init]")


@dataclasses.dataclass
class Batch:
    paths: list
    arguments: list  # the compiler first
    is_unity: bool = False  # names are unique within its library


@functools.cache
def included(path):
    """The file and all files of this repository that it includes, however deep."""
    found, waiting = set(), [path]
    while waiting:
        name = waiting.pop()
        if name not in found and os.path.exists(name):  # others are generated
            found.add(name)
            waiting += [os.path.join(ROOT, each) for each in INCLUDE.findall(text_of(name))]
    return frozenset(found)


@functools.cache
def text_of(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def digest(path):
    """Of everything that decides what is found in the file."""
    texts = [text_of(name) for name in [os.path.join(ROOT, ".clang-tidy"), path, *sorted(included(path))]]
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()


def for_clang(arguments):
    """Without the precompiled header of GCC, which Clang can't read."""
    if "-fpch-preprocess" not in arguments:
        return arguments
    at = arguments.index("-fpch-preprocess")  # -include and the header follow it
    return arguments[:at] + arguments[at + 3:]


def translation_units(build_directory):
    """A Batch for each run of the compiler. With unity=on, Meson generates files that include several sources."""
    listed = subprocess.run(["meson", "introspect", "--targets", build_directory], check=True, capture_output=True)
    groups = [(target, group) for target in json.loads(listed.stdout) for group in target["target_sources"]
              if "compiler" in group]  # newer versions of Meson also list the linker
    together, alone = [], []
    for target, group in groups:
        arguments = for_clang([*group["compiler"], *group["parameters"]])
        together += [Batch([path], arguments, True) for path in target["extra_files"]]  # for tests/join_tests.py
        for generated in group.get("generated_sources", []):
            if "-unity" in generated:
                names = re.findall(r"^#include<(.+)>$", text_of(generated), re.MULTILINE)
                together.append(Batch([os.path.normpath(name) for name in names], arguments, True))
        alone += [Batch([path], arguments) for path in group.get("sources", [])]
    return together + alone


def batches_of(paths, build_directory):
    """The batches that contain these files, and the files that no part of the build uses."""
    # The compiler includes a precompiled header, which has only includes itself.
    left, batches = {path for path in paths if os.path.basename(path) != "precompiled.h"}, []
    units = translation_units(build_directory)
    for unit in units:
        if sources := [path for path in unit.paths if path in left]:
            headers = left.intersection(frozenset().union(*map(included, sources))).difference(sources)
            batches.append(Batch([*sources, *sorted(headers)], unit.arguments, unit.is_unity))
            left.difference_update(batches[-1].paths)
    for unit in units:
        if headers := left.intersection(frozenset().union(*map(included, unit.paths))):
            batches.append(Batch(sorted(headers), unit.arguments))
            left -= headers
    return batches, sorted(left)


def concatenated(paths):
    """The lines of all files, each with its file and number. A header among them replaces its first #include.

    The other includes come first, where clangd skips the bodies of their functions.
    """
    head, body, copied, includes = [], [], set(), set()

    def copy(path):
        if path in copied:
            return
        copied.add(path)
        own, conditions = set(), 0
        for line, number in join_tests.isolated(path, text_of(path)):
            conditions += line.startswith("#if") - line.startswith("#endif")
            named = INCLUDE.match(line)
            header = named and os.path.join(ROOT, named[1])
            if header and not included(header).isdisjoint(paths):
                copy(header)
            elif conditions == 0 and line.startswith(("#include", "#define")) and not line.endswith("\\"):
                if line not in includes or line in own:  # twice in one file is a problem to report
                    head.append((line, path, number))
                includes.add(line)
                own.add(line)
            elif line != "#pragma once":
                body.append((line, path, number))

    for path in paths:
        copy(path)
    return head + body


@functools.cache
def environment():
    """Like the compiler in deploy/build, clangd is faster with jemalloc and huge pages."""
    allocator = ctypes.util.find_library("jemalloc")
    return {"LD_PRELOAD": allocator, "MALLOC_CONF": "thp:always,metadata_thp:always", **os.environ} if allocator else None


def check_batch(batch, build_directory):
    """The problems of its files, as (file, text)."""
    lines = concatenated(batch.paths)
    with tempfile.TemporaryDirectory() as directory:
        source = os.path.join(directory, "batch.cc")
        shutil.copy(os.path.join(ROOT, ".clang-tidy"), directory)
        with open(source, "w", encoding="utf-8") as file:
            file.writelines(line + "\n" for line, _, _ in lines)
        with open(os.path.join(directory, "compile_commands.json"), "w", encoding="utf-8") as file:
            # The build reports warnings, but with GCC it reports no shadowed names (see meson.build).
            arguments = [*batch.arguments, "-Wno-everything", "-Werror=shadow", "-c", source]
            json.dump([{"directory": build_directory, "file": source, "arguments": arguments}], file)
        command = [CLANGD, f"--check={source}", "--check-locations=false", f"--compile-commands-dir={directory}"]
        ended = subprocess.run(command, capture_output=True, text=True, check=False, env=environment())
    reported = PROBLEM.findall(ended.stderr)
    if ended.returncode != 0 and not reported:
        return [(path, f"{os.path.relpath(path, ROOT)}: {CLANGD} failed: {ended.stderr[-1000:]}") for path in batch.paths]
    found = []
    for name, line, text in reported:
        _, path, number = lines[int(line) - 1]
        if path in batch.paths and not (path.endswith(".h") and name in ONLY_IN_SOURCES):
            found.append((path, f"{os.path.relpath(path, ROOT)}:{number}: {text} {name}"))
    return found


def groups_of(batches):
    """Lists of batches with the same arguments."""
    groups = []
    for batch in batches:
        last = groups[-1] if groups else []
        fits = last and last[0].arguments == batch.arguments and sum(len(each.paths) for each in [*last, batch]) <= FILES_MAX
        if fits and batch.is_unity and last[0].is_unity:
            last.append(batch)
        else:
            groups.append([batch])
    return groups


def check_group(group, build_directory):
    """A batch with problems is checked again alone: joining it with others may have caused them."""
    joined = Batch([path for batch in group for path in batch.paths], group[0].arguments)
    if len(group) > 1:
        faulty = {path for path, _ in check_batch(joined, build_directory)}
        group = [batch for batch in group if not faulty.isdisjoint(batch.paths)]
    return [problem for batch in group for problem in check_batch(batch, build_directory)]


def check(paths, build_directory):
    """The problems as lines. A file that passed is checked again when it, or a header that it includes, has changed."""
    with open(os.path.join(build_directory, "lint-passed"), "a+", encoding="ascii") as remembered:
        remembered.seek(0)
        known = set(remembered.read().split())
        batches, unused = batches_of([path for path in paths if digest(path) not in known], build_directory)
        found = [f"{os.path.relpath(path, ROOT)}: not part of the build; add it to a meson.build, or include it"
                 for path in unused]
        groups = groups_of(batches)
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            for group, problems in zip(groups, pool.map(lambda each: check_group(each, build_directory), groups)):
                found += [text for _, text in problems]
                faulty = {path for path, _ in problems}
                remembered.writelines(f"{digest(path)}\n" for batch in group for path in batch.paths if path not in faulty)
                remembered.flush()
    return found
