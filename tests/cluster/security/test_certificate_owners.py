"""A certificate has one owner. Taking something away never gives a credential a new right."""
import contextlib
import json
import pathlib
import random
import shutil
import subprocess

import cluster as harness
import etcd
import stores
import users
from audit_log import AuditLog
from backups import crc32c
from program import needs
from stores import StoreClient, eventually, expect

NAMES = ["root", "alice", "bob"]
STORES = ["default", "red", "blue"]
TARGETS = ["/v1/tokens", "/v1/values?prefix=token", "/v1/values?prefix=user"]
AS_ROOT = {(store, target) for store in STORES[:2] for target in TARGETS}
IN_RED = {("red", TARGETS[1])}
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

    def reserve(self, name):
        return self.admin().request("PUT", f"/v1/certificates/{name}")

    def release(self, name):
        return self.admin().request("DELETE", f"/v1/certificates/{name}")

    def owners(self):
        listed = expect(self.admin().request("GET", "/v1/certificates"), 200).json["certificates"]
        return {each["name"]: (each["owner"], each.get("store")) for each in listed}

    def options(self):
        return ("--endpoint", f"https://127.0.0.1:{self.node.http_port}", "--ca", self.ca,
                "--token-file", f"{self.certs}/admin.token")

    def cairn(self, *words, status=0):
        done = stores.run(*map(str, words), *self.options(), timeout=60 * harness.slowness)
        assert done.returncode == status, done
        return done.stdout + done.stderr

    def restore_cluster(self, path):
        """Returns what the command prints."""
        def restore():
            shutil.rmtree(self.node.data_dir)
            done = stores.run("restore", str(path), "--keep-tokens", "--data-dir", self.node.data_dir,
                              "--initial-cluster", self.cluster.initial_cluster, timeout=60 * harness.slowness)
            assert done.returncode == 0, done
            printed.append(done.stdout + done.stderr)

        printed = []
        self.restart(restore)
        return printed[0]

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
        touched = NAMES if store in self.backups else [name]
        before = [secured.rights(each) for each in touched]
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
        after = [secured.rights(each) for each in touched]
        assert all(map(set.issubset, before, after)), (action, name, store, before, after)

    def take(self):
        """Returns the action, and the rights before it."""
        secured, name, store = self.secured, self.choose.choice(NAMES), self.choose.choice(STORES[1:])
        action = self.choose.choice(["revoke", "revoke", "expire", "user", "store", "reserve"])
        is_bound = action == "expire" and secured.bind(name, store, ttl="500ms").status == 201
        before = self.all_rights()
        if is_bound:
            eventually(lambda: name not in str(secured.admin(store).request("GET", "/v1/tokens").json), "the token expires")
        elif action == "revoke" and self.tokens:
            store, token = self.choose.choice(self.tokens)
            secured.admin(store).request("DELETE", f"/v1/tokens/{token['id']}")
        elif action == "reserve":
            expect(secured.reserve(name), 200)
        elif action == "user":
            users.outcome(secured.etcd_admin().call, "UserDelete", name=name)
        elif action == "store" and (backup := secured.admin(store).request("GET", "/v1/cluster/backup")).status == 200:
            self.backups[store] = backup.body  # as a move does
            expect(secured.admin().request("DELETE", f"/v1/stores/{store}?force=true"), 200)
        return action, before


def test_taking_away_gives_no_credential_a_new_right(make_cluster, directory):
    losses = 0
    for seed in range(3 if harness.is_long_run else 2):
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


