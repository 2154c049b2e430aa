"""The Io of the asyncio client, on aiohttp. Only connect_async() imports it, so other programs need neither."""
import asyncio
import contextlib
import inspect
import math
import ssl
import sys
import weakref
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, cast
from urllib.parse import SplitResult

import aiohttp
import yarl

from ._clock import monotonic, stopwatch
from ._connection import Tls
from ._errors import error_of
from ._io import INVALID_RESPONSE, Cancelled, Exchange, NetworkFailure, Reply, Result, Work

if sys.version_info >= (3, 11):
    from asyncio import timeout
else:
    from async_timeout import timeout

_POLL_SECONDS = 0.1
_CONNECT_SECONDS_MAX = 4.99  # aiohttp rounds a longer limit up to a whole second
_TLS_CHECK_SECONDS = 1
_RESUME_SECONDS = 1
_BACKLOG_BYTES = 32 << 10  # after a read of this size, the kernel probably has more
_FAILURES = (aiohttp.ClientError, aiohttp.http.HttpProcessingError, asyncio.TimeoutError, OSError)
_TOO_LATE = "the node did not respond in time"


def _failure_of(error: BaseException) -> NetworkFailure:
    if isinstance(error, asyncio.TimeoutError):
        return NetworkFailure(_TOO_LATE)
    if isinstance(error, aiohttp.ClientConnectorError):
        return NetworkFailure(str(error.__cause__ or error))
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return NetworkFailure("the node closed the connection")
    return NetworkFailure(str(error) if isinstance(error, OSError) else INVALID_RESPONSE)


def _within(deadline: float) -> contextlib.AbstractAsyncContextManager[object]:
    return timeout(None if deadline == math.inf else deadline - monotonic())


async def _on_connection(_session: object, context: Any, _details: object) -> None:
    """Newer versions of aiohttp repeat a PUT or DELETE whose connection broke, but only the client's rules may do that."""
    if context.trace_request_ctx.has_sent:
        raise NetworkFailure("the node closed the connection")


async def _on_request_sent(_session: object, context: Any, _details: object) -> None:
    context.trace_request_ctx.has_sent = True


def _new_session() -> aiohttp.ClientSession:
    trace: Any = aiohttp.TraceConfig()
    trace.on_connection_create_start.append(_on_connection)
    trace.on_connection_reuseconn.append(_on_connection)
    trace.on_request_headers_sent.append(_on_request_sent)
    # Each stream and each waiter for a lock keeps a connection, so their number has no limit.
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0, use_dns_cache=False), trace_configs=[trace],
                                 cookie_jar=aiohttp.DummyCookieJar(), auto_decompress=False,
                                 skip_auto_headers=("Accept-Encoding", "Content-Type"))


