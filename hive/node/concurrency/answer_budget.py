"""Bounds the bytes of the large answers that a node prepares and sends at once.

An answer's size is unknown until its memories are loaded. So every read starts freely, and reports
what it loads with `note_loaded`. Once that exceeds `SMALL_BYTES`, it reserves the most that it can
still need. If there is no room, it drops what it has loaded, waits, and starts again. A waiting
read thus holds no bytes, no lock and no turn, and reads cannot wait for each other in a cycle.

A finished answer keeps only its real size, until the server has sent it. An agent holds at most
`SHARE_BYTES`, or one answer. If the others need those bytes, the server moves a slow client's
answer to disk. A read that outgrows half of the budget reserves all of it, and runs alone.

Sizes are those of the stored bodies. An answer takes about twice as much while it is encoded.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Final

import trio

from hive.memory.deltas.delta import BODY_BYTES_MAX
from hive.node.concurrency import turns
from hive.node.concurrency.byte_budget import ByteBudget, Reservation

BUDGET_BYTES: Final = 256 * 2**20
SHARE_BYTES: Final = 64 * 2**20
SMALL_BYTES: Final = 2 * 2**20
"""A page of the default length is smaller, even if each memory has the longest text."""


class _NoRoom(Exception):
    """Ends an attempt that needs this many bytes."""

    def __init__(self, size: int) -> None:
        self.size = size


class Claim(Reservation):
    """The bytes of one answer. A server enters it around a request, including the sending."""

    def __init__(self, budget: AnswerBudget) -> None:
        super().__init__(budget, None)  # `AnswerBudget.run` sets the agent
        self.task = trio.lowlevel.current_task()
        self.loaded_size: int | None = None
        """The most that the running read has loaded; None unless a limited read runs."""

    def __enter__(self) -> Claim:
        self._token = _CLAIM.set(self)
        return self

    def __exit__(self, *_: object) -> None:
        _CLAIM.reset(self._token)
        self.budget.shrink(self, 0)


_CLAIM: Final = ContextVar[Claim | None]("claim", default=None)


def _own_claim() -> Claim | None:
    """A task that a request has spawned has none."""
    claim = _CLAIM.get()
    return claim if claim and claim.task is trio.lowlevel.current_task() else None


def note_loaded(size: int, remaining_count: int = 0) -> None:
    """Reports the bytes that a read holds, and how many memories it has yet to load.

    Inside `AnswerBudget.run`, this may end the attempt. Elsewhere it does nothing.
    """
    if size <= SMALL_BYTES or (claim := _own_claim()) is None or claim.loaded_size is None:
        return
    claim.loaded_size = max(claim.loaded_size, size)
    if claim.size < min(size, BUDGET_BYTES):
        most = BUDGET_BYTES // 2 if size <= BUDGET_BYTES // 2 else BUDGET_BYTES
        needed = min(size + remaining_count * BODY_BYTES_MAX, most)
        if not claim.budget.try_reserve(claim, needed):
            raise _NoRoom(needed)


class AnswerBudget(ByteBudget):
    """The answers of one node."""

    def __init__(self) -> None:
        super().__init__(BUDGET_BYTES, SHARE_BYTES)

    async def run[T](self, turn: turns.Turn, read: Callable[[], Awaitable[T]]) -> T:
        """Runs a read, which must be safe to repeat. Raises `Overloaded` if its client has gone.

        Outside a server's `Claim`, its bytes count only until it returns.
        """
        if (claim := _own_claim()) is None:
            with Claim(self):
                return await self.run(turn, read)
        self.shrink(claim, 0)
        claim.agent = turn.lane.key.agent
        while True:
            claim.loaded_size = 0
            try:
                return await read()
            except _NoRoom as refusal:
                needed = refusal.size  # the exception refers to the loaded memories
                claim.loaded_size = 0
            finally:
                self.shrink(claim, claim.loaded_size)
                claim.loaded_size = None
            turn.queue.pause(turn)
            await self.reserve(claim, needed, turn.patience.is_gone)
            await turn.queue.rejoin(turn)
