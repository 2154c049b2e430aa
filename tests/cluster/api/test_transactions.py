"""Several names at once, on real nodes: atomic for everybody, also while leaders die."""
import cluster as harness
from accounts import Accounts
from client import wait_until


def test_money_is_never_lost_or_made(make_cluster, name):
    cluster = make_cluster()
    accounts = Accounts(cluster, f"{name}/")
    accounts.start()
    for _ in range(3):
        goal = accounts.moved + 20
        wait_until(lambda g=goal: accounts.moved >= g or accounts.problems, 30.0, "money moves")
        leader = cluster.leader()
        leader.kill()
        goal = accounts.moved + 20
        wait_until(lambda g=goal: accounts.moved >= g or accounts.problems, 30.0, "money moves with two nodes")
        leader.start()
        cluster.wait_ready()
    assert not accounts.stop()
    print(f"    {accounts.moved} transfers, {accounts.reads} reads, {accounts.conflicts} conflicts")


@harness.quick
def test_values_end_with_their_lease_on_every_node(cluster, name):
    cluster.wait_for_transactions()
    leader, *followers = (node.client() for node in [cluster.leader(), *cluster.followers()])
    created = leader.request("POST", "/v1/txn", {"operations": [
        {"put": {"name": f"{name}/session", "value": "", "ttl": "1s"}},
        {"put": {"name": f"{name}/job", "value": "mine", "lease": f"{name}/session"}}]})
    assert created.status == 200, created
    # Extending the lease changes no index, and keeps what is tied to it.
    index = leader.get(f"{name}/session").json["index"]
    for _ in range(3):
        extended = followers[0].request("PATCH", f"/v1/values/{name}/session", {"ttl": "1s"})
        assert extended.status == 200 and extended.json["index"] == index, extended
        assert followers[1].get(f"{name}/job").json["value"] == "mine"
    wait_until(lambda: followers[0].get(f"{name}/session").status == 404, 10.0, "the lease has expired")
    for client in (leader, *followers):
        assert client.get(f"{name}/job").status == 404
        versions = client.request("GET", f"/v1/history/{name}/job").json["versions"]
        assert versions[0]["deleted"] and versions[0]["expired"] and versions[1]["value"] == "mine", versions
