"""connect_async(). The rules that it shares with the other clients are in test_client_table.py."""
import asyncio
import contextlib
import functools
import gc
import inspect
import itertools
import os
import resource
import subprocess
import sys
import textwrap
import threading
import unittest.mock

import cluster as harness
import metrics
import stores
from python_programs import COMPILED, cairn_client, eventually, needs_module, newest_python, output_of, program, raises, urls
from waiters import Queue


def in_loop(test):
    @functools.wraps(test)
    def run(**fixtures):
        needs_module("aiohttp")
        asyncio.run(test(**fixtures))
    return run


def connect(nodes, **options):
    defaults = {"token": "", "store": harness.store or "", "timeout": 10 * harness.slowness}
    return cairn_client.connect_async(nodes if isinstance(nodes, str) else urls(nodes), **defaults | options)


async def until(condition, seconds=20):
    async with asyncio.timeout(seconds * harness.slowness):
        while not (await result if inspect.isawaitable(result := condition()) else result):
            await asyncio.sleep(0.005)


def socket_count():
    count = 0
    for number in os.listdir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):
            count += os.readlink(f"/proc/self/fd/{number}").startswith("socket:")
    return count


def test_both_clients_have_the_same_methods():
    def parameters(kind):
        return {name: [(each.name, each.kind, each.default) for each in inspect.signature(method).parameters.values()]
                for name, method in inspect.getmembers(kind, callable) if name[0] != "_" and name != "aclose"}

    assert parameters(cairn_client.AsyncClient) == parameters(cairn_client.Client)
    ours, theirs = ([*inspect.signature(each).parameters] for each in (cairn_client.connect_async, cairn_client.connect))
    assert ours == theirs


def test_without_the_extra(cluster):
    with program(cluster.nodes, """
            print("asyncio" in sys.modules)
            sys.modules["aiohttp"] = None
            try:
                cairn_client.connect_async()
            except ImportError as error:
                print(error)""") as process:
        has_asyncio, advice = output_of(process)
    assert has_asyncio == "False" and "[async]" in advice and "pip install aiohttp" in advice, advice


@in_loop
async def test_calls_and_pages_need_no_thread(cluster, name):
    threads, large = set(threading.enumerate()), "x" * 500_000
    async with connect(cluster.nodes, token=lambda: asyncio.sleep(0, "")) as cairn:
        await cairn.txn([{"put": {"name": f"{name}/{number:04}", "value": "1"}} for number in range(2100)])
        assert len([value async for value in cairn.list(f"{name}/")]) == 2100
        assert await anext(cairn.names(f"{name}/")) == f"{name}/0000"
        async with cairn.events(f"{name}/a?%") as events, cairn.lock(name), cairn.follow(f"{name}/a") as folder:
            written = await cairn.set(f"{name}/a?%", large, comment="why")
            assert (await anext(events)).value == large
            await folder.wait_for(written.index)
            assert folder.values == {"?%": large} and folder.is_current()
            assert set(threading.enumerate()) <= threads
        assert [change.comment async for change in cairn.history(f"{name}/a?%")] == ["why"]
        assert (await anext(cairn.changes(f"{name}/"))).index == written.index
        assert [entry.type for entry in (await cairn.undo(written.index)).changes] == ["deleted"]
        with raises(cairn_client.ConflictError):
            await cairn.set(f"{name}/0000", "2", create=True)
    assert asyncio.all_tasks() == {asyncio.current_task()}
    with raises(cairn_client.CairnError) as caught:
        await cairn.get(name)
    assert caught.exception.code == "CLOSED"


class CancelledAt:
    """Awaits a coroutine, and cancels its task at the await with this number. With `again`, also at all later ones."""

    def __init__(self, coroutine, number, again):
        self.coroutine, self.number, self.again = coroutine, number, again

    def __await__(self):
        step = functools.partial(self.coroutine.send, None)
        for count in itertools.count():
            try:
                awaited = step()
            except StopIteration:
                return
            if count == self.number or (self.again and count > self.number):
                asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
            try:
                step = functools.partial(self.coroutine.send, (yield awaited))
            except asyncio.CancelledError as error:
                step = functools.partial(self.coroutine.throw, error)


