"""Large transactions, comments, and the routes that undo, revert, copy and rename."""
from collections.abc import Iterator, Mapping
from typing import Any

import cluster as harness
from client import Client, Response, quoted
from stores import eventually, expect

Json = dict[str, Any]
OPERATIONS_MAX = 10_000
LISTS = ("changes", "skipped", "conflicts")


def ready(cluster: harness.Cluster) -> Client:
    """Waits until all nodes have cluster version 25. Returns a client of the last node."""
    running = [node for node in cluster.nodes if node.running]
    eventually(lambda: all((node.status() or {}).get("max_operations") == OPERATIONS_MAX for node in running),
               "the cluster has large transactions")
    return running[-1].client(60)


def operations_for(values: Mapping[str, str | None]) -> list[Json]:
    """None deletes."""
    return [{"delete": {"name": name}} if value is None else {"put": {"name": name, "value": value}}
            for name, value in values.items()]


def transact(client: Client, operations: list[Json], headers: Json | None = None, **members: Any) -> Response:
    return client.request("POST", "/v1/txn?timeout=60s", {"operations": operations, **members}, headers)


def write(client: Client, values: Mapping[str, str | None], **members: Any) -> int:
    return expect(transact(client, operations_for(values), **members), 200).json["index"]


def numbered(prefix: str, count: int, value: str | None) -> dict[str, str | None]:
    return {f"{prefix}{number:05}": value for number in range(count)}


def all_pages(client: Client, target: str, field: str) -> Iterator[Json]:
    after = ""
    while True:
        page = expect(client.request("GET", f"{target}&limit=1000{after}"), 200).json
        yield from page[field]
        if "next" not in page:
            return
        after = f"&after={quoted(page['next'])}"


def listed(client: Client, prefix: str, query: str = "") -> dict[str, Json]:
    """The values by their names without the prefix."""
    values = all_pages(client, f"/v1/values?prefix={quoted(prefix)}{query}", "values")
    return {value["name"].removeprefix(prefix): value for value in values}


def contents(client: Client, prefix: str) -> dict[str, str]:
    return {name: value["value"] for name, value in listed(client, prefix).items()}


def changes_at(client: Client, index: int) -> list[Json]:
    return list(all_pages(client, f"/v1/changes?since={index - 1}&until={index}", "changes"))


def comment_of(client: Client, name: str) -> str | None:
    return expect(client.get(name, "?details=true"), 200).json.get("comment")


def version_comments(client: Client, name: str) -> list[str | None]:
    """Newest first."""
    versions = expect(client.request("GET", f"/v1/history/{quoted(name)}"), 200).json["versions"]
    return [version.get("comment") for version in versions]


def send(client: Client, route: str, headers: Json | None = None, **body: Any) -> Response:
    """`source` stands for the member `from`, which is a keyword."""
    body = {"from" if member == "source" else member: value for member, value in body.items()}
    return client.request("POST", f"/v1/{route}?timeout=60s", body, headers)


def carry_out(client: Client, route: str, **body: Any) -> Json:
    return expect(send(client, route, **body), 200).json


def preview_pages(client: Client, route: str, **body: Any) -> Iterator[Json]:
    page = carry_out(client, route, dry_run=True, **body)
    body |= {"planned_at": page["index"], **({"to": page["to"]} if route == "revert" else {})}
    yield page
    while after := {f"after{end}": page[f"next{end}"] for end in ("", "_base64") if f"next{end}" in page}:
        body |= {"steps": page["steps"]} if "steps" in page else {}
        page = carry_out(client, route, dry_run=True, **body, **after)
        yield page


def each_step(client: Client, route: str, page_limit: int = 1000, **body: Any) -> Iterator[Json]:
    """Previews the plan, and applies it in steps. Each request waits until the caller has taken the last response."""
    *_, last = pages = list(preview_pages(client, route, steps=True, **{**body, "limit": page_limit}))
    assert not any(page["conflicts"] or "refusal" in page for page in pages), pages
    body |= {"planned_at": last["index"], **({"to": last["to"]} if route == "revert" else {})}
    while "steps" in last:
        last = carry_out(client, route, steps=last["steps"], **body, **({"after": last["next"]} if "next" in last else {}))
        yield last


def preview(client: Client, route: str, **body: Any) -> Json:
    """All pages of a dry run as one."""
    pages = list(preview_pages(client, route, **body))
    return {"index": pages[0]["index"], "unchanged": sum(page["unchanged"] for page in pages),
            **{field: [entry for page in pages for entry in page[field]] for field in LISTS}}


def outline(plan: Json, prefix: str = "") -> dict[str, str]:
    """The type of each change, the reason of each skipped name, and "!" and the reason of each conflict."""
    entries = [(entry["name"].removeprefix(prefix), entry.get("type") or "!" * (field == "conflicts") + entry["reason"])
               for field in LISTS for entry in plan.get(field, ())]
    assert len(dict(entries)) == len(entries), f"a name has two entries: {entries}"
    return dict(entries)
