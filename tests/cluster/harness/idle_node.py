"""Checks from outside that every count and account of an idle node is back at zero.

Every gauge of /metrics, and every number of /v1/clients and /v1/cluster, must be zero unless a list here names it.
"""
import contextlib
import fnmatch
import time
from collections.abc import Iterator
from typing import Any

import cluster as harness
import metrics
import stores
from client import Client
from plans import listed, write
from stores import expect

SETTINGS_AND_IDENTITY = """
    cairn_build_info{* cairn_node_id cairn_queue_limit{* cairn_*_limit cairn_*_limit_bytes* cairn_upgrade_delay_seconds
    cairn_process_max_fds clients.node status.node status.max_* status.client_settings.* status.cluster_version
    status.usage.max_bytes status.members.id status.members.max_data_bytes"""
ROLES_AND_POSITIONS = """
    cairn_raft_has_leader cairn_raft_is_leader cairn_raft_role{* cairn_raft_leader_id cairn_raft_term cairn_raft_voters
    cairn_recent_leader_changes cairn_peer_connected{* cairn_peer_heard{* cairn_peer_reached{* cairn_*_index
    cairn_stores cairn_stores_quiescent cairn_store_has_leader{* cairn_store_is_leader{* cairn_store_applied_index{*
    status.leader status.term status.*_index"""
TIMES = """
    cairn_*_timestamp_seconds cairn_process_start_time_seconds cairn_*backup_age_seconds* cairn_snapshot_duration_seconds
    cairn_peer_round_trip_seconds{* cairn_peer_last_contact_seconds{* status.backup_age_seconds status.disk_ms
    status.members.last_contact_ms status.members.rtt_ms"""
RECORDS_OF_PAST_WORK = """
    cairn_history_events cairn_history_bytes cairn_*history_disk_bytes* cairn_idempotency_keys cairn_idempotency_bytes
    cairn_disk_log_segments cairn_disk_log_bytes cairn_raft_log_memory_bytes cairn_snapshot_bytes cairn_missing_backups
    clients.clients.reads clients.clients.writes clients.clients.refused clients.clients.bytes_in clients.clients.bytes_out
    clients.clients.load clients.names.reads clients.names.writes"""
PROCESS = "cairn_process_*_memory_bytes cairn_process_threads cairn_process_open_fds"
NEED_NOT_BE_ZERO = " ".join((SETTINGS_AND_IDENTITY, ROLES_AND_POSITIONS, TIMES, RECORDS_OF_PAST_WORK, PROCESS)).split()

# The check's own connection.
CONNECTION_BYTES = 20 * 1024
OWN = {"cairn_http_connections": 1, "clients.clients.connections": 1, "cairn_http_connection_bytes": CONNECTION_BYTES,
       "clients.clients.memory_bytes": CONNECTION_BYTES}


def _numbers(part: Any, path: str) -> Iterator[tuple[str, float]]:
    if isinstance(part, dict):
        for name, member in part.items():
            yield from _numbers(member, f"{path}.{name}")
    elif isinstance(part, list):
        for item in part:
            yield from _numbers(item, path)
    elif isinstance(part, (int, float)) and not isinstance(part, bool):
        yield path, part


def _figures(client: Client) -> Iterator[tuple[str, float]]:
    def get(target: str) -> Any:
        return expect(client.request("GET", target), 200)

    for family in metrics.parse(get("/metrics").body.decode()).values():
        for _, labels, value in family.samples if family.type == "gauge" else ():
            yield family.name + (f"{{{','.join(labels.values())}}}" if labels else ""), value
    yield from _numbers(get("/v1/clients").json, "clients")
    yield from _numbers(get("/v1/cluster").json, "status")


def leftovers(node: harness.Node) -> dict[str, float]:
    """The figures that aren't zero although they should be. Those of clients and members are sums."""
    sums = {name: -value for name, value in OWN.items()}
    with contextlib.closing(node.client(15 * harness.slowness)) as client:
        for name, value in _figures(client):
            if value != 0 and not any(fnmatch.fnmatchcase(name, pattern) for pattern in NEED_NOT_BE_ZERO):
                sums[name] = sums.get(name, 0) + value
    return {name: value for name, value in sums.items() if value != 0}


def check_idle(cluster: harness.Cluster, seconds: float = 20) -> None:
    """Deletes all values, and waits until no node has leftovers(). Close the test's connections first."""
    for name in stores.listed(stores.admin(cluster)):
        with contextlib.closing(stores.Store(cluster, name).client()) as client:
            while values := listed(client, ""):
                write(client, dict.fromkeys(values))
    deadline = time.monotonic() + seconds * harness.slowness
    for node in cluster.nodes:
        while found := leftovers(node):
            assert time.monotonic() < deadline, f"node {node.id} is idle, but has {found}"
            time.sleep(0.05)
