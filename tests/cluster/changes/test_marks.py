"""A value records whether it is a lock, and its type. Plans use the record instead of names and TTLs."""
import json

import cluster as harness
import etcd
from client import parse_time
from commands import cairn, ports_of
from plans import carry_out, changes_at, contents, listed, outline, preview, ready, transact, write
from stores import eventually, expect


def marks(value):
    return {key: value[key] for key in ("lock", "type") if key in value}


def is_lock(client, name):
    return "lock" in expect(client.get(name), 200).json


@harness.quick
def test_a_create_with_a_ttl_or_a_lease_is_a_lock(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "lease": ""})
    free = {"headers": {"If-None-Match": "*"}}
    for rest, members in {"body": {"create": True, "ttl": "1h"}, "header": free | {"ttl": "1h"},
                          "tied": {"create": True, "lease": p + "lease"}, "explicit": {"lock": True},
                          "no/ttl": {"create": True}, "no/condition.lock": {"ttl": "1m"}, "no/tied": {"lease": p + "lease"},
                          "no/setting": {"create": True, "ttl": "1m", "lock": False}}.items():
        expect(client.put(p + rest, "x", **members), 201)
    expect(transact(client, [{"put": {"name": p + "checked", "value": "", "ttl": "1h"}},
                             {"check": {"name": p + "checked", "index": 0}},
                             {"put": {"name": p + "no/check", "value": "", "ttl": "1h"}}]), 200)
    for rest, query in (("raw", ""), ("no/raw", "&lock=false")):
        expect(client.request("PUT", f"/v1/raw/{p}{rest}?ttl=1h{query}", b"x", free["headers"]), 201)
    assert cairn(ports_of(cluster), "set", p + "no/command", "x", "--create", "--ttl", "1m").returncode == 0
    locks = {rest for rest, value in listed(client, p, "&keys_only=true").items() if "lock" in value}
    assert locks == {"body", "header", "tied", "explicit", "checked", "raw"}
    assert client.request("GET", f"/v1/raw/{p}raw").headers["Cairn-Lock"] == "true"
    assert transact(client, [{"get": {"name": p + "raw"}}]).json["results"][0]["lock"] is True
    assert expect(client.put(p + "body", "x", create=True, ttl="1m", lock=False), 412).json["reason"] == "value_exists"


def test_renewals_and_conditional_updates_keep_the_mark(cluster, name):
    client = ready(cluster)
    for was_lock in (True, False):
        client.delete(name)
        client.put(name, "x", create=True, ttl="1h", lock=was_lock)
        expect(client.request("PATCH", f"/v1/values/{name}", {"ttl": "2h"}), 200)
        assert is_lock(client, name) == was_lock
        for members in ({"keep_expiry": True}, {"prev_index": 0, "ttl": "1h"}, {"prev_index": 0}):
            expect(client.put(name, "y", **members), 200)
            assert is_lock(client, name) == was_lock, members
        expect(client.request("PATCH", f"/v1/values/{name}", {"ttl": "2h"}), 200)
        assert is_lock(client, name) == was_lock
        client.put(name, "z", ttl="1h")
        assert not is_lock(client, name)


def test_a_key_with_a_lease_of_etcd_is_a_lock(make_cluster):
    cluster = make_cluster(1, etcd=True)
    client = ready(cluster)
    with etcd.client(cluster.nodes[0]) as other:
        other.put("a/key", "x", lease=other.grant(7200))
        other.put("a/plain", "x")
        assert (is_lock(client, "a/key"), is_lock(client, "a/plain")) == (True, False)
        assert outline(preview(client, "copy", source="a/", to="b/")) == {"b/key": "lock", "b/plain": "created"}
        other.put("a/key", "y")
    assert not is_lock(client, "a/key")


def test_a_type_lasts_until_the_next_write(cluster, name):
    client = ready(cluster)
    typed = client.put(name, "123", type="string").json["index"]
    expect(client.request("PATCH", f"/v1/values/{name}", {"ttl": "2h"}), 200)
    assert client.request("GET", f"/v1/raw/{name}").headers["Cairn-Type"] == "string"
    cleared = client.put(name, "123").json["index"]
    assert marks(client.get(name).json) == {} and marks(client.get(name, f"?at={typed}").json) == {"type": "string"}
    assert changes_at(client, typed)[0]["value_type"] == changes_at(client, cleared)[0]["prev_value"]["type"] == "string"
    versions = client.request("GET", f"/v1/history/{name}").json["versions"]
    assert [marks(each) for each in versions] == [{}, {"type": "string"}]
    carry_out(client, "undo", indexes=[cleared])
    carry_out(client, "copy", source=name, to=f"{name}/copy")
    assert marks(client.get(f"{name}/copy").json) == {"type": "string"}
    for wrong in ({"type": "number"}, {"type": 1}, {"lock": "no"}):
        expect(client.put(name, "1", **wrong), 400)
    expect(client.request("PUT", f"/v1/raw/{name}?type=number", b"1"), 400)


