"""Importing JSON, YAML and TOML as one value for each setting, and the check of their syntax in other commands."""
import json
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
BROKEN = {"a.json": '{\n"pool":30,}', "a.YAML": "a: 1\nb: c: d\n", "b.yml": "a:\n\tb: 1\n", "c.yml": "a: 1\nb: *.log\n",
          "a.toml": "a = 1\na = 2\n", "b.toml": "\n[=]\n", "c.toml": "\na = [}\n", "d.toml": "\na = é\n"}


def load(cluster, directory, file, content, *more):
    """Returns the result of the command, and the imported values."""
    path = pathlib.Path(directory, file)
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    prefix = f"{os.urandom(6).hex()}/"
    result = cairn(ports_of(cluster), "import", str(path), "--prefix", prefix, *more)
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


def test_scalars_aliases_and_merge_keys(cluster, directory):
    for file, text, wanted in (
            ("a.yaml", "NO: NO\nb: 010\nc: 1.10\nd: ~\ne: 'null'\nf: ${A:b}\ng: [NO, 010, 1.10, ~, '1', !!str 2, -1e3]",
             {"NO": "NO", "b": "010", "c": "1.10", "d": "", "e": "null", "f": "${A:b}",
              "g": '["NO","010",1.10,null,"1","2",-1e3]'}),
            ("a.yaml", "a: &a {x: &one 1, t: {p: 1}}\nb: &b {x: 2, y: 2}\nc:\n  t: {q: *one}\n  <<: [*a, *b]\n'<<': [*b]",
             {"a/x": "1", "a/t/p": "1", "b/x": "2", "b/y": "2", "c/t/q": "1", "c/x": "1", "c/y": "2",
              "<<": '[{"x":2,"y":2}]'}),
            ("a.json", '{"a":1.10,"b":null,"c":-0,"d":123456789012345678901234567890,"e":[]}',
             {"a": "1.10", "b": "", "c": "-0", "d": "123456789012345678901234567890", "e": "[]"}),
            ("a.toml", "[[a]]\nx = inf\n[b]\nc = 0.1\nd = 3.0\ne = 0xff\nf = 1979-05-27T07:32:00Z\ng = '" + "." * 200 + "'",
             {"a": '[{"x":"inf"}]', "b/c": "0.1", "b/d": "3.0", "b/e": "255", "b/f": "1979-05-27T07:32:00Z",
              "b/g": "." * 200}),
            ("package.json", '{"name":"shop","version":"1.0"}', {"name": "shop", "version": "1.0"}),
            ("a.json", '{"errors":{"show":true},"port":80,"header":"x"}',
             {"errors/show": "true", "port": "80", "header": "x"}),
            ("export.json", '{"name":"a","value":"1"}', {"a": "1"}), ("a.yaml", "# nothing\n", {}), ("a.json", "{}", {})):
        result, values = load(cluster, directory, file, text)
        assert result.returncode == 0 and values == wanted, (result, values)


def test_errors_name_their_line_and_write_nothing(cluster, directory):
    laughs = "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [{f'*a{n - 1},' * 10}]\n" for n in range(1, 30))
    chain = "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [*a{n - 1}]\n" for n in range(1, 200))
    for file, text, cause in (
            *((file, text, ":2: ") for file, text in BROKEN.items() if file != "a.json"),
            ("a.json", '{\n"pool":30,,}', ":2: "), ("a.yaml", "a: 1\n---\na: 2", ':3: "a": another document'),
            ("a.yaml", "a: 1\nb: !Ref c", ":2: only the app"),
            ("a.yaml", "a: !!python/tuple [1]", "tag"),
            ("a.yaml", "a: {b: 1}\na/b: 2", ':2: "a/b": line 1 has the same name'),
            ("a.json", '{"a":1,\n"a":2}', ':2: "a": line 1'), ("a.toml", 'a.b = 1\n"a/b" = 2', ':2: "a/b": line 1'),
            ("a.yaml", "a: &a [*a]", "own anchor"), ("a.yaml", "a: {{ b }}", "can't be a key"),
            ("a.yaml", "<<: 1", "merge key"),
            ("a.yaml", BROKEN["b.yml"], "a tab"), ("a.yaml", "a: @b@", '"@" in quotes'), ("a.yaml", "- a", "cairn set"),
            ("a.yaml", b"a: 1\nb: gr\xfcn", ":2: this is not UTF-8"),
            ("a.yaml", laughs, "aliases"), ("a.yaml", chain, "nested"), ("a.yaml", "a: " + "[" * 500_000, "nested"),
            ("a.json", '{"a":' * 200_000, "nested"), ("a.toml", "a." * 500_000 + "a = 1", "nested"),
            ("a.json", json.dumps({"k" * 500_000: dict.fromkeys(range(50_000))}), "too long")):
        result, values = load(cluster, directory, file, text)
        assert result.returncode == 1 and cause in result.stderr.decode() and not values, (text[:50], result.stderr[:500])


