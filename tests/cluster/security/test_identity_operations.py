"""What an operator does about outside identities on the second day."""
import json

import stores
from identities import MakeCluster, Site, create, holder, start_trusting, trusting
from issuers import AUDIENCE, StandInIssuer, write_issuers
from program import at, run
from stores import eventually, expect


def cairn(site: Site, *words: str, status: int = 0) -> str:
    result = run(*words, *at(site.node), environment={"CAIRN_TOKEN": site.cluster.token})
    assert result.returncode == status, result
    return result.stdout


def test_removing_an_issuer_or_a_person_ends_the_sign_ins(make_cluster: MakeCluster, directory: str) -> None:
    with StandInIssuer() as issuer, StandInIssuer() as other:
        site = Site(start_trusting(make_cluster, directory, ci=issuer.settings(client_id=AUDIENCE)), issuer)
        site.bind({"groups": "ops"}, "read ")
        *of_ana, bob = (holder(site.node, expect(site.sign_in(sub=name, groups="ops"), 200).json["token"])
                        for name in ("ana", "ana", "bob"))
        cairn(site, "token", "revoke", "ci:ana")
        assert [client.get("a").status for client in (*of_ana, bob)] == [401, 401, 404]
        write_issuers(directory, other=other.settings())
        eventually(lambda: bob.get("a").status == 401, "the sign-in is refused")


def test_a_store_cannot_keep_an_identity_from_backing_it_up(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        shop = stores.create(site.cluster, "shop")
        site.bind({"sub": "job"}, "backup_all_stores")
        create(shop.with_token().client(), "broad", "read nothing/", issuer="ci", claims={"sub": "job"})
        expect(site.job("shop").request("GET", "/v1/cluster/backup"), 200)


def test_a_bound_token_shows_its_last_use(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        used, unused = site.bind({"sub": "job"}, "write "), site.bind({"sub": "other"}, "write ")
        expect(site.job().put("a", ""), 201)
        listed = {token["id"]: token for token in map(json.loads, cairn(site, "token", "list", "--json").splitlines())}
        assert ("last_used" in listed[used["id"]], "last_used" in listed[unused["id"]]) == (True, False)


def test_a_new_prefix_does_not_escape_different_quotas(make_cluster: MakeCluster, directory: str) -> None:
    with trusting(make_cluster, directory) as site:
        grants = [{"prefix": prefix, "access": "write", "max_bytes": size} for prefix, size in (("a/", 1000), ("b/", 2000))]
        expect(site.admin.request("POST", "/v1/tokens", {"name": "web", "grants": grants}), 201)
        cairn(site, "token", "update", "web", "--write", "c/", status=2)
        cairn(site, "token", "update", "web", "--write", "c/", "--max-bytes", "3000")
