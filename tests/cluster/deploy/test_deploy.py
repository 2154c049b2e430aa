"""deploy/up and deploy/down, with the program that is tested instead of a new build."""
import os
import pathlib
import socket
import subprocess
import sys

import cluster as harness
from client import Client, wait_until
from deployment import Scripts, path_with, two_free_ports


@harness.quick
def test_up_and_down(directory, name):
    scripts, http, raft = Scripts(directory), two_free_ports(), two_free_ports()
    try:
        ports = ("--http-port", http, "--raft-port", raft)
        text = scripts.run("up", "--nodes", 2, *ports)
        assert "Started 2 nodes" in text
        is_missing = b"without the dashboard" in Client(http).request("GET", "/").body
        assert ("No dashboard" if is_missing else f"Dashboard: http://127.0.0.1:{http}/") in text, text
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


def test_up_and_down_spare_programs_in_the_state_directory(directory):
    scripts = Scripts(directory)
    programs = [pathlib.Path(scripts.state, "bin", name) for name in ("cairn", "other")]
    programs[0].parent.mkdir(parents=True)
    for program in programs:
        program.write_text("mine")
    try:
        text = scripts.run("up", "--nodes", 1, "--http-port", two_free_ports(), "--raft-port", two_free_ports())
    finally:
        scripts.run("down", "--wipe")
    assert [program.read_text() for program in programs] == ["mine", "mine"]
    assert "is not a link" in text


def test_down_spares_a_node_that_has_the_data_only_in_memory(directory):
    scripts, http = Scripts(directory), two_free_ports()
    scripts.run("up", "--nodes", 1, "--http-port", http, "--raft-port", two_free_ports())
    folder = pathlib.Path(scripts.state, "node-1", "data", "snapshot")
    try:
        assert Client(http).put("a", "kept").status == 201
        assert Client(http).request("POST", "/v1/cluster/snapshot").status == 200
        folder.rename(folder.with_name("moved"))
        folder.touch()
        for command in (("down", "--wipe"), ("up",)):  # a second signal would end the node
            advice = scripts.run(*command, status=1).partition("with: cairn ")[2].splitlines()[0]
            assert Client(http).get("a").json["value"] == "kept"
        subprocess.run([harness.binary, *advice.split()], cwd=directory, env=harness.clean_environment(), check=True)
        assert b"kept" in pathlib.Path(directory, "FILE").read_bytes()
    finally:
        if folder.is_file():
            folder.unlink()
        wait_until(lambda: "Stopped" in scripts.run("down", status=None), 60 * harness.slowness, "the node repairs its files and stops")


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


def test_up_with_a_program_needs_no_compiler_and_no_curl(directory):
    scripts, http, raft = Scripts(directory), two_free_ports(), two_free_ports()
    for name in ("deploy/build", "deploy/install-packages", "build/server/cairn"):
        os.remove(os.path.join(directory, name))
    bare = path_with(directory, "awk", "basename", "bash", "cat", "dirname", "find", "flock", "ln", "mkdir", "mv",
                     "readlink", "rm", "seq", "setsid", "sleep")
    try:
        for program, message in ((directory, "not an executable file"), ("/bin/true", "is not Cairn"), ("", "needs the path")):
            assert message in scripts.run("up", "--program", program, status=1)
        text = scripts.run("up", "--nodes", 2, "--http-port", http, "--raft-port", raft, "--etcd-port", two_free_ports(),
                           "--program", os.path.relpath(harness.binary), PATH=bare)
        assert "Started 2 nodes" in text and "not found" not in text, text
        assert Client(http + 1).put("ready", "yes").status == 201
        # A restart takes the same program, until --build says otherwise.
        assert "Stopped 2 running nodes" in scripts.run("up", PATH=bare)
        assert "deploy/install-packages" in scripts.run("up", "--build", status=127)
    finally:
        scripts.run("down")


def test_a_path_with_spaces_and_a_path_through_a_link(directory):
    scripts, link = Scripts(os.path.join(directory, "a clone")), os.path.join(directory, "a link")
    os.symlink(scripts.directory, link)
    ports = ("--http-port", two_free_ports(), "--raft-port", two_free_ports())
    try:
        scripts.run("up", "--nodes", 1, *ports, through=link, CAIRN_STATE_DIR="")
        assert "Stopped 1 running nodes" in scripts.run("up", CAIRN_STATE_DIR="")
        assert "Stopped 1 nodes" in scripts.run("down", CAIRN_STATE_DIR=os.path.join(link, ".cairn"))
    finally:
        for path in (link, scripts.directory):
            scripts.run("down", through=path, CAIRN_STATE_DIR="")


NODE_THAT_IS_READY_LATER = """
import http.server, sys
if sys.argv[1] == "--version":
    sys.exit(print("cairn 0.0.0"))
statuses = [503, 503, 503]
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(statuses.pop() if statuses else 200)
        self.end_headers()
port = int(sys.argv[sys.argv.index("--http") + 1].split(":")[1])
http.server.HTTPServer(("127.0.0.1", port), Handler).serve_forever()
"""


def test_up_waits_until_the_nodes_are_ready(directory):
    scripts, http, program = Scripts(directory), two_free_ports(), pathlib.Path(directory, "program")
    program.write_text(f"#!{sys.executable}{NODE_THAT_IS_READY_LATER}")
    program.chmod(0o755)
    try:
        scripts.run("up", "--nodes", 1, "--http-port", http, "--raft-port", two_free_ports(), "--program", program)
        assert '"GET /readyz HTTP/1.1" 200' in pathlib.Path(scripts.state, "node-1", "log").read_text()
    finally:
        scripts.run("down")
