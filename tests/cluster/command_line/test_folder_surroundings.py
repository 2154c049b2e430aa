"""sync and export don't rely on git or the file system to give a usable response."""
import fcntl
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

import cluster as harness
import plans
from disks import SmallDisk
from greedy import skip_with_sanitizer
from program import needs, preloading

ONE_NODE_IS_ENOUGH = True


def cairn(cluster: harness.Cluster, *words: object, traced: str = "", **variables: str) -> subprocess.CompletedProcess:
    """`traced` has options for strace, which writes to stderr."""
    environment = harness.clean_environment(CAIRN_ENDPOINT=f"127.0.0.1:{cluster.nodes[0].http_port}", **variables)
    if traced:
        environment["LSAN_OPTIONS"] = "detect_leaks=0"  # LeakSanitizer fails under strace
    command = [*(("strace", *traced.split()) if traced else ()), harness.binary, *map(str, words)]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False,
                          timeout=30 * harness.slowness)


def make_repository(home: str, script: str) -> dict[str, str]:
    """Runs `script` in the new repository `home`/top. Returns the variables of a user who ignores .env globally."""
    user = {"HOME": home, "XDG_CONFIG_HOME": f"{home}/.config", "GIT_CONFIG_GLOBAL": f"{home}/.gitconfig"}
    start = """git config --global user.name a; git config --global user.email a@example.com
               git config --global core.excludesFile '~/ignored'; echo .env > ignored
               git init top; cd top; echo hunter2 > .env; echo shown > plain
            """
    subprocess.run(["sh", "-ec", start + script], cwd=home, env={"PATH": os.environ["PATH"], **user},
                   capture_output=True, check=True)
    return user


def test_nested_repositories_hide_no_ignore_rule(cluster: harness.Cluster, name: str, directory: str) -> None:
    user = make_repository(directory, """
        for each in sub nested vault gone; do
            git init $each; (cd $each; echo $each-text > tracked.key; git add .; git commit -m first)
        done
        git submodule add ./sub; git submodule add ./gone; rm -rf gone/.git gone/tracked.key
        printf '*.key\\nvault/\\n' > .gitignore; echo own > nested/.git/info/exclude
        echo hunter2 | tee sub/.env sub/new.key nested/own gone/.env vault/tracked.key""")
    listed = 'ignores: ".env", "gone/.env", "nested/own", "sub/.env", "sub/new.key", "vault"\n'
    for more in ({}, {"GIT_DIR": f"{directory}/top/sub/.git"}, {"GIT_LITERAL_PATHSPECS": "1"}):
        result = cairn(cluster, "sync", f"{directory}/top", name, "--dry-run", "--diff", **user, **more)
        assert listed in result.stderr and "can't tell" not in result.stderr, result
        # A tracked file has a diff, which is masked because of its name.
        assert "hunter2" not in result.stdout and "sub/tracked.key\n  + •" in result.stdout, result
        assert "vault/tracked" not in result.stdout and "new.key" not in result.stdout, result
    above = cairn(cluster, "sync", directory, name, "--dry-run", "--diff", **user)
    assert '"top/.env"' in above.stderr and "hunter2" not in above.stdout, above


def test_a_failure_of_git_is_reported(cluster: harness.Cluster, name: str, directory: str) -> None:
    for number, (script, more) in enumerate((
            ("", {"PATH": "/none"}), ("echo damaged > .git/index", {}), ("echo [ > .git/config", {}),
            ("rm -rf .git; echo 'gitdir: ../moved' > .git", {}))):
        home = f"{directory}/{number}"
        os.mkdir(home)
        words, user = ("sync", f"{home}/top", f"{name}/{number}", "--diff"), make_repository(home, script)
        result = cairn(cluster, *words, **user, **more)
        assert result.returncode == 1 and 'whether git tracks ".env"' in result.stderr and not result.stdout, result
        result = cairn(cluster, *words, "--exclude", ".env", **user, **more)
        assert (result.returncode, result.stderr) == (0, "") and "+ shown" in result.stdout, result


def test_export_to_a_file_system_that_does_not_count(cluster: harness.Cluster, name: str, directory: str) -> None:
    skip_with_sanitizer()
    library = pathlib.Path(harness.binary).resolve().parents[1] / "tests/libodd_statvfs.so"
    if not library.exists():
        raise unittest.SkipTest(f"{library} is not built")
    assert cluster.nodes[0].client().put(f"{name}/new", "x" * 5000).status == 201
    for figures, status in (("4096 99 99 99 0", 0), ("4096 99 99 99 -1", 0), ("4096 99 99 -1 -1", 0), ("4096 99 0 0 0", 0),
                            ("4096 -1 -1 0 0", 0), ("0 99 99 0 0", 0), ("1 99 1 99 99", 1)):
        out = pathlib.Path(directory, figures)
        out.mkdir()
        (out / "old").write_text("x" if status == 0 else "")
        result = cairn(cluster, "export", name, "--dir", out, "--prune", **preloading(library), ODD_STATVFS=figures)
        assert (result.returncode, os.listdir(out)) == (status, ["old" if status else "new"]), result


