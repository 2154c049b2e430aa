"""The pages about the etcd API. Those for a secure cluster run on the machines of lab.py, and go on with faults."""
import contextlib
import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys

import cluster as harness
import etcd
import manual
from client import wait_until
from etcd_programs import go_environment, with_go_imports
from kube_cluster import kubernetes_program
from lab import READER, installed
from manual_pages import signal_node, wait_for_output
from program import MissingTool, needs

GO = ["etcd-libraries.md#Go", "etcd-locks.md#Go"]
PYTHON = ["etcd-libraries.md#Python"]  # test_manual_python.py has the others
SECURE = ("etcd.md#Turn it on", "etcd.md#TLS, tokens and client certificates")
TENANTS = "stores.md#A Kubernetes control plane for each tenant"
# An API server for each tenant, as in etcd-kubernetes.md. Each sees only its own objects.
TENANTS_SCRIPT = r"""
declare -A port=([red]=6443 [blue]=6444)
for tenant in red blue; do
    mkdir -m 700 $tenant
    openssl genrsa -out $tenant/accounts.key 2048
    echo "$(openssl rand -hex 16),admin,1,system:masters" > $tenant/users.csv
    kube-apiserver --etcd-servers=$(printf 'https://%s:2379\n' $SERVERS | paste -sd,) --etcd-cafile=certs/ca.crt \
        --etcd-certfile=certs/clients/kube-$tenant.crt --etcd-keyfile=certs/clients/kube-$tenant.key \
        --bind-address=127.0.0.1 --secure-port=${port[$tenant]} --advertise-address=127.0.0.1 \
        --endpoint-reconciler-type=none --cert-dir=$tenant --token-auth-file=$tenant/users.csv \
        --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16 \
        --service-account-key-file=$tenant/accounts.key --service-account-signing-key-file=$tenant/accounts.key \
        --service-account-issuer=https://127.0.0.1:${port[$tenant]} > $tenant.log 2>&1 &
done
kube() {
    kubectl --server=https://127.0.0.1:${port[$1]} --certificate-authority=$1/apiserver.crt \
        --token=$(cut -d, -f1 $1/users.csv) "${@:2}"
}
for tenant in red blue; do until kube $tenant get --raw /readyz; do sleep 1; done; done
kube red create configmap greeting --from-literal=text=hello
kube blue get configmaps
#> No resources found in default namespace.
cairn list /registry/configmaps/default/ --keys-only --store red
#> /registry/configmaps/default/greeting
"""
DATABASES = ("10.0.0.21", "10.0.0.22")


def follow_locally(cluster, directory, places, **variables):
    def adapted(script):
        script = re.sub(r":808(\d)", lambda port: f":{cluster.nodes[int(port[1])].http_port}", script)
        script = re.sub(r"\b23(79|80|81)\b", lambda port: str(cluster.nodes[int(port[1]) - 79].etcd_port), script)
        return with_go_imports(script)

    with manual.Shell(directory, environment=harness.clean_environment(**variables)) as shell:
        for place in places:
            manual.follow(manual.runnable(place), shell, adapted)


@manual.covers("etcd.md#Try it", "etcd.md#JSON gateway")
def test_try_it(etcd_cluster, directory):
    path = f"{os.path.dirname(etcd.program('etcdctl'))}:{os.environ['PATH']}"
    follow_locally(etcd_cluster, directory, ["etcd.md#Try it", "etcd.md#JSON gateway"], PATH=path)


@manual.covers("etcd-locks.md")
def test_locks(etcd_cluster, directory):
    follow_locally(etcd_cluster, directory, ["etcd-locks.md"])


@manual.covers("users.md")
def test_users(make_cluster, directory):
    """It has its own cluster, because it turns authentication on."""
    cluster = make_cluster(etcd=True)
    os.symlink(harness.binary, os.path.join(directory, "cairn"))
    path = f"{directory}:{os.path.dirname(etcd.program('etcdctl'))}:{os.environ['PATH']}"
    follow_locally(cluster, directory, ["users.md"], PATH=path, CAIRN_ENDPOINT=f"127.0.0.1:{cluster.nodes[0].http_port}")
    assert cluster.nodes[0].client().request("GET", "/v1/raw/?name=/app/color").body == b"blue"


