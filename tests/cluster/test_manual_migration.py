"""Moving from etcd: cairn backup --from-etcd, and its page."""
import contextlib
import json
import os
import subprocess

import cluster as harness
import etcd
import manual
from client import wait_until
from etcd_programs import running
from test_backup import restore
from test_cli import run
from test_package import needs

EVERYTHING = etcd.prefix("")


def read_etcd(reference, file, **environment):
    return run("backup", file, "--from-etcd", f"http://{reference.etcd_address}", environment=environment, timeout=60.0)


def moved_cluster(make_cluster, file, size):
    cluster = make_cluster(size=size, start=False, etcd=True)
    for node in cluster.nodes:
        restore(file, node, "--initial-cluster", cluster.initial_cluster)
    return cluster.start()


def fill(source):
    """Returns a lease with two keys, and one without."""
    for first in range(0, 300, 100):  # several pages
        source.call("Txn", success=[{"request_put": {"key": f"/many/{first + i}", "value": "x"}} for i in range(100)])
    for key in (b"\0", b"\xff\xfe", b"/ends/with/", b"k" * 4096, b"/gone"):
        source.put(key, b"\0first")
        source.put(key, b"")
    source.call("DeleteRange", key="/gone")
    source.put("/large", os.urandom(1_400_000))
    tied, empty = source.grant(600), source.grant(700, ID=-5)
    source.put("/tied/1", "a", lease=tied)
    source.put("/tied/2", "b", lease=tied)
    return tied, empty


def test_keys_and_leases_move_with_their_revisions(make_cluster, directory):
    file = os.path.join(directory, "etcd.backup")
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as source:
        tied, empty = fill(source)
        before = source.call("Range", **EVERYTHING)
        read = read_etcd(reference, file)
    revision = before["header"]["revision"]
    assert (read.returncode, read.stderr) == (0, f"read {before['count']} keys and 2 leases at revision {revision}\n"), read
    assert os.listdir(directory) == ["etcd.backup"] and run("verify", file).returncode == 0

    cluster = moved_cluster(make_cluster, file, 3)
    with etcd.client(cluster.nodes[1]) as moved:
        after = moved.call("Range", **EVERYTHING)
        assert after["kvs"] == before["kvs"] and after["header"]["revision"] > revision
        assert "compacted" in etcd.error_of(moved.get, "/large", revision=revision).message
        with moved.watch(key="/large", start_revision=revision + 1) as old:
            assert old.receive()["compact_revision"] > revision
        assert (moved.keep_alive(tied)["TTL"], moved.keep_alive(empty)["TTL"]) == (600, 700)

        known = moved.get(b"\xff\xfe")
        with moved.watch(**EVERYTHING, start_revision=after["header"]["revision"] + 1) as watch:
            unchanged = {"key": known["key"], "target": "MOD", "mod_revision": known["mod_revision"]}
            assert moved.call("Txn", compare=[unchanged], success=[{"request_put": {"key": known["key"]}}])["succeeded"]
            moved.call("LeaseRevoke", ID=tied)
            put, *deleted = (event["kv"] for event in watch.events(3))
        assert (put["create_revision"], put["version"]) == (known["create_revision"], 3)
        assert [kv["key"] for kv in deleted] == [b"/tied/1", b"/tied/2"]


def test_what_cannot_move_leaves_the_file_alone(directory):
    file = os.path.join(directory, "etcd.backup")
    with open(file, "w", encoding="utf-8") as old:
        old.write("earlier")

    def fails(result, reason):
        assert result.returncode == 1 and reason in result.stderr and len(result.stderr.splitlines()) == 1, result
        with open(file, encoding="utf-8") as kept:
            assert (os.listdir(directory), kept.read()) == (["etcd.backup"], "earlier")

    with etcd.Reference("--bcrypt-cost", "4") as reference, etcd.Json(reference.etcd_port) as source:
        source.put("k" * 4097, "")
        fails(read_etcd(reference, file), 'the key "kkk')
        source.call("DeleteRange", key="k" * 4097)
        source.put("kept", "")
        fails(run("backup", file, "--endpoint", reference.etcd_address), "--from-etcd")
        fails(run("verify", os.path.join(reference.directory, "data/member/snap/db")), "--from-etcd")
        source.call("auth/user/add", name="root", password="secret")
        source.call("auth/user/grant", user="root", role="root")
        source.call("auth/enable")
        fails(read_etcd(reference, file), "ETCDCTL_USER")
        fails(read_etcd(reference, file, ETCDCTL_USER="root:wrong"), "authentication failed")
        read = read_etcd(reference, os.devnull, ETCDCTL_USER="root", ETCDCTL_PASSWORD="secret")
        assert read.returncode == 0 and "read 1 keys" in read.stderr, read
    fails(read_etcd(reference, file), "refused")


