"""Nodes of this version go on with what each earlier version wrote: see tests/compatibility/record.py."""
import json
import os
import pathlib
import shutil
import socket
import subprocess

import cluster as harness
import etcd
import sample_identities
import sample_marks
import stores
from backups import recover
from client import bearer, wait_until
from membership import start_all, stop, wait_founded
from plans import version_comments
from recordings import (RAFT_PORT, VERSIONS, check_digests, open_recorded, recorded, recorded_token, recorded_values,
                        start_upgrading, unpack, values_of, wait_for_latest_version)
from restored_clusters import leave_blank_directories
from sample_users import listed_users, restore_nodes, sign_in

assert VERSIONS


def start(cluster, nodes, *options):
    for node in nodes:
        node.start(*options, told_the_cluster=False)


def check_old_keys(client, version):
    """Before cluster version 10, no value had a create revision or a version."""
    found = client.call("Range", **etcd.prefix(""))["kvs"]
    assert [(kv["key"].decode(), kv["create_revision"], kv["mod_revision"], kv["version"], kv.get("lease")) for kv in found] == [
        (value["name"], value["index"], value["index"], 1, None) for value in recorded_values(version)]
    before = client.get("text")
    revision = client.put("text", "", ignore_value=True)
    assert client.get("text") == {**before, "mod_revision": revision, "version": 2}
    assert client.get("text", revision=revision - 1) == before


def check_recorded_keys(client, version):
    with open(recorded(version, "etcd.json"), encoding="utf-8") as file:
        known = json.load(file)
    assert client.revision() == known["latest"]
    for read in known["reads"]:
        assert etcd.to_json(client.call("Range", **etcd.prefix("/"), revision=read["at"])["kvs"]) == read["kvs"]
    assert "compacted" in etcd.error_of(client.get, "text", revision=known["compacted"]).message
    lease = client.call("LeaseTimeToLive", ID=client.get("/snapshot//tied/")["lease"], keys=True)
    assert len(lease["keys"]) == 3 and 0 <= lease["grantedTTL"] - lease["TTL"] < 3600, lease


def check_etcd_api(cluster, version):
    cluster.wait_for_etcd()
    if int(version) < 10:
        with etcd.client(cluster.leader()) as client:
            check_old_keys(client, version)
        return
    for node in cluster.nodes:
        with etcd.client(node) as client:
            check_recorded_keys(client, version)
    tokens = cluster.leader().client().request("GET", "/v1/tokens").json["tokens"]
    assert [token["name"] for token in tokens if token.get("certificate") == "kube-apiserver"] == ["kube"], tokens


def check_history_files(node):
    """Only they have the times of the changes before the snapshot. Every value is what its last change wrote."""
    page = node.client().request("GET", "/v1/changes?limit=1000").json
    assert page["oldest"]["index"] == 0 and "next" not in page, page
    newest = {(change.get("name"), change.get("name_base64")): change for change in reversed(page["changes"])}
    for value in values_of(node):
        change = newest[value.get("name"), value.get("name_base64")]
        assert (change["index"], change.get("value")) == (value["index"], value.get("value"))
    assert "history is shorter" not in node.log_tail(1000)


def check_omitted_values(node):
    """The files have each of these values once."""
    updates = node.client().request("GET", "/v1/changes?prefix=padding").json["changes"][1:-1]
    assert [change["prev_value"]["value"] for change in reversed(updates)] == [f"{number:1000}" for number in range(63)]
    deletion = node.client().request("GET", "/v1/changes?prefix=across").json["changes"][0]
    assert deletion["prev_value"]["value"] == "first" * 400


def check_stores(cluster, version):
    with open(recorded(version, "stores.json"), encoding="utf-8") as file:
        known = json.load(file)
    client = stores.admin(cluster)
    found = stores.listed(client)
    if int(version) >= 21:
        assert ("stays_suspended" in found["moved"]["move"]) == (int(version) >= 22), found
        assert found["moved"]["suspended"] and found.pop("moved")["move"]["stage"] == "left", found
    assert set(found) == {"default", "empty", *known} and found["tenant"]["max_bytes"] == 2000, found
    for name, store in known.items():
        assert stores.Store(cluster, name, store["token"]).contents() == store["values"]
    with open(recorded(version, "store-backup"), "rb") as file:
        stores.expect(stores.restore(client, "deleted", file.read()), 201)
    assert stores.Store(cluster, "deleted").contents() == known["restored"]["values"]


def check_users(node, version, store_names=("default", "tenant")):
    with open(recorded(version, "users.json"), encoding="utf-8") as file:
        known = json.load(file)
    for store in store_names:
        assert listed_users(node, recorded_token(version), store) == known["stores"][store]
    for user in (each for each in known["sign_ins"] if each["store"] in store_names):
        identity = stores.expect(stores.StoreClient(node, user["token"]).request("GET", "/v1/whoami"), 200).json
        assert (identity["token"]["name"], identity["token"]["grants"]) == (user["name"], user["grants"]), identity
        assert sign_in(node, user["name"], user["password"], user["store"]) == user["token"]


