"""Moving from etcd and back: cairn backup --from-etcd, Kubernetes, and the page about both."""
import contextlib
import json
import os
import subprocess

import cluster as harness
import etcd
import etcd_snapshots
import manual
import stores
from backups import restore
from client import wait_until
from etcd_programs import running
from kube_cluster import kubernetes_program
from program import run

EVERYTHING = etcd.prefix("")
MAPS, EVENTS = "namespaces/default/configmaps", "namespaces/default/events"
EVENT_TTL_S = 10


def read_etcd(reference, file, *options, **environment):
    return run("backup", file, "--from-etcd", f"http://{reference.etcd_address}", *options, environment=environment,
               timeout=60.0)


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
        source.call("auth/user/add", name="root", password="secret")
        source.call("auth/user/grant", user="root", role="root")
        source.call("auth/enable")
        fails(read_etcd(reference, file), "ETCDCTL_USER")
        fails(read_etcd(reference, file, ETCDCTL_USER="root:wrong"), "authentication failed")
        fails(read_etcd(reference, file, ETCDCTL_USER="root:secret"), "--allow-open")
        read = read_etcd(reference, os.devnull, "--allow-open", ETCDCTL_USER="root", ETCDCTL_PASSWORD="secret")
        assert read.returncode == 0 and "read 1 keys" in read.stderr, read
    fails(read_etcd(reference, file), "refused")


@contextlib.contextmanager
def api_server(directory, *storage_options):
    """Yields a function that sends it a request for a path after /api/v1/, and returns the status and the object."""
    port = harness.free_port()
    command = [kubernetes_program("kube-apiserver"), *storage_options, "--bind-address=127.0.0.1",
               "--advertise-address=127.0.0.1", f"--secure-port={port}", "--endpoint-reconciler-type=none",
               "--token-auth-file=users.csv", "--service-cluster-ip-range=10.96.0.0/24", "--service-account-key-file=sa.key",
               "--service-account-signing-key-file=sa.key", "--service-account-issuer=https://127.0.0.1",
               "--cert-dir=kube", f"--event-ttl={int(EVENT_TTL_S * harness.slowness)}s"]

    def request(method, path, body=None):
        answer = subprocess.run(
            ["curl", "-s", "--noproxy", "*", "--cacert", "kube/apiserver.crt", "-X", method, "-w", "%{stderr}%{http_code}",
             "-H", "Authorization: Bearer secret", *(["--json", json.dumps(body)] if body else []),
             f"https://127.0.0.1:{port}/api/v1/{path}"],
            cwd=directory, capture_output=True, text=True, check=False)
        return int(answer.stderr), json.loads(answer.stdout or "null")

    with running(command, directory) as output:
        wait_until(lambda: output() and request("POST", f"{MAPS}?dryRun=All", {"metadata": {"name": "ready"}})[0] == 201,
                   90 * harness.slowness, "the API server works")
        yield request


def carry_on(request, stage, before):
    """Checks that the config maps are as `before` and that the last stage's Event expires. Writes, and returns the maps."""
    assert request("GET", MAPS)[1]["items"] == before["items"]
    for old in before["items"]:
        path = f"{MAPS}/{old['metadata']['name']}"
        status, new = request("PUT", path, {**old, "data": {"stage": stage}})
        assert status == 200 and int(new["metadata"]["resourceVersion"]) > int(before["metadata"]["resourceVersion"]), new
        assert request("PUT", path, old)[0] == 409
    assert request("POST", MAPS, {"metadata": {"name": stage}})[0] == 201
    stores.eventually(lambda: request("GET", f"{EVENTS}/moving")[0] == 404, "the Event expires", 3 * EVENT_TTL_S)
    assert request("POST", EVENTS, {"metadata": {"name": "moving"}, "involvedObject": {"namespace": "default"}})[0] == 201
    return request("GET", MAPS)[1]


def stored_objects(client):
    with client:
        assert client.get("/registry/events/default/moving")["lease"]
        return client.call("Range", **etcd.prefix("/registry/"))["kvs"]


@harness.long
def test_kubernetes_moves_to_a_store_and_back(make_cluster, directory):
    snapshot, backup = os.path.join(directory, "etcd.db"), os.path.join(directory, "kube.backup")
    subprocess.run("openssl genrsa -out sa.key 2048 && echo secret,admin,1,system:masters > users.csv", shell=True,
                   cwd=directory, check=True, capture_output=True)
    with etcd.Reference() as first:
        with api_server(directory, f"--etcd-servers=http://{first.etcd_address}") as request:
            maps = carry_on(request, "etcd", {"items": []})
        objects = stored_objects(etcd.Json(first.etcd_port))
        etcd_snapshots.save(first, snapshot)

    secure = stores.Certified(make_cluster, directory, 3, ["kube"])
    secure.add_tenant("kube")
    node, (certificate, key) = secure.cluster.nodes[0], secure.files("kube")
    as_admin = [f"--endpoint=https://127.0.0.1:{node.http_port}", "--ca", secure.ca,
                "--token-file", f"{secure.certs}/admin.token"]
    etcd_snapshots.cairn("store", "restore", "kube", snapshot, "--replace", "--yes", *as_admin)
    assert stored_objects(etcd.client(node, tls=secure.tls("kube"))) == objects
    with api_server(directory, f"--etcd-servers=https://{node.etcd_address}", f"--etcd-cafile={secure.ca}",
                    f"--etcd-certfile={certificate}", f"--etcd-keyfile={key}") as request:
        maps = carry_on(request, "cairn", maps)
    objects = stored_objects(etcd.client(node, tls=secure.tls("kube")))
    etcd_snapshots.cairn("backup", backup, "--store", "kube", *as_admin)

    etcd_snapshots.cairn("convert", backup, snapshot, "--format", "etcd", "--allow-open")
    with etcd_snapshots.restored(snapshot) as second:
        assert stored_objects(etcd.Json(second.etcd_port)) == objects
        with api_server(directory, f"--etcd-servers=http://{second.etcd_address}") as request:
            assert len(carry_on(request, "back", maps)["items"]) == 3


@manual.covers("etcd-migration.md")
def test_page(make_cluster, directory):
    ports = {old: harness.free_port() for old in ("7080", "8080", "2479")}
    cluster = make_cluster(size=1, etcd=True)
    stores.create(cluster, "other")  # waits until the cluster can have stores
    os.symlink(etcd_snapshots.restore_tool(), os.path.join(directory, "etcdutl"))
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as source:
        source.put("greeting", "hello")
        source.put("/red/color", "red")

        def with_ports(script):
            # The store is restored in `cluster`, because the node that the page starts has ended by then.
            script = script.replace("http://127.0.0.1:2479", f"http://{cluster.nodes[0].etcd_address}")
            for old, new in {**ports, "2379": reference.etcd_port}.items():
                script = script.replace(f":{old} ", f":{new} ").replace(f":{old}\n", f":{new}\n")
            return script

        environment = harness.clean_environment(PATH=f"{os.path.dirname(harness.binary)}:{directory}:{os.environ['PATH']}",
                                                CAIRN_ENDPOINT=f"127.0.0.1:{cluster.nodes[0].http_port}")
        with manual.Shell(directory, environment=environment) as shell:
            manual.follow(manual.runnable("etcd-migration.md"), shell, with_ports)
    assert "2 values" in run("verify", os.path.join(directory, "etcd.backup")).stdout
    assert "1 key and" in run("verify", os.path.join(directory, "red.etcd/member/snap/db")).stdout
