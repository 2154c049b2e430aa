"""HTTP connections with deadlines. Waits poll for cancellation, so that threads share no mutex that a fork could strand."""
import http.client
import io
import os
import socket
import ssl
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any
from urllib.parse import SplitResult

import urllib3.connection
import urllib3.exceptions

from ._errors import UnavailableError

Cancelled = Callable[[], bool]
FAILURES = (OSError, ValueError, http.client.HTTPException, urllib3.exceptions.HTTPError)
_POLL_SECONDS = 0.1
_sockets: dict[int, weakref.ref[socket.socket]] = {}  # by descriptor, which limits its size


def _close_inherited_sockets() -> None:
    for reference in _sockets.values():
        if inherited := reference():
            inherited.close()  # unlike shutdown(), this doesn't affect the parent


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited_sockets)


def stopwatch(counts_jumps: bool = True) -> Callable[[], float]:
    """Counts the seconds that may have passed on the nodes.

    The monotonic clock stops while the machine sleeps, and only the wall clock may show that a virtual machine was paused.
    Without `counts_jumps`, the wall clock counts only on systems where no other clock shows sleep.
    """
    def steady() -> float:
        return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()

    steady_start, wall_start = steady(), time.time()
    if not counts_jumps and hasattr(time, "CLOCK_BOOTTIME"):
        return lambda: steady() - steady_start
    return lambda: max(steady() - steady_start, time.time() - wall_start)


def pause(seconds: float, cancelled: Cancelled) -> None:
    end = time.monotonic() + seconds
    while not cancelled() and (left := end - time.monotonic()) > 0:
        time.sleep(min(left, _POLL_SECONDS))


def unreachable(url: SplitResult, failure: Exception) -> UnavailableError:
    # Other messages quote the response, in which a wrong server may have repeated the token.
    text = str(failure) if isinstance(failure, (OSError, urllib3.exceptions.HTTPError)) else "invalid or partial response"
    is_tls = isinstance(failure, ssl.SSLError) and any(word in text for word in ("CERTIFICATE", "_CA", "WRONG_VERSION"))
    return UnavailableError(f"{url.geturl()}: {text}", reason="tls_failed" if is_tls else None)


class _TimedSocket(io.RawIOBase):
    """The socket that http.client sees. An ordinary timeout would start again with each byte of a slow response."""

    def __init__(self, opened: socket.socket) -> None:
        self.socket, self.deadline, self.silence_seconds = opened, 0.0, 0.0
        self.cancelled: Cancelled | None = None
        _sockets[opened.fileno()] = weakref.ref(opened)

    def _transfer(self, operation: Callable[[Any], int], buffer: Any) -> int:
        deadline = time.monotonic() + self.silence_seconds if self.silence_seconds else self.deadline
        while (left := deadline - time.monotonic()) > 0 and not (self.cancelled and self.cancelled()):
            self.socket.settimeout(min(left, _POLL_SECONDS))
            try:
                return operation(buffer)
            except TimeoutError:
                continue
        raise TimeoutError("the node did not respond in time")

    def sendall(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._transfer(self.socket.send, rest):]

    def readinto(self, buffer: Any) -> int:
        return self._transfer(self.socket.recv_into, buffer)

    def readable(self) -> bool:
        return True

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def settimeout(self, seconds: float) -> None:
        """The deadline replaces urllib3's timeout."""

    def close(self) -> None:
        """Each response calls this, but the socket belongs to Connection."""

    def __del__(self) -> None:
        self.socket.close()


class Connection:
    """For one thread at a time. It uses no proxy, follows no redirect, and raises one of FAILURES."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None, deadline: float, cancelled: Cancelled) -> None:
        self._tls = tls if url.scheme == "https" else None
        kind: Any = urllib3.connection.HTTPConnection  # only version 2 has complete types
        self._http = kind(url.hostname, url.port or (443 if self._tls else 80),
                          timeout=max(deadline - time.monotonic(), 0.01))
        opened: Future[_TimedSocket] = Future()
        try:
            # A DNS lookup has no timeout and can't be interrupted.
            threading.Thread(target=self._connect, args=(opened,), name="cairn-connect", daemon=True).start()
        except RuntimeError:
            self._connect(opened)  # Python may refuse new threads in atexit handlers
        while not wait([opened], min(deadline - time.monotonic(), _POLL_SECONDS)).done:
            if cancelled() or time.monotonic() >= deadline:
                raise TimeoutError("the node did not accept the connection in time")
        self._http.sock = self._timed = opened.result()

    def _connect(self, opened: Future[_TimedSocket]) -> None:
        try:
            self._http.connect()
            if self._tls:  # urllib3 1.26 fails if a context has to verify an IP address
                self._http.sock = self._tls.wrap_socket(self._http.sock, server_hostname=self._http.host)
            opened.set_result(_TimedSocket(self._http.sock))
        except Exception as failure:
            self._http.close()
            opened.set_exception(failure)

    def is_reusable(self) -> bool:
        try:
            self._timed.socket.settimeout(0)
            self._timed.socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError)) and self._http.sock is not None
        return False

    def send(self, method: str, path: str, body: bytes | None, headers: dict[str, str], deadline: float,
             cancelled: Cancelled) -> http.client.HTTPResponse:
        """The deadline also applies to reading the response's body."""
        self._timed.deadline, self._timed.cancelled = deadline, cancelled
        try:
            self._http.request(method, path, body, headers)
        except (ConnectionError, ssl.SSLEOFError):
            pass  # the node may have rejected the request early; otherwise reading fails too
        # urllib3's own method differs between versions 1 and 2.
        return http.client.HTTPConnection.getresponse(self._http)

    def allow_silence(self, seconds: float) -> None:
        """Replaces the deadline with a timeout for each read of a stream."""
        self._timed.silence_seconds = seconds

    def close(self) -> None:
        self._timed.socket.close()
