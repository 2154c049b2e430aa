"""How the scripts find and install what the build needs. The compilers and package managers are stand-ins."""
import os
import pathlib
import shutil
import subprocess
import sys

import cluster as harness
from deployment import DEPLOY, path_with

GIB = 1 << 30
BASE_PROGRAMS = ("bash", "cat", "cksum", "cp", "dirname", "flock", "grep", "ln", "mkdir", "mktemp", "readlink", "rm", "sed",
                 "tail", "tee", "touch")
RECORD = 'echo "${0##*/} $*" >>"$HOME/calls"\n'
TOOLS = {"clang++": "cat >/dev/null", "ninja": RECORD, "pkg-config": "", "protoc": "",
         "meson": f'{RECORD}echo 1.5.0; [ "$1" != setup ] || [ "$2" = --wipe ] || {{ mkdir "$2"; touch "$2/build.ninja"; }}',
         "python3": '[ "$2" = 1280 ] && echo "${SPLIT_JOBS:-2}" || echo "${WHOLE_JOBS:-2}"',
         "node": "echo v26.1.0", "npm": "", "curl": "", "jq": ""}
# Each installs the tools, which wait in $HOME/packages.
APT = {"dpkg-query": "", "apt-get": f'{RECORD}cp "$HOME"/packages/* "${{0%/*}}"'}
CONDA = f'{RECORD}while [ "$1" != --prefix ]; do shift; done; mkdir "$2" && cp -r "$HOME/packages" "$2/bin"'


def write_programs(folder, programs):
    os.makedirs(folder, exist_ok=True)
    for name, script in programs.items():
        path = pathlib.Path(folder, name)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)


class Machine:
    """A system that has only the base programs and these stand-ins."""

    def __init__(self, directory, programs, user_id=1000):
        self.home, self.path = directory, path_with(directory, *BASE_PROGRAMS)
        write_programs(self.path, {"id": f"echo {user_id}", **programs})
        write_programs(os.path.join(directory, "packages"), TOOLS)
        os.symlink(shutil.which("env"), os.path.join(self.path, "env"))

    def run(self, script, *arguments, status=0, **variables):
        """Returns the script's output, and its calls of the stand-ins that record them."""
        calls = pathlib.Path(self.home, "calls")
        calls.write_text("")
        ended = subprocess.run([os.path.join(DEPLOY, script), *arguments], capture_output=True, text=True, check=False,
                               env={"HOME": self.home, "PATH": self.path, **variables})
        assert ended.returncode == status, ended
        return ended.stdout + ended.stderr, calls.read_text()

    def uses_environment_for(self, program):
        script = 'root=$0/..; source "$0/dependencies.sh"; use_environment; command -v "$1"'
        path = subprocess.check_output(["bash", "-c", script, DEPLOY, program], env={"HOME": self.home, "PATH": self.path})
        return b"/.cache/cairn/" in path


def test_tools_that_are_there_need_no_package_manager(directory):
    text, calls = Machine(directory, {**TOOLS, **APT, "micromamba": CONDA}, user_id=0).run("install-packages", "build")
    assert text == "" and "apt-get" not in calls and "micromamba" not in calls, (text, calls)


def test_apt_comes_before_conda(directory):
    _, calls = Machine(directory, {**APT, "micromamba": CONDA}, user_id=0).run("install-packages", "build")
    assert "satisfy --no-install-recommends clang-22" in calls and "micromamba" not in calls, calls


def test_conda_is_used_once_without_a_usable_apt(directory):
    too_old = {**APT, "apt-get": "echo E: no clang-22; exit 100"}
    for number, (programs, user_id) in enumerate((({"micromamba": CONDA}, 1000), ({**APT, "conda": CONDA}, 1000),
                                                  ({**APT, "sudo": "exit 1", "mamba": CONDA}, 1000),
                                                  ({**too_old, "micromamba": CONDA}, 0))):
        machine = Machine(os.path.join(directory, str(number)), programs, user_id)
        _, calls = machine.run("install-packages", "build")
        assert " clangxx=" in calls and "nodefaults" not in calls and "apt-get" not in calls, calls
        text, calls = machine.run("install-packages", "build")
        assert text == "" and "create" not in calls, (text, calls)
        assert "meson setup" in machine.run("build", os.path.join(machine.home, "build"))[1]


def test_a_failed_installation_is_reported_and_repeated(directory):
    machine = Machine(directory, {"micromamba": f"{CONDA}; echo disk full; exit 1"})
    assert "disk full" in machine.run("install-packages", "build", status=1)[0]
    write_programs(machine.path, {"micromamba": CONDA})
    assert "micromamba create" in machine.run("install-packages", "build")[1]


def test_one_message_names_all_that_is_missing(directory):
    programs = {**TOOLS, "meson": "echo 0.61.2", "pkg-config": '[ "$2" != spdlog ]', "clang++": "! grep -q __clang_major__"}
    text, _ = Machine(directory, programs).run("install-packages", "build", status=1)
    listed = [line for line in text.splitlines() if line.startswith("  - ")]
    for missing in ("GCC 16 or Clang 22", "Meson 1.0", "spdlog"):
        assert any(missing in line for line in listed), text
    assert not any("protobuf" in line for line in listed) and text.count("install-packages:") == 1, text
    assert "micromamba" in text and "--program" in text, text


