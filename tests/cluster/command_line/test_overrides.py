"""A TTL on a permanent value is an override, which is taken back. A lock is left alone."""
import pathlib

import cluster as harness
from cluster_backups import cairn
from stores import eventually


def test_a_permanent_version_comes_back_as_permanent(make_cluster, directory):
    cluster = make_cluster(1)
    client = cluster.leader().client()
    index = client.put("app/log", "info").json["index"]
    for ttl, line in (("1h", f"history app/log --restore {index}"), ("1h", "undo --last"),
                      ("1h", f"revert app/ --to {index}"), ("1h", f"revert app/log --to {index}"), ("10ms", "undo --last")):
        cairn(cluster, "set", "app/log", "debug", "--ttl", ttl)
        eventually(lambda ttl=ttl: ttl == "1h" or client.get("app/log").status == 404, "the override expires")
        cairn(cluster, "lock", "app/lock", "--", "/bin/true")
        cairn(cluster, *line.split())
        found = client.get("app/log").json
        assert found["value"] == "info" and "expire" not in found, line
    cairn(cluster, "set", "app/log", "debug", "--ttl", "1h")
    pathlib.Path(directory, "log").write_text("debug")
    assert "update app/log (loses its expiry)" in cairn(cluster, "sync", directory, "app/", "--dry-run", status=4).stdout
    cairn(cluster, "sync", directory, "app/")
    assert "expire" not in client.get("app/log").json


def test_a_lock_with_the_name_of_a_deleted_value(make_cluster):
    cluster = make_cluster(3)
    client = cluster.followers()[0].client()
    index = client.put("app/job", "same").json["index"]
    first, retry = (client.request("DELETE", "/v1/values/app/job", headers={"Idempotency-Key": "k"}).json for _ in "12")
    assert first == retry
    client.put("app/job", "same", ttl="1h", create=True)
    assert "left out" in cairn(cluster, "revert", "app/", "--to", str(index)).stdout
    cairn(cluster, "undo", str(retry["deleted_index"]), status=1)
    cairn(cluster, "delete", "app/job")
    cairn(cluster, "undo", str(retry["deleted_index"]))
    assert client.get("app/job").json.keys() == {"name", "value", "index"}


def test_undo_last_takes_back_a_setting_with_a_ttl(make_cluster):
    cluster = make_cluster(1)
    for last in ("set log trace --ttl 1h", "delete log"):
        for line in ("set log info", "set log debug --ttl 1h", "set other kept", last, "undo --last"):
            cairn(cluster, *line.split())
        found = cluster.leader().client().get("log").json
        assert found["value"] == "debug" and "expire" in found and cairn(cluster, "get", "other").stdout.strip() == "kept"


def test_undo_last_passes_over_only_locks_and_says_so(make_cluster):
    cluster = make_cluster(1)
    client = cluster.leader().client()
    client.put("session", "")
    for ending in ({"ttl": "1h"}, {"lease": "session"}):
        client.put("app/db", "new")
        client.put("flags/debug", "true", **ending)
        assert cairn(cluster, "undo", "--last").stderr == ""
        assert (client.get("flags/debug").status, client.get("app/db").status) == (404, 200)
        client.put("app/pool", "new")
        client.put(".etcd-leases/00000000000000ab", "3600", ttl="1h")
        assert client.put("mutex/ab", "", lease=".etcd-leases/00000000000000ab").status in (200, 201)
        assert 'locks, such as "job"' in cairn(cluster, "lock", "job", "--", harness.binary, "undo", "--last").stderr
        assert client.get("app/pool").status == 404
