"""The Io of the blocking client, with sockets of urllib3 and with threads. None of its coroutines suspends."""
import http.client
import math
import os
import threading
from collections.abc import Awaitable, Callable
from typing import Any, cast
from urllib.parse import SplitResult

from ._connection import TimedSocket, Tls, limited_by, new_pool, open_stream, pause, start_thread
from ._errors import error_of
from ._io import Cancelled, Exchange, Pool, Reply, Result, Work, run

_READ_BYTES = 65536


class _Body:
    def __init__(self, socket: TimedSocket, response: http.client.HTTPResponse) -> None:
        self._socket, self._response = socket, response

    @property
    def backlog_age(self) -> Callable[[], float]:
        return self._socket.backlog_age

    @backlog_age.setter
    def backlog_age(self, age: Callable[[], float]) -> None:
        self._socket.backlog_age = age

    async def read(self, exchange: Exchange) -> bytes:
        with limited_by(exchange):
            return self._response.read1(_READ_BYTES)

    def close(self) -> None:
        self._socket.disconnect()


class ThreadSignal:
    def __init__(self) -> None:
        self.event = threading.Event()

    def set(self) -> None:
        self.event.set()

    def clear(self) -> None:
        self.event.clear()

    async def wait_at_most(self, seconds: float) -> None:
        self.event.wait(min(seconds, 0.1))  # `seconds` can be infinite, which Event rejects


class BlockingIo:
    """Thread-safe, because it changes shared state only with atomic operations."""

    def __init__(self, tls: Tls) -> None:
        self.after_fork: set[Callable[[], object]] = set()  # run at the first call in a child
        self._tls, self._pid, self._is_closed = tls, os.getpid(), False
        self._pools: dict[SplitResult, Any] = {}

    def close(self) -> None:
        self._is_closed, self._pools, pools = True, {}, self._pools
        for pool in list(pools.values()):
            pool.close()

    async def send(self, url: SplitResult, method: str, target: str, body: bytes | None, headers: dict[str, str],
                   exchange: Exchange) -> Reply:
        if self._pid != os.getpid():  # uWSGI forks without Python's hooks
            self._pools, self._pid = {}, os.getpid()
            for resume in list(self.after_fork):
                resume()
        pools = {} if self._is_closed else self._pools
        pool = pools.get(url) or pools.setdefault(url, new_pool(url, self._tls))
        with limited_by(exchange):
            response = pool.urlopen(method, target, body, headers, pool.retries, redirect=False, assert_same_host=False,
                                    decode_content=False)
            return Reply(response.status, response.headers.get("Content-Type", ""), response.data or b"")

    async def open_stream(self, url: SplitResult, target: str, headers: dict[str, str], exchange: Exchange) -> _Body:
        with limited_by(exchange):
            socket, response = open_stream(url, self._tls, target, headers)
            if response.status == 200:
                return _Body(socket, response)
            try:
                raise error_of(response.status, response.read())
            finally:
                socket.disconnect()

    def slots(self, pool: Pool) -> None:
        return None  # the program's threads limit the calls, and few connections stay open after them

    def distrust(self, url: SplitResult) -> None:
        self._pools.pop(url, None)

    async def pause(self, seconds: float, cancelled: Cancelled) -> None:
        pause(seconds, cancelled)

    async def resolve(self, result: Result | Awaitable[Result], deadline: float = math.inf) -> Result:
        return cast(Result, result)

    def new_signal(self) -> ThreadSignal:
        return ThreadSignal()

    def spawn(self, name: str, work: Callable[[], Work[object]], *, must_finish: bool = False) -> Callable[[], object]:
        start_thread(name, lambda: run(work()))
        return lambda: None  # a thread notices within a poll that its work is over

    async def finish(self, work: Callable[[], Work[Result]]) -> Result:
        return await work()
