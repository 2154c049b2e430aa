"""Comments, marks and the records of renames last as long as their versions: through restarts, new members, backups and
moves of a store. A forget erases them."""
import pathlib

import cluster as harness
import sample_marks
import stores
from client import Client
from cluster_backups import cairn, following, restore
from moves import Clusters
from plans import all_pages, comment_of, numbered, ready, version_comments, write
from quotas import usage
from stores import Store, eventually, expect


def write_samples(client: Client) -> None:
    client.put("a", "1", comment="first ✓")
    client.put("a", "2")
    client.put("a", "3", comment="third ✓")
    client.put("gone", "", comment="created ✓")
    client.delete("gone", query="?comment=deleted")
    write(client, numbered("many/", 200, ""), comment="many ✓")
    sample_marks.write(client, "marked/")


def check_samples(node: harness.Node) -> None:
    client = node.client()
    assert version_comments(client, "a") == ["third ✓", None, "first ✓"]
    assert version_comments(client, "gone") == ["deleted", "created ✓"]
    assert comment_of(client, "a") == "third ✓" and comment_of(client, "many/00199") == "many ✓"
    sample_marks.check(client, "marked/")
    assert usage(node, "?prefix=many/")["bytes"] == 200 * (200 + len("many/00000many ✓".encode()))


def comments_in_history(node: harness.Node) -> list[str | None]:
    sample_marks.check_changes(node.client(), "marked/")
    changes = all_pages(node.client(), "/v1/changes?timeout=60s", "changes")
    return [change.get("comment") for change in changes if not change["name"].startswith("marked/")]


@harness.store_variant
def test_restarts_and_a_new_member(make_cluster):
    cluster = make_cluster(1)
    (node,), expected = cluster.nodes, ["many ✓"] * 200 + ["deleted", "created ✓", "third ✓", None, "first ✓"]
    write_samples(ready(cluster))
    for _source in ("log", "snapshot"):
        node.kill()
        node.start()
        cluster.wait_ready()
        check_samples(node)
        assert comments_in_history(node) == expected
        node.take_snapshot()
    joined = cluster.join(2)
    check_samples(joined)
    assert comments_in_history(joined) == expected


def test_the_history_on_disk_has_them(make_cluster):
    """A node keeps the newest 100,000 changes in memory."""
    cluster = make_cluster(1)
    client = ready(cluster)
    index = client.put("early", "", comment="long ago").json["index"]
    sample_marks.write(client, "marked/")
    for number in range(11):
        write(client, numbered("", 10_000, str(number)))
    (change,) = all_pages(client, f"/v1/changes?timeout=60s&prefix=early&until={index}", "changes")
    assert change["comment"] == "long ago"
    sample_marks.check_changes(client, "marked/")


def test_full_and_continuous_backups(make_cluster, directory):
    cluster, full, continuous = make_cluster(1), pathlib.Path(directory, "full"), pathlib.Path(directory, "continuous")
    client = ready(cluster)
    with following(cluster, continuous, "--store", "default"):
        eventually(lambda: any(continuous.glob("*.backup")), "the full backup is older than the comments")
        write_samples(client)
    cairn(cluster, "backup", full)
    for number, path in enumerate((full, continuous)):
        cairn(cluster, "verify", path)
        check_samples(restore(make_cluster, cluster, path).nodes[0])
        cairn(cluster, "store", "restore", f"copy-{number}", path)
        check_samples(Store(cluster, f"copy-{number}").nodes[0])


def test_a_store_moves_with_its_comments(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        ready(both.a)
        ready(both.b)
        write_samples(stores.create(both.a, "shop").client())
        both.move("shop")
        check_samples(Store(both.b, "shop").nodes[0])


def test_forget_erases_it_with_its_version(make_cluster):
    def has_secret():
        try:
            return any(b"a-secret" in path.read_bytes() for path in pathlib.Path(node.data_dir).rglob("*") if path.is_file())
        except FileNotFoundError:  # a file was renamed
            return True

    cluster = make_cluster(1)
    (node,), client = cluster.nodes, ready(cluster)
    client.put("kept", "", comment="current")
    client.put("replaced", "1", comment="a-secret", headers={"Idempotency-Key": "once"})
    client.put("deleted", "1", comment="a-secret")
    client.delete("deleted", query="?comment=a-secret")
    node.take_snapshot()
    assert has_secret()
    expect(client.request("POST", "/v1/cluster/forget", {"before": client.put("replaced", "2").json["index"]}), 200)
    eventually(lambda: not has_secret(), "the files are clean", 60)
    assert version_comments(client, "replaced") == [None] and comment_of(client, "kept") == "current"
