"""sync and import record the type of a setting, and no export changes a type that the user didn't change."""
import datetime
import json
import random

import cluster as harness
from commands import lines_of
from settings_files import leaves, parse
from settings_folder import Folder

ON = "spring.config.activate.on-profile"
KINDS = ("json", "yaml", "toml")
WORDS = ("abc", "two words", "http://a:80/b")
# Pairs with the same text, so that a sync can change only the type.
VALUES = (*WORDS, 123456, "123456", 1.0, "1.0", 1e-05, "1e-05", 1e+20, -3, True, "true", False, "false", [1, "2"], '[1,"2"]',
          [{"a": 1e-05, "b": "true"}], {}, "{}", '{"a":1}', None, "", datetime.date(2026, 1, 2), "2026-01-02", "null", "~",
          "no", "1.10", "010", "0x1F", "inf", "12:30", " true ", "5\n")
# The text of `cairn set`, and what it is in the place of a number, and of a string, unless it stays a string.
EDITS = (("654321", 654321, "654321"), ("2.50", 2.5, "2.50"), ("xyz", "xyz", "xyz"), ("null", "null", "null"),
         ("true", True, True), ("[3]", [3], [3]), ('{"k":"1"}', {"k": "1"}, {"k": "1"}))


def records(folder):
    listed = folder.client.get(folder.prefix).json["values"]
    return {each["name"].removeprefix(folder.prefix): each.get("type") for each in listed}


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


