"""cairn store move."""
import contextlib
import http.client
import itertools
import os
import subprocess

import cluster as harness
import stores
from cluster_backups import new_store
from stand_in import StandIn
from stores import Store, eventually, expect


class Clusters:
    """Two clusters with the contexts `a` and `b`. Their requests pass proxies, where `intervene` can act."""

    def __init__(self, make_cluster, directory, size=1, target_options=(), with_tokens="ab"):
        self.a, self.b = make_cluster(size, etcd=True), make_cluster(size, target_options, etcd=True)
        self.environment = harness.clean_environment(XDG_CONFIG_HOME=directory)
        self.process, self.proxies = None, contextlib.ExitStack()
        self.intervene = lambda cluster, request: None  # after the node's response; True drops that
        self.stand_in_for = lambda cluster, request: None  # returns the body of a response
        for name, cluster in (("a", self.a), ("b", self.b)):
            cluster.wait_for_etcd()
            if name in with_tokens:
                cluster.require_tokens()
            proxies = [self.proxies.enter_context(StandIn(lambda request, n=node: self._pass_on(n, request)))
                       for node in cluster.nodes]
            self.run("context", "add", name, "--endpoint", ",".join(f"127.0.0.1:{proxy.port}" for proxy in proxies),
                     *(["--token-file", cluster.token_path] if cluster.token else []))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.proxies.close()

    def _pass_on(self, node, request):
        connection = http.client.HTTPConnection(node.host, node.http_port, timeout=60)
        # The command or the node may have been killed.
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request(request.command, request.path, request.body or None, dict(request.headers))
            response = connection.getresponse()
            body = self.stand_in_for(node.cluster, request) or response.read()
            if not self.intervene(node.cluster, request):
                request.answer(response.status, body)

    def run(self, *words, status=0):
        """Returns all that the command prints."""
        with subprocess.Popen([harness.binary, *words], env=self.environment, text=True, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as self.process:
            output = self.process.communicate()[0]
        assert status in (None, self.process.returncode), (self.process.returncode, output)
        return output

    def move(self, name, *more, source="a", target="b", status=0):
        return self.run("store", "move", name, "--context", source, "--to-context", target, *more, status=status)

    def serving(self, name):
        def serves(cluster):
            answer = Store(cluster, name).client().get("name")
            return (answer.status in (200, 404) or answer.json["reason"] == "store_suspended") and answer

        return [side for side in (self.a, self.b) if eventually(lambda s=side: serves(s), "a node responds").status == 200]


def is_restore(request):
    return request.command == "POST" and b'"upload"' in request.body


@harness.quick
def test_a_store_moves_under_writes_and_back(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        source = new_store(both.a, "shop", "--max-bytes", "50MB").with_token()
        with source.nodes[0].etcd_client() as client:
            lease = client.grant(600)
            client.put("held", "x", lease=lease)
            held = client.get("held")
        writers = harness.Writers(source, "w", 3)
        writers.wait_for(50)
        output = both.move("shop")
        target, recorder = Store(both.b, "shop", source.token), writers.stop()
        recorder.check(target)
        assert both.serving("shop") == [both.b] and "cairn store delete shop --force --context a" in output, output
        assert stores.listed(stores.admin(both.b))["shop"]["max_bytes"] == 50_000_000
        with target.nodes[0].etcd_client() as client:
            assert client.get("held") == held and client.keep_alive(lease)["TTL"] == 600
        assert target.write("later", "x") > max(index for _, _, index in recorder.acknowledged)
        assert "moved store shop" in both.move("shop")
        assert "moved to 127.0.0.1" in both.run("store", "list", "--context", "a")

        assert "delete shop --force --context a" in both.move("shop", source="b", target="a", status=1)
        source.delete()
        both.move("shop", source="b", target="a")
        recorder.check(source)
        assert both.serving("shop") == [both.a] and source.client().get("later").status == 200
        assert "warning: the store shop was moved" in both.run("store", "resume", "shop", "--context", "b")


def test_the_target_is_checked_first(make_cluster, directory):
    with Clusters(make_cluster, directory, target_options=["--max-data-bytes", "100KB"]) as both:
        def refused(name, text, **options):
            output = both.move(name, status=1, **options)
            assert text in output and "the source still has the store, and serves it" in output, output
            assert not any("suspended" in store for store in stores.listed(stores.admin(both.a)).values())

        shop, other = new_store(both.a, "shop"), new_store(both.b, "taken")
        new_store(both.a, "taken")
        new_store(both.a, "large").write("large", "x" * 200_000)
        refused("default", "can't be suspended")
        refused("shop", "choose another", target="a")
        refused("taken", "already has another store")
        refused("large", "is free")
        for store in (shop, other):
            token = {"name": "kube", "certificate": "kube", "grants": [{"access": "admin"}]}
            expect(store.client().request("POST", "/v1/tokens", token), 201)
        refused("shop", "store taken already has the certificate kube")
        assert "does not exist" in both.move("missing", status=3) and "nowhere" in both.move("a", target="nowhere", status=2)
        both.stand_in_for = lambda side, request: side is both.b and request.path.startswith("/v1/cluster?") and {
            **side.nodes[0].status(), "cluster_version": 20}
        refused("shop", "the target needs cluster version")
        both.stand_in_for = lambda side, request: None
        both.environment["TMPDIR"] = os.path.join(directory, "missing")
        refused("shop", "TMPDIR")
        with open(both.b.token_path, "w", encoding="ascii") as file:
            file.write(other.with_token().token)
        refused("shop", "administrators")


def test_a_target_without_tokens_is_refused(make_cluster, directory):
    with Clusters(make_cluster, directory, with_tokens="a") as both:
        new_store(both.a, "shop")
        assert "anybody could use" in both.move("shop", status=1) and both.serving("shop") == [both.a]


def test_a_wrong_copy_never_serves(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        store = new_store(both.a, "shop")
        for name in "abc":  # the comparison takes several steps
            store.write(name, "x" * 600_000)
        stale = store.backup()
        store.write("name", "changed")
        both.stand_in_for = lambda side, request: "/backup" in request.path and stale
        assert "the copy differs" in both.move("shop", status=1) and both.serving("shop") == []
        assert "only copy" in both.run("store", "delete", "shop", "--force", "--context", "a", status=1)

        def resume(_side, request):
            if is_restore(request):
                expect(stores.admin(both.a).request("PATCH", "/v1/stores/blog", {"suspended": False}), 200)

        new_store(both.a, "blog")
        both.stand_in_for, both.intervene = lambda side, request: None, resume
        assert "and serves it" in both.move("blog", status=1) and both.serving("blog") == [both.a]
        assert "earlier move" in both.move("blog", status=1)


def test_the_loser_of_two_moves_names_the_winner(make_cluster, directory):
    def overtake(_side, request):
        if b"dry_run" in request.body:
            step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "third:8080"}
            expect(stores.admin(both.a).request("PATCH", "/v1/stores/shop", {"move": step}), 200)

    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.intervene = overtake
        output = both.move("shop", status=1)
        assert "third:8080" in output and "store resume" not in output, output


def test_errors_say_which_side_has_the_store(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        for stage, text, serving in (("leaving", "the source still has", []), ("left", "the source still has", []),
                                     ("arrived", "the target has the store", [both.b])):
            new_store(both.a, stage + "-1")
            both.intervene = lambda _side, request, s=stage: f'"{s}"'.encode() in request.body
            assert text in both.move(stage + "-1", f"--timeout={int(1000 * harness.slowness)}ms", status=6)
            assert both.serving(stage + "-1") == serving


def interrupt_each_step(both, interrupt, counts):
    """Moves one store for each request that `counts`, and calls `interrupt` instead of passing its response on."""
    for step in itertools.count():
        store, seen = new_store(both.a, f"s{step}", "--max-bytes", "50MB").with_token(), itertools.count()
        both.intervene = lambda side, request: counts(request) and next(seen) == step and not interrupt(side, store.name)
        writers = harness.Writers(store, "w", 1)
        writers.wait_for(3)
        both.move(store.name, status=None)
        both.intervene = lambda side, request: None
        assert len(both.serving(store.name)) <= 1
        both.move(store.name)
        recorder = writers.stop()
        for cluster in (both.a, both.b):
            for node in cluster.nodes:
                if not node.running:
                    node.start()
            cluster.wait_ready()
        assert both.serving(store.name) == [both.b]
        recorder.check(Store(both.b, store.name, store.token))
        assert stores.listed(stores.admin(both.b))[store.name]["max_bytes"] == 50_000_000
        Store(both.b, store.name).delete()
        if next(seen) <= step:
            return step


def changes_or_copies(request):
    return request.command != "GET" or "/backup" in request.path or "details" in request.path


def test_a_killed_command_continues(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        assert interrupt_each_step(both, lambda side, name: both.process.kill(), changes_or_copies) >= 9


@harness.long
def test_a_leader_is_killed_at_each_step(make_cluster, directory):
    def kill_leaders(_side, name):
        for cluster in (both.a, both.b):
            found = stores.listed(stores.admin(cluster))
            cluster.node(found.get(name, found["default"])["leader"] or 1).kill()

    with Clusters(make_cluster, directory, 3) as both:
        assert interrupt_each_step(both, kill_leaders, changes_or_copies) >= 9


test_a_leader_is_killed_at_each_step.deadline_seconds = 300
