"""Changes of members, repairs and the upkeep of files cover all stores."""
import contextlib
import glob
import os
import pathlib
import shutil
import subprocess

import bulk
import cluster as harness
import stores
from backups import sound
from disks import figure, overwrite
from membership import damage, members, remove, spoil_log, voters, wait_for_members, wait_until_ended, wait_until_noted
from program import run
from stores import Store, admin, create, create_many, directories, eventually, expect


@contextlib.contextmanager
def written_to(made):
    """At the end, every running node has all writes that were acknowledged."""
    all_writers = [harness.Writers(store, "w", count=1) for store in made]
    try:
        yield
        for writers in all_writers:
            writers.wait_for(5)
    finally:
        recorders = [writers.stop() for writers in all_writers]
    for store, recorder in zip(made, recorders):
        recorder.check(store)


def check_stores(made):
    for store in made:
        store.write("checked", "x")
        assert store.contents()["own"] == store.name


def check_voters(cluster, made, *ids):
    wait_for_members(cluster, voters(*ids), timeout=40)
    for store in made:
        wait_for_members(store, voters(*ids))


def check_votes(cluster, made, node):
    """It makes a majority with one other node in every store."""
    check_voters(cluster, made, *(one.id for one in cluster.nodes if one.running))
    next(other for other in cluster.nodes if other.running and other is not node).kill()
    check_stores(made)


def take_snapshots(made, node):
    for store in made:
        store.wait_caught_up()
        store.on(node).take_snapshot()


def snapshots_in(directory):
    return sorted(glob.glob(f"{directory}/snapshot/snapshot-*"))


def test_one_three_two_one_members_under_load(make_cluster):
    cluster = make_cluster(1)
    made = create_many(cluster, 4)
    with written_to(made[:2]):
        for node_id in (2, 3):
            cluster.join(node_id)
        check_voters(cluster, made, 1, 2, 3)
        for gone, left in ((1, (2, 3)), (3, (2,))):
            remove(cluster, cluster.node(gone))
            wait_until_ended(cluster.node(gone))
            check_voters(cluster, made, *left)
    cluster.node(2).kill()
    cluster.node(2).start()
    cluster.wait_ready([cluster.node(2)])
    create(cluster, "later").write("k", "x")
    for store in made:
        assert store.client().get("own").json["value"] == store.name


def test_a_dead_member_is_replaced(make_cluster):
    cluster = make_cluster()
    made = create_many(cluster, 4)
    dead = cluster.leader()
    dead.kill()
    cluster.leader()
    remove(cluster, dead)
    check_votes(cluster, made, cluster.join(4))


def removal_ends(cluster, node):
    """Asks again, as the manual says for a timeout or 503."""
    def is_removed():
        asked = next(other for other in cluster.nodes if other.running and other is not node)
        return asked.client().request("DELETE", f"/v1/cluster/members/{node.id}").status in (200, 404)

    eventually(is_removed, "the member is removed", 40)


def crash_during_removal(make_cluster, size, victims_of):
    cluster = make_cluster(size)
    made = create_many(cluster, 12)
    asked, leaving = cluster.leader(), cluster.followers()[0]
    ids = [node.id for node in cluster.nodes if node is not leaving]

    def ask():
        with contextlib.suppress(ConnectionError):  # the node may be killed before it answers
            asked.client().request("DELETE", f"/v1/cluster/members/{leaving.id}")

    before = asked.applied()
    finish = harness.in_background(ask)
    eventually(lambda: asked.applied() > before and any(members(store.on(asked)) != voters(*ids, leaving.id)
                                                        for store in made), "the member has left a store")
    victims = victims_of(cluster, asked)
    for node in victims:
        node.process.kill()
    for node in victims:
        node.process.wait()
        node.wait_end(0 if node is leaving and node.process.returncode == 0 else -9)
        node.start()
    finish()
    wait_until_ended(leaving)
    cluster.wait_ready([cluster.node(each) for each in ids], 40)
    check_voters(cluster, made, *ids)
    check_stores(made)


