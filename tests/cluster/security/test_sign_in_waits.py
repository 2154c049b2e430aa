"""A sign-in waits for a leader and for its turn, instead of failing."""
import base64
import contextlib
import functools
import http.client
import http.server
import itertools
import json
import select
import socket
import time

import cluster as harness
import etcd
import program
import stores
import users
from etcd_grpc import Grpc
from etcd_setup import etcdctl
from users import WRONG_PASSWORD, outcome

NO_LEADER = (etcd.UNAVAILABLE, "etcdserver: no leader")


def begin(node, name, password, query="", address="127.0.0.1", token=None, is_etcd=False):
    """Sends a sign-in, and returns its connection."""
    port, path = (node.etcd_port, "/v3/auth/authenticate") if is_etcd else (node.http_port, "/v1/authenticate")
    connection = http.client.HTTPConnection(node.host, port, 60 * harness.slowness, (address, 0))
    headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
    connection.request("POST", path + query, json.dumps({"name": name, "password": password}), headers)
    return connection


def status_of(connection):
    with contextlib.closing(connection):
        return connection.getresponse().status


def sign_in_as_root(node, kind, **options):
    with kind(node.etcd_port, node.host, **options) as client:
        return outcome(client.call, "Authenticate", name="root", password=users.password_of("root"))


def lose_quorum(cluster):
    """Returns the node that is left of two."""
    cluster.nodes[1].kill()
    stores.eventually(lambda: sign_in_as_root(cluster.nodes[0], Grpc, needs_leader=True) == NO_LEADER, "it has no leader")
    return cluster.nodes[0]


def test_a_sign_in_waits_through_a_loss_of_quorum(make_cluster):
    """etcd's Go client signs in to resume a watch, and ends the watch if that fails."""
    cluster = make_cluster(2, etcd=True, options=["--default-timeout-ms", "1000"])
    for expected, status in (((etcd.FAILED_PRECONDITION, "etcdserver: authentication is not enabled"), 409), (None, 200)):
        cluster.wait_for_etcd()
        if expected is None:
            users.protect(cluster)
        node = lose_quorum(cluster)
        waiting = [harness.in_background(functools.partial(sign_in_as_root, node, kind)) for kind in (etcd.Json, Grpc)]
        over_http = begin(node, "root", users.password_of("root"))
        assert status_of(begin(node, "root", "any", "?timeout=1500ms")) in (503, 504)
        cluster.nodes[1].start()
        assert [finish() for finish in waiting] == [expected] * 2
        assert status_of(over_http) == status


def test_a_waiting_sign_in_ends_with_its_client_or_its_node(make_cluster):
    cluster = make_cluster(2, etcd=True, options=["--default-timeout-ms", "500"])
    node = lose_quorum(cluster)

    def ended():
        lines = node.client().request("GET", "/metrics").body.decode().lower().splitlines()
        return sum(float(line.split()[-1]) for line in lines if "seconds_count{" in line and "authenticate" in line)

    staying, before = begin(node, "root", "any", is_etcd=True), ended()
    for is_etcd in (False, True):
        with contextlib.closing(begin(node, "root", "any", is_etcd=is_etcd)):
            assert status_of(begin(node, "root", "any", "?timeout=100ms")) in (503, 504)
    stores.eventually(lambda: ended() == before + 4, "only the sign-ins of the clients that left have ended")
    node.terminate()
    with contextlib.closing(staying):
        error = json.load(staying.getresponse())
    # After one of etcd's own texts, the Go client wouldn't try another node.
    assert error["code"] == etcd.UNAVAILABLE and error["message"].startswith("cairn: "), error


