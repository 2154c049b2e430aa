"""The blocking client."""
from collections.abc import Callable, Iterable, Iterator
from typing import Concatenate, ParamSpec

from ._arguments import Duration, Name, seconds_of
from ._blocking_io import BlockingIo
from ._calls import Calls
from ._folder import Folder
from ._follower import Values
from ._io import Result, Work, caller, run
from ._listings import Listings, Pages
from ._lock import Lock
from ._nodes import Nodes
from ._settings import File, resolve
from ._stream import Stream
from ._stream_reader import StreamReader
from ._wrapping import describe

_Parameters = ParamSpec("_Parameters")


def _blocking(method: Callable[Concatenate[Calls, _Parameters], Work[Result]]
              ) -> Callable[Concatenate["Client", _Parameters], Result]:
    def call(client: "Client", /, *arguments: _Parameters.args, **options: _Parameters.kwargs) -> Result:
        return run(method(client._calls, *arguments, **options))

    describe(call, method)
    return call


def _items_of(pages: Pages[Result]) -> Iterator[Result]:
    while (page := run(pages.next_page())) is not None:
        yield from page


def _iterating(method: Callable[Concatenate[Listings, _Parameters], Pages[Result]]
               ) -> Callable[Concatenate["Client", _Parameters], Iterator[Result]]:
    def call(client: "Client", /, *arguments: _Parameters.args, **options: _Parameters.kwargs) -> Iterator[Result]:
        return _items_of(method(Listings(client._nodes), *arguments, **options))

    describe(call, method, Iterator)
    return call


class Client:
    """The result of connect(). Threads and forked processes can share it. `timeout` limits a call with all its retries."""

    def __init__(self, nodes: Nodes, io: BlockingIo) -> None:
        self._nodes, self._io, self._calls = nodes, io, Calls(nodes)

    get = _blocking(Calls.get)
    set = _blocking(Calls.set)
    update = _blocking(Calls.update)
    renew = _blocking(Calls.renew)
    add = _blocking(Calls.add)
    delete = _blocking(Calls.delete)
    delete_prefix = _blocking(Calls.delete_prefix)
    txn = _blocking(Calls.txn)
    undo = _blocking(Calls.undo)
    revert = _blocking(Calls.revert)
    copy = _blocking(Calls.copy)
    rename = _blocking(Calls.rename)
    sync = _blocking(Calls.sync)
    request = _blocking(Calls.request)
    list = _iterating(Listings.list)
    names = _iterating(Listings.names)
    history = _iterating(Listings.history)
    changes = _iterating(Listings.changes)

    def follow(self, prefix: Name, on_change: Callable[[Values], object] | None = None, *,
               timeout: Duration | None = None) -> Folder:
        """Loads a folder and keeps it current. Calls on_change(values) now, and from a thread with the newest values."""
        return Folder(self._nodes, self._io, prefix, on_change, self._nodes.call_seconds(timeout))

    def watch(self, name: Name, *, prefix: bool | None = None, on_synced: Callable[[], object] | None = None,
              timeout: Duration | None = None) -> Stream:
        """Iterates over the current value and its updates. The timeout applies only to the first connection."""
        return Stream(StreamReader(self._nodes, "watch", name, prefix, timeout), on_synced)

    def events(self, name: Name, *, prefix: bool | None = None, cursor: str | int | None = None, cluster: str | None = None,
               on_synced: Callable[[], object] | None = None, timeout: Duration | None = None) -> Stream:
        """Iterates over every change after this call, or after `cursor` or an index. Another `cluster` causes a gap."""
        return Stream(StreamReader(self._nodes, "events", name, prefix, timeout, cursor, cluster), on_synced)

    def lock(self, name: Name, *, ttl: Duration = 15, wait: Duration | None = 0, holder: str | None = None,
             timeout: Duration | None = None) -> Lock:
        """Returns a lock that isn't held yet. Acquiring it raises ConflictError after `wait`; None waits forever."""
        return Lock(self._io, lambda: self._calls._new_tenure(name, holder, ttl, timeout), wait)

    def elect(self, name: Name, candidate: str, *, ttl: Duration = 15,
              timeout: Duration | None = None) -> Lock:
        """Returns a lock that waits until this program is the leader."""
        return self.lock(name, ttl=ttl, wait=None, holder=candidate, timeout=timeout)

    def close(self) -> None:
        """Ends all calls, streams and folders. Locks become invalid, and are released when their blocks end."""
        run(self._nodes.close(caller()))
        self._io.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<cairn_client.Client {self._nodes}>"


def connect(endpoints: str | Iterable[str] | None = None, *, token: str | Callable[[], str] | None = None,
            ca: File | None = None, client_cert: File | None = None, client_key: File | None = None,
            user: str | None = None, password: str | None = None, store: str | None = None,
            token_file: File | None = None, timeout: Duration = 10) -> Client:
    """Returns a client without contacting a node. Missing arguments come from CAIRN_ENDPOINT, CAIRN_TOKEN and so on."""
    settings = resolve(endpoints, token, token_file, user, password, ca, client_cert, client_key, store)
    io = BlockingIo(settings.tls)
    return Client(Nodes(settings, seconds_of("timeout", timeout), io), io)
