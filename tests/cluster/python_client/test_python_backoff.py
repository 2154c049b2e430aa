"""The rule by which waiters take turns, on a virtual clock. test_client_table.py tries it with real processes."""
import math

from python_programs import cairn_client


def delay_after_a_lost_race(holder_index, cursor):
    """The race was for index 20. The waiter's next update has that holder and cursor, and then the lock is released."""
    backoff = cairn_client._backoff.Backoff()
    backoff.on_refusal(10, 1.0)
    assert backoff.on_update(10, 10, 1.0) == math.inf
    backoff.on_refusal(20, backoff.on_update(0, 11, 1.001))
    if (due := backoff.on_update(holder_index, cursor, 1.1)) < math.inf:
        return due - 1.1
    return backoff.on_update(0, cursor + 1, 1.11) - 1.11


def test_a_late_update_makes_no_crowd_of_five_workers():
    # Four losers, the release, the next holder, and four losers again.
    for holder_index, cursor in ((20, 24), (0, 25), (26, 26), (26, 30)):
        assert max(delay_after_a_lost_race(holder_index, cursor) for _ in range(100)) < 0.02, (holder_index, cursor)


def test_a_crowd_spreads_out():
    for holder_index, cursor in ((20, 60), (0, 61), (62, 62)):
        assert max(delay_after_a_lost_race(holder_index, cursor) for _ in range(100)) > 0.5, (holder_index, cursor)
