"""Backups carry users and roles, and `cairn dump` and `cairn verify` know them."""
import json
import pathlib
import re

import etcd
from backups import Follower
from cluster_backups import cairn, following, new_store, wait_saved
from etcd_snapshots import execute
from sample_users import (PASSWORDS, ROLES, USERS, add_samples, check_has_no_users, check_samples, connect, listed_users,
                          read_status, restore_nodes, sign_in)
from stores import StoreClient, eventually, expect

APP = ROLES["app"][0]
CHANGES = (
    ("auth/role/add", {"name": "app"}), ("auth/role/grant", {"name": "app", "perm": APP}),
    ("auth/user/add", {"name": "alice", "password": "first"}), ("auth/user/grant", {"user": "alice", "role": "app"}),
    ("auth/user/add", {"name": "root", "password": PASSWORDS["root"]}),
    ("auth/user/grant", {"user": "root", "role": "root"}),
    ("auth/enable", {}), ("Authenticate", {"name": "alice", "password": "first"}),
    ("auth/user/changepw", {"name": "alice", "password": "second"}),
    ("auth/role/revoke", {"role": "app", **etcd.prefix("/app/")}), ("auth/user/revoke", {"name": "alice", "role": "app"}),
    ("auth/role/delete", {"role": "app"}), ("auth/user/delete", {"name": "alice"}), ("auth/disable", {}))


def sample_cluster(make_cluster):
    cluster = make_cluster(1, etcd=True)
    with connect(cluster.nodes[0]) as client:
        add_samples(client)
    return cluster.use_token(sign_in(cluster.nodes[0], "root"))


def test_full_backups_carry_users(make_cluster, directory):
    cluster = sample_cluster(make_cluster)
    node, token = cluster.nodes[0], sign_in(cluster.nodes[0], "alice")
    own, by_etcdctl, downloaded = (pathlib.Path(directory, name) for name in ("own", "etcdctl", "downloaded"))
    cairn(cluster, "backup", own)
    execute(etcd.program("etcdctl"), "--endpoints", node.etcd_address, "--user", f"root:{PASSWORDS['root']}",
            "--dial-timeout=30s", "snapshot", "save", by_etcdctl)
    downloaded.write_bytes(expect(node.client().request("GET", "/v1/cluster/backup"), 200).body)
    for file in (own, by_etcdctl, downloaded):
        assert not [secret for secret in (token, cluster.token, *PASSWORDS.values()) if secret.encode() in file.read_bytes()]
        assert "It has 4 users" in cairn(cluster, "verify", file).stdout
        copy = make_cluster(1, start=False, etcd=True)
        assert "Users kept: 4. Roles kept: 4. Authentication is on." in restore_nodes(copy, file, "--keep-tokens")
        assert read_status(copy.nodes[0], token) == 404, "the token from before the backup is refused"
        check_samples(copy.nodes[0])
    copy = make_cluster(1, start=False)
    assert "users and roles of the backup were not restored" in restore_nodes(copy, own, "--drop-tokens")
    check_has_no_users(copy.nodes[0])


def test_a_backup_of_all_stores_carries_the_users_of_each(make_cluster, directory):
    cluster, path = sample_cluster(make_cluster), pathlib.Path(directory, "all")
    new_store(cluster, "shop")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        with connect(cluster.nodes[0], cluster.token, "shop") as client:
            add_samples(client)
        token = sign_in(cluster.nodes[0], "alice", store="shop")
    cairn(cluster, "verify", path)
    kept, dropped = make_cluster(1, start=False, etcd=True), make_cluster(1, start=False)
    assert "Users kept: 8." in restore_nodes(kept, path, "--keep-tokens")
    assert expect(StoreClient(kept.nodes[0], token).request("GET", "/v1/whoami"), 200).json["store"] == "shop"
    restore_nodes(dropped, path, "--drop-tokens")
    for store in ("default", "shop"):
        check_samples(kept.nodes[0], store)
        check_has_no_users(dropped.nodes[0], store=store)


