"""Sends a request to one node after the other, until one can serve it or the time is up."""
import contextlib
import itertools
import json
import os
import random
import re
import ssl
import time
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Literal
from urllib.parse import SplitResult

from ._arguments import Duration, duration_text, seconds_of, with_query
from ._connection import FAILURES, Cancelled, Connection, pause, stopwatch, unreachable
from ._errors import CairnError, UnavailableError, error_of, is_missing
from ._settings import authorization
from ._values import Json, parse_json

_IDLE_CONNECTIONS_MAX = 32  # for each node
_RETRY_SECONDS_MAX = 540  # nodes remember an idempotency key for 10 minutes


def new_key() -> dict[str, str]:
    return {"Idempotency-Key": os.urandom(16).hex()}


class Nodes:
    """Thread-safe, because it changes shared state only with atomic operations."""

    def __init__(self, urls: list[SplitResult], tls: ssl.SSLContext | None, token: str | Callable[[], str],
                 store: str | None, timeout_seconds: float) -> None:
        self.urls, self.current, self.tls, self.store = urls, urls[0], tls, store
        self.is_closed, self.rotates_token = False, callable(token)
        self._token, self._timeout_seconds = token, timeout_seconds
        self._idle: dict[SplitResult, deque[Connection]] = {url: deque(maxlen=_IDLE_CONNECTIONS_MAX) for url in urls}

    def close(self) -> None:
        self.is_closed = True
        for idle in self._idle.values():
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop().close()

    def authorization(self) -> dict[str, str]:
        return authorization(self._token() if callable(self._token) else self._token)

    def call_seconds(self, timeout: Duration | None) -> float:
        return self._timeout_seconds if timeout is None else seconds_of("timeout", timeout)

    def retry(self, attempt: Callable[[SplitResult, float, Cancelled], Any], seconds: float, cancelled: Cancelled,
              repeat: Literal["harmless", "keyed", "unsafe"] = "harmless") -> Any:
        """Calls attempt(url, deadline, must_stop) until it raises no UnavailableError. An unsafe write has no key."""
        deadline, count = time.monotonic() + seconds, len(self.urls)
        attempt_seconds = min(5, max(seconds / min(count, 3), min(0.5, seconds / 2)))
        # A write without time for its response would needlessly end with an unknown outcome.
        reserve_seconds = 0 if repeat == "harmless" else min(0.4, seconds / 4)
        error: CairnError | None = None
        is_unknown, untrusted = False, set()
        age = stopwatch()  # since the first attempt that may have been applied

        def must_stop() -> bool:
            return cancelled() or (is_unknown and age() > min(seconds, _RETRY_SECONDS_MAX))

        for tried in itertools.takewhile(lambda _: not must_stop(), itertools.count(1)):
            url, began, age = self.current, time.monotonic(), age if is_unknown else stopwatch()
            try:
                return attempt(url, min(deadline, began + attempt_seconds), must_stop)
            except UnavailableError as failure:
                if failure.reason == "tls_failed":
                    untrusted.add(url)
                elif repeat != "harmless" and failure.outcome != "not_applied" and failure.status != 429:
                    is_unknown = True
                if error is None or failure.status or failure.reason or not (error.status or error.reason):
                    error = failure
            except CairnError as refusal:
                # The state machine's results also hold for earlier attempts with the same key.
                is_decided = refusal.status == 412 or is_missing(refusal)
                is_open = refusal.outcome == "unknown" or (refusal.outcome is None and refusal.status > 507)
                error, is_unknown = refusal, is_open or (is_unknown and not is_decided)
                break
            if not cancelled():
                self.leave(url)
            if len(untrusted) == count or (is_unknown and repeat == "unsafe"):
                break
            if tried % count == 0:
                backoff_seconds = 0.025 * 2 ** min(tried // count, 5) * random.SystemRandom().uniform(0.5, 1)
                pause(min(backoff_seconds, deadline - time.monotonic()), cancelled)
            if time.monotonic() - began >= attempt_seconds >= 5:
                attempt_seconds = min(60, attempt_seconds * 1.5)  # a large value on a slow network needs longer
            if time.monotonic() + reserve_seconds >= deadline:
                break
        if error is None or cancelled():
            error = CairnError("The client or stream is closed.", code="CLOSED")
        error.outcome = None if repeat == "harmless" else "unknown" if is_unknown else "not_applied"
        raise error

    def leave(self, url: SplitResult) -> None:
        if self.current == url:
            self.current = self.urls[(self.urls.index(url) + 1) % len(self.urls)]

    def call(self, method: str, path: str, timeout: Duration | None, body: Json | bytes | None = None,
             headers: Mapping[str, str] | None = None, *, cancelled: Cancelled | None = None, raw: bool = False) -> Any:
        """Returns the response's JSON. With `raw`, the request can be of any kind, and other responses are bytes or None."""
        fields, seconds = dict(headers or {}), self.call_seconds(timeout)
        is_cancelled, end = cancelled or (lambda: self.is_closed), time.monotonic() + seconds
        content = json.dumps(body, ensure_ascii=False).encode() if isinstance(body, dict) else body
        if isinstance(body, dict):
            fields.setdefault("Content-Type", "application/json")
        is_read, is_api = method in ("GET", "HEAD"), path.startswith("/v1/")
        is_unsafe = raw and not is_read and "Idempotency-Key" not in fields
        # Unlike the header, the parameter makes a node that is too old for stores reject the request.
        if is_api and not path.startswith("/v1/stores"):
            path = with_query(path, store=self.store)
        elif self.store and path.startswith("/ofrep/"):
            fields["Cairn-Store"] = self.store
        has_own_timeout = raw and re.search("[?&](wait|timeout)=", path)

        def attempt(url: SplitResult, deadline: float, must_stop: Cancelled) -> Any:
            connection, all_fields = None, self.authorization() | fields
            try:
                connection = self._idle_connection(url) or Connection(url, self.tls, deadline, must_stop)
                deadline = end if is_unsafe or has_own_timeout else deadline
                left = min(deadline - time.monotonic(), 60)
                node_timeout = duration_text(max(left - 0.25, left / 2, 0.001))  # leaves time for the response
                target = with_query(path, timeout=node_timeout) if is_api and not has_own_timeout else path
                response = connection.send(method, target, content, all_fields, deadline, must_stop)
                data = response.read()
                is_success = response.status < 300 or response.status == 304
                is_json = not raw or (data and response.getheader("Content-Type", "").startswith("application/json"))
                result = parse_json(data) if is_success and is_json else data or None
                if not self.is_closed:
                    idle, connection = connection, None
                    self._idle[url].append(idle)
            except FAILURES as failure:
                error: CairnError = unreachable(url, failure)
                error.outcome = "unknown" if connection else "not_applied"
            else:
                if is_success:
                    return result
                error = error_of(response.status, data)
            finally:
                if connection:
                    connection.close()
            raise error  # outside of `except`, so that no chained exception can contain the token

        return self.retry(attempt, seconds, is_cancelled, "harmless" if is_read else "unsafe" if is_unsafe else "keyed")

    def _idle_connection(self, url: SplitResult) -> Connection | None:
        try:
            while not (connection := self._idle[url].pop()).is_reusable():
                connection.close()
        except IndexError:
            return None
        return connection
