"""The metrics that a node must have, and their page in the manual."""
import os

import cluster as harness

PAGE = os.path.join(harness.ROOT, "server", "docs", "metrics.md")
TYPES = os.path.join(harness.ROOT, "tests", "cluster", "monitoring", "metric_types.txt")


def expected_types():
    """{name: type} of all metrics."""
    with open(TYPES, encoding="utf-8") as file:
        return dict(line.split() for line in file if not line.startswith("#"))
