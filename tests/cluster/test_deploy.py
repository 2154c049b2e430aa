"""deploy/up and deploy/down, with the program that is tested instead of a new build."""
import os
import shutil
import socket
import subprocess

import cluster as harness
from client import Client

DEPLOY = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "deploy")


def two_free_ports():
    """The first of two in a row."""
    while True:
        first = harness.free_port()
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", first + 1)) != 0:
                return first


class Scripts:
    """The scripts in a tree whose build is done."""

    def __init__(self, directory):
        self.directory = directory
        self.state = os.path.join(directory, "state")
        os.makedirs(os.path.join(directory, "deploy"))
        for name in ("up", "down", "local-cluster.sh", "image", "licenses.py"):
            shutil.copy(os.path.join(DEPLOY, name), os.path.join(directory, "deploy"))
        for name in ("build", "install-packages"):
            os.symlink("/bin/true", os.path.join(directory, "deploy", name))
        os.makedirs(os.path.join(directory, "build", "server"))
        os.symlink(harness.binary, os.path.join(directory, "build", "server", "cairn"))

    def run(self, name, *arguments, status=0):
        ended = subprocess.run([os.path.join(self.directory, "deploy", name), *map(str, arguments)], capture_output=True,
                               text=True, timeout=150 * harness.slowness, check=False,
                               env=harness.clean_environment(CAIRN_STATE_DIR=self.state))
        assert ended.returncode == status, ended
        return ended.stdout + ended.stderr


def test_up_and_down(directory, name):
    scripts, http, raft = Scripts(directory), two_free_ports(), two_free_ports()
    try:
        ports = ("--http-port", http, "--raft-port", raft)
        assert "Started 2 nodes" in scripts.run("up", "--nodes", 2, *ports)
        assert Client(http).put(name, "kept").status == 201
        assert Client(http).request("GET", "/v1/cluster").json["started_by"] == "deploy/up"
        # What can't be is refused, and changes nothing.
        assert "--raft-port" in scripts.run("up", "--raft-port", raft + 10, status=1)
        with socket.create_server(("127.0.0.1", 0)) as taken:
            port = taken.getsockname()[1]
            assert f"port {port} is in use" in scripts.run("up", "--http-port", port, status=1)
        assert Client(http + 1).get(name).json["value"] == "kept"
        assert "Stopped 2 running nodes" in scripts.run("up")
        assert Client(http + 1).get(name).json["value"] == "kept"
        assert "Stopped 2 nodes" in scripts.run("down")
        assert os.path.isdir(os.path.join(scripts.state, "node-2", "data"))
        assert "Deleted" in scripts.run("down", "--wipe")
        assert os.listdir(scripts.state) == ["lock"]
    finally:
        scripts.run("down")


def test_up_secure(directory):
    scripts, http, raft = Scripts(directory), two_free_ports(), two_free_ports()
    try:
        text = scripts.run("up", "--nodes", 2, "--secure", "--http-port", http, "--raft-port", raft)
        lines = [line for line in text.splitlines() if line.startswith("  curl ")]
        assert len(lines) == 3, text
        for line in lines:
            answer = subprocess.run(["bash", "-c", f"{line} --fail"], capture_output=True, text=True, check=True).stdout
            assert '"index"' in answer or '"members"' in answer, answer
        assert "cairn_" not in text, "a secret was printed"
        # It stays secure.
        assert "https://" in scripts.run("up")
        scripts.run("down", "--wipe")
        assert os.listdir(scripts.state) == ["lock"]
    finally:
        scripts.run("down")
