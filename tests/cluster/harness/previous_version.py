"""Clusters of this program that still have the previous cluster version, as on the day of an upgrade."""
import os
import subprocess

import cluster as harness
from client import wait_until
from recordings import VERSIONS, recorded, unpack

OLDEST_SERVED_VERSION = 25
VERSION = max(int(VERSIONS[-2]), OLDEST_SERVED_VERSION)
# The names of the tests that use a feature of a version. An entry has no effect once there is a later one.
NEWER = {26: ("test_a_create_with_a_ttl_or_a_lease_is_a_lock", "test_a_setting_comes_back_with_its_time_of_expiry",
              "test_a_move_keeps_all_but_the_name", "test_one_name_selects_both_halves",
              "test_each_add_gets_a_number_of_its_own", "test_python_client_examples",
              "test_a_token_gets_new_rights_and_keeps_its_secret", "test_a_jwt_works_on_every_api_without_a_log_entry")}
# These need a new cluster. The ones here come from `cairn recover`, which raises the indexes, keeps the old files,
# and retires the ids of the other members.
NEW_CLUSTER = (
    "test_init_creates_the_cluster_once_all_nodes_respond", "test_undo_can_be_undone",
    "test_all_that_was_acknowledged_before_is_in_the_restored_cluster", "test_a_survivor_becomes_a_new_cluster",
    "test_etcdctl_enables_authentication_while_clients_go_on", "test_one_two_three_five_three_one_under_load")
# These count as quick tests here, because their features have none that applies.
MORE = ("test_taking_away_gives_no_credential_a_new_right", "test_a_later_user_takes_no_name_from_its_token")


def applies(name):
    return name not in NEW_CLUSTER and not any(name in names for version, names in NEWER.items() if version > VERSION)


class Node(harness.Node):
    def start(self, *options, **more):
        """The first node continues an empty cluster of the earlier release, and the others join it."""
        if self.id == 1 and not self.cluster.started and not os.path.exists(self.data_dir) and not self.program:
            unpack(recorded(str(VERSION), "empty.tar.xz"), self.cluster.directory)
            os.rename(os.path.join(self.cluster.directory, "data"), self.data_dir)
            subprocess.run([harness.binary, "recover", "--data-dir", self.data_dir, "--yes", "--raft", self.raft_address],
                           env=harness.clean_environment(), capture_output=True, check=True)
            self.cluster.is_continued = True
        had_its_id = self not in self.cluster.started and self.id <= 3  # the recorded cluster had three members
        if self.cluster.is_continued and had_its_id and "--rejoin" not in self.cluster.options:
            options += ("--rejoin",)
        super().start(*options, **more)


class Cluster(harness.Cluster):
    node_type = Node
    is_continued = False  # a restored cluster has the newest version instead

    def start(self):
        super().start()
        if self.is_continued:
            first = self.nodes[0]
            wait_until(lambda: [member["role"] for member in first.status()["members"]] == ["voter"] * len(self.nodes),
                       15 * harness.slowness, "all nodes vote")
            assert first.status()["cluster_version"] == VERSION
        return self
