"""Options of one kind take the same spellings, and what one command prints, the others accept."""
import json
import os
import re
import socket

import cluster as harness
from help_texts import Option, all_helps, options_of
from program import at, refused, run

TIMES_WITH_OFFSET = ("2026-12-26T14:05:00Z", "2026-12-26T14:05:00.250+01:00", "2026-12-26 14:05:00 +0100",
                     "2026-12-26 14:05:00.250 -0500")
DURATIONS = ("2s", "2000ms", "1.5s", "0.5m", "0h0m2s", "0.0001d", "2000000us")
# All of these are within the limits of every option.
SPELLINGS = {
    "duration": DURATIONS,
    "milliseconds": ("2000", *DURATIONS),
    "size": ("2097152", "2MiB", "2mb", "2.0 MiB", "2Mi", "2000K", "2097152 B"),
    "index": ("7", "007"),
    "moment": ("7", "10m", "14:05", "14:05:30", "2026-12-26", "2026-12-26 14:05", *TIMES_WITH_OFFSET),
    "moment in a pod": ("7", "10m", *TIMES_WITH_OFFSET),
    "address": ("127.0.0.1:{port}", "LocalHost:{port}", "[::1]:{port}"),
    "endpoint": ("127.0.0.1:{port}", "LocalHost:{port}", "[::1]:{port}", "http://127.0.0.1:{port}",
                 "HTTPS://localhost:{port}/"),
}
KIND_OF_TYPE = {"DURATION": "duration", "AGE": "duration", "MS": "milliseconds", "BYTES": "size", "SIZE": "size",
                "INDEX": "index", "MOMENT": "moment", "TIME": "moment in a pod", "HOST:PORT": "address", "URL": "endpoint"}
OTHER_TYPES = {"COMMAND", "COMMON_NAME", "CONTEXT", "COUNT", "COUNT:TEXT", "CURSOR", "DIR", "DOMAIN", "FILE", "HEX",
               "HOST", "ID", "KEY", "LIST", "N", "NAME", "ORIGIN", "PATTERN", "PREFIX", "REMOTE", "STORE-NAME", "TEXT",
               "TOKEN_NAME", "VARIABLE", "PORT", "AUDIENCE", "NAME=VALUE", "ISSUER"}
# The commands only name this option, so their help leaves it out.
UNLISTED = [(("status",), Option("--endpoint", "HOST:PORT", ""))]
# These commands check the option only if they have all that they require.
REQUIRED = {("context", "add"): ("name", "--replace"),
            ("kubernetes", "restore"): ("remote", "--data-dir=data", "--id=1", "--initial-cluster=1=127.0.0.1:1")}


def distinct_options():
    """An option that several commands share is tried with one of them."""
    found = {option: path for path in all_helps() if path not in ((), ("connection",)) for option in options_of(path)}
    return [(path, option) for option, path in found.items() if option.name != "--help"] + UNLISTED


def kind_of(option):
    return "endpoint" if option.name in ("--endpoint", "--join") else KIND_OF_TYPE.get(option.type_name)


class Parser:
    """Runs commands so that they read their options, and then stop at a missing file, before they send or serve anything."""

    def __init__(self, directory):
        self.missing = os.path.join(directory, "missing")
        self.port = harness.free_port()
        self.environment = {"CAIRN_ENDPOINT": f"127.0.0.1:{self.port}", "CAIRN_DATA_DIR": self.missing, "TZ": "UTC",
                            "XDG_CONFIG_HOME": directory}

    def errors(self, path, *words):
        stop = [f"{name}={self.missing}" for name in ("--config", "--token-file")
                if f" {name} " in all_helps()[path] and path != ("context", "add")]
        if path == ("kubernetes", "restore") and not any(word.startswith("--raft") for word in words):
            stop.append(f"--raft=127.0.0.1:{self.port}")
        return run(*path, *REQUIRED.get(path, ()), *words, *stop, environment=self.environment).stderr

    def accepts(self, path, option, text):
        errors = self.errors(path, f"{option.name}={text.format(port=self.port)}")
        # verify has read the moment when it misses its backup.
        return not re.match(f"cairn: {option.name}: (?!needs the directory)", errors)


