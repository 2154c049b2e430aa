"""The Python client's comments, large transactions, undo, revert, copy and rename."""
import json
import pickle
from datetime import timedelta

import cluster as harness
from plans import ready
from python_programs import cairn_client, connect, failure, raises
from stand_in import StandIn

ONE_NODE_IS_ENOUGH = True


def test_every_write_takes_a_comment(cluster, name):
    ready(cluster)
    cairn = connect(cluster.nodes)
    cairn.set(name, "1", comment="set & größe")
    cairn.renew(name, "1h", cairn.update(name, "2", comment="update").index, comment="renew")
    cairn.delete(name, comment="delete & größe")
    cairn.txn([{"put": {"name": name, "value": "3"}}], comment="txn")
    cairn.delete_prefix(name, comment="prefix")
    cairn.set(name, "4", comment="")
    versions = [None, "prefix", "txn", "delete & größe", "update", "set & größe"]
    assert [version.comment for version in cairn.history(name)] == versions
    assert [change.comment for change in cairn.changes(name)] == [*versions[:4], "renew", *versions[4:]]
    raises(TypeError, cairn.set, name, "5", comment=b"bytes")
    assert failure(cairn.delete, name, comment="x" * 501).status == 400


def test_a_large_transaction_and_its_undo(cluster, name):
    ready(cluster)
    cairn, names = connect(cluster.nodes, timeout=60), [f"{name}/{number:04}" for number in range(10_000)]
    first = cairn.txn({"put": {"name": each, "value": "x" * 450}} for each in names).index
    second = cairn.txn({"put": {"name": each, "value": "", "index": first}} for each in names)
    assert second.results == [second.index] * len(names)
    plan = cairn.undo(second.index, dry_run=True)
    assert [(change.name, change.value, change.previous.value) for change in plan.changes] == [
        (each, "x" * 450, "") for each in names]
    assert cairn.undo(second.index, planned_at=plan.index).index == cairn.get(names[-1]).index


@harness.store_variant
def test_undo_and_revert(cluster, name):
    ready(cluster)
    cairn, a, b = connect(cluster.nodes), f"{name}/a", f"{name}/\udcff"
    good = cairn.set(a, b"\xff").index
    first, last = cairn.set(a, "bad").index, cairn.set(b, "new").index
    later = cairn.set(b, "newer", comment="a fix").index
    error = pickle.loads(pickle.dumps(failure(cairn.undo, range(first, last + 1))))
    assert (type(error), error.status, error.outcome) == (cairn_client.ConflictError, 409, "not_applied")
    (conflict,) = error.conflicts
    assert (conflict.name, conflict.reason, conflict.index, conflict.comment) == (b, "changed", later, "a fix")
    plan = cairn.undo([first, f"{last}-{last}"], dry_run=True, names=[b])
    assert not plan.changes and plan.conflicts[0].previous == cairn.get(b)
    done = cairn.undo([first, last], skip_conflicts=True, comment="undone")
    assert ([each.type for each in done.changes], [each.reason for each in done.skipped]) == (["updated"], ["conflict"])
    assert cairn.get(a).value == b"\xff" and next(cairn.history(a)).comment == "undone"
    assert cairn.revert(name=a, to=good).index is None
    assert cairn.revert(all=True, to=timedelta(milliseconds=1), dry_run=True).to is not None
    done = cairn.revert(f"{name}/", to=good)
    assert (done.to, done.unchanged, list(cairn.names(name))) == (good, 1, [a])


def test_copy_and_rename(cluster, name):
    ready(cluster)
    cairn, (a, b, c) = connect(cluster.nodes), (f"{name}/{folder}/" for folder in "abc")
    index = cairn.txn({"put": {"name": each, "value": each}} for each in (a + "x", b + "x", b + "extra")).index
    assert [each.reason for each in cairn.copy(a, b).skipped] == ["exists"]
    assert failure(cairn.rename, a, b).conflicts[0].source == a + "x"
    plan = cairn.copy(a, b, overwrite=True, dry_run=True)
    assert [(each.source, each.source_index, each.value) for each in plan.changes] == [(a + "x", index, a + "x")]
    cairn.copy(a, b, overwrite=True, prune=True)
    assert failure(cairn.copy, a, b, overwrite=True, planned_at=plan.index).status == 412
    assert cairn.rename(a, c, names=[]).index is None
    assert {each.target for each in cairn.rename(a, c).changes} == {None, c + "x"}
    assert list(cairn.names(name)) == [b + "x", c + "x"]
    assert failure(cairn.rename, a, c).reason == "no_such_value"


