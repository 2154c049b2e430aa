"""cairn import: its formats, and that it checks a whole file before it writes."""
import base64
import codecs
import gzip
import json
import os
import resource
import subprocess
import time

import cluster as harness
import etcd
import greedy
from audit_log import AuditLog
from client import parse_time
from commands import cairn, done, lines_of, ports_of
from quotas import limited
from stand_in import StandIn

Result = subprocess.CompletedProcess[bytes]


def load(cluster: harness.Cluster, text: bytes | str, *arguments: str, **environment: str) -> Result:
    return cairn(ports_of(cluster), "import", *arguments, stdin=etcd.as_bytes(text), environment=environment, timeout=120)


def stored(cluster: harness.Cluster, prefix: str) -> dict[str, dict]:
    """By their names without the prefix."""
    values = map(json.loads, done(cairn(ports_of(cluster), "export", prefix)).splitlines())
    return {value["name"].removeprefix(prefix): value for value in values}


def contents(cluster: harness.Cluster, prefix: str) -> dict[str, str]:
    return {name: value["value"] for name, value in stored(cluster, prefix).items()}


def indexes(cluster: harness.Cluster) -> dict[str, int]:
    return {name: value["index"] for name, value in stored(cluster, "").items()}


def refused(result: Result, *texts: str) -> None:
    assert result.returncode == 1 and all(text.encode() in result.stderr for text in texts), (texts, result)


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def save(directory: str, name: str, content: bytes) -> str:
    path = os.path.join(directory, name)
    with open(path, "wb") as file:
        file.write(content)
    return path


def test_an_invalid_line_changes_nothing(cluster: harness.Cluster, name: str) -> None:
    done(load(cluster, lines_of({"name": f"{name}/host", "value": "old"})))
    text = lines_of({"name": f"{name}/host", "value": "new"}, {"name": f"{name}/port", "value": 5433})
    refused(load(cluster, text, "--replace"), f'line 2: "{name}/port": "value" must be a string', "nothing was imported")
    assert contents(cluster, f"{name}/") == {"host": "old"}


def test_any_time_and_a_ttl_expire(cluster: harness.Cluster, name: str) -> None:
    times = {"a": "2099-01-01T00:00:00Z", "b": "2099-01-01T00:00:00+00:00", "c": "2098-12-31t18:30:00.000000001-05:30"}
    text = lines_of(*({"name": f"{name}/{key}", "value": "", "expire": text} for key, text in times.items()),
                    {"name": f"{name}/far", "value": "", "expire": "9999-12-31T23:59:59Z"},
                    {"name": f"{name}/past", "value": "", "expire": "0001-01-01T00:00:00Z"},
                    {"name": f"{name}/ttl", "value": "", "ttl": "1h"})
    began = time.time()
    assert done(load(cluster, text)) == b"imported 5 values, left out 1 that have expired\n"
    ends = {key: parse_time(value["expire"]) for key, value in stored(cluster, f"{name}/").items()}
    slack = time.time() - began + 2
    assert all(abs(ends[key] - 4070908800) < slack for key in times) and abs(ends["ttl"] - began - 3600) < slack, ends
    assert abs(ends["far"] - began - 36525 * 86400) < slack, ends
    refused(load(cluster, lines_of({"name": name, "value": "", "expires": times["a"]})),
            'unknown member "expires"; valid are ')


def test_every_format_as_people_save_it(cluster: harness.Cluster, name: str) -> None:
    wanted = {"A": "grün 😀", "B": ""}
    encoded = b64(wanted["A"])
    files = [
        '{"name":"A","value":"grün 😀","index":5,"time":"x","by":"me","version":1,"create_index":5}\n\n'
        '{"name":"B","value":""}',
        json.dumps([{"key": "A", "flags": 0, "value": encoded}, {"key": "B", "flags": 0, "value": None}], indent="\t"),
        json.dumps({"header": {"revision": 3}, "kvs": [{"key": b64("A"), "value": encoded}, {"key": b64("B")}]}, indent=2),
        '# comment\n\nexport A="grün 😀" # comment\nB=',
        "! comment\n\nA : gr\\u00fcn \\\n    \\ud83d\\ude00\nB"]
    for number, text in enumerate(files):
        windows = text.replace("\n", "\r\n")
        for form, content in enumerate((windows.encode("utf-8-sig"), codecs.BOM_UTF16_LE + windows.encode("utf-16-le"))):
            prefix = f"{name}/{number}/{form}/"
            assert load(cluster, content, "--prefix", prefix).stdout == b"imported 2 values\n", content
    assert contents(cluster, f"{name}/") == {
        f"{number}/{form}/{key}": value
        for number in range(len(files)) for form in range(2) for key, value in wanted.items()}


