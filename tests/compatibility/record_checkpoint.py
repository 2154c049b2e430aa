#!/usr/bin/python3
"""Records the data directory of one node whose log has a checkpoint in `default` and in the store "tenant".

  record_checkpoint.py --binary CAIRN DIRECTORY

Each store has the values v0 to v199, which begin with "old" in its snapshot. The log changes v0 to v129 to "new".
"""
import argparse
import os
import resource
import sys
import tarfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster", "harness"))
import cluster as harness  # noqa: E402
import stores  # noqa: E402


def write(store: stores.Store, count: int, text: str) -> None:
    client = store.client()
    for number in range(count):
        assert client.request("PUT", f"/v1/raw/v{number}", f"{text} {number}".encode().ljust(100_000)).status < 300


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    parser.add_argument("directory")
    arguments = parser.parse_args()
    harness.binary = os.path.abspath(arguments.binary)
    cluster = harness.Cluster(1)
    node = cluster.nodes[0]
    # The log may then take 10 MB of memory before it needs a checkpoint.
    node.enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (256 << 20,) * 2)
    try:
        cluster.start()
        for store in (stores.Store(cluster, "default"), stores.create(cluster, "tenant")):
            write(store, 200, "old")
            for _ in range(2):  # the first request may get a snapshot that had already begun
                store.take_snapshot(node)
            index = store.on(node).status()["snapshot_index"]
            write(store, 130, "new")
            assert store.on(node).status()["snapshot_index"] == index
        node.terminate()
        with tarfile.open(os.path.join(arguments.directory, "checkpoint.tar.xz"), "w:xz", preset=1) as archive:
            archive.add(node.data_dir, "data", filter=lambda file: None if "/reserve" in file.name else file)
    finally:
        cluster.stop()


if __name__ == "__main__":
    main()
