"""cairn store, --store, and what the other commands and the offline tools do with stores."""
import json
import os
import pathlib
import re
import shutil
import subprocess

import cluster as harness
import etcd
from backups import Follower
from client import wait_until
from commands import cairn, done, endpoints, ports_of
from etcd_setup import etcdctl
from folders import refused
from stand_in import StandIn


class Shell:
    """Runs commands against a cluster, with its administrator's token unless another is given."""

    def __init__(self, cluster):
        self.cluster = cluster

    def run(self, *words, token=None, stdin=b"", **variables):
        ports = [node.http_port for node in self.cluster.nodes if node.running]
        return cairn(ports, *map(str, words), stdin=stdin,
                     environment={"CAIRN_TOKEN": token or self.cluster.token or "", **variables})

    def __call__(self, *words, **more):
        return done(self.run(*words, **more)).decode()

    def json(self, *words, **more):
        return [json.loads(line) for line in self(*words, "--json", **more).splitlines()]

    def fill(self, *stores):
        """Creates the stores, each with the value "who" that is its name."""
        for store in stores:
            assert self("store", "create", store) == f"created store {store}\n"
            self("set", "who", store, "--store", store)
        return self

    def stores(self):
        return [store["name"] for store in self.json("store", "list")]

    def index_of(self, store, value):
        return self.json("set", "who", value, "--store", store)[0]["index"]


def offline(*words, status=0):
    result = cairn([1], *map(str, words))
    assert result.returncode == status, result
    return result.stdout.decode()


def verified(node, status=0):
    return json.loads(offline("verify", node.data_dir, "--json", status=status))


def in_background(cluster, *words):
    return subprocess.Popen(harness.dying_with_parent([harness.binary, *words]), stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                            env=harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster))))


def test_create_use_and_delete(cluster):
    shell = Shell(cluster).fill("one", "one-more")
    assert shell("get", "who", CAIRN_STORE="one") == "one"
    assert shell("--store", "one-more", "get", "who", CAIRN_STORE="one") == "one-more"
    refused(shell.run("get", "who"), status=3)
    refused(shell.run("get", "who", "--store", "default"), status=3)
    assert "\tone\n" in shell("watch", "who", "--count", "1", "--store", "one")
    assert shell("run", "", "--store", "one", "--", "sh", "-c", "echo $WHO") == "one\n"
    assert "who" in shell("lock", "lock", "--store", "one", "--", harness.binary, "list", "--store", "one")
    refused(shell.run("store", "create", "one"), "one")

    assert shell.json("store", "update", "one", "--max-bytes", "1KiB", CAIRN_STORE="missing")[0]["max_bytes"] == 1024
    refused(shell.run("set", "large", "x" * 2000, "--store", "one"))
    table = shell("store", "list")
    assert table.startswith("NAME ") and re.search(r"^one +[123] +1 +\d+ B of 1.0 KiB", table, re.MULTILINE), table
    assert shell("store", "update", "one", "--max-bytes", "none") == "updated store one\n"
    wait_until(lambda: shell.run("set", "large", "x" * 2000, "--store", "one").returncode == 0, 10 * harness.slowness,
               "the quota is gone")

    assert shell("complete", "store", "delete", "one") == shell("complete", "get", "--store", "one") == "one\none-more\n"
    assert shell("complete", "get", "--store", "one", "w") == shell("complete", "get", "w", CAIRN_STORE="one") == "who\n"
    refused(shell.run("store", "delete", "one"), "--force")
    assert shell("store", "delete", "one", "--force") == "deleted store one\n"
    refused(shell.run("store", "delete", "one"), "one", status=3)
    assert "one" not in shell.stores()


def test_an_unknown_store_is_never_a_missing_value(cluster, directory):
    shell = Shell(cluster)
    folder, ran = pathlib.Path(directory, "folder"), f"{directory}/ran"
    folder.mkdir()
    (folder / "file").write_text("kept")
    for words in (["get", "a"], ["set", "a", "b"], ["update", "a", "b"], ["delete", "a"], ["list"], ["usage"],
                  ["delete", "a", "--prefix", "--dry-run"], ["history", "a"], ["changes"], ["undo", "5"], ["edit", "a"],
                  ["watch", "a"], ["sync", folder, "a/"], ["export", "a/", "--dir", folder, "--prune", "--allow-empty"],
                  ["import", "-"], ["status"], ["top", "--once"], ["token", "list"], ["backup", f"{directory}/file"],
                  ["backup", "--follow", f"{directory}/follow"], ["run", "a/", "--", "touch", ran],
                  ["lock", "a", "--wait", "1h", "--", "touch", ran], ["elect", "a", "b", "--", "touch", ran]):
        result = shell.run(*words, stdin=b'{"name":"a","value":"b"}\n', CAIRN_STORE="nowhere", EDITOR=f"touch {ran}")
        assert result.returncode in (1, 125), result
        assert re.search(rb"(no|such) store|store .*(not|n't) exist", result.stderr), result
    assert not os.path.exists(ran) and (folder / "file").read_text() == "kept"


