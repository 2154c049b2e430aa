"""Starts commands that keep running, and replaces their token files."""
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import cluster as harness
import leaks
from cluster_backups import environment_of
from stores import eventually

Started = tuple["subprocess.Popen[bytes]", Callable[[str], None]]


@contextlib.contextmanager
def started(cluster: Any, log: pathlib.Path, *words: str, **variables: str) -> Iterator[Started]:
    """Yields the process, and a function that waits for a text in its output."""
    def has_printed(text: str) -> bool:
        assert process.poll() is None, (words, log.read_text())
        return text in log.read_text()

    with leaks.watch(log).open("w") as output, subprocess.Popen(
            harness.dying_with_parent([harness.binary, *words]), stdin=subprocess.PIPE, stdout=output, stderr=output,
            env={**environment_of(cluster), "CAIRN_TOKEN": "", **variables}, start_new_session=True) as process:
        try:
            yield process, lambda text: eventually(lambda: has_printed(text), f"{words} prints {text}")
        finally:
            process.kill()


def replace(path: pathlib.Path, token: str, mode: int = 0o600) -> None:
    new = path.with_suffix(".new")
    new.write_text(token + "\n")
    new.chmod(mode)
    os.replace(new, path)
