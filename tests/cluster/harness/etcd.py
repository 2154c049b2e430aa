"""A client of the etcd v3 API's JSON gateway, and a real etcd to compare with.

Messages are dicts with the field names of the proto files. Keys and values are bytes (requests may have str), numbers are
int, enums are names, and responses leave out defaults. etcd_grpc.py has the same interface over gRPC.
"""
import base64
import http.client
import json
import os
import shutil
import subprocess
import tempfile

import cluster as harness
import leaks
from client import store_header, wait_until
from program import MissingTool

# Method: its gRPC service, and its JSON path after /v3/.
METHODS = {
    "Range": ("KV", "kv/range"), "Put": ("KV", "kv/put"), "DeleteRange": ("KV", "kv/deleterange"), "Txn": ("KV", "kv/txn"),
    "Compact": ("KV", "kv/compaction"), "Watch": ("Watch", "watch"), "LeaseGrant": ("Lease", "lease/grant"),
    "LeaseRevoke": ("Lease", "lease/revoke"), "LeaseKeepAlive": ("Lease", "lease/keepalive"),
    "LeaseTimeToLive": ("Lease", "lease/timetolive"), "LeaseLeases": ("Lease", "lease/leases"),
    "MemberList": ("Cluster", "cluster/member/list"), "Status": ("Maintenance", "maintenance/status"),
    "Alarm": ("Maintenance", "maintenance/alarm"), "Authenticate": ("Auth", "auth/authenticate"),
    "AuthEnable": ("Auth", "auth/enable"), "AuthDisable": ("Auth", "auth/disable"), "AuthStatus": ("Auth", "auth/status"),
    "UserAdd": ("Auth", "auth/user/add"), "UserGet": ("Auth", "auth/user/get"), "UserList": ("Auth", "auth/user/list"),
    "UserDelete": ("Auth", "auth/user/delete"), "UserChangePassword": ("Auth", "auth/user/changepw"),
    "UserGrantRole": ("Auth", "auth/user/grant"), "UserRevokeRole": ("Auth", "auth/user/revoke"),
    "RoleAdd": ("Auth", "auth/role/add"), "RoleGet": ("Auth", "auth/role/get"), "RoleList": ("Auth", "auth/role/list"),
    "RoleDelete": ("Auth", "auth/role/delete"), "RoleGrantPermission": ("Auth", "auth/role/grant"),
    "RoleRevokePermission": ("Auth", "auth/role/revoke")}
BYTES_FIELDS = {"key", "keys", "range_end", "value"}
NUMBER_FIELDS = {
    "cluster_id", "member_id", "revision", "raft_term", "create_revision", "mod_revision", "version", "lease", "count",
    "deleted", "watch_id", "compact_revision", "ID", "TTL", "grantedTTL", "dbSize", "dbSizeInUse", "leader", "raftIndex",
    "raftTerm", "raftAppliedIndex", "dbSizeQuota", "authRevision"}
(INVALID_ARGUMENT, NOT_FOUND, PERMISSION_DENIED, RESOURCE_EXHAUSTED, FAILED_PRECONDITION, OUT_OF_RANGE, UNIMPLEMENTED,
 UNAVAILABLE, UNAUTHENTICATED) = 3, 5, 7, 8, 9, 11, 12, 14, 16


class Error(Exception):
    """A gRPC status other than OK. Over JSON, `status` is that of HTTP."""

    def __init__(self, code, message, status=None):
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.status = status


def error_of(call, *arguments, **fields):
    """The Error that the call must raise."""
    try:
        response = call(*arguments, **fields)
    except Error as error:
        return error
    raise AssertionError(f"no error, but {str(response)[:500]}")


def as_bytes(text):
    return text.encode() if isinstance(text, str) else text


