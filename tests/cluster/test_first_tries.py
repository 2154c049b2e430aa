"""What people type without reading the manual either works, or the answer has the line that does. These tests run it."""
import json
import os
import pty
import re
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


def suggestion(message: str) -> str:
    found = re.search(r"(?<!^cairn): ((?:cairn|curl) .*)$", message)
    assert found, message
    return found.group(1)


# What is typed, the line in the answer, and a part of that line's output. Later rows use the values of earlier ones.
COMMANDS = (
    ("set app/a=b=c", "set app/a b=c", "app/a"),
    ("kv put app/b 2 --ttl 300", "set app/b 2 --ttl 300s", "app/b"),
    ("SET app/c 3 EX 300 NX", "set app/c 3 --create --ttl 300s", "created app/c"),
    ("setex app/d 300 4", "set app/d 4 --ttl 300s", "app/d"),
    ("set \"app/it's\" two words", "set 'app/it'\\''s' 'two words'", "app/it's"),
    ("set -- -n=-v", "set -- -n -v", "-n"),
    ("set x=1 y=2 z=3", "set x 1 && cairn set y 2 && cairn set z 3", "created z"),
    ("get --prefix app/", "list app/", "b=c"),
    ("get app/ --prefix --keys-only", "list app/ --keys-only", "app/a\napp/b\n"),
    ("kv get -recurse app/", "list app/", "two words"),
    ("list --prefix=app/ -n 1 -o json", "list app/ --limit 1 --json", '"b=c"'),
    ("keys 'app/*'", "list app/ --keys-only", "app/a\n"),
    ("get app/b app/c", "get app/b && cairn get app/c", "23"),
    ("get app/a --jsno", "get app/a --json", '"b=c"'),
    ("--endpoints=$BASE get app/a -w json", "get app/a --json --endpoint $BASE", '"b=c"'),
    ("watch -r app/ --count 1", "watch app/ --count 1 --prefix", "app/a"),
    ("lock job ls -d /", "lock job -- ls -d /", "/"),
    ("export app/ saved", "export app/ --dir saved", "create saved/a"),
    ("import /dev/null app/", "import /dev/null --prefix app/", "imported 0"),
    ("member list", "members list", "127.0.0.1"),
    ("endpoint health", "status", "leader"),
    ("stauts --json", "status --json", '"leader"'),
    ("tokens ls", "token list", ""),
    ("snapshot save b.db", "backup b.db", ""),
    ("snapshot status b.db", "verify b.db", "intact"),
    ("rm -r app", "delete app/ --prefix --dry-run", "would delete 5 values"),
    ("help lsit", "help list", "--keys-only"),
    ("-v", "version", "cairn "),
    ("certs c 10.0.0.1:8080 https://b.example:8443", "certs c 10.0.0.1 b.example", "https://b.example:8080"),
    ("certs d 1=10.0.0.1:7080,2=10.0.0.2:7080", "certs d 10.0.0.1 10.0.0.2", "2=10.0.0.2:7080"),
    ("certs 127.0.0.1:8081 127.0.0.1:8082", "certs certs 127.0.0.1", "certs/127.0.0.1.crt"),
)


