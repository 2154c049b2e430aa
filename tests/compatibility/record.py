#!/usr/bin/python3
"""Records what this version writes, so that later versions are tested with it (tests/cluster/storage/test_compatibility.py).

  record.py --binary CAIRN DIRECTORY

Run it for each new cluster version (fsm/types.h) and commit the directory, named after the version. It gets the data
directories of three nodes, a backup, what one node sent to another, and the values. The nodes use addresses of their
own on the loopback network, because their data directories know them. "token" is an administrator's, with which all of
them can be read. Since version 8 the cluster has a limit for its data, and "limited-token" has a grant with max_bytes.
Since version 9 there is "backup-token", which can only download backups. Since version 10, "etcd.json" has the keys
under "/" at several revisions, and one token has a certificate. Since version 14 there are stores: "stores.json" has
the token and the values of each, and "store-backup" is that of "tenant". Since version 22, "users.json" has the users
and roles of `default` and "tenant", with the passwords and tokens of those that have signed in. Since version 24,
the certificate names "reserved in …" are reserved, and "released in …" were; they end in "snapshot" and "log".
Since version 25, the names in "commented/" have comments, from transactions of more than 128 operations. Since
version 26, those in "marked/" have marks and moves, and "identities.json" has bound tokens, updated tokens and sign-ins.
"""
import argparse
import json
import os
import shutil
import socket
import subprocess
import sys
import tarfile
import threading

HERE = os.path.dirname(os.path.abspath(__file__))
sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "cluster", "harness"))
import cluster as harness  # noqa: E402  pylint: disable=wrong-import-position
import etcd  # noqa: E402  pylint: disable=wrong-import-position
import issuers  # noqa: E402  pylint: disable=wrong-import-position
import sample_identities  # noqa: E402  pylint: disable=wrong-import-position
import sample_marks  # noqa: E402  pylint: disable=wrong-import-position
import sample_users  # noqa: E402  pylint: disable=wrong-import-position
import stores  # noqa: E402  pylint: disable=wrong-import-position
from client import bearer  # noqa: E402  pylint: disable=wrong-import-position

PORT = 7080
RECORDED_BYTES_MAX = 150_000
DATA_BYTES_MAX = 25_000
GRANT_BYTES_MAX = 1000
LEASE_TTL_S = 100 * 365 * 86400


def host_of(node_id):
    return f"127.87.0.{node_id}"


def make_cluster():
    made = harness.Cluster(3, ("--max-data-bytes", str(DATA_BYTES_MAX)), etcd=True)
    for node in made.nodes:
        node.host, node.raft_port = host_of(node.id), PORT
    made.initial_cluster = ",".join(f"{node.id}={node.raft_address}" for node in made.nodes)
    return made


def stand_before(node):
    """The others go on to connect to the node's old address."""
    node.host = host_of(node.id + 10)
    return Recorder((host_of(node.id), PORT), (node.host, PORT))


class Recorder:
    """Passes connections on, and keeps what the dialling side sends, connection by connection."""

    def __init__(self, address, behind):
        self.behind = behind
        self.received = []
        self.listener = socket.create_server(address)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            connection, _ = self.listener.accept()
            try:
                node = socket.create_connection(self.behind)
            except ConnectionRefusedError:  # not started yet
                connection.close()
                continue
            self.received.append(bytearray())
            threading.Thread(target=self._pass, args=(connection, node, self.received[-1]), daemon=True).start()
            threading.Thread(target=self._pass, args=(node, connection, bytearray()), daemon=True).start()

    @staticmethod
    def _pass(source, target, kept):
        try:
            while data := source.recv(65536):
                kept += data
                target.sendall(data)
        except OSError:
            pass


def first_frames(sent):
    """The handshake and the whole frames within RECORDED_BYTES_MAX; see raft/peers/handshake.h and codec.h."""
    end = 16 + int.from_bytes(sent[8:12], "little")
    while (next_end := end + 20 + int.from_bytes(sent[end:end + 4], "little")) <= min(len(sent), RECORDED_BYTES_MAX):
        end = next_end
    return sent[:end]


