"""No command loses the expiry or the lease of a value."""
import datetime
import json
import time

from client import parse_time
from commands import cairn, done, edit, lines_of, ports_of
from stand_in import StandIn


def tie(cluster, name):
    """A lease that sorts between its two values, one of which also expires by itself."""
    cluster.wait_for_transactions()
    client = cluster.nodes[0].client()
    assert client.put(f"{name}/lease", "x", ttl="1h").status == 201
    assert client.put(f"{name}/a", "first", ttl="10m", lease=f"{name}/lease").status == 201
    assert client.put(f"{name}/z", "x", lease=f"{name}/lease").status == 201
    return client


def in_seconds(seconds):
    return datetime.datetime.fromtimestamp(time.time() + seconds, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.000Z")


def test_rewriting_keeps_expiry_and_lease(cluster, name, directory):
    client, ports, tied = tie(cluster, name), ports_of(cluster), f"{name}/a"
    before = client.get(tied).json
    rewrites = {
        "set": lambda: cairn(ports, "set", tied, "set", "--keep-expiry"),
        "update": lambda: cairn(ports, "update", tied, "update", "--keep-expiry"),
        "edit": lambda: edit(ports, tied, directory, "edit"),
        "first": lambda: cairn(ports, "history", tied, "--restore", str(before["index"])),
    }
    for text, rewrite in rewrites.items():
        done(rewrite())
        after = json.loads(done(cairn(ports, "get", tied, "--json")))
        assert (after["value"], after["lease"]) == (text, f"{name}/lease"), after
        assert abs(parse_time(after["expire"]) - parse_time(before["expire"])) < 1, (before, after)
    assert done(cairn(ports, "list", name)).count(f"with lease {name}/lease".encode()) == 2
    done(cairn(ports, "set", f"{name}/none", "x", "--keep-expiry"), 3)
    # Of a deleted value, nothing is left to keep.
    assert client.delete(f"{name}/lease").status == 200
    restore = ("history", tied, "--restore", str(before["index"]))
    done(cairn(ports, *restore, "--keep-expiry"), 3)
    restored = cairn(ports, *restore)
    assert restored.returncode == 1 and b"--permanent" in restored.stderr and client.get(tied).status == 404, restored
    done(cairn(ports, *restore, "--permanent"))
    assert not {"expire", "lease"} & set(client.get(tied).json)
    done(cairn(ports, *restore, "--ttl", "1h"))
    assert "expire" in client.get(tied).json
    # A permanent version needs no option.
    index = client.put(f"{name}/plain", "x").json["index"]
    assert client.delete(f"{name}/plain").status == 200
    done(cairn(ports, "history", f"{name}/plain", "--restore", str(index)))


def test_import_ties_values_in_any_order(cluster, name):
    client, ports = tie(cluster, name), ports_of(cluster)
    for i in range(110):  # more than a transaction before the lease
        assert client.put(f"{name}/b{i}", "x", lease=f"{name}/lease").status == 201
    exported = done(cairn(ports, "export", name)).splitlines(keepends=True)
    for lines, more in ((exported, ()), (exported[::-1], ("--replace",))):
        assert client.delete(f"{name}/lease").status == 200 and client.get(f"{name}/a").status == 404
        assert done(cairn(ports, "import", *more, stdin=b"".join(lines))) == b"imported 113 values\n"
        again = [json.loads(line) for line in done(cairn(ports, "export", name)).splitlines()]
        assert [(v.get("lease"), "expire" in v) for v in again] == [
            (v.get("lease"), "expire" in v) for v in map(json.loads, exported)]
    assert done(cairn(ports, "import", stdin=b"".join(exported))) == b"imported 0 values, kept 113 that exist\n"


def test_import_makes_nothing_permanent(cluster, name):
    client, ports = tie(cluster, name), ports_of(cluster)
    leases = {"outside": "lease", "missing": "none", "expired": "over", "chained": "z"}
    lines = lines_of(*({"name": f"{name}/{key}", "value": "x", "lease": f"{name}/{lease}"} for key, lease in leases.items()),
                     {"name": f"{name}/over", "value": "x", "expire": in_seconds(-60)})
    result = cairn(ports, "import", "--json", stdin=lines)
    assert result.returncode == 1, result
    assert json.loads(result.stdout) == {"imported": 1, "kept": 0, "expired": 2, "without_lease": 2}
    assert f'left out "{name}/missing": the lease "{name}/none" doesn\'t exist'.encode() in result.stderr, result
    assert [key for key in leases if client.get(f"{name}/{key}").status == 200] == ["outside"]
    assert client.get(f"{name}/outside").json["lease"] == f"{name}/lease"
    for wrong in ({"expire": "soon"}, {"expire": 5}, {"ttl": "soon"}, {"lease": 5}, {"lease": ""}):
        result = cairn(ports, "import", stdin=lines_of({"name": name, "value": "x", **wrong}))
        assert result.returncode == 1 and b"line 1" in result.stderr and client.get(name).status == 404, result


def test_import_goes_by_the_clock_of_the_nodes():
    sent = []

    def respond(request):
        sent.append(request.body)
        request.answer(200, {}, date=time.time() - 3600)

    with StandIn(respond) as node:
        done(cairn([node.port], "import", stdin=lines_of({"name": "a", "value": "x", "expire": in_seconds(-1800)})))
    assert 1700_000 < int(json.loads(sent[-1])["operations"][0]["put"]["ttl"].removesuffix("ms")) < 1802_000, sent
