"""What happens to clients when rights and passwords change, and the limits of sign-ins, users and roles."""
import base64
import contextlib
import functools
import threading

import cluster as harness
import etcd
import etcd_locks
import stores
import transports
import users
from client import bearer
from etcd_grpc import Grpc
from etcd_streams import create, summary
from stream_socket import Socket
from users import DENIED, INVALID_TOKEN, READ, READWRITE, WRONG_PASSWORD, on_key, on_prefix, outcome

KINDS = (etcd.Json, Grpc)


def add_user(cluster, name, *permissions):
    """Returns root's client and the user's token, which all nodes know by then."""
    admin = users.root_of(cluster)
    users.add_user(admin, name, *permissions)
    token = users.sign_in(cluster.nodes[0], name)
    cluster.wait_caught_up()
    return admin, token


def followers_of(cluster, token, name, index):
    """Every kind of HTTP stream and long poll, spread over the nodes."""
    readers = [kind(transports.Caller(cluster.nodes[number % 3], token, "127.0.0.1"))
               for number, kind in enumerate(transports.READERS)]
    for reader in readers:
        reader.follow(name, index)
    return readers


def answers_of(readers):
    answers = [reader.answer() for reader in readers]
    for reader in readers:
        reader.close()
    return answers


@harness.regular_store_variant
def test_losing_a_right_cancels_only_the_affected_etcd_watches(etcd_cluster):
    lost = on_prefix(READ, "w/b")
    admin, token = add_user(etcd_cluster, "watcher", on_prefix(READWRITE, "w/a"), lost)
    requests = create(1, key="w/a"), create(2, key="w/b"), create(3, key="w/a", range_end="w/c")
    streams = [etcd.client(node, kind, token=token).stream("Watch", *requests) for node in etcd_cluster.nodes
               for kind in KINDS]
    for stream in streams:
        assert sorted(summary(stream.receive()) for _ in requests) == [(number, "created") for number in (1, 2, 3)]
    users.grant(admin, "watcher", on_prefix(READ, "w/a"))
    users.revoke(admin, "watcher", lost)
    admin.put("w/b", "secret")
    for stream in streams:
        ends = [stream.receive() for _ in range(2)]
        assert sorted(map(summary, ends)) == [(2, "canceled"), (3, "canceled")], ends
        assert all(DENIED[1] in end["cancel_reason"] for end in ends), ends
    admin.put("w/a", "")
    for stream in streams:
        with stream:
            assert summary(stream.receive()) == (1, b"w/a")


@harness.regular_store_variant
def test_losing_a_right_ends_only_the_affected_streams_and_polls(etcd_cluster):
    lost = on_prefix(READ, "s/lost")
    admin, token = add_user(etcd_cluster, "reader", on_prefix(READ, "s/kept"), lost)
    readers = {name: followers_of(etcd_cluster, token, name, admin.put(name, "old")) for name in ("s/kept", "s/lost")}
    folders = {name: transports.LongPoll(transports.Caller(etcd_cluster.nodes[1], token, "127.0.0.1")) for name in readers}
    for name, poll in folders.items():
        poll.ask(f"/v1/values?prefix={name}&after_index={admin.revision()}&wait=60s", {}, None)
        poll.result = lambda own=poll: own.response.json["values"][0]["value"]
    with contextlib.closing(Socket(etcd_cluster.nodes[2], header=bearer(token))) as socket:
        for number, name in enumerate(readers):
            assert socket.ask(id=number, subscribe={"name": name, "kind": "watch"})["value"] == "old"
        users.revoke(admin, "reader", lost)
        for answer in answers_of([*readers["s/lost"], folders["s/lost"]]):
            assert answer.status in (403, transports.ENDED), answer
        ended = socket.hear()
        assert (ended["id"], ended["error"]["status"]) == (1, 403), ended
        for name in reversed(readers):
            admin.put(name, "new")
        assert {answer.result for answer in answers_of([*readers["s/kept"], folders["s/kept"]])} == {"new"}
        assert socket.hear()["name"] == "s/kept"


