"""Waiters keep their order when nodes fail, and those of a failed node block nobody."""
from relay import Relay
from stores import Store, expect
from waiters import Queue, Waiter, new_key


def roles(cluster):
    return cluster.leader(), *cluster.followers()


def test_a_leader_transfer_keeps_the_order(cluster, name):
    leader, first, second = roles(cluster)
    queue = Queue(first.client(), name)
    waiters = queue.join_spaced([second, leader, first, leader, second])
    for successor, served in ((first, waiters[:2]), (leader, waiters[2:])):
        count = queue.count()
        Store(cluster, "default").move_leader(successor)
        assert cluster.leader() is successor
        queue.wait_for(count)
        queue.check_turns(*served)


def test_a_repeated_key_keeps_its_position_under_the_next_leader(cluster, name):
    leader, first, second = roles(cluster)
    queue, key = Queue(first.client(), name), new_key()
    expect(Waiter(second, name, "early", "500ms", key).response(), 412)
    queue.wait_for(0)
    (late,) = queue.join_spaced([leader])
    early = queue.join(second, "early", key=key)
    Store(cluster, "default").move_leader(first)
    queue.wait_for(2)
    queue.check_turns(early, late)


def test_waiters_without_a_key_survive_a_leader_transfer(cluster, name):
    """The name is released at once, so the new leader may not know the waiters yet."""
    leader, first, _ = roles(cluster)
    queue = Queue(leader.client(), name)
    waiters = {f"waiter {node.id}": queue.join(node, f"waiter {node.id}") for node in cluster.nodes}
    Store(cluster, "default").move_leader(first)
    while waiters:
        queue.release()
        expect(waiters.pop(queue.next_holder()).response(), 201)


def test_a_killed_leader_fails_no_waiter_of_other_nodes(make_cluster, name):
    cluster = make_cluster()
    leader, first, second = roles(cluster)
    queue = Queue(first.client(), name)
    lost, *waiters = queue.join_spaced([leader, second, first, second, first])
    waiters.append(queue.join(second, "without a key"))
    leader.kill()
    lost.disconnect()
    cluster.leader()
    queue.wait_for(len(waiters))
    queue.check_turns(*waiters)


def test_the_waiters_of_a_killed_follower_block_nobody(make_cluster, name):
    cluster = make_cluster()
    leader, killed, other = roles(cluster)
    queue = Queue(leader.client(), name)
    waiters = [queue.join(node, f"waiter {number}") for number, node in enumerate((killed, other, killed, leader))]
    killed.kill()
    queue.check_turns(*waiters[1::2])
    queue.wait_for(0)


def test_a_waiter_of_a_killed_follower_keeps_its_place_on_another_node(make_cluster, name):
    cluster = make_cluster()
    leader, killed, other = roles(cluster)
    queue = Queue(leader.client(), name)
    first, second = queue.join(killed, "first", key=new_key()), queue.join(leader, "second")
    killed.kill()
    repeated = Waiter(other, name, "first", key=first.key)
    expect(Waiter(other, name, "clock", "100ms").response(), 412)  # by now the leader knows the repeated request
    queue.wait_for(2)
    queue.check_turns(repeated, second)


def test_a_frozen_follower_loses_its_turn(make_cluster, name):
    cluster = make_cluster()
    leader, frozen, other = roles(cluster)
    queue = Queue(leader.client(), name)
    asleep, *waiters = [queue.join(node, f"waiter {number}") for number, node in enumerate((frozen, other, leader, other))]
    frozen.pause()
    queue.check_turns(*waiters)
    frozen.resume()
    cluster.wait_caught_up()
    assert queue.client.get(name).json["index"] == queue.index, "a late turn took the name from its holder"
    queue.release()
    response = asleep.response()  # the node may have noticed that it had no leader
    assert response.status == 201 or (response.status, response.json["outcome"]) == (503, "not_applied"), response


def test_a_node_that_is_cut_off_ends_its_waits(make_cluster, name):
    cluster = make_cluster(start=False)
    with Relay(cluster) as relay:
        cluster.start()
        for role in (1, 0):  # a follower, then the leader
            cut_off = roles(cluster)[role]
            others = [node for node in cluster.nodes if node is not cut_off]
            queue = Queue(others[0].client(), f"{name}/{role}")
            lost, *waiters = queue.join_spaced([cut_off, *reversed(others)])
            relay.leave_only(joined=[[node.id for node in others]])
            response = expect(lost.response(), 503)
            assert (response.json["code"], response.json["outcome"]) == ("UNAVAILABLE", "not_applied"), response
            expect(Waiter(cut_off, queue.name, "later").response(), 503)
            cluster.leader(others)
            if role == 0:
                queue.wait_for(2)
            queue.check_turns(*waiters)
            relay.heal()
            cluster.wait_ready()


def shut_down(waiter):
    """Stops the waiter's node, which lingers until the response has been read."""
    waiter.node.process.terminate()
    assert expect(waiter.response(), 503, "shutting_down").json["outcome"] == "not_applied"
    waiter.node.wait_end()


def test_a_node_that_shuts_down_sends_its_waiters_to_the_others(make_cluster, name):
    cluster = make_cluster()
    leader, stopping, other = roles(cluster)
    queue = Queue(other.client(), name)
    first, second = queue.join(stopping, "first", key=new_key()), queue.join(leader, "second")
    shut_down(first)
    queue.wait_for(1)
    queue.check_turns(queue.join(other, "first", key=first.key), second)

    stopping.start()
    cluster.wait_ready()
    lost, *waiters = queue.join_spaced([leader, other, stopping])
    shut_down(lost)
    cluster.leader()
    queue.wait_for(2)
    queue.check_turns(*waiters)
