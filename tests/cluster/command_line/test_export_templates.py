"""An export into a template keeps the file's types, order and comments."""
import itertools
import json
import random
import subprocess
import tomllib

import cluster as harness
from settings_files import STRINGS, SeededFiles, check_random_edits
from settings_folder import Folder

ON = "spring.config.activate.on-profile"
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
BASE = "base: &base\n  a: 1 # one\n  b: no\n"
# A file, its text, the changed values, and its text afterwards.
EDITS = (
    ("a.yaml", "a: True # c\nb: 1.0\nc: 0644\nd: yes\ne: 2026-01-02\n",
     {"a": "False", "b": "2.0", "c": "0755", "d": "no", "e": "2027-03-04"},
     "a: False # c\nb: 2.0\nc: 0755\nd: no\ne: 2027-03-04\n"),
    ("a.yaml", "b: true\na: 1\nc: 2026-01-02\nd:\n", {"b": "no", "a": "010", "c": "2026-13-45", "d": "5\n"},
     'b: no\na: 010\nc: "2026-13-45"\nd: 5\n'),
    ("a.yaml", "b: 'x'\na:   y z\nc: x\n", {"b": "1", "a": "http://a:80", "c": "true"},
     "b: '1'\na:   http://a:80\nc: true\n"),
    ("a.yaml", "a: | # c\n    x\n    y\n\nb: 1\n", {"a": "x\nz\n"}, "a: | # c\n    x\n    z\n\nb: 1\n"),
    ("a.yaml", "a: |\n  x", {"b": "1"}, 'a: "x"\nb: 1\n'),
    ("a.yaml", "l:\n- a # one\n- True\n- c # three\n", {"l": '["z","a","True","d"]'},
     "l:\n- z\n- a # one\n- True\n- d # three\n"),
    ("a.yaml", "z:\n    a: 1\n# next\nb:\n    c: 1\n", {"z/d/e": "2", "b/c": None},
     "z:\n    a: 1\n    d:\n        e: 2\n# next\n"),
    ("a.yaml", "z: # c\n  a: 1\nb: 2 # d\n", {"z/a": None, "z": "1", "b": None, "b/c": "3"}, "z: 1 # c\nb: # d\n  c: 3\n"),
    ("a.yaml", "z:\nlabels: {}\n", {"z/a": "1", "labels/b": "2"}, "z:\n  a: 1\nlabels:\n  b: 2\n"),
    ("a.yaml", "l:\n- a: 1 # one\n  # two\n  b: 2\n", {"l": '[{"b":2}]'}, "l:\n- # two\n  b: 2\n"),
    ("a.yaml", "# nothing yet", {"a": "1"}, "# nothing yet\na: 1\n"),
    ("a.yaml", "r:\n  /api: a\np:\n  '@a/*':\n    access: x\n", {"r//api/v2": "b", "p/@b/*/access": "z"},
     "r:\n  /api: a\n  \"/api/v2\": b\np:\n  '@a/*':\n    access: x\n  \"@b/*\":\n    access: z\n"),
    ("a.yaml", "a: &x 1\nb: *x # c\nc: *x\n", {"a": "2", "c": "2"}, "a: &x 2\nb: 1 # c\nc: *x\n"),
    ("a.yaml", BASE + "dev:\n  <<: *base\n", {"dev/a": "2"}, BASE + "dev:\n  <<: *base\n  a: 2\n"),
    ("a.yaml", BASE + "dev:\n  <<: *base\n", {"base/a": "2"}, BASE.replace("1", "2") + "dev:\n  <<: *base\n  a: 1\n"),
    ("a.yaml", BASE + "dev:\n  <<: *base\n", {"dev/a": None}, BASE + "dev:\n  <<:\n    b: no\n"),
    ("a.json", '\ufeff{\r\n\t"z": 1.0, // c\r\n\t"a": "1" // d\r\n}', {"a": "2", "b/c": "3"},
     '\ufeff{\r\n\t"z": 1.0, // c\r\n\t"a": "2", // d\r\n\t"b": {\r\n\t\t"c": 3\r\n\t}\r\n}'),
    ("a.json", '{\n  "z": [1, 2, 3],\n  "a": 1,\n}', {"a": None, "z": "[1,2]"}, '{\n  "z": [1, 2],\n}'),
    ("a.toml", "# db\n[db]\nsize = 1_000 # c\nday = 2026-01-02\n\n[old]\na = 1\n",
     {"top": "x", "db/day": "2027-01-02", "db/a/b": "1", "db/z": "2", "old/a": None},
     'top = "x"\n# db\n[db]\nsize = 1_000 # c\nday = 2027-01-02\nz = 2\n\n[db.a]\nb = 1\n\n'),
    ("a.toml", "[[a]]\nb = 1 # c\n[[a]]\nb = 2\n", {"a": '[{"b":3},{"b":2}]'}, "[[a]]\nb = 3 # c\n[[a]]\nb = 2\n"),
    (".env", "A=0\nB=0\nA=1 # c\nB=1\nlow=\"x\"\nPATH=$PATH:/a\nE= # e\nexport K='a\nb'",
     {"A": "a b", "B": None, "low": "z", "E": "1", "K": "$x", "db/host": "h\n"},
     "A=0\nA='a b' # c\nlow=\"z\"\nPATH=$PATH:/a\nE=1 # e\nexport K='$x'\nexport DB_HOST=h\n"),
    ("a.env", "A='x'\r\n", {"A": "a\nb"}, 'A="a\\nb"\r\n'),
    ("a.env", "# c\nDB_HOST=a\nZ=1\n", {"DB_HOST": None, "db/host": "b"}, "# c\nDB_HOST=b\nZ=1\n"),
    ("a.properties", "! c\nz : a,\\\n   b\nlone\nl[0]=x\nk\\ 1 v\n",
     {"z": "é", "lone": "1", "l[1]": "y", "k 1": "=", "a b": "\n#"},
     "! c\nz : \\u00e9\nlone=1\nl[0]=x\nl[1]=y\nk\\ 1=\\=\na\\ b=\\n#\n"),
)


