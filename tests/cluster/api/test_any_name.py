"""Names of any bytes in the HTTP API and on the command line, and tokens for client certificates."""
import base64
import json
import os
import urllib.parse

import cluster as harness
import transports
from audit_log import AuditLog
from backups import new_cluster
from client import TRANSPORTS, quoted, wait_until
from commands import cairn, done, ports_of
from program import run
from wire_format import field, fields

ODD_NAMES = (b"/registry/pods", b"a//b", b"a/", b"a/../b", b".", b"x+y &=%#?", b"line\nend\x1b[2J\xc2\x9b", b"n" * 513,
             b"\xff", b"\xed\xa0\x80/half", b"\x00", bytes(range(256)) * 16, b"\xfe" * 4096)
PROTOBUF = {"Content-Type": transports.PROTOBUF}


def encoded(data):
    return base64.b64encode(data).decode()


def member(data, key="name"):
    """As the API writes these bytes."""
    try:
        return {key: data.decode()}
    except UnicodeDecodeError:
        return {f"{key}_base64": encoded(data)}


def bytes_in(holder, key="name"):
    """Also checks that they have the right one of the two forms."""
    data = holder[key].encode() if key in holder else base64.b64decode(holder[f"{key}_base64"])
    assert {k: v for k, v in holder.items() if k in (key, f"{key}_base64")} == member(data, key), holder
    return data


def at(route, name, query=""):
    return f"/v1/{route}/?name={urllib.parse.quote(name, safe='')}{query}"


def put(client, name, value="x", **more):
    answer = client.request("PUT", at("values", name), {"value": value, **more})
    assert answer.status in (200, 201), answer
    return answer.json


def listed(client, query=""):
    """The pages of a list."""
    after = b""
    while True:
        page = client.request("GET", f"/v1/values?after={quoted(after)}{query}").json
        yield page
        if "next" not in page and "next_base64" not in page:
            return
        after = bytes_in(page, "next")


def contents(node):
    values = [value for page in listed(node.client()) for value in page["values"]]
    return {bytes_in(value): {k: v for k, v in value.items() if k not in ("index", "expire")} for value in values}


def test_every_route_takes_any_name(cluster):
    client = cluster.followers()[0].client()
    for name in ODD_NAMES:
        created = put(client, name)
        assert bytes_in(created) == name
        assert client.request("PUT", at("raw", name), b"\x00raw").status == 200
        assert client.request("POST", at("values", name), {"update": {"value": encoded(b"third")}}).status == 200
        assert client.request("PATCH", at("values", name), {"ttl": "1h"}).status == 200
        value = client.request("GET", at("values", name, "&details=true")).json
        assert (bytes_in(value), value["value"]) == (name, "third") and "expire" in value, value
        assert (value["create_index"], value["version"]) == (created["index"], 3), value
        raw = client.request("GET", at("raw", name, "&details=true"))
        assert (raw.body, raw.headers["Cairn-Create-Index"], raw.headers["Cairn-Version"]) == \
            (b"third", str(created["index"]), "3"), raw
        assert bytes_in(client.request("DELETE", at("values", name)).json) == name
        assert client.request("GET", at("values", name)).status == 404
        assert len(client.request("GET", at("history", name)).json["versions"]) == 4


def test_the_path_takes_only_plain_names(cluster):
    client = cluster.leader().client()
    for route in ("values", "raw", "history", "watch", "events"):
        for name in ("/a", "a//", "a/../b", "%FF", "%00", "n" * 513, *(("a/", "") if route in ("raw", "history") else ())):
            answer = client.request("GET", f"/v1/{route}/{name}")
            assert answer.status == 400 and f"/v1/{route}/?name=" in answer.json["detail"], answer
        for target in (f"/v1/{route}/a?name=a", at(route, b""), at(route, b"n" * 4097), at(route, b"a", "&name=a")):
            assert client.request("GET", target).status == 400, target
    assert client.request("GET", "/v1/watch/a//?prefix=true").status == 400
    assert client.put("a//b", "x").json["outcome"] == "not_applied"
    stream = client.request("POST", at("values", b"/a\xff"), {"watch": {}})
    assert "GET /v1/watch/?name=/a%FF" in stream.json["detail"], stream


