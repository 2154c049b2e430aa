"""A command that writes keeps values out of logs, and a new file with values is private."""
import json
import os
import pathlib
import subprocess

import cluster as harness
from commands import cairn, done, edit, endpoints, ports_of
from processes import Terminal

# No rule can recognize this secret, by its name or by its form.
UNUSUAL = "Xq7hunter"


def test_a_log_gets_names_and_no_values(cluster, directory, name):
    ports, file, value = ports_of(cluster), pathlib.Path(directory, "app.env"), f"{name}/app/UNUSUAL"

    def check(*words, stdin=b"", named="UNUSUAL"):
        """Runs the command as it is, takes that back, and runs it with --diff."""
        before = str(json.loads(done(cairn(ports, "set", value, f"{UNUSUAL}-old", "--json")))["index"])
        for more in ((), ("--diff",)):
            result = cairn(ports, *words, *more, stdin=stdin)
            output = (result.stdout + result.stderr).decode()
            assert result.returncode in (0, 4) and named in output and (UNUSUAL in output) == bool(more), result
            assert cairn(ports, "revert", name, "--to", before).returncode == 0

    file.write_text(f"UNUSUAL={UNUSUAL}-new\n")
    first = str(json.loads(done(cairn(ports, "set", value, UNUSUAL, "--json")))["index"])
    check("history", value, "--restore", first)
    for dry_run in ((), ("--dry-run",)):
        check("sync", str(file), f"{name}/app", *dry_run)
        check("copy", f"{name}/app", f"{name}/other", *dry_run)
        check("rename", f"{name}/app", f"{name}/other", *dry_run)
        check("revert", name, "--to", first, *dry_run)
    check("update", value, "-", stdin=UNUSUAL.encode())
    check("delete", value)
    check("export", f"{name}/app", "--output", str(file), "--dry-run", named="app.env")
    done(cairn(ports, "set", value, f"{UNUSUAL}-last"))
    for words in (("undo", "--last", name, "--dry-run"), ("undo", "--last", name)):
        assert UNUSUAL.encode() in done(cairn(ports, *words, "--diff"))
        assert UNUSUAL.encode() not in done(cairn(ports, *words))
    assert UNUSUAL.encode() not in done(cairn(ports, "import", str(file), f"{name}/app", "--replace", "--dry-run"))
    assert done(edit(ports, value, directory, UNUSUAL)).count(b"; previous index ") == 1
    assert UNUSUAL.encode() in done(edit(ports, value, directory, "new", "--diff"))


def test_a_transaction_prints_only_the_values_that_it_gets(cluster, name):
    ports, client = ports_of(cluster), cluster.nodes[0].client()
    client.put(f"{name}/read", "wanted")
    for more in ((), ("--json",)):
        put = {"name": name, "value": "new", "prev_index": client.put(name, UNUSUAL).json["index"]}
        body = json.dumps({"operations": [{"put": put}, {"get": {"name": f"{name}/read"}}]}).encode()
        output = done(cairn(ports, "txn", *more, stdin=body)).decode()
        assert (UNUSUAL in output) == bool(more) and json.loads(output)["results"][1]["value"] == "wanted", output


def test_errors_quote_no_values(cluster, name):
    ports = ports_of(cluster)
    done(cairn(ports, "set", name, "hunter2"))
    put = '{"operations":[{"put":{"name":"%s",%s}}]}'
    cases = [(("set", name, "two", "hunter2"), ""), (("update", name, "-hunter2"), ""),
             (("set", name, "hunter2", "--create"), ""), (("update", name, "hunter2", "--index", "1"), ""),
             (("delete", name, "--index", "1"), ""), (("lock", name, "--", "true"), ""),
             (("import", "-", name), '{"errors":{"report_to":"hunter2"}}'), (("import", "-", name), "Error: hunter2"),
             *((("txn",), put % (name, rest)) for rest in (
                 '"value":"hunter2","create":true', '"value":hunter2', '"value_base64":"hunter2!"'))]
    for kind, text in (("yaml", "a: !hunter2"), ("yaml", "a: *hunter2"), ("yaml", 'a: "hunter2'), ("json", '{"a":hunter2}'),
                       ("toml", "a = 77777777777777777777"), ("toml", "a = thunter2"), ("toml", "a = 7.7777e7777"),
                       ("env", 'A="hunter2'), ("properties", "a=hunter2\\u12")):
        cases += [((command, "-", name, "--format", kind), text) for command in ("sync", "import")]
        if kind in ("json", "toml"):
            cases.append((("set", f"{name}.{kind}", "-", "--validate"), text))
    for words, text in cases:
        result = cairn(ports, *words, stdin=text.encode())
        output = (result.stdout + result.stderr).replace(name.encode(), b"")
        assert result.returncode != 0 and b"hun" not in output and b"7777" not in output, result


