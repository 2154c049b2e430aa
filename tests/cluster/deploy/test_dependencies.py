"""How the scripts find and install what the build needs. The compilers and package managers are stand-ins."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

import cluster as harness
from deployment import DEPLOY, path_with

GIB = 1 << 30
BASE_PROGRAMS = ("bash", "cat", "chmod", "cksum", "cp", "dirname", "flock", "grep", "ln", "mkdir", "mktemp", "readlink",
                 "rm", "sed", "tail", "tee", "touch")
RECORD = 'echo "${0##*/} $*" >>"$HOME/calls"\n'
GCC = 'case "$*" in *-print-libgcc*) echo "$HOME/libgcc.a" ;; *" -E "*) cat >/dev/null ;; esac'
# It isn't GCC, and its own C++ library is too old.
CLANG = 'case "$*" in *--gcc-install-dir=*" -E "*) ! grep -q "!defined __clang__" ;; *" -E "*) exit 1 ;; esac'
TOOLCHAIN = {"g++": GCC, "node": "echo v26.1.0", "npm": ""}
OLD_TOOLCHAIN = {"g++": "! grep -q __GNUC__", "node": "echo v18.20.4", "npm": ""}
DEBIAN = {"ninja": RECORD, "pkg-config": "", "protoc": "", "curl": "", "jq": "",
          "meson": 'echo "meson $* CXX=$CXX" >>"$HOME/calls"; echo 1.5.0\n'
                   '[ "$1" != setup ] || [ "$2" = --wipe ] || { mkdir "$2"; touch "$2/build.ninja"; }',
          "python3": '[ "$2" = 1792 ] && echo "${SPLIT_JOBS:-2}" || echo "${WHOLE_JOBS:-2}"'}
TOOLS = {**DEBIAN, **TOOLCHAIN}
# Each installs the tools that wait for it in $HOME.
APT = {"dpkg-query": "", "apt-get": f'{RECORD}cp "$HOME"/debian/* "${{0%/*}}"'}
CONDA = f'{RECORD}while [ "$1" != --prefix ]; do shift; done; cp -r "$HOME/conda-forge" "$2"'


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
        write_programs(os.path.join(directory, "debian"), DEBIAN)
        write_programs(os.path.join(directory, "conda-forge/bin"), {**TOOLS, "any-conda-linux-gnu-g++": RECORD + GCC})
        write_programs(os.path.join(directory, "conda-forge/lib/gcc/any/16"), {"specs": "%{!static:-rpath /lib} %{kept}"})
        os.symlink(shutil.which("env"), os.path.join(self.path, "env"))

    def run(self, script, *arguments, status=0, **variables):
        """Returns the script's output, and its calls of the stand-ins that record them."""
        calls = pathlib.Path(self.home, "calls")
        calls.write_text("")
        ended = subprocess.run([os.path.join(DEPLOY, script), *arguments], capture_output=True, text=True, check=False,
                               env={"HOME": self.home, "PATH": self.path, **variables})
        assert ended.returncode == status, ended
        return ended.stdout + ended.stderr, calls.read_text()

    def origins(self, *programs):
        """Where the scripts find each program: in a prefix of the cache, or on the "system"."""
        script = 'root=$0/..; source "$0/dependencies.sh"; use_environment; command -v "$@"'
        paths = subprocess.check_output(["bash", "-c", script, DEPLOY, *programs], text=True,
                                        env={"HOME": self.home, "PATH": self.path})
        prefixes = (re.search("/.cache/cairn/([a-z]+)", path) for path in paths.splitlines())
        return [prefix[1] if prefix else "system" for prefix in prefixes]

    def build(self, *arguments, **variables):
        return self.run("build", os.path.join(self.home, "build"), *arguments, **variables)


def test_tools_that_are_there_need_no_package_manager(directory):
    text, calls = Machine(directory, {**TOOLS, **APT, "micromamba": CONDA}, user_id=0).run("install-packages", "build")
    assert text == "" and "apt-get" not in calls and "micromamba" not in calls, (text, calls)


