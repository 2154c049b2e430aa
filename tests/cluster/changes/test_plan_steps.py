"""Plans in steps on several nodes, and beyond the memory of one request. tests/scripts/plans has the rules."""
import concurrent.futures

import cluster as harness
from plans import contents, each_step, numbered, preview_pages, ready, send, write
from stores import expect


def one_node(make_cluster):
    return ready(make_cluster(1, ["--unsafe-no-fsync"]))


def written_by(steps):
    return [sorted(change["name"] for change in step["changes"]) for step in steps if "index" in step]


def test_a_repeated_step_says_the_same_on_any_node(make_cluster):
    cluster = make_cluster(3)
    client, other = ready(cluster), cluster.nodes[0].client(60)
    write(client, {**numbered("a/", 5, "x"), "b/extra": "x"})
    *_, last = preview_pages(client, "rename", source="a/", to="b/", prune=True, steps=True)
    request = {"source": "a/", "to": "b/", "prune": True, "planned_at": last["index"], "limit": 4}
    for number in range(4):
        members = {**request, "steps": last["steps"], **({"after": last["next"]} if "next" in last else {})}
        last, again = (expect(send(each, "rename", {"Idempotency-Key": f"step-{number}"}, **members), 200).json
                       for each in (client, other))
        assert last == again and last["changes"]
    assert "steps" not in last and contents(client, "b/") == numbered("", 5, "x")


def test_syncs_that_prune_at_once_leave_one_of_their_folders(make_cluster):
    cluster = make_cluster(3)
    ready(cluster)
    clients = [node.client(60) for node in cluster.nodes]
    statuses = set()
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for folder in range(30):
            def sync(number, prefix=f"{folder}/"):
                return send(clients[number], "sync", prefix=prefix, values={str(number): "x"}, prune=True).status
            statuses |= set(pool.map(sync, range(3)))
            assert len(contents(clients[0], f"{folder}/")) == 1
    assert 200 in statuses and statuses <= {200, 412}


@harness.long
def test_an_undo_exceeds_the_memory_of_one_request(make_cluster):
    client = one_node(make_cluster)
    first, *_, last = [write(client, numbered(f"{part}/", 5, str(part) * 1_000_000)) for part in range(8)]
    assert expect(send(client, "undo", indexes=[f"{first}-{last}"], dry_run=True), 200).json["changes"]
    deleted = [step["index"] for step in each_step(client, "undo", indexes=[f"{first}-{last}"])]
    assert contents(client, "") == {}
    assert len(written_by(each_step(client, "undo", indexes=deleted))) > 5
    assert len(contents(client, "")) == 40
