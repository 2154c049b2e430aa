"""The Python client's part in test_client_table.py."""
import concurrent.futures
import json
import os
import signal
import sys
import time

import cairn_client

cairn = cairn_client.connect(timeout=30)


def create(name):
    cairn.set(name, "1", create=True)


def lock(name, ttl, wait, count):
    def work(_):
        with cairn.lock(name, ttl=ttl, wait=wait):
            time.sleep(0.02)
            os.write(1, b"held\n")

    with concurrent.futures.ThreadPoolExecutor(int(count)) as pool:
        list(pool.map(work, range(int(count))))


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
