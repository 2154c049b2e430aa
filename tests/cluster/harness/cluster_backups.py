"""Runs the command line against a whole cluster, and follows and restores backups of all stores."""
import contextlib
import datetime
import pathlib
import subprocess
import tempfile
import time

import cluster as harness
import leaks
from stores import Store, eventually


def environment_of(cluster, token=None):
    return harness.clean_environment(CAIRN_TOKEN=token or cluster.token or "",
                                     CAIRN_ENDPOINT=",".join(f"{node.host}:{node.http_port}" for node in cluster.nodes))


def cairn(cluster, *arguments, status=0, token=None, wrapper=(), program=None):
    command = [*wrapper, program or harness.binary, *map(str, arguments)]
    result = subprocess.run(command, env=environment_of(cluster, token), text=True,
                            stdin=subprocess.DEVNULL, capture_output=True, timeout=30 * harness.slowness, check=False)
    assert status in (None, result.returncode), result
    return leaks.checked(result)


def holds_lock(pid):
    """Other columns of /proc/locks can equal the pid: the harness locks the bytes at the numbers of its ports."""
    return any(line.split()[1:5] == ["FLOCK", "ADVISORY", "WRITE", str(pid)]
               for line in pathlib.Path("/proc/locks").read_text().splitlines())


@contextlib.contextmanager
def following(cluster, path, *options, token=None, program=None):
    """Yields the follower's log. At the end, the follower saves the last changes."""
    log = pathlib.Path(f"{path}.log")
    with open(leaks.watch(log), "ab") as output, subprocess.Popen(
            harness.dying_with_parent([program or harness.binary, "backup", "--follow", str(path), *options]),
            env=environment_of(cluster, token), stdout=output, stderr=output) as process:
        try:
            eventually(lambda: holds_lock(process.pid), "the follower runs")
            yield log
        finally:
            process.terminate()
    assert process.returncode == 0, log.read_text()


def new_store(cluster, name, *options):
    cairn(cluster, "store", "create", name, *options)
    store = Store(cluster, name)
    store.write("name", name)
    return store


def listed(node, field):
    return {each["name"]: each.get(field, "unknown") for each in node.client().request("GET", "/v1/stores").json["stores"]}


def ages(node):
    return listed(node, "backup_age_seconds")


def wait_saved(cluster):
    eventually(lambda: all(isinstance(age, int) for age in ages(cluster.nodes[0]).values()), "all stores have a backup")


def now():
    moment = datetime.datetime.now(datetime.timezone.utc).isoformat()
    time.sleep(0.01)  # so that later writes have a later time
    return moment


def restore(make_cluster, original, path, *options, size=1):
    copy = make_cluster(size, start=False)
    copy.token = original.token if "--keep-tokens" in options else None
    for node in copy.nodes:
        cairn(original, "restore", path, "--data-dir", node.data_dir, "--id", node.id,
              "--initial-cluster", copy.initial_cluster, *options)
        cairn(original, "verify", node.data_dir)
    return copy.start()


def try_restore(cluster, path, *options, status=0):
    return cairn(cluster, "restore", path, "--data-dir", tempfile.mkdtemp(dir=path.parent), *options, status=status)
