"""The Python client's folders, streams and locks, also across a fork."""
import operator
import os
import shutil
import signal
import threading
import time
from unittest import mock

import cluster as harness
import commands
from python_programs import cairn_client, connect, eventually, failure, logs, output_of, program, raises


@harness.store_variant
def test_whole_transactions_and_failing_callback(cluster, name):
    def on_change(values):
        seen.append(values)
        if values.get("a") == "19":
            raise ValueError("bad setting")

    cluster.wait_for_transactions()
    cairn, seen = connect(cluster.nodes), []
    with cairn.follow(f"{name}/", on_change) as folder, logs("cairn_client", "ERROR"):
        for number in range(20):
            cairn.txn({"put": {"name": f"{name}/{key}", "value": str(number)}} for key in "ab")
        eventually(lambda: isinstance(folder.error, ValueError))
        cairn.delete_prefix(name)
        eventually(lambda: folder.error is None and not folder.values)
    assert seen[0] == {} and all(values.get("a") == values.get("b") for values in seen) and not folder.is_current()
    raises(TypeError, operator.setitem, folder.values, "a", "1")


def test_a_slash_means_a_folder_and_async_callbacks_are_rejected(cluster, name):
    async def callback(*_):
        pass

    with connect(cluster.nodes) as cairn:
        folder, single = cairn.events(f"{name}/"), cairn.events(f"{name}/", prefix=False)
        cairn.set(f"{name}/a", "in the folder")
        cairn.set(f"{name}/", "the name itself")
        assert [next(folder).value, next(single).value] == ["in the folder", "the name itself"]
        raises(TypeError, cairn.follow, f"{name}/", callback)
        raises(TypeError, lambda: cairn.watch(name, on_synced=callback))


def test_a_folder_can_be_mocked(cluster, name):
    with connect(cluster.nodes) as cairn, cairn.follow(f"{name}/") as folder:
        for member in ("values", "error"):
            original = getattr(folder, member)
            with mock.patch.object(folder, member, "mocked"):
                assert getattr(folder, member) == "mocked"
            assert getattr(folder, member) is original
            for value in ("mocked", original):  # like pytest's monkeypatch
                setattr(folder, member, value)
        cairn.set(f"{name}/a", "1")
        eventually(lambda: folder.values == {"a": "1"})


def test_revoked_token(make_cluster):
    cluster = make_cluster(1)
    cluster.require_tokens()
    token, token_id = cluster.create_token("read app/")
    admin, reader = connect(cluster.nodes, token=cluster.token), connect(cluster.nodes, token=token)
    admin.set("app/a", "1")
    assert failure(reader.follow, "other/").status == failure(reader.elect("app/leader", "me").__enter__).status == 403
    with reader.follow("app/") as folder, reader.events("app/a") as events, logs("cairn_client", "ERROR"):
        admin.request("DELETE", f"/v1/tokens/{token_id}")
        eventually(lambda: folder.error and folder.error.status == 401)
        assert folder.values == {"a": "1"} and not folder.is_current() and failure(next, events).status == 401


def test_outage_and_recreated_cluster(make_cluster):
    cluster, synced = make_cluster(1), []
    (node,) = cluster.nodes
    with connect([node]) as cairn, logs("cairn_client"):
        cairn.set("app/old", "1")
        folder, events = cairn.follow("app/"), cairn.events("app/", prefix=True)
        watch = cairn.watch("app/", prefix=True, on_synced=lambda: synced.append(True))
        assert next(watch).more
        saved = next(cairn.events("app/", cursor=cairn.get("app/old").index - 1))
        node.kill()
        eventually(lambda: not folder.is_current())
        assert folder.values == {"old": "1"}
        shutil.rmtree(node.data_dir)
        node.start()
        for _ in range(5):
            cairn.set("app/new", "2")
        eventually(lambda: folder.is_current() and folder.values == {"new": "2"})
        assert [next(events).type for _ in range(2)] == ["gap", "value"]
        assert next(cairn.events("app/", cursor=saved.cursor, cluster=saved.cluster)).type == "gap"
        assert [(item.name, item.value) for item in (next(watch), next(watch))] == [("app/new", "2"), ("app/old", None)]
        cairn.delete("app/new")
        assert not next(watch).more and synced


def test_close_and_resume(cluster, name):
    cairn = connect(cluster.nodes)
    index = cairn.set(name, "1").index
    cairn.set(name, "2")
    descriptors = len(os.listdir("/proc/self/fd"))
    for _ in range(10):
        assert next(cairn.events(name, cursor=index)).value == "2"
    eventually(lambda: len(os.listdir("/proc/self/fd")) <= descriptors)
    events = cairn.events(name)
    reader = harness.in_background(lambda: list(events))
    candidate = harness.in_background(lambda: failure(cairn.elect(name, "me").__enter__))
    events.close()
    assert reader() == []
    cairn.close()
    assert candidate().code == failure(cairn.get, name).code == "CLOSED"


