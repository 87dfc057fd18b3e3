"""Bounds the bytes of the large answers that a node prepares and sends at once.

An answer's size is unknown until its memories are loaded. So every read starts freely, and reports
what it loads with `note_loaded`. Once that exceeds `SMALL_BYTES`, it reserves the most that it can
still need. If there is no room, it drops what it has loaded, waits, and starts again. A waiting
read thus holds no bytes, no lock and no turn, and reads cannot wait for each other in a cycle.

A finished answer keeps only its real size, until the server has sent it. An agent holds at most
`SHARE_BYTES`, or one answer, so a client that reads slowly leaves the rest to the others. Agents
get free bytes in turn. A read that outgrows half of the budget reserves all of it, and runs alone.

Sizes are those of the stored bodies. An answer takes about twice as much while it is encoded.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Awaitable, Callable, Hashable
from contextvars import ContextVar
from typing import Final

import trio

from hive.memory.deltas.delta import BODY_BYTES_MAX
from hive.node.concurrency import turns

BUDGET_BYTES: Final = 256 * 2**20
SHARE_BYTES: Final = 64 * 2**20
SMALL_BYTES: Final = 2 * 2**20
"""A page of the default length is smaller, even if each memory has the longest text."""
HANG_UP_S: Final = 1.0
"""How often a waiting read checks whether its client has gone."""


class _NoRoom(Exception):
    """Ends an attempt that needs this many bytes."""

    def __init__(self, size: int) -> None:
        self.size = size


class Claim:
    """The bytes of one answer. A server enters it around a request, including the sending."""

    def __init__(self, budget: AnswerBudget) -> None:
        self.budget = budget
        self.task = trio.lowlevel.current_task()
        self.agent: Hashable = None
        self.size = 0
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


def note_loaded(size: int, remaining_count: int) -> None:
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


class AnswerBudget:
    """The answers of one node."""

    def __init__(self) -> None:
        self.held_bytes = 0
        self._held = Counter[Hashable]()
        self._waiting: dict[Hashable, dict[Claim, tuple[int, trio.Event]]] = {}
        """By agent, with the one that was served last at the end: the bytes that reads wait for."""

    @property
    def waiting_count(self) -> int:
        return sum(map(len, self._waiting.values()))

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
            await self._reserve(claim, needed, turn.patience.is_gone)
            await turn.queue.rejoin(turn)

    async def _reserve(self, claim: Claim, size: int, is_gone: Callable[[], bool] | None) -> None:
        granted = trio.Event()
        self._waiting.setdefault(claim.agent, {})[claim] = size, granted
        try:
            self._grant()
            while not granted.is_set():
                with trio.move_on_after(HANG_UP_S if is_gone else math.inf):
                    await granted.wait()
                if is_gone and is_gone():
                    raise turns.Overloaded("the client closed its connection while the call waited")
        finally:
            if not granted.is_set():
                self._stop_waiting(claim)

    def try_reserve(self, claim: Claim, size: int) -> bool:
        """Raises a claim to this size, if both the budget and its agent's share have room."""
        own_others = self._held[claim.agent] - claim.size
        is_over_share = own_others and own_others + size > SHARE_BYTES
        if is_over_share or self.held_bytes - claim.size + size > BUDGET_BYTES:
            return False
        self._resize(claim, size)
        return True

    def shrink(self, claim: Claim, size: int) -> None:
        if size < claim.size:
            self._resize(claim, size)
            self._grant()

    def _resize(self, claim: Claim, size: int) -> None:
        self.held_bytes += size - claim.size
        self._held[claim.agent] += size - claim.size
        claim.size = size
        if not self._held[claim.agent]:
            del self._held[claim.agent]

    def _grant(self) -> None:
        """A read that does not fit holds up nobody, because it may be waiting for a slow client."""
        for agent, reads in list(self._waiting.items()):
            for claim, (size, granted) in list(reads.items()):
                if self.try_reserve(claim, size):
                    self._waiting[agent] = self._waiting.pop(agent)
                    self._stop_waiting(claim)
                    granted.set()

    def _stop_waiting(self, claim: Claim) -> None:
        del self._waiting[claim.agent][claim]
        if not self._waiting[claim.agent]:
            del self._waiting[claim.agent]
