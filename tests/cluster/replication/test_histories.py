"""One cluster, one history: data directories that are deleted, copied, restored or started with other options."""
import os
import shutil
import signal
import subprocess
import time
import unittest

import cluster as harness
from backups import recover, restore, take_backup
from client import Client, wait_until
from membership import start_all, stop, wait_founded
from program import refused, run
from restored_clusters import leave_blank_directories

NOBODY = 65534


def cluster_with(make_cluster, name, value):
    cluster = make_cluster()
    assert cluster.leader().client().put(name, value).status == 201
    cluster.wait_on_all_disks()
    wait_founded(cluster)
    return cluster


def check_stays_apart(survivor, name, value):
    def explains():
        answer = survivor.client().request("GET", "/readyz")
        assert answer.status == 503, answer
        return "cairn recover" in answer.json["detail"]
    wait_until(explains, 15 * harness.slowness, "the survivor says what happened")
    survivor.wait_for_log("keeps its data")
    client = survivor.client()
    assert client.get(name, "?timeout=300ms").status in (503, 504)
    assert client.put(f"{name}/more", "x", query="?timeout=300ms").status in (503, 504)
    local = client.get(name, "?consistency=local")
    assert local.json.get("value") == value, local


def check_recovers(cluster, survivor, name, value):
    """What the message advises, and then the old options."""
    stop(node for node in cluster.nodes if node.running)
    recover(survivor, "--yes")
    start_all(cluster, [survivor])
    assert survivor.client().get(name).json["value"] == value


@harness.store_variant
def test_a_survivor_never_joins_a_majority_that_was_deleted(make_cluster, name):
    cluster = cluster_with(make_cluster, name, "old")
    survivor, *others = cluster.nodes
    # A second cluster needs three empty nodes, so the survivor's disk is away for a while.
    stop(cluster.nodes)
    os.rename(survivor.data_dir, f"{survivor.data_dir}-away")
    for node in others:
        shutil.rmtree(node.data_dir)
    leave_blank_directories(cluster, others)
    os.rename(f"{survivor.data_dir}-away", survivor.data_dir)
    cluster.lacks_store = True
    start_all(cluster, others)
    survivor.start()
    assert others[0].client().put(name, "new").status == 201
    check_stays_apart(survivor, name, "old")
    survivor.terminate()
    # A leader that the survivor has never heard of.
    newcomer = cluster.join(4)
    wait_until(lambda: newcomer.client().request("POST", "/v1/cluster/leader", {"id": 4}).status == 200,
               20 * harness.slowness, "the new node leads")
    survivor.start()
    check_stays_apart(survivor, name, "old")
    check_recovers(cluster, survivor, name, "old")


@harness.regular_store_variant
def test_a_survivor_never_joins_a_majority_that_was_rolled_back(make_cluster, name, directory):
    cluster = cluster_with(make_cluster, name, "in the copy")
    survivor, *others = cluster.nodes
    stop(cluster.nodes)
    for node in others:
        shutil.copytree(node.data_dir, os.path.join(directory, str(node.id)))
    cluster.start()
    assert survivor.client().put(name, "after the copy").status == 200
    cluster.wait_on_all_disks()
    stop(cluster.nodes)
    for node in others:
        shutil.rmtree(node.data_dir)
        shutil.move(os.path.join(directory, str(node.id)), node.data_dir)
    start_all(cluster, others)
    for _ in range(5):
        assert others[0].client().put(name, "another history").status == 200
    survivor.start()
    check_stays_apart(survivor, name, "after the copy")
    check_recovers(cluster, survivor, name, "after the copy")


def check_says(node, text):
    wait_until(lambda: text in node.client().request("GET", "/readyz").json.get("detail", ""), 15 * harness.slowness,
               f"node {node.id} says: {text}")
    assert not node.default_client().request("GET", "/v1/cluster").json.get("ready")  # it may have no other store


