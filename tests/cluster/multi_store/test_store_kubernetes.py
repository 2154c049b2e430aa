"""A control plane for each tenant: real API servers with the same key prefix, each with the certificate of its store."""
import contextlib
import itertools
import json
import os
import subprocess
import threading

import cluster as harness
import stores
from api_server import CONFIG_MAPS, ApiServer
from kube_cluster import kubernetes_program
from program import run
from stores import StoreClient, eventually, expect, flooding

TENANTS = ("a", "b", "c")


@harness.nightly("kubernetes")
def test_three_api_servers(make_cluster, directory):
    subprocess.run(["openssl", "genrsa", "-out", "accounts.key", "2048"], cwd=directory, check=True, capture_output=True)
    secure = stores.Certified(make_cluster, directory, 3, TENANTS)
    for name in TENANTS:
        secure.add_tenant(name)
    noisy, *quiet = (ApiServer(secure, directory, name) for name in TENANTS)
    names = ["same"]

    def others_work():
        names.append(f"map-{len(names)}")
        for server, watch in zip(quiet, watches):
            server.create(names[-1])
            event = json.loads(watch.readline())
            assert (event["type"], event["object"]["metadata"]["name"], event["object"]["data"]["of"]) == \
                ("ADDED", names[-1], server.name), event

    with contextlib.ExitStack() as stack:
        for server in quiet:
            stack.enter_context(server.serving())
            server.create("same")
        early = int(quiet[0].listing()["metadata"]["resourceVersion"])
        with noisy.serving():
            watches = [stack.enter_context(server.watching()) for server in quiet]
            noisy.create("same")
            backup = expect(secure.admin(noisy.name).request("GET", "/v1/cluster/backup"), 200).body
            noisy.create("lost")
            clients = [StoreClient(node, None, tls=secure.tls(noisy.name)) for node in secure.cluster.nodes * 3]
            with flooding(clients) as sent:
                while len(sent) < 3000:
                    others_work()
            assert sent.count(200) > 1000, set(sent)
            restored = harness.in_background(lambda: stores.restore(secure.admin(), noisy.name, backup, replace=True))
            for _ in range(20):
                others_work()
            expect(restored(), 200)
            eventually(lambda: noisy.config_maps() == {"same": noisy.name}, "the API server has read the store again", 60)
            noisy.create("after")
        with noisy.serving():
            assert noisy.config_maps() == dict.fromkeys(("same", "after"), noisy.name)
        others_work()
        for server in quiet:
            assert server.config_maps() == dict.fromkeys(names, server.name)
        eventually(lambda: quiet[0].is_compacted(early), "an API server compacts its store")
    assert secure.admin().request("GET", "/v1/usage").json["values"] == 0


test_three_api_servers.deadline_seconds = 400


def create_until(stopping, server, acknowledged):
    for number in itertools.count():
        if stopping.is_set():
            return
        name = f"map-{number}-{os.urandom(4).hex()}"
        status, body = server.request("POST", CONFIG_MAPS + "?timeout=2s", {"metadata": {"name": name}})
        assert status == 201 or status >= 500, body
        if status == 201:
            acknowledged[name] = json.loads(body)["metadata"]["resourceVersion"]


@harness.long
def test_an_api_server_moves_and_returns(make_cluster, directory):
    def cairn(*words):
        result = run(*words, environment={"XDG_CONFIG_HOME": directory}, timeout=60)
        assert result.returncode == 0, result

    kubernetes_program("kube-apiserver")
    subprocess.run(["openssl", "genrsa", "-out", "accounts.key", "2048"], cwd=directory, check=True, capture_output=True)
    sides = {name: stores.Certified(make_cluster, directory, 3, ["red"]) for name in ("old", "new")}
    for name, side in sides.items():
        cairn("context", "add", name, "--ca", side.ca, "--token-file", f"{side.certs}/admin.token",
              "--endpoint", ",".join(f"https://127.0.0.1:{node.http_port}" for node in side.cluster.nodes))
    sides["old"].add_tenant("red")
    acknowledged = {}
    for source, target in (("old", "new"), ("new", "old"), ("old", None)):
        server, stopping, goal = ApiServer(sides[source], directory, "red"), threading.Event(), len(acknowledged) + 100
        with server.serving():
            found = {item["metadata"]["name"]: item["metadata"]["resourceVersion"] for item in server.listing()["items"]}
            assert acknowledged.items() <= found.items()
            writers = [harness.in_background(lambda: create_until(stopping, server, acknowledged)) for _ in range(4)]
            try:
                eventually(lambda: len(acknowledged) > goal, "the API server takes writes", 60)
                if target:
                    cairn("store", "move", "red", "--context", source, "--to-context", target)
                    assert server.request("POST", CONFIG_MAPS + "?timeout=2s", {"metadata": {"name": "late"}})[0] >= 500
            finally:
                stopping.set()
                for finish in writers:
                    finish()
        cairn("store", "delete", "red", "--force", "--context", source)


test_an_api_server_moves_and_returns.deadline_seconds = 400
