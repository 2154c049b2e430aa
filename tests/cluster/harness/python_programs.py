"""The Python client of this checkout, in the test's process and in programs of their own."""
import compileall
import contextlib
import importlib.util
import os
import shutil
import subprocess
import sys
import textwrap
import unittest

import cluster as harness
import conda_forge
import once
from client import wait_until
from program import MissingTool

SOURCE = os.path.join(harness.ROOT, "server", "client", "python")
sys.path.insert(0, SOURCE)
import cairn_client  # noqa: E402


def _compile_client(directory):
    shutil.copytree(os.path.join(SOURCE, "cairn_client"), directory / "cairn_client")
    compileall.compile_dir(directory, quiet=1)


COMPILED = str(once.made("python-client", _compile_client))  # programs start faster, and the checkout gets no bytecode
PYTHONPATH = os.pathsep.join(filter(None, [COMPILED, os.environ.get("PYTHONPATH")]))
_case = unittest.TestCase()
raises, logs = _case.assertRaises, _case.assertLogs


def needs_module(name):
    if importlib.util.find_spec(name) is None:
        raise MissingTool(f"Python's {name} is not installed")


def newest_python():
    """An interpreter with today's libraries. Debian's aiohttp is older than 3.10, which began to repeat requests."""
    return conda_forge.program("python-with-aiohttp", "aiohttp anyio urllib3", optional=True, path="bin/python")


def urls(nodes, scheme="http"):
    return ",".join(f"{scheme}://{node.host}:{node.http_port}" for node in nodes)


def connect(endpoints, **options):
    """`endpoints` is text or a list of nodes."""
    defaults = {"token": "", "store": harness.store or "", "timeout": 10 * harness.slowness}
    return cairn_client.connect(endpoints if isinstance(endpoints, str) else urls(endpoints), **defaults | options)


def failure(call, *arguments, **options):
    with raises(cairn_client.CairnError) as caught:
        call(*arguments, **options)
    return caught.exception


def eventually(condition):
    return wait_until(condition, 20 * harness.slowness, f"the condition in line {condition.__code__.co_firstlineno}")


@contextlib.contextmanager
def program(nodes, text, prelude="", **variables):
    """Yields a running program that has a client named `cairn`. Its input and output are pipes."""
    code = prelude + "\nimport cairn_client, os, sys\ncairn = cairn_client.connect()\n" + textwrap.dedent(text)
    environment = harness.clean_environment(**{"CAIRN_ENDPOINT": urls(nodes), "PYTHONPATH": PYTHONPATH, **variables})
    with subprocess.Popen(harness.dying_with_parent([sys.executable, "-Buc", code]), env=environment, text=True, cwd="/",
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def output_of(process):
    output, _ = process.communicate("\n", 30 * harness.slowness)
    assert process.returncode == 0, (process.returncode, output)
    return output.splitlines()
