"""A release of the Helm chart, under checked writes."""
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

from client import bearer

STORES = ("default", "shop", "mail")
INSTALL = "helm install cairn deploy/helm/cairn --set image=$IMAGE"
UPGRADE = "helm upgrade cairn deploy/helm/cairn --reset-then-reuse-values"
PAGE = 1000  # the most values in one list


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
        with self.kubernetes.network(), contextlib.closing(connection):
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
            with self.kubernetes.network():
                return ssl.get_server_certificate((self.ready()[number], 8080)) == certificate

        self.kubernetes.wait_for(is_served, f"pod {number} uses the new certificate")


def with_data(kubernetes, count=3):
    """Returns the release that has just been installed, with writes in all STORES."""
    release = Release(kubernetes)
    release.connect()
    release.create_stores()
    release.check(count)
    return release


def check_refused(kubernetes, command, reason):
    output = kubernetes.run(f"{command} || {{ echo is-refused; kubectl logs job/cairn-pre-upgrade || true; }}")
    assert "is-refused" in output and reason in output, output
