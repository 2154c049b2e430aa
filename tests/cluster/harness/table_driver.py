"""The Python client's part in test_client_table.py."""
import concurrent.futures
import contextlib
import json
import os
import random
import signal
import sys
import threading
import time

import cairn_client

cairn = cairn_client.connect(timeout=30)


def print_outcome(call, *arguments):
    try:
        os.write(1, b"missing\n" if call(*arguments) is None else b"done\n")
    except cairn_client.CairnError:
        print("failed")


def until_exists(file):
    while not os.path.exists(file):
        time.sleep(0.01)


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


def flood(name, count):
    many(name, count)
    with contextlib.ExitStack() as files:
        for _ in range(100):
            files.enter_context(open(os.devnull, "rb"))


def crowd(name, count, file):
    for _ in range(int(count)):
        threading.Thread(target=wait_until_closed, args=(name,), daemon=True).start()
    with contextlib.ExitStack() as streams:
        for _ in range(int(count)):
            streams.enter_context(cairn.events(name))
        until_exists(file)
        get(name)


def share(name, count):
    def work():
        for event in stream:
            os.write(1, f"{event.value}\n".encode())

    stream = cairn.events(name)
    for _ in range(3):
        threading.Thread(target=work, daemon=True).start()
    for number in range(int(count)):
        cairn.set(name, str(number))
    signal.pause()


def refused(name):
    for call in (lambda: cairn.set(name, "1"), lambda: cairn.get(name), cairn.elect(name, "me").acquire):
        try:
            call()
        except cairn_client.CairnError as error:
            print(error.outcome if error.reason == "tls_failed" else error)


def limit(kind, size):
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
        calls[kind]()
        print("done")
    except (cairn_client.CairnError, ValueError) as error:
        print(error if isinstance(error, cairn_client.UnavailableError) else "refused")


def limits(*cases):
    for case in cases:
        limit(*case.split("="))


def wait_until_closed(name):
    with contextlib.suppress(cairn_client.CairnError):
        cairn.elect(name, "quitter", ttl="1h").acquire()


def give_up(name, how, file):
    def interrupt():
        until_exists(file)
        os.kill(os.getpid(), signal.SIGINT)

    if how == "close":
        threading.Thread(target=wait_until_closed, args=(name,), daemon=True).start()
        until_exists(file)
        cairn.close()
        return
    signal.signal(signal.SIGINT, signal.default_int_handler)
    threading.Thread(target=interrupt, daemon=True).start()
    with contextlib.suppress(KeyboardInterrupt):
        wait_until_closed(name)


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
            until_exists(file)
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


with cairn:
    globals()[sys.argv[1]](*sys.argv[2:])