class _Watchdog:
    """Closes a response whose reader has waited too long. One timer serves many reads, because that is cheaper."""

    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self._response, self._loop = response, asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at = self.deadline = math.inf
        self.has_expired = False

    def start(self, deadline: float) -> None:
        self.deadline = deadline
        if deadline < self._timer_at:
            self._cancel()
            self._timer, self._timer_at = self._loop.call_later(deadline - monotonic(), self._check), deadline

    def _check(self) -> None:
        self._cancel()
        if monotonic() < self.deadline:
            self.start(self.deadline)
        else:
            self.has_expired = True
            self.close()

    def _cancel(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._timer, self._timer_at = None, math.inf

    def close(self) -> None:
        self._cancel()
        if not self._loop.is_closed():
            self._response.close()


class _Lines:
    """aiohttp's readline() is slower, and refuses long lines."""

    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self._content, self._watchdog = response.content, _Watchdog(response)
        self._lines: deque[bytes] = deque()
        self._partial: list[bytes] = []
        self._silent_since: float | None = None  # it outlasts a cancelled read
        self.backlog_age = stopwatch()

    async def read_line(self, exchange: Exchange) -> bytes:
        while not self._lines:
            if not (data := await self._read(exchange)):
                return b""
            *whole, rest = data.split(b"\n")
            if whole and self._partial:
                whole[0], self._partial = b"".join([*self._partial, whole[0]]), []
            if rest:
                self._partial.append(rest)
            self._lines.extend(whole)
        return self._lines.popleft()

    async def _read(self, exchange: Exchange) -> bytes:
        try:
            if data := self._content.read_nowait():
                self._silent_since = None
                return data
            self._silent_since = self._silent_since or monotonic()
            self._watchdog.start(min(exchange.deadline, self._silent_since + exchange.silence_seconds))
            data, self._silent_since = await self._content.readany(), None
        except _FAILURES as error:
            raise (NetworkFailure(_TOO_LATE) if self._watchdog.has_expired else _failure_of(error)) from None
        finally:
            self._watchdog.deadline = math.inf
        if len(data) < _BACKLOG_BYTES:
            self.backlog_age = stopwatch()
        return data

    def close(self) -> None:
        self._watchdog.close()

    __del__ = close


class _Signal(asyncio.Event):
    async def wait_at_most(self, seconds: float) -> None:
        with contextlib.suppress(asyncio.TimeoutError):
            async with _within(monotonic() + seconds):
                await self.wait()


class Reading:
    """The reads of one stream, which a program may cancel and repeat, as with wait_for(anext(stream), 1).

    A cancelled read keeps its connection for a moment, and connecting goes on in a task. Otherwise such a program would
    never notice a silent node, or never finish connecting.
    """

    def __init__(self, start: Callable[[Work[None]], "asyncio.Task[None]"], disconnect: Callable[[], None]) -> None:
        self._start, self._disconnect = start, disconnect
        self._task: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None

    async def run(self, read: Callable[[], Work[None]], in_task: bool) -> None:
        """It can return without a result, so the caller checks what it needs."""
        if self._timer:
            self._timer.cancel()
            self._timer = None
        try:
            if not in_task and self._task is None:
                return await read()
            task = self._task = self._task or self._start(read())
            await asyncio.wait([task])
        except asyncio.CancelledError:
            self._timer = asyncio.get_running_loop().call_later(_RESUME_SECONDS, self.stop)
            raise
        self._task = None
        return None if task.cancelled() else task.result()

    def stop(self) -> None:
        task, self._task = self._task, None
        if task:
            task.cancel()
            # Nobody is left to hear of its failure, and the next read would meet that again.
            task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        self._disconnect()


class AiohttpIo:
    """For one event loop at a time."""

    def __init__(self, tls: Tls) -> None:
        self._tls, self._is_closed = tls, False
        self._tls_context: tuple[float, ssl.SSLContext] | None = None  # with the time of its last check
        self._loop: asyncio.AbstractEventLoop | None = None
        self._session: aiohttp.ClientSession | None = None
        self._distrusted: list[aiohttp.ClientSession] = []  # their streams go on
        self._tasks: dict[asyncio.Task[Any], bool] = {}  # with whether each must finish
        self._streams: weakref.WeakSet[_Lines] = weakref.WeakSet()

    async def close(self) -> None:
        self._is_closed = True
        sessions, self._session, self._distrusted = [*filter(None, [self._session]), *self._distrusted], None, []
        for task, must_finish in self._tasks.items():
            if not must_finish and task is not asyncio.current_task():
                task.cancel()
        for lines in self._streams:
            lines.close()
        for session in sessions:
            await session.close()
        await asyncio.sleep(0)  # a task that was just cancelled begins its release now
        while others := [task for task in self._tasks if task is not asyncio.current_task()]:
            await asyncio.wait(others)

    def _open_session(self) -> aiohttp.ClientSession:
        if self._loop is not (loop := asyncio.get_running_loop()):
            if self._loop is not None and not self._loop.is_closed():
                raise RuntimeError("this client belongs to another event loop; call connect_async() in each loop")
            self._loop, self._session, self._distrusted = loop, None, []
        self._session = self._session or _new_session()
        return self._session

    def _options(self, url: SplitResult, exchange: Exchange) -> dict[str, Any]:
        connect_seconds = min(max(exchange.connect_deadline - monotonic(), 0.001), _CONNECT_SECONDS_MAX)
        options = {"allow_redirects": False, "trace_request_ctx": exchange,
                   "timeout": aiohttp.ClientTimeout(total=None, connect=connect_seconds)}
        if url.scheme != "https" or self._tls is None:
            return options
        if self._tls_context is None or monotonic() - self._tls_context[0] > _TLS_CHECK_SECONDS:
            self._tls_context = monotonic(), self._tls()
        return options | {"ssl": self._tls_context[1]}

    async def send(self, url: SplitResult, method: str, target: str, body: bytes | None, headers: dict[str, str],
                   exchange: Exchange) -> Reply:
        address, options = yarl.URL(url.geturl() + target, encoded=True), self._options(url, exchange)
        own_session = _new_session() if self._is_closed else None  # a lock is still released after close()
        try:
            async with _within(exchange.deadline):
                session = own_session or self._open_session()
                async with session.request(method, address, data=body, headers=headers, **options) as response:
                    data = await response.read()
        except _FAILURES as error:
            raise _failure_of(error) from None
        finally:
            if own_session:
                await own_session.close()
        return Reply(response.status, response.headers.get("Content-Type", ""), data)

    async def open_stream(self, url: SplitResult, target: str, headers: dict[str, str], exchange: Exchange) -> _Lines:
        if self._is_closed:
            raise NetworkFailure("the client is closed")
        address, options = yarl.URL(url.geturl() + target, encoded=True), self._options(url, exchange)
        try:
            async with _within(exchange.deadline):
                response = await self._open_session().get(address, headers=headers, **options)
                if response.status == 200:
                    self._streams.add(lines := _Lines(response))
                    return lines
                async with response:
                    raise error_of(response.status, await response.read())
        except _FAILURES as error:
            raise _failure_of(error) from None

    def distrust(self, url: SplitResult) -> None:
        """aiohttp can't drop the connections to one node. The old session's idle ones end after their keep-alive time."""
        if self._session is not None:
            self._distrusted.append(self._session)
        self._session = None

    async def pause(self, seconds: float, cancelled: Cancelled) -> None:
        end = monotonic() + seconds
        while not cancelled() and (left := end - monotonic()) > 0:
            await asyncio.sleep(min(left, _POLL_SECONDS))

    async def resolve(self, result: Result | Awaitable[Result], deadline: float = math.inf) -> Result:
        if not inspect.isawaitable(result):
            return cast(Result, result)
        try:
            async with _within(deadline):
                return cast(Result, await result)
        except asyncio.TimeoutError as error:  # before Python 3.11, it is another class
            raise TimeoutError(*error.args) from error

    def new_signal(self) -> _Signal:
        return _Signal()

    def new_reading(self, disconnect: Callable[[], None]) -> Reading:
        return Reading(lambda work: self._start("cairn-connect", work, False), disconnect)

    def _start(self, name: str, work: Work[Result], must_finish: bool) -> "asyncio.Task[Result]":
        task = asyncio.create_task(work, name=name)
        self._tasks[task] = must_finish
        task.add_done_callback(self._tasks.pop)
        return task

    def spawn(self, name: str, work: Callable[[], Work[object]], *, must_finish: bool = False) -> Callable[[], object]:
        return self._start(name, work(), must_finish).cancel

    async def finish(self, work: Work[Result]) -> Result:
        return await asyncio.shield(self._start("cairn-release", work, True))
