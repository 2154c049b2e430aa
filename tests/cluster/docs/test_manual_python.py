"""The Python example that follows a folder over HTTP, on a cluster with TLS and tokens."""
import os
import subprocess
import sys

import cluster as harness
import manual
import stores
from etcd_programs import running

PLACE = "guides/configuration.md#Python"


class Example:
    """A cluster of three nodes, and the command and variables that run the page's program on it."""

    def __init__(self, make_cluster, directory):
        self.secure = stores.Certified(make_cluster, directory, 3, [])
        self.nodes = self.secure.cluster.nodes
        (self.block,) = manual.runnable(PLACE)
        self.command = [sys.executable, "-Buc", self.block.text]
        reader = {"name": "web", "grants": [{"access": "read", "prefix": "config/"}]}
        self.variables = {"CAIRN_TOKEN": self.secure.admin().request("POST", "/v1/tokens", reader).json["token"],
                          "CAIRN_ENDPOINT": ",".join(f"https://127.0.0.1:{node.http_port}" for node in self.nodes),
                          "CAIRN_CA": self.secure.ca, "PYTHONPATH": os.path.join(manual.MANUAL, "guides")}
        self.write({"put": {"name": "config/web", "value": '{"log":"debug"}'}})

    def write(self, *operations):
        client = self.secure.admin(node=self.nodes[2])
        stores.eventually(lambda: client.request("POST", "/v1/txn", {"operations": operations}).status == 200, "a write")


def wait_for_line(output, line):
    stores.eventually(lambda: line in output().splitlines(), f"the example prints {line}")


def follow_through(example, directory, fail_node):
    ((_, (first_line,)),) = example.block.steps()
    with running(example.command, directory, **example.variables) as output:
        wait_for_line(output, first_line)
        fail_node()
        example.write({"delete": {"name": "config/web"}}, {"put": {"name": "config/key", "value_base64": "/w=="}})
        wait_for_line(output, str({"config/key": b"\xff"}))
        example.write({"put": {"name": "config/empty", "value": ""}}, {"delete": {"name": "config/key"}})
        wait_for_line(output, str({"config/empty": b""}))
        assert output().count(first_line) == 1, "heartbeats and reconnecting don't repeat a state"
    manual.followed.add(example.block)


@manual.covers(PLACE)
def test_example_survives_a_dead_node_and_reports_a_wrong_token(make_cluster, directory):
    example = Example(make_cluster, directory)
    follow_through(example, directory, example.nodes[0].kill)
    refused = subprocess.run(example.command, env={**example.variables, "CAIRN_TOKEN": "wrong"}, capture_output=True,
                             text=True, timeout=20 * harness.slowness, check=False)
    assert refused.returncode == 1 and "HTTP Error 401" in refused.stderr and '"detail"' in refused.stderr, refused


@harness.long
def test_example_leaves_a_node_that_hangs(make_cluster, directory):
    example = Example(make_cluster, directory)
    try:
        follow_through(example, directory, example.nodes[0].pause)
    finally:
        example.nodes[0].resume()
