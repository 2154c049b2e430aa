"""Runs the checks of .clang-tidy and of tests/linters/plugin on C++ files. Paths are absolute.

Parsing takes most of the time. So each library is parsed once, as one file, and the plugin skips the functions of all
files that aren't being checked.
"""
import concurrent.futures
import ctypes.util
import fcntl
import functools
import hashlib
import os
import re
import subprocess
import tempfile

import join_tests
from linters.units import ROOT, Unit, divide, included, text_of, units_of_build

TOOLS = CLANG_TIDY, COMPILER, LLVM_CONFIG = "clang-tidy-22", "clang++-22", "llvm-config-22"
PLUGIN = os.path.join(ROOT, "tests", "linters", "plugin", "plugin.cc")
CONFIGURATION = os.path.join(ROOT, ".clang-tidy")
PROBLEM = re.compile(r"^(?:(.+?):(\d+):\d+: )?(?:warning|error): (.*) \[([\w.-]+)[\w.,-]*\]$", re.MULTILINE)
# Reported in every file. The others are reported only in files that aren't exempt.
FOR_ALL_FILES = ("clang-diagnostic-error", "cairn-missing-include", "cairn-conditional-await")
# A header declares names for others, and its `member{}` lets them leave that member out of an initializer.
ONLY_IN_SOURCES = ("misc-unused-using-decls", "readability-redundant-member-init")


class ToolFailed(Exception):
    """A program that the checks need has failed. The message has its output."""


@functools.cache
def environment():
    """Like the compiler in deploy/build, Clang is faster with jemalloc and huge pages."""
    allocator = ctypes.util.find_library("jemalloc")
    return {"LD_PRELOAD": allocator, "MALLOC_CONF": "thp:always,metadata_thp:always", **os.environ} if allocator else None


def output_of(command, advice, env=None):
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, env=env)
    if ended.returncode != 0:
        raise ToolFailed(f"{ended.stderr[-4000:]}{advice}")
    return ended.stdout


def library_arguments():
    """Without these, Clang would read the system's C++ library instead of that of GCC 16."""
    script = 'root=$1; source "$root/deploy/dependencies.sh"; use_environment; clang_arguments'
    return output_of(["bash", "-c", script, "bash", ROOT], "GCC 16 not found; run deploy/install-packages test").splitlines()


@functools.cache
def plugin_arguments():
    headers = output_of([LLVM_CONFIG, "--includedir"], f"{LLVM_CONFIG} failed").strip()
    return ["-std=c++23", "-fno-exceptions", "-DNDEBUG", f"-I{ROOT}", "-isystem", headers]


@functools.cache
def digest_of_text(path):
    return hashlib.sha256(text_of(path).encode()).digest()


def digest(paths):
    return hashlib.sha256(b"".join(map(digest_of_text, paths))).hexdigest()


def compiled_plugin(work_directory):
    """Its path. It is compiled with the system's C++ library, because clang-tidy runs with that."""
    version = output_of([LLVM_CONFIG, "--version"], f"{LLVM_CONFIG} failed").strip()
    path = os.path.join(work_directory, f"plugin-{version}-{digest(sorted(included([PLUGIN])))[:16]}.so")
    os.makedirs(work_directory, exist_ok=True)
    with open(os.path.join(work_directory, "plugin-lock"), "wb") as lock:  # the self-test may run at the same time
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(path):
            output_of([COMPILER, *plugin_arguments(), "-shared", "-fPIC", PLUGIN, "-o", f"{path}.new"],
                      "The plugin doesn't compile; if headers are missing, run deploy/install-packages test", environment())
            os.replace(f"{path}.new", path)
    return path


def lines_of(unit):
    """The text that Clang reads, as (line, file, number). Some checks skip included files, so sources are copied."""
    lines = []
    for path in unit.sources:
        # After #undef, readability-duplicate-include forgets the includes of the previous file.
        lines.append(("#undef CAIRN_NEXT_FILE", path, 1))
        expected = None
        for line, number in join_tests.isolated(path, text_of(path)):
            if number != expected:
                lines.append((f'#line {number} "{path}"', path, number))
            lines.append((line, path, number))
            expected = number + 1
    return lines or [(f'#include "{path}"', path, 1) for path in unit.headers]


