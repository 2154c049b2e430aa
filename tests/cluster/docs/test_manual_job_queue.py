"""Eight workers run each loop of the job queue's guide at the same time."""
import os
import re
import subprocess
import sys

import cluster as harness
import manual
from manual_pages import install_client
from python_programs import PYTHONPATH, urls

PAGE = "guides/job-queue.md"
WORKERS, JOBS = 8, 48
ENTRIES_PER_JOB_MAX = 5
PROGRAMS = {"sh": ["sh", "-c"], "js": ["node", "--input-type=module", "--no-warnings", "--eval"],
            "python": [sys.executable, "-Buc"]}


def check_workers(cluster: harness.Cluster, directory: str, language: str) -> None:
    [block] = [each for each in manual.blocks(PAGE) if each.language == language]
    loop = re.sub(r"^.*cairn[. ]set\b.*\n", "", block.text, flags=re.MULTILINE)
    node = cluster.nodes[0]
    client = node.client()
    install_client(directory, client.request("GET", "/cairn.js").body.decode())
    jobs = [f"{number:02}.jpg" for number in range(JOBS)]
    before = max(client.put(f"queue/{job}", job).json["index"] for job in jobs)
    environment = harness.clean_environment(CAIRN_ENDPOINT=urls(cluster.nodes), PYTHONPATH=PYTHONPATH,
                                            PATH=os.path.dirname(harness.binary) + os.pathsep + os.environ["PATH"])

    def work() -> list[str]:
        command = harness.dying_with_parent([*PROGRAMS[language], loop])
        return subprocess.run(command, env=environment, cwd=directory, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout.splitlines()

    workers = [harness.in_background(work) for _ in range(WORKERS)]
    lines = sorted(line for finish in workers for line in finish())
    assert client.request("GET", "/v1/values?prefix=queue/").json["values"] == []
    entries_per_job = (node.applied() - before) / JOBS
    print(f"    {entries_per_job:.1f} log entries for each job; {len(lines) - JOBS} other lines")
    assert lines == [f"resizing {job}" for job in jobs], [line for line in lines if not line.startswith("resizing")][:5]
    assert entries_per_job <= ENTRIES_PER_JOB_MAX
    manual.followed.add(block)


def test_job_queue_on_the_command_line(make_cluster, directory: str) -> None:
    check_workers(make_cluster(1), directory, "sh")


def test_job_queue_in_javascript(make_cluster, directory: str) -> None:
    check_workers(make_cluster(1), directory, "js")


@manual.covers(f"{PAGE}#Python")
def test_job_queue_in_python(make_cluster, directory: str) -> None:
    check_workers(make_cluster(1), directory, "python")
