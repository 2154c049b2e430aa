"""The rules for the threads or tasks that share one lock object."""
import math
import os
from collections.abc import Callable
from dataclasses import dataclass, field

from ._arguments import Duration, seconds_of
from ._clock import monotonic
from ._errors import ConflictError
from ._io import Io, Signal
from ._tenure import Tenure


@dataclass(eq=False)
class Claim:
    """One caller's place among those that share a lock object."""
    tenure: Tenure
    owner: object  # the thread or task that called acquire(); None for a block
    is_first: Signal
    is_loss_seen: bool = False
    endings: list[None] = field(default_factory=lambda: [None])  # only one thread can pop this


def is_exiting(error: BaseException | None) -> bool:
    return error is not None and not isinstance(error, Exception)


class LockTurns:
    def __init__(self, io: Io, new_tenure: Callable[[], Tenure], wait: Duration | None) -> None:
        self._io, self._new_tenure = io, new_tenure
        self._wait_seconds = math.inf if wait is None else seconds_of("wait", wait, 0)
        self.name, self.index = new_tenure().name, 0  # also checks the arguments
        self._held: Claim | None = None
        self._queues: dict[int, list[Claim]] = {}  # by process; the first claim has its turn

    def _new_claim(self, owner: object = None) -> Claim:
        return Claim(self._new_tenure(), owner, self._io.new_signal())

    def _required_claim(self) -> Claim:
        if (held := self._held) is None:
            raise RuntimeError(f"the lock {self.name!r} isn't held; call acquire() first")
        return held

    def _is_valid(self, caller: object) -> bool:
        if (held := self._held) is None or held.tenure.is_valid():
            return held is not None
        held.is_loss_seen |= held.owner is not None and caller is held.owner
        return False

    async def _wait_lost(self, timeout: Duration | None, caller: object) -> bool:
        seconds = math.inf if timeout is None else seconds_of("timeout", timeout, 0)
        if (held := self._held) is None:
            return True
        is_lost = await held.tenure.wait_lost(seconds)
        held.is_loss_seen |= is_lost and held.owner is not None and caller is held.owner
        return is_lost

    async def _acquire(self, claim: Claim) -> None:
        # Any other claim stays, because its release() is still to come and would end the new one.
        if (held := self._held) and held.owner is claim.owner and held.is_loss_seen:
            await self._end(held)
        deadline, queue = monotonic() + self._wait_seconds, self._queues.setdefault(os.getpid(), [])
        try:
            queue.append(claim)
            while queue[0] is not claim:
                if monotonic() >= deadline:
                    raise ConflictError(f"{self.name!r} is locked here.", 412, "ALREADY_EXISTS", outcome="not_applied")
                await claim.is_first.wait_at_most(deadline - monotonic())
            await claim.tenure.begin(deadline)
        except BaseException:
            self._leave_queue(claim)
            raise
        self.index, self._held = claim.tenure.index, claim

    async def _end(self, claim: Claim, exits: bool = True) -> None:
        """Only the first call for a claim has an effect."""
        try:
            claim.endings.pop()
        except IndexError:
            return
        if self._held is claim:
            self._held = None
        try:
            await claim.tenure.end(exits)
        finally:
            self._leave_queue(claim)

    def _leave_queue(self, claim: Claim) -> None:
        if claim in (queue := self._queues.get(os.getpid(), [])):
            queue.remove(claim)
        for first in queue[:1]:
            first.is_first.set()