def test_a_damaged_export_is_not_taken_for_settings(cluster, directory):
    for text in ('{"name":"a"}', '{"name":"a","value":1}', '{"name":"a","vaule":"1"}', '{"nmae":"a","value":"1"}',
                 '{"name":"a","index":5}', '{"name":"a","ttl":"1h"}', '{"name":"a","value":"1"}\n{"name":"b","val',
                 '// saved\n{"name":"a","value":"1"}', '{"a":1}\n{"name":"a","value":"1"}', '[{"key":"a","value":"eA=="}',
                 '{"key":"a","flags":0,"value":"eA=="}', '{"header":{"revision":4}}', '{"error":"denied","code":3}',
                 '{"values":[{"name":"a","value":"1","index":5}]}', cluster.nodes[0].client().get("missing").body):
        result, values = load(cluster, directory, "export.json", text)
        assert result.returncode == 1 and not values, (text, result)
    assert b"--format json" in load(cluster, directory, "a.json", '{"name":"a"}')[0].stderr
    assert load(cluster, directory, "a.json", '{"name":"a"}', "--format", "json")[1] == {"name": "a"}


def test_broken_syntax_warns_or_is_refused(cluster, directory, name):
    ports, client = ports_of(cluster), cluster.nodes[0].client()
    for number, (file, text) in enumerate((*BROKEN.items(), ("app.db", BROKEN["a.json"]))):
        folder, value = fill(f"{directory}/{number}", {file: text.encode(), "other": b"x"}), f"{name}/{number}/{file}"
        editor = {"VISUAL": f"cp {folder}/{file}", "TMPDIR": directory}
        for command in (["sync", folder, f"{name}/{number}"], ["set", value, "--file", f"{folder}/{file}"],
                        ["update", value, text], ["edit", value]):
            client.put(value, "{}\n")
            before = client.get(f"{name}/").json
            refused = cairn(ports, *command, "--validate", environment=editor)
            assert refused.returncode == 1 and b": line 2: " in refused.stderr, refused
            assert client.get(f"{name}/").json == before
            usual = cairn(ports, *command, environment=editor)
            is_sync = command[0] == "sync"
            assert (usual.returncode, b"warning" in usual.stderr) == ((1, False) if is_sync else (0, True)), usual
            assert b": line 2: " in usual.stderr, usual
            if is_sync:
                assert client.get(f"{name}/").json == before
                done(cairn(ports, *command, "--no-validate"))
                done(cairn(ports, *command))
            assert client.get(value).json["value"] == text
    assert b"hunter2" not in cairn(ports, "set", f"{name}.json", '{"password":"hunter2').stderr


def test_a_valid_file_gets_no_warning(cluster, directory, name):
    files = {f"{coding}-{file}": text.replace("\n", "\r\n").encode(coding)
             for file, text in FILES.items() for coding in ("utf-8-sig", "utf-16")}
    files |= {"documents.yaml": b"a: !Ref b\n---\n- &a [*a]\n", "empty.yaml": b"", "symbols.yaml": b"a: [:b]\n",
              "anchor.yaml": b"a: &b.c 1\n", "tab.yaml": b"a: 1\n\t\nb: 2\n", "pair.yaml": b'a: "\\ud83d\\ude00"',
              "deep.yaml": b"[" * 500 + b"]" * 500, "deep.json": b"[" * 500 + b"]" * 500, "number.json": b"1e999",
              "twice.json": b'{"a":1,"a":2}', "deep.toml": b"a." * 500 + b"a = 1", "new.toml": b"a = {\nb = 1,\n}",
              "lines.jsonl": b"{}\n{}\n", "port": b"auto", "new": b"{"}
    for file, previous in (("lines.jsonl", "{}"), ("port", "80")):
        cluster.nodes[0].client().put(f"{name}/{file}", previous)
    done(cairn(ports_of(cluster), "sync", fill(directory, files), name, "--validate"))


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
