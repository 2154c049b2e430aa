"""Kamaji keeps the control planes of all tenants in one etcd, each under a prefix that only its user may use.

These are the calls of its internal/datastore/etcd.go and deploy/etcd/Makefile, and its options for kube-apiserver.
"""
import contextlib
import subprocess

import cluster as harness
import conda_forge
import etcd
from api_server import ApiServer
from client import wait_until
from etcd_snapshots import cairn, execute
from kube_cluster import kubernetes_program
from stores import Certified

TENANTS = ("default_red", "default_red2")  # the first is a prefix of the second


class DataStore(Certified):
    """Three nodes without any token. The certificate `root` administers them."""

    def __init__(self, make_cluster, directory):  # pylint: disable=super-init-not-called
        self.certs = f"{directory}/certs"
        for arguments in (["127.0.0.1"], *(["--client", name] for name in ("root", *TENANTS))):
            cairn("certs", self.certs, *arguments)
        self.ca = f"{self.certs}/ca.crt"
        self.cluster = make_cluster(3, start=False, etcd=True, options=[
            "--tls-cert", f"{self.certs}/127.0.0.1.crt", "--tls-key", f"{self.certs}/127.0.0.1.key", "--client-ca", self.ca,
            "--require-client-cert"])
        for node in self.cluster.nodes:
            node.start()
        for number in range(3):
            with self.client("root", number) as client:
                wait_until(lambda c=client: c.request("GET", "/health")[0] == 200, 20 * harness.slowness, "a node serves")
        cert, key = self.files("root")
        for command in ("user add --no-password=true root", "role add root", "user grant-role root root", "auth enable"):
            execute(etcd.program("etcdctl"), f"--endpoints=https://{self.cluster.nodes[0].etcd_address}",
                    f"--cacert={self.ca}", f"--cert={cert}", f"--key={key}", "--dial-timeout=30s", *command.split())

    def client(self, name, number=0):
        return etcd.Json(self.cluster.nodes[number].etcd_port, tls=self.tls(name))


def check_is_unknown(root, name):
    """Kamaji compares both the code and the text."""
    for kind, request in (("user", {"name": name}), ("role", {"role": name})):
        error = etcd.error_of(root.call, f"auth/{kind}/get", **request)
        assert (error.code, error.message) == (etcd.FAILED_PRECONDITION, f"etcdserver: {kind} name not found")


def add_tenant(root, name):
    assert root.call("auth/status")["enabled"]
    check_is_unknown(root, name)
    root.call("auth/user/add", name=name, password="Kamaji sends one anyway", options={"no_password": True})
    root.call("auth/role/add", name=name)
    permission = {"permType": "READWRITE", **etcd.prefix(f"/{name}/")}
    root.call("auth/role/grant", name=name, perm=permission)
    root.call("auth/user/grant", user=name, role=name)
    assert root.call("auth/role/get", role=name)["perm"] == [permission]
    assert root.call("auth/user/get", name=name)["roles"] == [name]


def remove_tenant(root, name):
    root.call("auth/role/delete", role=name)
    assert root.call("DeleteRange", **etcd.prefix(f"/{name}/"))["deleted"] > 0
    assert not root.call("auth/user/get", name=name).get("roles")
    root.call("auth/user/delete", name=name)
    check_is_unknown(root, name)


def check_isolation(store, own, other):
    with store.client(own, 1) as client:
        assert f"/{own}/configmaps/default/same".encode() in client.values(f"/{own}/")
        for method, request in (("Range", etcd.prefix(f"/{other}/")), ("Range", etcd.prefix("/")),
                                ("Range", {"key": f"/{other}/configmaps/default/same"}), ("Put", {"key": f"/{other}/a"}),
                                ("DeleteRange", etcd.prefix(f"/{other}/")),
                                ("auth/user/grant", {"user": own, "role": other})):
            assert etcd.error_of(client.call, method, **request).code == etcd.PERMISSION_DENIED, (method, request)
        with client.stream("Watch", {"create_request": etcd.prefix(f"/{other}/")}) as stream:
            assert "permission denied" in stream.receive()["cancel_reason"]


@harness.nightly("kubernetes")
def test_tenants_of_kamaji(make_cluster, directory):
    kubernetes_program("kube-apiserver")
    subprocess.run(["openssl", "genrsa", "-out", "accounts.key", "2048"], cwd=directory, check=True, capture_output=True)
    store = DataStore(make_cluster, directory)
    with store.client(None) as client, contextlib.suppress(OSError):
        assert not client.request("POST", "/v3/auth/status", "{}"), "a client without a certificate got a response"
    with store.client("root") as root:
        for name in TENANTS:
            add_tenant(root, name)
    leaving, staying = (ApiServer(store, directory, name, f"--etcd-prefix=/{name}", "--etcd-compaction-interval=0")
                        for name in TENANTS)
    with staying.serving():
        with leaving.serving():
            for server in (leaving, staying):
                server.create("same")
                event = {"metadata": {"name": "leased"}, "involvedObject": {"namespace": "default"}}
                assert server.request("POST", "/api/v1/namespaces/default/events", event)[0] == 201
            for server, other in ((leaving, staying), (staying, leaving)):
                assert server.config_maps() == {"same": server.name}
                check_isolation(store, server.name, other.name)
        with staying.watching() as watch, store.client("root", 2) as root:
            remove_tenant(root, leaving.name)
            staying.create("later")
            assert b'"later"' in watch.readline()
            assert all(key.startswith(f"/{staying.name}/".encode()) for key in root.values("/", keys_only=True))
        assert staying.config_maps() == dict.fromkeys(("same", "later"), staying.name)
    with store.client(leaving.name) as client:
        assert etcd.error_of(client.put, f"/{leaving.name}/a", "").code in (etcd.PERMISSION_DENIED, etcd.UNAUTHENTICATED)


test_tenants_of_kamaji.deadline_seconds = 400 + conda_forge.INSTALL_TIMEOUT_S
