"""Every way to write a value or to follow one, behind two small interfaces, for test_service_rules.py.

A transport is a class in WRITERS or READERS. Its constructor takes a Caller and connects. `method` and `route` are what
the audit log calls its requests.

  writer   send(name, value, key, timeout) sends one write, and answer() waits for its Answer. `operation` is its type in
           `operations` of the audit log, or None. `has_value` is false if it ignores `value`.
  reader   follow(name, index) starts to wait for a change after this index, and answer() waits for its Answer.

Both have close(), and writers have reset(), which disconnects abruptly.
"""
import base64
import collections
import http.client
import json
import socket
import struct

import websocket

import cluster as harness
import contract
from client import Response, StreamRefused, bearer, open_stream, quoted
from wire_format import field, fields

# `address` is the one of this machine that it connects from.
Caller = collections.namedtuple("Caller", "node token address")
# `status` is that of HTTP, or ENDED. `result` is the value for readers; for writers, anything that a replay repeats.
Answer = collections.namedtuple("Answer", "status code outcome is_replayed result detail reason",
                                defaults=(None, None, False, None, None, None))
ENDED = "ended"  # the node closed the stream

JSON = "application/json"
PROTOBUF = "application/x-protobuf"


def patience():
    return 10 * harness.slowness


def reset(connection):
    """Closes a socket with RST."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def refusal(problem):
    return Answer(problem["status"], problem["code"], problem.get("outcome"), detail=problem["detail"],
                  reason=problem["reason"])


def in_base64(value):
    return base64.b64encode(value.encode()).decode()


def binary_input(value):
    return field(2, field(1, value))


def binary_transaction(name, value):
    """Without a value, it only gets the name."""
    if value is None:
        return field(1, field(4, field(1, name)))
    return field(1, field(1, field(1, name) + field(2, value)))


# ---- HTTP requests


class Http:
    operation = None
    has_value = True

    def __init__(self, caller):
        self.token = caller.token
        self.asked = None
        self.response = None
        node = caller.node
        self.connection = http.client.HTTPConnection(node.host, node.http_port, patience(), (caller.address, 0))
        self.connection.request("GET", "/livez")  # now the node has accepted the connection
        self.connection.getresponse().read()

    def request(self, name, value):
        """The target, the content type and the body."""
        raise NotImplementedError

    def send(self, name, value, key=None, timeout=None, headers=None):
        target, content_type, body = self.request(name, value)
        if timeout:
            target += f"{'&' if '?' in target else '?'}timeout={timeout}"
        given = {"Content-Type": content_type, "Idempotency-Key": key, **(headers or {})}
        self.ask(target, {header: text for header, text in given.items() if text is not None}, body)

    def ask(self, target, headers, body):
        headers, body = {**bearer(self.token), **headers}, body.encode() if isinstance(body, str) else body
        self.asked = (self.method, target, headers, body)
        self.connection.request(self.method, target, body, headers)

    def answer(self):
        received = self.connection.getresponse()
        self.response = Response(received.status, received.headers, received.read())
        contract.check(*self.asked, self.response)
        if received.status >= 400:
            return refusal(self.response.json)
        return Answer(received.status, is_replayed="Idempotency-Replayed" in received.headers, result=self.result())

    def result(self):
        return self.response.body

    def reset(self):
        reset(self.connection.sock)

    def close(self):
        self.connection.close()


class Put(Http):
    method, route = "PUT", "/v1/values/{name}"

    def request(self, name, value):
        return f"/v1/values/{quoted(name)}", JSON, json.dumps({"value": value})


class Patch(Http):
    method, route, has_value = "PATCH", "/v1/values/{name}", False

    def request(self, name, value):
        return f"/v1/values/{quoted(name)}", JSON, json.dumps({"ttl": "1h"})


class Delete(Http):
    method, route, has_value = "DELETE", "/v1/values/{name}", False

    def request(self, name, value):
        return f"/v1/values/{quoted(name)}", None, None


class DeletePrefix(Http):
    method, route, has_value = "DELETE", "/v1/values", False

    def request(self, name, value):
        return f"/v1/values?prefix={quoted(name)}", None, None


class RawPut(Http):
    method, route = "PUT", "/v1/raw/{name}"

    def request(self, name, value):
        return f"/v1/raw/{quoted(name)}", "application/octet-stream", value


class RawDelete(Http):
    method, route, has_value = "DELETE", "/v1/raw/{name}", False

    def request(self, name, value):
        return f"/v1/raw/{quoted(name)}", None, None


class JsonInput(Http):
    method, route, operation = "POST", "/v1/values/{name}", "set"

    def request(self, name, value):
        return f"/v1/values/{quoted(name)}", JSON, json.dumps({"set": {"value": in_base64(value)}})


class BinaryInput(JsonInput):
    def request(self, name, value):
        return f"/v1/values/{quoted(name)}", PROTOBUF, binary_input(value)


class JsonTransaction(Http):
    method, route, operation = "POST", "/v1/txn", "put"

    def request(self, name, value):
        operation = {"get": {"name": name}} if value is None else {"put": {"name": name, "value": value}}
        return "/v1/txn", JSON, json.dumps({"operations": [operation]})


class BinaryTransaction(JsonTransaction):
    def request(self, name, value):
        return "/v1/txn", PROTOBUF, binary_transaction(name, value)


class LongPoll(Http):
    method, route = "GET", "/v1/values/{name}"

    def follow(self, name, index):
        self.ask(f"{self.route.format(name=quoted(name))}?after={index}&wait=60s", {}, None)

    def result(self):
        return self.response.json["value"]


class RawLongPoll(LongPoll):
    route = "/v1/raw/{name}"

    def result(self):
        return self.response.body.decode()


# ---- /v1/stream


class Multiplexed:
    method, route, has_value = "COMMAND", "/v1/stream", True
    is_binary = False

    def __init__(self, caller):
        node = caller.node
        self.asked = None
        self.refused = None
        self.connection = socket.create_connection((node.host, node.http_port), patience(), (caller.address, 0))
        try:
            self.socket = websocket.create_connection(
                f"ws://{node.host}:{node.http_port}/v1/stream", patience(), socket=self.connection,
                header=bearer(caller.token), subprotocols=["cairn.v1.proto" if self.is_binary else "cairn.v1.json"])
        except websocket.WebSocketBadStatusException as error:
            # The library drops the body. No command can be sent, so none is applied.
            self.method = "GET"
            self.refused = Answer(error.status_code, "UNAUTHORIZED", "not_applied")

    def command(self, name, value):
        """The members of a ClientMessage, or their bytes."""
        raise NotImplementedError

    def send(self, name, value, key=None, timeout=None):
        if self.is_binary:
            self.say(self.command(name, value) + field(6, timeout or "") + field(7, key or ""))
        else:
            given = {"timeout": timeout, "idempotency_key": key}
            self.say({**self.command(name, value), **{member: text for member, text in given.items() if text}})

    def say(self, message):
        if self.refused:
            return
        if self.is_binary:
            self.socket.send_binary(field(1, 1) + message)
        else:
            self.asked = {"id": 1, **message}
            self.socket.send(json.dumps(self.asked))

    def answer(self):
        answer = self.refused
        while answer is None:
            frame = self.socket.recv_frame()
            if frame.opcode == websocket.ABNF.OPCODE_CLOSE:
                return Answer(ENDED)
            answer = self._from_protobuf(fields(frame.data)) if self.is_binary else self._from_json(json.loads(frame.data))
        return answer

    def _from_json(self, message):
        contract.check_socket_message(message)
        if "error" in message:
            return refusal(message["error"])
        contract.check_socket_request(self.asked)
        result = message.get("output") or message.get("value")
        return result and Answer(200, is_replayed=message.get("replayed", False), result=result)

    @staticmethod
    def _from_protobuf(message):
        if 12 in message:
            error = fields(message[12])
            return Answer(error[3], error[5].decode(), error.get(6, b"").decode() or None, detail=error[4].decode(),
                          reason=error[9].decode())
        result = fields(message[3])[2].decode() if 3 in message else message.get(11) or message.get(15)
        return result and Answer(200, is_replayed=13 in message, result=result)

    def reset(self):
        reset(self.connection)

    def close(self):
        self.connection.close()


class JsonCommand(Multiplexed):
    operation = "set"

    def command(self, name, value):
        return {"name": name, "input": {"set": {"value": in_base64(value)}}}


class BinaryCommand(Multiplexed):
    operation, is_binary = "set", True

    def command(self, name, value):
        return field(5, name) + field(4, binary_input(value))


class JsonCommandTransaction(Multiplexed):
    operation = "put"

    def command(self, name, value):
        operation = {"get": {"name": name}} if value is None else {"put": {"name": name, "value": in_base64(value)}}
        return {"txn": {"operations": [operation]}}


class BinaryCommandTransaction(Multiplexed):
    operation, is_binary = "put", True

    def command(self, name, value):
        return field(8, binary_transaction(name, value))


class JsonSubscription(Multiplexed):
    method = "SUBSCRIBE"

    def follow(self, name, _index):
        watch = {"subscribe": {"name": name, "kind": "watch"}}
        self.say(field(2, field(1, name) + field(2, 1)) if self.is_binary else watch)
        first = self.answer()  # the current value, or a refusal
        self.refused = None if first.status == 200 else first


class BinarySubscription(JsonSubscription):
    is_binary = True


# ---- one stream on a connection


class WebSocketWatch:
    method, route = "GET", "/v1/watch/{name}"

    def __init__(self, caller):
        self.caller = caller
        self.stream = None
        self.refused = None

    def follow(self, name, index):
        node, token, address = self.caller
        try:
            self.stream = open_stream(node.http_port, self.route.format(name=quoted(name)), cursor=str(index),
                                      timeout=patience(), headers=bearer(token), source=address)
        except StreamRefused as error:
            self.refused = Answer(error.status)

    def answer(self):
        answer = self.refused
        while answer is None:
            message = self.stream.receive(patience())
            if message is None:
                return Answer(ENDED)
            answer = Answer(200, result=message["value"]) if "value" in message else None
        return answer

    def close(self):
        if self.stream:
            self.stream.socket.close()


class WebSocketEvents(WebSocketWatch):
    route = "/v1/events/{name}"


class LinesWatch(Http):
    method, route = "GET", "/v1/watch/{name}"
    accept, before_message = "application/x-ndjson", b""
    received = None

    def follow(self, name, index):
        self.ask(f"{self.route.format(name=quoted(name))}?cursor={index}", {"Accept": self.accept}, None)
        self.received = self.connection.getresponse()

    def answer(self):
        if self.received.status != 200:
            return refusal(json.load(self.received))
        for line in self.received:
            if line.startswith(self.before_message) and "value" in (message := json.loads(line[len(self.before_message):])):
                return Answer(200, result=message["value"])
        return Answer(ENDED)


class SseWatch(LinesWatch):
    accept, before_message = "text/event-stream", b"data: "
    unavailable = ENDED  # EventSource would give up after a 503


HTTP_WRITERS = (Put, Patch, Delete, DeletePrefix, RawPut, RawDelete, JsonInput, BinaryInput, JsonTransaction,
                BinaryTransaction)
WRITERS = (*HTTP_WRITERS, JsonCommand, BinaryCommand, JsonCommandTransaction, BinaryCommandTransaction)
# With the value None, these only get the name.
TRANSACTIONS = (JsonTransaction, BinaryTransaction, JsonCommandTransaction, BinaryCommandTransaction)
READERS = (LongPoll, RawLongPoll, JsonSubscription, BinarySubscription, WebSocketWatch, WebSocketEvents, LinesWatch,
           SseWatch)
