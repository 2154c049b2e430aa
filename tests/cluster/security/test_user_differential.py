"""The 16 methods that manage users and roles, and Authenticate, respond like those of a real etcd."""
import collections

import etcd
import users
from etcd_grpc import Grpc

INVALID_MANAGEMENT = (etcd.INVALID_ARGUMENT, "etcdserver: invalid auth management")
ALL_KEYS = {"permType": "READWRITE", "range_end": b"\0"}
# `since_3_5` is the result of etcd 3.7.1, from its source code, where older versions differ.
Step = collections.namedtuple("Step", "caller method request since_3_5")


def step(caller, method, since_3_5=None, **request):
    return Step(caller, method, request, since_3_5)


def permission(key, end="", kind="READ"):
    return {"permType": kind, "key": key, "range_end": end}


def changes(caller):
    """Every error of the changes, and their results. They leave nothing behind."""
    def one(method, since_3_5=None, **request):
        return Step(caller, method, request, since_3_5)

    return [
        one("UserAdd", name="", password="p"), one("UserAdd", name="b", password="p"),
        one("UserAdd", name="b", password="q"),
        one("UserAdd", name="a", options={"no_password": True}), one("UserList"), one("UserGet", name="b"),
        one("UserGet", name="c"), one("UserGet", name=""), one("UserDelete", name="c"), one("UserDelete", name=""),
        one("UserChangePassword", name="c", password="p"), one("UserChangePassword", name="", password="p"),
        one("UserChangePassword", name="b", password="q"), one("UserChangePassword", name="a", password="q"),
        one("RoleAdd", name=""), one("RoleAdd", name="s"), one("RoleAdd", name="s"), one("RoleAdd", name="r"),
        one("RoleList"),
        one("RoleGet", role="r"), one("RoleGet", role="t"), one("RoleGet", role=""), one("RoleDelete", role="t"),
        one("RoleDelete", role=""), one("UserGrantRole", user="c", role="t"), one("UserGrantRole", user="b", role="t"),
        one("UserGrantRole", user="b", role=""), one("UserGrantRole", user="", role="r"),
        *(one("UserGrantRole", user="b", role=role) for role in ("s", "r", "s", "root")), one("UserGet", name="b"),
        one("UserRevokeRole", name="c", role="r"), one("UserRevokeRole", name="a", role="r"),
        one("UserRevokeRole", name="b", role="t"), one("UserRevokeRole", name="b", role=""),
        one("UserRevokeRole", name="b", role="root"), one("RoleGrantPermission", name="t", perm=permission("k")),
        one("RoleGrantPermission", name="", perm=permission("k")),
        one("RoleGrantPermission", (etcd.INVALID_ARGUMENT, "etcdserver: permission not given"), name="t"),
        one("RoleGrantPermission", INVALID_MANAGEMENT, name="t", perm=permission("b", "a")),
        *(one("RoleGrantPermission", name="r", perm=each) for each in (
            permission("m", "n"), permission("k"), permission("m", "n", "WRITE"), permission("\0", "\0", "READWRITE"),
            permission(b"\xff", "\0"), permission("m", "o"))),
        one("RoleGet", role="r"), one("RoleRevokePermission", role="t", key="k"), one("RoleRevokePermission", role="r"),
        one("RoleRevokePermission", role="r", key="m"), one("RoleRevokePermission", role="r", key="m", range_end="n"),
        one("RoleGet", role="r"), one("RoleDelete", role="r"), one("UserGet", name="b"), one("RoleDelete", role="s"),
        one("UserDelete", name="a"), one("UserDelete", name="b"), one("UserList"), one("RoleList")]


