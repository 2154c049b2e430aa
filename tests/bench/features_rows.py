"""The rows of the benchmark `features`. features.mjs has their actions for JavaScript and the dashboard."""
import base64
import dataclasses
import functools
import itertools
import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import features_inputs as given
from features_inputs import END, Job
from features_interfaces import Action, CommandLine, Curl


@dataclasses.dataclass
class Row:
    """An input without `stored` serves all runs of its size. Otherwise each run gets a new one."""
    name: str
    size: int
    unit: str
    prepare: Callable[[Job], object]
    curl: Action | None = None
    websocket: Action | None = None
    command: Action | None = None
    python: Action | None = None


def hold(cairn: Any, job: Job) -> None:
    with cairn.lock(job.name) as lock:
        assert lock.is_valid()


def follow(cairn: Any, job: Job) -> object:
    with cairn.follow(job.folder) as followed:
        return list(followed.values.items())


def take(stream: Any, count: int) -> object:
    with stream:
        return list(itertools.islice(stream, count))


def having(output: object, part: object) -> None:
    assert str(part) in str(output).replace(",", ""), f"{part} is not in {str(output)[:300]}"


def adds(job: Job) -> list[dict[str, object]]:
    return [{"add": {"name": name, "by": 1}} for name in job.under(job.folder)]


def etcd_list(curl: Curl, job: Job) -> object:
    pairs = json.loads(curl("POST", f"http://{job.site.node.etcd_address}/v3/kv/range", given.etcd_range(job)))["kvs"]
    return [base64.b64decode(pair[member]) for pair in pairs for member in ("key", "value")]


def export_files(cairn: CommandLine, job: Job) -> object:
    cairn("export", job.folder, "--dir", "out")
    found = [(path.name, path.read_text("utf-8")) for path in (job.directory / "out").rglob("*") if path.is_file()]
    shutil.rmtree(job.directory / "out")
    return found


def export_file(kind: str, cairn: CommandLine, job: Job) -> object:
    return cairn("export", job.folder, "--format", kind)


def with_template(kind: str, cairn: CommandLine, job: Job) -> object:
    template = job.file(f"in.{kind}", cairn.untimed("export", job.folder, "--format", kind))
    return cairn("export", job.folder, "--template", template)


def sync_file(kind: str, cairn: CommandLine, job: Job) -> object:
    cairn.untimed("sync", "settings.json", job.target)
    path = job.file(f"in.{kind}", cairn.untimed("export", job.target, "--format", kind))
    job.admin.delete_prefix(job.target)
    return cairn("sync", path, job.folder, "--prune")


def offline(arguments: str, cairn: CommandLine, job: Job) -> None:
    cairn.untimed("backup", "a.backup")
    cairn(*arguments.split())
    shutil.rmtree(job.directory / "restored", ignore_errors=True)
    Path(job.file("etcd.db")).unlink(missing_ok=True)


def restore_store(cairn: CommandLine, job: Job) -> object:
    cairn.untimed("backup", "a.backup")
    cairn("store", "restore", "restored", "a.backup")
    values = cairn.untimed("list", job.folder, "--store", "restored", "--json")
    cairn.untimed("store", "delete", "restored", "--force")
    return values


def keys(job: Job) -> dict[str, object]:
    return {"from": job.folder, "to": job.target}


def take_lock(job: Job) -> dict[str, object]:
    return {"value": "holder", "ttl": "15s", "create": True}


