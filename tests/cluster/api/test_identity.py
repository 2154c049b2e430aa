"""A client can find out which cluster and store it reaches, and what its token allows."""
import datetime
import pathlib
import subprocess

import cluster as harness
import stores
from stores import StoreClient, expect


def whoami(node: harness.Node, token: str | None, query: str = "") -> dict:
    return expect(StoreClient(node, token).request("GET", "/v1/whoami" + query), 200).json


def test_identity_without_a_name_or_tokens(cluster: harness.Cluster) -> None:
    status = cluster.nodes[0].client().request("GET", "/v1/cluster").json
    assert "cluster_name" not in status, status
    assert whoami(cluster.nodes[0], None) == {"cluster_id": status["cluster_id"], "store": "default"}


def test_identity_of_tokens_and_sessions(make_cluster, directory: str) -> None:
    settings = pathlib.Path(directory, "cairn.toml")
    settings.write_text('cluster-name = "Zürich 1"\n', encoding="utf-8")
    cluster = make_cluster(size=1, options=["--config", str(settings)]).require_tokens()
    node, admin = cluster.nodes[0], stores.admin(cluster)
    status = admin.request("GET", "/v1/cluster").json
    assert status["cluster_name"] == "Zürich 1", status
    stores.create(cluster, "shop")
    for home, grant in (("default", {"access": "admin"}), ("shop", {"access": "backup"})):
        path = f"/v1/tokens?store={home}"
        created = expect(admin.request("POST", path, {"name": "ci", "grants": [grant], "ttl": "1h"}), 201).json
        listed = next(each for each in admin.request("GET", path).json["tokens"] if each["id"] == created["id"])
        expire = datetime.datetime.fromisoformat(listed.pop("expire"))
        session = expect(StoreClient(node, created["token"]).request("POST", "/v1/session"), 201).json
        for secret in (created["token"], session["token"]):
            assert whoami(node, secret)["store"] == home
            own = whoami(node, secret, "?store=shop")
            assert abs(datetime.datetime.fromisoformat(own["token"].pop("expire")) - expire).total_seconds() < 60
            assert own == {"cluster_id": status["cluster_id"], "cluster_name": "Zürich 1", "store": "shop",
                           "by": "cluster:ci" if home == "default" else "ci", "token": {**listed, "store": home}}, own
    expect(StoreClient(node, created["token"]).request("GET", "/v1/whoami?store=default"), 403)
    expect(StoreClient(node, None).request("GET", "/v1/whoami"), 401)
    expect(admin.request("GET", "/v1/whoami?store=none"), 404)


def test_invalid_cluster_names(directory: str) -> None:
    for name in ("x" * 65, "a\nb", "\x1b[31m", "--insecure", "a "):
        result = subprocess.run(
            [harness.binary, "serve", "--data-dir", directory, "--http", "127.0.0.1:0"], capture_output=True, check=False,
            env=harness.clean_environment(CAIRN_CLUSTER_NAME=name), timeout=10 * harness.slowness)
        assert result.returncode == 2 and b"1 to 64 bytes" in result.stderr, result


def test_a_refused_list_names_the_readable_prefixes(make_cluster) -> None:
    cluster = make_cluster(size=1).require_tokens()
    token, _ = cluster.create_token("read flags/", "write app/", "read app/")
    for path in ("/v1/values", "/v1/values?prefix=app", "/v1/changes?prefix=x", "/v1/watch/x?prefix=true",
                 "/v1/events/x?prefix=true"):
        detail = expect(StoreClient(cluster.nodes[0], token).request("GET", path), 403).json["detail"]
        assert detail.endswith('It can read names that start with "app/", "flags/".'), detail