@harness.store_variant
def test_a_websocket_that_loses_its_right_says_why_it_closes(etcd_cluster):
    permission = on_key(READ, "closed")
    admin, token = add_user(etcd_cluster, "closed", permission)
    streams = [etcd_cluster.nodes[0].stream(f"/v1/{kind}/closed", bearer(token)) for kind in ("watch", "events")]
    users.revoke(admin, "closed", permission)
    admin.put("closed", "secret")
    for stream in streams:
        assert "secret" not in str(stores.rest_of(stream))
        assert (stream.close_code, stream.close_text) == (1008, "your roles no longer allow reading this")


@harness.regular_store_variant
def test_a_waiter_that_loses_its_right_gets_no_lock(etcd_cluster):
    permission = on_prefix(READWRITE, "lock/")
    admin, token = add_user(etcd_cluster, "waiter", permission)
    held = etcd_locks.call(admin, "Lock", name="lock", lease=admin.grant(600))
    with etcd.client(etcd_cluster.nodes[1], Grpc, token=token) as client:
        waiting, _ = etcd_locks.join(client, "lock")
        users.revoke(admin, "waiter", permission)
        etcd_locks.call(admin, "Unlock", key=held["key"])
        assert etcd.error_of(waiting.result).message == DENIED[1]


@harness.regular_store_variant
def test_an_observer_that_loses_its_right_sees_no_further_leader(etcd_cluster):
    permission = on_prefix(READ, "election/")
    admin, token = add_user(etcd_cluster, "observer", permission)
    leader = etcd_locks.call(admin, "Campaign", name="election", lease=admin.grant(600), value="known")["leader"]
    with etcd.client(etcd_cluster.nodes[1], Grpc, token=token) as client:
        observing = etcd_locks.start(client, "Observe", name="election")
        assert observing.result()["kv"]["value"] == b"known"
        users.revoke(admin, "observer", permission)
        etcd_locks.call(admin, "Proclaim", leader=leader, value="secret")
        assert DENIED[1] in etcd.error_of(observing.result).message


@harness.regular_store_variant
def test_a_retry_gets_no_result_that_the_user_may_no_longer_read(etcd_cluster):
    admin, token = add_user(etcd_cluster, "retrying", on_key(READWRITE, "retried"))
    admin.put("retried", "secret")
    api, key = users.http_client(etcd_cluster.nodes[0], token), {"Idempotency-Key": "once"}
    assert [api.delete("retried", key).json["value"] for _ in range(2)] == ["secret"] * 2
    users.grant(admin, "retrying", on_key(users.WRITE, "retried"))
    stores.expect(api.delete("retried", key), 403)


def requests_for(node, token, key):
    """Functions that return whether the node allows a request for the key."""
    # A watch that needs no leader begins with the rights that the node knows, like a local read.
    client, api = etcd.client(node, token=token, needs_leader=True), users.http_client(node, token)
    return [lambda: outcome(client.get, key) is None, lambda: outcome(client.put, key, "") is None,
            lambda: users.watch_refusal(client, key=key) is None, lambda: api.get(key).status in (200, 404),
            lambda: api.put(key, "").status in (200, 201),
            lambda: api.request("GET", f"/v1/changes?prefix={key}").status == 200,
            lambda: api.get(key, "?after=1&wait=10ms").status in (200, 304, 404)]


@harness.regular_store_variant
def test_a_change_of_rights_applies_at_once_on_a_node_that_is_behind(etcd_cluster):
    _, token = add_user(etcd_cluster, "hasty", on_key(READ, "other"))
    admin, follower = etcd.client(etcd_cluster.leader()), etcd_cluster.followers()[0]
    for number, request in enumerate(requests_for(follower, token, "hasty") * 2):
        for change, expected in ((users.grant, True), (users.revoke, False)):
            follower.pause()
            try:
                change(admin, "hasty", on_key(READWRITE, "hasty"))
                finish = harness.in_background(request)
            finally:
                follower.resume()
            assert finish() == expected, (number, change)


