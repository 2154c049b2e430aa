"""cairn store move."""
import datetime
import itertools
import os
import pathlib
import time

import cluster as harness
import stores
from cluster_backups import cairn, new_store, restore
from moves import SOURCE_SERVES, Clusters, is_restore, is_step
from stand_in import StandIn
from stores import Store, expect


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
        assert both.serving("shop") == [both.b] and "cairn store delete shop --context a --if-moved" in output, output
        assert stores.listed(stores.admin(both.b))["shop"]["max_bytes"] == 50_000_000
        with target.nodes[0].etcd_client() as client:
            assert client.get("held") == held and client.keep_alive(lease)["TTL"] == 600
        assert target.write("later", "x") > max(index for _, _, index in recorder.acknowledged)
        assert "moved store shop" in both.move("shop")
        assert "moved to 127.0.0.1" in both.run("store", "list", "--context", "a")

        assert "delete shop --context a --if-moved" in both.move("shop", source="b", target="a", status=1)
        both.run("store", "delete", "shop", "--context", "a")
        both.move("shop", source="b", target="a")
        recorder.check(source)
        assert both.serving("shop") == [both.a] and source.client().get("later").status == 200
        assert "warning: the store shop was moved" in both.run("store", "resume", "shop", "--force", "--context", "b")
        assert both.serving("shop") == [both.a, both.b]


def test_the_target_is_checked_first(make_cluster, directory):
    with Clusters(make_cluster, directory, target_options=["--max-data-bytes", "100KB"]) as both:
        def refused(name, text, **options):
            output = both.move(name, status=1, **options)
            assert text in output and SOURCE_SERVES in output, output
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
        assert "the copy differs" in both.move("shop", status=1) and both.serving("shop") == [both.a]
        assert "shop" not in stores.listed(stores.admin(both.b))

        def resume(_side, request):
            if is_restore(request):
                expect(stores.admin(both.a).request("PATCH", "/v1/stores/blog", {"suspended": False}), 200)

        new_store(both.a, "blog")
        both.stand_in_for, both.intervene = lambda side, request: None, resume
        assert SOURCE_SERVES in both.move("blog", status=1) and both.serving("blog") == [both.a]
        both.intervene = lambda side, request: None
        assert "deleting the copy of a cancelled move" in both.move("blog") and both.serving("blog") == [both.b]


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
        for stage, text, serving in (("leaving", SOURCE_SERVES, [both.a]), ("left", "the target has the store", []),
                                     ("arrived", "the target has the store", [both.b])):
            new_store(both.a, stage + "-1")
            both.intervene = lambda _side, request, s=stage: f'"{s}"'.encode() in request.body
            assert text in both.move(stage + "-1", f"--timeout={int(1000 * harness.slowness)}ms", status=6)
            assert both.serving(stage + "-1") == serving


def test_a_target_behind_a_load_balancer(make_cluster, directory):
    with Clusters(make_cluster, directory, 3) as both:
        source, nodes = new_store(both.a, "shop"), itertools.cycle(both.b.nodes)
        for name in "abc":
            source.write(name, "x" * 600_000)
        contents = source.contents()
        with StandIn(lambda request: both.pass_on(next(nodes), request)) as balancer:
            both.run("context", "add", "c", "--endpoint", f"127.0.0.1:{balancer.port}", "--token-file", both.b.token_path)
            both.move("shop", target="c")
        assert Store(both.b, "shop").contents() == contents


def test_a_failed_move_takes_back_only_its_own_suspension(make_cluster, directory):
    def fill_target(_side, request):
        if is_step("leaving")(request):
            other.write("large", "x" * 200_000)

    with Clusters(make_cluster, directory, target_options=["--max-data-bytes", "300KB"]) as both:
        other, source = new_store(both.b, "other"), new_store(both.a, "shop")
        for letter in "abcdef":
            source.write("large", letter * 200_000)
        both.intervene = fill_target
        output = both.move("shop", status=1)
        assert "about 1.1 MiB" in output and SOURCE_SERVES in output and both.serving("shop") == [both.a], output
        other.write("large", "")
        both.run("store", "suspend", "shop", "--context", "a")
        assert "cancelling" in both.move("shop", status=1) and both.serving("shop") == []
        assert "move" not in stores.listed(stores.admin(both.a))["shop"]


def test_an_interrupted_move_is_cancelled(make_cluster, directory):
    def interrupt(_side, request):
        if "/uploads/" in request.path:
            both.process.terminate()
            return both.process.wait()

    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.intervene = interrupt
        assert SOURCE_SERVES in both.move("shop", status=-15) and both.serving("shop") == [both.a]


