"""A folder that one task keeps in memory, while another runs its callback."""
import math
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any

from ._arguments import Duration, Name
from ._errors import CairnError, log
from ._follower import Follower, Values
from ._nodes import Nodes
from ._stream_reader import Subscription

if TYPE_CHECKING:
    from asyncio import Task

    from ._aiohttp_io import AiohttpIo


class AsyncFolder(Follower):
    """The result of follow(). `async with` or `await` loads it, and raises the errors of that and of the first callback."""

    def __init__(self, nodes: Nodes, io: "AiohttpIo", prefix: Name, on_change: Callable[[Values], object] | None,
                 seconds: float) -> None:
        super().__init__(nodes, prefix, on_change, seconds)
        self._io = io
        self._subscription: Subscription | None = None  # the first one
        self._reader: Task[None] | None = None

    @property
    def values(self) -> Values:
        """An immutable mapping of one moment, whose names lack the prefix."""
        self._check_loaded()
        return self._values

    @property
    def error(self) -> BaseException | None:
        """The failure of the connection or of the last callback."""
        self._check_reader()
        if self._is_paused():
            return CairnError("The folder's event loop isn't running; call follow() in the loop that uses the folder.",
                              code="CLOSED")
        return self._connection_error or self._callback_error

    def is_current(self) -> bool:
        """Whether a node has confirmed the values within the last three heartbeats."""
        self._check_reader()
        return self._is_current() and not self._is_paused()

    async def wait_for(self, index: int, timeout: Duration | None = None) -> None:
        """Waits until `values` has the write with this index, or raises UnavailableError. Then it waits for the callback."""
        self._check_loaded()
        await self._wait_for(index, timeout)

    async def close(self) -> None:
        """Stops following, and keeps the last values. It doesn't wait for a running callback."""
        self._closed = True
        self._changed.set()
        if self._reader and self._subscription and not self._reader.get_loop().is_closed():
            self._reader.cancel()
            self._subscription.close()  # the task may not have begun

    aclose = close

    def _check_loaded(self) -> None:
        if self._subscription is None:
            raise RuntimeError("the folder isn't loaded; use `async with cairn.follow(…)` or `await cairn.follow(…)`")
        self._check_reader()

    def _is_paused(self) -> bool:
        return self._reader is not None and not self._is_closed() and self._io.is_paused(self._reader)

    def _check_reader(self) -> None:
        """Only a later use is a fault, because many programs end without closing their folders."""
        if self._reader and not self._is_closed() and (self._reader.cancelled() or self._reader.get_loop().is_closed()):
            self._closed = True
            self._connection_error = CairnError("The folder's event loop has ended or cancelled it; "
                                                "call follow() in the loop that uses the folder.", code="CLOSED")
            log.error("Stopped following %s: %s", self._path, self._connection_error)

    async def _read(self) -> None:
        await self._follow(self._subscription, self._is_closed)
        self._has_stopped = True
        self._changed.set()

    async def _report(self) -> None:
        while not self._is_closed():
            self._changed.clear()
            if not await self._call_back():
                if self._has_stopped:
                    return
                await self._changed.wait_at_most(math.inf)

    async def __aenter__(self) -> "AsyncFolder":
        if self._subscription is not None:
            return self
        self._subscription = await self._load()
        self._reader = self._io.start("cairn-follow", self._read())
        try:
            await self._call_back(is_first=True)
        except BaseException:
            await self.close()
            raise
        if self._on_change is not None:
            self._nodes.io.spawn("cairn-callback", self._report)
        return self

    def __await__(self) -> Generator[Any, None, "AsyncFolder"]:
        return self.__aenter__().__await__()

    async def __aexit__(self, *_: object) -> None:
        await self.close()
