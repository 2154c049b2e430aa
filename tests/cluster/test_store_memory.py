"""A node's memory is enough for all its stores together, whatever their quotas allow."""
import contextlib
import itertools
import time

import cluster as harness
import greedy
import stores
from greedy import LARGE, MIB

MEMORY_BYTES = 256 * MIB


@harness.long
def test_many_full_stores_are_flooded_at_once(make_cluster):
    greedy.skip_with_sanitizer()
    options = ["--election-timeout-ms", str(int(1000 * harness.slowness))]
    cluster = greedy.start_with_memory(make_cluster(options=options, start=False), MEMORY_BYTES)
    cluster.require_tokens()
    quiet, *noisy = (store.with_token() for store in stores.create_many(cluster, 17))
    teams = [greedy.Greedy(cluster.nodes, store.token) for store in noisy]
    for store, number in itertools.product(noisy, range(5)):
        path = f"/v1/raw/heavy/over/{number}"
        stores.eventually(lambda s=store, p=path: s.client().request("PUT", p, LARGE).status < 300, "the store is filled")
    with contextlib.ExitStack() as loads:
        for team in teams:
            loads.enter_context(team.flood(lambda number: ("PUT", f"/v1/raw/heavy/over/{number % 5}", LARGE), 6))
            loads.enter_context(team.flood(lambda _: ("GET", "/v1/changes?prefix=heavy/", None), 3))
        for node in itertools.cycle(quiet.nodes):
            with contextlib.closing(node.client()) as client:
                stores.expect(client.put("own", "xx"), 200)
                stores.expect(client.get("own"), 200)
            if min(team.statuses[200] for team in teams) >= 20:
                break
            time.sleep(0.05)
    peak_bytes = max(map(greedy.peak_bytes, cluster.nodes))
    print(f"    at most {peak_bytes // MIB} MiB")
    assert peak_bytes < MEMORY_BYTES


test_many_full_stores_are_flooded_at_once.deadline_seconds = 600