def test_commands_on_the_wrong_side_or_late_change_nothing(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.kill_move("shop", is_restore)
        assert "only copy" in both.run("store", "delete", "shop", "--force", "--context", "a", status=1)
        both.kill_move("shop", is_step("left"))
        for context, side in (("a", both.a), ("b", both.b)):
            assert "stays suspended" in both.run("store", "resume", "shop", "--context", context, status=1)
            expect(stores.admin(side).request("PATCH", "/v1/stores/shop", {"suspended": False}), 409)
        step = {**stores.listed(stores.admin(both.a))["shop"]["move"], "stage": "cancelled"}
        clean_up = both.move("shop").splitlines()[-1].split()[1:]
        for side in (both.a, both.b):
            expect(stores.admin(side).request("PATCH", "/v1/stores/shop", {"move": step}), 409)
        both.run("store", "delete", "shop", "--context", "b", status=1)
        assert both.serving("shop") == [both.b]
        expect(Store(both.b, "shop").client().delete("name"), 200)
        assert "nothing was deleted" in both.run(*("b" if word == "a" else word for word in clean_up), status=1)
        both.run(*clean_up)
        both.move("shop", source="b", target="a")
        assert "nothing was deleted" in both.run(*clean_up, status=1)


def test_a_target_that_lacks_a_setting_is_refused(make_cluster, directory):
    source, target = stores.Certified(make_cluster, directory, 1, []), make_cluster(1).require_tokens()
    with Clusters(make_cluster, directory) as both:
        both.run("context", "add", "tls", "--endpoint", f"https://127.0.0.1:{source.cluster.nodes[0].http_port}",
                 "--ca", source.ca, "--token-file", f"{source.certs}/admin.token")
        both.run("context", "add", "plain", "--endpoint", f"127.0.0.1:{target.nodes[0].http_port}",
                 "--token-file", target.token_path)
        both.run("store", "create", "shop", "--context", "tls")
        output = both.move("shop", source="tls", target="plain", status=1)
        assert "--etcd, --client-ca, --max-value-bytes" in output and "suspending" not in output, output
        both.move("shop", "--force", source="tls", target="plain")


def test_what_an_operator_has_set_arrives(make_cluster, directory):
    def expiry(side):
        (token,) = Store(side, "shop").client().request("GET", "/v1/tokens").json["tokens"]
        return datetime.datetime.fromisoformat(token["expire"])

    with Clusters(make_cluster, directory) as both:
        for stage in ("before", "leaving", "arriving", "left"):
            new_store(both.a, stage).write("large", "x" * 2000)
            if stage != "before":
                both.kill_move(stage, is_step(stage))
            both.run("store", "suspend", stage, "--context", "a")
            both.run("store", "update", stage, "--max-bytes", "1KB", "--context", "a")
            assert "where it stays suspended" in both.move(stage) and both.serving(stage) == []
            both.run("store", "resume", stage, "--context", "b")
            assert both.serving(stage) == [both.b] and stores.listed(stores.admin(both.b))[stage]["max_bytes"] == 1000

        new_store(both.a, "shop", "--max-bytes", "1MB")
        both.run("token", "create", "brief", "--write", "", "--ttl", "1h", "--store", "shop", "--context", "a")
        before = expiry(both.a)
        both.kill_move("shop", is_step("leaving"))
        time.sleep(1)
        both.kill_move("shop", is_restore)
        both.run("store", "resume", "shop", "--force", "--context", "b")
        assert stores.listed(stores.admin(both.b))["shop"]["max_bytes"] == 1_000_000
        assert 0 <= (before - expiry(both.b)).total_seconds() < 60


def test_a_store_that_may_have_moved_is_guarded(make_cluster, directory):
    with Clusters(make_cluster, directory) as both:
        new_store(both.a, "shop")
        both.kill_move("shop", is_step("leaving"))
        cairn(both.a, "backup", f"{directory}/all", "--all-stores")
        both.move("shop")
        copy = restore(make_cluster, both.a, f"{directory}/all", "--keep-tokens")
        both.run("context", "add", "c", "--endpoint", f"127.0.0.1:{copy.nodes[0].http_port}",
                 "--token-file", both.a.token_path)
        for words in (["resume"], ["delete"], ["delete", "--force"], ["delete", "--if-moved"]):
            both.run("store", *words, "shop", "--context", "c", status=1)
        both.move("shop", "--force", source="c")
        both.run("store", "delete", "shop", "--context", "c")
        assert both.serving("shop") == [both.b]


def test_a_node_without_the_store_does_not_delete_it_during_a_move(make_cluster):
    cluster = make_cluster(3)
    cluster.wait_for_transactions()
    leader, blocked = cluster.leader(), cluster.followers()[0]
    pathlib.Path(blocked.data_dir, "stores").touch()  # so it can't create the store's directory
    expect(leader.client().request("POST", "/v1/stores", {"name": "shop"}), 201)
    step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
    expect(leader.client().request("PATCH", "/v1/stores/shop", {"move": step}), 200)
    assert blocked.client().request("DELETE", "/v1/stores/shop?force=true&timeout=2s").status in (503, 504)
    expect(leader.client().request("GET", "/v1/stores/shop"), 200)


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
        assert interrupt_each_step(both, lambda side, name: both.process.kill(), changes_or_copies) >= 8


@harness.long
def test_a_leader_is_killed_at_each_step(make_cluster, directory):
    def kill_leaders(_side, name):
        for cluster in (both.a, both.b):
            found = stores.listed(stores.admin(cluster))
            cluster.node(found.get(name, found["default"])["leader"] or 1).kill()

    with Clusters(make_cluster, directory, 3) as both:
        assert interrupt_each_step(both, kill_leaders, changes_or_copies) >= 8


test_a_leader_is_killed_at_each_step.deadline_seconds = 300
