"""Sets up etcd's users and roles. `admin` is an etcd client of an administrator, or any client of an open cluster.

A permission is a tuple of READ, WRITE or READWRITE, a key and a range end. The end is empty for a single key.
"""
import base64
import ctypes
import functools

import cluster as harness
import etcd
import leaks
from client import Client

READ, WRITE, READWRITE = "READ", "WRITE", "READWRITE"
DENIED = (etcd.PERMISSION_DENIED, "etcdserver: permission denied")
NO_CREDENTIALS = (etcd.INVALID_ARGUMENT, "etcdserver: user name is empty")
INVALID_TOKEN = (etcd.UNAUTHENTICATED, "etcdserver: invalid auth token")
WRONG_PASSWORD = (etcd.INVALID_ARGUMENT, "etcdserver: authentication failed, invalid user ID or password")


def password_of(name):
    """The password that add_user() and sign_in() use by default."""
    return leaks.mark(f"secret-of-{name}")


@functools.cache
def bcrypt(password, cost=4):
    """Python 3.13 has no crypt module, so this calls the system's library."""
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    return crypt(leaks.mark(password).encode(), b"$2a$%02d$abcdefghijklmnopqrstuu" % cost).decode()


def hashed(password):
    """The field hashedPassword, with the lowest cost, so that sign-ins are fast."""
    return base64.b64encode(bcrypt(password).encode()).decode()


def on_prefix(kind, start):
    return kind, *etcd.prefix(start).values()


def on_key(kind, key):
    return kind, etcd.as_bytes(key), b""


def grant(admin, role, permission):
    kind, key, end = permission
    admin.call("RoleGrantPermission", name=role, perm={"permType": kind, "key": key, "range_end": end})


def revoke(admin, role, permission):
    admin.call("RoleRevokePermission", role=role, key=permission[1], range_end=permission[2])


def add_role(admin, role, *permissions):
    admin.call("RoleAdd", name=role)
    for permission in permissions:
        grant(admin, role, permission)


def add_user(admin, name, *permissions, roles=(), password=None):
    """With permissions, the user gets them in a role of the same name."""
    admin.call("UserAdd", name=name, hashedPassword=hashed(password or password_of(name)))
    if permissions:
        add_role(admin, name, *permissions)
    for role in (*roles, *([name] if permissions else [])):
        admin.call("UserGrantRole", user=name, role=role)


def enable(admin):
    """Adds root, and enables authentication."""
    add_user(admin, "root", roles=["root"])
    admin.call("AuthEnable")


def sign_in(node, name, password=None, store=None):
    """Returns the token."""
    with etcd.Json(node.etcd_port, node.host) as client:
        client.headers.update({"Cairn-Store": store} if store else {})
        return client.call("Authenticate", name=name, password=password_of(name) if password is None else password)["token"]


def signed_in(node, name, kind=etcd.Json, **options):
    """An etcd client with the user's token."""
    return etcd.client(node, kind, token=sign_in(node, name, **options))


def http_client(node, token, store=None):
    return Client(node.http_port, host=node.host, token=token, store=store or harness.store)


def protect(cluster):
    """Enables authentication on an open cluster, whose clients then send root's token. Returns root's etcd client."""
    with etcd.client(cluster.nodes[0]) as admin:
        if harness.store:  # only an administrator of the cluster can give a store its first user
            admin.headers["Cairn-Store"] = "default"
            enable(admin)
            cluster.default_token = sign_in(cluster.nodes[0], "root", store="default")
            admin.headers.update({"Authorization": cluster.default_token, "Cairn-Store": harness.store})
        enable(admin)
    (token,) = {sign_in(node, "root") for node in cluster.nodes if node.running}
    cluster.use_token(token)
    return etcd.client(cluster.nodes[0])


def outcome(call, *arguments, **fields):
    """None if the call succeeds, or else the code and the text of its error."""
    try:
        call(*arguments, **fields)
    except etcd.Error as error:
        return error.args
    return None


def root_of(cluster):
    """Root's etcd client for a cluster that the tests of a file share. The first call enables authentication."""
    return etcd.client(cluster.nodes[0]) if cluster.token else protect(cluster)


def watch_refusal(client, **fields):
    """None if the watch is created, or else the text of the error or of its cancellation."""
    try:
        with client.stream("Watch", {"create_request": fields}) as stream:
            message = stream.receive()
    except etcd.Error as error:
        return error.message
    return message["cancel_reason"] if message.get("canceled") else None
