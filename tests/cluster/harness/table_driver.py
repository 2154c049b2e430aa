"""The Python client's part in test_client_table.py."""
import concurrent.futures
import json
import os
import random
import signal
import sys
import time

import cairn_client

cairn = cairn_client.connect(timeout=30)


def print_outcome(call, *arguments):
    try:
        os.write(1, b"missing\n" if call(*arguments) is None else b"done\n")
    except cairn_client.CairnError:
        print("failed")


def get(name):
    print_outcome(cairn.get, name)


def delete(name):
    print_outcome(cairn.delete, name)


def txn(name):
    print_outcome(cairn.txn, [{"put": {"name": name, "value": "1"}}])


def store(name):
    print_outcome(cairn.request, "POST", "/v1/stores", {"name": name})


def many(name, count):
    with concurrent.futures.ThreadPoolExecutor(int(count)) as pool:
        list(pool.map(get, [name] * int(count)))


def subscribe(name):
    stream = cairn.events(name)
    cairn.set(name, "1")
    print("loaded")
    for event in stream:
        print(event.value)


def folder(name):
    with cairn.follow(name, lambda values: print(",".join(sorted(values)))):
        signal.pause()


def create(name):
    cairn.set(name, "1", create=True)


def lock(name, ttl, wait, count):
    def work(_):
        with cairn.lock(name, ttl=ttl, wait=wait):
            time.sleep(0.02)
            os.write(1, b"held\n")

    with concurrent.futures.ThreadPoolExecutor(int(count)) as pool:
        list(pool.map(work, range(int(count))))


def turns(name, workers, count, pause_ms):
    def work(worker):
        own = cairn_client.connect(timeout=30)
        for _ in range(int(count)):
            os.write(1, b"waits %d\n" % worker)
            with own.lock(name, wait="5m"):
                os.write(1, b"holds %d\n" % worker)
                time.sleep(0.05)
            time.sleep(random.uniform(0, int(pause_ms) / 1000))

    with concurrent.futures.ThreadPoolExecutor(int(workers)) as pool:
        list(pool.map(work, range(int(workers))))


def lead(name):
    leader = cairn.elect(name, "me", ttl=2)
    while True:
        leader.acquire()
        print("leading")
        leader.wait_lost()


def hold(name, file):
    try:
        with cairn.lock(name, ttl="1h"):
            print("held")
            while not os.path.exists(file):
                time.sleep(0.01)
    except cairn_client.LockLostError:
        print("lost")


def events(name, cursor, cluster="0"):
    for event in cairn.events(name, cursor=cursor, **({} if cluster == "0" else {"cluster": cluster})):
        print(json.dumps({field: getattr(event, field, None) for field in ("type", "name", "cursor", "cluster")}))


def follow(name):
    def show(values):
        print(values[os.path.basename(name)])
        time.sleep(0.3)

    with cairn.follow(os.path.dirname(name) + "/", show):
        signal.pause()


globals()[sys.argv[1]](*sys.argv[2:])
