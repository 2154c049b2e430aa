"""Accounts between which money moves in transactions. The sum never changes, whoever asks, whatever happens."""
import http.client
import random
import threading

import cluster as harness

ACCOUNTS = 4
MONEY_EACH = 100
REFUSED = (429, 503, 504, 507)


class Accounts:
    """Clients that move money, each through one node until that fails, then through the next."""

    def __init__(self, cluster, prefix, clients=3):
        self.cluster = cluster
        self.prefix = prefix
        self.clients = clients
        self.names = [f"{prefix}{i}" for i in range(ACCOUNTS)]
        self.moved = 0
        self.reads = 0
        self.conflicts = 0
        self.problems = []
        self.stopping = threading.Event()
        self.finishers = []

    def start(self):
        self.finishers = [harness.in_background(lambda i=i: self._run(i)) for i in range(self.clients)]

    def stop(self):
        """Returns what was wrong. All nodes run and have a leader."""
        self.stopping.set()
        for finish in self.finishers:
            finish()
        for node in self.cluster.nodes:
            client = node.client()
            if self.moved and self._read(client, random.Random(0)) is None:
                self.problems.append(f"node {node.id} doesn't answer")
            client.close()
        return self.problems

    def _run(self, number):
        choose = random.Random(number)
        at, client = number, None
        while not self.stopping.is_set():
            client = client or self.cluster.nodes[at % len(self.cluster.nodes)].client(3.0 * harness.slowness)
            try:
                self._move_money(client, choose)
            except (OSError, http.client.HTTPException):
                client.close()
                client, at = None, at + 1
            self.stopping.wait(0.01)
        if client:
            client.close()

    def _transaction(self, client, operations):
        return client.request("POST", "/v1/txn?timeout=1s", {"operations": operations})

    def _move_money(self, client, choose):
        money = self._read(client, choose)
        if money is None:
            return
        if not money:
            operations = [{"put": {"name": name, "value": str(MONEY_EACH), "create": True}} for name in self.names]
        else:
            source, target = choose.sample(self.names, 2)
            amount = choose.randint(1, 50)
            operations = [
                {"put": {"name": name, "value": str(money[name][0] + change), "prev_index": money[name][1]}}
                for name, change in ((source, -amount), (target, amount))]
        answer = self._transaction(client, operations)
        self.moved += answer.status == 200 and bool(money)
        self.conflicts += answer.status == 412
        if answer.status not in (200, 412) and not self._is_refusal(answer):
            self.problems.append(f"a transfer ended with {answer}")

    def _is_refusal(self, answer):
        # An older program doesn't know the path.
        return answer.status in REFUSED or (answer.status == 404 and self.moved == 0)

    def _read(self, client, choose):
        """{name: (money, index)}, empty before there are any; None: refused."""
        if choose.random() < 0.5:
            answer = self._transaction(client, [{"get": {"name": name}} for name in self.names])
            found = dict(zip(self.names, answer.json["results"])) if answer.status == 200 else {}
        else:
            answer = client.request("GET", f"/v1/values?prefix={self.prefix}&timeout=1s")
            found = {v["name"]: v for v in answer.json["values"]} if answer.status == 200 else {}
        if self._is_refusal(answer):
            return None
        if answer.status != 200:
            self.problems.append(f"a read ended with {answer}")
            return None
        money = {name: (int(v["value"]), v["index"]) for name, v in found.items() if v["value"] is not None}
        if money and sum(amount for amount, _ in money.values()) != ACCOUNTS * MONEY_EACH:
            self.problems.append(f"{client.port} says at {answer.headers.get('Cairn-Index')}: {money}")
        self.reads += 1
        return money
