"""Tests with the program of an earlier release, which `tests/run --upgrade REVISION` builds and names in OLD_CAIRN."""
import os
import pathlib
import random
import re
import subprocess
import unittest

import cluster as harness
import etcd
import kube_cluster
import kube_release
import manual
import stores
from backups import files_in, span
from cluster_backups import cairn, environment_of, following, new_store, restore, try_restore, wait_saved
from old_release import cluster_version_of
from recordings import VERSIONS, values_of
from sample_users import add_samples, check_samples, connect, restore_nodes
from stores import Store, eventually, expect


def old_program(version_min):
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    if cluster_version_of(os.environ["OLD_CAIRN"]) < version_min:
        raise unittest.SkipTest(f"the old release is from before cluster version {version_min}")
    return os.environ["OLD_CAIRN"]


def old_cluster(make_cluster, old, *options):
    cluster = make_cluster(3, options, start=False)
    for node in cluster.nodes:
        node.program = old
    return cluster.start().require_tokens()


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
    old, path = old_program(20), pathlib.Path(directory, "backup")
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
        with following(cluster, path, "--all-stores", token=token, program=old):
            finish_upgrade(cluster, old)
            roll(cluster, harness.binary, loads)
    finally:
        records = [load.stop() for load in loads]
    cairn(cluster, "backup", "--all-stores", path, token=token, program=old)
    cairn(cluster, "verify", path, program=old)
    for each in (cluster, restore(make_cluster, cluster, path, "--keep-tokens")):
        for store, record in zip(busy, records):
            record.check(Store(each, store.name, store.token))
        for store in quiet:
            assert Store(each, store.name, store.token).contents() == {"name": store.name}


test_up_back_and_up_again.deadline_seconds = 300


@harness.with_old_release
def test_the_steps_of_the_manual(make_cluster, directory):
    old, file = old_program(14), pathlib.Path(directory, "before-upgrade.backup")
    cluster = old_cluster(make_cluster, old)
    shop = stores.create(cluster, "shop")
    shop.write("kept", "yes")
    assert f"cairn backup {file.name}\n" in pathlib.Path(harness.ROOT, "server/docs/upgrade.md").read_text()
    cairn(cluster, "backup", file, program=old)
    for saved in (file, f"{file}.stores/shop.backup"):
        cairn(cluster, "verify", saved, program=old)
    early = cairn(cluster, "upgrade", "finish", status=None)  # releases before version 21 don't know the request
    assert "too old" in early.stderr if early.returncode else "is already" in early.stdout, early
    for node in cluster.nodes:
        if node.id > 1 and cluster_version_of(old) < int(VERSIONS[-1]):
            assert f"older release runs on node {node.id}" in cairn(cluster, "upgrade", "finish", status=1).stderr
        node.terminate()
        node.program = harness.binary
        node.start()
        cluster.wait_ready()
    finish_upgrade(cluster, old)
    assert shop.contents() == {"kept": "yes"}


def ways_back():
    """Returns the manual's rows: the newest cluster version that each names, and its commands."""
    rows = re.findall(r"(?m)^ +\| (\d+)[a-z ]* \| `cairn (restore .*?)` \| (.*) \|$", manual.read("upgrade.md"))
    assert len(rows) == 3, rows
    return [(int(version), first, others) for version, first, others in rows]


def go_back(copy, old, file, first, others):
    """Restores and starts the nodes as a row of the manual says."""
    head = copy.nodes[0]
    url = f"http://{head.host}:{head.http_port}"
    for node in copy.nodes:
        node.program, settings = old, pathlib.Path(copy.directory, f"{node.id}.toml")
        founding = f'initial-cluster = "{copy.initial_cluster}"'
        if "setting `join`" in others:
            founding = "" if node is head else f'join = "{url}"'
        settings.write_text(f'id = {node.id}\ndata-dir = "{node.data_dir}"\nraft = "{node.raft_address}"\n'
                            f'http = "{node.host}:{node.http_port}"\nadmin-token-file = "{copy.token_path}"\n{founding}\n')
        values = {"BACKUP": file, "SETTINGS": settings, "URL": url, "DIR": node.data_dir, "ID": node.id,
                  "ADDRESS": node.raft_address, "MEMBERS": copy.initial_cluster}
        for command in [first] if node is head or "same command" in others else re.findall("`cairn (.*)`", others):
            cairn(copy, *(values.get(word, word) for word in command.split()), program=old)
        node.run([old, "serve", "--config", str(settings)], harness.clean_environment())
    copy.wait_ready(timeout=60)
    eventually(lambda: [each["role"] for each in head.status()["members"]] == ["voter"] * 3, "all nodes vote", 60)


