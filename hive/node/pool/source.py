"""Answers the other nodes' fetches, and tracks what each of them has confirmed."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import trio

from hive.federation.file import what_rests_under
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import State
from hive.memory.proofs.bundle import cited_records
from hive.node import clocks
from hive.node.concurrency.signal import Signal
from hive.node.pool.host import PoolHost
from hive.node.pool.table import NO_TERM, PoolTable, Term, staged_in, without_outdated
from hive.node.pool.voting import HEARTBEAT_S, Voting, now_us
from hive.node.presentation.views import is_damaged
from hive.protocol.pool.messages import (
    BATCH_COUNT,
    ClaimName,
    Fetch,
    Fetched,
    LastTakeover,
    PoolDeltas,
    RowPosition,
    TableEntry,
    WantDeltas,
)
from hive.protocol.ports import Row
from hive.wire.ids import PeerId, RecordId

DELTAS_BYTES_MAX: Final = 32 * 1_024
"""A reply is one frame, which no forget or lease can overtake on a slow line."""
IDLE_HEARTBEAT_COUNT: Final = 10
PENDING_NAME_COUNT_MAX: Final = 4_096


class Progress(NamedTuple):
    """A position in this node's store and in its table."""

    row: int = 0
    table_sequence: int = 0

    def covers(self, other: Progress) -> bool:
        return self.row >= other.row and self.table_sequence >= other.table_sequence


_START: Final = Progress()


@dataclass(slots=True)
class Follower:
    term: Term = NO_TERM
    confirmed: Progress = _START
    is_following: bool = False
    """It has stored the previous answer."""
    is_due: bool = True
    """Its fetch is answered without waiting."""
    claim_names: list[ClaimName] | None = None
    """Those that it has not been sent. None stands for all."""