def test_a_deleted_store_ends_its_locks_and_streams(cluster):
    shell = Shell(cluster).fill("short")
    command = ("sh", "-c", "echo; sleep 99")
    with in_background(cluster, "lock", "lock", "--store", "short", "--ttl", "1h", "--", *command) as lock, \
            in_background(cluster, "watch", "who", "--store", "short") as watch:
        try:
            assert lock.stdout.readline() and watch.stdout.readline()
            shell("store", "delete", "short", "--force")
            for process, status in ((lock, 125), (watch, 1)):
                assert process.wait(20 * harness.slowness) == status and b"store" in process.stderr.read()
        finally:
            lock.kill()
            watch.kill()


def test_command_lines():
    with StandIn(lambda request: request.answer(404, {"detail": "No such path."})) as node:
        def run(*words, **more):
            return cairn([node.port], *words, **more)

        for words, cause in (
                (("get", "a", "--store", ""), "--store"), (("store", "create", "A_"), "lower-case"), (("store",), "restore"),
                (("store", "update", "a"), "--max-bytes"), (("store", "create", "a", "--max-bytes", "0"), "--max-bytes"),
                (("store", "list", "--store", "a"), "--store"), (("store", "restore", "a"), "FILE"),
                (("store", "restore", "a", "file", "--curl"), "several requests"),
                (("store", "restore", "a", "file", "--from-etcd", "127.0.0.1:1"), "--from-etcd")):
            refused(run(*words), cause, status=2)
        refused(run("get", "a", environment={"CAIRN_STORE": "a&b"}), "CAIRN_STORE", status=2)
        assert b"/v1/raw/a?store=b" in done(run("get", "a", "--store", "b", "--curl"))
        assert b"-X PATCH" in done(run("store", "update", "a", "--max-bytes", "1MB", "--curl"))
        assert not node.asked
        run("set", "a", "b", "--store", "c")
        assert node.asked[-1].endswith("&store=c"), node.asked


def test_status_top_and_tokens(make_cluster):
    shell = Shell(make_cluster(1).require_tokens())
    assert "NAME" not in shell("status") and "stores" not in shell.json("status")[0]
    assert "STORE" not in shell("top", "--once")
    shell.fill("a", "b")
    token = shell("token", "create", "user", "--store", "a", "--write", "").strip()
    reader = shell("token", "create", "reader", "--read", "").strip()
    assert shell("get", "who", token=token) == "a"
    assert [each["name"] for each in shell.json("token", "list", "--store", "a")] == ["user"]
    refused(shell.run("get", "who", "--store", "b", token=token))
    refused(shell.run("store", "list", token=token))

    assert shell("status").endswith("\n\n" + shell("store", "list"))
    assert [store["name"] for store in shell.json("status")[0]["stores"]] == ["a", "b", "default"]
    own = shell("status", token=token)
    assert "\nstore    a\n" in own and "VALUES" not in own and "VALUES" not in shell("status", token=reader)
    wait_until(lambda: {name.get("store") for name in shell.json("top", "--once")[0]["names"]} >= {"a", "b"},
               10 * harness.slowness, "the same name has a row in each store")
    top = shell("top", "--once")
    assert re.search(r"^STORE +TOKEN.*^a +user .*^STORE +READS.*^b .* who$", top, re.MULTILINE | re.DOTALL), top
    [only] = shell.json("top", "--once", "--store", "a")
    assert {row["store"] for row in only["clients"] + only["names"]} == {"a"}


