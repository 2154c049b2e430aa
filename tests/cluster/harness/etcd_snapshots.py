"""Saves and restores snapshots with etcd's own tools."""
import contextlib
import os
import shutil
import subprocess
import tempfile

import cluster as harness
import etcd


def execute(*command, status=0, **options):
    environment = {name: text for name, text in harness.clean_environment().items() if not name.startswith("ETCD")}
    result = subprocess.run(command, capture_output=True, text=True, check=False, env=environment,
                            timeout=60 * harness.slowness, **options)
    assert result.returncode == status, result
    return result


def cairn(*arguments, **options):
    return execute(harness.binary, *arguments, **options)


def save(reference, file):
    etcdctl = shutil.which("etcdctl") or etcd.program("etcdctl")
    execute(etcdctl, "--endpoints", f"http://{reference.etcd_address}", "snapshot", "save", file)


def restore_tool():
    """etcd 3.4 has no etcdutl; its etcdctl has the same offline commands."""
    return shutil.which("etcdutl", path=os.path.dirname(etcd.program("etcd"))) or etcd.program("etcdctl")


@contextlib.contextmanager
def restored(file):
    """Yields a running etcd with the data of the snapshot."""
    tool = restore_tool()
    with tempfile.TemporaryDirectory(prefix="cairn-test-") as directory:
        execute(tool, "snapshot", "status", file)  # runs bbolt's consistency check
        peer = f"http://127.0.0.1:{harness.free_port()}"
        execute(tool, "snapshot", "restore", file, "--data-dir", f"{directory}/data", "--name", "reference",
                "--initial-cluster", f"reference={peer}", "--initial-advertise-peer-urls", peer)
        with etcd.Reference("--data-dir", f"{directory}/data") as reference:
            yield reference
