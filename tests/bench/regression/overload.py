"""The group for three nodes that get more writes at once than they can serve."""
import contextlib
import json
import threading

import cluster as harness
import grpc_load
from binary_load import names_of
from grpc_load import Calls
from regression import calls, pauses, verdict

CONNECTIONS, CALLS_PER_CONNECTION = 16, 256
LARGE_BODY = json.dumps({"value": "x" * 1_000_000}).encode()
LARGE_CLIENTS = 100  # a node queues at most 64 MiB of writes


def flood_with_small_puts(side, requests):
    remaining = iter(requests)
    grpc_load.run([Calls(side.leader.etcd_port, "put", remaining, CALLS_PER_CONNECTION) for _ in range(CONNECTIONS)])


def flood_with_large_puts(side, clients):
    barrier = threading.Barrier(clients)

    def put():
        with contextlib.closing(side.leader.client(pauses.TIMEOUT_SECONDS)) as client:
            barrier.wait()
            response = client.request("PUT", "/v1/values/large", LARGE_BODY, {"Content-Type": "application/json"})
        return pauses.is_accepted(response)

    finishers = [harness.in_background(put) for _ in range(clients)]
    assert sum(finish() for finish in finishers) > 0, "the node rejected every write"


def compare(comparison):
    requests = list(grpc_load.puts(names_of(comparison.scaled(10_000)), calls.SMALL_VALUE))
    with comparison.clusters(3):
        comparison.pause_row("small puts", lambda side, _: flood_with_small_puts(side, requests))
        comparison.cpu_row("small puts", lambda side, _: flood_with_small_puts(side, requests), (len(requests), "call"))
        comparison.pause_row("puts of 1 MB", lambda side, _: flood_with_large_puts(side, comparison.scaled(LARGE_CLIENTS)),
                             rounds=3)
        comparison.memory_row(threshold=verdict.OVERLOAD_MEMORY)
