"""A plan ends no lease that gets a tie while the plan runs. tests/scripts/plans has the rules."""
import concurrent.futures
import itertools
import random
import time

from commands import cairn
from plan_commands import before_write
from plans import contents, numbered, preview, ready, send, write
from stand_in import proxy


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
