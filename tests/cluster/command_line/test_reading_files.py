"""`import` and `sync` read a file alike, and refuse a line that they would store wrongly."""
import json

from commands import cairn, ports_of
from folders import fill
from quotas import limited
from settings_folder import Folder

ON = "spring.config.activate.on-profile"


def read_by_both(folder, file, text, *more):
    """Returns the values that both commands store, and the messages of `sync`."""
    output = folder.sync(file, text, "--prune", *more)
    values = folder.values()
    folder.change(dict.fromkeys(values))
    folder.cairn("import", folder.home / file, folder.prefix, *more)
    assert folder.values() == values, text
    return values, output


def refused_by_both(folder, file, text, causes, *more):
    before = folder.values()
    for output in (folder.sync(file, text, "--prune", *more, status=1),
                   folder.cairn("import", folder.home / file, folder.prefix, "--replace", *more, status=1)):
        assert all(cause in output for cause in causes), (text, output)
    assert folder.values() == before


def test_odd_spaces_are_named(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", "db:\n  host: a\n")
    for space in "\u00a0\u2003\u200b\u202f\u3000":
        causes = (":2: ", f"(U+{ord(space):04X})")
        for file, text in (
                ("a.yaml", "db:\n__host: a\n"), ("a.yaml", "db:\n _host: a\n"), ("a.yaml", "db:\n  host:_a\n"),
                ("a.yaml", "db:\n  host_: a\n"), ("a.yaml", "db:\n  -_a\n"), ("a.yaml", "db:\n_ - a\n"),
                ("a.yaml", "db:\n- _a: 1\n"), ("a.yaml", "db:\n  {a: 1,_b: 2}\n"), ("a.yaml", "db: |\n__text\n"),
                ("a.json", '{\n__"a": 1}'), ("a.toml", "[db]\n__a = 1\n"), ("a.env", "A=1\n__B=2\n"),
                ("a.env", "A=1\nB=2_\n"), ("a.env", "A=1\nB='2'_\n"), ("a.properties", "a=1\n__b=2\n"),
                ("a.properties", "a=1\nb_=_2\n")):
            refused_by_both(folder, file, text.replace("_", space), causes)
    refused_by_both(folder, "a.yaml", "a: 1\n\ufeffb: 2\n", (":2: ", "byte order mark"))


def test_validate_finds_odd_spaces_in_a_folder(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    fill(directory, {"a.yaml": "db:\n\u00a0\u00a0host: a\n".encode()})
    assert "line 2: found a no-break space (U+00A0)" in folder.cairn("sync", directory, name, "--validate", status=1)
    assert not folder.values()


def test_odd_spaces_in_text_stay(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    text = "'_a': 1_000\nb: |\n  _x:_y\n  _z\nc: Note_:_see\n# _d\nd:\n  - '_'\n  - 5_%\ne: _x\n".replace("_", "\u00a0")
    values = read_by_both(folder, "a.yaml", text)[0]
    assert len(values) == 5 and values["\u00a0a"] == "1\u00a0000", values
    assert "5 unchanged" in folder.sync("b.yaml", folder.export("--format", "yaml"), "--prune")
    assert read_by_both(folder, "a.properties", "\\u00a0a=\u00a0")[0] == {"\u00a0a": "\u00a0"}


def test_lists_of_keys_and_values(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for pairs in ([{"key": "port", "value": "8080"}], [{"Key": "port", "Value": 8080}], [{"name": "port", "value": "8080"}],
                  [{"name": "port", "slotSetting": False, "value": "8080"}],
                  [{"key": "port", "value": "ODA4MA==", "base64": True}]):
        for file, more in (("a.json", ()), ("dump", ()), ("dump", ("--format", "json"))):
            assert read_by_both(folder, file, json.dumps(pairs, indent=2), *more)[0] == {"port": "8080"}
    for pair, cause in (({"key": "a"}, '"value" is missing'), ({"key": "a", "value": {}}, "must be a string"),
                        ({"key": "a", "value": "1", "enabled": False}, 'unknown member "enabled"')):
        refused_by_both(folder, "a.json", json.dumps([pair]), (cause,))
    temporary = [{"key": "a", "value": "1", "expiration_ttl": 600}, {"key": "b", "value": "1", "expiration": 1}]
    assert "use cairn import" in folder.sync("a.json", json.dumps(temporary), status=1)
    assert "left out 1 that have expired" in folder.cairn("import", folder.home / "a.json", name)
    assert "expire" in folder.client.get(f"{name}/a").json


def test_consul_is_known_by_its_own_members(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.cairn("import", "-", name, stdin=b'[{"key":"a","value":"MQ=="},{"key":"b","flags":0,"value":"Mg=="}]')
    folder.cairn("import", "-", name, "--format", "consul", stdin=b'[{"key":"c","value":"Mw=="}]')
    held = b'[{"Key":"d","Flags":0,"Value":"NA==","Session":"adf4238a"}]'
    assert "would become permanent" in folder.cairn("import", "-", name, stdin=held, status=1)
    assert folder.values() == {"a": "1", "b": "2", "c": "3"}


def test_jsonc(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for comment in ("// See: the wiki\n", "/*\n * Notes:\n - one\n */\n"):
        text = comment + '{\n  "name": "a",\n  "value": 1, // why\n}\n'
        assert read_by_both(folder, "a.jsonc", text)[0] == {"name": "a", "value": "1"}
        assert folder.edit("a.jsonc", text, {"value": "2"})[0] == text.replace("1", "2")
        folder.sync(".eslintrc", comment + '{\n  "rules":\n    {"semi": 1}\n}\n', "--prune")
        assert folder.values() == {"rules/semi": "1"}


def test_ini_is_named(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, text in (("a.ini", "[db]\nhost = a\n"), ("a.INI", "host=a\n"), ("a.cfg", "; note\n[db]\nhost = a\n"),
                       ("a.conf", "[db]\nhost = a\n"), ("a.properties", "[db]\nhost=a\n[cache]\nhost=b\n")):
        refused_by_both(folder, file, text, ("INI isn't supported",))


def test_lines_that_would_be_stored_wrongly(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for line, cause in ((r'B="C:\new"', "Windows path"), (r'B="\\host\temp"', "Windows path"), ("B=`a b`", "backticks"),
                        ("export B=1 C=2", "a shell"), ("export B=1;", "a shell"), ("export B=~/bin", "a shell")):
        refused_by_both(folder, "a.env", f"A=1\n{line}\n", ('a.env:2: "B": ', cause))
    refused_by_both(folder, "a.properties", "a=1\n/app/b\n2\n", (":2: ", "has no ="))
    spring = f"a: 1\n---\n{ON}: prod\na: 2\n"
    refused_by_both(folder, "a.yaml", "spring.profiles.active: dev\n" + spring, ("differ from",), "--profile", "prod")
    assert read_by_both(folder, "a.yaml", "spring.profiles.active: ${P:dev}\n" + spring, "--profile", "prod")[0]["a"] == "2"
    for command in ("import", "sync"):
        assert '"prd"' in folder.cairn(command, folder.home / "a.yaml", name, "--profile", "prd", status=1)


def test_both_commands_take_the_same_settings(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    values, output = read_by_both(folder, "a.yaml", "a: 1\nsrc/:\n")
    assert values == {"a": "1"} and 'a.yaml:2: left out "src/"' in output, output
    for export in ({"name": "a", "value": "1"}, {"header": {"revision": 3}, "kvs": [{"key": "YQ==", "value": "MQ=="}]}):
        assert "needs cairn import" in folder.sync("a.json", json.dumps(export, indent=2), "--prune", status=1)


def test_an_import_does_not_count_on_values_that_may_expire(make_cluster):
    cluster = limited(make_cluster, 400_000)
    ports = ports_of(cluster)
    assert cairn(ports, "set", "old", "x" * 100_000, "--ttl", "55s").returncode == 0
    lines = "".join(f"K{number}={'x' * 1000}\n" for number in range(300))
    result = cairn(ports, "import", "--dry-run", stdin=lines.encode())
    assert result.returncode == 1 and b"the store has only" in result.stderr, result.stderr
