"""The Io of the asyncio client, on aiohttp. Only connect_async() imports it, so other programs need neither."""
import asyncio
import contextlib
import dataclasses
import inspect
import math
import ssl
import sys
import weakref
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from typing import Any, cast
from urllib.parse import SplitResult

import aiohttp
import yarl

from ._clock import monotonic, stopwatch
from ._connection import Tls
from ._errors import error_of, log
from ._io import INVALID_RESPONSE, Cancelled, Exchange, NetworkFailure, Pool, Reply, Result, Work, current_task

if sys.version_info >= (3, 11):
    from asyncio import timeout
else:
    from async_timeout import timeout

_POLL_SECONDS = 0.1
_CONNECT_SECONDS_MAX = 4.99  # aiohttp rounds a longer limit up to a whole second
_TLS_CHECK_SECONDS = 1
_RESUME_SECONDS = 1
# The calls in progress. Cleanups have short timeouts, which they would all miss if many ran at once.
_CALLS_MAX: dict[Pool, int] = {"calls": 100, "locks": 100, "cleanups": 20}
_LINGER_SECONDS = 0.5  # how long a cancelled task still waits for its cleanup
_RESTARTS_MAX = 10
_BACKLOG_BYTES = 32 << 10  # after a read of this size, the kernel probably has more
_PIECE_BYTES = 1 << 20  # aiohttp warns of a larger body
_FAILURES = (aiohttp.ClientError, aiohttp.http.HttpProcessingError, asyncio.TimeoutError, OSError, NetworkFailure)
_TOO_LATE = "the node did not respond in time"


def _failure_of(error: BaseException) -> NetworkFailure:
    if isinstance(error, NetworkFailure):
        return error
    if isinstance(error, asyncio.TimeoutError):
        return NetworkFailure(_TOO_LATE)
    if isinstance(error, aiohttp.ClientConnectorError):
        return NetworkFailure(str(error.__cause__ or error))
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return NetworkFailure("the node closed the connection")
    return NetworkFailure(str(error) if isinstance(error, OSError) else INVALID_RESPONSE)


def _within(deadline: float) -> contextlib.AbstractAsyncContextManager[object]:
    return timeout(None if deadline == math.inf else deadline - monotonic())


class _Response(aiohttp.ClientResponse):
    """aiohttp 3.10 repeats a request whose connection broke, and drops the cause. It doesn't for an error of ours."""

    async def start(self, connection: Any) -> aiohttp.ClientResponse:
        try:
            return await super().start(connection)
        except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
            raise _failure_of(error) from None


async def _on_request_sent(_session: object, context: Any, _details: object) -> None:
    context.trace_request_ctx.has_sent = True


async def _pieces(body: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(body), _PIECE_BYTES):
        yield body[start:start + _PIECE_BYTES]


def _new_session() -> aiohttp.ClientSession:
    trace: Any = aiohttp.TraceConfig()
    trace.on_request_headers_sent.append(_on_request_sent)
    # Each stream and each waiter for a lock keeps a connection, so only slots() limits the calls.
    return aiohttp.ClientSession(connector=aiohttp.TCPConnector(limit=0, use_dns_cache=False), trace_configs=[trace],
                                 cookie_jar=aiohttp.DummyCookieJar(), auto_decompress=False, response_class=_Response,
                                 skip_auto_headers=("Accept-Encoding", "Content-Type"))


async def _closing(sessions: list[aiohttp.ClientSession], streams: "weakref.WeakSet[_Body]") -> AsyncGenerator[None, None]:
    """asyncio.run() closes async generators after its last task, so no connection outlives its loop."""
    try:
        yield
    finally:
        for body in streams:
            body.close()
        for session in sessions:
            await session.close()


async def _restarting(work: Callable[[], Work[Result]]) -> Result:
    for _ in range(_RESTARTS_MAX):
        try:
            await asyncio.sleep(0)
            return await work()
        except asyncio.CancelledError:
            while getattr(asyncio.current_task(), "uncancel", int)():  # or Python 3.11 takes a timeout for a cancellation
                continue
    return await work()


