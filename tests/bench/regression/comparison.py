"""Measures two programs in alternating rounds, and prints a row with a verdict for each figure."""
import collections
import contextlib
import statistics

from regression import pauses, verdict
from regression.side import Side
from systems import started


class Comparison:
    """A load is a function of a Side and the number of the round. It must give both sides the same work."""

    def __init__(self, old, new, scale, rounds):
        self.programs = old, new
        self.scale = scale
        self.rounds = rounds  # None: each row chooses
        self.group = ""
        self.sides = ()
        self.results = collections.Counter()

    def scaled(self, count):
        return max(round(count * self.scale), 1)

    @contextlib.contextmanager
    def clusters(self, size=1):
        """Yields the old and the new Side, which the rows inside the block measure."""
        with started(Side(self.programs[0], size)) as old, started(Side(self.programs[1], size)) as new:
            self.sides = old, new
            yield self.sides

    def cpu_row(self, title, load, per, rounds=10, is_repeatable=True):
        self.row(f"{title}, CPU time", verdict.CPU_TIME, lambda side, number: side.cpu_us_for(lambda: load(side, number)),
                 rounds, per, is_repeatable)

    def pause_row(self, title, load, rounds=5, is_repeatable=True):
        self.row(f"{title}, longest pause", verdict.PAUSE,
                 lambda side, number: pauses.longest_ms(side.leader, lambda: load(side, number)),
                 rounds, is_repeatable=is_repeatable)

    def memory_row(self, title="peak memory", threshold=verdict.PEAK_MEMORY):
        self.judge(title, threshold, [[side.peak_mib() for side in self.sides]])

    def row(self, title, threshold, measure, rounds, per=None, is_repeatable=True):
        """A load that isn't repeatable divides its work among exactly `rounds` rounds."""
        if is_repeatable:
            rounds = self.rounds or rounds
        figures = [self._round(measure, number) for number in range(rounds)]
        # Among dozens of rows, one often looks bad by chance. More rounds tell that from a loss.
        if is_repeatable and verdict.judge(threshold, figures).is_loss:
            figures += [self._round(measure, number) for number in range(rounds, 2 * rounds)]
        self.judge(title, threshold, figures, per)

    def _round(self, measure, number):
        figures = {}
        for side in reversed(self.sides) if number % 2 else self.sides:
            side.prepare_round()
            figures[side] = measure(side, number)
        return [figures[side] for side in self.sides]

    def judge(self, title, threshold, figures, per=None):
        """`per`, such as (3200, "put"), is the work of one round. It divides only the printed figures."""
        count, unit = (per[0], f"{threshold.unit}/{per[1]}") if per else (1, threshold.unit)
        old, new = (statistics.median(column) / count for column in zip(*figures))
        result = verdict.judge(threshold, figures)
        self.report("FAIL" if result.is_loss else "PASS", title,
                    f"{old:11,.2f}{new:11,.2f} {unit:9}{result.ratio:6.2f}  {result.rounds_lost} of {len(figures)}")

    def begin_group(self, group):
        if not self.group:
            print(f"{'':53}{'old':>11}{'new':>11}{'ratio':>16}  rounds lost", flush=True)
        self.group = group

    def report(self, result, title, details=""):
        self.results[result] += 1
        print(f"{result} {self.group + ': ' + title:48}{details}".rstrip(), flush=True)

    def totals(self):
        skipped = f", {self.results['SKIP']} skipped" if self.results["SKIP"] else ""
        return f"{self.results['PASS']} passed, {self.results['FAIL']} failed{skipped}"