def test_a_missing_dashboard_does_not_stop_the_build(directory):
    text, _ = Machine(directory, {**TOOLS, "node": "echo v12.22.9"}).run("install-packages", "build")
    assert "Node.js 26" in text, text


def test_the_environment_replaces_only_what_it_must(directory):
    for name, script, replaced in (("node", "echo v12.22.9", [False, False, True]), ("pkg-config", "exit 1", [True] * 3)):
        machine = Machine(os.path.join(directory, name), {**TOOLS, name: script, "micromamba": CONDA})
        assert "missing" not in machine.run("install-packages", "build")[0]
        assert [machine.uses_environment_for(program) for program in ("clang++", "pkg-config", "node")] == replaced


def test_a_chosen_compiler_never_gets_the_libraries_of_conda(directory):
    machine = Machine(directory, {**TOOLS, "pkg-config": "exit 1", "micromamba": CONDA})
    text, calls = machine.run("install-packages", "build", status=1, CXX="clang++")
    assert "Unset it" in text and "micromamba" not in calls, (text, calls)
    machine.run("install-packages", "build")
    assert "Unset it" in machine.run("install-packages", "build", status=1, CXX="clang++")[0]


def test_a_damaged_environment_is_named(directory):
    machine = Machine(directory, {"micromamba": CONDA})
    machine.run("install-packages", "build")
    [protoc] = pathlib.Path(directory).glob(".cache/cairn/*/bin/protoc")
    protoc.unlink()
    assert f"Delete {protoc.parents[1]} " in machine.run("install-packages", "build", status=1)[0]


def test_warnings_are_errors_only_in_ci_and_options_stay(directory):
    machine, build = Machine(directory, TOOLS), os.path.join(directory, "build")
    steps = (((), {}, "-Dwerror=false"), ((), {"CI": "true"}, "-Dwerror=true"), ((), {}, None),
             (("-Dwerror=true",), {}, None), (("-Dwerror=false",), {}, "-Dwerror=false"), ((), {"JOBS": "8"}, None))
    for arguments, variables, configured in steps:
        _, calls = machine.run("build", build, *arguments, **variables)
        assert configured in calls if configured else "meson setup" not in calls, (arguments, variables, calls)


def test_units_are_split_for_many_cores_or_little_memory(directory):
    machine = Machine(directory, TOOLS)
    cases = ((2, 2, False, 2), (4, 4, False, 4), (8, 8, True, 8), (1, 2, True, 2), (0, 0, True, 1))
    for whole, split, is_split, jobs in cases:
        _, calls = machine.run("build", os.path.join(directory, str(whole)), WHOLE_JOBS=str(whole), SPLIT_JOBS=str(split))
        assert ("-Dsplit_units=true" in calls) == is_split and f" -j {jobs}" in calls, calls


def test_jobs_fit_the_limits_of_a_container(directory):
    processors = len(os.sched_getaffinity(0))
    cases = (("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": GIB}, 1),
             ("0::/hidden", {"memory.max": 4 * GIB, "memory.stat": f"anon {2 * GIB}\nfile {2 * GIB}"}, 2),
             ("0::/", {"memory.max": 4 * GIB, "memory.stat": f"anon {3 * GIB}"}, 1),
             ("4:memory:/a", {"memory/a/memory.limit_in_bytes": GIB // 2}, 0),
             ("1:cpu,cpuacct:/", {"cpu,cpuacct/cpu.cfs_quota_us": 50000, "cpu,cpuacct/cpu.cfs_period_us": 100000}, 1),
             ("0::/", {"../../../proc/meminfo": f"MemAvailable: {1 << 20} kB"}, 1),
             ("0::/", {"memory.max": "max", "cpu.max": "max 100000"}, processors))
    for number, (own, files, expected) in enumerate(cases):
        root = pathlib.Path(directory, str(number))
        texts = {"proc/self/cgroup": own, "proc/meminfo": f"MemAvailable: {1 << 30} kB",
                 **{f"sys/fs/cgroup/{name}": text for name, text in files.items()}}
        for name, text in texts.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(f"{text}\n")
        jobs = subprocess.check_output([sys.executable, os.path.join(DEPLOY, "job_count.py"), "1024", root])
        assert int(jobs) == min(expected, processors), files


def test_a_clone_for_windows_keeps_its_line_ends(directory):
    origin, clone = os.path.join(directory, "origin"), os.path.join(directory, "clone")
    shutil.copytree(DEPLOY, os.path.join(origin, "deploy"))
    shutil.copy(os.path.join(harness.ROOT, ".gitattributes"), origin)
    script = """git init -q; git add .; git -c user.name=test -c user.email=test@localhost commit -qm all
                git clone -q --config core.autocrlf=true . "$0"; "$0/deploy/up" --help"""
    text = subprocess.check_output(["sh", "-ec", script, clone], cwd=origin, text=True,
                                   env=harness.clean_environment(GIT_CONFIG_GLOBAL="/dev/null"))
    assert "--program FILE" in text, text