@harness.store_variant
def test_one_node_with_an_old_copy_catches_up_and_one_without_data_says_why_it_cannot(make_cluster, name, directory):
    cluster = cluster_with(make_cluster, name, "in the copy")
    leader, node = cluster.leader(), cluster.followers()[0]
    copy = os.path.join(directory, "copy")
    node.terminate()
    shutil.copytree(node.data_dir, copy)
    start_all(cluster, [node])
    assert leader.client().put(name, "after the copy").status == 200
    cluster.wait_caught_up()
    node.terminate()
    shutil.rmtree(node.data_dir)
    shutil.move(copy, node.data_dir)
    start_all(cluster, [node])
    assert node.client().get(name).json["value"] == "after the copy"
    node.terminate()
    shutil.rmtree(node.data_dir)
    node.start()
    check_says(node, "add a node with a new id")
    status = run("status", "--endpoint", f"127.0.0.1:{leader.http_port}").stdout
    assert f"wait until node {node.id} is ready" in status and leader.status()["founding_id"] in status, status


@harness.store_variant
def test_the_deleted_founder_of_a_grown_cluster_serves_no_second_one(make_cluster, name):
    cluster = make_cluster(size=1)
    founder, *others = cluster.nodes[0], cluster.join(2), cluster.join(3)
    wait_until(lambda: all(member["role"] == "voter" for member in others[0].status()["members"]),
               20 * harness.slowness, "all are voters")
    assert founder.client().put(name, "old").status == 201
    stop(cluster.nodes)
    shutil.rmtree(founder.data_dir)
    cluster.lacks_store = True
    start_all(cluster, [founder])  # it can't know better yet
    start_all(cluster, others)
    check_says(founder, "started a second cluster")
    wait_until(lambda: founder.status()["leader"] == 0, 10 * harness.slowness, "it stops leading")
    assert founder.client().put(name, "new", query="?timeout=300ms").status in (503, 504)
    assert others[0].client().get(name).json["value"] == "old"
    founder.terminate()
    shutil.rmtree(founder.data_dir)
    founder.start()
    check_says(founder, "--rejoin --wait-for-init")


@harness.store_variant
def test_a_lock_holder_notices_a_new_cluster_that_gave_its_index_to_another(make_cluster, name):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    for _ in range(10):
        node.client().put(f"{name}/filler", "x")
    with subprocess.Popen([harness.binary, "lock", name, "--ttl", "5m", "--endpoint", f"127.0.0.1:{node.http_port}", "--",
                           "sh", "-c", "echo $CAIRN_LOCK_INDEX; exec sleep 50"], stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, env=harness.clean_environment()) as holder:
        try:
            index = int(holder.stdout.readline())
            holder.send_signal(signal.SIGSTOP)
            node.terminate()
            shutil.rmtree(node.data_dir)
            cluster.lacks_store = True
            start_all(cluster, [node])
            wait_founded(cluster)
            client = node.client()
            wait_until(lambda: client.put(name, "another holder").json["index"] == index, 10, "it has the same index")
            holder.send_signal(signal.SIGCONT)
            assert holder.wait(20 * harness.slowness) == 125
            assert client.get(name).json["value"] == "another holder"
        finally:
            holder.kill()


@harness.store_variant
def test_a_copy_of_a_running_member_is_refused(make_cluster, name):
    cluster = cluster_with(make_cluster, name, "x")
    original = cluster.followers()[0]
    copy = harness.Node(cluster, original.id)
    copy.data_dir += "-copy"
    copy.log_path += "-copy"
    original.terminate()
    shutil.copytree(original.data_dir, copy.data_dir)
    start_all(cluster, [original])
    wait_until(lambda: all(m.get("reaches", True) and m.get("hears", True) for m in original.status()["members"]),
               15 * harness.slowness, "the original is connected")
    copy.start("--raft", copy.raft_address, told_the_cluster=False)
    copy.wait_for_log("copies of one data directory")
    assert not copy.ready()
    assert original.client().put(name, "y").status == 200
    assert copy.raft_address not in [member["raft"] for member in cluster.leader().status()["members"]]


