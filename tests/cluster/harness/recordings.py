"""The data that earlier versions wrote, from tests/compatibility."""
import functools
import json
import os
import pathlib
import tarfile

import cluster as harness
import stores
from program import run

RECORDED = os.path.join(harness.ROOT, "tests", "compatibility")
VERSIONS = sorted((name for name in os.listdir(RECORDED) if name.isdigit()), key=int)
ZEROS = bytes(256 << 10)
RAFT_PORT = 7080
# Data directories know the Raft addresses of their members. Test files run at the same time, so each kind of recording has
# its own loopback network.
NETWORKS = {"": "127.87.0", "continuous": "127.87.1", "crashed": "127.87.2"}


def recorded(version, name):
    return os.path.join(RECORDED, version, name)


def without_time(values):
    """`expire` moves on while nobody runs: the time of the log stands still meanwhile."""
    return [{key: member for key, member in value.items() if key != "expire"} for value in values]


def recorded_values(version):
    with open(recorded(version, "values.json"), encoding="utf-8") as file:
        values = json.load(file)
    # Before version 7, no read showed a lease. Before version 26, every temporary value counts as a lock.
    values = [{"lease": "session", **value} if value.get("name") == "tied" else value for value in values]
    return without_time(value | {"lock": True} if int(version) < 26 and value.keys() & {"expire", "lease"} else value
                        for value in values)


def values_of(node):
    return without_time(node.client().request("GET", "/v1/values?limit=1000").json["values"])


def recorded_token(version):
    """None before tokens existed."""
    if not os.path.exists(recorded(version, "token")):
        return None
    with open(recorded(version, "token"), encoding="ascii") as file:
        return file.read()


@functools.cache
def members_of(path):
    """Each member of the archive with its pieces by offset, except those that are only zeros: nearly all of a log."""
    def pieces(file):
        read = enumerate(iter(lambda: file.read(len(ZEROS)), b""))
        return {number * len(ZEROS): piece for number, piece in read if piece != ZEROS}

    with tarfile.open(path) as archive:
        return [(member, pieces(archive.extractfile(member)) if member.isfile() else None) for member in archive]


def unpack(path, directory):
    """Makes sparse files, so that gigabytes of zeros need not be written and synced."""
    for member, pieces in members_of(path):
        target = os.path.join(directory, member.name)
        if member.isdir():
            os.makedirs(target)
        else:
            with open(target, "xb") as file:
                file.truncate(member.size)
                for offset, piece in pieces.items():
                    os.pwrite(file.fileno(), piece, offset)
        os.chmod(target, member.mode)


def pack(directory, path, name="data"):
    """Leaves out the owner, and the blank files that a node prepares for its log."""
    def neutral(member):
        member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
        return None if "/reserve-" in member.name else member

    with tarfile.open(path, "w:xz") as archive:
        archive.add(directory, name, filter=neutral)


def use_recorded_addresses(cluster, kind):
    for node in cluster.nodes:
        node.host, node.raft_port = f"{NETWORKS[kind]}.{node.id}", RAFT_PORT
    cluster.initial_cluster = ",".join(f"{node.id}={node.raft_address}" for node in cluster.nodes)


def save_cluster(cluster, directory, expected):
    """Writes the files that open_recorded() and recorded_expectations() read. The nodes must have ended."""
    os.makedirs(directory, exist_ok=True)
    for node in cluster.nodes:
        pack(node.data_dir, os.path.join(directory, f"node-{node.id}.tar.xz"))
    pathlib.Path(directory, "token").write_text(cluster.token, encoding="ascii")
    pathlib.Path(directory, "expected.json").write_text(json.dumps(expected, indent=1) + "\n", encoding="ascii")


def recorded_expectations(recording):
    return json.loads(pathlib.Path(recorded(recording, "expected.json")).read_text(encoding="ascii"))


