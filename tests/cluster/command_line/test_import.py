"""cairn import with real processes, large files and etcdctl. Its rules are in tests/scripts/import."""
import base64
import codecs
import json
import os
import resource
import subprocess
import time

import cluster as harness
import etcd
import greedy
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


def refused(result: Result, *texts: str) -> None:
    assert result.returncode == 1 and all(text.encode() in result.stderr for text in texts), (texts, result)


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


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


def both_runs(cluster: harness.Cluster, text: bytes | str, status: int, *arguments: str) -> None:
    for more in (("--dry-run",), ()):
        result = load(cluster, text, *arguments, *more)
        assert result.returncode == status, (more, result.stderr)


@harness.long
def test_a_dry_run_knows_that_a_lease_is_full(make_cluster) -> None:
    cluster = make_cluster(1)
    values = [{"name": f"k{number}", "value": "", "lease": "lease"} for number in range(10_001)]
    lease = {"name": "lease", "value": ""}
    refused(load(cluster, lines_of(lease, *values), "--dry-run"), "is full")
    both_runs(cluster, lines_of(lease, *values[1:]), 0)
    both_runs(cluster, lines_of(values[0]), 1)
    both_runs(cluster, lines_of(values[1]), 0, "--replace")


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
