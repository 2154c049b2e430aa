"""POST /v1/sync makes a folder have the values of a request."""
import base64
import concurrent.futures
import random

import cluster as harness
from audit_log import AuditLog
from plans import carry_out, changes_at, contents, listed, numbered, outline, preview, ready, send, write
from stores import eventually, expect


@harness.quick
def test_a_sync_is_one_change_that_can_be_undone(cluster, name):
    client, p = ready(cluster), f"{name}/"
    before = {"same": "1", "changed": "old", "extra": "x"}
    write(client, {p + rest: value for rest, value in before.items()} | {name + "-beside": ""})
    request = {"prefix": p, "values": {"same": 1, "changed": "new", "db/host": "db1"}}
    assert outline(preview(client, "sync", **request), p) == {"same": "unchanged", "changed": "updated",
                                                              "db/host": "created"}
    assert outline(preview(client, "sync", overwrite=False, **request), p)["changed"] == "exists"
    done = carry_out(client, "sync", prune=True, comment="deploy", **request)
    assert contents(client, name) == {"/same": "1", "/changed": "new", "/db/host": "db1", "-beside": ""}
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["deploy"] * 3
    again = carry_out(client, "sync", prune=True, **request)
    assert (again.get("index"), again["changes"], again["unchanged"]) == (None, [], 3)
    assert carry_out(client, "undo", indexes=[done["index"]])["index"] == done["index"] + 1
    assert contents(client, p) == before


def test_spellings_and_types(cluster, name):
    client, p = ready(cluster), f"{name}/"
    body = ('{"prefix":"%s","values":{"ratio":1.10,"big":123456789012345678901,"on":true,"pin":"123","text":"abc",'
            '"db_host":"a","dbHost":"b","value":-0,"list":{"value":[1, 2.0]},"bytes":{"value_base64":"/w=="},'
            '"before":{"type":"string","value":1},"after":{"value":1,"type":"string"},'
            '"typed":{"value":"no","type":"string"}},"values_base64":{"%s":"x"}}' % (p, base64.b64encode(b"coded").decode()))
    expect(client.request("POST", "/v1/sync", body.encode(), {"Content-Type": "application/json"}), 200)
    assert {rest: (value.get("value"), value.get("type")) for rest, value in listed(client, p).items()} == {
        "ratio": ("1.10", "other"), "big": ("123456789012345678901", "other"), "on": ("true", "other"),
        "pin": ("123", "string"), "text": ("abc", None), "db_host": ("a", None), "dbHost": ("b", None),
        "value": ("-0", "other"), "list": ("[1,2.0]", "other"),
        "before": ("1", "string"), "after": ("1", "string"),
        "bytes": (None, None), "typed": ("no", "string"), "coded": ("x", None)}
    assert outline(preview(client, "sync", prefix=p, values={"pin": 123, "on": True}), p) == {"pin": "updated",
                                                                                              "on": "unchanged"}


def test_a_synced_value_is_permanent_and_locks_stay(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "lease": ""})
    for rest, members in (("log", {"ttl": "1h"}), ("tied", {"lease": p + "lease"}), ("lock", {"ttl": "1h", "create": True}),
                          ("held", {"ttl": "1h", "create": True})):
        client.put(p + rest, "info", **members)
    done = carry_out(client, "sync", prefix=p, values=dict.fromkeys(("log", "tied", "held"), "info"), prune=True)
    assert outline(done, p) == {"log": "updated", "tied": "updated", "held": "lock", "lock": "lock", "lease": "lease"}
    assert client.get(p + "log").json.keys() == client.get(p + "tied").json.keys() == {"name", "value", "index"}


def test_wrong_syncs(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "a": "1"})
    for values in (None, "a", [1], {"a": None}, {"a": [1]}, {"a": {"host": "x"}},
                   {"a": {"value": "1", "ttl": "1m"}}, {"a": {}},
                   {"": "1"}, {}):
        expect(send(client, "sync", prefix=p, values=values, prune=True), 400)
    for members in ({}, {"prefix": ""}, {"prefix": name}, {"prefix": p, "names": ["elsewhere"]},
                    {"prefix": p, "purge": True}):
        expect(send(client, "sync", values={"a": "2"}, **members), 400)
    twice = ('{"prefix":"%s","values":{"a":1,"a":2}}' % p).encode()
    expect(client.request("POST", "/v1/sync", twice, {"Content-Type": "application/json"}), 400)
    assert outline(preview(client, "sync", prefix=p, values={"x" * 4096: ""})) == {p + "x" * 4096: "!name_too_long"}
    assert contents(client, p) == {"a": "1"}
    assert outline(carry_out(client, "sync", prefix=p, values={}, prune=True, allow_empty=True), p) == {"a": "deleted"}


def test_a_reviewed_sync_and_its_retry(cluster, name):
    client, p = ready(cluster), f"{name}/"
    request = {"prefix": p, "values": {"a": "1"}, "prune": True}
    planned_at = preview(client, "sync", **request)["index"]
    write(client, {p + "a": "other"})
    expect(send(client, "sync", planned_at=planned_at, **request), 412, "condition_failed")
    first = expect(send(client, "sync", {"Idempotency-Key": name}, **request), 200)
    write(client, {p + "a": "later"})
    assert send(client, "sync", {"Idempotency-Key": name}, **request).json == first.json
    assert contents(client, p) == {"a": "later"}


def test_seeded_syncs_do_what_their_pages_show(make_cluster):
    client = ready(make_cluster(1, ["--unsafe-no-fsync"]))
    names, expected = [first + second for first in "ab" for second in ("", "/", "/a", "0", "a", "é")], {}
    for seed in range(100):
        draw = random.Random(seed)
        values = {rest: draw.choice("xy") for rest in draw.sample(names, draw.randint(1, len(names)))}
        request = {"prefix": "app/", "values": values, "prune": draw.random() < 0.5}
        shown = preview(client, "sync", limit=draw.choice((1, 2, 1000)), **request)
        assert outline(carry_out(client, "sync", **request)) == outline(shown), seed
        expected = values if request["prune"] else expected | values
        assert contents(client, "app/") == expected, seed


def test_the_largest_sync(make_cluster):
    client = ready(make_cluster(1, ["--unsafe-no-fsync"]))
    expect(send(client, "sync", prefix="app/", values=numbered("", 10_001, "x")), 409, "too_many_changes")
    assert len(carry_out(client, "sync", prefix="app/", values=numbered("", 10_000, "x"))["changes"]) == 10_000
    assert carry_out(client, "sync", prefix="app/", values=numbered("", 20_000, "x"))["unchanged"] == 10_000


def test_two_syncs_at_once_leave_no_mixture(cluster, name):
    client, p = ready(cluster), f"{name}/"
    files = ({"x": "1", "y": "0"}, {"x": "0", "y": "1"})
    clients = [node.client() for node in cluster.nodes[:2]]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for _ in range(30):
            write(client, {p + "x": "0", p + "y": "0"})
            responses = list(pool.map(lambda each, values: send(each, "sync", prefix=p, values=values), clients, files))
            assert {response.status for response in responses} <= {200, 412}
            assert contents(client, p) in [values for values, response in zip(files, responses) if response.status == 200]


def test_the_audit_log_has_only_what_a_sync_changes(make_cluster):
    cluster = make_cluster(1, start=False)
    log = AuditLog(cluster.nodes[0])
    client = ready(cluster.start())
    write(client, {"app/same": "1"})
    carry_out(client, "sync", prefix="app/", values={"new": "1", "same": "1"})
    (line,) = eventually(lambda: log.lines("app/new"), "the sync is audited")
    assert "app/same" not in str(line), line
