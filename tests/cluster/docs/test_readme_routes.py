"""The README's commands work on each route to a local cluster that it names. Only the ports are adapted."""
import contextlib
import os
import pathlib
import re
import shlex
import subprocess

import yaml

import cluster as harness
import manual
from client import Client, wait_until
from deployment import Scripts, free_ports_in_a_row, path_with
from program import run


def quoted_command(beginning: str) -> str:
    (found,) = re.findall(f"`({re.escape(beginning)}[^`]*)`", manual.read(manual.README))
    return found


def follow_readme(shell: manual.Shell, ports: list[int]) -> None:
    manual.follow(manual.runnable(manual.README), shell,
                  lambda script: re.sub(r":808(\d)", lambda port: f":{ports[int(port[1])]}", script))
    assert Client(ports[0]).get("greeting").json["value"] == "hello again"


def follow_with_up(scripts: Scripts, command: str) -> None:
    first = free_ports_in_a_row(3)
    try:
        with manual.Shell(scripts.directory, environment=harness.clean_environment()) as shell:
            shell.run(f"{command} --http-port {first} --raft-port {free_ports_in_a_row(3)} 3>&-")
            # Neither an installed cairn nor a tool that the README doesn't ask for may help.
            shell.run(f"usual=$PATH; PATH={shlex.quote(path_with(scripts.directory, 'curl', 'sed'))}")
            follow_readme(shell, [first, first + 1, first + 2])
            shell.run(f"PATH=$usual; {quoted_command('kill -9')}")
            written = run("set", "a", "b", "--endpoint", f"127.0.0.1:{first + 1}", "--timeout", "1m", timeout=70)
            assert written.returncode == 0, written
            assert "Started 3 nodes" in shell.run("deploy/up 3>&-")
            assert "Stopped 3 nodes" in shell.run(quoted_command("deploy/down"))
    finally:
        scripts.run("down", CAIRN_STATE_DIR="")


def test_readme_after_a_build(directory):
    follow_with_up(Scripts(directory), "deploy/up")


def test_readme_with_a_release(directory):
    scripts = Scripts(directory)
    release = pathlib.Path(directory, "cairn-0.1.0-linux-amd64", "bin")
    release.mkdir(parents=True)
    os.rename(os.path.join(directory, "build", "server", "cairn"), release / "cairn")
    follow_with_up(scripts, quoted_command("deploy/up --program"))


def test_readme_with_nodes_started_by_hand(directory):
    section = manual.read("configuration.md").partition("## Start a local cluster by hand")[2].partition("\n## ")[0]
    (common,) = re.findall("`(--initial-cluster [^`]+)`", section)
    ports = {f"{first}08{node}": harness.free_port() for first in "78" for node in "012"}
    http_ports = [ports[f"808{node}"] for node in "012"]
    tools = path_with(directory, "bash", "curl", "sed")
    os.symlink(harness.binary, os.path.join(tools, "cairn"))
    environment = harness.clean_environment(PATH=tools)
    with contextlib.ExitStack() as stack:
        for own in re.findall("`(--id [^`]+)`", section):
            options = re.sub(r"[78]08\d", lambda port: str(ports[port[0]]), f"{own} {common}").split()
            node = stack.enter_context(subprocess.Popen(["cairn", "serve", *options], cwd=directory, env=environment,
                                                        stderr=subprocess.DEVNULL, preexec_fn=harness.die_with_parent))
            stack.callback(node.terminate)
        wait_until(lambda: all(run("list", "--endpoint", f"127.0.0.1:{port}", "--timeout", "2s").returncode == 0
                               for port in http_ports), 30 * harness.slowness, "the nodes are ready")
        with manual.Shell(directory, environment=environment) as shell:
            follow_readme(shell, http_ports)


def test_readme_with_compose(make_cluster, directory):
    """A stand-in for docker runs the commands at the node of the service. test_manual_containers.py starts the image."""
    ports = [node.http_port for node in make_cluster(3).nodes]

    def docker(arguments, _input):
        compose, option, path, verb, service, program, *words = arguments
        assert (compose, option, verb, program) == ("compose", "-f", "exec", "cairn"), arguments
        services = yaml.safe_load(manual.read(os.path.join(harness.ROOT, path)))["services"]
        assert [each["ports"] for each in services.values()] == [[f"127.0.0.1:808{node}:8080"] for node in "012"]
        result = run(*words, environment={"CAIRN_ENDPOINT": f"127.0.0.1:{ports[list(services).index(service)]}"})
        assert result.returncode == 0, result
        return result.stdout

    tools = path_with(directory, "bash", "curl", "sed", "cat", "mktemp", "mkfifo")  # the last three are the stand-in's
    with manual.Shell(directory, environment=harness.clean_environment(PATH=tools)) as shell:
        shell.stand_in("docker", docker)
        shell.run(quoted_command("cairn() {"))
        follow_readme(shell, ports)
