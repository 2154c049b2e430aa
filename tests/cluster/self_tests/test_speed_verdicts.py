"""When tests/bench/against sees a clear loss, and what tests/bench/counts records."""
import math
import os
import sys

import cluster as harness

sys.path.append(os.path.join(harness.ROOT, "tests", "bench"))
import instructions  # noqa: E402
from regression import verdict  # noqa: E402


@harness.quick
def test_only_a_clear_loss_fails():
    def is_loss(rounds):
        return verdict.judge(verdict.Threshold("ms", ratio_max=1.1, floor=5), rounds).is_loss

    assert is_loss([(100, 111)] * 5)
    assert not is_loss([(100, 110)] * 5), "within the ratio"
    assert not is_loss([(1, 6)] * 5), "within the floor"
    assert not is_loss([(100, 50)] * 5), "a gain"
    assert not is_loss([(100, 101)] * 4 + [(100, 9000)]), "one outlier"
    assert not is_loss([(100, 150)] * 3 + [(100, 99)] * 2), "too few rounds are lost"
    assert is_loss([(100, 150)] * 4 + [(9000, 100)]), "an outlier doesn't hide a loss"
    assert is_loss([(old, 1.2 * old) for old in (100, 900, 300, 50, 2000)]), "the machine's speed changes"


def test_an_idle_node_that_begins_to_write_fails():
    assert verdict.judge(verdict.FLUSHES, [(0, 0)]) == verdict.Verdict(1, 0, False)
    assert verdict.judge(verdict.FLUSHES, [(0, 1)]) == verdict.Verdict(math.inf, 1, False)
    assert verdict.judge(verdict.FLUSHES, [(0, 12)]) == verdict.Verdict(math.inf, 1, True)


def test_a_recorded_count_of_instructions_never_rises():
    recorded = {"higher": 1000, "lower": 1000}
    for row, count in {"higher": 1500, "lower": 820, "new": 2010}.items():
        instructions.record_count(recorded, row, count)
    assert recorded == {"higher": 1000, "lower": 800, "new": 2000}