def refused_calls(caller):
    return [step(caller, "AuthEnable"), step(caller, "AuthDisable"), step(caller, "UserList"), step(caller, "RoleList"),
            step(caller, "UserAdd", name="x", password="p"), step(caller, "UserDelete", name="alice"),
            step(caller, "UserChangePassword", name="alice", password="p"), step(caller, "UserGet", name="root"),
            step(caller, "UserGet", name="x"), step(caller, "UserGrantRole", user="alice", role="root"),
            step(caller, "UserRevokeRole", name="alice", role="app"), step(caller, "RoleAdd", name="x"),
            step(caller, "RoleGet", role="root"), step(caller, "RoleGet", role="x"), step(caller, "RoleDelete", role="app"),
            step(caller, "RoleGrantPermission", name="app", perm=permission("k")),
            step(caller, "RoleRevokePermission", role="app", key="k")]


STEPS = [
    step(None, "AuthStatus", {}), step(None, "AuthDisable"), step(None, "AuthEnable"), *changes(None),
    step(None, "UserAdd", name="root", password="root"), step(None, "AuthEnable"),
    step(None, "Authenticate", name="root", password="root"), step(None, "UserGrantRole", user="root", role="root"),
    step(None, "RoleGet", role="root"), step(None, "UserAdd", name="alice", password="alice"),
    step(None, "RoleAdd", name="app"),
    step(None, "UserGrantRole", user="alice", role="app"), step(None, "UserAdd", name="bare", options={"no_password": True}),
    step(None, "AuthEnable"), step(None, "AuthStatus", {"enabled": True}),
    *(step(None, "Authenticate", name=name, password=password) for name, password in (
        ("root", "wrong"), ("root", ""), ("", ""), ("x", "root"), ("root", "root"), ("alice", "alice"))),
    step(None, "Authenticate", (2, "auth: authentication failed, password was given for no password user"),
         name="bare", password="p"),
    step("root", "AuthEnable"), *changes("root"), step("root", "UserDelete", name="root"),
    step("root", "RoleDelete", role="root"),
    step("root", "UserRevokeRole", name="root", role="root"), step("root", "RoleAdd", name="root"),
    step("root", "RoleGet", {"perm": [ALL_KEYS]}, role="root"),
    step("root", "UserAdd", (2, "bcrypt: password length exceeds 72 bytes"), name="root", password="p" * 73),
    *refused_calls("alice"), *refused_calls(None), step("alice", "UserGet", name="alice"),
    step("alice", "RoleGet", role="app"),
    step("root", "AuthDisable"), step(None, "AuthStatus", {}), step(None, "Authenticate", name="root", password="root"),
    step(None, "UserRevokeRole", name="root", role="root"), step(None, "RoleDelete", role="root"),
    step(None, "UserDelete", name="root"), step(None, "UserList")]


def results(server, skips_newer):
    """Yields the code and text of each step's error, or its response without what differs between any two servers."""
    tokens = {}
    with Grpc(server.etcd_port) as client:
        for each in STEPS:
            if skips_newer and each.since_3_5 is not None:
                yield each.since_3_5
                continue
            if each.caller:  # etcd's tokens end with each change
                client.metadata = []
                tokens[each.caller] = client.call("Authenticate", name=each.caller, password=each.caller)["token"]
            client.metadata = [("token", tokens[each.caller])] if each.caller else []
            try:
                response = client.call(each.method, **each.request)
                yield {field: part for field, part in response.items() if field not in ("header", "token", "authRevision")}
            except etcd.Error as error:
                yield error.args


def test_auth_methods_respond_like_etcd(make_cluster):
    assert {each.method for each in STEPS} == {method for method, (service, _) in etcd.METHODS.items() if service == "Auth"}
    with etcd.Reference("--bcrypt-cost", "4") as reference:
        expected = list(results(reference, skips_newer=True))
    actual = results(make_cluster(1, etcd=True).nodes[0], skips_newer=False)
    differences = [f"{each[:3]}: {ours}, but etcd: {theirs}"
                   for each, ours, theirs in zip(STEPS, actual, expected) if ours != theirs]
    assert users.DENIED in expected and not differences, "\n".join(differences)
