"""Random grants and random requests, on every way to read and write, against a model of the manual's rules."""
import base64
import collections
import contextlib
import json
import random
import re
import urllib.parse

import cluster as harness
import etcd
import etcd_locks
import etcd_setup
import stores
import users
from client import StreamRefused, bearer, open_stream
from etcd_grpc import Grpc
from stream_socket import Socket
from users import READ, READWRITE, WRITE

LEASES = b".etcd-leases/"
LEASE = 10
LEASE_NAME = etcd_setup.lease_name(LEASE).encode()
STEMS = [b"\0", b"\0\0", b"\x01", b".", b".etcd-leases", b".etcd-leases0", b"/", b"a", b"a\0", b"a\0\0", b"a/", b"a/b",
         b"a/b/", b"a0", b"a\xff", b"a\xff\xff", b"b", b"b/", b"b0", b"c", b"c/", b"\xfe", b"\xff", b"\xff\0",
         b"\xff\xff"]
POINTS = sorted([*STEMS, LEASES, LEASE_NAME])
# No request has these names, so they are secrets in any response.
CANARIES = [stem + b"canary%02d" % number for number, stem in enumerate(STEMS)]
STORED = sorted(STEMS + CANARIES)
END = b"\xff" * 99  # after every name here


def value_of(name):
    return f"value-of-{name.hex()}-"


def span(key, end=b""):
    """The first name and the end of one of etcd's ranges."""
    return key, END if end == b"\0" else end or key + b"\0"


def span_of_prefix(prefix):
    return span(*etcd.prefix(prefix).values())


class UserModel:
    """It merges nothing. A range has a gap only if there is one at its start, or where a permission ends."""

    def __init__(self, permissions):
        self.spans = {access: [span(key, end) for kind, key, end in permissions if kind in (access, READWRITE)]
                      for access in (READ, WRITE)}

    def covers(self, access, first, end):
        spans = self.spans[access]
        places = [first, *(last for _, last in spans if first < last < end)]
        return all(any(low <= place < high for low, high in spans) for place in places)

    def allows(self, accesses, wanted, sees_leases=True):
        low, high = span_of_prefix(LEASES)
        if sees_leases and wanted[0] < high and low < wanted[1]:
            wanted = span_of_prefix(b"")
        return all(self.covers(access, *wanted) for access in accesses)


class TokenModel:
    """A request must fit one prefix, and the leases are names like all others."""

    def __init__(self, grants):
        self.spans = {READ: [span_of_prefix(prefix) for _, prefix in grants],
                      WRITE: [span_of_prefix(prefix) for access, prefix in grants if access == "write"]}

    def allows(self, accesses, wanted, sees_leases=True):  # pylint: disable=unused-argument
        return all(any(low <= wanted[0] and wanted[1] <= high for low, high in self.spans[access]) for access in accesses)


def query(**parameters):
    return "?" + urllib.parse.urlencode(parameters, quote_via=urllib.parse.quote)


def encoded(field, name):
    return {f"{field}_base64": base64.b64encode(name).decode()}


def decoded(part, field):
    if f"{field}_base64" in part:
        return base64.b64decode(part[f"{field}_base64"])
    return part[field].encode() if field in part else None


def texts_in(part, field=""):
    """All strings of a response, as bytes."""
    if isinstance(part, dict):
        return [text for name, member in part.items() for text in texts_in(member, name)]
    if isinstance(part, (list, tuple)):
        return [text for item in part for text in texts_in(item, field)]
    if isinstance(part, str):
        return [base64.b64decode(part) if field.endswith("_base64") else part.encode()]
    return [part] if isinstance(part, bytes) else []


