"""Seeded inputs of the benchmark `features`, and what their results must be.

Names and texts contain marks such as q0123456z. A read is right if its output has exactly the expected marks, in
whatever format. A write is right if the node has exactly the expected values afterwards.
"""
import base64
import dataclasses
import itertools
import json
import random
import re
from pathlib import Path
from typing import Any

import common  # noqa: F401  pylint: disable=unused-import
import identities

WORDS = ("api auth billing cache cart cdn db edge eu gateway index jobs limits mail media orders pool queue region "
         "replica retry search shard smtp storage tenant timeout us web worker").split()
END = "zz-end"  # the name of the change at which a stream's reader stops
Values = dict[str, str]


def marks(output: object) -> set[str]:
    return set(re.findall(r"q\d{7}z", str(output).lower()))


class Draw:
    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed)
        self.numbers = itertools.count(self.random.randrange(10**6))

    def mark(self) -> str:
        return f"q{next(self.numbers):07}z"

    def words(self, low: int, high: int) -> list[str]:
        return self.random.choices(WORDS, k=self.random.randint(low, high))

    def value(self) -> str:
        kind = self.random.random()
        if kind < 0.3:
            return self.random.choice(("true", "false", str(self.random.randrange(10**5))))
        if kind < 0.5:
            return f"https://{'.'.join(self.words(1, 3))}.example.com/{self.mark()}"
        if kind < 0.98:
            return " ".join([*self.words(0, 8), self.random.choice(("größe", '"a"', "x", "y")), self.mark()])
        return self.document(self.random.randrange(200, 2000))

    def document(self, size: int) -> str:
        """JSON of about `size` bytes."""
        return json.dumps({self.mark(): " ".join(self.words(1, 6)) for _ in range(size // 40 + 1)}, indent=2)

    def settings(self, count: int) -> Values:
        """A tree of up to four levels, with folders of very different sizes."""
        return {"/".join([*self.words(0, 3), f"{self.words(1, 1)[0]}_{self.mark()}"]): self.value() for _ in range(count)}


@dataclasses.dataclass
class Job:
    """One input on a node. `values` lack the prefix `folder`; `stored` has whole names, all of which begin with `root`."""
    site: identities.Site
    admin: Any  # a Python client
    draw: Draw
    size: int
    root: str
    directory: Path
    values: Values = dataclasses.field(default_factory=dict)
    index: int = 0
    token: str = ""  # for the timed request, instead of the administrator's
    shown: set[str] = dataclasses.field(default_factory=set)
    stored: Values | None = None

    @property
    def folder(self) -> str:
        return self.root + "a/"

    @property
    def target(self) -> str:
        return self.root + "b/"

    @property
    def name(self) -> str:
        return self.root + "value.json"

    @property
    def text(self) -> str:
        return self.values["value.json"]

    def under(self, prefix: str) -> Values:
        return {prefix + name: value for name, value in self.values.items()}

    def puts(self, **more: object) -> list[dict[str, Any]]:
        return [{"put": {"name": name, "value": value, **more}} for name, value in self.under(self.folder).items()]

    def write(self, operations: list[dict[str, Any]], step: int = 10_000) -> int:
        """Returns the index of the last transaction."""
        return [int(self.admin.request("POST", "/v1/txn", {"operations": operations[first:first + step]})["index"])
                for first in range(0, len(operations), step)][-1]

    def file(self, name: str, text: str = "") -> str:
        path = self.directory / name
        if text:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        return str(path)


def document(job: Job, versions: int = 1) -> None:
    for _ in range(versions):
        job.values = {"value.json": job.draw.document(job.size)}
        job.index = job.admin.set(job.name, job.text).index
        job.shown |= marks(job.text)


def new_document(job: Job) -> None:
    job.index = job.admin.set(job.name, job.draw.document(job.size)).index
    job.values = {"value.json": job.draw.document(job.size)}
    job.stored = job.under(job.root)


def folder(job: Job, step: int = 10_000, **more: object) -> None:
    job.values = job.draw.settings(job.size)
    job.index = job.write(job.puts(**more), step)
    job.shown = marks(job.values)


def all_values(job: Job) -> None:
    """With those that the smaller size has left."""
    folder(job)
    job.shown = marks([(value.name, value.value) for value in job.admin.list("")])


def names(job: Job) -> None:
    folder(job)
    job.shown = marks(list(job.values))


def flat(job: Job) -> None:
    job.values = {name.replace("/", "."): value for name, value in job.draw.settings(job.size).items()}
    job.write(job.puts())
    job.shown = marks(job.values)


def level(job: Job) -> None:
    folder(job)
    job.shown = marks([name for name in job.values if "/" not in name])


def search(job: Job) -> None:
    folder(job)
    job.values = {f"{word}/needle_{job.draw.mark()}": "1" for word in job.draw.random.sample(WORDS, 5)}
    job.write(job.puts())
    job.shown = marks(job.values)


def background(job: Job) -> None:
    """Values that the timed request doesn't return."""
    folder(job)
    job.shown = set()


def counter(job: Job) -> None:
    background(job)
    job.admin.set(job.name, "41")
    job.stored = job.under(job.folder) | {job.name: "42"}


def free_lock(job: Job) -> None:
    background(job)
    job.stored = job.under(job.folder)


def locks(job: Job) -> None:
    folder(job, create=True, ttl="1h")


def lease(job: Job) -> None:
    job.admin.set(job.name, "holder", ttl="1h")
    folder(job, lease=job.name)
    job.shown, job.stored = set(), {}


def flags(job: Job) -> None:
    job.values = {job.draw.mark(): job.draw.random.choice(("true", "false", "25%", "blue", "7")) for _ in range(job.size)}
    job.write(job.puts())
    job.shown = marks(job.values)


def changes(job: Job) -> None:
    """`index` is from before the changes."""
    before = job.admin.set(job.name, "").index
    folder(job, step=20)
    job.admin.set(job.folder + END, "")
    job.index = before


def overwritten(job: Job) -> int:
    """`index` and `values` are from before the write whose index this returns."""
    folder(job)
    return job.write([{"put": {"name": name, "value": job.draw.mark()}} for name in job.under(job.folder)])


def to_revert(job: Job) -> None:
    overwritten(job)
    job.stored = job.under(job.folder)


def to_undo(job: Job) -> None:
    job.index = overwritten(job)
    job.stored = job.under(job.folder)


def to_forget(job: Job) -> None:
    job.index = overwritten(job)
    job.stored = {value.name: value.value for value in job.admin.list(job.root)}


def to_write(job: Job) -> None:
    job.values = job.draw.settings(job.size)
    job.stored = job.under(job.folder)
    job.file("export.ndjson", "".join(json.dumps(each["put"]) + "\n" for each in job.puts()))
    tree: dict[str, Any] = {}
    for name, value in job.values.items():
        *parents, last = name.split("/")
        parent = tree
        for each in parents:
            parent = parent.setdefault(each, {})
        parent[last] = value
    job.file("settings.json", json.dumps(tree, indent=2))


def to_sync(job: Job) -> None:
    """A deployment that changes a tenth of the values."""
    to_write(job)
    job.write([{"put": {"name": name, "value": value if number % 10 else "old"}}
               for number, (name, value) in enumerate(job.under(job.folder).items())])


def files(job: Job) -> None:
    to_sync(job)
    for name, value in job.values.items():
        job.file(f"files/{name}", value)


def to_count(job: Job) -> None:
    job.values = dict.fromkeys(job.draw.settings(job.size), "1")
    job.stored = job.under(job.folder)


def to_delete(job: Job) -> None:
    folder(job)
    job.stored = {}


def to_copy(job: Job) -> None:
    folder(job)
    job.stored = job.under(job.folder) | job.under(job.target)


def to_rename(job: Job) -> None:
    folder(job)
    job.stored = job.under(job.target)


def to_compare(job: Job) -> None:
    """The target lacks a tenth of the values."""
    folder(job)
    job.write([{"put": {"name": name, "value": value}}
               for number, (name, value) in enumerate(job.under(job.target).items()) if number % 10])
    job.shown = marks(list(job.values)[::10])


def fill(job: Job, path: str, members: dict[str, object]) -> None:
    """Adds to the tokens or stores that the smaller size has left."""
    job.shown = marks(job.admin.request("GET", path))
    while len(job.shown) < job.size:
        if (name := job.draw.mark()) not in job.shown:
            job.admin.request("POST", path, {"name": name, **members})
            job.shown.add(name)


def tokens(job: Job) -> None:
    fill(job, "/v1/tokens", {"grants": identities.grants(f"read {job.root}")})


def stores(job: Job) -> None:
    fill(job, "/v1/stores", {})


def bound_tokens(job: Job) -> None:
    """A JWT that matches one of them."""
    for number in range(job.size):
        job.site.bind({"sub": f"{job.size}-{number}"}, f"read {job.root}", name=f"{job.size}-{number}")
    document(job)
    job.token = job.site.issuer.sign({"sub": f"{job.size}-{job.draw.random.randrange(job.size)}"})


def etcd_range(job: Job) -> dict[str, str]:
    ends = {"key": job.folder, "range_end": job.folder[:-1] + "0"}
    return {member: base64.b64encode(name.encode()).decode() for member, name in ends.items()}