def _start_cleanup(name: str, work: Callable[[], Work[Result]]) -> "asyncio.Task[Result]":
    """asyncio.run() cancels all tasks at its end, and then waits for them. This task outlasts that."""
    coroutine = _restarting(work)
    coroutine.send(None)  # a coroutine that hasn't begun can't catch its cancellation
    return asyncio.create_task(coroutine, name=name)


def _log_failure(task: "asyncio.Task[Any]") -> None:
    if not task.cancelled() and (error := task.exception()):
        log.warning("The cleanup after a cancelled task failed: %s", error)


async def _await_cleanup(task: "asyncio.Task[Result]") -> Result:
    """A cancelled caller stays a moment, because the loop may end with it. AnyIO cancels it again at each await."""
    try:
        await asyncio.wait([task])
    except asyncio.CancelledError:
        task.add_done_callback(_log_failure)
        end = monotonic() + _LINGER_SECONDS
        while not task.done() and (left := end - monotonic()) > 0:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait([task], timeout=left)
        raise
    return task.result()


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


class _Body:
    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self._content, self._watchdog, self._loop = response.content, _Watchdog(response), asyncio.get_running_loop()
        self._silent_since: float | None = None  # it outlasts a cancelled read
        self.backlog_age = stopwatch()

    async def read(self, exchange: Exchange) -> bytes:
        if self._loop.is_closed():
            raise NetworkFailure("the connection has ended with its event loop")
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


class Slots:
    """Unlike asyncio's semaphore and lock, it isn't bound to a loop, and taking a free slot needs no await."""

    def __init__(self, count: int) -> None:
        self._free = count
        self._queue: deque[asyncio.Future[None]] = deque()

    def try_take(self) -> bool:
        if not self._free:
            return False
        self._free -= 1
        return True

    async def take(self, deadline: float = math.inf) -> bool:
        self._queue.append(turn := asyncio.get_running_loop().create_future())
        is_taken = False
        try:
            with contextlib.suppress(asyncio.TimeoutError):
                async with _within(deadline):
                    await turn
                is_taken = monotonic() < deadline  # a busy loop runs its timers late
        finally:
            if turn.cancelled():
                with contextlib.suppress(ValueError):
                    self._queue.remove(turn)
            elif turn.done() and not is_taken:
                self.release()
        return is_taken

    def release(self) -> None:
        while self._queue:
            if not (turn := self._queue.popleft()).done() and not turn.get_loop().is_closed():
                return turn.set_result(None)
        self._free += 1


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
        if self._task and self._task.get_loop().is_closed():
            self._task = None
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
        if task and not task.get_loop().is_closed():
            task.cancel()
            # Nobody is left to hear of its failure, and the next read would meet that again.
            task.add_done_callback(lambda ended: ended.cancelled() or ended.exception())
        self._disconnect()


