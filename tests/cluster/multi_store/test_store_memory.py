"""A node's memory is enough for all its stores together, whatever their quotas allow."""
import contextlib
import itertools
import time

import cluster as harness
import greedy
import metrics
import stores
from greedy import LARGE, MIB

MEMORY_BYTES = 256 * MIB


def small_cluster(make_cluster, size=1):
    greedy.skip_with_sanitizer()
    return greedy.start_with_memory(make_cluster(size, options=["--unsafe-no-fsync"], start=False), MEMORY_BYTES)


def put_once(client, key, value="x", **headers):
    answer = client.put("counter", value, headers={"Idempotency-Key": key, **headers})
    assert answer.status in (200, 201), answer
    return answer.json["index"]


def test_idle_stores_take_no_idempotency_keys_from_a_busy_one(make_cluster):
    client = stores.create_many(small_cluster(make_cluster), 32)[0].client()
    first = put_once(client, "first")
    for number in range(500):
        put_once(client, f"other-{number}")
    assert put_once(client, "first") == first


def test_the_stores_that_hold_the_most_give_way(make_cluster):
    cluster = small_cluster(make_cluster, 3)
    quiet, *heavy = (store.client() for store in stores.create_many(cluster, 4))
    first = put_once(quiet, "first")
    put_once(quiet, "second", "y")
    value, limit_bytes = "v" * 500_000, MEMORY_BYTES // 32
    for client in heavy:  # each is idle afterwards
        put_once(client, "first", value)
        for number in range(15):
            put_once(client, str(number), value, **{"If-Match": "*"})

    def versions(client):
        return len(stores.expect(client.request("GET", "/v1/history/counter"), 200).json["versions"]) - 1
    stores.eventually(lambda: sum(map(versions, heavy)) * len(value) <= limit_bytes, "the old versions fit")
    for node, name in itertools.product(cluster.nodes, ("cairn_idempotency_bytes", "cairn_history_bytes")):
        stores.eventually(lambda n=node, m=name: limit_bytes / 2 < metrics.of(n)[m].value() <= limit_bytes, f"{name} fits")
    assert min(map(versions, heavy)) >= 4
    assert versions(quiet) == 1 and put_once(quiet, "first") == first


@harness.long
def test_the_tokens_of_one_store_leave_memory_for_the_others(make_cluster):
    greedy_store, other = stores.create_many(small_cluster(make_cluster).require_tokens(), 2)
    client = greedy_store.with_token().client()
    body = {"name": "large", "grants": [{"access": "read", "prefix": f"{number:064}"} for number in range(16)]}
    answers = (client.request("POST", "/v1/tokens", body) for _ in range(5000))
    assert next((answer.status for answer in answers if answer.status != 201), None) == 507
    stores.expect(other.with_token().client().put("a", "b"), 201)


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
