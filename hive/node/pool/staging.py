"""Gives a majority each signed batch before the primary stores it.

A stored delta cannot be taken back, so one that only a lost primary had would take effect when that
node returns. Therefore ingress holds a batch while it is *staged* in the pool's table, where it has
no effect. Each log has one entry there, which follows the rules of Paxos:

1. A node stores a batch only after a majority has the entry in that node's term.
2. A new primary stages again what it finds at a majority, and stores it before it serves.
3. An entry from before the last takeover was never stored by any node, and is discarded.

The entry of a refused batch is cleared before its caller is answered. That of a stored batch is
cleared with the next staging or within `CLEAR_S`, which saves each node a commit. Fetches deliver
rows before entries, so a node that sees the cleared entry has the stored batch.

Ingress may defer an inherited batch, as for a policy that this node lacks. Its namespace then takes
no write, because the batch could overtake that write's condition.

If a node has refused a staged batch, its successor may still store it. That log is *in doubt*: it
takes no unstaged write, which could fork it. After a restart, such a fork heals like a revert's.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

import trio

from hive.errors import HiveError
from hive.federation.file import what_rests_under
from hive.memory.deltas.run import Run
from hive.memory.proofs.bundle import cited_records
from hive.node.concurrency.signal import Signal
from hive.node.memories.admission import error_of
from hive.node.pool.host import PoolHost
from hive.node.pool.table import PoolTable, Term
from hive.protocol.authoring import UNSTAGED
from hive.protocol.commands import Declined, Import, ReleaseBatch
from hive.protocol.machine import Token
from hive.protocol.pool.messages import StagedBatch
from hive.wire.ids import DeltaId, Digest

DEFERRED_S: Final = 2
"""How long a takeover waits for a staged batch that ingress has not accepted at once."""
DEFERRED_S_MAX: Final = 600
"""How long such a batch can block its namespace after that."""
CLEAR_S: Final = 0.25


class Submitted(NamedTuple):
    term: Term
    token: Token
    runs: Sequence[Run]

    @property
    def chain(self) -> Digest:
        return self.runs[0].chain

    @property
    def last_id(self) -> DeltaId:
        return self.runs[-1].ids[-1]


class Staging:
    def __init__(
        self, node: PoolHost, table: PoolTable, replicate: Callable[[Term], Awaitable[bool]]
    ) -> None:
        self._node = node
        self._writes = node.driver.facades.writes
        self._table = table
        self._replicate = replicate
        self._queued: list[Submitted] = []
        """At most the submissions of one batch of ingress."""
        self._wake = Signal()
        self._open: dict[Digest, Submitted] = {}
        """Each log's last staged batch, until it is stored or can no longer be."""
        self._deferred: dict[Digest, tuple[Term, StagedBatch]] = {}
        self._deferred_until_s = 0.0
        self._has_deferred = Signal()
        self.before_staging: list[Callable[[], None]] = []
        """Each listener puts entries that every node must have before the submitted batches."""

    def submit(self, term: Term, token: Token, runs: Sequence[Run]) -> None:
        self._queued.append(Submitted(term, token, runs))
        self._wake.notify()

    def is_in_doubt(self, chain: Digest) -> bool:
        batch = self._open.get(chain)
        return batch is not None and not self._writes.is_admitted(batch.last_id)

    async def run(self) -> None:
        while True:
            while not self._queued:
                await self._wake.wait(trio.current_time() + CLEAR_S if self._open else math.inf)
                if not self._queued:
                    await self._clear_when_idle()
            term = self._queued[0].term
            batches = [batch for batch in self._queued if batch.term == term]
            self._queued = [batch for batch in self._queued if batch.term != term]
            refusal = None if await self._stage(term, batches) else UNSTAGED
            for batch in batches:
                self._node.driver.tell(ReleaseBatch(batch.token, refusal))

    async def _clear_when_idle(self) -> None:
        try:
            self._clear_stored()
            await self._table.save()
        except HiveError as error:
            self._node.log.write("warning", "pool_upkeep_failed", reason=str(error))

    async def _stage(self, term: Term, batches: Sequence[Submitted]) -> bool:
        try:
            self._clear_stored()
            for listener in self.before_staging:
                listener()
            for batch in batches:
                # The entry replaces that of the log's previous batch.
                while self._writes.is_storing(DeltaId(batch.runs[0].first.previous)):
                    await self._node.driver.progressed.wait()
                self._open[batch.chain] = batch
                self._table.stage(term, batch.chain, self._record_of(batch))
            return await self._replicate(term)
        except HiveError as error:
            self._node.log.write("error", "pool_primary_failed", reason=str(error))
            return False

    def _record_of(self, batch: Submitted) -> StagedBatch:
        first = batch.runs[0].opening
        return StagedBatch(
            namespace=first.header.namespace,
            first_sequence=first.header.sequence,
            last_id=batch.last_id,
            records=what_rests_under(self._node.trust, cited_records([first])),
            envelopes=tuple(run.envelope for run in batch.runs),
        )

    def _clear_stored(self) -> None:
        for batch in list(self._open.values()):
            if self._node.store.has(batch.last_id):
                self._table.unstage(batch.term, batch.chain)
                del self._open[batch.chain]

    def clear_refused(self) -> list[Submitted]:
        refused = [
            batch
            for batch in self._open.values()
            if not self._writes.is_admitted(batch.last_id)
            if not any(self._writes.is_storing(run.ids[-1]) for run in batch.runs)
        ]
        for batch in refused:
            self._table.unstage(batch.term, batch.chain)
        return refused

    def end_doubt(self, refused: Sequence[Submitted]) -> None:
        """Call it once no primary can store these batches any more."""
        for batch in refused:
            if self._open.get(batch.chain) is batch:
                del self._open[batch.chain]

    def end_doubt_before(self, term: Term) -> None:
        """Call it while this node is current, and so has all that this term's takeover stored."""
        self.end_doubt([batch for batch in self._open.values() if batch.term < term])

    async def finish_inherited(self, term: Term) -> bool:
        """Stores what earlier primaries have staged. False without a majority."""
        inherited = self._table.adopt_staged(term)
        if inherited and not await self._replicate(term):
            return False
        node = self._node
        for batch in inherited.values():
            await node.admit(batch.records)
            if isinstance(answer := await node.driver.ask(Import(batch.envelopes)), Declined):
                raise error_of(answer.refusal)
        self._deferred = {chain: (term, batch) for chain, batch in inherited.items()}
        self._deferred_until_s = trio.current_time() + DEFERRED_S_MAX
        await node.driver.progressed.until(self._settle_deferred, trio.current_time() + DEFERRED_S)
        self._has_deferred.notify()
        return True

    @property
    def has_deferred(self) -> bool:
        return bool(self._deferred)

    def is_deferred(self, namespace: str) -> bool:
        return any(batch.namespace == namespace for _, batch in self._deferred.values())

    async def watch_deferred(self) -> None:
        while True:
            await self._has_deferred.until(lambda: self._deferred)
            await trio.sleep(CLEAR_S)
            async with self._node.editing:  # not between the check of a condition and its write
                try:
                    self._settle_deferred()
                except HiveError as error:
                    self._node.log.write("warning", "pool_upkeep_failed", reason=str(error))

    def _settle_deferred(self) -> bool:
        """Clears the inherited batches that are stored or refused. True if none is left."""
        for chain, (term, batch) in list(self._deferred.items()):
            id = DeltaId(batch.last_id)
            if not self._node.store.has(id):
                is_open = self._writes.is_admitted(id) or self._writes.is_importing(batch.envelopes)
                if is_open and trio.current_time() < self._deferred_until_s:
                    continue
                # For example, its author is revoked by now.
                self._node.log.write("warning", "pool_write_dropped", id=id.hex())
            self._table.unstage(term, chain)
            del self._deferred[chain]
        return not self._deferred
