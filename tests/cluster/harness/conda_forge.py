"""Programs for tests that Debian doesn't have. micromamba installs them from conda-forge into the build directory."""
import fcntl
import os
import shutil
import subprocess

import cluster as harness
from program import MissingTool

INSTALL_TIMEOUT_S = 600
OPTIONAL_INSTALL_TIMEOUT_S = 45  # within the deadline of a quick test

unavailable = {}  # maps optional packages to why their installation failed


def program(name, package, optional=False, path=None):
    """Returns the path of the program `name`: the one in PATH, or else that of `package`, which is installed once.

    Skips the test if that needs micromamba and there is none. A failed installation fails the test, or skips it if the
    program is `optional`. `path` is its place in the package, if that isn't bin/NAME. Spaces separate packages.
    """
    if found := shutil.which(name):
        return found
    cache = os.path.join(os.path.dirname(os.path.dirname(harness.binary)), "conda-forge")
    prefix = os.path.join(cache, package.replace("=", "-").replace(" ", "+"))
    os.makedirs(cache, exist_ok=True)
    with open(f"{prefix}.lock", "wb") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(f"{prefix}/installed"):
            if not shutil.which("micromamba"):
                raise MissingTool(f"{name} is not installed, nor is micromamba, which gets {package} from conda-forge")
            (install_or_skip if optional else install)(package, prefix)
    path = os.path.join(prefix, path or f"bin/{name}")
    assert os.access(path, os.X_OK), f"{package} has no program {name}"
    return path


def install_or_skip(package, prefix):
    if package not in unavailable:
        try:
            install(package, prefix, OPTIONAL_INSTALL_TIMEOUT_S)
            return
        except (AssertionError, subprocess.TimeoutExpired) as error:
            unavailable[package] = " ".join(str(error).split())[-200:]
    raise MissingTool(f"micromamba can't get {package} from conda-forge: {unavailable[package]}")


def install(package, prefix, timeout_s=INSTALL_TIMEOUT_S):
    if os.path.exists(prefix):
        shutil.rmtree(prefix)  # an earlier installation was interrupted
    ended = subprocess.run(
        ["micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel", "conda-forge",
         *package.split()],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout_s, check=False)
    assert ended.returncode == 0, f"micromamba can't install {package}:\n{ended.stdout}{ended.stderr}"
    with open(f"{prefix}/installed", "xb"):
        pass
