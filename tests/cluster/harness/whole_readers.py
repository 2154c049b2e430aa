"""Checks that the programs that follow a folder see all of a large transaction or nothing."""
import contextlib
import json
import pathlib
import subprocess
import sys
from collections.abc import Iterator

import cluster as harness
from client import Client
from cluster_backups import environment_of
from plans import numbered, write
from stores import eventually

# Each reader prints a line for every state that it gets: the number of values, and their different contents.
SUMMARY = "awk '{ count++; if (!seen[$0]++) all = all \" \" $0 } END { print count all }'"
PYTHON = """
import cairn_client, sys, threading
cairn_client.connect().follow(sys.argv[1], lambda values: print(len(values), *set(values.values()), flush=True))
threading.Event().wait()
"""
JAVASCRIPT = """
import { connect } from %s;
const cairn = connect(process.env.CAIRN_ENDPOINT.split(",").map((address) => `http://${address}`));
await cairn.follow(process.argv[1], (values) => console.log(values.size, ...new Set(values.values())));
setInterval(() => {}, 1000);
"""


def command_lines(program: str, prefix: str) -> dict[str, list[str]]:
    variables = f"env | sed -n 's/^V[0-9]*=//p' | {SUMMARY}; exec sleep 1000"
    changed = f"""sed 's/.*"value":"\\([^"]*\\)".*/\\1/' | {SUMMARY}"""
    return {"run": [program, "run", prefix, "--restart", "--", "sh", "-c", variables],
            "watch": [program, "watch", prefix, "--prefix", "--per-transaction", "--exec", changed]}


def python_line(source: str, prefix: str) -> list[str]:
    return ["env", f"PYTHONPATH={source}", sys.executable, "-Bc", PYTHON, prefix]


def javascript_line(node: harness.Node, directory: str, prefix: str) -> list[str]:
    """Uses the client that the node serves."""
    module = pathlib.Path(directory, "cairn.mjs")
    module.write_bytes(node.client().request("GET", "/cairn.js").body)
    return ["node", "--input-type=module", "-e", JAVASCRIPT % json.dumps(str(module)), prefix]


@contextlib.contextmanager
def _running(cluster: harness.Cluster, command: list[str], output: pathlib.Path) -> Iterator[None]:
    with open(output, "wb") as file, subprocess.Popen(harness.dying_with_parent(command), env=environment_of(cluster),
                                                      stdin=subprocess.DEVNULL, stdout=file) as process:
        try:
            yield
        finally:
            process.terminate()


def check_whole(cluster: harness.Cluster, client: Client, readers: dict[str, list[str]], directory: str, prefix: str,
                count: int) -> None:
    def wait_for(content: str) -> None:
        for reader, output in outputs.items():
            eventually(lambda: f"{count} {content}\n" in output.read_text(), f"{reader} has the content {content}")

    outputs = {reader: pathlib.Path(directory, f"{reader}.out") for reader in readers}
    write(client, numbered(f"{prefix}v", count, "a"))
    with contextlib.ExitStack() as stack:
        for reader, command in readers.items():
            stack.enter_context(_running(cluster, command, outputs[reader]))
        wait_for("a")
        for contents in ("b", "cde"):  # one alone, then some that overtake the readers
            for content in contents:
                write(client, numbered(f"{prefix}v", count, content), comment="all at once")
            wait_for(contents[-1])
    for reader, output in outputs.items():
        assert set(output.read_text().splitlines()) <= {f"{count} {content}" for content in "abcde"}, reader