class Requests:
    """Each way_… method makes a random request, and returns whether the model allows it, and whether the node did."""

    def __init__(self, node, token, model, choose, past):
        self.node, self.token, self.model, self.choose = node, token, model, choose
        self.grpc, self.json = etcd.client(node, Grpc, token=token), etcd.client(node, token=token)
        self.http, self.root = users.http_client(node, token), node.client()
        self.sent, self.seen = [], []
        self.past = past  # an index at which all names were set

    def close(self):
        for client in (self.grpc, self.json, self.http, self.root):
            client.close()

    def near_a_grant(self, candidates, span_of):
        """Few random requests would be allowed, so half of them are chosen among those that are."""
        if self.choose.random() < 0.5:
            accesses = self.choose.choice([[READ], [WRITE], [READ, WRITE]])
            candidates = [each for each in candidates if self.model.allows(accesses, span_of(each), False)] or candidates
        return self.choose.choice(candidates)

    def name(self, candidates=tuple(POINTS)):
        return self.near_a_grant(candidates, span)

    def prefix(self, candidates=(b"", *POINTS)):
        return self.near_a_grant(candidates, span_of_prefix)

    def keys(self):
        """The fields of a range."""
        key, end = self.near_a_grant([random_range(self.choose) for _ in range(12)], lambda each: span(*each))
        return {"key": key, "range_end": end}

    def allows_keys(self, accesses, keys):
        """The etcd API hides the leases."""
        return self.model.allows(accesses, span(keys["key"], keys["range_end"]), sees_leases=False)

    def name_or_prefix(self):
        """A name, whether it is a prefix, and whether the model may read that."""
        is_prefix = self.choose.random() < 0.6
        name = self.prefix(POINTS) if is_prefix else self.name()
        return name, is_prefix, self.model.allows([READ], span_of_prefix(name) if is_prefix else span(name))

    # ---- the etcd API

    def etcd_client(self):
        return self.choose.choice([self.grpc, self.json])

    def attempt(self, call, *arguments, **fields):
        self.sent.append((arguments, fields))
        try:
            self.seen.append(call(*arguments, **fields))
        except etcd.Error as error:
            assert error.message == users.DENIED[1], (self.sent, error)
            return False
        assert LEASE_NAME not in texts_in(self.seen), self.sent
        return True

    def operation(self, depth):
        """One for a Txn, and whether it is allowed."""
        kind = self.choose.choice(["range", "put", "delete_range", *(["txn"] if depth else [])])
        request, is_allowed = self.txn(depth - 1) if kind == "txn" else getattr(self, f"{kind}_request")()
        return {f"request_{kind}": request}, is_allowed

    def range_request(self):
        keys = self.keys()
        more = self.choose.choice([{}, {"count_only": True}, {"keys_only": True}, {"limit": 1}])
        return {**keys, **more}, self.allows_keys([READ], keys)

    def put_request(self):
        key, prev_kv = self.name(STEMS), self.choose.random() < 0.4
        return ({"key": key, "value": value_of(key), "prev_kv": prev_kv},
                self.model.allows([WRITE, READ] if prev_kv else [WRITE], span(key)))

    def delete_range_request(self):
        keys, prev_kv = self.keys(), self.choose.random() < 0.4
        return {**keys, "prev_kv": prev_kv}, self.allows_keys([WRITE, READ] if prev_kv else [WRITE], keys)

    def txn(self, depth):
        request, is_allowed = {}, True
        if self.choose.random() < 0.4:
            keys = self.keys()
            request["compare"] = [{**keys, "target": "VERSION", "result": self.choose.choice(["EQUAL", "GREATER"]),
                                   "version": 0}]
            is_allowed = self.allows_keys([READ], keys)
        for branch in self.choose.choice([["success"], ["failure"], ["success", "failure"]]):
            operation, is_part_allowed = self.operation(depth)
            request[branch], is_allowed = [operation], is_allowed and is_part_allowed
        return request, is_allowed

    def way_range(self):
        request, expected = self.range_request()
        return expected, self.attempt(self.etcd_client().call, "Range", **request,
                                      revision=self.choose.choice([0, self.past]))

    def way_range_stream(self):
        request, expected = self.range_request()
        return expected, self.attempt(lambda **fields: list(self.grpc.chunks(**fields)), **request)

    def way_put(self):
        request, expected = self.put_request()
        return expected, self.attempt(self.etcd_client().call, "Put", **request)

    def way_delete_range(self):
        request, expected = self.delete_range_request()
        return expected, self.attempt(self.etcd_client().call, "DeleteRange", **request)

    def way_txn(self):
        request, expected = self.txn(depth=2)
        return expected, self.attempt(self.etcd_client().call, "Txn", **request)

    def way_watch(self):
        keys = self.keys()
        first, end = span(*keys.values())
        self.sent.append(keys)
        request = {"create_request": {**keys, "start_revision": 1, "prev_kv": True}}
        with self.etcd_client().stream("Watch", request) as stream:
            created = stream.receive()
            if created.get("canceled"):
                assert users.DENIED[1] in created["cancel_reason"], created
            elif any(first <= name < end for name in STORED):
                self.seen.append(stream.events(1))
        return self.allows_keys([READ], keys), not created.get("canceled")

    def way_lock(self):
        """The names have no keys, so nothing waits."""
        name = self.near_a_grant([stem + b"lock" for stem in STEMS], lambda each: span_of_prefix(each + b"/"))
        client = self.etcd_client()
        expected = self.model.allows([READ, WRITE], span_of_prefix(name + b"/"))
        is_locked = self.attempt(etcd_locks.call, client, "Lock", name=name)
        assert not is_locked or self.attempt(etcd_locks.call, client, "Unlock", key=self.seen[-1]["key"])
        return expected, is_locked

    def way_election_leader(self):
        name = self.near_a_grant([b"a", b"a/b", b"b", b"c"], lambda each: span_of_prefix(each + b"/"))
        return (self.model.allows([READ], span_of_prefix(name + b"/")),
                self.attempt(etcd_locks.call, self.etcd_client(), "Leader", name=name))

    # ---- the HTTP API

    def request(self, method, target, body=None, headers=None, statuses=(200,)):
        self.sent.append((method, target, body, headers))
        answer = self.http.request(method, target, body, headers)
        self.seen.append(answer.json if "json" in answer.headers.get("Content-Type", "") else answer.body)
        assert answer.status in (403, *statuses), (self.sent, answer)
        return answer.status != 403

    def way_get(self):
        name = self.name()
        route, more = self.choose.choice([("values", {}), ("values", {"details": "true"}), ("raw", {}), ("history", {})])
        return self.model.allows([READ], span(name)), self.request("GET", f"/v1/{route}/{query(name=name, **more)}",
                                                                   statuses=(200, 404))

    def way_list(self):
        prefix = self.prefix()
        more = self.choose.choice([{}, {"delimiter": "/"}, {"search": "value"}, {"limit": 1}, {"only": "leases"},
                                   {"after": self.choose.choice(STEMS)}, {"keys_only": "true"}])
        return (self.model.allows([READ], span_of_prefix(prefix)),
                self.request("GET", f"/v1/values{query(prefix=prefix, **more)}"))

    def way_past(self):
        name, is_prefix, expected = self.name_or_prefix()
        target = f"/v1/values{query(prefix=name)}" if is_prefix else f"/v1/values/{query(name=name)}"
        return expected, self.request("GET", f"{target}&at={self.past}", statuses=(200, 404))

    def way_poll(self):
        name, is_prefix, expected = self.name_or_prefix()
        target = f"/v1/values{query(prefix=name, after_index=1)}" if is_prefix else f"/v1/values/{query(name=name, after=1)}"
        return expected, self.request("GET", f"{target}&wait=20ms", statuses=(200, 304, 404))

    def way_usage(self):
        prefix = self.prefix()
        return self.model.allows([READ], span_of_prefix(prefix)), self.request("GET", f"/v1/usage{query(prefix=prefix)}")

    def way_flags(self):
        folder = self.prefix([b"a/", b"a/b/", b"b/", b"c/", LEASES])
        flag = self.choose.choice(["", "/b"])
        wanted = span(folder + b"b") if flag else span_of_prefix(folder)
        return self.model.allows([READ], wanted), self.request(
            "POST", f"/ofrep/v1/evaluate/flags{flag}", {"context": {}}, {"Cairn-Prefix": folder.decode()}, (200, 400, 404))

    def way_changes(self):
        """It lists what the caller may read, and refuses only if that is nothing."""
        prefix = self.prefix()
        target = f"/v1/changes{query(prefix=prefix, until=self.past, limit=1000)}"
        first, end = span_of_prefix(prefix)
        places = [first, span_of_prefix(LEASES)[1], *(low for low, _ in self.model.spans[READ])]
        expected = any(first <= place < end and self.model.allows([READ], span(place)) for place in places)
        if is_listed := self.request("GET", target):
            everything = self.root.request("GET", target).json
            readable = [each for each in everything["changes"] if self.model.allows([READ], span(decoded(each, "name")))]
            assert "next" not in everything and self.seen[-1]["changes"] == readable, self.sent
        return expected, is_listed

    def way_write(self):
        name = self.name(STEMS)
        method, route, body = self.choose.choice([
            ("PUT", "values", {"value": value_of(name)}), ("PUT", "values", {"value": "x", "create": True}),
            ("PUT", "raw", value_of(name)), ("PATCH", "values", {"ttl": "1h"}), ("DELETE", "values", None),
            ("DELETE", "raw", None), ("POST", "values", {"delete": {}})])
        return (self.model.allows([READ, WRITE], span(name)),
                self.request(method, f"/v1/{route}/{query(name=name)}", body, statuses=(200, 204, 412)))

    def way_delete_prefix(self):
        prefix = self.prefix(POINTS)
        return (self.model.allows([READ, WRITE], span_of_prefix(prefix)),
                self.request("DELETE", f"/v1/values{query(prefix=prefix)}"))

    def operations(self):
        operations, expected = [], True
        for name in sorted({self.name(STEMS) for _ in range(self.choose.randint(1, 2))}):
            kind, more = self.choose.choice([("get", {}), ("check", {"index": 0}), ("delete", {}),
                                             ("put", {"value": value_of(name)})])
            operations.append({kind: {**encoded("name", name), **more}})
            expected = expected and self.model.allows([READ] if kind in ("get", "check") else [READ, WRITE], span(name))
        return operations, expected

    def way_transaction(self):
        operations, expected = self.operations()
        return expected, self.request("POST", "/v1/txn", {"operations": operations}, statuses=(200, 412))

    def way_stream(self):
        name, is_prefix, expected = self.name_or_prefix()
        transport = self.choose.choice(["sse", "websocket", "ndjson"])
        path = f"/v1/{self.choose.choice(['watch', 'events'])}/{query(name=name, prefix=json.dumps(is_prefix))}"
        self.sent.append((transport, path))
        try:
            stream = open_stream(self.node.http_port, path, transport, headers=bearer(self.token))
        except StreamRefused as refused:
            assert refused.status == 403, (path, refused)
            self.seen.append(refused.body)
            return expected, False
        with contextlib.closing(stream):
            self.seen.append(stream.receive())
            while is_prefix and self.seen[-1]["type"] not in ("synced", "subscribed"):
                self.seen.append(stream.receive())
        return expected, True

    def say(self, **message):
        self.sent.append(message)
        with contextlib.closing(Socket(self.node, header=bearer(self.token))) as socket:
            socket.say(id=1, **message)
            self.seen.append(json.loads(socket.socket.recv()))
        status = self.seen[-1].get("error", {}).get("status")
        assert status in (None, 403, 412), self.seen
        return status != 403

    def way_subscription(self):
        name, is_prefix, expected = self.name_or_prefix()
        return expected, self.say(subscribe={**encoded("name", name), "prefix": is_prefix, "kind": "watch"})

    def way_command(self):
        operations, expected = self.operations()
        return expected, self.say(operations=operations)

    def check_secrets(self):
        for text in texts_in(self.seen):
            revealed = [bytes.fromhex(name.decode()) for name in re.findall(rb"value-of-([0-9a-f]+)-", text)]
            revealed += [CANARIES[int(number)] for number in re.findall(rb"canary(\d\d)", text)]
            revealed += [LEASE_NAME] if text == LEASE_NAME and "etcd-leases" not in repr(self.sent) else []
            assert all(self.model.allows([READ], span(name)) for name in revealed), (self.sent, text)

    def check_whoami(self):
        """Its grants mean the same as those of the model."""
        shown = []
        for grant in self.http.request("GET", "/v1/whoami").json["token"]["grants"]:
            kind = {"read": READ, "write": READWRITE, "write_only": WRITE}[grant["access"]]
            name, prefix = decoded(grant, "name"), decoded(grant, "prefix")
            shown.append(users.on_key(kind, name) if name else users.on_prefix(kind, prefix) if prefix is not None
                         else (kind, decoded(grant, "from") or b"\0", decoded(grant, "to") or b"\0"))
        model = UserModel(shown)
        for access in (READ, WRITE):
            for name in (*STORED, *(name + b"\0" for name in STORED)):
                assert model.allows([access], span(name)) == self.model.allows([access], span(name)), (shown, name)


