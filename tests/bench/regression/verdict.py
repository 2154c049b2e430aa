"""Decides whether the figures of two programs show a clear loss. For every figure, less is better."""
import dataclasses
import math
import statistics


@dataclasses.dataclass(frozen=True)
class Threshold:
    unit: str
    ratio_max: float
    floor: float  # a difference up to this size, for a whole round, is noise whatever its ratio


CPU_TIME = Threshold("µs", 1.1, 2000)
# Wake-ups cost more or less depending on what else runs on the core.
IDLE_CPU_TIME = Threshold("µs", 1.3, 2000)
# One slow flush or one late time slice sets the longest pause.
PAUSE = Threshold("ms", 2, 30)
# A peak is measured once, and depends on when snapshots happen.
PEAK_MEMORY = Threshold("MiB", 1.2, 32)
IDLE_MEMORY = Threshold("MiB", 1.2, 8)
OVERLOAD_MEMORY = Threshold("MiB", 1.5, 128)
# A rare write can fall into the interval of only one program.
DISK_WRITES = Threshold("KiB", 1.5, 16)
FLUSHES = Threshold("flushes", 1.5, 2)


@dataclasses.dataclass(frozen=True)
class Verdict:
    ratio: float
    rounds_lost: int
    is_loss: bool


def ratio_of(old, new):
    if old == 0:
        return math.inf if new else 1.0
    return new / old


def judge(threshold, rounds):
    """`rounds` has pairs of an old and a new figure. Comparing within a pair cancels changes of the machine's speed.

    A loss is clear if the medians exceed both the ratio and the floor, and the new program loses four rounds in five.
    """
    ratio = statistics.median(ratio_of(old, new) for old, new in rounds)
    difference = statistics.median(new - old for old, new in rounds)
    rounds_lost = sum(new > old for old, new in rounds)
    is_consistent = 5 * rounds_lost >= 4 * len(rounds)
    return Verdict(ratio, rounds_lost, ratio > threshold.ratio_max and difference > threshold.floor and is_consistent)
