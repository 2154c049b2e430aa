"""Every example in the help of every command is run. A new one fails until EXAMPLES or NOT_RUN has it."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import unittest
from collections.abc import Callable, Iterator

import cluster as harness
import manual
from client import wait_until
from help_texts import all_helps, options_of
from program import run

# After one of these, the words of a command are part of a sentence.
PROSE = re.compile(r"$|[,.;)]|(and|can|counts|reads|shows|with)\b")
NOT_RUN = {
    "cairn help COMMAND": "a pattern; test_help_command_prints_the_same tries it with every command",
    "cairn COMMAND --help": "a pattern, by which all_helps() reads every help",
    "cairn help connection": "a reference; test_help_command_prints_the_same tries it",
    "cairn token create --certificate": "it only names an option",
    "cairn sync FILE --prune": "it only names an option",
    "cairn export PREFIX": "it only names a command",
}


def examples_in(text: str) -> list[str]:
    """Returns the commands that a help shows with arguments, and checks that those in its sentences exist."""
    found = []
    text = re.sub(r"\\\n +", "", re.sub(r"^Usage: .*", "", text, flags=re.MULTILINE))
    for line in text.splitlines():
        if whole := re.fullmatch(r"(?:  |\w+: +)((?:source <\()?cairn .*?)(?:  +\(.*\))?", line):
            found.append(whole[1])
            continue
        for mention in re.finditer(r"(?<![\w/.|-])cairn (?=(\S.*))", line):
            rest = mention[1]
            path = max((path for path in all_helps() if re.match(" ".join(path) + r"\b", rest)), key=len, default=())
            if not path or not PROSE.match(rest.removeprefix(" ".join(path)).lstrip()):
                found.append("cairn " + re.split(r"[`)]| (?:also|with)\b", rest)[0])
    return found


def all_examples() -> set[str]:
    return {example for text in all_helps().values() for example in examples_in(text)}


def example_with(beginning: str) -> str:
    (found,) = [example for example in all_examples() if example.startswith(beginning)]
    return found


def environment_in(directory: str, **more: str) -> dict[str, str]:
    link = pathlib.Path(directory, "bin", "cairn")
    if not link.exists():
        link.parent.mkdir()
        link.symlink_to(harness.binary)
    return harness.clean_environment(PATH=f"{link.parent}:{os.environ['PATH']}", HOME=directory, **more)


@contextlib.contextmanager
def serving(command: str, directory: str, port: int) -> Iterator[Callable[[], bool]]:
    """Runs a node, and yields a function that tells whether it is ready. The node must stop with the status 0."""
    home = pathlib.Path(directory, str(port))
    home.mkdir()
    with open(home / "log", "wb") as log, subprocess.Popen(
            ["bash", "-c", f"exec {command}"], cwd=home, env=environment_in(directory), stderr=log,
            preexec_fn=harness.die_with_parent) as process:
        def is_ready() -> bool:
            if process.poll() is not None:
                raise RuntimeError(f"{command} exited with {process.returncode}: {(home / 'log').read_text()}")
            return run("status", "--endpoint", f"127.0.0.1:{port}", "--timeout", "2s").returncode == 0

        try:
            yield is_ready
        finally:
            process.terminate()
    assert process.returncode == 0, (home / "log").read_text()


def check_set(shell, example, client):
    shell.run(example)
    assert client.get("NAME").json["value"] == "-5"


def check_run(shell, example, client):
    client.put("app/db/host", "db-1")
    assert shell.run(example) == "db-1\n"


def check_watch(shell, example, client):
    client.put("app/mode", "fast")
    assert shell.run(example).endswith("\tvalue\tapp/mode\tfast\n")


def check_events(shell, example, client):
    client.put("app/old", "unchanged")
    outputs = []
    finish = harness.in_background(lambda: outputs.append(shell.run(example)))
    wait_until(lambda: client.put("app/new", "x") and outputs, 20 * harness.slowness, "it has printed a change")
    finish()
    assert re.fullmatch(r"\d+\t(created|updated)\tapp/new\tx\n", outputs[0]), outputs


def check_certs(shell, example, _client):
    assert shell.run(example).count("cairn serve") == 3


def check_bash_completion(shell, example, _client):
    assert "cairn" in shell.run(f"{example}\ncomplete -p cairn")


def check_token(shell, example, client):
    shell.run(example)
    assert client.get("NAME").status == 401
    assert "admin" in shell.run("cairn token list --token-file admin.token")


def check_token_update(shell, example, _client):
    shell.run("cairn token create shop --read old/ --token-file admin.token")
    shell.run(f"{example} --token-file admin.token")
    listed = shell.run("cairn token list --token-file admin.token")
    assert "shared/" in listed and "old/" not in listed, listed


# By their beginning. They run in this order on one node; None: it has a test of its own.
EXAMPLES = {
    "cairn serve": None,
    "source <(cairn completion zsh)": None,
    "cairn completion fish": None,
    "source <(cairn completion bash)": check_bash_completion,
    "cairn set": check_set,
    "cairn run": check_run,
    "cairn watch": check_watch,
    "cairn events": check_events,
    "cairn certs": check_certs,
    "cairn token create admin": check_token,
    "cairn token update": check_token_update,
}


def test_every_example_is_run_or_says_why_not():
    assert all_examples() == {example_with(beginning) for beginning in EXAMPLES} | set(NOT_RUN)
    for example in NOT_RUN:
        if named := re.fullmatch(r"cairn ([a-z ]+?)(?: [A-Z]+)? (--[a-z-]+)", example):
            assert named[2] in [option.name for option in options_of(tuple(named[1].split()))], example


def test_new_examples_are_noticed():
    for text in ("  cairn get a", "Such as: cairn get a", "Try cairn get a", "Try `cairn get a` first"):
        assert examples_in(text) == ["cairn get a"], text
    assert examples_in("as cairn gte shows") == ["cairn gte shows"]
    assert not examples_in("as cairn get shows, and see cairn store list.")


def test_help_command_prints_the_same():
    for path, text in all_helps().items():
        assert run("help", *path).stdout == text, path


def test_examples_of_clients_and_tools(make_cluster, directory):
    (node,) = make_cluster(1).nodes
    environment = environment_in(directory, CAIRN_ENDPOINT=f"127.0.0.1:{node.http_port}")
    with manual.Shell(directory, environment=environment) as shell:
        for beginning, check in EXAMPLES.items():
            if check:
                check(shell, example_with(beginning), node.client())


def test_example_of_a_cluster(directory):
    """Loopback addresses need no --insecure, so the nodes listen on all addresses, and are reached at 127.0.0.1."""
    example = example_with("cairn serve")
    ports = {(node, port): harness.free_port() for node in "123" for port in ("8080", "7080")}

    def command_of(node):
        own = re.sub(r"(--http|--raft) 10\.0\.0\.1:(\d+)",
                     lambda found: f"{found[1]} 0.0.0.0:{ports[node, found[2]]}", example)
        local = re.sub(r"10\.0\.0\.(\d):(\d+)", lambda found: f"127.0.0.1:{ports[found[1], found[2]]}", own)
        return local.replace("--id 1 ", f"--id {node} ")

    with contextlib.ExitStack() as stack:
        checks = [stack.enter_context(serving(command_of(node), directory, ports[node, "8080"])) for node in "123"]
        wait_until(lambda: all(is_ready() for is_ready in checks), 30 * harness.slowness, "the nodes are ready")
        assert run("set", "a", "b", "--endpoint", f"127.0.0.1:{ports['1', '8080']}").returncode == 0
        assert run("get", "a", "--endpoint", f"127.0.0.1:{ports['3', '8080']}").stdout == "b"


def test_example_of_a_settings_file(directory):
    lines = re.findall(r'  ([a-z-]+ = (?:\d+|"[^"]*"))', all_helps()[("serve",)])
    assert len(lines) == 2, lines
    settings, port = pathlib.Path(directory, "cairn.toml"), harness.free_port()
    settings.write_text("\n".join(lines).replace('"/', f'"{directory}/'), encoding="utf-8")
    command = f"cairn serve --config ../cairn.toml --http 127.0.0.1:{port} --raft 127.0.0.1:0"
    with serving(command, directory, port) as is_ready:
        wait_until(is_ready, 30 * harness.slowness, "the node is ready")
    assert os.listdir(os.path.join(directory, "var/lib/cairn"))


def output_of(directory: str, *command: str) -> str:
    if not shutil.which(command[0]):
        raise unittest.SkipTest(f"{command[0]} is not installed, and the tests don't require it")
    return subprocess.run(command, env=environment_in(directory, XDG_CONFIG_HOME=directory), stdout=subprocess.PIPE,
                          text=True, check=True, timeout=30 * harness.slowness).stdout


def test_example_for_zsh(directory):
    example = example_with("source <(cairn completion zsh)")
    script = f"autoload compinit; compinit -uD; {example} && print $_comps[cairn]"
    assert "cairn" in output_of(directory, "zsh", "-fc", script)


def test_example_for_fish(directory):
    example = example_with("cairn completion fish")
    assert "status" in output_of(directory, "fish", "--no-config", "-c", f"{example}; and complete -C 'cairn stat'")


def test_help_tells_watch_from_events():
    assert "cairn events" in all_helps()[("watch",)] and "may skip" in all_helps()[("watch",)]
    assert "cairn watch" in all_helps()[("events",)] and "doesn't print the current value" in all_helps()[("events",)]


def test_help_says_that_the_history_limit_is_for_each_store():
    (option,) = [option for option in options_of(("serve",)) if option.name == "--history-bytes"]
    assert "for each store" in option.text
