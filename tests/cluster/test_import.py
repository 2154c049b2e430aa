"""cairn import: its formats, and that it checks a whole file before it writes."""
import base64
import codecs
import gzip
import json
import os
import subprocess
import time

import cluster as harness
import etcd
from audit_log import AuditLog
from client import parse_time
from stand_in import StandIn
from test_client import cairn, done, ports_of
from test_client_expiry import lines_of
from test_quota import limited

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
            'unknown member "expires"; did you mean "expire"?')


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
    for path, advice in ((backup, "cairn restore"), (directory, "cairn sync"), (backup + "s", "No such file"),
                         (save(directory, "a.gz", gzip.compress(b"A=1\n")), "gzip -dc"),
                         (save(directory, "a.yaml", b"a: 1\n"), "cairn set NAME --file FILE"),
                         (save(directory, "a.env", b"A=1\nB\nC='\n"), "a.env:3: ")):
        refused(load(cluster, "", path), advice)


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
    assert 412 in [line["status"] for line in audit.lines("/v1/txn")]
    # 128 of these values exceed the limit for a request. The second time, the store doesn't grow.
    for _ in range(2):
        assert done(load(cluster, many + "b/1=\n", "--replace", CAIRN_TOKEN=team)) == b"imported 131 values\n"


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
        assert done(load(cluster, etcdctl(*get, "/none/"))) == b"imported 0 values\n"
        refused(load(cluster, etcdctl(*get, "/a/", "--limit", "2")), "incomplete, with 2 of 3 keys")
        refused(load(cluster, etcdctl(*get, "/a/", "--keys-only")), "without --keys-only")
        text = etcdctl(*get, "/a/")
    refused(load(cluster, text, "--prefix", name), f'left out "{name}//a/tied": etcdctl doesn\'t export leases')
    assert contents(cluster, f"{name}/") == {"/a/empty": "", "/a/text": "grün\n"}
    done(cairn(ports_of(cluster), "set", f".etcd-leases/{lease}", "600", "--ttl", "10m"))
    done(load(cluster, text, "--prefix", name))
    assert stored(cluster, f"{name}/")["/a/tied"]["lease"] == f".etcd-leases/{lease}"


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
