"""Every attribute of a value against every way to read, rewrite or copy it.

To add a way, add a row to READERS, REWRITES or OUTAGES. To add an attribute, add it to Sample and to normalized().
"""
import base64
import dataclasses
import json
import os
import time
import urllib.parse

from backups import recover, restore, take_backup
from client import TRANSPORTS, Client, bearer, parse_time
from commands import cairn
from program import run
from recordings import recorded
from stream_socket import Socket
from wire_format import PROTOBUF, field, fields, ok

TTL_S = 3600
CLOCK_TOLERANCE_S = 1.0  # the cluster's time of day may be half a second off
PAUSES_S = 300  # TTLs pause while there is no leader
LEASE = "leases/ü 1"
BASIC = ("content", "index")
TIED = BASIC + ("lease",)
LIVE = TIED + ("expire",)
ALL = LIVE + ("time", "by")


@dataclasses.dataclass
class Sample:
    """What a value must have. Times are ranges of seconds."""
    name: str
    content: bytes
    index: int = 0
    lease: str = None
    expire: tuple = None
    time: tuple = None
    by: str = None
    cursor: str = None  # from before its last write

    def check(self, attributes, shown, where):
        for attribute in attributes:
            expected, got = getattr(self, attribute), shown.get(attribute)
            is_range = isinstance(expected, tuple) and got is not None
            assert expected[0] <= got <= expected[1] if is_range else got == expected, \
                f"{where}: {attribute} of {self.name} is {got!r}, not {expected!r}"
        if "time" in attributes:
            self.time = (shown["time"], shown["time"])  # it must not move from now on


def since(began):
    return began - CLOCK_TOLERANCE_S, time.time() + CLOCK_TOLERANCE_S


def expiring(began, ttl_s):
    return began + ttl_s - CLOCK_TOLERANCE_S, time.time() + ttl_s + PAUSES_S


def encoded(content):
    return base64.b64encode(content).decode()


def normalized(shown):
    content = base64.b64decode(shown["value_base64"]) if "value_base64" in shown else shown.get("value", "").encode()
    times = {key: parse_time(shown[key]) for key in ("expire", "time") if key in shown}
    return {**shown, **times, "content": content}


# ---- protobuf, as far as these tests need it


def from_protobuf(content, index, expire, lease):
    stamp = fields(expire) if expire else None
    return {"content": content or b"", "index": index, "lease": lease and lease.decode(),
            "expire": stamp and stamp[1] + stamp.get(2, 0) / 1e9}


def ask_socket(node, protocol="cairn.v1.json", **message):
    """The first answer with a value or a result. In protobuf, the message is `data`."""
    one = Socket(node, subprotocols=[protocol], header=bearer(node.cluster.token))
    try:
        if "data" not in message:
            one.say(id=1, **message)
            return next(answer for answer in iter(one.hear, None) if answer.get("type") != "subscribed")
        one.socket.send_binary(field(1, 1) + message["data"])
        return next(answer for answer in map(fields, iter(one.socket.recv, None)) if not {4, 8} & set(answer))
    finally:
        one.close()


def command(node, *arguments, stdin=b"", **variables):
    result = cairn([node.http_port], *arguments, stdin=stdin, environment={"CAIRN_TOKEN": node.cluster.token, **variables})
    assert result.returncode == 0, result
    return result.stdout


# ---- ways to read: (node, sample) -> attributes

def get(query):
    return lambda node, sample: normalized(ok(node.client().get(sample.name, query)).json)


def listed(query):
    def read(node, sample):
        path = f"/v1/values?prefix={sample.name}&details=true" + query.format(index=sample.index)
        return normalized(ok(node.client().request("GET", path)).json["values"][0])
    return read


def from_headers(answer, content):
    shown = {key: urllib.parse.unquote(answer.headers[f"Cairn-{key}"])
             for key in ("expire", "lease", "time", "by") if f"Cairn-{key}" in answer.headers}
    return {**normalized(shown), "content": content, "index": int(answer.headers["ETag"].strip('"'))}


