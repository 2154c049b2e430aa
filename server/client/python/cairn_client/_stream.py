"""The streams of the blocking client."""
import os
import threading
from collections.abc import Callable, Iterator

from ._arguments import check_callback
from ._io import run
from ._stream_reader import StreamReader
from ._values import Change


class Stream(Iterator[Change]):
    """The iterator of watch() and events(). Threads that share it get each change once, and any thread may close it."""

    def __init__(self, reader: StreamReader, on_synced: Callable[[], object] | None) -> None:
        check_callback("on_synced", on_synced)
        self._reader, self._on_synced = reader, on_synced
        self._mutexes: dict[int, threading.Lock] = {}  # by process, because a fork can strand one
        run(reader.receive())

    def __next__(self) -> Change:
        reader, pid = self._reader, os.getpid()
        while not reader.is_closed():
            with self._mutexes.get(pid) or self._mutexes.setdefault(pid, threading.Lock()):
                if not reader.pending:
                    run(reader.fill())
                    if reader.is_closed():
                        break
                change = reader.pending.popleft()
            if change.type != "synced":
                return change
            if self._on_synced:
                self._on_synced()
        self.close()
        raise StopIteration

    def close(self) -> None:
        """Ends the iteration."""
        self._reader.close()

    def __enter__(self) -> "Stream":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
