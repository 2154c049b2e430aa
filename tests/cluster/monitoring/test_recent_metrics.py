"""GET /metrics/recent: what a node keeps for the dashboard's charts, and who may read it."""
import cluster as harness
import metrics
import stores
from client import wait_until
from stores import Store, StoreClient, expect


def samples_of(client):
    return expect(client.request("GET", "/metrics/recent"), 200).json["samples"]


def count_of(samples, part, rate):
    return round(sum(sample[part][rate] * sample["duration_seconds"] for sample in samples if part in sample))


def wait_for_samples(client, condition, what):
    return wait_until(lambda: condition(samples := samples_of(client)) and samples, 30 * harness.slowness, what)


def test_the_samples_agree_with_the_metrics_and_end_with_the_process(make_cluster):
    cluster = make_cluster(3)
    leader = cluster.leader()
    absent = cluster.followers()[0]
    client = leader.client()
    stream = leader.stream("/v1/watch/a")
    client.put("a", "x")
    cluster.wait_caught_up()
    absent.kill()
    for _ in range(40):
        expect(client.put("a", "y"), 200)
    writes = metrics.of(leader)["cairn_writes_total"].value(result="ok")
    samples = wait_for_samples(client, lambda found: count_of(found, "node", "writes_per_second") >= writes, "the writes")
    assert count_of(samples, "node", "writes_per_second") == writes, samples
    newest = samples[-1]
    assert newest["node"]["streams"] == 1, newest
    assert 0.5 < newest["node"]["memory_bytes"] / leader.resident_bytes() < 2, newest
    busy = [sample["node"] for sample in samples if sample["node"]["commit_p50_seconds"]]
    assert busy and all(0 < node["commit_p50_seconds"] <= node["commit_p99_seconds"] for node in busy), samples
    assert any(sample["node"]["disk_p99_seconds"] for sample in samples), samples
    assert newest["store"]["state"] == "leader" and newest["store"]["lag_entries"][str(absent.id)] >= 40, newest
    stream.close()

    leader.kill()
    leader.start()
    absent.start()
    cluster.wait_ready()
    assert count_of(samples_of(leader.client()), "node", "writes_per_second") < 40


def test_a_token_gets_the_parts_that_it_gets_of_the_metrics(make_cluster):
    cluster = make_cluster(1)
    cluster.require_tokens()
    node = cluster.nodes[0]
    own, other = stores.create(cluster, "own").with_token(), stores.create(cluster, "other")
    for store, writes in ((own, 3), (other, 20)):
        for _ in range(writes):
            store.write("a", "x")
    administrator = StoreClient(node, cluster.token, {"Cairn-Store": "other"})
    samples = wait_for_samples(administrator, lambda found: count_of(found, "store", "writes_per_second") >= 20, "writes")
    assert all("node" in sample for sample in samples), samples

    samples = samples_of(own.client())
    assert not any("node" in sample for sample in samples), samples
    assert 3 <= count_of(samples, "store", "writes_per_second") < 20, samples
    reader = Store(cluster, "default").with_token({"access": "read", "prefix": "none/"})
    samples = samples_of(reader.client())
    assert all("node" in sample and set(sample["store"]) == {"state"} for sample in samples), samples
    expect(StoreClient(node, None).request("GET", "/metrics/recent"), 401)
    for token in (own.token, reader.token):
        stranger = StoreClient(node, token, {"Cairn-Store": "other"})
        assert stranger.request("GET", "/metrics/recent").status == stranger.request("GET", "/metrics").status != 200
