"""etcd's snapshots in `cairn verify`, `restore`, `store restore` and `convert`, against a real etcd."""
import contextlib
import datetime
import json
import os
import pathlib
import random
import re
import shutil
import struct
import time

import cluster as harness
import etcd
import stores
from etcd_programs import running
from etcd_snapshots import cairn, restored, save

EVERYTHING = etcd.prefix("")


def write_randomly(client, seed):
    """Writes enough for a tree of three levels, with values that span pages."""
    chance = random.Random(seed)
    keys = [b"\0", b"k" * 4096, *(random.Random(number).randbytes(3 + number % 40) for number in range(400))]
    keys += [b"/common" + b"\0" * count for count in range(20)]
    leases = [client.grant(chance.randrange(600, 9000)) for _ in range(4)]

    def change(key):
        if chance.random() < 0.2:
            return {"request_delete_range": {"key": key}}
        value = chance.randbytes(chance.randrange(chance.choice([1, 100, 4000, 12_000])))
        return {"request_put": {"key": key, "value": value, "lease": chance.choice([0, 0, *leases[1:]])}}

    for _ in range(15):
        client.call("Txn", success=[change(key) for key in chance.sample(keys, 50)])
    client.call("LeaseRevoke", ID=leases[-1])


def contents(client, prefix=""):
    """Returns the keys, and the granted TTL of each lease."""
    leases = [lease["ID"] for lease in client.call("LeaseLeases").get("leases", [])]
    return (client.call("Range", **etcd.prefix(prefix)).get("kvs", []),
            {lease: client.call("LeaseTimeToLive", ID=lease)["grantedTTL"] for lease in leases})


def endpoint(cluster):
    return f"--endpoint=127.0.0.1:{cluster.nodes[0].http_port}"


def test_random_data_moves_to_three_nodes_and_back(make_cluster, directory):
    snapshot, copy, backup = (os.path.join(directory, name) for name in ("snapshot", "db", "backup"))
    with etcd.Reference() as first, etcd.Json(first.etcd_port) as client:
        write_randomly(client, 1)
        client.call("Compact", revision=client.revision() - 8, physical=True)
        expected, revision = contents(client), client.revision()
        save(first, snapshot)
        shutil.copy(os.path.join(first.directory, "data/member/snap/db"), copy)
    for file in snapshot, copy:
        report = json.loads(cairn("verify", file, "--json").stdout)
        assert (report["keys"], report["leases"], report["index"]) == (len(expected[0]), 3, revision), report
        assert report["has_checksum"] == (file == snapshot)

    cluster = make_cluster(size=3, start=False, etcd=True)
    for node, file in zip(cluster.nodes, (snapshot, copy, "-")):
        with open(snapshot, "rb") as piped:
            cairn("restore", file, "--data-dir", node.data_dir, "--id", str(node.id), "--initial-cluster",
                  cluster.initial_cluster, stdin=piped)
    for node in cluster.start().nodes:
        with etcd.client(node) as client:
            assert contents(client) == expected and client.revision() > revision
    with etcd.client(cluster.nodes[0]) as client:
        write_randomly(client, 2)
        expected = contents(client)
        cairn("backup", backup, endpoint(cluster))
        client.put("after the backup", "")
        revision = client.revision()

    assert cairn("convert", backup, snapshot, "--format", "etcd").stderr == ""
    with restored(snapshot) as second, etcd.Json(second.etcd_port) as client:
        assert contents(client) == expected and client.revision() > revision
        assert "compacted" in etcd.error_of(client.get, "a", revision=revision).message
        for lease in expected[1]:
            client.call("LeaseRevoke", ID=lease)
        assert contents(client) == ([key for key in expected[0] if not key.get("lease")], {})
        # This makes etcd take apart the tree that Cairn wrote.
        client.call("DeleteRange", **EVERYTHING)
        client.call("Compact", revision=client.revision(), physical=True)
        save(second, snapshot)
        assert f"0 keys and 0 leases at revision {client.revision()}," in cairn("verify", snapshot).stdout


