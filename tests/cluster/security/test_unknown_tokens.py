"""A node that can't tell whether a token is valid refuses it in a way that makes clients retry."""
import contextlib
import functools

import cluster as harness
import etcd
import etcd_locks
import stores
import users
from audit_log import AuditLog
from client import TRANSPORTS, bearer
from etcd_grpc import Grpc
from etcd_setup import create_token
from relay import Relay
from stream_socket import Socket

KINDS = (etcd.Json, Grpc)
WRITES = ["Put", "Put", "Lock", "Campaign", "RoleAdd"]  # the methods of calls_for() that write


@contextlib.contextmanager
def missed_token(make_cluster):
    """Yields a node that is cut off, its audit log, an administrator's token that it has missed, and the relay."""
    cluster = make_cluster(start=False, etcd=True)
    logs = {node.id: AuditLog(node) for node in cluster.nodes}
    with Relay(cluster) as relay:
        cluster.start().require_tokens().wait_caught_up()
        behind = cluster.followers()[0]
        others = [node for node in cluster.nodes if node is not behind]
        for node in others:
            relay.part(node.id, behind.id)
        yield behind, logs[behind.id], create_token(others[0], "new", {"access": "admin"}), relay


def first_message(client, method, request):
    with client.stream(method, request) as stream:
        return stream.receive()


def calls_for(name, lease):
    """Each takes a client. The token of a stream or a large request is checked before the request is read."""
    return {
        "read": lambda client: client.get(name),
        "write": lambda client: client.put(f"{name}/small", ""),
        "large write": lambda client: client.put(f"{name}/large", "x" * 5000),
        "watch": lambda client: first_message(client, "Watch", {"create_request": {"key": name}}),
        "lock": lambda client: etcd_locks.call(client, "Lock", name=f"{name}/lock", lease=lease),
        "campaign": lambda client: etcd_locks.call(client, "Campaign", name=f"{name}/election", lease=lease, value="v"),
        "new role": lambda client: client.call("RoleAdd", name=name)}


def outcomes_on(node, token, lease):
    """Makes all calls at once, because each can wait for a leader."""
    def attempt(kind, call):
        with etcd.client(node, kind, token=token) as client:
            return users.outcome(call, client)

    pending = {(kind.__name__, what): harness.in_background(functools.partial(attempt, kind, call))
               for kind in KINDS for what, call in calls_for(f"new/{kind.__name__}", lease).items()}
    return {key: finish() for key, finish in pending.items()}


def test_a_cut_off_node_asks_etcd_clients_with_a_new_token_to_retry(make_cluster):
    with missed_token(make_cluster) as (behind, log, token, relay):
        admin = etcd.client(next(node for node in behind.cluster.nodes if node is not behind))
        lease = admin.grant(600)
        refused = outcomes_on(behind, token, lease)
        assert all(error and error[0] == etcd.UNAVAILABLE for error in refused.values()), refused
        assert not log.lines('"status":401')

        relay.heal()
        behind.cluster.wait_caught_up()
        stores.eventually(behind.ready, "the node is ready")
        assert admin.values("new/") == {} and "roles" not in admin.call("RoleList")
        assert outcomes_on(behind, token, lease) == dict.fromkeys(refused)
        written = [line["route"].rpartition("/")[2] for line in log.lines('"token_name":"new"')]
        assert sorted(written) == sorted(WRITES * len(KINDS)), written


def test_a_write_with_an_unconfirmed_token_is_audited(make_cluster):
    with missed_token(make_cluster) as (behind, log, token, _):
        earlier = len(log.lines())
        stores.expect(users.http_client(behind, token).put("a", ""), 503)
        outcomes_on(behind, token, lease=1)
        written = [line["route"].rpartition("/")[2] for line in log.lines()[earlier:] if line["status"] == 503]
        assert sorted(written) == sorted(["{name}", *WRITES * len(KINDS)]), written


