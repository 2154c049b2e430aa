"""The users in a snapshot of a real etcd come into Cairn, and go back."""
import json
import pathlib

import etcd
import stores
from cluster_backups import cairn
from etcd_snapshots import execute, restored, save
from sample_users import (PASSWORDS, ROLES, USERS, add_role, add_samples, add_user, check_has_no_users, check_samples,
                          connect, listed_users, protect, restore_nodes, sign_in, users_and_roles)

FAST_HASHES = ("--bcrypt-cost", "4")


def save_as_root(node, file):
    execute(etcd.program("etcdctl"), "--endpoints", node.etcd_address, "--user", f"root:{PASSWORDS['root']}",
            "--dial-timeout=30s", "snapshot", "save", file)


def sample_snapshot(directory):
    file = pathlib.Path(directory, "snapshot")
    with etcd.Reference(*FAST_HASHES) as reference, connect(reference) as client:
        client.put("/app/kept", "yes")
        add_samples(client)
        check_samples(reference)
        save_as_root(reference, file)
    return file


def test_users_move_to_three_nodes_and_back(make_cluster, directory):
    snapshot, backup = sample_snapshot(directory), pathlib.Path(directory, "backup")
    cluster = make_cluster(3, start=False, etcd=True)
    assert json.loads(cairn(cluster, "verify", snapshot, "--json").stdout)["users"] == len(USERS)
    printed = restore_nodes(cluster, snapshot, "--keep-tokens")
    assert "Users kept: 4. Roles kept: 4. Authentication is on." in printed and "warning" not in printed, printed
    for node in cluster.nodes:
        check_samples(node)
    cluster.token = sign_in(cluster.nodes[0], "root")
    first, *others = (listed_users(node, cluster.token) for node in cluster.nodes)
    assert others == [first, first], "the nodes gave the users different ids"

    with etcd.client(cluster.nodes[0]) as client:  # etcd must also accept a hash that Cairn made
        client.call("auth/user/delete", name="alice")
        add_user(client, "alice", PASSWORDS["alice"], *USERS["alice"])
    cairn(cluster, "backup", backup)
    assert cairn(cluster, "convert", backup, snapshot, "--format", "etcd").stderr == ""
    with restored(snapshot) as reference:
        check_samples(reference)
        with connect(reference, sign_in(reference, "alice")) as client:
            assert client.values("/app/") == {b"/app/kept": b"yes"}


def test_users_move_into_a_store_and_back(make_cluster, directory):
    snapshot, backup = sample_snapshot(directory), pathlib.Path(directory, "backup")
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    assert "token" in cairn(cluster, "store", "restore", "red", snapshot, "--keep-tokens", status=1).stderr
    assert set(stores.listed(stores.admin(cluster))) == {"default"}, "an open cluster would serve the store to everybody"
    protect(cluster, "of the cluster")
    for name in ("red", "blue"):
        assert "warning" not in cairn(cluster, "store", "restore", name, snapshot, "--keep-tokens").stderr
        check_samples(node, name)
    with connect(node, sign_in(node, "alice", store="red")) as client:
        client.put("/app/kept", "in red")
    with connect(node, sign_in(node, "alice", store="blue")) as client:
        assert client.values("/app/") == {b"/app/kept": b"yes"}
    cairn(cluster, "backup", backup, "--store", "red")
    cairn(cluster, "convert", backup, snapshot, "--format", "etcd")
    with restored(snapshot) as reference:
        check_samples(reference)


def test_hundreds_of_users_with_long_names_go_back(make_cluster, directory):
    """Their buckets need branch pages, whose keys are much longer than a revision."""
    snapshot, backup = pathlib.Path(directory, "snapshot"), pathlib.Path(directory, "backup")
    cluster = protect(make_cluster(1, etcd=True))
    names = [f"{number:03}".rjust(256 - number % 3, "n") for number in range(300)]
    with etcd.client(cluster.nodes[0]) as client:
        for number, name in enumerate(names):
            add_role(client, name, {"permType": "READWRITE", **etcd.prefix(f"/{number}/")})
            add_user(client, name, "secret" if number == 150 else None, name)
        expected = users_and_roles(client)
    cairn(cluster, "backup", backup)
    cairn(cluster, "convert", backup, snapshot, "--format", "etcd")
    with restored(snapshot) as reference:
        with connect(reference, sign_in(reference, names[150], "secret")) as client:
            client.put("/150/a", "")
            assert etcd.error_of(client.put, "/151/a", "").code == etcd.PERMISSION_DENIED
        with connect(reference, sign_in(reference, "root")) as client:
            assert users_and_roles(client) == expected
        with connect(reference, sign_in(reference, "root")) as client:
            client.call("auth/user/delete", name=names[0])  # etcd rewrites pages that Cairn wrote
        save_as_root(reference, snapshot)
    del expected[0][names[0]]
    copy = make_cluster(1, start=False, etcd=True)
    restore_nodes(copy, snapshot, "--keep-tokens")
    with connect(copy.nodes[0], sign_in(copy.nodes[0], "root")) as client:
        assert users_and_roles(client) == expected