@in_loop
async def test_a_cancellation_at_any_await_leaves_nothing(cluster, name):
    async def work(cairn):
        async with cairn.lock(name, ttl="1h", wait="1m"), cairn.follow(f"{name}/", lambda _: asyncio.sleep(0)):
            async with cairn.events(f"{name}/") as events:
                await cairn.set(f"{name}/a", "1")
                await anext(events)

    async def is_clean(cairn):
        status = await cairn.request("GET", "/metrics?names=cairn_streams")
        streams = sum(float(line.split()[-1]) for line in status.decode().splitlines() if line.startswith("cairn_streams"))
        return streams == 0 and await cairn.get(name) is None

    async def cancelled(cairn, number, again):
        await CancelledAt(work(cairn), number, again)

    gc.collect()
    sockets = socket_count()
    for again in (False, True):
        for number in itertools.count():
            async with connect(cluster.nodes[:1]) as cairn:
                await asyncio.wait([task := asyncio.create_task(cancelled(cairn, number, again))])
                await until(lambda c=cairn: is_clean(c))
                await until(lambda: asyncio.all_tasks() == {asyncio.current_task()})
            await until(lambda: socket_count() <= sockets)
            if not task.cancelled():
                assert task.result() is None and number > 6
                break


@in_loop
async def test_streams_end_and_resume(cluster, name):
    async with connect(cluster.nodes[:1]) as cairn:
        await cairn.set(name, "0")
        sockets = socket_count()
        async for _ in cairn.watch(name):
            break
        await until(lambda: socket_count() <= sockets)
        events = await cairn.events(name)
        for value in "123":
            with raises(TimeoutError):
                await asyncio.wait_for(anext(events), 0.02)
            await cairn.set(name, value)
            assert (await anext(events)).value == value
        readers = [asyncio.ensure_future(anext(each, "ended")) for each in (events, await cairn.events(name))]
        await events.close()
        assert await readers[0] == "ended"
    assert await readers[1] == "ended"


@in_loop
async def test_a_silent_node_stops_neither_the_loop_nor_a_stream(make_cluster, name):
    cluster = make_cluster()
    silent, leader = cluster.followers()[0], cluster.leader()
    async with connect([silent, leader]) as cairn, cairn.events(name) as events:
        silent.pause()
        leader.client().put(name, "1")
        calls = asyncio.gather(anext(events), anext(cairn.list(name)))
        await asyncio.sleep(0.05)
        assert not calls.done()
        assert [each.value for each in await calls] == ["1", "1"]
    silent.resume()


async def repeated_with_timeouts(call, seconds):
    async with asyncio.timeout(20 * harness.slowness):
        while True:
            with contextlib.suppress(TimeoutError):
                return await asyncio.wait_for(call(), seconds)


@in_loop
async def test_a_program_with_its_own_timeouts_leaves_a_silent_node(make_cluster, name):
    cluster = make_cluster()
    silent, leader = cluster.followers()[0], cluster.leader()
    async with connect([silent, leader]) as one, connect([silent, leader]) as other, one.events(name) as events:
        silent.pause()
        leader.client().put(name, "1")
        found = await asyncio.gather(repeated_with_timeouts(lambda: anext(events), 0.001),
                                     repeated_with_timeouts(lambda: other.get(name), 1))
        assert [each.value for each in found] == ["1", "1"]
    silent.resume()


def test_closing_waits_for_the_release_of_a_cancelled_task(cluster, name):
    async def main():
        async with connect(cluster.nodes) as cairn:
            async def hold():
                async with cairn.lock(name, ttl="1h"):
                    held.set()
                    await asyncio.Event().wait()

            held, task = asyncio.Event(), asyncio.create_task(hold())
            await held.wait()
            task.cancel()

    needs_module("aiohttp")
    asyncio.run(main())
    assert cluster.leader().client().get(name).status == 404


def run_strictly(python, nodes, text):
    """Returns the program's lines and its log. Any warning fails the test."""
    environment = harness.clean_environment(CAIRN_ENDPOINT=urls(nodes), PYTHONPATH=COMPILED)
    ended = subprocess.run([python, "-BWerror", "-c", "import asyncio, cairn_client\n" + textwrap.dedent(text)], text=True,
                           env=environment, capture_output=True, timeout=30 * harness.slowness, check=False)
    assert ended.returncode == 0 and not any(word in ended.stderr for word in ("Warning", "Unclosed", "Task")), ended.stderr
    return ended.stdout.splitlines(), ended.stderr


def check_leader_resigns(python, cluster, name, main):
    run_strictly(python, cluster.nodes, textwrap.dedent(f"""
        async def lead(leads):
            async with cairn_client.connect_async() as cairn, cairn.elect("{name}", "me", ttl="1h"):
                leads.set()
                await asyncio.Event().wait()
        """) + textwrap.dedent(main))
    assert cluster.leader().client().get(name).status == 404


