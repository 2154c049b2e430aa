"""Runs the load generator of small_calls.cc."""
import os
import subprocess
import time

import common
import grpc_load
from grpc_load import Calls
from systems import scheduled


def built(name):
    """The path of a program or library of the tests."""
    subprocess.run([os.path.join(common.ROOT, "deploy", "build"), "--", f"tests/{name}"], check=True)
    return os.path.join(common.ROOT, "build", "tests", name)


def put_all(port, keys, value):
    grpc_load.run([Calls(port, "put", grpc_load.puts(keys, value), 64)])


class SmallCalls:
    """The program of small_calls.cc. It ends with its input."""

    def __init__(self, port, arguments, kind, *counts):
        if kind == "get":
            put_all(port, [b"/registry/kind-0/default/object-0"], b"x" * 64)
        # pylint: disable=consider-using-with
        self.process = subprocess.Popen([arguments.small_calls, kind, *map(str, counts)], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.pid = self.process.pid
        self.run(port, 0)

    def run(self, port, seconds):
        print(port, seconds, file=self.process.stdin, flush=True)
        calls = self.process.stdout.readline()
        assert calls, "the load has failed"
        return int(calls)

    def close(self):
        self.process.communicate()


def one_round(store, load, seconds, settle_seconds=0):
    """Calls per second, and the microseconds of CPU time per call of the nodes and of the load.

    The CPU time includes the nodes' work in `settle_seconds` after the last response.
    """
    port, pids = store.ports()[0], store.pids()
    nodes_us, load_us, began = scheduled(pids)[0], scheduled([load.pid])[0], time.monotonic()
    calls = load.run(port, seconds)
    took = time.monotonic() - began
    time.sleep(settle_seconds)
    return calls / took, (scheduled(pids)[0] - nodes_us) / calls, (scheduled([load.pid])[0] - load_us) / calls
