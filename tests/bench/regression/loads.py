"""The groups for small requests, WebSocket watchers, large values, paged lists and commands."""
import contextlib
import os
import random

import grpc_load
from binary_load import names_of, protobuf_field as field
from client import open_stream
from regression import calls, verdict

PAGE_VALUES = 500


def small_requests(comparison):
    names = names_of(320) * comparison.scaled(10)
    loads = {"HTTP put": lambda side, _: calls.http_requests(side, "put", names),
             "gRPC put": lambda side, _: calls.grpc_puts(side, names),
             "HTTP get": lambda side, _: calls.http_requests(side, "get", names),
             "gRPC get": lambda side, _: calls.grpc_gets(side, names)}
    with comparison.clusters(3) as sides:
        for side in sides:
            calls.http_requests(side, "put", 2 * names)
        for title, load in loads.items():
            comparison.cpu_row(title, load, (len(names), "call"), rounds=15)
        comparison.memory_row()


def watchers(comparison):
    count, changes = comparison.scaled(400), 10  # both sides together stay below 1,024 descriptors
    streams = {}

    def close(side):
        for stream in streams.pop(side, ()):
            stream.socket.shutdown()

    def reconnect(side, _):
        close(side)
        streams[side] = [open_stream(side.leader.http_port, "/v1/watch/watched") for _ in range(count)]
        assert all(stream.receive()["name"] == "watched" for stream in streams[side])

    def deliver(side, _):
        with contextlib.closing(side.leader.client()) as client:
            for _ in range(changes):
                index = client.put("watched", "x" * 100).json["index"]
                assert all(stream.receive()["index"] == index for stream in streams[side])

    with comparison.clusters() as sides, contextlib.ExitStack() as cleanup:
        for side in sides:
            cleanup.callback(close, side)
        comparison.cpu_row("WebSocket connection", reconnect, (count, "client"), rounds=5)
        comparison.cpu_row("WebSocket delivery", deliver, (count * changes, "message"))


def large_values(comparison):
    names, puts = names_of(comparison.scaled(2000)), comparison.scaled(500)

    def overwrite(side, number):
        choices = random.Random(number)
        calls.grpc_puts(side, choices.choices(names, k=puts), choices.randbytes(10_000), in_flight=32)

    with comparison.clusters() as sides:
        for side in sides:
            calls.grpc_puts(side, names, random.Random(1).randbytes(10_000), in_flight=32)
        comparison.cpu_row("overwrite 10 KB", overwrite, (puts, "call"), rounds=15)
        comparison.cpu_row("snapshot", lambda side, _: side.take_snapshot(), (len(names), "value"))
        comparison.pause_row("snapshot", lambda side, _: side.take_snapshot(), rounds=3)
        comparison.memory_row()


def pages(comparison):
    """Over gRPC, it lists as Kubernetes does: each page also counts the remaining keys."""
    names = sorted(names_of(PAGE_VALUES * comparison.scaled(10)))
    value = random.Random(1).randbytes(5000)
    requests = [grpc_load.counted(field(1, names[first]) + field(2, b"bench.") + field(3, PAGE_VALUES),
                                  len(names) - first, PAGE_VALUES * len(value))
                for first in range(0, len(names), PAGE_VALUES)]
    with comparison.clusters() as sides:
        for side in sides:
            calls.grpc_puts(side, calls.shuffled(names), value)
        comparison.cpu_row("gRPC list of 5 KB values", lambda side, _: calls.grpc_calls(side, "get", 2 * requests, 1),
                           (2 * len(names), "value"))
        comparison.cpu_row("HTTP list of 5 KB values",
                           lambda side, _: calls.http_list(side, b"bench-", len(names), PAGE_VALUES), (len(names), "value"))
        comparison.memory_row()


def commands(comparison):
    """Both programs read the backup of the old one."""
    names = [b"app/" + name for name in names_of(comparison.scaled(50_000))]

    def row(*words, runs=1, rounds=10, output_bytes_min=0):
        def measure(side, _):
            return sum(side.run_command(*words, output_bytes_min=output_bytes_min) for _ in range(runs))

        comparison.row(f"cairn {words[0]}, CPU time", verdict.CPU_TIME, measure, rounds, (runs, "run"))

    with comparison.clusters() as (old, new):
        for side in (old, new):
            calls.grpc_calls(side, "txn", calls.transactions(names), 8)
        backup = os.path.join(old.cluster.directory, "backup")
        old.run_command("backup", backup)
        row("get", names[0].decode(), runs=5, output_bytes_min=len(calls.SMALL_VALUE))
        row("backup", "backup")
        row("verify", backup)
        row("restore", backup, "--data-dir", "restored")
        row("export", "app/", rounds=5, output_bytes_min=len(names) * len(calls.SMALL_VALUE))