def test_options_of_one_kind_take_the_same_spellings(directory):
    """Outside of a long run, only the first option of a kind gets all spellings. The others get every second one."""
    parser, wrong, kinds = Parser(directory), [], set()
    for number, (path, option) in enumerate(distinct_options()):
        if kind := kind_of(option):
            spellings = SPELLINGS[kind][number % 2::2] if kind in kinds and not harness.is_long_run else SPELLINGS[kind]
            kinds.add(kind)
            assert not parser.accepts(path, option, "what?"), (path, option)
            # The values that its own help suggests count, too.
            suggested = re.findall(r"(?:such as|or) (\d[\w.:]*\w)", option.text) if option.type_name != "HOST:PORT" else []
            wrong += [(*path, option.name, text) for text in (*spellings, *suggested)
                      if not parser.accepts(path, option, text)]
        else:
            is_choice = option.type_name.islower()
            assert is_choice or option.type_name in ("", *OTHER_TYPES), f"what kind is {option}?"
    assert kinds == set(SPELLINGS)
    assert not wrong, wrong


def test_switches_take_the_same_spellings(directory):
    parser = Parser(directory)
    switches = [(path, option) for path, option in distinct_options() if not option.type_name]
    assert len(switches) > 30
    for number, (path, option) in enumerate(switches):
        usual = {parser.errors(path), parser.errors(path, option.name)}
        for text in ("true", "yes", "1", "false", "off", "0") if harness.is_long_run or number % 10 == 0 else ("yes", "0"):
            assert parser.errors(path, f"{option.name}={text}") in usual, (path, option.name, text)


test_switches_take_the_same_spellings.deadline_seconds = 240


def test_zero_and_none_have_the_same_spellings(directory):
    parser = Parser(directory)
    for name in ("--history", "--upgrade-delay"):
        for text in ("0", "0s", "0ms", "0h"):
            assert parser.accepts(("serve",), Option(name, "", ""), text), (name, text)
    for path in (("store", "create"), ("store", "update"), ("store", "restore"), ("token", "create")):
        assert parser.accepts(path, Option("--max-bytes", "", ""), "none"), path


def test_none_removes_the_quota_of_a_replaced_store(make_cluster, directory):
    (node,) = make_cluster(1).nodes
    cairn, backup = shell_for(node), os.path.join(directory, "backup")

    def has_quota(name):
        return node.client().request("GET", f"/v1/stores/{name}").json.get("has_quota", False)

    cairn("store", "create", "free", "--max-bytes", "none")
    assert not has_quota("free")
    cairn("store", "create", "shop", "--max-bytes", "1MB")
    cairn("backup", backup, "--store", "shop")
    cairn("store", "restore", "shop", backup, "--replace")
    assert has_quota("shop")
    cairn("store", "restore", "shop", backup, "--replace", "--max-bytes", "none")
    assert not has_quota("shop")


def test_units_have_their_meaning(make_cluster, directory):
    missing = ("--tls-key", os.path.join(directory, "missing"))  # so that no node starts
    refused(run("serve", "--heartbeat-ms", "0.5m", "--election-timeout-ms", "1.5s", *missing), "(1500)", "(30000)")
    refused(run("serve", "--heartbeat-ms", "9ms", *missing), "10ms to 1m")
    refused(run("serve", "--max-value-bytes", "65MiB", *missing), "1 B to 64.0 MiB")
    client = make_cluster(1, options=("--max-value-bytes", "2KiB")).nodes[0].client()
    assert [client.request("PUT", "/v1/raw/a", b"x" * size).status for size in (2048, 2049)] == [201, 413]


def shell_for(node, **environment):
    def cairn(*words):
        result = run(*at(node), *words, environment=environment, timeout=30)
        assert result.returncode == 0, result
        return result
    return cairn


def test_streams_take_only_the_id_that_detects_a_recreated_cluster(make_cluster):
    cluster = make_cluster(1)
    cairn = shell_for(cluster.nodes[0])
    cursor = str(json.loads(cairn("set", "a", "1", "--json").stdout)["index"])
    cairn("set", "a", "2")
    cluster_id, founding_id = re.match(r"cluster +(\w+), founding id (\w+)", cairn("status").stdout).groups()
    for command in ("events", "watch"):
        resume = (command, "a", "--cursor", cursor, "--count", "1", "--cluster")
        for given in (founding_id, founding_id.upper()):
            result = cairn(*resume, given)
            assert result.stdout.endswith("\ta\t2\n") and result.stderr == "", result
        refused(run(*at(cluster.nodes[0]), *resume, cluster_id, timeout=30), "pass the founding id")
        assert json.loads(cairn(*resume, "0", "--json").stdout.splitlines()[-1])["cluster"] == founding_id
        assert cairn(*resume, "0123456789abcdef").stdout == "-\tgap\n"


