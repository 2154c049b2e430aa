"""Sends a fixed amount of work to a Side's leader, and checks every response."""
import contextlib
import random

import grpc_load
from binary_load import Grpc, Http, protobuf_field as field
from client import quoted
from grpc_load import Calls

IN_FLIGHT = 64
PUTS_PER_TRANSACTION = 100
SMALL_VALUE = b"x" * 64


def shuffled(items):
    """Names that are written in order are also neighbors in memory, which hides cache misses."""
    return random.Random(1).sample(items, len(items))


class SmallGet(Http):
    def check(self, head):
        super().check(head)
        assert SMALL_VALUE in self.input, self.input


def http_requests(side, kind, names):
    protocol = SmallGet if kind == "get" else Http
    requests = [Http.encode(kind, name, SMALL_VALUE) for name in names]
    connections = [protocol(side.leader.http_port, kind) for _ in range(IN_FLIGHT)]
    for first in range(0, len(requests), IN_FLIGHT):
        batch = requests[first:first + IN_FLIGHT]
        for connection, request in zip(connections, batch):
            connection.send([request])
        for connection in connections[:len(batch)]:
            while not connection.receive():
                pass
    for connection in connections:
        connection.socket.close()


def http_list(side, prefix, count, page_size):
    listed, after = 0, ""
    with contextlib.closing(side.leader.client()) as client:
        while after is not None:
            response = client.request("GET", f"/v1/values?prefix={quoted(prefix)}&limit={page_size}{after}")
            assert response.status == 200, response
            page = response.json
            listed += len(page["values"])
            after = f"&after={quoted(page['next'])}" if "next" in page else None
    assert listed == count, f"{prefix} has {listed} values instead of {count}"


def grpc_calls(side, kind, requests, in_flight=IN_FLIGHT):
    grpc_load.run([Calls(side.leader.etcd_port, kind, iter(list(requests)), in_flight)])


def grpc_puts(side, names, value=SMALL_VALUE, in_flight=IN_FLIGHT):
    grpc_calls(side, "put", grpc_load.puts(names, value), in_flight)


def grpc_gets(side, names):
    grpc_calls(side, "get", (grpc_load.counted(field(1, name), 1, len(SMALL_VALUE)) for name in names))


def grpc_delete(side, first, end, count):
    def has_deleted_all(_size, _start, ending):
        return ending.endswith(field(2, count))

    grpc_calls(side, "delete", [(Grpc.framed(field(1, first) + field(2, end)), has_deleted_all)])


def transactions(names):
    """Requests that give each name a small value."""
    value = field(2, SMALL_VALUE)
    puts = [field(2, field(2, field(1, name) + value)) for name in names]
    return [(Grpc.framed(b"".join(puts[first:first + PUTS_PER_TRANSACTION])), None)
            for first in range(0, len(puts), PUTS_PER_TRANSACTION)]
