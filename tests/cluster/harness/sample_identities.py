"""A bound token, an updated token and a sign-in, for tests of what keeps them."""
import cluster as harness
from client import Client
from identities import create, holder, rights, tokens, update, whoami
from issuers import Json, StandInIssuer
from stores import expect


def write(admin: Client, issuer: StandInIssuer, place: str) -> Json:
    """The node must know the issuer as "ci", with a client id. Returns what check() needs."""
    claims = {"groups": place, "/kubernetes.io/namespace": "shop"}
    bound = create(admin, f"bound in {place}", "read old/", issuer="ci", claims=claims)
    updated = create(admin, f"updated in {place}", "read old/", ttl="876000h")
    expect(update(admin, bound, "write bound/"), 200)
    expect(update(admin, updated, "write updated/", max_bytes=1000, ttl=None), 200)
    body = issuer.authenticate_body("ci", claims_for(place))
    person = expect(admin.request("POST", "/v1/authenticate", body, {"Authorization": ""}), 200).json
    listed = tokens(admin)
    return {"place": place, "updated": updated["token"], "person": person["token"],
            "tokens": [listed[each["id"]] for each in (bound, updated, person)]}


def claims_for(place: str) -> Json:
    return {"sub": place, "groups": ["all", place], "kubernetes.io": {"namespace": "shop"}}


def check(node: harness.Node, sample: Json, store: str | None = None, issuer: StandInIssuer | None = None) -> None:
    """Without `issuer`, the node need not trust one."""
    listed = tokens(holder(node, node.cluster.token, store))
    assert [listed.get(token["id"]) for token in sample["tokens"]] == sample["tokens"], (listed, sample["tokens"])
    assert rights(whoami(holder(node, sample["updated"]))["token"]) == ["write updated/"]
    if issuer:
        for token in (sample["person"], issuer.sign(claims_for(sample["place"]))):
            identity = whoami(holder(node, token, store))
            assert (identity["by"], rights(identity["token"])) == (f"ci:{sample['place']}", ["write bound/"]), identity
