"""The routes of OpenFeature's protocol. tests/browser uses them through the real providers."""
import contextlib
import http.client
import json
import pathlib

import cluster as harness
import stores
from rejoining import wipe
from stores import eventually, expect

FLAGS = "/ofrep/v1/evaluate/flags"
USER = {"context": {"targetingKey": "u1"}}


def evaluate(client, key=None, body=USER, folder=None, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return client.request("POST", FLAGS if key is None else f"{FLAGS}/{key}", body,
                          {**headers, **({"Cairn-Prefix": folder} if folder else {})})


@harness.quick
def test_values_become_flags(cluster, name):
    client = cluster.leader().client()
    texts = {"\ufeffTRUE\r\n": True, "False": False, " 1.0 ": 1.0, "-1": -1, '"25%"': "25%", '{"a":\n[null]}': {"a": [None]},
             '{"context":1}': {"context": 1}, "blue\n": "blue",
             **{text: text
                for text in ("", "tRue", "01234", "null", "101%", "2.5%", "05%", "%", "1\0x", '1,"a":2', "{", "é")}}
    for number, text in enumerate(texts):
        client.put(f"{name}/a/{number:02}", text)
    for key, value in (("bytes", b"\xff"), ("deep", "[" * 9999 + "]" * 9999), ("share", "99%\n")):
        client.put(f"{name}/{key}", value)
    client.put(f"{name}-other", "true")
    *results, binary, deep, share = evaluate(client, body={}, folder=name).json["flags"]
    for number, (result, value) in enumerate(zip(results, texts.values(), strict=True)):
        assert repr(result) == repr({"key": f"a/{number:02}", "value": value, "reason": "STATIC", "variant": "default"})
        assert evaluate(client, f"a%2F{number:02}", folder=f"{name}/").json == result
    for failed, code in ((binary, "PARSE_ERROR"), (deep, "PARSE_ERROR"), (share, "TARGETING_KEY_MISSING")):
        assert failed["errorCode"] == code and expect(evaluate(client, failed["key"], {}, name), 400).json == failed
    client.put(f"{name}/share", "100%")
    assert evaluate(client, "share", folder=name).json == {"key": "share", "value": True, "reason": "SPLIT", "variant": "on"}
    assert expect(evaluate(client, "none", folder=name), 404).json["errorCode"] == "FLAG_NOT_FOUND"


def test_any_context_is_accepted_and_only_its_key_counts(cluster, name):
    client = cluster.leader().client()
    client.put(f"{name}/a", "50%")
    large = {"user_id": 1, "userId": 2, "groups": list(range(50_000)), "deep": json.loads("[" * 50 + "]" * 50)}
    assert evaluate(client, "a", {"context": {**large, "targetingKey": "ü" * 512}, "more": 1}, name).status == 200
    for body in (b"", {"context": None}, {"targetingKey": "a"},
                 {"context": {"targetingKey": None, "org": {"targetingKey": "a"}}}):
        assert evaluate(client, "a", body, name).json["errorCode"] == "TARGETING_KEY_MISSING", body
    for body in (b"{", b"[]", {"context": "a"}, {"context": [1]}, b"{}{}"):
        for key in ("a", None):
            assert expect(evaluate(client, key, body, name), 400).json["errorCode"] == "INVALID_CONTEXT", body
    assert evaluate(client, "a", {"context": {"targetingKey": "x" * 1025}}, name).json["errorCode"] == "INVALID_CONTEXT"
    for key in ("%", "x" * 5000):
        assert expect(evaluate(client, key), 400).json["errorCode"] == "GENERAL"
    expect(client.request("POST", f"{FLAGS}?flagConfigEtag=a&flagConfigLastModified=1", {}), 200)


def test_a_context_fails_only_the_flags_that_need_it(cluster, name):
    client = cluster.leader().client()
    for key, value in enumerate(("false", "0%", "100%", "blue", *["50%"] * 20)):
        client.put(f"{name}/{key:02}", value)

    def results(members):
        # The usual client would refuse requests that the OpenAPI document doesn't allow.
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", client.port, timeout=15)) as connection:
            connection.request("POST", FLAGS, b'{"context":{%s}}' % members, {"Cairn-Prefix": name})
            return [each.get("value", each.get("errorCode")) for each in json.load(connection.getresponse())["flags"]]
    for key in (b"true", b"[1]", b'{"a":1}', b'"%s"' % (b"x" * 2000), rb'"\ud83d"'):
        assert results(b'"targetingKey":' + key)[:5] == [False, False, True, "blue", "INVALID_CONTEXT"]
    assert results(b"")[:5] == [False, False, True, "blue", "TARGETING_KEY_MISSING"]
    expected = results(b'"targetingKey":"42"')
    for other in (b"1", b"NaN", b"-Infinity", b"1e999", rb'"\ud83d"', b'"\xff"', rb'"\"}\\"', b'[{"targetingKey":1}]'):
        assert results(b'"a":%s, "targetingKey" : 42,"z":%s' % (other, other)) == expected != results(b'"targetingKey":43')


def test_the_tag_follows_the_results(cluster, name):
    client = cluster.leader().client()
    client.put(f"{name}/a", "100%")
    tag = evaluate(client, folder=name).headers["ETag"]
    client.put(f"{name}/a", "100%")
    cluster.wait_caught_up()
    for node, known in zip(cluster.nodes, (tag, f"W/{tag}", f'"x", {tag}')):
        assert expect(evaluate(node.client(), folder=name, If_None_Match=known), 304).headers["ETag"] == tag
    expect(evaluate(client, folder=name, If_None_Match="?"), 200)
    client.put(f"{name}/a", "0%")
    expect(evaluate(client, folder=name, If_None_Match=tag), 200)


def test_too_many_flags_are_not_cut_off(cluster, name):
    client = cluster.leader().client()
    for batch in range(100):
        puts = [{"put": {"name": f"{name}/many/{batch}-{each}", "value": "1"}} for each in range(100)]
        expect(client.request("POST", "/v1/txn", {"operations": puts}), 200)
    assert len(evaluate(client, folder=f"{name}/many").json["flags"]) == 10_000
    client.put(f"{name}/many/0", "1")
    for number in range(5):
        client.put(f"{name}/large/{number}", "x" * 1_000_000)
    for folder in (f"{name}/many", f"{name}/large"):
        assert expect(evaluate(client, folder=folder), 400).json["errorCode"] == "GENERAL"
        expect(evaluate(client, "0", folder=folder), 200)


def test_flags_are_reads_of_a_store_and_contexts_reach_no_log(make_cluster, directory):
    audit, access = pathlib.Path(directory, "audit"), pathlib.Path(directory, "access")
    cluster = make_cluster(1, ["--audit-log", str(audit), "--access-log", str(access), "--log-level", "debug"])
    cluster.require_tokens()
    store, node = stores.create(cluster, "shop"), cluster.node(1)
    store.write("flags/a", "50%")
    reader = store.with_token({"prefix": "flags/", "access": "read"})
    client = reader.client()
    person = {"context": {"targetingKey": "personal", "email": "personal"}}
    for key in ("a", None):
        response = expect(evaluate(client, key, person, Origin="https://other.example"), 200)
        assert response.headers["Cairn-Consistency"] == "local" and "Access-Control-Allow-Origin" not in response.headers
        expect(evaluate(client, key, b'{"personal'), 400)
        assert "outcome" not in expect(evaluate(client, key, person, "secrets/"), 403).json
        assert "outcome" not in expect(evaluate(stores.StoreClient(node, None), key, person), 401).json
        anonymous = stores.StoreClient(node, None)
        expect(evaluate(anonymous, key, person, **{"X-API-Key": reader.token}), 200)
        expect(anonymous.request("GET", "/v1/values/flags/a", headers={"X-API-Key": reader.token}), 401)
        for status, failed in ((401, evaluate(anonymous, key, person)), (403, evaluate(client, key, person, "secrets/")),
                               (400, client.request("POST", f"{FLAGS}?unknown=1")), (405, client.request("GET", FLAGS))):
            assert expect(failed, status).json["errorCode"] == "GENERAL"
            assert failed.json["errorDetails"] == failed.json["detail"] and failed.json.get("key") in (None, key)
    assert evaluate(node.client()).json == {"flags": []}
    assert f'route="{FLAGS}/{{key}}"' in node.client().request("GET", "/metrics").body.decode()
    node.terminate()
    assert FLAGS in access.read_text() and "personal" not in audit.read_text() + access.read_text() + node.log_tail(10_000)
    assert {json.loads(line)["status"] for line in audit.read_text().splitlines() if FLAGS in line} <= {401, 403}


def test_flags_work_without_a_majority_and_are_never_wrongly_missing(make_cluster):
    cluster = make_cluster(3)
    node = cluster.followers()[0]

    def statuses(key):
        client = node.client()
        eventually(lambda: client.request("GET", "/livez").status == 200, "the node runs")
        every = client.request("POST", f"{FLAGS}?timeout=200ms", USER)
        assert every.status != 200 or every.json["flags"], every
        return client.request("POST", f"{FLAGS}/{key}?timeout=200ms", USER).status, every.status

    node.client().put("flags/a", "true")
    cluster.wait_on_all_disks("default")
    eventually(lambda: statuses("a") == (200, 200), "the node has the flag")
    for each in (node, *(other for other in cluster.nodes if other is not node)):
        each.kill()
    node.start()  # it may not have saved that the flag is committed
    assert statuses("a")[0] in (200, 503, 504)
    others = [other for other in cluster.nodes if other is not node]
    for other in others:
        other.start()
    cluster.wait_ready()
    cluster.wait_on_all_disks("default")
    cluster.wait_caught_up()
    for other in others:
        other.kill()
    eventually(lambda: not node.status()["leader"], "the node has no leader")
    assert statuses("a") == (200, 200) and statuses("b") == (404, 200)
    node.terminate()
    node.start()
    assert statuses("a") == (200, 200)
    wipe(node)
    node.start()
    assert set(statuses("a")) <= {503, 504}
