"""An overlay of writes that are decided but not yet durable.

Ingress must see new deltas and cuts before the disk has them. Several writes can be in flight, and
each removes only its own entries when durable. A failed write drops the overlay, so those deltas
are checked again when resent; cuts stay until durable.

Two bounded caches save disk reads: log heads, and ids held with their bodies. Forgets are not
cached, since another receipt may extend their reach. A failed write or a cut clears both caches.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.bodies import ForgetBody
from hive.memory.delta import Delta, Kind, commitment_of
from hive.memory.log import Head, Held, State, head_after
from hive.memory.run import Run, head_after_run
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token
from hive.protocol.ports import StoreReader, is_dropped
from hive.protocol.state.log_cuts import LogCuts
from hive.wire.ids import DeltaId, Digest

HEADS_KNOWN_MAX: Final = 4_096
"""Heads of chains remembered, some 500 B each."""
DAMAGED_COUNT_MAX: Final = 4_096


@dataclass(slots=True, eq=False)
class _Entry:
    """A run that lies over the store, as far as it was not withdrawn; its last delta is `head`."""

    run: Run
    state: State
    head: Head
    token: Token | None = None


class PendingStore:
    """A store reader's answers with undecided writes laid over them."""

    def __init__(self, reader: StoreReader, whole_count_max: int = 65_536) -> None:
        self._reader = reader
        self._known_heads: BoundedMap[Digest, Head] = BoundedMap(HEADS_KNOWN_MAX)
        self._whole: BoundedMap[bytes, None] = BoundedMap(whole_count_max)
        self._deltas: dict[DeltaId, _Entry] = {}
        self._heads: dict[Digest, Head] = {}
        self._chains: dict[Digest, dict[int, _Entry]] = {}
        self._flights: dict[Token, tuple[_Entry, ...]] = {}
        self.cuts = LogCuts(reader)
        self.damaged: BoundedMap[DeltaId, bool] = BoundedMap(DAMAGED_COUNT_MAX)
        """Stored deltas that ingress accepts again, and whether only a copy with a body helps."""

    def mark_damaged(self, id: DeltaId, *, needs_body: bool) -> None:
        """The next valid copy of this delta replaces the stored one."""
        self.damaged.put(id, needs_body)
        self._whole.clear()

    def is_replacement(self, run: Run) -> bool:
        """Whether a run is one delta that may replace a damaged entry."""
        needs_body = self.damaged.get(run.ids[0]) if len(self.damaged) and run.count == 1 else None
        if needs_body is None or self.cuts.hides(run.chain, run.first.sequence):
            return False
        return bool(run.opening.body) or not needs_body

    # Deltas.

    def admit(self, run: Run, state: State) -> None:
        """Lays an admitted run over the store; at the end of its chain it becomes the head."""
        head = head_after_run(run)
        known = self.head(head.chain)
        entry = _Entry(run, state, head)
        self._deltas.update(dict.fromkeys(run.ids, entry))
        self._chains.setdefault(run.chain, {})[run.first.sequence] = entry
        if state is State.LIVE and run.is_whole and run.first.kind != Kind.FORGET:
            self._whole.put_all((run.name, *run.ids))
        if known is None or head.sequence > known.sequence:
            self._heads[head.chain] = head

    def depart(self, token: Token, runs: Iterable[Run]) -> None:
        """Notes that these runs are on their way to the disk, where they still count."""
        found = [self._deltas.get(run.ids[0]) for run in runs]
        entries = tuple(entry for entry in found if entry is not None)
        self._flights[token] = entries
        for entry in entries:
            entry.token = token

    def settle(self, token: Token) -> None:
        """The disk has this write: what was laid over the store for it goes."""
        for entry in self._flights.pop(token, ()):
            if entry.token == token and self._deltas.get(entry.run.ids[0]) is entry:
                self._lift(entry, entry.run.first.sequence)
                self._remember(entry.head)
        self.cuts.settle(token)

    def _lift(self, entry: _Entry, first_sequence: int) -> None:
        """Takes a run away from a sequence on."""
        run, head, begins = entry.run, entry.head, entry.run.first.sequence
        for id in run.ids[first_sequence - begins : head.sequence + 1 - begins]:
            self._deltas.pop(id, None)
        if self._heads.get(run.chain) == head:
            del self._heads[run.chain]
        if first_sequence > begins:
            entry.head = head_after(run.deltas[first_sequence - begins - 1])
            return
        chain = self._chains.get(run.chain, {})
        if chain.get(begins) is entry:
            del chain[begins]
        if not chain:
            self._chains.pop(run.chain, None)

    def _remember(self, head: Head) -> None:
        known = self._known_heads.get(head.chain)
        if known is None or known.sequence < head.sequence:
            self._known_heads.put(head.chain, head)

    def clear_caches(self) -> None:
        """What was remembered may no longer be what the disk holds."""
        self._known_heads.clear()
        self._whole.clear()

    def withdraw(self, runs: Sequence[Run]) -> None:
        """Takes back runs of one chain that were decided and will not be stored."""
        for run in reversed(runs):
            entry = self._deltas.get(run.ids[0])
            if entry is not None:
                self._withdraw(entry, entry.run.first.sequence)

    def _withdraw(self, entry: _Entry, first_sequence: int) -> None:
        """Takes back a run from a sequence on; what lies before it is the head again."""
        run = entry.run
        self._lift(entry, first_sequence)
        for gone in (run.name, *run.ids):
            self._whole.pop(gone)
        if first_sequence > run.first.sequence:
            self._heads.setdefault(run.chain, entry.head)
            return
        before = self._deltas.get(DeltaId(run.first.previous))
        if before is not None:
            self._heads.setdefault(run.chain, before.head)

    def fail(self, token: Token) -> None:
        """A write failed: its deltas go, with all that was decided behind them in their chains.

        What other writes have under way may still come to the disk: who forgot it would sign its
        positions twice. Cuts stay until a later write has them.
        """
        self.cuts.fail(token)
        for entry in self._flights.pop(token, ()):
            first = entry.run.first.sequence
            if self._deltas.get(entry.run.ids[0]) is not entry:
                continue
            if self._reader.has(entry.run.ids[0]):
                self._withdraw(entry, first)
            else:
                self._retreat(entry.run.chain, first - 1)
        self.clear_caches()

    def truncate(self, chain: Digest, last_sequence: int) -> None:
        """Hides everything of a chain above a position, decided or durable, from now on."""
        self._retreat(chain, last_sequence)
        self.cuts.decide(chain, last_sequence)
        self.clear_caches()

    def _retreat(self, chain: Digest, last_sequence: int) -> None:
        """Takes back what lies over the store of a chain above a position."""
        for entry in reversed(self._entries(chain)):
            if entry.head.sequence > last_sequence:
                self._withdraw(entry, max(last_sequence + 1, entry.run.first.sequence))

    def _entries(self, chain: Digest) -> list[_Entry]:
        """What lies over the store of one chain, by sequence."""
        entries = self._chains.get(chain, {})
        return [entries[first] for first in sorted(entries)]

    def undecided(self, chain: Digest) -> tuple[Delta, ...]:
        """What lies over the store of one chain, by sequence."""
        return tuple(
            delta
            for entry in self._entries(chain)
            for delta in entry.run.deltas
            if delta.header.sequence <= entry.head.sequence
        )

    def undecided_heads(self) -> tuple[Head, ...]:
        """The heads that lie over the store."""
        return tuple(self._heads.values())

    # Answers.

    def head(self, chain: Digest) -> Head | None:
        """The head of a chain, undecided writes included."""
        laid_over = self._heads.get(chain)
        if laid_over is not None:
            return laid_over
        last = self.cuts.end_of(chain)
        known = self._known_heads.get(chain)
        if known is not None and last is None:
            return known
        head = self._reader.head(chain)
        if head is not None and last is None:
            self._remember(head)
        if head is None or last is None or head.sequence <= last:
            return head
        held = self.at(chain, last)
        delta = self.delta(held) if held else None
        return head_after(delta) if delta else None

    def at(self, chain: Digest, sequence: int) -> DeltaId | None:
        """The id at a position, undecided writes included."""
        for first, entry in self._chains.get(chain, {}).items():
            if first <= sequence <= entry.head.sequence:
                return entry.run.ids[sequence - first]
        if self.cuts.hides(chain, sequence):
            return None
        return self._reader.at(chain, sequence)

    def are_whole(self, names: Iterable[bytes]) -> list[bool]:
        """For each run's name whether it is known to be held whole, or was until forgotten."""
        return self._whole.have(names)

    def is_whole(self, run: Run) -> bool:
        """The same of one run, asked of the disk where it is not remembered."""
        return run.name in self._whole or all(map(self._is_there, run.ids))

    def _is_there(self, id: DeltaId) -> bool:
        """A void is not: under another receipt it may be live."""
        held, state = self.delta(id), self.state(id)
        return held is not None and (bool(held.body) or state is State.FORGOTTEN)

    def holds(self, run: Run) -> bool:
        """Whether the deltas of a run are held or decided; chains have no holes above a head."""
        head = self.head(run.chain)
        if head is None or run.first.sequence > head.sequence:
            return False
        return run.ids[0] in self.damaged or self.has(run.ids[0])

    def has(self, delta: DeltaId) -> bool:
        """Whether an id is held or decided."""
        if delta in self._deltas:
            return True
        return self.held(delta) is not None if self.cuts else self._reader.has(delta)

    def delta(self, delta: DeltaId) -> Delta | None:
        """A decided or held delta, as it stands."""
        entry = self._deltas.get(delta)
        if entry is not None:
            return entry.run.delta(delta)
        held = self.held(delta)
        return held.delta if held else None

    def state(self, delta: DeltaId) -> State | None:
        """What a decided or held delta is worth."""
        entry = self._deltas.get(delta)
        if entry is not None:
            return entry.state
        held = self.held(delta)
        return held.state if held else None

    def is_unapplied_forget(self, delta: Delta) -> bool:
        """Whether a stored forget never took effect. Nodes of protocol 4 ignored a forget whose
        reason was not normalised according to their interpreter's Unicode version."""
        if delta.header.kind != Kind.FORGET or delta.id in self._deltas:
            return False
        try:
            targets = ForgetBody.from_body_untrusted(delta.body).targets
        except MalformedFrame:
            return False
        if not targets or commitment_of(delta.body) != delta.header.commitment:
            return False
        kept = self._reader.forgets_of(DeltaId(targets[0]))
        return all(each.forgetting != delta.id for each in kept)

    def has_ended(self, delta: DeltaId) -> bool:
        """Whether its body left the disk for good: who brings it again brings nothing."""
        held = None if delta in self._deltas else self.held(delta)
        return held is not None and is_dropped(self._reader, held)

    def held(self, delta: DeltaId) -> Held | None:
        """A delta as it lies on the disk, unless it was cut."""
        held = self._reader.delta(delta)
        if held is None or not self.cuts:
            return held
        header = held.delta.header
        return None if self.cuts.hides(header.chain, header.sequence) else held
