"""Random requests for test_etcd_differential.py, with etcd's numbering of revisions.

They avoid the differences that server/docs/etcd.md lists, and what etcd leaves undefined.
"""
import etcd

# Not more than 12, because etcd sorts only that many with a stable algorithm.
FEW_KEYS = [b"\0", b"/", b"/a", b"/a/", b"/a/\0", b"/a/b", b"/a//b", b"/a0", b"a", "ä".encode(), b"\xff", b"\xff\xff"]
MANY_KEYS = FEW_KEYS + [b"/a/%d/%s" % (number % 7, b"x" * number) for number in range(300)]
VALUES = [b"", b"0", b"1", b"10", b"\0", b"\xff\xfe", "é".encode(), b"v" * 3000]
LEASES = [1, 2, 0x7fffffffffffffff, -5]
FAR_FUTURE = 10 ** 12


def contains(interval, key):
    start, end = interval["key"], interval.get("range_end")
    return key == start if not end else start <= key and (end == b"\0" or key < end)


class Requests:
    def __init__(self, dice, keys):
        self.dice = dice
        self.keys = keys
        self.revision = 1
        self.compacted = 0
        self.stored = {}  # key: its KeyValue, so that comparisons often hold
        self.leases = list(LEASES)  # they may not exist

    def chance(self, probability):
        return self.dice.random() < probability

    def flags(self, probability, *names):
        return {name: True for name in names if self.chance(probability)}

    def key(self):
        return self.dice.choice(self.keys)

    def interval(self):
        key = self.key()
        return self.dice.choice([
            {"key": key}, {"key": key}, etcd.prefix(key), etcd.prefix(key[:2]), {"key": key, "range_end": b"\0"},
            {"key": key, "range_end": self.key()}, {"key": key + b"\0", "range_end": self.key() + b"\0"}, etcd.prefix("")])

    def past_revision(self):
        """Also compacted ones."""
        near = self.dice.choice([self.compacted, self.revision, self.dice.randint(self.compacted, self.revision)])
        return max(1, min(self.revision, near + self.dice.randint(-2, 2)))

    def any_revision(self):
        return self.dice.choice([self.revision + 1, FAR_FUTURE]) if self.chance(0.1) else self.past_revision()

    def range(self, may_read_past=True):
        request = {**self.interval(), **self.flags(0.15, "serializable", "keys_only", "count_only")}
        if self.chance(0.4):
            request["limit"] = self.dice.choice([1, 1, 2, 3, 5, 40, -1])
        if may_read_past and self.chance(0.4):
            request["revision"] = self.any_revision()
        if self.chance(0.4):
            targets = ["KEY", "VERSION", "CREATE", "MOD", "VALUE"] if self.keys is FEW_KEYS else ["KEY"]
            request["sort_target"] = self.dice.choice(targets)
            request["sort_order"] = self.dice.choice(["ASCEND", "DESCEND"] + ([] if "limit" in request else ["NONE"]))
        for bound in ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision"):
            if self.chance(0.07):
                request[bound] = self.known_revision(self.key(), bound[4:]) or self.past_revision()
        return request

    def known_revision(self, key, field):
        return self.stored.get(key, {}).get(field, 0)

    def put(self):
        request = {"key": self.key(), **self.flags(0.3, "prev_kv"), **self.flags(0.06, "ignore_value", "ignore_lease")}
        if "ignore_value" not in request or self.chance(0.1):
            request["value"] = self.dice.choice(VALUES)
        if self.chance(0.03 if "ignore_lease" in request else 0.2):
            request["lease"] = self.dice.choice(self.leases)
        return request

    def delete(self):
        return {**(self.interval() if self.chance(0.3) else {"key": self.key()}), **self.flags(0.5, "prev_kv")}

    def comparison(self):
        interval = self.interval() if self.chance(0.25) else {"key": self.key()}
        target, field, other = self.dice.choice([
            ("VERSION", "version", self.dice.randint(0, 3)), ("CREATE", "create_revision", self.past_revision()),
            ("MOD", "mod_revision", self.past_revision()), ("VALUE", "value", self.dice.choice(VALUES)),
            ("LEASE", "lease", self.dice.choice(self.leases))])
        own = self.stored.get(interval["key"], {}).get(field, b"" if field == "value" else 0)
        result = self.dice.choice(["EQUAL", "EQUAL", "EQUAL", "NOT_EQUAL", "GREATER", "LESS"])
        operand = {} if self.chance(0.05) else {field: own if self.chance(0.6) else other}
        return {**interval, "target": target, "result": result, **operand}

    def transaction(self, writes, depth=0, taken=()):
        """`taken` has the writes of the enclosing lists. Returns the request and its own writes."""
        request, own = {"compare": [self.comparison() for _ in range(self.dice.choice([0, 1, 1, 1, 2, 3]))]}, []
        for branch in ("success", "failure"):
            request[branch], written = self.operations(writes, depth, taken)
            own += written
        return request, own

    def operations(self, writes, depth, taken):
        operations, written = [], []
        for _ in range(self.dice.randint(0, 4 if self.keys is FEW_KEYS else 12 >> depth)):
            kind = self.dice.choice(["range", "txn"] + (["put", "put", "put", "delete_range"] if writes else ["range"]))
            if kind == "range":
                operations.append({"request_range": self.range(may_read_past=not writes)})
            elif kind == "txn" and depth < 3:
                nested, more = self.transaction(writes, depth + 1, [*taken, *written])
                operations.append({"request_txn": nested})
                written += more
            elif kind != "txn":
                write = (kind, self.put() if kind == "put" else self.delete())
                if not any(overlap(write, other) for other in (*taken, *written)):
                    operations.append({f"request_{kind}": write[1]})
                    written.append(write)
        return operations, written

    def invalid(self):
        key = self.key()
        put, read = {"request_put": {"key": key}}, {"request_range": {"key": key}}
        delete = {"request_delete_range": self.dice.choice([{"key": key}, {"key": key, "range_end": key + b"z"}])}
        branch = self.dice.choice(["success", "failure"])
        operations = self.dice.choice([
            [put, put], [put, read, delete], [delete, put], [put, {"request_txn": {branch: [put]}}], [put, {}],
            [{"request_txn": {branch: [delete]}}, put], [{"request_txn": {"success": [put]}}] * 2, [read] * 129,
            [read] * 100 + [{"request_txn": {branch: [read] * 28}}], [put, {"request_range": {}}], [{"request_put": {}}],
            [{"request_delete_range": {"range_end": b"\0"}}]])
        return self.dice.choice([("Txn", {branch: operations})] * 8 + [
            ("Range", {"range_end": b"\0"}), ("Put", {"value": b"x"}), ("DeleteRange", {"range_end": b"\0"}),
            ("Txn", {"compare": [{}], "success": [put]}), ("Txn", {"compare": [{"key": key}] * 129}),
            ("LeaseGrant", {"ID": 77, "TTL": 9_000_000_001}), ("Authenticate", {"name": "a", "password": "b"}),
            ("Put", {"key": key, "value": b"x" * 1_700_000})])

    def lease_call(self):
        lease = self.dice.choice(self.leases)
        grant = ("LeaseGrant", {"ID": lease if self.chance(0.9) else 0, "TTL": self.dice.choice([3600, 9_000_000])})
        return self.dice.choice([
            grant, grant, grant, ("LeaseRevoke", {"ID": lease}), ("LeaseKeepAlive", {"ID": lease}), ("LeaseLeases", {}),
            ("LeaseTimeToLive", {"ID": lease, **self.flags(0.7, "keys")})])

    def call(self):
        """A method and its request."""
        makers = [(25, lambda: ("Range", self.range())), (20, lambda: ("Put", self.put())),
                  (5, lambda: ("DeleteRange", self.delete())), (20, lambda: ("Txn", self.transaction(True)[0])),
                  (8, lambda: ("Txn", self.transaction(False)[0])), (12, self.lease_call), (5, self.invalid),
                  (1, lambda: ("Range", {**self.interval(), "revision": -1})),
                  (1, lambda: ("Compact", {"revision": self.any_revision(), **self.flags(0.3, "physical")}))]
        return self.dice.choices([make for _, make in makers], [weight for weight, _ in makers])[0]()

    def watch(self):
        request = {**self.interval(), **self.flags(0.4, "prev_kv"), **self.flags(0.1, "progress_notify", "fragment")}
        if self.chance(0.3):
            request["filters"] = self.dice.choice([["NOPUT"], ["NODELETE"], ["NOPUT", "NODELETE"]])
        if self.chance(0.2):
            request["watch_id"] = self.dice.randint(1, 4)
        # At the compacted revision itself, etcd has lost the previous values, and before 3.5.16 also the deletions.
        if self.chance(0.5) and (start := self.any_revision()) != self.compacted:
            request["start_revision"] = start
        return request


def overlap(one, other):
    """Whether a transaction can't have both writes. Two deletes may overlap."""
    return any(first[0] == "put" and contains(second[1], first[1]["key"]) for first, second in ((one, other), (other, one)))
