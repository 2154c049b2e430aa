"""The recipes of the manual work on a secure cluster, take any name, and pass shellcheck."""
import json
import pathlib
import re
import shlex
import subprocess
import urllib.parse

import manual
from manual_pages import GUIDES, install_client
from program import needs
from secure_shell import AWKWARD_NAME, SecureShell
from stores import expect

# These hold only addresses, numbers or generated names, so they need no quotes.
PLAIN_VARIABLES = {"BASE", "ENDPOINTS", "SERVERS", "CLUSTER_NAME", "IMAGE", "host", "first", "role", "release", "pods",
                   "index", "good", "bad", "deleted", "promoted", "interim", "plan", "claim"}
IGNORED = (
    "SC1091", "SC2034", "SC2154",  # pages share variables
    "SC2016", "SC2029", "SC2087",  # the examples choose which shell expands a variable
    "SC2003",  # bash's arithmetic would run commands in a stored value, and expr doesn't
    "SC2015", "SC2155", "SC2164",  # a reader at a prompt sees each failure
)
INNER_SCRIPT = re.compile(r"(?ms)(?:sh -c|--exec) '([^']*)'|<<'EOF'\n(#!/bin/sh\n.*?)^EOF$")


def scripts():
    """Yields the place, shell and text of each block, and of each script that a block passes on or writes."""
    for block in (block for page in manual.PAGES for block in manual.blocks(page) if block.language == "sh"):
        yield f"{block.page}:{block.line}", "bash", block.text
        for inner in INNER_SCRIPT.finditer(block.text):
            yield f"{block.page}:{block.line}", "sh", inner[1] or inner[2]


def test_shell_recipes_pass_shellcheck(directory):
    needs("shellcheck")
    files = {f"{directory}/{number}": script for number, script in enumerate(scripts())}
    for path, (_, shell, text) in files.items():
        pathlib.Path(path).write_text(f"#!/bin/{shell}\n{text}", "utf-8")
    checked = subprocess.run(["shellcheck", "--norc", "--format=json1", f"--exclude={','.join(IGNORED)}", *files],
                             capture_output=True, text=True, check=False)
    problems = []
    for comment in json.loads(checked.stdout)["comments"]:
        place, _, text = files[comment["file"]]
        code = text.splitlines()[comment["line"] - 2][comment["column"] - 1:comment["endColumn"] - 1]
        is_meant_to_split = comment["code"] == 2046 and code.startswith("$(printf -- '--")  # it makes several options
        if not is_meant_to_split and (comment["code"] != 2086 or code.strip("${}") not in PLAIN_VARIABLES):
            problems.append(f"{place}: {code}: SC{comment['code']} {comment['message']}")
    assert not problems, "\n".join(problems)


@manual.covers(*GUIDES)
def test_guides_on_a_secure_cluster(make_cluster, directory):
    needs("node", "curl", "jq", "uuidgen")
    secure = SecureShell(make_cluster, directory)
    install_client(secure.directory, secure.client.request("GET", "/cairn.js").body.decode())
    for page in GUIDES:
        with manual.Shell(secure.directory, environment=secure.environment) as shell:
            shell.run(secure.setup)
            manual.follow(manual.runnable(page), shell)


def recipe(place, old="", new="", number=0):
    text = manual.runnable(place)[number].text
    assert old in text, f"{place} has no {old}"
    return text.replace(old, new)


def test_recipes_take_any_name(make_cluster, directory):
    needs("curl", "jq")
    shell, quoted = SecureShell(make_cluster, directory), shlex.quote(AWKWARD_NAME)

    limited = shell.run(recipe("guides/counters.md#A rate limit", "user=ana", f"user={quoted}"))
    assert (limited.split(), shell.names()) == (["200", "200", "412"], [f"limits/{AWKWARD_NAME}"])

    assert shell.run(recipe("guides/cron.md#Claim the period", "./once report", f"./once {quoted}")) == "report by 1\n"
    assert [name.rpartition("/")[0] for name in shell.names("cron/")] == [f"cron/{AWKWARD_NAME}"]

    shell.run(recipe("guides/git.md#The CI job", '"debug"', json.dumps(AWKWARD_NAME).replace("'", r"'\''"), number=1))
    assert f"shipping/{AWKWARD_NAME}" in shell.names("shipping/")

    shell.run(f"cairn set services/web/{quoted} address")
    with shell.started(recipe("guides/service-discovery.md#Command line", number=1)) as watch:
        assert watch.stdout.readline() == f"services/web/{AWKWARD_NAME} is at address\n"


def test_the_lock_recipes_keep_all_digits_of_a_counter(make_cluster, directory):
    needs("curl", "jq")
    shell = SecureShell(make_cluster, directory)
    recipes = [block.text for block in manual.blocks("guides/distributed-lock.md") if "expr " in block.text]
    shell.run("cairn set counter 9007199254740993")
    for text in recipes:
        shell.run(text)
    assert shell.run("cairn get counter").strip() == "9007199254740995"


def test_the_loop_for_a_large_change_copies_every_name(make_cluster, directory):
    """A page ends with a name that isn't UTF-8, and is too large to be the argument of a program."""
    needs("curl", "jq")
    shell = SecureShell(make_cluster, directory)
    names = [b"db", *(b"%02d " % number + AWKWARD_NAME.encode() * 80 + b"\xff" for number in range(60))]
    for name in names:
        expect(shell.client.request("PUT", f"/v1/raw/?name=site/live/{urllib.parse.quote(name)}", b"db3"), 201)
    loop = recipe("changes.md#Apply a large change in steps", '"steps":true', '"steps":true,"limit":50')
    assert "401" in shell.run(f"CAIRN_TOKEN=wrong\n{loop.partition('done')[0]}done"), "a failure is silent"
    shell.run(loop)
    assert len(shell.names("site/next/")) == len(names)