def test_a_removal_goes_on_after_all_nodes_crash(make_cluster):
    crash_during_removal(make_cluster, 3, lambda cluster, _: cluster.nodes)


@harness.long
def test_a_removal_goes_on_after_the_leader_crashes(make_cluster):
    for size in (3, 2):
        crash_during_removal(make_cluster, size, lambda _, leader: [leader])


@harness.long
def test_a_new_member_and_the_leader_crash_while_it_joins(make_cluster):
    cluster = make_cluster()
    made = create_many(cluster, 20)
    new, leader = harness.Node(cluster, 4), cluster.leader()
    new.joins = cluster.followers()[0]
    cluster.nodes.append(new)
    new.start()
    eventually(lambda: directories(new), "it has begun with the stores")
    for node in (new, leader):
        node.kill()
        node.start()
    cluster.wait_ready()
    check_votes(cluster, made, new)


@harness.long
def test_stores_come_and_go_while_members_do(make_cluster):
    cluster = make_cluster()
    made = create_many(cluster, 4)
    cluster.join(4)  # a node ends with the thread that has started it

    def replace_member():
        wait_for_members(cluster, voters(1, 2, 3, 4), timeout=40)
        removal_ends(cluster, cluster.node(3))
        wait_until_ended(cluster.node(3))

    finish = harness.in_background(replace_member)
    while cluster.node(3).running and len(made) < 200:
        made.append(create(cluster, f"s{len(made)}-new"))
        made[-1].write("own", made[-1].name)
        create(cluster, "brief").delete()
    finish()
    check_votes(cluster, made, cluster.node(4))


def test_a_node_catches_up_by_snapshots(make_cluster):
    """Meanwhile one store has grown, and others were deleted, replaced and created."""
    cluster = make_cluster(options=("--snapshot-entries", "200"))
    grown, deleted, replaced = create_many(cluster, 3)
    backup = replaced.backup()
    replaced.write("lost", "x")
    behind = cluster.followers()[0]
    replaced.wait_caught_up()
    behind.kill()
    for store in (grown, deleted, replaced):
        store.write("wait", "for a leader")
    deleted.delete()
    expect(stores.restore(admin(cluster), replaced.name, backup, replace=True), 200)
    again = create(cluster, deleted.name)
    client = grown.leader().client()
    for number in range(700):
        expect(client.request("PUT", f"/v1/raw/k/{number}", "x"), 201)
    bulk.write(cluster.leader(), (f"k/{number}" for number in range(2000)))
    behind.start()
    cluster.wait_ready()
    assert len(grown.contents()) == 702 and replaced.contents() == {"own": replaced.name} and again.contents() == {}
    behind.wait_for_log("installed the leader's snapshot")
    eventually(lambda: len(directories(behind)) == 3, "the files of the former stores are gone")
    behind.terminate()
    sound(behind)


def test_the_files_of_a_deleted_store_go_away(make_cluster):
    cluster = make_cluster(1)
    (node,), (gone, kept) = cluster.nodes, create_many(cluster, 2)
    take_snapshots([gone], node)
    expect(stores.restore(admin(cluster), kept.name, kept.backup(), replace=True), 200)
    expect(stores.restore(admin(cluster), "damaged", kept.backup()[:-1]), 400)
    gone.delete()
    eventually(lambda: len(directories(node)) == 1, "one store has files")
    assert not [path for path in pathlib.Path(node.data_dir).rglob("*upload*") if path.is_file()]
    kept.delete()
    node.kill()
    cluster.start()
    eventually(lambda: not directories(node), "no store has files")
    assert list(stores.listed(admin(cluster))) == ["default"]


def check_repair_at_the_start(make_cluster, spoil):
    cluster = make_cluster()
    made = create_many(cluster, 3)
    wait_until_noted(cluster.leader())
    node = cluster.followers()[0]
    take_snapshots(made, node)
    for number in range(30):
        made[0].write(f"k/{number}", "x" * 200)
    made[0].wait_caught_up()
    node.kill()
    spoil(node)
    node.start()

    def has_value():
        answer = made[0].on(node).client().get("own", "?consistency=local&timeout=1s")
        assert answer.status in (200, 503, 504), answer
        return answer.status == 200

    eventually(has_value, "the node has the store again", 40)
    check_votes(cluster, made, node)