@harness.regular_store_variant
def test_a_new_password_ends_the_token_and_its_streams(etcd_cluster):
    admin, token = add_user(etcd_cluster, "renewed", on_prefix(READWRITE, "renewed"))
    clients = [etcd.client(node, kind, token=token) for node in etcd_cluster.nodes for kind in KINDS]
    streams = [client.watch(key="renewed") for client in clients]
    streams.append(clients[-1].stream("LeaseKeepAlive", {"ID": clients[-1].grant(600)}))
    assert streams[-1].receive()["TTL"] == 600
    index = admin.put("renewed/http", "old")
    readers = followers_of(etcd_cluster, token, "renewed/http", index)
    assert {users.sign_in(node, "renewed") for node in etcd_cluster.nodes} == {token}  # now each node remembers the password
    admin.call("UserChangePassword", name="renewed", hashedPassword=users.hashed("new"))
    for client in reversed(clients):
        assert outcome(client.get, "renewed") == outcome(client.put, "renewed", "") == INVALID_TOKEN
    for node in etcd_cluster.nodes:
        assert outcome(users.sign_in, node, "renewed") == outcome(users.sign_in, node, "renewed", token) == WRONG_PASSWORD
        stores.expect(users.http_client(node, token).get("renewed"), 401, "invalid_token")
    streams[-1].send({"ID": 1})
    assert [etcd.error_of(stream.receive).code for stream in streams] == [etcd.UNAVAILABLE] * len(streams)
    assert {answer.status for answer in answers_of(readers)} <= {401, transports.ENDED}
    (new,) = {users.sign_in(node, "renewed", "new") for node in etcd_cluster.nodes}
    assert new != token and etcd.client(etcd_cluster.nodes[1], token=new).get("renewed/http")
    admin.call("UserChangePassword", name="renewed", hashedPassword=users.hashed(users.password_of("renewed")))
    assert users.sign_in(etcd_cluster.nodes[0], "renewed") not in (token, new)


def test_the_same_password_changes_nothing(etcd_cluster):
    admin, token = add_user(etcd_cluster, "same", on_key(READ, "same"))
    password = users.password_of("same")
    with etcd.client(etcd_cluster.nodes[1], Grpc, token=token) as client, client.watch(key="same") as watch:
        for field in ({"password": password}, {"hashedPassword": users.hashed(password)}):
            admin.call("UserChangePassword", name="same", **field)
            admin.put("same", "")
            assert watch.events(1) and client.get("same")
            assert {users.sign_in(node, "same") for node in etcd_cluster.nodes} == {token}


def test_outdated_tokens_are_never_throttled(etcd_cluster):
    """etcd's clients sign in again only after "invalid auth token"."""
    admin, old = add_user(etcd_cluster, "outdated", on_key(READ, "a"))
    admin.call("UserChangePassword", name="outdated", hashedPassword=users.hashed("new"))
    etcd_cluster.wait_caught_up()
    jwt = "eyJhbGciOiJSUzI1NiIsInR5cCI6IkpXVCJ9.eyJ1c2VybmFtZSI6InJvb3QifQ.c2lnbmF0dXJl-_"
    for kind in KINDS:
        for number in range(120):
            token = (old, f"sssvIpwfnLAcWAQH.{number}", jwt)[number % 3]
            with etcd.client(etcd_cluster.nodes[1], kind, token=token) as client:
                assert outcome(client.get, "a") == INVALID_TOKEN, number
                if number >= 117:  # they send the old token with the password
                    assert client.call("Authenticate", name="outdated", password="new")["token"]


def test_first_sign_ins_on_all_nodes_get_one_token_and_later_ones_write_nothing(etcd_cluster):
    admin, nodes = users.root_of(etcd_cluster), etcd_cluster.nodes * 2
    together = threading.Barrier(len(nodes))

    def sign_in(node, name):
        together.wait()
        return users.sign_in(node, name)

    for name in (f"racer-{number}" for number in range(8)):
        users.add_user(admin, name, on_key(READ, "a"))
        racing = [harness.in_background(functools.partial(sign_in, node, name)) for node in nodes]
        (token,) = {finish() for finish in racing}
        assert [outcome(etcd.client(node, token=token).get, "a") for node in nodes[:3]] == [None] * 3

    def writes_nothing():
        """The cluster can write entries of its own."""
        before = admin.revision()
        return {users.sign_in(node, name) for node in nodes} == {token} and admin.revision() == before

    stores.eventually(writes_nothing, "sign-ins write nothing", seconds=5)


