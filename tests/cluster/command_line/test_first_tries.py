"""What people type without reading the manual either works, or the error names the cause."""
import json
import os
import pty
import subprocess
import unittest

import cluster as harness


class Shell:
    """bash in `directory`, where `cairn` and $BASE lead to the first node."""

    def __init__(self, cluster: harness.Cluster, directory: str) -> None:
        self.base = f"http://127.0.0.1:{cluster.nodes[0].http_port}"
        self.directory = directory
        self.environment = harness.clean_environment(
            CAIRN_ENDPOINT=self.base, BASE=self.base, PROGRAM=os.path.abspath(harness.binary), no_proxy="*")

    def run(self, line: str, **streams: int) -> subprocess.CompletedProcess:
        return subprocess.run(
            ["bash", "-o", "pipefail", "-c", 'cairn() { "$PROGRAM" "$@"; }; ' + line], cwd=self.directory,
            env=self.environment, text=True, errors="replace", check=False, timeout=30 * harness.slowness,
            **{"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams})

    def out(self, line: str) -> str:
        result = self.run(line)
        assert result.returncode == 0, result
        return result.stdout

    def error(self, line: str, status: int = 2) -> str:
        result = self.run(line)
        assert (result.returncode, result.stdout, result.stderr.count("\n")) == (status, "", 1), result
        return result.stderr.rstrip("\n")

    def on_terminal(self, line: str) -> str:
        """What the command writes to standard error if that is a terminal."""
        try:
            ours, theirs = pty.openpty()
        except OSError as error:
            raise unittest.SkipTest(f"this machine has no terminal: {error}")
        with open(ours, "rb", buffering=0) as screen, open(theirs, "wb", buffering=0) as terminal:
            self.run(line, stderr=theirs)
            terminal.write(b"END\n")
            shown = b""
            while not shown.endswith(b"END\r\n"):
                shown += screen.read(4096)
        return shown.decode().removesuffix("END\r\n").strip()


def test_help_version_and_members_list(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    for typed, same in (("help", "-h"), ("help set", "set --help"), ("help token create", "token create -h"),
                        ("version", "--version"), ("help connection", "connection")):
        assert shell.out("cairn " + typed) == shell.out("cairn " + same) != "", typed
    assert "Usage: cairn COMMAND [OPTIONS]" in shell.out("cairn help connection")
    assert "CAIRN_ENDPOINT" in shell.out("cairn help connection") and "CAIRN_ENDPOINT" not in shell.out("cairn help get")
    assert "kubernetes" not in shell.out("cairn help") and "pre-upgrade" in shell.out("cairn help kubernetes")
    assert int(shell.out("cairn --cluster-version")) == json.loads(shell.out("cairn status --json"))["cluster_version"]
    assert shell.out("cairn members list").count("127.0.0.1") >= 3
    alone = shell.run("cairn token")
    assert alone.returncode == 2 and "revoke" in alone.stderr, alone


def test_a_typo_gets_the_nearest_name(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    for typed, meant in (("stauts --json", "status"), ("help lsit", "list"), ("token lsit", "list"),
                         ("get a --jsno", "--json")):
        assert shell.error("cairn " + typed).endswith(f"; did you mean {meant}?"), typed
    for typed in ("undelete a", "unset a", "frobnicate", "get a --nonsense", "get a b"):
        assert shell.error("cairn " + typed).endswith("--help"), typed
    for typed in ("get a --token SECRET", "--token=SECRET get a", "--user root:SECRET kv get a"):
        assert "SECRET" not in shell.error("cairn " + typed), typed
    assert "belong to the CA" in shell.error("cairn certs new ca")
    assert "given twice" in shell.error("cairn certs twice a a") and not os.listdir(directory)


def test_backups_through_pipes(cluster: harness.Cluster, make_cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    # More than one piece of the reader.
    shell.out("head -c 700000 /dev/urandom > big && cairn set big/1 - < big && cairn set big/2 - < big")
    restored = make_cluster(size=1, start=False)
    node = restored.nodes[0]
    shell.out(f"cairn backup - | tee copy | cairn restore - --data-dir {node.data_dir} --raft {node.raft_address}")
    node.start(told_the_cluster=False)
    restored.wait_ready()
    shell.out(f"cairn get big/2 --endpoint 127.0.0.1:{node.http_port} | cmp - big")
    assert shell.out("cat copy | cairn verify -") == shell.out("cairn verify copy").replace("copy", "standard input")
    assert json.loads(shell.out("cairn verify --json <(cat copy)"))["sound"]
    for source, reason in (("head -c -1 copy", ""), ("true", "empty"), ("echo | gzip", "compressed"), ("yes", "header")):
        message = shell.error(f"cairn restore - --data-dir new < <({source} 2> /dev/null)", 1)
        assert message.startswith("cairn: standard input: ") and reason in message, message
    assert not os.path.exists(os.path.join(directory, "new"))
    assert "is a terminal" in shell.on_terminal("cairn verify - <&2")
