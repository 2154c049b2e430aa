"""The rules of watches and event streams, which continue on another node when theirs fails."""
import math
import os
import weakref
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from urllib.parse import SplitResult

from ._arguments import Duration, Name, bytes_of, check_type, moment_text, name_path, with_query
from ._clock import monotonic
from ._errors import CairnError, UnavailableError, log
from ._io import BAD_EXCHANGE, Body, Cancelled, Exchange, NetworkFailure, is_cancellation
from ._nodes import CallToken, Nodes
from ._values import Change, Json, change_of, cursor_index, parse_json

_EVENT_TYPES = ("created", "updated", "deleted", "gap", "value", "synced")


def stream_path(kind: str, name: Name, prefix: bool) -> str:
    check_type("prefix", prefix, bool)
    return with_query(name_path(kind, name, prefix), prefix="true" if prefix else None)


class _Messages:
    """Parses the lines of a body. A read that is cancelled loses nothing."""

    def __init__(self, body: Body, exchange: Exchange) -> None:
        self._body, self._exchange = body, exchange
        self._lines: deque[bytes] = deque()
        self._partial: list[bytes] = []

    async def read(self) -> Json:
        while not self._lines:
            if not (data := await self._body.read(self._exchange)):
                raise NetworkFailure("the node ended the stream")
            *whole, rest = data.split(b"\n")
            if whole and self._partial:
                whole[0], self._partial = b"".join([*self._partial, whole[0]]), []
            if rest:
                self._partial.append(rest)
            self._lines.extend(whole)
        return parse_json(self._lines.popleft())


@dataclass
class Subscription:
    """The messages of one connection. For one thread or task at a time. Its owner may set the exchange's deadline."""
    nodes: Nodes
    url: SplitResult
    body: Body
    messages: _Messages
    exchange: Exchange
    first: Json | None

    async def read(self) -> Json:
        """Raises UnavailableError when the connection fails, is cancelled, or is silent for too long."""
        first, self.first = self.first, None
        try:
            return first or await self.messages.read()
        except BAD_EXCHANGE as failure:
            self.close()
            if not self.exchange.cancelled() and monotonic() < self.exchange.deadline:
                self.nodes.leave(self.url)
            error = self.exchange.error_of(self.url, failure)
            error.outcome = None
            raise error from None

    def close(self) -> None:
        self.body.close()


async def _open(nodes: Nodes, url: SplitResult, path: str, headers: dict[str, str], exchange: Exchange) -> Subscription:
    try:
        body = await nodes.io.open_stream(url, path, headers, exchange)
        messages = _Messages(body, exchange)
        try:
            first = await messages.read()
            if first["type"] == "progress" and "cursor=" not in path:  # it only names the cluster
                first = {"cluster": first.get("cluster")} | await messages.read()
        except BaseException:
            body.close()
            raise
    except BAD_EXCHANGE as failure:
        raise exchange.error_of(url, failure) from None
    exchange.deadline, exchange.silence_seconds = math.inf, 3  # three heartbeats
    return Subscription(nodes, url, body, messages, exchange, first)


async def subscribe(nodes: Nodes, path: str, seconds: float, cancelled: Cancelled, cluster: str = "0") -> Subscription:
    """Connects to the first node that accepts the stream."""
    path = with_query(path, store=nodes.store, heartbeat="1s", cluster=cluster)
    token = CallToken(nodes, seconds)

    async def attempt(url: SplitResult, deadline: float, _: Cancelled) -> Subscription:
        return await _open(nodes, url, path, await token.headers(), Exchange(deadline, deadline, cancelled))

    subscription: Subscription = await nodes.retry(attempt, token, seconds, cancelled)
    return subscription


@dataclass
class _Ending:
    """The connection refers to this, and not to its reader, so that leaving a `for` loop frees both."""
    nodes: Nodes
    is_closed: bool = False

    def must_stop(self) -> bool:
        return self.is_closed or self.nodes.is_closed


