"""A restore says who gains and who loses access."""
import pathlib
import re

import users
from cluster_backups import cairn, following, new_store, now, try_restore, wait_saved


def named(result, heading):
    """Returns the entries of the lines with this heading, without the ids of tokens."""
    lines = re.findall(f"{heading}[^:]*: (.*)", re.sub(r' \(\w{16}\)|"', "", result.stderr))
    return {entry for line in lines for entry in line.split(", ")}


def test_a_restore_names_those_whose_access_changes(make_cluster, directory):
    cluster, path = make_cluster(1, etcd=True), pathlib.Path(directory, "backup")
    root, everything = users.protect(cluster), users.on_prefix(users.READ, "/")
    for name in ("dismissed", "careless"):
        users.add_user(root, name)
    users.add_user(root, "demoted", roles=["root"])
    users.add_user(root, "narrowed", everything)
    new_store(cluster, "shop")
    cairn(cluster, "token", "create", "leaked", "--admin", "--store", "shop")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        then = now()
        root.call("UserDelete", name="dismissed")
        root.call("UserChangePassword", name="careless", password="another")
        root.call("UserRevokeRole", name="demoted", role="root")
        users.revoke(root, "narrowed", everything)
        users.add_user(root, "hired")
        new_store(cluster, "later")
        cairn(cluster, "token", "create", "newer", "--admin", "--store", "later")
        wait_saved(cluster)
        cairn(cluster, "token", "revoke", "leaked", "--store", "shop")
    result = try_restore(cluster, path, "--to", then, "--keep-tokens")
    assert named(result, "regain access") == {"user dismissed", "user demoted in role root", "token leaked"}, result
    assert named(result, "old password") == {"user careless", "user demoted", "user narrowed"}, result
    assert named(result, "lose access") == {"user hired", "token newer"}, result
    assert "user hired" in named(try_restore(cluster, path, "--keep-tokens"), "as in the backup")
    result = try_restore(cluster, path, "--drop-tokens")
    assert "user hired" in named(result, "aren't restored") and "anybody can use" in result.stderr, result

    replace = ("store", "restore", "shop", path, "--to", then, "--replace")
    assert "keeps its present tokens" in cairn(cluster, *replace).stderr
    assert named(cairn(cluster, *replace, "--keep-tokens"), "regain access") == {"token leaked"}
    result = cairn(make_cluster(1).require_tokens(), "store", "restore", "old", path, "--from", "default", "--keep-tokens")
    assert "user hired" in named(result, "as in the backup") and "only a certificate" in result.stderr, result
