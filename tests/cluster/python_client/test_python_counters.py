"""The Python client's add(), alone and in transactions."""
import asyncio
import contextlib
import http.client

import cluster as harness
from plans import ready
from python_programs import cairn_client, connect, failure, needs_module, raises, urls
from stand_in import StandIn


def test_python_add(cluster, name):
    ready(cluster)
    cairn, hits = connect(cluster.nodes), f"{name}/\udcff"
    first, created = cairn.add(hits, ttl="1h", comment="why"), cairn.get(hits)
    assert first == cairn_client.Added(1, created.index) and next(cairn.history(hits)).comment == "why"
    assert cairn.add(hits, -1, min=0, ttl="5h").value == 0 and cairn.get(hits).expire == created.expire is not None
    for error in (failure(cairn.add, hits, -1, min=0), failure(cairn.add, hits, max=0)):
        assert (type(error), error.reason, error.outcome) == (cairn_client.ConflictError, "out_of_range", "not_applied")
    assert cairn.add(hits, 5, idempotency_key=name) == cairn.add(hits, 5, idempotency_key=name)
    done = cairn.txn([{"add": {"name": hits}}, {"add": {"name": name, "by": 2**63 - 1, "min": 0, "ttl": 3600}}])
    assert done.results == [cairn_client.Added(6, done.index), cairn_client.Added(2**63 - 1, done.index)]
    assert cairn.get(name).expire and failure(cairn.add, name).reason == "counter_overflow"
    assert failure(cairn.txn, [{"add": {"name": hits, "max": 6}}]).status == 412
    for kind, by in ((TypeError, 1.0), (TypeError, "1"), (TypeError, True), (TypeError, None), (ValueError, 2**63)):
        raises(kind, cairn.add, hits, by)
        raises(kind, cairn.txn, [{"add": {"name": hits, "by": by}}])
    for key in ("", "a\nb"):
        raises(ValueError, cairn.add, hits, idempotency_key=key)


def test_python_add_with_asyncio(cluster, name):
    async def add_all():
        async with cairn_client.connect_async(urls(cluster.nodes), token="", timeout=10 * harness.slowness) as cairn:
            return await asyncio.gather(*(cairn.add(name, max=20) for _ in range(30)), return_exceptions=True)

    needs_module("aiohttp")
    ready(cluster)
    results = asyncio.run(add_all())
    assert sorted(each.value for each in results if not isinstance(each, cairn_client.ConflictError)) == [*range(1, 21)]


def test_python_add_counts_once_if_its_response_and_the_leader_are_lost(make_cluster):
    cluster, statuses = make_cluster(3), []
    ready(cluster)
    leader = cluster.leader()

    def lose(request):
        if not statuses:
            with contextlib.closing(http.client.HTTPConnection(leader.host, leader.http_port)) as connection:
                connection.request(request.command, request.path, request.body, dict(request.headers))
                statuses.append(connection.getresponse().status)
            leader.kill()
        request.answer(502, b"")

    with StandIn(lose) as lossy:
        cairn = connect(f"http://127.0.0.1:{lossy.port},{urls(cluster.nodes)}")
        assert (cairn.add("n").value, cairn.get("n").value, statuses) == (1, "1", [200])
