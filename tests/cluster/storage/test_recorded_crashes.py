"""Nodes go on with the directories of earlier releases that were killed: see tests/compatibility/record_crashed.py."""
import os

import stores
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


def check_scenario(make_cluster, scenario, check_more=lambda cluster: None):
    recordings = [f"crashed/{name}" for name in CRASHES if name.rpartition("-")[0] == scenario]
    assert recordings
    for recording in recordings:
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
    check_scenario(make_cluster, "uncommitted-tail")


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

    check_scenario(make_cluster, "binding", check_binding)


def test_a_move_can_be_cancelled(make_cluster):
    def cancel(cluster):
        wait_for_latest_version(cluster)
        for node in Store(cluster, "shop").nodes:
            eventually(lambda n=node: n.client().get("newest").json.get("reason") == "store_suspended",
                       "the store is suspended")
        assert stores.listed(stores.admin(cluster))["shop"]["move"]["stage"] == "leaving"
        expect(stores.admin(cluster).request("PATCH", "/v1/stores/shop", {"suspended": False}), 200)

    check_scenario(make_cluster, "move", cancel)