VALUES = [
    Row("get", 2000, "bytes", given.document, lambda c, j: c("GET", f"/v1/values/{j.name}"),
        lambda s, j: s({"operations": [{"get": {"name": j.name}}]}), lambda c, j: c("get", j.name),
        lambda c, j: c.get(j.name)),
    Row("compare-and-set", 2000, "bytes", given.new_document,
        lambda c, j: c("PUT", f"/v1/values/{j.name}", {"value": j.text, "prev_index": j.index}),
        lambda s, j: s({"operations": [{"put": {"name": j.name, "value": j.text, "prev_index": j.index}}]}),
        lambda c, j: c("update", j.name, j.text, "--index", j.index), lambda c, j: c.set(j.name, j.text, index=j.index)),
    Row("versions", 2000, "bytes", functools.partial(given.document, versions=8),
        lambda c, j: c("GET", f"/v1/history/{j.name}"),
        None, lambda c, j: c("history", j.name, "--json"), lambda c, j: list(c.history(j.name))),
    Row("add", 100, "other values", given.counter, lambda c, j: c("PATCH", f"/v1/values/{j.name}", {"add": 1}),
        lambda s, j: s({"operations": [{"add": {"name": j.name, "by": 1}}]}), lambda c, j: c("add", j.name),
        lambda c, j: c.add(j.name)),
    Row("lock and release", 100, "other values", given.free_lock,
        lambda c, j: (c("PUT", f"/v1/values/{j.name}?wait=1s", take_lock(j)), c("DELETE", f"/v1/values/{j.name}")),
        lambda s, j: (s({"operations": [{"put": {"name": j.name, **take_lock(j)}}], "wait": "1s"}),
                      s({"operations": [{"delete": {"name": j.name}}]})),
        lambda c, j: c("lock", j.name, "--", "true"), hold),
    Row("transaction", 500, "values", given.to_write, lambda c, j: c("POST", "/v1/txn", {"operations": j.puts()}),
        lambda s, j: s({"operations": j.puts()}), lambda c, j: c("txn", text=json.dumps({"operations": j.puts()})),
        lambda c, j: c.txn(j.puts())),
    Row("counters", 500, "values", given.to_count, lambda c, j: c("POST", "/v1/txn", {"operations": adds(j)}),
        lambda s, j: s({"operations": adds(j)}), lambda c, j: c("txn", text=json.dumps({"operations": adds(j)})),
        lambda c, j: c.txn(adds(j))),
    Row("end a lease", 100, "values", given.lease, lambda c, j: c("DELETE", f"/v1/values/{j.name}"),
        lambda s, j: s({"operations": [{"delete": {"name": j.name}}]}), lambda c, j: c("delete", j.name),
        lambda c, j: c.delete(j.name)),
]

READS = [
    Row("list", 1000, "values", given.folder, lambda c, j: c.pages(f"/v1/values?prefix={j.folder}"), None,
        lambda c, j: c("list", j.folder, "--json"), lambda c, j: list(c.list(j.folder))),
    Row("names", 1000, "values", given.names, lambda c, j: c.pages(f"/v1/values?prefix={j.folder}&keys_only=true"), None,
        lambda c, j: c("list", j.folder, "--keys-only"), lambda c, j: list(c.names(j.folder))),
    Row("one level", 1000, "values", given.level,
        lambda c, j: c.pages(f"/v1/values?prefix={j.folder}&delimiter=/&keys_only=true")),
    Row("search", 1000, "values", given.search, lambda c, j: [page["values"] for page in c.pages(
        f"/v1/values?prefix={j.folder}&search=needle")]),
    Row("usage", 1000, "values", given.background, lambda c, j: having(c("GET", f"/v1/usage?prefix={j.folder}"), j.size),
        None,
        lambda c, j: having(c("usage", j.folder, "--json"), j.size)),
    Row("locks", 200, "locks", given.locks, lambda c, j: c.pages(f"/v1/values?prefix={j.folder}&only=expiring")),
    Row("flags", 100, "flags", given.flags, lambda c, j: c(
        "POST", "/ofrep/v1/evaluate/flags", {"context": {"targetingKey": "ana"}}, "-H", f"Cairn-Prefix: {j.folder}")),
    Row("etcd range", 1000, "values", given.folder, etcd_list),
    Row("watch", 1000, "values", given.folder, lambda c, j: c.stream(f"/v1/watch/{j.folder}", '"synced"'),
        lambda s, j: s({"subscribe": {"kind": "watch", "name": j.folder, "prefix": True}}, '"synced"'),
        lambda c, j: c("watch", j.folder, "--json", "--count", j.size), lambda c, j: take(c.watch(j.folder), j.size)),
    Row("follow", 1000, "values", given.folder, lambda c, j: c.stream(f"/v1/watch/{j.folder}", '"synced"'), None,
        lambda c, j: c("run", j.folder, "--", "env"), follow),
    Row("events", 1000, "changes", given.changes, lambda c, j: c.stream(f"/v1/events/{j.folder}?cursor={j.index}", END),
        lambda s, j: s({"subscribe": {"kind": "events", "name": j.folder, "prefix": True, "cursor": str(j.index)}}, END),
        lambda c, j: c("events", j.folder, "--json", "--cursor", j.index, "--count", j.size),
        lambda c, j: take(c.events(j.folder, cursor=str(j.index)), j.size)),
    Row("changes", 1000, "changes", given.changes, lambda c, j: c.pages(f"/v1/changes?prefix={j.folder}"), None,
        lambda c, j: c("changes", j.folder, "--diff"), lambda c, j: list(c.changes(j.folder))),
    Row("earlier state", 1000, "values", given.overwritten,
        lambda c, j: c.pages(f"/v1/values?prefix={j.folder}&at={j.index}"),
        None, lambda c, j: c("list", j.folder, "--json", "--at", j.index), lambda c, j: list(c.list(j.folder, at=j.index))),
    Row("compare", 500, "values", given.to_compare, lambda c, j: c.preview("/v1/copy", keys(j)), None,
        lambda c, j: c("diff", j.folder, j.target, "--json", status=4),
        lambda c, j: [change.name for change in c.copy(j.folder, j.target, dry_run=True).changes]),
]