def open_recorded(make_cluster, recording, size=3, serves_etcd=False):
    """A cluster that isn't started yet, on the first `size` data directories of a folder such as "22" or "continuous/22"."""
    cluster = make_cluster(size, start=False, etcd=serves_etcd)
    use_recorded_addresses(cluster, os.path.dirname(recording))
    for node in cluster.nodes:
        unpack(recorded(recording, f"node-{node.id}.tar.xz"), node.data_dir)
        node.data_dir = os.path.join(node.data_dir, "data")
    cluster.token = recorded_token(recording)
    return cluster


def start_upgrading(cluster):
    """Starts all nodes so that the history keeps the aging recorded changes."""
    for node in cluster.nodes:
        node.start("--history", "36500d", "--upgrade-delay", "0", told_the_cluster=False)
    cluster.wait_ready()


def all_stores(cluster):
    def listing():
        answer = stores.admin(cluster).request("GET", "/v1/stores")
        return answer.status == 200 and answer.json["stores"]

    return [stores.Store(cluster, each["name"]) for each in stores.eventually(listing, "the stores are listed")]


def state_of(store):
    """Returns a line for each value and token. A TTL shows only as a mark, because its end moves while no node runs."""
    def line(value):
        marks = [f"{key}={value[key]}" for key in ("index", "lease") if key in value] + ["ttl"] * ("expire" in value)
        return " ".join([f"{value['name']}={value['value']}", *marks])

    store.contents()  # waits for a leader, and compares the nodes
    values, tokens = (stores.expect(store.client().request("GET", path), 200).json
                      for path in ("/v1/values?limit=1000", "/v1/tokens"))
    return [*map(line, values["values"]), *sorted(f"token {token['name']}" for token in tokens["tokens"])]


def format_of(path):
    """Returns the cluster version of a snapshot or full backup."""
    return int.from_bytes(pathlib.Path(path).read_bytes().partition(b"CairnFSM")[2][:4], "little")


def wait_for_version(cluster, version):
    """Takes snapshots, because only they show the version of each store, and in every release."""
    def has_risen(node):
        for store in all_stores(cluster):
            store.take_snapshot(node)
        newest = [max(pathlib.Path(directory, "snapshot").glob("snapshot-*"), default=None)
                  for directory in (node.data_dir, *stores.directories(node))]
        return all(path and format_of(path) == version for path in newest)

    for node in cluster.nodes:
        stores.eventually(lambda n=node: has_risen(n), f"every store has version {version} on node {node.id}")


def wait_for_latest_version(cluster):
    latest = int(VERSIONS[-1])
    stores.eventually(lambda: all((node.status() or {}).get("cluster_version") == latest for node in cluster.nodes),
                      "every node uses the latest cluster version")
    wait_for_version(cluster, latest)


def verified_stores(node):
    """Returns the last index and the digest of each store, by its name."""
    result = run("verify", "--data-dir", node.data_dir, "--json", timeout=60.0)
    assert result.returncode == 0, result
    report = json.loads(result.stdout)
    parts = (report, *report.get("stores", []))
    return {each.get("name", "default"): (each["last_index"], each["digest"]) for each in parts}


def check_digests(cluster):
    """Ends the nodes. Each store must have the same digest on all of them.

    The snapshots make `cairn verify` read the state that each node had in memory.
    """
    for _ in range(5):
        listed = all_stores(cluster)
        for store in listed:
            for node in cluster.nodes:
                store.take_snapshot(node)
        cluster.wait_on_all_disks(*(store.name for store in listed))
        for node in cluster.nodes:
            node.kill()  # a clean stop would hand over the leadership, which adds entries
        found = [verified_stores(node) for node in cluster.nodes]
        assert all(set(each) == {store.name for store in listed} for each in found), found
        if all(len({each[store.name][0] for each in found}) == 1 for store in listed):
            assert all(each == found[0] for each in found), found
            return
        start_upgrading(cluster)  # an election came in between
    raise AssertionError(f"the logs never end at the same index: {found}")
