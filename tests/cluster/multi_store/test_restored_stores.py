"""The procedures of stores.md that have no block of commands, each twice and on a restored cluster."""
import subprocess

import cluster as harness
from cluster_backups import cairn, following, new_store, now, wait_saved
from restored_clusters import restored_cluster
from stores import Store, eventually


@harness.long
def test_a_store_goes_back_to_a_point_in_time_twice(make_cluster, directory):
    cluster, backups = restored_cluster(make_cluster, directory), f"{directory}/backups"
    with following(cluster, backups, "--all-stores"):
        for good in "first", "second":
            wait_saved(cluster)
            cairn(cluster, "set", "kept", good, "--store", "team")
            moment = now()
            cairn(cluster, "set", "kept", "bad", "--store", "team")
            eventually(lambda m=moment: cairn(cluster, "verify", backups, "--to", m, status=None).returncode == 0,
                       "the backup has the moment")
            cairn(cluster, "store", "restore", "team-check", backups, "--from", "team", "--to", moment)
            cairn(cluster, "store", "restore", "team", backups, "--to", moment, "--replace")
            for store in "team-check", "team":
                assert cairn(cluster, "get", "kept", "--store", store).stdout.strip() == good
            cairn(cluster, "store", "delete", "team-check", "--force")


@harness.long
def test_a_store_moves_back_and_forth_between_restored_clusters(make_cluster, directory):
    clusters = {name: restored_cluster(make_cluster, directory) for name in "ab"}

    def run(*words):
        subprocess.run([harness.binary, *words], env=harness.clean_environment(XDG_CONFIG_HOME=directory),
                       stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)

    for name, cluster in clusters.items():
        run("context", "add", name, "--endpoint", ",".join(f"{node.host}:{node.http_port}" for node in cluster.nodes))
    new_store(clusters["a"], "shop")
    for source, target in "ab", "ba", "ab":
        run("store", "move", "shop", "--context", source, "--to-context", target)
        run("store", "delete", "shop", "--context", source, "--if-moved")
        assert Store(clusters[target], "shop").contents() == {"name": "shop"}