def test_nodes_that_were_started_alone_refuse_to_be_one_cluster(make_cluster, name):
    cluster = make_cluster(start=False)
    for node in cluster.nodes:
        node.start("--raft", node.raft_address, told_the_cluster=False)
    cluster.wait_ready()
    assert cluster.nodes[0].client().put(name, "mine").status == 201
    stop(cluster.nodes)
    for node in cluster.nodes:
        options = ("serve", "--id", str(node.id), "--data-dir", node.data_dir, "--raft", node.raft_address,
                   "--http", f"127.0.0.1:{node.http_port}")
        refused(run(*options, "--initial-cluster", cluster.initial_cluster), "without the other nodes")
        refused(run(*options, "--join", f"127.0.0.1:{harness.free_port()}"), "started on its own")
    # The way that the message names. From then on the list describes this cluster.
    first, *others = cluster.nodes
    start_all(cluster, [first], told_the_cluster=False)
    for node in others:
        shutil.rmtree(node.data_dir)
        node.joins = first
        start_all(cluster, [node])
    first.terminate()
    start_all(cluster, [first])
    assert first.client().get(name).json["value"] == "mine"


@harness.store_variant
def test_every_restore_and_recovery_has_higher_indexes(make_cluster, name, directory):
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    first, second, copy = (os.path.join(directory, label) for label in ("first", "second", "copy"))
    indexes = [node.client().put(name, "in the backup").json["index"]]
    take_backup(node, first)

    def replace(make_data):
        node.terminate()
        shutil.rmtree(node.data_dir)
        make_data()
        start_all(cluster, [node])
        resumed = node.stream(f"/v1/watch/{name}?cursor={indexes[-1]}")
        assert [resumed.next()["type"], resumed.next()["type"]] == ["gap", "value"]
        resumed.close()
        indexes.append(node.client().put(name, str(len(indexes))).json["index"])

    def recover_copy():
        shutil.copytree(copy, node.data_dir)
        recover(node, "--yes")

    indexes.append(node.client().put(name, "after the backup").json["index"])
    for file in (first, first, second, second, first):
        replace(lambda file=file: restore(file, node, "--initial-cluster", cluster.initial_cluster))
        if not os.path.exists(second):
            take_backup(node, second)
            node.terminate()
            shutil.copytree(node.data_dir, copy)
            start_all(cluster, [node])
            indexes.append(node.client().put(name, "after the second backup").json["index"])
    replace(recover_copy)
    replace(recover_copy)
    assert indexes == sorted(set(indexes)) and indexes[-1] < 2**53, indexes


@harness.store_variant
def test_three_servers_are_restored_one_after_the_other(make_cluster, name, directory):
    cluster = cluster_with(make_cluster, name, "in the backup")
    file = os.path.join(directory, "backup")
    take_backup(cluster.leader(), file)
    highest = cluster.leader().client().put(name, "later").json["index"]
    late, *others = cluster.nodes
    stop(cluster.nodes)
    for node in (*others, late):
        shutil.rmtree(node.data_dir)
        restore(file, node, "--initial-cluster", cluster.initial_cluster)
    start_all(cluster, others)
    written = others[0].client().request("POST", "/v1/txn", {"operations": [{"put": {"name": name, "value": "restored"}}]})
    assert written.json["index"] > highest, written
    start_all(cluster, [late])
    assert late.client().get(name).json == {"name": name, "value": "restored", "index": written.json["index"]}
    # Once more, but one server is forgotten.
    stop(cluster.nodes)
    for node in others:
        shutil.rmtree(node.data_dir)
        restore(file, node, "--initial-cluster", cluster.initial_cluster)
    start_all(cluster, others)
    assert others[0].client().put(name, "again").json["index"] > written.json["index"]
    late.start()
    check_stays_apart(late, name, "restored")


