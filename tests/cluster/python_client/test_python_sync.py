"""The Python client's sync(), and the refusal of a dry run."""
import asyncio
import math
import pickle

import cluster as harness
from plans import ready
from python_programs import cairn_client, connect, failure, needs_module, raises, urls


def test_python_sync_keeps_types(cluster, name):
    ready(cluster)
    cairn, folder = connect(cluster.nodes), f"{name}/\udcfe/"
    rows = {"host": ("db1", "db1", None), "pin": ("1234", "1234", "string"), "ratio": (0.5, "0.5", "other"),
            "on": (False, "false", "other"), "id": (2**70, str(2**70), "other"), "empty": ("", "", None),
            "hosts": ({"value": "[1]", "type": "other"}, "[1]", "other"), "\udcff": (b"\xff", b"\xff", None)}
    values = {key: row[0] for key, row in rows.items()}
    cairn.sync(folder, values, comment="deploy")
    assert {each.name: (each.value, each.type) for each in cairn.list(folder)} == {
        folder + key: row[1:] for key, row in rows.items()}
    assert next(cairn.history(folder + "on")).comment == "deploy"
    again = cairn.sync(folder, values, prune=True)
    assert (again.index, again.unchanged) == (None, len(rows))
    for wrong in (None, [], {"a": None}, {"a": [1]}, {"a": {"b": 1}}, {"a": {"value": "1", "ttl": 5}}, {1: "x"}):
        raises(TypeError, cairn.sync, folder, wrong)
    raises(ValueError, cairn.sync, folder, {"a": math.nan})


def test_python_sync_options_with_asyncio(cluster, name):
    async def deploy():
        async with cairn_client.connect_async(urls(cluster.nodes), token="", timeout=10 * harness.slowness) as cairn:
            await cairn.sync(folder, {"a": "1", "old": "1"})
            plan = await cairn.sync(folder, wanted, prune=True, dry_run=True)
            assert ([each.type for each in plan.changes], plan.refusal) == (["updated", "created", "deleted"], None)
            assert [each.name for each in (await cairn.sync(folder, wanted, overwrite=False)).changes] == [folder + "b"]
            for status, values, options in ((412, wanted, {"planned_at": plan.index}), (400, {}, {"prune": True}),
                                            (404, wanted, {"names": [folder + "typo"]})):
                with raises(cairn_client.CairnError) as caught:
                    await cairn.sync(folder, values, **options)
                assert caught.exception.status == status
            assert len((await cairn.sync(folder, {}, prune=True, allow_empty=True)).changes) == 3

    needs_module("aiohttp")
    ready(cluster)
    folder, wanted = f"{name}/", {"a": "2", "b": "2"}
    asyncio.run(deploy())


def test_python_sync_has_the_refusal_of_its_write(make_cluster):
    cluster = make_cluster(1)
    ready(cluster)
    connect(cluster.nodes).request("POST", "/v1/stores", {"name": "small", "max_bytes": 100_000})
    cairn, values = connect(cluster.nodes, store="small"), {str(number): number for number in range(1500)}
    plan, error = pickle.loads(pickle.dumps(cairn.sync("app/", values, dry_run=True))), failure(cairn.sync, "app/", values)
    assert (len(plan.changes), plan.refusal.code) == (len(values), "QUOTA_EXCEEDED")
    assert (type(plan.refusal), plan.refusal.status, plan.refusal.reason) == (type(error), error.status, error.reason)