def test_users_that_are_not_enabled_stay_so(make_cluster, directory):
    snapshot, backup = pathlib.Path(directory, "snapshot"), pathlib.Path(directory, "backup")
    with etcd.Reference(*FAST_HASHES) as reference, connect(reference) as client:
        add_samples(client)
        with connect(reference, sign_in(reference, "root")) as root:
            root.call("auth/disable")
        save(reference, snapshot)
    cluster = make_cluster(1, start=False, etcd=True)
    assert "Authentication is off" in restore_nodes(cluster, snapshot, "--keep-tokens")
    cairn(cluster, "backup", backup)
    cairn(cluster, "convert", backup, snapshot, "--format", "etcd")
    with restored(snapshot) as reference:
        for node in (cluster.nodes[0], reference):
            with connect(node) as client:
                assert users_and_roles(client) == (USERS, ROLES)
                client.call("auth/enable")
            check_samples(node)


def test_users_are_left_out_only_on_request(make_cluster, directory):
    def check_warning(printed, advice):
        assert all(text in printed for text in ("left out", '"alice"', '"root"', advice)), printed

    snapshot = sample_snapshot(directory)
    for options, advice in (((), "add --keep-tokens"), (("--prefix", "/app/"), "--prefix can't")):
        cluster = make_cluster(1, start=False, etcd=True)
        node = cluster.nodes[0]
        for unsafe in (options, ("--prefix", "/app/", "--keep-tokens")):
            refused = cairn(cluster, "restore", snapshot, "--data-dir", node.data_dir, *unsafe, status=2)
            assert "--drop-tokens" in refused.stderr
        check_warning(restore_nodes(cluster, snapshot, *options, "--drop-tokens"), advice)
        check_has_no_users(node)
        assert "--allow-open" in cairn(cluster, "store", "restore", "red", snapshot, *options, status=1).stderr
        protect(cluster)
        check_warning(cairn(cluster, "store", "restore", "red", snapshot, *options).stderr, advice)
        check_has_no_users(node, cluster.token, "red")
        assert stores.Store(cluster, "red").contents() == {"/app/kept": "yes"}
    with etcd.Reference(*FAST_HASHES) as reference, connect(reference) as client:
        for name in ("alice", "root"):
            add_user(client, name, PASSWORDS[name])
        source = ("--from-etcd", f"http://{reference.etcd_address}")
        assert "excludes" in cairn(cluster, "store", "restore", "live", *source, "--keep-tokens", status=2).stderr
        assert "--allow-open" in cairn(make_cluster(1), "store", "restore", "live", *source, status=1).stderr
        assert "--allow-open" in cairn(cluster, "backup", f"{directory}/live", *source, status=1).stderr
        check_warning(cairn(cluster, "store", "restore", "live", *source).stderr, "--from-etcd can't")
    check_has_no_users(node, cluster.token, "live")


def test_users_that_do_not_fit_are_an_error(make_cluster, directory):
    def saved(name, add):
        with etcd.Reference(*FAST_HASHES) as reference, connect(reference) as client:
            add(client)
            save(reference, f"{directory}/{name}")
        return pathlib.Path(directory, name)

    slow = saved("slow", lambda client: add_user(client, "slow", "secret"))
    database = slow.read_bytes()[:-32]  # without the checksum; a real hash of cost 15 takes seconds
    slow.write_bytes(database.replace(b"$2a$04$", b"$2a$15$"))
    cluster, target = protect(make_cluster(1, etcd=True)), pathlib.Path(directory, "data")
    for file, causes in ((slow, ('user "slow"', "--bcrypt-cost")),
                         (saved("user", lambda client: add_user(client, "u" * 257, None)), ('user "uuu', "256 bytes")),
                         (saved("role", lambda client: add_role(client, "r" * 257)), ('role "rrr', "256 bytes"))):
        for command, status in ((("restore", file, "--data-dir", target, "--keep-tokens"), 2),
                                (("store", "restore", "red", file, "--keep-tokens"), 1), (("verify", file), 0)):
            error = cairn(cluster, *command, status=status).stderr
            assert all(cause in error for cause in causes), error
        assert not target.exists() and "red" not in stores.listed(stores.admin(cluster))
        assert "left out" in cairn(cluster, "store", "restore", file.name, file).stderr
    slow.write_bytes(database.replace(b"$2a$04$", b"$2a$14$"))
    assert "Users kept: 1." in cairn(cluster, "restore", slow, "--data-dir", target, "--keep-tokens").stdout
