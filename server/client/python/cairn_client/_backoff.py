"""Decides when a waiter writes to a lock that has become free, by the rules of the command line's lock_backoff.h."""
import math
import random

from ._connection import monotonic

_STEP_SECONDS = 0.02  # enough to learn of another waiter's write
_DELAY_SECONDS_MAX = 1


class Backoff:
    """A waiter's delay shrinks with each holder that it sees, so the oldest writes first.

    Each refused write costs a log entry, so waiters that find themselves in a crowd draw positions in it.
    """

    def __init__(self) -> None:
        self._holder_index, self._holders_seen, self._position, self._position_seconds = 0, 0, 0.0, _STEP_SECONDS
        self._free_since: float | None = None
        self._lost_race_at: float | None = None
        self._last_update, self._is_crowded = (0, math.inf), False
        self._entries_per_second = math.inf  # the lowest rate between two updates, which is that of unrelated writes

    def on_refusal(self, holder_index: int, sent_at: float) -> None:
        self._lost_race_at = None if self._free_since is None else sent_at
        self._on_holder(holder_index, sent_at)

    def on_update(self, holder_index: int, cursor: int, now: float) -> float:
        """`holder_index` is 0 if the lock is free. Returns the time for the next write, or infinity while it is held."""
        (last_cursor, last_at), self._last_update = self._last_update, (cursor, now)
        if self._lost_race_at is not None:
            self._draw_position(self._entries_while_held(holder_index, cursor), now - self._lost_race_at)
            self._lost_race_at = None
        elif now - last_at >= _STEP_SECONDS:
            self._entries_per_second = min(self._entries_per_second, max(cursor - last_cursor - 1, 0) / (now - last_at))
        if holder_index:
            self._on_holder(holder_index, now)
            return math.inf
        self._free_since, youth = self._free_since or now, max(1 - self._holders_seen / 8, 0)
        delay = _STEP_SECONDS * youth * youth + self._position * self._position_seconds
        return self._free_since + min(delay, _DELAY_SECONDS_MAX)

    def _entries_while_held(self, holder_index: int, cursor: int) -> int:
        """A late update also covers the winner's release and the next race, which would make a few waiters seem a crowd."""
        if holder_index == self._holder_index:
            return cursor - self._holder_index
        return (holder_index or cursor + 1) - self._holder_index - 2

    def _draw_position(self, entries: int, seconds: float) -> None:
        """The entries during the winner's turn are those of the losers, and unrelated ones."""
        crowd = entries - (0 if self._entries_per_second == math.inf else self._entries_per_second * seconds)
        self._is_crowded = self._is_crowded or crowd >= min(4 + 2 * self._holders_seen, 8)
        self._position = random.SystemRandom().uniform(0, 3 * max(crowd - 1.5, 0)) if self._is_crowded else 0
        self._position_seconds = min(max(seconds, _STEP_SECONDS), 3 * _STEP_SECONDS)

    def _on_holder(self, index: int, now: float) -> None:
        if self._holder_index not in (0, index):
            self._holders_seen += 1
            self._position = max(self._position - max((now - (self._free_since or now)) / self._position_seconds, 1), 0)
        self._holder_index, self._free_since = index, None


class Releases:
    """A program that takes a lock again at once would beat every waiter, so it pauses first if there may be any."""

    def __init__(self) -> None:
        self._last: dict[str, tuple[int, float]] = {}  # the next index if nobody else writes, and the end of the pause

    def record(self, path: str, index: int, has_waited: bool) -> None:
        quiet_index, pause_end = self._last.get(path, (index, -math.inf))
        # A turn takes two entries. Any others may be refusals, but in a busy store they mean nothing, so they count rarely.
        if has_waited or (index != quiet_index and monotonic() - pause_end > 25 * _STEP_SECONDS):
            quiet_index, pause_end = index, monotonic() + 1.5 * _STEP_SECONDS
        if len(self._last) >= 100:
            self._last.clear()
        self._last[path] = quiet_index + 2, pause_end

    def pause_end(self, path: str) -> float:
        return self._last.get(path, (0, -math.inf))[1]