def needs_python_library():
    if importlib.util.find_spec("etcd3") is None:
        raise MissingTool("python3-etcd3 is not installed")


@manual.covers(*PYTHON)
def test_python(etcd_cluster, directory):
    needs_python_library()
    follow_locally(etcd_cluster, directory, PYTHON)
    use = ("from connection import client; lease = client.lease(15); client.put('python/1', 'up', lease); "
           "assert lease.refresh()[0].TTL == 15; assert [value for value, _ in client.get_prefix('python/')] == [b'up']; "
           "lease.revoke(); assert client.get('python/1')[0] is None")
    subprocess.run([sys.executable, "-Bc", use], cwd=directory, env=harness.clean_environment(), check=True)


@harness.nightly("etcd-programs")
@manual.covers(*GO)
def test_go(etcd_cluster, directory):
    follow_locally(etcd_cluster, directory, GO, **go_environment())


test_go.deadline_seconds = 300


@contextlib.contextmanager
def serving_etcd(directory, programs, *others):
    """The programs may be in directories that the machines don't have."""
    with installed(directory, *others) as lab:
        for program in programs:
            shutil.copy(program, f"{lab.shared}/bin")
        lab.follow("etcd.md#Turn it on")
        lab.follow("configuration.md#Restart the nodes")
        yield lab


@contextlib.contextmanager
def leader_killed(lab):
    address = f"10.0.0.{json.loads(lab.reader.run('cairn status --json'))['leader']}"
    signal_node(lab, address, "KILL")
    yield
    lab.run(address, "systemctl restart cairn")
    wait_for_output(lab, f"curl -s --cacert $CA https://{address}:2379/health", "true")


@harness.long
@manual.covers(*SECURE)
def test_secure_cluster(directory):
    with serving_etcd(directory, [etcd.program("etcdctl")]) as lab:
        lab.follow(SECURE[1])
        assert "https://10.0.0.3:2379" in lab.reader.run("etcdctl member list")


def check_controllers(lab):
    """They create and delete pods while leaders fail. The pods stay pending, because there are no nodes."""
    def wait_for_pods(count):
        wait_for_output(lab, 'pods=$(kubectl get pods -o name) && echo "[$(wc -w <<< "$pods") pods]"', f"[{count} pods]")

    def kubectl(arguments):
        """A write can fail while there is no leader."""
        wait_for_output(lab, f"kubectl {arguments} && echo succeeded", "succeeded")

    lab.reader.run("kube-controller-manager --kubeconfig=kubeconfig --secure-port=0 --leader-elect=true "
                   "--controllers=deployment,replicaset,garbagecollector,serviceaccount > controllers.log 2>&1 &")
    kubectl("create deployment web --image=none --replicas=10")
    wait_for_pods(10)
    for count in (30, 5, 20):
        with leader_killed(lab):
            kubectl(f"scale deployment web --replicas={count}")
            wait_for_pods(count)
    assert lab.reader.run("kubectl get pods -o name --chunk-size=3").count("pod/web-") == 20
    assert "SuccessfulCreate" in lab.reader.run("kubectl get events")
    with leader_killed(lab):
        kubectl("delete deployment web --ignore-not-found")
        wait_for_pods(0)
    wait_for_output(lab, "kubectl get events 2>&1 | cat", "No resources found")  # their leases have expired


def watch_config_maps(lab, file_name):
    lab.reader.run(f"kubectl get configmaps --watch --output-watch-events > {file_name} 2>&1 &")
    wait_for_output(lab, f"cat {file_name}", "greeting")