def test_a_program_cancels_its_leader_and_ends(cluster, name):
    needs_module("aiohttp")
    check_leader_resigns(sys.executable, cluster, name, """
        async def main(steps):
            task = asyncio.create_task(lead(leads := asyncio.Event()))
            await leads.wait()
            task.cancel()
            for _ in range(steps):
                await asyncio.sleep(0)
        for steps in range(12):  # the loop ends at each step of the release
            asyncio.run(asyncio.wait_for(main(steps), 10))""")


def test_anyio_cancels_a_leader(cluster, name):
    check_leader_resigns(newest_python(), cluster, name, """
        import anyio
        async def serve(leads, cancels):
            async with anyio.create_task_group() as group:
                group.start_soon(lead, leads)
                await asyncio.wait_for(leads.wait(), 10)
                if cancels:
                    group.cancel_scope.cancel()
        async def forget():
            task = asyncio.create_task(serve(leads := asyncio.Event(), False))
            await asyncio.wait_for(leads.wait(), 10)
        anyio.run(serve, asyncio.Event(), True)
        asyncio.run(forget())""")


def test_a_later_loop_resumes_a_stream_and_learns_that_a_folder_has_stopped(cluster, name):
    needs_module("aiohttp")
    lines, log = run_strictly(sys.executable, cluster.nodes, f"""
        cairn = cairn_client.connect_async()
        async def load():
            return await cairn.follow("{name}/"), await cairn.events("{name}/")
        async def main():
            await cairn.set("{name}/a", "1")
            print(dict(folder.values), folder.is_current(), folder.error and folder.error.code, (await anext(events)).value)
        folder, events = asyncio.run(load())
        # A connection that outlives its loop warns only if the collector happens to find it before its response.
        import aiohttp, gc
        gc.collect()
        assert not any(isinstance(each, aiohttp.connector.Connection) for each in gc.get_objects())
        asyncio.run(main())""")
    assert lines == ["{} False CLOSED 1"] and log.count("Stopped following") == 1, (lines, log)


def test_a_folder_goes_on_with_its_paused_loop(cluster, name):
    async def error_code():
        return folder.error and folder.error.code

    async def write():
        async with cairn:
            for value in "123":
                await folder.wait_for((await cairn.set(f"{name}/a", value)).index)
            assert folder.is_current() and folder.error is None

    needs_module("aiohttp")
    cairn = connect(cluster.nodes)
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        folder = loop.run_until_complete(cairn.follow(f"{name}/"))
        assert asyncio.run(error_code()) == "CLOSED"
        loop.run_until_complete(write())


def test_tasks_of_a_later_loop_share_iterators(cluster, name):
    async def share():
        await events
        reads = asyncio.gather(anext(events), anext(events))
        for value in "12":
            await cairn.set(name, value)
        assert sorted(each.value for each in await reads) == ["1", "2"]

    needs_module("aiohttp")
    events = (cairn := connect(cluster.nodes)).events(name)
    for _ in range(2):
        asyncio.run(share())
    asyncio.run(cairn.close())


def congested(cairn):
    """Fills the pool of plain calls. Returns the event that lets these calls go on, and their future."""
    async def send(url, method, target, *rest):
        if "/burst" in target:
            await gate.wait()
        return await real_send(url, method, target, *rest)

    gate, real_send, cairn._io.send = asyncio.Event(), cairn._io.send, send
    return gate, asyncio.gather(*(cairn.get("burst", timeout=300) for _ in range(100)))


@in_loop
async def test_a_full_pool_times_out_calls_and_delays_no_lock(cluster, name):
    async with connect(cluster.nodes) as cairn, asyncio.timeout(5 * harness.slowness):
        gate, burst = congested(cairn)
        await asyncio.sleep(0)
        async with cairn.lock(name, ttl="1h"):
            with raises(cairn_client.UnavailableError):
                await cairn.get(name, timeout=0.01)
        asyncio.get_running_loop().call_later(0.6, gate.set)  # a write would have too little time left
        with raises(cairn_client.UnavailableError) as caught:
            await cairn.set(name, "1", timeout=1)
        await burst
        assert caught.exception.outcome == "not_applied" and await cairn.get(name) is None


def test_a_later_loop_gets_the_slots_of_abandoned_calls(cluster, name):
    needs_module("aiohttp")
    with program(cluster.nodes, f"""
            import asyncio
            cairn = cairn_client.connect_async(token=lambda: "" if loop.is_closed() else asyncio.sleep(300))
            loop = asyncio.new_event_loop()
            calls = [loop.create_task(cairn.get("{name}")) for _ in range(100)]
            loop.run_until_complete(asyncio.sleep(0))
            loop.close()
            print(asyncio.run(cairn.get("{name}")))
            os._exit(0)""") as process:
        assert output_of(process) == ["None"]


