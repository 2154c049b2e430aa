"""cairn store suspend and resume."""
import contextlib
import os
import pathlib
import subprocess
import time

import cluster as harness
import etcd
import stores
import transports
from cluster_backups import cairn, environment_of, following, listed, new_store, now, restore, wait_saved
from etcd import UNAVAILABLE
from etcd_grpc import Grpc
from stores import Store, eventually, expect


def new_tenant(cluster, *options):
    return new_store(cluster, f"s{os.urandom(4).hex()}", *options).with_token()


def caller(node):
    return transports.Caller(node, node.cluster.token, "127.0.0.1")


def check_suspended(store):
    for node in store.nodes:
        eventually(lambda n=node: n.client().get("name").json.get("reason") == "store_suspended", "the store is suspended")
        expect(node.client().put("name", "changed"), 503, "store_suspended")


def test_every_transport_is_refused(token_cluster):
    store = new_tenant(token_cluster)
    cairn(token_cluster, "store", "suspend", store.name)
    for node in store.nodes:
        for kind in transports.WRITERS:
            with contextlib.closing(kind(caller(node))) as writer:
                writer.send("name", "changed")
                answer = writer.answer()
                assert (answer.status, answer.reason, answer.outcome) == (503, "store_suspended", "not_applied"), kind
        for path in ("values/name", "values/name?consistency=local", "values", "history/name", "changes", "usage"):
            expect(node.client().request("GET", f"/v1/{path}"), 503, "store_suspended")
        assert stores.refusal_of(node, "/v1/watch/name") == 503
        for kind in (etcd.Json, Grpc):
            with node.etcd_client(kind) as client:
                for error in (etcd.error_of(client.get, "name"), etcd.error_of(client.put, "name", "changed"),
                              etcd.error_of(client.grant, 60), etcd.error_of(client.keep_alive, 1),
                              etcd.error_of(client.watch, key="name")):
                    assert error.code == UNAVAILABLE and "suspended" in error.message, error
    assert cairn(token_cluster, "store", "resume", store.name).stderr == ""
    assert store.contents() == {"name": store.name}


def test_streams_end(token_cluster):
    store = new_tenant(token_cluster)
    node, index = store.followers()[0], store.write("a", "1")
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(contextlib.closing(kind(caller(node)))) for kind in transports.READERS]
        for reader in readers:
            reader.follow("a", index)
        clients = [stack.enter_context(node.etcd_client(kind)) for kind in (etcd.Json, Grpc)]
        watches = [stack.enter_context(client.watch(key="a")) for client in clients]
        clients[0].call("lock/lock", name="bG9jaw==", lease=clients[0].grant(60))
        waiter = stack.enter_context(node.etcd_client())
        lease = waiter.grant(60)
        waited = harness.in_background(lambda: etcd.error_of(waiter.call, "lock/lock", name="bG9jaw==", lease=lease))
        eventually(lambda: len(clients[0].values("lock")) == 2, "the second client waits for the lock")
        cairn(token_cluster, "store", "suspend", store.name)
        for reader in readers:
            answer = reader.answer()
            assert answer.status == transports.ENDED or answer.reason == "store_suspended", (reader, answer)
        assert [etcd.error_of(watch.receive).code for watch in watches] + [waited().code] == [UNAVAILABLE] * 3


@contextlib.contextmanager
def running(store, path, *arguments):
    """Yields two functions, which return the command's stdout and the lines of its stderr."""
    out, err = path.with_suffix(".out"), path.with_suffix(".err")
    with out.open("w") as stdout, err.open("w") as stderr, subprocess.Popen(
            harness.dying_with_parent([harness.binary, *arguments]), env=environment_of(store, store.token),
            stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr) as process:
        try:
            yield out.read_text, lambda: err.read_text().splitlines()
        finally:
            process.terminate()


def test_commands_say_once_why_they_wait(token_cluster, directory):
    store = new_tenant(token_cluster)
    store.write("app/a", "first")
    commands = (("watch", "app/a"), ("watch", "app/a", "--exec", "cat"),
                ("run", "app/", "--restart", "--timeout", "2m", "--", "sh", "-c", "echo $A; exec sleep 600"),
                ("lock", "lock", "--wait", "2m", "--", "echo", "first"), ("elect", "leader", "me", "--", "echo", "first"))
    cairn(token_cluster, "store", "suspend", store.name)
    check_suspended(store)

    def resume(outputs, times, value):
        def reports():
            return {sum("waiting for the store: The store is suspended" in line for line in err()) for _, err in outputs}

        eventually(lambda: reports() == {times}, "each command says why it waits")
        cairn(token_cluster, "store", "resume", store.name)
        store.write("app/a", value)
        eventually(lambda: all(value in out() for out, _ in outputs), "each command continues")
        assert reports() == {times} and not any("suspended" in out() for out, _ in outputs)

    with contextlib.ExitStack() as stack:
        started = [stack.enter_context(running(store, pathlib.Path(directory, str(number)), *command))
                   for number, command in enumerate(commands)]
        resume(started, 1, "first")
        cairn(token_cluster, "store", "suspend", store.name)
        resume(started[:3], 2, "second")


