"""sync and export --dir leave alone what git ignores, and what a checkout lacks."""
import os
import pathlib
import subprocess

import cluster as harness
import plans
from commands import cairn, done
from folders import files_in, fill, prepare, refused

ONE_NODE_IS_ENOUGH = True
AUTHOR = ("-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "protocol.file.allow=always")


def git(directory, *words):
    environment = {**os.environ, "GIT_CONFIG_GLOBAL": "/dev/null", "XDG_CONFIG_HOME": "/dev/null"}
    subprocess.run(["git", "-C", directory, *AUTHOR, *words], capture_output=True, check=True, env=environment)


def repository(directory, files):
    git(fill(directory, files), "init", "-q")
    return pathlib.Path(directory)


@harness.quick
def test_sync_leaves_out_what_git_ignores(cluster, name, directory):
    client, ports = prepare(cluster)
    top = repository(directory, {".gitignore": b"*.local\ncache/\nlogs/\n", "conf/.env.local": b"hunter2", "conf/a": b"1",
                                 "conf/tracked.local": b"shown", "conf/logs/kept": b"2", "conf/logs/new": b"hunter2",
                                 "conf/cache/broken.json": b"{"})
    (top / "conf/link").symlink_to(".env.local")
    os.mkfifo(top / "conf/cache/pipe")
    git(top, "add", "-f", "conf/tracked.local", "conf/logs/kept")
    plans.write(client, {f"{name}/old.local": "hunter2", f"{name}/gone": ""})
    sync = ("sync", top / "conf", name, "--prune", "--diff")
    result = cairn(ports, *sync)
    refused(result, 'git ignores: ".env.local", "cache", "link", "logs/new"', 'git ignores: "old.local"', status=0)
    assert plans.contents(client, f"{name}/") == {
        "a": "1", "tracked.local": "shown", "logs/kept": "2", "old.local": "hunter2"}
    assert cairn(ports, *sync, "--dry-run").returncode == 0
    shown = done(cairn(ports, *sync, "--include-ignored", "--exclude", "cache"))
    assert b"hunter2" not in shown and set(plans.contents(client, f"{name}/")) == {
        "a", "tracked.local", "logs/kept", "logs/new", ".env.local", "link"}


def test_a_folder_that_is_ignored_as_a_whole_is_synced_and_exported(cluster, name, directory):
    client, ports = prepare(cluster)
    for number, files in enumerate(({".gitignore": b"dist/\n"}, {".gitignore": b"dist/*\n!.gitkeep\n", "dist/.gitkeep": b""},
                                    {"dist/.gitignore": b"*\n"})):
        top, folder = repository(f"{directory}/{number}", {**files, "dist/a/b": b"1", "dist/c": b"2"}), f"{name}/{number}/"
        fill(top, {".git/info/exclude": b"*.key\na/\n", "dist/only.key": b"hunter2"})
        refused(cairn(ports, "sync", top / "dist", folder), 'ignores: "only.key"\n', status=0)
        assert plans.contents(client, folder).keys() - {".gitkeep", ".gitignore"} == {"a/b", "c"}
        fill(top, {"dist/unknown": b"mine"})
        plans.write(client, {folder + "a/b": "new", folder + "c": None})
        refused(cairn(ports, "export", folder, "--dir", top / "dist", "--prune"), '"only.key", "unknown"', status=0)
        assert (top / "dist/a/b").read_text() == "new" and not (top / "dist/c").exists()


def test_a_folder_of_secrets_is_no_build_output(cluster, name, directory):
    client, ports = prepare(cluster)
    for number, (files, synced) in enumerate((({".gitignore": b".env\n"}, set()),
                                              ({".gitignore": b"*\n!*/\n!*.yaml\n", "conf/a.yaml": b"a: 1"}, {"a.yaml"}))):
        top = repository(f"{directory}/{number}", {**files, "conf/.env": b"hunter2"})
        refused(cairn(ports, "sync", top / "conf", f"{name}/{number}"), ': ".env"', status=0 if synced else 1)
        assert plans.contents(client, f"{name}/{number}/").keys() == synced


def test_export_keeps_the_files_that_git_cannot_restore(cluster, name, directory):
    client, ports = prepare(cluster)
    files = {"private.key": b"hunter2", "keys/only.key": b"hunter2", "db.key": b"hunter2", "same.key": b"x", "plain": b"x",
             ".gitignore": b"*.key\n"}
    out = repository(directory, {f"conf/{rest}": files[rest] for rest in files}) / "conf"
    plans.write(client, {f"{name}/db.key": "new", f"{name}/same.key": "x", f"{name}/new.key": "x"})
    export = ("export", name, "--dir", out, "--prune")
    for more in (("--dry-run",), ()):
        refused(cairn(ports, *export, *more), 'git ignores "db.key"', "no file was changed")
    assert files_in(out) == files
    refused(cairn(ports, *export, environment={"PATH": "/none"}), "whether git tracks")
    (out / "db.key").unlink()
    for rotated in ("old", "new"):
        plans.write(client, {f"{name}/db.key": rotated})
        refused(cairn(ports, *export), '".gitignore", "keys/only.key", "private.key"', status=0)
    assert files_in(out).keys() == files.keys() - {"plain"} | {"new.key"}
    plans.write(client, {f"{name}/.gitignore": ""})
    refused(cairn(ports, *export), '".gitignore" protects files')
    plans.write(client, {f"{name}/.gitignore": None})
    done(cairn(ports, *export, "--include-ignored"))
    assert files_in(out) == {"db.key": b"new", "same.key": b"x", "new.key": b"x"}


def test_prune_refuses_a_submodule_that_is_not_checked_out(cluster, name, directory):
    client, ports = prepare(cluster)
    shared, top = (repository(f"{directory}/{each}", files) for each, files in (("shared", {"b/c": b"1"}),
                                                                                ("top", {"conf/a": b"1"})))
    git(shared, "add", ".")
    git(shared, "commit", "-m", "first")
    git(top, "submodule", "add", shared, "conf/my shared")
    git(top, "add", ".")
    git(top, "commit", "-m", "first")
    done(cairn(ports, "sync", top / "conf", name))
    git(directory, "clone", "top", "clone")
    sync = ("sync", f"{directory}/clone/conf", name, "--prune")
    refused(cairn(ports, *sync), 'submodule "my shared"', "nothing was changed")
    os.rmdir(f"{directory}/clone/conf/my shared")
    refused(cairn(ports, *sync, environment={"PATH": "/none"}), 'submodule "my shared"')
    done(cairn(ports, *sync, "--exclude", "my shared/"))
    assert plans.contents(client, f"{name}/") == {"a": "1", "my shared/b/c": "1"}
    git(f"{directory}/clone", "rm", "conf/my shared")
    done(cairn(ports, *sync))
    assert plans.contents(client, f"{name}/") == {"a": "1"}


def test_a_sparse_or_linked_work_tree_loses_and_leaks_nothing(cluster, name, directory):
    client, ports = prepare(cluster)
    top = repository(f"{directory}/top", {"a/x": b"1", "b/y": b"2"})
    for words in (("add", "."), ("commit", "-m", "first"), ("worktree", "add", "../linked")):
        git(top, *words)
    done(cairn(ports, "sync", top, name))
    git(top, "sparse-checkout", "set", "a")
    refused(cairn(ports, "sync", top, name, "--prune"), 'sparse checkout lacks "b/y"')
    fill(directory, {"top/.git/info/exclude": b"secret\n", "linked/secret": b"hunter2"})
    refused(cairn(ports, "sync", f"{directory}/linked", name, environment={"PATH": "/none"}), '"secret"')
    assert plans.contents(client, f"{name}/") == {"a/x": "1", "b/y": "2"}


def test_a_setting_is_no_ignore_file(cluster, name, directory):
    client, ports = prepare(cluster)
    done(cairn(ports, "sync", "-", name, "--format", "json", stdin=b'{".cairnignore": "x"}'))
    assert plans.contents(client, f"{name}/") == {".cairnignore": "x"}
    assert b'".cairnignore"' in done(cairn(ports, "export", name, "--format", "json"))
    refused(cairn(ports, "export", f"{name}/typo", "--dir", directory), "no values", "--allow-empty")
    done(cairn(ports, "export", f"{name}/typo", "--dir", directory, "--allow-empty"))
    refused(cairn(ports, "export", name, "--output", f"{directory}/a.ini"), "INI isn't supported", status=2)
