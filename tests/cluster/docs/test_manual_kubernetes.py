"""The pages for Kubernetes, with a real control plane and under checked writes. See kube_cluster.py."""
import base64
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import re
import ssl
import threading
import time

import cluster as harness
import conda_forge
import kube_cluster
import manual
from client import bearer
from kube_api import ADDRESS
from kubelet import MACHINES

STORES = ("default", "shop", "mail")
UPGRADE = "helm upgrade cairn deploy/helm/cairn --reset-then-reuse-values --wait"
PAGE = 1000  # the most values in one list
S3_KEY, S3_SECRET = "chart", "only-for-this-test"


class Release:
    """A client of the cluster in the current namespace. `acknowledged` maps stores to the names that they must have."""

    def __init__(self, kubernetes):
        self.kubernetes = kubernetes
        self.acknowledged = {store: [] for store in STORES}
        self.numbers = itertools.count()
        self.service = self.token = self.trust = None

    def secret(self, name, key):
        return base64.b64decode(self.kubernetes.list("secrets")[name]["data"][key]).decode()

    def connect(self, tls="cairn-tls", admin="cairn-admin"):
        self.service = self.kubernetes.list("services")["cairn"]["spec"]["clusterIP"]
        self.token = self.secret(admin, "admin.token").strip()
        self.trust = ssl.create_default_context(cadata=self.secret(tls, "ca.crt"))
        self.trust.check_hostname = False  # `helm test` checks the name

    def request(self, method, path, body=None, store="default", address=None):
        """Returns None if the node is unavailable, or the outcome is unknown."""
        connection = http.client.HTTPSConnection(address or self.service, 8080, context=self.trust, timeout=10)
        headers = {**bearer(self.token), "Cairn-Store": store, "Content-Type": "application/json"}
        with self.kubernetes.lab.network(), contextlib.closing(connection):
            try:
                connection.request(method, path, body and json.dumps(body), headers)
                response = connection.getresponse()
                content = response.read()
            except (OSError, http.client.HTTPException):
                return None
        assert response.status in (200, 201, 503, 504), (method, path, store, content)
        return json.loads(content) if response.status < 300 else None

    def get(self, path, **options):
        return self.kubernetes.wait_for(lambda: self.request("GET", path, **options), f"GET {path} {options} succeeds")

    def create_stores(self):
        for store in STORES[1:]:
            self.kubernetes.run(f"kubectl exec cairn-1 -- cairn store create {store} --token-file /etc/cairn/admin.token")

    def write_round(self):
        number = next(self.numbers)
        name = f"checked/{number // PAGE}/{number}"
        written = [store for store in STORES if self.request("PUT", f"/v1/values/{name}", {"value": store + name}, store)]
        for store in written:
            self.acknowledged[store].append(name)
        return len(written) == len(STORES)

    @contextlib.contextmanager
    def writing(self):
        stop = threading.Event()

        def write():
            while not stop.wait(0.2):
                self.write_round()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
            writer.result()

    def pods(self):
        return {int(name[6:]): pod for name, pod in self.kubernetes.list("pods").items() if re.fullmatch(r"cairn-\d+", name)}

    def uids(self):
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    @contextlib.contextmanager
    def replacing(self, *numbers):
        """Afterwards, waits until these pods are gone. kubectl would also wait for a new pod with the same name."""
        old = {self.pods()[number]["metadata"]["uid"] for number in numbers}
        yield
        self.kubernetes.wait_for(lambda: not old & self.uids(), f"the pods {numbers} are deleted")

    def delete_pods(self, *numbers):
        with self.replacing(*numbers):
            self.kubernetes.run("kubectl delete pod --wait=false " + " ".join(f"cairn-{number}" for number in numbers))

    def ready(self):
        return {number: pod["status"]["podIP"] for number, pod in self.pods().items()
                if any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", ()))}

    def check(self, count=3, first=1):
        """Waits until exactly these nodes are ready and vote. Each must then have every acknowledged write."""
        voters, wait_for = dict.fromkeys(range(first, first + count), "voter"), self.kubernetes.wait_for
        wait_for(lambda: self.ready().keys() == voters.keys(), f"the pods {list(voters)} are ready")
        wait_for(lambda: {member["id"]: member["role"] for member in self.get("/v1/cluster")["members"]} == voters,
                 f"the members are {voters}")
        wait_for(self.write_round, "all stores take writes")
        for address, store in itertools.product(self.ready().values(), STORES):
            expected = {(name, store + name) for name in self.acknowledged[store][:]}
            listed = [value for folder in {os.path.dirname(name) for name, _ in expected} for value in
                      self.get(f"/v1/values?prefix={folder}/&limit={PAGE}", store=store, address=address)["values"]]
            lost = expected - {(value["name"], value["value"]) for value in listed}
            assert not lost, f"{address} lost {lost} in {store}"

    def wait_for_certificate(self, certificate, number):
        def is_served():
            with self.kubernetes.lab.network():
                return ssl.get_server_certificate((self.ready()[number], 8080)) == certificate

        self.kubernetes.wait_for(is_served, f"pod {number} uses the new certificate")


def check_refused(kubernetes, values, reason):
    output = kubernetes.run(f"{UPGRADE} --set {values} || echo refused")
    assert "refused" in output and reason in output, output


def replace_volume(kubernetes, release, number):
    with release.replacing(number):
        kubernetes.follow("kubernetes.md#Replace a volume", edit=lambda text: text.replace("cairn-2", f"cairn-{number}"))


def install(kubernetes, release):
    kubernetes.follow("kubernetes.md#Install")
    release.connect()
    release.create_stores()
    machines = " ".join(pod["spec"]["nodeName"] for pod in release.pods().values())
    zones = kubernetes.run(f"kubectl get nodes --show-labels {machines}")
    assert len(set(re.findall(r"zone-\d", zones))) == 3, zones
    commands = re.findall(r"(?m)^  .*(?:secret|etcdctl).*", kubernetes.run("helm get notes cairn"))
    forward = (f"import kube_network, signal; kube_network.ServicePort(('127.0.0.1', 2379), [('{release.service}', 2379)]); "
               "signal.pause()")
    kubernetes.start("port-forward", "python3", "-Bc", forward, PYTHONPATH=os.path.dirname(harness.__file__))
    assert "OK" in kubernetes.run("export ETCDCTL_DIAL_TIMEOUT=30s\n" + "\n".join(commands))


def upgrade(kubernetes, release):
    def secrets():
        return [kubernetes.list("secrets")[f"cairn-{name}"]["data"] for name in ("ca", "tls", "admin")]

    before = secrets()
    kubernetes.run(f"IMAGE={kube_cluster.NEXT_IMAGE}")
    kubernetes.follow("kubernetes.md#Upgrade")
    release.check()
    assert {pod["spec"]["containers"][0]["image"] for pod in release.pods().values()} == {kube_cluster.NEXT_IMAGE}
    assert secrets() == before


def volumes(kubernetes, release):
    def disks():
        return {member["disk_id"] for member in release.get("/v1/cluster")["members"]}

    before = disks()
    for number in (1, 2, 3):
        replace_volume(kubernetes, release, number)
        release.check()
    assert not disks() & before


def scale(kubernetes, release):
    staying = release.uids()
    kubernetes.follow("kubernetes.md#Scale")
    release.check(5)
    check_refused(kubernetes, "replicas=1", "no majority")
    kubernetes.run(f"{UPGRADE} --set replicas=3")
    release.check()
    kubernetes.run(f"kubectl delete pvc data-cairn-5; {UPGRADE} --set replicas=5")  # node 4 keeps its old volume
    release.check(5)
    assert staying < release.uids(), "scaling restarted a pod"

    # Without node 2, the nodes 1 to 3 are no majority of five.
    machines = " ".join({f"machine-{n}" for n in range(MACHINES)} - {release.pods()[1]["spec"]["nodeName"]})
    kubernetes.run(f"kubectl cordon {machines}")
    release.delete_pods(2)
    kubernetes.wait_for(lambda: release.get("/v1/cluster")["members"][1]["state"] == "unreachable", "node 2 is missed")
    check_refused(kubernetes, "replicas=3", "cairn-pre-upgrade")
    assert "only 2 of 5 voters" in kubernetes.pod_logs("pre-upgrade-*")[-1].read_text()
    kubernetes.run(f"kubectl uncordon {machines}")
    release.check(5)
    kubernetes.run(f"{UPGRADE} --set replicas=3 --no-hooks; {UPGRADE}")  # as after an interruption
    release.check()


def stop(kubernetes, release):
    kubernetes.run("kubectl cordon -l kubernetes.io/hostname")
    release.delete_pods(1, 2, 3)
    assert not release.ready()
    kubernetes.run("kubectl uncordon -l kubernetes.io/hostname")
    release.check()


def certificates(kubernetes, release):
    old, pods = release.secret("cairn-tls", "tls.crt"), release.uids()
    kubernetes.follow("kubernetes.md#Renew certificates")
    new = release.secret("cairn-tls", "tls.crt")
    for number in (1, 2, 3):
        release.wait_for_certificate(new, number)
    release.check()
    assert new != old and release.uids() == pods


def start_bucket(kubernetes):
    kubernetes.start("minio", conda_forge.program("minio", "minio-server"), "server", "--address", f"{ADDRESS}:9000", "s3",
                     MINIO_ROOT_USER=S3_KEY, MINIO_ROOT_PASSWORD=S3_SECRET, MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off",
                     MINIO_BROWSER="off")
    script = manual.runnable("backup.md#Schedule backups")[0].text
    kubernetes.run(f"S3_URL=http://{ADDRESS}:9000 S3_REGION=us-east-1 S3_BUCKET=chart "
                   f"S3_KEY={S3_KEY} S3_SECRET={S3_SECRET}\n" + script[script.index("rclone --config"):])


def wait_for_upload(kubernetes, release):
    def is_uploaded():
        elapsed_s = time.monotonic() - began
        ages = [store.get("backup_age_seconds") for store in release.get("/v1/stores")["stores"]]
        return None not in ages and max(ages) + 1 < elapsed_s

    began = time.monotonic()
    kubernetes.wait_for(is_uploaded, "the bucket has all writes so far")


def restore(kubernetes, release):
    """Only the bucket and rclone.conf reach the new namespace."""
    def upload_often(script):
        return script.replace("backup.enabled=true", "backup.enabled=true,backup.uploadInterval=2s")

    start_bucket(kubernetes)
    with release.writing():
        kubernetes.follow("kubernetes.md#Back up to a bucket", edit=upload_often)
    wait_for_upload(kubernetes, release)
    kubernetes.run("helm uninstall cairn --cascade foreground --wait")
    kubernetes.use_new_namespace("restored")
    kubernetes.follow("kubernetes.md#Restore from the bucket", slice(1))
    release.connect()
    with release.writing():
        release.check()
        kubernetes.follow("kubernetes.md#Restore from the bucket", slice(1, 2), upload_often)
        release.check()
        wait_for_upload(kubernetes, release)


STAGES = {stage.__name__: stage for stage in (upgrade, volumes, scale, stop, certificates, restore)}
CHOSEN = os.environ.get("CHART_STAGES", ",".join(STAGES)).split(",")
HEADINGS = {"upgrade": ["Upgrade"], "volumes": ["Replace a volume"], "scale": ["Scale"], "stop": [],
            "certificates": ["Renew certificates"], "restore": ["Back up to a bucket", "Restore from the bucket"]}
assert set(CHOSEN) <= STAGES.keys(), f"CHART_STAGES takes some of {','.join(STAGES)}"


@harness.nightly("kubernetes")
@manual.covers("kubernetes.md#Install", *(f"kubernetes.md#{heading}" for name in CHOSEN for heading in HEADINGS[name]))
def test_life_of_a_release(directory):
    with kube_cluster.running(directory) as kubernetes:
        release = Release(kubernetes)
        install(kubernetes, release)
        for name in CHOSEN:
            began = time.monotonic()
            with contextlib.nullcontext() if name == "restore" else release.writing():
                STAGES[name](kubernetes, release)
            writes = sum(map(len, release.acknowledged.values()))
            print(f"    {name}: {time.monotonic() - began:.0f} s, {writes} acknowledged writes so far", flush=True)
        release.check()


@harness.nightly("kubernetes")
@manual.covers("kubernetes.md#Argo CD and helm template", "kubernetes.md#Recover from one volume")
def test_rendered_chart_loses_most_volumes(directory):
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.follow("kubernetes.md#Argo CD and helm template")
        release = Release(kubernetes)
        release.connect()
        release.create_stores()
        release.check()
        kubernetes.run("kubectl delete pvc data-cairn-1 data-cairn-2 --wait=false")
        release.delete_pods(1, 2)
        kubernetes.wait_for(lambda: [pod["status"]["phase"] for pod in release.pods().values()] == ["Running"] * 3,
                            "all pods run")
        assert "timed out" in kubernetes.run("kubectl wait pod/cairn-1 --for condition=Ready --timeout 10s || true")
        kubernetes.wait_for(lambda: not release.ready(), "no pod is ready")
        kubernetes.follow("kubernetes.md#Recover from one volume")
        release.check()


@harness.nightly("kubernetes")
def test_volumes_move_to_another_namespace(directory):
    command = "helm install cairn deploy/helm/cairn --set image=$IMAGE"
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.run(f"{command} --wait")
        release = Release(kubernetes)
        release.connect()
        release.create_stores()
        release.check()
        kubernetes.run("helm uninstall cairn --cascade foreground --wait")
        old = kubernetes.list("persistentvolumeclaims")
        kubernetes.use_new_namespace("moved")
        kubernetes.run(f"kubectl cordon -l kubernetes.io/hostname; {command}")
        kubernetes.wait_for(lambda: len(release.pods()) == 3, "the pods and their claims exist")
        for name, claim in kubernetes.list("persistentvolumeclaims").items():
            kubernetes.run(f"cp -a volumes/{old[name]['metadata']['uid']} volumes/{claim['metadata']['uid']}")
        kubernetes.run("kubectl uncordon -l kubernetes.io/hostname")
        kubernetes.wait_for(lambda: any("another cluster" in log.read_text() for log in kubernetes.pod_logs("moved-*")),
                            "a node refuses its volume")
        kubernetes.follow("kubernetes.md#Recover from one volume", edit=lambda text: text.replace("=default", "=moved"))
        release.connect()
        release.check()
        kubernetes.run(f"{UPGRADE} --set replicas=4 --force-conflicts")
        release.check(4)
        kubernetes.run("helm rollback cairn --wait")
        release.check()


@harness.nightly("kubernetes")
def test_single_pod_is_repaired_and_grows(directory):
    command = "helm install cairn deploy/helm/cairn --set image=$IMAGE,replicas=1,backup.enabled=true --wait"
    with kube_cluster.running(directory) as kubernetes:
        kubernetes.run(command)
        release = Release(kubernetes)
        release.connect()
        release.create_stores()
        release.check(1)
        kubernetes.run(f"helm uninstall cairn --cascade foreground --wait; {command}")
        release.service = kubernetes.list("services")["cairn"]["spec"]["clusterIP"]
        kubernetes.run(f"{UPGRADE}=hookOnly --no-hooks --set env.CAIRN_HISTORY=invalid")
        kubernetes.wait_for(lambda: "CAIRN_HISTORY" in kubernetes.pod_logs("cairn-1")[-1].read_text(), "the node fails")
        kubernetes.run(f"{UPGRADE} --set env.CAIRN_HISTORY=1h")  # the hooks must allow the repair
        with release.writing():
            for values in ("replicas=3", "bootstrapReplicas=3"):
                kubernetes.run(f"{UPGRADE} --set {values}")
                release.check()
            wait_for_upload(kubernetes, release)


@harness.nightly("kubernetes")
@manual.covers("kubernetes-manifests.md")
def test_manifests_and_their_move_to_the_chart(directory):
    page = "kubernetes-manifests.md"
    with kube_cluster.running(directory) as kubernetes:
        (kubernetes.home / "bin" / "cairn").symlink_to(harness.binary)
        kubernetes.follow(f"{page}#Set up a cluster")
        release = Release(kubernetes)
        release.connect("cairn", "cairn")
        release.create_stores()
        with release.writing():
            kubernetes.follow(f"{page}#Renew certificates")
            assert "ca.key" not in kubernetes.list("secrets")["cairn"]["data"]
            release.wait_for_certificate(kubernetes.run("cat certs/cairn-1.*.crt"), 1)
            kubernetes.follow(f"{page}#Add nodes")
            release.check(5)
            kubernetes.follow(f"{page}#Remove nodes")
            release.check(first=3)
            old = release.uids()
            kubernetes.follow(f"{page}#Move to the chart")
            release.check(first=3)
            assert not release.uids() & old
            replace_volume(kubernetes, release, 3)
            release.check(first=3)


for each in (test_life_of_a_release, test_rendered_chart_loses_most_volumes, test_single_pod_is_repaired_and_grows,
             test_volumes_move_to_another_namespace, test_manifests_and_their_move_to_the_chart):
    each.deadline_seconds = 360 + conda_forge.INSTALL_TIMEOUT_S
