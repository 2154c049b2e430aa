"""All commands read a value in the same way, let a service's own settings win, and keep secrets out of their diffs."""
import json
import pathlib
import re

import cluster as harness
from commands import start
from settings_folder import Folder

ONE_NODE_IS_ENOUGH = True
EXAMPLES = pathlib.Path(__file__).parents[2] / "browser"


def test_a_value_has_one_reading(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for example in json.loads((EXAMPLES / "readings.json").read_text()):
        setting = example["setting"]
        folder.change({"a": "[]" if isinstance(setting, list) else ""})
        folder.cairn("set", f"{name}/a", "-", "--validate", stdin=example["value"].encode())
        text = folder.export("--format", "json")
        assert repr(json.loads(text)["a"]) == repr(setting), example
        folder.sync("a.json", text, "--dry-run")
        variable = folder.variables()["A"]
        assert (variable if isinstance(setting, str) else json.loads(variable)) == setting, example
        if isinstance(setting, list):
            items = {f"a__{i}": item for i, item in enumerate(setting)}
            assert folder.variables("--style", "dotnet") == (items or {"a": ""})


def test_a_watch_follows_own_settings_and_defaults(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", "own: {a: {b: 1}}\nall: {a: 2, c: 3}", "--prune")
    export = f"{harness.binary} export {name}/own --defaults {name}/all --format env --at $CAIRN_INDEX | xargs"
    with start(folder.ports, "watch", f"{name}/own/", "--prefix", "--per-transaction", "--defaults", f"{name}/all",
               "--exec", export) as process:
        try:
            for change, line in (({}, b"A_B=1 C=3"), ({"all/c": "4"}, b"A_B=1 C=4"), ({"own/c": "5"}, b"A_B=1 C=5")):
                folder.change(change)
                assert line in process.stdout.readline()
        finally:
            process.terminate()


def test_spring_gets_exact_keys(cluster, directory, name):
    folder = Folder(cluster, directory, name)

    def exact(*words):
        script = 'printf %s "$SPRING_APPLICATION_JSON"'
        return json.loads(folder.cairn("run", name, "--style", "spring", "--", *words, "sh", "-c", script) or "{}")

    folder.sync("a.yaml", "q: {org.jobStore.isClustered: true, '[/a/**]': b}\nport: 1\nDB_HOST: a")
    assert exact() == {"q.org.jobStore.isClustered": "${Q_ORG_JOBSTORE_ISCLUSTERED}", "q[/a/**]": "${Q_A_}"}
    folder.sync("a.yaml", "max-a: 1\nmax-b: 2", "--prune")
    assert exact("env", "OPTS= -DmaxA=3") == {"max-b": "${MAXB}"}
    Folder(cluster, directory, f"{name}-inner").change({"max-a": "4", "max-c": "5", "JAVA_OPTS": "-ea -Dmax-c=6"})
    inner = (harness.binary, "run", f"{name}-inner", "--style", "spring", "--allow", "JAVA_OPTS", "--")
    assert exact(*inner) == {"max-a": "${MAXA}", "max-b": "${MAXB}"}
    folder.change({"spring/application/json": '{"maxA": [5]}'})
    assert exact() == {"maxA": [5], "max-b": "${MAXB}"}
    for own, shared in (("DB_MAXSIZE", "db.max_size"), ("db.max_size", "db.max-size"), ("DB_MAX_SIZE", "db.max-size")):
        folder.sync("a.json", json.dumps({"own": {own: "own"}, "all": {shared: "default"}}), "--prune")
        assert "default" not in folder.variables("--style", "spring", "--defaults", f"{name}/all", below="own").values()
    folder.change({f"{number}-{'x' * 4000}": "1" for number in range(20)})
    assert "too large" in folder.cairn("run", name, "--style", "spring", "--", "true", status=125)


def test_diffs_hide_what_the_dashboard_hides(make_cluster, directory):
    folder = Folder(make_cluster(1), directory, "app")
    examples = json.loads((EXAMPLES / "secrets.json").read_text())

    def shown(values):
        output = folder.sync("a.json", json.dumps(values, indent=1), "--dry-run", "--diff", status=4)
        return "\n".join(re.findall(r"(?m)^  \+ (.*)", output)).replace("\\r", "\r")

    assert "hunter2" not in shown(dict.fromkeys(examples["secret_names"], "hunter2"))
    # In a folder, the name "key" is a secret.
    assert shown(dict.fromkeys(examples["other_names"], "x")).count("x") == len(examples["other_names"]) - 1
    for text in examples["texts"]:
        assert shown({"a": re.sub("[«»]", "", text)}) == re.sub("«[^»]*»", "•" * 8, text)
    for part in examples["slow_patterns"]:
        assert shown({"a": "=" + part * (200_000 // len(part)) + "@"})


def test_env_needs_no_permission_unless_it_could_be_a_script(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.change({"env": "production"})
    assert folder.variables() == {"ENV": "production"}
    for value in ("/tmp/a", "a.sh", "$(a)", "`a`", "~a"):
        folder.change({"env": value})
        assert "--allow ENV" in folder.cairn("run", name, "--", "true", status=125)
