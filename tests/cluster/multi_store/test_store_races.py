"""A check in one store still holds when the change is committed in another, or in the catalog."""
import contextlib
import http.client
import json
import pathlib
import resource
import threading
import time

import cluster as harness
import stores
from client import bearer
from relay import Relay
from stores import Store, StoreClient, admin, create, eventually, expect, listed, restore

ADMIN = {"name": "racer", "grants": [{"access": "admin"}]}


def race(first, second, delay=0.0):
    """Calls `second` `delay` seconds after `first`. Returns both results."""
    barrier = threading.Barrier(2)

    def call(work, seconds):
        barrier.wait()
        time.sleep(seconds)
        return work()

    finish = harness.in_background(lambda: call(first, 0))
    result = call(second, delay)
    return finish(), result


def sweep(attempt, tries=12):
    """Calls attempt(number, race) with races whose second request starts at different moments of the first one."""
    tries *= 5 if harness.is_long_run else 1
    durations = []

    def timed(work):
        began = time.monotonic()
        result = work()
        durations.append(time.monotonic() - began)
        return result

    for number in range(tries):
        typical = sorted(durations)[len(durations) // 2] if durations else 0
        delay = typical * (1 - number / tries)
        attempt(number, lambda first, second, d=delay: race(lambda: timed(first), second, d))


def secured(cluster):
    return cluster if cluster.token else cluster.require_tokens()


def pair(cluster, number):
    """Goes through all pairs of nodes, including a node with itself."""
    return cluster.nodes[number % 3], cluster.nodes[number // 3 % 3]


def request(node, method, path, body=None):
    return lambda: node.client(15 * harness.slowness).request(method, path, body)


def restoring(node, name, backup, **fields):
    return request(node, "POST", "/v1/stores", {"name": name, "upload": stores.upload(node.client(), backup), **fields})


def binding(node, certificate):
    return request(node, "POST", "/v1/tokens", {**ADMIN, "certificate": certificate})


def settled(send):
    """Repeats a request while the store is unavailable."""
    return eventually(lambda: (answer := send()).status not in (503, 504) and answer, "the store responds", 40)


def check_status(answer, *statuses):
    assert answer.status in statuses, answer


def check_one_wins(answers):
    assert sorted(answer.status for answer in answers) == [201, 409], answers


@contextlib.contextmanager
def relayed(make_cluster):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        yield cluster.start(), relay


# Replace and delete.

def test_a_token_that_is_revoked_during_a_replace_stays_revoked(cluster):
    store = create(secured(cluster), "revoked")
    backup = store.with_token().backup()

    def attempt(number, run):
        one, other = pair(cluster, number)
        token = expect(settled(request(store.on(other), "POST", "/v1/tokens", ADMIN)), 201).json
        revoke = request(store.on(other), "DELETE", f"/v1/tokens/{token['id']}")
        replaced, revoked = run(restoring(one, store.name, backup, replace=True), revoke)
        check_status(replaced, 200, 409)
        check_status(revoked, 200, 503, 504)
        if revoked.status == 200:
            # A node responds with 429 once it has seen 20 invalid tokens in quick succession.
            refused = settled(lambda: StoreClient(one, token["token"]).put("k", "x"))
            assert refused.status in (401, 429) and refused.json["code"] == "UNAUTHORIZED", refused
            checked.append(number)

    checked = []
    sweep(attempt, 24)
    assert checked, "no revocation has succeeded"


@harness.long
def test_a_token_that_is_created_during_a_replace_works(cluster):
    store = create(secured(cluster), "created")
    backup = store.with_token().backup()

    def attempt(number, run):
        one, other = pair(cluster, number)
        replaced, created = run(restoring(one, store.name, backup, replace=True),
                                request(store.on(other), "POST", "/v1/tokens", ADMIN))
        check_status(replaced, 200, 409)
        check_status(created, 201, 503, 504)
        if created.status == 201:
            Store(cluster, store.name, created.json["token"]).write("k", "x")

    sweep(attempt)


def test_a_quota_that_is_set_during_a_replace_stays(cluster):
    backup = create(secured(cluster), "quota", max_bytes=5000).backup()

    def attempt(number, run):
        (one, other), quota = pair(cluster, number), 6000 + number
        replaced, updated = run(restoring(one, "quota", backup, replace=True),
                                request(other, "PATCH", "/v1/stores/quota", {"max_bytes": quota}))
        check_status(replaced, 200, 409)
        check_status(updated, 200, 409, 503)
        if updated.status == 200:
            eventually(lambda: listed(one.client())["quota"]["max_bytes"] == quota, f"the quota is {quota}", 5)

    sweep(attempt, 6)


def test_a_delete_without_force_loses_no_acknowledged_write(cluster):
    def attempt(number, run):
        store, (one, other) = create(secured(cluster), f"empty-{number}"), pair(cluster, number)
        deleted, written = run(request(one, "DELETE", f"/v1/stores/{store.name}"),
                               request(store.on(other), "PUT", "/v1/raw/k", "x"))
        if deleted.status == 200:
            check_status(written, 404, 503, 504)
            return
        expect(deleted, 409, "store_not_empty")
        store.write("thawed", "x")
        assert store.contents() == {"k": "x", "thawed": "x"}
        store.delete()

    sweep(attempt, 24)


def test_a_store_is_not_deleted_once_its_move_has_begun(cluster):
    step = {"stage": "leaving", "id": "1" * 16, "cluster": "2" * 16, "endpoint": "other:8080"}

    def attempt(number, run):
        store, (one, other) = create(secured(cluster), f"moving-{number}"), pair(cluster, number)
        path = f"/v1/stores/{store.name}"
        delete = request(other, "DELETE", f"{path}?force=true")
        begun, deleted = run(request(one, "PATCH", path, {"move": step}), delete)
        if begun.status == 200:
            check_status(deleted, 409, 503)
            expect(settled(request(one, "PATCH", path, {"move": {**step, "stage": "left"}})), 200)
            expect(settled(delete), 200)
        else:
            check_status(begun, 404, 503, 504)
            expect(deleted, 200)
        assert store.name not in listed(one.client())
        return begun.status

    assert attempt(1000, lambda begin, delete: (settled(begin), delete())) == 200  # a race may never have this order
    sweep(attempt, 24)


def test_a_creation_waits_a_moment_for_a_member_that_is_still_opening_the_store(make_cluster):
    cluster = make_cluster()
    cluster.wait_for_transactions()
    leader = cluster.leader()
    slow = next(node for node in cluster.nodes if node is not leader)
    obstacle = pathlib.Path(slow.data_dir, "stores")
    obstacle.touch()
    began = time.monotonic()
    expect(stores.add_store(leader.client(15 * harness.slowness), "shop"), 201)
    assert time.monotonic() - began >= 1  # a lower bound holds on a slow machine, too
    leader.wait_for_log(f"store shop: no longer waiting for node {slow.id}")
    obstacle.unlink()
    check_status(settled(request(Store(cluster, "shop").on(slow), "PUT", "/v1/raw/k", "x")), 200, 201)


@harness.long
def test_concurrent_creations_stay_within_the_number_of_stores(make_cluster):
    cluster = make_cluster(start=False)
    for node in cluster.nodes:
        node.enter = lambda: resource.setrlimit(resource.RLIMIT_RSS, (256 << 20, 256 << 20))  # for 64 stores
    stores.create_many(cluster.start(), 62)
    racing = [harness.in_background(request(node, "POST", "/v1/stores", {"name": f"late-{number}"}))
              for number, node in enumerate(cluster.nodes * 6)]
    statuses = sorted(finish().status for finish in racing)
    assert statuses == [201] * 2 + [409] * 16 and len(listed(admin(cluster))) == 65, statuses


# A certificate or token leads to one store.

def test_a_certificate_is_bound_in_one_of_two_stores(cluster):
    red, blue, default = create(secured(cluster), "red"), create(cluster, "blue"), Store(cluster, "default")
    for number in range(9):
        (one, other), rival, name = pair(cluster, number), (blue, default)[number % 2], f"both-{number}"
        check_one_wins(race(binding(red.on(one), name), binding(rival.on(other), name)))


def backup_of_deleted_store(cluster, certificate=None):
    """Returns it with its token."""
    source = create(secured(cluster), "source")
    body = {**ADMIN, "certificate": certificate} if certificate else ADMIN
    token = expect(source.client().request("POST", "/v1/tokens", body), 201).json["token"]
    backup = source.backup()
    source.delete()
    return backup, token


def test_one_of_two_restores_keeps_the_tokens(cluster):
    backup, token = backup_of_deleted_store(cluster)
    for number in range(3):
        answers = race(*(restoring(cluster.nodes[number - side], f"twin-{number}-{side}", backup, keep_tokens=True)
                         for side in range(2)))
        check_one_wins(answers)
        winner = Store(cluster, next(answer.json["name"] for answer in answers if answer.status == 201), token)
        winner.write("k", "x")
        winner.delete()
        expect(settled(lambda w=winner: w.client().get("k")), 401)


def test_a_certificate_is_bound_or_restored_but_not_both(cluster):
    store = create(secured(cluster), "binder")

    def attempt(number, run):
        (one, other), name = pair(cluster, number), f"heir-{number}"
        backup, _ = backup_of_deleted_store(cluster, name)
        check_one_wins(run(restoring(one, name, backup, keep_tokens=True), binding(store.on(other), name)))

    sweep(attempt, 6)


# A node dies halfway.

def kill_at_next_entry(relay, node, send, witness):
    """Kills `node` during send(), as soon as the log of `witness` grows."""
    is_over = threading.Event()

    def work():
        with contextlib.suppress(OSError, http.client.HTTPException):
            send()
        is_over.set()

    before = witness.status()["last_index"]
    relay.bytes_per_second = 10_000  # leaves time between two steps
    finish = harness.in_background(work)
    while (witness.status() or {}).get("last_index") == before and not is_over.is_set():
        pass
    node.kill()
    relay.bytes_per_second = None
    finish()


def separate_leaders(cluster, store):
    """Returns the leader of the default store, that of `store`, and the third node."""
    leader, (other, third) = cluster.leader(), cluster.followers()
    store.move_leader(other)
    store.wait_caught_up()
    return leader, other, third


@harness.long
def test_a_store_thaws_if_the_node_that_replaces_it_dies(make_cluster):
    with relayed(make_cluster) as (cluster, relay):
        store = create(secured(cluster), "shop")
        tenant = store.with_token()
        store.write("before", "x")
        _, witness, node = separate_leaders(cluster, store)
        backup = store.backup()
        kill_at_next_entry(relay, node, restoring(node, "shop", backup, replace=True), store.on(witness))
        tenant.write("after", "x")
        assert tenant.contents()["before"] == "x"
        eventually(lambda: restore(admin(cluster), "shop", backup, replace=True).status == 200, "it can be replaced")
        node.start()
        assert tenant.contents() == {"before": "x"}


@harness.long
def test_a_store_thaws_or_goes_if_the_node_that_deletes_it_dies(make_cluster):
    with relayed(make_cluster) as (cluster, relay):
        store = create(cluster, "shop")
        _, witness, node = separate_leaders(cluster, store)
        kill_at_next_entry(relay, node, request(node, "DELETE", "/v1/stores/shop"), store.on(witness))
        written = settled(request(store.on(witness), "PUT", "/v1/raw/k", "x"))
        check_status(written, 200, 201, 404)
        node.start()
        cluster.wait_ready()
        expect(settled(request(store.on(node), "GET", "/v1/raw/k")), 404 if written.status == 404 else 200)


@harness.long
def test_a_certificate_can_be_bound_after_the_node_that_reserved_it_died(make_cluster):
    with relayed(make_cluster) as (cluster, relay):
        first, second = create(secured(cluster), "first"), Store(cluster, "default")
        first.with_token()
        witness, _, node = separate_leaders(cluster, first)
        kill_at_next_entry(relay, node, binding(first.on(node), "kube"), witness)

        def bound(store):
            tokens = expect(settled(request(store.on(witness), "GET", "/v1/tokens")), 200).json["tokens"]
            return [token["id"] for token in tokens if token.get("certificate") == "kube"]

        def is_bound_again():
            for token_id in bound(first):
                first.client().request("DELETE", f"/v1/tokens/{token_id}")
            return binding(second.on(witness), "kube")().status == 201

        eventually(is_bound_again, "the name is free", 40)
        node.start()
        cluster.wait_ready()
        assert not bound(first) and len(bound(second)) == 1


# A node is behind.

def send_read_and_write(node, store, token, timeout="500ms"):
    """Works on a paused node, too. Returns a function that waits for the statuses."""
    connections = []
    for method, body in (("GET", None), ("PUT", json.dumps({"value": "late"}))):
        connections.append(http.client.HTTPConnection(node.host, node.http_port, timeout=15 * harness.slowness))
        connections[-1].request(method, f"/v1/values/k?timeout={timeout}&store={store.name}", body,
                                {**bearer(token), "Content-Type": "application/json"})
    return lambda: {connection.getresponse().status for connection in connections}


@contextlib.contextmanager
def paused(_relay, node, _leader):
    node.pause()
    yield node.resume


@contextlib.contextmanager
def parted(relay, node, leader):
    relay.part(node.id, leader.id)
    yield lambda: None
    relay.heal()


def check_never_rejected(node, tokens):
    """Local reads don't wait, so they also meet the moment when the node has neither the old store nor the new one."""
    def accepts_all():
        answers = [client.get("k", "?consistency=local&timeout=10ms") for client in clients * 5]
        for answer in answers:
            check_status(answer, 200, 503, 504)
        return all(answer.status == 200 for answer in answers)

    clients = [StoreClient(node, token) for token in tokens]
    eventually(accepts_all, "the node accepts the tokens")


def check_missed_replace(make_cluster, behind):
    with relayed(make_cluster) as (cluster, relay):
        store = create(secured(cluster), "shop")
        store.write("k", "x")
        old, backup = store.with_token().token, store.backup()
        leader, other, node = separate_leaders(cluster, store)
        with behind(relay, node, leader) as resume:
            expect(restore(other.client(), "shop", backup, replace=True), 200)
            new = expect(settled(request(store.on(other), "POST", "/v1/tokens", ADMIN)), 201).json["token"]
            pending = [send_read_and_write(node, store, token, "5s") for token in (old, new)]
            resume()
            node.status()  # the requests arrive before the partition heals
        check_never_rejected(node, (old, new))
        statuses = set().union(*(finish() for finish in pending))
        assert statuses <= {200, 503, 504}, statuses


@harness.long
def test_a_paused_node_that_missed_a_replace_rejects_no_valid_token(make_cluster):
    check_missed_replace(make_cluster, paused)


def test_a_partitioned_node_that_missed_a_replace_rejects_no_valid_token(make_cluster):
    check_missed_replace(make_cluster, parted)


@harness.long
def test_a_restarted_node_that_missed_a_replace_rejects_no_valid_token(cluster):
    store, node = create(secured(cluster), "missed"), cluster.node(3)
    store.write("k", "x")
    old, backup = store.with_token().token, store.backup()
    store.take_snapshot(node)
    node.terminate()
    expect(settled(lambda: restore(admin(cluster), store.name, backup, replace=True)), 200)
    tokens = (old, store.with_token().token)
    node.start()
    check_never_rejected(node, tokens)
    cluster.wait_ready()


def check_locked_out(make_cluster, behind, is_anonymous):
    with relayed(make_cluster) as (cluster, relay):
        token = {} if is_anonymous else expect(admin(secured(cluster)).request("POST", "/v1/tokens", ADMIN), 201).json
        store = create(cluster, "shop")
        store.write("k", "x")
        leader, other, node = separate_leaders(cluster, store)
        assert send_read_and_write(node, store, token.get("token"))() <= {200, 504}
        store.write("k", "kept")
        with behind(relay, node, leader) as resume:
            if is_anonymous:
                cluster.token = expect(other.client().request("POST", "/v1/tokens", ADMIN), 201).json["token"]
            else:
                expect(other.client().request("DELETE", f"/v1/tokens/{token['id']}"), 200)
            finish = send_read_and_write(node, store, token.get("token"))
            resume()
            statuses = finish()
            assert statuses <= {401, 503, 504}, statuses
        assert Store(cluster, "shop").contents() == {"k": "kept"}


def test_a_partitioned_node_serves_no_revoked_administrator(make_cluster):
    check_locked_out(make_cluster, parted, is_anonymous=False)


@harness.long
def test_a_partitioned_node_serves_no_anonymous_client_after_the_first_token(make_cluster):
    check_locked_out(make_cluster, parted, is_anonymous=True)


@harness.long
def test_a_paused_node_serves_no_revoked_administrator_or_anonymous_client(make_cluster):
    for is_anonymous in (False, True):
        check_locked_out(make_cluster, paused, is_anonymous)