def test_a_change_that_fails_in_its_preliminary_read_is_audited(make_cluster):
    def attempt(kind, method, fields, **credentials):
        with etcd.client(behind, kind, **credentials) as client:
            return users.outcome(lambda each: each.call(method, **fields), client)

    def forget(before):
        admin = users.http_client(behind, behind.cluster.token)
        return admin.request("POST", "/v1/cluster/forget?timeout=500ms", {"before": before})

    def new_lines():
        return sorted((line["route"].rpartition("/")[2], line["status"]) for line in log.lines()[earlier:])

    user = {"name": "ada", "password": "correct horse"}
    changes = {"UserAdd": user, "UserChangePassword": user, "AuthEnable": {}, "AuthDisable": {}}
    with missed_token(make_cluster) as (behind, log, _, relay):
        # Until the node misses its leader, a short timeout gives 504.
        stores.eventually(lambda: not behind.status()["leader"], "the node has no leader")
        earlier = len(log.lines())
        pending = [harness.in_background(functools.partial(attempt, kind, *change))
                   for kind in KINDS for change in changes.items()]
        stores.expect(forget("1s"), 503)
        stores.expect(users.http_client(behind, behind.cluster.token).request("GET", "/v1/values/a?timeout=100ms"), 503)
        assert all(finish() for finish in pending)
        assert new_lines() == sorted((route, 503) for route in ["forget", *list(changes) * len(KINDS)]), new_lines()

        relay.heal()
        behind.cluster.wait_caught_up()
        stores.eventually(behind.ready, "the node is ready")
        earlier = len(log.lines())
        assert attempt(Grpc, "Txn", {"success": [{"request_range": {"key": "a"}}]}) is None
        assert attempt(Grpc, "Txn", {"success": [{"request_range": {"key": "a", "revision": 1 << 50}}]})
        stores.expect(forget("1000h"), 410)
        assert new_lines() == [("forget", 410)] and "index" not in log.lines()[-1], log.lines()[earlier:]

        reader = create_token(behind, "reader", {"access": "read", "prefix": ""})
        earlier = len(log.lines())
        assert attempt(Grpc, "AuthEnable", {}, token=reader)
        assert new_lines() == [("AuthEnable", 403)], new_lines()


def test_etcd_calls_with_too_many_wrong_tokens_are_throttled_and_audited(make_cluster):
    cluster = make_cluster(1, start=False, etcd=True)
    log = AuditLog(cluster.nodes[0])
    with etcd.client(cluster.start().require_tokens().nodes[0], token="cairn_" + "0" * 64) as client:
        def refusal():
            return etcd.error_of(client.put, "a", "").code

        assert refusal() == etcd.UNAUTHENTICATED
        assert any(refusal() == etcd.RESOURCE_EXHAUSTED for _ in range(80))
        assert [line["route"] for line in log.lines('"status":429')] == ["/etcdserverpb.KV/Put"]
        with log.failing():
            assert {refusal() for _ in range(10)} == {etcd.UNAVAILABLE}


def test_streams_end_with_a_retry_if_a_damaged_store_could_have_their_token(make_cluster):
    cluster = make_cluster(1, etcd=True)
    (node,) = cluster.nodes
    stores.create(cluster, "damaged").write("a", "")
    with users.protect(cluster) as admin:
        users.add_user(admin, "reader", users.on_key(users.READ, "a"))
    token = users.sign_in(node, "reader")
    node.terminate()
    stores.flip_bit(stores.directories(node)[0])
    cluster.start()

    streams = [node.stream("/v1/watch/a", bearer(token), transport=transport) for transport in TRANSPORTS]
    with contextlib.closing(Socket(node, header=bearer(token))) as socket, etcd.client(node) as admin:
        assert "error" not in socket.ask(id=1, subscribe={"name": "a", "kind": "watch"})
        # The node doesn't remember the token of an old password as revoked.
        admin.call("UserChangePassword", name="reader", hashedPassword=users.hashed("new"))
        admin.put("a", "secret")
        assert "secret" not in str([list(iter(socket.hear, None)), *map(stores.rest_of, streams)])
    for closed in (socket, streams[0]):
        assert (closed.close_code, closed.close_text) == (1013, "this node doesn't know the access tokens yet; reconnect")

    # Only this response makes a client sign in again. A client of the damaged store has to wait.
    stores.expect(users.http_client(node, token).get("a"), 401, "invalid_token")
    stores.expect(users.http_client(node, token, "damaged").get("a"), 503)
    stores.expect(users.http_client(node, "cairn_" + "0" * 43).get("a"), 503)
    for kind in KINDS:
        with etcd.client(node, kind, token=token) as client:
            assert users.outcome(client.get, "a") == users.INVALID_TOKEN
            assert users.INVALID_TOKEN[1] in users.watch_refusal(client, key="a")
            fresh = client.call("Authenticate", name="reader", password="new")["token"]
        assert users.http_client(node, fresh).get("a").status == 200
    assert users.outcome(users.sign_in, node, "reader", token) == users.WRONG_PASSWORD
