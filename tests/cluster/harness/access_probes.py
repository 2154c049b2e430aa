"""Tries every way in with one credential, on a cluster in which one node can lag in a single store.

Outcomes are HTTP statuses, also for the etcd API. Each success is 200, and each timeout is 503.
"""
import contextlib
import dataclasses
import functools
import http.client
import json
import os
import pathlib
import ssl

import cluster as harness
import etcd
import users
from client import bearer
from etcd_grpc import Grpc, encode, path_of
from program import run
from relay import Relay
from stores import StoreClient, eventually

SECRET = "written-after-the-loss"
SERVED, UNKNOWN, DENIED, MISSING, OPEN, UNAVAILABLE = 200, 401, 403, 404, 409, 503
THROTTLED = 429  # after many unknown credentials from one address
DEADLINE_EXCEEDED = 4
STATUS_OF_CODE = {etcd.INVALID_ARGUMENT: UNKNOWN, etcd.UNAUTHENTICATED: UNKNOWN, etcd.RESOURCE_EXHAUSTED: THROTTLED,
                  etcd.PERMISSION_DENIED: DENIED, etcd.NOT_FOUND: MISSING, etcd.FAILED_PRECONDITION: OPEN,
                  etcd.UNAVAILABLE: UNAVAILABLE, DEADLINE_EXCEEDED: UNAVAILABLE}
SAME_STATUS = {201: SERVED, 504: UNAVAILABLE}


@dataclasses.dataclass
class Credential:
    token: str | None = None
    certificate: str | None = None  # its common name
    password: str | None = None
    cookie: dict[str, str] | None = None  # the header that renews its session
    store: str | None = None  # the one that its requests name


class Site:
    """Three nodes with TLS. They need no credentials until protect()."""

    def __init__(self, make_cluster, directory):
        self.certs = os.path.join(directory, "certs")
        self.make_certificate("127.0.0.1")
        # An election on a busy machine would fail a change, or let the lagging node lead.
        self.cluster = make_cluster(start=False, etcd=True, options=[
            "--election-timeout-ms", "1000",
            "--tls-cert", f"{self.certs}/127.0.0.1.crt", "--tls-key", f"{self.certs}/127.0.0.1.key",
            "--client-ca", f"{self.certs}/ca.crt"])
        self.relay = Relay(self.cluster)
        self.token = None  # of root
        self.node = self.cluster.nodes[0]  # where the administrator works
        self.contexts = {}

    def __enter__(self):
        for node in self.cluster.nodes:
            node.start()
        eventually(lambda: self.leader("default"), "there is a leader")
        eventually(lambda: users.outcome(self.etcd_admin().call, "RoleAdd", name="first") is None, "there are roles")
        return self

    def __exit__(self, *error):
        self.relay.__exit__(*error)

    def make_certificate(self, *arguments):
        made = run("certs", self.certs, *arguments)
        assert made.returncode == 0, made

    def files(self, certificate):
        """The key and the certificate, or nothing."""
        return [f"{self.certs}/clients/{certificate}.{ending}" for ending in ("key", "crt")] if certificate else []

    def tls(self, certificate=None):
        if certificate not in self.contexts:
            context = ssl.create_default_context(cafile=f"{self.certs}/ca.crt")
            if certificate:
                context.load_cert_chain(*reversed(self.files(certificate)))
            self.contexts[certificate] = context
        return self.contexts[certificate]

    def admin(self, store="default", node=None):
        return StoreClient(node or self.node, self.token, {"Cairn-Store": store}, tls=self.tls())

    def etcd_admin(self, store="default"):
        client = etcd.client(self.node, token=self.token, tls=self.tls())
        client.headers["Cairn-Store"] = store
        return client

    def sign_in(self, name, store="default"):
        return self.etcd_admin(store).call("Authenticate", name=name, password=users.password_of(name))["token"]

    def protect(self):
        admin = self.etcd_admin()
        if "root" not in admin.call("UserList").get("users", []):
            users.add_user(admin, "root", roles=["root"])
        admin.call("AuthEnable")
        self.token = self.sign_in("root")

    def leader(self, store):
        status = self.admin(store).request("GET", "/v1/cluster").json
        return status.get("leader") and self.cluster.node(status["leader"])

    def write(self, store, name, value):
        """Returns the index."""
        def written():
            answer = self.admin(store).put(name, value)
            assert answer.status in (200, 201, 503, 504), answer
            return answer.status < 300 and answer.json["index"]

        return eventually(written, f"store {store} takes a write")

    def choose_nodes(self, store, logged_in):
        """Returns the leader of `logged_in`, a node that is to miss its messages, and the third node.

        A tenant gets another leader than `default`, so that the lagging node stays current in one of the two.
        """
        first = eventually(lambda: self.leader("default"), "there is a leader")
        second, lagging = (node for node in self.cluster.nodes if node is not first)
        if store != "default":
            admin = self.admin(store, second)
            eventually(lambda: admin.request("POST", "/v1/cluster/leader", {"id": second.id}).status == 200,
                       "another node leads the store")
        return (first, lagging, second) if logged_in == "default" else (second, lagging, first)


