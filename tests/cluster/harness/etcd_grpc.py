"""The interface of etcd.Json over gRPC, with Debian's python3-grpcio and the proto files of this repository."""
import collections.abc
import functools
import os
import queue
import subprocess
import threading

import cluster as harness
import etcd
import leaks

# gRPC's handlers for fork() hang while streams are open. This turns off only some: see harness.dying_with_parent().
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# pylint: disable=wrong-import-position
import grpc  # noqa: E402
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory  # noqa: E402

PROTO = os.path.join(harness.ROOT, "proto")


@functools.cache
def _pool():
    files = ["etcdserverpb/rpc.proto", "v3lockpb/lock.proto", "v3electionpb/election.proto"]
    described = subprocess.run(["protoc", "--include_imports", "--descriptor_set_out=/dev/stdout", *files],
                               cwd=PROTO, check=True, stdout=subprocess.PIPE).stdout
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(described).file:
        pool.Add(file)
    return pool


@functools.cache
def message_class(full_name):
    # Before protobuf 4.22, only a factory makes classes.
    make = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(_pool()).GetPrototype
    return make(_pool().FindMessageTypeByName(full_name))


@functools.cache
def message_type(method, suffix):
    name = {"Compact": "Compaction"}.get(method, method) + suffix
    name = {"RangeStreamRequest": "RangeRequest"}.get(name, name)
    if method.startswith(("User", "Role")):
        name = f"Auth{name}"
    if name.startswith("Auth") and suffix == "Response" and not method.endswith(("Authenticate", "Status", "Get", "List")):
        name = "AuthChangeResponse"
    return message_class(f"etcdserverpb.{name}")


def _with_bytes(part, field=""):
    if isinstance(part, dict):
        return {name: _with_bytes(member, name) for name, member in part.items()}
    if isinstance(part, list):
        return [_with_bytes(item, field) for item in part]
    return etcd.as_bytes(part) if field in etcd.BYTES_FIELDS else part


def encode(method, request):
    return message_type(method, "Request")(**_with_bytes(request)).SerializeToString()


def _as_dict(message):
    def plain(field, value):
        if field.message_type:
            return _as_dict(value)
        return field.enum_type.values_by_number[value].name if field.enum_type else value

    return {field.name: [plain(field, item) for item in value] if isinstance(value, collections.abc.MutableSequence)
            else plain(field, value) for field, value in message.ListFields()}


def decode(method, response):
    return _as_dict(message_type(method, "Response").FromString(response))


def path_of(method):
    return f"/etcdserverpb.{etcd.METHODS[method][0]}/{method}"


def _error_for(error):
    return etcd.Error(error.code().value[0], error.details())


class Grpc(etcd.Calls):
    """One connection. `tls` has the arguments of grpc.ssl_channel_credentials, `options` those of the channel."""

    def __init__(self, port, host="127.0.0.1", token=None, tls=None, needs_leader=False, options=()):
        options = [("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", -1),
                   ("grpc.use_local_subchannel_pool", 1), *options]
        if tls:
            self.channel = grpc.secure_channel(f"ipv4:{host}:{port}", grpc.ssl_channel_credentials(*tls), options)
        else:
            self.channel = grpc.insecure_channel(f"ipv4:{host}:{port}", options)
        self.metadata = ([("token", token)] if token else []) + ([("hasleader", "true")] if needs_leader else [])
        self.metadata += [("cairn-store", harness.store)] if harness.store else []

    def close(self):
        self.channel.close()

    def request(self, path, message=b"", seconds=None):
        """The serialized response of any method."""
        seconds = seconds or 15.0 * harness.slowness
        try:
            return self.channel.unary_unary(path)(message, timeout=seconds, metadata=self.metadata)
        except grpc.RpcError as error:
            raise _error_for(error) from None

    def call(self, method, **request):
        leaks.mark(request.get("password"))
        return decode(method, self.request(path_of(method), encode(method, request)))

    def chunks(self, **request):
        """Yields the parts of RangeStream. They are taken from the connection only as they are asked for."""
        call = self.channel.unary_stream("/etcdserverpb.KV/RangeStream")
        try:
            for response in call(encode("RangeStream", request), timeout=60.0 * harness.slowness, metadata=self.metadata):
                yield decode("RangeStream", response)["range_response"]
        except grpc.RpcError as error:
            raise _error_for(error) from None

    def stream(self, method, *requests):
        """More requests can follow with send()."""
        stream = GrpcStream(self, method)
        for request in requests:
            stream.send(request)
        return stream


class GrpcStream(etcd.Messages):
    def __init__(self, client, method):
        self.method = method
        self.requests, self.responses = queue.SimpleQueue(), queue.SimpleQueue()
        self.call = client.channel.stream_stream(path_of(method))(iter(self.requests.get, None), metadata=client.metadata)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        try:
            for response in self.call:
                self.responses.put(response)
            self.responses.put(None)
        except grpc.RpcError as error:
            self.responses.put(_error_for(error))

    def send(self, request):
        self.requests.put(encode(self.method, request))

    def end_requests(self):
        self.requests.put(None)

    def receive(self, timeout=15.0):
        try:
            response = self.responses.get(timeout=timeout * harness.slowness)
        except queue.Empty:
            raise TimeoutError(f"no {self.method} message for {timeout * harness.slowness} s") from None
        if isinstance(response, etcd.Error):
            raise response
        return None if response is None else decode(self.method, response)

    def close(self):
        self.call.cancel()
        self.requests.put(None)
