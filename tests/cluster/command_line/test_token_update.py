"""`cairn token update`."""
import concurrent.futures
import json
from typing import Any

from cluster_backups import cairn


def listed(cluster: Any, name: str) -> dict[str, Any]:
    tokens = map(json.loads, cairn(cluster, "token", "list", "--json").stdout.splitlines())
    return dict(next(token for token in tokens if token["name"] == name))


def grants_of(cluster: Any, name: str) -> dict[str, tuple[str, int]]:
    return {each["prefix"]: (each["access"], each.get("max_bytes", 0)) for each in listed(cluster, name)["grants"]}


def test_token_update_changes_only_what_it_names(make_cluster: Any) -> None:
    cluster = make_cluster(1).require_tokens()
    secret = cairn(cluster, "token", "create", "shop", "--read=old/", "--write=a/", "--max-bytes=5000").stdout.strip()
    cairn(cluster, "set", "b/x", "1", token=secret, status=1)
    assert 'write "b/"' in cairn(cluster, "token", "update", "shop", "--write=b/", "--remove=old/", "--ttl=1h").stdout
    cairn(cluster, "set", "b/x", "1", token=secret)
    assert grants_of(cluster, "shop") == {"a/": ("write", 5000), "b/": ("write", 5000)}
    cairn(cluster, "token", "update", listed(cluster, "shop")["id"], "--read=a/", "--write=b/")
    assert grants_of(cluster, "shop") == {"a/": ("read", 0), "b/": ("write", 5000)} and listed(cluster, "shop")["expire"]
    cairn(cluster, "token", "update", "shop", "--max-bytes=none", "--ttl=never")
    assert grants_of(cluster, "shop") == {"a/": ("read", 0), "b/": ("write", 0)}
    assert not listed(cluster, "shop").get("expire")
    for words, status, text in (
            (("shop",), 2, "nothing would change"), (("shop", "--read=c/", "--remove=c/"), 2, "given twice"),
            (("shop", "--remove=a"), 3, "no grant"), (("shop", "--remove=a/", "--remove=b/"), 1, "token revoke"),
            (("nobody", "--read=a/"), 3, "no token")):
        assert text in cairn(cluster, "token", "update", *words, status=status).stderr
    cairn(cluster, "token", "update", "shop", "--write=", token=secret, status=1)


def test_concurrent_token_updates_lose_no_grant(make_cluster: Any) -> None:
    cluster, prefixes = make_cluster(1).require_tokens(), [f"{number}/" for number in range(8)]
    cairn(cluster, "token", "create", "shop", "--read=first/")
    with concurrent.futures.ThreadPoolExecutor(len(prefixes)) as pool:
        list(pool.map(lambda prefix: cairn(cluster, "token", "update", "shop", "--read", prefix), prefixes))
    assert set(grants_of(cluster, "shop")) == {"first/", *prefixes}
