"""Programs for long tests that Debian doesn't have. micromamba installs them from conda-forge into the build directory."""
import fcntl
import os
import shutil
import subprocess
import unittest

import cluster as harness

INSTALL_TIMEOUT_S = 600


def program(name, package):
    """Returns the path of the program `name`: the one in PATH, or else that of `package`, which is installed once.

    Skips the test if that needs micromamba and there is none. A failed installation fails the test.
    """
    if found := shutil.which(name):
        return found
    cache = os.path.join(os.path.dirname(os.path.dirname(harness.binary)), "conda-forge")
    prefix = os.path.join(cache, package)
    os.makedirs(cache, exist_ok=True)
    with open(f"{prefix}.lock", "wb") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(f"{prefix}/installed"):
            if not shutil.which("micromamba"):
                raise unittest.SkipTest(f"{name} is not installed, nor is micromamba, which gets {package} from conda-forge")
            install(package, prefix)
    path = os.path.join(prefix, "bin", name)
    assert os.access(path, os.X_OK), f"{package} has no program {name}"
    return path


def install(package, prefix):
    if os.path.exists(prefix):
        shutil.rmtree(prefix)  # an earlier installation was interrupted
    ended = subprocess.run(
        ["micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge", package],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=INSTALL_TIMEOUT_S, check=False)
    assert ended.returncode == 0, f"micromamba can't install {package}:\n{ended.stdout}{ended.stderr}"
    with open(f"{prefix}/installed", "xb"):
        pass