def test_lists_have_any_name(cluster):
    client = cluster.leader().client()
    prefix = b"\xfdlist" + b"\xfd" * 4080
    ends = (b"", b"/", b"//x", b"\x00", b"a", b"\xff", b"\xff/in", b"\xff\xff")
    for end in ends:
        put(client, prefix + end)
    query = f"&prefix={quoted(prefix)}&limit=1"
    assert [bytes_in(page["values"][0]) for page in listed(client, query)] == sorted(prefix + end for end in ends)
    pages = list(listed(client, query + "&delimiter=/&keys_only=true&details=true"))
    assert [base64.b64decode(folder) for page in pages for folder in page.get("folders_base64", ())] == \
        [prefix + b"/", prefix + b"\xff/"]
    assert [value["version"] for page in pages for value in page["values"]] == [1] * 5
    assert client.request("GET", f"/v1/usage?prefix={quoted(prefix)}").json["values"] == len(ends)
    assert client.request("DELETE", f"/v1/values?prefix={quoted(prefix)}").json["deleted"] == len(ends)


def test_transactions_and_leases_have_any_name(cluster):
    client = cluster.followers()[0].client()
    lease, name = b"\xfclease" + b"\xfc" * 4000, b"\xfctied"

    def transact(*operations):
        return client.request("POST", "/v1/txn", {"operations": list(operations)})

    tie = {"put": {**member(name), "value": "x", **member(lease, "lease")}}
    assert bytes_in(transact(tie).json["failed"][0]) == lease
    results = transact({"put": {**member(lease), "value": ""}}, tie, {"get": member(name)}).json["results"]
    assert bytes_in(results[2], "lease") == lease
    assert bytes_in(put(client, name, prev_index=0, **member(lease, "lease"))["prev_value"], "lease") == lease
    assert bytes_in(client.request("GET", at("history", name)).json["versions"][0], "lease") == lease
    assert urllib.parse.unquote_to_bytes(client.request("GET", at("raw", name)).headers["Cairn-Lease"]) == lease
    assert done(cairn(ports_of(cluster), "get", name)) == b"x"
    assert bytes_in(transact({"check": {**member(name), "index": 0}}).json["failed"][0]) == name

    got = client.request("POST", "/v1/txn", field(1, field(4, field(2, name))), PROTOBUF)
    assert fields(got.body, 2, 4)[4] == lease and 3 not in fields(got.body, 2, 4)
    for wrong in (field(1, "a") + field(2, name), field(2, b"n" * 4097), field(1, name)):
        assert client.request("POST", "/v1/txn", field(1, field(4, wrong)), PROTOBUF).status == 400
    for wrong in ({"name": "a", **member(name)}, {"name_base64": "/w"}, {"name_base64": ""}, {"name_base64": 1}):
        assert transact({"get": wrong}).status == 400, wrong
    for wrong in ({"lease": "a", "lease_base64": "YQ=="}, {"lease_base64": "?"}, member(name, "lease")):
        assert client.request("PUT", at("values", name), {"value": "x", **wrong}).status == 400, wrong

    assert transact({"delete": member(lease)}).json["results"] == [{"deleted": True}]
    assert client.request("GET", at("values", name)).status == 404


def test_streams_have_any_name(cluster):
    node = cluster.followers()[0]
    client = node.client()
    prefix = b"\xfb" * 4090
    lease, name = prefix + b"lease", prefix + b"/\n"
    put(client, lease)
    for transport in TRANSPORTS:
        watch = node.stream(at("watch", name), transport=transport)
        events = node.stream(at("events", prefix, "&prefix=true"), transport=transport)
        assert bytes_in(watch.next()) == name and events.next()["type"] == "subscribed"
        put(client, name, **member(lease, "lease"))
        for message in (watch.next(), events.next()):
            assert (bytes_in(message), bytes_in(message, "lease")) == (name, lease)
        client.request("DELETE", at("raw", name))
        assert bytes_in(events.next()) == name
        watch.close()
        events.close()


def test_one_websocket_has_any_name(cluster):
    node = cluster.leader()
    caller = transports.Caller(node, None, "127.0.0.1")
    lease, name = b"\xfalease", b"\xfa/socket"
    text = transports.JsonCommand(caller)
    text.say({**member(lease), "input": {"set": {"value": ""}}})
    assert text.answer().status == 200
    text.say({"txn": {"operations": [{"put": {**member(name), "value": "eA==", **member(lease, "lease")}}]}})
    assert text.answer().status == 200
    text.say({"name": "a", **member(name), "input": {"get": {}}})
    assert text.answer().status == 400
    text.say({"subscribe": {**member(name), "kind": "watch"}})
    assert text.answer().result == "x"
    text.close()

    binary = transports.BinaryCommand(caller)
    binary.say(field(9, name) + field(4, field(1, b"")))
    assert fields(binary.socket.recv())[19] == lease
    binary.say(field(2, field(8, name) + field(2, 1)))
    watched = fields(binary.socket.recv(), 3)
    assert (watched[7], watched[8]) == (name, lease) and 1 not in watched, watched
    binary.close()