def test_a_stream_with_an_id_passes_a_silent_node_as_soon_as_others(make_cluster):
    (node,) = make_cluster(1).nodes
    cairn = shell_for(node)
    cairn("set", "a", "1")
    cluster_id, founding_id = re.match(r"cluster +(\w+), founding id (\w+)", cairn("status").stdout).groups()
    for given in (cluster_id, founding_id):
        with socket.create_server(("127.0.0.1", 0)) as silent:
            endpoints = f"127.0.0.1:{silent.getsockname()[1]},127.0.0.1:{node.http_port}"
            result = run("watch", "a", "--count", "1", "--cluster", given, "--endpoint", endpoints, timeout=60)
            assert result.stdout.endswith("\ta\t1\n") if given == founding_id else result.returncode == 2, result
            # The request's own timeout shows how long the client was willing to wait.
            with silent.accept()[0] as connection:
                request = connection.recv(4096)
            assert re.search(rb"timeout=\d{1,3}ms ", request), request


def test_a_reader_of_another_store_can_get_the_founding_id(make_cluster):
    (node,) = make_cluster(1).nodes
    admin = shell_for(node, CAIRN_TOKEN=shell_for(node)("token", "create", "admin", "--admin").stdout.strip())
    admin("store", "create", "other")
    cursor = str(json.loads(admin("set", "a", "1", "--json", "--store", "other").stdout)["index"])
    admin("set", "a", "2", "--store", "other")
    reader = shell_for(node, CAIRN_TOKEN=admin("token", "create", "r", "--read", "a", "--store", "other").stdout.strip())
    cluster_id = re.search(r"cluster +(\w+)", reader("whoami").stdout)[1]
    resume = ("events", "a", "--cursor", cursor, "--count", "1", "--cluster")
    founding_id = json.loads(reader(*resume, "0", "--json").stdout.splitlines()[-1])["cluster"]
    assert founding_id != cluster_id and reader(*resume, founding_id).stdout.endswith("\ta\t2\n")


def test_a_stream_of_a_name_with_a_final_slash_follows_the_folder(cluster, name):
    cairn = shell_for(cluster.nodes[0])
    cursor = str(json.loads(cairn("set", f"{name}-first", "1", "--json").stdout)["index"])
    cairn("set", f"{name}/a", "1")
    for words in (("watch",), ("events", "--cursor", cursor)):
        assert cairn(*words, f"{name}/", "--count", "1").stdout.endswith(f"\t{name}/a\t1\n")
    assert cairn("watch", f"{name}/", "--prefix=false", "--count", "1").stdout.endswith(f"\tnot set\t{name}/\n")


def test_printed_values_are_accepted(make_cluster):
    (node,) = make_cluster(1).nodes
    cairn = shell_for(node, TZ="EST5")
    cairn("set", "a", "1")
    index = cairn("set", "a", "2").stdout.split()[-1]
    moments = (index, cairn("history", "a").stdout.splitlines()[1].split()[1],
               re.match(r"index \d+  (.*)", cairn("changes").stdout)[1])
    for moment in moments:
        assert cairn("get", "a", "--at", moment).stdout == "2", moment
    cursor = json.loads(cairn("watch", "a", "--count", "1", "--json").stdout)["cursor"]
    cairn("update", "a", "3", "--index", index)
    for place in (index, cursor):
        assert cairn("events", "a", "--cursor", place, "--count", "1").stdout.endswith("\ta\t3\n")

    member, _, _, raft, http = cairn("members").stdout.splitlines()[1].split()[:5]
    assert "already a member" in cairn("members", "add", member, raft).stdout
    for endpoint in (http, re.search(r"endpoint +(\S+)", cairn("whoami").stdout)[1]):
        assert run("get", "a", "--endpoint", endpoint).stdout == "3"

    cairn("store", "create", "small", "--max-bytes", "50MB")
    size = re.search(r"^small .* of (.*) \(", cairn("store", "list").stdout, re.MULTILINE)[1]
    cairn("store", "update", "small", "--max-bytes", size)
    assert f" of {size} " in cairn("usage", "--store", "small").stdout

    admin = shell_for(node, CAIRN_TOKEN=cairn("token", "create", "admin", "--admin").stdout.strip())
    admin("token", "create", "reader", "--read", "a")
    admin("token", "revoke", re.search(r"^(\w+) +reader ", admin("token", "list").stdout, re.MULTILINE)[1])
    assert "reader" not in admin("token", "list").stdout