def test_a_prefix_becomes_a_store_and_goes_back(make_cluster, directory):
    snapshot, backups = os.path.join(directory, "snapshot"), os.path.join(directory, "backups")
    with etcd.Reference() as first, etcd.Json(first.etcd_port) as client:
        client.put("/red/a", "1", lease=client.grant(600, ID=1))
        client.put("/red0", "2", lease=client.grant(700, ID=2))
        client.put("k" * 4097, "")
        keys, _ = contents(client, "/red/")
        save(first, snapshot)
    for options, cause in ([], 'the key "kkk'), (["--prefix", "/blue/"], "no key"), (["--prefix", ""], "empty"):
        assert cause in cairn("restore", snapshot, "--data-dir", f"{directory}/data", *options, status=2).stderr
    assert os.listdir(directory) == ["snapshot"]

    cluster = make_cluster(size=1, etcd=True)
    stores.create(cluster, "other")
    cairn("store", "restore", "red", snapshot, "--prefix", "/red/", endpoint(cluster))
    red = stores.Store(cluster, "red")
    with red.nodes[0].etcd_client() as client:
        assert contents(client) == (keys, {1: 600})
    cut = pathlib.Path(directory, "cut")
    cut.write_bytes(pathlib.Path(snapshot).read_bytes()[:-1])
    assert "truncated" in cairn("store", "restore", "red", cut, "--replace", endpoint(cluster), status=1).stderr
    cut.unlink()
    with contextlib.closing(red.client()) as client:
        stores.expect(client.put("session", "", ttl="900s"), 201)
        stores.expect(client.put("tied", "", lease="session"), 201)
    cairn("backup", "--all-stores", backups, endpoint(cluster))

    def convert(*options, out=snapshot, status=0):
        return cairn("convert", backups, out, "--format", "etcd", *options, status=status).stderr

    assert "only the default store" in convert()
    warnings = convert("--from", "red")
    assert "etcd serves every client" in warnings
    assert all(text in warnings for text in ('had left: "session"', 'deleted with it: "tied"')), warnings
    assert "no store blue" in convert("--from", "blue", status=2)
    assert convert("--from", "red", "--to", "1", status=2)
    assert "not a regular file" in convert(out=directory, status=2)
    assert "can't write" in convert(out=f"{directory}/missing/out", status=2)
    assert "--prefix" in cairn("restore", backups, "--data-dir", f"{directory}/data", "--prefix", "a", status=2).stderr
    assert sorted(os.listdir(directory)) == ["backups", "snapshot"]
    with restored(snapshot) as second, etcd.Json(second.etcd_port) as client:
        (moved, session, tied), leases = contents(client)
    assert [moved] == keys and session["lease"] == tied["lease"] and 0 < leases[tied["lease"]] <= 900


def test_convert_takes_an_index_or_a_time(make_cluster, directory):
    snapshot, backups = os.path.join(directory, "snapshot"), pathlib.Path(directory, "backups")
    cluster = make_cluster(size=1, etcd=True)
    with etcd.client(cluster.nodes[0]) as client:
        client.put("a", "first")
        with running([harness.binary, "backup", "--follow", str(backups), "--store=default", endpoint(cluster)], directory):
            stores.eventually(lambda: list(backups.glob("*.backup")), "the first backup")
            lease = client.grant(600)
            client.put("a", "second", lease=lease)
            expected, index = contents(client), client.revision()
            moment = re.search(rf"index {index}  (\S+ \S+ \S+)", cairn("changes", endpoint(cluster)).stdout)[1]
            start_s = datetime.datetime.strptime(moment, "%Y-%m-%d %H:%M:%S %z").timestamp()
            stores.eventually(lambda: time.time() > start_s + 1.2, "the printed second is over")
            client.call("LeaseRevoke", ID=lease)
            last = client.revision()
            stores.eventually(lambda: any(float(file.stem.split("-")[-2]) >= last for file in backups.glob("*.changes")),
                              "the backup has the last change")
    cluster.nodes[0].kill()
    assert "0 keys and 0 leases" in cairn("convert", backups, snapshot, "--format", "etcd").stdout
    for to in str(index), moment:
        cairn("convert", backups, snapshot, "--format", "etcd", "--to", to)
        with restored(snapshot) as reference, etcd.Json(reference.etcd_port) as client:
            assert contents(client) == expected and client.revision() > last


@harness.long
def test_the_newest_change_wins_across_sorted_batches(make_cluster, directory):
    snapshot = os.path.join(directory, "snapshot")
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as client:
        write_randomly(client, 1)
        for number in range(40):  # more than the 48 MiB that Cairn sorts at once
            client.put("large", bytes([number]) * 1_400_000)
        write_randomly(client, 2)
        expected = contents(client)
        save(reference, snapshot)
    cluster = make_cluster(size=1, start=False, etcd=True)
    cairn("restore", snapshot, "--data-dir", cluster.nodes[0].data_dir, "--id", "1",
          "--initial-cluster", cluster.initial_cluster)
    with etcd.client(cluster.start().nodes[0]) as client:
        assert contents(client) == expected