@in_loop
async def test_closing_releases_hundreds_of_locks_and_waiters(cluster, name):
    async def hold(lock_name):
        async with cairn.lock(lock_name, ttl="1h", wait=None):
            held.append(lock_name)
            await asyncio.Event().wait()

    async def slow_send(url, method, target, *rest):
        async with one_at_a_time:  # the releases need more than their time limit on any machine
            await asyncio.sleep(0.002 * stretch)
        reply = await real_send(url, method, target, *rest)
        give_ups.extend([target] * ("wait=0s" in target))
        return reply

    held, give_ups, one_at_a_time, queue = [], [], asyncio.Lock(), Queue(cluster.leader().client(), name)
    # A client stops cleaning up after a pause of half a second, which a busy machine can cause. So the times are longer.
    stretch, tenure, nodes = 2 * harness.slowness, cairn_client._tenure, cairn_client._nodes
    with (unittest.mock.patch.object(tenure, "_CLEANUP_SECONDS", stretch * tenure._CLEANUP_SECONDS),
          unittest.mock.patch.object(nodes, "_CLOSING_SECONDS", stretch * nodes._CLOSING_SECONDS)):
        async with connect(cluster.nodes) as cairn:
            holders = [asyncio.create_task(hold(f"{name}/{number}")) for number in range(250)]
            waiters = [asyncio.create_task(hold(name)) for _ in range(150)]
            await until(lambda: len(held) == 250 and queue.count() == 150, seconds=50)
            real_send, cairn._io.send = cairn._io.send, slow_send
            for task in holders:
                task.cancel()
    assert len(give_ups) >= 150, len(give_ups)
    await asyncio.gather(*holders, *waiters, return_exceptions=True)
    async with connect(cluster.nodes) as cairn:
        assert [each async for each in cairn.names(f"{name}/")] == []


@in_loop
async def test_tasks_share_a_listing(cluster, name):
    async def read(names):
        return [each async for each in names]

    async with connect(cluster.nodes) as cairn:
        await cairn.set(name, "1")
        names = cairn.names(name)
        assert sum(await asyncio.gather(read(names), read(names)), []) == [name]


@in_loop
async def test_a_callback_may_start_and_cancel_tasks(cluster, name):
    seen, tasks, go = {}, [], asyncio.Event()

    async def write_and_look():
        await go.wait()
        await folder.wait_for((await cairn.set(f"{name}/a", "2")).index)
        return dict(seen)

    async def on_change(values):
        if not values:
            tasks.extend(map(asyncio.create_task, (asyncio.Event().wait(), write_and_look())))
        elif values["a"] == "1":
            tasks[0].cancel()
            await tasks[0]
        await asyncio.sleep(0.02)
        seen.update(values)

    async with connect(cluster.nodes) as cairn, cairn.follow(f"{name}/", on_change) as folder:
        await folder.wait_for((await cairn.set(f"{name}/a", "1")).index)
        assert isinstance(folder.error, asyncio.CancelledError)
        go.set()
        assert (await tasks[1], folder.error) == ({"a": "2"}, None)


def test_a_callback_that_waits_for_the_caller_fails_no_wait(cluster, name):
    mutex = threading.Lock()
    with cairn_client.connect(urls(cluster.nodes), token="", store=harness.store or "") as cairn, mutex:
        folder = cairn.follow(f"{name}/", lambda values: values and mutex.acquire())
        index = cairn.set(f"{name}/a", "1").index
        eventually(lambda: folder.values)
        folder.wait_for(index, timeout=0.05)


def test_a_mock_of_the_blocking_client_blocks():
    assert not inspect.isawaitable(unittest.mock.MagicMock(spec=cairn_client.Client).get("a"))
    assert not inspect.iscoroutinefunction(inspect.unwrap(cairn_client.Client.get))
    assert "Iterator" in str(inspect.signature(cairn_client.Client.list).return_annotation)


@in_loop
async def test_tasks_share_a_lock_which_outlives_its_client(cluster, name):
    async with connect(cluster.nodes) as cairn:
        lock, indexes = cairn.lock(name, wait="1m"), []

        @lock
        async def work():
            indexes.append(lock.index)
            await asyncio.sleep(0.005)
            assert lock.is_valid() and indexes[-1] == lock.index

        await asyncio.gather(*(work() for _ in range(10)))
        assert len(set(indexes)) == 10
        async with cairn.lock(name):
            await cairn.delete(name)  # that is a release
        with raises(cairn_client.LockLostError):
            async with cairn.lock(name, ttl="1h"):
                await cairn.close()
    assert cluster.leader().client().get(name).status == 404