WAYS = [name for name in vars(Requests) if name.startswith("way_")]
WRITING_WAYS = [f"way_{name}" for name in "put delete_range txn lock write delete_prefix transaction command".split()]


def random_range(choose):
    at = choose.randrange(len(POINTS))
    key, later = POINTS[at], POINTS[at + 1:] or [b"\0"]
    return key, choose.choice([b"", b"", key + b"\0", etcd.prefix(key)["range_end"], etcd.prefix(key)["range_end"], later[0],
                               choose.choice(later[:4]), choose.choice(later), b"\0"])


def refill(admin):
    missing = sorted(set(STORED) - set(admin.values("", keys_only=True)))
    if missing:
        admin.call("Txn", success=[{"request_put": {"key": name, "value": value_of(name)}} for name in missing])
    users.outcome(admin.grant, 3600, ID=LEASE)


def run_requests(requests, admin, outcomes, description):
    with contextlib.closing(requests):
        requests.check_whoami()
        for way in WAYS * 3:
            requests.sent, requests.seen = [], []
            before = admin.call("Range", **etcd.prefix(""), keys_only=True)["kvs"] if way in WRITING_WAYS else None
            expected, actual = getattr(requests, way)()
            assert expected == actual, f"{way}: allowed is {actual} for {requests.sent} with {description}"
            requests.check_secrets()
            outcomes[way, actual] += 1
            if before:
                after = admin.call("Range", **etcd.prefix(""), keys_only=True).get("kvs", [])
                changed = [kv["key"] for kv in before if kv not in after]
                for name in changed:
                    assert actual and requests.model.allows([WRITE], span(name)), (requests.sent, name)
                refill(admin)


