"""For tests of the commands that make a plan: undo, revert, copy and rename."""
import re
import shlex

from commands import cairn


def lines_of(result, name):
    assert result.returncode == 0, result
    return result.stdout.decode().replace(f"{name}/", "").splitlines()


def last_index(result):
    assert result.returncode == 0, result
    return re.findall(r"at index (\d+)", result.stdout.decode())[-1]


def take_back(ports, result):
    """Runs the command that `result` ends with, on `ports`."""
    line = re.fullmatch("cairn: to take back what was applied: cairn (.*)", result.stderr.decode().splitlines()[-1])[1]
    undone = cairn(ports, *shlex.split(re.sub(r"--endpoint \S+", "", line)))
    assert undone.returncode == 0, undone
    return undone


def before_write(number, action):
    """For proxy(): runs `action` before the transaction with this number."""
    writes = []

    def before(request):
        if "Idempotency-Key" not in request.headers:
            return False
        writes.append(request)
        return len(writes) == number and action(request) is True
    return before
