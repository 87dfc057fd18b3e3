"""Deltas that a peer lacks, listed for it to pull at its own pace.

An offer belongs to one session and namespace and is ordered by (hlc, id), so logs are pulled in
order. If a peer pulled a delta but did not accept it, that delta and its log are left out for
`fruitless_us`, doubling each time, so that they do not delay other logs. At the limit of offers,
the oldest offer to the organisation that has the most is evicted.

Hidden deltas are not offered. They differ from the peer's forgotten ones in every comparison, until
this node stores the forget. A peer that lacks their headers gets those with the rest of their log.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from dataclasses import field

from hive.batches import batched
from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, PeerId

_Key = tuple[PeerId, bytes, str]


@dataclass(slots=True)
class _Offer:
    ids: bytearray = field(default_factory=bytearray)
    refused: dict[Digest, None] = field(default_factory=dict)
    """Logs whose deltas the peer was sent earlier and did not accept."""


@dataclass(frozen=True, slots=True)
class _Sent:
    chain: Digest
    span_us: int
    until: MonotonicUs


class Offers:
    """The bounded offers to all peers."""

    def __init__(
        self,
        config: ReconciliationConfig,
        org_of: Callable[[PeerId], bytes],
        hidden: Callable[[], Container[bytes]] = tuple,
    ) -> None:
        self._hidden = hidden
        self._config = config
        self._org_of = org_of
        self._offers: SharedMap[_Key, _Offer] = SharedMap(config.shelves_max, 1)
        self._sent: dict[PeerId, dict[bytes, _Sent]] = {}
        self.dropped_count = 0

    def add(
        self, peer: PeerId, session: bytes, namespace: str, ids: bytes, now_us: MonotonicUs
    ) -> int:
        """Appends concatenated ids to an offer, and returns the offer's size."""
        key = (peer, session, namespace)
        offer = self._offers.get(key) or _Offer()
        self._offers.put(self._org_of(peer), key, offer)
        room = self._config.shelf_ids_max * DIGEST_BYTES - len(offer.ids)
        if hidden := self._hidden():
            ids = b"".join([id for id in _each(ids) if id not in hidden])
        if given := self._sent.get(peer):
            ids = _without_refused(ids, given, offer, now_us)
        self.dropped_count += max(0, len(ids) - room) // DIGEST_BYTES
        offer.ids += ids[:room]
        return len(offer.ids) // DIGEST_BYTES

    def is_refused(self, peer: PeerId, session: bytes, namespace: str, chain: Digest) -> bool:
        """Whether this session showed that the peer did not accept deltas of this log."""
        offer = self._offers.get((peer, session, namespace))
        return offer is not None and chain in offer.refused

    def page(
        self, peer: PeerId, session: bytes, namespace: str, first: int, count: int
    ) -> list[DeltaId]:
        """Up to `count` ids from position `first`. Empty if the offer was evicted."""
        offer = self._offers.get((peer, session, namespace)) or _Offer()
        run = bytes(offer.ids[first * DIGEST_BYTES : (first + count) * DIGEST_BYTES])
        return [DeltaId(id) for id in _each(run)]

    def note_sent(self, peer: PeerId, id: DeltaId, chain: Digest, now_us: MonotonicUs) -> None:
        """Records a sent delta. If the peer still lacks it in a later session, it refused it."""
        given = self._sent.setdefault(peer, {})
        known = given.pop(id, None)
        span_us = self._config.fruitless_us
        if known is not None:
            span_us = min(2 * known.span_us, self._config.fruitless_longest_us)
        elif len(given) >= self._config.shelf_ids_max:
            del given[next(iter(given))]
        given[id] = _Sent(chain, span_us, MonotonicUs(now_us + span_us))

    def forget(self, peer: PeerId) -> None:
        """Drops the offers and records of a peer that disconnected."""
        self._sent.pop(peer, None)
        for key in [key for key, _ in self._offers.items() if key[0] == peer]:
            self._offers.pop(key)


def _without_refused(
    ids: bytes, given: dict[bytes, _Sent], offer: _Offer, now_us: MonotonicUs
) -> bytes:
    kept = list[bytes]()
    for id in _each(ids):
        known = given.get(id)
        if known is None or now_us >= known.until:
            kept.append(id)
        else:
            offer.refused[known.chain] = None
    return b"".join(kept)


def _each(ids: bytes) -> list[bytes]:
    return list(batched(ids, DIGEST_BYTES))
