"""The Python client's locks and streams in coroutines."""
import asyncio
import concurrent.futures
import contextlib
import socket
import threading
import time
import urllib.request

import cluster as harness
from python_programs import cairn_client, connect, eventually, needs_module, program, raises, urls


def has_threads():
    return any(thread.name in ("cairn-async", "cairn-lock") for thread in threading.enumerate())


def test_tasks_take_turns_and_cancelled_ones_leave_nothing(cluster, name):
    holders = []

    async def work(lock):
        async with lock:
            holders.append(lock.index)
            await asyncio.sleep(0.002)
            assert holders[-1] == lock.index

    async def main():
        shared = cairn.lock(name, wait=None)
        await asyncio.gather(*(work(lock) for _ in range(10) for lock in (shared, cairn.elect(name, "me"))))
        assert holders == sorted(set(holders)) and len(holders) == 20
        for step in range(30):  # at any point of taking, holding and releasing
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(work(shared), step / 3000)
        async with shared:
            other = cairn.lock(name, wait=None)
            for waiting in (work(shared), work(other), asyncio.to_thread(other.acquire)):
                with raises(asyncio.TimeoutError):
                    await asyncio.wait_for(waiting, 0.1)
            with raises(cairn_client.ConflictError):
                await work(cairn.lock(name))
        with raises(cairn_client.LockLostError):
            async with other:
                connect(cluster.nodes).delete(name)

    with connect(cluster.nodes) as cairn:
        asyncio.run(main())
        eventually(lambda: not has_threads())
        assert cairn.get(name) is None


def test_only_its_holder_takes_a_lost_lock_again(cluster, name):
    async def lead_twice():
        for _ in range(2):
            await asyncio.to_thread(lock.acquire)
            other.delete(name)
            await asyncio.to_thread(lock.wait_lost)

    with connect(cluster.nodes) as cairn, connect(cluster.nodes) as other:
        lock = cairn.lock(name, ttl=3)
        asyncio.run(lead_twice())
        for other_caller in (lock.acquire, lambda: asyncio.run(asyncio.to_thread(lock.acquire))):
            with raises(cairn_client.ConflictError):
                other_caller()
        with raises(cairn_client.LockLostError):
            lock.release()
        lock.acquire()
        other.delete(name)
        harness.in_background(lock.wait_lost)()  # a worker that has been given the lock, and will release it
        with raises(cairn_client.ConflictError):
            lock.acquire()


def test_a_task_that_is_cancelled_with_its_result_leaves_no_lock(cluster, name):
    async def main():
        task = asyncio.create_task(asyncio.to_thread(lock.acquire))
        await asyncio.sleep(0)
        eventually(lock.is_valid)
        time.sleep(0.05)  # the result then waits in the loop, just before the cancellation
        asyncio.get_running_loop().call_soon(task.cancel)
        with raises(asyncio.CancelledError):
            await task

    with connect(cluster.nodes) as cairn:
        lock = cairn.lock(name, ttl="1h")
        asyncio.run(main())
        eventually(lambda: cairn.get(name) is None)


def test_a_task_that_starts_to_wait_late_leaves_no_lock(cluster, name):
    class SlowExecutor(concurrent.futures.ThreadPoolExecutor):
        def submit(self, *arguments):
            job = super().submit(*arguments)
            eventually(has_sent.is_set)  # as if the loop's thread got no CPU time
            return job

    async def main():
        asyncio.get_running_loop().set_default_executor(SlowExecutor())
        with raises(asyncio.TimeoutError):
            await asyncio.wait_for(asyncio.to_thread(waiter.lock(name, ttl="1h", wait=None).acquire), 0.01)
        cairn.delete(name)

    has_sent = threading.Event()
    with connect(cluster.nodes) as cairn, connect(cluster.nodes, token=lambda: has_sent.set() or "") as waiter:
        cairn.set(name, "other")
        asyncio.run(main())
        eventually(lambda: cairn.get(name) is None)


def test_a_holder_that_is_cancelled_during_a_short_outage_leaves_no_lock(make_cluster):
    async def hold():
        async with cairn.lock("job", ttl="1h"):
            node.pause()
            asyncio.current_task().cancel()
            await asyncio.sleep(1000)

    node = make_cluster(1).nodes[0]
    with connect([node]) as cairn:
        with raises(asyncio.CancelledError):
            asyncio.run(hold())
        node.resume()
        eventually(lambda: cairn.get("job") is None)


def test_a_cancelled_read_loses_no_event(cluster, name):
    async def main():
        async with cairn.events(f"{name}/") as events:
            for number in range(3):
                with raises(asyncio.TimeoutError):
                    await asyncio.wait_for(anext(events), 0.02)
                if number:
                    eventually(lambda: not has_threads())
                cairn.set(f"{name}/a", str(number))
                assert (await anext(events)).value == str(number)
            cairn.delete(f"{name}/a")
            assert ((event := await anext(events)).type, event.value) == ("deleted", "2")
        assert [event async for event in events] == [] and (await anext(cairn.watch(f"{name}/a"))).value is None

    with connect(cluster.nodes) as cairn:
        asyncio.run(main())


def test_a_silent_node_does_not_stop_the_loop(cluster, name):
    async def main():
        asyncio.get_running_loop().call_soon(silent.close)
        async with cairn.events(name) as events:
            assert silent.fileno() == -1, "the loop went on"
            cluster.nodes[0].client().put(name, "1")
            assert (await anext(events)).value == "1"
        async for update in cairn.watch(name):
            assert update.value == "1"
            break

    with socket.create_server(("127.0.0.1", 0)) as silent:
        with connect(f"127.0.0.1:{silent.getsockname()[1]},{urls(cluster.nodes)}") as cairn:
            asyncio.run(main())


@harness.long
def test_200_requests_wait_under_uvicorn(make_cluster):
    needs_module("uvicorn")
    node = make_cluster(1).nodes[0]
    with program([node], """
            import socket, uvicorn
            async def application(scope, receive, send):
                async with cairn.lock(scope["path"][1:], wait=None) as lock:
                    body = str(lock.index).encode()
                await send({"type": "http.response.start", "status": 200})
                await send({"type": "http.response.body", "body": body})
            listener = socket.create_server(("127.0.0.1", 0), backlog=500)
            print(listener.getsockname()[1])
            uvicorn.Server(uvicorn.Config(application, lifespan="off", log_level="warning")).run([listener])
            """) as server, concurrent.futures.ThreadPoolExecutor(200) as pool:
        base = f"http://127.0.0.1:{server.stdout.readline().strip()}/"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        first = node.client().put("job", "test").json["index"]
        responses = pool.map(lambda _: opener.open(base + "job", timeout=100).read(), range(200))
        eventually(lambda: node.client().request("GET", "/v1/waiters").json["waiters"] == [{"name": "job", "count": 200}])
        assert opener.open(base + "other").status == 200
        node.client().delete("job")
        assert len(set(responses)) == 200 and node.client().get("job").status == 404
        print(f"    {node.applied() - first} log entries")
