"""Seeded files of nested settings, and random changes whose result other parsers than Cairn's judge."""
import itertools
import json
import re
import tomllib

import yaml

from settings_folder import TEXTS

# A value of one line loses its line end, which other tests cover.
STRINGS = (*TEXTS, "two words", "http://a:80/b?c", "é ü", "it's", "a\n\n  b", '"""\n\\', "a\n\n", " a\nb\n")
YAML_SCALARS = ("False", "yes", "true", "1.0", "010", "12", "", "~", "2026-01-02", '"123456"', "'it''s'", "grün 😀",
                "http://a/b", "!!str 5", "{}", "[]", "[a, True, 1.0]", "{ x: 1, z: [b, {on: off}], }")
TOML_SCALARS = ("true", "1.50", "1_000", "0xff", "2026-01-02", "inf", '"123456"', "'C:\\a'", '"grün 😀"', "{}", "[]",
                '"""\none\ntwo\n"""', "[1, 2026-01-02, 'a']", "[\n  1, # one\n  2,\n]", '{ x = 1, "é" = [{a = 1}] }',
                "{ p.q = 1, r = 2 }")
NEW_KEYS = itertools.count(1_000_000)  # new keys are added in the order of their names


class SeededFiles:
    def __init__(self, choose):
        self.choose, self.numbers, self.anchors, self.tables = choose, itertools.count(), [], []

    def keys(self):
        return self.choose.sample("abcdefg", self.choose.randint(1, 4))

    def comment(self, mark="#"):
        return f" {mark} note {next(self.numbers)}" if self.choose.random() < 0.3 else ""

    def yaml_value(self, indent, is_item=False):
        """Returns what follows a colon or a dash."""
        nested = ("table", "table", "list") * (len(indent) < 6)
        kind = self.choose.choice(("scalar",) * 3 + ("text", "alias", "flow") + nested)
        if kind == "alias" and self.anchors:
            return f" *{self.choose.choice(self.anchors)}{self.comment()}\n"
        anchor = [f"n{next(self.numbers)}"] * (self.choose.random() < 0.3)
        inner = indent + self.choose.choice(("  ", "    "))
        if kind == "table" and is_item and not anchor:
            return self.yaml_table(indent + "  ")[len(indent) + 1:]
        if kind == "table":
            text = f"{self.comment()}\n{self.yaml_table(inner)}"
            self.tables += anchor
        elif kind == "list":
            inner = inner if is_item else self.choose.choice((indent, inner))
            text = "\n" + "".join(f"{inner}-{self.yaml_value(inner, True)}" for _ in self.keys())
        elif kind == "text":
            text = f" {self.choose.choice(('|', '|-', '|+', '>', '>-'))}{self.comment()}\n{inner}one\n\n{inner}# two\n"
        elif kind == "flow":
            text = f" {{\n{inner}x: 1,{self.comment()}\n{inner}z: [a,\n{inner}b]{self.comment()}\n{inner}}}\n"
        else:
            text = f" {self.choose.choice(YAML_SCALARS)}{self.comment()}\n"
        self.anchors += anchor
        return "".join(f" &{name}" for name in anchor) + text

    def yaml_table(self, indent):
        text = f"{indent}<<: *{self.choose.choice(self.tables)}\n" if self.tables and self.choose.random() < 0.4 else ""
        for key in self.keys():
            text += f"{indent}{key}:{self.yaml_value(indent)}" + self.choose.choice(("", "", "\n", f"{indent}# between\n"))
        return text

    def yaml(self):
        first = self.yaml_table("") + "more:\n" + self.yaml_table("  ")
        self.anchors, self.tables = [], []
        return "# top\n" + first + self.choose.choice(("", "---\nsecond:\n" + self.yaml_table("  ")))

    def toml(self, path=""):
        text = "".join(f"{self.choose.choice(('', '', 'dotted.'))}{key} = {self.choose.choice(TOML_SCALARS)}"
                       f"{self.comment()}\n" for key in self.keys())
        for key in self.keys()[:2] if path.count(".") < 2 else ():
            inner = f"{path}{self.choose.choice(('', '', 'outer.'))}table-{key}"
            for header in self.choose.choice(([f"[{inner}]"], [f"[{inner}]"], [f"[[{inner}]]"] * 2)):
                text += f"\n{header}{self.comment()}\n{self.toml(inner + '.')}"
        return text

    def json(self, indent=""):
        if indent and (len(indent) > 2 or self.choose.random() < 0.5):
            return self.choose.choice(("1.0", "1e3", "-5", "null", "false", '"123456"', '"\\u00e9 é"', "{}", "[ ]"))
        brackets = self.choose.choice(("{}", "{}", "[]")) if indent else "{}"
        items = [f'"{key}": ' * (brackets == "{}") + self.json(indent + "\t") for key in self.keys()]
        gap = self.choose.choice(("", " ", f"{self.comment('//')}\n{indent}\t", f"\n{indent}\t"))
        return brackets[0] + gap + f",{gap}".join(items) + gap.removesuffix("\t") + brackets[1]

    def text(self, kind):
        text = getattr(self, kind)().removesuffix(self.choose.choice(("", "", "\n")))
        return text.replace("\n", self.choose.choice(("\n", "\r\n")))


