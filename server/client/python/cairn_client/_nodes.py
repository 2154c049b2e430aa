"""Sends a request to one node after the other, until one can serve it or the time is up."""
import itertools
import json
import math
import os
import random
import re
from collections.abc import Callable, Mapping
from typing import Any, Literal
from urllib.parse import SplitResult

from ._arguments import Duration, Name, bytes_of, duration_text, seconds_of, with_query
from ._clock import monotonic, stopwatch
from ._errors import CairnError, UnavailableError, error_of, is_missing
from ._io import BAD_EXCHANGE, Cancelled, Exchange, Io, NetworkFailure, Pool, Reply, Work, is_cancellation
from ._settings import Settings, authorization
from ._values import Json, decode_name, parse_json

Attempt = Callable[[SplitResult, float, Cancelled], Work[Any]]
_RETRY_SECONDS_MAX = 540  # nodes remember an idempotency key for 10 minutes
_TIMER_SLACK_SECONDS = 0.02
_SUSPECT_SECONDS = 0.5
_CLOSING_SECONDS = 1.5  # for the next waiter to give up, or to release what it got
GIVE_UP = -1.0  # as `wait_end`


def new_key() -> dict[str, str]:
    return {"Idempotency-Key": os.urandom(16).hex()}


class CallToken:
    """The token of one call. Its attempts share it, because each token has its own idempotency keys."""

    def __init__(self, nodes: "Nodes", seconds: float) -> None:
        self._nodes, self._deadline, self._may_replace = nodes, monotonic() + seconds, nodes.rotates_token
        self._headers: dict[str, str] | None = None

    async def headers(self) -> dict[str, str]:
        if self._headers is None or not self._nodes.rotates_token:
            self._headers = await self._nodes.authorization(self._deadline)
        return self._headers

    async def replace(self) -> bool:
        """For a rejected token. Returns True, at most once, if there is another one."""
        if not self._may_replace:
            return False
        rejected, self._headers, self._may_replace = self._headers, None, False
        return await self.headers() != rejected