def test_a_backup_leaves_no_store_out_in_silence(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    shell, file = Shell(cluster), pathlib.Path(directory, "all")
    limited = shell("token", "create", "backup", "--backup").strip()
    shell("backup", file, token=limited)
    shell.fill("a", "b")
    refused(shell.run("backup", file, token=limited), "leaves out these stores: a, b", "--store NAME")
    piped = shell.run("backup", "-")
    refused(piped, "leaves out these stores: a, b")
    assert cairn([1], "verify", "-", stdin=piped.stdout).returncode == 0
    shell("backup", file, "--store", "default", token=limited)
    shell("backup", f"{directory}/own", token=shell("token", "create", "own", "--admin", "--store", "a").strip())
    assert not list(pathlib.Path(directory).glob("*.stores"))

    shell("store", "update", "a", "--max-bytes", "5000")
    files = [f"{file}", f"{file}.stores/a.backup", f"{file}.stores/b.backup"]
    assert [line["file"] for line in shell.json("backup", file)] == files
    assert all(os.stat(path).st_mode & 0o077 == 0 for path in (*files, f"{file}.stores"))
    assert "also verify the backups of a, b." in offline("verify", file)

    new = make_cluster(1, start=False)
    [node] = new.nodes
    advice = offline("restore", file, "--data-dir", node.data_dir, "--keep-tokens", "--raft", node.raft_address)
    commands = re.findall(r"^ +cairn (store restore .*)", advice, re.MULTILINE)
    new.token = cluster.token
    node.start(told_the_cluster=False)
    new.wait_ready()
    restored = Shell(new)
    assert restored.stores() == ["default"]
    assert [restored(*command.split()) for command in commands] == [f"restored store {name} with 1 value\n" for name in "ab"]
    assert restored.json("store", "list")[0]["max_bytes"] == 5000
    assert [token["name"] for token in restored.json("token", "list", "--store", "a")] == ["own"]
    assert restored.index_of("a", "later") > shell.index_of("a", "old cluster")


def without_leader(node, store):
    """A proxy for the node, behind which one store has no leader."""
    def respond(request):
        headers = [("Vary", "Cairn-Store")]
        chosen = re.search(r"store=(\w+)", request.path)
        if "/backup" in request.path and (chosen[1] if chosen else "default") == store:
            return request.answer(503, {"detail": "There is no leader."}, headers=headers)
        answer = node.client().request("GET", request.path)
        body = re.sub(rb'("name":"%b","leader":)1' % store.encode(), rb"\g<1>0", answer.body)
        return request.answer(answer.status, body, headers=headers)

    return StandIn(respond)


def test_status_and_backup_while_a_store_has_no_leader(make_cluster, directory):
    cluster = make_cluster(1)
    Shell(cluster).fill("a", "b")
    for store, saved in (("a", ["b.backup"]), ("default", ["a.backup", "b.backup"])):
        with without_leader(cluster.nodes[0], store) as proxy:
            status = cairn([proxy.port], "status")
            assert status.returncode == 5 and f"The store {store} has no leader" in status.stdout.decode(), status
            backup = cairn([proxy.port], "backup", f"{directory}/{store}", "--timeout", f"{int(1000 * harness.slowness)}ms")
        assert backup.returncode == 5 and f"leaves out these stores: {store};" in backup.stderr.decode(), backup
        assert sorted(os.listdir(f"{directory}/{store}.stores")) == saved


def test_status_checks_the_roles_of_a_leader_that_lacks_a_store():
    def reporting(node):
        def respond(request):
            if node not in learners_seen_by:
                return request.answer(503, {})
            members = [{"id": each, "role": "learner" if each in learners_seen_by[node] else "voter",
                        "state": "leader" if each == 1 else "follower", "http": f"127.0.0.1:{server.port}"}
                       for each, server in enumerate((first, second, third), 1)]
            return request.answer(200, {"cluster_id": "ab", "node": node, "leader": 1, "ready": True, "members": members})
        return StandIn(respond)

    with reporting(1) as first, reporting(2) as second, reporting(3) as third:
        for learners_seen_by, expected in (({1: [1], 2: [1, 3]}, ["learner", "voter", "learner"]),  # a voter knows
                                           ({1: [1], 3: [1, 2, 3]}, ["learner", "voter", "learner"]),  # node 3 knows
                                           ({1: [1], 2: [1], 3: [1]}, ["learner", "voter", "voter"]),
                                           ({1: [], 2: [3], 3: [3]}, ["voter"] * 3)):  # the followers lag behind
            for command in ("status", "members"):
                text = done(cairn([first.port], command)).decode()
                assert re.findall(r"(?m)^ *\d .*?\b(voter|learner)\b", text) == expected, (learners_seen_by, text)


def test_the_backup_of_a_store_becomes_a_cluster(make_cluster, directory):
    shell, file = Shell(make_cluster(1).require_tokens()), f"{directory}/a"
    shell("store", "create", "a", "--max-bytes", "1KiB")
    shell("set", "who", "a", "--store", "a")
    shell("backup", file, token=shell("token", "create", "own", "--admin", "--store", "a").strip())
    new = make_cluster(1, start=False)
    [node] = new.nodes
    words = ["restore", file, "--data-dir", node.data_dir, "--raft", node.raft_address]
    refused(shell.run(*words, "--keep-tokens"), "backup of a store", status=2)
    offline(*words, "--drop-tokens")
    node.start(told_the_cluster=False)
    new.wait_ready()
    restored = Shell(new)
    assert restored("get", "who") == "a"
    wait_until(lambda: restored.run("set", "large", "x" * 2000).returncode == 0, 10 * harness.slowness, "the quota is gone")
    new.require_tokens()
    assert node.client().get("who", headers={"Authorization": ""}).status == 401
    restored.fill("b")


def test_restore_from_files_and_pipes(make_cluster, directory):
    cluster = make_cluster(1, ["--max-value-bytes", "20000"], etcd=True)
    shell, file = Shell(cluster), pathlib.Path(directory, "file")
    for number in range(30):  # more than the node takes in one request
        cluster.nodes[0].client().put(str(number), "x" * 19000)
    shell("backup", file)
    assert shell.json("store", "restore", "copy", file, "--max-bytes", "1MiB")[0]["max_bytes"] == 1 << 20
    assert shell("get", "29", "--store", "copy") == "x" * 19000
    shell("set", "later", "", "--store", "copy")
    refused(shell.run("store", "restore", "copy", file), "--replace")
    replaced = shell("store", "restore", "copy", "-", "--replace", "--from", "default", stdin=file.read_bytes())
    assert replaced == "replaced store copy with 30 values\n"
    refused(shell.run("get", "later", "--store", "copy"), status=3)

    refused(shell.run("store", "restore", "bad", file, "--max-bytes", "1KiB"), "quota")
    refused(shell.run("store", "restore", "bad", file, "--to", "5"), "not a directory")
    refused(shell.run("store", "restore", "bad", "-", stdin=file.read_bytes()[:-1]), "corrupt")
    refused(shell.run("store", "restore", "bad", f"{directory}/missing"), "no such file")
    assert shell.stores() == ["copy", "default"]

    cluster.wait_for_etcd()
    assert etcdctl(cluster.nodes[0], "snapshot", "save", f"{directory}/saved").returncode == 0
    saved = shell.run("store", "restore", "saved", f"{directory}/saved")
    assert saved.stdout == b"restored store saved with 30 values\n", saved
    assert b"doesn't contain the stores copy" in saved.stderr, saved


def test_restore_from_etcd(cluster):
    shell = Shell(cluster)
    with etcd.Reference() as source, etcd.Json(source.etcd_port) as client:
        client.put("who", "etcd")
        result = shell.run("store", "restore", "moved", "--from-etcd", f"http://{source.etcd_address}")
    assert result.returncode == 0 and b"read 1 keys" in result.stderr, result
    assert shell("get", "who", "--store", "moved") == "etcd"


def test_restore_an_earlier_moment(cluster, directory):
    shell = Shell(cluster).fill("timed")
    with Follower(directory, cluster.nodes, "--store", "timed") as follower:
        good = shell.index_of("timed", "good")
        bad = shell.index_of("timed", "bad")
        follower.stop()
    assert "warning" not in follower.log.read_text()
    offline("verify", follower.path)
    for store, value, *more in (("newest", "bad"), ("timed", "good", "--to", good, "--replace")):
        assert shell.run("store", "restore", store, follower.path, *more).returncode == 0
        assert shell("get", "who", "--store", store) == value
    assert shell.index_of("timed", "new") > bad
    refused(shell.run("store", "restore", "future", follower.path, "--to", bad + 1000), "doesn't reach that far")


def test_verify_and_dump(make_cluster):
    cluster = make_cluster(1).require_tokens()
    [node], shell = cluster.nodes, Shell(cluster)
    shell.fill("gone", "a", "b")("store", "delete", "gone", "--force")
    stores = pathlib.Path(node.data_dir, "stores")
    wait_until(lambda: len(os.listdir(stores)) == 2, 10 * harness.slowness, "the files of the deleted store are gone")
    shell.fill("late")
    node.terminate()
    (stores / "upload-1").write_text("left over")
    report = verified(node)
    assert [(store["name"], store["values"], store["fits"]) for store in report["stores"]] == [
        ("a", 1, True), ("b", 1, True), ("late", 1, True)], report
    assert report["values"] == 0 and len(report["notes"]) == 1 and "unfinished upload" in report["notes"][0], report
    assert re.search(r'^store "b" \(.*1 value, .* history file', offline("verify", node.data_dir), re.MULTILINE)

    def dumped(*more):
        return [json.loads(line) for line in offline("dump", "--data-dir", node.data_dir, "--json", *more).splitlines()]

    records = dumped()
    assert {(each["store"], each["administrator"]) for each in records if each.get("does") == "set"} >= {
        (store, "cluster:tests") for store in ("a", "b", "late")}
    assert {each.get("does") for each in records} >= {"create_store", "publish_store", "delete_store"}
    assert "invalid command" not in str(records)
    assert {each.get("store") for each in dumped("--snapshot") if each["record"] == "snapshot"} >= {None, "a", "b"}

    a, b, late = (pathlib.Path(store["directory"]) for store in report["stores"])
    snapshot = max((a / "snapshot").iterdir())
    snapshot.write_bytes(snapshot.read_bytes()[:-1])
    shutil.rmtree(b)
    shutil.rmtree(late / "snapshot")
    assert [each["file"] for each in verified(node, 1)["damage"]] == [str(snapshot), str(b), str(late)]
    assert [each["store"] for each in verified(node, 1)["damage"]] == ["a", "b", "late"]


def test_recover_loses_only_the_damaged_stores(make_cluster, directory):
    cluster = make_cluster(1)
    [node], shell = cluster.nodes, Shell(cluster).fill("cut", "gone", "kept")
    shell("backup", f"{directory}/all")
    node.terminate()
    cut, gone, _ = (pathlib.Path(store["directory"]) for store in verified(node)["stores"])
    snapshot = max((cut / "snapshot").iterdir())
    snapshot.write_bytes(snapshot.read_bytes()[:-1])
    shutil.rmtree(gone)
    assert "(store cut)" in offline("verify", node.data_dir, status=1)
    assert re.findall(r"Lost: store (\w+)", offline("recover", "--data-dir", node.data_dir, "--yes")) == ["cut", "gone"]
    assert pathlib.Path(node.data_dir, "before-recovery-1", snapshot.relative_to(node.data_dir)).exists()

    # The new log has no entries that would show the loss of a snapshot.
    copy = shutil.copytree(node.data_dir, f"{directory}/copy", ignore=shutil.ignore_patterns("before-recovery-1"))
    for path in pathlib.Path(copy).glob("stores/*/snapshot/*"):
        path.unlink()
    assert "(store kept)" in offline("verify", copy, status=1)

    cluster.start()
    assert shell.stores() == ["default", "kept"] and shell("get", "who", "--store", "kept") == "kept"
    shell("store", "restore", "cut", f"{directory}/all.stores/cut.backup", "--allow-open")
    assert shell("get", "who", "--store", "cut") == "cut"


def test_recover(make_cluster):
    cluster = make_cluster(3).require_tokens()
    shell, node = Shell(cluster).fill("a", "b"), cluster.nodes[0]
    token = shell("token", "create", "user", "--store", "a", "--write", "").strip()
    indexes = {store: shell.index_of(store, f"last of {store}") for store in ("a", "b", "default")}
    cluster.wait_on_all_disks(*indexes)
    for each in cluster.nodes:
        each.kill()

    plan = offline("recover", "--data-dir", node.data_dir, status=2)
    assert "Store a has 1 value" in plan and "Store b has 1 value" in plan, plan
    before = verified(node)["stores"]
    offline("recover", "--data-dir", node.data_dir, "--yes")
    assert [store["name"] for store in verified(node)["stores"]] == ["a", "b"]
    kept = json.loads(offline("verify", f"{node.data_dir}/before-recovery-1", "--json"))["stores"]
    assert [store["digest"] for store in kept] == [store["digest"] for store in before]

    node.start()
    cluster.wait_ready([node])
    for store, index in indexes.items():
        assert shell("get", "who", "--store", store) == f"last of {store}"
        assert shell.index_of(store, "recovered") > index + 10**9
    assert shell("get", "who", token=token) == "recovered"
    shell.fill("c")
    joined = cluster.join(4)
    for store in indexes:
        answer = joined.client().get("who", f"?store={store}")
        assert answer.json.get("value") == "recovered", answer
