"""Plans beside leases and heartbeats: none ends a value that it doesn't list, also if a tie comes while it runs."""
import concurrent.futures
import itertools
import random
import time

from commands import cairn, ports_of
from plan_commands import before_write
from plans import carry_out, contents, numbered, outline, preview, ready, send, transact, write
from stand_in import proxy
from stores import eventually, expect


def test_a_tie_between_the_reads_and_the_write_of_a_plan_keeps_its_lease(cluster, name):
    client, rival, draw = cluster.followers()[0].client(60), cluster.leader().client(60), random.Random(1)

    def tie(delay_s):
        time.sleep(delay_s)
        return rival.put(f"{p}tied", "", lease=f"{p}a/lease").status

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        overtaken = 0
        for number in itertools.takewhile(lambda _: overtaken < 5, itertools.count()):
            assert number < 5000, "no tie has come between the reads and the write"
            p = f"{name}/{number}/"
            write(client, {p + "a/lease": ""})
            started = time.monotonic()
            preview(client, "rename", source=p + "a/", to=p + "b/")
            tying = pool.submit(tie, draw.random() * (time.monotonic() - started))
            overtaken += send(client, "rename", source=p + "a/", to=p + "b/").status == 412
            assert (tying.result() == 201) == ("tied" in contents(client, p))


def test_a_change_in_steps_spares_a_new_lease(make_cluster):
    cluster = make_cluster(1, ["--unsafe-no-fsync"])
    client = ready(cluster)
    write(client, numbered("big/", 6000, ""))
    with proxy(cluster.nodes[0], before_write(1, lambda _: client.put("tied", "", lease="big/00000"))) as node:
        result = cairn([node.port], "rename", "big/", "bog/", timeout=120)
    assert result.returncode == 0 and b"2 of the changes above were left out" in result.stderr, result.stderr
    assert b"created 5999, updated 0, deleted 5999" in result.stdout.splitlines()[-1]
    assert client.get("tied").status == 200 and list(contents(client, "big/")) == ["00000"]


def test_an_undo_restores_a_lease_with_its_values(cluster, name):
    client, ports, p = ready(cluster), ports_of(cluster), f"{name}/ended/"
    created = write(client, {p + "z": "lease"})
    client.put(p + "a", "tied", lease=p + "z")
    ended = client.delete(p + "z").json["deleted_index"]
    assert outline(preview(client, "undo", indexes=[ended], limit=1), p) == {"a": "created", "z": "created"}
    assert outline(preview(client, "undo", indexes=[ended], names=[p + "a"]), p) == {"a": "lease"}
    assert outline(preview(client, "undo", indexes=[created, ended]), p) == {"a": "lease", "z": "unchanged"}
    assert cairn(ports, "undo", str(ended)).returncode == 0
    assert client.get(p + "a").json["lease"] == p + "z"
    created = write(client, {f"{name}/z": "lease"})
    client.put(f"{name}/a", "tied", lease=f"{name}/z")
    deleted = client.delete(f"{name}/a").json["deleted_index"]
    assert outline(carry_out(client, "undo", indexes=[created, deleted]), f"{name}/") == {"a": "lease", "z": "deleted"}


def test_a_value_with_the_lease_of_somebody_else_is_skipped(make_cluster):
    cluster = make_cluster(1).require_tokens()
    admin, client = ready(cluster), cluster.nodes[0].client()
    client.token, _ = cluster.create_token("write team/")
    write(admin, {"session": "", "team/a/plain": ""})
    good = admin.put("team/a/tied", "", lease="session").json["index"]
    assert outline(carry_out(client, "copy", source="team/a/", to="team/b/"), "team/b/") == {"plain": "created",
                                                                                             "tied": "lease"}
    deleted = write(admin, {"team/a/plain": None, "team/a/tied": None})
    for route, members in (("undo", {"indexes": [deleted]}), ("revert", {"prefix": "team/a/", "to": good})):
        plan = preview(client, route, **members)
        assert outline(plan, "team/a/") == {"plain": "created", "tied": "lease"}
        assert "can't write" in plan["skipped"][0]["detail"]


def test_moves_of_leases_and_tied_values(make_cluster):
    client = ready(make_cluster(1, ["--unsafe-no-fsync"]))
    write(client, {"lease": ""})
    expect(transact(client, [{"put": {"name": "t", "value": "", "lease": "lease"}},
                             {"move": {"from": "lease", "to": "l"}}]), 412)
    puts = [{"put": {"name": f"{'a' if number < 10 else 'rest'}/{number}", "value": "", "lease": "lease"}}
            for number in range(10_000)]
    expect(transact(client, puts), 200)
    carry_out(client, "rename", source="a/", to="b/")
    expect(send(client, "copy", source="b/", to="c/"), 409, "lease_full")


def test_a_value_that_was_kept_alive_stays(cluster, name):
    client, p = ready(cluster), f"{name}/"
    good = transact(client, [{"put": {"name": p + rest, "value": "x", "ttl": "2s"}}
                             for rest in ("beat", "old", "clock")]).json["index"]
    operations = [{"put": {"name": p + "new", "value": "x", "moved_from": p + "old"}}, {"delete": {"name": p + "old"}},
                  {"put": {"name": p + "beat", "value": "x", "ttl": "1h"}}]
    kept = expect(transact(client, operations), 200).json
    eventually(lambda: client.get(p + "clock").status == 404, "the time has passed")
    assert outline(preview(client, "revert", name=p + "beat", to=good), p) == {"beat": "unchanged"}
    if kept["results"][1]["deleted"]:  # otherwise a slow machine has let them expire first
        assert outline(preview(client, "undo", indexes=[kept["index"]]), p) == {"beat": "unchanged", "old": "expired",
                                                                                "new": "expired"}
