"""-m and --comment, and how commands show comments."""
import json
import os
import re

import bulk
import cluster as harness
import manual
import plans
from commands import bash, cairn, done, endpoints, lines_of, ports_of
from folders import fill, refused
from plan_commands import last_index
from stand_in import StandIn

FORGED = "one\nindex 1  by admin\r\x1b[2J\u202e\u0085"


def newest_comment(client, name):
    return client.request("GET", f"/v1/changes?prefix={name}&limit=1").json["changes"][0].get("comment")


def writing_commands(name, directory, then):
    """Each changes something after the ones before it. The second item is standard input."""
    return [(("set", f"{name}/a", "1"), b""), (("update", f"{name}/a", "2"), b""),
            (("txn",), json.dumps({"operations": [{"put": {"name": f"{name}/b", "value": "1"}}]}).encode()),
            (("delete", f"{name}/b"), b""), (("delete", "--prefix", f"{name}/"), b""),
            (("undo", "--last", name), b""), (("copy", f"{name}/a", f"{name}/b"), b""),
            (("rename", f"{name}/b", f"{name}/c"), b""), (("import",), lines_of({"name": f"{name}/d", "value": "1"})),
            (("sync", fill(directory, {"e": b"1"}), name), b""), (("revert", name, "--to", str(then)), b""),
            (("delete", "--prefix", f"{name}/", "--batches"), b"")]


@harness.quick
def test_each_command_that_writes_takes_a_comment(cluster, name, directory):
    client, ports = plans.ready(cluster), ports_of(cluster)
    then = plans.write(client, {f"{name}/first": "1"})
    for number, (words, stdin) in enumerate(writing_commands(name, directory, then)):
        comment = f"-{number} [a,b] 100% grün & \"so\"+"
        done(cairn(ports, *words, ("-m", "--comment")[number % 2], comment, stdin=stdin))
        assert newest_comment(client, f"{name}/") == comment, words
    longest = name + "é" * ((4096 - len(name)) // 2)
    for comment, kept in (("é" * 250, "é" * 250), ("[a,b]", "[a,b]"), ("{}", "{}"), ("", None)):
        done(cairn(ports, "set", longest, "1", "-m", comment))
        assert newest_comment(client, name) == kept


def test_curl_sends_the_comment(cluster, name):
    client, ports = plans.ready(cluster), ports_of(cluster)
    body = json.dumps({"operations": [{"put": {"name": name, "value": "2"}}]}).encode()
    for words in (("set", name, "1"), ("delete", name), ("txn",), ("delete", "--prefix", name)):
        line = done(cairn(ports, *words, "--curl", "-m", f"{words[0]}'s {FORGED}"))
        assert line.count(b"\n") == 1 and bash(line, body).returncode == 0
        assert newest_comment(client, name) == f"{words[0]}'s {FORGED}"


def test_a_bad_comment_is_a_usage_error(directory):
    with StandIn(lambda request: request.answer(500, {})) as node:
        for words, _ in writing_commands("a", directory, 1):
            refused(cairn([node.port], *words, "-m", "é" * 250 + "x"), "has 501 bytes; the limit is 500", status=2)
            refused(cairn([node.port], *words, "-m", os.fsdecode(b"\xff")), "is not UTF-8", status=2)
        assert not node.asked


def test_dump_shows_a_comment_only_with_the_values(make_cluster):
    cluster = make_cluster(1)
    plans.write(plans.ready(cluster), {"a": "1"}, comment=FORGED)
    cluster.nodes[0].terminate()
    words = ("dump", "--data-dir", cluster.nodes[0].data_dir)
    assert b"by admin" not in done(cairn([], *words))
    for more in ((), ("--json",)):
        text = done(cairn([], *words, "--values", *more)).decode()
        assert '"one\\nindex 1  by admin\\r\\u001b[2J\\u202e\\u0085"' in text, text


@harness.long
def test_each_batch_of_a_deletion_has_the_comment(cluster, name):
    client, ports = plans.ready(cluster), ports_of(cluster)
    bulk.write(cluster.nodes[0], (f"{name}/{chr(0x4e00 + i)}" for i in range(10_300)))
    then = plans.write(client, {f"{name}-then": ""})
    assert cairn(ports, "delete", "--prefix", f"{name}/", "--batches", "-m", "all of it").returncode == 0
    changes = list(plans.all_pages(client, f"/v1/changes?prefix={name}/&since={then}&keys_only=true", "changes"))
    assert {change.get("comment") for change in changes} == {"all of it"} and changes[0]["index"] != changes[-1]["index"]


def test_the_job_of_the_git_guide_cuts_a_long_subject(cluster, directory):
    client = plans.ready(cluster)
    job = re.search(r"(?s)<<'EOF'\n(.*?)\nEOF", manual.read("guides/git.md"))[1]
    os.symlink(os.path.abspath(harness.binary), os.path.join(directory, "cairn"))
    fill(directory, {"deploy": job.encode()})
    for subject in ("é" * 300, "x" + "é" * 300):  # one of them is cut inside a character
        fill(directory, {"settings.yaml": f"subject: {subject}\n".encode()})
        result = bash(f"cd {directory} && git init -q && git add settings.yaml && "
                      f"git -c user.name=A -c user.email=a@example.com commit -qm {subject} && "
                      f"PATH=$PWD:$PATH CAIRN_ENDPOINT={endpoints(*ports_of(cluster))} sh deploy")
        commit, start = plans.changes_at(client, int(last_index(result)))[0]["comment"].split()
        assert re.fullmatch("[0-9a-f]+", commit) and subject.startswith(start) and len(start) > 240, (commit, start)
