"""What sync, export and backup do to permissions, links and excluded files, and whether a dry run tells the truth."""
import os
import pathlib
import random
import resource
import shutil
import struct
import subprocess
import tempfile

import cluster as harness
import manual
from commands import cairn, done, endpoints, ports_of
from folders import files_in, fill, prepare, refused, stored
from greedy import skip_with_sanitizer
from manual_pages import install_client

ONE_NODE_IS_ENOUGH = True
ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
NOBODY = 65534


def acl_for(user, bits=4):
    """The owner may do everything, one user has `bits`, and the group and others have nothing."""
    entries = ((1, 6 | bits, -1), (2, bits, user), (4, 0, -1), (16, bits, -1), (32, 0, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def access_of(path):
    status = os.lstat(path)
    return status.st_mode, status.st_uid, status.st_gid, {name: os.getxattr(path, name) for name in os.listxattr(path)}


def put_all(client, name, values):
    for rest, value in values.items():
        assert client.put(f"{name}/{rest}", value).status in (200, 201)


def git(directory, *words, stdin=b""):
    environment = {**os.environ, "GIT_CONFIG_GLOBAL": "/dev/null", "XDG_CONFIG_HOME": "/dev/null"}
    result = subprocess.run(["git", "-C", directory, *words], input=stdin, capture_output=True, check=False, env=environment)
    assert result.returncode in (0, 1), result
    return result.stdout


def test_replaced_files_keep_their_access(cluster, name, directory):
    client, ports = prepare(cluster)
    old = dict.fromkeys(("acl", "plain", "private/old", "was-file", "was-folder/a"), b"old")
    out = pathlib.Path(fill(f"{directory}/out", old))
    fill(directory, {"got": b"a longer text", "backup": b"old", "public": b"old"})
    others = [pathlib.Path(directory, rest) for rest in ("got", "backup")]
    for path in (out / "acl", out / "was-file", *others):
        os.setxattr(path, ACL, acl_for(1234))
        os.setxattr(path, "user.origin", b"test")
        if os.geteuid() == 0:
            os.chown(path, 4321, 4322)
    (out / "plain").chmod(0o640)
    (out / "private").chmod(0o700)
    (out / "was-folder").chmod(0o750)
    (out / "was-folder/empty").mkdir()
    os.setxattr(out, DEFAULT_ACL, acl_for(999))
    before = {path: access_of(path) for path in (out / "acl", out / "plain", out / "private", *others)}
    values = dict.fromkeys(("acl", "plain", "private/new", "was-file/a", "was-folder"), b"new")
    put_all(client, name, values)
    done(cairn(ports, "export", name, "--dir", out, "--prune"))
    done(cairn(ports, "get", f"{name}/acl", "-o", others[0]))
    for rest in ("backup", "public"):
        done(cairn(ports, "backup", f"{directory}/{rest}"))
    assert files_in(out) == values and others[0].read_bytes() == b"new"
    assert {path: access_of(path) for path in before} == before
    assert access_of(out / "was-file")[1:] == (*before[out / "acl"][1:3], {ACL: acl_for(1234, 5)})
    assert access_of(out / "was-folder")[::3] == (0o100640, {})
    assert access_of(f"{directory}/public")[0] == 0o100600


def test_names_that_reach_one_file(cluster, name, directory):
    client, ports = prepare(cluster)
    out = pathlib.Path(fill(f"{directory}/out", {"a": b"1", "v1/conf": b"1", "v1/stale": b"1"}))
    os.link(out / "a", out / "hard")
    os.link(out / "a", f"{directory}/snapshot")
    for link, target in (("soft", "a"), ("current", "v1"), ("conf", "current/conf")):
        (out / link).symlink_to(target)
    export = ("export", name, "--dir", out, "--prune")
    put_all(client, name, {"a": "2", "hard": "1", "soft": "1", "conf": "1"})
    for more in ((), ("--dry-run",)):
        refused(cairn(ports, *export, *more), 'soft" is a symbolic link', "no file was changed")
    put_all(client, name, {"soft": "2"})
    done(cairn(ports, *export))
    assert b"".join((out / rest).read_bytes() for rest in ("a", "soft", "hard", "conf", "../snapshot")) == b"22111"
    assert not (out / "v1/stale").exists()


def test_a_dry_export_fails_like_the_real_one(cluster, name):
    client, ports = prepare(cluster)
    put_all(client, name, {"a": "new", "sub/b": "new"})
    is_root = os.geteuid() == 0
    with tempfile.TemporaryDirectory() as top:
        os.chmod(top, 0o755)
        program = shutil.copy(harness.binary, top) if is_root else harness.binary  # for a user without rights

        def export(out, *more):
            account = {"user": NOBODY, "group": NOBODY, "extra_groups": ()} if is_root else {}
            return subprocess.run([program, "export", name, "--dir", out, "--endpoint", endpoints(*ports), *more],
                                  capture_output=True, check=False, env=harness.clean_environment(), cwd="/", **account)

        def folder(rest, files, locked=None):
            out = pathlib.Path(fill(f"{top}/{rest}", files))
            for path in (out, *out.rglob("*")) if is_root else ():
                os.chown(path, NOBODY, NOBODY)
            if locked is not None:
                (out / locked).chmod(0o555)
            return out

        dangling = folder("dangling", {"x": b""}) / "link"
        dangling.symlink_to("none")
        cases = [(folder("create", {"sub/x": b""}, "sub"), "Permission denied"),
                 (folder("prune", {"old/x": b""}, "old"), "Permission denied"),
                 (folder("parent", {"x": b""}, "") / "new/out", "Permission denied"),
                 (folder("long", {"x": b""}) / "new" / ("n" * 256), "too long"),
                 (folder("file", {"x": b""}) / "x/out", "Not a directory"),
                 (folder("git", {"a/x": b"", "a/.git": b""}), "is a folder"), (dangling, "not a folder")]
        if is_root:
            cases.append((foreign := folder("foreign", {"a": b"old"}), "can't keep its owner"))
            os.chown(foreign / "a", 0, 0)
        for out, cause in cases:
            before = sorted(pathlib.Path(top).rglob("*"))
            for more in (("--dry-run",), ()):
                refused(export(out, "--prune", *more), cause)
            assert sorted(pathlib.Path(top).rglob("*")) == before, out
        shared = folder("shared", {"a": b"longer", "sub/b": b"new"}, None if is_root else "")
        if is_root:
            os.chown(shared / "a", 0, NOBODY)
        (shared / "a").chmod(0o660)
        access = access_of(shared / "a")
        assert export(shared, "--dry-run").returncode == 4
        done(export(shared))
        assert (shared / "a").read_bytes() == b"new" and access_of(shared / "a") == access


def test_a_watch_keeps_the_files_of_a_cluster_without_its_data(cluster, name, directory):
    client, ports = prepare(cluster)
    fill(directory, {"site.conf": b"x"})
    command = f"{harness.binary} export {name} --dir {directory} --prune --allow-empty && echo reloaded"
    watch = ("watch", f"{name}/", "--prefix", "--per-transaction", "--count", "1", "--exec", command)
    result = cairn(ports, *watch)
    assert b"may have lost" in result.stderr and b"reloaded" not in result.stdout and files_in(directory), result
    put_all(client, name, {"site.conf": "x"})
    done(cairn(ports, "delete", "--prefix", f"{name}/"))
    assert b"reloaded" in done(cairn(ports, *watch)) and not files_in(directory)
    assert not any("--allow-empty" in block.text for page in manual.PAGES for block in manual.blocks(page))


def test_patterns_mean_what_they_mean_to_git(cluster, name, directory):
    _, ports = prepare(cluster)
    leaves = ("a.log", "b", "c ", "#d", "!e", "[f]", "*", "ü", ".h")
    paths = [folder + leaf for folder in ("", "x/", "x/y/", "x/y/x/", "z/b.d/") for leaf in leaves]
    patterns = ["*.log", "b", "/b", "b/", "x", "x/", "/x/y", "y/", "x/*", "x/**", "**/y", "**/y/b", "x/**/b", "x/***/b",
                "*/b", "**", "*", "*/", "**/", "c ", "c\\ ", "b  ", "#d", "\\#d", "\\!e", "[f]", "\\[f]", "[[]f]", "[f",
                "\\*", "?", "??", "[a-c]*", "[!a-c]", "[^b]", "[[:alpha:]]", "[[:punct:]]?", "[]b]", "[b/]", "b\\",
                "x\\/b", "x//b", "b.d", ".*", "/", "", " b", "**.log", "x/**/", "z/**/b.d/**", "B"]
    choose = random.Random(1)
    rounds = [[[pattern], []] for pattern in patterns] + [
        [[choose.choice(("", "!")) + pattern for pattern in choose.sample(patterns, size)] for size in (6, 3)]
        for _ in range(25)]
    for number, lines in enumerate(rounds):
        end = choose.choice(("\n", "\r\n"))
        for folder, own in zip(("", "x/"), lines):
            start = choose.choice(("", "\ufeff"))
            # Cairn refuses these, so git must match nothing with them.
            valid = [line for line in own if line.removeprefix("!") not in ("[f", "b\\", "x//b", "/") and line != "!"]
            fill(f"{directory}/{number}", {f"{folder}{file}": (start + end.join(each) + end).encode()
                                           for file, each in ((".gitignore", own), (".cairnignore", valid))})
    paths = {f"{number}/{path}" for number in range(len(rounds)) for path in paths}
    fill(directory, dict.fromkeys(paths, b""))
    git(directory, "init", "-q")
    ignored = git(directory, "check-ignore", "-z", "--stdin", stdin="".join(f"{path}\0" for path in paths).encode())
    result = cairn(ports, "sync", directory, name, "--dry-run", "--exclude", ".gitignore", "--include-ignored")
    listed = {line.removeprefix(f"create {name}/") for line in result.stdout.decode().splitlines()[:-1]}
    wrong = listed ^ (paths - set(ignored.decode().split("\0")))
    assert result.returncode == 4, result.stderr
    assert not wrong, [(path, rounds[int(path.split("/")[0])]) for path in sorted(wrong)[:9]]


def test_excluded_names_are_left_alone(cluster, name, directory):
    client, ports = prepare(cluster)
    files = {".cairnignore": b"*.local\ncache/\n", "a": b"1", "env.local": b"mine", "cache/x": b"mine"}
    fill(directory, {**files, "b.tmp": b"x"})
    os.mkfifo(f"{directory}/cache/pipe")
    put_all(client, name, {"env.local": "theirs", "cache/y": "theirs", "old.tmp": "theirs", "gone": "x"})
    done(cairn(ports, "sync", directory, name, "--prune", "--exclude", "*.tmp"))
    assert {rest: value["value"] for rest, value in stored(ports, name).items()} == {
        "a": "1", "env.local": "theirs", "cache/y": "theirs", "old.tmp": "theirs"}
    assert b"2 excluded" in done(cairn(ports, "export", name, "--dir", directory, "--prune"))
    assert files_in(directory) == {**files, "old.tmp": b"theirs"}


def with_little_memory(cluster, directory, *words):
    def limit():
        resource.setrlimit(resource.RLIMIT_AS, (512 << 20, 512 << 20))

    skip_with_sanitizer()
    environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster)), TMPDIR=directory,
                                            VISUAL="truncate -s 300M")
    with open("/dev/zero", "rb") as endless:
        return subprocess.run([harness.binary, *words], stdin=endless, capture_output=True, check=False, preexec_fn=limit,
                              env=environment)


