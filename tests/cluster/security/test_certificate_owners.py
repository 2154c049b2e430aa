"""A certificate has one owner. Taking something away never gives a credential a new right."""
import contextlib
import os
import pathlib
import random
import shutil
import unittest

import cluster as harness
import etcd
import stores
import users
from old_release import cluster_version_of
from stores import StoreClient, eventually, expect

NAMES = ["root", "alice", "bob"]
STORES = ["default", "red", "blue"]
TARGETS = ["/v1/tokens", "/v1/values?prefix=token", "/v1/values?prefix=user"]
WARNING = 'the certificate "root" is or was bound to a token'


class Secured(stores.Certified):
    def __init__(self, make_cluster, directory, size=1):
        super().__init__(make_cluster, directory, size, NAMES)
        self.node = self.cluster.nodes[0]
        self.contexts = {name: self.tls(name) for name in (None, *NAMES)}
        expect(stores.add_store(self.admin(), "red"), 201)

    def etcd_admin(self):
        return etcd.client(self.node, token=self.token, tls=self.tls())

    def bind(self, name, store, **fields):
        body = {"name": name, "certificate": name, "grants": [{"access": "read", "prefix": "token"}], **fields}
        return self.admin(store).request("POST", "/v1/tokens", body)

    def rights(self, name=None, token=None):
        """The stores and targets that this certificate or token may read."""
        def status(store, target):
            headers = {"Cairn-Store": store}
            return eventually(lambda: (got := client.request("GET", target, None, headers).status) < 500 and got,
                              "the node decides")

        with contextlib.closing(StoreClient(self.node, token, tls=self.contexts[name])) as client:
            if status("default", TARGETS[0]) in (401, 429):
                return set()
            return {(store, target) for store in STORES for target in TARGETS if status(store, target) == 200}

    def restart(self, change=lambda: None):
        self.node.terminate()
        change()
        self.node.start()
        eventually(lambda: self.admin().get("a").status == 404, "the node serves")


class Operator:
    """Makes random changes. Each may be refused, for example because its store doesn't exist."""

    def __init__(self, secured, choose):
        self.secured, self.choose, self.tokens, self.backups = secured, choose, [], {}

    def all_rights(self):
        return ([self.secured.rights(name) for name in NAMES] +
                [self.secured.rights(token=token["token"]) for _, token in self.tokens[-2:]])

    def give(self):
        secured, name, store = self.secured, self.choose.choice(NAMES), self.choose.choice(STORES)
        action = self.choose.choice(["bind", "bind", "user", "user", "store"])
        if action == "bind" and (bound := secured.bind(name, store)).status == 201:
            self.tokens.append((store, bound.json))
        elif action == "user":
            users.outcome(users.add_user, secured.etcd_admin(), name, roles=["root"])
            users.outcome(users.enable, secured.etcd_admin())
            users.outcome(secured.etcd_admin().call, "AuthEnable")
        elif store in self.backups:
            stores.restore(secured.admin(), store, self.backups.pop(store), keep_tokens=True)
        else:
            stores.add_store(secured.admin(), store)

    def take(self):
        """Returns the action, and the rights before it."""
        secured, name, store = self.secured, self.choose.choice(NAMES), self.choose.choice(STORES[1:])
        action = self.choose.choice(["revoke", "revoke", "expire", "user", "store"])
        is_bound = action == "expire" and secured.bind(name, store, ttl="500ms").status == 201
        before = self.all_rights()
        if is_bound:
            eventually(lambda: name not in str(secured.admin(store).request("GET", "/v1/tokens").json), "the token expires")
        elif action == "revoke" and self.tokens:
            store, token = self.choose.choice(self.tokens)
            secured.admin(store).request("DELETE", f"/v1/tokens/{token['id']}")
        elif action == "user":
            users.outcome(secured.etcd_admin().call, "UserDelete", name=name)
        elif action == "store" and (backup := secured.admin(store).request("GET", "/v1/cluster/backup")).status == 200:
            self.backups[store] = backup.body  # as a move does
            expect(secured.admin().request("DELETE", f"/v1/stores/{store}?force=true"), 200)
        return action, before


def test_taking_away_gives_no_credential_a_new_right(make_cluster, directory):
    losses = 0
    for seed in range(3):
        operator = Operator(Secured(make_cluster, directory), random.Random(seed))
        for step in range(10):
            operator.give()
            operator.give()
            action, before = operator.take()
            after = operator.all_rights()
            assert all(map(set.issubset, after, before)), (seed, step, action, before, after)
            losses += after != before
    assert losses > 3, losses


