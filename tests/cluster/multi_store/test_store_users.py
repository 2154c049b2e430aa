"""A store keeps its users when it is replaced or moved."""
import pathlib

import cluster as harness
import etcd
import stores
from cluster_backups import cairn, new_store
from etcd_snapshots import execute
from sample_users import (add_samples, add_user, check_has_no_users, check_samples, connect, listed_users, protect,
                          read_status, sign_in)
from stores import StoreClient, expect


def sample_store(cluster):
    """Creates the store `shop`. Returns the token of its user alice."""
    new_store(cluster, "shop")
    with connect(cluster.nodes[0], cluster.token, "shop") as client:
        add_samples(client)
    return sign_in(cluster.nodes[0], "alice", store="shop")


def move(directory, source, target, status=0):
    """Returns what `cairn store move` prints."""
    def run(*words, **options):
        return execute("env", f"XDG_CONFIG_HOME={directory}", harness.binary, *words, **options)

    names = [f"port-{cluster.nodes[0].http_port}" for cluster in (source, target)]
    for name, cluster in zip(names, (source, target)):
        if name not in run("context", "list").stdout:
            run("context", "add", name, "--endpoint", f"127.0.0.1:{cluster.nodes[0].http_port}",
                *(["--token-file", cluster.token_path] if cluster.token else []))
    result = run("store", "move", "shop", "--context", names[0], "--to-context", names[1], status=status)
    return result.stdout + result.stderr


def test_a_replaced_store_keeps_its_present_users(make_cluster, directory):
    cluster, file = protect(make_cluster(1, etcd=True), "of the cluster"), pathlib.Path(directory, "backup")
    node, token = cluster.nodes[0], sample_store(cluster)
    with connect(node, cluster.token, "shop") as client:
        add_user(client, "dismissed", "secret", "root")
        cairn(cluster, "backup", file, "--store", "shop")
        client.call("auth/user/delete", name="dismissed")
        client.put("/app/a", "after the backup")
    assert read_status(node, token) == 200
    cairn(cluster, "store", "restore", "shop", file, "--replace")
    assert read_status(node, token) == 404
    check_samples(node, "shop")
    node.kill()
    cluster.start()
    check_samples(node, "shop")


def test_a_restored_store_has_users_only_with_keep_tokens(make_cluster, directory):
    cluster, file = protect(make_cluster(1, etcd=True), "of the cluster"), pathlib.Path(directory, "backup")
    node, token = cluster.nodes[0], sample_store(cluster)
    cairn(cluster, "backup", file, "--store", "shop")
    assert "users and roles are left out" in cairn(cluster, "store", "restore", "plain", file).stderr
    check_has_no_users(node, cluster.token, "plain")
    assert "token" in cairn(cluster, "store", "restore", "copy", file, "--keep-tokens", status=1).stderr
    stores.Store(cluster, "shop").delete()
    cairn(cluster, "store", "restore", "copy", file, "--keep-tokens")
    assert expect(StoreClient(node, token).request("GET", "/v1/whoami"), 200).json["store"] == "copy"
    check_samples(node, "copy")


def test_users_move_with_their_store(make_cluster, directory):
    """Only users protect the first and the last cluster, and only a token the second."""
    clusters = [protect(make_cluster(1, etcd=True), "of the first"), make_cluster(1, etcd=True).require_tokens(),
                protect(make_cluster(1, etcd=True), "of the last")]
    token = sample_store(clusters[0])
    users = listed_users(clusters[0].nodes[0], clusters[0].token, "shop")
    for source, target in ((clusters[0], clusters[2]), (clusters[2], clusters[1])):
        assert "default store lose access" in move(directory, source, target)
        node = target.nodes[0]
        assert listed_users(node, target.token, "shop") == users
        assert read_status(node, token) == 404
        check_samples(node, "shop")
        with connect(source.nodes[0], token) as client:
            assert etcd.error_of(client.get, "/app/a").code == etcd.UNAVAILABLE


def test_a_store_that_users_protect_does_not_move_into_an_open_cluster(make_cluster, directory):
    source, target = protect(make_cluster(1, etcd=True)), make_cluster(1, etcd=True)
    with connect(target.nodes[0]) as client:
        add_user(client, "root", "not enabled", "root")
    shop = new_store(source, "shop")
    assert "anybody could use the store" in move(directory, source, target, status=1)
    with connect(source.nodes[0], source.token, "shop") as client:
        add_samples(client)
    assert "anybody could use the store" in move(directory, source, target, status=1)
    assert set(stores.listed(stores.admin(target))) == {"default"}
    assert shop.contents() == {"name": "shop"}
