"""Gives each commit a version of its own, because pip keeps an installed client whose version is the same."""
import os
import re
import subprocess

import setuptools

UNTAGGED_RELEASE = "0.1.0"  # as in deploy/version


def version() -> str:
    if os.path.exists("PKG-INFO"):  # a source distribution has no git
        with open("PKG-INFO", encoding="utf-8") as file:
            return str(re.findall(r"(?m)^Version: (.*)", file.read())[0])
    command = ["git", "describe", "--tags", "--match=v[0-9]*", "--abbrev=10", "--always"]
    try:
        described = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError):  # an archive has no git either
        return UNTAGGED_RELEASE
    tagged = re.match(r"v(\d+(?:\.\d+)*)(.*)", described)
    release, rest = tagged.groups() if tagged else (UNTAGGED_RELEASE, f"g{described}")
    return "+".join(filter(None, [release, ".".join(re.findall("[A-Za-z0-9]+", rest))]))


setuptools.setup(version=version())
