"""Selects the missing bodies to request from a peer, for deltas that arrived as headers only.

An author can publish any number of headers and withhold their bodies forever. So each scan resumes
where the last one ended, and within a scan the organisations take turns.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Final

from hive.memory.deltas.delta import Delta, Header
from hive.protocol.limits.bounded import in_turn
from hive.protocol.messages import WantDeltas
from hive.protocol.reconciliation.fetcher import Fetcher
from hive.protocol.reconciliation.replica import Replica
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DeltaId, PeerId
from hive.wire.randomness import Stream

LOOKED_AT: Final = 16
"""A scan reads this many times `missing_bodies_max` entries."""


class Bodies:
    """Cycles through the store's missing bodies."""

    def __init__(
        self,
        config: ReconciliationConfig,
        replica: Replica,
        fetcher: Fetcher,
        stream: Stream,
        owner_of: Callable[[Header], bytes],
    ) -> None:
        self._config = config
        self._replica = replica
        self._fetcher = fetcher
        self._stream = stream
        self._reached: DeltaId | None = None
        self.owner_of = owner_of
        """The party that a delta counts against for fairness. By default, its author."""

    def want(self, peer: PeerId, now_us: MonotonicUs) -> WantDeltas | None:
        """A request for missing bodies that this peer was not asked for recently, or None."""
        found = in_turn(self._scan(peer), lambda delta: self.owner_of(delta.header))
        fresh = (one.id for one in found if self._fetcher.try_once(peer + one.id, now_us))
        ids = tuple(islice(fresh, self._config.missing_bodies_max))
        return WantDeltas(ids) if ids else None

    def _scan(self, peer: PeerId) -> list[Delta]:
        """The next page of deltas without bodies that the peer may hold, in random order."""
        reader, count = self._replica.reader, LOOKED_AT * self._config.missing_bodies_max
        page = reader.missing_bodies(count, self._reached)
        if not page and self._reached is not None:
            page = reader.missing_bodies(count)
        self._reached = page[-1] if len(page) == count else None
        held = map(reader.delta, self._stream.sample(page, count))
        return [
            each.delta
            for each in held
            if each is not None and self._replica.admissible(peer, each.delta.header.namespace)
        ]
