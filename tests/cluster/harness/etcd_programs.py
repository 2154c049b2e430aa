"""What the tests with real clients of etcd share: a secure cluster, the loss of its leader, and Go's library."""
import contextlib
import os
import ssl
import subprocess
import tempfile

import cluster as harness
import etcd
from client import wait_until
from program import MissingTool, needs, run

GO_PATH = "/usr/share/gocode"


def go_environment():
    """For building with Debian's copy of etcd's client, without a network."""
    needs("go")
    if not os.path.isdir(f"{GO_PATH}/src/go.etcd.io/etcd"):
        raise MissingTool("golang-etcd-server-dev is not installed")
    return {"GO111MODULE": "off", "GOPATH": GO_PATH, "CGO_ENABLED": "0", "GOTOOLCHAIN": "local"}


def with_go_imports(source):
    """The client of etcd 3.4 has another path."""
    is_old = os.path.isdir(f"{GO_PATH}/src/go.etcd.io/etcd/clientv3")
    return source.replace("etcd/client/v3", "etcd/clientv3") if is_old else source


class Secure:
    """Three nodes with TLS and tokens. The client certificate `cert` may write all names."""

    def __init__(self, make_cluster, directory):
        certs = os.path.join(directory, "certs")
        for arguments in (["127.0.0.1"], ["--client", "app"]):
            made = run("certs", certs, *arguments)
            assert made.returncode == 0, made
        self.ca, self.cert, self.key = f"{certs}/ca.crt", f"{certs}/clients/app.crt", f"{certs}/clients/app.key"
        self.cluster = make_cluster(start=False, etcd=True, options=[
            "--tls-cert", f"{certs}/127.0.0.1.crt", "--tls-key", f"{certs}/127.0.0.1.key", "--client-ca", self.ca,
            "--admin-token-file", f"{certs}/admin.token"])
        self.nodes = self.cluster.nodes
        self.urls = ",".join(f"https://{node.etcd_address}" for node in self.nodes)
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.tls.load_cert_chain(self.cert, self.key)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            self.wait_healthy(node)
        made = run("token", "create", "app", "--certificate", "app", "--write", "", "--token-file", f"{certs}/admin.token",
                   "--ca", self.ca, "--endpoint", f"https://127.0.0.1:{self.nodes[0].http_port}")
        assert made.returncode == 0, made
        self.token = made.stdout.strip()

    def client(self, node):
        return etcd.Json(node.etcd_port, tls=self.tls)

    def wait_healthy(self, node):
        with self.client(node) as client:
            wait_until(lambda: client.request("GET", "/health")[0] == 200, 20 * harness.slowness, "a node is healthy")

    def leader(self):
        with self.client(next(node for node in self.nodes if node.running)) as client:
            known = wait_until(lambda: client.call("Status").get("leader"), 20 * harness.slowness, "there is a leader")
        return self.cluster.node(known)

    @contextlib.contextmanager
    def leader_killed(self):
        """The others have a new leader when the block begins. The node is back when the block has ended."""
        leader = self.leader()
        leader.kill()
        wait_until(lambda: self.leader() is not leader, 20 * harness.slowness, "another node leads")
        yield
        leader.start()
        self.wait_healthy(leader)


@contextlib.contextmanager
def running(command, directory, **variables):
    """A program in the background, without this user's proxies and settings. Yields a function that returns its output."""
    with tempfile.NamedTemporaryFile(dir=directory) as log:
        def output():
            with open(log.name, encoding="utf-8", errors="replace") as file:
                return file.read()

        def checked_output():
            assert process.poll() is None, f"{command[0]} ended with {process.returncode}"
            return output()

        process = subprocess.Popen(harness.dying_with_parent(command), cwd=directory, stdin=subprocess.DEVNULL, stdout=log,
                                   stderr=log, env={"PATH": os.environ["PATH"], "HOME": directory, **variables})
        try:
            yield checked_output
        except BaseException:
            print(f"    --- {command[0]}\n{output()[-4000:]}")
            raise
        finally:
            process.kill()
            process.wait()
