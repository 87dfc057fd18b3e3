"""Deltas that a peer lacks, listed for it to pull at its own pace.

An offer belongs to one session and namespace and is ordered by (hlc, id), so logs are pulled in
order. Deltas that a peer pulled but did not accept are withheld with their log for `fruitless_us`,
doubling each time, so they do not hold up others. With too many offers, the organisation that has
most loses its oldest.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from hive.protocol.limits.bounded import SharedMap
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, PeerId

_Key = tuple[PeerId, bytes, str]


@dataclass(slots=True)
class _Shelf:
    ids: bytearray = field(default_factory=bytearray)
    refused: dict[Digest, None] = field(default_factory=dict)
    """Logs of which the peer did not take what it was given."""


@dataclass(frozen=True, slots=True)
class _Given:
    chain: Digest
    span_us: int
    until: MonotonicUs


class Offers:
    """The shelves of all peers, bounded."""

    def __init__(self, config: ReconciliationConfig, org_of: Callable[[PeerId], bytes]) -> None:
        self._config = config
        self._org_of = org_of
        self._shelves: SharedMap[_Key, _Shelf] = SharedMap(config.shelves_max, 1)
        self._given: dict[PeerId, dict[bytes, _Given]] = {}
        self.dropped_count = 0

    def lay_out(
        self, peer: PeerId, session: bytes, namespace: str, ids: bytes, now_us: MonotonicUs
    ) -> int:
        """Adds packed ids to a shelf and gives how many lie on it now."""
        key = (peer, session, namespace)
        shelf = self._shelves.get(key) or _Shelf()
        self._shelves.put(self._org_of(peer), key, shelf)
        room = self._config.shelf_ids_max * DIGEST_BYTES - len(shelf.ids)
        if given := self._given.get(peer):
            ids = _without_refused(ids, given, shelf, now_us)
        self.dropped_count += max(0, len(ids) - room) // DIGEST_BYTES
        shelf.ids += ids[:room]
        return len(shelf.ids) // DIGEST_BYTES

    def is_refused(self, peer: PeerId, session: bytes, namespace: str, chain: Digest) -> bool:
        """Whether the peer, in this session, still lacked what it was given of a log."""
        shelf = self._shelves.get((peer, session, namespace))
        return shelf is not None and chain in shelf.refused

    def page(
        self, peer: PeerId, session: bytes, namespace: str, first: int, count: int
    ) -> list[DeltaId]:
        """Ids from a place on; none where the shelf is gone."""
        shelf = self._shelves.get((peer, session, namespace)) or _Shelf()
        run = bytes(shelf.ids[first * DIGEST_BYTES : (first + count) * DIGEST_BYTES])
        return [DeltaId(id) for id in _each(run)]

    def note_given(self, peer: PeerId, id: DeltaId, chain: Digest, now_us: MonotonicUs) -> None:
        """The peer gets this delta: if it lacks it again, it does not want it."""
        given = self._given.setdefault(peer, {})
        known = given.pop(id, None)
        span_us = self._config.fruitless_us
        if known is not None:
            span_us = min(2 * known.span_us, self._config.fruitless_longest_us)
        elif len(given) >= self._config.shelf_ids_max:
            del given[next(iter(given))]
        given[id] = _Given(chain, span_us, MonotonicUs(now_us + span_us))

    def forget(self, peer: PeerId) -> None:
        """Drops what belongs to a peer that is gone."""
        self._given.pop(peer, None)
        for key in [key for key, _ in self._shelves.items() if key[0] == peer]:
            self._shelves.pop(key)


def _without_refused(
    ids: bytes, given: dict[bytes, _Given], shelf: _Shelf, now_us: MonotonicUs
) -> bytes:
    kept = list[bytes]()
    for id in _each(ids):
        known = given.get(id)
        if known is None or now_us >= known.until:
            kept.append(id)
        else:
            shelf.refused[known.chain] = None
    return b"".join(kept)


def _each(ids: bytes) -> list[bytes]:
    return [ids[start : start + DIGEST_BYTES] for start in range(0, len(ids), DIGEST_BYTES)]
