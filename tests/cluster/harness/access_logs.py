"""Clusters with an access log, and the lines in it."""
import json
import os

from client import wait_until

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
TRACEPARENT = f"00-{TRACE}-00f067aa0ba902b7-01"


def lines_of(path):
    try:
        with open(path, encoding="utf-8") as file:
            return [json.loads(line) for line in file]
    except OSError:
        return []


def logging_cluster(make_cluster, directory):
    """Three nodes, each with an access log."""
    cluster = make_cluster(options=("--log-format", "json"), start=False)
    for node in cluster.nodes:
        node.access_log = os.path.join(directory, f"access-{node.id}")
        node.start("--access-log", node.access_log)
    cluster.wait_ready()
    return cluster


def wait_for_line(node, request_id, **fields):
    def found():
        lines = [line for line in lines_of(node.access_log) if line["request_id"] == request_id
                 and all(line[k] == v for k, v in fields.items())]
        return lines and lines[0]

    return wait_until(found, 10, f"the line of {request_id} on node {node.id}")
