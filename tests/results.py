"""How many tests passed, failed or were skipped. Every runner ends with such a line; tests/run adds them up."""
import dataclasses


@dataclasses.dataclass
class Results:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    @staticmethod
    def of(verdict):
        """Of one test: PASS, FAIL or SKIP."""
        return Results(verdict == "PASS", verdict == "FAIL", verdict == "SKIP")

    def __add__(self, other):
        return Results(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self):
        return f"{self.passed:d} passed, {self.failed:d} failed" + (f", {self.skipped:d} skipped" if self.skipped else "")

    @property
    def good(self):
        return self.passed > 0 and self.failed == 0
