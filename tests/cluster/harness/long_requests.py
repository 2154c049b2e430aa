"""Requests that keep their store busy for long, and how long another store waits meanwhile."""
import collections
import concurrent.futures
import time

import cluster as harness
import etcd_grpc
import metrics
import stores
from etcd import prefix

KEYS = prefix("/")


def _send(client, method, **request):
    """The response isn't decoded, which would keep the threads that measure from running."""
    return lambda: client.request(etcd_grpc.path_of(method), etcd_grpc.encode(method, request))


def _in_parallel(work, items):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(work, items))


def fill(client, count, lease=0):
    # Encoding each transaction would take longer than the node needs for it.
    puts = [{"request_put": {"key": f"/####{number:03}", "value": "x", "lease": lease}} for number in range(125)]
    template = etcd_grpc.encode("Txn", {"success": puts})
    _in_parallel(lambda part: client.request(etcd_grpc.path_of("Txn"), template.replace(b"/####", b"/%04x" % part)),
                 range(count // len(puts)))


def _ranges(store, client, count):
    fill(client, count)
    exist = [{**KEYS, "target": "VERSION", "result": "GREATER"}]
    newest = {**KEYS, "sort_target": "MOD", "sort_order": "DESCEND"}
    yield "nothing", lambda: None
    yield "compare all keys", _send(client, "Txn", compare=exist)
    yield "compare, count and sort in a write", _send(client, "Txn", compare=exist, success=[
        {"request_put": {"key": "other"}}, {"request_range": {**KEYS, "count_only": True}},
        {"request_range": {**newest, "limit": 1}}])
    yield "read all keys, sorted", _send(client, "Range", **newest)
    yield "forget", lambda: stores.expect(store.client().request("POST", "/v1/cluster/forget", {"before": "1ms"}), 200)
    with client.watch(**KEYS):
        yield "delete all keys, with a watcher", _send(client, "DeleteRange", **KEYS)
    fill(client, count * 2 // 5)
    yield "delete 40 % as many with prev_kv", _send(client, "DeleteRange", **KEYS, prev_kv=True)


def _lease(store, client, count):
    def expire():
        stores.expect(store.client().request("PATCH", f"/v1/values/.etcd-leases/{lease:016x}", {"ttl": "100ms"}), 200)
        stores.eventually(lambda: not client.get("/0000000"), "the lease expires")

    fill(client, count, lease := client.grant(6000))
    yield "list the keys of a lease", _send(client, "LeaseTimeToLive", ID=lease, keys=True)
    yield "revoke the lease", _send(client, "LeaseRevoke", ID=lease)
    fill(client, count, lease := client.grant(6000))
    yield "let such a lease expire", expire


def _leader(store, client, count):
    _in_parallel(lambda _: client.grant(6000), range(count // 10))
    for follower in store.followers()[:1]:
        yield "new leader, with 10 % as many leases", lambda node=follower.real: store.move_leader(node)


def _store(store, client, count):
    fill(client, count)
    backup = store.backup()
    yield "delete the store", store.delete
    yield "restore the store", lambda: stores.expect(stores.restore(stores.admin(store.real), store.name, backup), 201)


GROUPS = {"ranges": _ranges, "lease": _lease, "leader": _leader, "store": _store}


def requests(store, count, groups=None):
    """Yields (description, function that sends it) for requests on `count` keys. Call each in turn."""
    with store.nodes[0].etcd_client(etcd_grpc.Grpc) as client:
        for group in groups or GROUPS:
            yield from GROUPS[group](store, client, count)


def turns(cluster):
    """Counts the delays of the Raft threads by their upper bound in seconds. Only a thread's own CPU time adds to them."""
    counts = collections.Counter()
    for node in cluster.nodes:
        shorter = 0
        for suffix, labels, count in metrics.of(node)["cairn_raft_thread_delay_seconds"].samples:
            if suffix == "_bucket":
                counts[float(labels["le"])] += count - shorter
                shorter = count
    return counts


def time_beside(neighbor, send, settle_seconds):
    """Returns the seconds of send(), and of the neighbor's slowest write, read, write with its event, and empty step.

    It goes on for `settle_seconds`, in which the nodes publish and free the events. The neighbor must keep a lease of 2 s.
    """
    def slowest(step):
        seconds = 0.0
        while not has_ended:
            before = time.monotonic()
            time.sleep(0.002)
            step()
            seconds = max(seconds, time.monotonic() - before - 0.002)
        return seconds

    def renew():
        renewals.send({"ID": lease})
        assert renewals.receive().get("TTL"), "the neighbor has lost its lease"

    time.sleep(settle_seconds)
    has_ended = False
    with neighbor.nodes[0].etcd_client(etcd_grpc.Grpc) as client, client.watch(key="watched") as watch, \
            client.stream("LeaseKeepAlive") as renewals:
        lease = client.grant(2)
        steps = renew, lambda: client.get("own"), lambda: (client.put("watched", ""), watch.events(1)), lambda: None
        probes = [harness.in_background(lambda step=step: slowest(step)) for step in steps]
        try:
            began = time.monotonic()
            send()
            duration = time.monotonic() - began
            time.sleep(settle_seconds)
        finally:
            has_ended = True
        return duration, *(finish() for finish in probes)