def test_a_new_cluster_has_every_feature_as_soon_as_it_is_ready(make_cluster, name):
    """Also while one of its founders has never connected, and after a first write."""
    for size, running in ((1, 1), (3, 3), (3, 3), (3, 2)):
        cluster = make_cluster(size=size, start=False)
        if running < size:
            leave_blank_directories(cluster, cluster.nodes[:running])
        for node in cluster.nodes[:running]:
            node.start()
        node = cluster.nodes[running - 1]
        cluster.wait_ready([node])
        client = node.client()
        if running < size:
            assert client.put(name, "first").status == 201
        assert client.request("POST", "/v1/txn", {"operations": [{"put": {"name": name, "value": "x"}}]}).status == 200
        assert client.request("POST", "/v1/tokens", {"name": "a", "grants": [{"access": "admin"}]}).status == 201
        cluster.stop()


@harness.store_variant
def test_what_root_writes_belongs_to_the_service(make_cluster, name, directory):
    if os.geteuid() != 0:
        raise unittest.SkipTest("needs root")
    cluster = make_cluster(size=1)
    node = cluster.nodes[0]
    node.client().put(name, "x")
    file = os.path.join(directory, "backup")
    take_backup(node, file)
    node.terminate()
    os.chown(cluster.directory, NOBODY, NOBODY)
    node.program = shutil.copy(harness.binary, cluster.directory)  # the build may be in root's home

    def check_service_starts():
        found = subprocess.run(["find", node.data_dir, "!", "-uid", str(NOBODY)], capture_output=True, check=True)
        assert not found.stdout, found.stdout
        node.enter = lambda: (os.setgid(NOBODY), os.setuid(NOBODY), harness.die_with_parent())
        start_all(cluster, [node])
        assert node.client().get(name).json["value"] == "x"
        node.terminate()

    shutil.rmtree(node.data_dir)
    restore(file, node, "--initial-cluster", cluster.initial_cluster)
    check_service_starts()
    recover(node, "--yes")
    check_service_starts()
    node.enter = None  # the node itself, started by hand
    start_all(cluster, [node])
    node.client().put(f"{name}/more", "y")
    node.take_snapshot()
    node.terminate()
    check_service_starts()


@harness.store_variant
def test_a_recovery_keeps_tokens_leases_and_the_time_that_is_left(make_cluster, name):
    cluster = make_cluster().require_tokens()
    survivor = cluster.nodes[0]
    client = survivor.client()
    token, token_id = cluster.create_token("read ")
    assert client.request("DELETE", f"/v1/tokens/{token_id}").status == 200
    assert client.put(f"{name}/lease", "x", ttl="1h").status == 201
    assert client.request("PUT", f"/v1/values/{name}/tied", {"value": "y", "lease": f"{name}/lease"}).status == 201
    cluster.wait_on_all_disks()
    check_recovers(cluster, survivor, f"{name}/tied", "y")
    client = survivor.client()
    assert Client(survivor.http_port, 5.0, survivor.host, token).get(f"{name}/tied").status == 401
    assert "expire" in client.get(f"{name}/lease").json
    assert client.request("DELETE", f"/v1/values/{name}/lease").status == 200
    assert client.get(f"{name}/tied").status == 404


@harness.store_variant
def test_time_without_a_leader_counts_but_nothing_expires(make_cluster, name):
    cluster = make_cluster()
    node, *others = cluster.nodes
    written = time.monotonic()
    assert node.client().put(name, "x", ttl="2s").status == 201
    for other in others:
        other.kill()
    had_time_left = time.monotonic() < written + 2
    time.sleep(2.2)  # the subject of this test
    assert node.client().get(name, "?consistency=local").status == 200 or not had_time_left
    start_all(cluster, others)
    wait_until(lambda: node.client().get(name).status == 404, 10 * harness.slowness, "the value expires")
