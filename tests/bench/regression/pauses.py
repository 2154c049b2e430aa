"""The longest time that a small client goes without a successful response."""
import itertools
import multiprocessing
import time

import cluster as harness

INTERVAL_SECONDS = 0.002
TIMEOUT_SECONDS = 60


def is_accepted(response):
    """False if the node is overloaded. Any other error fails the load."""
    if response.status in (200, 201):
        return True
    assert response.status == 503 and response.json["code"] == "OVERLOADED", response
    return False


def probe(node, pipe):
    """Writes and reads in turn. Sends a message once it runs, and its result once it has received a message."""
    harness.die_with_parent()
    client = node.client(TIMEOUT_SECONDS)
    assert is_accepted(client.put("probe", "x")), "the node is overloaded before the load"
    longest_seconds = 0
    pipe.send(None)
    for request in itertools.cycle((lambda: client.put("probe", "x"), lambda: client.get("probe"))):
        began = time.monotonic()
        while not is_accepted(request()):
            time.sleep(INTERVAL_SECONDS)
        longest_seconds = max(longest_seconds, time.monotonic() - began)
        if pipe.poll(INTERVAL_SECONDS):
            break
    pipe.send(1000 * longest_seconds)


def receive(pipe):
    assert pipe.poll(TIMEOUT_SECONDS), f"the small client had no success for {TIMEOUT_SECONDS} s"
    return pipe.recv()


def longest_ms(node, work):
    """The client is a process, because a thread would also measure its waits for Python's interpreter lock."""
    context = multiprocessing.get_context("fork")
    pipe, client_pipe = context.Pipe()
    process = context.Process(target=probe, args=(node, client_pipe))
    process.start()
    client_pipe.close()
    try:
        receive(pipe)
        work()
        pipe.send(None)
        return receive(pipe)
    finally:
        process.kill()
        process.join()
        pipe.close()
