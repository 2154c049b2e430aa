"""The methods whose results come in pages. Each client turns them into its own kind of iterator."""
from collections.abc import Callable, Generator, Iterable
from typing import Generic

from ._arguments import (DURATION, Consistency, Duration, Moment, Name, bytes_of, duration_text, moment_text, name_path,
                         seconds_of, with_query)
from ._clock import stopwatch
from ._io import Result
from ._nodes import Nodes
from ._values import Change, Json, Value, change_of, decode, decode_name, value_of

# It yields the path of each page, and gets that page.
_Paths = Generator[str, Json, None]


class Pages(Generic[Result]):
    def __init__(self, nodes: Nodes, timeout: Duration | None, paths: _Paths, member: str,
                 item_of: Callable[[Json], Result]) -> None:
        self._nodes, self._timeout, self._paths, self._member, self._item_of = nodes, timeout, paths, member, item_of
        self._page: Json | None = None
        self._path: str | None = None  # a request that failed or was cancelled is repeated

    async def next_page(self) -> Iterable[Result] | None:
        """Returns None after the last one."""
        try:
            self._path = self._path or (next(self._paths) if self._page is None else self._paths.send(self._page))
        except StopIteration:
            return None
        page = await self._nodes.call("GET", self._path, self._timeout)
        self._page, self._path = page, None
        return map(self._item_of, page[self._member])


def _list_paths(prefix: bytes, at: str | None, **query: str | None) -> _Paths:
    base = with_query("/v1/values", prefix=prefix, limit="1000", **query)
    page = first = yield with_query(base, at=at)
    while after := decode(page, "next"):
        page = yield with_query(base, after=after, at=str(first.get("index", at)))


def _history_paths(name: Name) -> _Paths:
    first = name_path("history", name)
    page = yield first
    while "next" in page:
        page = yield with_query(first, after=str(page["next"]))


def _changes_paths(prefix: Name, since: Moment | None, until: Moment | None, by: str | None) -> _Paths:
    base = with_query("/v1/changes", prefix=bytes_of("prefix", prefix), until=moment_text(until), by=by)
    elapsed, start = stopwatch(), moment_text(since)
    age_seconds = seconds_of("since", start, 0) if start and DURATION.fullmatch(start) else None
    page = yield with_query(base, since=start)
    while (after := page.get("next")) is not None:
        if age_seconds is not None:  # nodes count a duration from each request
            start = duration_text(age_seconds + elapsed())
        page = yield with_query(base, since=start, after=after, limit="1000")


class Listings:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    def list(self, prefix: Name = "", *, at: Moment | None = None, consistency: Consistency | None = None,
             timeout: Duration | None = None) -> Pages[Value]:
        """Iterates over the values of one moment, in name order. The timeout applies to each page."""
        paths = _list_paths(bytes_of("prefix", prefix), moment_text(at), consistency=consistency)
        return Pages(self._nodes, timeout, paths, "values", value_of)

    def names(self, prefix: Name = "", *, at: Moment | None = None, consistency: Consistency | None = None,
              timeout: Duration | None = None) -> Pages[str]:
        """Like list(), but downloads only the names."""
        paths = _list_paths(bytes_of("prefix", prefix), moment_text(at), consistency=consistency, keys_only="true")
        return Pages(self._nodes, timeout, paths, "values", decode_name)

    def history(self, name: Name, *, timeout: Duration | None = None) -> Pages[Change]:
        """Iterates over the latest versions, newest first. A deletion has the value None."""
        return Pages(self._nodes, timeout, _history_paths(name), "versions",
                     lambda item: change_of(item | {"type": "value", "value_type": item.get("type"),
                                                    "name": bytes_of("name", name)}))

    def changes(self, prefix: Name = "", *, since: Moment | None = None, until: Moment | None = None,
                by: str | None = None, timeout: Duration | None = None) -> Pages[Change]:
        """Iterates over past changes, newest first. `by` is the name of a token."""
        return Pages(self._nodes, timeout, _changes_paths(prefix, since, until, by), "changes", change_of)
