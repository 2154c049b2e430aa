"""Other parsers see the types that sync has recorded. The rules are in tests/scripts/import and tests/scripts/export."""
import datetime
import json
import random

import cluster as harness
from settings_files import leaves, parse
from settings_folder import Folder

ONE_NODE_IS_ENOUGH = True
KINDS = ("json", "yaml", "toml")
WORDS = ("abc", "two words", "http://a:80/b")
# Pairs with the same text, so that a sync can change only the type.
VALUES = (*WORDS, 123456, "123456", 1.0, "1.0", 1e-05, "1e-05", 1e+20, -3, True, "true", False, "false", [1, "2"], '[1,"2"]',
          [{"a": 1e-05, "b": "true"}], {}, "{}", '{"a":1}', None, "", datetime.date(2026, 1, 2), "2026-01-02", "null", "~",
          "no", "1.10", "010", "0x1F", "inf", "12:30", " true ", "5\n")
# The text of `cairn set`, and what it is in the place of a number, and of a string, unless it stays a string.
EDITS = (("654321", 654321, "654321"), ("2.50", 2.5, "2.50"), ("xyz", "xyz", "xyz"), ("null", "null", "null"),
         ("true", True, True), ("[3]", [3], [3]), ('{"k":"1"}', {"k": "1"}, {"k": "1"}))


def typed(document):
    """Makes 1, 1.0 and True differ, and ignores the order of keys."""
    return json.dumps(document, sort_keys=True, default=lambda date: {"date": str(date)})


@harness.quick
def test_a_password_of_digits_stays_a_string(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    # The first of each kind is also what an export without a template would write.
    for file, text in (("a.yaml", "password: abc\n"), ("a.yaml", "password: abc # c\n"), ("a.toml", 'password = "abc"\n'),
                       ("a.json", '{\n  "password": "abc"\n}\n'), ("a.json", '{"password": "abc"}')):
        after, output = folder.edit(file, text, {"password": "123456"})
        assert parse(file[2:], after) == [{"password": "123456"}] and "warning" not in output, (after, output)
        assert "nothing to change" in folder.sync(file, after)


def test_each_format_has_its_own_spelling(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    numbers = "a: False\nb: yes\nc: 0644\nd: -0x1F\ne: 1_000\nf: .5\ng: +1.\n"
    folder.sync("a.yaml", numbers + "h:\ni: 2026-01-02\nj: -.inf\n")
    source = parse("yaml", (folder.home / "a.yaml").read_text())[0]
    for kind, lacking in (("yaml", {}), ("json", {"i": "2026-01-02", "j": "-.inf"}), ("toml", {"h": ""})):
        text = folder.export("--format", kind)
        assert typed(parse(kind, text)[0]) == typed(source | lacking), text
    folder.sync("a.yaml", numbers, "--prune")
    for kind in KINDS:
        folder.sync(f"b.{kind}", folder.export("--format", kind), "--dry-run")
    folder.sync("a.toml", text := "a = inf\nb = 1e-5\nc = 1e20\nd = 2026-01-02T10:00:00Z\n", "--prune")
    assert typed(parse("yaml", folder.export("--format", "yaml"))) == typed(parse("toml", text))


def spelled(kind, value):
    if isinstance(value, dict):
        joint = " = " if kind == "toml" else ": "
        return "{" + ", ".join(f'"{key}"{joint}{spelled(kind, each)}' for key, each in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(spelled(kind, item) for item in value) + "]"
    if isinstance(value, datetime.date) or (kind == "yaml" and value in WORDS[:2]):
        return str(value)
    return json.dumps(value).replace("1e", "1.0e") if kind == "yaml" and isinstance(value, float) else json.dumps(value)


def file_text(choose, kind, table, indent=""):
    if kind != "yaml":
        return spelled(kind, table) if kind == "json" else "".join(f"{k} = {spelled(kind, v)}\n" for k, v in table.items())
    return "".join(f"{indent}{key}:\n{file_text(choose, kind, value, indent + '  ')}"
                   if isinstance(value, dict) and value and choose.random() < 0.6
                   else f"{indent}{key}: {spelled(kind, value)}\n" for key, value in table.items())


def random_table(choose, values, depth=0):
    return {key: random_table(choose, values, depth + 1) if depth < 2 and choose.random() < 0.3 else choose.choice(values)
            for key in choose.sample("abcdefg", choose.randint(2, 6))}


def copied(table):
    return {key: copied(value) if isinstance(value, dict) else value for key, value in table.items()}


def check_random_types(folder, choose, source_kind, kind):
    """The template has the first state. A second file changes values and types, and then a person changes texts."""
    values = [each for each in VALUES if not (each is None and "toml" in (source_kind, kind))
              and not (isinstance(each, datetime.date) and "json" in (source_kind, kind))]
    first = random_table(choose, values)
    folder.sync(f"source.{source_kind}", file_text(choose, source_kind, first))
    expected = copied(first)
    settings = [(table, folder_name + key, key, table[key]) for table, folder_name, key in leaves(expected)]
    for table, _, key, old in settings:
        near = values[max(values.index(old) - 1, 0):][:3]
        table[key] = choose.choice((old, choose.choice(near), choose.choice(values)))
    folder.sync(f"source.{source_kind}", file_text(choose, source_kind, expected))
    assert typed(parse(kind, text := folder.export("--format", kind))[0]) == typed(expected), text
    for table, rest, key, old in settings:
        if (old in WORDS or old in ("123456", "1.10", "no", "") or type(old) in (int, float)) and choose.random() < 0.5:
            text, for_number, for_string = choose.choice(EDITS)
            folder.change({rest: text})
            table[key] = for_string if isinstance(old, str) else for_number
    (file := folder.home / f"template.{kind}").write_text(before := file_text(choose, kind, first))
    output = folder.cairn("export", folder.prefix, "--output", file)
    story = (before, folder.values(), file.read_text(), output)
    assert typed(parse(kind, file.read_text())[0]) == typed(expected) and "warning" not in output, story
    folder.cairn("export", folder.prefix, "--output", file, "--dry-run")


def test_other_parsers_see_the_types_after_random_changes(cluster, directory, name):
    for seed in range(450 if harness.is_long_run else 18):
        check_random_types(Folder(cluster, directory, f"{name}-{seed}"), random.Random(seed), KINDS[seed % 3],
                           KINDS[seed // 3 % 3])


test_other_parsers_see_the_types_after_random_changes.deadline_seconds = 300  # the long run starts thousands of commands