class StreamReader:
    """Turns messages into the `pending` changes, among which those of the type "synced" are only for a callback."""

    def __init__(self, nodes: Nodes, kind: str, name: Name, prefix: bool | None, timeout: Duration | None,
                 cursor: str | int | None = None, cluster: str | None = None) -> None:
        check_type("cursor", cursor, str, int, type(None))
        prefix = bytes_of("name", name).endswith(b"/") if prefix is None else prefix
        self._nodes, self._path, self._seconds = nodes, stream_path(kind, name, prefix), nodes.call_seconds(timeout)
        self._is_watch, self._is_prefix = kind == "watch", prefix
        self._cursor, self._cluster, self._pid = moment_text(cursor), cluster, os.getpid()
        self._versions: dict[str, int] = {}
        self._unconfirmed: set[str] = set()  # the names that the node hasn't sent again since a gap
        self._subscription: Subscription | None = None  # none during a read
        self._latest: weakref.ref[Subscription] | None = None
        self.pending: deque[Change] = deque()
        self.ending, self.has_connected = _Ending(nodes), False

    def is_closed(self) -> bool:
        return self.ending.is_closed or self._nodes.is_closed

    def is_connected(self) -> bool:
        return self._subscription is not None

    def close(self) -> None:
        """For any thread. A read in another thread notices it within a poll."""
        self.ending.is_closed, self._subscription = True, None

    def disconnect(self) -> None:
        """Also ends a read in another task."""
        self._subscription = None
        if subscription := self._latest and self._latest():
            subscription.close()

    async def fill(self) -> None:
        """Returns when a change is pending, or the reading must stop. It reconnects for as long as that takes."""
        while not self.pending and not self.ending.must_stop():
            try:
                await self.receive()
            except CairnError as error:
                if self.ending.must_stop():
                    break
                awaits_token = error.status == 401 and self.has_connected and self._nodes.rotates_token
                if not isinstance(error, UnavailableError) and not awaits_token:
                    raise
                log.warning("Reconnecting %s: %s", self._path, error)
                await self._nodes.io.pause(2 if awaits_token else 1 if error.reason else 0.1, self.ending.must_stop)

    async def receive(self) -> None:
        """Takes one message, and connects first if necessary."""
        # After an exception, such as Ctrl-C in the middle of a line, the next call resumes from the cursor.
        subscription, self._subscription = self._subscription, None
        if subscription is None or self._pid != os.getpid():
            if self._is_watch and self._cursor == "0":  # the current values were incomplete
                self._cursor, self._unconfirmed = None, set(self._versions)
            path, self._pid = with_query(self._path, cursor=self._cursor), os.getpid()
            subscription = await subscribe(self._nodes, path, self._seconds, self.ending.must_stop, self._cluster or "0")
            self._latest = weakref.ref(subscription)
        try:
            message = await subscription.read()
        except BaseException as error:
            if is_cancellation(error):  # a task is only cancelled between whole reads
                self._subscription = subscription
            else:
                subscription.close()
            raise
        cursor, cluster = message.get("cursor", self._cursor), message.get("cluster") or self._cluster
        if self._is_watch:
            self.pending.extend(self._updates(message))
        if message["type"] in (("synced",) if self._is_watch else _EVENT_TYPES):
            self.pending.append(change_of(message | {"cluster": cluster}))
        self._cursor, self._cluster, self._subscription = cursor, cluster, subscription
        self.has_connected = True

    def _updates(self, message: Json) -> Iterator[Change]:
        if message["type"] == "gap":
            self._unconfirmed = set(self._versions)
        elif message["type"] == "synced":
            while self._unconfirmed:
                del self._versions[(name := self._unconfirmed.pop())]
                yield Change("value", name, None, cursor_index(message), more=True)
        elif message["type"] == "value":
            change = change_of(message | {"more": True} if self._is_prefix and message["cursor"] == "0" else message)
            self._unconfirmed.discard(change.name)
            # A recreated cluster may give the same index to other content.
            version = 0 if change.value is None else hash((change.index, change.value))
            if self._versions.pop(change.name, None) != version or (self._is_prefix and not change.more):
                yield change
            if change.value is not None or not self._is_prefix:
                self._versions[change.name] = version
