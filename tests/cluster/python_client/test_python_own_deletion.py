"""Work that deletes its own lock with the Python client has released it, and not lost it."""
import time
from collections.abc import Callable

import cluster as harness
from python_programs import cairn_client, connect, eventually, failure, raises

Deletion = Callable[[cairn_client.Client, str, int], object]

WITHOUT_INDEX: list[Deletion] = [
    lambda cairn, name, _: cairn.delete(name),
    lambda cairn, name, _: cairn.delete(name.encode()),
    lambda cairn, name, _: cairn.delete_prefix(name.removesuffix("lock")),
    lambda cairn, name, _: cairn.txn([{"get": {"name": "other"}}, {"delete": {"name": name}}]),
]
WITH_INDEX: list[Deletion] = [
    lambda cairn, name, index: cairn.txn([{"delete": {"name": name, "index": index}}]),
    lambda cairn, name, index: cairn.delete(name, index=index),
]


@harness.store_variant
def test_work_deletes_its_own_lock(cluster: harness.Cluster, name: str) -> None:
    name += "/lock"
    with connect(cluster.nodes) as cairn, connect(cluster.nodes) as other:
        for delete in WITH_INDEX + WITHOUT_INDEX:
            with cairn.lock(name) as lock:
                delete(cairn, name, lock.index)
                successor = other.set(name, "next", create=True)
            assert other.delete(name).index == successor.index


def test_work_goes_on_after_deleting_its_lock(cluster: harness.Cluster, name: str) -> None:
    name += "/lock"
    with connect(cluster.nodes) as cairn:
        for delete in (WITH_INDEX[0], WITHOUT_INDEX[2]):
            with cairn.lock(name, ttl=harness.slowness + 1) as lock:
                delete(cairn, name, lock.index)
                assert not lock.is_valid()
                time.sleep((harness.slowness + 1) * 0.7)  # past two renewals and the lock's validity


def test_deleting_a_lost_lock_does_not_hide_the_loss(cluster: harness.Cluster, name: str) -> None:
    def expire() -> None:
        other.renew(name, "1ms", lock.index)
        eventually(lambda: other.get(name) is None)

    name += "/lock"
    with connect(cluster.nodes) as cairn, connect(cluster.nodes) as other:
        for delete in WITHOUT_INDEX:
            for lose in (lambda: other.delete(name), expire):
                for next_name in (name, name + "-neighbor"):
                    with raises(cairn_client.LockLostError), cairn.lock(name, ttl="1h", holder="same") as lock:
                        lose()
                        other.set(next_name, "same")
                        delete(cairn, name, lock.index)


def test_other_deletions_leave_a_lock_alone(cluster: harness.Cluster, name: str) -> None:
    with connect(cluster.nodes) as cairn:
        with cairn.lock(name) as lock:
            for delete in WITHOUT_INDEX:
                delete(cairn, f"{name}/lock", 0)
            cairn.txn([{"check": {"name": name, "index": lock.index}}, {"delete": {"name": f"{name}/job"}}])
            for delete in WITH_INDEX:
                assert failure(delete, cairn, name, lock.index + 1).status == 412
            assert lock.is_valid()
        assert cairn.get(name) is None