def unshared(node):
    if isinstance(node, dict):
        return {key: unshared(value) for key, value in node.items()}
    return list(map(unshared, node)) if isinstance(node, list) else node


def parse(kind, text):
    """Returns the documents of a file."""
    if kind == "yaml":
        return unshared([document for document in yaml.safe_load_all(text) if document is not None])
    return [tomllib.loads(text) if kind == "toml" else json.loads(re.sub(r"// note \d+", "", text))]


def meaning(kind, node):
    """Makes types and order comparable. TOML's syntax decides where tables go."""
    if isinstance(node, dict):
        members = [(key, meaning(kind, value)) for key, value in node.items()]
        if kind == "toml":
            members.sort(key=lambda member: "" if isinstance(member[1], str) else member[0])
        return tuple(members)
    return [meaning(kind, item) for item in node] if isinstance(node, list) else repr(node)


def leaves(table, folder=""):
    for key, value in table.items():
        if isinstance(value, dict) and value:
            yield from leaves(value, f"{folder}{key}/")
        else:
            yield table, folder, key


def change_list(choose, node, stored):
    """Makes the same change to a part of a list, and to the JSON that Cairn has for it."""
    keys = list(range(len(node))) if isinstance(node, list) else [key for key in node if key in stored]
    key, action = (choose.choice(keys), choose.choice("iiiicarm")) if keys else (0, "a")
    if action == "i" and isinstance(node[key], list | dict):
        change_list(choose, node[key], stored[key])
        return
    value = choose.choice((7, "new", "a: b", "x\ny\n", {"k": [1, "m"], "l": {"n": 2}}, ["p", "q"]))
    for each in (node, stored):
        if action == "r":
            del each[key]
        elif action in "am" and isinstance(each, list):
            each.insert(key, each.pop() if action == "m" else value)
        else:
            each["added" if action == "a" else key] = value


def change_documents(choose, kind, documents, values):
    """Changes, adds and removes settings. Returns the same changes by name, with None for a deletion."""
    settings = [leaf for document in documents for leaf in leaves(document) if f"{leaf[1]}{leaf[2]}" in values]
    changes = {}
    for table, folder, key in choose.sample(settings, min(len(settings), choose.randint(1, 5))):
        number = next(NEW_KEYS)
        name, old, action = f"{folder}{key}", table[key], choose.choice("ccar")
        text, value = choose.choice((("42", 42), ("true", True), ("a: b #c", "a: b #c"), ('[1,{"a":"b"}]', [1, {"a": "b"}])))
        if action == "a":
            is_nested = choose.random() < 0.5
            changes[f"{folder}new{number}" + "/inner" * is_nested] = text
            (table if folder else documents[0])[f"new{number}"] = {"inner": value} if is_nested else value
        elif action == "r" and len(table) > 1:
            changes[name] = None
            del table[key]
        elif isinstance(old, list):
            stored = json.loads(values[name])
            change_list(choose, old, stored)
            changes[name] = json.dumps(stored)
        else:
            strings = [each for each in STRINGS if each not in ("true", '{"a":1}')]  # these two can end a string
            changes[name], table[key] = [choose.choice(strings)] * 2 if isinstance(old, str) else (text, value)
    return changes


def check_random_edits(folder, choose, kind, text, rounds=3):
    """Each round edits the result of the last one."""
    file = folder.home / f"app.{kind}"
    for _ in range(rounds):
        folder.sync(file.name, text, "--prune")
        assert folder.export("--template", str(file)) == text
        documents = parse(kind, text)
        changes = change_documents(choose, kind, documents, folder.values())
        folder.change(changes)
        output = folder.cairn("export", folder.prefix, "--template", file, "--output", file)
        before, text = text, file.read_bytes().decode()
        story = f"{before}\n=== {changes}\n{text}\n{output}"
        assert meaning(kind, parse(kind, text)) == meaning(kind, documents), story
        second = folder.export("--template", str(file))
        # Cairn's JSON has merged keys in another order than programs see. A copy gets it from the second export.
        assert second == text or ("<<" in before and parse(kind, second) == documents), story
        file.write_bytes(second.encode())
        assert folder.export("--template", str(file)) == second, story
        assert "\r\n" not in before or not re.search("(?<!\r)\n", text), story
