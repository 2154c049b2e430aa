"""Seeded puts, locks, copies, renames and undos of undos, beside a competing writer."""
import collections
import concurrent.futures
import itertools
import random
import time

import cluster as harness
from plans import Json, carry_out, changes_at, listed, outline, preview, ready, send, transact
from random_histories import State, content_of, is_lock
from stores import expect


class Model:
    """Each put has a content of its own, so a value can be followed from name to name."""

    def __init__(self, client, seed):
        self.client, self.prefix, self.random = client, f"{seed}/", random.Random(seed)
        self.names = [f"{self.prefix}{folder}/{rest}" for folder in "xyz" for rest in "abc"]
        self.numbers = itertools.count(10)
        self.plans = [self.write(self.names[:5], locks=False)]  # the indexes that can be undone

    def read(self, query="") -> State:
        return {value["name"]: value for value in listed(self.client, self.prefix, query).values()}

    def operation(self, name, locks=True) -> Json:
        number = next(self.numbers)
        put = {"name": name, "value": str(number)}
        choices = [{"put": put}, {"put": put | {"ttl": f"{number}m"}}, {"put": put | {"type": "string"}}]
        if locks:
            choices += [{"put": put | {"ttl": f"{number}m", "lock": True}}, {"delete": {"name": name}}]
        return self.random.choice(choices)

    def write(self, names, locks=True) -> int:
        return expect(transact(self.client, [self.operation(name, locks) for name in names]), 200).json["index"]

    def draw_plan(self) -> tuple[str, Json]:
        members = {"skip_conflicts": self.random.random() < 0.7}
        if self.random.random() < 0.5:
            indexes = self.random.sample(self.plans[-4:], min(len(self.plans), self.random.choice((1, 1, 2, 3))))
            if self.random.random() < 0.4:
                names = sorted({change["name"] for index in indexes for change in changes_at(self.client, index)})
                members["names"] = self.random.sample(names, self.random.randint(1, len(names)))
            return "undo", members | {"indexes": indexes}
        folders = [f"{self.prefix}{folder}/" for folder in "xyz"]
        source, target = self.random.sample(self.random.choice((folders, self.names)), 2)
        members |= {"source": source, "to": target, "overwrite": self.random.random() < 0.5}
        return self.random.choice(("copy", "rename", "rename")), members

    def check_plan(self, route, members, index):
        before, after = self.read(f"&at={index - 1}"), self.read(f"&at={index}")
        changes = changes_at(self.client, index)
        for change in changes:
            assert not is_lock(change) and not is_lock(change.get("prev_value")), ("it has touched a lock", change)
            if "moved_from" in change:
                assert [each["name"] for each in changes if each.get("moved_to") == change["name"]] == [change["moved_from"]]
                assert route == "undo" or content_of(after[change["name"]]) == content_of(before[change["moved_from"]])
        if route == "undo":
            self.check_moved_values(members["indexes"], before, after)
        if route == "rename":
            replaced = {change["prev_value"]["value"] for change in changes if change["type"] == "updated"}
            assert contents_in(before) - contents_in(after) <= replaced

    def check_moved_values(self, indexes, before, after):
        """A value that the undone writes have only moved must still have a name."""
        changes = [change for index in indexes for change in changes_at(self.client, index)]
        moved = {change["value"] for change in changes if "moved_from" in change}
        made = {change["value"] for change in changes if change["type"] != "deleted" and "moved_from" not in change}
        # The undo of a rename and an edit moves a value back with its earlier content.
        edited = {change["value"] for change in changes if "moved_from" in change and not any(
            other["index"] == change["index"] and other.get("moved_to") == change["name"] and
            other["prev_value"]["value"] == change["value"] for other in changes)}
        assert (moved - made - edited) & contents_in(before) <= contents_in(after), (indexes, before, after)
        for change in changes:
            name, source = change["name"], change.get("moved_from")
            if len(indexes) == 1 and source and content_of(before.get(name)) != content_of(after.get(name)):
                earlier = next(each["prev_value"] for each in changes if each["name"] == source)
                assert content_of(after.get(source)) == content_of(earlier), ("one half of a move", change)


def contents_in(state: State) -> set[str]:
    return {value["value"] for value in state.values()}


def all_contents(state: State):
    return {name: (content_of(value), is_lock(value)) for name, value in state.items()}


def test_undos_of_undos_touch_no_lock_and_lose_no_moved_value(make_cluster):
    client, counts = ready(make_cluster(1, ["--unsafe-no-fsync"])), collections.Counter()
    for seed in range(200 if harness.is_long_run else 20):
        model = Model(client, seed)
        for _ in range(30):
            if model.random.random() < 0.3:
                model.write(model.random.sample(model.names, model.random.randint(1, 2)))
                continue
            before, (route, members) = model.read(), model.draw_plan()
            response = send(client, route, **members)
            assert response.status in (200, 404, 409), response
            if response.status != 200 or "index" not in response.json:
                assert model.read() == before
                continue
            counts.update(f"{route} {each}" for each in outline(response.json).values())
            index = response.json["index"]
            model.check_plan(route, members, index)
            if model.random.random() < 0.3:
                states = [before, model.read()]
                for wanted in states:
                    index = carry_out(client, "undo", indexes=[index]).get("index", index)
                    assert all_contents(model.read()) == all_contents(wanted), (seed, route, members)
            model.plans.append(index)
    assert {"undo lock", "undo conflict", "undo deleted", "rename lock", "rename unchanged",
            "copy lock"} <= set(counts), counts


def test_a_write_between_the_reads_and_the_write_of_a_plan_is_never_lost(cluster):
    """A plan must have done what a plan of the moment right before its write would do."""
    client, rival = cluster.followers()[0].client(60), cluster.leader().client(60)
    overtaken, seeds = collections.Counter(), itertools.count()
    goal = 15 if harness.is_long_run else 8

    def compete(operations, delay_s):
        time.sleep(delay_s)
        expect(transact(rival, operations), 200)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        while min(overtaken[route] for route in ("copy", "rename", "undo")) < goal:
            model = Model(client, next(seeds))
            assert int(model.prefix[:-1]) < 2000, overtaken
            for _ in range(10):
                route, members = model.draw_plan()
                if min(overtaken[route], overtaken["undo"]) >= goal:
                    continue  # until then, the undos need the other plans
                planned = send(client, route, dry_run=True, **members).json.get("changes")
                if not planned:
                    continue
                started = time.monotonic()
                send(client, route, dry_run=True, **members)
                delay_s = model.random.random() * (time.monotonic() - started)
                competing = pool.submit(compete, [model.operation(model.random.choice(planned)["name"])], delay_s)
                response = send(client, route, **members)
                competing.result()
                assert response.status in (200, 404, 409, 412), response
                overtaken[route] += response.status == 412
                if response.status == 200 and "index" in response.json:
                    index = response.json["index"]
                    model.check_plan(route, members, index)
                    serial = outline(preview(client, route, planned_at=index - 1, **members))
                    assert all(serial.get(each["name"]) == each["type"] for each in response.json["changes"]), response
                    model.plans.append(index)


# On a busy machine, few of the competing writes arrive in time.
test_a_write_between_the_reads_and_the_write_of_a_plan_is_never_lost.deadline_seconds = 240
