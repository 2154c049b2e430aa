"""The asyncio client's part in test_client_table.py."""
import asyncio
import contextlib
import json
import os
import random
import sys

import cairn_client

sys.modules["gunicorn"] = None  # or Debian's aiohttp imports it, and its whole server
cairn = cairn_client.connect_async(timeout=30)


async def print_outcome(call):
    try:
        print("missing" if await call is None else "done")
    except cairn_client.CairnError:
        print("failed")


async def until_exists(file):
    while not os.path.exists(file):
        await asyncio.sleep(0.01)


async def get(name):
    await print_outcome(cairn.get(name))


async def delete(name):
    await print_outcome(cairn.delete(name))


async def txn(name):
    await print_outcome(cairn.txn([{"put": {"name": name, "value": "1"}}]))


async def store(name):
    await print_outcome(cairn.request("POST", "/v1/stores", {"name": name}))


async def many(name, count):
    await asyncio.gather(*(get(name) for _ in range(int(count))))


async def flood(name, count):
    await many(name, count)
    with contextlib.ExitStack() as files:
        for _ in range(100):
            files.enter_context(open(os.devnull, "rb"))


async def crowd(name, count, file):
    waiters = asyncio.gather(*(wait_until_closed(name) for _ in range(int(count))))
    async with contextlib.AsyncExitStack() as streams:
        for _ in range(int(count)):
            await streams.enter_async_context(cairn.events(name))
        await until_exists(file)
        await get(name)
        await waiters


async def share(name, count):
    async def work():
        async for event in stream:
            print(event.value)

    stream = await cairn.events(name)
    workers = asyncio.gather(work(), work(), work())
    for number in range(int(count)):
        await cairn.set(name, str(number))
    await workers


async def refused(name):
    for call in (lambda: cairn.set(name, "1"), lambda: cairn.get(name), cairn.elect(name, "me").acquire):
        try:
            await call()
        except cairn_client.CairnError as error:
            print(error.outcome if error.reason == "tls_failed" else error)


async def limit(kind, size):
    size = int(size)
    calls = {
        "name": lambda: cairn.set("n" * size, "1"),
        "value": lambda: cairn.set("a", b"\xff" * size),
        "comment": lambda: cairn.set("a", "1", comment="c" * size),
        "operations": lambda: cairn.txn([{"put": {"name": f"a/{number}", "value": "1"}} for number in range(size)]),
        "sum": lambda: cairn.add(f"sum/{size}", size),
        "lock_ttl_ms": lambda: cairn.lock("job", ttl=f"{size}ms").acquire(),
    }
    try:
        await calls[kind]()
        print("done")
    except (cairn_client.CairnError, ValueError) as error:
        print(error if isinstance(error, cairn_client.UnavailableError) else "refused")


async def limits(*cases):
    for case in cases:
        await limit(*case.split("="))


async def wait_until_closed(name):
    with contextlib.suppress(cairn_client.CairnError):
        await cairn.elect(name, "quitter", ttl="1h").acquire()


async def give_up(name, how, file):
    task = asyncio.create_task(wait_until_closed(name))
    await until_exists(file)
    if how == "cancel":
        task.cancel()
    await cairn.close()
    os._exit(0)  # as uvicorn does after SIGTERM, so nothing can run after close()


async def subscribe(name):
    stream = await cairn.events(name)
    await cairn.set(name, "1")
    print("loaded")
    async for event in stream:
        print(event.value)


async def folder(name):
    async with cairn.follow(name, lambda values: print(",".join(sorted(values)))):
        await asyncio.Event().wait()


async def create(name):
    await cairn.set(name, "1", create=True)


async def lock(name, ttl, wait, count):
    async def work():
        async with cairn.lock(name, ttl=ttl, wait=wait):
            await asyncio.sleep(0.02)
            print("held")

    await asyncio.gather(*(work() for _ in range(int(count))))


async def turns(name, workers, count, pause_ms):
    async def work(worker):
        async with cairn_client.connect_async(timeout=30) as own:
            for _ in range(int(count)):
                print("waits", worker)
                async with own.lock(name, wait="5m"):
                    print("holds", worker)
                    await asyncio.sleep(0.05)
                await asyncio.sleep(random.uniform(0, int(pause_ms) / 1000))

    await asyncio.gather(*map(work, range(int(workers))))


async def lead(name):
    leader = cairn.elect(name, "me", ttl=2)
    while True:
        await leader.acquire()
        print("leading")
        await leader.wait_lost()


async def hold(name, file):
    try:
        async with cairn.lock(name, ttl="1h"):
            print("held")
            await until_exists(file)
    except cairn_client.LockLostError:
        print("lost")


async def abandon(name, file):
    task = asyncio.create_task(cairn.lock(name, ttl="1h", wait="1h").acquire())
    await until_exists(file)
    task.cancel()
    print("cancelled")
    await asyncio.Event().wait()


async def events(name, cursor, cluster="0"):
    async for event in cairn.events(name, cursor=cursor, **({} if cluster == "0" else {"cluster": cluster})):
        print(json.dumps({field: getattr(event, field, None) for field in ("type", "name", "cursor", "cluster")}))


async def follow(name):
    async def show(values):
        print(values[os.path.basename(name)])
        await asyncio.sleep(0.3)

    async with cairn.follow(os.path.dirname(name) + "/", show):
        await asyncio.Event().wait()


async def main():
    async with cairn:
        await globals()[sys.argv[1]](*sys.argv[2:])


asyncio.run(main())