def run_kubernetes(directory, options):
    programs = ("kube-apiserver", "kube-controller-manager", "kubectl")
    options += " --etcd-compaction-interval=5s --event-ttl=20s --lease-reuse-duration-seconds=1"
    with serving_etcd(directory, map(kubernetes_program, programs)) as lab:
        try:
            lab.reader.run("export KUBE_WATCHCACHE_CONSISTENCY_CHECKER=true")
            lab.follow("etcd-kubernetes.md", edit=lambda text: text.replace("kube-apiserver", f"kube-apiserver {options}"))
            early = json.loads(lab.reader.run("kubectl get --raw /api/v1/configmaps"))["metadata"]["resourceVersion"]
            watch_config_maps(lab, "earlier")
            lab.reader.run("head -c 1048576 /dev/urandom > large && kubectl create secret generic large --from-file=large")
            check_controllers(lab)
            watch_config_maps(lab, "later")
            lab.reader.run("kubectl delete configmap greeting")
            wait_for_output(lab, "cat later", "DELETED")
            # Without the cache, a quiet watch whose node was killed resumes at a revision that may be compacted by then.
            endings = "DELETED|Expired" if "--watch-cache=false" in options else "DELETED"
            wait_for_output(lab, f"grep -Eq '{endings}' earlier && echo found", "found")
            exact = f"/api/v1/configmaps?resourceVersionMatch=Exact&resourceVersion={early}"
            wait_for_output(lab, f"kubectl get --raw '{exact}' 2>&1 | cat", "Expired")
            complaints = "PrevKv=nil|consistency check failed|^panic|RequestWatchProgress feature is not supported"
            assert not re.findall(complaints, lab.run(READER, "cat apiserver.log"), re.MULTILINE)
        except AssertionError:
            print(lab.run(READER, "tail -n 20 *.log || true"))
            raise


@harness.nightly("kubernetes")
@manual.covers("etcd-kubernetes.md")
def test_kubernetes(directory):
    run_kubernetes(directory, "")


@harness.nightly("kubernetes")
def test_kubernetes_without_watch_cache(directory):
    run_kubernetes(directory, "--watch-cache=false")


@harness.nightly("kubernetes")
@manual.covers(TENANTS)
def test_kubernetes_for_each_tenant(directory):
    programs = ("kube-apiserver", "kubectl")
    with serving_etcd(directory, map(kubernetes_program, programs)) as lab:
        try:
            lab.follow(TENANTS)
            manual.follow([manual.Block("TENANTS_SCRIPT", 1, "", "sh", TENANTS_SCRIPT, "")], lab.reader)
            assert not lab.reader.run("cairn list /registry/ --keys-only"), "the default store has objects of a tenant"
        except AssertionError:
            print(lab.run(READER, "tail -n 20 *.log || true"))
            raise


def check_patroni(lab):
    def sql(address, statement):
        return f"ssh root@{address} \"runuser -u postgres -- psql -h /var/lib/postgresql -Atc '{statement}'\""

    def renewals():
        return lab.reader.run("cairn get $(cairn get /service/main/leader --json | jq -r .lease) --json | jq .expire")

    first, second = DATABASES
    lab.reader.run(sql(first, "create table numbers as select 4711"))
    wait_for_output(lab, sql(second, "table numbers"), "4711")
    elected = lab.reader.run("cairn get /service/main/leader --json | jq .index")
    for _ in range(3):
        with leader_killed(lab):
            before = renewals()
            wait_until(lambda b=before: renewals() != b, 30 * harness.slowness, "the primary renews its lease")
    assert lab.reader.run("cairn get /service/main/leader --json | jq .index") == elected

    lab.run(first, "patronictl -c /etc/patroni/config.yml switchover --candidate db-22 --force")
    wait_for_output(lab, f"curl -fs {second}:8008/primary && curl -fs {first}:8008/replica && echo both", "both")
    lab.run(second, "kill -KILL $(cat /run/units/patroni.pid) $(head -n 1 /var/lib/postgresql/patroni/postmaster.pid)")
    with leader_killed(lab):
        assert lab.reader.run("cairn get /service/main/leader") == "db-22", "the lease lasts for 30 seconds"
        wait_for_output(lab, sql(first, "insert into numbers values (1)"), "INSERT")
    assert lab.reader.run("cairn get /service/main/leader") == "db-21"


@harness.nightly("etcd-programs")
@manual.covers("etcd-patroni.md")
def test_patroni(directory):
    needs("patroni", "pg_config", "psql")
    with serving_etcd(directory, [], *DATABASES) as lab:
        for address in DATABASES:
            lab.run(address, "sed -i /^EnvironmentFile=-/d /lib/systemd/system/patroni.service")  # too much for the stand-in
        try:
            lab.follow("etcd-patroni.md")
            check_patroni(lab)
        except AssertionError:
            print(*(lab.run(address, "tail -n 40 /run/units/patroni.log || true") for address in DATABASES), sep="\n---\n")
            raise


for slow in (test_kubernetes, test_kubernetes_without_watch_cache, test_kubernetes_for_each_tenant, test_patroni):
    slow.deadline_seconds = 400