@contextlib.contextmanager
def api_server(store, directory):
    """Yields a function that sends it a request for config maps, and returns the status and the object."""
    port = harness.free_port()
    command = ["kube-apiserver", f"--etcd-servers=http://{store.etcd_address}", "--bind-address=127.0.0.1",
               "--advertise-address=127.0.0.1", f"--secure-port={port}", "--endpoint-reconciler-type=none",
               "--token-auth-file=users.csv", "--service-cluster-ip-range=10.96.0.0/24", "--service-account-key-file=sa.key",
               "--service-account-signing-key-file=sa.key", "--service-account-issuer=https://127.0.0.1",
               "--cert-dir=kube"]

    def request(method, path="", body=None):
        answer = subprocess.run(
            ["curl", "-s", "--noproxy", "*", "--cacert", "kube/apiserver.crt", "-X", method, "-w", "%{stderr}%{http_code}",
             "-H", "Authorization: Bearer secret", *(["--json", json.dumps(body)] if body else []),
             f"https://127.0.0.1:{port}/api/v1/namespaces/default/configmaps{path}"],
            cwd=directory, capture_output=True, text=True, check=False)
        return int(answer.stderr), json.loads(answer.stdout or "null")

    with running(command, directory) as output:
        wait_until(lambda: output() and request("POST", "?dryRun=All", {"metadata": {"name": "ready"}})[0] == 201,
                   90 * harness.slowness, "the API server works")
        yield request


@harness.long
def test_kubernetes_carries_on(make_cluster, directory):
    needs("kube-apiserver")
    file = os.path.join(directory, "etcd.backup")
    subprocess.run("openssl genrsa -out sa.key 2048 && echo secret,admin,1,system:masters > users.csv", shell=True,
                   cwd=directory, check=True, capture_output=True)
    with etcd.Reference() as reference:
        with api_server(reference, directory) as request:
            status, before = request("POST", body={"metadata": {"name": "a"}, "data": {"store": "etcd"}})
            assert status == 201, before
        assert read_etcd(reference, file).returncode == 0

    with api_server(moved_cluster(make_cluster, file, 3).nodes[0], directory) as request:
        assert request("GET")[1]["items"][0]["metadata"] == before["metadata"]
        status, after = request("PUT", "/a", {**before, "data": {"store": "cairn"}})
        assert status == 200, after
        assert int(after["metadata"]["resourceVersion"]) > int(before["metadata"]["resourceVersion"])
        assert request("PUT", "/a", before)[0] == 409


@manual.covers("etcd-migration.md")
def test_page(directory):
    ports = {old: harness.free_port() for old in ("7080", "8080", "2479")}
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as source:
        source.put("greeting", "hello")

        def with_ports(script):
            for old, new in {**ports, "2379": reference.etcd_port}.items():
                script = script.replace(f":{old} ", f":{new} ").replace(f":{old}\n", f":{new}\n")
            return script

        path = f"{os.path.dirname(harness.binary)}:{os.environ['PATH']}"
        with manual.Shell(directory, environment=harness.clean_environment(PATH=path)) as shell:
            manual.follow(manual.runnable("etcd-migration.md"), shell, with_ports)
    dumped = subprocess.check_output([harness.binary, "verify", os.path.join(directory, "etcd.backup")], text=True)
    assert "1 value" in dumped, dumped
