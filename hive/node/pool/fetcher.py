"""Follows the store and the table of one other node of the pool."""

from __future__ import annotations

from typing import Final

import trio

from hive.errors import HiveError, NotYetReplicated, TransportError
from hive.memory.deltas.log import Held, State
from hive.node import clocks
from hive.node.concurrency.signal import Signal
from hive.node.pool.channel import Channel
from hive.node.pool.host import PoolHost
from hive.node.pool.row_map import RowMap
from hive.node.pool.table import NO_TERM, PoolTable, Term
from hive.node.pool.voting import HEARTBEAT_S, Voting, now_us
from hive.protocol.commands import Import
from hive.protocol.pool.messages import Fetch, Fetched, LastTakeover, PoolDeltas, WantDeltas
from hive.protocol.ports import StoreReader, is_dropped
from hive.wire.ids import DeltaId, PeerId

TIMEOUT_S: Final = 10
GOSSIP_S: Final = 0.1
"""How long gossip may take to deliver the next delta, before the rest is asked for."""
CLOCK_SKEW_S: Final = 2
"""Ingress defers a delta from a clock that is ahead, so a required one may take this long."""


def awaits_body(store: StoreReader, held: Held) -> bool:
    return not held.delta.body and held.state is State.LIVE and not is_dropped(store, held)


class Fetcher:
    def __init__(
        self, node: PoolHost, voting: Voting, channel: Channel, table: PoolTable, peer: PeerId
    ) -> None:
        self._node = node
        self._voting = voting
        self._channel = channel
        self._table = table
        self._peer = peer
        self.marks = RowMap(node.store, peer)
        self.scope = trio.CancelScope()
        self.complete_term = NO_TERM
        """This node has all that the other one had at some moment of this term."""
        self.promised_until_us = 0
        """The end of the other node's promises from before `complete_term`."""
        self.lease_term = NO_TERM
        self.lease_end_us = 0
        self.failure = ""
        """Why this node cannot store what the other one has."""
        self._told_takeover = NO_TERM
        self._advanced = Signal()

    async def reaches(self, row: int, deadline: float) -> bool:
        """Waits until this node has the other one's store up to that row."""
        return await self._advanced.until(lambda: self.marks.newest.row >= row, deadline)

    async def run(self) -> None:
        is_first = True
        with self.scope:
            while True:
                try:
                    await self._fetch(is_first)
                except HiveError as error:
                    self._note_failure(error)
                    is_first = True
                    await trio.sleep(HEARTBEAT_S / 2)
                else:
                    self.failure = ""
                    is_first = False

    def _note_failure(self, error: HiveError) -> None:
        if not isinstance(error, TransportError) and str(error) != self.failure:
            self.failure = str(error)
            self._node.log.write("warning", "pool_fetch_failed", reason=self.failure)

    async def _fetch(self, is_first: bool) -> None:
        membership = self._voting.membership
        sequence = self._table.position_of(self._peer)
        fetch = Fetch(membership.generation, membership.term, self.marks.newest, sequence, is_first)
        if is_first or self._told_takeover != self._table.takeover_term:
            self._told_takeover = self._table.takeover_term
            self._channel.tell(self._peer, LastTakeover(*self._told_takeover))
        asked_us = now_us()
        reply = await self._channel.ask(self._peer, fetch, Fetched, TIMEOUT_S)
        answered_us = now_us()
        await self._store(reply)
        self._note_claims(reply, is_snapshot=is_first)
        term = Term(fetch.generation, reply.term)
        is_news = False
        if reply.is_complete and term != self.complete_term:
            self.complete_term = term
            self.promised_until_us = answered_us + reply.promise_us
            is_news = True
        if reply.lease_us:
            is_news |= term != self.lease_term or self.lease_end_us <= now_us()
            self.lease_term = term
            self.lease_end_us = asked_us + reply.lease_us
        if is_news:
            self._voting.changed.notify()

    async def _store(self, reply: Fetched) -> None:
        node = self._node
        wanted = dict.fromkeys(reply.header_ids, False) | dict.fromkeys(reply.ids, True)
        found = await self._await_gossip(wanted)
        if wanted:
            found += await self._import(wanted)
        writers = [member.node for member in self._voting.membership.members]
        if rows := [held.row for held in found if held.delta.header.writer in writers]:
            node.driver.followers.confirm(rows)  # a recall must wait until they are indexed
        await self._table.merge(self._peer, reply.entries, reply.table_sequence)
        self.marks.add(max((held.row for held in found), default=0), reply.position)
        self._advanced.notify()

    def _note_claims(self, reply: Fetched, *, is_snapshot: bool) -> None:
        """A returning node's snapshot may be outdated, so it shortens no claim."""
        known = self._node.claim_names
        for claim in reply.claim_names:
            place = claim.namespace, claim.name
            if not is_snapshot or claim.until_ms > known.end_ms(*place):
                known.learn(*place, clocks.read().wall_us // 1_000, claim.until_ms)

    async def _await_gossip(self, wanted: dict[DeltaId, bool]) -> list[Held]:
        """Moves the deltas that arrive out of `wanted`, which says whether each needs a body."""
        found: list[Held] = []
        deadline = trio.current_time() + GOSSIP_S
        while True:
            for id, needs_body in list(wanted.items()):
                if held := self._stored(id, needs_body):
                    found.append(held)
                    del wanted[id]
                    deadline = trio.current_time() + GOSSIP_S
            if not wanted or trio.current_time() >= deadline:
                return found
            await self._node.driver.followers.committed.wait(deadline)

    def _stored(self, id: DeltaId, needs_body: bool) -> Held | None:
        store = self._node.store
        held = store.delta_to_show(id) if store.has(id) else None
        return None if held and needs_body and awaits_body(store, held) else held

    async def _import(self, wanted: dict[DeltaId, bool]) -> list[Held]:
        """Skips another organisation's delta that ingress refuses, so that none can stop a pool."""
        ids = tuple(wanted)
        required: list[DeltaId] = []
        while ids:
            reply = await self._channel.ask(self._peer, WantDeltas(ids), PoolDeltas, TIMEOUT_S)
            await self._node.admit(reply.records)
            await self._node.driver.ask(Import(reply.envelopes))
            required += reply.required
            ids = ids[max(1, reply.count) :]
        found = await self._await_gossip(wanted)
        deadline = trio.current_time() + CLOCK_SKEW_S
        while any(id in wanted for id in required) and trio.current_time() < deadline:
            found += await self._await_gossip(wanted)
        if missing := [id for id in required if id in wanted]:
            raise NotYetReplicated(f"this node could not store the write {missing[0].hex()[:12]}")
        return found
