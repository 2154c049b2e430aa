"""Enabling and disabling authentication, and users with the command line, stores, certificates and leases."""
import contextlib
import os
import pathlib
import pty
import select
import ssl
import subprocess
import termios

import cluster as harness
import commands
import etcd
import etcd_setup
import program
import stores
import users
from audit_log import AuditLog
from etcd_grpc import Grpc
from etcd_setup import etcdctl
from users import DENIED, INVALID_TOKEN, NO_CREDENTIALS, READ, READWRITE, WRONG_PASSWORD, on_key, on_prefix, outcome

NOT_ENABLED = (etcd.FAILED_PRECONDITION, "etcdserver: authentication is not enabled")
INSTALLATION = (  # each command, and its error when it runs again
    ("user add root:first-secret", "user name already exists"), ("role add root", "role name already exists"),
    ("user grant-role root root", None), ("role add app", "role name already exists"),
    ("role grant-permission app readwrite app/ --prefix", None),
    ("user add alice:second-secret", "user name already exists"), ("user grant-role alice app", None), ("auth enable", None))


def read_until(descriptor, text):
    """What a program has printed up to the text."""
    printed = b""
    while text not in printed:
        assert select.select([descriptor], [], [], 20 * harness.slowness)[0], f"no {text} after {printed}"
        piece = os.read(descriptor, 4096)
        assert piece, f"no {text} in {printed}"
        printed += piece
    return printed


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(harness.dying_with_parent(command), **options) as process:
        try:
            yield process
        finally:
            process.kill()