def test_only_an_ambiguous_text_gets_a_record(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, line, by_record in (
            ("a.yaml", "%s: %s\n", {None: ("abc", "'abc'", "1.2.3", "80:80", "'[a]'"),
                                    "other": ("1", "1.10", "true", "no", "", "~", "2026-01-02", "[a]", "{}", "!!int '1'"),
                                    "string": ("'1'", "!!str 1.10", "'no'", "''", "'null'", "'[1]'", "'{\"a\":1}'", "inf")}),
            ("a.toml", "%s = %s\n", {None: ("'abc'",), "other": ("0xff", "inf", "10:00:00"), "string": ("'2026-01-02'",)}),
            ("a.env", "%s=%s\n", {None: ("1", "'1'", "true")}), ("a.properties", "%s=%s\n", {None: ("1", "[1]")})):
        rows = [(text, record) for record, texts in by_record.items() for text in texts]
        (folder.home / file).write_text("".join(line % (f"k{i}", text) for i, (text, _) in enumerate(rows)))
        for command in ("sync", "import"):
            folder.change(dict.fromkeys(folder.values()))
            folder.cairn(command, folder.home / file, name)
            assert records(folder) == {f"k{i}": record for i, (_, record) in enumerate(rows)}, (file, command)
    folder.change(dict.fromkeys(folder.values()))
    (folder.home / "files").mkdir()
    (folder.home / "files/a.json").write_text("[1]")
    folder.cairn("sync", folder.home / "files", name)
    assert records(folder) == {"a.json": None}


def test_only_two_records_can_differ(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for first, second, note in (("1", '"1"', "becomes a string"), ('""', "null", "is no longer a string"),
                                ('"[1, 2]"', "[1,2]", "is no longer a string"), ("[1,2]", '"[1, 2]"', "becomes a string")):
        folder.sync("a.yaml", f"a: {first}")
        assert f"update {name}/a ({note})" in folder.sync("a.yaml", f"a: {second}", "--dry-run", status=4)
        assert "updated 1" in folder.sync("a.yaml", f"a: {second}")
        assert json.loads(folder.export("--format", "json")) == {"a": json.loads(second)}
    assert "updated 1" in folder.sync("a.yaml", 'a: "[1,2]"'), "the layout of a string counts"
    folder.sync("a.yaml", 'a: "1"')
    assert "nothing to change" in folder.sync("a.env", "a=1") and records(folder) == {"a": "string"}
    folder.cairn("set", f"{name}/a", "1")
    for text in ("a: 1", 'a: "1"'):
        assert "nothing to change" in folder.sync("a.yaml", text) and records(folder) == {"a": None}
    for count in (1, 0):
        assert f"imported {count} " in folder.cairn("import", folder.home / "a.yaml", name, "--replace")
    assert records(folder) == {"a": "string"}


def test_a_string_stays_one_wherever_it_is(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, before, changes, after, *more in (
            ("a.yaml", "a: &x abc\nb: *x\nc: *x\n", {"a": "1", "c": "1"}, 'a: &x "1"\nb: abc\nc: *x\n'),
            ("a.yaml", "a: &x\n  p: abc\nb:\n  <<: *x\n", {"b/p": "1"}, 'a: &x\n  p: abc\nb:\n  <<: *x\n  p: "1"\n'),
            ("a.yaml", "z: {p: abc, q: 1}\n", {"z/p": "no", "z/q": "2"}, 'z: {p: "no", q: 2}\n'),
            ("a.yaml", "z: |\n  abc\n", {"z": "1"}, "z: |-\n  1\n"),
            ("a.yaml", "z: [a, 1, True, 2]\n", {"z": '["1","5","False",3]'}, 'z: ["1", "5", False, 3]\n'),
            ("a.json", '{"z": [true, 1]}', {"z": '["no","5"]'}, '{"z": ["no", "5"]}'),
            ("a.toml", "z = {p = 'abc', q = 1}\n", {"z/p": "2026-01-02"}, "z = {p = '2026-01-02', q = 1}\n"),
            ("a.yaml", f"p: 1\n---\n{ON}: prod\np: abc\n", {"p": "2"}, f'p: 1\n---\n{ON}: prod\np: "2"\n',
             "--profile", "prod"),
            # Only these texts make something else of a string, unless the string has such a text already.
            ("a.yaml", "z: 'x'\ny: x\nx: x # c\n", {"z": "false", "y": "[1]", "x": '{"b":"1","a":2}'},
             'z: false\ny: [1]\nx: # c\n  b: "1"\n  a: 2\n'),
            ("a.yaml", "z: 'true'\ny: '[]'\nx: '{}'\n", {"z": "false", "y": "[1]", "x": '{"a":2}'},
             "z: 'false'\ny: '[1]'\nx: '{\"a\":2}'\n"),
            ("a.yaml", "z: 1234e56\ny: 0.5\n", {"z": "7654e32", "y": "1e-4"}, "z: 7654e32\ny: 1.0e-4\n"),
            ("a.json", '{"z": true, "y": 0.25}', {"z": "False", "y": "0.50"}, '{"z": false, "y": 0.50}')):
        text, output = folder.edit(file, before, changes, *more)
        assert text == after and "warning" not in output, (before, text, output)
        folder.cairn("export", name, "--output", folder.home / file, "--dry-run", *more)
    folder.sync("a.yaml", "own: {a: '1'}\nall: {a: 2, b: '3', c: 4.0}", "--prune")
    assert typed(json.loads(folder.export("--format", "json", "--defaults", f"{name}/all", below="own"))) == typed(
        {"a": "1", "b": "3", "c": 4.0})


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


def test_toml_gets_no_time_without_seconds(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", "a: 22:22\nb: 2026-01-02T10:00\nc: 2026-01-02T10:00+01:00\nd: 10:00:30\n")
    assert parse("toml", folder.export("--format", "toml")) == [
        {"a": "22:22", "b": "2026-01-02T10:00", "c": "2026-01-02T10:00+01:00", "d": datetime.time(10, 0, 30)}]


def test_a_type_that_a_format_lacks_is_no_drift(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", text := "a: 2026-01-02\nb:\nc: .inf\nd: 22:22\n")
    for kind in ("json", "toml"):
        assert "nothing to change" in folder.sync(f"b.{kind}", folder.export("--format", kind), "--dry-run")
    assert "nothing to change" in folder.sync("b.json", '{"a": "2026-01-02"}')
    assert typed(parse("yaml", folder.export("--format", "yaml"))) == typed(parse("yaml", text))
    assert "becomes a string" in folder.sync("b.toml", 'a = "2026-01-02"')


def test_an_export_for_import_has_the_marks(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", "number: 1\nstring: '1'\nword: a")
    folder.client.put(f"{name}/lock", "x", ttl="1h", create=True)
    folder.client.put(f"{name}/promo", "x", ttl="1h")
    exported = folder.export()
    folder.cairn("import", "--strip-prefix", f"{name}/", "--prefix", f"{name}-copy/", stdin=exported.encode())
    copy = Folder(cluster, directory, f"{name}-copy")
    for text in (exported, copy.export()):
        assert [(each.get("lock"), each.get("type")) for each in map(json.loads, text.splitlines())] == [
            (True, None), (None, "other"), (None, None), (None, "string"), (None, None)], text
    assert "imported 0 " in folder.cairn("import", "--replace", stdin=exported.encode())
    for wrong in ({"lock": "true"}, {"type": "number"}, {"type": 1}):
        assert "must be" in folder.cairn("import", stdin=lines_of({"name": name, "value": "1", **wrong}), status=1)
    change = {"name": f"{name}/change", "value": "1", "type": "updated", "value_type": "string"}
    folder.cairn("import", stdin=lines_of(change))
    assert records(folder)["change"] == "string"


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
    for seed in range(450 if harness.is_long_run else 45):
        check_random_types(Folder(cluster, directory, f"{name}-{seed}"), random.Random(seed), KINDS[seed % 3],
                           KINDS[seed // 3 % 3])


test_other_parsers_see_the_types_after_random_changes.deadline_seconds = 300  # the long run starts thousands of commands