def compare(cluster, admin, next_caller):
    """next_caller(choose) changes the rights. It returns a token, its model, and its grants for messages."""
    refill(admin)
    past, outcomes = admin.revision(), collections.Counter()
    for seed in range(100 if harness.is_long_run else 12):
        choose = random.Random(seed)
        token, model, grants = next_caller(choose)
        cluster.wait_caught_up()
        requests = Requests(choose.choice(cluster.nodes), token, model, choose, past)
        run_requests(requests, admin, outcomes, f"seed {seed} and {grants}")
    assert all(outcomes[way, verdict] >= 3 for way in WAYS for verdict in (True, False)), outcomes


def test_users_have_the_rights_of_the_model(make_cluster):
    cluster = make_cluster(etcd=True)
    admin = users.protect(cluster)
    roles, held = {name: {} for name in ("one", "two", "three")}, {"one", "two"}
    for role in roles:
        users.add_role(admin, role)
    users.add_user(admin, "alice", roles=sorted(held))
    token = users.sign_in(cluster.nodes[0], "alice")

    def change(choose):
        for role, permissions in roles.items():
            for keys in [keys for keys in permissions if choose.random() < (0.9 if keys[1] == b"\0" else 0.5)]:
                users.revoke(admin, role, (permissions.pop(keys), *keys))
        for _ in range(choose.randint(1, 4)):
            keys, kind = random_range(choose), choose.choice([READ, WRITE, READWRITE, READWRITE])
            parts = [keys]
            if choose.random() < 0.4:  # neighbours, which cover more together than each does
                points = sorted(choose.sample(POINTS, 3))
                points = choose.choice([points, points, [b"\0", points[1], b"\0"]])
                parts = list(zip(points, points[1:]))
            for part in parts:
                role = choose.choice(sorted(roles))
                roles[role][part] = kind
                users.grant(admin, role, (kind, *part))
        role = choose.choice(sorted(roles))
        if role not in held:
            admin.call("UserGrantRole", user="alice", role=role)
            held.add(role)
        elif choose.random() < 0.4:
            admin.call("UserRevokeRole", name="alice", role=role)
            held.remove(role)
        permissions = [(kind, *keys) for role in sorted(held) for keys, kind in roles[role].items()]
        return token, UserModel(permissions), permissions

    compare(cluster, admin, change)


def test_tokens_have_the_rights_of_the_model(make_cluster):
    cluster = make_cluster(etcd=True).require_tokens()

    def create(choose):
        prefixes = choose.sample([b"", *POINTS, b"a", b"b"], choose.randint(1, 5))
        grants = [(choose.choice(["read", "write", "write"]), prefix) for prefix in sorted(set(prefixes))]
        body = {"name": "random", "grants": [{"access": access, **encoded("prefix", prefix)} for access, prefix in grants]}
        created = stores.expect(cluster.nodes[0].client().request("POST", "/v1/tokens", body), 201)
        return created.json["token"], TokenModel(grants), grants

    compare(cluster, etcd.client(cluster.nodes[0]), create)


test_users_have_the_rights_of_the_model.deadline_seconds = 240
test_tokens_have_the_rights_of_the_model.deadline_seconds = 240
