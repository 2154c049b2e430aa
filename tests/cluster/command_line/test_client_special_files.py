"""Files that are named - or aren't regular files, and options that could be ignored.

Devices are named through links of the test's own: run as root, a faulty program would replace those in /dev.
"""
import contextlib
import json
import os
import pathlib
import stat
import subprocess

import cluster as harness
from commands import bash, cairn, done, endpoints, ports_of
from processes import Terminal
from stand_in import StandIn


def script(cluster, directory, line):
    return bash(f"cd {directory}; export CAIRN_ENDPOINT={endpoints(*ports_of(cluster))}; set -e -o pipefail; "
                f'cairn() {{ {os.path.abspath(harness.binary)} "$@"; }}; {line}')


@harness.store_variant
def test_a_backup_is_streamed_and_replaces_only_regular_files(cluster, directory):
    result = script(cluster, directory, """
        cairn backup - | cat > dash
        ln -s /proc/self/fd/1 one; cairn backup one > stdout
        cairn backup /dev/fd/3 3> descriptor
        mkfifo pipe; timeout 20 cat pipe > piped & cairn backup pipe; wait $!
        ln -s /dev/null null; cairn backup null
        ln -s linked link; cairn backup link > /dev/null; cairn backup link > /dev/null""")
    assert result.returncode == 0 and result.stdout == b"" and result.stderr.count(b"wrote ") == 5, result
    kinds = {name: stat.S_IFMT(os.lstat(os.path.join(directory, name)).st_mode) for name in os.listdir(directory)}
    backups = ("dash", "stdout", "descriptor", "piped", "linked")
    assert kinds == {"pipe": stat.S_IFIFO, **dict.fromkeys(("one", "null", "link"), stat.S_IFLNK),
                     **dict.fromkeys(backups, stat.S_IFREG)}
    for name in backups:
        path = os.path.join(directory, name)
        subprocess.run([harness.binary, "restore", path, "--data-dir", path + "-data", "--drop-tokens"],
                       capture_output=True, check=True)
    for line in ("cairn backup - > /dev/full", "cairn backup - >&-", "cairn backup ."):
        assert script(cluster, directory, line).returncode == 1, line
    os.symlink("/dev/tty", os.path.join(directory, "tty"))
    line = f'$0 backup -; first=$?; $0 backup {directory}/tty; echo "status $first $?"; read'
    with contextlib.closing(Terminal(cluster, line)) as terminal:
        terminal.expect(b"status 2 2")


def test_a_broken_download_is_not_continued_by_another(directory):
    path, link = pathlib.Path(directory, "backup"), pathlib.Path(directory, "link")
    link.symlink_to(path)
    with StandIn(lambda request: request.answer(200, b"broken off", length=100)) as broken, \
            StandIn(lambda request: request.answer(503, {})) as busy, \
            StandIn(lambda request: request.answer(200, b"whole")) as good:
        result = cairn([busy.port, broken.port, good.port], "backup", "-")
        assert done(result, 5) == b"broken off" and b"incomplete" in result.stderr, result
        done(cairn([broken.port, good.port], "backup", path))
        done(cairn([broken.port], "backup", link, "--timeout", "200ms"), 5)
    assert path.read_bytes() == b"whole" and sorted(os.listdir(directory)) == ["backup", "link"]


def test_a_dash_is_a_standard_stream(cluster, name, directory):
    result = script(cluster, directory, f"""
        printf one | cairn set {name} --file - > /dev/null
        cairn get {name} -o -
        cairn set {name} --file <(printf two) > /dev/null
        printf 'kept ' > log; cairn get {name} -o /dev/fd/1 >> log; cat log""")
    assert done(result) == b"onekept two" and os.listdir(directory) == ["log"]
    assert script(cluster, directory, "cairn import < .").returncode == 1


def test_an_option_is_honored_or_rejected(cluster, name, directory):
    ports = ports_of(cluster)
    cluster.wait_for_transactions()
    for words in (("history", name, "--restore", "5", "--curl"), ("history", name, "--ttl", "1h"),
                  ("watch", name, "--count", "1", "--curl"), ("watch", name, "--exec", ""), ("watch", name, "--retry"),
                  ("set", name, "x", "--keep-expiry", "--ttl", "1h"), ("set", name, "x", "--keep-expiry", "--create"),
                  ("delete", name, "--index", ""), ("delete", name, "--index="), ("get", name, "--token-file", "-"),
                  ("members", "--timeout", "1s", "remove", "9", "--timeout", "2s")):
        done(cairn(ports, *words), 2)
    assert b" --max-time 1.5 " in done(cairn(ports, "get", name, "--timeout", "1500ms", "--curl"))
    # The option wins over CAIRN_ENDPOINT.
    done(cairn([harness.free_port()], "members", "--endpoint", endpoints(*ports), "remove", "9"), 3)
    editing = {"VISUAL": "echo x >", "TMPDIR": directory}
    for status, member, *words in (
            (0, "index", "edit", name), (0, "changed", "edit", name), (0, "imported", "import"),
            (0, "bytes", "backup", os.path.join(directory, "backup")), (125, "code", "lock", name, "--", "true"),
            (1, "code", "watch", name, "--cursor", "nonsense"), (0, "value", "watch", name, "--exec", ":", "--count", "1")):
        assert member in json.loads(done(cairn(ports, "--json", *words, environment=editing), status)), words
