"""An overlay of writes that are decided but not yet durable.

Ingress must see new deltas and truncations before the disk has them. Several writes can be in
flight, and each removes only its own entries when durable. A failed write drops the overlay, so
those deltas are checked again when resent; truncations stay until durable.

Two bounded caches save disk reads: log heads, and ids held with their bodies. Forgets are not
cached, since a copy with another receipt may erase more (see `reaches_further`). A failed write or
a truncation clears both caches.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind, commitment_of
from hive.memory.deltas.log import Head, Held, State, head_after
from hive.memory.deltas.run import Run, head_after_run
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token
from hive.protocol.ports import StoreReader, is_dropped
from hive.protocol.state.truncation import LogCuts
from hive.wire.ids import DeltaId, Digest

HEADS_KNOWN_MAX: Final = 4_096
"""Log heads cached, about 500 B each."""
DAMAGED_COUNT_MAX: Final = 4_096


@dataclass(slots=True, eq=False)
class _Entry:
    """A run in the overlay. `head` is its last delta that has not been withdrawn."""

    run: Run
    state: State
    head: Head
    token: Token | None = None


class PendingStore:
    """A store reader with the pending writes overlaid."""

    def __init__(self, reader: StoreReader, whole_count_max: int) -> None:
        self._reader = reader
        self._known_heads: BoundedMap[Digest, Head] = BoundedMap(HEADS_KNOWN_MAX)
        self._whole: BoundedMap[bytes, None] = BoundedMap(whole_count_max)
        self._deltas: dict[DeltaId, _Entry] = {}
        self._heads: dict[Digest, Head] = {}
        self._chains: dict[Digest, dict[int, _Entry]] = {}
        self._flights: dict[Token, tuple[_Entry, ...]] = {}
        self.cuts = LogCuts(reader)
        self.damaged: BoundedMap[DeltaId, bool] = BoundedMap(DAMAGED_COUNT_MAX)
        """Damaged deltas, which ingress accepts again, each with whether it needs a body."""

    @property
    def reader(self) -> StoreReader:
        """The durable data, without the overlay."""
        return self._reader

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
        """Adds an admitted run to the overlay, and advances its log's head."""
        head = head_after_run(run)
        known = self.head(head.chain)
        entry = _Entry(run, state, head)
        self._deltas.update(dict.fromkeys(run.ids, entry))
        self._chains.setdefault(run.chain, {})[run.first.sequence] = entry
        if state is State.LIVE and run.is_whole and run.first.kind != Kind.FORGET:
            self._whole.put_all((run.name, *run.ids))
        if known is None or head.sequence > known.sequence:
            self._heads[head.chain] = head

    def mark_submitted(self, token: Token, runs: Iterable[Run]) -> None:
        """Records that these runs were submitted to the store. They stay in the overlay."""
        found = [self._deltas.get(run.ids[0]) for run in runs]
        entries = tuple(entry for entry in found if entry is not None)
        self._flights[token] = entries
        for entry in entries:
            entry.token = token

    def settle(self, token: Token) -> None:
        """Removes a transaction's runs from the overlay, because they are now durable."""
        for entry in self._flights.pop(token, ()):
            if entry.token == token and self._deltas.get(entry.run.ids[0]) is entry:
                self._remove(entry, entry.run.first.sequence)
                self._remember(entry.head)
        self.cuts.settle(token)

    def _remove(self, entry: _Entry, first_sequence: int) -> None:
        """Removes a run from the overlay, from `first_sequence` on."""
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
        """Clears the caches, because they may no longer match the disk."""
        self._known_heads.clear()
        self._whole.clear()

    def withdraw(self, runs: Sequence[Run]) -> None:
        """Removes admitted runs of one log that will not be stored."""
        for run in reversed(runs):
            entry = self._deltas.get(run.ids[0])
            if entry is not None:
                self._withdraw(entry, entry.run.first.sequence)

    def _withdraw(self, entry: _Entry, first_sequence: int) -> None:
        """Removes a run from `first_sequence` on, and makes the preceding delta the head."""
        run = entry.run
        self._remove(entry, first_sequence)
        for gone in (run.name, *run.ids):
            self._whole.pop(gone)
        if first_sequence > run.first.sequence:
            self._heads.setdefault(run.chain, entry.head)
            return
        before = self._deltas.get(DeltaId(run.first.previous))
        if before is not None:
            self._heads.setdefault(run.chain, before.head)

    def fail(self, token: Token) -> None:
        """Removes a failed transaction's deltas, and all pending deltas after them in their logs.

        The rest of the overlay stays, because other transactions may still commit, and dropping
        their deltas could make this node sign the same log position twice. Truncations stay until a
        later transaction makes them durable.
        """
        self.cuts.fail(token)
        for entry in self._flights.pop(token, ()):
            first = entry.run.first.sequence
            if self._deltas.get(entry.run.ids[0]) is not entry:
                continue
            if self._reader.has(entry.run.ids[0]):
                self._withdraw(entry, first)
            else:
                self._withdraw_above(entry.run.chain, first - 1)
        self.clear_caches()

    def truncate(self, chain: Digest, last_sequence: int) -> None:
        """Hides every delta of a log above `last_sequence`, whether pending or durable."""
        self._withdraw_above(chain, last_sequence)
        self.cuts.decide(chain, last_sequence)
        self.clear_caches()

    def _withdraw_above(self, chain: Digest, last_sequence: int) -> None:
        """Removes a log's pending deltas above `last_sequence`."""
        for entry in reversed(self._entries(chain)):
            if entry.head.sequence > last_sequence:
                self._withdraw(entry, max(last_sequence + 1, entry.run.first.sequence))

    def _entries(self, chain: Digest) -> list[_Entry]:
        """A log's overlay entries, in order."""
        entries = self._chains.get(chain, {})
        return [entries[first] for first in sorted(entries)]

    def pending_deltas(self, chain: Digest) -> tuple[Delta, ...]:
        """A log's pending deltas, in order."""
        return tuple(
            delta
            for entry in self._entries(chain)
            for delta in entry.run.deltas
            if delta.header.sequence <= entry.head.sequence
        )

    def pending_heads(self) -> tuple[Head, ...]:
        """The heads of the logs with pending deltas."""
        return tuple(self._heads.values())

    # Queries.

    def head(self, chain: Digest) -> Head | None:
        """A log's head, including pending writes and truncations."""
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
        """The id at a position, including pending writes and truncations."""
        for first, entry in self._chains.get(chain, {}).items():
            if first <= sequence <= entry.head.sequence:
                return entry.run.ids[sequence - first]
        if self.cuts.hides(chain, sequence):
            return None
        return self._reader.at(chain, sequence)

    def are_whole(self, names: Iterable[bytes]) -> list[bool]:
        """For each run name, whether the cache shows the run as stored with nothing missing."""
        return self._whole.have(names)

    def is_whole(self, run: Run) -> bool:
        """Like `are_whole` for one run, but reads the disk on a cache miss."""
        return run.name in self._whole or all(map(self._has_body_or_is_forgotten, run.ids))

    def _has_body_or_is_forgotten(self, id: DeltaId) -> bool:
        """Whether a delta has its body or was forgotten. A void one may still get a body."""
        held, state = self.delta(id), self.state(id)
        return held is not None and (bool(held.body) or state is State.FORGOTTEN)

    def holds(self, run: Run) -> bool:
        """Whether the run's first delta is stored, pending or marked as damaged."""
        head = self.head(run.chain)
        if head is None or run.first.sequence > head.sequence:
            return False
        return run.ids[0] in self.damaged or self.has(run.ids[0])

    def has(self, delta: DeltaId) -> bool:
        """Whether the delta is stored or pending."""
        if delta in self._deltas:
            return True
        return self.held(delta) is not None if self.cuts else self._reader.has(delta)

    def delta(self, delta: DeltaId) -> Delta | None:
        """The pending or stored delta, or None."""
        entry = self._deltas.get(delta)
        if entry is not None:
            return entry.run.delta(delta)
        held = self.held(delta)
        return held.delta if held else None

    def state(self, delta: DeltaId) -> State | None:
        """The state of a pending or stored delta, or None."""
        entry = self._deltas.get(delta)
        if entry is not None:
            return entry.state
        held = self.held(delta)
        return held.state if held else None

    def is_unapplied_forget(self, delta: Delta) -> bool:
        """Whether a stored forget never took effect. A store may hold one that was ignored, because
        its reason was not normalised according to that interpreter's Unicode version."""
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
        """Whether its body was dropped permanently, so that receiving it again changes nothing."""
        held = None if delta in self._deltas else self.held(delta)
        return held is not None and is_dropped(self._reader, held)

    def held(self, delta: DeltaId, *, with_proof: bool = True) -> Held | None:
        """The delta as stored on disk, unless it was cut off."""
        held = self._reader.delta(delta) if with_proof else self._reader.delta_to_show(delta)
        if held is None or not self.cuts:
            return held
        header = held.delta.header
        return None if self.cuts.hides(header.chain, header.sequence) else held
