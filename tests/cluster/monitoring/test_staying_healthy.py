"""A healthy node stays ready, and lists no problem, throughout ordinary work."""
import contextlib

import cluster as harness
import etcd
import etcd_locks
import membership
import stores
from client import TRANSPORTS
from etcd_grpc import Grpc
from health_probes import check_healthy_during, start_steady
from plans import carry_out, numbered, write
from program import at, run
from stores import eventually, expect
from waiters import Queue


def node_for(cluster, number):
    return cluster.nodes[number % 3]


def test_while_stores_are_created_suspended_restored_and_deleted(make_cluster):
    def work(number):
        client, name = node_for(cluster, number).client(60), f"s{number}"
        expect(stores.add_store(client, name), 201)
        store = stores.Store(cluster, name)
        store.write("a", "x")
        store.move_leader(node_for(cluster, number + 1))
        expect(stores.restore(client, f"copy-{name}", store.backup()), 201)
        for change in ({"max_bytes": 1_000_000}, {"suspended": True}, {"suspended": False}):
            expect(client.request("PATCH", f"/v1/stores/{name}?timeout=60s", change), 200)
        expect(client.request("DELETE", f"/v1/stores/{name}?force=true&timeout=60s"), 200)

    cluster = start_steady(make_cluster)
    check_healthy_during(cluster.nodes, work)


def test_during_snapshots_backups_and_forgets(make_cluster, directory):
    def work(number):
        node = node_for(cluster, number)
        index = write(node.client(60), numbered("v/", 100, str(number).ljust(20_000)))
        node.take_snapshot()
        saved = run("backup", f"{directory}/{number}", "--all-stores", *at(node), environment={"CAIRN_TOKEN": cluster.token},
                    timeout=60)
        assert saved.returncode == 0, saved
        erasures = [each.log_tail(4000).count(erased) for each in cluster.nodes]
        expect(node.client(60).request("POST", "/v1/cluster/forget?timeout=60s", {"before": str(index)}), 200)
        if number == 0:  # later rounds needn't wait, because they overlap the erasure before them
            for each, count in zip(cluster.nodes, erasures):
                eventually(lambda: each.log_tail(4000).count(erased) > count, f"node {each.id} has erased the past", 40)

    cluster, erased = start_steady(make_cluster), "erased the forgotten past"
    stores.create_many(cluster, 2)
    check_healthy_during(cluster.nodes, work)


def test_during_large_transactions_and_plans(make_cluster):
    def work(number):
        client = node_for(cluster, number).client(60)
        index = write(client, numbered("a/", 5000, str(number)))
        carry_out(client, "copy", source="a/", to="b/")
        renamed = carry_out(client, "rename", source="b/", to="c/")["index"]
        carry_out(client, "undo", indexes=[renamed])
        carry_out(client, "sync", prefix="a/", values={"only": "x"}, prune=True)
        carry_out(client, "revert", prefix="a/", to=index)
        expect(client.request("DELETE", "/v1/values?prefix=b/&timeout=60s"), 200)

    cluster = start_steady(make_cluster)
    check_healthy_during(cluster.nodes, work)


def test_while_tokens_and_users_change(make_cluster):
    def work(number):
        node, name = node_for(cluster, number), f"user{number}"
        token, token_id = cluster.create_token("write a/", node=node)
        expect(stores.StoreClient(node, token).put(f"a/{number}", "x"), 201)
        grants = [{"access": "read", "prefix": "b/"}]
        expect(node.client().request("PATCH", f"/v1/tokens/{token_id}", {"grants": grants}), 200)
        expect(node.client().request("DELETE", f"/v1/tokens/{token_id}"), 200)
        with etcd.client(node) as client:
            client.call("RoleAdd", name=name)
            client.call("UserAdd", name=name, password=f"the password of {name}")
            client.call("UserGrantRole", user=name, role=name)
            client.call("UserDelete", name=name)

    cluster = start_steady(make_cluster)
    check_healthy_during(cluster.nodes, work)


def test_while_learners_join_and_leave(make_cluster):
    def work(number):
        learner, client = harness.Node(cluster, 4 + number), cluster.leader(voters).client(60)
        added = {"id": learner.id, "raft": learner.raft_address, "learner": True}
        expect(client.request("POST", "/v1/cluster/members?timeout=60s", added), 201)
        learner.joins = voters[number % 3]
        cluster.nodes.append(learner)
        learner.start()
        cluster.wait_ready([learner], 40)
        membership.remove(cluster, learner)
        learner.wait_end(0)

    cluster = start_steady(make_cluster)
    voters = list(cluster.nodes)
    stores.create_many(cluster, 2)
    write(voters[0].client(60), numbered("v/", 100, "x" * 20_000))
    # The voters rightly warn of a new member that takes over 3 seconds to start.
    check_healthy_during(voters, work, excused={"member_unreachable"})


def test_with_many_streams_and_locks(make_cluster):
    def work(number):
        node, name = node_for(cluster, number), f"lock/{number}"
        with contextlib.ExitStack() as stack:
            streams = [stack.enter_context(contextlib.closing(each.stream(f"/v1/watch/{name}", transport=transport)))
                       for each in cluster.nodes for transport in TRANSPORTS for _ in range(10)]
            queue = Queue(node.client(), name)
            queue.check_turns(*[queue.join(node_for(cluster, place), f"waiter {place}") for place in range(10)])
            for stream in streams:
                while stream.next(20 * harness.slowness).get("value") != "waiter 9":
                    pass
            client = stack.enter_context(etcd.client(node, Grpc))
            stack.enter_context(client.watch(**etcd.prefix(name)))
            for pending, lease in [etcd_locks.join(client, name) for _ in range(5)]:
                pending.result()
                client.call("LeaseRevoke", ID=lease)

    cluster = start_steady(make_cluster)
    check_healthy_during(cluster.nodes, work)
