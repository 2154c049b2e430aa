"""The asyncio client. It only drives the rules that the blocking client has too."""
import functools
import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec

from ._arguments import Duration, Name, seconds_of
from ._async_folder import AsyncFolder
from ._calls import Calls
from ._follower import Values
from ._io import Result, Work, current_task
from ._listings import Listings, Pages
from ._lock_turns import LockTurns, is_exiting
from ._nodes import Nodes
from ._settings import File, resolve
from ._stream_reader import StreamReader
from ._values import Change
from ._wrapping import describe

if TYPE_CHECKING:
    from ._aiohttp_io import AiohttpIo

_Parameters = ParamSpec("_Parameters")


class AsyncStream(AsyncIterator[Change]):
    """The iterator of watch() and events(). It connects at `async with`, at `await`, or else at its first read."""

    def __init__(self, io: "AiohttpIo", reader: StreamReader, on_synced: Callable[[], object] | None) -> None:
        self._io, self._reader, self._on_synced = io, reader, on_synced
        self._reading, self._mutex = io.new_reading(reader.disconnect), io.new_mutex()

    async def __aenter__(self) -> "AsyncStream":
        if not self._reader.has_connected:
            if not self._mutex.try_take():
                await self._mutex.take()
            try:
                if not self._reader.has_connected and not self._reader.ending.is_closed:
                    await self._reading.run(self._reader.receive, in_task=True)
            finally:
                self._mutex.release()
        return self

    def __await__(self) -> Generator[Any, None, "AsyncStream"]:
        return self.__aenter__().__await__()

    async def __anext__(self) -> Change:
        """After a cancellation, the next read misses nothing. If none follows within a second, the connection ends."""
        reader = self._reader
        if not reader.has_connected:
            await self
        while not reader.is_closed():
            if not reader.pending:
                if not self._mutex.try_take():
                    await self._mutex.take()
                try:
                    await self._reading.run(reader.fill, in_task=not reader.is_connected())
                finally:
                    self._mutex.release()
            elif (change := reader.pending.popleft()).type != "synced":
                return change
            elif self._on_synced:
                await self._io.resolve(self._on_synced())
        await self.aclose()
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """Ends the iteration, also in another task."""
        self._reading.stop()
        self._reader.close()

    close = aclose

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


