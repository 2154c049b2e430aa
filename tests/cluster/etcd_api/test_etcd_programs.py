"""Real clients of etcd, unchanged: with TLS and client certificates, through followers, and while leaders are killed.
test_manual_etcd.py has Kubernetes, Patroni and Python's library."""
import contextlib
import http.client
import json
import os
import pathlib
import socket
import subprocess

import cluster as harness
import conda_forge
import etcd
from client import wait_until
from etcd_programs import Secure, go_environment, running, with_go_imports


def eventually(condition, what):
    return wait_until(condition, 40 * harness.slowness, what)


def test_etcdctl(make_cluster, directory):
    program, secure = etcd.program("etcdctl"), Secure(make_cluster, directory)
    follower = next(node for node in secure.nodes if node is not secure.leader())
    plain = [program, "--cacert", secure.ca, "--command-timeout=30s", "--dial-timeout=30s"]
    certified = [*plain, "--cert", secure.cert, "--key", secure.key]

    def ctl(*arguments, start=certified, text="", status=0):
        ended = subprocess.run([*start, f"--endpoints=https://{follower.etcd_address}", *arguments], input=text, text=True,
                               capture_output=True, check=False, env={"PATH": os.environ["PATH"]})
        assert ended.returncode == status, ended
        return ended.stderr if status else ended.stdout

    assert [member["clientURLs"][0] for member in json.loads(ctl("member", "list", "-w", "json"))["members"]] == \
        secure.urls.split(",")
    assert "3.7.1" in ctl("endpoint", "status")
    ctl("endpoint", "health")
    first = str(json.loads(ctl("put", "/k", "1", "-w", "json"))["header"]["revision"])
    assert ctl("txn", text='value("/k") = "1"\n\nput /k 2\n\nget /k\n\n').split() == ["SUCCESS", "OK"]
    assert ctl("get", "/k", "--rev", first, start=[*plain, "--user", f"any:{secure.token}"]).split() == ["/k", "1"]
    assert "user name is empty" in ctl("get", "/k", start=plain, status=1)
    lease = ctl("lease", "grant", "600").split()[1]
    ctl("put", "/leased", "3", "--lease", lease)
    assert ctl("lock", "/lock", "echo", "locked") == "locked\n"
    assert "permission denied" in ctl("snapshot", "save", f"{directory}/snapshot", status=5)

    with running([*certified, f"--endpoints={secure.urls}", "watch", "/k", "--rev", first], directory) as watched:
        eventually(lambda: "/k\n2" in watched(), "the watch has the past")
        with secure.leader_killed():
            assert "TTL(600)" in ctl("lease", "keep-alive", "--once", lease)
            ctl("lease", "revoke", lease)
            assert ctl("del", "/", "--prefix") == "1\n"
            eventually(lambda: "DELETE" in watched(), "the watch has the deletion")
        assert [line for line in watched().splitlines() if len(line) in range(1, 7)] == \
            ["PUT", "/k", "1", "PUT", "/k", "2", "DELETE", "/k"]


@harness.nightly("etcd-programs")
def test_go_recipes(make_cluster, directory):
    environment = {**os.environ, **go_environment()}
    source = pathlib.Path(__file__).with_name("etcd_recipes.go").read_text(encoding="utf-8")
    pathlib.Path(directory, "recipes.go").write_text(with_go_imports(source), encoding="utf-8")
    subprocess.run(["go", "build", "recipes.go"], cwd=directory, env=environment, check=True)
    secure = Secure(make_cluster, directory)
    with running(["./recipes", secure.urls, secure.ca, secure.cert, secure.key], directory) as output:
        def wait_for_rounds():
            before = len(output())
            for recipe in ("lock", "election", "transfer", "watch"):
                eventually(lambda r=recipe: output()[before:].count(f"\n{r}\n") >= 20, f"20 more rounds of {recipe}")

        for _ in range(6):
            wait_for_rounds()
            with secure.leader_killed():
                wait_for_rounds()


test_go_recipes.deadline_seconds = 400


