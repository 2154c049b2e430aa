"""Several workers run each loop of the job queue's guide at the same time, on a secure cluster."""
import re
import shlex
import sys
import urllib.parse

import cluster as harness
import manual
from manual_pages import install_client
from program import needs
from secure_shell import AWKWARD_NAME, SecureShell
from stores import expect

PAGE = "guides/job-queue.md"
ENTRIES_PER_JOB_MAX = 5
PROGRAMS = {"sh": ["sh", "-c"], "js": ["node", "--input-type=module", "--no-warnings", "--eval"],
            "python": [sys.executable, "-Buc"]}
# A worker that splits or tidies these names gets the name of the setting app/db.
NAMES = [b"2 app/db", b"3\napp/db", b"4\0app/db", b"../app/db", b"folder/", b"folder/5", b"6\xff", b"7\n",
         AWKWARD_NAME.encode()]


def loop_of(language: str) -> tuple[manual.Block, str]:
    [block] = [each for each in manual.blocks(PAGE) if each.language == language]
    loop = re.sub(r"^.*cairn[. ]set\b.*\n", "", block.text, flags=re.MULTILINE)
    return block, shlex.join([*PROGRAMS[language], loop])


def check_workers(shell: SecureShell, language: str) -> None:
    worker_count, job_count = (8, 24) if harness.is_long_run else (5, 10)
    block, loop = loop_of(language)
    client = shell.client
    install_client(shell.directory, client.request("GET", "/cairn.js").body.decode())
    jobs = [f"{number:02}\\n.jpg" for number in range(job_count)]
    for job, name in zip(jobs, NAMES + [job.encode() for job in jobs]):
        expect(client.request("PUT", f"/v1/raw/?name=queue/{urllib.parse.quote(name)}", job.encode()), 201)
    before = client.put("app/db", "a setting").json["index"]

    # The shell's workers start hundreds of programs.
    workers = [harness.in_background(lambda: shell.run(loop, seconds=50)) for _ in range(worker_count)]
    lines = sorted(line for finish in workers for line in finish().splitlines())
    assert shell.names("app/") == ["app/db"], "a worker has deleted the setting"
    assert shell.names("queue/") == []
    entries_per_job = (client.put("last", "").json["index"] - before) / job_count
    print(f"    {entries_per_job:.1f} log entries for each job; {len(lines) - job_count} other lines")
    assert lines == [f"resizing {job}" for job in jobs], [line for line in lines if not line.startswith("resizing")][:5]
    assert entries_per_job <= ENTRIES_PER_JOB_MAX
    manual.followed.add(block)


def test_job_queue_on_the_command_line(make_cluster, directory: str) -> None:
    needs("jq")
    shell = SecureShell(make_cluster, directory)
    check_workers(shell, "sh")
    output = shell.run(f"CAIRN_TOKEN=wrong {loop_of('sh')[1]} || true")
    assert "token" in output, f"the worker doesn't say why it has no jobs: {output}"


def test_job_queue_in_javascript(make_cluster, directory: str) -> None:
    check_workers(SecureShell(make_cluster, directory), "js")


@manual.covers(f"{PAGE}#Python")
def test_job_queue_in_python(make_cluster, directory: str) -> None:
    check_workers(SecureShell(make_cluster, directory), "python")
