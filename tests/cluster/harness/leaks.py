"""Finds secrets in logs. run.py fails a test if one is in the log of a node or a backup, or in a command's errors.

Tokens are recognized by their form. Passwords and keys are marked where the harness hands them out.
"""
import pathlib
import re

_TOKEN = re.compile(rb"cairn_(?:user\.)?(?![a-z0-9_]{43})[\w-]{43}")  # the names of metrics have no capitals
_secrets = set()
_files = set()
_found = []


def mark(secret):
    """Returns the secret. One that could be ordinary text, such as "first" or "of the cluster", stays unmarked."""
    data = secret.encode(errors="replace") if isinstance(secret, str) else secret
    if isinstance(data, bytes) and len(data) >= 12 and len(set(data)) > 4 and not re.fullmatch(rb"[a-z ]+", data):
        _secrets.add(data)
    return secret


def check(text, where):
    data = text.encode(errors="replace") if isinstance(text, str) else text
    for secret in {*_TOKEN.findall(data), *(each for each in list(_secrets) if each in data)}:
        before = data[:data.index(secret)].rpartition(b"\n")[2][-200:]
        _found.append(f"a secret is in {where}, after {before!r}")


def checked(result):
    """Returns the finished process. Its standard output is no log: it has the tokens that a command creates."""
    check(result.stderr, "the errors of a command")
    return result


def watch(path):
    """Returns the path of a log that is checked now, before a restart overwrites it, and when the test ends."""
    _files.add(path)
    _check_file(path)
    return path


def _check_file(path):
    if pathlib.Path(path).is_file():
        check(pathlib.Path(path).read_bytes(), path)


def take():
    """Returns the leaks since the last call."""
    while _files:
        _check_file(_files.pop())
    found, _found[:] = list(_found), []
    return found