PLANS = [
    Row("copy", 500, "values", given.to_copy, lambda c, j: c("POST", "/v1/copy", keys(j)), None,
        lambda c, j: c("copy", j.folder, j.target), lambda c, j: c.copy(j.folder, j.target)),
    Row("rename", 500, "values", given.to_rename, lambda c, j: c("POST", "/v1/rename", keys(j)), None,
        lambda c, j: c("rename", j.folder, j.target), lambda c, j: c.rename(j.folder, j.target)),
    Row("undo", 500, "values", given.to_undo, lambda c, j: c("POST", "/v1/undo", {"indexes": [j.index]}), None,
        lambda c, j: c("undo", j.index), lambda c, j: c.undo(j.index)),
    Row("revert", 500, "values", given.to_revert, lambda c, j: c("POST", "/v1/revert", {"prefix": j.folder, "to": j.index}),
        None,
        lambda c, j: c("revert", j.folder, "--to", j.index), lambda c, j: c.revert(j.folder, to=j.index)),
    Row("sync", 500, "values", given.to_sync,
        lambda c, j: c("POST", "/v1/sync", {"prefix": j.folder, "values": j.values, "prune": True}), None,
        lambda c, j: c("sync", "settings.json", j.folder, "--prune"), lambda c, j: c.sync(j.folder, j.values, prune=True)),
    Row("import", 500, "values", given.to_write,
        lambda c, j: c("POST", "/v1/sync", {"prefix": j.folder, "values": j.values}), None,
        lambda c, j: c("import", "export.ndjson")),
    Row("delete a folder", 500, "values", given.to_delete, lambda c, j: c("DELETE", f"/v1/values?prefix={j.folder}"), None,
        lambda c, j: c("delete", "--prefix", j.folder), lambda c, j: c.delete_prefix(j.folder)),
]

FILES = [
    Row("export", 1000, "values", given.folder, lambda c, j: c.pages(f"/v1/values?prefix={j.folder}"), None,
        lambda c, j: c("export", j.folder)),
    Row("export files", 100, "values", given.folder, command=export_files),
    Row("sync files", 100, "values", given.files, command=lambda c, j: c("sync", "files", j.folder, "--prune")),
    *(Row(f"{name} {kind}", 500, "values", given.flat if kind == "properties" else given.folder,
          command=functools.partial(action, kind))
      for name, action in (("export", export_file), ("template", with_template))
      for kind in ("json", "yaml", "toml", "env", "properties")),
    *(Row(f"sync {kind}", 500, "values", given.to_sync,
          command=functools.partial(sync_file, kind)) for kind in ("yaml", "toml")),
]

CLUSTER = [
    Row("backup", 1000, "values", given.all_values, lambda c, j: c("GET", "/v1/cluster/backup"), None,
        lambda c, j: c("backup", "-")),
    *(Row(arguments.split()[0], 1000, "values", given.background, command=functools.partial(offline, arguments))
      for arguments in ("verify a.backup", "convert a.backup etcd.db --format etcd --allow-open",
                        "restore a.backup --keep-tokens --data-dir restored --id 1 --initial-cluster 1=127.0.0.1:7080")),
    Row("restore a store", 1000, "values", given.folder, command=restore_store),
    Row("forget", 1000, "changes", given.to_forget, lambda c, j: c("POST", "/v1/cluster/forget", {"before": str(j.index)}),
        None, lambda c, j: c("forget", "--before", j.index)),
    Row("status", 1000, "values", given.background, lambda c, j: having(c("GET", "/v1/cluster"), "leader"), None,
        lambda c, j: having(c("status"), "leader")),
    Row("metrics", 1000, "values", given.background, lambda c, j: having(c("GET", "/metrics"), "cairn_raft")),
    Row("clients", 1000, "values", given.background, lambda c, j: having(c("GET", "/v1/clients"), "clients"), None,
        lambda c, j: having(c("top", "--once", "--json"), "{")),
    Row("tokens", 50, "tokens", given.tokens, lambda c, j: c("GET", "/v1/tokens"), None, lambda c, j: c("token", "list")),
    Row("stores", 5, "stores", given.stores, lambda c, j: c("GET", "/v1/stores"), None, lambda c, j: c("store", "list")),
    Row("get with a JWT", 50, "bound tokens", given.bound_tokens, lambda c, j: c("GET", f"/v1/values/{j.name}"),
        lambda s, j: s({"operations": [{"get": {"name": j.name}}]}), lambda c, j: c("get", j.name),
        lambda c, j: c.get(j.name)),
]

ROWS = [*VALUES, *READS, *PLANS, *FILES, *CLUSTER]
