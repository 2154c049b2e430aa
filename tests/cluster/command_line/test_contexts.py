"""cairn context, whoami, and tokens by name."""
import concurrent.futures
import json
import os
import pathlib
import subprocess

import cluster as harness
import stores
from stand_in import StandIn

OWN, OTHER = "o" * 40, "x" * 40


def cairn(home, line, status=0, cwd="/", **variables):
    result = subprocess.run(
        [os.path.abspath(harness.binary), *line.split()], capture_output=True, text=True, cwd=cwd, stdin=subprocess.DEVNULL,
        env=harness.clean_environment(XDG_CONFIG_HOME=home, **variables), timeout=30 * harness.slowness)
    assert result.returncode == status, result
    return result


def add(home, name, port, token, more=""):
    path = pathlib.Path(home, name + ".token")
    path.touch(0o600)
    path.write_text(token)
    cairn(home, f"context add {name} --endpoint 127.0.0.1:{port} --token-file {path.name} {more}", cwd=home)


def test_credentials_never_mix(directory):
    seen = []

    def node(label):
        def respond(request):
            seen.append((label, request.headers["Authorization"].split()[1], request.path.partition("store=")[2]))
            request.answer(200, {"node": 1, "leader": 1, "members": [{"id": 1}, {"id": 2, "http": elsewhere}]})
        return StandIn(respond)

    def goes_to(line, status=0, **variables):
        seen.clear()
        cairn(directory, line, status, CAIRN_TOKEN=OTHER, **variables)
        return set(seen)

    with node("prod") as prod, node("other") as other:
        elsewhere = f"127.0.0.1:{other.port}"
        add(directory, "prod", prod.port, OWN, "--store shop")
        ours, theirs = {("prod", OWN, "shop")}, {("other", OTHER, "")}
        assert goes_to("--context prod get a", CAIRN_ENDPOINT=elsewhere, CAIRN_STORE="blog") == ours
        assert goes_to("get a", CAIRN_CONTEXT="prod", CAIRN_ENDPOINT=elsewhere) == ours
        assert goes_to(f"get a --context prod --endpoint 127.0.0.1:{prod.port}") == ours
        assert goes_to(f"get a --context prod --endpoint {elsewhere}", 2) == set()
        assert goes_to("get a --context typo", 2, CAIRN_ENDPOINT=elsewhere) == set()
        assert goes_to(f"get a --endpoint {elsewhere}", CAIRN_CONTEXT="prod") == theirs
        cairn(directory, "context use prod")
        assert goes_to("get a") == goes_to("status") == goes_to("complete get a", 5) == ours
        assert goes_to("get a", CAIRN_ENDPOINT=elsewhere) == goes_to(f"get a --endpoint {elsewhere}") == theirs
        assert goes_to("get a", CAIRN_STORE="blog") == {("prod", OWN, "blog")}
        assert goes_to("get a --context prod --store blog") == {("prod", OWN, "blog")}
        assert "ignoring CAIRN_TOKEN" in cairn(directory, "get a", CAIRN_TOKEN=OTHER).stderr
        assert goes_to("get a", CAIRN_CONTEXT="prod", CAIRN_STORE="blog") == {("prod", OWN, "blog")}
        assert goes_to("set a 1", 2) == goes_to("delete a", 2, CAIRN_CONTEXT="prod") == set()
        cairn(directory, "set a 1 --curl", CAIRN_TOKEN=OWN)
        path = pathlib.Path(directory, "cairn/contexts.toml")
        for old, new in ((directory, "~"), ("~", "..")):
            path.write_text(path.read_text().replace(old, new))
            seen.clear()
            cairn(directory, f"get a --endpoint http://127.0.0.1:{prod.port}", HOME=directory)
            assert seen == [("prod", OWN, "")]
        cairn(directory, "context use --none")
        assert '"../prod.token"' in path.read_text() and "127.0.0.1:8080" in cairn(directory, "get a --curl").stdout


def test_a_nested_command_has_the_same_target(make_cluster, directory):
    def nested(outer, inner="get where", before="", **variables):
        script.write_text(f"cd /; {before} {program} {inner}")
        return cairn(directory, f"lock L {outer} -- /bin/sh {script}", cwd=directory, **variables).stdout.strip()

    program, script = os.path.abspath(harness.binary), pathlib.Path(directory, "script")
    clusters = {name: make_cluster(1).require_tokens() for name in ("production", "staging")}
    for name, cluster in clusters.items():
        add(directory, name, cluster.nodes[0].http_port, cluster.token)
        stores.create(cluster, "shop")
        for store in ("default", "shop"):
            cairn(directory, f"set where {name}-{store} --context {name} --store {store}")
    production, staging = (f"127.0.0.1:{cluster.nodes[0].http_port}" for cluster in clusters.values())
    variables = {"CAIRN_ENDPOINT": production, "CAIRN_TOKEN": clusters["production"].token, "CAIRN_STORE": "shop"}
    cairn(directory, "context use production")
    assert nested("--context staging", **variables) == "staging-default"
    assert nested("--context staging --store shop", f"lock M -- {program} get where") == "staging-shop"
    assert nested(f"--endpoint {staging} --token-file staging.token", **variables) == "staging-shop"
    assert nested("--store default", **variables) == "production-default"
    assert nested("--context staging", before="CAIRN_STORE=shop") == "staging-shop"
    assert nested("--context staging --store shop", "get where --context production") == "production-default"
    assert nested("--context staging", before="CAIRN_CONTEXT=production", CAIRN_CONTEXT="production") == "production-default"
    cairn(directory, "set app/a 1")
    assert "has other credentials" in cairn(directory, f"run app/ -- {program} set a 1", 2, CAIRN_TOKEN=OTHER).stderr
    assert nested("", before=f"env -i XDG_CONFIG_HOME={directory} {program} context use staging > /dev/null &&") \
        == "production-default"
    assert "pass --context" in cairn(directory, f"lock L -- {program} context use production", 2).stderr


