"""The limit of the store and max_bytes of grants, on real nodes."""
import os

import cluster as harness
import metrics
from backups import restore, take_backup
from client import bearer, wait_until
from program import run
from quotas import OVERHEAD, fill, limited, transact, usage, wait_for_limit


def refused(answer):
    """Returns the detail."""
    assert answer.status == 507 and "Retry-After" not in answer.headers, answer
    assert (answer.json["code"], answer.json["outcome"]) == ("QUOTA_EXCEEDED", "not_applied"), answer
    return answer.json["detail"]


def restart(node, max_bytes):
    node.terminate()
    node.start("--max-data-bytes", str(max_bytes))
    node.cluster.wait_ready()


def test_usage_counts_a_prefix(make_cluster):
    cluster = limited(make_cluster, 10_000).require_tokens()
    node = cluster.nodes[0]
    client = node.client()
    assert usage(node) == {"values": 0, "bytes": 0, "max_bytes": 10_000}
    client.put("app", "1", ttl="1h")
    client.put("app/a", "22", lease="app")
    index = client.put("apq", "333").json["index"]
    assert usage(node, "?prefix=app/") == {"values": 1, "bytes": OVERHEAD + len("app/a" "22" "app")}
    assert usage(node, "?prefix=app")["values"] == 2 and usage(node, "?prefix=b") == {"values": 0, "bytes": 0}
    whole = {"values": 3, "bytes": 3 * OVERHEAD + 20, "max_bytes": 10_000}
    assert usage(node) == usage(node, "?prefix=") == node.status()["usage"] == whole
    local = client.request("GET", f"/v1/usage?consistency=local&min_index={index}")
    assert local.json == whole and local.headers["Cairn-Consistency"] == "local", local
    assert client.request("GET", f"/v1/usage?min_index={index + 100}&timeout=50ms").status == 504
    assert client.request("GET", "/v1/usage?limit=1").status == 400
    reader = bearer(cluster.create_token("read app/")[0])
    assert [client.request("GET", f"/v1/usage?prefix={prefix}", headers=reader).status
            for prefix in ("app/", "app/a", "app", "")] == [200, 200, 403, 403]
    families = metrics.of(node)
    assert (families["cairn_data_bytes"].value(), families["cairn_data_limit_bytes"].value()) == (whole["bytes"], 10_000)


@harness.quick
def test_a_full_store_recovers_by_a_delete(make_cluster):
    cluster = limited(make_cluster, 5000, size=3)
    fill(cluster.leader())
    key = {"Idempotency-Key": "again"}
    for node in cluster.nodes:
        assert "--max-data-bytes" in refused(node.client().put("new", "", headers=key))
        assert metrics.of(node)["cairn_http_problems_total"].value(code="QUOTA_EXCEEDED") == 1
        assert node.ready()
    client = cluster.followers()[0].client()
    assert client.get("new").status == 404 and client.delete("filler").status == 200
    answer = client.put("new", "", headers=key)
    assert answer.status == 201 and "Idempotency-Replayed" not in answer.headers, answer


def test_what_works_in_a_full_store(make_cluster, directory):
    cluster = limited(make_cluster, 5000)
    node = cluster.nodes[0]
    client = node.client()
    client.put("lock", "mine", ttl="1h")
    client.put("a", "1234")
    fill(node)
    stream = node.stream("/v1/watch/a")
    assert stream.next()["value"] == client.get("a").json["value"] == "1234"
    assert client.request("PATCH", "/v1/values/lock", {"ttl": "2h"}).status == 200
    assert client.put("a", "abcd", ttl="1h").status == 200 and stream.next()["value"] == "abcd"
    stream.close()
    refused(client.put("a", "abcde"))
    refused(client.put("a", "abcd", lease="lock"))
    assert client.put("a", "abcde", create=True).status == 412, "a failed condition comes first"
    assert transact(client, {"put": {"name": "b", "value": "abcd"}}, {"delete": {"name": "a"}}).status == 200
    assert transact(client, {"get": {"name": "b"}}).json["results"][0]["value"] == "abcd"

    client = cluster.require_tokens().nodes[0].client()
    assert client.request("DELETE", f"/v1/tokens/{cluster.create_token('write a')[1]}").status == 200
    assert client.request("POST", "/v1/session").status == 201
    assert client.request("POST", "/v1/cluster/snapshot").status == 200
    take_backup(node, os.path.join(directory, "backup"))
    assert usage(cluster.join(2), "?consistency=local")["bytes"] == 5000
    wait_until(lambda: client.request("DELETE", "/v1/cluster/members/2").status == 200, 15 * harness.slowness,
               "the member is removed")
    cluster.node(2).wait_end(0)
    assert client.put("b", "ab").status == 200 and usage(node)["bytes"] == 4998