def raw(method):
    def read(node, sample):
        answer = ok(node.client().request(method, f"/v1/raw/{sample.name}?details=true"))
        return from_headers(answer, answer.body)
    return read


def post(node, sample):
    answer = ok(node.client().post(sample.name, {"get": {}}))
    return from_headers(answer, base64.b64decode(answer.json["get"]["value"].get("value", "")))


def history(node, sample):
    return normalized(ok(node.client().request("GET", f"/v1/history/{sample.name}")).json["versions"][0])


def transact(node, operation):
    return ok(node.client().request("POST", "/v1/txn", {"operations": [operation]})).json["results"][0]


def transaction_in_protobuf(node, sample):
    answer = ok(node.client().request("POST", "/v1/txn", field(1, field(4, field(1, sample.name))), PROTOBUF))
    got = fields(answer.body, 2, 4)
    return from_protobuf(fields(got[1]).get(1), fields(got[1])[2], got.get(2), got.get(3))


def streamed(kind, transport):
    def read(node, sample):
        cursor = sample.cursor if kind == "events" else None
        stream = node.stream(f"/v1/{kind}/{sample.name}?prefix=true", transport=transport, cursor=cursor)
        try:
            return normalized(next(m for m in iter(stream.next, None) if m["type"] != "subscribed"))
        finally:
            stream.close()
    return read


def subscribed_in_protobuf(kind):
    def read(node, sample):
        subscribe = field(1, sample.name) + (field(2, 1) if kind == "watch" else field(2, 2) + field(4, sample.cursor))
        answer = ask_socket(node, "cairn.v1.proto", data=field(2, subscribe))
        number = next(n for n in (3, 5, 6) if n in answer)  # value, created, updated
        got = fields(answer[number])
        return from_protobuf(got.get(2), got[3], got.get(4), got.get(5 if number == 5 else 6))
    return read


def socket_get(node, sample):
    answer = ask_socket(node, name=sample.name, input={"get": {}})
    value = answer["output"]["get"]["value"]
    return normalized({**answer, "value_base64": value.get("value", ""), "index": int(value["index"])})


def socket_get_in_protobuf(node, sample):
    answer = ask_socket(node, "cairn.v1.proto", data=field(4, field(1, b"")) + field(5, sample.name))
    value = fields(answer[11], 1, 1)
    return from_protobuf(value.get(1), value[2], answer.get(17), answer.get(18))


def printed(*arguments):
    def read(node, sample):
        shown = json.loads(command(node, arguments[0], sample.name, *arguments[1:]))
        return normalized(shown["values"][0] if "values" in shown else shown)
    return read


READERS = {
    "GET": (LIVE, get("")),
    "GET with details": (ALL, get("?details=true")),
    "local GET": (ALL, get("?details=true&consistency=local")),
    "long poll": (ALL, get("?details=true&after=1&wait=5s")),
    "raw GET": (ALL, raw("GET")),
    "raw HEAD": (ALL[1:], raw("HEAD")),
    "POST get": (LIVE, post),
    "list": (ALL, listed("")),
    "list of keys": (ALL[1:], listed("&keys_only=true")),
    "search": (ALL, listed("&search=v")),
    "history": (TIED + ("time", "by"), history),
    "transaction": (LIVE, lambda node, sample: normalized(transact(node, {"get": {"name": sample.name}}))),
    "transaction in protobuf": (LIVE, transaction_in_protobuf),
    **{f"watch over {transport}": (LIVE, streamed("watch", transport)) for transport in TRANSPORTS},
    "socket watch": (LIVE, lambda node, sample: normalized(
        ask_socket(node, subscribe={"name": sample.name, "kind": "watch"}))),
    "socket watch in protobuf": (LIVE, subscribed_in_protobuf("watch")),
    "socket get": (LIVE, socket_get),
    "socket get in protobuf": (LIVE, socket_get_in_protobuf),
    "socket transaction": (LIVE, lambda node, sample: normalized(
        ask_socket(node, txn={"operations": [{"get": {"name": sample.name}}]})["output"]["results"][0])),
    "cairn get": (LIVE, printed("get", "--json")),
    "cairn list": (LIVE, printed("list", "--json")),
    "cairn export": (LIVE, printed("export")),
}
# A new cluster has no events of the old one.
READERS_OF_THE_PAST = {
    "list at an index": (ALL, listed("&at_index={index}")),
    **{f"events over {transport}": (LIVE, streamed("events", transport)) for transport in TRANSPORTS},
    "socket events in protobuf": (LIVE, subscribed_in_protobuf("events")),
}