def prefix(start):
    """The fields for all keys that begin with it."""
    start = as_bytes(start)
    stem = start.rstrip(b"\xff")
    return {"key": start or b"\0", "range_end": stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"}


def to_json(part, field=""):
    if isinstance(part, dict):
        return {name: to_json(member, name) for name, member in part.items()}
    if isinstance(part, list):
        return [to_json(item, field) for item in part]
    is_bytes = field in BYTES_FIELDS and not isinstance(part, bool)  # a request has `keys` as a flag
    return base64.b64encode(as_bytes(part)).decode() if is_bytes else part


def from_json(part, field=""):
    if isinstance(part, dict):
        return {name: from_json(member, name) for name, member in part.items()}
    if isinstance(part, list):
        return [from_json(item, field) for item in part]
    if field in NUMBER_FIELDS:
        assert isinstance(part, str), f"{field} must be a string in JSON, not {part!r}"
        return part if "." in part else int(part)  # Status has a version such as 3.5.16
    return base64.b64decode(part, validate=True) if field in BYTES_FIELDS else part


class Calls:
    """Shorthands for call(method, **request) and stream(method, *requests)."""

    def put(self, key, value, **fields):
        """Returns the revision."""
        return self.call("Put", key=key, value=value, **fields)["header"]["revision"]

    def get(self, key, **fields):
        """The KeyValue, or None."""
        return self.call("Range", key=key, **fields).get("kvs", [None])[0]

    def values(self, start, **fields):
        """{key: value} of a prefix."""
        return {kv["key"]: kv.get("value", b"") for kv in self.call("Range", **prefix(start), **fields).get("kvs", [])}

    def revision(self):
        return self.call("Range", key=b"\0", count_only=True)["header"]["revision"]

    def grant(self, ttl, **fields):
        return self.call("LeaseGrant", TTL=ttl, **fields)["ID"]

    def keep_alive(self, lease):
        with self.stream("LeaseKeepAlive", {"ID": lease}) as stream:
            return stream.receive()

    def watch(self, **fields):
        """A stream with one watch, whose `created` message has been read."""
        stream = self.stream("Watch", {"create_request": fields})
        created = stream.receive()
        assert created.get("created") and not created.get("canceled"), created
        return stream

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Messages:
    """The base of streams. receive() returns the next message, or None at the end, or raises Error."""

    def events(self, count):
        """Reads until it has that many events or more."""
        found = []
        while len(found) < count:
            message = self.receive()
            assert message is not None and not message.get("canceled"), f"the watch ended after {found}: {message}"
            found += message.get("events", [])
        return found

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Json(Calls):
    """One keep-alive connection, and one more for each stream. `tls` is an ssl.SSLContext. Use it from one thread."""

    def __init__(self, port, host="127.0.0.1", token=None, tls=None, needs_leader=False):
        self.port = port
        self.host = host
        self.tls = tls
        self.headers = {**({"Authorization": token} if token else {}), **store_header(harness.store),
                        **({"Grpc-Metadata-hasleader": "true"} if needs_leader else {})}
        self.connection = self._connect()

    def _connect(self):
        timeout = 15.0 * harness.slowness
        if self.tls:
            return http.client.HTTPSConnection(self.host, self.port, timeout=timeout, context=self.tls)
        return http.client.HTTPConnection(self.host, self.port, timeout=timeout)

    def close(self):
        self.connection.close()

    def request(self, verb, path, body=None):
        """The status and the body of any request."""
        try:
            self.connection.request(verb, path, body, self.headers)
            answer = self.connection.getresponse()
            return answer.status, answer.read()
        except BaseException:
            self.close()
            raise

    def call(self, method, **request):
        """`method` is one of METHODS, or a path after /v3/."""
        leaks.mark(request.get("password"))
        path = METHODS[method][1] if method in METHODS else method
        status, body = self.request("POST", f"/v3/{path}", json.dumps(to_json(request)).encode())
        response = json.loads(body)
        if status != 200:
            raise Error(response["code"], response["message"], status)
        return from_json(response)

    def stream(self, method, *requests):
        """All requests are sent at once."""
        connection = self._connect()
        body = "".join(json.dumps(to_json(request)) for request in requests)
        connection.request("POST", f"/v3/{METHODS[method][1]}", body.encode(), self.headers)
        return JsonStream(connection)


class JsonStream(Messages):
    def __init__(self, connection):
        self.connection = connection
        self.answer = connection.getresponse()

    def receive(self):
        line = self.answer.readline()
        if not line:
            return None
        message = json.loads(line)
        if "result" in message:
            return from_json(message["result"])
        error = message["error"] if isinstance(message.get("error"), dict) else message
        raise Error(error.get("grpc_code") or error["code"], error["message"], self.answer.status)

    def close(self):
        self.answer.close()
        self.connection.close()


def client(node, kind=Json, **options):
    """For a node of a cluster that has etcd=True, with the cluster's token."""
    return kind(node.etcd_port, node.host, **{"token": node.cluster.token, **options})


def program(name):
    """The path of etcd or etcdctl: in the directory of the etcd that TEST_ETCD names, or else on PATH."""
    found = shutil.which(name, path=os.path.dirname(os.environ.get("TEST_ETCD", "")) or None)
    if found is None:
        raise MissingTool(f"{name} is not installed")
    return found


class Reference:
    """One node of a real etcd on loopback, empty unless `options` name a --data-dir. It runs within a `with` block."""

    def __init__(self, *options):
        self.options = options
        self.host = "127.0.0.1"
        self.etcd_port = harness.free_port()
        self.etcd_address = f"{self.host}:{self.etcd_port}"
        self.directory = None
        self.process = None
        self.version = None  # such as (3, 5, 16)

    def __enter__(self):
        own, peer = f"http://{self.etcd_address}", f"http://{self.host}:{harness.free_port()}"
        command = [program("etcd"), "--name", "reference", "--data-dir", "data", "--listen-client-urls", own,
                   "--advertise-client-urls", own, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                   "--initial-cluster", f"reference={peer}", "--logger", "zap", "--log-level", "error",
                   "--heartbeat-interval", "20", "--election-timeout", "200", *self.options]
        self.directory = tempfile.mkdtemp(prefix="cairn-test-")
        with open(os.path.join(self.directory, "log"), "wb") as log:
            environment = {name: text for name, text in os.environ.items() if not name.startswith("ETCD_")}
            self.process = subprocess.Popen(harness.dying_with_parent(command), cwd=self.directory, env=environment,
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        try:
            wait_until(self._is_healthy, 20.0 * harness.slowness, "etcd is healthy")
            with Json(self.etcd_port) as gateway:
                self.version = tuple(map(int, gateway.call("Status")["version"].split(".")))
        except BaseException:
            self.__exit__()
            raise
        return self

    def _is_healthy(self):
        with open(os.path.join(self.directory, "log"), encoding="utf-8", errors="replace") as log:
            assert self.process.poll() is None, f"etcd ended: {log.read()}"
        return harness.is_etcd_healthy(self.etcd_port)

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)