class Nodes:
    """Thread-safe, because it changes shared state only with atomic operations."""

    def __init__(self, settings: Settings, timeout_seconds: float, io: Io) -> None:
        self.urls, self.current, self.store, self.io = settings.urls, settings.urls[0], settings.store, io
        self.is_closed, self.rotates_token = False, callable(settings.token)
        self._settings, self._token, self._timeout_seconds = settings, settings.token, timeout_seconds
        self._is_signed_in = False
        self.acquiring: dict[object, tuple[int, object]] = {}  # the process and the caller of each acquisition of a lock
        self.cleanup_at = 0.0  # when the cleanup of any lock last made progress

    def __str__(self) -> str:
        return f"{','.join(url.geturl() for url in self.urls)} store={self.store!r}"

    async def close(self, caller: object) -> None:
        """Lets waiters give up, because the program may end next. A signal handler can't wait for its own thread."""
        def is_settled() -> bool:
            return (monotonic() - max(began, self.cleanup_at) >= _CLOSING_SECONDS
                    or all(pid != os.getpid() or owner is caller for pid, owner in self.acquiring.copy().values()))

        self.is_closed, began = True, monotonic()
        await self.io.pause(math.inf, is_settled)

    async def _sign_in(self, url: SplitResult, exchange: Exchange) -> None:
        try:
            reply = await self.io.send(url, "POST", with_query("/v1/authenticate", store=self.store),
                                       json.dumps(self._settings.sign_in).encode(), {"Content-Type": "application/json"},
                                       exchange)
            if reply.status != 200:
                raise error_of(reply.status, reply.data)
            self._token = parse_json(reply.data)["token"]
        except BAD_EXCHANGE as failure:
            raise exchange.error_of(url, failure) from None

    async def _signed_in(self, attempt: Attempt, url: SplitResult, deadline: float, must_stop: Cancelled) -> Any:
        """A user signs in before the first attempt, and again when a node rejects the token."""
        if self._is_signed_in or not self._settings.sign_in:
            try:
                return await attempt(url, deadline, must_stop)
            except CairnError as error:
                if error.status != 401 or not self._settings.sign_in:
                    raise
        try:
            await self._sign_in(url, Exchange(deadline, deadline, must_stop))
        except CairnError as error:
            error.outcome = "not_applied"
            if error.status == 429:  # retries would prolong the wait after wrong passwords
                raise CairnError(str(error), 429, error.code, reason=error.reason) from None
            if error.reason != "wrong_state" and not is_missing(error):
                raise
            self._token = ""  # the cluster has no passwords yet
        self._is_signed_in = True
        return await attempt(url, deadline, must_stop)

    async def authorization(self, deadline: float) -> dict[str, str]:
        if not callable(self._token):
            return authorization(self._token)
        result = self._token()
        try:
            token: str = await self.io.resolve(result, deadline)
        except TimeoutError:
            if monotonic() < deadline - _TIMER_SLACK_SECONDS:  # it is the function's own error
                raise
            raise UnavailableError("The token function didn't return in time.", outcome="not_applied") from None
        return authorization(token)

    def call_seconds(self, timeout: Duration | None) -> float:
        return self._timeout_seconds if timeout is None else seconds_of("timeout", timeout)

    async def retry(self, attempt: Attempt, token: CallToken, seconds: float, cancelled: Cancelled,
                    repeat: Literal["harmless", "keyed", "unsafe"] = "harmless") -> Any:
        """Calls attempt(url, deadline, must_stop) until it raises no UnavailableError. An unsafe write has no key."""
        deadline, count = monotonic() + seconds, len(self.urls)
        attempt_seconds = min(5, max(seconds / min(count, 3), min(0.5, seconds / 2)))
        # A write without time for its response would needlessly end with an unknown outcome.
        reserve_seconds = 0 if repeat == "harmless" else min(0.4, seconds / 4)
        error: CairnError | None = None
        is_unknown, untrusted = False, set()
        age = stopwatch()  # since the first attempt that may have been applied

        def must_stop() -> bool:
            return cancelled() or (is_unknown and age() > min(seconds, _RETRY_SECONDS_MAX))

        for tried in itertools.takewhile(lambda _: not must_stop(), itertools.count(1)):
            url, began, age = self.current, monotonic(), age if is_unknown else stopwatch()
            try:
                return await self._signed_in(attempt, url, min(deadline, began + attempt_seconds), must_stop)
            except UnavailableError as failure:
                if failure.reason == "tls_failed":
                    untrusted.add(url)
                elif repeat != "harmless" and failure.outcome != "not_applied" and failure.status != 429:
                    is_unknown = True
                if error is None or failure.status or failure.reason or not (error.status or error.reason):
                    error = failure
            except CairnError as refusal:
                if refusal.status == 401 and not is_unknown and await token.replace():
                    continue
                # The state machine's results also hold for earlier attempts with the same key.
                is_decided = refusal.status == 412 or is_missing(refusal)
                is_open = refusal.outcome == "unknown" or (refusal.outcome is None and refusal.status > 507)
                error, is_unknown = refusal, is_open or (is_unknown and not is_decided)
                break
            except BaseException as other:
                # A program whose own timeout is shorter than an attempt would otherwise never leave a frozen node.
                if is_cancellation(other) and monotonic() - began > _SUSPECT_SECONDS:
                    self.leave(url)
                raise
            if not cancelled():
                self.leave(url)
            if len(untrusted) == count or (is_unknown and repeat == "unsafe"):
                break
            if tried % count == 0:
                backoff_seconds = 0.025 * 2 ** min(tried // count, 5) * random.SystemRandom().uniform(0.5, 1)
                await self.io.pause(min(backoff_seconds, deadline - monotonic()), cancelled)
            if monotonic() - began >= attempt_seconds >= 5:
                attempt_seconds = min(60, attempt_seconds * 1.5)  # a large value on a slow network needs longer
            if monotonic() + reserve_seconds >= deadline:
                break
        if error is None or cancelled():
            error = CairnError("The client or stream is closed.", code="CLOSED")
        error.outcome = None if repeat == "harmless" else "unknown" if is_unknown else "not_applied"
        error.__context__ = None  # it may quote a response that has the token
        raise error

    def leave(self, url: SplitResult) -> None:
        if self.current == url:
            self.current = self.urls[(self.urls.index(url) + 1) % len(self.urls)]

    async def call(self, method: str, path: str, timeout: Duration | None, body: Json | bytes | None = None,
                   headers: Mapping[str, str] | None = None, *, cancelled: Cancelled | None = None, raw: bool = False,
                   name: Name | None = None, wait_end: float | None = None, is_read: bool = False,
                   pool: Pool = "calls") -> Any:
        """Returns the response's JSON, which must be about `name`. With `raw`, other responses are bytes or None.

        A create waits for its name until `wait_end`, on the clock of monotonic(). GIVE_UP ends the waits of its key.
        `is_read` marks a POST that writes nothing.
        """
        fields, seconds = dict(headers or {}), self.call_seconds(timeout)
        is_cancelled, end = cancelled or (lambda: self.is_closed), monotonic() + seconds
        content = json.dumps(body, ensure_ascii=False).encode() if isinstance(body, dict) else body
        if isinstance(body, dict):
            fields.setdefault("Content-Type", "application/json")
        is_read, is_api = is_read or method in ("GET", "HEAD"), path.startswith("/v1/")
        if (ignored := self._settings.ignored_variable) and not is_read:
            raise ValueError(f"{ignored} has other credentials than the context of the parent command; "
                             "pass --context to that command, or pass your credentials to connect()")
        is_unsafe = raw and not is_read and "Idempotency-Key" not in fields
        if is_api and not path.startswith("/v1/stores"):
            path = with_query(path, store=self.store)
        elif self.store and path.startswith("/ofrep/"):
            fields["Cairn-Store"] = self.store
        has_own_timeout = raw and re.search("[?&](wait|timeout)=", path)

        async def attempt(url: SplitResult, deadline: float, must_stop: Cancelled) -> Any:
            all_fields = await token.headers() | fields
            response_deadline = end if is_unsafe or has_own_timeout else deadline
            wait_text = None
            if wait_end is not None:
                # A node that is a second late is frozen. After the wait, it may be merely slow, and gets more time.
                wait_seconds = wait_end - monotonic()
                response_deadline = min(end, wait_end + 1 if wait_seconds > 0 else monotonic() + min(seconds * 2 / 3, 5))
                wait_text = "0s" if wait_end == GIVE_UP else duration_text(max(wait_seconds, 0.001))
            left = min(response_deadline - monotonic(), 60)
            node_timeout = duration_text(max(left - 0.25, left / 2, 0.001))  # leaves time for the response
            target = with_query(path, wait=wait_text, timeout=node_timeout) if is_api and not has_own_timeout else path
            exchange = Exchange(min(deadline, response_deadline), response_deadline, must_stop)
            try:
                response = await self.io.send(url, method, target, content, all_fields, exchange)
                return self._result_of(response, url, raw, name)
            except BAD_EXCHANGE as failure:
                raise exchange.error_of(url, failure) from None

        slots = None if has_own_timeout or wait_end not in (None, GIVE_UP) else self.io.slots(pool)
        if slots and not slots.try_take():
            # A write that starts without time for its response would needlessly end with an unknown outcome.
            if not await slots.take(end if is_read or pool == "cleanups" else end - min(1, seconds / 2)):
                raise UnavailableError("The call timed out behind others of this client; make fewer calls at once, "
                                       "or raise `timeout`.", outcome=None if is_read else "not_applied")
            end = monotonic() + seconds if pool == "cleanups" else end
            seconds = end - monotonic()
        token = CallToken(self, seconds)
        try:
            return await self.retry(attempt, token, seconds, is_cancelled,
                                    "harmless" if is_read else "unsafe" if is_unsafe else "keyed")
        finally:
            if slots:
                slots.release()

    def _result_of(self, reply: Reply, url: SplitResult, raw: bool, name: Name | None) -> Any:
        if reply.status >= 300 and reply.status != 304:
            raise error_of(reply.status, reply.data)
        if raw and not (reply.data and reply.content_type.startswith("application/json")):
            return reply.data or None
        result = parse_json(reply.data)
        found = decode_name(result)
        if name and found not in ("", name) and bytes_of("name", found) != bytes_of("name", name):
            self.io.distrust(url)
            raise NetworkFailure("the response is for another name")
        return result