def write_across_files(cluster):
    """The history's record of the deletion refers to the value in the previous file."""
    client = cluster.leader().client()
    assert client.put("across files", "first" * 400).status == 201
    cluster.wait_caught_up()
    for node in cluster.nodes:
        node.take_snapshot()
    assert client.request("DELETE", "/v1/values/across%20files").status == 200


def write_values(client):
    assert client.put("text", "hello").status == 201
    assert client.put("binary", bytes(range(256))).status == 201
    assert client.put("expires/late", "x", ttl="876000h").status == 201
    for i in range(50):
        assert client.put(f"many/{i}", str(i) * 20).status == 201
    assert client.put("once", "first", headers={"Idempotency-Key": "recorded"}).status == 201
    assert client.delete("many/7").status == 200


def write_with_tokens(cluster, directory):
    """Returns the token that has max_bytes."""
    cluster.require_tokens()
    shutil.copy(cluster.token_path, directory)
    client = cluster.leader().client()
    assert client.put("session", "x").status == 201
    assert client.put("tied", "x", lease="session").status == 201
    grant = {"prefix": "team/", "access": "write", "max_bytes": GRANT_BYTES_MAX}
    limited = client.request("POST", "/v1/tokens", {"name": "team", "grants": [grant]}).json["token"]
    with open(os.path.join(directory, "limited-token"), "w", encoding="ascii") as file:
        file.write(limited)
    for_backups = client.request("POST", "/v1/tokens", {"name": "backups", "grants": [{"access": "backup"}]})
    with open(os.path.join(directory, "backup-token"), "w", encoding="ascii") as file:
        file.write(for_backups.json["token"])
    for_kube = {"name": "kube", "certificate": "kube-apiserver", "grants": [{"prefix": "/registry/", "access": "write"}]}
    assert client.request("POST", "/v1/tokens", for_kube).status == 201
    assert client.put("team/small", "x", headers=bearer(limited)).status == 201
    return limited


def write_with_etcd(node, start):
    """Uses each command on keys that begin with `start`. Returns the revisions of the first two writes."""
    with etcd.client(node) as client:
        lease, revoked = client.grant(LEASE_TTL_S), client.grant(LEASE_TTL_S)
        revisions = [client.put(start + b"counted", value) for value in ("1", "2")]
        client.put(start + b"revoked", "x", lease=revoked)
        client.call("LeaseRevoke", ID=revoked)
        assert client.keep_alive(lease)["TTL"] == LEASE_TTL_S
        puts = [{"request_put": {"key": start + key, "value": b"\xff", "lease": lease}}
                for key in (b"/tied/", b"\0\xff", b"long" * 200, b"gone/1", b"gone/2")]
        compare = {"key": start + b"counted", "target": "VERSION", "result": "EQUAL", "version": 2}
        assert client.call("Txn", compare=[compare], success=[{"request_txn": {"success": puts}}])["succeeded"]
        assert client.call("DeleteRange", **etcd.prefix(start + b"gone/"))["deleted"] == 2
        client.put(start + b"counted", "", ignore_value=True)
        return revisions


def record_etcd_reads(node, revisions, directory):
    """The first of the revisions is compacted."""
    with etcd.client(node) as client:
        reads = [{"at": revision, "kvs": client.call("Range", **etcd.prefix("/"), revision=revision)["kvs"]}
                 for revision in (0, *revisions[1:])]
        known = {"latest": client.revision(), "compacted": revisions[0], "reads": reads}
    with open(os.path.join(directory, "etcd.json"), "w", encoding="utf-8") as file:
        json.dump(etcd.to_json(known), file, indent=1)