def test_the_smallest_limit_of_the_voters_counts(make_cluster):
    cluster = make_cluster(start=False)
    for node, max_bytes in zip(cluster.nodes, (9000, 5000, 7000)):
        node.start("--max-data-bytes", str(max_bytes))
    cluster.wait_ready()
    wait_for_limit(cluster, 5000)
    first, smallest, third = cluster.nodes
    wait_until(lambda: [member.get("max_data_bytes") for member in first.status()["members"]] == [9000, 5000, 7000],
               15 * harness.slowness, "node 1 knows every member's limit")
    fill(first)
    status = run("status", "--endpoint", f"127.0.0.1:{first.http_port}").stdout
    assert "data     4.9 KiB of 4.9 KiB (100 %), 1 value; the limit is that of node 2\n" in status, status

    # A leader that has never heard from the smallest voter must not raise the limit.
    smallest.terminate()
    for node, max_bytes in ((first, 9000), (third, 7000)):
        node.kill()
        node.start("--max-data-bytes", str(max_bytes))
    cluster.wait_ready([first, third])
    refused(cluster.leader().client().put("new", ""))
    smallest.start("--max-data-bytes", "8000")
    cluster.wait_ready()
    wait_for_limit(cluster, 7000)
    restart(third, 9000)
    wait_for_limit(cluster, 8000)
    assert first.client().put("new", "").status == 201


def test_the_limit_of_a_learner_does_not_count(make_cluster):
    cluster = limited(make_cluster, 5000)
    voter, learner = cluster.nodes[0], harness.Node(cluster, 2)
    learner.joins = voter
    cluster.nodes.append(learner)
    cluster.options = ["--max-data-bytes", "1000"]
    added = voter.client().request("POST", "/v1/cluster/members", {"id": 2, "raft": learner.raft_address, "learner": True})
    assert added.status == 201, added
    learner.start()
    wait_until(lambda: [member.get("max_data_bytes") for member in voter.status()["members"]] == [5000, 1000],
               15 * harness.slowness, "the leader knows the learner's limit")
    cluster.wait_ready()
    fill(learner)
    assert [member["role"] for member in voter.status()["members"]] == ["voter", "learner"]
    assert usage(learner) == {"values": 1, "bytes": 5000, "max_bytes": 5000}


def check_over_its_limit(cluster):
    """It has "a" and "b" with 2000 bytes each, and a limit of 3000."""
    wait_for_limit(cluster, 3000)
    client = cluster.nodes[0].client()
    assert [client.get(name).json["value"] for name in "ab"] == ["x" * 2000] * 2
    refused(client.put("c", ""))
    assert client.put("a", "x" * 1999).status == 200
    assert client.delete("a").status == 200 and client.put("c", "").status == 201