def test_commands_take_any_name(cluster, directory):
    def command(*arguments, **options):
        return done(cairn(ports_of(cluster), *arguments, **options))

    prefix = b"/cli\xf9/"
    for name in (prefix + b"/leader", prefix + b"a\n\x1b[2J\xff"):
        shown = command("set", name, "one") + command("history", name) + command("watch", name, "--count", "1")
        shown += command("edit", name, environment={"EDITOR": "sed -i s/one/two/", "TMPDIR": directory})
        shown += command("list", prefix) + command("usage", prefix) + command("get", name, "--curl")
        assert b"\x1b" not in shown and "/cli\\xf9/" in shown.decode(), shown
        assert bytes_in(json.loads(command("edit", name, "--json", environment={"EDITOR": "true"}))) == name
        assert command("get", name) == b"two"
    assert command("list", prefix, "--keys-only") == prefix + b"/leader\n/cli\\xf9/a\\n\\x1b[2J\\xff\n"
    folders = json.loads(command("usage", prefix, "--json"))["folders"]
    assert [bytes_in(each, "prefix") for each in folders] == [prefix + b"/"]
    assert command("lock", prefix + b"lock", "--", "echo", "held") == b"held\n"
    command("set", "/cli-plain", "x")
    assert command("complete", "get", "/cli") == b"/cli-plain\n"
    assert b"/v1/raw/plain/name" in command("get", "plain/name", "--curl")

    with_nul = encoded(prefix + b"\x00INJECTED=1")
    command("set", with_nul, "x", "--name-base64")
    assert command("watch", with_nul, "--name-base64", "--count", "1", "--exec", 'printf %s "$INJECTED$CAIRN_NAME"') == \
        prefix + b"\\x00INJECTED=1"
    assert command("delete", "--prefix", prefix, "--batches") == b"deleted 3 values\n"
    for wrong in (("",), ("n" * 4097,), ("?", "--name-base64")):
        done(cairn(ports_of(cluster), "get", *wrong), 2)


@harness.long
def test_many_binary_names_are_deleted_in_batches(make_cluster):
    cluster = make_cluster(size=1)
    client = cluster.leader().client()
    names = [b"\xff" + number.to_bytes(2, "big") for number in range(10_100)]
    for first in range(0, len(names), 128):
        puts = [{"put": {**member(name), "value": ""}} for name in names[first:first + 128]]
        assert client.request("POST", "/v1/txn", {"operations": puts}).status == 200
    put(client, b"\xfe")
    assert cairn(ports_of(cluster), "delete", "--prefix", b"\xff", "--batches").stdout == b"deleted 10100 values\n"
    assert list(contents(cluster.leader())) == [b"\xfe"]


def test_any_name_survives_export_backup_and_restart(make_cluster, directory):
    cluster = make_cluster(size=1)
    node, ports = cluster.nodes[0], ports_of(cluster)
    client = node.client()
    for name in ODD_NAMES:
        put(client, name)
    numbered = ".etcd-leases/00000000000000ab"
    put(client, numbered, "3600", ttl="1h")
    put(client, b"+before its lease\xff", lease=numbered)
    ties = [{"put": {**member(b"\x80%d" % number), "value": "", "lease_base64": "/w=="}} for number in range(110)]
    assert client.request("POST", "/v1/txn", {"operations": ties}).status == 200
    before = contents(node)

    lines = done(cairn(ports, "export"))
    other = make_cluster(size=1)
    assert done(cairn(ports_of(other), "import", stdin=lines)) == b"imported %d values\n" % len(before)
    assert contents(other.nodes[0]) == before and "expire" in other.nodes[0].client().get(numbered).json
    orphan = cairn(ports, "import", stdin=b'{"name":"o","value":"","lease_base64":"/f0="}\n')
    assert orphan.returncode == 1 and b'the lease "\\xfd\\xfd" doesn\'t exist' in orphan.stderr, orphan

    node.kill()
    dump = run("dump", "--data-dir", node.data_dir, "--json")
    records = [json.loads(line) for line in dump.stdout.splitlines()]
    written = [each for record in records for each in (record, *record.get("puts", ())) if "value_bytes" in each]
    assert {bytes_in(each) for each in written} >= set(before)
    node.start()
    cluster.wait_ready()
    assert contents(node) == before
    backup = os.path.join(directory, "backup")
    done(cairn(ports, "backup", backup))
    assert contents(new_cluster(make_cluster, backup, 1).nodes[0]) == before


