"""A command that writes keeps values out of logs, and a new file with values is private."""
import pathlib
import subprocess

import cluster as harness
from commands import cairn, done, edit, endpoints, ports_of
from processes import Terminal

# No rule can recognize this secret, by its name or by its form.
UNUSUAL = "Xq7hunter"


def test_edit_and_lock_keep_values_out_of_logs(cluster, directory, name):
    ports = ports_of(cluster)
    done(cairn(ports, "set", name, "old"))
    assert done(edit(ports, name, directory, UNUSUAL)).count(b"; previous index ") == 1
    result = cairn(ports, "lock", name, "--", "true")
    assert result.returncode != 0 and UNUSUAL.encode() not in result.stdout + result.stderr, result
    assert UNUSUAL.encode() in done(edit(ports, name, directory, "new", "--diff"))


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
