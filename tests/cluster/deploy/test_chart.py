"""Lints and renders the Helm chart. test_manual_kubernetes.py runs it."""
import base64
import json
import os
import pathlib
import shutil
import subprocess
import tomllib

import conda_forge
import manual
import yaml
from kube_cluster import CHART, HELM
from program import needs

EXISTING = "tls.existingSecret=own-tls,adminToken.existingSecret=own-admin"
EVERYTHING = ("backup.enabled=true,backup.tokenSecret=backup,bucket.existingSecret=bucket,tls.issuerRef.name=issuer,"
              "monitoring.serviceMonitor=true,monitoring.tokenSecret=metrics,monitoring.alerts=true,"
              "monitoring.labels.release=prometheus,extraHosts={cairn.example.com},env.CAIRN_SNAPSHOT_ENTRIES=2000000,"
              "antiAffinity=preferred,storage.className=fast,nodeSelector.disk=ssd,monitoring.dashboard=true,"
              "clusterIssuer.enabled=true")
WRONG = {
    "image=": "image is required", "restore.enabled=true": "requires bucket",
    "restore.enabled=true,bucket.existingSecret=b,restore.to=2001-01-01T00:00:00Z": "requires restore.tokens",
    "restore.enabled=true,backup.enabled=true,bucket.existingSecret=b": "must not change",
    "tls.existingSecret=a,tls.issuerRef.name=b": "either", "tls.perPod=true": "requires tls",
    "monitoring.serviceMonitor=true": "requires monitoring", "env.CAIRN_ID=1": "the chart sets CAIRN_ID",
    "clusterIssuer.enabled=true,issuers.kubernetes.url=https://a,issuers.kubernetes.audience=a": "rename either",
    "issuers.a.url=https://a,issuers.a.clientId=a": "clientId"}


def helm(directory, *arguments, status=0):
    """Its kubeconfig is empty, so it reaches no cluster."""
    ended = subprocess.run([conda_forge.program("helm", HELM, optional=True), *arguments], capture_output=True, text=True,
                           env={"HOME": directory, "KUBECONFIG": os.devnull}, cwd=directory, check=False)
    assert ended.returncode == status, ended
    return ended.stderr if status else ended.stdout


def objects_of(directory, *arguments):
    text = helm(directory, "template", "db", "--namespace", "shop", *arguments)
    items = [item for item in yaml.safe_load_all(text) if item]
    objects = {(item["kind"], item["metadata"]["name"]): item for item in items}
    assert len(objects) == len(items), "two objects have the same name"
    return objects


def render(directory, values, chart=CHART):
    return objects_of(directory, chart, "--set", f"image=cairn:1,{values}")


def pods_among(objects):
    return {name: item["spec"].get("template", item) for (kind, name), item in objects.items()
            if kind in ("Pod", "Job", "StatefulSet")}


def test_lint(directory):
    for values in ("replicas=1", EVERYTHING, "restore.enabled=true,bucket.existingSecret=bucket"):
        helm(directory, "lint", "--strict", CHART, "--set", f"image=cairn:1,{values}")


def test_the_choices_reach_the_restore(directory):
    pods = pods_among(render(directory, "restore.enabled=true,bucket.existingSecret=b,restore.skipStores={red,blue},"
                                        "restore.tokens=drop,restore.inDoubt=later"))
    restores = [each for pod in pods.values() for each in pod["spec"].get("initContainers", ()) if each["name"] == "restore"]
    expected = {"--skip-store=red", "--skip-store=blue", "--drop-tokens", "--in-doubt=later"}
    assert restores and all(expected <= set(each["args"]) for each in restores)


def test_schema_names_each_wrong_value(directory):
    values = ("image=cairn:1,replicas=2,unheardOf=5,storage.size=10GB,backup.keep=week,restore.to=10m,"
              "shellImage=a,bootstrapReplicas=3")
    error = helm(directory, "template", CHART, "--set", values, status=1).partition("Error:")[2]
    for name in ("replicas", "unheardOf", "size", "keep", "restore", "shellImage", "bootstrapReplicas"):
        assert name in error, (name, error)


def test_wrong_combinations_are_refused(directory):
    for values, reason in WRONG.items():
        error = helm(directory, "template", CHART, "--set", f"image=cairn:1,{values}", status=1)
        assert reason in error.partition("Error:")[2], (values, error)


def test_output_is_stable_with_existing_secrets(directory):
    three, again, five = (render(directory, f"{EXISTING},replicas={replicas}") for replicas in (3, 3, 5))
    assert three == again and "Secret" not in {kind for kind, _ in three}
    assert three["StatefulSet", "db-cairn"]["spec"] | {"replicas": 5} == five["StatefulSet", "db-cairn"]["spec"]