@harness.quick
def test_a_setting_comes_back_with_its_time_of_expiry(cluster, name):
    client, ports, p = ready(cluster), ports_of(cluster), f"{name}/"
    good = client.put(p + "cert", "good", ttl="2160h").json["index"]
    expire = client.get(p + "cert").json["expire"]

    def check(value_name=p + "cert"):
        value = client.get(value_name).json
        assert (value["value"], value["expire"], marks(value)) == ("good", expire, {}), value

    client.put(p + "cert", "bad", ttl="1h")
    assert cairn(ports, "revert", p, "--to", str(good), "--no-restore-ttls").returncode == 0
    assert contents(client, p) == {"cert": "bad"}
    assert cairn(ports, "revert", p, "--to", str(good)).returncode == 0
    check()
    write(client, {p + "db": "wanted"})
    client.delete(p + "cert")
    assert cairn(ports, "undo", "--last").returncode == 0
    check()
    deleted = client.request("DELETE", f"/v1/values?prefix={p}").json["index"]
    assert outline(carry_out(client, "undo", indexes=[deleted]), p) == {"cert": "created", "db": "created"}
    assert cairn(ports, "rename", p + "cert", p + "team-leader").returncode == 0
    check(p + "team-leader")
    client.put(p + "team-leader", "bad")
    assert cairn(ports, "history", p + "team-leader", "--restore", str(deleted + 1)).returncode == 0
    assert abs(parse_time(client.get(p + "team-leader").json["expire"]) - parse_time(expire)) < 600


def test_a_value_whose_time_has_passed_stays_gone(cluster, name):
    client, p = ready(cluster), f"{name}/"
    puts = [{"put": {"name": p + rest, "value": "brief", "ttl": "1s"}} for rest in ("deleted", "replaced", "clock")]
    good = transact(client, puts).json["index"]
    bad = write(client, {p + "deleted": None, p + "replaced": "bad"})
    eventually(lambda: client.get(p + "clock").status == 404, "the time has passed")
    if len(changes_at(client, bad)) == 2:  # otherwise a slow machine has let them expire first
        assert outline(preview(client, "undo", indexes=[bad]), p) == {"deleted": "expired", "replaced": "deleted"}
    refused = cairn(ports_of(cluster), "history", p + "deleted", "--restore", str(good))
    assert refused.returncode == 1 and b"would have expired" in refused.stderr, refused
    done = carry_out(client, "revert", prefix=p, to=good)
    assert outline(done, p) == {"clock": "expired", "deleted": "expired", "replaced": "deleted"}
    assert contents(client, p) == {}


def test_a_held_lock_is_neither_copied_nor_moved(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "jobs/schedule": "daily"})
    script = ('"$0" copy "$1jobs/" "$1copy/" && "$0" rename "$1jobs/" "$1moved/" --json && '
              '! "$0" lock "$1jobs/backup" -- true')
    result = cairn(ports_of(cluster), "lock", p + "jobs/backup", "--ttl", "10m", "--", "sh", "-c", script, harness.binary, p)
    assert result.returncode == 0 and b"is a lock" in result.stdout, result
    assert contents(client, p) == {"copy/schedule": "daily", "moved/schedule": "daily"}


def test_a_tied_value_returns_only_to_the_same_lease(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "lease": ""})
    good = client.put(p + "a/tied", "x", lease=p + "lease").json["index"]
    deleted = client.delete(p + "a/tied").json["deleted_index"]
    assert outline(preview(client, "revert", prefix=p, to=good), p) == {"a/tied": "created"}
    carry_out(client, "undo", indexes=[deleted])
    assert client.get(p + "a/tied").json["lease"] == p + "lease" and not is_lock(client, p + "a/tied")
    edited = write(client, {p + "lease": "edited"})
    assert outline(preview(client, "undo", indexes=[edited]), p) == {"lease": "lease"}
    client.delete(p + "lease")
    write(client, {p + "lease": ""})
    assert outline(preview(client, "revert", prefix=p + "a/", to=good), p) == {"a/tied": "lease"}


def test_last_means_the_callers_own_change(make_cluster):
    cluster = make_cluster(1).require_tokens()
    admin, tokens = ready(cluster), {}
    for author in ("ana", "bob", "idle"):
        body = {"name": author, "grants": [{"prefix": "", "access": "write"}]}
        tokens[author] = admin.request("POST", "/v1/tokens", body).json["token"]

    def run(author, *arguments):
        return cairn(ports_of(cluster), *arguments, environment={"CAIRN_TOKEN": tokens[author]})

    write(admin, {"app/port": "80", "db/primary": "db1"})
    run("ana", "set", "app/port", "08")
    run("ana", "lock", "app/deploy", "--", "true")
    run("bob", "set", "db/primary", "db2")
    undone = run("ana", "undo", "--last", "--json")
    assert json.loads(undone.stdout.splitlines()[0]) == {"change": "update", "name": "app/port"}, undone
    assert b'changes of locks, such as "app/deploy"' in undone.stderr and b'by "bob"' in undone.stderr, undone
    assert contents(admin, "") == {"app/port": "80", "db/primary": "db2"}
    nothing = run("idle", "undo", "--last")
    assert nothing.returncode == 3 and b"--by" in nothing.stderr, nothing
    assert run("idle", "undo", "--last", "--by", "bob").returncode == 0
    assert contents(admin, "") == {"app/port": "80", "db/primary": "db1"}
