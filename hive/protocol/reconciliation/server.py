"""Serves the deltas that a peer requests and may hold, in log order, within its byte budget.

A long reply is built in slices. Other events run between them, and the peer can already store one
while the next is read. Nothing that was read is kept across a pause, because it may be erased then.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import Held, State
from hive.protocol.limits.token_bucket import Rate, TokenBucket
from hive.protocol.messages import DELTA_COUNT_MAX, Deltas, WantDeltas
from hive.protocol.reconciliation.messages import (
    REQUEST_COUNT_MAX,
    ChainRange,
    Pull,
    Served,
    WantChains,
)
from hive.protocol.reconciliation.offers import Offers
from hive.protocol.reconciliation.parcel import Parcel
from hive.protocol.reconciliation.replica import Replica
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DeltaId, Digest, PeerId

_PAGE_FIRST: Final = 32
"""Deltas in the first read of a log. It then doubles, so a small budget causes little reading."""
SLICE_COUNT: Final = 256
"""A slice ends with the first complete run after this many deltas, or at twice as many."""


@dataclass(slots=True)
class Answer:
    """The messages that answer a request, and the number of deltas per namespace in them."""

    messages: list[Deltas | Served]
    counts: dict[str, int]
    forgotten: Sequence[Delta] = ()


class Server:
    """Serves this replica's deltas to peers, with a byte budget per peer."""

    def __init__(
        self,
        config: ReconciliationConfig,
        replica: Replica,
        org_of: Callable[[Header], bytes],
        as_shown: Callable[[Held], Held],
    ) -> None:
        self._parcel = partial(Parcel, config, org_of=org_of)
        self._as_shown = as_shown
        self._config = config
        self._replica = replica
        self._rate = Rate.of(config.serve_refill_bytes_per_s, burst=config.serve_burst_bytes)
        self._buckets: dict[PeerId, TokenBucket] = {}
        self.throttled_count = 0

    def forget(self, peer: PeerId) -> None:
        """Drops the budget of a peer that disconnected."""
        self._buckets.pop(peer, None)

    def answer_chains(self, peer: PeerId, want: WantChains, now_us: MonotonicUs) -> Answer:
        """`slices_of_chains` in one step."""
        return _joined(self.slices_of_chains(peer, want, now_us))

    def slices_of_chains(
        self, peer: PeerId, want: WantChains, now_us: MonotonicUs
    ) -> Iterator[Answer]:
        """Serves the requested ranges up to the limits, followed by `Served`."""
        parcel = self._parcel(self._allowance(peer, now_us))
        done, sequence = 0, 0
        for piece in want.ranges:
            sequence = yield from self._pack_range(peer, piece, parcel)
            if sequence <= piece.last:
                break
            done, sequence = done + 1, 0
        answer = self._close(peer, parcel)
        if want.ask:
            answer.messages.append(
                Served(want.ask, done if want.ranges else REQUEST_COUNT_MAX, sequence)
            )
        yield answer

    def answer_ids(self, peer: PeerId, want: WantDeltas, now_us: MonotonicUs) -> Answer:
        """Serves deltas by id. A forgotten delta comes with the forgets that apply to it."""
        allowance = self._allowance(peer, now_us)
        parcel = self._parcel(allowance)
        held = self._read(want.ids, allowance)
        held.sort(key=lambda each: (each.delta.header.hlc, each.delta.id))
        for each in held:
            namespace = each.delta.header.namespace
            if self._replica.admissible(peer, namespace) and not parcel.add(each):
                self.throttled_count += 1
                break
        return self._close(peer, parcel)

    def _read(self, ids: Sequence[bytes], bytes_max: int) -> list[Held]:
        """Reads each stored id once, up to `bytes_max`. 1,024 ids could otherwise read 128 MiB."""
        held: list[Held] = []
        found = (each for id in dict.fromkeys(ids) for each in self._with_forgets(DeltaId(id)))
        while bytes_max > 0 and (each := next(found, None)) is not None:
            held.append(each)
            bytes_max -= len(each.delta.header_bytes) + len(each.delta.body)
        return held

    def slices_of_pull(
        self, peer: PeerId, want: Pull, offers: Offers, now_us: MonotonicUs
    ) -> Iterator[Answer]:
        """Serves a range of the peer's offer, followed by `Served`."""
        parcel, reached, given = self._parcel(self._allowance(peer, now_us)), want.first, 0
        count = min(want.count, self._config.ask_deltas_max)
        for id in offers.page(peer, want.session, want.namespace, want.first, count):
            if _is_slice_full(parcel):
                yield self._close(peer, parcel)
            each = [held for held in self._with_forgets(id) if self._may_see(peer, held)]
            chain = each[-1].delta.header.chain if each else None
            if chain and offers.is_refused(peer, want.session, want.namespace, chain):
                each, chain = [], None
            if not all(parcel.add(held) for held in each):
                self.throttled_count += 1
                break
            reached, given = reached + 1, given + bool(each)
            if chain:
                offers.note_sent(peer, id, chain, now_us)
        answer = self._close(peer, parcel)
        answer.messages.append(Served(want.ask, reached, given))
        yield answer

    def _may_see(self, peer: PeerId, held: Held) -> bool:
        return self._replica.admissible(peer, held.delta.header.namespace)

    def _pack_range(
        self, peer: PeerId, piece: ChainRange, parcel: Parcel
    ) -> Generator[Answer, None, int]:
        """Packs the stored part of a range, and returns the first position not served."""
        reader, chain = self._replica.reader, Digest(piece.chain)
        head = reader.head(chain)
        if head is None or not self._replica.admissible(peer, head.namespace):
            return piece.last + 1
        position, last = self._first_position(chain, piece), min(piece.last, head.sequence)
        count = _PAGE_FIRST
        while position <= last:
            if _is_slice_full(parcel):
                yield self._close(peer, parcel)
                if not self._replica.admissible(peer, head.namespace):
                    break
            if parcel.is_full:
                self.throttled_count += 1
                return max(piece.first, position)
            page = reader.chain_slice(chain, position, min(count, last - position + 1))
            count = min(2 * count, DELTA_COUNT_MAX)
            if not page:
                break
            for held in map(self._as_shown, page):
                if not parcel.add(held):
                    self.throttled_count += 1
                    return max(piece.first, held.delta.header.sequence)
                position = held.delta.header.sequence + 1
                if _is_slice_full(parcel):
                    break
        return piece.last + 1

    def _first_position(self, chain: Digest, piece: ChainRange) -> int:
        """The first position to serve: earlier than requested if the peer's log has forked."""
        if piece.first > 1 and piece.previous:
            before = self._replica.reader.at(chain, piece.first - 1)
            if before is not None and not before.startswith(piece.previous):
                return max(1, piece.first - self._config.fork_window)
        return piece.first

    def _with_forgets(self, id: DeltaId) -> Iterator[Held]:
        reader = self._replica.reader
        held = reader.delta(id)
        if held is None:
            return
        if held.state is State.FORGOTTEN:
            for forget in reader.forgets_of(id):
                if (forgetting := reader.delta(forget.forgetting)) is not None:
                    yield forgetting
        yield self._as_shown(held)

    def _allowance(self, peer: PeerId, now_us: MonotonicUs) -> int:
        """The bytes that one answer to the peer may have now."""
        bucket = self._buckets.setdefault(peer, TokenBucket(self._rate, now_us))
        bucket.refill(now_us)
        return min(self._config.serve_ask_bytes, bucket.tokens)

    def _close(self, peer: PeerId, parcel: Parcel) -> Answer:
        counts, forgotten = parcel.counts, parcel.forgotten
        messages = list(parcel.close())
        parcel.reopen()
        self._buckets[peer].spend(sum(len(x) for each in messages for x in each.envelopes))
        return Answer([*messages], counts, forgotten)


def _is_slice_full(parcel: Parcel) -> bool:
    return parcel.unsent_count >= SLICE_COUNT * (1 if parcel.is_between_runs else 2)


def _joined(slices: Iterable[Answer]) -> Answer:
    answers, counts = list(slices), Counter[str]()
    for each in answers:
        counts.update(each.counts)
    messages = [message for each in answers for message in each.messages]
    return Answer(messages, counts, [delta for each in answers for delta in each.forgotten])
