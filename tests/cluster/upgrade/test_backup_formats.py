"""A download has all data in the current format, and backups in old formats can still be read."""
import os
import pathlib

import stores
from backups import new_cluster
from cluster_backups import cairn, new_store
from program import run
from recordings import VERSIONS, recorded, values_of
from stand_in import StandIn
from stores import expect


def download(client, headers=None):
    """Returns the file and the cluster version of its format."""
    body = expect(client.request("GET", "/v1/cluster/backup", headers=headers), 200).body
    return body, int.from_bytes(body.partition(b"CairnFSM")[2][:4], "little")


def test_a_download_has_all_data_in_the_current_format(make_cluster, directory):
    cluster = make_cluster(1).require_tokens()
    client, file = cluster.nodes[0].client(), pathlib.Path(directory, "backup")
    new_store(cluster, "shop")
    for number in range(6):
        client.request("PUT", f"/v1/raw/large/{number % 4}", os.urandom(700_001))
    client.put("lease", "x", ttl="1h", headers={"Idempotency-Key": "once"})
    client.put("tied", "y", lease="lease", comment="a comment")
    client.delete("large/3")
    for headers in ({}, {"Cairn-Max-Version": "20"}):  # the command line of 59b16ae sends this header
        body, version = download(client, headers)
        assert version == int(VERSIONS[-1])
        file.write_bytes(body)
        assert "shop" in cairn(cluster, "verify", file).stdout
        copy = new_cluster(make_cluster, file, 1, "--drop-tokens").nodes[0]
        assert values_of(copy) == values_of(cluster.nodes[0])
        for path in ("/v1/history/large/0", "/v1/history/large/3", "/v1/history/tied"):
            assert copy.client().request("GET", path).json["versions"] == client.request("GET", path).json["versions"]


def test_a_download_has_no_recent_events(make_cluster):
    client = make_cluster(1).nodes[0].client()
    for number in range(50):
        client.put("a", f"<version {number}>")
    body, _ = download(client)
    assert 0 < body.count(b"<version ") == len(client.request("GET", "/v1/history/a").json["versions"]) < 50


def test_the_command_line_asks_the_last_release_for_all_data(directory):
    asked = []

    def respond(request):
        asked.append((request.path.partition("?")[0], request.headers["Cairn-Max-Version"]))
        request.answer(400, {"detail": "No."})

    with StandIn(respond) as node:
        run("backup", f"{directory}/backup", "--store", "shop", "--endpoint", f"127.0.0.1:{node.port}")
    assert ("/v1/cluster/backup", VERSIONS[-1]) in asked, asked


def test_the_oldest_format_keeps_the_name_of_its_store(make_cluster):
    cluster = make_cluster(1)
    file = pathlib.Path(__file__).with_name("red-14.backup")  # from 59b16ae, asked with Cairn-Max-Version: 14
    blue = new_store(cluster, "blue")
    assert "store red" in cairn(cluster, "verify", file).stdout
    replace = ("store", "restore", "blue", "--replace", "--from")
    assert "only the store red" in cairn(cluster, *replace, "blue", file, status=1).stderr
    expect(stores.restore(cluster.nodes[0].client(), "copy", file.read_bytes()), 201)
    assert blue.contents() == {"name": "blue"}
    assert "couldn't check" not in cairn(cluster, *replace, "red", file, "--yes").stderr
    assert blue.contents() == {"name": "red"}
    assert "couldn't check" in cairn(cluster, *replace, "blue", recorded("14", "store-backup"), "--yes",
                                     "--allow-open").stderr
