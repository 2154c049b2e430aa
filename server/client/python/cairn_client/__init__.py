"""Client for Cairn, a replicated key-value store for configuration, locks and leader election.

Start with connect(), or with connect_async() for asyncio.
"""
from ._async_client import AsyncClient, AsyncLock, AsyncStream, connect_async
from ._async_folder import AsyncFolder
from ._client import Client, connect
from ._errors import CairnError, ConflictError, LockLostError, UnavailableError
from ._folder import Folder
from ._lock import Lock
from ._stream import Stream
from ._values import Added, Change, Plan, PlanEntry, TransactionResult, Value, Written

__all__ = ["Added", "AsyncClient", "AsyncFolder", "AsyncLock", "AsyncStream", "CairnError", "Change", "Client",
           "ConflictError", "Folder", "Lock", "LockLostError", "Plan", "PlanEntry", "Stream", "TransactionResult",
           "UnavailableError", "Value", "Written", "connect", "connect_async"]