def test_other_files_get_advice(cluster: harness.Cluster, directory: str) -> None:
    backup = os.path.join(directory, "backup")
    done(cairn(ports_of(cluster), "backup", backup))
    for path, advice in ((backup, "is binary"), (directory, "cairn sync"), (backup + "s", "No such file"),
                         (save(directory, "a.gz", gzip.compress(b"A=1\n")), "compressed"),
                         (save(directory, "le.env", "A=1\n".encode("utf-16-le")), "UTF-16 without a byte order mark"),
                         (save(directory, "be.env", "A=1\n".encode("utf-16-be")), "UTF-16 without a byte order mark"),
                         (save(directory, "a.ini", b"a=1\n"), "cairn set NAME --file FILE"),
                         (save(directory, "a.env", b"A=1\nB\nC='\n"), "a.env:3: ")):
        refused(load(cluster, "", path), advice)


def etcd_json(*keys: str) -> str:
    return json.dumps({"header": {"revision": 3}, "kvs": [{"key": b64(key), "value": b64("x")} for key in keys]})


def test_the_output_of_other_commands_is_named(cluster: harness.Cluster, name: str) -> None:
    for text, cause in (
            ('{"header":{"revision":4}}', "etcdctl get found nothing"),
            ('{"header":{"revision":4},"kvs":null}', "etcdctl get found nothing"),
            ('{"header":{"revision":4},"count":3}', "--count-only"),
            ('{"header":{"cluster_id":1},"members":[]}', "another command"),
            ('{"cluster_id":1,"leases":[]}', "another etcd command"),
            ('{"error":"etcdserver: user name is empty","code":3}', "error message, not an export"),
            ('{"code":16,"message":"invalid auth token"}', "error message, not an export"),
            ('{"action":"get","node":{}}', "v2 API"),
            ("Error: context deadline exceeded\n", "error message, not an export"),
            ("/app/conf\na.b=1\nc.d=2\n", "plain output of etcdctl get"),
            ("app/conf\na.b=1\nc.d=2\n", "add -w json"),
            ('"ClusterID" : 1\n"Key" : "a.b"\n', "-w fields"),
            ("\n\x04\x08\x01\x18\x02", "--format"),
            ("+----+\n| ID |\n", "is a table"),
            ("<!DOCTYPE html>\n<p>a.b=1\n", "HTML page"),
            ("HTTP/1.1 200 OK\nx.y: 1\n", "HTTP headers"),
            ("See the wiki\nfor all settings\ndb.host=a\n", "--format properties"),
            ("app.motd: |\n  Hello\n", "YAML")):
        refused(load(cluster, text, "--prefix", name), cause)
    for text, cause in (("<html>\n", "HTML page"), ('{"a": 1}', "JSON")):
        refused(load(cluster, text, "--prefix", name, "--format", "properties"), cause)
    assert not stored(cluster, name)
    done(load(cluster, '{"header":{"revision":4}}' + etcd_json("a"), "--prefix", name))


def test_env_warns_where_parsers_disagree(cluster: harness.Cluster, name: str) -> None:
    clear = {"one two # c": "one two", r'"a\nb"': "a\nb", '"a\r\nb"': "a\nb", '"a#b" # c': "a#b", r"C:\new": r"C:\new",
             r"'C:\new $B'": r"C:\new $B", '{"a":1}': '{"a":1}', "it's": "it's", "5$": "5$", "": "",
             " # c": "", r'"a\tb\"\\"': 'a\tb"\\', r"'\\host\share'": r"\\host\share", r"'it\'s'": "it's",
             r'"C:\\new\nb"': "C:\\new\nb", r'"C:\Users"': r"C:\Users", r"'C:\dir\'": "C:\\dir\\"}
    done(load(cluster, "".join(f"K{i}={text}\n" for i, text in enumerate(clear)), "--format", "env", "--prefix", name))
    wanted = {f"K{i}": value for i, value in enumerate(clear.values())}
    for i, (line, value, warning) in enumerate((
            ("A=one#two", "one#two", "starts a comment"), ("A=#fff", "#fff", "starts a comment"),
            ("A=$2y$10", "$2y$10", "not expanded"))):
        result = load(cluster, f"{line}\nB='b'\n", "--format", "env", "--prefix", f"{name}/{i}")
        assert result.returncode == 0 and result.stderr.count(b"\n") == 1, (line, result)
        assert warning.encode() in result.stderr, (line, result)
        wanted |= {f"{i}/A": value, f"{i}/B": "b"}
    assert contents(cluster, f"{name}/") == wanted


