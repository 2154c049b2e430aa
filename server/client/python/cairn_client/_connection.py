"""Adds deadlines and cancellation to urllib3. Waits poll, so that threads share no mutex that a fork could strand."""
import contextlib
import http.client
import io
import os
import queue
import socket
import ssl
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from contextvars import ContextVar
from typing import Any, ClassVar
from urllib.parse import SplitResult

import urllib3

from ._clock import monotonic, stopwatch
from ._io import INVALID_RESPONSE, Cancelled, Exchange, NetworkFailure

Tls = Callable[[], ssl.SSLContext] | None
_POLL_SECONDS = 0.1
_IDLE_CONNECTIONS_MAX = 32  # for each node
_urllib3: Any = urllib3  # only version 2 has complete types


def pause(seconds: float, cancelled: Cancelled) -> None:
    end = monotonic() + seconds
    while not cancelled() and (left := end - monotonic()) > 0:
        time.sleep(min(left, _POLL_SECONDS))


def start_thread(name: str, function: Callable[..., object], *arguments: object) -> threading.Thread:
    def run() -> None:
        function(*arguments)
        threading.current_thread()  # registers a greenlet that survived a fork, or its end would print a KeyError

    thread = threading.Thread(target=run, name=name, daemon=True)
    thread.start()
    return thread


class _Interrupted(urllib3.exceptions.HTTPError):
    """Carries a signal handler's exception through libraries that would catch it."""


_exchange: ContextVar[Exchange] = ContextVar("cairn_exchange")


@contextlib.contextmanager
def limited_by(exchange: Exchange) -> Iterator[None]:
    """Limits the block's I/O, and raises its failures as NetworkFailure."""
    previous, outer = _exchange.set(exchange), sys.exc_info()[1]
    try:
        yield
    except (http.client.HTTPException, urllib3.exceptions.HTTPError) as failure:
        cause: BaseException = failure
        while isinstance(cause, urllib3.exceptions.HTTPError) and (inner := cause.__context__) and inner is not outer:
            if isinstance(cause, _Interrupted) or (isinstance(inner, OSError) and type(inner).__module__ != "http.client"):
                raise inner from None
            cause = inner
        raise NetworkFailure(str(cause) if isinstance(cause, (NetworkFailure, OSError)) else INVALID_RESPONSE) from None
    finally:
        _exchange.reset(previous)


def _identity(opened: socket.socket) -> tuple[int, int] | None:
    """Changes after a fork, and when a daemon has closed the descriptor and reused its number."""
    try:
        return os.getpid(), os.fstat(opened.fileno()).st_ino if os.name == "posix" else 0
    except OSError as error:
        if error.errno is None:
            raise
        return None


def _disconnect(opened: socket.socket, identity: object) -> None:
    if _identity(opened) != identity:
        opened.detach()
        return
    with opened, contextlib.suppress(OSError):
        opened.shutdown(socket.SHUT_RDWR)  # children may still have the descriptor


class TimedSocket(io.RawIOBase):
    """The socket that urllib3 sees. An ordinary timeout would start again with each byte of a slow response."""

    def __init__(self, opened: socket.socket, identity: object) -> None:
        opened.setblocking(False)
        self._socket, self._identity = opened, identity
        self.backlog_age = stopwatch()  # since there was last nothing to read
        self.disconnect = weakref.finalize(self, _disconnect, opened, identity)
        self.disconnect.atexit = False

    def _transfer(self, operation: Callable[[Any], int], buffer: Any, wait_until_ready: Callable[..., bool]) -> int:
        limits = _exchange.get()
        deadline = min(limits.deadline, monotonic() + limits.silence_seconds)
        while (left := deadline - monotonic()) > 0 and not limits.cancelled():
            if _identity(self._socket) != self._identity:
                raise NetworkFailure("the connection is closed")
            try:
                return operation(buffer)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                self.backlog_age = stopwatch()
            except OSError as error:
                raise _Interrupted() if error.errno is None else NetworkFailure(error)
            try:
                wait_until_ready(self._socket, min(left, _POLL_SECONDS))
            except BaseException as error:
                self.disconnect()  # a traceback would keep the connection open, and the request in a lock's queue
                raise _Interrupted() if isinstance(error, Exception) else error
        self.disconnect()
        raise NetworkFailure("the node did not respond in time")

    def sendall(self, data: bytes) -> None:
        rest, _exchange.get().has_sent = memoryview(data), True
        try:
            while rest:
                rest = rest[self._transfer(self._socket.send, rest, _urllib3.util.wait_for_write):]
        except NetworkFailure as failure:
            # The node may have rejected the request early; otherwise reading fails too.
            if not isinstance(failure.args[0], (ConnectionError, ssl.SSLEOFError)):
                raise

    def readinto(self, buffer: Any) -> int:
        try:
            return self._transfer(self._socket.recv_into, buffer, _urllib3.util.wait_for_read)
        except NetworkFailure:
            self.disconnect()  # the error's traceback would keep the socket open
            raise

    def readable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._socket.fileno()

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def settimeout(self, seconds: float) -> None:
        """The deadline replaces urllib3's timeout."""

    def close(self) -> None:
        """Each response calls this. The socket closes with its last reference, or with disconnect()."""