def check_identities(node, version):
    with open(recorded(version, "identities.json"), encoding="utf-8") as file:
        for sample in json.load(file):
            sample_identities.check(node, sample)


def check_comments(node):
    for name in ("commented/snapshot", "commented/log"):
        assert version_comments(node.client(), name) == ["undo", "large ✓", None, "delete", "put"]


def check_replayed_undos(node):
    for place in ("snapshot", "log"):
        undo, large, *_ = node.client().request("GET", f"/v1/changes?prefix=commented/{place}").json["changes"]
        assert (undo["comment"], large["comment"]) == ("undo", "large ✓")
        again = node.client().request("POST", "/v1/undo", {"indexes": [large["index"]], "comment": "undo"},
                                      {"Idempotency-Key": f"undo-in-{place}"})
        assert again.headers["Idempotency-Replayed"] == "true" and again.json["index"] == undo["index"], again


def check_data_directories(make_cluster, versions):
    for version in versions:
        cluster = open_recorded(make_cluster, version, serves_etcd=True)
        start_upgrading(cluster)
        for node in cluster.nodes:
            assert values_of(node) == recorded_values(version)
            if int(version) >= 13:
                check_history_files(node)
            if int(version) >= 25:
                check_comments(node)
                check_replayed_undos(node)
            for prefix in ("marked/snapshot/", "marked/log/") if int(version) >= 26 else ():
                sample_marks.check(node.client(), prefix)
                sample_marks.check_changes(node.client(), prefix)
            if int(version) >= 26:
                check_identities(node, version)
                check_omitted_values(node)
        check_etcd_api(cluster, version)
        if int(version) >= 14:
            check_stores(cluster, version)
        if int(version) >= 24:
            names = stores.expect(stores.admin(cluster).request("GET", "/v1/certificates"), 200).json["certificates"]
            assert [each["name"] for each in names if each["owner"] == "nobody"] == ["reserved in log", "reserved in snapshot"]
        if int(version) >= 22:
            for node in cluster.nodes:
                check_users(node, version)
        client = cluster.leader().client()
        again = client.put("once", "first", headers={"Idempotency-Key": "recorded"})
        assert again.headers["Idempotency-Replayed"] == "true", again
        assert client.put("new", "value").status == 201
        wait_for_latest_version(cluster)
        for node in cluster.nodes:  # their snapshots have the new version, too
            node.take_snapshot()
            node.terminate()
        start(cluster, cluster.nodes)
        cluster.wait_ready()
        assert cluster.leader().client().get("new").json["value"] == "value"
        check_digests(cluster)
        cluster.stop()


@harness.quick
def test_data_directories(make_cluster):
    check_data_directories(make_cluster, VERSIONS[:1] + VERSIONS[-4:])


@harness.long
def test_data_directories_of_the_versions_between(make_cluster):
    check_data_directories(make_cluster, VERSIONS[1:-4])


test_data_directories_of_the_versions_between.deadline_seconds = 180


def check_is_refused(answer):
    assert answer.status == 507, answer
    assert (answer.json["code"], answer.json["outcome"]) == ("QUOTA_EXCEEDED", "not_applied"), answer


def check_data_beyond_the_limit(make_cluster, versions):
    """An upgrade to a limit that is too low deletes nothing, and an operator can make room."""
    max_bytes = 2000
    for version in versions:
        cluster = open_recorded(make_cluster, version)
        start(cluster, cluster.nodes, "--max-data-bytes", str(max_bytes))
        cluster.wait_ready()
        client = cluster.leader().client()
        wait_until(lambda c=client: c.request("GET", "/v1/usage").json.get("max_bytes") == max_bytes,
                   15 * harness.slowness, "the cluster has the limit")
        usage = client.request("GET", "/v1/usage").json
        assert usage["values"] == len(recorded_values(version)) and usage["bytes"] > max_bytes, usage
        for node in cluster.nodes:
            assert values_of(node) == recorded_values(version)
        if int(version) >= 5:  # the first with earlier versions
            deletion, earlier = client.request("GET", "/v1/history/many/7").json["versions"]
            assert deletion["deleted"] and earlier["value"] == "7" * 20, (deletion, earlier)
        check_is_refused(client.put("new", "value"))
        if int(version) >= 8:
            with open(recorded(version, "limited-token"), encoding="ascii") as file:
                refused = client.put("team/large", "x" * 1000, headers=bearer(file.read()))
            check_is_refused(refused)
            assert "max_bytes" in refused.json["detail"], refused
        assert client.put("text", "HELLO").status == 200
        assert client.delete("binary").status == 200
        for prefix in ("many/", "/", ".etcd-leases/", "commented/", "marked/") if int(version) >= 10 else ("many/",):
            assert client.request("DELETE", f"/v1/values?prefix={prefix}").status == 200
        for name in set(stores.listed(client)) - {"default"}:
            stores.Store(cluster, name).delete()
        assert client.put("new", "value").status == 201
        cluster.stop()


