"""A value records whether it is a lock, and its type. Plans use the record instead of names and TTLs."""
import cluster as harness
import etcd
from client import parse_time
from commands import cairn, ports_of
from plans import carry_out, contents, listed, outline, preview, ready, transact, write
from stores import expect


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


def test_a_held_lock_is_neither_copied_nor_moved(cluster, name):
    client, p = ready(cluster), f"{name}/"
    write(client, {p + "jobs/schedule": "daily"})
    script = ('"$0" copy "$1jobs/" "$1copy/" && "$0" rename "$1jobs/" "$1moved/" --json && '
              '! "$0" lock "$1jobs/backup" -- true')
    result = cairn(ports_of(cluster), "lock", p + "jobs/backup", "--ttl", "10m", "--", "sh", "-c", script, harness.binary, p)
    assert result.returncode == 0 and b"is a lock" in result.stdout, result
    assert contents(client, p) == {"copy/schedule": "daily", "moved/schedule": "daily"}
