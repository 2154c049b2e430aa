"""Undo and revert leave a lock alone. The rules of overrides are in tests/scripts/commands."""
import cluster as harness
from cluster_backups import cairn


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
