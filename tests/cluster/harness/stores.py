"""One store of a cluster, with the interface of the cluster, so that the harness's writers and checks work on it."""
import contextlib
import glob
import http.client
import os
import ssl
import threading

import cluster as harness
import etcd
from client import Client, StreamRefused, bearer, open_stream, wait_until
from etcd_grpc import Grpc
from program import run

PIECE_BYTES = 512 << 10


def eventually(condition, what, seconds=20):
    return wait_until(condition, seconds * harness.slowness, what)


def expect(answer, status, reason=None):
    assert answer.status == status and (reason is None or answer.json["reason"] == reason), answer
    return answer


class StoreClient(Client):
    """Sends `headers` with every request. `tls` is an ssl.SSLContext."""

    def __init__(self, node, token, headers=None, timeout=15.0, tls=None):
        super().__init__(node.http_port, timeout * harness.slowness, node.host, token)
        self.headers, self.tls = headers or {}, tls

    def request(self, method, target, body=None, headers=None):
        if self.tls and self.connection is None:
            self.connection = http.client.HTTPSConnection(self.host, self.port, timeout=self.timeout, context=self.tls)
        return super().request(method, target, body, {**self.headers, **(headers or {})})


class StoreNode(harness.Node):
    """A node as the clients of one store see it. Start and stop `real`."""

    def __init__(self, store, real):  # pylint: disable=super-init-not-called
        self.cluster, self.real = store, real

    def __getattr__(self, name):
        return getattr(self.real, name)

    def client(self, timeout=15.0):
        return StoreClient(self, self.cluster.token, self.cluster.headers, timeout)

    def stream(self, path, headers=None, **options):
        headers = {**bearer(self.cluster.token), **self.cluster.headers, **(headers or {})}
        return open_stream(self.http_port, path, host=self.host, headers=headers, **options)

    def etcd_client(self, kind=etcd.Json):
        client = etcd.client(self, kind)
        if kind is Grpc:
            client.metadata += [(header.lower(), text) for header, text in self.cluster.headers.items()]
        else:
            client.headers.update(self.cluster.headers)
        return client


class Store(harness.Cluster):
    """Clients choose it with a header, or only with `token` if there is one."""

    def __init__(self, real, name, token=None):  # pylint: disable=super-init-not-called
        self.real, self.name = real, name
        self.token = token or real.token
        self.headers = {} if token else {"Cairn-Store": name}
        self.default_token = real.default_token
        self.views = {}

    @property
    def nodes(self):
        return [self.on(node) for node in self.real.nodes]

    def on(self, node):
        return self.views.setdefault(node.id, StoreNode(self, node))

    def client(self):
        return next(node for node in self.nodes if node.running).client()

    def with_token(self, *grants):
        """The same store for the holder of a new token, by default an administrator of the store."""
        body = {"name": f"of-{self.name}", "grants": list(grants) or [{"access": "admin"}]}
        return Store(self.real, self.name, expect(self.client().request("POST", "/v1/tokens", body), 201).json["token"])

    def write(self, name, value):
        """Repeats the write while there is no leader. Returns its index."""
        def written():
            answer = self.client().put(name, value, headers=key)
            assert answer.status in (200, 201, 503, 504), answer
            return answer.status < 300 and answer.json["index"]

        key = {"Idempotency-Key": os.urandom(8).hex()}
        return eventually(written, f"store {self.name} takes a write")

    def contents(self):
        """{name: value} of at most 1000 values, which must be the same on all running nodes."""
        def read(node):
            answer = node.client().request("GET", "/v1/values?limit=1000")
            assert answer.status in (200, 503, 504), answer
            return answer.status == 200 and answer.json

        pages = [eventually(lambda n=node: read(n), f"store {self.name} can be read") for node in self.nodes if node.running]
        assert all(page["values"] == pages[0]["values"] for page in pages), pages
        return {value["name"]: value["value"] for value in pages[0]["values"]}

    def take_snapshot(self, node):
        self.wait_caught_up()
        self.on(node).take_snapshot()

    def move_leader(self, node):
        client = self.on(node).client()
        eventually(lambda: client.request("POST", "/v1/cluster/leader", {"id": node.id}).status == 200,
                   f"node {node.id} leads store {self.name}")

    def backup(self):
        return expect(self.client().request("GET", "/v1/cluster/backup"), 200).body

    def delete(self):
        expect(admin(self.real).request("DELETE", f"/v1/stores/{self.name}?force=true"), 200)


def admin(cluster):
    return StoreClient(next(node for node in cluster.nodes if node.running), cluster.token)


def add_store(client, name, **fields):
    return client.request("POST", "/v1/stores", {"name": name, **fields})


def create(cluster, name, **fields):
    expect(add_store(admin(cluster), name, **fields), 201)
    return Store(cluster, name)