@harness.nightly("etcd-programs")
def test_vault(make_cluster, directory):
    program = conda_forge.program("vault", "vault")
    secure, port = Secure(make_cluster, directory), harness.free_port()
    storage = {"address": secure.urls, "etcd_api": "v3", "ha_enabled": "true", "tls_ca_file": secure.ca,
               "tls_cert_file": secure.cert, "tls_key_file": secure.key}
    pathlib.Path(directory, "vault.json").write_text(json.dumps({
        "storage": {"etcd": storage}, "disable_mlock": True, "api_addr": f"http://127.0.0.1:{port}",
        "listener": {"tcp": {"address": f"127.0.0.1:{port}", "tls_disable": True,
                             "cluster_address": f"127.0.0.1:{harness.free_port()}"}}}), encoding="utf-8")
    headers = {}

    def vault(method, path, body=None):
        """The JSON of a success, or None."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as client:
            client.request(method, f"/v1/{path}", body and json.dumps(body), headers)
            answer = client.getresponse()
            return json.loads(answer.read() or '{"done":true}') if answer.status < 300 else None

    with running([program, "server", "-config=vault.json"], directory, CHECKPOINT_DISABLE="1"):
        keys = eventually(lambda: vault("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1}), "Vault starts")
        headers["X-Vault-Token"] = keys["root_token"]
        assert vault("PUT", "sys/unseal", {"key": keys["keys"][0]})
        eventually(lambda: vault("POST", "sys/mounts/kv", {"type": "kv"}), "Vault is active")
        for name in "abc":
            with secure.leader_killed():
                eventually(lambda n=name: vault("PUT", f"kv/{n}", {"secret": n}), "Vault writes")
    with running([program, "server", "-config=vault.json"], directory, CHECKPOINT_DISABLE="1"):
        eventually(lambda: vault("PUT", "sys/unseal", {"key": keys["keys"][0]}), "Vault starts again")
        assert eventually(lambda: vault("LIST", "kv/"), "Vault has the expired lock")["data"]["keys"] == ["a", "b", "c"]
        assert vault("GET", "kv/b")["data"] == {"secret": "b"}


@harness.nightly("etcd-programs")
def test_traefik(make_cluster, directory):
    program = conda_forge.program("traefik", "traefik")
    secure, port = Secure(make_cluster, directory), harness.free_port()

    def route(path):
        """To Traefik's own ping, so that it needs no other server."""
        with secure.client(secure.leader()) as client:
            client.put(f"traefik/http/routers/{path}/service", "ping@internal")
            client.put(f"traefik/http/routers/{path}/rule", f"Path(`/{path}`)")

    def is_routed(path):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as client:
            client.request("GET", f"/{path}")
            return client.getresponse().status == 200

    route("first")
    with running([program, "--global.checknewversion=false", "--global.sendanonymoususage=false",
                  "--ping.manualrouting=true", "--ping.entrypoint=web", f"--entrypoints.web.address=127.0.0.1:{port}",
                  f"--providers.etcd.endpoints={secure.urls.replace('https://', '')}",
                  f"--providers.etcd.tls.ca={secure.ca}", f"--providers.etcd.tls.cert={secure.cert}",
                  f"--providers.etcd.tls.key={secure.key}"], directory):
        eventually(lambda: is_routed("first"), "Traefik has the first route")
        for path in ("second", "third"):
            assert not is_routed(path)
            with secure.leader_killed():
                route(path)
                eventually(lambda p=path: is_routed(p), f"Traefik has the {path} route")


@harness.nightly("etcd-programs")
def test_coredns(make_cluster, directory):
    program = conda_forge.program("coredns", "coredns")
    secure, port = Secure(make_cluster, directory), harness.free_port()
    pathlib.Path(directory, "Corefile").write_text(
        f"test:{port} {{\nbind 127.0.0.1\nerrors\netcd {{\nendpoint {secure.urls.replace(',', ' ')}\n"
        f"tls {secure.cert} {secure.key} {secure.ca}\n}}\n}}\n", encoding="utf-8")

    def address_of_web():
        with socket.socket(type=socket.SOCK_DGRAM) as resolver:
            resolver.settimeout(1)
            resolver.sendto(b"id\0\0\0\1\0\0\0\0\0\0" + b"\3web\4test\0\0\1\0\1", ("127.0.0.1", port))
            return socket.inet_ntoa(resolver.recv(512)[-4:])

    with running([program], directory):
        for address in ("192.0.2.1", "192.0.2.2", "192.0.2.3"):
            with secure.leader_killed(), secure.client(secure.leader()) as client:
                client.put("/skydns/test/web", json.dumps({"host": address}))
                eventually(lambda a=address: address_of_web() == a, f"CoreDNS answers {address}")


for each in (test_vault, test_traefik, test_coredns):
    each.deadline_seconds = 180 + conda_forge.INSTALL_TIMEOUT_S
