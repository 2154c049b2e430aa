"""Creates that wait for a name, and the order in which they get it."""
import contextlib
import http.client
import json
import select
import time
import uuid

import cluster as harness
import contract
from client import Response, bearer, quoted, store_header
from stores import eventually, expect


def new_key():
    return str(uuid.uuid4())


class Waiter:
    """A create with `wait` that has been sent, on a connection of its own. `node` can be a store's view of a node."""

    def __init__(self, node, name, value, wait="60s", key=None, token=None, connection=None, is_raw=False, **fields):
        self.node, self.value, self.key = node, value, key
        headers = {**bearer(token or node.cluster.token), **store_header(harness.store),
                   **getattr(node.cluster, "headers", {}), **({"Idempotency-Key": key} if key else {})}
        if is_raw:
            target, body = f"/v1/raw/{quoted(name)}?wait={wait}", value
            headers["If-None-Match"] = "*"
        else:
            target, body = f"/v1/values/{quoted(name)}?wait={wait}", json.dumps({"value": value, "create": True, **fields})
            headers["Content-Type"] = "application/json"
        self.request = ("PUT", target, headers, body.encode())
        self.connection = connection or http.client.HTTPConnection(node.host, node.http_port, 30 * harness.slowness)
        self.connection.request("PUT", target, body.encode(), headers)

    def has_response(self):
        """Not for TLS, whose own messages also make the socket readable."""
        return bool(select.select([self.connection.sock], [], [], 0)[0])

    def response(self):
        with contextlib.closing(self.connection):
            received = self.connection.getresponse()
            response = Response(received.status, received.headers, received.read())
        contract.check(*self.request, response)
        return response

    def disconnect(self):
        self.connection.close()


class Queue:
    """The waiters for one name, as `client` sees them. The name is taken at first, with these `fields`."""

    def __init__(self, client, name, **fields):
        self.client, self.name = client, name
        self.index = expect(client.put(name, "holder", create=True, **fields), 201).json["index"]

    def count(self):
        """None while the node can't know."""
        response = self.client.request("GET", f"/v1/waiters?prefix={quoted(self.name)}")
        if response.status in (503, 504):
            return None
        return sum(each["count"] for each in expect(response, 200).json["waiters"] if each["name"] == self.name)

    def wait_for(self, count):
        eventually(lambda: self.count() == count, f"{count} wait for {self.name}")

    @contextlib.contextmanager
    def growing(self):
        """Waits until the request that the block sends is in the queue."""
        (before,) = eventually(lambda: None if (count := self.count()) is None else [count], "the node counts waiters")
        yield
        self.wait_for(before + 1)

    def join(self, node, value, **options):
        with self.growing():
            waiter = Waiter(node, self.name, value, **options)
        return waiter

    def join_spaced(self, nodes):
        """One waiter on each node. A new leader orders waiters by their age, which it knows only roughly."""
        waiters = []
        for number, node in enumerate(nodes):
            waiters.append(self.join(node, f"waiter {number}", key=new_key()))
            time.sleep(0.1 * harness.slowness)
        return waiters

    def release(self):
        key = {"Idempotency-Key": new_key(), "If-Match": str(self.index)}
        expect(eventually(lambda: final(self.client.delete(self.name, key)), "the release has a result"), 200)

    def next_holder(self):
        """Waits until the name has a new value, and returns that."""
        def changed():
            response = self.client.get(self.name)
            return response.status == 200 and response.json["index"] != self.index and response.json

        held = eventually(changed, f"{self.name} has a new holder")
        self.index = held["index"]
        return held["value"]

    def check_holder(self, waiter):
        holder = self.next_holder()
        assert holder == waiter.value, f"{holder!r} has the turn of {waiter.value!r}"
        response = expect(waiter.response(), 201)
        assert response.json["index"] == self.index, response
        return response

    def check_turns(self, *waiters):
        """Releases the name once for each waiter. They must get it in this order."""
        for waiter in waiters:
            self.release()
            self.check_holder(waiter)


def final(response):
    return response.status not in (503, 504) and response