def test_a_dry_run_notices_a_full_disk(cluster: harness.Cluster, name: str, directory: str) -> None:
    assert cluster.nodes[0].client().put(f"{name}/new", "x").status == 201
    try:
        disk = SmallDisk(f"{directory}/disk", "tmpfs", 1)
    except PermissionError as error:
        raise unittest.SkipTest(f"no tmpfs can be mounted here ({error})") from None
    try:
        disk.fill()
        result = cairn(cluster, "export", name, "--dir", f"{disk.path}/out", "--dry-run")
        assert result.returncode == 1 and "No space left" in result.stderr, result
    finally:
        disk.unmount()


def test_replacing_files_on_a_nearly_full_disk(cluster: harness.Cluster, name: str, directory: str) -> None:
    try:
        disk = SmallDisk(f"{directory}/disk", "tmpfs", 1)
    except PermissionError as error:
        raise unittest.SkipTest(f"no tmpfs can be mounted here ({error})") from None
    try:
        for letter in "ab":
            plans.write(cluster.nodes[0].client(), plans.numbered(f"{name}/", 8, letter * 100_000))
            result = cairn(cluster, "export", name, "--dir", f"{disk.path}/out")
            assert result.returncode == 0, result
        assert [path.read_text() for path in pathlib.Path(disk.path, "out").iterdir()] == ["b" * 100_000] * 8
    finally:
        disk.unmount()


def test_many_files_with_few_descriptors(cluster: harness.Cluster, name: str, directory: str) -> None:
    for limit, folder_count in ((24, 1200), (1024, 7)):
        files = {f"{number % folder_count}/{number}": str(number) for number in range(1200)}
        plans.write(cluster.nodes[0].client(), {f"{name}/{limit}/{path}": text for path, text in files.items()})
        out = pathlib.Path(directory, str(limit))
        subprocess.run(["prlimit", f"--nofile={limit}", harness.binary, "export", f"{name}/{limit}", "--dir", out],
                       env=harness.clean_environment(CAIRN_ENDPOINT=f"127.0.0.1:{cluster.nodes[0].http_port}"),
                       stdout=subprocess.DEVNULL, check=True, timeout=60 * harness.slowness)
        assert {str(path.relative_to(out)): path.read_text() for path in out.glob("*/*")} == files


def temporary_files(directory: str) -> list[pathlib.Path]:
    return list(pathlib.Path(directory).rglob(".cairn-*"))


def test_what_a_killed_export_leaves_is_never_synced_and_soon_deleted(cluster: harness.Cluster, name: str,
                                                                      directory: str) -> None:
    needs("strace")
    client = cluster.nodes[0].client()
    plans.write(client, {f"{name}/a/{number % 2}/{number}.key": "secret" for number in range(40)} | {f"{name}/a/z": ""})
    killed = cairn(cluster, "export", f"{name}/a", "--dir", directory, traced="-e inject=/^rename:signal=KILL:when=3")
    assert killed.returncode == -9 and len(temporary_files(directory)) == 39, killed
    result = cairn(cluster, "sync", directory, f"{name}/b", "--exclude", "*.key")
    assert result.returncode == 0 and not client.request("GET", f"/v1/values?prefix={name}/b/").json["values"], result

    in_use, value = temporary_files(directory)[0], pathlib.Path(directory, ".cairn-0123456789abcdef")
    client.put(f"{name}/a/{value.name}", "kept")
    with open(in_use, "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # as a running export does
        assert cairn(cluster, "export", f"{name}/a", "--dir", directory).returncode == 0
        assert set(temporary_files(directory)) == {in_use, value}
    assert cairn(cluster, "export", f"{name}/a", "--dir", directory).returncode == 0
    assert temporary_files(directory) == [value]


def test_a_signal_during_the_creation_of_a_file_leaves_none(cluster: harness.Cluster, name: str, directory: str) -> None:
    needs("strace")
    plans.write(cluster.nodes[0].client(), plans.numbered(f"{name}/", 5, "v"))
    calls = cairn(cluster, "export", name, "--dir", f"{directory}/a", traced="-e openat").stderr.splitlines()
    step = [number for number, line in enumerate(calls, 1) if ".cairn-" in line][2]
    result = cairn(cluster, "export", name, "--dir", f"{directory}/b", traced=f"-e inject=openat:signal=TERM:when={step}")
    assert result.returncode == -15 and "O_EXCL" in result.stderr and not temporary_files(directory), result


def test_an_export_syncs_each_file_before_it_has_its_name(cluster: harness.Cluster, name: str) -> None:
    needs("strace")
    plans.write(cluster.nodes[0].client(), plans.numbered(f"{name}/", 1100, "v"))
    for fault in ("", "-e inject=syncfs:error=EIO", "-e inject=sync_file_range:error=ENOSYS"):
        with tempfile.TemporaryDirectory(dir=os.path.dirname(harness.binary)) as out:  # tmpfs would get no syncfs()
            result = cairn(cluster, "export", name, "--dir", out,
                           traced=f"-y -e trace=write,fsync,syncfs,sync_file_range,/^rename {fault}")
            assert result.returncode == 0 and len(os.listdir(out)) == 1100, result.stderr[-500:]
        unsynced, renamed = set(), 0
        for call, file in re.findall(r"^(\w+)\(.*?(\.cairn-\w+).* = \d+$", result.stderr, re.MULTILINE):
            if call == "write":
                unsynced.add(file)
            elif call in ("fsync", "syncfs"):
                unsynced -= {file} if call == "fsync" else set(unsynced)
            elif call.startswith("rename"):
                assert file not in unsynced, fault
                renamed += 1
        assert renamed == 1100