def test_a_dashboard_session_follows_its_user(etcd_cluster):
    admin, token = add_user(etcd_cluster, "viewer", on_prefix(READ, "view/"))
    node = etcd_cluster.nodes[1]
    started = stores.expect(users.http_client(node, token).request("POST", "/v1/session"), 201)
    assert [started.json[field] for field in ("name", "roles", "grants")] == [
        "viewer", ["viewer"], [{"prefix": "view/", "access": "read"}]]
    cookie = {"Cookie": started.headers["Set-Cookie"].partition(";")[0]}
    session, browser = users.http_client(node, started.json["token"]), users.http_client(node, None)
    assert (session.get("view/a").status, session.put("view/a", "").status) == (404, 403)
    users.grant(admin, "viewer", on_prefix(READWRITE, "view/"))
    assert session.put("view/a", "").status == 201 and session.get("view/a", "?details=true").json["by"] == "viewer"
    second_tab = stores.expect(browser.request("POST", "/v1/session", headers=cookie), 201)
    assert second_tab.json["grants"] == [{"prefix": "view/", "access": "write"}]
    admin.call("UserGrantRole", user="viewer", role="root")
    assert "viewer" in [user["name"] for user in stores.expect(session.request("GET", "/v1/users"), 200).json["users"]]
    for role in ("root", "viewer"):
        admin.call("UserRevokeRole", name="viewer", role=role)
    assert (session.get("view/a").status, session.request("GET", "/v1/users").status) == (403, 403)
    stores.expect(browser.request("DELETE", "/v1/session", headers=cookie), 204)
    assert session.get("view/a").status == 401 and users.http_client(node, token).get("view/a").status == 403
    started = stores.expect(users.http_client(node, token).request("POST", "/v1/session"), 201)
    admin.call("UserChangePassword", name="viewer", hashedPassword=users.hashed("new"))
    stores.expect(users.http_client(node, started.json["token"]).get("view/a"), 401)
    cookie = {"Cookie": started.headers["Set-Cookie"].partition(";")[0]}
    stores.expect(browser.request("POST", "/v1/session", headers=cookie), 401)


def test_limits_of_passwords_and_hashes(etcd_cluster):
    admin, node = users.root_of(etcd_cluster), etcd_cluster.nodes[1]
    users.add_user(admin, "limited")
    good = users.bcrypt("p")
    hashes = [good.replace("$04$", "$15$"), good.replace("$04$", "$03$"), good[:-1], good + "a", good.replace("2a", "2x"),
              "$6$salt$" + "a" * 52, good[:-1] + "\0"]
    refused = [{}, {"password": "a\0b"}, {"password": "p" * 73}, {"password": "ä" * 37}, {"hashedPassword": good},
               *({"hashedPassword": base64.b64encode(each.encode()).decode()} for each in hashes)]
    for fields in refused:
        assert outcome(admin.call, "UserAdd", name="refused", **fields), fields
        assert outcome(admin.call, "UserChangePassword", name="limited", **fields), fields
    assert users.sign_in(node, "limited") and "refused" not in admin.call("UserList")["users"]
    admin.call("UserAdd", name="costly", hashedPassword=base64.b64encode(good.replace("$04$", "$14$").encode()).decode())
    for password in ("p", "ä" * 36):
        admin.call("UserChangePassword", name="limited", hashedPassword=users.hashed(password))
        assert outcome(users.sign_in, node, "limited", password[:-1]) == WRONG_PASSWORD
        assert outcome(users.sign_in, node, "limited", password + "\0") == WRONG_PASSWORD
        assert users.sign_in(node, "limited", password)
    admin.call("UserChangePassword", name="limited", password="p" * 72)
    assert users.sign_in(node, "limited", "p" * 72)