def on_terminal(cluster, script):
    terminal = Terminal(cluster, f"{script}; echo finished; read")
    try:
        terminal.expect(b"finished")
        return terminal.shown.decode()
    finally:
        terminal.close()


def test_a_terminal_shows_values_and_masks_known_forms(cluster, directory, name):
    file = pathlib.Path(directory, "app.env")
    secrets = {"STRIPE_SK": "sk_live_0123hunter2", "GITHUB_PAT": "ghp_0123hunter2", "SESSION_SALT": "hunter2",
               "ALERTS": "https://hooks.slack.com/services/T0/B0/hunter2", "OWN": "cairn_hunter2" + "0" * 36,
               "DB_PASSWORD": "hunter2", "DB": "postgres://app:hunter2@db"}
    file.write_text("HOST=db1\n" + "".join(f"{key}={value}\n" for key, value in secrets.items()))
    sync = f'"$0" sync {file} {name}'
    for script in (f"CI=true {sync} --dry-run", f"CI= {sync} --dry-run --keys-only", f"CI= {sync} --dry-run | cat"):
        shown = on_terminal(cluster, script)
        assert f"create {name}/HOST" in shown and "db1" not in shown and "hunter2" not in shown, shown
    shown = on_terminal(cluster, f'export CI=; {sync}; "$0" update {name}/DB_PASSWORD hunter2; '
                                 f'for each in DB_PASSWORD DB OWN HOST; do "$0" delete {name}/$each; done')
    assert "+ db1" in shown and "): db1" in shown and "): postgres://app:••••••••@db" in shown, shown
    assert "hunter2" not in shown, shown
    assert "not an export: Error: timeout" in on_terminal(cluster, 'echo Error: timeout | CI= "$0" import')


def modes_after(cluster, directory, script):
    """Runs the script with the usual umask, and returns the permissions of all that is in the directory."""
    environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster)))
    subprocess.run(["bash", "-ec", f"umask 022; {script}", harness.binary], cwd=directory, env=environment, check=True,
                   stdout=subprocess.DEVNULL, timeout=60 * harness.slowness)
    return {str(path.relative_to(directory)): path.stat().st_mode & 0o777 for path in pathlib.Path(directory).rglob("*")}


def test_new_files_are_private(cluster, directory, name):
    done(cairn(ports_of(cluster), "set", f"{name}/tls/key", "secret"))
    for option, file, folder in (("", 0o600, 0o700), ("--use-umask", 0o644, 0o755)):
        os.mkdir(home := f"{directory}/{file}")
        modes = modes_after(cluster, home, f"""
            mkdir -p was/tls/key
            "$0" get {name}/tls/key -o got {option}
            "$0" export {name} --output new/a.yaml {option}
            "$0" export {name} --template new/a.yaml --output b.yaml {option}
            "$0" export {name} --dir above/dir {option}
            "$0" export {name} --dir was --prune {option}""")
        assert modes == {**dict.fromkeys(("got", "new/a.yaml", "b.yaml", "above/dir/tls/key", "was/tls/key"), file),
                         **dict.fromkeys(("new", "above", "above/dir", "above/dir/tls"), folder),
                         "was": 0o755, "was/tls": 0o755}, modes


def test_the_file_of_the_editor_is_private(cluster, directory, name):
    done(cairn(ports_of(cluster), "set", f"{name}/key", "secret"))
    modes = modes_after(cluster, directory, f"""
        VISUAL='keep() {{ cp -p "$1" edited; }}; keep' "$0" edit {name}/key""")
    assert modes == {"edited": 0o600}, modes


def test_existing_files_keep_their_modes(cluster, directory, name):
    done(cairn(ports_of(cluster), "set", f"{name}/key", "secret"))
    files = ("got", "redirected", "a.env", "dir/key")
    modes = modes_after(cluster, directory, f"""
        mkdir dir; echo key=old | tee {' '.join(files)}
        "$0" get {name}/key -o got; "$0" get {name}/key > redirected
        "$0" export {name} --output a.env; "$0" export {name} --dir dir""")
    assert modes == {**dict.fromkeys(files, 0o644), "dir": 0o755}, modes
    assert all("secret" in pathlib.Path(directory, file).read_text() for file in files)