# ---- ways to rewrite: (node, sample) with its new content

def put(**members):
    return lambda node, sample: ok(node.client().put(sample.name, sample.content, **members))


def put_if_unchanged(node, sample):
    headers = {"If-Match": f'"{sample.index}"', "Idempotency-Key": sample.name}
    first, again = (ok(node.client().put(sample.name, sample.content, keep_expiry=True, headers=headers)) for _ in "12")
    assert again.body == first.body and again.headers["Idempotency-Replayed"] == "true", again
    assert first.json["prev_value"].get("lease") == sample.lease, first


def put_raw(query):
    return lambda node, sample: ok(node.client().request("PUT", f"/v1/raw/{sample.name}{query}", sample.content))


def kept_in_protobuf(sample):
    return field(1, field(1, field(1, sample.name) + field(2, sample.content) + field(7, 1)))


def edit(node, sample):
    editor = os.path.join(node.cluster.directory, "editor")
    with open(editor, "w", encoding="ascii", opener=lambda path, flags: os.open(path, flags, 0o700)) as file:
        file.write(f'#!/bin/sh\necho {encoded(sample.content)} | base64 -d > "$1"\n')
    command(node, "edit", sample.name, EDITOR=editor)


def export_and_import(node, sample):
    exported = json.loads(command(node, "export", sample.name))
    exported.pop("value", None)
    ok(node.client().delete(sample.name))
    command(node, "import", stdin=json.dumps({**exported, "value_base64": encoded(sample.content)}).encode())


REWRITES = {  # whether it keeps the expiry and the lease
    "PUT": (False, put()),
    "PUT without keep_expiry": (False, put(keep_expiry=False)),
    "raw PUT": (False, put_raw("")),
    "POST set": (False, lambda node, sample: ok(
        node.client().post(sample.name, {"set": {"value": encoded(sample.content)}}))),
    "cairn set": (False, lambda node, sample: command(node, "set", sample.name, "-", stdin=sample.content)),
    "cairn set --keep-expiry": (True, lambda node, sample: command(
        node, "set", sample.name, "-", "--keep-expiry", stdin=sample.content)),
    "cairn edit": (True, edit),
    "cairn export and import": (True, export_and_import),
    "PUT with keep_expiry": (True, put(keep_expiry=True)),
    "PUT of any existing value": (True, put(keep_expiry=True, prev_index=0)),
    "compare-and-set, sent twice": (True, put_if_unchanged),
    "raw PUT with keep_expiry": (True, put_raw("?keep_expiry=true")),
    "transaction": (True, lambda node, sample: transact(
        node, {"put": {"name": sample.name, "value_base64": encoded(sample.content), "keep_expiry": True}})),
    "transaction in protobuf": (True, lambda node, sample: ok(
        node.client().request("POST", "/v1/txn", kept_in_protobuf(sample), PROTOBUF))),
    "socket transaction": (True, lambda node, sample: ask_socket(node, txn={"operations": [
        {"put": {"name": sample.name, "value": encoded(sample.content), "keep_expiry": True}}]})),
    "socket transaction in protobuf": (True, lambda node, sample: ask_socket(
        node, "cairn.v1.proto", data=field(8, kept_in_protobuf(sample)))),
}


# ---- ways through an outage: (stopped cluster, backup file, make_cluster) -> the cluster that goes on

def restart(cluster, _backup, _make_cluster):
    return cluster.start()


