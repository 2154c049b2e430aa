"""Lints and renders the Helm chart. test_manual_kubernetes.py runs it."""
import json
import os
import subprocess

import conda_forge
import manual
import yaml
from kube_cluster import CHART, HELM

EXISTING = "tls.existingSecret=own-tls,adminToken.existingSecret=own-admin"
EVERYTHING = ("backup.enabled=true,backup.tokenSecret=backup,bucket.existingSecret=bucket,tls.issuerRef.name=issuer,"
              "monitoring.serviceMonitor=true,monitoring.tokenSecret=metrics,monitoring.alerts=true,"
              "monitoring.labels.release=prometheus,extraHosts={cairn.example.com},env.CAIRN_SNAPSHOT_ENTRIES=2000000,"
              "antiAffinity=preferred,storage.className=fast,nodeSelector.disk=ssd,monitoring.dashboard=true")
WRONG = {
    "image=": "image is required", "restore.enabled=true": "requires bucket",
    "restore.enabled=true,backup.enabled=true,bucket.existingSecret=b": "must not change",
    "tls.existingSecret=a,tls.issuerRef.name=b": "either", "tls.perPod=true": "requires tls",
    "monitoring.serviceMonitor=true": "requires monitoring", "env.CAIRN_ID=1": "the chart sets CAIRN_ID",
    "replicas=1,bootstrapReplicas=3": "needs replicas=3"}


def helm(directory, *arguments, status=0):
    """Its kubeconfig is empty, so it reaches no cluster."""
    ended = subprocess.run([conda_forge.program("helm", HELM, optional=True), *arguments], capture_output=True, text=True,
                           env={"HOME": directory, "KUBECONFIG": os.devnull}, cwd=directory, check=False)
    assert ended.returncode == status, ended
    return ended.stderr if status else ended.stdout


def render(directory, values, chart=CHART):
    text = helm(directory, "template", "db", chart, "--namespace", "shop", "--set", f"image=cairn:1,{values}")
    return {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(text) if item}


def test_lint(directory):
    for values in ("replicas=1", EVERYTHING, "restore.enabled=true,bucket.existingSecret=bucket"):
        helm(directory, "lint", "--strict", CHART, "--set", f"image=cairn:1,{values}")


def test_schema_names_each_wrong_value(directory):
    values = "image=cairn:1,replicas=2,unheardOf=5,storage.size=10GB,backup.keep=week,restore.to=10m"
    error = helm(directory, "template", CHART, "--set", values, status=1).partition("Error:")[2]
    for name in ("replicas", "unheardOf", "size", "keep", "restore"):
        assert name in error, (name, error)


def test_wrong_combinations_are_refused(directory):
    for values, reason in WRONG.items():
        error = helm(directory, "template", CHART, "--set", f"image=cairn:1,{values}", status=1)
        assert reason in error.partition("Error:")[2], (values, error)


def test_output_is_stable_with_existing_secrets(directory):
    three, again, five = (render(directory, f"{EXISTING},replicas={replicas}") for replicas in (3, 3, 5))
    assert three == again and "Secret" not in {kind for kind, _ in three}
    assert three["StatefulSet", "db-cairn"]["spec"] | {"replicas": 5} == five["StatefulSet", "db-cairn"]["spec"]


def test_packaged_chart_has_the_optional_objects(directory):
    helm(directory, "package", CHART, "--version", "1.2.3")
    objects, monitoring = render(directory, EVERYTHING, "cairn-1.2.3.tgz"), f"{manual.ROOT}/deploy/monitoring"
    assert objects["PrometheusRule", "db-cairn"]["spec"] == yaml.safe_load(manual.read(f"{monitoring}/rules.yml"))
    dashboard = objects["ConfigMap", "db-cairn"]["data"]["cairn.json"]
    assert json.loads(dashboard) == json.loads(manual.read(f"{monitoring}/dashboard.json"))
    monitor = objects["ServiceMonitor", "db-cairn"]["spec"]
    assert [name for (kind, name), item in objects.items() if kind == "Service"
            and monitor["selector"]["matchLabels"].items() <= item["metadata"]["labels"].items()] == ["db-cairn-nodes"]
    names = {monitor["endpoints"][0]["tlsConfig"]["serverName"], "*.db-cairn-nodes.shop.svc.cluster.local",
             "cairn.example.com"}
    assert names <= set(objects["Certificate", "db-cairn"]["spec"]["dnsNames"])
    (node,) = objects["StatefulSet", "db-cairn"]["spec"]["template"]["spec"]["containers"]
    assert {"name": "CAIRN_SNAPSHOT_ENTRIES", "value": "2000000"} in node["env"]
