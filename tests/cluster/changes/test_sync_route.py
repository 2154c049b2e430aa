"""POST /v1/sync makes a folder have the values of a request. tests/scripts/plans has the rules."""
import concurrent.futures
import random

import cluster as harness
from plans import carry_out, changes_at, contents, outline, preview, ready, send, write


@harness.quick
def test_a_sync_is_one_change_that_can_be_undone(cluster, name):
    client, p = ready(cluster), f"{name}/"
    before = {"same": "1", "changed": "old", "extra": "x"}
    write(client, {p + rest: value for rest, value in before.items()} | {name + "-beside": ""})
    request = {"prefix": p, "values": {"same": 1, "changed": "new", "db/host": "db1"}}
    assert outline(preview(client, "sync", **request), p) == {"same": "unchanged", "changed": "updated",
                                                              "db/host": "created"}
    assert outline(preview(client, "sync", overwrite=False, **request), p)["changed"] == "exists"
    done = carry_out(client, "sync", prune=True, comment="deploy", **request)
    assert contents(client, name) == {"/same": "1", "/changed": "new", "/db/host": "db1", "-beside": ""}
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["deploy"] * 3
    again = carry_out(client, "sync", prune=True, **request)
    assert (again.get("index"), again["changes"], again["unchanged"]) == (None, [], 3)
    assert carry_out(client, "undo", indexes=[done["index"]])["index"] == done["index"] + 1
    assert contents(client, p) == before


def test_seeded_syncs_do_what_their_pages_show(make_cluster):
    client = ready(make_cluster(1, ["--unsafe-no-fsync"]))
    names, expected = [first + second for first in "ab" for second in ("", "/", "/a", "0", "a", "é")], {}
    for seed in range(100):
        draw = random.Random(seed)
        values = {rest: draw.choice("xy") for rest in draw.sample(names, draw.randint(1, len(names)))}
        request = {"prefix": "app/", "values": values, "prune": draw.random() < 0.5}
        shown = preview(client, "sync", limit=draw.choice((1, 2, 1000)), **request)
        assert outline(carry_out(client, "sync", **request)) == outline(shown), seed
        expected = values if request["prune"] else expected | values
        assert contents(client, "app/") == expected, seed


def test_two_syncs_at_once_leave_no_mixture(cluster, name):
    client, p = ready(cluster), f"{name}/"
    files = ({"x": "1", "y": "0"}, {"x": "0", "y": "1"})
    clients = [node.client() for node in cluster.nodes[:2]]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for _ in range(30):
            write(client, {p + "x": "0", p + "y": "0"})
            responses = list(pool.map(lambda each, values: send(each, "sync", prefix=p, values=values), clients, files))
            assert {response.status for response in responses} <= {200, 412}
            assert contents(client, p) in [values for values, response in zip(files, responses) if response.status == 200]
