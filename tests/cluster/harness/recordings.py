"""The data that earlier versions wrote, from tests/compatibility."""
import functools
import json
import os
import tarfile

import cluster as harness

RECORDED = os.path.join(harness.ROOT, "tests", "compatibility")
VERSIONS = sorted((name for name in os.listdir(RECORDED) if name.isdigit()), key=int)
ZEROS = bytes(256 << 10)


def recorded(version, name):
    return os.path.join(RECORDED, version, name)


def without_time(values):
    """`expire` moves on while nobody runs: the time of the log stands still meanwhile."""
    return [{key: member for key, member in value.items() if key != "expire"} for value in values]


def recorded_values(version):
    with open(recorded(version, "values.json"), encoding="utf-8") as file:
        values = without_time(json.load(file))
    # Before version 7, no read showed a lease.
    return [{"lease": "session", **value} if value.get("name") == "tied" else value for value in values]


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
