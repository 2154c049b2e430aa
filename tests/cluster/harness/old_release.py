"""Finds out what the program of an earlier release supports."""
import functools
import re

import cluster as harness
from client import wait_until


@functools.cache
def cluster_version_of(program: str) -> int:
    """Releases before cluster version 21 show it only in the log, and those of version 1 not at all."""
    cluster = harness.Cluster(1)
    node = cluster.nodes[0]
    node.program = program
    try:
        cluster.start()
        node.client().put("brief", "", ttl="1s")
        wait_until(lambda: node.client().get("brief").status == 404, 20 * harness.slowness, "the leader has had ticks")
        node.terminate()
        return max(map(int, re.findall(r"the cluster version is now (\d+)", node.log_tail(1000))), default=1)
    finally:
        cluster.stop()
