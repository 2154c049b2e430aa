"""Importing JSON, YAML and TOML, and the check of their syntax in cairn edit. The rules are in tests/scripts/import."""
import os
import pathlib
import pty
import subprocess

import cluster as harness
from commands import cairn, done, endpoints, ports_of
from folders import fill

FILES = {
    "application.yml": "---\n# settings\ndb:\n  host: grün\n  pool.size: 20\nmotd: |\n  a\n  b\nnone: {}\nservers:\n"
                       "  - {z: 1, a: true}\n  - x\n---\n",
    "appsettings.JSON": '// settings\n{"db": {"host": "gr\\u00fcn", /* many */ "pool.size": 20},\n"motd": "a\\nb\\n",\n'
                        '"none": {}, "servers": [{"z": 1, "a": true}, "x"]}\n',
    "config.toml": 'motd = """\na\nb\n"""\nservers = [{z = 1, a = true}, "x"]\n'
                   '[db]\nhost = "grün"\n"pool.size" = 2_0\n[none]\n',
}
BROKEN = {"a.json": '{\n"pool":30,}', "app.db": '{\n"pool":30,}', "a.YAML": "a: 1\nb: c: d\n", "a.toml": "a = 1\na = 2\n"}


def load(cluster, directory, file, content):
    """Returns the result of the command, and the imported values."""
    path = pathlib.Path(directory, file)
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    prefix = f"{os.urandom(6).hex()}/"
    result = cairn(ports_of(cluster), "import", str(path), "--prefix", prefix)
    listed = cluster.nodes[0].client().get(prefix).json["values"]
    return result, {each["name"].removeprefix(prefix): each["value"] for each in listed}


@harness.quick
def test_each_format_gives_the_same_values(cluster, directory, name):
    wanted = {"db/host": "grün", "db/pool.size": "20", "motd": "a\nb\n", "none": "{}", "servers": '[{"z":1,"a":true},"x"]'}
    for (file, text), kind in zip(FILES.items(), ("yaml", "json", "toml")):
        windows = text.replace("\n", "\r\n")
        for content in (text, windows.encode("utf-8-sig"), windows.encode("utf-16")):
            result, values = load(cluster, directory, file, content)
            assert done(result) == b"imported 5 values\n" and values == wanted, (file, values)
        done(cairn(ports_of(cluster), "import", "--format", kind, "--prefix", f"{name}/{kind}", stdin=text.encode()))
        assert done(cairn(ports_of(cluster), "run", f"{name}/{kind}/", "--", "printenv", "DB_HOST")).decode() == "grün\n"


def test_edit_warns_about_broken_syntax_or_refuses_it(cluster, directory, name):
    ports, client = ports_of(cluster), cluster.nodes[0].client()
    for file, text in BROKEN.items():
        value = f"{name}/{file}"
        editor = {"VISUAL": f"cp {fill(directory, {file: text.encode()})}/{file}", "TMPDIR": directory}
        client.put(value, "{}\n")
        before = client.get(value).json
        refused = cairn(ports, "edit", value, "--validate", environment=editor)
        assert refused.returncode == 1 and b": line 2: " in refused.stderr and client.get(value).json == before, refused
        usual = cairn(ports, "edit", value, environment=editor)
        assert usual.returncode == 0 and b"warning" in usual.stderr and b": line 2: " in usual.stderr, usual
        assert client.get(value).json["value"] == text


def test_edit_offers_to_edit_again_in_a_terminal(cluster, directory, name):
    client = cluster.nodes[0].client()
    # The first call breaks the text, and the second mends it.
    environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster)), TMPDIR=directory,
                                            VISUAL="sed -i -e 's/,]/]/' -e 's/1/2,/'")
    for reply, more, status, stored in ((b"\n", [], 0, "[2]"), (b"n\n", [], 0, "[2,]"), (b"\x04", [], 1, "[1]"),
                                        (b"n\n", ["--validate"], 1, "[1]")):
        client.put(name, "[1]")
        user, terminal = pty.openpty()
        os.write(user, reply)
        result = subprocess.run([harness.binary, "edit", name, *more], stdin=terminal, stderr=terminal,
                                stdout=subprocess.PIPE,
                                env=environment, check=False, timeout=60)
        assert (result.returncode, client.get(name).json["value"]) == (status, stored), reply
        os.close(user)
        os.close(terminal)
