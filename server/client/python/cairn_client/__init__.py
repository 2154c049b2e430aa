"""Client for Cairn, a replicated key-value store for configuration, locks and leader election. Start with connect()."""
from ._client import Client, connect
from ._errors import CairnError, ConflictError, LockLostError, UnavailableError
from ._folder import Folder
from ._lock import Lock
from ._stream import Stream
from ._values import Change, Plan, PlanEntry, TransactionResult, Value, Written

__all__ = ["CairnError", "Change", "Client", "ConflictError", "Folder", "Lock", "LockLostError", "Plan", "PlanEntry",
           "Stream", "TransactionResult", "UnavailableError", "Value", "Written", "connect"]