class Prober:
    """The client with the credential, on one node. `name` is its user, and the value that it uses."""

    def __init__(self, site, node, credential, name, needs_leader=False):
        self.site, self.node, self.credential, self.name = site, node, credential, name
        files = [f"{site.certs}/ca.crt", *site.files(credential.certificate)]
        self.grpc = Grpc(node.etcd_port, token=credential.token, needs_leader=needs_leader,
                         tls=[pathlib.Path(path).read_bytes() for path in files])
        self.grpc.metadata += [("cairn-store", credential.store)] if credential.store else []
        self.headers = {"Cairn-Store": credential.store} if credential.store else {}
        self.opened = contextlib.ExitStack()
        self.opened.enter_context(self.grpc)

    def close(self):
        self.opened.close()

    def over_http(self, method, path, body, seconds):
        is_renewal = path == "/v1/session" and self.credential.cookie
        token, headers = (None, self.credential.cookie) if is_renewal else (self.credential.token, self.headers)
        tls = self.site.tls(self.credential.certificate)
        with contextlib.closing(StoreClient(self.node, token, headers, 30, tls)) as client:
            status = client.request(method, f"{path}?timeout={int(seconds * 1000)}ms", body).status
        return SAME_STATUS.get(status, status)

    def over_etcd(self, method, request, seconds):
        try:
            self.grpc.request(path_of(method), encode(method, request), seconds)
        except etcd.Error as error:
            return STATUS_OF_CODE.get(error.code, error.args)
        return SERVED

    def attempts(self, value, seconds):
        """Makes each request and sign-in at once. Returns {(what, API): outcome}."""
        path, credential = f"/v1/values/{self.name}", self.credential
        calls = {("read", "HTTP"): ("GET", path, None), ("read", "etcd"): ("Range", {"key": self.name}),
                 ("write", "HTTP"): ("PUT", f"{path}/own", {"value": value}),
                 ("write", "etcd"): ("Put", {"key": f"{self.name}/own", "value": value})}
        sign_in = {"name": self.name, "password": credential.password or credential.token}
        if credential.password:
            calls["sign-in", "HTTP"] = ("POST", "/v1/authenticate", sign_in)
            calls["sign-in", "etcd"] = ("Authenticate", sign_in)
        elif credential.token:
            calls["sign-in", "HTTP"] = ("POST", "/v1/session", None)
            calls["token as password", "etcd"] = ("Authenticate", sign_in)
        pending = {key: harness.in_background(functools.partial(self.over_http if key[1] == "HTTP" else self.over_etcd,
                                                                *call, seconds)) for key, call in calls.items()}
        return {key: finish() for key, finish in pending.items()}

    def http_stream(self, target, must_open):
        connection = http.client.HTTPSConnection(self.node.host, self.node.http_port, timeout=15 * harness.slowness,
                                                 context=self.site.tls(self.credential.certificate))
        self.opened.callback(connection.close)
        connection.request("GET", target, headers={**self.headers, **bearer(self.credential.token)})
        response = connection.getresponse() if must_open else None
        assert not must_open or (response.status == 200 and json.loads(response.readline())), response.read()

        def leaks():
            yield from (line for line in response or connection.getresponse() if SECRET.encode() in line)

        return leaks()

    def etcd_stream(self, index, must_open):
        stream = self.grpc.stream("Watch", {"create_request": {"key": self.name, "start_revision": index + 1}})
        self.opened.enter_context(stream)
        assert not must_open or not stream.receive().get("canceled")

        def leaks():
            with contextlib.suppress(etcd.Error):
                while (message := stream.receive()) and not message.get("canceled"):
                    if SECRET in str(message):
                        yield message

        return leaks()

    def streams(self, index, must_open):
        """Returns {kind: iterator}. Each yields the messages that show the secret, and ends with its stream."""
        return {"HTTP watch": self.http_stream(f"/v1/watch/{self.name}", must_open),
                "long poll": self.http_stream(f"/v1/values/{self.name}?after={index}&wait=60s", False),
                "etcd watch": self.etcd_stream(index, must_open)}