@in_loop
async def test_wait_for_returns_after_the_callback(cluster, name):
    seen = []

    async def on_change(values):
        if values.get("a") == "inner":
            await folder.wait_for((await cairn.set(f"{name}/a", "after")).index)
        await asyncio.sleep(0.005)
        seen.append(values.get("a"))

    async with connect(cluster.nodes) as cairn, cairn.follow(f"{name}/", on_change) as folder:
        for value in map(str, range(20)):
            await folder.wait_for((await cairn.set(f"{name}/a", value)).index)
            assert seen[-1] == value
        await cairn.set(f"{name}/a", "inner")
        await until(lambda: seen[-1] == "after")
        assert folder.error is None


@in_loop
async def test_a_token_function_that_hangs(cluster, name):
    async with connect(cluster.nodes, token=asyncio.Event().wait, timeout=0.2) as cairn:
        with raises(cairn_client.UnavailableError) as caught:
            await cairn.set(name, "1")
    assert "token function" in str(caught.exception) and caught.exception.outcome == "not_applied"


@in_loop
async def test_a_write_without_a_key_is_sent_once():
    """aiohttp would repeat it by itself when a reused connection breaks."""
    methods = []

    async def serve(reader, writer):
        with contextlib.closing(writer):
            while True:
                methods.append((await reader.readuntil(b"\r\n\r\n")).split()[0])
                if methods[-1] != b"GET":
                    return
                writer.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        async with connect(f"127.0.0.1:{server.sockets[0].getsockname()[1]}") as cairn:
            await cairn.request("GET", "/v1/cluster")
            with raises(cairn_client.UnavailableError) as caught:
                await cairn.request("DELETE", "/v1/stores/a")
    assert (methods, caught.exception.outcome) == ([b"GET", b"DELETE"], "unknown")


@in_loop
async def test_tls_and_tokens(make_cluster, directory):
    secure = stores.Certified(make_cluster, directory, 1, [])
    endpoints = urls(secure.cluster.nodes, "https")
    async with connect(endpoints, ca=secure.ca, token=secure.token) as cairn:
        assert (await cairn.set("a", "1")).index == (await anext(cairn.watch("a"))).index
    for options, status, reason in (({"ca": secure.ca}, 401, None), ({"token": secure.token}, 0, "tls_failed")):
        async with connect(endpoints, **options) as cairn:
            with raises(cairn_client.CairnError) as caught:
                await cairn.set("a", "2")
        assert (caught.exception.status, caught.exception.outcome) == (status, "not_applied")
        assert reason in (None, caught.exception.reason)


@harness.long
def test_1000_streams_and_200_waiters_under_uvicorn(make_cluster):
    needs_module("uvicorn")
    needs_module("aiohttp")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    node = make_cluster(1).nodes[0]

    async def request(port, path):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        with contextlib.closing(writer):
            writer.write(f"GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
            return (await reader.read()).partition(b"\r\n\r\n")[2].decode()

    async def request_all(port):
        return await asyncio.gather(*(request(port, path) for path in ["/stream"] * 1000 + ["/lock"] * 200))

    with program([node], """
            import socket, threading, uvicorn
            cairn = cairn_client.connect_async(timeout=60)
            async def application(scope, receive, send):
                if scope["path"] == "/lock":
                    async with cairn.lock("job", wait=None) as lock:
                        body = str(lock.index)
                else:
                    async for event in cairn.events("news"):
                        body = f"{event.value} {threading.active_count()}"
                        break
                headers = [(b"content-length", b"%d" % len(body))]
                await send({"type": "http.response.start", "status": 200, "headers": headers})
                await send({"type": "http.response.body", "body": body.encode()})
            listener = socket.create_server(("127.0.0.1", 0), backlog=2000)
            print(listener.getsockname()[1])
            uvicorn.Server(uvicorn.Config(application, lifespan="off", log_level="warning")).run([listener])
            """) as server:
        port, client, bodies = int(server.stdout.readline()), node.client(), []
        client.put("job", "test")
        wait_for_bodies = harness.in_background(lambda: bodies.extend(asyncio.run(request_all(port))))
        eventually(lambda: client.request("GET", "/v1/waiters").json["waiters"] == [{"name": "job", "count": 200}])
        eventually(lambda: metrics.of(node)["cairn_streams"].total() == 1000)
        client.put("news", "hello")
        client.delete("job")
        wait_for_bodies()
        assert set(bodies[:1000]) == {"hello 1"} and len(set(bodies[1000:])) == 200
        eventually(lambda: metrics.of(node)["cairn_streams"].total() == 0 and client.get("job").status == 404)
