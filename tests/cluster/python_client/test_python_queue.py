"""The Python client's locks wait in the node's queue."""
import asyncio
import contextlib
import http.client
import os
import signal
import threading
import time
import unittest
from collections.abc import Callable
from unittest import mock
from urllib.parse import parse_qs, urlsplit

import cluster as harness
from python_programs import cairn_client, connect, eventually, failure, needs_module, output_of, program, raises, urls
from stand_in import Request, StandIn


def waiting(node: harness.Node, name: str) -> int:
    with contextlib.closing(node.client()) as client:
        response = client.request("GET", f"/v1/waiters?prefix={name}")
    return sum(item["count"] for item in response.json["waiters"]) if response.status == 200 else -1


def start_worker(endpoints: str | list[harness.Node], name: str, **options: object) -> Callable[[], int]:
    """The returned function waits until the worker has had its turn, and gives the lock's index."""
    def work() -> int:
        with connect(endpoints) as cairn, cairn.lock(name, **{"wait": "5m", **options}) as lock:
            assert lock.is_valid()
            return lock.index

    return harness.in_background(work)


def queue_up(endpoints: list[str | list[harness.Node]], observer: harness.Node, name: str) -> list[Callable[[], int]]:
    workers = []
    for each in endpoints:
        workers.append(start_worker(each, name))
        eventually(lambda: waiting(observer, name) == len(workers))
    return workers


def check_order(workers: list[Callable[[], int]]) -> None:
    indexes = [finish() for finish in workers]
    assert indexes == sorted(set(indexes)), indexes


def forward(request: Request, node: harness.Node) -> tuple[int, bytes]:
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
        connection.request(request.command, request.path, request.body, dict(request.headers))
        response = connection.getresponse()
        return response.status, response.read()


def wait_of(request: Request) -> str | None:
    return parse_qs(urlsplit(request.path).query).get("wait", [None])[0]


class Proxy(StandIn):
    """Records the key and the `wait` of each PUT. `intercept` can respond instead of the node, and then returns True."""

    def __init__(self, node: harness.Node, intercept: Callable[[Request], object] = lambda _: False) -> None:
        def respond(request: Request) -> None:
            if request.command == "PUT":
                self.creates.append((request.headers["Idempotency-Key"], wait_of(request)))
            with contextlib.suppress(ConnectionError):
                if not intercept(request):
                    request.answer(*forward(request, node))

        self.creates: list[tuple[str, str | None]] = []
        super().__init__(respond)
        self.url = f"http://127.0.0.1:{self.port}"


