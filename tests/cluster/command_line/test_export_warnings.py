"""An export changes nothing for other readers without a word."""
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


def test_a_change_of_a_shared_document_names_whom_it_reaches(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for file, line in (("a.yaml", "---"), ("a.properties", "#---")):
        text = f"a: 1\nb: 2\n{line}\n{ON}: prod\nb: 3\n{line}\n{ON}: dev | test\nc: 4\n"
        output = folder.edit(file, text, {"a": "5", "b": "6"}, "--profile", "prod")[1]
        assert named(output, "shared document") == ["a", "default", "dev", "test"], output
        assert "warning" not in folder.edit(file, text, {"b": "6"}, "--profile", "prod")[1]
        output = folder.cairn("export", name, "--output", folder.home / file)
        assert named(output, "add --profile") == ["b", "default", "dev", "test"], output
        assert "warning" not in folder.edit(file, f"{ON}: prod\nb: 3\n", {"b": "6"}, "--profile", "prod")[1]


def test_a_new_variable_in_a_compose_file_is_named(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    before = "services:\n  db:\n    image: a:${TAG}\n    user: a\n    command: [$A]\n    price: x\n    home: $HOME\n"
    changes = {"image": "b:${TAG}", "user": "pa$word", "command": '["$A","\\u0024A"]', "price": "$$a 5$ $1"}
    for file in ("compose.yaml", "stack.yml"):
        text, output = folder.edit(file, before, {f"services/db/{key}": value for key, value in changes.items()})
        assert "user: pa$word" in text and named(output, "Compose") == ["services/db/command", "services/db/user"], output
        assert "warning" not in folder.cairn("export", name, "--output", folder.home / file)
    assert "warning" not in folder.edit("composer.yaml", "a: x # c\n", {"a": "pa$word"})[1]