def test_debian_gets_only_gcc_and_node_from_conda(directory):
    machine = Machine(directory, {**OLD_TOOLCHAIN, **APT, "micromamba": CONDA}, user_id=0)
    _, calls = machine.run("install-packages", "build")
    assert re.search("satisfy .* libprotobuf-dev", calls) and not re.search("clang|lld|llvm", calls), calls
    gcc, node = re.findall("micromamba create .*", calls)
    assert re.search(r" --no-deps .* gxx_impl_linux-\w+=16 ", gcc) and node.endswith(" nodejs=26"), calls
    assert machine.origins("g++", "node", "npm", "pkg-config") == ["gcc", "node", "node", "system"]
    assert pathlib.Path(directory, ".cache/cairn/gcc-16/lib/gcc/any/16/specs").read_text().endswith("\n %{kept}\n")
    text, calls = machine.run("install-packages", "build")
    assert text == "" and "create" not in calls and "apt-get" not in calls, (text, calls)
    _, calls = machine.build()
    assert re.search(r"meson setup .* CXX=/\S+/gcc-only/g\+\+\n", calls) and "-g++ --sysroot=/ " in calls, calls


def test_without_conda_it_fails_before_apt_with_a_line_that_helps(directory):
    machine = Machine(directory, APT, user_id=0)
    # This curl downloads nothing. It writes the stand-in of micromamba.
    write_programs(os.path.join(directory, "download"), {"micromamba": CONDA})
    write_programs(os.path.join(directory, "debian"), {"curl": 'mkdir -p "${4%/*}"; cat "$HOME/download/micromamba" >"$4"'})
    text, calls = machine.run("install-packages", "build", status=1)
    assert "- GCC 16" in text and "- Node.js 26" in text and "apt-get" not in calls, (text, calls)
    [line] = [line for line in text.splitlines() if "curl" in line]
    subprocess.run(["bash", "-c", line], env={"HOME": machine.home, "PATH": machine.path}, check=True)
    machine.run("install-packages", "build")
    assert machine.origins("g++", "node") == ["gcc", "node"]


def test_clang_is_used_only_on_request_and_gets_the_library_of_gcc(directory):
    machine = Machine(directory, {**DEBIAN, "clang++-22": CLANG, "micromamba": CONDA})
    for variables in ({}, {"CXX": "clang++-22"}):
        assert "deploy/install-packages build" in machine.build(status=1, **variables)[0]
    assert "gxx_impl" in machine.run("install-packages", "build", CXX="clang++-22")[1]
    assert f"CXX=clang++-22 --gcc-install-dir={os.path.realpath(directory)} " in machine.build(CXX="clang++-22")[1]
    assert "CXX=clang++-22 --gcc-install-dir=/own\n" in machine.build(CXX="clang++-22 --gcc-install-dir=/own")[1]
    assert "clang" not in machine.build()[1]


def test_conda_is_used_once_without_a_usable_apt(directory):
    too_old = {**APT, "apt-get": "echo E: no libboost1.81-dev; exit 100"}
    for number, (programs, user_id) in enumerate((({"micromamba": CONDA}, 1000), ({**APT, "conda": CONDA}, 1000),
                                                  ({**APT, "sudo": "exit 1", "mamba": CONDA}, 1000),
                                                  ({**too_old, "micromamba": CONDA}, 0))):
        machine = Machine(os.path.join(directory, str(number)), programs, user_id)
        _, calls = machine.run("install-packages", "build")
        assert " gxx=16 " in calls and calls.count("create") == 1, calls
        assert "nodefaults" not in calls and "apt-get" not in calls, calls
        text, calls = machine.run("install-packages", "build")
        assert text == "" and "create" not in calls, (text, calls)
        assert "meson setup" in machine.build()[1]


def test_a_failed_installation_is_reported_and_repeated(directory):
    for name, programs in (("environment", {}), ("gcc", DEBIAN), ("node", {**DEBIAN, "g++": GCC})):
        machine = Machine(os.path.join(directory, name), {**programs, "micromamba": f"{CONDA}; echo disk full; exit 1"})
        text, calls = machine.run("install-packages", "build", status=1)
        assert "disk full" in text and calls.count("create") == 1, (text, calls)
        write_programs(machine.path, {"micromamba": CONDA})
        assert f"/.cache/cairn/{name}-" in machine.run("install-packages", "build")[1]


def test_one_message_names_all_that_is_missing(directory):
    programs = {**TOOLS, "meson": "echo 0.61.2", "pkg-config": '[ "$2" != spdlog ]', "g++": "! grep -q BOOST_VERSION"}
    text, _ = Machine(directory, programs).run("install-packages", "build", status=1)
    listed = [line for line in text.splitlines() if line.startswith("  - ")]
    for missing in ("Boost 1.81", "Meson 1.0", "spdlog"):
        assert any(missing in line for line in listed), text
    assert not any("protobuf" in line for line in listed) and text.count("install-packages:") == 1, text
    assert "micromamba" in text and "--program" in text, text


