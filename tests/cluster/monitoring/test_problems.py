"""One table: each problem of a node, for each reader of the list, on one node of three and on all of them.

Each row becomes test_KIND_on_one_node and test_KIND_on_all_nodes. The dashboard's tests take up from GET /v1/cluster.
"""
import dataclasses
import json
import os
import pathlib
import subprocess
import time
import typing

import cluster as harness
import metrics
import sicknesses
from all_clients import CLIENTS
from program import at, needs, run
from sicknesses import PROBE, kinds_of
from stores import eventually

RULES = os.path.join(harness.ROOT, "deploy", "monitoring", "rules.yml")


@dataclasses.dataclass
class Row:
    kind: str
    cause: typing.Callable
    alert: str
    one: str | None  # "ready" or "unready": what /readyz says if one node has it. None: it can't, or not for long
    all: str | None
    works_on_all: tuple = ("GET", "PUT")
    long: tuple = ()  # the cases that only run with --long
    variant: str = ""  # for the name of a second row of one kind


ROWS = (
    Row("audit_log_failed", sicknesses.failed_audit_log, "CairnAuditLogFailed", "unready", "ready", ("GET",)),
    Row("disk_full", sicknesses.full_disk, "CairnDiskFull", "unready", "unready", ("GET",), long=("one",)),
    Row("disk_stalled", sicknesses.stalled_disk, "CairnDiskStalled", "unready", "unready", (), long=("one", "all")),
    Row("disk_failing", sicknesses.failing_snapshots, "CairnDiskFailing", "ready", "ready", long=("all",)),
    Row("only_in_memory", sicknesses.lost_snapshots, "CairnDiskFailing", None, "ready"),
    Row("certificate_expiring", sicknesses.expiring_certificate, "CairnCertificateExpires", "ready", "ready", long=("one",)),
    Row("certificate_expired", sicknesses.expired_certificate, "CairnCertificateExpires", "unready", "unready", (),
        long=("one",)),
    Row("no_leader", sicknesses.cut_off, "CairnNoLeader", "unready", "unready", (), long=("all",)),
    Row("no_leader", sicknesses.unheard, "CairnMemberUnreachable", "unready", None, variant="_in_one_direction"),
    Row("member_unreachable", sicknesses.cut_off, "CairnMemberUnreachable", "unready", "unready", (), long=("one", "all")),
    Row("cluster_mismatch", sicknesses.wiped_data, "CairnNodeProblem", "unready", None, long=("one",)),
    Row("store_damaged", sicknesses.damaged_store, "CairnStoreDamaged", None, "ready"),
    Row("store_no_leader", sicknesses.damaged_store, "CairnStoreNoLeader", None, "ready", long=("all",)),
    Row("history_short", sicknesses.short_history, "CairnHistoryShort", "ready", "ready", long=("all",)),
)
# These are brief, or leave no way to ask the node. See node_health_test.cc, test_sick_node.py, test_revocation.py
# and test_recorded_crashes.py.
TESTED_ELSEWHERE = {"catching_up", "behind", "store_suspended", "admin_token_revoked", "old_data", "issuer_no_keys"}


def test_the_table_has_every_kind(make_cluster):
    node = make_cluster(1).nodes[0]
    samples = metrics.of(node)["cairn_problem"].samples
    assert {labels["kind"] for _, labels, _ in samples} == {row.kind for row in ROWS} | TESTED_ELSEWHERE
    assert not any(value for _, _, value in samples) and node.status()["problems"] == []
    assert run("status", "--check", *at(node)).returncode == 0