def test_scaling_during_a_restore_restarts_no_pod(directory):
    values = f"{EXISTING},restore.enabled=true,bucket.existingSecret=bucket"
    three, again, five = (render(directory, f"{values},replicas={replicas}") for replicas in (3, 3, 5))
    assert three == again and pods_among(three)["db-cairn"] == pods_among(five)["db-cairn"]
    assert five["ConfigMap", "db-cairn-applied"]["data"]["pods"].split(",")[-1].startswith("https://db-cairn-5.")


def test_values_choose_the_jobs(directory):
    def jobs(values):
        commands = [item["spec"]["template"]["spec"]["containers"][0]["args"]
                    for (kind, _), item in render(directory, f"bucket.existingSecret=b,{values}").items() if kind == "Job"]
        return {words[1]: words for words in commands}

    assert "--remote=offsite:" in jobs("backup.enabled=true")["create"]
    assert "--remote=offsite:" not in jobs("backup.acceptNewCluster=true")["create"]
    assert jobs("restore.enabled=true").keys() == {"pre-upgrade", "post-upgrade"}
    assert jobs("upgradeHooks.enabled=false").keys() == {"create"}


def test_only_the_named_cluster_takes_the_backup_over(directory):
    def accepted(values):
        (arguments,) = [item["spec"]["template"]["spec"]["containers"][0]["args"]
                        for (kind, name), item in render(directory, f"backup.enabled=true,{values}").items()
                        if kind == "StatefulSet" and name.endswith("-backup")]
        return [word for word in arguments if word.startswith("--accept-new-cluster")]

    assert accepted("backup.acceptNewCluster=true") == []
    assert accepted("backup.newClusterId=00c0ffee00c0ffee") == ["--accept-new-cluster=00c0ffee00c0ffee"]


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


def test_extra_hosts_can_be_ip_addresses(directory):
    hosts = "extraHosts={10.0.0.7,2001:db8::7,10.0.0.7.example.com}"
    request = render(directory, f"{hosts},tls.issuerRef.name=issuer")["Certificate", "db-cairn"]["spec"]
    assert request["ipAddresses"] == ["10.0.0.7", "2001:db8::7"] and "10.0.0.7" not in request["dnsNames"]
    needs("openssl")
    certificate = base64.b64decode(render(directory, hosts)["Secret", "db-cairn-tls"]["data"]["tls.crt"])
    names = subprocess.check_output(["openssl", "x509", "-noout", "-ext", "subjectAltName"], input=certificate).decode()
    assert "IP Address:127.0.0.1, IP Address:10.0.0.7, IP Address:2001:DB8:0:0:0:0:0:7" in names
    assert "DNS:10.0.0.7.example.com," in names and "DNS:10.0.0.7," not in names


def test_issuers(directory):
    def issuers_and_pod(values):
        objects = render(directory, f"{EXISTING},{values}")
        file = objects.get(("ConfigMap", "db-cairn-issuers"), {}).get("data", {}).get("issuers.toml", "")
        return tomllib.loads(file), pods_among(objects)["db-cairn"]["spec"]

    def sources(pod):
        return pod["volumes"][0]["projected"]["sources"][2:]

    variable = {"name": "CAIRN_ISSUERS", "value": "/etc/cairn/issuers.toml"}
    issuers, pod = issuers_and_pod("replicas=3")
    assert not issuers and not sources(pod) and variable not in pod["containers"][0]["env"]

    company = "issuers.company.url=https://sso.example.com,issuers.company.client-id=cairn"
    issuers, pod = issuers_and_pod(company + ",issuers.company.scopes={openid,groups}")
    assert issuers == {"company": {"url": "https://sso.example.com", "client-id": "cairn", "scopes": ["openid", "groups"]}}
    assert sources(pod) == [{"configMap": {"name": "db-cairn-issuers"}}] and variable in pod["containers"][0]["env"]
    assert issuers_and_pod(company)[1] == pod, "a change of the file restarts the nodes"

    issuers, pod = issuers_and_pod(company + ",clusterIssuer.enabled=true")
    assert issuers.keys() == {"company", "kubernetes"} and issuers["kubernetes"] == {
        "url": "https://kubernetes.default.svc.cluster.local", "audience": "db-cairn.shop",
        "keys-url": "https://kubernetes.default.svc/openid/v1/jwks", "ca": "/etc/cairn/api-server.crt",
        "keys-token-file": "/etc/cairn/api-server.token"}
    assert sources(pod)[1:] == [
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "api-server.crt"}]}},
        {"serviceAccountToken": {"path": "api-server.token"}}]
    issuers, _ = issuers_and_pod("clusterIssuer.enabled=true,clusterIssuer.name=pods,clusterIssuer.url=https://a.example,"
                                 "clusterIssuer.audience=kv")
    assert (issuers["pods"]["url"], issuers["pods"]["audience"]) == ("https://a.example", "kv")


