"""Writes enough values to cause a snapshot, or to push older changes out of the history."""
import contextlib
import http.client
import json

import cluster as harness


def fill(cluster, name, count, start=0):
    """Each write is one log entry. Ten are in flight at a time, so that they share a sync of the disk."""
    leader, end = cluster.leader(), start + count
    with contextlib.ExitStack() as cleanup:
        connections = [http.client.HTTPConnection(leader.host, leader.http_port, timeout=15) for _ in range(10)]
        for connection in connections:
            cleanup.callback(connection.close)
        for first in range(start, end, len(connections)):
            for i, connection in zip(range(first, end), connections):
                connection.request("PUT", harness.in_store(f"/v1/raw/{name}/{i % 300}"), f"value {i}")
            for connection in connections[:end - first]:
                answer = connection.getresponse()
                body = answer.read()
                assert answer.status in (200, 201), body


def check_values(cluster, name, last):
    expected = {f"{name}/{i % 300}": f"value {i}" for i in range(last - 300, last)}
    for node in cluster.nodes:
        listed = node.client().request("GET", f"/v1/values?prefix={name}/&limit=1000").json["values"]
        assert {value["name"]: value["value"] for value in listed} == expected, node.id


def push_out_of_history(client, name):
    """Each node keeps the last 64 MiB of events, and these are more. Large values would only push out each other."""
    body = json.dumps({"operations": [{"put": {"name": f"{name}/{i}", "value": "x" * 2040}} for i in range(128)]})
    for _ in range(130):
        answer = client.request("POST", "/v1/txn", body, {"Content-Type": "application/json"})
        assert answer.status == 200, answer
