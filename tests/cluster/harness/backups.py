"""Takes, verifies and restores backups."""
import pathlib
import subprocess

import cluster as harness
import leaks
from client import wait_until
from program import run


def crc32c(data):
    """Bit by bit, and not by the program's own."""
    table = []
    for byte in range(256):
        crc = byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82f63b78 if crc & 1 else 0)
        table.append(crc)
    crc = 0xffffffff
    for byte in data:
        crc = (crc >> 8) ^ table[(crc ^ byte) & 0xff]
    return crc ^ 0xffffffff


def back_up_default(node, path, query=""):
    """In a store variant, restore() needs a backup of `default` beside that of the store."""
    if harness.store:
        with open(f"{path}.default", "wb") as file:
            file.write(node.default_client(60.0).request("GET", "/v1/cluster/backup" + query).body)


def take_backup(node, path, query=""):
    answer = node.client(60.0).request("GET", "/v1/cluster/backup" + query)
    assert answer.status == 200, answer
    assert answer.headers["Content-Type"] == "application/octet-stream", answer.headers
    assert int(answer.headers["Content-Length"]) == len(answer.body)
    with open(path, "wb") as file:
        file.write(answer.body)
    back_up_default(node, path, query)
    return answer


def restore(file, node, *where, status=0):
    if harness.store and status == 0:
        # As in backup.md: `default` comes first, and the store when the cluster runs.
        node.cluster.lacks_store, node.cluster.store_backup = True, [file, "--allow-open"]
        file = f"{file}.default"
    result = run("restore", file, "--data-dir", node.data_dir, "--id", str(node.id), *where, timeout=60.0)
    assert result.returncode == status, result
    return result


def recover(node, *arguments, status=0):
    result = run("recover", "--data-dir", node.data_dir, *arguments, timeout=60.0)
    assert result.returncode == status, result
    return result


def sound(node):
    result = run("verify", "--data-dir", node.data_dir, timeout=60.0)
    assert result.returncode == 0, result


def new_cluster(make_cluster, file, size, *options):
    """A cluster of its own, every node restored from the file, running."""
    cluster = make_cluster(size=size, start=False)
    for node in cluster.nodes:
        result = restore(file, node, "--initial-cluster", cluster.initial_cluster, *options)
        assert f"Restored as node {node.id}" in result.stdout, result
        sound(node)
    return cluster.start()


class Follower:
    """The continuous backup of one store."""

    def __init__(self, directory, nodes, *options, token=""):
        self.path = pathlib.Path(directory, "backup")
        self.log = pathlib.Path(directory, "follower.log")
        chosen = [] if harness.store or "--store" in options else ["--store", "default"]
        self.arguments = ["backup", "--follow", str(self.path), *options, *chosen,
                          "--endpoint", ",".join(f"{node.host}:{node.http_port}" for node in nodes)]
        self.token = token
        self.process = None

    def __enter__(self):
        with open(leaks.watch(self.log), "ab") as log:
            self.process = subprocess.Popen(
                harness.dying_with_parent([harness.binary, *self.arguments]), stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, env=harness.clean_environment(CAIRN_TOKEN=self.token, TZ="CET-1"))
        self.wait_for(0)
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def stop(self, status=0):
        self.process.terminate()
        assert self.process.wait(20 * harness.slowness) == status, self.log.read_text()

    def wait_for(self, index):
        def has_index():
            assert self.process.poll() is None, self.log.read_text()
            return any(span(file)[1] >= index for file in files_in(self.path))
        wait_until(has_index, 30 * harness.slowness, f"the backup has index {index}")


def files_in(path):
    return [*path.glob("*.backup"), *path.glob("*.changes")]


def span(file):
    """The first and the last index in the name of a file."""
    places = file.stem.split("-")[1:-1]
    return float(places[0]), float(places[-1])
