#!/usr/bin/python3
"""Runs an earlier release's own tests of the command line, backups and the JavaScript client against today's nodes.

They run twice: with that release's clients, and with today's in their place. A test must pass unless differences.toml says
why it can't. Ends with a line "N passed, N failed, N skipped".
"""
import argparse
import re
import shlex
import signal
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(HERE.parent))
from results import Results  # noqa: E402

CLUSTER_TESTS = ("test_(.*backup|arguments|cli|client|client_.*|command_processes|contexts|delete_preview|first_tries|"
                 "folder_.*|history_commands|import|lock|operator_slips|run|signals|"
                 "store_commands|sync|top)")
# Whatever opens a node's data directory belongs to the node's release.
OLD_CLIENT = """#!/bin/bash
[[ $1 == verify && -d $2/wal ]] && exec {new} "$@"
case "$1 $*" in
    serve\\ * | dump\\ * | recover\\ * | verify\\ *--data-dir*) exec {new} "$@" ;;
esac
exec {old} "$@"
"""
VERDICT = re.compile(r"(PASS|FAIL|SKIP) (.*)")


def old_client_with_new_nodes(old: Path, new: Path) -> Path:
    """The script is beside today's program, because tests look for the rest of the build there."""
    script = new.with_name("cairn-old-client")
    script.write_text(OLD_CLIENT.format(old=shlex.quote(str(old)), new=shlex.quote(str(new))))
    script.chmod(0o755)
    return script


def runner_command(folder: Path, setup: str, *arguments: object) -> list[str]:
    code = f"import re, sys; sys.path.insert(0, {str(folder)!r}); import run; {setup}; run.main()"
    return [sys.executable, "-Bc", code, *map(str, arguments)]


def commands_for(client: str, options: argparse.Namespace) -> list[list[str]]:
    tests, new = options.old_tree / "tests", options.binary
    old = options.old_tree / "build/server/cairn"
    program = new if client == "new" else old_client_with_new_nodes(old, new)
    only_clients = (f"names = [name for name in run.test_files() if re.fullmatch({CLUSTER_TESTS!r}, name)];"
                    "run.test_files = lambda: names")
    package = (HERE.parents[1] if client == "new" else options.old_tree) / "server/client/javascript"
    work = options.old_tree / "build/tests/browser"
    cluster = runner_command(tests / "cluster", only_clients, "--binary", program, "--filter", options.filter)
    # Each client needs the TypeScript of its own release, which lies beside that release's program.
    own_client = (f"run.CLIENT = {str(package)!r}; check = run.check_types;"
                  f"run.check_types = lambda _, *more: check({str(new if client == 'new' else old)!r}, *more)")
    browser = runner_command(tests / "browser", own_client, "--binary", new, "--work", work,
                             "--filter", options.filter or "client")
    return [[*command, "--slowness", str(options.slowness)] for command in (cluster, browser)]


def known_differences(old_tree: Path, client: str) -> dict[str, str]:
    """Maps the name of each test that may fail to the reason."""
    commit = subprocess.check_output(["git", "-C", old_tree, "rev-parse", "HEAD"], text=True)
    listed = tomllib.loads((HERE / "differences.toml").read_text())["difference"]
    return {test: each["reason"] for each in listed for test in each["tests"]
            if commit[:7] in each["releases"] and client in each["clients"]}


def run_tests(client: str, command: list[str], again: list[str], reasons: dict[str, str]) -> Results:
    results, line = Results(), ""
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace") as runner:
        for line in runner.stdout or ():
            if not (found := VERDICT.match(line)):
                print(f"    {line}", end="")
                continue
            verdict, text = found.groups()
            name = re.split(r" \(|: (?=\w*Error|killed|ended)", text.removeprefix("browser: "))[0]
            if verdict == "FAIL" and (reason := reasons.get(name.partition("[")[0])):
                verdict, text = "SKIP", f"{name}: {reason}"
            elif verdict == "FAIL":
                print("    again:", shlex.join([*again, "--client", client, "--filter", name]))
            print(f"{verdict} {client} client: {text}", flush=True)
            results += Results.of(verdict)
    if not re.match(r"\d+ passed, ", line):
        print(f"FAIL {client} client: the old runner ended without a result")
        results += Results(failed=1)
    return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", required=True, type=lambda path: Path(path).absolute())
    parser.add_argument("--old-tree", required=True, type=lambda path: Path(path).absolute(), help="with build/server/cairn")
    parser.add_argument("--client", choices=("old", "new"), help="only with this client")
    parser.add_argument("--filter", default="")
    parser.add_argument("--slowness", type=float, default=1.0)
    options = parser.parse_args()
    again = [sys.argv[0], "--binary", str(options.binary), "--old-tree", str(options.old_tree)]
    clients = [options.client] if options.client else ["old", "new"]
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # under nohup, an old test would wait for this signal in vain
    results = sum((run_tests(client, command, again, known_differences(options.old_tree, client))
                   for client in clients for command in commands_for(client, options)), Results())
    print(results)
    return 0 if results.good else 1


if __name__ == "__main__":
    sys.exit(main())
