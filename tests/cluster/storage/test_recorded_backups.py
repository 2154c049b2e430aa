"""The continuous backups of earlier releases verify, restore and continue: see tests/compatibility/record_continuous.py."""
import contextlib
import os
import pathlib

import cluster as harness
from cluster_backups import cairn, following, now
from plans import version_comments
from recordings import (RECORDED, all_stores, check_digests, format_of, open_recorded, recorded, recorded_expectations,
                        recorded_token, start_upgrading, state_of, unpack, wait_for_latest_version)
from sample_users import sign_in
from stores import Store, eventually, expect

FORMATS = sorted(map(int, os.listdir(os.path.join(RECORDED, "continuous"))))


class Backups:
    """A copy of the recorded backups of one format."""

    def __init__(self, make_cluster, directory, version):
        self.make_cluster, self.version, self.recording = make_cluster, version, f"continuous/{version}"
        unpack(recorded(self.recording, "backups.tar.xz"), os.path.join(directory, str(version)))
        self.root = pathlib.Path(directory, str(version), "backups")
        expected = recorded_expectations(self.recording)
        self.tokens, self.moments = expected["backup_tokens"], expected["moments"]

    def formats(self):
        return {format_of(file) for file in self.root.rglob("*.backup")}

    def folders(self):
        """A store that starts over gets another one."""
        return {file.parent for file in self.root.rglob("*.backup")}

    def check_verifies(self, cluster):
        for name in self.tokens:
            for options in ((), ("--quick",), ("--to", self.moments["middle"]["time"])):
                cairn(cluster, "verify", self.root / name, *options)

    def check_restores(self, moment, is_newest=False):
        """Restores a cluster from the one backup, and then "shop" from its own. Their tokens are kept."""
        options = ["--keep-tokens", *([] if is_newest else ["--to", moment["time"]])]
        whole = "all" if "all" in self.tokens else "default"
        copy = self.make_cluster(1, start=False, etcd=True)
        copy.token = recorded_token(self.recording)
        cairn(copy, "restore", self.root / whole, "--data-dir", copy.nodes[0].data_dir, "--id", 1,
              "--initial-cluster", copy.initial_cluster, *options)
        copy.start()
        if whole == "all":
            assert {store.name for store in all_stores(copy)} == set(moment["stores"])
            for store in all_stores(copy):
                self.check_store(store, moment)
            Store(copy, "shop").delete()
        else:
            self.check_store(Store(copy, "default"), moment)
        cairn(copy, "store", "restore", "shop", self.root / "shop", *options)
        self.check_store(Store(copy, "shop"), moment)
        expect(Store(copy, "shop", self.tokens["shop"]).client().request("GET", "/v1/cluster/backup"), 200)
        copy.stop()

    def check_store(self, store, moment):
        found = state_of(store)
        assert found == moment["stores"][store.name], (self.version, store.name, moment, found)
        if store.name == "late":
            return
        if self.version >= 22:
            sign_in(store.real.nodes[0], "bob", f"step {moment['step']}", store.name)
        if self.version >= 25:
            assert version_comments(store.client(), "commented")[0] == f"step {moment['step']}"

    @contextlib.contextmanager
    def services(self, cluster):
        with contextlib.ExitStack() as stack:
            for name, token in self.tokens.items():
                options = ["--all-stores"] if name == "all" else ["--store", name]
                stack.enter_context(following(cluster, self.root / name, *options, token=token))
            yield


def write_new_values(cluster, text, step):
    """Returns the moment after the writes. Their comments need the format of version 25."""
    for store in all_stores(cluster):
        store.write("new", text)
        expect(store.client().put(f"new/{text}", "x", ttl="876000h", comment=text), 201)
    return {"stores": {store.name: state_of(store) for store in all_stores(cluster)}, "time": now(), "step": step}


def check_continues(make_cluster, directory, version):
    backups = Backups(make_cluster, directory, version)
    folders, last = backups.folders(), backups.moments["last"]
    cluster = open_recorded(make_cluster, backups.recording)
    start_upgrading(cluster)
    assert {store.name: state_of(store) for store in all_stores(cluster)} == last["stores"]
    files = set(backups.root.rglob("*.changes"))
    with backups.services(cluster):
        eventually(lambda: set(backups.root.rglob("*.changes")) - files, "the services save the changes that they missed")
        wait_for_latest_version(cluster)
        between = write_new_values(cluster, "first", last["step"])
        newest = write_new_values(cluster, "second", last["step"])
    assert backups.folders() == folders
    check_digests(cluster)
    backups.check_verifies(cluster)
    for moment in (backups.moments["middle"], backups.moments["missed"], between):
        backups.check_restores(moment)
    backups.check_restores(newest, is_newest=True)
    cluster.stop()


def test_old_backups_verify_and_restore(make_cluster, directory):
    for version in FORMATS:
        backups = Backups(make_cluster, directory, version)
        assert max(backups.formats()) == version, backups.formats()
        backups.check_verifies(make_cluster(1, start=False))
        backups.check_restores(backups.moments["middle"])
        backups.check_restores(backups.moments["end"], is_newest=True)


test_old_backups_verify_and_restore.deadline_seconds = 180


def test_old_backups_continue(make_cluster, directory):
    for version in FORMATS if harness.is_long_run else FORMATS[-2:]:
        check_continues(make_cluster, directory, version)


test_old_backups_continue.deadline_seconds = 240