def test_values_have_their_marks(cluster, name):
    ready(cluster)
    cairn, promo, job = connect(cluster.nodes), f"{name}/promo", f"{name}/job"
    cairn.set(promo, "1", create=True, ttl="1h", lock=False, type="string")
    cairn.txn([{"put": {"name": job, "value": "1", "ttl": "1h", "lock": True, "type": "other"}}])
    for each, marks in ((promo, (False, "string")), (job, (True, "other"))):
        values = [cairn.get(each), *cairn.list(each), *cairn.txn([{"get": {"name": each}}]).results]
        assert [(value.lock, value.type) for value in values] == [marks] * 3
        assert [(change.lock, change.value_type) for change in (*cairn.history(each), *cairn.changes(each))] == [marks] * 2
        with cairn.watch(each) as updates:
            assert next(updates).lock == marks[0]
    cairn.update(job, "2", keep_expiry=True, lock=False)
    assert (cairn.get(job).lock, cairn.get(job).type) == (False, None)
    raises(TypeError, cairn.set, job, "3", lock=0)
    raises(ValueError, cairn.set, job, "3", type="number")


def test_plans_skip_locks_and_elections_but_not_other_ttls(cluster, name):
    ready(cluster)
    cairn, (a, b) = connect(cluster.nodes), (f"{name}/{folder}/" for folder in "ab")
    index = cairn.set(a + "promo", "on", ttl="1m").index
    with cairn.lock(a + "job", ttl="1m") as lock, cairn.elect(a + "primary", "me", ttl="1m"):
        cairn.renew(a + "job", "2m", lock.index)
        assert [each.reason for each in cairn.copy(a, b, restore_ttls=False).skipped] == ["lock", "lock", "temporary"]
        assert [each.name for each in cairn.copy(a, b).changes] == [b + "promo"]
    for plan in (cairn.undo(index, restore_ttls=False), cairn.revert(name=a + "promo", to=index - 1, restore_ttls=False),
                 cairn.rename(a + "promo", a + "other", restore_ttls=False)):
        assert [each.reason for each in plan.skipped] == ["temporary"]
    assert [each.type for each in cairn.undo(index).changes] == ["deleted"]


def test_a_transaction_moves_a_value(cluster, name):
    ready(cluster)
    cairn, a, b = connect(cluster.nodes), f"{name}/a\udcff", f"{name}/b\udcfe"
    cairn.set(a, "1")
    target = cairn.set(b, "old").index
    assert failure(cairn.txn, [{"move": {"from": a, "to": b}}]).status == 412
    done = cairn.txn([{"move": {"from": a, "to": b, "index": target}}])
    assert (done.results, cairn.get(a), cairn.get(b).value) == ([done.index], None, "1")
    assert (next(cairn.history(a)).moved_to, next(cairn.history(b)).moved_from) == (b, a)
    assert {(each.moved_from, each.moved_to) for each in cairn.changes(name, since=target)} == {(a, None), (None, b)}
    plan = cairn.undo(done.index, names=[b], dry_run=True)
    assert {(each.moved_from, each.moved_to) for each in plan.changes} == {(b, None), (None, a)}


def test_wrong_arguments_of_plans():
    cairn = connect(f"127.0.0.1:{harness.free_port()}")
    for wrong in (True, 1.5, b"12", [None], range(3, 3), range(1, 9, 2)):
        raises((TypeError, ValueError), cairn.undo, wrong)
    for wrong in ({"names": "a"}, {"dry_run": "no"}, {"planned_at": "7"}, {"overwrite": 1}, {"restore_ttls": None}):
        raises(TypeError, cairn.copy, "a", "b", **wrong)


def test_a_dry_run_is_retried_like_a_read_and_keeps_its_moment():
    def respond(request):
        received.append((request.headers.get("Idempotency-Key"), json.loads(request.body)))
        request.answer(*responses.pop(0) if responses else lost)

    received, lost = [], (504, {"code": "TIMEOUT", "outcome": "unknown"})
    page = {"index": 9, "to": 5, "changes": [{"name": "a/1", "type": "deleted"}], "skipped": [], "unchanged": 2}
    with StandIn(respond) as node:
        cairn = connect(f"127.0.0.1:{node.port}")
        responses = [lost, (200, page | {"next_base64": "/w=="}), (200, page | {"next": "a/2"}), (200, page)]
        plan = cairn.revert("a/", to="10m", dry_run=True)
        assert (plan.index, len(plan.changes), plan.unchanged) == (9, 3, 6)
        first = {"dry_run": True, "prefix": "a/", "to": "10m"}
        later = first | {"to": 5, "planned_at": 9}
        assert received == [(None, body) for body in (first, first, later | {"after_base64": "/w=="},
                                                      later | {"after": "a/2"})]
        assert failure(cairn.undo, 7, dry_run=True, timeout=0.2).outcome is None
        received, responses = [], [lost, (200, page)]
        assert cairn.undo(7).index == 9 and received[0] == received[1] and received[0][0]