def test_data_beyond_a_new_limit_stays(make_cluster, directory):
    cluster = make_cluster(1, start=False)
    node = cluster.nodes[0]
    node.start("--max-data-bytes", "5000")
    cluster.wait_ready()
    wait_for_limit(cluster, 5000)
    assert [node.client().put(name, "x" * 2000).status for name in "ab"] == [201, 201]
    backup = os.path.join(directory, "backup")
    take_backup(node, backup)
    restart(node, 3000)
    check_over_its_limit(cluster)

    smaller = make_cluster(1, ("--max-data-bytes", "3000"), start=False)
    restored = restore(backup, smaller.nodes[0], "--initial-cluster", smaller.initial_cluster)
    assert "The data takes 4.3 KiB (4402 bytes)" in restored.stdout, restored
    check_over_its_limit(smaller.start())


def create_token(client, *grants):
    return client.request("POST", "/v1/tokens", {"name": "ci", "grants": list(grants)})


def test_a_grant_limits_its_token(make_cluster):
    cluster = limited(make_cluster, 10_000).require_tokens()
    client = cluster.nodes[0].client()
    grants = [{"prefix": "a/", "access": "write", "max_bytes": 500}, {"prefix": "b/", "access": "write", "max_bytes": 900},
              {"prefix": "", "access": "write"}]
    created = create_token(client, *grants).json
    token = bearer(created["token"])
    session = client.request("POST", "/v1/session", headers=token).json
    listed = next(one for one in client.request("GET", "/v1/tokens").json["tokens"] if one["id"] == created["id"])
    assert created["grants"] == session["grants"] == listed["grants"] == grants
    assert client.put("a/1", "x" * 297, headers=token).status == 201
    for sender in (token, bearer(session["token"])):
        detail = refused(client.put("a/1", "x" * 298, headers=sender))
        assert '"ci" allows at most 500 bytes under "a/".' in detail, detail
    refused(transact(client, {"put": {"name": "b/1", "value": ""}}, {"put": {"name": "a/2", "value": ""}}, headers=token))
    assert client.get("b/1").status == 404
    assert [client.put(name, "x" * 600, headers=token).status for name in ("b/1", "c/1")] == [201, 201]

    # Other tokens aren't stopped, and what they write counts.
    assert client.put("a/other", "x" * 1000).status == 201
    assert client.put("a/1", "", headers=token).status == 200
    refused(client.put("a/1", "x", headers=token))
    assert client.delete("a/other", headers=token).status == 200 and client.put("a/1", "x", headers=token).status == 200


def test_max_bytes_must_be_a_size_on_a_write_grant(make_cluster):
    client = limited(make_cluster, 10_000).require_tokens().nodes[0].client()
    for wrong in (0, -1, 1.5, "50MB", None, True, 2 ** 53 + 1, 2 ** 64):
        answer = create_token(client, {"prefix": "a/", "access": "write", "max_bytes": wrong})
        assert answer.status == 400 and "must be a whole number from 1" in answer.json["detail"], (wrong, answer)
    for grant in ({"prefix": "a/", "access": "read"}, {"access": "admin"}):
        answer = create_token(client, {**grant, "max_bytes": 5})
        assert answer.status == 400 and answer.json["detail"].startswith("Only a grant with"), answer
    assert create_token(client, {"access": "write", "max_bytes": 5}).status == 400
    assert len(client.request("GET", "/v1/tokens").json["tokens"]) == 1


def test_tools_show_use_and_limits(make_cluster):
    cluster = limited(make_cluster, 10_240).require_tokens()
    node = cluster.nodes[0]
    create_token(node.client(), {"prefix": "a/", "access": "write", "max_bytes": 500})
    node.client().put("a", "x")
    node.take_snapshot()
    node.terminate()
    assert "\ndata: 202 B of 10.0 KiB\n" in run("verify", "--data-dir", node.data_dir).stdout
    log, snapshot = (run("dump", "--data-dir", node.data_dir, *more).stdout for more in ((), ("--snapshot",)))
    assert ', values 1, data_bytes 202, limits {"data_bytes":10240,' in snapshot, snapshot
    assert 'limits {"data_bytes":10240,' in log, log
    assert '"max_bytes":500' in log and '"max_bytes":500' in snapshot