def test_a_choice_that_a_variable_would_override_is_refused(directory):
    add(directory, "staging", 1, OWN)
    for line, variable, value in (("staging", "CAIRN_ENDPOINT", "127.0.0.1:2"), ("staging", "CAIRN_CONTEXT", "production"),
                                  ("--none", "CAIRN_CONTEXT", "staging")):
        assert f"{variable} would override" in cairn(directory, f"context use {line}", 2, **{variable: value}).stderr
        assert "127.0.0.1:8080" in cairn(directory, "get a --curl").stdout
    cairn(directory, "context use staging", CAIRN_CONTEXT="staging")
    cairn(directory, "context use --none", CAIRN_ENDPOINT="127.0.0.1:2")


def test_the_file_of_contexts(directory):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: add(directory, name, 1, OWN), ("a", "b", "c.d", 'é"')))
    path = pathlib.Path(directory, "cairn/contexts.toml")
    assert OWN not in path.read_text() and f"{directory}/a.token" in path.read_text()
    for line, status in (("use b", 0), ("add b --endpoint h:2", 1), ("add b --endpoint h:2 --replace", 0), ("delete a", 0),
                         ("delete a", 3), ("use a", 3), ("add x", 2), ("add x --endpoint h:2 --ca /dev/stdin", 2),
                         (f"add x --endpoint h:2 --token-file {directory}/a.token", 2)):
        cairn(directory, "context " + line, status)
    listed = [json.loads(line) for line in cairn(directory, "context list --json").stdout.splitlines()]
    assert len(listed) == 3 and listed[0] == {"name": "b", "current": True, "endpoints": ["h:2"]}, listed
    assert cairn(directory, "complete get --context c").stdout.startswith("c.d\t")
    cairn(directory, "context delete b")
    assert "127.0.0.1:8080" in cairn(directory, "get a --curl").stdout
    for text in ("[", "current = 1", "[contexts.a]", '[contexts.a]\nendpoints = ["h:1"]\nstoer = "x"'):
        path.write_text(text)
        assert "contexts.toml: line " in cairn(directory, "get a --curl", 2).stderr
        cairn(directory, "get a --curl --endpoint h:1")
        cairn(directory, "context add x --endpoint h:1", 1)
        assert path.read_text() == text


@harness.quick
def test_commands_say_where_they_are(make_cluster, directory):
    cluster = make_cluster(1, options=("--cluster-name", "Production")).require_tokens()
    stores.create(cluster, "shop")
    port = cluster.nodes[0].http_port
    add(directory, "admin", port, cluster.token)
    tokens = "--context admin --store shop token"
    add(directory, "team", port, cairn(directory, f"{tokens} create ci --write app/").stdout)
    cairn(directory, "context use team")
    assert cairn(directory, "set app/a 1").stderr == "cairn: context team, store shop\n"
    assert cairn(directory, "set a 1 --context admin").stderr == "cairn: context admin, store default\n"
    assert cairn(directory, "get app/a").stderr == cairn(directory, "undo --last --dry-run").stderr == ""
    assert "ignoring CAIRN_STORE" in cairn(directory, "get a --context admin", CAIRN_STORE="shop").stderr
    me = json.loads(cairn(directory, "whoami --json").stdout)
    assert (me["context"], me["cluster_name"], me["store"], me["token"]["name"]) == ("team", "Production", "shop", "ci"), me
    assert 'write "app/"' in cairn(directory, "whoami").stdout and "Production" in cairn(directory, "status").stdout
    assert "app/" in cairn(directory, "list", 1).stderr

    second = json.loads(cairn(directory, f"{tokens} create ci --read x --json").stdout)["id"]
    assert second in cairn(directory, f"{tokens} revoke ci", 1).stderr
    for operand, status in ((second, 0), ("ci", 0), ("ci", 3)):
        cairn(directory, f"{tokens} revoke {operand}", status)
    assert "context team" in cairn(directory, "whoami", 1).stderr
