"""Watches and event streams, which continue on another node when theirs fails."""
import contextlib
import http.client
import os
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from urllib.parse import SplitResult

from ._arguments import Name, bytes_of, check_callback, check_type, name_path, with_query
from ._asyncio import in_thread, is_async_statement, result_of
from ._connection import Cancelled, NetworkFailure, TimedSocket, exchange, open_stream, pause
from ._errors import CairnError, UnavailableError, error_of, log
from ._nodes import Nodes
from ._values import Change, Json, change_of, cursor_index, parse_json

_EVENT_TYPES = ("created", "updated", "deleted", "gap", "value", "synced")


def stream_path(kind: str, name: Name, prefix: bool) -> str:
    check_type("prefix", prefix, bool)
    return with_query(name_path(kind, name, prefix), prefix="true" if prefix else None)


class Subscription:
    """The messages of one connection to the first node that accepts it. For one thread at a time."""
    _response: http.client.HTTPResponse
    socket: TimedSocket

    def __init__(self, nodes: Nodes, path: str, seconds: float, cancelled: Cancelled, cluster: str = "0") -> None:
        self._nodes, self._cancelled, self._url = nodes, cancelled, nodes.current
        self.silence_seconds = 3.0  # three heartbeats
        path = with_query(path, store=nodes.store)

        def attempt(url: SplitResult, deadline: float, _: Cancelled) -> Json:
            try:
                return self._open(url, with_query(path, heartbeat="1s", cluster=cluster), deadline, 3)
            except CairnError as error:
                if error.status != 400:
                    raise
            return self._open(url, path, deadline, 20)  # older nodes know neither parameter

        self._first: Json | None = nodes.retry(attempt, seconds, cancelled)

    def _open(self, url: SplitResult, path: str, deadline: float, silence_seconds: float) -> Json:
        self._url, self.silence_seconds, headers = url, silence_seconds, self._nodes.authorization()
        with exchange(url, deadline, self._cancelled):
            self.socket, self._response = open_stream(url, self._nodes.tls, path, headers)
            try:
                if self._response.status != 200:
                    raise error_of(self._response.status, self._response.read())
                first = self._read_line()
                if first["type"] == "progress" and "cursor=" not in path:  # it only names the cluster
                    first = {"cluster": first.get("cluster")} | self._read_line()
                return first
            except BaseException:
                self.close()
                raise

    def _read_line(self) -> Json:
        if not (line := self._response.readline()):
            raise NetworkFailure("the node ended the stream")
        return parse_json(line)

    def read(self) -> Json:
        """Raises UnavailableError when the connection fails, is cancelled, or is silent for too long."""
        first, self._first = self._first, None
        try:
            with exchange(self._url, 0, self._cancelled, self.silence_seconds):
                return first or self._read_line()
        except UnavailableError as error:
            self.close()
            if not self._cancelled():
                self._nodes.leave(self._url)
            error.outcome = None
            raise

    def close(self) -> None:
        self.socket.disconnect()


class Stream(Iterator[Change]):
    """The iterator of watch() and events(). One thread or task reads it, and any thread may close it."""

    def __init__(self, nodes: Nodes, kind: str, name: Name, prefix: bool | None, cursor: str | None, seconds: float,
                 on_synced: Callable[[], object] | None, cluster: str | None = None) -> None:
        check_callback("on_synced", on_synced)
        prefix = bytes_of("name", name).endswith(b"/") if prefix is None else prefix
        self._nodes, self._path, self._seconds = nodes, stream_path(kind, name, prefix), seconds
        self._is_watch, self._is_prefix, self._on_synced = kind == "watch", prefix, on_synced
        self._cursor, self._cluster, self._pid = cursor, cluster, os.getpid()
        self._pending: deque[Change] = deque()
        self._versions: dict[str, int] = {}
        self._unconfirmed: set[str] = set()  # the names that the node hasn't sent again since a gap
        self._subscription: Subscription | None = None
        # The connection must not refer to this object, so that leaving a `for` loop frees both.
        self._closed = closed = [False]
        self._is_closed: Cancelled = lambda: closed[0] or nodes.is_closed
        self._is_unwanted = is_unwanted = threading.Event()  # the task that was reading has been cancelled
        self._must_stop: Cancelled = lambda: closed[0] or nodes.is_closed or is_unwanted.is_set()
        self._reading: Future[None] | None = None  # a thread that receives for a task
        # Such a statement awaits the connection next. Any other caller counts on it as soon as this returns.
        if is_async_statement(sys._getframe(1).f_back):
            self._reading = in_thread(self._receive)
        else:
            self._receive()

    def _finish_reading(self) -> None:
        reading, self._reading = self._reading, None
        try:
            if reading:
                reading.result()
        except CairnError as error:
            if error.code != "CLOSED":
                raise

    def _take(self) -> Change | None:
        while self._pending and not self._is_closed():
            if (change := self._pending.popleft()).type != "synced":
                return change
            if self._on_synced:
                self._on_synced()
        return None

    def _fill(self) -> None:
        while not self._pending and not self._must_stop():
            try:
                self._receive()
            except CairnError as error:
                if self._must_stop():
                    break
                if not isinstance(error, UnavailableError):
                    raise
                log.warning("Reconnecting %s: %s", self._path, error)
                pause(1 if error.reason else 0.1, self._must_stop)

    def __next__(self) -> Change:
        self._finish_reading()
        if self._is_unwanted.is_set():
            self._is_unwanted.clear()
        while not self._is_closed():
            if change := self._take():
                return change
            self._fill()
        self.close()
        raise StopIteration

    def __aiter__(self) -> "Stream":
        return self

    async def __anext__(self) -> Change:
        """Cancelling it ends the thread and the connection. The next read resumes, and misses nothing."""
        self._is_unwanted.clear()
        while not self._is_closed():
            if self._reading is None and (change := self._take()):
                return change
            self._reading = self._reading or in_thread(self._fill)
            await self._await_reading(self._reading)
        self.close()
        raise StopAsyncIteration

    async def _await_reading(self, reading: Future[None]) -> None:
        try:
            with contextlib.suppress(Exception):  # _finish_reading() raises it
                await result_of(reading)
        except BaseException:
            self._is_unwanted.set()
            raise
        self._finish_reading()

    def _receive(self) -> None:
        # After any exception, such as Ctrl-C in the middle of a line, the next call resumes from the cursor.
        subscription, self._subscription = self._subscription, None
        if subscription is None or self._pid != os.getpid():
            if self._is_watch and self._cursor == "0":  # the current values were incomplete
                self._cursor, self._unconfirmed = None, set(self._versions)
            path, self._pid = with_query(self._path, cursor=self._cursor), os.getpid()
            subscription = Subscription(self._nodes, path, self._seconds, self._must_stop, self._cluster or "0")
        message = subscription.read()
        cursor, cluster = message.get("cursor", self._cursor), message.get("cluster") or self._cluster
        if self._is_watch:
            self._pending.extend(self._updates(message))
        if message["type"] in (("synced",) if self._is_watch else _EVENT_TYPES):
            self._pending.append(change_of(message | {"cluster": cluster}))
        self._cursor, self._cluster, self._subscription = cursor, cluster, subscription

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

    def close(self) -> None:
        """Ends the iteration."""
        self._closed[0], self._subscription = True, None

    def __enter__(self) -> "Stream":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def aclose(self) -> None:
        """The same as close(), for contextlib.aclosing()."""
        self.close()

    async def __aenter__(self) -> "Stream":
        if self._reading:
            await self._await_reading(self._reading)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()