def observed(node, tokens):
    """Returns the users and roles, and the status that each token and an anonymous client get. It writes nothing."""
    statuses = {name: read_status(node, token) for name, token in {"nobody": None, **tokens}.items()}
    return listed_users(node, tokens["root"] if statuses["nobody"] == 401 else None), statuses


def test_a_continuous_backup_has_every_change_of_users(make_cluster, directory):
    cluster, path = make_cluster(1, etcd=True), pathlib.Path(directory, "backup")
    node, tokens, moments = cluster.nodes[0], {}, []
    with following(cluster, path, "--store", "default"):
        eventually(lambda: any(path.glob("*.backup")), "the backup begins before the first user")
        moments.append(("start", node.applied(), observed(node, tokens), {}))
        for method, request in CHANGES[:6]:
            with etcd.client(node) as client:
                client.call(method, **request)
            moments.append((method, node.applied(), observed(node, tokens), {}))
    for method, request in CHANGES[6:]:  # the follower has no token yet, and catches up later
        with etcd.client(node) as client:
            response = client.call(method, **request)
        if method == "auth/enable":
            cluster.token = tokens["root"] = sign_in(node, "root")
        elif method == "Authenticate":
            before_sign_in, tokens["alice"] = moments[-1][1], response["token"]
        elif method == "auth/disable":
            cluster.token = None
        moments.append((method, node.applied(), observed(node, tokens), dict(tokens)))
    with Follower(directory, cluster.nodes) as follower:
        follower.wait_for(node.client().put("last", "").json["index"])
        follower.stop()
    assert len(list(path.glob("*.backup"))) == 1
    cairn(cluster, "verify", path)

    for method, index, expected, known in moments:
        copy = make_cluster(1, start=False, etcd=True)
        restore_nodes(copy, path, "--keep-tokens", "--to", index)
        assert observed(copy.nodes[0], known) == expected, method
        if index == before_sign_in:
            assert read_status(copy.nodes[0], tokens["alice"]) == 401
            assert read_status(copy.nodes[0], sign_in(copy.nodes[0], "alice", "first")) == 404
        elif method == "auth/user/changepw":
            assert etcd.error_of(sign_in, copy.nodes[0], "alice", "first").code == etcd.INVALID_ARGUMENT
            assert sign_in(copy.nodes[0], "alice", "second")
        copy.stop()


def test_dump_and_verify_know_users(make_cluster):
    def dump(*options):
        text = cairn(cluster, "dump", "--data-dir", node.data_dir, "--values", *options).stdout
        assert not re.search(r"\$2[aby]\$", text) and not [secret for secret in secrets if secret in text], text
        return [json.loads(line) for line in text.splitlines()] if "--json" in options else text

    cluster = sample_cluster(make_cluster)
    node, secrets = cluster.nodes[0], (cluster.token, *PASSWORDS.values())
    node.terminate()
    cairn(cluster, "verify", node.data_dir)
    changes = [entry for entry in dump("--json") if entry.get("does") == "change_users"]
    assert {entry["user"] for entry in changes if "user" in entry} == set(USERS), changes
    assert {entry["role"] for entry in changes if "role" in entry} == {"root", *ROLES}, changes
    assert "alice" in dump()

    cluster.start()
    node.take_snapshot()
    node.terminate()
    cairn(cluster, "verify", node.data_dir)
    records = dump("--json", "--snapshot")
    assert {each["name"]: each["roles"] for each in records if each["record"] == "user"} == USERS
    assert {each["name"]: each["permissions"] for each in records if each["record"] == "role"} == \
        {name: len(permissions) for name, permissions in ROLES.items()}
    assert all(name in dump("--snapshot") for name in ("alice", "viewer"))
    check_samples(cluster.start().nodes[0])
