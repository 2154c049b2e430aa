"""Tests with the program of an earlier release, which `tests/run --upgrade REVISION` builds and names in OLD_CAIRN."""
import os
import pathlib
import random
import re
import subprocess
import unittest

import cluster as harness
import kube_cluster
import kube_release
import manual
import stores
from cluster_backups import cairn, environment_of, following, new_store, restore, wait_saved
from old_release import cluster_version_of
from recordings import VERSIONS, values_of
from stores import Store, eventually, expect
from waiters import Queue, Waiter, new_key


def old_program():
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    return os.environ["OLD_CAIRN"]


def old_cluster(make_cluster, old, *options):
    cluster = make_cluster(3, options, start=False)
    for node in cluster.nodes:
        node.program = old
    return cluster.start().require_tokens()


def unfinished_cluster(make_cluster, old, size):
    """Today's nodes with the old release's cluster version. The old program can't read the data of a later one."""
    cluster = make_cluster(size, start=False)
    for node in cluster.nodes:
        node.program = old
    for node in cluster.start().nodes:
        node.terminate()
        node.program = None
        node.start()
        cluster.wait_ready()
    return cluster


def finish_upgrade(cluster, old):
    word = "now" if cluster_version_of(old) < int(VERSIONS[-1]) else "already"
    assert f"is {word} {VERSIONS[-1]}" in cairn(cluster, "upgrade", "finish").stdout


def roll(cluster, program, loads=()):
    """Each node crashes or stops, misses writes, and starts with that program. Then the leader crashes."""
    for node in random.sample(cluster.nodes, len(cluster.nodes)):
        random.choice((node.kill, node.terminate))()
        for load in loads:
            load.wait_for(150)
        node.program = program
        node.start()
        cluster.wait_ready(timeout=60)
    leader = cluster.leader()
    leader.kill()
    leader.start()
    cluster.wait_ready(timeout=60)


@harness.with_old_release
def test_up_back_and_up_again(make_cluster, directory):
    old, path = old_program(), pathlib.Path(directory, "backup")
    cluster = old_cluster(make_cluster, old, "--snapshot-entries", "100")
    token = cairn(cluster, "token", "create", "backups", "--backup", "--all-stores").stdout.strip()
    busy, quiet = [Store(cluster, "default"), new_store(cluster, "shop").with_token()], []
    loads = [harness.Writers(store, "load", 2) for store in busy]
    try:
        for step, program in enumerate((harness.binary, old, harness.binary)):
            with following(cluster, path, "--all-stores", token=token, program=program):
                roll(cluster, program, loads)
                quiet.append(new_store(cluster, f"step-{step}").with_token())
                eventually(lambda name=quiet[-1].name: any(path.glob(f"stores/{name}/*/*.backup")), "the store is saved")
            cairn(cluster, "verify", path, program=old)
        cairn(cluster, "backup", "--all-stores", path, token=token, program=old)
        with following(cluster, path, "--all-stores", token=token):
            finish_upgrade(cluster, old)
            roll(cluster, harness.binary, loads)
    finally:
        records = [load.stop() for load in loads]
    cairn(cluster, "backup", "--all-stores", path, token=token)
    cairn(cluster, "verify", path)
    for each in (cluster, restore(make_cluster, cluster, path, "--keep-tokens")):
        for store, record in zip(busy, records):
            record.check(Store(each, store.name, store.token))
        for store in quiet:
            assert Store(each, store.name, store.token).contents() == {"name": store.name}


test_up_back_and_up_again.deadline_seconds = 300


@harness.with_old_release
def test_the_steps_of_the_manual(make_cluster, directory):
    old, file = old_program(), pathlib.Path(directory, "before-upgrade.backup")
    cluster = old_cluster(make_cluster, old)
    shop = stores.create(cluster, "shop")
    shop.write("kept", "yes")
    assert f"cairn backup {file.name}\n" in pathlib.Path(harness.ROOT, "server/docs/upgrade.md").read_text()
    cairn(cluster, "backup", file, program=old)
    for saved in (file, f"{file}.stores/shop.backup"):
        cairn(cluster, "verify", saved, program=old)
    for node in cluster.nodes:
        if node.id > 1 and cluster_version_of(old) < int(VERSIONS[-1]):
            assert f"older release runs on node {node.id}" in cairn(cluster, "upgrade", "finish", status=1).stderr
        node.terminate()
        node.program = harness.binary
        node.start()
        cluster.wait_ready()
    finish_upgrade(cluster, old)
    assert shop.contents() == {"kept": "yes"}