USUAL = """
image: {repository: example.com/cairn, tag: 20270101, pullPolicy: Always}
fullnameOverride: kv
imagePullSecrets: [plain, {name: named}]
commonLabels: {team: 7}
podLabels: {app: shop, tier: data}
podAnnotations: {scrape: true}
nodeSelector: {ssd: true}
serviceAccount: {create: true, annotations: {role: backups}}
service: {type: LoadBalancer, annotations: {internal: true}}
affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: []}}
topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]
resources: {limits: {cpu: 2}}
env: [{name: CAIRN_SNAPSHOT_ENTRIES, value: 2000000}, {name: https_proxy, valueFrom: {secretKeyRef: {name: a, key: b}}}]
envFrom: [{secretRef: {name: more}}]
extraVolumes: [{name: audit, emptyDir: {}}]
extraVolumeMounts: [{name: audit, mountPath: /audit}]
extraObjects:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-map"}}
  - "apiVersion: v1\\nkind: ConfigMap\\nmetadata: {name: text}"
bucket: {existingSecret: bucket}
backup: {resources: {limits: {cpu: 1}}}
"""


def test_usual_values_reach_every_pod(directory):
    pathlib.Path(directory, "usual.yaml").write_text(USUAL)
    for part, count in (("backup", 6), ("restore", 4)):
        objects = objects_of(directory, CHART, "--values", "usual.yaml", "--set", f"{part}.enabled=true")
        assert len(pods := pods_among(objects)) == count
        for name, pod in pods.items():
            labels, spec = pod["metadata"]["labels"], pod["spec"]
            assert (labels["team"], labels["tier"], pod["metadata"]["annotations"]["scrape"]) == ("7", "data", "true"), name
            assert (labels["app"] == "kv") == (name == "kv")
            assert spec["imagePullSecrets"] == [{"name": "plain"}, {"name": "named"}]
            assert spec["nodeSelector"] == {"ssd": "true"} and "nodeAffinity" in spec["affinity"]
            assert spec.get("serviceAccountName") == (None if name == "kv-pre-upgrade" else "kv")
            for container in spec["containers"] + spec.get("initContainers", []):
                assert "cpu" in container["resources"]["limits"] and container["imagePullPolicy"] == "Always"
                assert container["name"].startswith("copy-") or container["image"] == "example.com/cairn:20270101"
                if container["name"] in ("cairn", "backup", "restore", "init"):
                    assert container["envFrom"] and container["env"][-1]["name"] == "https_proxy"
                    assert container["volumeMounts"][-1]["name"] == spec["volumes"][-1]["name"] == "audit"
    assert {("ConfigMap", "db-map"), ("ConfigMap", "text"), ("ServiceAccount", "kv")} <= objects.keys()
    service, nodes = objects["Service", "kv"], pods["kv"]["spec"]
    assert (service["spec"]["type"], service["metadata"]["annotations"]) == ("LoadBalancer", {"internal": "true"})
    assert nodes["topologySpreadConstraints"][0]["labelSelector"] == {"matchLabels": {"app": "kv"}}
    assert nodes["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]


def test_aliases_and_nulls_in_a_parent(directory):
    def user_ids(*aliases):
        dependencies = [{"name": "cairn", "version": "0.0.0", "alias": alias} for alias in aliases]
        (parent / "Chart.yaml").write_text(
            yaml.safe_dump({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": dependencies}))
        return {name: item["spec"]["template"]["spec"]["securityContext"].get("runAsUser")
                for (kind, name), item in objects_of(directory, parent).items() if kind == "StatefulSet"}

    parent = pathlib.Path(directory, "parent")
    shutil.copytree(CHART, parent / "charts" / "cairn")
    (parent / "values.yaml").write_text(yaml.safe_dump({
        "flags": {"image": "cairn:1"},
        "locks": {"image": "cairn:1", "podSecurityContext": dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"))}}))
    assert user_ids("flags") == {"db-cairn": 65532}
    assert user_ids("flags", "locks") == {"db-flags": 65532, "db-locks": None}