def test_limits_of_names_and_malformed_sign_ins(etcd_cluster):
    admin, node = users.root_of(etcd_cluster), etcd_cluster.nodes[1]
    for method, fields in (("UserAdd", {"password": "p"}), ("RoleAdd", {})):
        for name in ("n" * 257, "ä" * 129, "n" * 100_000):
            assert outcome(admin.call, method, name=name, **fields)[0] in (etcd.INVALID_ARGUMENT, etcd.RESOURCE_EXHAUSTED)
    for name, shown in (("n" * 256, "n" * 100), ("ä" * 128, "ä" * 50), ("a:b c@d", "a:b c@d"), ("..", None),
                        ("/a\n\0", None)):
        users.add_user(admin, name, on_key(READWRITE, "named"), password="p")
        api = users.http_client(node, users.sign_in(node, name, "p"))
        assert api.put("named", "").status in (200, 201) and api.request("GET", "/v1/whoami").json["token"]["name"] == name
        author = api.get("named", "?details=true").json["by"]
        assert author == shown or (shown is None and author.isprintable()), author
    anyone = users.http_client(node, None)
    for body in ("", "[]", "1", "{}", '{"name":"root"}', '{"name":1,"password":"p"}', '{"name":"root","password":null}',
                 '{"name":"root","password":"p","more":1}', b'{"name":"\xff","password":"p"}'):
        stores.expect(anyone.request("POST", "/v1/authenticate", body, {"Content-Type": "application/json"}), 400)
    for name, password in (("n" * 257, "p"), ("root", "p" * 1000), ("\1" * 256, "\1" * 72), ("", "")):
        stores.expect(anyone.request("POST", "/v1/authenticate", {"name": name, "password": password}), 401,
                      "invalid_password")
    stores.expect(anyone.request("POST", "/v1/authenticate", {"name": "root", "password": "p" * 10_000}), 413)


def test_a_user_has_at_most_1000_permissions(make_cluster):
    cluster = make_cluster(1, etcd=True)
    admin, token = add_user(cluster, "alice", *(on_key(READ, f"k{number}") for number in range(1000)))
    users.add_role(admin, "empty")
    users.add_role(admin, "one", on_key(READ, "more"))
    admin.call("UserGrantRole", user="alice", role="empty")
    for error in (outcome(users.grant, admin, "alice", on_key(READ, "more")),
                  outcome(users.grant, admin, "empty", on_key(READ, "more")),
                  outcome(admin.call, "UserGrantRole", user="alice", role="one")):
        assert error[0] == etcd.FAILED_PRECONDITION and "1000 permissions" in error[1], error
    alice = etcd.client(cluster.nodes[0], token=token)
    assert (outcome(alice.get, "k999"), outcome(alice.get, "more")) == (None, DENIED)
    assert "perm" not in admin.call("RoleGet", role="empty")
    users.revoke(admin, "alice", on_key(READ, "k999"))
    admin.call("UserGrantRole", user="alice", role="one")
    assert (outcome(alice.get, "k999"), outcome(alice.get, "more")) == (DENIED, None)


@harness.long
def test_a_store_has_limits_for_its_users_and_their_memory(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node, admin = cluster.nodes[0], users.protect(cluster)

    def add(numbers):
        with etcd.client(node) as own:
            for number in numbers:
                own.call("UserAdd", name=str(number), options={"no_password": True})

    for finish in [harness.in_background(functools.partial(add, range(first, 9999, 4))) for first in range(4)]:
        finish()
    assert "at most 10000 users" in outcome(users.add_user, admin, "more")[1]
    users.add_role(admin, "large")
    errors = (outcome(users.grant, admin, "large", on_prefix(READ, f"{number:04000}")) for number in range(1000))
    assert "32 MiB" in next(filter(None, errors))[1]
    admin.call("RoleDelete", role="large")
    admin.call("UserDelete", name="0")
    users.add_user(admin, "more")
    assert users.sign_in(node, "more") and len(admin.call("UserList")["users"]) == 10_000


test_a_store_has_limits_for_its_users_and_their_memory.deadline_seconds = 240
