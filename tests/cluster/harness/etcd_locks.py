"""A client of etcd's Lock and Election services, over gRPC and JSON."""
import base64
import http.client
import json
import socket

from google.protobuf import json_format

import cluster as harness
import etcd
import etcd_grpc
from client import wait_until
from etcd_grpc import Grpc, grpc


def eventually(condition, what):
    return wait_until(condition, 20 * harness.slowness, what)


def service_of(method):
    return ("v3lockpb", "Lock") if method in ("Lock", "Unlock") else ("v3electionpb", "Election")


def new_message(method, suffix):
    name = f"{service_of(method)[0]}.{'Leader' if method == 'Observe' else method}{suffix}"
    return etcd_grpc.message_class(name)()


def to_json(fields):
    """Here a name is bytes too."""
    return {field: to_json(part) if isinstance(part, dict) else part if isinstance(part, int)
            else base64.b64encode(etcd.as_bytes(part)).decode() for field, part in fields.items()}


def from_json(fields):
    return {field: from_json(part) if isinstance(part, dict) else int(part) if field in (*etcd.NUMBER_FIELDS, "rev")
            else base64.b64decode(part) for field, part in fields.items()}


class JsonCall:
    """A call that has been sent. result() is its next response; cancel() disconnects."""

    def __init__(self, client, method, request, timeout_ms):
        self.connection = http.client.HTTPConnection(client.host, client.port, timeout=20 * harness.slowness)
        headers = {**client.headers, **({"Grpc-Timeout": f"{timeout_ms}m"} if timeout_ms else {})}
        path = f"/v3/{service_of(method)[1]}/{method}".lower()
        self.connection.request("POST", path, json.dumps(to_json(request)).encode(), headers)
        self.is_stream, self.answer = method == "Observe", None

    def result(self):
        self.answer = self.answer or self.connection.getresponse()
        message = json.loads(self.answer.readline() if self.is_stream else self.answer.read())
        if not self.is_stream:
            self.connection.close()
        if "error" in message or "code" in message:
            error = message if "code" in message else message["error"]
            raise etcd.Error(error["code"], error["message"], self.answer.status)
        return from_json(message["result"] if self.is_stream else message)

    def cancel(self):
        self.connection.sock.shutdown(socket.SHUT_RDWR)
        self.connection.close()


class GrpcCall:
    def __init__(self, client, method, request, timeout_ms):
        self.method = method
        path = f"/{'.'.join(service_of(method))}/{method}"
        begin = client.channel.unary_stream(path) if method == "Observe" else client.channel.unary_unary(path).future
        message = json_format.ParseDict(to_json(request), new_message(method, "Request"))
        self.call = begin(message.SerializeToString(), metadata=client.metadata,
                          timeout=timeout_ms / 1000 if timeout_ms else 60 * harness.slowness)

    def result(self):
        try:
            response = next(self.call) if self.method == "Observe" else self.call.result()
        except grpc.RpcError as error:
            raise etcd.Error(error.code().value[0], error.details()) from None
        message = new_message(self.method, "Response").FromString(response)
        return from_json(json_format.MessageToDict(message, preserving_proto_field_name=True))

    def cancel(self):
        self.call.cancel()


def start(client, method, timeout_ms=None, **request):
    return (GrpcCall if isinstance(client, Grpc) else JsonCall)(client, method, request, timeout_ms)


def call(client, method, **request):
    return start(client, method, **request).result()


def key_of(name, lease):
    return f"{name}/{lease:x}".encode()


def queue(client, name):
    found = client.call("Range", **etcd.prefix(f"{name}/"), sort_target="CREATE", sort_order="ASCEND")
    return [kv["key"] for kv in found.get("kvs", [])]


def join(client, name, method="Lock", lease=None, **more):
    """A call that is in the queue, and its lease."""
    lease = lease or client.grant(600)
    pending = start(client, method, name=name, lease=lease, **more)
    eventually(lambda: client.get(key_of(name, lease)), "the key is in the queue")
    return pending, lease
