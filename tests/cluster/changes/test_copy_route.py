"""POST /v1/copy and /v1/rename. tests/scripts/plans has the rules."""
import cluster as harness
import etcd
from plans import carry_out, changes_at, contents, outline, preview, ready, send, write


def two_folders(client, p: str) -> dict[str, str]:
    write(client, {p + "a/new": "1", p + "a/differs": "1", p + "a/equal": "1", p + "b/differs": "2", p + "b/equal": "1",
                   p + "b/extra": "2"})
    return {"source": p + "a/", "to": p + "b/"}


@harness.quick
@harness.store_variant
def test_a_copy_overwrites_and_prunes_only_on_request(cluster, name):
    client, p = ready(cluster), f"{name}/"
    route = two_folders(client, p)
    index = client.get(p + "a/new").json["index"]
    assert preview(client, "copy", **route)["changes"] == [
        {"name": p + "b/new", "type": "created", "value": "1", "source": p + "a/new", "source_index": index}]
    done = carry_out(client, "copy", comment="promote", **route)
    assert outline(done, p) == {"b/new": "created", "b/differs": "exists", "b/equal": "unchanged"}
    assert done["changes"] == [{"name": p + "b/new", "type": "created", "source": p + "a/new"}] and done["unchanged"] == 1
    assert [change["comment"] for change in changes_at(client, done["index"])] == ["promote"]
    assert carry_out(client, "copy", prune=True, **route)["changes"] == [{"name": p + "b/extra", "type": "deleted"}]
    assert outline(carry_out(client, "copy", overwrite=True, **route), p)["b/differs"] == "updated"
    assert contents(client, p + "a/") == contents(client, p + "b/") == dict.fromkeys(("new", "differs", "equal"), "1")
    assert "index" not in carry_out(client, "copy", overwrite=True, prune=True, **route)


def test_the_leases_of_the_etcd_api_stay(make_cluster):
    cluster = make_cluster(1, etcd=True)
    client = ready(cluster)
    start = write(client, {"a": ""})
    with etcd.client(cluster.nodes[0]) as other:
        other.put("key", "x", lease=other.grant(7200))
    for route, members in (("rename", {"source": ".etcd-leases/", "to": "b/"}), ("revert", {"all": True, "to": start})):
        done = carry_out(client, route, **members)
        assert done["skipped"] and not done["changes"], done
    response = send(client, "copy", source="a", to=".etcd-leases/0000000000000001")
    assert response.status == 400 or not response.json["changes"], response
