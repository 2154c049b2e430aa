"""Runs the program with arguments, and checks its refusals."""
import hashlib
import os
import shutil
import subprocess
import unittest

import cluster as harness
import leaks


def run(*arguments, environment=None, timeout=10.0):
    return leaks.checked(subprocess.run(
        [harness.binary, *arguments], capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL,
        env=harness.clean_environment(**(environment or {})), timeout=timeout * harness.slowness))


def preloading(library):
    """Returns the variables that load the library into a program. LD_PRELOAD can't hold a path with spaces."""
    return {"LD_PRELOAD": os.path.basename(library), "LD_LIBRARY_PATH": os.path.dirname(library)}


def refused(result, *mentioned):
    """One clear line on stderr, exit status 2."""
    assert result.returncode == 2, result
    assert result.stdout == "", result
    lines = result.stderr.splitlines()
    assert len(lines) == 1 and lines[0], result
    for word in mentioned:
        assert str(word) in lines[0], result


def _digest(path):
    """Nearly all of a log segment is zeros, and comparing them is much faster than hashing them."""
    digest, zeros = hashlib.sha256(), bytes(64 << 10)
    with open(path, "rb") as file:
        while piece := file.read(len(zeros)):
            digest.update(b"0" if piece == zeros else b"1" + piece)
    return digest.hexdigest()


def content(directory):
    """Every file below the directory with a digest of its bytes."""
    found = {}
    for folder, _, files in os.walk(directory):
        for file in files:
            path = os.path.join(folder, file)
            found[path] = _digest(path)
    return found


def at(*nodes):
    return ("--endpoint", ",".join(f"{node.host}:{node.http_port}" for node in nodes))


class MissingTool(unittest.SkipTest):
    """Skips a test that needs something which can be installed. With --require-tools, the test fails instead."""


def needs(*programs):
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        raise MissingTool(f"{missing[0]} is not installed")