@harness.store_variant
def test_lock_excludes_renews_and_reports_loss(cluster, name):
    def lead():
        with cairn.elect(name, "next") as leader:
            return leader.index

    cairn = connect(cluster.nodes)
    with cairn.lock(name, ttl=8) as lock:
        expire, successor = cairn.get(name).expire, harness.in_background(lead)
        assert "is locked" in str(failure(cairn.lock(name, wait=0.1).__enter__))
        refused = commands.cairn(commands.ports_of(cluster), "lock", name, "--", "echo", "ran")
        assert refused.returncode and name.encode() in refused.stderr and not refused.stdout, refused
        eventually(lambda: cairn.get(name).expire > expire)
        assert not lock.wait_lost(0)
    assert successor() > lock.index and not lock.is_valid()
    with raises(KeyError), cairn.lock(name):
        raise KeyError
    with raises(cairn_client.LockLostError), cairn.lock(name):
        connect(cluster.nodes).delete(name)
    with logs("cairn_client"), raises(cairn_client.LockLostError), cairn.lock(name, ttl=4) as lock:
        cairn.set(name, "another holder")
        lock.wait_lost()
    assert cairn.get(name).value == "another holder"


def test_paused_holder(cluster):
    with program(cluster.nodes, """
            try:
                with cairn.elect("paused", "me", ttl=1) as lock:
                    input("ready\\n")
                    print(lock.is_valid())
            except cairn_client.LockLostError:
                print("lost")""") as process:
        assert process.stdout.readline() == "ready\n"
        process.send_signal(signal.SIGSTOP)
        with connect(cluster.nodes).lock("paused", wait=None):
            process.send_signal(signal.SIGCONT)
            assert output_of(process) == ["False", "lost"]


def test_fork(cluster):
    with program(cluster.nodes, """
            import glob, queue, threading
            def sockets():
                return {link for link in (os.path.realpath(path).split("/")[-1] for path in glob.glob("/proc/self/fd/*")
                                          if int(path.split("/")[-1]) > 2) if link.startswith("socket:")}
            def wait_for(number):
                while seen.get(timeout=20).get("n") != number:
                    pass
                assert next(events).value == number
            def read_forever():
                while True:
                    cairn.get("fork/n")

            seen = queue.SimpleQueue()
            folder, events = cairn.follow("fork/", seen.put), cairn.events("fork/n")
            with cairn.lock("forked", ttl=60) as lock:
                inherited = sockets()
                threading.Thread(target=read_forever, daemon=True).start()
                for number in "123":
                    if os.fork() == 0:
                        assert not lock.is_valid() and inherited
                        cairn.set("fork/n", number)
                        wait_for(number)
                        break
                    assert os.wait()[1] == 0
                    wait_for(number)
                    print(cairn.get("forked").index == lock.index, inherited <= sockets())""") as process:
        assert output_of(process) == ["True True"] * 3


def test_slow_callback_skips_to_the_newest_values(make_cluster):
    def on_change(values):
        seen.append(values.get("n"))
        if values:
            may_return.wait()

    nodes, seen, may_return = make_cluster(1).nodes, [], threading.Event()
    with connect(nodes) as cairn, cairn.follow("app/", on_change) as folder, logs("cairn_client"):
        for number in range(100):
            cairn.set("app/n", str(number))
        eventually(lambda: folder.values == {"n": "99"} and folder.is_current())
        nodes[0].kill()
        eventually(lambda: folder.error and not folder.is_current())
        may_return.set()
        eventually(lambda: seen[-1] == "99")
    assert len(seen) <= 3, seen


def test_a_lock_can_be_used_again(cluster, name):
    cairn = connect(cluster.nodes)
    lock = cairn.lock(name)
    job = lock(lambda: cairn.get(name).index)
    assert job() < job()
    for _ in range(2):
        assert not lock.is_valid() and lock.acquire()
        assert failure(lock.acquire).status == failure(job).status == 412
        assert lock.is_valid() and lock.index == cairn.get(name).index
        lock.release()
    raises(RuntimeError, lock.release)
    assert cairn.get(name) is None


@harness.long
def test_late_success_of_a_lock(make_cluster):
    def job():
        with connect([node]).lock("job", ttl=5) as lock:
            return lock.is_valid()

    (node,) = make_cluster(1).nodes
    node.kill()
    finish = harness.in_background(job)
    time.sleep(4)  # more than two thirds of the TTL
    node.start()
    assert finish()