@harness.with_old_release
def test_no_412_for_a_give_up_that_an_old_leader_ignores(make_cluster):
    cluster = old_cluster(make_cluster, old_program(), "--election-timeout-ms", "2000")
    leader, (upgraded, other) = cluster.leader(), cluster.followers()
    upgraded.terminate()
    upgraded.program = harness.binary
    upgraded.start()
    cluster.wait_ready()
    assert cluster.leader() is leader
    queue = Queue(other.client(), "lock")
    waiter = queue.join(other, "me", key=new_key(), wait="5s")
    give_up = Waiter(upgraded, "lock", "me", wait="0s", key=waiter.key).response()
    queue.release()
    assert (give_up.status, waiter.response().status) in ((412, 412), (504, 201))


@harness.with_old_release
def test_undo_chooses_no_write_of_others_on_an_old_node(make_cluster):
    """An old node may refuse the undo itself, but an upgraded one could get it after a failover."""
    cluster = old_cluster(make_cluster, old_program())
    mine, theirs = cluster.leader().client(), cluster.leader().client()
    theirs.token, _ = cluster.create_token("write app/")
    index = expect(mine.put("app/mine", "a"), 201).json["index"]
    expect(theirs.put("app/theirs", "b"), 201)
    assert f"undo index {index} " in cairn(cluster, "undo", "--last", status=None).stdout
    expect(mine.get("app/theirs"), 200)


def go_back(copy, old, file):
    """Restores and starts the nodes as the old release's manual says."""
    head = copy.nodes[0]
    for node in copy.nodes:
        node.program, settings = old, pathlib.Path(copy.directory, f"{node.id}.toml")
        settings.write_text(f'id = {node.id}\ndata-dir = "{node.data_dir}"\nraft = "{node.raft_address}"\n'
                            f'http = "{node.host}:{node.http_port}"\nadmin-token-file = "{copy.token_path}"\n'
                            f'initial-cluster = "{copy.initial_cluster}"\n')
        source = (file, "--keep-tokens") if node is head else ("--join", f"http://{head.host}:{head.http_port}")
        cairn(copy, "restore", *source, "--config", settings, program=old)
        node.run([old, "serve", "--config", str(settings)], harness.clean_environment())
    copy.wait_ready(timeout=60)
    eventually(lambda: [each["role"] for each in head.status()["members"]] == ["voter"] * 3, "all nodes vote", 60)


@harness.with_old_release
def test_going_back_after_a_finished_upgrade(make_cluster, directory):
    old = old_program()
    cluster, file = old_cluster(make_cluster, old), pathlib.Path(directory, "before-upgrade.backup")
    shop = stores.create(cluster, "shop").with_token()
    shop.write("kept", "yes")
    cairn(cluster, "backup", file, program=old)
    roll(cluster, harness.binary)
    finish_upgrade(cluster, old)
    shop.write("later", "yes")
    (of_store,) = re.findall(r"`cairn (store restore shop .*)`", manual.read("upgrade.md"))
    cairn(cluster, "verify", file, program=old)
    copy = make_cluster(3, start=False).use_token(cluster.token)
    go_back(copy, old, file)
    cairn(copy, *of_store.replace(file.name, str(file)).split(), program=old)
    assert Store(copy, "shop", shop.token).contents() == {"kept": "yes"}


test_going_back_after_a_finished_upgrade.deadline_seconds = 300


