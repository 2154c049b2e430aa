"""What the clients and probes of etcd 3.6 and 3.7 rely on."""
import contextlib

import etcd
import stores
from etcd_grpc import Grpc


def test_the_status_of_an_empty_store(etcd_cluster):
    store = stores.create(etcd_cluster, "empty", max_bytes=5000)
    for kind in (etcd.Json, Grpc):
        with store.nodes[0].etcd_client(kind) as client:
            status = client.call("Status")
        assert status["dbSize"] == status["dbSizeInUse"] > 0, status
        assert (status["storageVersion"], status["dbSizeQuota"], status["downgradeInfo"]) == ("3.7.0", 5000, {})


def test_a_watch_can_resume_when_authentication_turns_on(make_cluster):
    cluster = make_cluster(etcd=True)
    cluster.wait_for_etcd()
    node = cluster.followers()[0]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(etcd.client(node, kind)) for kind in (etcd.Json, Grpc)]
        watches = [stack.enter_context(client.watch(key="a")) for client in clients]
        cluster.require_tokens()
        for client, watch in zip(clients, watches):
            assert etcd.error_of(watch.receive).code == etcd.UNAVAILABLE
            # A client without a password must not try forever.
            assert etcd.error_of(client.watch, key="a").args == (etcd.INVALID_ARGUMENT, "etcdserver: user name is empty")
            assert client.call("Authenticate", name="any", password=cluster.token)["token"]


def test_probes(make_cluster):
    def probe(path):
        status, body = client.request("GET", path)[:2]
        return status, body.decode()

    cluster = make_cluster(2, etcd=True)
    cluster.wait_for_etcd()
    with etcd.client(cluster.nodes[0]) as client:
        cluster.require_tokens()
        assert {probe(path) for path in ("/livez", "/readyz", "/readyz/non_learner")} == {(200, "ok\n")}
        assert probe("/livez?verbose") == (200, "[+]serializable_read ok\nok\n")
        assert probe("/livez/linearizable_read")[0] == 404
        cluster.nodes[1].kill()
        status, text = probe("/readyz")
        assert status == 503 and "[-]linearizable_read failed: " in text and "[+]non_learner ok" in text, text
        assert probe("/livez") == probe("/readyz?exclude=linearizable_read") == (200, "ok\n")