def test_data_beyond_the_limit(make_cluster):
    check_data_beyond_the_limit(make_cluster, VERSIONS[-2:])


@harness.long
def test_older_data_beyond_the_limit(make_cluster):
    check_data_beyond_the_limit(make_cluster, VERSIONS[:-2])


test_older_data_beyond_the_limit.deadline_seconds = 180


def test_a_backup(make_cluster):
    for version in VERSIONS:
        cluster = make_cluster(1, start=False)
        node = cluster.nodes[0]
        restored = subprocess.run([harness.binary, "restore", recorded(version, "backup"), "--data-dir", node.data_dir,
                                   "--drop-tokens"], capture_output=True, text=True, check=False)
        assert restored.returncode == 0, restored
        node.start("--raft", node.raft_address, told_the_cluster=False)
        cluster.wait_ready()
        assert values_of(node) == recorded_values(version)
        if int(version) >= 25:
            check_comments(node)


def test_the_users_of_a_backup(make_cluster):
    for version in VERSIONS[VERSIONS.index("22"):]:
        cluster = make_cluster(1, start=False, etcd=True)
        restore_nodes(cluster, recorded(version, "backup"), "--keep-tokens")
        check_users(cluster.nodes[0], version, ["default"])


def test_what_a_peer_sent(make_cluster):
    """The node takes every frame of the recorded connection: it would close it after the first that it can't read."""
    for version in VERSIONS[VERSIONS.index("25"):]:
        cluster = open_recorded(make_cluster, version, size=1)
        node = cluster.node(1)
        start(cluster, [node])
        wait_until(lambda n=node: n.status(), 15 * harness.slowness, "the node responds")
        with open(recorded(version, "peer"), "rb") as file:
            sent = file.read()
        with socket.create_connection((node.host, RAFT_PORT), timeout=5) as peer:
            peer.sendall(sent)
            assert peer.recv(4096).startswith(b"CAIRNRPL")
            peer.settimeout(0.5)
            try:
                assert False, f"the node closed the connection: {peer.recv(1)}\n{node.log_tail()}"
            except socket.timeout:
                pass
            peer.settimeout(5)
            peer.sendall(b"\0" * 64)  # no frame: now it must
            assert peer.recv(1) == b""
        cluster.stop()


def test_an_upgraded_cluster_knows_a_majority_that_was_deleted(make_cluster):
    """With a founding id, and before it has one."""
    for upgrades_first in (True, False):
        cluster = open_recorded(make_cluster, "6")
        survivor, *others = cluster.nodes
        if upgrades_first:
            start(cluster, cluster.nodes)
            wait_founded(cluster)
            stop(cluster.nodes)
        kept = pathlib.Path(survivor.data_dir).rename(survivor.data_dir + ".kept")
        for node in others:
            shutil.rmtree(node.data_dir)
        leave_blank_directories(cluster, others)
        kept.rename(survivor.data_dir)
        start_all(cluster, others)
        start(cluster, [survivor])
        wait_until(lambda node=survivor: "cairn recover" in node.client().request("GET", "/readyz").json["detail"],
                   15 * harness.slowness, "the survivor says what happened")
        stop(cluster.nodes)
        recover(survivor, "--yes")
        start_all(cluster, [survivor])
        assert values_of(survivor) == recorded_values("6")
        cluster.stop()


def test_a_recorded_token_for_backups(make_cluster):
    cluster = open_recorded(make_cluster, VERSIONS[-1])
    start(cluster, cluster.nodes)
    cluster.wait_ready()
    headers = bearer(pathlib.Path(recorded(VERSIONS[-1], "backup-token")).read_text())
    statuses = [cluster.leader().client().request("GET", path, headers=headers).status
                for path in ("/v1/cluster/backup", "/v1/values/text")]
    assert statuses == [200, 403]


def test_a_recorded_checkpoint_opens_with_its_history(make_cluster):
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]
    unpack(recorded("22", "checkpoint.tar.xz"), node.data_dir)
    node.data_dir = os.path.join(node.data_dir, "data")
    start(cluster, [node], "--raft", node.raft_address)
    cluster.wait_ready()
    for name in ("default", "tenant"):
        store = stores.Store(cluster, name)
        client, index = store.client(), store.on(node).status()["snapshot_index"]
        for number in range(0, 200, 7):
            for query, text in (("", "new" if number < 130 else "old"), (f"?at={index}", "old")):
                assert client.request("GET", f"/v1/raw/v{number}{query}").body == f"{text} {number}".encode().ljust(100_000)