def check_alert(node, alert, directory):
    """Gives Prometheus' rules the node's present metrics for three minutes. Their clock begins at 0."""
    needs("promtool")
    series = []
    for family in metrics.of(node).values():
        for suffix, labels, value in family.samples if family.type == "gauge" and "_delay_" not in family.name else ():
            text = ",".join(f'{name}="{label}"' for name, label in {**labels, "job": "cairn", "instance": "sick"}.items())
            shifted = max(value - time.time(), 1) if family.name.endswith("_timestamp_seconds") and value else value
            series.append({"series": f"{family.name}{suffix}{{{text}}}", "values": f"{shifted:f}+0x3"})
    query = {"expr": f'sgn(count(ALERTS{{alertname="{alert}",alertstate="firing"}}))', "eval_time": "3m",
             "exp_samples": [{"labels": "{}", "value": 1}]}
    path = pathlib.Path(directory, "alert.yml")
    path.write_text(json.dumps({"rule_files": [RULES], "tests": [{"input_series": series, "promql_expr_test": [query]}]}))
    ended = subprocess.run(["promtool", "test", "rules", str(path)], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr


def check_status(cluster, row, problem):
    ended = run("status", "--check", *at(*cluster.nodes), timeout=30)
    lines = [line for line in ended.stdout.splitlines() if line.startswith("problem  ")]
    if row.kind in ("member_unreachable", "store_no_leader"):  # another line may say it, with a name
        assert any("can't reach each other" in line or "has no leader" in line for line in lines), ended
    else:
        assert any(problem["detail"] in line and problem["advice"][:20] in line for line in lines), ended
    unchecked = run("status", *at(*cluster.nodes), timeout=30).returncode
    assert (ended.returncode, unchecked) in ((1, 0), (5, 5)), ended


def check_readers(cluster, node, row, readiness, directory):
    eventually(lambda: row.kind in kinds_of(node), f"node {node.id} lists {row.kind}")
    is_ready = readiness == "ready"
    eventually(lambda: node.client().request("GET", "/readyz?timeout=1s").status == (200 if is_ready else 503), readiness)
    eventually(lambda: node.status()["ready"] == is_ready, f"the status says {readiness}")
    assert node.serves_etcd() == is_ready
    assert metrics.of(node)["cairn_problem"].value(kind=row.kind) == 1
    (problem,) = (problem for problem in node.status()["problems"] if problem["kind"] == row.kind)
    check_status(cluster, row, problem)
    check_alert(node, row.alert, directory)


def check_clients(nodes, directory, methods, exception=None):
    for method in methods:
        for name, client in CLIENTS.items():
            if (name, method) != exception:
                failures = client(nodes, directory, method, PROBE if method == "GET" else "written")
                assert not failures, (name, method, failures)


def check_one_node(row, make_cluster, directory):
    cluster = make_cluster(start=False, etcd=True)
    sick, *healthy = cluster.nodes
    with row.cause(cluster, [sick]):
        check_readers(cluster, sick, row, row.one, directory)
        cluster.wait_ready(healthy)
        for node in healthy:
            assert kinds_of(node) <= {"member_unreachable"}, node.status()
        # A node without a leader can't know whether another has one, so it gives etcd's clients etcd's error.
        is_cut_off = "no_leader" in kinds_of(sick)
        check_clients(cluster.nodes, directory, ("GET", "PUT"), ("etcdctl", "PUT") if is_cut_off else None)
        if not is_cut_off:
            eventually(lambda: row.kind in {each["kind"] for each in healthy[0].status()["members"][0].get("problems", [])},
                       "the other nodes know it")


def check_all_nodes(row, make_cluster, directory):
    cluster = make_cluster(start=False, etcd=True)
    with row.cause(cluster, cluster.nodes):
        for node in cluster.nodes:
            eventually(lambda n=node: row.kind in kinds_of(n), f"node {node.id} lists {row.kind}")
        check_readers(cluster, cluster.nodes[0], row, row.all, directory)
        check_clients(cluster.nodes, directory, row.works_on_all)


def add_test(row, case, suffix, check):
    def test(make_cluster, directory):
        check(row, make_cluster, directory)

    test.__name__ = f"test_{row.kind}{row.variant}_{suffix}"
    if getattr(row, case):
        globals()[test.__name__] = harness.long(test) if case in row.long else test


for each in ROWS:
    add_test(each, "one", "on_one_node", check_one_node)
    add_test(each, "all", "on_all_nodes", check_all_nodes)
