"""Nodes go on with the directories of earlier releases that were killed: see tests/compatibility/record_crashed.py."""
import os
import pathlib
import unittest

import cluster as harness
import stores
from cluster_backups import cairn
from recordings import (RECORDED, all_stores, check_digests, open_recorded, recorded_expectations, start_upgrading,
                        wait_for_latest_version)
from stores import Store, eventually, expect

CRASHES = sorted(os.listdir(os.path.join(RECORDED, "crashed")))


def check_values(cluster, expected):
    eventually(lambda: {store.name for store in all_stores(cluster)} == set(expected["acknowledged"]),
               "the cluster has exactly the recorded stores")
    for name, acknowledged in expected["acknowledged"].items():
        found, undecided = Store(cluster, name).contents(), expected["undecided"].get(name, [])
        assert {key: value for key, value in found.items() if key not in undecided} == acknowledged, (name, found)


def check_scenario(make_cluster, scenario, check_more=lambda cluster: None, regular=slice(-1, None)):
    """`regular` selects among the scenario's recordings, oldest first. A long run has all."""
    recordings = [f"crashed/{name}" for name in CRASHES if name.rpartition("-")[0] == scenario]
    assert recordings
    for recording in recordings if harness.is_long_run else recordings[regular]:
        cluster = open_recorded(make_cluster, recording)
        start_upgrading(cluster)
        check_more(cluster)
        check_values(cluster, recorded_expectations(recording))
        wait_for_latest_version(cluster)
        for store in all_stores(cluster):
            store.write("new", "value")
        check_digests(cluster)
        cluster.stop()


def test_an_uncommitted_tail(make_cluster):
    check_scenario(make_cluster, "uncommitted-tail", regular=slice(1))


def test_a_tail_that_a_later_leader_replaced(make_cluster):
    check_scenario(make_cluster, "replaced-tail")


def test_a_lagging_follower(make_cluster):
    check_scenario(make_cluster, "lagging-follower")


def test_an_upgrade_of_two_nodes(make_cluster):
    check_scenario(make_cluster, "mixed-releases")


def test_an_upgrade_during_its_delay(make_cluster):
    check_scenario(make_cluster, "delayed-upgrade")


def test_a_version_that_rose_only_in_default(make_cluster):
    check_scenario(make_cluster, "rising-version")


def test_a_deletion_finishes(make_cluster):
    def check_is_deleted(cluster):
        for node in cluster.nodes:
            eventually(lambda n=node: len(stores.directories(n)) == 1, f"node {node.id} has removed the store's files")

    check_scenario(make_cluster, "deletion", check_is_deleted)


def test_a_certificate_stays_with_its_store(make_cluster):
    def check_binding(cluster):
        def bind_elsewhere():
            token = {"name": "other", "certificate": "app", "grants": [{"access": "read", "prefix": ""}]}
            answer = stores.admin(cluster).request("POST", "/v1/tokens?timeout=1s", token)
            return answer.status not in (503, 504) and answer

        wait_for_latest_version(cluster)
        tokens = expect(Store(cluster, "shop").client().request("GET", "/v1/tokens"), 200).json["tokens"]
        assert [token.get("certificate") for token in tokens] == ["app"], tokens
        eventually(lambda: "app" in (each["name"] for each in stores.admin(cluster).request("GET", "/v1/certificates")
                                     .json.get("certificates", [])), "the catalog has the certificate name")
        expect(eventually(bind_elsewhere, "the reservation ends"), 409)
        # Only the catalog can keep the name from a user once its token is gone and the nodes have restarted.
        expect(Store(cluster, "shop").client().request("DELETE", f"/v1/tokens/{tokens[0]['id']}"), 200)
        for node in cluster.nodes:
            saved = pathlib.Path(node.data_dir, "bound-certificates")
            eventually(lambda file=saved: not file.exists() or not file.read_bytes(), "the catalog has the names")
            node.terminate()
        start_upgrading(cluster)
        listed = expect(stores.admin(cluster).request("GET", "/v1/certificates"), 200).json
        assert listed["certificates"] or listed["unnamed"], listed

    check_scenario(make_cluster, "binding", check_binding, regular=slice(None))


def test_a_move_can_be_cancelled(make_cluster):
    def cancel(cluster):
        wait_for_latest_version(cluster)
        for node in Store(cluster, "shop").nodes:
            eventually(lambda n=node: n.client().get("newest").json.get("reason") == "store_suspended",
                       "the store is suspended")
        assert stores.listed(stores.admin(cluster))["shop"]["move"]["stage"] == "leaving"
        expect(stores.admin(cluster).request("PATCH", "/v1/stores/shop", {"suspended": False}), 200)

    check_scenario(make_cluster, "move", cancel)


def problem_kinds(node):
    return {problem["kind"] for problem in (node.status() or {}).get("problems", [])}


def check_is_not_served(node):
    eventually(lambda: "old_data" in problem_kinds(node), f"node {node.id} lists the problem")
    assert not node.ready()
    for method, path, body in (("GET", "/v1/values?consistency=local&", None), ("PUT", "/v1/values/early?", {"value": ""})):
        refusal = expect(node.client().request(method, f"{path}timeout=200ms", body), 503, "cluster_too_old").json
        assert "Start all members" in refusal["detail"], refusal
    assert refusal["outcome"] == "not_applied"


@harness.quick
def test_old_data_is_served_once_a_majority_has_raised_its_version(make_cluster):
    recording = "crashed/uncommitted-tail-20"
    cluster = open_recorded(make_cluster, recording)
    first, second, forgotten = cluster.nodes
    first.start("--upgrade-delay", "never", told_the_cluster=False)
    check_is_not_served(first)
    second.start("--upgrade-delay", "never", told_the_cluster=False)
    cluster.wait_ready([first, second])
    assert first.status()["cluster_version"] == 25 and "old_data" not in problem_kinds(first)
    forgotten.start(told_the_cluster=False)
    cluster.wait_ready()
    check_values(cluster, recorded_expectations(recording))


@harness.with_old_release
def test_old_data_waits_while_the_last_release_leads(make_cluster):
    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    recording = "crashed/uncommitted-tail-22"
    cluster = open_recorded(make_cluster, recording)
    for node in cluster.nodes:
        node.program = os.environ["OLD_CAIRN"]
    start_upgrading(cluster)
    node = cluster.followers()[0]
    node.terminate()
    node.program = None
    node.start(told_the_cluster=False)
    check_is_not_served(node)
    assert "as soon as a node with the new release leads" in cairn(cluster, "status", status=None).stdout
    # The other nodes still serve a store that this one leads.
    shop = Store(cluster, "shop")
    shop.move_leader(node)
    client = shop.on(cluster.leader([each for each in cluster.nodes if each is not node])).client()
    eventually(lambda: client.put("brief", "", ttl="1s").status < 300, "a value is written")
    eventually(lambda: client.get("brief").status == 404, "it expires")
    old_node = next(each for each in cluster.nodes if each is not node)
    eventually(lambda: old_node.client().request("POST", "/v1/cluster/upgrade").status == 200, "the upgrade is finished")
    cluster.wait_ready()
    for other in (each for each in cluster.nodes if each is not node):  # the releases list a value with other members
        other.terminate()
        other.program = None
        other.start(told_the_cluster=False)
        cluster.wait_ready()
    check_values(cluster, recorded_expectations(recording))
