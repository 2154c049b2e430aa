"""A waiter that gives up with `wait=0s` holds nothing afterwards, or learns what it holds."""
import contextlib
import random
import signal

import cluster as harness
import haproxy
from processes import finish, running
from stores import Store, expect
from stream_socket import Socket
from waiters import Queue, Waiter, new_key


def give_up(node, name, waiter):
    return Waiter(node, name, waiter.value, wait="0s", key=waiter.key).response()


@harness.quick
def test_giving_up_on_any_node_ends_only_the_waits_with_that_key(cluster, name):
    queue = Queue(cluster.leader().client(), name)
    leaving = [queue.join(node, f"leaving {node.id}", key=new_key()) for node in cluster.nodes]
    staying = queue.join(cluster.node(1), "staying", key=new_key())
    for waiter in leaving:
        expect(give_up(cluster.node(waiter.node.id % 3 + 1), name, waiter), 412)
        expect(waiter.response(), 412)
    queue.wait_for(1)
    queue.check_turns(staying)


def test_giving_up_too_late_returns_the_lock(cluster, name):
    queue = Queue(cluster.leader().client(), name)
    waiter = queue.join(cluster.node(1), "late", key=new_key())
    queue.check_turns(waiter)
    assert expect(give_up(cluster.node(2), name, waiter), 201).json["index"] == queue.index


def test_a_request_that_was_overtaken_by_its_giving_up_does_not_wait(cluster, name):
    queue, key = Queue(cluster.leader().client(), name), new_key()
    expect(Waiter(cluster.node(1), name, "slow", wait="0s", key=key).response(), 412)
    queue.release()
    expect(Waiter(cluster.node(2), name, "slow", key=key).response(), 412)
    expect(queue.client.get(name), 404)


def test_the_next_leader_knows_who_has_given_up(cluster, name):
    queue, key = Queue(cluster.leader().client(), name), new_key()
    put = {"id": 1, "operations": [{"put": {"name": name, "value": "x", "create": True}}], "idempotency_key": new_key()}
    with contextlib.closing(Socket(cluster.node(1))) as socket:
        expect(Waiter(cluster.node(1), name, "slow", wait="0s", key=key).response(), 412)
        assert socket.ask(wait="0s", **put)["error"]["status"] == 412
        Store(cluster, "default").move_leader(cluster.node(cluster.leader().id % 3 + 1))
        queue.release()
        expect(Waiter(cluster.node(2), name, "slow", key=key).response(), 412)
        assert socket.ask(wait="60s", **put)["error"]["status"] == 412
        assert socket.ask(wait="0s", **put)["error"]["status"] == 412
    expect(queue.client.get(name), 404)


def test_giving_up_during_a_release_tells_who_has_the_name(cluster, name):
    chance = random.Random(1)
    for number in range(40):
        queue = Queue(cluster.leader().client(), f"{name}/{number}")
        waiter = queue.join(chance.choice(cluster.nodes), "racing", key=new_key())
        released = harness.in_background(queue.release)
        response = give_up(chance.choice(cluster.nodes), queue.name, waiter)
        released()
        waiter.response()
        held = queue.client.get(queue.name)
        assert (response.status, held.status) in ((201, 200), (412, 404)), (response, held)
        assert held.status == 404 or held.json["index"] == response.json["index"]


def test_a_websocket_can_give_up(cluster, name):
    queue = Queue(cluster.leader().client(), name)
    command = {"id": 1, "operations": [{"put": {"name": name, "value": "x", "create": True}}], "idempotency_key": new_key()}
    with contextlib.closing(Socket(cluster.node(1))) as first, contextlib.closing(Socket(cluster.node(2))) as second:
        with queue.growing():
            first.say(wait="60s", **command)
        assert second.ask(wait="0s", **command)["error"]["status"] == 412
        assert first.hear()["error"]["status"] == 412
    queue.wait_for(0)


def test_an_interrupted_command_behind_haproxy_does_not_get_the_lock(cluster, name, directory):
    cases = ((signal.SIGINT, "lock", "--wait=1m"), (signal.SIGTERM, "elect", "me"), (signal.SIGHUP, "lock", "--wait=1m"))
    with haproxy.in_front_of(cluster.nodes, directory) as url:
        for number, verb, word in cases:
            queue = Queue(cluster.leader().client(), f"{name}/{number}")
            with running(cluster, verb, queue.name, word, "--endpoint", url, "--", "echo", "ran") as command:
                queue.wait_for(1)
                command.send_signal(number)
                assert finish(command) == (-number, "", "")
            queue.check_turns(queue.join(cluster.node(1), "living"))
