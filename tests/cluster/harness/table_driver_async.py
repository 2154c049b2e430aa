"""The asyncio client's part in test_client_table.py."""
import asyncio
import json
import os
import random
import sys

import cairn_client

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
