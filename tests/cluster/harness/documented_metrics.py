"""The metrics that a node must have, and the main ones that the manual lists."""
import os
import re

import cluster as harness

PAGE = os.path.join(harness.ROOT, "server", "docs", "metrics.md")
TYPES = os.path.join(harness.ROOT, "tests", "cluster", "monitoring", "metric_types.txt")


def expected_types():
    """{name: type} of all metrics."""
    with open(TYPES, encoding="utf-8") as file:
        return dict(line.split() for line in file if not line.startswith("#"))


def documented():
    """{name: (type, help)} of the table in the manual. What follows a help text, such as labels, is left out."""
    with open(PAGE, encoding="utf-8") as file:
        page = file.read()
    rows = re.findall(r"^\| `(cairn_\w+)` \| (\w+) \| (.+?)(?: Labels?: .+)? \|$", page, re.MULTILINE)
    assert len(rows) == len({name for name, _, _ in rows}), "a metric is listed twice"
    return {name: (kind, text) for name, kind, text in rows}