class AsyncLock(LockTurns):
    """A reusable lock for `async with`, a decorator, or acquire() and release(). `index` is its fencing token."""

    async def acquire(self) -> bool:
        """Returns True, or raises ConflictError after `wait`. A holder that has seen its loss needs no release() first."""
        await self._acquire(self._new_claim(current_task()))
        return True

    async def release(self) -> None:
        """Raises LockLostError if the lock was lost, and RuntimeError if it wasn't acquired."""
        await self._end(self._required_claim(), exits=False)

    def is_valid(self) -> bool:
        """Reads the clock and never waits. It becomes false before the lock can expire, until the next acquire()."""
        return self._is_valid(current_task())

    async def wait_lost(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the lock is no longer valid, and returns True. Returns False after the timeout."""
        return await self._wait_lost(timeout, current_task())

    async def __aenter__(self) -> "AsyncLock":
        await self._acquire(self._new_claim())
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if held := self._held:
            await self._end(held, is_exiting(error))

    def __call__(self, function: Callable[_Parameters, Awaitable[Result]]) -> Callable[_Parameters, Work[Result]]:
        if not inspect.iscoroutinefunction(function):
            raise TypeError("this lock can only decorate an async function; in others, use the lock of connect()")

        async def locked(*arguments: _Parameters.args, **options: _Parameters.kwargs) -> Result:
            async with self:
                result: Result = await function(*arguments, **options)
            return result

        functools.update_wrapper(locked, function)
        return locked


class _Items(AsyncIterator[Result]):
    """An async generator would need its own task to end after a `break`."""

    def __init__(self, io: "AiohttpIo", pages: Pages[Result]) -> None:
        self._pages, self._mutex = pages, io.new_mutex()
        self._page: Iterator[Result] = iter(())

    async def __anext__(self) -> Result:
        if not self._mutex.try_take():
            await self._mutex.take()
        try:
            while True:
                for item in self._page:
                    return item
                if (page := await self._pages.next_page()) is None:
                    raise StopAsyncIteration
                self._page = iter(page)
        finally:
            self._mutex.release()


def _iterating(method: Callable[Concatenate[Listings, _Parameters], Pages[Result]]
               ) -> Callable[Concatenate["AsyncClient", _Parameters], AsyncIterator[Result]]:
    def call(client: "AsyncClient", /, *arguments: _Parameters.args, **options: _Parameters.kwargs) -> AsyncIterator[Result]:
        return _Items(client._io, method(Listings(client._nodes), *arguments, **options))

    describe(call, method, AsyncIterator)
    return call


class AsyncClient(Calls):
    """The result of connect_async(). The tasks of one event loop can share it."""

    def __init__(self, nodes: Nodes, io: "AiohttpIo") -> None:
        super().__init__(nodes)
        self._io = io

    list = _iterating(Listings.list)
    names = _iterating(Listings.names)
    history = _iterating(Listings.history)
    changes = _iterating(Listings.changes)

    def follow(self, prefix: Name, on_change: Callable[[Values], object] | None = None, *,
               timeout: Duration | None = None) -> AsyncFolder:
        """Returns a folder that `async with` or `await` loads and keeps current. `on_change` may be async."""
        return AsyncFolder(self._nodes, self._io, prefix, on_change, self._nodes.call_seconds(timeout))

    def watch(self, name: Name, *, prefix: bool | None = None, on_synced: Callable[[], object] | None = None,
              timeout: Duration | None = None) -> AsyncStream:
        """Iterates over the current value and its updates. The timeout applies only to the first connection."""
        return AsyncStream(self._io, StreamReader(self._nodes, "watch", name, prefix, timeout), on_synced)

    def events(self, name: Name, *, prefix: bool | None = None, cursor: str | int | None = None, cluster: str | None = None,
               on_synced: Callable[[], object] | None = None, timeout: Duration | None = None) -> AsyncStream:
        """Iterates over every change after it has connected, or after `cursor` or an index."""
        return AsyncStream(self._io, StreamReader(self._nodes, "events", name, prefix, timeout, cursor, cluster), on_synced)

    def lock(self, name: Name, *, ttl: Duration = 15, wait: Duration | None = 0, holder: str | None = None,
             timeout: Duration | None = None) -> AsyncLock:
        """Returns a lock that isn't held yet. Acquiring it raises ConflictError after `wait`; None waits forever."""
        return AsyncLock(self._io, lambda: self._new_tenure(name, holder, ttl, timeout), wait)

    def elect(self, name: Name, candidate: str, *, ttl: Duration = 15, timeout: Duration | None = None) -> AsyncLock:
        """Returns a lock that waits until this program is the leader."""
        return self.lock(name, ttl=ttl, wait=None, holder=candidate, timeout=timeout)

    async def close(self) -> None:
        """Ends all calls, streams and folders. Locks become invalid, and are released when their blocks end."""
        self._nodes.is_closed = True
        await self._io.close(self._nodes.close)

    aclose = close

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"<cairn_client.AsyncClient {self._nodes}>"


def connect_async(endpoints: str | Iterable[str] | None = None, *,
                  token: str | Callable[[], str | Awaitable[str]] | None = None, ca: File | None = None,
                  client_cert: File | None = None, client_key: File | None = None, user: str | None = None,
                  password: str | None = None, store: str | None = None, token_file: File | None = None,
                  timeout: Duration = 10) -> AsyncClient:
    """Like connect(), for asyncio. It needs the extra "async", and `token` may be an async function."""
    try:
        from ._aiohttp_io import AiohttpIo
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(f"connect_async() needs {error.name}; install cairn-client with its extra [async], "
                                  "or run: pip install aiohttp", name=error.name) from None
    settings = resolve(endpoints, token, token_file, user, password, ca, client_cert, client_key, store)
    io = AiohttpIo(settings.tls)
    return AsyncClient(Nodes(settings, seconds_of("timeout", timeout), io), io)
