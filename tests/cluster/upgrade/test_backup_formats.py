"""Every client gets backups in a format that it can read. test_old_release.py tries that with a real old program."""
import os
import pathlib

import cluster as harness
import stores
from backups import new_cluster
from cluster_backups import cairn, new_store
from recordings import VERSIONS, recorded, values_of
from sample_users import connect, protect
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
        copy = new_cluster(make_cluster, file, 1, "--drop-tokens").nodes[0]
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


def test_the_oldest_format_keeps_the_name_of_its_store(make_cluster, directory):
    cluster = make_cluster(1)
    client, file = cluster.nodes[0].client(), pathlib.Path(directory, "red.backup")
    red, blue = new_store(cluster, "red"), new_store(cluster, "blue")
    body, version = download(red.client(), OLD_COMMAND_LINE)
    file.write_bytes(body)
    assert version == 14 and "store red" in cairn(cluster, "verify", file).stdout
    replace = ("store", "restore", "blue", "--replace", "--from")
    assert "only the store red" in cairn(cluster, *replace, "blue", file, status=1).stderr
    # An old command line can't read the name, so the node checks it. It sends no timeout with this request.
    for name, status in (("blue", 400), ("red", 200), ("copy", 201)):
        request = {"name": name, "upload": stores.upload(client, body), "replace": True}
        expect(client.request("POST", "/v1/stores", request), status)
    assert blue.contents() == {"name": "blue"}
    assert "warning" not in cairn(cluster, *replace, "red", file).stderr and blue.contents() == {"name": "red"}
    assert "couldn't check" in cairn(cluster, *replace, "blue", recorded("14", "store-backup"), "--yes",
                                     "--allow-open").stderr


def test_a_client_that_cannot_read_users_is_told_to_upgrade(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    index = node.client().put("before", "still open").json["index"]
    old_clients = ((OLD_COMMAND_LINE, {}), (OLD_COMMAND_LINE, {"Cairn-Max-Version": "20"}),
                   (OLD_COMMAND_LINE, {"Cairn-Max-Version": "21"}))
    new_clients = (("?timeout=9s", {"User-Agent": "curl"}), (OLD_COMMAND_LINE, {"Cairn-Max-Version": "22"}),
                   (OLD_COMMAND_LINE, {"Cairn-Max-Version": "20", "Cairn-Reads": "users"}))
    client = protect(cluster).nodes[0].client()
    client.put("after", "protected")
    for query, headers in old_clients:
        assert "upgrade" in expect(client.request("GET", f"/v1/cluster/backup{query}", headers=headers), 409).json["detail"]
        cut = expect(client.request("GET", f"/v1/cluster/history{query}&after={index - 1}", headers=headers), 200).body
        assert b"still open" in cut and b"root" not in cut and b"protected" not in cut
        refusal = expect(client.request("GET", f"/v1/cluster/history{query}&after={index}", headers=headers), 410)
        assert "Upgrade" in refusal.json["detail"]
    for query, headers in new_clients:
        body, version = download(client, query, headers)
        assert version == 22 and b"root" in body
        part = expect(client.request("GET", f"/v1/cluster/history{query}&after={index}", headers=headers), 200).body
        assert b"root" in part and b"protected" in part
    expect(stores.StoreClient(node, None).request("GET", f"/v1/cluster/backup{OLD_COMMAND_LINE}"), 401)
    assert download(new_store(cluster, "shop").client(), "", {"Cairn-Max-Version": "20"})[1] == 20


def test_a_single_role_needs_a_newer_format(make_cluster):
    node = make_cluster(1, etcd=True).nodes[0]
    old = {"Cairn-Max-Version": "20"}
    with connect(node) as client:
        client.call("auth/role/add", name="app")
        expect(node.client().request("GET", "/v1/cluster/backup", headers=old), 409)
        client.call("auth/role/delete", role="app")
    assert download(node.client(), "", old)[1] == 20