@harness.with_old_release
def test_going_back_after_a_finished_upgrade(make_cluster, directory):
    old = old_program(14)
    version, cluster = cluster_version_of(old), old_cluster(make_cluster, old)
    shop = stores.create(cluster, "shop").with_token()
    before, after = pathlib.Path(directory, "before-upgrade.backup"), pathlib.Path(directory, "after.backup")
    shop.write("kept", "yes")
    cairn(cluster, "backup", before, program=old)
    roll(cluster, harness.binary)
    finish_upgrade(cluster, old)
    shop.write("later", "yes")
    cairn(cluster, "backup", after, program=old)
    assert "restore with that release" in try_restore(cluster, before).stderr
    (of_store,) = re.findall(r"`cairn (store restore shop .*)`", manual.read("upgrade.md"))
    # A release still has the options of those before it, so one program can try their rows too.
    rows = [row for row in ways_back() if row[0] <= max(version, 21)]
    for (_, first, others), file in [(rows[0], before), *((row, after) for row in rows)]:
        cairn(cluster, "verify", file, program=old)
        copy = make_cluster(3, start=False).use_token(cluster.token)
        go_back(copy, old, file, first, others)
        cairn(copy, *of_store.replace(before.name, str(file)).split(), program=old)
        assert Store(copy, "shop", shop.token).contents() == {"kept": "yes", **({"later": "yes"} if file == after else {})}
        for node in copy.nodes:
            node.terminate()


test_going_back_after_a_finished_upgrade.deadline_seconds = 300


def use_newer_features(cluster, directory):
    """Each leaves something in snapshots or in the history that cluster version 14 doesn't have."""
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
    old, file = old_program(14), pathlib.Path(directory, "nightly")
    cluster = make_cluster().require_tokens()
    shop = new_store(cluster, "shop").with_token()
    use_newer_features(cluster, directory)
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
    old = old_program(14)
    cluster = old_cluster(make_cluster, old)
    stores.create(cluster, "shop")
    paths = {name: pathlib.Path(directory, name) for name in ("default", "shop")}
    with following(cluster, paths["default"], program=old), following(cluster, paths["shop"], "--store=shop", program=old):
        eventually(lambda: all(any(path.glob("*.backup")) for path in paths.values()), "both have a full backup")
        roll(cluster, harness.binary)
        cairn(cluster, "upgrade", "finish")
        for name, path in paths.items():
            for _ in range(36):  # a full backup is due after 64 MiB of old and new values
                Store(cluster, name).write("large", "x" * 1_000_000)
            eventually(lambda each=path: len(list(each.glob("*.backup"))) > 1, "another full backup is saved")
        use_newer_features(cluster, directory)
    for name, path in paths.items():
        for number, program in enumerate((old, harness.binary)):
            cairn(cluster, "verify", path, program=program)
            cairn(cluster, "store", "restore", f"{name}-{number}", path, program=program)
            copy = Store(cluster, f"{name}-{number}")
            assert values_of(copy.nodes[0]) == values_of(Store(cluster, name).nodes[0])
            assert "expire" in copy.client().get("a").json
    # Today's command continues the old directory, with changes in a newer format than its full backup.
    with following(cluster, paths["default"], "--store=default"):
        new_store(cluster, "later")
        expect(cluster.nodes[0].client().request("PATCH", "/v1/values/c", {"ttl": "1h"}), 200)
    cairn(cluster, "verify", paths["default"])


test_an_old_continuous_backup_goes_on.deadline_seconds = 300


@harness.with_old_release
def test_the_backup_follows_a_restore_by_the_old_release(make_cluster, directory):
    old, cluster, path = old_program(18), make_cluster(1), pathlib.Path(directory, "all")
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
    old, cluster, path = old_program(18), make_cluster(1), pathlib.Path(directory, "backup")
    cluster.wait_for_transactions()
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
    program = old_program(20)
    with kube_cluster.running(directory, helm=kube_cluster.HELM_3, old_binary=program) as kubernetes:
        kube_cluster.copy_for_one_machine(pathlib.Path(program).parents[2] / "deploy", kubernetes.home / "old")
        kubernetes.run(f"helm install cairn old/helm/cairn --set image={kube_cluster.OLD_IMAGE},bootstrapReplicas=3 --wait")
        release = kube_release.with_data(kubernetes)
        init_jobs = "kubectl get jobs -l cairn/init -o jsonpath={.items[*].metadata.uid}"
        first_init = kubernetes.run(init_jobs).strip()
        upgrade = "helm upgrade cairn deploy/helm/cairn --reuse-values --set image=$IMAGE --wait"
        with release.writing():
            for command in (upgrade, "helm rollback cairn --wait", upgrade):
                kubernetes.run(command)
                release.check()
        assert kubernetes.run(init_jobs).strip() == first_init
        if first_init:  # the rest is about charts before that Job, whose revisions contain the secrets
            return
        kubernetes.follow("kubernetes.md#Replace the administrator's token")
        kubernetes.run(upgrade)
        kube_release.check_refused(kubernetes, "helm rollback cairn", "older one")
        kubernetes.run(f"helm rollback cairn 5; {upgrade}")
        release.connect()
        release.check()