def test_strip_prefix(cluster: harness.Cluster, name: str, directory: str) -> None:
    text = etcd_json("/app/db/host", "/app/port")
    for keys, more, hint in (
            (text, (), "--strip-prefix / removes"), (text, ("--strip-prefix", "/app"), "add a slash"),
            (etcd_json("a", "a-b", "a/b"), (), 'a/b": cairn export --dir refuses this name: one of its folders'),
            (etcd_json("a/../b"), (), 'it has the part ".."')):
        result = load(cluster, keys, "--prefix", name, "--dry-run", *more)
        assert result.returncode == 0 and hint.encode() in result.stderr, result
    done(load(cluster, text, "--dry-run"))
    for key, cause in (("/other", 'doesn\'t start with "/app/"'), ("/app/", "nothing is left"),
                       ("/app/.etcd-leases/1", "reserved")):
        refused(load(cluster, etcd_json("/app/a", key), "--strip-prefix", "/app/"), cause, "nothing was imported")
    done(load(cluster, text, "--prefix", name, "--strip-prefix", "/app/"))
    assert cairn(ports_of(cluster), "export", name + "/", "--dir", directory).returncode == 0
    assert os.path.isfile(os.path.join(directory, "db/host"))

    etcd_lease = ".etcd-leases/00000000000000cd"
    leases = {"a": "old/lease", "b": f"{name}/port", "c": etcd_lease}
    text = lines_of(*({"name": f"old/{key}", "value": "", "lease": lease} for key, lease in leases.items()),
                    *({"name": key, "value": "", "ttl": "1h"} for key in ("old/lease", etcd_lease)))
    done(load(cluster, text, "--prefix", f"{name}/new", "--strip-prefix", "old/"))
    assert {key: value.get("lease") for key, value in stored(cluster, f"{name}/new/").items()} == {
        **leases, "a": f"{name}/new/lease", "lease": None}


def both_runs(cluster: harness.Cluster, text: bytes | str, status: int, *arguments: str, **environment: str) -> None:
    for more in (("--dry-run",), ()):
        result = load(cluster, text, *arguments, *more, **environment)
        assert result.returncode == status, (more, result.stderr)


def test_a_dry_run_knows_that_a_lease_can_have_no_lease(cluster: harness.Cluster, name: str) -> None:
    def line(key: str, lease: str = "") -> dict:
        return {"name": f"{name}/{key}", "value": "", **({"lease": f"{name}/{lease}"} if lease else {})}

    done(load(cluster, lines_of(line("one"), line("two"), line("tied", "one"))))
    both_runs(cluster, lines_of(line("one", "two")), 1, "--replace")
    both_runs(cluster, lines_of(line("one", "two"), line("tied")), 0, "--replace")
    both_runs(cluster, lines_of({"name": "two", "value": "", "lease": f"{name}/two"}), 1, "--prefix", name)


@harness.long
def test_a_dry_run_knows_that_a_lease_is_full(make_cluster) -> None:
    cluster = make_cluster(1)
    values = [{"name": f"k{number}", "value": "", "lease": "lease"} for number in range(10_001)]
    lease = {"name": "lease", "value": ""}
    refused(load(cluster, lines_of(lease, *values), "--dry-run"), "is full")
    both_runs(cluster, lines_of(lease, *values[1:]), 0)
    both_runs(cluster, lines_of(values[0]), 1)
    both_runs(cluster, lines_of(values[1]), 0, "--replace")


