"""A TTL that a permanent value gets is in the history, but watchers and compare-and-set don't notice it."""
import pathlib
import subprocess

import cluster as harness
from client import Client
from stores import eventually, expect


def patch(client: Client, name: str, ttl: str) -> None:
    expect(client.request("PATCH", f"/v1/values/{name}", {"ttl": ttl}), 200)


def changes(client: Client, since: int) -> list[dict]:
    return expect(client.request("GET", f"/v1/changes?prefix=app/&since={since}"), 200).json["changes"][::-1]


@harness.regular_store_variant
def test_the_past_has_the_permanent_value(make_cluster) -> None:
    cluster = make_cluster(size=1, etcd=True)
    node = cluster.nodes[0]
    client = node.client()
    indexes = {name: client.put(name, "1").json["index"] for name in ("app/ends", "app/stays", "app/swapped")}
    before = max(indexes.values())
    path = f"/v1/events/app/?prefix=true&cursor={before}"
    live = node.stream(path)
    for name in (*indexes, *indexes):
        patch(client, name, "1h")
    expect(client.put("app/swapped", "2", prev_index=before), 200)
    patch(client, "app/ends", "1ms")
    eventually(lambda: client.get("app/ends").status == 404, "the value has expired")

    def check(stream) -> None:
        messages = []
        while len(messages) < 2:
            message = stream.next()
            messages += [(message["type"], message["name"])] if "name" in message else []
        stream.close()
        assert messages == [("updated", "app/swapped"), ("deleted", "app/ends")], messages
        reader = node.client()
        found = changes(reader, before)
        assert [each.get("expiry_changed") for each in found] == [True, True, True, None, None], found
        for change, (name, index) in zip(found, indexes.items()):
            assert (change["type"], change["name"], change["value_index"]) == ("updated", name, index), change
            assert "expire" in change and change["prev_value"] == {"value": "1", "index": index}, change
            assert reader.get(name, f"?at={change['index'] - 1}").json == {"name": name, "value": "1", "index": index}
            assert "expire" in reader.get(name, f"?at={change['index']}").json
        listed = reader.request("GET", f"/v1/values?prefix=app/&at={before}").json["values"]
        assert listed == [{"name": name, "value": "1", "index": index} for name, index in indexes.items()], listed

    check(live)
    check(node.stream(path))
    # A snapshot has the last 16 MiB of events, so the second round finds them only in the history on disk.
    for large_writes in (0, 10):
        for _ in range(large_writes):
            assert node.client().request("PUT", "/v1/raw/large", bytes(1_000_000)).status in (200, 201)
        node.take_snapshot()
        node.kill()
        node.start()
        cluster.wait_ready()
        check(node.stream(path))


def test_a_continuous_backup_restores_both_sides(make_cluster, directory: str) -> None:
    node = make_cluster(size=1, etcd=True).nodes[0]
    client = node.client()
    written = client.put("app/a", "1").json["index"]
    backup = pathlib.Path(directory, "backup")
    command = [harness.binary, "backup", "--follow", str(backup), "--store", harness.store or "default",
               "--endpoint", f"127.0.0.1:{node.http_port}"]
    with subprocess.Popen(command, env=harness.clean_environment(), stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL) as follower:
        try:
            eventually(lambda: list(backup.glob("*.backup")), "the first backup")
            before = client.put("other", "1").json["index"]
            patch(client, "app/a", "1h")
            added = changes(client, written)[0]["index"]
            eventually(lambda: any(float(each.stem.split("-")[-2]) >= added for each in backup.glob("*.changes")),
                       "the backup has the change")
        finally:
            follower.terminate()
    for moment in (before, added):
        subprocess.run([harness.binary, "store", "restore", f"at{moment}", str(backup), "--to", str(moment), *command[-2:]],
                       env=harness.clean_environment(), capture_output=True, check=True)
        value = client.get("app/a", f"?store=at{moment}").json
        assert (value["index"], "expire" in value) == (written, moment == added), value