class AiohttpIo:
    """For one event loop at a time."""

    def __init__(self, tls: Tls) -> None:
        self._tls, self._is_closed = tls, False
        self._tls_context: tuple[float, ssl.SSLContext] | None = None  # with the time of its last check
        self._accepting: set[SplitResult] = set()  # the nodes whose last exchange had a response
        self._loop: asyncio.AbstractEventLoop | None = None
        self._session: aiohttp.ClientSession | None = None
        self._sessions: list[aiohttp.ClientSession] = []  # also the distrusted ones, whose streams go on
        self._closer: AsyncGenerator[None, None] | None = None
        self._late: tuple[aiohttp.ClientSession, list[Exchange]] | None = None  # for releases after close(), with its users
        self._pools: dict[Pool, Slots] = {}
        self._tasks: dict[asyncio.Task[Any], bool] = {}  # with whether each must finish
        self._streams: weakref.WeakSet[_Body] = weakref.WeakSet()

    async def close(self, settle: Callable[[object], Work[None]]) -> None:
        """settle(caller) waits for the program's tasks that still have to clean up."""
        async def close_all() -> None:
            for session in self._sessions:
                await session.close()
            closer, self._closer = self._closer, None
            if closer:
                await closer.aclose()
            await settle(caller)
            while others := [task for task in self._tasks if task is not caller and task.get_loop() is loop]:
                await asyncio.wait(others)

        self._is_closed, caller, loop = True, asyncio.current_task(), asyncio.get_running_loop()
        for task, must_finish in self._tasks.items():
            if not must_finish and task is not caller and task.get_loop() is loop:
                task.cancel()
        for lines in self._streams:
            lines.close()
        await _await_cleanup(_start_cleanup("cairn-close", close_all))

    def _enter_loop(self) -> None:
        if self._loop is not (loop := asyncio.get_running_loop()):
            if self._loop is not None and not self._loop.is_closed():
                raise RuntimeError("this client belongs to another event loop; call connect_async() in each loop")
            self._loop, self._session, self._sessions, self._closer = loop, None, [], None
            self._pools.clear()  # a loop that was closed with running tasks keeps their slots

    async def _open_session(self) -> aiohttp.ClientSession:
        self._enter_loop()
        if self._closer is None:
            self._closer = _closing(self._sessions, self._streams)
            await anext(self._closer)
        if self._session is None:
            self._session = _new_session()
            self._sessions.append(self._session)
        return self._session

    def slots(self, pool: Pool) -> Slots:
        if not self._is_closed:
            self._enter_loop()
        return self._pools.get(pool) or self._pools.setdefault(pool, Slots(_CALLS_MAX[pool]))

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
        if body and url.scheme == "https" and url not in self._accepting:
            # With TLS 1.3, a node refuses a certificate after the handshake. asyncio misses that if it is still writing.
            await self.send(url, "GET", "/livez", None, {}, dataclasses.replace(exchange))
        address, options = yarl.URL(url.geturl() + target, encoded=True), self._options(url, exchange)
        content: bytes | AsyncIterator[bytes] | None = body
        if body and len(body) > _PIECE_BYTES:
            content, headers = _pieces(body), headers | {"Content-Length": str(len(body))}
        late = None
        if self._is_closed:
            late = self._late = self._late if self._late and self._late[1] else (_new_session(), [])
            late[1].append(exchange)
        try:
            async with _within(exchange.deadline):
                session = late[0] if late else await self._open_session()
                async with session.request(method, address, data=content, headers=headers, **options) as response:
                    data = await response.read()
        except _FAILURES as error:
            self._accepting.discard(url)
            raise _failure_of(error) from None
        finally:
            if late and late[1].pop() and not late[1]:
                await late[0].close()
        self._accepting.add(url)
        return Reply(response.status, response.headers.get("Content-Type", ""), data)

    async def open_stream(self, url: SplitResult, target: str, headers: dict[str, str], exchange: Exchange) -> _Body:
        if self._is_closed:
            raise NetworkFailure("the client is closed")
        address, options = yarl.URL(url.geturl() + target, encoded=True), self._options(url, exchange)
        try:
            async with _within(exchange.deadline):
                response = await (await self._open_session()).get(address, headers=headers, **options)
                if response.status == 200:
                    self._streams.add(body := _Body(response))
                    return body
                async with response:
                    raise error_of(response.status, await response.read())
        except _FAILURES as error:
            raise _failure_of(error) from None

    def distrust(self, url: SplitResult) -> None:
        """aiohttp can't drop the connections to one node. The old session's idle ones end after their keep-alive time."""
        self._session = self._late = None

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

    def new_mutex(self) -> Slots:
        return Slots(1)

    def new_reading(self, disconnect: Callable[[], None]) -> Reading:
        return Reading(lambda work: self.start("cairn-connect", work), disconnect)

    def is_paused(self, task: "asyncio.Task[Any]") -> bool:
        """Whether the program runs another loop in place of the task's loop, which may run again."""
        return not task.get_loop().is_running() and current_task() is not None

    def _track(self, task: "asyncio.Task[Result]", must_finish: bool) -> "asyncio.Task[Result]":
        self._tasks[task] = must_finish
        task.add_done_callback(self._tasks.pop)
        return task

    def start(self, name: str, work: Work[Result]) -> "asyncio.Task[Result]":
        return self._track(asyncio.create_task(work, name=name), False)

    def spawn(self, name: str, work: Callable[[], Work[object]], *, must_finish: bool = False) -> Callable[[], object]:
        return (self._track(_start_cleanup(name, work), True) if must_finish else self.start(name, work())).cancel

    async def finish(self, work: Callable[[], Work[Result]]) -> Result:
        return await _await_cleanup(self._track(_start_cleanup("cairn-release", work), True))
