"""Exports into templates, as other parsers, a shell and git see them. The rules are in tests/scripts/export."""
import random
import subprocess
import tomllib

import cluster as harness
from settings_files import STRINGS, SeededFiles, check_random_edits
from settings_folder import Folder

ONE_NODE_IS_ENOUGH = True
SHOP = """# The shop
debug: False  # for now
volume:
ratio: 1.0
password: "123456"
packages:
  'acme-*': private
  '**': public
routes: {/api: a, /api/v2: b}
"""


@harness.quick
def test_a_file_is_its_own_template(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    assert folder.edit("shop.yaml", SHOP, {})[0] == SHOP
    assert folder.edit("shop.yaml", SHOP, {"password": "654321"})[0] == SHOP.replace("123456", "654321")


def test_other_parsers_agree_after_random_edits(cluster, directory, name):
    for seed in range(300 if harness.is_long_run else 8):
        choose, kind = random.Random(seed), ("yaml", "toml", "yaml", "json")[seed % 4]
        check_random_edits(Folder(cluster, directory, f"{name}-{seed}"), choose, kind, SeededFiles(choose).text(kind))


test_other_parsers_agree_after_random_edits.deadline_seconds = 300  # the long run starts thousands of commands


def test_a_value_stays_text_in_flat_formats_and_toml(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    texts = (*STRINGS, "a\nB=1", "$(touch ran)", "`touch ran`", "'$HOME'", "a\\\\b\\c", "a\n[b]\nc=1")
    values = {f"V{number}": text for number, text in enumerate(texts) if text not in ("\0", "\r\n", "\ufeff")}
    values = {key: text + "." * text.endswith("\\") for key, text in values.items()} | {"Z": "a\\\\b\\"}
    folder.change(values)
    assert tomllib.loads(folder.export("--format", "toml", "--strings")) == values
    for file, *more in (("a.properties",), ("a.env", "--compose-quoting")):
        folder.cairn("export", name, "--output", folder.home / file, *more)
        folder.cairn("sync", folder.home / file, name, "--prune", "--dry-run")
    shown = subprocess.check_output(["/bin/sh", "-ac", ". ./a.env; unset PWD; /usr/bin/env -0"], cwd=directory, env={})
    assert dict(line.split("=", 1) for line in shown.decode().split("\0")[:-1]).items() >= values.items()
    assert b"\0B=" not in b"\0" + shown and not (folder.home / "ran").exists()


def test_a_dry_run_hides_a_file_that_git_ignores(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    subprocess.run(["git", "init", "-q", directory], check=True)
    (folder.home / ".gitignore").write_text("local.yaml\n")
    (folder.home / "local.yaml").write_text("stripe: hunter1 # live\n")
    (folder.home / "link.yaml").symlink_to("local.yaml")
    folder.change({"stripe": "hunter2"})
    for file in ("local.yaml", "link.yaml"):
        output = folder.cairn("export", name, "--output", folder.home / file, "--dry-run", "--diff", status=4)
        assert "git ignores" in output and "hunter" not in output, output
    folder.cairn("export", name, "--output", folder.home / "link.yaml")
    assert (folder.home / "local.yaml").read_text() == "stripe: hunter2 # live\n"