def watching(node, user):
    return running([etcd.program("etcdctl"), f"--endpoints={node.etcd_address}", "--dial-timeout=30s", user, "watch",
                    "app/a", "--rev=1"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env={})


@harness.quick
def test_etcdctl_enables_authentication_while_clients_go_on(make_cluster):
    cluster = make_cluster(start=False, etcd=True)
    audits = [AuditLog(node) for node in cluster.nodes]
    nodes, alice = cluster.start().nodes, "--user=alice:second-secret"
    with contextlib.ExitStack() as stack:
        watcher = stack.enter_context(watching(nodes[2], alice))
        assert etcdctl(nodes[1], alice, "put", "app/a", "open").returncode == 0
        read_until(watcher.stdout.fileno(), b"open\n")
        for number, (command, _) in enumerate(INSTALLATION):
            result = etcdctl(nodes[number % 3], *command.split())
            assert result.returncode == 0, result
        # A client of etcd 3.4 never sends a token if it has connected while authentication was off.
        if "etcdctl version: 3.4" in etcdctl(nodes[0], "version").stdout:
            assert watcher.wait(20 * harness.slowness) != 0
            watcher = stack.enter_context(watching(nodes[2], alice))
            read_until(watcher.stdout.fileno(), b"open\n")
        assert etcdctl(nodes[1], alice, "put", "app/a", "protected").returncode == 0
        assert b"open" not in read_until(watcher.stdout.fileno(), b"protected\n")
        token = users.sign_in(nodes[0], "alice", "second-secret")
        for number, (command, error) in enumerate(INSTALLATION):
            result = etcdctl(nodes[number % 3], "--user=root:first-secret", *command.split())
            assert error in result.stderr if error else result.returncode == 0, result
        index = stores.expect(users.http_client(nodes[0], token).put("app/a", "again"), 200).json["index"]
        read_until(watcher.stdout.fileno(), b"again\n")
    assert NO_CREDENTIALS[1] in etcdctl(nodes[0], "get", "app/a").stderr
    assert DENIED[1] in etcdctl(nodes[0], alice, "get", "other").stderr
    assert WRONG_PASSWORD[1] in etcdctl(nodes[0], "--user=alice:first-secret", "get", "app/a").stderr
    for node in nodes:
        anyone, api = users.http_client(node, None), users.http_client(node, token)
        signed_in = anyone.request("POST", "/v1/authenticate", {"name": "alice", "password": "second-secret"})
        assert signed_in.json == {"token": token}
        paths = ("/v1/values/app/a", "/metrics", "/v1/values/other", "/v1/users", "/v1/tokens", "/readyz")
        assert [anyone.request("GET", path).status for path in paths] == [401] * 5 + [200]
        assert [api.request("GET", path).status for path in paths] == [200, 200, 403, 403, 403, 200]
    assert program.run("get", "app/a", alice, *program.at(*nodes)).stdout.strip() == "again"
    assert [change.get("by") for change in api.request("GET", "/v1/changes").json["changes"]] == ["alice", "alice", None]
    assert [line["token_name"] for line in audits[0].lines("app/a") if line.get("index") == index] == ["alice"]
    assert [line.get("token_name") for line in audits[1].lines("KV/Put")] == [None, "alice"]
    assert [line.get("token_name") for line in audits[1].lines("AuthEnable") if line["status"] == 200] == [None, "root"]
    nodes[0].wait_for_log("without TLS")


def test_streams_end_when_authentication_turns_on_and_resume_after_a_sign_in(make_cluster):
    """These are the steps of etcd's Go client from 3.5 on."""
    cluster = make_cluster(etcd=True)
    clients = [etcd.client(node, Grpc) for node in cluster.nodes]
    lease = clients[0].grant(600)
    watches = [client.watch(key="a") for client in clients]
    renewals = [client.stream("LeaseKeepAlive", {"ID": lease}) for client in clients]
    seen = clients[0].put("a", "open", lease=lease)
    assert all(watch.events(1) for watch in watches) and all(stream.receive()["TTL"] == 600 for stream in renewals)
    users.add_user(clients[0], "alice", on_key(READWRITE, "a"))
    users.protect(cluster).put("a", "protected", lease=lease)
    for client, watch, stream in zip(clients, watches, renewals):
        stream.send({"ID": lease})
        assert etcd.error_of(watch.receive).code == etcd.error_of(stream.receive).code == etcd.UNAVAILABLE
        token = client.call("Authenticate", name="alice", password=users.password_of("alice"))["token"]
        client.metadata = [("token", token)]
        with client, client.watch(key="a", start_revision=seen + 1) as resumed:
            assert [event["kv"]["value"] for event in resumed.events(1)] == [b"protected"]
            assert client.keep_alive(lease)["TTL"] == 600


def test_the_command_line_signs_in_as_a_user(make_cluster):
    cluster = make_cluster(1, etcd=True)
    ports, password = commands.ports_of(cluster), users.password_of("alice")

    def cairn(*arguments, **environment):
        result = commands.cairn(ports, *arguments, environment=environment)
        assert password.encode() not in result.stdout + result.stderr, result
        return result

    commands.done(cairn("set", "app/a", "open", f"--user=alice:{password}"))
    users.add_user(users.protect(cluster), "alice", on_prefix(READWRITE, "app/"))
    for user, environment in (("alice", {"CAIRN_PASSWORD": password}), (f"alice:{password}", {"CAIRN_PASSWORD": "wrong"}),
                              ("alice", {"CAIRN_PASSWORD": password, "CAIRN_TOKEN": cluster.token})):
        commands.done(cairn("set", "app/a", "blue", "--user", user, **environment))
        assert cairn("set", "other", "blue", "--user", user, **environment).returncode != 0
        assert b"alice" in commands.done(cairn("whoami", "--user", user, **environment))
        assert b"alice" in commands.done(cairn("history", "app/a", "--user", user, **environment))
    assert b"password is wrong" in cairn("get", "app/a", "--user=alice:wrong").stderr
    for arguments in (["--curl", f"--user=alice:{password}"], [f"--user=:{password}"],
                      [f"--user=alice:{password}", "--token-file", cluster.token_path]):
        commands.done(cairn("get", "app/a", *arguments), 2)
    for arguments in (["--user", f"alice:{password}"], [f"--user=alice:{password}"]):
        _, index, _ = (cluster.nodes[0].client().put("app/b", value).json["index"] for value in ("old", "undone", "later"))
        hint = cairn("undo", str(index), *arguments)
        assert b"--user alice" in hint.stdout + hint.stderr, hint
    created = cairn("token", "create", "job", "--backup", "--user=root", CAIRN_PASSWORD=users.password_of("root"))
    assert created.stdout.startswith(b"cairn_"), created


def test_a_child_of_cairn_lock_is_the_same_user(make_cluster):
    cluster, password = make_cluster(1, etcd=True), users.password_of("alice")
    users.add_user(users.protect(cluster), "alice", on_prefix(READWRITE, "app/"))
    for user, environment in (("alice", {"CAIRN_PASSWORD": password}),
                              ("alice", {"CAIRN_PASSWORD": password, "CAIRN_TOKEN": cluster.token}),
                              (f"alice:{password}", {"CAIRN_PASSWORD": "wrong"}), (f"alice:{password}", {})):
        child = commands.cairn(commands.ports_of(cluster), "lock", "--user", user, "app/lock", "--",
                               "setsid", "--wait", harness.binary, "whoami", environment=environment)
        assert child.returncode == 0 and b"alice" in child.stdout, child


def test_the_command_line_asks_for_the_password_at_the_terminal(make_cluster):
    cluster = make_cluster(1, etcd=True)
    users.protect(cluster).put("a", "blue")
    command = [harness.binary, "get", "a", "--user=root", *program.at(*cluster.nodes)]
    without = subprocess.run(command, env=harness.clean_environment(), start_new_session=True, capture_output=True,
                             check=False)
    assert without.returncode == 2 and b"CAIRN_PASSWORD" in without.stderr, without
    ours, theirs = pty.openpty()
    with open(ours, "wb", buffering=0) as keyboard, open(theirs, "rb") as terminal:
        with running(["setsid", "--ctty", *command], stdin=terminal, stdout=terminal,
                     env=harness.clean_environment()) as process:
            read_until(ours, b"Password of root: ")
            stores.eventually(lambda: not termios.tcgetattr(theirs)[3] & termios.ECHO, "the terminal shows no input")
            keyboard.write(users.password_of("root").encode() + b"\n")
            assert b"secret" not in read_until(ours, b"blue") and process.wait(20 * harness.slowness) == 0
        assert termios.tcgetattr(theirs)[3] & termios.ECHO


def in_store(node, store, token):
    client = etcd.client(node, token=token)
    client.headers["Cairn-Store"] = store
    return client


def test_each_store_has_its_own_users(make_cluster):
    cluster = make_cluster(etcd=True)
    node, other = cluster.nodes[:2]
    stores.create(cluster, "team")
    with in_store(node, "team", None) as anyone:
        users.add_user(anyone, "root", roles=["root"], password="of-team")
        assert "default store first" in outcome(anyone.call, "AuthEnable")[1]
    admin = users.protect(cluster)
    users.add_user(admin, "alice", on_prefix(READWRITE, ""))
    assert outcome(users.sign_in, other, "root", "of-team", "team") == WRONG_PASSWORD
    with in_store(node, "team", cluster.token) as visitor:
        assert "enabled" not in visitor.call("AuthStatus")
        visitor.call("AuthEnable")
        visitor.put("a", "team")
    for name, password, store in (("root", "of-team", None), ("root", None, "team"), ("alice", None, "team")):
        assert outcome(users.sign_in, other, name, password, store) == WRONG_PASSWORD, (name, password, store)
    token = users.sign_in(other, "root", "of-team", "team")
    with etcd.client(cluster.nodes[2], Grpc, token=None) as client:
        client.metadata = [("cairn-store", "team")]
        assert client.call("Authenticate", name="root", password="of-team")["token"] == token
    team = etcd.client(node, token=token)
    assert team.values("") == {b"a": b"team"} and team.call("UserList")["users"] == ["root"] and admin.values("") == {}
    assert program.run("get", "a", "--store=team", "--user=root:of-team", *program.at(node)).stdout.strip() == "team"
    assert outcome(in_store(node, "default", token).get, "a") == DENIED
    assert outcome(in_store(node, "team", users.sign_in(node, "alice")).get, "a") == DENIED
    stores.expect(users.http_client(node, token).request("POST", "/v1/stores", {"name": "more"}), 403)
    assert outcome(team.call, "AuthDisable")[0] == outcome(admin.call, "AuthDisable")[0] == etcd.FAILED_PRECONDITION
    stores.Store(cluster, "team").delete()
    assert outcome(team.get, "a") == INVALID_TOKEN and outcome(admin.call, "AuthDisable") is None


def test_root_of_default_administers_other_stores_until_it_loses_the_role(make_cluster):
    cluster = make_cluster(etcd=True)
    admin = users.protect(cluster)
    users.add_user(admin, "operator", on_prefix(READWRITE, ""), roles=["root"])
    team = stores.create(cluster, "team")
    team.move_leader(cluster.followers()[0])
    token = users.sign_in(cluster.nodes[1], "operator", store="team")
    clients = [in_store(node, "team", token) for node in cluster.nodes]
    watches = [client.watch(key="secret") for client in clients]
    assert all(client.put("a", "") for client in clients)
    admin.call("UserRevokeRole", name="operator", role="root")
    team.write("secret", "x")
    for client, watch in zip(clients, watches):
        assert outcome(client.get, "a") == outcome(client.put, "a", "") == DENIED
        assert outcome(client.call, "RoleAdd", name="r") == DENIED
        with watch, contextlib.suppress(etcd.Error):
            assert watch.receive().get("canceled")
    assert outcome(users.sign_in, cluster.nodes[1], "operator", store="team") == WRONG_PASSWORD
    assert etcd.client(cluster.nodes[1], token=token).values("") == {}


def test_disabling_opens_the_cluster_once_it_has_no_token(make_cluster):
    cluster = make_cluster(etcd=True)
    admin, node = users.protect(cluster), cluster.nodes[1]
    for store in (cluster, stores.create(cluster, "team")):
        _, token_id = store.create_token("read a")
        assert "access token" in outcome(admin.call, "AuthDisable")[1]
        assert store.nodes[0].client().request("DELETE", f"/v1/tokens/{token_id}").status in (200, 204)
    stores.expect(node.client().request("POST", "/v1/session"), 201)
    with etcd.client(node, Grpc) as client, client.watch(key="a") as watch:
        admin.call("AuthDisable")
        anyone = etcd.client(node, token=None)
        assert anyone.put("a", "") and client.get("a") and watch.events(1)
    assert outcome(users.sign_in, node, "root") == NOT_ENABLED
    assert users.http_client(node, None, "team").get("a").status == 404
    with anyone.watch(key="a") as watch:
        anyone.call("AuthEnable")
        assert etcd.error_of(watch.receive).code == etcd.UNAVAILABLE
    assert outcome(admin.get, "a") == INVALID_TOKEN and users.sign_in(cluster.nodes[0], "root") != cluster.token


def test_users_count_only_once_authentication_is_enabled(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    with etcd.client(node) as anyone:
        users.add_user(anyone, "root", roles=["root"])
        assert outcome(users.sign_in, node, "root") == NOT_ENABLED and outcome(anyone.put, "a", "") is None
    admin = etcd.client(cluster.require_tokens().nodes[0])
    assert outcome(users.sign_in, node, "root") == WRONG_PASSWORD and "enabled" not in admin.call("AuthStatus")
    (first,) = node.client().request("GET", "/v1/tokens").json["tokens"]
    stores.expect(node.client().request("DELETE", f"/v1/tokens/{first['id']}"), 409, "last_admin_token")
    assert etcdctl(node, f"--user=x:{cluster.token}", "auth", "enable").returncode == 0
    root = users.signed_in(node, "root")
    assert "access token" in outcome(root.call, "AuthDisable")[1]
    assert node.client().request("DELETE", f"/v1/tokens/{first['id']}").status in (200, 204)
    node.terminate()
    pathlib.Path(cluster.token_path).write_text(cluster.token, encoding="ascii")
    node.start("--admin-token-file", cluster.token_path)
    cluster.wait_ready()
    assert "--admin-token-file" in outcome(users.signed_in(node, "root").call, "AuthDisable")[1]


def test_a_new_token_file_replaces_a_lost_root_password(make_cluster, directory):
    cluster = make_cluster(1, etcd=True)
    node, token = cluster.nodes[0], "cairn_" + "ab" * 32
    users.protect(cluster)
    path = pathlib.Path(directory, "new.token")
    path.touch(0o600)
    path.write_text(token, encoding="ascii")
    node.terminate()
    node.start("--admin-token-file", str(path))
    cluster.wait_ready()
    admin = etcd.client(node, token=token)
    harness.wait_until(lambda: outcome(admin.call, "UserChangePassword", name="root", password="new") is None, 10,
                       "the node has created the token")
    cluster.token = users.sign_in(node, "root", "new")
    assert outcome(users.sign_in, node, "root") == WRONG_PASSWORD


def test_leases_of_users_have_no_owner(make_cluster):
    cluster = make_cluster(1, etcd=True)
    admin, node = users.protect(cluster), cluster.nodes[0]
    users.add_user(admin, "alice", on_prefix(READWRITE, "a/"))
    users.add_user(admin, "bob", on_prefix(READWRITE, "b/"), on_key(READWRITE, "a/shared"))
    users.add_user(admin, "nobody")
    alice, bob, nobody = (users.signed_in(node, name) for name in ("alice", "bob", "nobody"))
    assert outcome(bob.call, "LeaseRevoke", ID=nobody.grant(600)) is None
    lease = alice.grant(600)
    alice.put("a/shared", "", lease=lease)
    assert bob.keep_alive(lease)["TTL"] == 600 and outcome(nobody.call, "LeaseRevoke", ID=lease) == DENIED
    alice.put("a/own", "", lease=lease)
    assert outcome(bob.call, "LeaseRevoke", ID=lease) == outcome(bob.put, "b/a", "", lease=lease) == DENIED
    assert outcome(bob.keep_alive, lease) == DENIED
    stores.expect(users.http_client(node, users.sign_in(node, "alice")).delete(etcd_setup.lease_name(lease)), 403)
    namesake = etcd.client(node, token=etcd_setup.create_token(node, "alice", ("write", "a/")))
    owned = namesake.grant(600)
    assert outcome(alice.call, "LeaseRevoke", ID=owned) == outcome(alice.put, "a/b", "", lease=owned) == DENIED
    namesake.call("LeaseRevoke", ID=lease)
    assert admin.values("") == {}


def test_a_certificate_stands_for_a_bound_token_or_else_a_user(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, ["alice", "unknown"])
    node = secure.cluster.nodes[0]
    admin = etcd.client(node, token=secure.token, tls=secure.tls())
    stores.eventually(lambda: outcome(users.add_role, admin, "app", on_key(READ, "user")) is None,
                      "the cluster supports users")
    admin.call("UserAdd", name="alice", options={"no_password": True})
    admin.call("UserGrantRole", user="alice", role="app")
    alice, api = etcd.client(node, tls=secure.tls("alice")), stores.StoreClient(node, None, tls=secure.tls("alice"))

    def statuses():
        found = [api.get(name).status for name in ("user", "token")]
        assert [outcome(alice.get, name) is None for name in ("user", "token")] == [status == 404 for status in found]
        return found

    assert statuses() == [401, 401]
    users.enable(admin)
    assert statuses() == [404, 403]
    body = {"name": "bound", "certificate": "alice", "grants": [{"access": "read", "prefix": "token"}]}
    stores.expect(secure.admin().request("PUT", "/v1/certificates/alice"), 200)
    bound = stores.expect(secure.admin().request("POST", "/v1/tokens", body), 201).json
    assert statuses() == [403, 404]
    secure.admin().request("DELETE", f"/v1/tokens/{bound['id']}")
    assert statuses() == [401, 401]
    alice.headers["Authorization"] = alice.call("Authenticate", name="root", password=users.password_of("root"))["token"]
    assert outcome(alice.get, "token") is None
    del alice.headers["Authorization"]
    admin.call("UserDelete", name="alice")
    assert statuses() == [401, 401]
    stores.expect(stores.add_store(secure.admin(), "team"), 201)
    admin.headers["Cairn-Store"] = "team"
    users.enable(admin)
    users.add_user(admin, "unknown", roles=["root"])
    stores.expect(stores.StoreClient(node, None, {"Cairn-Store": "team"}, tls=secure.tls("unknown")).get("a"), 401)


def test_a_required_certificate_comes_with_a_password_and_nodes_still_join(make_cluster, directory):
    certs = os.path.join(directory, "certs")
    for arguments in (["127.0.0.1"], ["--client", "machine"]):
        assert program.run("certs", certs, *arguments).returncode == 0
    own, token = f"{certs}/127.0.0.1", pathlib.Path(certs, "admin.token").read_text(encoding="ascii").strip()
    cluster = make_cluster(1, start=False, etcd=True, options=[
        "--tls-cert", f"{own}.crt", "--tls-key", f"{own}.key", "--peer-cert", f"{own}.crt", "--peer-key", f"{own}.key",
        "--peer-ca", f"{certs}/ca.crt", "--client-ca", f"{certs}/ca.crt", "--require-client-cert",
        "--admin-token-file", f"{certs}/admin.token"])
    without, tls = (ssl.create_default_context(cafile=f"{certs}/ca.crt") for _ in range(2))
    tls.load_cert_chain(f"{certs}/clients/machine.crt", f"{certs}/clients/machine.key")
    first, second = cluster.nodes[0], harness.Node(cluster, 2)
    first.start()
    admin = etcd.client(first, token=token, tls=tls)
    stores.eventually(lambda: outcome(admin.call, "RoleAdd", name="root") is None, "the cluster supports users")
    users.enable(admin)
    cluster.nodes.append(second)
    second.start("--raft", second.raft_address, "--join", f"https://{first.host}:{first.http_port}", told_the_cluster=False)
    for node in cluster.nodes:
        stores.eventually(lambda n=node: stores.StoreClient(n, None, tls=tls).request("GET", "/readyz").status == 200,
                          "it is ready")
        stores.expect(stores.StoreClient(node, None, tls=tls).get("a"), 401, "unknown_certificate")
        root = etcd.client(node, tls=tls).call("Authenticate", name="root", password=users.password_of("root"))["token"]
        assert etcd.client(node, token=root, tls=tls).put("a", "")
        for port in (node.http_port, node.etcd_port):
            try:
                answer = etcd.Json(port, token=f"Bearer {root}", tls=without).request("GET", "/livez")
            except OSError:
                answer = None
            assert answer is None, answer
    program.refused(program.run("serve", "--data-dir", f"{directory}/data", "--require-client-cert"), "--client-ca")