def change_stores(cluster, directory):
    """Each step leaves another kind of record in snapshots or in the history."""
    cairn(cluster, "backup", pathlib.Path(directory, "confirmed"))
    cairn(cluster, "token", "create", "app", "--read", "", "--certificate", "app", "--store", "shop")
    cairn(cluster, "store", "restore", "brief", pathlib.Path(directory, "confirmed"))
    cairn(cluster, "store", "restore", "brief", pathlib.Path(directory, "confirmed"), "--replace", "--from", "default")
    cairn(cluster, "store", "delete", "brief", "--force")
    for store in (Store(cluster, "default"), Store(cluster, "shop")):
        store.write("a", "permanent")
        expect(store.client().request("PATCH", "/v1/values/a", {"ttl": "1h"}), 200)
        store.write("c", "after a TTL")


@harness.with_old_release
def test_an_old_nightly_backup_saves_every_store(make_cluster, directory):
    old, file = old_program(), pathlib.Path(directory, "nightly")
    cluster = unfinished_cluster(make_cluster, old, 3).require_tokens()
    shop = new_store(cluster, "shop").with_token()
    change_stores(cluster, directory)
    cairn(cluster, "backup", file, program=old)
    cairn(cluster, "backup", f"{file}.own", token=shop.token, program=old)
    for saved in (file, f"{file}.own", f"{file}.stores/shop.backup"):
        cairn(cluster, "verify", saved, program=old)
    cairn(cluster, "store", "restore", "copy", f"{file}.stores/shop.backup", program=old)
    assert Store(cluster, "copy").contents() == shop.contents()
    cairn(cluster, "token", "create", "backups", "--backup", "--all-stores")
    assert "copy.backup" in cairn(cluster, "backup", file, program=old).stdout


@harness.with_old_release
def test_an_old_continuous_backup_goes_on(make_cluster, directory):
    old = old_program()
    cluster = old_cluster(make_cluster, old)
    stores.create(cluster, "shop")
    paths = {name: pathlib.Path(directory, name) for name in ("default", "shop")}
    with following(cluster, paths["default"], program=old), following(cluster, paths["shop"], "--store=shop", program=old):
        eventually(lambda: all(any(path.glob("*.backup")) for path in paths.values()), "both have a full backup")
        roll(cluster, harness.binary)
        for name, path in paths.items():
            for _ in range(36):  # a full backup is due after 64 MiB of old and new values
                Store(cluster, name).write("large", "x" * 1_000_000)
            eventually(lambda each=path: len(list(each.glob("*.backup"))) > 1, "another full backup is saved")
        change_stores(cluster, directory)
    for name, path in paths.items():
        for number, program in enumerate((old, harness.binary)):
            cairn(cluster, "verify", path, program=program)
            cairn(cluster, "store", "restore", f"{name}-{number}", path, program=program)
            copy = Store(cluster, f"{name}-{number}")
            assert values_of(copy.nodes[0]) == values_of(Store(cluster, name).nodes[0])
            assert "expire" in copy.client().get("a").json
    # Today's command continues the old directory, with changes in a newer format than its full backup.
    finish_upgrade(cluster, old)
    with following(cluster, paths["default"], "--store=default"):
        new_store(cluster, "later")
        expect(cluster.nodes[0].client().request("PATCH", "/v1/values/c", {"ttl": "1h"}), 200)
    cairn(cluster, "verify", paths["default"])


test_an_old_continuous_backup_goes_on.deadline_seconds = 300


@harness.with_old_release
def test_the_backup_follows_a_restore_by_the_old_release(make_cluster, directory):
    old = old_program()
    cluster, path = unfinished_cluster(make_cluster, old, 1), pathlib.Path(directory, "all")
    Store(cluster, "default").write("a", "1")
    cairn(cluster, "backup", "--all-stores", path)
    copy = make_cluster(1, start=False)
    node = copy.nodes[0]
    node.program = old
    cairn(cluster, "restore", path, "--data-dir", node.data_dir, "--id", node.id, "--initial-cluster", copy.initial_cluster,
          program=old)
    copy.start()
    for program in (harness.binary, old, harness.binary):
        Store(copy, "default").write("a", "2")
        cairn(copy, "backup", "--all-stores", path, program=program)
        cairn(copy, "verify", path, program=program)