def write_to_stores(cluster, directory):
    """"tenant" has a snapshot and a log, "restored" has replaced another store."""
    tenant = stores.create(cluster, "tenant", max_bytes=GRANT_BYTES_MAX).with_token()
    tenant.write("text", "of the tenant")
    backup = tenant.backup()
    with open(os.path.join(directory, "store-backup"), "wb") as file:
        file.write(backup)
    stores.create(cluster, "deleted").delete()
    tenant.wait_caught_up()
    for node in tenant.nodes:
        assert node.client().request("POST", "/v1/cluster/snapshot").status == 200
    tenant.write("after the snapshot", "in the log")
    restored = stores.create(cluster, "restored").with_token()
    assert stores.restore(stores.admin(cluster), "restored", backup, replace=True).status == 200
    moved = stores.create(cluster, "moved")
    assert stores.admin(cluster).request("PATCH", "/v1/stores/moved", {"suspended": True}).status == 200
    for stage in ("leaving", "left"):  # the first ends up in the snapshot, and the second in the log
        for node in cluster.nodes:
            moved.take_snapshot(node)
        step = {"stage": stage, "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}
        assert stores.admin(cluster).request("PATCH", "/v1/stores/moved", {"move": step}).status == 200
    return tenant, restored


def write_users(cluster):
    """Returns the sign-ins."""
    node, sign_ins = cluster.leader(), []
    for store in ("default", "tenant"):
        with sample_users.connect(node, cluster.token, store) as client:
            sample_users.add_samples(client)
        sign_ins.append(sign_in(node, store, "alice", sample_users.PASSWORDS["alice"]))
    return sign_ins


def change_users(cluster):
    """Uses the commands that write_users() doesn't, except for AuthDisable, which a token rules out. Returns the sign-ins."""
    node = cluster.leader()
    with etcd.client(node) as client:
        sample_users.add_role(client, "brief", {"key": "/revoked"})
        sample_users.add_user(client, "deleted", None, "brief")
        client.call("auth/user/grant", user="bob", role="brief")
        client.call("auth/role/revoke", role="brief", key="/revoked")
        client.call("auth/user/revoke", name="certified", role="app")
        client.call("auth/role/delete", role="brief")
        client.call("auth/user/delete", name="deleted")
        client.call("auth/user/changepw", name="bob", password="changed")
    return [sign_in(node, "default", "bob", "changed")]


def change_certificate_names(client, place):
    for method, name in (("PUT", "reserved"), ("PUT", "released"), ("DELETE", "released")):
        assert client.request(method, f"/v1/certificates/{name}%20in%20{place}").status == 200


def write_with_comments(client, place):
    """Uses each kind of write. Most operations of the transaction change nothing, so that the data stays small."""
    name = f"commented/{place}"
    assert client.put(name, "1", comment="put").status == 201
    assert client.request("PATCH", f"/v1/values/{name}", {"ttl": "876000h", "comment": "patch"}).status == 200
    assert client.delete(name, query="?comment=delete").status == 200
    index = client.put(name, "2").json["index"]
    operations = [{"delete": {"name": f"missing/{number}"}} for number in range(300)]
    operations.append({"put": {"name": name, "value": "3", "prev_index": index}})
    large = {"operations": operations, "prev_values": False, "comment": "large ✓"}
    undo = {"indexes": [client.request("POST", "/v1/txn", large).json["index"]], "comment": "undo"}
    assert client.request("POST", "/v1/undo", undo, {"Idempotency-Key": f"undo-in-{place}"}).status == 200


def sign_in(node, store, name, password):
    return {"store": store, "name": name, "password": password, "token": sample_users.sign_in(node, name, password, store)}


def record_users(cluster, sign_ins, directory):
    node = cluster.leader()
    for each in sign_ins:
        each["grants"] = stores.StoreClient(node, each["token"]).request("GET", "/v1/whoami").json["token"]["grants"]
    listed = {store: sample_users.listed_users(node, cluster.token, store) for store in ("default", "tenant")}
    with open(os.path.join(directory, "users.json"), "w", encoding="utf-8") as file:
        json.dump({"stores": listed, "sign_ins": sign_ins}, file, indent=1)


def record_identities(samples, directory):
    with open(os.path.join(directory, "identities.json"), "w", encoding="utf-8") as file:
        json.dump(samples, file, indent=1)


def record_stores(made, directory):
    known = {store.name: {"token": store.token, "values": store.contents()} for store in made}
    with open(os.path.join(directory, "stores.json"), "w", encoding="utf-8") as file:
        json.dump(known, file, indent=1)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    parser.add_argument("directory")
    arguments = parser.parse_args()
    harness.binary = os.path.abspath(arguments.binary)
    os.makedirs(arguments.directory, exist_ok=True)
    cluster = make_cluster()
    issuer = issuers.StandInIssuer()
    settings = issuer.settings(client_id=issuers.AUDIENCE)
    cluster.options += ["--issuers", issuers.write_issuers(cluster.directory, ci=settings)]
    recorder = stand_before(cluster.node(1))
    try:
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready()
        cluster.wait_for_etcd()
        write_across_files(cluster)
        write_values(cluster.leader().client())
        limited = write_with_tokens(cluster, arguments.directory)
        revisions = write_with_etcd(cluster.leader(), b"/snapshot/")
        with etcd.client(cluster.leader()) as etcd_client:
            etcd_client.call("Compact", revision=revisions[1])
        made = write_to_stores(cluster, arguments.directory)
        sign_ins = write_users(cluster)
        client = cluster.leader().client()
        change_certificate_names(client, "snapshot")
        write_with_comments(client, "snapshot")
        sample_marks.write(client, "marked/snapshot/")
        samples = [sample_identities.write(client, issuer, "snapshot")]
        # A small `default` would get a snapshot instead of a tombstone.
        for number in range(64):
            assert client.put("padding", f"{number:1000}").status in (200, 201)
        assert client.request("DELETE", "/v1/values/padding").status == 200  # its events stay
        learner = {"id": 9, "raft": "127.0.0.1:9", "learner": True, "disk_id": "0123456789abcdef"}  # its disk gets retired
        assert client.request("POST", "/v1/cluster/members", learner).status == 201
        assert client.request("DELETE", "/v1/cluster/members/9").status == 200
        cluster.wait_caught_up()
        for node in cluster.nodes:
            assert node.client().request("POST", "/v1/cluster/snapshot").status == 200
        assert client.put("after the snapshot", "in the log").status == 201
        assert client.request("PATCH", "/v1/stores/tenant", {"max_bytes": 2 * GRANT_BYTES_MAX}).status == 200
        stores.create(cluster, "empty")
        stores.create(cluster, "tombstone").delete()
        revisions += write_with_etcd(cluster.leader(), b"/log/")
        sign_ins += change_users(cluster)
        change_certificate_names(client, "log")
        write_with_comments(client, "log")
        sample_marks.write(client, "marked/log/")
        record_identities([*samples, sample_identities.write(client, issuer, "log")], arguments.directory)
        # These two are in the log as well. A node that applies it must refuse them again.
        assert client.put("team/large", "x" * GRANT_BYTES_MAX, headers=bearer(limited)).status == 507
        assert client.put("large", "x" * DATA_BYTES_MAX).status == 507
        cluster.wait_caught_up()
        record_etcd_reads(cluster.leader(), revisions, arguments.directory)
        record_stores(made, arguments.directory)
        record_users(cluster, sign_ins, arguments.directory)
        values = client.request("GET", "/v1/values?limit=1000").json["values"]
        with open(os.path.join(arguments.directory, "values.json"), "w", encoding="utf-8") as file:
            json.dump(values, file, indent=1)
        with open(os.path.join(arguments.directory, "backup"), "wb") as file:
            file.write(client.request("GET", "/v1/cluster/backup").body)
        for node in cluster.nodes:
            node.terminate()
            with tarfile.open(os.path.join(arguments.directory, f"node-{node.id}.tar.xz"), "w:xz") as archive:
                archive.add(node.data_dir, "data")
        with open(os.path.join(arguments.directory, "peer"), "wb") as file:
            file.write(first_frames(max(recorder.received, key=len)))
    finally:
        cluster.stop()
    print(subprocess.run(["du", "-ah", arguments.directory], capture_output=True, text=True, check=True).stdout)


if __name__ == "__main__":
    main()
