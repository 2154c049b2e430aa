"""The streams of the blocking client."""
from collections.abc import Callable, Iterator

from ._arguments import check_callback
from ._io import run
from ._stream_reader import StreamReader
from ._values import Change


class Stream(Iterator[Change]):
    """The iterator of watch() and events(). One thread reads it, and any thread may close it."""

    def __init__(self, reader: StreamReader, on_synced: Callable[[], object] | None) -> None:
        check_callback("on_synced", on_synced)
        self._reader, self._on_synced = reader, on_synced
        run(reader.receive())

    def _take(self) -> Change | None:
        while self._reader.pending and not self._reader.is_closed():
            if (change := self._reader.pending.popleft()).type != "synced":
                return change
            if self._on_synced:
                self._on_synced()
        return None

    def __next__(self) -> Change:
        while not self._reader.is_closed():
            if change := self._take():
                return change
            run(self._reader.fill())
        self.close()
        raise StopIteration

    def close(self) -> None:
        """Ends the iteration."""
        self._reader.close()

    def __enter__(self) -> "Stream":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
