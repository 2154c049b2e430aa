"""The data that earlier versions wrote, from tests/compatibility."""
import json
import os

import cluster as harness

RECORDED = os.path.join(harness.ROOT, "tests", "compatibility")
VERSIONS = sorted((name for name in os.listdir(RECORDED) if name.isdigit()), key=int)


def recorded(version, name):
    return os.path.join(RECORDED, version, name)


def without_time(values):
    """`expire` moves on while nobody runs: the time of the log stands still meanwhile."""
    return [{key: member for key, member in value.items() if key != "expire"} for value in values]


def recorded_values(version):
    with open(recorded(version, "values.json"), encoding="utf-8") as file:
        values = without_time(json.load(file))
    # Before version 7, no read showed a lease.
    return [{"lease": "session", **value} if value.get("name") == "tied" else value for value in values]


def values_of(node):
    return without_time(node.client().request("GET", "/v1/values?limit=1000").json["values"])