def test_what_exceeds_the_memory_is_refused(cluster, name, directory):
    sizes = {"one/huge": 300 << 20, **{f"many/{i}": 1 << 20 for i in range(2500)}}
    fill(directory, dict.fromkeys(sizes, b""))
    for rest, size in sizes.items():
        os.truncate(f"{directory}/{rest}", size)
    for words in (("sync", f"{directory}/one", name), ("sync", f"{directory}/many", name), ("edit", name),
                  ("set", name, "--file", f"{directory}/one/huge"), ("set", name, "--file", "-"), ("txn",)):
        refused(with_little_memory(cluster, directory, *words), "too large")


@harness.long
def test_a_file_that_grows_in_json_is_refused(cluster, name, directory):
    fill(directory, {"escapes": b"\x1b" * (27 << 20)})
    refused(with_little_memory(cluster, directory, "sync", directory, name), "too large")


def test_the_guides_read_what_sync_writes(make_cluster, directory):
    cluster = make_cluster(1)
    client, ports = prepare(cluster)
    install_client(directory, client.request("GET", "/cairn.js").body.decode())
    for prefix, files in (("config", {"web": b'{"log":"debug"}\n'}), ("services/web", {"1": b"10.0.0.9:80\n"})):
        done(cairn(ports, "sync", fill(f"{directory}/{prefix}", files), prefix))
    environment = harness.clean_environment(CAIRN_ENDPOINT=f"http://{endpoints(*ports)}")
    for page in ("configuration", "service-discovery"):
        with manual.Shell(directory, environment=environment) as shell:
            manual.follow(manual.runnable(f"guides/{page}.md#JavaScript"), shell)