def test_the_empty_change_of_a_bumped_revision_is_no_damage(directory):
    """Imitates `etcdutl snapshot restore --bump-revision`, which Debian 12's etcd lacks."""
    file = pathlib.Path(directory, "snapshot")
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as client:
        client.put("kept", "v" * 2000)  # gives the bucket a page of its own
        client.put("emptied", "")
        client.call("Compact", revision=3, physical=True)
        save(reference, file)
    database = bytearray(file.read_bytes()[:-32])
    page_bytes, = struct.unpack_from("<I", database, 24)
    for found in re.finditer(b"emptied", bytes(database)):
        struct.pack_into("<I", database, found.start() // page_bytes * page_bytes + 44, 0)  # the second value's size
    file.write_bytes(database)
    assert "1 key and 0 leases at revision 3," in cairn("verify", file).stdout


def test_migrated_keys_users_and_archives(make_cluster, directory):
    """Imitates `etcdctl migrate`, which gives version 1 to keys that were modified."""
    file = pathlib.Path(directory, "snapshot")
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as client:
        for value in ("old", "new"):
            client.put("migrated", value)
        assert client.request("POST", "/v3/auth/user/add", '{"name":"deployer","password":"x"}')[0] == 200
        save(reference, file)
        assert '"deployer"' in cairn("backup", f"{file}.live", "--from-etcd", f"http://{reference.etcd_address}",
                                     "--allow-open").stderr
    file.write_bytes(file.read_bytes()[:-32].replace(b"migrated\x10\2\x18\3\x20\2", b"migrated\x10\2\x18\3\x20\1"))
    cluster = make_cluster(1, start=False, etcd=True)
    node = cluster.nodes[0]
    warnings = cairn("restore", file, "--data-dir", node.data_dir, "--raft", node.raft_address, "--drop-tokens").stderr
    assert all(text in warnings for text in ('"deployer"', "cairn token create", "etcdctl migrate")), warnings
    with etcd.client(cluster.start().nodes[0]) as client:
        assert client.get("migrated").items() >= {"value": b"new", "create_revision": 2, "mod_revision": 3}.items()
    for kind, tool in (("zip", "unzip"), ("tar", "tar -xf")):
        error = cairn("verify", shutil.make_archive(str(file), kind, directory, file.name), status=1).stderr
        assert tool in error and "corrupt" not in error, error


def test_a_refused_conversion_keeps_the_earlier_file(make_cluster, directory):
    snapshot, backup = os.path.join(directory, "snapshot"), pathlib.Path(directory, "backup")
    cluster = make_cluster(size=1, etcd=True)
    with etcd.client(cluster.nodes[0]) as client:
        client.put("a", "", lease=client.grant(600, ID=-5))
    cairn("backup", backup, endpoint(cluster))
    assert "negative ids" in cairn("convert", backup, snapshot, "--format", "etcd").stderr
    for arguments, cause in [((backup, backup), "the backup itself"), ((snapshot, backup), "already a snapshot"),
                             ((backup, snapshot, "--to", "5"), "--to"), ((backup, snapshot, "--from", "red"), "--from")]:
        assert cause in cairn("convert", *arguments, "--format", "etcd", status=2).stderr
    backup.write_bytes(backup.read_bytes()[:-1])
    cairn("convert", backup, snapshot, "--format", "etcd", status=1)
    assert "1 key and 1 lease" in cairn("verify", snapshot).stdout


def test_cut_and_damaged_files_are_refused(directory):
    file = pathlib.Path(directory, "snapshot")
    with etcd.Reference() as reference, etcd.Json(reference.etcd_port) as client:
        client.call("Txn", success=[{"request_put": {"key": f"key-{i}", "value": "v" * 500}} for i in range(100)])
        save(reference, file)
    whole = file.read_bytes()
    database = whole[:-32]
    page_bytes, = struct.unpack_from("<I", whole, 24)
    key = whole.index(b"key-50")
    leaf = key - key % page_bytes
    branch = next(at for at in range(0, len(database), page_bytes) if whole[at + 8:at + 10] == b"\1\0")

    def changed(original, offset, new):
        return original[:offset] + new + original[offset + len(new):]

    for damaged, cause in [
            *((whole[:size], "truncated") for size in (20, page_bytes, 3 * page_bytes, 3 * page_bytes + 32, -33, -1)),
            (changed(whole, key, b"K"), "SHA-256"),
            (changed(database, page_bytes + 40, b"\xff"), "meta page"),
            (changed(database, leaf, bytes(page_bytes)), "wrong id"),
            (changed(database, leaf + 10, b"\1\0"), "invalid element"),
            (changed(database, leaf + 12, b"\xff" * 4), "wrong size"),
            (changed(database, key - 2, b"\xff"), "change at revision 2"),
            (changed(database, branch + 24, database[branch:branch + 8]), "already in use")]:
        file.write_bytes(damaged)
        error = cairn("restore", file, "--data-dir", f"{directory}/data", status=1).stderr
        assert cause in error and len(error.splitlines()) == 1, (cause, error)
        assert os.listdir(directory) == ["snapshot"]
    assert json.loads(cairn("verify", file, "--json", status=1).stdout)["sound"] is False