def test_grants_and_logs_have_any_name(make_cluster, directory):
    access_log = os.path.join(directory, "access")
    cluster = make_cluster(size=1, options=["--access-log", access_log], start=False)
    node = cluster.nodes[0]
    audit = AuditLog(node)
    cluster.start().require_tokens()
    admin = ("--token-file", cluster.token_path)
    prefix, name = b"/\xff/", b"/\xff/" + b"\xfe" * 4000
    limited = node.client()
    limited.token = done(cairn(ports_of(cluster), "token", "create", "odd", "--write", prefix, *admin)).decode().strip()
    assert b'write "/\\xff/"' in done(cairn(ports_of(cluster), "token", "list", *admin))
    assert bytes_in(limited.request("POST", "/v1/session").json["grants"][0], "prefix") == prefix

    put(limited, name)
    assert limited.request("PUT", at("raw", b"/\xfe/"), "x").status == 403
    assert limited.request("POST", "/v1/txn", {"operations": [{"delete": member(b"/\xfe/")}]}).status == 403
    assert limited.request("PUT", at("values", name), {"value": "", "lease_base64": "/g=="}).status == 403
    lines = audit.lines('"token_name":"odd"')[1:]
    assert [(bytes_in(line), line["status"]) for line in lines] == \
        [(name, 201), (b"/\xfe/", 403), (b"/\xfe/", 403), (name, 403)]
    assert bytes_in(lines[2]["operations"][0]) == b"/\xfe/"

    def is_logged():
        with open(access_log, encoding="ascii") as file:
            return at("values", name) in file.read()

    wait_until(is_logged, 10 * harness.slowness, "the access log has the whole name")


def test_a_token_names_a_client_certificate(make_cluster, directory):
    certs = os.path.join(directory, "certs")
    assert "no ca.key" in run("certs", certs, "--client", "kube").stderr
    assert run("certs", certs, "127.0.0.1").returncode == 0
    assert run("certs", certs, "--client", "kube").returncode == 0
    for wrong in (("--client", "kube"), ("--client", "a/b"), ("--client", "n" * 65), ("--renew", "--client", "other"),
                  ("127.0.0.2", "--client", "other")):
        assert run("certs", certs, *wrong).returncode == 2, wrong
    for renewed in (("--client", "kube"), ()):
        assert run("certs", certs, "--renew", *renewed).returncode == 0
    ca, own, kube = (os.path.join(certs, name) for name in ("ca.crt", "127.0.0.1", "clients/kube"))
    assert os.stat(f"{kube}.key").st_mode & 0o777 == 0o600
    admin = ("--token-file", os.path.join(certs, "admin.token"))
    node = make_cluster(size=1, start=False).nodes[0]
    node.start("--tls-cert", f"{own}.crt", "--tls-key", f"{own}.key", "--client-ca", ca, "--admin-token-file", admin[1])

    def command(*arguments, **environment):
        return cairn([], *arguments, "--endpoint", f"https://127.0.0.1:{node.http_port}", "--ca", ca,
                     environment=environment)

    as_kube = {"CAIRN_CLIENT_CERT": f"{kube}.crt", "CAIRN_CLIENT_KEY": f"{kube}.key"}
    wait_until(lambda: b"operator" in command("token", "list", *admin).stdout, 20 * harness.slowness, "there is a token")
    assert b'No token is for the certificate "kube"' in command("get", "/a", **as_kube).stderr
    create = ("token", "create", "api", "--certificate", "kube", "--write", "/registry/", *admin)
    token = json.loads(done(command(*create, "--json")))
    assert token["certificate"] == "kube" and b'certificate "kube"' in done(command("token", "list", *admin))
    assert b'Another token is for the certificate "kube"' in command(*create).stderr
    done(command("set", "/registry/a", "x", **as_kube))
    assert b"doesn't allow" in command("set", "/other", "x", **as_kube).stderr
    own_key = ("--client-key", f"{own}.key")
    assert b'certificate "127.0.0.1"' in command("get", "/registry/a", "--client-cert", f"{own}.crt", *own_key).stderr
    assert b"not the key of --client-cert" in command("get", "a", "--client-cert", f"{kube}.crt", *own_key).stderr
    assert b"set --client-key" in command("get", "a", "--client-cert", f"{kube}.crt").stderr
    done(command("get", "a", "--client-key", f"{kube}.key"), 2)

    strangers = os.path.join(directory, "strangers")
    assert run("certs", strangers, "localhost").returncode == run("certs", strangers, "--client", "kube").returncode == 0
    forged = f"{strangers}/clients/kube"
    refused = command("set", "/registry/a", "y", "--client-cert", f"{forged}.crt", "--client-key", f"{forged}.key")
    assert refused.returncode == 1 and b"rejected the client certificate" in refused.stderr, refused
    done(command("token", "revoke", token["id"], *admin))
    done(command("get", "/registry/a", **as_kube), 1)