def test_a_damaged_store_is_repaired_at_the_start(make_cluster):
    def spoil(node):
        for path in snapshots_in(directories(node)[0]):
            damage(path, os.path.getsize(path) // 2)

    check_repair_at_the_start(make_cluster, spoil)


@harness.long
def test_lost_directories_of_stores_are_repaired_at_the_start(make_cluster):
    check_repair_at_the_start(make_cluster, lambda node: shutil.rmtree(directories(node)[0]))
    check_repair_at_the_start(make_cluster, lambda node: shutil.rmtree(os.path.join(node.data_dir, "stores")))


@harness.long
def test_a_damaged_log_with_stores_is_repaired_at_the_start(make_cluster):
    check_repair_at_the_start(make_cluster, spoil_log)


def check_repair_from_memory(make_cluster, *damages):
    """The node is alone, so it has nothing else after the restart."""
    cluster = make_cluster(1)
    (node,), made = cluster.nodes, create_many(cluster, 3)
    for number, spoil in enumerate(damages):
        take_snapshots(made[:2], node)
        for store in made:
            store.write("in the log", str(number) * 3000)
        before = figure(node, "cairn_disk_damage_total")
        spoil(node)
        eventually(lambda b=before: figure(node, "cairn_disk_damage_total") > b, "it finds the damage", 40)
        eventually(lambda: is_intact(node, len(made)), "its files are intact", 40)
        node.kill()
        cluster.start()
        for store in made:
            assert store.contents() == {"own": store.name, "in the log": str(number) * 3000}


def is_intact(node, count):
    """Checks a copy, because the node has locked the directory."""
    copy = f"{node.data_dir}.copy"
    shutil.rmtree(copy, ignore_errors=True)
    copied = subprocess.run(["cp", "-a", "--sparse=always", node.data_dir, copy], capture_output=True, check=False)
    return (copied.returncode == 0 and len(glob.glob(f"{copy}/stores/*/snapshot")) == count
            and figure(node, "cairn_disk_failing") == 0 and run("verify", copy).returncode == 0)


def test_a_running_node_writes_a_deleted_store_and_a_damaged_log_again(make_cluster):
    check_repair_from_memory(make_cluster, lambda node: shutil.rmtree(directories(node)[0]),
                             lambda node: overwrite(min(glob.glob(f"{node.data_dir}/wal/segment-*")), 5000))


@harness.long
def test_a_running_node_repairs_other_damage(make_cluster):
    check_repair_from_memory(make_cluster, lambda node: overwrite(snapshots_in(directories(node)[1])[-1], 100),
                             lambda node: shutil.rmtree(os.path.join(node.data_dir, "stores")),
                             lambda node: shutil.rmtree(node.data_dir, ignore_errors=True))


@harness.long
def test_an_idle_store_keeps_no_old_segments(make_cluster):
    cluster = make_cluster(1, ("--history", "0"))
    (node,), made = cluster.nodes, create_many(cluster, 4)
    Store(cluster, "default").write("own", "default")
    client, most = made[0].client(), 0
    for number in range(800):
        assert client.request("PUT", "/v1/raw/large", b"x" * (1 << 20)).status in (200, 201)
        if number % 20 == 0:
            most = max(most, figure(node, "cairn_disk_log_bytes"))
    assert most < 400 << 20, most
    expect(client.delete("large"), 200)
    node.kill()
    cluster.start()
    check_stores([*made, Store(cluster, "default")])


for slow in (test_one_three_two_one_members_under_load, test_a_removal_goes_on_after_the_leader_crashes,
             test_a_new_member_and_the_leader_crash_while_it_joins, test_stores_come_and_go_while_members_do,
             test_lost_directories_of_stores_are_repaired_at_the_start, test_a_running_node_repairs_other_damage,
             test_an_idle_store_keeps_no_old_segments):
    slow.deadline_seconds = 180
