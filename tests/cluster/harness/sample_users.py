"""Users and roles of every kind, for tests that copy them. The same calls work on Cairn and on a real etcd."""
import etcd
from cluster_backups import cairn
from stores import StoreClient, expect

PASSWORDS = {"root": "first-secret", "alice": "second secret: ü", "bob": "b" * 72}
USERS = {"alice": ["app", "viewer"], "bob": ["mixed"], "certified": ["app"], "root": ["root"]}
ROLES = {
    "app": [{"permType": "READWRITE", **etcd.prefix("/app/")}],
    "mixed": [{"permType": "WRITE", **etcd.prefix("/drop/")}, {"key": b"/one"}, {"key": b"/x\xff", "range_end": b"\0"}],
    "unused": [],
    "viewer": [{"key": b"/b", "range_end": b"/d"}]}  # the default type is READ
KEYS = (b"/app/a", b"/app0", b"/c", b"/d", b"/drop/a", b"/one", b"/one/a", b"/x", b"/y")
RIGHTS = {"root": dict.fromkeys(KEYS, "rw"), "alice": {b"/app/a": "rw", b"/c": "r"},
          "bob": {b"/drop/a": "w", b"/one": "r", b"/y": "r"}}


def connect(node, token=None, store=None):
    """A client of the etcd API. `node` can also be an etcd.Reference."""
    client = etcd.Json(node.etcd_port, node.host, token)
    client.headers.update({"Cairn-Store": store} if store else {})
    return client


def sign_in(node, name, password=None, store=None):
    with connect(node, store=store) as client:
        return client.call("Authenticate", name=name, password=password or PASSWORDS[name])["token"]


def add_user(client, name, password, *roles):
    client.call("auth/user/add", name=name, **({"password": password} if password else {"options": {"no_password": True}}))
    for role in roles:
        client.call("auth/user/grant", user=name, role=role)


def add_role(client, name, *permissions):
    client.call("auth/role/add", name=name)
    for permission in permissions:
        client.call("auth/role/grant", name=name, perm=permission)


def add_samples(client):
    """Also enables authentication."""
    for name, permissions in ROLES.items():
        add_role(client, name, *permissions)
    for name, roles in USERS.items():
        add_user(client, name, PASSWORDS.get(name), *roles)
    client.call("auth/enable")


def protect(cluster, password=PASSWORDS["root"]):
    """Makes `root` the only administrator of an open cluster. The cluster's clients then send its token."""
    with connect(cluster.nodes[0]) as client:
        add_user(client, "root", password, "root")
        client.call("auth/enable")
    return cluster.use_token(sign_in(cluster.nodes[0], "root", password))


def users_and_roles(client):
    """Returns them in the form of USERS and ROLES."""
    users, roles = client.call("auth/user/list").get("users", []), client.call("auth/role/list").get("roles", [])
    return ({name: client.call("auth/user/get", name=name).get("roles", []) for name in users},
            {name: client.call("auth/role/get", role=name).get("perm", []) for name in roles})


def rights(client):
    """Tries to read and to delete each of KEYS. Returns the outcomes in the form of RIGHTS."""
    def is_allowed(method, key):
        try:
            client.call(method, key=key)
        except etcd.Error as error:
            assert error.code == etcd.PERMISSION_DENIED, error
            return False
        return True

    found = {key: "r" * is_allowed("Range", key) + "w" * is_allowed("DeleteRange", key) for key in KEYS}
    return {key: letters for key, letters in found.items() if letters}


def check_samples(node, store=None):
    """The node requires credentials, and has the users of add_samples() with their passwords and rights."""
    with connect(node, store=store) as client:
        assert "user name is empty" in etcd.error_of(client.get, "/app/a").message
    for name in ("alice", "certified"):
        assert etcd.error_of(sign_in, node, name, "wrong", store).message.startswith(("etcdserver: auth", "auth: auth"))
    for name, expected in RIGHTS.items():
        with connect(node, sign_in(node, name, store=store)) as client:
            assert rights(client) == expected, name
            if name == "root":
                assert users_and_roles(client) == (USERS, ROLES)


def read_status(node, token):
    """Returns the status of an HTTP read of /app/a, which alice may read."""
    return StoreClient(node, token).request("GET", "/v1/raw/?name=/app/a").status


def listed_users(node, token=None, store=None):
    client = StoreClient(node, token, {"Cairn-Store": store} if store else {})
    return expect(client.request("GET", "/v1/users"), 200).json


def check_has_no_users(node, token=None, store=None):
    assert listed_users(node, token, store) == {"enabled": False, "users": [], "roles": []}


def restore_nodes(cluster, source, *options):
    """Restores and starts a cluster that has never run. Returns what the last restore printed."""
    for node in cluster.nodes:
        result = cairn(cluster, "restore", source, "--data-dir", node.data_dir, "--id", node.id,
                       "--initial-cluster", cluster.initial_cluster, *options)
        cairn(cluster, "verify", node.data_dir)
    cluster.start()
    return result.stdout + result.stderr
