"""Keeps a draining node from taking writes.

The gate closes for a lease, which the retiring command renews. So an abandoned retirement needs no
undoing. The lease is stored, because a restart just before the revocation must not open the gate.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import trio

from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.turns import Overloaded
from hive.node.concurrency.waiting import until
from hive.node.trust.signing import record_time_ms
from hive.protocol.ports import DropMeta, PutMeta
from hive.protocol.refusals import WRITER_NOT_VALID, Refusal

if TYPE_CHECKING:
    from hive.node.retirement.host import Host

LEASE_META: Final = "draining-until"
LEASE_MS: Final = 60_000
FINISH_S: Final = 15
"""How long the calls in progress may go on writing."""
POLL_S: Final = 0.05

CAUSE: Final = "This node is being retired."
REMEDY: Final = "Use another node. If the retirement was interrupted, this ends within a minute."
_REFUSAL: Final = Refusal(replace(WRITER_NOT_VALID, cause=CAUSE, remedy=REMEDY), "it is draining")


class WriteGate:
    def __init__(self, node: Host) -> None:
        self._node = node
        self._call_count = 0
        self._until_ms = int.from_bytes(node.store.meta(LEASE_META) or b"")
        self._refuses_calls = True
        self._refuses_deltas = True
        self._has_left_pool = False

    @property
    def is_closed(self) -> bool:
        """False once the node is revoked, which has its own errors."""
        if not self._until_ms or not 0 < self._until_ms - record_time_ms() <= 2 * LEASE_MS:
            return False
        return not self._node.records.is_revoked(self._node.own.record)

    def refusal(self) -> Refusal | None:
        """The peer asks for it before every new write, also the node's own."""
        return _REFUSAL if self._refuses_deltas and self.is_closed else None

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Surrounds a call that changes something."""
        if self._refuses_calls and self.is_closed:
            error = Overloaded(f"node {self._node.own.name} is being retired")
            error.hint = "nothing was done; use another node"
            raise error
        self._call_count += 1
        try:
            yield
        finally:
            self._call_count -= 1

    async def renew(self) -> None:
        if not self.is_closed:
            self._refuses_calls = False
            self._refuses_deltas = False
        self._until_ms = record_time_ms() + LEASE_MS
        await commit_in_order(self._node.store, [PutMeta(LEASE_META, self._until_ms.to_bytes(8))])

    async def close(self) -> None:
        """Call it after `renew`. When it returns, this node's logs no longer grow."""
        node = self._node
        if node.pool and not node.pool.is_stopping:
            self._has_left_pool = True
            node.nursery.start_soon(self._rejoin_pool_later)
            await node.pool.drain()
        self._refuses_calls = True
        await until(lambda: not self._call_count, POLL_S, FINISH_S)
        self._refuses_deltas = True
        await until(node.facades.writes.is_idle, POLL_S)

    async def open(self) -> None:
        self._until_ms = 0
        self._rejoin_pool()
        await commit_in_order(self._node.store, [DropMeta(LEASE_META)])

    async def _rejoin_pool_later(self) -> None:
        while self.is_closed:  # noqa: ASYNC110 (it sleeps until the lease ends)
            await trio.sleep(max(self._until_ms - record_time_ms(), 1) / 1_000)
        self._rejoin_pool()

    def _rejoin_pool(self) -> None:
        node = self._node
        if node.pool and self._has_left_pool and not node.records.is_revoked(node.own.record):
            node.pool.resume()
        self._has_left_pool = False
