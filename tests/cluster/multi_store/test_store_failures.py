"""Every store survives the failures that the default store survives, and its trouble is reported."""
import functools
import json
import os
import pathlib
import shutil

import cluster as harness
import stores
from restored_clusters import leave_blank_directories
from stores import Store, admin, create, create_many, directories, eventually, expect, flip_bit, listed, member, run

JSON_LOG = ("--log-format", "json")
LOCAL = "?consistency=local"


def cairn(node, *arguments):
    token = {"CAIRN_TOKEN": node.cluster.token} if node.cluster.token else {}
    done = run(*arguments, "--endpoint", f"{node.host}:{node.http_port}", environment=token, timeout=30)
    assert done.returncode == 0, done


def logged(node, level):
    """Needs JSON_LOG."""
    lines = [json.loads(line) for line in node.log_tail(100_000).splitlines() if line[:1] + line[-1:] == "{}"]
    return [line["message"] for line in lines if line["level"].startswith(level)]


def wait_for_line(nodes, level, text):
    eventually(lambda: any(text in line for node in nodes for line in logged(node, level)), f"{level}: {text}", 40)


def stop(nodes):
    for finish in [harness.in_background(node.terminate) for node in nodes]:
        finish()


def start(nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        eventually(lambda n=node: not n.running or n.client().request("GET", "/livez"), f"node {node.id} listens")
        assert node.running, f"node {node.id} has exited: {node.log_tail(3)}"


def wait_for_disk_ids(cluster):
    eventually(lambda: all("disk_id" in member(viewer, node) for viewer in cluster.nodes for node in cluster.nodes),
               "all nodes know all data directories")


# Without a leader.

def check_local_backup(cluster, store, directory):
    values = {f"k/{number}": str(number) for number in range(50)}
    for name, value in values.items():
        store.write(name, value)
    store.wait_caught_up()
    stop(cluster.nodes)
    start(cluster.nodes[:1])
    path, node = pathlib.Path(directory, "backup"), store.nodes[0]
    cairn(node, "backup", str(path), "--consistency", "local", "--store", store.name)
    read = {name: value for name, (value, _) in node.values().items()}
    start(cluster.nodes[1:])
    cluster.wait_ready()
    expect(stores.restore(admin(cluster), "copy", path.read_bytes()), 201)
    saved = Store(cluster, "copy").contents()
    assert saved == read == values, f"the backup has {len(saved)} values, and a local read {len(read)}"


def test_a_local_backup_after_a_restart_has_all_values(make_cluster, directory):
    cluster = make_cluster()
    check_local_backup(cluster, create(cluster, "shop"), directory)


def test_a_local_backup_accepts_a_token_that_is_newer_than_the_snapshot(make_cluster, directory):
    cluster = make_cluster().require_tokens()
    check_local_backup(cluster, create(cluster, "shop").with_token(), directory)


def test_a_store_that_is_older_than_the_first_start_of_a_node_elects_a_leader(make_cluster):
    cluster = make_cluster(start=False)
    first, second, third = cluster.nodes
    leave_blank_directories(cluster, [first, second])
    start([first, second])
    cluster.wait_ready([first, second])
    store = create(cluster, "early")
    store.write("before", "x")
    Store(cluster, "default").move_leader(second)  # only a leader can tell the third node that it has never voted
    first.kill()
    start([third])
    Store(cluster, "default").write("after", "x")
    store.write("after", "x")
    assert store.contents() == {"before": "x", "after": "x"}
    eventually(lambda: second.client().request("DELETE", "/v1/cluster/members/1").status in (200, 404), "node 1 is removed")


# Damage at the start.

def snapshots(directory):
    return list(pathlib.Path(directory).glob("snapshot/snapshot-*"))


def delete_snapshots(directory):
    for path in snapshots(directory):
        path.unlink()


def truncate_snapshots(directory):
    for path in snapshots(directory):
        os.truncate(path, path.stat().st_size // 2)


DAMAGES = (*(functools.partial(flip_bit, part=part) for part in ("header", "body", "footer")),
           truncate_snapshots, delete_snapshots, shutil.rmtree)


def prepare(make_cluster, size, count):
    """Each store has one value in its snapshot, and one only in the log."""
    cluster = make_cluster(size, JSON_LOG)
    wait_for_disk_ids(cluster)
    made = create_many(cluster, count)
    for store in (*made, Store(cluster, "default")):
        for node in cluster.nodes:
            store.take_snapshot(node)
        store.write("logged", "x")
        store.wait_caught_up()
    return cluster, made


def check_whole(made):
    for store in made:
        store.write("new", "x")
        assert store.contents() == {"own": store.name, "logged": "x", "new": "x"}


def damaged_on(node):
    return {name: store["damaged_on"] for name, store in listed(node.client()).items() if "damaged_on" in store}


def check_out(node, damaged):
    """Exactly these stores are out on a node that nobody can repair."""
    node.cluster.wait_ready([node])
    for store in damaged:
        client = store.on(node).client()
        for path in ("/v1/values/own", f"/v1/values/own{LOCAL}", f"/v1/cluster/backup{LOCAL}"):
            expect(client.request("GET", path), 503)
        assert expect(client.put("refused", "x"), 503).json["outcome"] == "not_applied"
        wait_for_line([node], "error", f"store {store.name}: its data on this node is damaged: ")
    eventually(lambda: damaged_on(node) == {store.name: [node.id] for store in damaged}, "the list shows the damage")
    assert not os.path.exists(f"{node.data_dir}/damaged-1")


def wait_for_voters(cluster):
    running = [node for node in cluster.nodes if node.running]
    cluster.wait_ready(running)
    eventually(lambda: all(member(viewer, node).get("role") == "voter" for viewer in running for node in running)
               and not any(damaged_on(node) for node in running), "all nodes vote in all stores", 40)


def test_damaged_stores_of_a_single_node_are_out_until_their_files_are_back(make_cluster, directory):
    cluster, (*damaged, healthy) = prepare(make_cluster, 1, len(DAMAGES) + 1)
    (node,) = cluster.nodes
    node.terminate()
    folders = directories(node)[:-1]
    for store, folder, damage in zip(damaged, folders, DAMAGES):
        shutil.copytree(folder, f"{directory}/{store.name}")
        damage(folder)
    before = {path: path.read_bytes() for folder in folders for path in snapshots(folder)}
    for end in (node.kill, node.terminate):
        start([node])
        check_out(node, damaged)
        check_whole([healthy])
        for store in (healthy, Store(cluster, "default")):
            store.take_snapshot(node)
        end()
        assert {path: path.read_bytes() for folder in folders for path in snapshots(folder)} == before
    for store, folder in zip(damaged, folders):
        shutil.copytree(f"{directory}/{store.name}", folder, dirs_exist_ok=True)
    cluster.start()
    check_whole([*damaged, healthy])
    eventually(lambda: not damaged_on(node), "the list shows no damage")


@harness.long
def test_the_log_of_a_damaged_store_outlasts_the_writes_of_others(make_cluster):
    cluster, (damaged, busy) = prepare(make_cluster, 1, 2)
    (node,) = cluster.nodes
    node.terminate()
    flip_bit(directories(node)[0])
    cluster.start()
    for _ in range(150):  # more than two segments
        assert busy.client().request("PUT", "/v1/raw/large", b"x" * (1 << 20)).status in (200, 201)
    for store in (busy, Store(cluster, "default")):
        store.take_snapshot(node)
    node.terminate()
    flip_bit(directories(node)[0])
    cluster.start()
    check_whole([damaged])


def test_a_damaged_store_can_be_restored_or_deleted(make_cluster, directory):
    cluster, made = prepare(make_cluster, 1, 3)
    (node,) = cluster.require_tokens().nodes
    made = [Store(cluster, store.name) for store in made]
    replaced, kept, deleted = (store.with_token() for store in made)
    for store in made:
        pathlib.Path(directory, store.name).write_bytes(store.backup())
    node.terminate()
    for folder in directories(node):
        flip_bit(folder)
    start([node])
    check_out(node, made)
    expect(kept.client().get("own", "?timeout=1s"), 503)  # 401 would make its clients give up
    assert admin(cluster).request("DELETE", f"/v1/stores/{deleted.name}?timeout=1s").status in (409, 503)
    cairn(node, "store", "restore", replaced.name, f"{directory}/{replaced.name}", "--replace")
    cairn(node, "store", "delete", deleted.name, "--force")
    cairn(node, "store", "restore", kept.name, f"{directory}/{kept.name}", "--replace", "--keep-tokens")
    eventually(lambda: len(directories(node)) == 2, "the damaged files are gone")
    for _ in range(2):
        check_whole([made[0], kept])
        for tenant in (replaced, deleted):
            expect(tenant.client().get("own"), 401)
        assert not damaged_on(node) and deleted.name not in listed(node.client())
        node.kill()
        cluster.start()


def test_recovery_keeps_the_other_stores_if_one_is_damaged(make_cluster):
    cluster, (damaged, healthy) = prepare(make_cluster, 3, 2)
    node, backup = cluster.nodes[0], damaged.backup()
    cluster.wait_on_all_disks("default", healthy.name)
    stop(cluster.nodes)
    flip_bit(directories(node)[0])
    done = run("recover", "--data-dir", node.data_dir, "--yes")
    assert done.returncode == 0 and damaged.name in done.stdout + done.stderr, done
    start([node])
    expect(stores.restore(admin(cluster), damaged.name, backup), 201)
    check_whole([damaged, healthy])


def test_different_stores_are_damaged_on_two_of_three_nodes(make_cluster):
    cluster, made = prepare(make_cluster, 3, len(DAMAGES))
    intact, *victims = cluster.nodes
    disk_ids = [member(intact, node)["disk_id"] for node in victims]
    stop(cluster.nodes)
    for number, damage in enumerate(DAMAGES):
        damage(directories(victims[number % 2])[number])
    start(cluster.nodes)
    check_whole(made)
    for number, store in enumerate(made):
        wait_for_line([victims[number % 2]], "error", f"store {store.name}: its data on this node is damaged: ")
        victims[number % 2].wait_for_log(f"store {store.name}: repaired")
    wait_for_voters(cluster)
    assert [member(intact, node)["disk_id"] for node in victims] == disk_ids
    assert not any(os.path.exists(f"{node.data_dir}/damaged-1") for node in victims)
    intact.kill()
    check_whole(made)


@harness.long
def test_the_default_store_is_damaged_on_one_node_and_another_store_on_a_second(make_cluster):
    """The first node starts empty, so the damaged store has one copy left, which is no majority."""
    cluster, (damaged, healthy) = prepare(make_cluster, 3, 2)
    (first, second, intact), backup = cluster.nodes, damaged.backup()
    stop(cluster.nodes)
    flip_bit(first.data_dir)
    flip_bit(directories(second)[0])
    start(cluster.nodes)
    check_whole([healthy])
    assert Store(cluster, "default").contents() == {"logged": "x"}
    assert os.path.exists(f"{first.data_dir}/damaged-1") and not os.path.exists(f"{second.data_dir}/damaged-1")
    assert set(damaged.on(intact).values()) == {"own", "logged"}
    eventually(lambda: stores.restore(intact.client(), damaged.name, backup, replace=True).status == 200, "it is restored")
    wait_for_voters(cluster)
    intact.kill()
    check_whole([damaged, healthy])


@harness.long
def test_a_damaged_copy_elects_no_leader_that_lacks_a_write(make_cluster):
    cluster, (store, healthy) = prepare(make_cluster, 3, 2)
    behind, damaged, intact = cluster.nodes
    behind.kill()
    store.write("acknowledged", "x")
    stop([damaged, intact])
    flip_bit(directories(damaged)[0])
    start([behind, damaged])
    for _ in range(2):
        check_whole([healthy])
        eventually(lambda: damaged_on(behind) == {store.name: [damaged.id]}, "the other node lists the damage")
        assert all(member(viewer, damaged)["role"] != "voter" for viewer in (behind, damaged))
        answer = store.on(behind).client().get("acknowledged", "?timeout=2s")
        assert answer.status in (503, 504), answer
        damaged.kill()
        start([damaged])
    wait_for_line([behind], "warn", f"store {store.name} has had no leader for")
    start([intact])
    wait_for_voters(cluster)
    intact.kill()
    assert store.contents()["acknowledged"] == "x"


# The status can be trusted.

def wait_until_shown_as_voter(cluster, node, old_disk_id=None):
    """By any node. An entry with `old_disk_id` is from before the damage."""
    def is_shown():
        entries = (member(viewer, node) for viewer in cluster.nodes if viewer.running)
        return any(each.get("role") == "voter" and each.get("disk_id") != old_disk_id for each in entries)

    eventually(is_shown, f"node {node.id} is shown as a voter", 40)


def check_survives_loss(cluster, made, victim):
    victim.kill()
    for store in made:
        store.write("after", "the loss")
    eventually(lambda: admin(cluster).request("DELETE", f"/v1/cluster/members/{victim.id}").status in (200, 404),
               "the dead node is removed")


def test_a_repaired_node_that_is_shown_as_a_voter_votes_in_every_store(make_cluster):
    cluster, _ = prepare(make_cluster, 3, 0)
    made, (node, victim) = create_many(cluster, 40), cluster.followers()
    disk_id = member(node, node)["disk_id"]
    node.terminate()
    flip_bit(node.data_dir)
    start([node])
    wait_until_shown_as_voter(cluster, node, disk_id)
    check_survives_loss(cluster, made, victim)


@harness.long
def test_a_node_with_damaged_stores_is_shown_as_a_voter_after_their_repair(make_cluster):
    cluster, made = prepare(make_cluster, 3, 20)
    node, victim = cluster.followers()
    node.terminate()
    for folder in directories(node):
        flip_bit(folder)
    start([node])
    eventually(lambda: member(node, node).get("role") == "voter", "the node shows itself as a voter", 40)
    check_survives_loss(cluster, made, victim)


@harness.long
def test_a_new_member_that_is_shown_as_a_voter_votes_in_every_store(make_cluster):
    cluster = make_cluster(2)
    made, victim, new = create_many(cluster, 40), cluster.followers()[0], harness.Node(cluster, 3)
    new.joins = cluster.leader()
    cluster.nodes.append(new)
    start([new])
    wait_until_shown_as_voter(cluster, new)
    check_survives_loss(cluster, made, victim)


def test_a_member_is_catching_up_until_it_has_every_store(make_cluster):
    cluster = make_cluster()
    made, (node, *others) = create_many(cluster, 6), cluster.nodes
    node.terminate()
    for store in made:
        store.write("missed", "x" * 200_000)
    stop(others)
    start([node])
    assert eventually(lambda: member(node, node), "it has a status").get("catching_up"), node.status()
    start(others)
    eventually(lambda: not member(node, node).get("catching_up"), "it has caught up")
    for store in made:
        expect(store.on(node).client().get("missed", LOCAL), 200)
    eventually(lambda: not any(member(viewer, node).get("catching_up") for viewer in others), "the others know that")


# Reports.

def test_a_full_store_and_a_full_cluster_are_reported(make_cluster):
    cluster = make_cluster(3, (*JSON_LOG, "--max-data-bytes", "100000"))
    small, team, other = create(cluster, "small", max_bytes=1000), create(cluster, "team"), create(cluster, "other")
    eventually(lambda: listed(admin(cluster))["team"]["max_bytes"] == 100_000, "the limit applies")

    def wait_for_full(*names):
        for node in cluster.nodes:
            eventually(lambda n=node: tuple(name for name, each in listed(n.client()).items() if each.get("full")) == names,
                       f"node {node.id} lists {names} as full", 10)

    wait_for_full()
    expect(small.client().put("a", "x" * 2000), 507, "store_full")
    wait_for_full("small")
    wait_for_line(cluster.nodes, "warn", "store small is full")
    expect(admin(cluster).request("PATCH", "/v1/stores/small", {"max_bytes": 10_000}), 200)
    wait_for_full()

    for store in (team, other):
        store.write("a", "x" * 45_000)
        store.wait_caught_up()
    expect(team.client().put("b", "x" * 20_000), 507, "store_full")
    wait_for_full("team")
    wait_for_line(cluster.nodes, "warn", "the cluster is full")
    expect(team.client().delete("a"), 200)
    wait_for_full()


@harness.long
def test_a_store_whose_leader_has_another_history_is_reported(make_cluster, directory):
    """The copies are from running nodes, because an election would make the default store diverge, too."""
    cluster, (store,) = prepare(make_cluster, 3, 1)
    survivor, others = cluster.leader(), cluster.followers()
    for node in others:  # one at a time, so that the leader keeps its majority however long a copy takes
        cluster.wait_on_all_disks("default", store.name)
        node.pause()
        shutil.copytree(node.data_dir, f"{directory}/{node.id}")
        node.resume()
        cluster.wait_ready([node])
    store.write("own", "after the copy")
    store.take_snapshot(survivor)
    for node in others:
        node.kill()
    survivor.terminate()
    for node in others:
        shutil.rmtree(node.data_dir)
        shutil.move(f"{directory}/{node.id}", node.data_dir)
    start(others)
    for _ in range(5):
        store.write("own", "another history")
    start([survivor])

    def explains():
        detail = expect(survivor.client().request("GET", "/readyz?timeout=1s"), 503).json["detail"]
        return store.name in detail and "cairn recover" in detail

    eventually(explains, "/readyz names the store and the way out")
    eventually(lambda: any(store.name in line and "keeps its data" in line for line in logged(survivor, "")), "it is logged")
    assert store.on(survivor).client().get("own", LOCAL).json["value"] == "after the copy"


def test_deleted_stores_cause_no_errors_in_the_log(make_cluster):
    """A node that returns requests the snapshots of stores that are being deleted."""
    cluster = make_cluster(3, JSON_LOG)
    wait_for_disk_ids(cluster)
    late = cluster.node(3)
    late.terminate()
    cluster.leader()
    made = create_many(cluster, 12)
    start([late])
    for store in made:
        store.delete()
    cluster.wait_ready()
    stop(cluster.nodes)
    errors = [line for node in cluster.nodes for line in logged(node, "error")]
    assert not errors, errors


def test_a_store_that_is_ready_after_an_outage_takes_writes(make_cluster):
    """Administrators also need a leader in `default`. Among many stores, some elect theirs earlier."""
    cluster = make_cluster()
    made = create_many(cluster, 8)
    cluster.wait_on_all_disks("default", *(store.name for store in made))
    survivor, first, second = cluster.nodes
    first.kill()
    second.kill()
    eventually(lambda: survivor.client().put("refused", "x", query="?timeout=2s").status == 503, "there is no leader")

    def write_when_ready(node):
        eventually(node.ready, "the store is ready")
        expect(node.client().put("after", "x"), 201)
    writes = [harness.in_background(functools.partial(write_when_ready, store.on(survivor))) for store in made]
    first.start()
    for finish in writes:
        finish()
