"""Fetches the pages of paged seals, and runs the scans that apply seals to a large store.

Every node fetches every page, as it stores every revocation, so a seal outlives its signer. A node
that has stored a whole seal tells its neighbours. They then know whom to ask, and the signer knows
that a copy exists.

A node cannot fetch only some pages, because hashed names spread any holder's logs over all of them.
What a node does in each situation:

- The revocation arrives: it refuses the old key's connections and new local writes at once.
- A log's page is missing: it keeps what it has of that log, and defers the rest. `hive doctor`
  reports `seal_unknown`.
- A page arrives: it truncates that page's logs where they exceed the seal, and resumes the deferred
  entries.
- It has more than 512 logs: it checks them in slices between other work, and resumes after a
  restart. Entries beyond the seal stay visible until their slice.

If the revocation ends the node that admits it, that node uploads the pages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.refusals import Refusal
from hive.protocol.seals.head_pages import HeadPages
from hive.trust.envelope import page_envelopes
from hive.trust.seals.head_tree import HeadPage, HeadRoot
from hive.trust.seals.paged_seals import SealPage
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId, RecordId
from hive.wire.schema import Record, record

SLICE_PAUSE_US: Final = 2 * MILLISECOND_US
COPIED_COUNT_MAX: Final = 256


@record("seal-held", 1, bytes_max=128)
class SealHeld(Record):
    """The sender has stored all pages of a seal."""

    root: HeadRoot


class SealSync(Component):
    """The `PageStore` of seals. It calls `decided` with the logs of each page that arrives."""

    frames = (SealHeld,)

    def __init__(
        self,
        core: Core,
        records: RecordSync,
        exchange: HeadPages,
        write_queue: WriteQueue,
        decided: Callable[[Sequence[RecordId], Now], Effects],
    ) -> None:
        super().__init__(core)
        self._records, self._exchange, self._write_queue = records, exchange, write_queue
        self._decided, self._pages, self._scans = decided, core.trust.seal_pages, records.truncation
        self._copied: BoundedMap[HeadRoot, None] = BoundedMap(COPIED_COUNT_MAX)
        self._slice: Token | None = None
        """The transaction of the last slice, until it is durable."""
        self._slice_at_us = 0
        self._pages.on_damage(exchange.fetch)
        exchange.add_store(self)

    def recover(self, now: Now) -> None:
        self._scans.resume()
        for root in self._pages.by_root:
            if self.missing(root):
                self._exchange.fetch(root)

    def admitted(self, records: Sequence[RecordId], now: Now) -> Effects:
        """Fetches the pages of new revocations, and resumes what waited for new pages."""
        self.reschedule()
        effects: Effects = []
        for id in records if self._pages.roots else ():
            if root := self._pages.roots.get(id):
                self._exchange.fetch(root)
            elif (signed := self.core.trust.recalled(id)) and isinstance(signed.record, SealPage):
                page, revocation = signed.record.page, RecordId(signed.record.revocation)
                chains = [RecordId(entry.chain) for entry in page.entries]
                effects += self._decided([revocation, *chains], now)
                if not self._pages.missing(revocation):
                    effects += self._exchange.erase_unused(page.root)  # a draft's copy
                    for peer in self.core.connected:
                        effects += self.send(peer, SealHeld(page.root))
        return effects

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, SealHeld)
        if message.root in self._pages.by_root:
            self._copied.put(message.root, None)
            if self.missing(message.root):
                self._exchange.fetch(message.root, sender)
        return []

    def is_copied(self, root: HeadRoot) -> bool:
        """Whether a neighbour has recently reported that it stores the whole seal."""
        return root in self._copied

    def missing_counts(self) -> dict[RecordId, int]:
        """The number of missing pages of each incomplete seal, by revocation."""
        return {id: len(found) for id in self._pages.roots if (found := self._pages.missing(id))}

    # The `PageStore`.

    def missing(self, root: HeadRoot) -> Sequence[int]:
        return [n for id in self._pages.by_root.get(root, ()) for n in self._pages.missing(id)]

    def page(self, root: HeadRoot, number: int) -> HeadPage | None:
        for id in self._pages.by_root.get(root, ()):
            for held in self._pages.ranges(id):
                if held.number == number:
                    return self._pages.page(id, held)
        return None

    def add(self, page: HeadPage, now: Now) -> Effects:
        lacking = (
            id for id in self._pages.by_root[page.root] if page.number in self._pages.missing(id)
        )
        return self._records.admit(page_envelopes(next(lacking), [page]), None, now)

    # Scans.

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._scans.is_scanning or self.core.now is None or self._must_wait():
            return None
        return MonotonicUs(max(self._slice_at_us, self.core.now.monotonic_us))

    def _must_wait(self) -> bool:
        return self._slice is not None or self.core.pending.cuts.is_backlogged

    def ticked(self, now: Now) -> Effects:
        if not self._scans.is_scanning or now.monotonic_us < self._slice_at_us or self._must_wait():
            return []
        self._slice_at_us = now.monotonic_us + SLICE_PAUSE_US
        if not (writes := self._scans.next_slice()):
            return []
        self._slice = self.store_token()
        return [self._write_queue.store(self._slice, tuple(writes))]

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._slice:
            self._slice = None
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if token == self._slice:
            self._slice = None
        if self._scans.is_scanning:  # the failed write may have held the list of unfinished scans
            self._write_queue.retry_later([self._scans.note()])
        return []
