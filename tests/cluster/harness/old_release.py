"""Finds out what the program of an earlier release supports."""
import subprocess


def cluster_version_of(program: str) -> int:
    return int(subprocess.check_output([program, "--cluster-version"], text=True))