def test_a_dry_run_knows_the_quotas_of_store_and_token(make_cluster) -> None:
    cluster = limited(make_cluster, 400_000)
    large, small = "x" * 300_000, ""
    done(load(cluster, f"B={large}\n"))
    both_runs(cluster, f"B={large}\nA={large}\n", 1, "--replace")
    both_runs(cluster, f"B={large}\nA={small}\n", 0, "--replace")
    cluster.require_tokens()
    grants = [{"access": "write", "prefix": "a/", "max_bytes": 1000}, {"access": "write", "prefix": "b/"}]
    token = cluster.nodes[0].client().request("POST", "/v1/tokens", {"name": "team", "grants": grants}).json["token"]
    both_runs(cluster, f"a/1={'x' * 798}\n", 1, CAIRN_TOKEN=token)
    both_runs(cluster, f"a/1={'x' * 797}\nb/1={'x' * 2000}\n", 0, CAIRN_TOKEN=token)
    refused(load(cluster, "a/2=\n", "--dry-run", CAIRN_TOKEN=token), 'quota under "a/" has only 0 B free')
    both_runs(cluster, '{"name":"b/2","value":"","lease":"b/1"}', 0, CAIRN_TOKEN=token)


def import_with_little_memory(start: bytes, filler: bytes, end: bytes, *arguments: str) -> None:
    """Pipes 300 MiB into an import with 512 MiB of address space."""
    def limit() -> None:
        harness.die_with_parent()
        resource.setrlimit(resource.RLIMIT_AS, (512 << 20, 512 << 20))

    text = b"".join((start, filler * ((300 << 20) // len(filler)), end))
    refused(subprocess.run([harness.binary, "import", *arguments], input=text, capture_output=True, check=False,
                           preexec_fn=limit, env=harness.clean_environment(), timeout=120 * harness.slowness),
            "line 1: the value is too large")


@harness.long
def test_a_huge_value_is_refused() -> None:
    greedy.skip_with_sanitizer()
    line = b"x" * 4000
    import_with_little_memory(b"A=", line, b"\n")
    import_with_little_memory(b'A="', line + b"\n", b'"\n', "--format", "env")
    import_with_little_memory(b"a=", line + b"\\\n", b"\n", "--format", "properties")
    import_with_little_memory(b'{"name":"a","value":"', b"\\u0001", b'"}\n')
    import_with_little_memory(b'[{"key":"a","value":', b"[", b"")


test_a_huge_value_is_refused.deadline_seconds = 300


def test_consul_folders_flags_and_repeated_keys(cluster: harness.Cluster, name: str) -> None:
    entries = [("app/", 0, ""), ("app/db", 42, "old"), ("app/notes/", 0, "text"), ("app/db", 7, "new")]
    text = json.dumps([{"key": key, "flags": flags, "value": b64(value)} for key, flags, value in entries])
    result = load(cluster, text, "--prefix", f"{name}/")
    assert result.stdout == b"imported 2 values, left out 1 that the file sets again, left out 1 that are folders\n", result
    assert result.returncode == 0 and b'"app/db" and 1 more: Consul\'s flags are not imported' in result.stderr, result
    assert contents(cluster, f"{name}/") == {"app/db": "new", "app/notes/": "text"}


def test_a_dry_run_predicts_and_leases_move_with_the_prefix(cluster: harness.Cluster, name: str) -> None:
    etcd_lease = ".etcd-leases/00000000000000ab"
    done(load(cluster, lines_of({"name": f"{name}/old", "value": "1"},
                                {"name": f"{name}-outside", "value": "", "ttl": "1h"})))
    leases = {"a": "lease", "b": f"{name}-outside", "c": etcd_lease, "d": "missing"}
    text = lines_of(*({"name": key, "value": "2", "lease": lease} for key, lease in leases.items()),
                    *({"name": key, "value": "2", "ttl": "1h"} for key in ("old", "lease", etcd_lease)))
    before = indexes(cluster)
    result = load(cluster, text, "--prefix", f"{name}/", "--dry-run")
    refused(result, f'would leave out "{name}/d": the lease "missing"')
    assert result.stdout.decode().splitlines() == [
        f"keep    {name}/old", f"create  {name}/lease", f"create  {etcd_lease}",
        *(f"create  {name}/{key}" for key in "abc"),
        "would create 5 values, keep 1 that exist, leave out 1 that can't be tied to their lease"], result
    result = load(cluster, text, "--prefix", f"{name}/", "--dry-run", "--replace", "--json")
    first, *_, counts = map(json.loads, result.stdout.splitlines())
    assert first == {"name": f"{name}/old", "action": "replace"}, first
    assert (counts["created"], counts["replaced"]) == (5, 1), counts
    assert indexes(cluster) == before
    counts = json.loads(done(load(cluster, text, "--prefix", f"{name}/", "--json"), 1))
    assert counts == {"imported": 5, "kept": 1, "expired": 0, "without_lease": 1}
    assert {key: value.get("lease") for key, value in stored(cluster, f"{name}/").items()} == {
        "old": None, "lease": None, "a": f"{name}/lease", "b": f"{name}-outside", "c": etcd_lease}


def test_repeated_names(cluster: harness.Cluster, name: str) -> None:
    text = lines_of({"name": name, "value": "gone", "expire": "2001-01-01T00:00:00.000Z"},
                    {"name": name, "value": "first"}, {"name": name, "value": "last"})
    for more, value, imported in (((), "first", 1), (("--replace",), "last", 2)):
        counts = json.loads(done(load(cluster, text, "--json", *more)))
        assert counts == {"imported": imported, "kept": 2 - imported, "expired": 1, "without_lease": 0}
        assert contents(cluster, name) == {"": value}
    for kind in ("env", "properties"):
        done(load(cluster, "A=first\nA=last\n", "--format", kind, "--prefix", f"{name}/{kind}"))
    assert contents(cluster, f"{name}/") == {"env/A": "last", "properties/A": "last"}


def test_what_the_cluster_would_refuse_is_found_first(make_cluster) -> None:
    cluster = make_cluster(1, ("--max-value-bytes", "1024", "--max-data-bytes", "200000"), start=False)
    audit = AuditLog(cluster.nodes[0])
    cluster.start().require_tokens()
    admin, team = cluster.token, cluster.create_token("write a/", "write b/")[0]
    many = "".join(f"a/{number:03}={'x' * 600}\n" for number in range(130))
    for more, token, code, texts in (
            ("b/1=\nc/1=\nd/1=\n", team, "FORBIDDEN",
             ('line 132: "c/1": the token may not write', 'line 133: "d/1"', "2 errors")),
            (f"b/1={'x' * 1025}\nb/2={'x' * 1024}\n", team, "TOO_LARGE",
             ('line 131: "b/1": the value is too large', "limit is 1024", "1 error;")),
            (f"{'n' * 4097}=\n", admin, None, ("line 131: ", "the name has 4097 bytes")),
            (many.replace("a/", "b/"), admin, "QUOTA_EXCEEDED", ("the store has only",))):
        result = load(cluster, many + more, "--json", CAIRN_TOKEN=token)
        refused(result, *texts)
        assert json.loads(result.stdout.splitlines()[0]).get("code") == code, result
    assert done(cairn(ports_of(cluster), "export", environment={"CAIRN_TOKEN": admin})) == b""
    assert {operation["type"] for line in audit.lines("/v1/txn") for operation in line["operations"]} == {"get"}
    assert not audit.lines("/v1/session") and not audit.lines('"status":4')
    # 128 of these values exceed the limit for a request. The second time, the store doesn't grow.
    for text in (many + "b/1=x\n", many.replace("x", "y") + "b/1=y\n"):
        assert done(load(cluster, text, "--replace", CAIRN_TOKEN=team)) == b"imported 131 values\n"


def test_unreadable_usage_refuses_nothing() -> None:
    def respond(request) -> None:
        path = request.path.split("?")[0]
        if path == "/v1/whoami":
            request.answer(200, {"store": "default",
                                 "token": {"grants": [{"access": "write", "prefix": "K", "max_bytes": 1}]}})
        else:
            request.answer(403 if path == "/v1/usage" else 200, {"max_value_bytes": 900})

    many = "".join(f"K{number}=value\n" for number in range(300))
    with StandIn(respond) as node:
        for more, status, text in (("", 0, b"quota was not checked"), ("L=\n", 1, b"may not write"),
                                   (f"K={'x' * 1000}\n", 1, b"the limit is 900")):
            result = cairn([node.port], "import", stdin=(many + more).encode())
            assert result.returncode == status and text in result.stderr, result


def test_a_failure_while_writing_says_where_it_stopped() -> None:
    def respond(request) -> None:
        if b'"K128"' in request.body:
            request.answer(507, {"code": "QUOTA_EXCEEDED", "detail": "No room.", "outcome": "not_applied"})
        else:
            request.answer(200, {})

    with StandIn(respond) as node:
        result = cairn([node.port], "import", stdin="".join(f"K{number}=\n" for number in range(300)).encode())
    assert done(result, 1) == b"imported 128 values\n"
    assert b'line 129: stopped at "K128" (the values before it are written): No room.' in result.stderr, result


@harness.long
def test_the_output_of_etcdctl(cluster: harness.Cluster, name: str) -> None:
    with etcd.Reference() as source:
        def etcdctl(*words: str) -> bytes:
            command = [etcd.program("etcdctl"), "--endpoints", source.etcd_address, *words]
            return subprocess.run(command, check=True, capture_output=True).stdout

        lease = etcdctl("lease", "grant", "600").split()[1].decode()
        for words in (("/a/empty", ""), ("/a/text", "grün\n"), ("/a/tied", "x", "--lease", lease)):
            etcdctl("put", *words)
        get = ("get", "--prefix", "-w", "json")
        refused(load(cluster, etcdctl(*get, "/none/")), "etcdctl get found nothing")
        for form in ("simple", "fields", "protobuf"):
            refused(load(cluster, etcdctl("get", "--prefix", "/a/", "-w", form)), "-w json")
        for words in (("member", "list"), ("endpoint", "status"), ("lease", "list")):
            refused(load(cluster, etcdctl(*words, "-w", "json")), "etcdctl get -w json")
        refused(load(cluster, etcdctl(*get, "/a/", "--limit", "2")), "incomplete, with 2 of 3 keys")
        refused(load(cluster, etcdctl(*get, "/a/", "--keys-only")), "without --keys-only")
        text = etcdctl(*get, "/a/")
    refused(load(cluster, text, "--prefix", name), f'left out "{name}//a/tied": etcdctl doesn\'t export leases')
    assert contents(cluster, f"{name}/") == {"/a/empty": "", "/a/text": "grün\n"}
    done(cairn(ports_of(cluster), "set", f".etcd-leases/{lease}", "600", "--ttl", "10m"))
    done(load(cluster, text, "--prefix", name, "--strip-prefix", "/a/"))
    assert stored(cluster, f"{name}/")["tied"]["lease"] == f".etcd-leases/{lease}"


@harness.long
def test_a_large_file_leaves_no_temporary_file_and_needs_none(make_cluster, directory: str) -> None:
    cluster = limited(make_cluster, 50_000_000)
    text = "".join(f"K{number}={number:0100000}\n" for number in range(60))
    assert load(cluster, text, "--format", "env", TMPDIR=directory).stdout == b"imported 60 values\n"
    assert not os.listdir(directory)
    result = load(cluster, text, "--format", "env", "--dry-run", TMPDIR=os.path.join(directory, "missing"))
    assert result.stdout.endswith(b"keep 60 that exist\n") and result.stderr.count(b"using memory instead") == 1, result


@harness.long
def test_a_slow_import_shows_its_progress() -> None:
    def respond(request) -> None:
        time.sleep(0.2)
        request.answer(200, {})

    with StandIn(respond) as node:
        result = cairn([node.port], "import", stdin="".join(f"K{number}=\n" for number in range(2000)).encode())
    assert result.stdout == b"imported 2000 values\n" and b" of 2000 values\n" in result.stderr, result


def test_windows_paths_in_properties_get_a_warning(cluster, name):
    cluster.wait_for_transactions()
    paths = (r"C:\temp\new", r"C\:\temp", r"\\host\temp", r".\new", r"%HOME%\temp", r"conf\app", r"-Dlog=d:\temp")
    others = (r"C:\\temp\\new", r"C\:\\gr\u00fcn", "C:/temp", r"one\ntwo", r"Error:\tnone", r"http\://host")
    for value in paths + others:
        result = cairn(ports_of(cluster), "import", "--format", "properties", "--prefix", name, "--dry-run",
                       stdin=f"p={value}\n".encode())
        assert result.returncode == 0 and (b"Windows path" in result.stderr) == (value in paths), (value, result)