test_chart_goes_up_and_back.deadline_seconds = 1200


@harness.with_old_release
def test_an_old_client_never_saves_a_protected_cluster_as_an_open_one(make_cluster, directory):
    if cluster_version_of(old := old_program(14)) >= 22:
        raise unittest.SkipTest("the old release can back up users")
    cluster = make_cluster(1, etcd=True).require_tokens()
    node, path, file = cluster.nodes[0], pathlib.Path(directory, "continuous"), pathlib.Path(directory, "full")
    node.client().put("before", "the first user")
    follow = [old, "backup", "--follow", str(path), "--endpoint", f"{node.host}:{node.http_port}"]
    with open(f"{path}.log", "w+b") as log, subprocess.Popen(
            harness.dying_with_parent(follow), env=environment_of(cluster), stdout=log, stderr=log) as follower:
        try:
            eventually(lambda: any(path.glob("*.backup")), "the backup begins before the first user")
            with connect(node, cluster.token) as client:
                add_samples(client)
            node.client().put("after", "the first user")
            eventually(lambda: "upgrade" in pathlib.Path(log.name).read_text().lower(), "the follower is told to upgrade")
        finally:
            follower.terminate()
    assert list(restore(make_cluster, cluster, path, "--keep-tokens").nodes[0].values()) == ["before"]
    refused = cairn(cluster, "backup", file, program=old, status=None)
    assert refused.returncode and "upgrade" in refused.stderr and not file.exists(), refused

    with following(cluster, path):  # today's command continues the directory
        index = node.client().put("later", "").json["index"]
        eventually(lambda: any(span(each)[1] >= index for each in files_in(path)), "the backup has caught up")
    cairn(cluster, "backup", file)
    for source in (file, path):
        copy = make_cluster(1, start=False, etcd=True)
        restore_nodes(copy, source, "--keep-tokens")
        check_samples(copy.nodes[0])
        target = pathlib.Path(directory, f"{source.name}-data")
        refused = cairn(cluster, "restore", source, "--data-dir", target, "--keep-tokens", program=old, status=None)
        assert refused.returncode and not any(target.glob("*")), refused


@harness.with_old_release
def test_a_restore_names_the_store_that_an_old_backup_cannot_follow(make_cluster, directory):
    if cluster_version_of(old := old_program(18)) >= 22:
        raise unittest.SkipTest("the old release can back up users")
    cluster, path = make_cluster(1, etcd=True).require_tokens(), pathlib.Path(directory, "all")
    red = new_store(cluster, "red").with_token()
    new_store(cluster, "blue")
    with following(cluster, path, "--all-stores", program=old):
        wait_saved(cluster)
        with connect(cluster.nodes[0], red.token) as client:
            client.call("auth/role/add", name="app")
        red.write("lost", "1")
        eventually(lambda: "store red: stale" in cairn(cluster, "verify", path, "--quick").stdout, "the backup lags")
    result = try_restore(cluster, path)
    assert "store red: 1 value" in result.stdout and re.findall(r"store (\w+) is stale", result.stderr) == ["red"]


@harness.with_old_release
def test_an_old_backup_expires_the_files_of_a_new_one(make_cluster, directory):
    old, cluster, path = old_program(18), make_cluster(1), pathlib.Path(directory, "all")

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
def test_an_old_client_replaces_no_store_with_another(make_cluster, directory):
    old, cluster, file = old_program(14), make_cluster(1), pathlib.Path(directory, "red.backup")
    red, blue = new_store(cluster, "red"), new_store(cluster, "blue")
    cairn(cluster, "backup", file, "--store", "red", program=old)
    refused = cairn(cluster, "store", "restore", "blue", file, "--replace", "--from", "blue", program=old, status=None)
    assert refused.returncode and blue.contents() == {"name": "blue"}
    red.write("later", "1")
    cairn(cluster, "store", "restore", "red", file, "--replace", program=old)
    assert red.contents() == {"name": "red"}


@harness.with_old_release
def test_users_wait_for_the_last_old_node(make_cluster):
    def upgrade(node):
        node.terminate()
        node.program, node.etcd_port = harness.binary, harness.free_port()
        node.start()
        cluster.wait_ready()

    old = old_program(14)
    if cluster_version_of(old) >= 22:
        raise unittest.SkipTest("the old release has the cluster version of users")
    cluster = old_cluster(make_cluster, old)
    first, second, last = cluster.nodes
    upgrade(first)
    upgrade(second)
    with connect(first, cluster.token) as client:
        assert "cairn upgrade finish" in etcd.error_of(add_samples, client).message
        upgrade(last)
        cairn(cluster, "upgrade", "finish")
        add_samples(client)
    check_samples(last)


@harness.with_old_release
def test_an_old_program_continues_a_backup_with_a_failed_stop_and_an_erased_period(make_cluster, directory):
    old, cluster = old_program(22), make_cluster(1)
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