@harness.with_old_release
def test_an_old_client_backs_up_suspended_stores(make_cluster, directory):
    old = old_program()
    cluster, path = unfinished_cluster(make_cluster, old, 1), pathlib.Path(directory, "backup")
    made = {name: new_store(cluster, name) for name in ("early", "late", "resumed")}
    for name in ("early", "resumed"):
        cairn(cluster, "store", "suspend", name)
    with following(cluster, path, "--all-stores", program=old):
        wait_saved(cluster)
        cairn(cluster, "store", "suspend", "late")
        cairn(cluster, "store", "resume", "resumed")
        made["resumed"].write("later", "x")
    cairn(cluster, "verify", path, program=old)
    copy = restore(make_cluster, cluster, path)
    assert [Store(copy, name).client().get("name").status for name in made] == [503, 503, 200]


@harness.with_old_release
def test_chart_goes_up_and_back(directory):
    program = old_program()
    with kube_cluster.running(directory, helm=kube_cluster.HELM_3, old_binary=program) as kubernetes:
        kube_cluster.copy_for_one_machine(pathlib.Path(program).parents[2] / "deploy", kubernetes.home / "old")
        kubernetes.run(f"helm install cairn old/helm/cairn --set image={kube_cluster.OLD_IMAGE} --wait")
        release = kube_release.with_data(kubernetes)
        init_jobs = "kubectl get jobs -l cairn/init -o jsonpath={.items[*].metadata.uid}"
        first_init = kubernetes.run(init_jobs).strip()
        upgrade = "helm upgrade cairn deploy/helm/cairn --reuse-values --set image=$IMAGE --wait"
        with release.writing():
            for command in (upgrade, "helm rollback cairn --wait", upgrade):
                kubernetes.run(command)
                release.check()
        assert kubernetes.run(init_jobs).strip() == first_init


test_chart_goes_up_and_back.deadline_seconds = 1200


@harness.with_old_release
def test_an_old_backup_expires_the_files_of_a_new_one(make_cluster, directory):
    old = old_program()
    cluster, path = unfinished_cluster(make_cluster, old, 1), pathlib.Path(directory, "all")

    def write():
        return red.write("a", "1") and Store(cluster, "default").write("a", "1")

    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        red, gone = new_store(cluster, "red"), new_store(cluster, "gone")
        gone.client().put("brief", "", ttl="6s")
        eventually(lambda: write() and gone.client().get("brief").status == 404, "the stores have a past")
        gone.delete()
    first = set(path.glob("stores/*/*/*.backup"))
    with following(cluster, path, "--all-stores", "--keep", "2s", program=old):
        eventually(lambda: write() and not any(file.exists() for file in first), "the first full backups expire", 60)
    cairn(cluster, "verify", path)


@harness.with_old_release
def test_an_old_program_continues_a_backup_with_a_failed_stop_and_an_erased_period(make_cluster, directory):
    old = old_program()
    cluster = unfinished_cluster(make_cluster, old, 1)
    node, default = cluster.nodes[0], Store(cluster, "default")
    for path, options in ((pathlib.Path(directory, "all"), ["--all-stores"]),
                          (pathlib.Path(directory, "one"), ["--store=default"])):
        with following(cluster, path, *options):
            pass
        default.write("a", "secret")
        cairn(cluster, "forget", "--before", default.write("a", "replaced"))
        command = harness.dying_with_parent([harness.binary, "backup", "--follow", str(path), *options])
        with subprocess.Popen(command, env=environment_of(cluster), stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as service:
            try:
                eventually(lambda p=path: len(list(p.rglob("*.backup"))) == 2, "the backup continues after the forget")
                node.kill()
            finally:
                service.terminate()
        assert service.returncode == 5 and "was stopped at" in cairn(cluster, "verify", path).stdout
        assert "can be restored" in cairn(cluster, "verify", path, "--quick", program=old).stdout
        assert "CORRUPT" not in cairn(cluster, "verify", path, program=old, status=None).stdout
        assert "1 value" in cairn(cluster, "restore", path, "--data-dir", f"{path}-data", program=old).stdout
        node.start()
        cluster.wait_ready()
        with following(cluster, path, *options, program=old):
            default.write("a", "later")
        output = cairn(cluster, "verify", path).stdout
        assert "erased: after" in output and "was stopped at" not in output, output