class _Connecting:
    """Replaces connect() of a connection class, whose other methods stay as they are."""
    sock: Any

    def __init__(self, tls: Tls, **options: Any) -> None:
        self._tls, self._address = tls, (options["host"], options["port"])
        super().__init__(**options)

    def connect(self) -> None:
        limits = _exchange.get()
        deadline = limits.connect_deadline
        opened: Future[TimedSocket] = Future()
        try:
            # A DNS lookup has no timeout and can't be interrupted.
            start_thread("cairn-connect", self._open, opened, deadline)
        except RuntimeError:
            self._open(opened, deadline)  # Python may refuse new threads in atexit handlers
        while not wait([opened], min(deadline - monotonic(), _POLL_SECONDS)).done:
            if limits.cancelled() or monotonic() >= deadline:
                raise NetworkFailure("the node did not accept the connection in time")
        self.sock = opened.result()

    def _open(self, opened: Future[TimedSocket], deadline: float) -> None:
        try:
            pid, made = os.getpid(), socket.create_connection(self._address, max(deadline - monotonic(), 0.01))
            made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._tls:  # urllib3 1.26 fails if a context has to verify an IP address
                made = self._tls().wrap_socket(made, server_hostname=self._address[0].rstrip("."))
            opened.set_result(TimedSocket(made, pid == os.getpid() and _identity(made)))  # a greenlet survives a fork
        except Exception as failure:
            opened.set_exception(NetworkFailure(failure))


def _with_own_connect(base: type) -> Any:
    # If this module is imported while vcrpy records, `base` is a stub that names the real class.
    return type("Connection", (_Connecting, getattr(base, "_baseclass", base)), {})


_StreamConnection = _with_own_connect(http.client.HTTPConnection)


class _IdleConnections:
    """urllib3's queue has a mutex, which would block a signal handler's call or the exit of a child."""

    def __init__(self, size: int) -> None:
        self._items: deque[object] = deque(maxlen=size)

    def put(self, item: object, **_: object) -> None:
        self._items.append(item)

    def get(self, **_: object) -> object:
        with contextlib.suppress(IndexError):
            return self._items.pop()
        raise queue.Empty


class _Pool(urllib3.HTTPConnectionPool):
    ConnectionCls: ClassVar[Any] = _with_own_connect(urllib3.connection.HTTPConnection)
    QueueCls: ClassVar[Any] = _IdleConnections


def _options(url: SplitResult, tls: Tls) -> dict[str, Any]:
    is_secure = url.scheme == "https"
    return {"host": url.hostname, "port": url.port or (443 if is_secure else 80), "tls": tls if is_secure else None}


def new_pool(url: SplitResult, tls: Tls) -> Any:
    """Returns a pool for one process, to use inside limited_by()."""
    return _Pool(maxsize=_IDLE_CONNECTIONS_MAX, retries=_urllib3.Retry(False), **_options(url, tls))


def open_stream(url: SplitResult, tls: Tls, path: str,
                headers: dict[str, str]) -> tuple[TimedSocket, http.client.HTTPResponse]:
    """Use it inside limited_by(). Unlike urllib3's response, this one can read bytes as they arrive."""
    connection = _StreamConnection(**_options(url, tls))
    connection.request("GET", path, headers=headers)
    return connection.sock, connection.getresponse()
