"""An export gives other readers the right settings, or writes nothing."""
import re

import yaml

from settings_folder import Folder

ON = "spring.config.activate.on-profile"
POOL = '<%= ENV.fetch("X") { 5 } %>'
DEFAULT = f"""default: &default
  pool: {POOL}
  user: '<%= ENV["A"] || ''a'' %>'
  password:
  hosts:
    - <%= ENV["B"] %>
  note: >-
      <%= "a" %>
      b
"""


def named(output, phrase):
    """Returns the names in the warning with this phrase, without the test's folder."""
    lines = [line for line in output.splitlines() if "warning" in line and phrase in line]
    return [name.partition("/")[2] or name for line in lines for name in re.findall(r'"(.*?)"', line)]


def test_a_text_that_only_resembles_a_number_gets_quotes(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, line, texts in (("a.yaml", "a: ", ("12:30", "0b12", "1e+-")), ("a.toml", "a = ", ("010", "1 # c", "9" * 30))):
        for each in texts:
            assert folder.edit(file, f"{line}1 # c\n", {"a": each})[0] == f'{line}"{each}" # c\n'


def test_numbers_and_dates_keep_their_spelling(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    respelled = {"1e-4": "1.0e-4", "1.0e3": "1.0e+3"}  # for YAML 1.1
    for each in (*respelled, "08", "0o17", "-.5", "1.0e-4", "0.09", "0x1e8", "-.inf", "010", "1_000"):
        text = folder.edit("a.yaml", "a: 0.001 # c\n", {"a": each})[0]
        assert text == f"a: {respelled.get(each, each)} # c\n"
        folder.sync("a.yaml", text, "--dry-run")
    for each in ("2021-01-01 10:00:00Z", "2021-01-01T10:00:00.500+00:00", "10:00:00"):
        text, output = folder.edit("a.toml", "a = 2020-01-01 # c\n", {"a": each})
        assert text == f"a = {each} # c\n" and "warning" not in output, output
        folder.sync("a.toml", text, "--dry-run")


def test_a_second_export_leaves_a_moved_table_alone(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    text = folder.edit("a.toml", "[[a]] # c\n[a.b]\nc = 1.50 # d\n", {"a": '[{"b":{"c":1.5},"e":2}]'})[0]
    assert text == "[[a]] # c\ne = 2\n[a.b]\nc = 1.50 # d\n" == folder.export("--template", str(folder.home / "a.toml"))


def test_strings_quotes_unchanged_settings_too(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, before, after in (
            ("a.yaml", "a: &x 1 # c\nb: True\nc: *x\nd: text\ne: [1]\nf:\nown: 2\n",
             'a: &x "1" # c\nb: "True"\nc: *x\nd: text\ne: [1]\nf:\nown: 2\n'),
            ("a.toml", "a = 1 # c\nown = 2\n", 'a = "1" # c\nown = 2\n'),
            ("a.json", '{"own": 2, "a": true} // c', '{"own": 2, "a": "true"} // c')):
        folder.sync(file, before, "--prune")
        for _ in range(2):
            output = folder.cairn("export", name, "--output", folder.home / file, "--strings", "--exclude", "own")
            assert (folder.home / file).read_text() == after and "warning" not in output, output


def test_a_copied_scalar_keeps_its_bytes(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    others = "more: &more\n  port: 1\ndevelopment:\n  <<: *default\n  database: a\ntest:\n  <<: [*default, *more] # both\n"
    text, output = folder.edit("database.yml", DEFAULT + others, {"default/host": "db"})
    assert named(output, "the merge") == ["<<", "<<"] and '"development/<<", "test/<<"' in output, output
    for line in DEFAULT.splitlines()[1:]:
        assert len(re.findall(rf"(?m)^[ -]*{re.escape(line.strip(' -'))}-?$", text)) == 3, (line, text)
    expected = yaml.safe_load(DEFAULT + others)
    expected["default"]["host"] = "db"
    assert yaml.safe_load(text) == expected and "# both" in text
    text, output = folder.edit("database.yml", DEFAULT + others, {"default/pool": "7"})
    assert text.count(f"  pool: {POOL}\n") == 2 and "the merge" not in output, text
    assert folder.edit("a.yaml", f"a: &x {POOL}\nb: *x\n", {"a": "x"})[0] == f"a: &x x\nb: {POOL}\n"
    before, other = f"a: &x\n  pool: {POOL}\nb: {{<<: *x}}\n", POOL.replace("5", "9")
    assert folder.edit("a.yaml", before, {"a/pool": other})[0] == f"a: &x\n  pool: {other}\nb: {{<<: *x, pool: '{POOL}'}}\n"


def refusal(folder, file, text, values, *more):
    """Returns the message of an export that must fail, and leave the file alone."""
    after, output = folder.edit(file, text, values, *more, status=1)
    assert after == text
    return output


def test_an_export_keeps_a_file_that_it_cannot_read(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.change({"a": "1"})
    for file, text in (("a.yaml", "bucket: !Ref Bucket\n"), ("a.json", "{"), ("a.toml", "a ="), ("a.env", "source b\n")):
        (path := folder.home / file).write_text(text)
        for more in ((), ("--dry-run",)):
            assert "delete it first" in folder.cairn("export", name, "--output", path, *more, status=1)
        assert path.read_text() == text
    (template := folder.home / "template.yaml").write_text("a: 0 # c\n")
    words = ("export", name, "--template", template, "--output", folder.home / "a.yaml")
    assert "aren't compared" in folder.cairn(*words, "--dry-run", "--diff", status=4)
    folder.cairn(*words)
    assert (folder.home / "a.yaml").read_text() == "a: 1 # c\n"


def test_a_change_for_one_profile_reaches_no_other(cluster, directory, name):
    folder, prod = Folder(cluster, directory, name), ("--profile", "prod")
    for file, line, added in (("a.yaml", "---", "a: 5\n"), ("a.properties", "#---", "a=5\n")):
        text = f"a: 1\nb: 2\n{line}\n{ON}: prod\nb: 3\n{line}\n{ON}: dev | test\nc: 4\n"
        after, output = folder.edit(file, text, {"a": "5", "b": "6"}, *prod)
        assert after == text.replace("b: 3\n", f"b: 6\n{added}") and "warning" not in output, after
        folder.sync(file, after, *prod, "--prune", "--dry-run")
        folder.cairn("export", name, "--output", folder.home / file, *prod, "--dry-run")
        assert 'the profiles "default", "dev", "test"' in refusal(folder, file, text, {"a": None}, *prod)
        assert 'the profile "test"' in refusal(folder, file, text, {"c": "5"}, "--profile", "dev")
        for more in (prod, ()):
            folder.sync(file, text, "--prune", *more)
            folder.change({"a": "5"})
            folder.cairn("export", name, "--output", folder.home / file, "--allow-shared", *more)
            assert (folder.home / file).read_text() == text.replace("a: 1", "a: 5")
        assert "--profile" in refusal(folder, file, text, {"a": "5"})
        assert "would also reach" not in refusal(folder, file, f"{ON}: prod\nb: 3\n{line}\na: 1\n{line}\n{ON}: dev\n",
                                                 {"a": "5"}, *prod)  # the shared document comes last, and wins
        assert folder.edit(file, f"{ON}: prod\nb: 3\n", {"b": "6"}, *prod)[0] == f"{ON}: prod\nb: 6\n"


def test_a_profile_overrides_maps_and_whole_lists(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    maps = f"db:\n  url: a\n  pin: x\nlabels: {{}}\ncors:\n  '[/a]': b\n---\n{ON}: prod\n"
    items = f"l[0]=a\nl[1]=b\n#---\n{ON}=prod\n"
    for file, text, values, added in (
            ("a.yaml", maps, {"db/url": "b", "db/pin": "12", "db/new": "1"}, 'db:\n  new: 1\n  pin: "12"\n  url: b\n'),
            ("a.yaml", maps, {"labels": None, "labels/a": "b"}, "labels:\n  a: b\n"),
            ("a.properties", items, {"l[1]": "c"}, "l[0]=a\nl[1]=c\n"),
            ("a.properties", items, {"l[2]": "c"}, "l[0]=a\nl[1]=b\nl[2]=c\n"),
            ("a.properties", items, {"l[1]": None}, "l[0]=a\n")):
        assert folder.edit(file, text, values, "--profile", "prod")[0] == text + added
        folder.sync(file, text + added, "--profile", "prod", "--prune", "--dry-run")
    assert "part of a key" in refusal(folder, "a.yaml", maps, {"cors/[/a]": "c"}, "--profile", "prod")


def test_a_value_adds_no_variable_to_a_compose_file(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    before = "services:\n  db:\n    image: a:${TAG}\n    user: a\n    command: [$A]\n    home: $HOME\n"
    for file in ("compose.yaml", "stack.yml"):
        for key, value in (("user", "pa$word"), ("command", '["$A","\\u0024B"]')):
            output = refusal(folder, file, before, {f"services/db/{key}": value})
            assert f'services/db/{key}"' in output and "$$" in output and "word" not in output, output
        folder.cairn("export", name, "--output", folder.home / file, "--allow-placeholders")
        text = folder.edit(file, before, {"services/db/image": "b:${TAG}", "services/db/user": "pa$$word"})[0]
        assert text == before.replace("a:${", "b:${").replace("user: a", "user: pa$$word")
        folder.sync(file, text, "--prune", "--dry-run")
    assert folder.edit("composer.yaml", "a: x # c\n", {"a": "pa$word"})[0] == "a: pa$word # c\n"


def test_an_env_file_has_only_spellings_that_all_readers_agree_on(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for value in ("C:\\my dir\\", "a\\\\b", "${A}", "it's $5", "'\"", "a\r\nb"):
        assert "--compose-quoting" in refusal(folder, "a.env", "A=1 # c\n", {"A": value})
        folder.cairn("export", name, "--output", folder.home / "a.env", "--compose-quoting")
        folder.cairn("sync", folder.home / "a.env", name, "--dry-run")
    lines = "it's\nADMIN=true\n"
    folder.change({"A": "C:\\my dir\\", "B": lines})
    for more in ((), ("--compose-quoting",)):
        assert "ADMIN" not in folder.cairn("export", name, "--format", "env", *more, status=1)
    for value in (lines, "it's"):
        assert "python-dotenv" in refusal(folder, "a.env", 'A="a\\\\"\nB=1\n', {"B": value})
    refusal(folder, "a.env", "A='a\\'\nB=1\n", {"B": "a\nADMIN=true\n"})


def test_a_placeholder_of_an_env_file_stays_one(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for old, value, new in (("${H}/a", "${H}/b c", '"${H}/b c"'), ('"$H/a"', "$H/b", '"$H/b"'),
                            ("a", "pa$word", "'pa$word'"), ("'$H/a'", "$H/b", "'$H/b'")):
        assert folder.edit("a.env", f"A={old} # c\n", {"A": value})[0] == f"A={new} # c\n"
        folder.cairn("sync", folder.home / "a.env", name, "--dry-run")
    for value in ("${H}$B", "pa$word", "${H}${H:-a}"):
        assert "--allow-placeholders" in refusal(folder, "a.env", "A=${H}\n", {"A": value})
    for value in ("${H}$(a)", "${H}`a`", '${H}"\nB=1'):
        assert "by hand" in refusal(folder, "a.env", "A=${H}\n", {"A": value})


def test_an_export_guesses_no_keys(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for key in ("paths//a/v2/get", "paths//b/post/id", "new//c"):
        assert "part of a key" in refusal(folder, "a.yaml", "paths:\n  /a:\n    get: 1\n", {key: "2"})
    assert "part of a key" in folder.cairn("export", name, "--format", "json", status=1)
    assert "with dots" in refusal(folder, "a.properties", "a=1\n", {"db/host": "b"})
    assert folder.edit("a.properties", "a/b=1\n", {"c/d": "2"})[0] == "a/b=1\nc/d=2\n"


def test_a_misspelled_folder_prints_no_settings(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.change({"a": "1"})
    for words in ((f"{name}-typo",), (f"{name}-typo", "--defaults", name), (name, "--defaults", f"{name}-typo")):
        assert "-typo" in folder.cairn("export", *words, "--format", "json", status=1)
        folder.cairn("export", *words, "--format", "json", "--allow-empty")
