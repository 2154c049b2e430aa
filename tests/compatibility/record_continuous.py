#!/usr/bin/python3
"""Records continuous backups, and the data directories of the three nodes that they follow.

  record_continuous.py --binary CAIRN DIRECTORY

Name the directory continuous/VERSION, after the program's cluster version. The data needs that format: it has users from
version 22, and comments from version 25. backups.tar.xz has one backup of the store "shop", and one of all stores, or of
`default` before version 18. expected.json has the values and tokens of each store at four moments:

  middle   within the backups
  end      when the backup services stopped
  missed   after that, so only the history of the nodes has it
  last     when the nodes stopped
"""
import argparse
import contextlib
import os
import pathlib
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster", "harness"))
import cluster as harness  # noqa: E402
import recordings  # noqa: E402
import sample_users  # noqa: E402
import stores  # noqa: E402
from backups import span  # noqa: E402
from cluster_backups import cairn, following, now  # noqa: E402
from stores import Store, eventually, expect  # noqa: E402

CENTURY = "876000h"
ROUNDS_S = 3  # A backup of all stores can't be restored to the round in which a store was created or deleted.


def fill(store, version):
    client = store.client()
    for number in range(5):
        store.write(f"base/{number}", f"{store.name} {number}")
    expect(client.put("session", "x", ttl=CENTURY), 201)
    expect(client.put("tied", "x", lease="session"), 201)
    if version >= 22:
        with sample_users.connect(store.real.leader(), store.token, store.name) as etcd_client:
            sample_users.add_samples(etcd_client)
    if version >= 25:
        expect(client.put("commented", "0", comment="step 0"), 201)


def change(store, step, version):
    """Changes values, TTLs and tokens, and lets a value expire."""
    client = store.client()
    store.write("step", str(step))
    expect(client.delete(f"base/{step - 1}"), 200)
    expect(client.put(f"ttl/{step}", "x", ttl=CENTURY), 201)
    expect(client.put("brief", "x", ttl="100ms"), 201)
    operations = [{"put": {"name": f"txn/{name}", "value": str(step)}} for name in "ab"]
    expect(client.request("POST", "/v1/txn", {"operations": operations}), 200)
    for token in client.request("GET", "/v1/tokens").json["tokens"]:
        if token["name"].startswith("step-"):
            assert client.request("DELETE", f"/v1/tokens/{token['id']}").status < 300
    expect(client.request("POST", "/v1/tokens", {"name": f"step-{step}", "grants": [{"access": "read", "prefix": ""}]}), 201)
    if version >= 22:
        with sample_users.connect(store.real.leader(), store.token, store.name) as etcd_client:
            etcd_client.call("auth/user/changepw", name="bob", password=f"step {step}")
    if version >= 25:
        expect(client.put("commented", str(step), comment=f"step {step}"), 200)
    eventually(lambda: client.get("brief").status == 404, "the value expires")
    store.write("done", str(step))


class Recording:
    def __init__(self, cluster, version):
        self.cluster, self.version = cluster, version
        self.root = pathlib.Path(cluster.directory, "backups")
        self.changing = [Store(cluster, "default"), stores.create(cluster, "shop")]
        self.tokens = {"shop": cairn(cluster, "token", "create", "backups", "--backup", "--store", "shop").stdout.strip()}
        name, options = ("all", ["--all-stores"]) if self.version >= 18 else ("default", [])
        self.tokens[name] = cairn(cluster, "token", "create", "backups", "--backup", *options).stdout.strip()
        self.moments = {}
        self.root.mkdir()

    @contextlib.contextmanager
    def services(self):
        with contextlib.ExitStack() as stack:
            for name, token in self.tokens.items():
                options = ["--all-stores"] if name == "all" else ["--store", name]
                stack.enter_context(following(self.cluster, self.root / name, *options, token=token))
            self.wait_saved()
            yield
            self.wait_saved()

    def wait_saved(self):
        for store in recordings.all_stores(self.cluster):
            index = max(index for _, index in store.leader().values().values())
            folders = [self.root / name / (f"stores/{store.name}" if name == "all" else "")
                       for name in self.tokens if name in ("all", store.name)]
            for folder in folders:
                eventually(lambda f=folder, i=index: any(span(file)[1] >= i for kind in ("backup", "changes")
                                                         for file in f.rglob(f"*.{kind}")), f"{folder} has index {index}")
        time.sleep(ROUNDS_S)

    def step(self, number, moment=None):
        for store in self.changing:
            change(store, number, self.version)
        if moment:
            states = {store.name: recordings.state_of(store) for store in recordings.all_stores(self.cluster)}
            self.moments[moment] = {"time": now(), "step": number, "stores": states}

    def run(self):
        for store in self.changing:
            fill(store, self.version)
        deleted = stores.create(self.cluster, "deleted")
        deleted.write("name", "deleted")
        with self.services():
            self.step(1)
            deleted.delete()
            stores.create(self.cluster, "late").write("name", "late")
        with self.services():
            self.step(2, "middle")
            self.wait_saved()
            self.step(3, "end")
        self.step(4, "missed")
        self.step(5, "last")

    def save(self, directory):
        for store in recordings.all_stores(self.cluster):
            store.wait_caught_up()
        for node in self.cluster.nodes:
            node.terminate()
        for name in self.tokens:
            (self.root / f"{name}.log").unlink()
            cairn(self.cluster, "verify", self.root / name)
        recordings.save_cluster(self.cluster, directory, {"backup_tokens": self.tokens, "moments": self.moments})
        recordings.pack(self.root, os.path.join(directory, "backups.tar.xz"), "backups")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", required=True)
    parser.add_argument("directory")
    arguments = parser.parse_args()
    harness.binary = os.path.abspath(arguments.binary)
    cluster = harness.Cluster(3, ("--election-timeout-ms", "1500"), etcd=True)
    recordings.use_recorded_addresses(cluster, "continuous")
    try:
        cluster.start().require_tokens()
        version = int(os.path.basename(os.path.normpath(arguments.directory)))
        recordings.wait_for_version(cluster, version)
        recording = Recording(cluster, version)
        recording.run()
        recording.save(arguments.directory)
    finally:
        cluster.stop()


if __name__ == "__main__":
    main()
