"""Every client gets backups in a format that it can read. test_old_release.py tries that with a real old program."""
import os
import pathlib

import cluster as harness
import stores
from backups import new_cluster
from cluster_backups import cairn, new_store
from recordings import VERSIONS, values_of
from stores import expect

OLD_COMMAND_LINE = "?timeout=30s"  # without a User-Agent


def download(client, query="", headers=None):
    """Returns the file and the cluster version of its format."""
    body = expect(client.request("GET", f"/v1/cluster/backup{query}", headers=headers), 200).body
    return body, int.from_bytes(body.partition(b"CairnFSM")[2][:4], "little")


def test_every_format_has_all_data(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    client, file = cluster.nodes[0].client(), pathlib.Path(directory, "backup")
    new_store(cluster, "shop")
    for number in range(6):
        client.request("PUT", f"/v1/raw/large/{number % 4}", os.urandom(700_001))
    client.put("lease", "x", ttl="1h", headers={"Idempotency-Key": "once"})
    client.put("tied", "y", lease="lease")
    client.delete("large/3")
    cairn(cluster, "backup", file)
    for query, headers, expected in ((OLD_COMMAND_LINE, {}, 14), (OLD_COMMAND_LINE, {"User-Agent": "curl"}, 20),
                                     ("", {"Cairn-Max-Version": "99"}, int(VERSIONS[-1]))):
        body, version = download(client, query, headers)
        assert version == expected
        file.write_bytes(body)
        assert "shop" in cairn(cluster, "verify", file).stdout
        copy = new_cluster(make_cluster, file, 1).nodes[0]
        assert values_of(copy) == values_of(cluster.nodes[0])
        for path in ("/v1/history/large/0", "/v1/history/large/3"):
            assert copy.client().request("GET", path).json["versions"] == client.request("GET", path).json["versions"]


def test_a_token_can_need_a_newer_format(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    client, file = cluster.nodes[0].client(15 * harness.slowness), pathlib.Path(directory, "backup")
    index = client.put("before", "the token").json["index"]
    token = cairn(cluster, "token", "create", "backups", "--backup", "--all-stores").stdout.strip()
    body, version = download(client, OLD_COMMAND_LINE)
    file.write_bytes(body)
    assert version == 18 and "intact" in cairn(cluster, "verify", file).stdout
    changes = f"/v1/cluster/history{OLD_COMMAND_LINE}&after="
    cut = expect(client.request("GET", f"{changes}{index - 1}"), 200).body
    assert b"the token" in cut and b"backups" not in cut
    assert "Upgrade" in expect(client.request("GET", f"{changes}{index}"), 410).json["detail"]
    assert b"backups" in expect(stores.StoreClient(cluster.nodes[0], token).request("GET", f"{changes}{index}"), 200).body
