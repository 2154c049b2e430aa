"""A cluster with the certificates and commands of `cairn certs`."""
import http.client
import os
import re
import ssl

import cluster as harness
from client import wait_until
from program import run


class Secure:
    """Nodes on addresses of this machine, started with the printed commands but on free ports."""

    def __init__(self, cluster, directory):
        self.cluster = cluster  # never started by itself
        self.directory = directory
        self.certs = os.path.join(directory, "certs")
        for node in cluster.nodes:
            node.host = f"127.0.0.{node.id}"
        made = run("certs", self.certs, *(node.host for node in cluster.nodes[:3]))
        assert made.returncode == 0 and not made.stderr, made
        self.start(self.serve_lines(made.stdout))
        self.token = self.read("admin.token")

    def read(self, name):
        with open(os.path.join(self.certs, name), encoding="ascii") as file:
            return file.read().strip()

    @staticmethod
    def serve_lines(text):
        return [line.strip() for line in text.splitlines() if line.startswith("  cairn serve ")]

    def start(self, lines):
        nodes = {node.host: node for node in self.cluster.nodes}
        ports = {"8080": "http_port", "7080": "raft_port"}
        started = []
        for line in lines:
            node = nodes[re.search(r"--http ([\d.]+)", line)[1]]
            own = re.sub(r"(127\.0\.0\.\d):(8080|7080)", lambda at: f"{at[1]}:{getattr(nodes[at[1]], ports[at[2]])}", line)
            node.run(["bash", "-c", f"cd {self.directory} && exec {own}"], self.environment())
            started.append(node)
        for node in started:
            wait_until(lambda n=node: self.ready(n), 15 * harness.slowness, f"node {node.id} is ready")

    def environment(self, **more):
        return harness.clean_environment(PATH=os.path.dirname(harness.binary) + ":" + os.environ["PATH"], **more)

    def connect(self, node):
        trust = ssl.create_default_context(cafile=os.path.join(self.certs, "ca.crt"))
        return http.client.HTTPSConnection(node.host, node.http_port, timeout=10 * harness.slowness, context=trust)

    def ready(self, node):
        assert node.running, node.log_tail()
        connection = self.connect(node)
        try:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        except ConnectionError:
            return False
        finally:
            connection.close()

    def endpoints(self, scheme="https://"):
        return ",".join(f"{scheme}{node.host}:{node.http_port}" for node in self.cluster.nodes if node.running)

    def cairn(self, *arguments, token=None, status=0, **more):
        """What the command prints: on standard output if it succeeds, else on standard error."""
        environment = {"CAIRN_ENDPOINT": self.endpoints(), "CAIRN_CA": os.path.join(self.certs, "ca.crt"),
                       "CAIRN_TOKEN": self.token if token is None else token, **more}
        ended = run(*arguments, environment=environment, timeout=20.0)
        assert ended.returncode == status, ended
        assert self.token not in ended.stdout + ended.stderr, "a secret was printed"
        return ended.stderr if status else ended.stdout