def restore_with_tokens(cluster, backup, make_cluster):
    restored = make_cluster(1, start=False)
    restored.token = cluster.token
    restore(backup, restored.nodes[0], "--initial-cluster", restored.initial_cluster, "--keep-tokens")
    return restored.start()


def recover_alone(cluster, _backup, _make_cluster):
    recover(cluster.nodes[0], "--yes")
    return cluster.start()


OUTAGES = {  # whether a snapshot comes first; whether it is the same cluster afterwards
    "restart": (False, True, restart),
    "snapshot": (True, True, restart),
    "restore": (False, False, restore_with_tokens),
    "recover": (False, False, recover_alone),
}


def write_samples(node, prefix):
    """One value of each kind, written with another token than the cluster's."""
    writer = Client(node.http_port, token=node.cluster.create_token("write ", node=node)[0])
    ok(writer.put(LEASE, "", ttl="10h"))
    samples = []
    for kind, content, has_ttl, lease in (("plain", b"text", False, None), ("ttl", b"\xff\x00", True, None),
                                          ("tied", b"", False, LEASE), ("both", b"\xfe", True, LEASE)):
        name, began = f"v/{prefix}/{kind}", time.time()
        answer = ok(writer.put(name, content, f"{TTL_S}s" if has_ttl else None, **({"lease": lease} if lease else {})))
        index = answer.json["index"]
        samples.append(Sample(name, content, index, lease, expiring(began, TTL_S) if has_ttl else None, since(began),
                              "limited", str(index - 1)))
    return samples


def check_all(node, samples, readers, where):
    for way, (attributes, read) in readers.items():
        for sample in samples:
            sample.check(attributes, read(node, sample), f"{where}, {way}")


def check_dump(node, samples):
    dumped = run("dump", "--data-dir", node.data_dir, "--snapshot", "--json", "--values").stdout.splitlines()
    values = {line["name"]: line for line in map(json.loads, dumped) if line["record"] == "value"}
    for sample in samples:
        sample.check(TIED, normalized(values[sample.name]), "dump")


def rewritten(node, sample, keeps, rewrite, where):
    """Checks the new version, and that the old one stays as it was."""
    began = time.time()
    new = dataclasses.replace(sample, content=sample.content + b"!", by="tests")
    rewrite(node, new)
    new.time, new.index = since(began), get("")(node, sample)["index"]
    new.cursor = str(new.index - 1)
    if not keeps:
        new.expire = new.lease = None
    assert new.index > sample.index, f"{where} didn't write {sample.name}"
    new.check(ALL, get("?details=true")(node, new), where)
    sample.check(ALL, listed("&at_index={index}")(node, sample), f"{where}, the list before it")
    versions = node.client().request("GET", f"/v1/history/{sample.name}").json["versions"]
    before = next(version for version in versions if version["index"] == sample.index)
    sample.check(TIED + ("time", "by"), normalized(before), f"{where}, the version before it")
    return new


def test_every_way_to_read_and_rewrite(make_cluster):
    cluster = make_cluster().require_tokens()
    node = cluster.followers()[0]
    check_all(node, write_samples(node, "new"), READERS | READERS_OF_THE_PAST, "created")
    for number, (way, (keeps, rewrite)) in enumerate(REWRITES.items()):
        samples = [rewritten(node, sample, keeps, rewrite, way) for sample in write_samples(node, number)]
    check_all(node, samples, READERS | READERS_OF_THE_PAST, "updated")

    client = node.client()
    for sample in samples:
        event = streamed("events", "ndjson")(node, sample)
        assert event["prev_value"].get("lease") == sample.lease, event
        began = time.time()
        ok(client.request("PATCH", f"/v1/values/{sample.name}", {"ttl": f"{2 * TTL_S}s"}))
        sample.expire = expiring(began, 2 * TTL_S)
    check_all(node, samples, READERS, "PATCH")
    for sample in samples:
        for _ in range(2):
            deleted = ok(client.delete(sample.name, {"Idempotency-Key": sample.name}))
            sample.check(TIED, normalized(deleted.json), "DELETE")
        sample.cursor = str(sample.index)
        sample.check(TIED, streamed("events", "ndjson")(node, sample), "the event of DELETE")

    assert len(client.request("GET", f"/v1/values?prefix=v/{len(REWRITES) - 2}/").json["values"]) == 4
    ok(client.delete(LEASE))  # the ties that were kept are real
    assert len(client.request("GET", f"/v1/values?prefix=v/{len(REWRITES) - 2}/").json["values"]) == 2


