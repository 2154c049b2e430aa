"""Seeded histories with TTLs, leases and locks, and the values after each of their writes."""
import random

from client import Client
from plans import Json, listed, transact
from stores import eventually, expect

NAMES = ("a", "b", "c", "d", "sub/e", "sub/f", "job.lock")
State = dict[str, Json]


def content_of(value: Json | None) -> tuple[str | None, ...] | None:
    """What a plan restores or copies."""
    return value and (value["value"], value.get("expire"), value.get("lease"), value.get("type"))


def is_lock(value: Json | None) -> bool:
    return value is not None and "lock" in value


def is_lease(name: str, values: State) -> bool:
    return any(value.get("lease") == name for value in values.values())


class History:
    """Writes to the folders x/ and y/ under the prefix. No value expires outside of step()."""

    def __init__(self, client: Client, prefix: str, seed: int, steps: int = 25) -> None:
        self.client, self.prefix, self.random = client, prefix, random.Random(seed)
        self.names = [f"{prefix}{folder}/{name}" for folder in "xy" for name in NAMES]
        self.writes: list[tuple[int, State, State]] = []  # each index, with the values before and after
        self.now: State = {}
        self.ttl_minutes = 3
        while len(self.writes) < steps:
            self.step()

    def read(self) -> State:
        return {value["name"]: value for value in listed(self.client, self.prefix).values()}

    def new_ttl(self) -> str:
        """Plans take two times of expiry for the same if they are very close."""
        self.ttl_minutes += 1
        return f"{self.ttl_minutes}m"

    def operation(self, name: str) -> Json:
        put = {"name": name, "value": self.random.choice("012")}
        choices = ({"put": put}, {"delete": {"name": name}}, {"put": put | {"ttl": self.new_ttl()}},
                   {"put": put | {"ttl": self.new_ttl(), "create": True}}, {"put": put | {"type": "string"}},
                   {"put": put | {"lease": self.random.choice(self.names)}}, {"put": put | {"keep_expiry": True}})
        return self.random.choices(choices, (9, 4, 2, 2, 1, 2, 1))[0]

    def step(self) -> None:
        kind, name = self.random.random(), self.random.choice(self.names)
        if kind < 0.06:  # an override that expires
            self.client.put(name, "brief", ttl="1ms")
            eventually(lambda: self.client.get(name).status == 404, "the value expires")
        elif kind < 0.1:
            if "expire" not in self.now.get(name, {}):  # the history has no renewals
                self.client.request("PATCH", f"/v1/values/{name}", {"ttl": self.new_ttl()})
        else:
            names = self.random.sample(self.names, self.random.randint(1, 4))
            response = transact(self.client, [*map(self.operation, names)])
            assert response.status in (200, 400, 404, 409, 412), response  # a lease may be missing or tied
            before, self.now = self.now, self.read()
            if before != self.now:
                self.writes.append((expect(response, 200).json["index"], before, self.now))
            return
        self.now = self.read()
