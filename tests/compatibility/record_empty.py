#!/usr/bin/python3
"""Records the data directory of the first node of a new cluster, as DIRECTORY/empty.tar.xz.

Once there is a later cluster version, `tests/cluster/run.py --previous-version` starts its clusters from this.
"""
import argparse
import os
import sys
import tarfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster", "harness"))
import cluster as harness  # noqa: E402


def without_owner(member):
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return None if "/reserve-" in member.name else member


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    parser.add_argument("directory")
    arguments = parser.parse_args()
    harness.binary = os.path.abspath(arguments.binary)
    cluster = harness.Cluster(3)
    try:
        cluster.start().wait_for_transactions()
        cluster.nodes[0].terminate()
        with tarfile.open(os.path.join(arguments.directory, "empty.tar.xz"), "w:xz") as archive:
            archive.add(cluster.nodes[0].data_dir, "data", filter=without_owner)
    finally:
        cluster.stop()


if __name__ == "__main__":
    main()