def test_a_certificate_that_moves_in_and_out_stands_for_no_user(make_cluster, directory):
    source, target = Secured(make_cluster, directory), Secured(make_cluster, directory)
    expect(source.bind("root", "red"), 201)
    backup = source.admin("red").request("GET", "/v1/cluster/backup").body
    expect(stores.restore(target.admin(), "blue", backup, keep_tokens=True), 201)
    for secured, store in ((source, "red"), (target, "blue")):
        users.enable(secured.etcd_admin())
        secured.node.wait_for_log(WARNING)
        assert secured.rights("root") == {(store, "/v1/values?prefix=token")}
        expect(secured.admin().request("DELETE", f"/v1/stores/{store}"), 200)
        expect(secured.admin().request("POST", "/v1/cluster/snapshot"), 200)
        secured.restart()
        assert not secured.rights("root")


def test_a_binding_takes_the_name_from_its_user_on_every_node(make_cluster, directory):
    secured = Secured(make_cluster, directory, 3)
    users.enable(secured.etcd_admin())
    absent = secured.cluster.nodes[2]
    absent.terminate()
    eventually(lambda: secured.admin("red").get("a").status == 404, "there are leaders")
    bound = expect(secured.bind("root", "red"), 201).json
    expect(secured.admin("red").request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    absent.start()
    for secured.node in secured.cluster.nodes:
        eventually(lambda: secured.admin(node=secured.node).get("a").status == 404, "the node serves")
        assert not secured.rights("root")


def test_a_restored_cluster_knows_the_bound_names(make_cluster, directory):
    secured, path = Secured(make_cluster, directory), pathlib.Path(directory, "backup")

    def restore():
        shutil.rmtree(secured.node.data_dir)
        done = stores.run("restore", str(path), "--keep-tokens", "--data-dir", secured.node.data_dir,
                          "--initial-cluster", secured.cluster.initial_cluster)
        assert done.returncode == 0, done

    def back_up_and_restore():
        path.write_bytes(expect(secured.admin().request("GET", "/v1/cluster/backup"), 200).body)
        secured.restart(restore)

    expect(secured.admin().request("DELETE", "/v1/stores/red"), 200)
    bound = expect(secured.bind("root", "default"), 201).json
    back_up_and_restore()  # without users, the backup has an earlier format, and only the token shows the name
    users.enable(secured.etcd_admin())
    secured.node.wait_for_log(WARNING)
    expect(secured.admin().request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    eventually(lambda: not pathlib.Path(secured.node.data_dir, "bound-certificates").read_bytes(), "it is recorded")
    back_up_and_restore()
    assert not secured.rights("root")


def check_damaged_store(secured, user, bound):
    expect(secured.admin("red").request("POST", "/v1/cluster/snapshot"), 200)
    secured.restart(lambda: stores.flip_bit(stores.directories(secured.node)[0]))
    tenant = StoreClient(secured.node, None, tls=secured.tls(bound))
    assert tenant.request("GET", "/v1/stores?timeout=200ms").status in (503, 504)
    client = StoreClient(secured.node, None, tls=secured.tls(user))
    expect(client.put("a", "x"), 201)
    eventually(lambda: client.request("DELETE", "/v1/stores/red?force=true&timeout=2s").status == 200, "it is deleted")
    assert not secured.rights(bound)


def test_a_certificate_user_can_delete_a_damaged_store(make_cluster, directory):
    secured = Secured(make_cluster, directory)
    users.enable(secured.etcd_admin())
    users.add_user(secured.etcd_admin(), "alice", roles=["root"])
    expect(secured.bind("alice", "red"), 201)
    check_damaged_store(secured, "root", "alice")


@harness.with_old_release
def test_a_pair_from_the_old_release_becomes_safe(make_cluster, directory):
    old = os.environ.get("OLD_CAIRN")
    if not old or cluster_version_of(old) != 22:
        raise unittest.SkipTest("it needs tests/run --upgrade with a release of cluster version 22")

    def old_cluster(*arguments, **options):
        cluster = make_cluster(*arguments, **options)
        cluster.nodes[0].program = old
        return cluster

    secured = Secured(old_cluster, directory)
    saved = pathlib.Path(secured.node.data_dir, "bound-certificates")
    users.enable(secured.etcd_admin())
    for name in ("alice", "bob"):
        users.add_user(secured.etcd_admin(), name, roles=["root"])
    bound, _ = (expect(secured.bind(name, "red"), 201).json for name in ("root", "bob"))
    for secured.node.program in (harness.binary, old, harness.binary):
        secured.restart()
        eventually(saved.exists, "the names are saved")
    secured.node.wait_for_log(WARNING)
    expect(secured.admin("red").request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    assert not secured.rights("root")
    secured.restart()
    assert not secured.rights("root") and secured.admin().request("GET", "/v1/cluster").json["cluster_version"] == 22
    expect(secured.admin().request("POST", "/v1/cluster/upgrade"), 200)
    eventually(lambda: not saved.read_bytes(), "the catalog has the names")
    check_damaged_store(secured, "alice", "bob")
    assert not secured.rights("root")
