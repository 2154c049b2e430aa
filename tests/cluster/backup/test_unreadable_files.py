"""A backup whose directory has files that it may not read."""
import os
import pathlib
import subprocess
import time

import cluster as harness
from commands import cairn, done, endpoints, ports_of


def back_up(cluster, path):
    # Root would read the files whatever their mode is.
    prefix = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"] if os.getuid() == 0 else []
    environment = harness.clean_environment(CAIRN_ENDPOINT=endpoints(*ports_of(cluster)))
    done(subprocess.run([*prefix, harness.binary, "backup", "--all-stores", str(path)], env=environment,
                        capture_output=True, check=False, timeout=60))


def test_an_unreadable_checkpoint_is_kept(make_cluster, directory):
    cluster, path = make_cluster(size=1), pathlib.Path(directory, "backup")
    back_up(cluster, path)
    checkpoint = max(path.glob("checkpoints/*"))
    os.utime(checkpoint, (time.time() - 86400,) * 2)
    checkpoint.chmod(0)
    done(cairn(ports_of(cluster), "set", "name", "value"))
    back_up(cluster, path)
    assert checkpoint.exists()