@harness.quick
def test_a_file_is_its_own_template(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    assert folder.edit("shop.yaml", SHOP, {})[0] == SHOP
    assert folder.edit("shop.yaml", SHOP, {"password": "654321"})[0] == SHOP.replace("123456", "654321")


def test_an_edit_changes_only_its_setting(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, before, values, after in EDITS:
        text, output = folder.edit(file, before, values)
        assert text == after, (before, text, output)
        folder.cairn("export", name, "--output", folder.home / file, "--dry-run")
    text, output = folder.edit("a.yaml", "z: False # c\n? a\n---\nb: 1 # d\n", {"a": "1"}, status=1)
    assert text == "z: False # c\n? a\n---\nb: 1 # d\n" and "by hand" in output


def test_each_form_of_a_setting_can_replace_each_other(cluster, directory, name):
    # Each form has its type, a value for the template, a new one, and whether that has its type without a template.
    common = (("number", "1", "23", True), ("number", "1234567890123456789", "9007199254740993", False),
              ("number", "-1", "-23", True), ("number", "1.5", "2.25", True), ("number", "1.0", "2.10", False),
              ("number", "1.0e+3", "2.0e+5", False), ("boolean", "true", "false", True))
    dates_and_hex = (("date", "2026-01-02", "2027-03-04", False), ("number", "0x1F", "0xA0", False))
    only_yaml = (("boolean", "True", "False", False), ("boolean", "yes", "no", False), ("number", "0644", "0755", False))
    folder = Folder(cluster, directory, name)
    for file, frame, line, forms in (
            ("a.json", '{\n%s"a": 0}\n', '"%s": %s,\n', common),
            ("a.toml", "%sa = 0\n", "%s = %s\n", common + dates_and_hex),
            ("a.yaml", "%sa: 0\n", "%s: %s\n", common + dates_and_hex + only_yaml)):
        before, values, expected = "", {}, ""
        for number, ((old_type, old, _, _), (new_type, _, new, is_plain)) in enumerate(itertools.product(forms, forms)):
            is_typed = is_plain or new_type == old_type
            before += line % (f"k{number}", old)
            values[f"k{number}"] = new
            expected += line % (f"k{number}", new if is_typed else f'"{new}"')
        text = folder.edit(file, frame % before, values)[0]
        rows = zip(*(each.splitlines() for each in (frame % before, text, frame % expected)), strict=True)
        assert not (wrong := [row for row in rows if row[1] != row[2]]), wrong
        folder.cairn("export", name, "--output", folder.home / file, "--dry-run")
        folder.sync(file, text, "--dry-run")


def test_an_edit_keeps_the_encoding(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, encoding, text in (("a.yaml", "utf-16", "z: 😀\r\na: 1\n"), ("a.json", "utf-16-be", '\ufeff{"z":"é","a":1}'),
                                 ("a.properties", "latin-1", "z=é\ra=1\r"), ("a.toml", "utf-8-sig", "z = 'é'\na = 1")):
        (path := folder.home / file).write_bytes(text.encode(encoding))
        folder.cairn("sync", path, name)
        folder.change({"a": "2"})
        folder.cairn("export", name, "--output", path)
        assert path.read_bytes() == text.replace("1", "2").encode(encoding)
    (path := folder.home / "unmarked.json").write_bytes('{"a":1}'.encode("utf-16-le"))
    for status, *command in ((1, "sync", path, name), (0, "set", f"{name}/a.json", "--file", path),
                             (1, "export", name, "--output", path)):
        assert "UTF-16 without a byte order mark" in folder.cairn(*command, status=status)
    assert path.read_bytes() == '{"a":1}'.encode("utf-16-le")


def test_other_parsers_agree_after_random_edits(cluster, directory, name):
    for seed in range(300 if harness.is_long_run else 24):
        choose, kind = random.Random(seed), ("yaml", "toml", "yaml", "json")[seed % 4]
        check_random_edits(Folder(cluster, directory, f"{name}-{seed}"), choose, kind, SeededFiles(choose).text(kind))


test_other_parsers_agree_after_random_edits.deadline_seconds = 300  # the long run starts thousands of commands


def test_a_change_goes_into_the_document_that_supplies_it(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, line in (("a.yaml", "---"), ("a.properties", "#---")):
        text = f"a: 1\nmax-b: 2\nc: 3\n{line}\n{ON}: prod\nmaxB: 4\nc: 5\n{line}\n{ON}: dev\nc: 6\n"
        added = "d: 9\n" if file == "a.yaml" else "d=9\n"
        assert folder.edit(file, text, {"max-b": "8", "d": "9"}, "--profile", "prod")[0] == (
            text.replace("maxB: 4\nc: 5\n", f"maxB: 8\nc: 5\n{added}"))
        for more, after in ((("--profile", "prod"), text.replace("c: 3\n", "").replace("c: 5\n", added)),
                            ((), text.replace("c: 3\n", added))):
            folder.sync(file, text, "--prune", *more)
            folder.change({"c": None, "d": "9"})
            assert folder.export("--template", str(folder.home / file), "--allow-shared", *more) == after
        assert '"prd"' in folder.cairn("export", name, "--output", folder.home / file, "--profile", "prd", status=1)
        # This setting would make another document apply.
        after, output = folder.edit(file, text, {"spring.profiles.include": "dev"}, status=1)
        assert after == text and "nothing was written" in output


def test_which_files_are_templates(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for kind in ("json", "yaml", "toml", "env", "properties"):
        for values in ({"a": None, "z": "3"}, {"a": "1", "z": "2"}):
            folder.change(values)
            folder.cairn("export", name, "--output", folder.home / f"own.{kind}")
            assert (folder.home / f"own.{kind}").read_text() == folder.export("--format", kind)
    (broken := folder.home / "broken.yaml").write_text("a: [")
    assert "broken.yaml:1" in folder.cairn("export", name, "--template", broken, status=1)
    broken.unlink()
    folder.cairn("export", name, "--output", broken)
    assert broken.read_text() == "a: 1\nz: 2\n"
    folder.cairn("export", name, "--output", broken, "--strings")
    assert broken.read_text() == 'a: "1"\nz: "2"\n'
    assert folder.edit("a.yaml", "z: text\n", {"a": "1", "z": "2"})[0] == 'a: 1\nz: "2"\n'
    assert folder.cairn("export", name, "--template", "-", stdin=b"z: '0'\nb:\n  c: 1\n") == "z: '2'\na: 1\n"
    for words in (("--template", broken, "--output", "a.toml"), ("--template", folder.home / "missing.yaml"),
                  ("--format", "json", "--profile", "a"), ("--format", "json", "--allow", "PATH"), ("--exclude", "a")):
        folder.cairn("export", name, *words, status=2)
    for text in ("a: 1\nlocal:\n  b: 2\n", "local: {b: 2}\na: 1\n"):
        assert folder.edit("a.yaml", text, {"a": "3", "local/c": "4"}, "--exclude", "local/")[0] == text.replace("1", "3")
    assert "local/b" in folder.cairn("export", name, "-o", folder.home / "a.yaml", "--exclude", "local.b", status=2)
    changes = {"LOCAL_C": None, "A": "2"}
    assert folder.edit("a.env", "LOCAL_C=own\nA=1\n", changes, "--exclude", "local/")[0] == "LOCAL_C=own\nA=2\n"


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
    for file, text, change, cause in (("a.env", "PATH=/a # c", {"PATH": "/b"}, "--allow PATH"),
                                      ("a.env", "A=1", {"A": "'`a`"}, "backtick"),
                                      ("a.toml", "a=1", {"a": "[null]"}, "null"),
                                      ("a.yaml", "a:  1", {"a/b": "1"}, "both a value and a folder"),
                                      ("a.env", "A=1", {"ld/preload": "a"}, "--allow LD_PRELOAD")):
        after, output = folder.edit(file, text, change, status=1)
        assert after == text and cause in output
    assert folder.export("--format", "env", "--allow", "LD_PRELOAD") == "A=1\nLD_PRELOAD=a\n"


def test_a_dry_run_shows_masked_lines(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    text = "secrets:\n  db: hunter1\nport: 1\nenv:\n- name: DB_PW\n  value: hunter2\nsize: 1\n# url: u:hunter3@db\n"
    folder.sync("a.yaml", text)
    folder.change({"port": "2", "size": "2", "secrets/db": "hunter4"})
    output = folder.cairn("export", name, "--output", folder.home / "a.yaml", "--dry-run", "--diff", status=4)
    assert "- port: 1" in output and "+ port: 2" in output and "+   db: •••(new)" in output, output
    assert "hunter" not in output, output
    lines = folder.cairn("export", name, "--output", folder.home / "a.yaml", "--dry-run", "--json", status=4).splitlines()
    assert json.loads(lines[1])["updated"] == 1 and (folder.home / "a.yaml").read_text() == text
    Folder(cluster, directory, f"{name}-secrets").change({"stripe": "hunter5"})
    for file, text in (("a.yaml", "pw: &p hunter1\nother: *p\n"), ("a.env", "pw=hunter1"), ("a.properties", "pw hunter1")):
        folder.sync(file, text, "--prune")
        folder.change({"pw": "hunter2", "redisAuth": "hunter3"})
        output = folder.cairn("export", name, "-o", folder.home / file, "--defaults", f"{name}-secrets", "--dry-run",
                              "--diff", status=4)
        assert "stripe" in output.lower() and "hunter" not in output, output


def test_a_dry_run_masks_aliases_and_keys_in_lists(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for text, change in (("z: &p hunter1\npw: *p\n", {"pw": "hunter2"}),
                         ("z:\n- pw: &p hunter1\nm:\n- other: *p\n", {"z": '[{"pw":"hunter2"}]'}),
                         ("pw: &p [hunter1]\nother: [*p]\n", {"pw": '["hunter2"]'}),
                         ("z: &b\n  x: hunter1\nsecrets: *b\n", {"secrets/x": "hunter2"}),
                         ("z: 1\napi_tokens:\n- hunter1: admin\n", {"api_tokens": '[{"hunter2":"admin"}]'})):
        folder.sync("a.yaml", text + "host: one\n", "--prune")
        folder.change(change | {"host": "two"})
        output = folder.cairn("export", name, "--output", folder.home / "a.yaml", "--dry-run", "--diff", status=4)
        assert "+ host: two" in output and "hunter" not in output, output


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


def test_a_sorted_env_file_with_other_names_is_a_template(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    assert folder.edit("a.env", "b=1\nc=2\n", {"c": "3", "A": "4"})[0] == "b=1\nc=3\nA=4\n"
