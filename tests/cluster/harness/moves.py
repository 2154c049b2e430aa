"""Two clusters between which `cairn store move` moves stores."""
import contextlib
import http.client
import subprocess

import cluster as harness
from stand_in import StandIn
from stores import Store, eventually

# What a failed move says if the store is where it was, and takes requests.
SOURCE_SERVES = "the source still has the store, and serves it"


class Clusters:
    """Two clusters with the contexts `a` and `b`. Their requests pass proxies, where `intervene` can act."""

    def __init__(self, make_cluster, directory, size=1, target_options=(), with_tokens="ab", source_options=()):
        self.a, self.b = make_cluster(size, source_options, etcd=True), make_cluster(size, target_options, etcd=True)
        self.environment = harness.clean_environment(XDG_CONFIG_HOME=directory)
        self.process, self.proxies = None, contextlib.ExitStack()
        self.intervene = lambda cluster, request: None  # after the node's response; True drops that
        self.stand_in_for = lambda cluster, request: None  # returns the body of a response
        for name, cluster in (("a", self.a), ("b", self.b)):
            cluster.wait_for_etcd()
            if name in with_tokens:
                cluster.require_tokens()
            proxies = [self.proxies.enter_context(StandIn(lambda request, n=node: self.pass_on(n, request)))
                       for node in cluster.nodes]
            self.run("context", "add", name, "--endpoint", ",".join(f"127.0.0.1:{proxy.port}" for proxy in proxies),
                     *(["--token-file", cluster.token_path] if cluster.token else []))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.proxies.close()

    def pass_on(self, node, request):
        connection = http.client.HTTPConnection(node.host, node.http_port, timeout=60)
        # The command or the node may have been killed.
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request(request.command, request.path, request.body or None, dict(request.headers))
            response = connection.getresponse()
            body = self.stand_in_for(node.cluster, request) or response.read()
            if not self.intervene(node.cluster, request):
                request.answer(response.status, body, headers=[("Cairn-Node", str(node.id))])

    def run(self, *words, status=0):
        """Returns all that the command prints."""
        with subprocess.Popen([harness.binary, *words], env=self.environment, text=True, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as self.process:
            output = self.process.communicate()[0]
        assert status in (None, self.process.returncode), (self.process.returncode, output)
        return output

    def move(self, name, *more, source="a", target="b", status=0):
        return self.run("store", "move", name, "--context", source, "--to-context", target, *more, status=status)

    def kill_move(self, name, is_last):
        """Kills the command when a node has executed the request that `is_last`."""
        self.intervene = lambda side, request: is_last(request) and not self.process.kill()
        self.move(name, status=-9)
        self.intervene = lambda side, request: None

    def serving(self, name):
        def serves(cluster):
            answer = Store(cluster, name).client().get("name")
            return (answer.status in (200, 404) or answer.json["reason"] == "store_suspended") and answer

        return [side for side in (self.a, self.b) if eventually(lambda s=side: serves(s), "a node responds").status == 200]


def is_restore(request):
    return request.command == "POST" and b'"upload"' in request.body


def is_step(stage):
    return lambda request: f'"{stage}"'.encode() in request.body
