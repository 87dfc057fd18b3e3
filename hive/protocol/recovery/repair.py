"""Fetches damaged or missing entries from peers, and stores them in place of the old ones.

It asks with the ordinary `WantDeltas` and `WantRecords`, so peers of every release can answer. An
answer must pass every ingress check, but does not count as a duplicate, because its id is in
`PendingStore.damaged`. No log is cut or extended, so this node's own logs cannot fork.

How each kind of damage is repaired:

- A body, header, signature or admission receipt; a delta lost from every table: fetched by its id
  from a holder.
- A trust record: fetched by its id, and verified.
- A stored forget: derived again from its delta.
- An index entry or a log's head: derived again from the log.

While the index entry of a log's head is damaged, writes to that log are refused.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import islice
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import State
from hive.protocol.commands import Answer, Command
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.dispatch import Dispatcher
from hive.protocol.events import Reply, RequestId, SendFrame
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.messages import WantDeltas, WantRecords
from hive.protocol.persistence.damage import (
    DAMAGE_COUNT_MAX,
    Damage,
    Inspector,
    Location,
    has_true_body,
    is_in_log,
    lacks_body,
)
from hive.protocol.ports import PutRecord
from hive.protocol.reconcile_events import Changed
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import DeltaId, PeerId, RecordId

ASKED_COUNT_MAX: Final = 128
"""The most deltas, and the most records, requested in one round."""
PEERS_PER_ROUND: Final = 2
PAUSE_US_MIN: Final = SECOND_US // 2
PAUSE_US_MAX: Final = 60 * SECOND_US


@dataclass(frozen=True, slots=True)
class Repair(Command):
    """Starts to repair `damage`, which may be empty; answered by `RepairProgress`."""

    damage: Damage
    is_reindexed: bool = False
    """Whether the store's indexes have just changed, so that caches of them are stale."""


@dataclass(frozen=True, slots=True)
class RepairProgress(Answer):
    """What is still being fetched."""

    entries: tuple[DeltaId, ...]
    records: tuple[RecordId, ...]


class Repairs(Component):
    """Asks the connected holders in turn, and backs off while none of them helps."""

    commands = (Repair,)

    def __init__(self, dispatcher: Dispatcher) -> None:
        super().__init__(dispatcher.core)
        self._dispatcher = dispatcher
        self._entries: dict[DeltaId, Location] = {}
        self._records: dict[RecordId, None] = {}
        self._due_us = MonotonicUs(0)
        self._pause_us = PAUSE_US_MIN
        self._turn = 0
        self._fruitless_count = 0
        self.repaired_count = 0

    @property
    def pending_count(self) -> int:
        return len(self._entries) + len(self._records)

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._due_us if self.pending_count else None

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Repair)
        if damage := command.damage:
            entries = damage.entries | self._entries | damage.bodies
            self._entries = dict(islice(entries.items(), DAMAGE_COUNT_MAX))
            self._records = dict.fromkeys(islice(self._records | damage.records, DAMAGE_COUNT_MAX))
            self._start_over(now)
        effects: Effects = []
        if command.is_reindexed:
            self.core.pending.clear_caches()
            for namespace in self.core.reader.namespaces():
                effects += self._dispatcher.replication.reconcile(Changed(namespace, None), now)
        effects += self.ticked(now)
        return [*effects, Reply(request, RepairProgress((*self._entries,), (*self._records,)))]

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._start_over(now)
        return []

    def _start_over(self, now: Now) -> None:
        self._due_us, self._pause_us, self._fruitless_count = now.monotonic_us, PAUSE_US_MIN, 0

    def ticked(self, now: Now) -> Effects:
        if not self.pending_count or now.monotonic_us < self._due_us:
            return []
        before, peers = self.pending_count, sorted(self.core.connected)
        effects = [*self._round_of_records(peers), *self._round_of_entries(peers, now)]
        self._turn += PEERS_PER_ROUND
        self._fruitless_count += 1
        self.repaired_count += before - self.pending_count
        if self.pending_count < before:
            self._start_over(now)
        elif self._fruitless_count > len(peers) + before // ASKED_COUNT_MAX:
            self._pause_us = min(2 * self._pause_us, PAUSE_US_MAX)
        self._due_us = MonotonicUs(now.monotonic_us + self._pause_us)
        return effects

    def _in_turn(self, peers: list[PeerId]) -> list[PeerId]:
        start = self._turn % len(peers) if peers else 0
        return (peers[start:] + peers[:start])[:PEERS_PER_ROUND]

    def _round_of_records(self, peers: list[PeerId]) -> Effects:
        """Rewrites damaged records from the verified copies in memory, or else requests them."""
        core, writes, wanted = self.core, list[PutRecord](), list[RecordId]()
        for id in list(islice(self._records, ASKED_COUNT_MAX)):
            del self._records[id]
            found = core.trust.recalled(id)  # the pages of seals are not kept in memory
            signed = found if found and core.trust.is_known(found) else None
            if signed is None:
                wanted.append(id)
            elif core.reader.record(id) != signed.to_bytes():
                writes.append(PutRecord(id, signed.to_bytes(), is_repair=True))
            else:
                continue
            self._records[id] = None
        frame = WantRecords(tuple(wanted)).to_body()
        asks: Effects = [SendFrame(peer, frame) for peer in self._in_turn(peers) if wanted]
        write_queue = self._dispatcher.write_queue
        return [write_queue.store(core.tokens.fresh(), tuple(writes)), *asks] if writes else asks

    def _round_of_entries(self, peers: list[PeerId], now: Now) -> Effects:
        core, inspector = self.core, Inspector(self.core.reader)
        asks: dict[PeerId, list[DeltaId]] = {}
        own: list[Arrival] = []
        for id, at in list(islice(self._entries.items(), ASKED_COUNT_MAX)):
            del self._entries[id]
            core.pending.damaged.pop(id)
            held = core.reader.delta(id)
            if held and inspector.is_intact(held) and not lacks_body(core.reader, held):
                continue
            if not is_in_log(core.reader, id, at):
                continue
            self._entries[id], needs_body = at, False
            if held and inspector.is_genuine(held.delta):
                is_live = held.state is State.LIVE and inspector.has_right_state(held)
                needs_body = is_live and not has_true_body(held.delta)
                if not needs_body:  # only its state or effect is wrong, which needs no peer
                    body = held.delta.body if has_true_body(held.delta) else b""
                    own.append(Arrival(replace(held.delta, body=body).to_bytes(), core.own.peer))
            core.pending.mark_damaged(id, needs_body=needs_body)
            for peer in self._in_turn(
                [each for each in peers if core.access.may_hold(each, at.namespace)]
            ):
                asks.setdefault(peer, []).append(id)
        effects = self._dispatcher.submit(own, now) if own else []
        frames = (SendFrame(to, WantDeltas(tuple(ids)).to_body()) for to, ids in asks.items())
        return [*effects, *frames]
