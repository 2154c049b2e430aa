"""A file of settings goes into Cairn with `sync`, and comes back with `export` and `run`."""
import json
import os
import random
import subprocess

import yaml

import cluster as harness
import conda_forge
from commands import start
from settings_folder import TEXTS, Folder

APPSETTINGS = r"""{ // as Visual Studio writes it
  "Logging": {"LogLevel": {"Default": "Information", "Microsoft.AspNetCore": "Warning",},},
  "ConnectionStrings": {"Default": "Server=db;Password=a,}b", /* , */ },
  "Db": {"max-pool": 20, "Ratio": 1.10, "On": true, "None": {}, "Grün und blau": "ü\n\"x\""},
  "Hosts": ["a", "b",], "Empty": [], "Flat:Key": "x",
  "Serilog": {"WriteTo": [{"Name": "File", "Args": {"paths": [["x"], ["y", 2]]}}]},
}"""
TYPED = {"true": True, "false": False, "-5": -5, "0": 0, "0.25": 0.25, "{}": {}, "[]": [], '[1, "NO"]\n': [1, "NO"],
         '[{"a/b":[null,true,{}]},"\\u00e9"]': [{"a/b": [None, True, {}]}, "é"]}


@harness.quick
def test_a_file_is_synced_with_its_removals(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("app.yaml", "debug: true\ndb: {host: a}\n")
    folder.client.put(f"{name}/locks/a", "held")
    assert f"delete {name}/debug" in folder.sync("app.yaml", "db: {host: b}", "--prune", "--dry-run", status=4)
    assert "+ b" in folder.sync("app.yaml", "db: {host: b}\nlocks: {b: 1}", "--prune", "--exclude", "locks/", "--diff")
    assert folder.values() == {"db/host": "b", "locks/a": "held"}
    for pattern, meant in (("locks/,db/", "locks/ --exclude db/"), ("db.host", "db/host"), (f"{name}/locks/", "/locks/")):
        assert f"write --exclude {meant}" in folder.sync("app.yaml", "a: 1", "--prune", "--exclude", pattern, status=2)
    for file, text, cause in (("a.yaml", "# nothing", "--allow-empty"), ("a.json", "", "--allow-empty"),
                              ("a.yaml", "a: [", ":1: "), ("a.json", '{"error":"denied","code":3}', "error message"),
                              ("a.ndjson", '{"name":"a","value":"1"}', "cairn import")):
        assert cause in folder.sync(file, text, "--prune", status=1) and len(folder.values()) == 2
    for file, text in (("a.env", "A=0\nA=1"), ("a.properties", "A 1"), ("a.toml", "A = 1"), ("a.json", '{"A":1,}')):
        folder.sync(file, text, "--prune")
        assert folder.values() == {"A": "1"}
    assert "1 unchanged" in folder.cairn("sync", "-", name, "--format", "yaml", stdin=b"A: 1")
    folder.cairn("sync", directory, name, "--profile", "prod", status=2)
    subprocess.run(["git", "init", "-q", directory], check=True)
    (folder.home / ".gitignore").write_text(".env\n")
    assert "hunter2" not in folder.sync(".env", "A=hunter2", "--diff") and folder.values() == {"A": "hunter2"}


def random_tree(choose, depth=0):
    """Returns the values by name, and the document that they stand for."""
    values, document = {}, {}
    for key in choose.sample(TEXTS, choose.randint(1, 6)):
        if not key or "/" in key or "\0" in key:
            continue
        if depth < 3 and choose.random() < 0.3:
            below, tree = random_tree(choose, depth + 1)
            values |= {f"{key}/{rest}": value for rest, value in below.items()}
            document |= {key: tree} if below else {}
        elif text := choose.choice(choose.choice((TEXTS, list(TYPED)))):
            values[key], document[key] = text, TYPED.get(text, text)
    return values, document


def test_random_folders_go_there_and_back(cluster, directory, name):
    for seed in range(60 if harness.is_long_run else 6):
        values, document = random_tree(random.Random(seed))
        folder = Folder(cluster, directory, f"{name}-{seed}")
        lines = "".join(json.dumps({"name": folder.prefix + key, "value": value}) + "\n" for key, value in values.items())
        folder.cairn("import", stdin=lines.encode())
        for kind, parse in (("json", json.loads), ("yaml", yaml.safe_load)) if values else ():
            file = folder.home / f"{seed}.{kind}"
            folder.cairn("export", folder.prefix, "--output", file)
            text = file.read_bytes().decode()
            assert json.dumps(parse(text), sort_keys=True) == json.dumps(document, sort_keys=True), (seed, text)
            assert folder.export("--format", kind) == text
            folder.cairn("sync", file, folder.prefix, "--prune", "--dry-run")
            folder.sync(file.name, folder.export("--format", kind, "--strings"), "--prune", "--dry-run")


def test_every_text_stays_text(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    texts = {str(number): text for number, text in enumerate(TEXTS) if text != "true"}
    folder.sync("a.json", json.dumps(texts))
    assert json.loads(folder.export("--format", "json")) == yaml.safe_load(folder.export("--format", "yaml")) == texts
    folder.sync("a.json", '{"a":1,"b":true,"c":[1]}', "--prune")
    assert json.loads(folder.export("--format", "json", "--strings")) == {"a": "1", "b": "true", "c": [1]}
    assert "update" in folder.sync("a.json", '{"c":[1.0]}') and "update" in folder.sync("a.json", '{"c":["1.0"]}')


def test_an_export_replaces_its_file_or_nothing(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    file, link = folder.home / "out.json", folder.home / "link.json"
    index = folder.client.put(f"{name}/a", "1").json["index"]
    folder.client.put(f"{name}/a", "2")
    (folder.home / ".cairnignore").write_text("*.json\n")
    folder.cairn("export", name, "--output", file, "--at", index)
    assert json.loads(file.read_text()) == {"a": 1}
    file.chmod(0o640)
    link.symlink_to(file)
    folder.cairn("export", name, "--output", link, "--dry-run", status=4)
    folder.cairn("watch", f"{name}/", "--prefix", "--per-transaction", "--count", "1", "--exec",
                 f"{harness.binary} export {name} --output {link} --at $CAIRN_INDEX")
    before = file.stat()
    assert json.loads(file.read_text()) == {"a": 2} and before.st_mode & 0o777 == 0o640 and link.is_symlink()
    folder.cairn("export", name, "--output", file)
    assert "--allow-empty" in folder.cairn("export", f"{name}-typo", "--output", file, status=1)
    for more in (("--output", file), ("--dir", directory, "--prune")):
        assert "--allow-empty" in folder.cairn("export", f"{name}-typo", "--defaults", name, *more, status=1)
    for rest, value, cause in (("a/b", "1", "both a value and a folder"), ("bytes", b"\xff", "not UTF-8"),
                               ("d/" * 100 + "x", "1", "too many folders")):
        folder.client.put(f"{name}/{rest}", value)
        assert cause in folder.cairn("export", name, "--output", file, status=1)
        folder.client.delete(f"{name}/{rest}")
    assert (file.stat().st_ino, file.stat().st_mtime_ns) == (before.st_ino, before.st_mtime_ns)
    os.mkfifo(pipe := folder.home / "pipe.json")
    assert "needs a regular file" in folder.cairn("export", name, "--output", pipe, status=2)


def test_styles_name_variables_and_guard_them(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    folder.sync("a.yaml", "Db: {max-pool: 1, a.b_c: 2}\nHosts: [a, {x-y: [b]}]\nm[0].n: 3\nnone: {}\nempty: []\n"
                          "text: \"a\\nB=1\"")
    assert folder.variables("--style", "dotnet") == {"Db__max-pool": "1", "Db__a.b_c": "2", "Hosts__0": "a", "empty": "",
                                                     "Hosts__1__x-y__0": "b", "m[0].n": "3", "text": "a\nB=1"}
    assert folder.variables("--style", "spring") == {
        "DB_MAXPOOL": "1", "DB_A_B_C": "2", "HOSTS_0": "a", "EMPTY": "", "HOSTS_1_XY_0": "b", "M_0_N": "3", "TEXT": "a\nB=1",
        "SPRING_APPLICATION_JSON": '{"Db.a.b_c":"${DB_A_B_C}","Db.max-pool":"${DB_MAXPOOL}",'
                                   '"Hosts[0]":"${HOSTS_0}","Hosts[1].x-y[0]":"${HOSTS_1_XY_0}"}'}
    for style, text, cause in (("spring", "pa-th: x", "--allow PATH"), ("spring", "ld: {preload: x}", "--allow LD_PRELOAD"),
                               ("dotnet", "Path: x", "--allow Path"), ("dotnet", "CORECLR_PROFILER: x", "--allow"),
                               ("dotnet", "PATH=/tmp: x", "without ="), ("dotnet", "a: [{b=c: x}]", "without ="),
                               ("dotnet", "a_: {b: x}", "without _"), ("dotnet", "a: 1\nA: 2", "would both set"),
                               ("spring", "a: [1]\na.0: 2", "would both set"), ("spring", 'a: ["\\0"]', "NUL")):
        folder.sync("a.yaml", text, "--prune")
        assert cause in folder.cairn("run", name, "--style", style, "--", "true", status=125), text
    folder.sync("a.yaml", "a.b: 1\na: {b: 1}\nlogging.level: {ROOT: warn, org.Shop: info}", "--prune")
    assert "logging.level.org.Shop" in json.loads(folder.variables("--style", "spring")["SPRING_APPLICATION_JSON"])
    folder.sync("a.yaml", "Path: x", "--prune")
    assert folder.variables("--style", "dotnet", "--allow", "Path") == {"Path": "x"}


def test_defaults_count_unless_overridden(cluster, directory, name):
    folder = Folder(cluster, directory, name)
    for below, text in (("all", "a: 1\nb: 1\nDb.Host: 1\nhosts: [x, y]"), ("team", "b: 2"),
                        ("own", "db: {host: 3}\nhosts: [z]")):
        folder.sync("a.yaml", text, below=below)
    defaults = ("--defaults", f"{name}/all", "--defaults", f"{name}/team")
    assert folder.variables("--style", "spring", *defaults, below="own") == {
        "A": "1", "B": "2", "DB_HOST": "3", "HOSTS_0": "z"}
    folder.sync("a.properties", "hosts[0]=p", below="short")
    folder.sync("a.properties", "hosts[0]=q\nhosts[1]=r", below="long")
    for own, shared, hosts in (("short", "all", "p"), ("short", "long", "p"), ("own", "long", "z"), ("long", "own", "qr")):
        variables = folder.variables("--style", "spring", "--defaults", f"{name}/{shared}", below=own)
        assert "".join(value for key, value in sorted(variables.items()) if "HOSTS" in key) == hosts
    index = folder.client.put(f"{name}/team/b", "5").json["index"]
    assert json.loads(folder.export("--format", "json", "--at", str(index - 1), *defaults, below="own")) == {
        "a": 1, "b": 2, "Db.Host": 1, "db": {"host": 3}, "hosts": ["z"]}
    with start(folder.ports, "run", f"{name}/own", *defaults, "--restart", "--allow-empty", "--",
               "sh", "-c", 'echo "$A $DB_HOST"; exec sleep 1000') as process:
        try:
            assert process.stdout.readline() == b"1 3\n"
            for number in range(10, 20):
                folder.sync("a.yaml", f"all: {{a: {number}}}\nown: {{db: {{host: {number}}}}}")
                assert process.stdout.readline().decode() == f"{number} {number}\n"
            folder.cairn("delete", "--prefix", f"{name}/own/")
            assert process.stdout.readline() == b"19 1\n"
        finally:
            process.terminate()


@harness.long
def test_dotnet_reads_the_same_settings_in_every_way(cluster, directory, name):
    dotnet = os.path.realpath(conda_forge.program("dotnet", "dotnet", path="lib/dotnet/dotnet"))
    folder = Folder(cluster, directory, name)
    (folder.home / "show.csproj").write_text("""<Project Sdk="Microsoft.NET.Sdk.Web"><PropertyGroup>
        <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework><UseAppHost>false</UseAppHost>
        <ImplicitUsings>enable</ImplicitUsings><InvariantGlobalization>true</InvariantGlobalization>
        </PropertyGroup></Project>""")
    (folder.home / "Show.cs").write_text("""var builder = new ConfigurationBuilder();
        var settings = args.Length > 0 ? builder.AddJsonFile(args[0]) : builder.AddEnvironmentVariables();
        Console.Write(System.Text.Json.JsonSerializer.Serialize(
            settings.Build().AsEnumerable().Where(each => each.Value != null).ToDictionary()));""")
    settings = {"HOME": directory, "DOTNET_CLI_TELEMETRY_OPTOUT": "1", "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT": "1",
                "DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE": "1", "DOTNET_NOLOGO": "1",
                "DOTNET_GENERATE_ASPNET_CERTIFICATE": "0"}
    subprocess.run([dotnet, "build", directory, "-o", folder.home / "out", "--source", directory, "--disable-build-servers"],
                   env=settings, check=True, stdout=subprocess.DEVNULL)
    show = (dotnet, folder.home / "out/show.dll")

    def read(file):
        return json.loads(subprocess.check_output([*show, folder.home / file], env=settings))

    folder.sync("original.json", APPSETTINGS)
    folder.cairn("export", name, "--output", folder.home / "exported.json")
    original, variables = read("original.json"), json.loads(folder.cairn("run", name, "--style", "dotnet", "--", *show))
    assert len(original) == 15 and read("exported.json") == original
    assert {key: variables.get(key) for key in original} == original | {"Db:On": "true"}  # its JSON reader writes True


test_dotnet_reads_the_same_settings_in_every_way.deadline_seconds = 120 + conda_forge.INSTALL_TIMEOUT_S