@harness.store_variant
def test_waiters_go_in_order_and_cost_no_log_entries(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    cluster.wait_for_transactions()
    leader = cluster.leader()
    first = leader.client().put("job", "test").json["index"]
    workers = queue_up([[node] for node in cluster.nodes * 3], leader, "job")
    leader.client().delete("job")
    check_order(workers)
    assert workers[0]() - first < 5, "a new cluster writes a few entries of its own, but none for the nine waiters"


def test_a_lock_without_wait_is_a_plain_create(cluster: harness.Cluster, name: str) -> None:
    with Proxy(cluster.leader()) as proxy, connect(proxy.url) as cairn, cairn.lock(name):
        assert failure(cairn.lock(name).acquire).status == 412
        assert [wait for _, wait in proxy.creates] == [None, None]


def test_a_long_wait_keeps_its_key_and_its_turn(cluster: harness.Cluster, name: str) -> None:
    leader = cluster.leader()
    first = leader.client().put(name, "test").json["index"]
    with Proxy(cluster.followers()[0]) as proxy:
        patient = start_worker(proxy.url, name, ttl=4)
        eventually(lambda: waiting(leader, name) == 1)
        later = harness.in_background(lambda: leader.client(60).put(name, "next", create=True, query="?wait=60s"))
        eventually(lambda: len(proxy.creates) >= 3 and waiting(leader, name) == 2)  # longer than the TTL
        assert leader.applied() == first
        leader.client().delete(name)
        assert patient() < later().json["index"]
        assert len({key for key, _ in proxy.creates}) == 1 and proxy.creates[0][1] in ("3000ms", "2999ms"), proxy.creates


def test_a_wait_that_is_over_is_a_conflict(cluster: harness.Cluster, name: str) -> None:
    leader = cluster.leader()
    first = leader.client().put(name, "test").json["index"]
    with connect(cluster.nodes) as cairn:
        began = time.monotonic()
        error = failure(cairn.lock(name, wait=0.3).acquire)
        assert time.monotonic() - began >= 0.3
    assert (type(error), error.current_index, error.outcome) == (cairn_client.ConflictError, first, "not_applied")
    assert leader.applied() == first


def test_a_slow_node_gives_a_conflict_too(cluster: harness.Cluster, name: str) -> None:
    cluster.leader().client().put(name, "test")
    with Proxy(cluster.leader(), lambda _: time.sleep(1.3)) as slow, connect(slow.url) as cairn:
        assert isinstance(failure(cairn.lock(name, wait=0.2).acquire), cairn_client.ConflictError)


def test_retries_end_soon_after_the_wait() -> None:
    with connect(f"127.0.0.1:{harness.free_port()}", timeout=9) as cairn:
        began = time.monotonic()
        assert isinstance(failure(cairn.lock("job", wait=0.1).acquire), cairn_client.UnavailableError)
        harness.check_time(time.monotonic() - began, 3.1 + harness.slowness, "a wait of 0.1 s without a node")


def check_failure(cluster: harness.Cluster, victim: harness.Node, fail: Callable[[], object]) -> None:
    others = [node for node in cluster.nodes if node is not victim]
    others[0].client().put("job", "test")
    workers = queue_up([[victim, *others], others, [victim, *others[::-1]]], others[0], "job")
    fail()
    connect(others).delete("job")
    assert len({finish() for finish in workers}) == 3
    history = [*connect(others).changes("job")]
    assert [change.type for change in history] == ["deleted", "created"] * 4, history


def test_the_node_of_a_waiter_is_killed(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    leader, (victim, other) = cluster.leader(), cluster.followers()
    leader.client().put("job", "test")
    with Proxy(other) as proxy:
        workers = queue_up([f"{urls([victim])},{proxy.url}", [leader]], leader, "job")
        victim.kill()
        eventually(lambda: len(proxy.creates) >= 2)  # a whole request has waited on the other node
        leader.client().delete("job")
        check_order(workers)


def test_the_node_of_a_waiter_freezes(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    victim = cluster.followers()[0]
    check_failure(cluster, victim, victim.pause)


def test_the_leader_is_killed(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    check_failure(cluster, cluster.leader(), cluster.leader().kill)


def test_the_leader_freezes(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    check_failure(cluster, cluster.leader(), cluster.leader().pause)


def check_nothing_is_left(node: harness.Node, name: str) -> None:
    """The test's value is still there, and no earlier waiter takes the name after it."""
    eventually(lambda: waiting(node, name) == 0)
    assert node.client().delete(name).json["value"] == "test"
    start_worker([node], name)()
    assert len(list(connect([node]).history(name))) == 4


def test_a_cancelled_task_leaves_the_queue(cluster: harness.Cluster, name: str) -> None:
    async def main() -> None:
        options = {"token": "", "store": harness.store or "", "timeout": 10 * harness.slowness}
        async with cairn_client.connect_async(urls(cluster.followers()), **options) as cairn:
            task = asyncio.create_task(cairn.lock(name, ttl="1h", wait=None).acquire())
            await asyncio.to_thread(eventually, lambda: waiting(leader, name) == 1)
            task.cancel()
            with raises(asyncio.CancelledError):
                await task

    needs_module("aiohttp")
    leader = cluster.leader()
    first = leader.client().put(name, "test").json["index"]
    asyncio.run(main())
    assert leader.applied() <= first + 2, "only giving up may write: its record, and its attempt"
    check_nothing_is_left(leader, name)


def test_closing_the_client_leaves_the_queue(cluster: harness.Cluster, name: str) -> None:
    leader = cluster.leader()
    leader.client().put(name, "test")
    with connect(cluster.followers()) as cairn:
        finish = harness.in_background(lambda: failure(cairn.lock(name, ttl="1h", wait=None).acquire))
        eventually(lambda: waiting(leader, name) == 1)
    assert finish().code == "CLOSED"
    check_nothing_is_left(leader, name)


def test_ctrl_c_leaves_the_queue(cluster: harness.Cluster, name: str) -> None:
    leader = cluster.leader()
    leader.client().put(name, "test")
    with program(cluster.followers(), f"""
            import signal
            signal.signal(signal.SIGINT, signal.default_int_handler)
            try:
                cairn.lock("{name}", ttl="1h", wait=None).acquire()
            except KeyboardInterrupt:
                input("interrupted\\n")""") as process:
        eventually(lambda: waiting(leader, name) == 1)
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline() == "interrupted\n"
        check_nothing_is_left(leader, name)
        output_of(process)


def test_a_waiter_that_gives_up_as_it_wins_releases_the_lock(cluster: harness.Cluster, name: str) -> None:
    def close_before_the_response(request: Request) -> bool:
        if is_first := len(proxy.asked) == 1:
            assert forward(request, leader)[0] == 201
            cairn.close()
            request.rfile.read()
        return is_first

    leader = cluster.leader()
    with Proxy(leader, close_before_the_response) as proxy, connect(proxy.url) as cairn:
        with mock.patch("cairn_client._tenure._CLEANUP_SECONDS", 30):
            assert failure(cairn.lock(name, ttl="1h", wait=None).acquire).code == "CLOSED"
        assert proxy.creates[1:] == [(proxy.creates[0][0], "0s")] and leader.client().get(name).status == 404


def test_only_its_holder_takes_a_lost_lock_again(cluster: harness.Cluster, name: str) -> None:
    with connect(cluster.nodes) as cairn, connect(cluster.nodes) as other:
        lock = cairn.lock(name, ttl=3)
        for _ in range(2):
            lock.acquire()
            other.delete(name)
            lock.wait_lost()
        assert isinstance(harness.in_background(lambda: failure(lock.acquire))(), cairn_client.ConflictError)
        with raises(cairn_client.LockLostError):
            lock.release()
        lock.acquire()
        other.delete(name)
        harness.in_background(lock.wait_lost)()  # a worker that has been given the lock, and will release it
        with raises(cairn_client.ConflictError):
            lock.acquire()


def test_a_node_that_wakes_takes_no_lock_for_a_waiter_that_left(make_cluster: Callable[..., harness.Cluster]) -> None:
    cluster = make_cluster()
    leader, frozen = cluster.leader(), cluster.followers()[0]
    leader.client().put("job", "test")
    frozen.pause()
    with connect([frozen, leader]) as cairn:
        assert failure(cairn.lock("job", ttl="1h", wait=0.5).acquire).status == 412
        cairn.delete("job")
        frozen.resume()
        cluster.wait_caught_up()
        start_worker([frozen], "job", wait=5 * harness.slowness)()


@harness.with_old_release
def test_workers_take_turns_during_an_upgrade(make_cluster: Callable[..., harness.Cluster]) -> None:
    def work(nodes: list[harness.Node]) -> None:
        with connect(nodes) as cairn:
            while not is_over.is_set():
                with cairn.lock("job", ttl="1h", wait="5m"):
                    count = int(cairn.get("count").value)
                    cairn.set("count", str(count + 1))
                    counts.append(count)

    if "OLD_CAIRN" not in os.environ:
        raise unittest.SkipTest("it needs tests/run --upgrade REVISION")
    cluster, is_over, counts = make_cluster(start=False), threading.Event(), []
    for node in cluster.nodes:
        node.program = os.environ["OLD_CAIRN"]
    cluster.start()
    connect(cluster.nodes).set("count", "0")
    with connect(cluster.nodes) as cairn, cairn.lock("job"):
        assert isinstance(failure(cairn.lock("job", wait=0.2).acquire), cairn_client.ConflictError)
    workers = [harness.in_background(lambda first=first: work(cluster.nodes[first:] + cluster.nodes[:first]))
               for first in range(3)]
    try:
        for node in (None, *cluster.followers(), cluster.leader()):
            if node:
                node.terminate()
                node.program = None
                node.start()
                cluster.wait_ready()
            eventually(lambda goal=len(counts) + 30: len(counts) >= goal)
    finally:
        is_over.set()
    for finish in workers:
        finish()
    assert counts == list(range(len(counts)))
