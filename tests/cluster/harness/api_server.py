"""A real kube-apiserver that uses a cluster with its tenant's client certificate."""
import contextlib
import json
import os
import pathlib
import re

import cluster as harness
import etcd
from etcd_programs import running
from kube_cluster import kubernetes_program
from stores import eventually

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
COMPLAINTS = re.compile("PrevKv=nil|consistency check failed|^panic|RequestWatchProgress feature is not supported", re.M)


class ApiServer:
    """`secure` is a stores.Certified, and `directory` has its `certs` and accounts.key. `options` override the defaults."""

    def __init__(self, secure, directory, name, *options):
        self.secure, self.directory, self.name, self.options = secure, directory, name, options
        self.port, self.token = harness.free_port(), os.urandom(16).hex()
        pathlib.Path(directory, f"{name}.csv").write_text(f"{self.token},admin,1,system:masters\n", encoding="ascii")

    @contextlib.contextmanager
    def serving(self):
        cert, key = self.secure.files(self.name)
        servers = ",".join(f"https://{node.etcd_address}" for node in self.secure.cluster.nodes)
        command = [
            kubernetes_program("kube-apiserver"),
            f"--etcd-servers={servers}", f"--etcd-cafile={self.secure.ca}", f"--etcd-certfile={cert}",
            f"--etcd-keyfile={key}", "--etcd-compaction-interval=5s", "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1", f"--secure-port={self.port}", "--endpoint-reconciler-type=none",
            "--tls-cert-file=certs/127.0.0.1.crt", "--tls-private-key-file=certs/127.0.0.1.key",
            f"--token-auth-file={self.name}.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
            "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
            f"--service-account-issuer=https://127.0.0.1:{self.port}", *self.options]
        with running(command, self.directory, KUBE_WATCHCACHE_CONSISTENCY_CHECKER="true") as output:
            eventually(lambda: output() is not None and self.request("GET", "/readyz")[0] == 200
                       and self.request("GET", "/api/v1/namespaces/default")[0] == 200, f"{self.name} is ready", 90)
            yield
            assert not COMPLAINTS.findall(output())

    def connect(self):
        client = etcd.Json(self.port, tls=self.secure.tls(), token=f"Bearer {self.token}")
        client.headers["Content-Type"] = "application/json"
        return client

    def request(self, method, path, body=None):
        with self.connect() as client:
            return client.request(method, path, body and json.dumps(body))

    def create(self, name):
        status, body = self.request("POST", CONFIG_MAPS, {"metadata": {"name": name}, "data": {"of": self.name}})
        assert status == 201, body

    def listing(self):
        status, body = self.request("GET", CONFIG_MAPS)
        assert status == 200, body
        return json.loads(body)

    def config_maps(self):
        return {item["metadata"]["name"]: item["data"]["of"] for item in self.listing()["items"]}

    @contextlib.contextmanager
    def watching(self):
        """Yields the response, which has a line for each later change."""
        version = self.listing()["metadata"]["resourceVersion"]
        with self.connect() as client:
            client.connection.request("GET", f"{CONFIG_MAPS}?watch=true&resourceVersion={version}", headers=client.headers)
            yield client.connection.getresponse()

    def is_compacted(self, revision):
        with etcd.Json(self.secure.cluster.nodes[0].etcd_port, tls=self.secure.tls(self.name)) as client:
            request = json.dumps(etcd.to_json({"key": "a", "revision": revision}))
            return b"compacted" in client.request("POST", "/v3/kv/range", request)[1]
