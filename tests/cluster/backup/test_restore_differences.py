"""A restore keeps what it can, and says what differs."""
import pathlib
import re

from cluster_backups import cairn, following, listed, new_store, restore, try_restore, wait_saved
from recordings import VERSIONS, recorded
from stores import Store, expect

DIFFERENCES = ("was suspended", "was limited", "restored TTL", "history of changes", "for a move")


def said(result):
    assert not any(each in result.stdout for each in DIFFERENCES), result
    return {each for each in DIFFERENCES if each in result.stderr}


def test_a_restore_says_only_what_differs(make_cluster, directory):
    cluster, path, file = make_cluster(1), pathlib.Path(directory, "all"), pathlib.Path(directory, "shop.backup")
    cluster.wait_for_transactions()
    cairn(cluster, "backup", file)
    assert not said(try_restore(cluster, file)) and not said(cairn(cluster, "store", "restore", "empty", file))

    shop, history = new_store(cluster, "shop", "--max-bytes", "1MB"), {"history of changes"}
    new_store(cluster, "plain")
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        cairn(cluster, "store", "update", "shop", "--max-bytes", "2MB")
        expect(shop.client().put("brief", "", ttl="1h"), 201)
        cairn(cluster, "store", "suspend", "shop")
    cairn(cluster, "backup", file, "--store", "shop")
    assert said(cairn(cluster, "store", "restore", "plain", path, "--replace")) == history

    usual = history | {"restored TTL"}
    assert said(try_restore(cluster, path)) == usual
    copy = restore(make_cluster, cluster, path)
    assert listed(copy.nodes[0], "max_bytes")["shop"] == 2_000_000 and listed(copy.nodes[0], "suspended")["shop"] is True
    assert said(try_restore(cluster, file, "--drop-tokens")) == usual | {"was suspended"}

    for name, source in (("first", file), ("second", path)):
        result = cairn(cluster, "store", "restore", name, source, "--from", "shop")
        assert said(result) == usual | {"was suspended", "was limited"}, result
        assert f"cairn store update {name} --max-bytes 2000000\n" in result.stderr, result
        cairn(cluster, "store", "update", name, "--max-bytes", "2000000")
        assert listed(cluster.nodes[0], "max_bytes")[name] == 2_000_000
        assert "expire" in Store(cluster, name).client().get("brief").json
    assert "was limited" not in said(cairn(cluster, "store", "restore", "third", file, "--max-bytes", "5MB"))
    assert said(cairn(cluster, "store", "restore", "shop", file, "--replace")) == usual
    cairn(cluster, "store", "update", "shop", "--max-bytes", "1MB")
    assert "was limited" in said(cairn(cluster, "store", "restore", "shop", file, "--replace"))


def test_a_restore_says_that_it_finishes_an_upgrade(make_cluster, directory):
    result = cairn(make_cluster(1, start=False), "restore", recorded("22", "backup"), "--data-dir", directory,
                   "--keep-tokens")
    assert int(re.search(r"the cluster version is (\d+), even if", result.stderr)[1]) >= int(VERSIONS[-1]), result


def test_a_restore_says_that_a_move_has_ended(make_cluster, directory):
    cluster, path = make_cluster(1), pathlib.Path(directory, "all")
    new_store(cluster, "shop")
    step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
    expect(cluster.nodes[0].client().request("PATCH", "/v1/stores/shop", {"move": step}), 200)
    cairn(cluster, "backup", "--all-stores", path)
    assert "store shop: it stays suspended for a move" in try_restore(cluster, path).stderr
    assert "may serve it too" in cairn(cluster, "store", "restore", "copy", path, "--from", "shop").stderr
