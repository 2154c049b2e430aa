"""Plans that race, are retried on other nodes, or time out. tests/scripts/plans has the rules."""
import cluster as harness
from plans import contents, listed, numbered, ready, send, write
from stores import expect


def each_route(client, name: str):
    """Yields each route with members that change three values in the folder that it also yields."""
    for route in ("undo", "revert", "copy", "rename"):
        p = f"{name}/{route}/"
        good = write(client, numbered(p + "a/", 3, "good") | numbered(p + "b/", 3, "good"))
        bad = write(client, numbered(p + "b/", 3, "bad"))
        copy = {"source": p + "a/", "to": p + "b/", "overwrite": True}
        yield route, {"undo": {"indexes": [bad]}, "revert": {"prefix": p + "b/", "to": good}}.get(route, copy), p + "b/"


def test_racing_renames_lose_no_value(cluster, name):
    client, p = ready(cluster), f"{name}/"
    for round_number in range(5):
        folder = f"{p}{round_number}/"
        write(client, numbered(folder + "a/", 200, "x"))
        racers = [harness.in_background(lambda n=node: send(n.client(60), "rename", source=folder + "a/",
                                                            to=f"{folder}{n.id}/"))
                  for node in cluster.nodes]
        winner, *losers = sorted(finish().status for finish in racers)
        assert winner == 200 and set(losers) <= {404, 412} and len(contents(client, folder)) == 200


@harness.store_variant
def test_a_retry_gets_the_first_response(cluster, name):
    client = ready(cluster)
    for route, members, folder in each_route(client, name):
        key = {"Idempotency-Key": f"{name}-{route}"}
        client.put(folder + "lock", "", ttl="4m")
        write(client, {folder + "00002": "good"})
        first = expect(send(client, route, key, comment="once", **members), 200)
        assert "Idempotency-Replayed" not in first.headers and first.json["skipped"]
        write(client, {folder + "00000": "later"})
        for node in cluster.nodes:
            again = expect(send(node.client(), route, key, comment="once", **members), 200)
            assert (again.json, again.headers["Idempotency-Replayed"]) == (first.json, "true"), route
        expect(send(client, route, key, comment="other", **members), 422)
        assert contents(client, folder)["00000"] == "later"


def test_retries_that_overlap_are_applied_once(cluster, name):
    client, key = ready(cluster), {"Idempotency-Key": name}
    write(client, numbered(f"{name}/a/", 500, "x"))
    route = {"source": f"{name}/a/", "to": f"{name}/b/"}
    racers = [harness.in_background(lambda n=node: send(n.client(60), "rename", key, **route)) for node in cluster.nodes * 2]
    responses = [expect(finish(), 200).json for finish in racers]
    assert all(response == responses[0] for response in responses) and len(responses[0]["changes"]) == 1000


def test_a_plan_that_times_out_is_whole_or_absent(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, numbered(p + "a/", 5000, "x"))
    response = client.request("POST", "/v1/copy?timeout=1ms", {"from": p + "a/", "to": p + "b/"})
    outcome = "applied" if response.status == 200 else expect(response, 504).json["outcome"]
    count = len(listed(client, p + "b/", f"&at={write(client, {p + 'later': ''})}"))
    assert count in {"applied": [5000], "not_applied": [0], "unknown": [0, 5000]}[outcome]


def test_a_retry_after_a_restart_and_a_forget(make_cluster):
    cluster, key = make_cluster(1), {"Idempotency-Key": "once"}
    (node,), client = cluster.nodes, ready(cluster)
    write(client, {"secret": "x"})
    first = expect(send(client, "rename", key, source="secret", to="other"), 200).json
    node.take_snapshot()
    node.kill()
    node.start()
    cluster.wait_ready()
    client = ready(cluster)
    assert expect(send(client, "rename", key, source="secret", to="other"), 200).json == first
    expect(client.request("POST", "/v1/cluster/forget", {"before": write(client, {"other": None})}), 200)
    again = expect(send(client, "rename", key, source="secret", to="other"), 200).json
    assert (again["index"], again["truncated"]) == (first["index"], True)
