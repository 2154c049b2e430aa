"""A cluster that trusts issuers, and the requests that tests of tokens and identities share."""
import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import cluster as harness
import leaks
from client import Client, Response, Stream
from issuers import AUDIENCE, Json, StandInIssuer, write_issuers
from stores import StoreClient, eventually, expect, rest_of

MakeCluster = Callable[..., harness.Cluster]


def grants(*texts: str) -> list[Json]:
    """From texts like "read app/" and "admin"."""
    return [{"access": access, **({"prefix": prefix} if space else {})}
            for access, space, prefix in (text.partition(" ") for text in texts)]


def rights(token: Json) -> list[str]:
    """The reverse of grants(), sorted."""
    return sorted(f"{grant['access']} {grant.get('prefix', '')}".strip() for grant in token["grants"])


def create(admin: Client, name: str, *texts: str, **members: Any) -> Json:
    body = {"name": name, "grants": grants(*texts), **members}
    return dict(expect(admin.request("POST", "/v1/tokens", body), 201).json)


def update(admin: Client, token: Json, *texts: str, **members: Any) -> Response:
    return admin.request("PATCH", f"/v1/tokens/{token['id']}", {**({"grants": grants(*texts)} if texts else {}), **members})


def revoke(admin: Client, token: Json) -> None:
    expect(admin.request("DELETE", f"/v1/tokens/{token['id']}"), 200)


def tokens(admin: Client) -> dict[str, Json]:
    """By id, without what depends on the node or the time of the request."""
    return {token["id"]: stable(token) for token in expect(admin.request("GET", "/v1/tokens"), 200).json["tokens"]}


def stable(token: Json) -> Json:
    return {key: True if key == "expire" else value for key, value in token.items() if key != "last_used"}


def whoami(client: Client) -> Json:
    return dict(expect(client.request("GET", "/v1/whoami"), 200).json)


def author(client: Client, name: str) -> str:
    """Writes the value, and returns its `by`."""
    assert (written := client.put(name, "x")).status in (200, 201), written
    return str(expect(client.get(name, "?details=true"), 200).json["by"])


def check_ends(stream: Stream) -> None:
    """The node ends the stream without another change."""
    rest = rest_of(stream)
    assert not [message for message in rest if message["type"] not in ("progress", "synced")], rest
    assert stream.close_code in (None, 1008), stream.close_code


def holder(node: harness.Node, token: str, store: str | None = None) -> Client:
    return StoreClient(node, leaks.mark(token), {"Cairn-Store": store} if store else {})


def start_trusting(make_cluster: MakeCluster, directory: str, size: int = 1, **issuers: Json) -> harness.Cluster:
    """With tokens and the etcd API."""
    cluster = make_cluster(size, ["--issuers", write_issuers(directory, **issuers)], etcd=True)
    cluster.require_tokens()
    return cluster


def wait_for_keys(cluster: harness.Cluster, jwt: str) -> None:
    for node in cluster.nodes:
        eventually(lambda n=node: holder(n, jwt).request("GET", "/v1/whoami").status != 503, "the node has the keys")


class Site:
    """A cluster that trusts a stand-in as "ci", also for people. `node` is its last node, which has gateway threads."""

    def __init__(self, cluster: harness.Cluster, issuer: StandInIssuer) -> None:
        self.cluster, self.issuer, self.node = cluster, issuer, cluster.nodes[-1]
        self.admin = holder(self.node, cluster.token)
        wait_for_keys(cluster, issuer.sign())

    def bind(self, claims: Json, *texts: str, **members: Any) -> Json:
        return create(self.admin, members.pop("name", "bound"), *texts, issuer="ci", claims=claims, **members)

    def job(self, store: str | None = None, **claims: Any) -> Client:
        """A client with a new JWT."""
        return holder(self.node, self.issuer.sign(claims), store)

    def sign_in(self, store: str | None = None, **claims: Any) -> Response:
        return holder(self.node, "", store).request("POST", "/v1/authenticate", self.issuer.authenticate_body("ci", claims))


@contextlib.contextmanager
def trusting(make_cluster: MakeCluster, directory: str, size: int = 1, **settings: Any) -> Iterator[Site]:
    with StandInIssuer() as issuer:
        yield Site(start_trusting(make_cluster, directory, size, ci=issuer.settings(client_id=AUDIENCE, **settings)), issuer)
