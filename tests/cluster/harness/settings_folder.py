"""A folder of values, and the commands that move settings between it and files."""
import pathlib

import cluster as harness
from commands import cairn, done, ports_of

# Each of these is something other than text in some format.
TEXTS = ("", " ", "true", "True", "NO", "on", "y", "null", "~", "010", "1.10", "1.0", "1e3", "-0", "0x1f", "1_000",
         "12:30", "2026-01-02", "9007199254740993", "0.00001", ".inf", "<<", "=", "a: b", "a\nb: c\n", "- a", "#",
         "a #b", "!tag x", "&a", "*a", "{a}", '{"a":1}', "[", "[1,]", '[{"a":1,"a":2}]', "[/**/]", "'", '"', "\\", "\0",
         "\x7f", "\x85", "\r\n", "\u2028", "\ufeff", "\uffff", "\U0001f600", "${a}", "---", "%", "@a@", "x" * 300,
         "cairn", "name", "value", "error")


class Folder:
    def __init__(self, cluster, directory, name):
        self.ports, self.client, self.prefix = ports_of(cluster), cluster.nodes[0].client(), f"{name}/"
        self.home = pathlib.Path(directory)

    def cairn(self, *words, status=0, **more):
        result = cairn(self.ports, *map(str, words), **more)
        assert result.returncode == status, result
        return (result.stdout + result.stderr).decode()

    def sync(self, file, text, *more, status=0, below=""):
        (self.home / file).write_text(text, encoding="utf-8")
        return self.cairn("sync", self.home / file, self.prefix + below, *more, status=status)

    def values(self):
        listed = self.client.get(self.prefix).json["values"]
        return {each["name"].removeprefix(self.prefix): each["value"] for each in listed}

    def export(self, *more, below=""):
        result = cairn(self.ports, "export", self.prefix + below, *more)
        assert result.returncode == 0 and all(b"warning: " in line for line in result.stderr.splitlines()), result
        return result.stdout.decode()

    def variables(self, *more, below=""):
        output = done(cairn(self.ports, "run", self.prefix + below, *more, "--", "/usr/bin/env", "-0")).decode()
        pairs = dict(line.split("=", 1) for line in output.split("\0")[:-1])
        added = pairs.items() - harness.clean_environment().items()
        return {key: value for key, value in added if not key.startswith("CAIRN_")}

    def change(self, values):
        """None deletes a value."""
        for rest, value in values.items():
            name = self.prefix + rest
            operation = {"delete": {"name": name}} if value is None else {"put": {"name": name, "value": value}}
            response = self.client.request("POST", "/v1/txn", {"operations": [operation]})
            assert response.status == 200, response

    def edit(self, file, text, values, *more, status=0):
        """Syncs a file, changes values, and exports into that file. Returns its new text, and the messages."""
        self.sync(file, text, "--prune", "--allow-empty", *more)
        self.change(values)
        output = self.cairn("export", self.prefix, "--output", self.home / file, *more, status=status)
        return (self.home / file).read_bytes().decode(), output