def test_a_reserved_name_stands_for_no_user_on_every_node(make_cluster, directory):
    secured = Secured(make_cluster, directory, 3)
    users.enable(secured.etcd_admin())
    absent = secured.cluster.nodes[2]
    absent.terminate()
    eventually(lambda: secured.admin("red").get("a").status == 404, "there are leaders")
    expect(secured.reserve("root"), 200)
    bound = expect(secured.bind("root", "red"), 201).json
    expect(secured.admin("red").request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    absent.start()
    for secured.node in secured.cluster.nodes:
        eventually(lambda: secured.admin(node=secured.node).get("a").status == 404, "the node serves")
        assert not secured.rights("root")


def test_a_restored_cluster_knows_the_bound_names(make_cluster, directory):
    secured, path = Secured(make_cluster, directory), pathlib.Path(directory, "backup")

    def back_up_and_restore():
        path.write_bytes(expect(secured.admin().request("GET", "/v1/cluster/backup"), 200).body)
        secured.restore_cluster(path)

    expect(secured.admin().request("DELETE", "/v1/stores/red"), 200)
    bound = expect(secured.bind("root", "default"), 201).json
    back_up_and_restore()
    users.enable(secured.etcd_admin())
    secured.node.wait_for_log(WARNING)
    expect(secured.admin().request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    back_up_and_restore()
    assert not secured.rights("root")


def test_no_binding_or_restore_takes_a_name_from_its_user(make_cluster, directory):
    source, target = Secured(make_cluster, directory), Secured(make_cluster, directory)
    expect(source.bind("alice", "red"), 201)
    backup = source.admin("red").request("GET", "/v1/cluster/backup").body

    def check_refusals():
        for store in ("default", "red"):
            assert "stands for the user" in expect(target.bind("alice", store), 409, "certificate_in_use").json["detail"]
        for store, fields in (("blue", {}), ("red", {"replace": True})):
            refused = expect(stores.restore(target.admin(), store, backup, keep_tokens=True, **fields), 409)
            assert '"alice", which stands for a user' in refused.json["detail"], refused

    users.add_user(target.etcd_admin(), "alice", roles=[])
    check_refusals()  # the name is the user's before authentication is on
    users.enable(target.etcd_admin())
    target.etcd_admin().call("UserGrantRole", user="alice", role="root")
    check_refusals()
    assert target.rights("alice") == AS_ROOT
    expect(target.reserve("alice"), 200)
    assert not target.rights("alice")
    expect(stores.restore(target.admin(), "red", backup, keep_tokens=True, replace=True), 200)
    assert target.rights("alice") == IN_RED


def test_a_later_user_takes_no_name_from_its_token(make_cluster, directory):
    secured = Secured(make_cluster, directory)
    bound = expect(secured.bind("root", "red"), 201).json
    users.enable(secured.etcd_admin())
    backup = secured.admin("red").request("GET", "/v1/cluster/backup").body
    expect(stores.restore(secured.admin(), "red", backup, keep_tokens=True, replace=True), 200)
    assert secured.rights("root") == IN_RED
    expect(secured.admin("red").request("DELETE", f"/v1/tokens/{bound['id']}"), 200)
    expect(secured.bind("root", "red"), 201)
    assert secured.rights("root") == IN_RED


def test_no_move_takes_a_name_from_its_user(make_cluster, directory):
    source, target = Secured(make_cluster, directory), Secured(make_cluster, directory)
    expect(target.admin().request("DELETE", "/v1/stores/red"), 200)
    expect(source.bind("root", "red"), 201)
    users.enable(target.etcd_admin())
    environment = harness.clean_environment(XDG_CONFIG_HOME=str(directory))

    def run(*words, status=0):
        done = subprocess.run([harness.binary, *words], env=environment, text=True, capture_output=True, check=False)
        assert done.returncode == status, done
        return done.stderr

    run("context", "add", "a", *source.options())
    run("context", "add", "b", *target.options())
    move = ("store", "move", "red", "--context", "a", "--to-context", "b")
    assert '"root" stands for a user of the target' in run(*move, status=1)
    assert source.rights("root") == IN_RED and target.rights("root") == {("default", each) for each in TARGETS}
    target.cairn("certificate", "reserve", "root")
    assert 'has reserved the certificate name "root"' in run(*move)
    assert target.rights("root") == IN_RED


def test_an_administrator_lists_and_releases_names(make_cluster, directory):
    secured = Secured(make_cluster, directory, 3)
    log = AuditLog(secured.node)
    secured.restart()
    bound = expect(secured.bind("root", "red"), 201).json
    users.enable(secured.etcd_admin())
    users.add_user(secured.etcd_admin(), "alice", roles=["root"])
    odd = "a/b c%?\u00e4"
    secured.cairn("certificate", "reserve", odd)
    assert secured.owners() == {"root": ("token", "red"), "alice": ("user", "default"), odd: ("nobody", None)}
    assert f"token root ({bound['id']}), not the user" in secured.cairn("certificate", "list")
    assert "revoke it first" in secured.cairn("certificate", "release", "root", status=1)
    assert "is not reserved" in secured.cairn("certificate", "release", "alice", status=3)
    for name in ("", "%ff", "%z", "x" * 257):
        expect(secured.reserve(name), 400)
    expect(StoreClient(secured.node, None, tls=secured.tls("alice")).request("PUT", "/v1/certificates/alice"), 409)

    absent = secured.cluster.nodes[2]
    absent.terminate()
    eventually(lambda: secured.admin().request("DELETE", "/v1/stores/red").status in (200, 404), "the store is deleted")
    assert json.loads(secured.cairn("certificate", "list", "--json").splitlines()[-1]) == {
        "name": "root", "owner": "nobody", "excludes_user": True}
    assert not secured.rights("root")
    secured.cairn("certificate", "release", "root")
    eventually(lambda: [line["status"] for line in log.lines('"DELETE"') if line.get("name") == "root"] == [409, 200],
               "the release is audited")
    absent.start()
    for secured.node in secured.cluster.nodes:
        eventually(lambda: ("default", TARGETS[0]) in secured.rights("root"), "the user has its name")
    expect(secured.bind("root", "default"), 409)
    secured.restart()
    assert secured.owners()["root"] == ("user", "default")


def test_a_restored_name_has_its_latest_owner(make_cluster, directory):
    secured = Secured(make_cluster, directory)
    path, uneven = pathlib.Path(directory, "all"), pathlib.Path(directory, "uneven")
    expect(stores.add_store(secured.admin(), "blue"), 201)
    bound = [expect(secured.bind(name, "red"), 201).json for name in NAMES]
    users.enable(secured.etcd_admin())
    users.add_user(secured.etcd_admin(), "bob", roles=["root"])
    secured.cairn("backup", "--all-stores", path)
    shutil.copytree(path, uneven)
    for token in bound:
        expect(secured.admin("red").request("DELETE", f"/v1/tokens/{token['id']}"), 200)
    expect(secured.release("root"), 200)
    expect(secured.bind("alice", "blue"), 201)
    secured.cairn("backup", "--all-stores", path)
    expect(secured.admin("red").request("POST", "/v1/cluster/snapshot"), 200)
    secured.restart(lambda: stores.flip_bit(stores.directories(secured.node)[0]))
    done = stores.run("backup", "--all-stores", str(uneven), "--timeout", f"{harness.slowness:g}s", *secured.options(),
                      timeout=60 * harness.slowness)
    assert done.returncode != 0 and "red" in done.stderr, done  # it saves only the other stores

    owners = {"root": ("user", "default"), "alice": ("token", "blue"), "bob": ("nobody", None)}
    printed = secured.restore_cluster(path)
    assert 'reserved them since: "root"\n' in printed and 'lack their user\'s rights: "bob"\n' in printed, printed
    assert secured.owners() == owners

    printed = secured.restore_cluster(uneven)
    assert 'certificate "root" belongs to a user' in printed, printed
    assert '"alice" belongs to a token of the store blue' in printed, printed
    assert secured.owners() == {**owners, "bob": ("token", "red")}


def test_a_restore_never_leaves_out_the_last_administrator(make_cluster, directory):
    secured = Secured(make_cluster, directory)
    early, late = pathlib.Path(directory, "early"), pathlib.Path(directory, "late")
    first = secured.admin().request("GET", "/v1/tokens").json["tokens"][0]
    token_file = pathlib.Path(secured.certs, "admin.token")
    revoked = token_file.read_text(encoding="ascii")

    def replace_administrator(old, **fields):
        body = {"name": "admin", "grants": [{"access": "admin"}], **fields}
        new = expect(secured.admin().request("POST", "/v1/tokens", body), 201).json
        secured.token = new["token"]
        token_file.write_text(secured.token, encoding="ascii")
        expect(secured.admin().request("DELETE", f"/v1/tokens/{old['id']}"), 200)
        return new

    bound = replace_administrator(first, certificate="root")
    secured.cairn("backup", "--all-stores", early)
    shutil.copytree(early, late)
    replace_administrator(bound)
    expect(secured.bind("root", "red"), 201)
    secured.cairn("backup", "--all-stores", late)
    # The backup of `default` lags behind that of red.
    shutil.copytree(late / "stores/red", early / "stores/red", dirs_exist_ok=True)
    first_path, last_path = (max(each.glob("checkpoints/*.checkpoint")) for each in (early, late))
    lines = first_path.read_bytes().splitlines(True)[1] + last_path.read_bytes().splitlines(True)[2]
    first_path.write_bytes(b"%08x\n" % crc32c(lines) + lines)

    token_file.write_text(revoked, encoding="ascii")  # so the node adds no token of its own
    secured.token = bound["token"]
    printed = secured.restore_cluster(early)
    expect(StoreClient(secured.node, None, tls=secured.tls()).get("a"), 401)
    assert secured.rights("root") == IN_RED and "works only with its secret" in printed, printed


def test_a_node_logs_each_certificate_of_a_user_once(make_cluster, directory):
    needs("openssl")
    secured = Secured(make_cluster, directory)
    expect(secured.bind("bob", "red"), 201)
    users.enable(secured.etcd_admin())
    users.add_user(secured.etcd_admin(), "alice", roles=["root"])

    def line_of(name):
        printed = subprocess.run(["openssl", "x509", "-noout", "-serial", "-issuer", "-nameopt", "RFC2253", "-in",
                                  secured.files(name)[0]], text=True, capture_output=True, check=True).stdout
        serial, issuer = (line.split("=", 1)[1] for line in printed.splitlines())
        return f'accepted a certificate as the user "{name}": serial {serial}, issuer {issuer}'

    expected = [line_of("root"), line_of("alice")]
    for _ in range(3):
        assert secured.rights("root") == AS_ROOT and secured.rights("bob") == IN_RED
        with etcd.client(secured.node, tls=secured.tls("alice")) as client:
            client.put("a", "x")
    assert stores.run("certs", secured.certs, "--renew", "--client", "root").returncode == 0
    expected.append(line_of("root"))
    expect(StoreClient(secured.node, None, tls=secured.tls("root")).get("a"), 200)
    secured.node.wait_for_log(expected[-1])
    lines = [line for line in secured.node.log_tail(4000).splitlines() if "accepted a certificate" in line]
    assert len(lines) == 3 and all(map(str.endswith, lines, expected)), lines


def check_damaged_store(secured, user, bound):
    expect(secured.admin("red").request("POST", "/v1/cluster/snapshot"), 200)
    secured.restart(lambda: stores.flip_bit(stores.directories(secured.node)[0]))
    tenant = StoreClient(secured.node, None, tls=secured.tls(bound))
    assert tenant.request("GET", "/v1/stores?timeout=200ms").status in (503, 504)
    client = StoreClient(secured.node, None, tls=secured.tls(user))
    assert expect(client.request("GET", "/v1/certificates"), 200).json["unknown_stores"] == ["red"]
    expect(client.request("DELETE", f"/v1/certificates/{bound}?timeout=500ms"), 503)
    expect(client.put("a", "x"), 201)
    eventually(lambda: client.request("DELETE", "/v1/stores/red?force=true&timeout=2s").status == 200, "it is deleted")
    assert not secured.rights(bound)


def test_a_certificate_user_can_delete_a_damaged_store(make_cluster, directory):
    secured = Secured(make_cluster, directory)
    users.enable(secured.etcd_admin())
    users.add_user(secured.etcd_admin(), "alice", roles=["root"])
    expect(secured.reserve("alice"), 200)
    expect(secured.bind("alice", "red"), 201)
    check_damaged_store(secured, "root", "alice")