class Source:
    def __init__(
        self,
        node: PoolHost,
        voting: Voting,
        table: PoolTable,
        grant_lease: Callable[[PeerId, Progress], int],
    ) -> None:
        self._node = node
        self._voting = voting
        self._membership = voting.membership
        self._table = table
        self.followers: dict[PeerId, Follower] = {}
        self.confirmed = Signal()
        self._grant_lease = grant_lease
        """Returns the end of the read lease for a node that will have stored `sent`, or 0."""
        self._known_takeovers: dict[PeerId, Term] = {}
        self._wanted = Progress()
        self._wake = Signal()

    def publish(self) -> Progress:
        """Sends everything that is stored now without waiting for a heartbeat."""
        newest = self._newest()
        if newest != self._wanted:
            self._wanted = newest
            self._wake.notify()
        return newest

    def answer_now(self) -> None:
        for follower in self.followers.values():
            follower.is_due = True
        self._wake.notify()

    def share_claim_name(self, namespace: str, name: str, until_ms: int) -> None:
        for follower in self.followers.values():
            names = follower.claim_names
            if names is not None and len(names) < PENDING_NAME_COUNT_MAX:
                names.append(ClaimName(namespace, name, until_ms))
            else:
                follower.claim_names = None

    def row_at(self, position: RowPosition) -> int:
        """The row of this store that a position still stands for."""
        epochs = self._node.storage.row_epochs
        return epochs.surviving_row(int.from_bytes(position.epoch), position.row) or 0

    def note_takeover(self, peer: PeerId, takeover: LastTakeover) -> None:
        """A node that has just returned cannot tell by itself which of its batches are outdated."""
        self._known_takeovers[peer] = Term(takeover.generation, takeover.term)

    async def fetch(self, peer: PeerId, request: Fetch) -> Fetched | None:
        membership = self._membership
        asked_us = now_us()
        election = membership.election
        if not election or request.generation != membership.generation:
            return None
        if peer not in membership.peers:
            return None
        follower = self._note(peer, request)
        await self._hold(follower)
        term = self._voting.saved_term  # first: what it confirmed in earlier terms is stored by now
        deltas, row, has_all_rows = self._rows_after(follower.confirmed.row)
        if not self._may_hold(peer, deltas):
            return None
        sequence = follower.confirmed.table_sequence
        entries, sequence = self._table.changes_after(sequence) if has_all_rows else ((), sequence)
        is_complete = has_all_rows and len(entries) < BATCH_COUNT
        takeover_term = max(self._table.takeover_term, self._known_takeovers.get(peer, NO_TERM))
        entries = tuple(filter(self._may_keep, without_outdated(entries, takeover_term)))
        staged = filter(None, map(staged_in, entries))
        if not all(self._node.access.may_hold(peer, batch.namespace) for batch in staged):
            return None
        follower.is_due = not is_complete
        # A node whose fetches fail gets no lease, or it would hold up writes for ever.
        lease_end_us = 0 if request.is_first else self._grant_lease(peer, Progress(row, sequence))
        epoch = await self._node.storage.row_epochs.epoch_of(row)
        return Fetched(
            term=term,
            position=RowPosition(epoch.to_bytes(8), row),
            table_sequence=sequence,
            is_complete=is_complete,
            ids=tuple(delta.id for delta in deltas if delta.body),
            header_ids=tuple(delta.id for delta in deltas if not delta.body),
            entries=entries,
            claim_names=self._take_claim_names(follower),
            lease_us=max(0, lease_end_us - asked_us),
            promise_us=max(0, election.earlier_promise_us - now_us()),
        )

    async def _hold(self, follower: Follower) -> None:
        """Returns once a write waits for the follower, or at a heartbeat with news or a lease."""
        for _ in range(IDLE_HEARTBEAT_COUNT):
            deadline = trio.current_time() + HEARTBEAT_S
            while trio.current_time() < deadline:
                if follower.is_due or not follower.confirmed.covers(self._wanted):
                    return
                await self._wake.wait(deadline)
            is_leader = self._membership.leader == self._membership.own
            if is_leader or not follower.confirmed.covers(self._newest()):
                return

    def _newest(self) -> Progress:
        return Progress(self._node.store.last_row(), self._table.sequence)

    def _note(self, peer: PeerId, request: Fetch) -> Follower:
        if request.is_first or peer not in self.followers:
            self.followers[peer] = Follower()
        follower = self.followers[peer]
        term = Term(request.generation, request.term)
        sequence = request.table_sequence if self._table.has_issued(request.table_sequence) else 0
        follower.is_due |= term != follower.term
        follower.term = term
        follower.is_following = not request.is_first
        follower.confirmed = Progress(self.row_at(request.position), sequence)
        self.confirmed.notify()
        return follower

    def _rows_after(self, row: int) -> tuple[list[Delta], int, bool]:
        """The deltas of the next batch, its last row, and whether that is the store's last."""
        node = self._node
        last = node.store.last_row()
        batch = node.store.rows_after(Row(row), min(BATCH_COUNT, last - row)) if row < last else ()
        end = batch[-1].row if batch else last
        names = {held.delta.header.namespace for held in batch}
        kept = {name for name in names if node.access.may_hold(node.own.peer, name)}
        deltas = [
            held.delta
            for held in batch
            if held.state is not State.VOID and held.delta.header.kind != Kind.READS
            if held.delta.header.namespace in kept
        ]
        return deltas, end, end >= last

    def _may_keep(self, entry: TableEntry) -> bool:
        """False for a staged batch that this node can no longer store, as in a retired namespace.

        It is left out like that namespace's rows. Refusing the fetch would stop the pool.
        """
        batch = staged_in(entry)
        return batch is None or self._node.access.may_hold(self._node.own.peer, batch.namespace)

    def _may_hold(self, peer: PeerId, deltas: Sequence[Delta]) -> bool:
        names = {delta.header.namespace for delta in deltas}
        return all(self._node.access.may_hold(peer, name) for name in names)

    def _take_claim_names(self, follower: Follower) -> tuple[ClaimName, ...]:
        names = follower.claim_names
        follower.claim_names = []
        if names is None:
            known = self._node.claim_names
            live = known.live(clocks.read().wall_us // 1_000)
            names = [ClaimName(*place, known.end_ms(*place)) for place in live]
        return tuple(names)

    async def deltas(self, peer: PeerId, request: WantDeltas) -> PoolDeltas | None:
        """For a node that gossip has not reached in time."""
        node = self._node
        found: list[tuple[int, Delta]] = []
        size = 0
        count = 0
        while count < len(request.ids) and size < DELTAS_BYTES_MAX:
            held = node.store.delta(request.ids[count])
            count += 1
            if held and not is_damaged(held.delta):
                found.append((held.row, node.retention.as_of_now(held).delta))
                size += len(held.delta.header_bytes) + len(held.delta.body)
        deltas = [delta for _, delta in sorted(found)]
        if peer not in self._membership.peers or not self._may_hold(peer, deltas):
            return None
        leaves = [RecordId(delta.header.leaf) for delta in deltas]
        own = [leaf for leaf in dict.fromkeys(leaves) if node.trust.org_of(leaf) == node.own.org]
        return PoolDeltas(
            count=count,
            records=what_rests_under(node.trust, cited_records(deltas, ())),
            envelopes=tuple(delta.to_bytes() for delta in deltas),
            required=tuple(delta.id for delta in deltas if delta.header.leaf in own),
        )