def test_every_way_through_an_outage(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    backup = os.path.join(directory, "backup")
    samples = []
    for way, (takes_snapshot, is_same_cluster, go_on) in OUTAGES.items():
        node = cluster.nodes[0]
        samples = samples[:4] + write_samples(node, way)  # the first writes after the last outage
        check_all(node, samples, {"details": READERS["GET with details"]}, f"before the {way}")
        if takes_snapshot:
            node.take_snapshot()
        if not is_same_cluster:
            take_backup(node, backup)
        node.kill()
        if takes_snapshot:
            check_dump(node, samples)
        time.sleep(0.6)  # the outage, longer than what the cluster's clock tolerates
        cluster = go_on(cluster, backup, make_cluster)
        check_all(cluster.nodes[0], samples, READERS | (READERS_OF_THE_PAST if is_same_cluster else {}), way)


def test_the_times_in_a_backup_of_an_earlier_release_stay(make_cluster):
    times = []
    for _ in range(2):  # the same backup, restored at different times
        cluster = make_cluster(1, start=False)
        node = cluster.nodes[0]
        restore(recorded("6", "backup"), node, "--initial-cluster", cluster.initial_cluster, "--drop-tokens")
        client = cluster.start().nodes[0].client()
        ok(client.put("tied", "new", keep_expiry=True))  # so the upgrade is done
        newest, old = client.request("GET", "/v1/history/tied").json["versions"][:2]
        assert newest["lease"] == old["lease"] == "session", (newest, old)
        times.append(old["time"])
    assert times[0] == times[1], times


def test_keep_expiry_needs_a_value_and_nothing_that_contradicts_it(make_cluster):
    client = make_cluster(1).require_tokens().nodes[0].client()
    index = ok(client.put("a", "old", ttl="1h")).json["index"]
    ok(client.put("lease", ""))

    def in_transaction(name, **members):
        return client.request("POST", "/v1/txn", {"operations": [{"put": {"name": name, "value": "x", **members}}]})

    for status, answer in (
            (404, client.put("missing", "x", keep_expiry=True)),
            (404, client.request("PUT", "/v1/raw/missing?keep_expiry=true", b"x")),
            (412, client.put("missing", "x", keep_expiry=True, headers={"If-Match": "*"})),
            (412, in_transaction("missing", keep_expiry=True)),
            (412, client.put("a", "x", keep_expiry=True, prev_index=index + 100)),
            (400, client.put("a", "x", ttl="1s", keep_expiry=True)),
            (400, client.put("a", "x", lease="lease", keep_expiry=True)),
            (400, client.put("a", "x", create=True, keep_expiry=True)),
            (400, client.put("a", "x", keep_expiry="true")),
            (400, in_transaction("a", ttl="1s", keep_expiry=True)),
            (400, client.request("PUT", "/v1/raw/a?keep_expiry=true&ttl=1s", b"x")),
            (400, client.request("PUT", "/v1/raw/a?keep_expiry=yes", b"x"))):
        assert (answer.status, answer.json["outcome"]) == (status, "not_applied"), (status, answer)
    assert client.get("a").json["index"] == index and client.get("missing").status == 404
    assert set(client.get("a").json) == {"name", "value", "index", "expire"}

    for status, answer in ((404, client.put("missing", "x", prev_index=0)),
                           (404, client.put("missing", "x", prev_index=0, keep_expiry=True)),
                           (412, client.put("missing", "x", prev_index=0, lease="lease")),
                           (412, in_transaction("missing", prev_index=0))):
        assert answer.status == status and '"create":true' in answer.json["detail"], answer