def test_a_rejected_command_shows_one_that_works(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    for typed, meant, output in COMMANDS:
        line = suggestion(shell.error("cairn " + typed))
        assert line == "cairn " + meant.replace("$BASE", shell.base), (typed, line)
        assert output in shell.out(line), line


def test_help_version_and_members_list(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    for typed, same in (("help", "-h"), ("help set", "set --help"), ("help token create", "token create -h"),
                        ("version", "--version")):
        assert shell.out("cairn " + typed) == shell.out("cairn " + same) != "", typed
    assert shell.out("cairn members list").count("127.0.0.1") >= 3
    alone = shell.run("cairn token")
    assert alone.returncode == 2 and "revoke" in alone.stderr, alone


def test_no_line_is_shown_that_would_fail_or_has_a_secret(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    for typed in ("get a --token SECRET", "--token=SECRET get a", "--user root:SECRET kv get a"):
        message = shell.error("cairn " + typed)
        assert "CAIRN_TOKEN" in message and "SECRET" not in message, message
    for typed in ("kv get", "member add x", "get a --nonsense", "kv put $'a\\e' b", "frobnicate",
                  "kv delete -recurse ''"):
        assert "try:" not in shell.error("cairn " + typed).lower(), typed
    assert "--ttl" in shell.error("cairn lease grant 30")
    assert "given twice" in shell.error("cairn certs twice a a") and not os.listdir(directory)


def test_hints_keep_the_source_of_a_value(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    shell.out("printf content > file")
    for source, value in (("@file", "content"), ("-", "input")):
        line = suggestion(shell.error(f"cairn kv put source {source}"))
        assert shell.out(f"printf input | {{ {line}; }} > /dev/null; cairn get source") == value, line
    assert suggestion(shell.error("cairn kv import @file")) == "cairn import file"
    for typed in ("kv put a @", "kv put a @file b", "write a @file", "kv put a=@file", "set a=-", "set a = -"):
        assert "try:" not in shell.error("cairn " + typed).lower(), typed


def test_no_hint_destroys_data(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    shell.out("cairn set kept/a 1 && mkdir empty")
    for typed in ("undelete --prefix kept/", "undelete kept/a", "delte kept/a", "kv delete kept/a", "del kept/a kept/b",
                  "unset kept/a", "members unremove 1", "member rm 1", "token unrevoke 0123456789abcdef",
                  "token rm 0123456789abcdef", "recovery --yes", "recover --force", "unsync empty kept/ --prune",
                  "sett kept/a 2", "history kept/a --restor 1", "certs c --renw", "help undelete"):
        message = shell.error("cairn " + typed)
        assert "try:" not in message.lower() and not re.search("mean (delete|recover)", message), message
    for typed in ("rm -r kept", "kv delete -recurse kept/", "delete --prefix=kept/", "delete -r kept --dry-run=false",
                  "sync empty kept/ --prun --allow-empty", "sync empty kept/ --prun --allow-empty --exclude --dry-run"):
        line = suggestion(shell.error("cairn " + typed))
        assert line.endswith(" --dry-run") and shell.run(line).returncode in (0, 4), line
    assert shell.out("cairn get kept/a") == "1"


def test_a_folder_in_place_of_a_name(cluster: harness.Cluster, directory: str) -> None:
    shell = Shell(cluster, directory)
    shell.out("cairn set dir/a 1")
    for typed in ("dir/", "'dir/*'"):
        line = suggestion(shell.error(f"cairn get {typed} --endpoint $BASE", 3))
        assert line == f"cairn list --endpoint {shell.base} dir/" and "dir/a" in shell.out(line), line
    # Scripts cause no second request.
    assert shell.error("cairn get dir", 3).endswith("does not exist.")
    assert shell.out("cairn set dir/ real > /dev/null; cairn get dir/; cairn delete dir/ > /dev/null") == "real"
    assert shell.out(suggestion(shell.error("cairn delete dir/", 3))) == "delete dir/a\nwould delete 1 values\n"


def test_hints_on_a_terminal_keep_to_the_token(make_cluster, directory: str) -> None:
    cluster = make_cluster(size=1).require_tokens()
    shell = Shell(cluster, directory)
    shell.environment["CAIRN_TOKEN"] = cluster.token
    shell.out("cairn set dir/a 1 && cairn set /dir/hidden 2")
    assert suggestion(shell.on_terminal("cairn get dir/hidden")) == "cairn get /dir/hidden"
    shell.environment["CAIRN_TOKEN"] = cluster.create_token("read dir")[0]
    assert shell.on_terminal("cairn get dir/hidden").endswith("does not exist.")
    for typed, meant in (("get dir", "list dir/"), ("list 'dir/*'", "list dir/"), ("get dir/a -o json", "get --json dir/a")):
        line = suggestion(shell.on_terminal("cairn " + typed))
        assert line == "cairn " + meant and "dir/a" in shell.out(line), line
    line = suggestion(shell.on_terminal("cairn watch dir/ --count 1"))
    assert "dir/a" in shell.out(line + " --count 1"), line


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