class Checker:
    def __init__(self, exempt, build_directory, work_directory):
        self.exempt, self.build_directory = exempt, build_directory
        self.command = [CLANG_TIDY, f"--load={compiled_plugin(work_directory)}", f"--config-file={CONFIGURATION}", "--quiet"]
        # The build reports warnings, but with GCC it reports no shadowed names (see meson.build).
        self.arguments = [*library_arguments(), "-Wno-everything", "-Wno-error", "-Wshadow"]

    def problems_of(self, unit):
        """As (file, text). The file is None if the unit doesn't compile, so that none of its files counts as checked."""
        found = self.run(unit)
        errors = [text for path, text in found if path is None]
        if not errors:
            return found
        found = self.run(unit, "-fplugin-arg-cairn-exact")  # the plugin's shortcuts may have caused the errors
        if all(path is not None for path, _ in found):
            print(f"note: a library was parsed twice, because the plugin's shortcuts caused {errors[0]}", flush=True)
        return found

    def run(self, unit, *arguments):
        paths, lines = [*unit.sources, *unit.headers], lines_of(unit)
        with tempfile.TemporaryDirectory() as directory:
            source = os.path.join(directory, "unit.cc")
            with open(source, "w", encoding="utf-8") as file:
                file.writelines(line + "\n" for line, _, _ in lines)
            files = [f"-fplugin-arg-cairn-{'own' if path in self.exempt else 'all'}={path}" for path in paths]
            ended = subprocess.run([*self.command, source, "--", *unit.arguments, *self.arguments, *arguments, *files],
                                   cwd=self.build_directory, text=True, capture_output=True, check=False, env=environment())
        reported, found = PROBLEM.findall(ended.stdout), []
        if ended.returncode not in ((0, 1) if reported else (0,)):
            output = (ended.stdout + ended.stderr)[-4000:]
            return [(None, f"{os.path.relpath(paths[0], ROOT)}: {CLANG_TIDY} failed ({ended.returncode}): {output}")]
        for name, number, text, check_name in reported:
            path = os.path.normpath(os.path.join(self.build_directory, name)) if name else paths[0]
            if path == source:
                _, path, number = lines[int(number) - 1]
            is_excused = path in self.exempt or (path.endswith(".h") and check_name in ONLY_IN_SOURCES)
            if (path in paths and not is_excused) or check_name in FOR_ALL_FILES:
                message = f"{path}:{number or 1}: {text} [{check_name}]".replace(ROOT + os.sep, "")
                found.append((None if check_name == "clang-diagnostic-error" else path, message))
        return found


def check(paths, exempt, build_directory, work_directory):
    """The problems as lines. Files in `exempt` get only the plugin's checks.

    A file that passed is checked again when it, a header that it includes, or the checks have changed.
    """
    checks = [CONFIGURATION, __file__, *sorted(included([PLUGIN]))]
    # The compiler includes a precompiled header, which has only includes itself.
    digests = {path: digest([*checks, path, *sorted(included([path]))]) + ("-exempt" if path in exempt else "")
               for path in paths if not os.path.basename(path).startswith("precompiled")}
    with open(os.path.join(build_directory, "lint-passed"), "a+", encoding="ascii") as remembered:
        remembered.seek(0)
        known = set(remembered.read().split())
        units, unused = divide([path for path in digests if digests[path] not in known],
                               [*units_of_build(build_directory), Unit([PLUGIN], plugin_arguments())])
        found = [f"{os.path.relpath(path, ROOT)}: not part of the build; add it to a meson.build, or include it"
                 for path in unused]
        if not units:
            return found
        units.sort(key=lambda unit: -len(unit.sources))  # so that no long one starts last
        checker = Checker(exempt, build_directory, work_directory)
        with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
            for unit, problems in zip(units, pool.map(checker.problems_of, units)):
                found += [text for _, text in problems]
                faulty = {path for path, _ in problems}
                if None not in faulty:
                    remembered.writelines(f"{digests[path]}\n" for path in unit.sources + unit.headers if path not in faulty)
                    remembered.flush()
    return list(dict.fromkeys(found))
