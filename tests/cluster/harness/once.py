"""Files that are costly to make, such as packages. All tests of a run share them, and none may change them."""
import atexit
import fcntl
import pathlib
import shutil
import tempfile

# run.py imports this module before it forks, and only its own process runs exit handlers.
_ROOT = pathlib.Path(tempfile.mkdtemp(prefix="cairn-test-once-"))
atexit.register(shutil.rmtree, _ROOT, ignore_errors=True)


def made(name, make):
    """Returns a directory that make(directory) has filled. If make() fails, the next caller tries again."""
    directory, mark = _ROOT / name, _ROOT / f"{name}.made"
    with open(_ROOT / f"{name}.lock", "wb") as lock:  # test files run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not mark.exists():
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir()
            make(directory)
            mark.touch()
    return directory