def test_node_is_required_unless_the_dashboard_is_declined(directory):
    machine = Machine(directory, {**TOOLS, "node": OLD_TOOLCHAIN["node"]})
    assert "- Node.js 26" in machine.run("install-packages", "build", status=1)[0]
    assert machine.run("install-packages", "build", "--no-dashboard")[0] == ""
    assert "-Ddashboard=disabled" in machine.build("-Ddashboard=disabled")[1]

    output = pathlib.Path(directory, "dashboard_files.cc")
    bundle = [sys.executable, os.path.join(harness.ROOT, "server/dashboard/bundle"), f"--output={output}",
              f"--depfile={output}.d", *(f"--{name}={directory}/none" for name in ("source", "client", "work"))]
    ended = subprocess.run(bundle, env={"PATH": machine.path}, capture_output=True, text=True, check=False)
    assert ended.returncode == 1 and "-Ddashboard=disabled" in ended.stderr and not output.exists(), ended
    subprocess.run([*bundle, "--without"], env={"PATH": machine.path}, check=True)
    assert output.exists()


def test_conda_replaces_only_what_it_must(directory):
    for name, script, origins in (("node", OLD_TOOLCHAIN["node"], ["system", "system", "node"]),
                                  ("g++", OLD_TOOLCHAIN["g++"], ["gcc", "system", "system"]),
                                  ("pkg-config", "exit 1", ["environment"] * 3)):
        machine = Machine(os.path.join(directory, name), {**TOOLS, name: script, "micromamba": CONDA})
        assert "missing" not in machine.run("install-packages", "build")[0]
        assert machine.origins("g++", "pkg-config", "node") == origins


def test_a_chosen_compiler_never_gets_the_libraries_of_conda(directory):
    machine = Machine(directory, {**TOOLS, "clang++": CLANG, "pkg-config": "exit 1", "micromamba": CONDA})
    text, calls = machine.run("install-packages", "build", status=1, CXX="clang++")
    assert "Unset it" in text and "micromamba" not in calls, (text, calls)
    machine.run("install-packages", "build")
    assert "Unset it" in machine.run("install-packages", "build", status=1, CXX="clang++")[0]


def test_a_damaged_prefix_is_named(directory):
    for number, (programs, lost) in enumerate((({}, "environment-*/bin/protoc"), (DEBIAN, "gcc-*/bin/any-*"),
                                               (DEBIAN, "node-*/bin/node"))):
        machine = Machine(os.path.join(directory, str(number)), {**programs, "micromamba": CONDA})
        machine.run("install-packages", "build")
        [program] = pathlib.Path(machine.home, ".cache/cairn").glob(lost)
        program.unlink()
        assert f"Delete {program.parents[1]} " in machine.run("install-packages", "build", status=1)[0]


def test_warnings_are_errors_only_in_ci_and_options_stay(directory):
    machine, build = Machine(directory, TOOLS), os.path.join(directory, "build")
    steps = (((), {}, "-Dwerror=false"), ((), {"CI": "true"}, "-Dwerror=true"), ((), {}, None),
             (("-Dwerror=true",), {}, None), (("-Dwerror=false",), {}, "-Dwerror=false"), ((), {"JOBS": "8"}, None))
    for arguments, variables, configured in steps:
        _, calls = machine.run("build", build, *arguments, **variables)
        assert configured in calls if configured else "meson setup" not in calls, (arguments, variables, calls)


def test_units_are_split_for_many_cores_or_little_memory(directory):
    machine = Machine(directory, TOOLS)
    cases = ((2, 2, False, 2), (2, 4, False, 4), (8, 8, True, 8), (1, 2, True, 2), (1, 1, False, 1), (0, 0, True, 1))
    for whole, split, is_split, jobs in cases:
        build = os.path.join(directory, f"{whole}-{split}")
        _, calls = machine.run("build", build, WHOLE_JOBS=str(whole), SPLIT_JOBS=str(split))
        assert ("-Dsplit_units=true" in calls) == is_split and f" -j {jobs}" in calls, calls
    # A directory keeps its whole units only while one of them fits, or if they are asked for.
    build = os.path.join(directory, "2-2")
    assert "meson setup" not in machine.run("build", build, WHOLE_JOBS="1", SPLIT_JOBS="2")[1]
    assert "meson setup" not in machine.run("build", build, "-Dsplit_units=false", WHOLE_JOBS="0", SPLIT_JOBS="1")[1]
    assert "-Dsplit_units=true" in machine.run("build", build, WHOLE_JOBS="0", SPLIT_JOBS="1")[1]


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
