"""A folder that one task keeps in memory, while another runs its callback."""
import math
from collections.abc import Callable, Generator
from typing import Any

from ._arguments import Duration
from ._follower import Follower, Values
from ._stream_reader import Subscription


class AsyncFolder(Follower):
    """The result of follow(). `async with` or `await` loads it, and raises the errors of that and of the first callback."""
    _subscription: Subscription | None = None  # the first one
    _stop_reader: Callable[[], object] | None = None

    @property
    def values(self) -> Values:
        """An immutable mapping of one moment, whose names lack the prefix."""
        self._check_loaded()
        return self._values

    @property
    def error(self) -> BaseException | None:
        """The failure of the connection or of the last callback."""
        return self._connection_error or self._callback_error

    def is_current(self) -> bool:
        """Whether a node has confirmed the values within the last three heartbeats."""
        return self._is_current()

    async def wait_for(self, index: int, timeout: Duration | None = None) -> None:
        """Waits until `values` has the write with this index, or raises UnavailableError. Then it waits for the callback."""
        self._check_loaded()
        await self._wait_for(index, timeout)

    async def close(self) -> None:
        """Stops following, and keeps the last values. It doesn't wait for a running callback."""
        self._closed = True
        self._changed.set()
        if self._stop_reader and self._subscription:
            self._stop_reader()
            self._subscription.close()  # the task may not have begun

    aclose = close

    def _check_loaded(self) -> None:
        if self._subscription is None:
            raise RuntimeError("the folder isn't loaded; use `async with cairn.follow(…)` or `await cairn.follow(…)`")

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
        self._stop_reader = self._nodes.io.spawn("cairn-follow", self._read)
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