def create_many(cluster, count):
    """Each has its name as the value "own"."""
    made = [create(cluster, f"s{number}") for number in range(count)]
    for store in made:
        store.write("own", store.name)
    return made


def listed(client):
    return {store["name"]: store for store in expect(client.request("GET", "/v1/stores"), 200).json["stores"]}


def upload(client, backup):
    """Returns the id."""
    upload_id = os.urandom(8).hex()
    for offset in range(0, max(len(backup), 1), PIECE_BYTES):
        expect(client.request("PUT", f"/v1/uploads/{upload_id}?offset={offset}", backup[offset:offset + PIECE_BYTES],
                              {"Content-Type": "application/octet-stream"}), 204)
    return upload_id


def restore(client, name, backup, **fields):
    return add_store(client, name, upload=upload(client, backup), **fields)


def directories(node):
    """Those of the stores besides the default one, oldest first."""
    parent = os.path.join(node.data_dir, "stores")
    names = filter(str.isdigit, os.listdir(parent)) if os.path.isdir(parent) else ()  # uploads are there too
    return [os.path.join(parent, name) for name in sorted(names, key=int)]


def flip_bit(directory, part="body"):
    """Damages the snapshots of the store in `directory`. That of the default store is the data directory."""
    paths = glob.glob(f"{directory}/snapshot/snapshot-*")
    assert paths, f"no snapshot in {directory}"
    for path in paths:
        with open(path, "r+b") as file:
            content = bytearray(file.read())
            if content:
                content[{"header": 20, "body": -40, "footer": -10}[part] % len(content)] ^= 1
            file.seek(0)
            file.write(content)


def member(viewer, node):
    """The entry of `node` in the status of `viewer`. It is empty if there is none."""
    members = (viewer.status() or {}).get("members", [])
    return next((each for each in members if each["id"] == node.id), {})


class Certified:
    """A cluster with TLS and tokens, and a client certificate for each of `names`."""

    def __init__(self, make_cluster, directory, size, names):
        self.certs = os.path.join(directory, "certs")
        wanted = (["127.0.0.1"], *(["--client", name] for name in names))
        for arguments in () if os.path.exists(self.certs) else wanted:  # a second cluster shares them
            made = run("certs", self.certs, *arguments)
            assert made.returncode == 0, made
        self.ca = f"{self.certs}/ca.crt"
        self.cluster = make_cluster(size, start=False, etcd=True, options=[
            "--tls-cert", f"{self.certs}/127.0.0.1.crt", "--tls-key", f"{self.certs}/127.0.0.1.key", "--client-ca", self.ca,
            "--admin-token-file", f"{self.certs}/admin.token"])
        with open(f"{self.certs}/admin.token", encoding="ascii") as file:
            self.token = file.read().strip()
        for node in self.cluster.nodes:
            node.start()
        for node in self.cluster.nodes:
            eventually(lambda n=node: self.admin(node=n).request("GET", "/v1/stores").status == 200, "the node serves")

    def files(self, name):
        return f"{self.certs}/clients/{name}.crt", f"{self.certs}/clients/{name}.key"

    def tls(self, name=None):
        context = ssl.create_default_context(cafile=self.ca)
        if name:
            context.load_cert_chain(*self.files(name))
        return context

    def admin(self, store="default", node=None):
        return StoreClient(node or self.cluster.nodes[0], self.token, {"Cairn-Store": store}, tls=self.tls())

    def add_tenant(self, name):
        """A store in which the certificate with the same name may write everything."""
        expect(add_store(self.admin(), name), 201)
        token = {"name": name, "certificate": name, "grants": [{"access": "write", "prefix": ""}]}
        expect(self.admin(name).request("POST", "/v1/tokens", token), 201)


@contextlib.contextmanager
def flooding(clients):
    """Each client writes large values as fast as it can, whatever the answers are. Yields the statuses so far."""
    def flood(number, client):
        with contextlib.closing(client):
            while not stopping.is_set():
                name = f"flood/{number}/{len(statuses) % 20}"
                statuses.append(client.request("PUT", f"/v1/raw/{name}", bytes(100_000)).status)

    stopping, statuses = threading.Event(), []
    finishers = [harness.in_background(lambda pair=pair: flood(*pair)) for pair in enumerate(clients)]
    try:
        yield statuses
    finally:
        stopping.set()
        for finish in finishers:
            finish()


def refusal_of(node, path, **options):
    try:
        node.stream(path, **options).close()
    except StreamRefused as refused:
        return refused.status
    raise AssertionError(f"{path} was opened")


def rest_of(stream):
    """The messages until the node ends the stream."""
    with contextlib.closing(stream):
        return list(iter(lambda: stream.receive(10 * harness.slowness), None))