def test_status_shows_it_without_a_problem(token_cluster):
    store = new_tenant(token_cluster, "--max-bytes", "10KB")
    store.write("large", "x" * 8500)
    assert "problem" in cairn(token_cluster, "status").stdout
    cairn(token_cluster, "store", "suspend", store.name)
    check_suspended(store)
    shown = cairn(token_cluster, "status").stdout
    assert "problem" not in shown and any(store.name in row and "suspended" in row for row in shown.splitlines()), shown
    assert "suspended" in cairn(token_cluster, "status", token=store.token, status=None).stdout
    assert all(node.ready() for node in token_cluster.nodes)
    metrics = stores.admin(token_cluster).request("GET", "/metrics").body.decode()
    assert f'cairn_store_suspended{{store="{store.name}"}} 1' in metrics and "\ncairn_fullest_quota_ratio 0\n" in metrics
    assert "\ncairn_failed_reads_total 0\n" in metrics


def test_refusals(token_cluster):
    store = new_tenant(token_cluster)
    assert "can't be suspended" in cairn(token_cluster, "store", "suspend", "default", status=1).stderr
    for verb in ("suspend", "resume"):
        assert "does not exist" in cairn(token_cluster, "store", verb, "missing", status=3).stderr
        assert "administrators" in cairn(token_cluster, "store", verb, store.name, token=store.token, status=1).stderr
    admin, path = stores.admin(token_cluster), f"/v1/stores/{store.name}"
    for body in ({"suspended": "yes"}, {"suspended": True, "max_bytes": 5}, {"move": 1}, {"move": {"stage": "left"}}):
        expect(admin.request("PATCH", path, body), 400)
    step = {"stage": "left", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
    expect(admin.request("PATCH", path, {"move": step}), 409)
    assert store.contents() == {"name": store.name}


def test_leases_outlast_it(token_cluster):
    store, ttl_s = new_tenant(token_cluster), int(2 * harness.slowness)
    with store.nodes[0].etcd_client() as client:
        client.put("held", "x", lease=client.grant(ttl_s))
        store.client().put("brief", "x", ttl=f"{ttl_s}s")
        cairn(token_cluster, "store", "suspend", store.name)
        time.sleep(ttl_s + 0.5)
        check_suspended(store)
        assert listed(token_cluster.nodes[0], "values")[store.name] >= 3
        cairn(token_cluster, "store", "resume", store.name)
        assert client.get("held") and store.client().get("brief").status == 404
        eventually(lambda: client.get("held") is None, "the lease expires")


def test_it_survives_restarts_and_restores(make_cluster, directory):
    cluster = make_cluster(1)
    cluster.wait_for_transactions()
    node, path, file = cluster.nodes[0], pathlib.Path(directory, "all"), pathlib.Path(directory, "one")
    early, late, _ = (new_store(cluster, name) for name in ("early", "late", "resumed"))
    cairn(cluster, "store", "suspend", "early")
    step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
    expect(node.client().request("PATCH", "/v1/stores/resumed", {"move": step}), 200)
    with following(cluster, path, "--all-stores"):
        wait_saved(cluster)
        before = now()
        cairn(cluster, "store", "suspend", "late")
        cairn(cluster, "store", "resume", "resumed")
    cairn(cluster, "verify", path)
    for options, expected in (((), {"early", "late"}), (("--to", before), {"early", "resumed"})):
        copy = restore(make_cluster, cluster, path, *options)
        assert {name for name, state in listed(copy.nodes[0], "suspended").items() if state is True} == expected
        cairn(copy, "store", "resume", "early")
        assert Store(copy, "early").contents() == {"name": "early"}
    assert "may have been moved" in cairn(copy, "store", "resume", "resumed", status=1).stderr

    cairn(cluster, "backup", file, "--store", "early")
    assert "stays suspended" in cairn(cluster, "store", "restore", "early", file, "--replace").stdout
    cairn(cluster, "store", "restore", "copy", file)
    assert Store(cluster, "copy").contents() == {"name": "early"}
    expect(restore(make_cluster, cluster, file, "--drop-tokens").nodes[0].client().get("name"), 200)
    node.kill()
    cluster.start()
    check_suspended(early)
    check_suspended(late)