def test_retries_of_an_old_password_do_not_keep_out_the_new_one(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    users.protect(cluster).call("UserChangePassword", name="root", hashedPassword=users.hashed("new"))
    retries = [begin(node, "root", users.password_of("root")) for _ in range(50)]
    statuses = set(map(status_of, retries))
    result = etcdctl(node, "--user=root:new", "put", "a", "b")
    assert result.returncode == 0 and statuses == {401}, (result, statuses)
    cluster.token = users.sign_in(node, "root", "new")


def test_100_users_sign_in_at_once(make_cluster):
    """Their hashes take longer than the request timeout."""
    cluster = make_cluster(1, etcd=True)
    node, admin = cluster.nodes[0], users.protect(cluster)
    for number in range(100):
        admin.call("UserAdd", name=str(number), hashedPassword=base64.b64encode(users.bcrypt("p", 7).encode()).decode())
    node.terminate()
    node.start("--default-timeout-ms", "200")
    cluster.wait_ready()
    waiting = [begin(node, str(number), "p", is_etcd=number % 2 == 0) for number in range(100)]
    assert list(map(status_of, waiting)) == [200] * 100


def test_guesses_wait_and_delay_no_other_name_address_or_signed_in_client(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node, right = cluster.nodes[0], users.password_of("root")
    users.add_user(users.protect(cluster), "alice")
    guesses = [begin(node, "root", f"wrong-{number}", is_etcd=number % 2 == 0) for number in range(60)]

    def answered():
        return len(select.select([guess.sock for guess in guesses], [], [], 0)[0])

    stores.eventually(lambda: answered() >= 20, "the first guesses are checked")
    assert status_of(begin(node, "root", right, token=cluster.token)) == 200
    assert status_of(begin(node, "root", right, address="127.0.0.2")) == 200
    assert users.sign_in(node, "alice") and outcome(users.sign_in, node, "alice", "wrong") == WRONG_PASSWORD
    assert status_of(begin(node, "root", right, "?timeout=300ms")) in (503, 504)  # although it is in the cache
    assert answered() < 28
    for guess in guesses:
        guess.close()
    assert status_of(begin(node, "root", right)) == 200


def add_users(admin, count, cost):
    """They are named by numbers, and have the password "right"."""
    hashed = base64.b64encode(users.bcrypt("right", cost).encode()).decode()
    for number in range(count):
        admin.call("UserAdd", name=str(number), hashedPassword=hashed)


@harness.long
def test_130_hosts_with_an_outdated_password_do_not_keep_out_another(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node, admin = cluster.nodes[0], users.protect(cluster)
    add_users(admin, 131, 10)
    hosts = [begin(node, str(number), "outdated", address=f"127.1.0.{number + 1}", is_etcd=True) for number in range(130)]
    seconds = int(40 * harness.slowness)  # one hash a second takes longer
    result = program.run("whoami", "--user=130:right", f"--timeout={seconds}s", *program.at(node), timeout=60)
    assert result.returncode == 0, result
    assert set(map(status_of, hosts)) == {400}  # etcd's status for a wrong password


def test_many_addresses_share_the_guesses_for_one_name(make_cluster):
    cluster = make_cluster(1, etcd=True)
    node = cluster.nodes[0]
    users.protect(cluster)
    began = time.monotonic()
    guesses = [begin(node, "root", f"wrong-{number}", "?timeout=2s", f"127.1.0.{number + 1}") for number in range(100)]
    assert status_of(begin(node, "root", users.password_of("root"))) == 200  # root has signed in from this address before
    answers = list(map(status_of, guesses)).count(401)
    assert 0 < answers <= 29 + (time.monotonic() - began) / 5, answers


def test_the_command_line_stays_with_a_node_that_is_busy_with_hashes(make_cluster):
    """A stand-in repeats the node's response, and then decides. The next endpoint never responds."""
    cluster = make_cluster(1, etcd=True)
    node, numbers, targets = cluster.nodes[0], itertools.count(1), []
    users.protect(cluster).call("UserAdd", name="slow", hashedPassword=base64.b64encode(
        users.bcrypt("p").replace("$04$", "$14$").encode()).decode())

    def busy_response():
        number = next(numbers)
        with contextlib.closing(begin(node, "slow", f"wrong-{number}", "?timeout=300ms", f"127.1.0.{number}")) as connection:
            body = connection.getresponse().read()
        return json.loads(body)["reason"] == "overloaded" and body

    class StandIn(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            targets.append(self.path)
            self.send_response_only(503 if len(targets) == 1 else 401)
            self.end_headers()
            self.wfile.write(busy if len(targets) == 1 else b'{"reason":"invalid_password"}')

    busy = stores.eventually(busy_response, "the hash takes longer than the client waits")
    with http.server.HTTPServer(("127.0.0.1", 0), StandIn) as first, socket.create_server(("127.0.0.1", 0)) as silent:
        harness.in_background(first.serve_forever)
        endpoints = f"127.0.0.1:{first.server_port},127.0.0.1:{silent.getsockname()[1]}"
        result = program.run("whoami", "--user=slow:wrong", "--timeout=60s", "--endpoint", endpoints, timeout=60)
        first.shutdown()
        assert not select.select([silent], [], [], 0)[0], "it went to another node"
    assert "password is wrong" in result.stderr and ["timeout=" in target for target in targets] == [True, False], result
