"""Which bodies a peer is asked for, of those that did not come with their headers.

Whoever writes headers and gives nobody their bodies leaves gaps that nothing fills, and may have
any number of them. So each look goes on where the last one ended, and in what it finds every
organisation has its turn.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Final

from hive.memory.delta import Delta, Header
from hive.protocol.limits.bounded import in_turn
from hive.protocol.messages import WantDeltas
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.protocol.reconciliation.fetcher import Fetcher
from hive.protocol.reconciliation.replica import Replica
from hive.wire.clock import MonotonicUs
from hive.wire.ids import DeltaId, PeerId
from hive.wire.randomness import Stream

LOOKED_AT: Final = 16
"""How many times as many as are asked for are looked at."""


class Bodies:
    """Goes through what is missing, again and again."""

    def __init__(
        self, config: ReconciliationConfig, replica: Replica, fetcher: Fetcher, stream: Stream
    ) -> None:
        self._config = config
        self._replica = replica
        self._fetcher = fetcher
        self._stream = stream
        self._reached: DeltaId | None = None
        self.owner_of: Callable[[Header], bytes] = lambda header: header.author
        """Whose a delta is, where the composer says it; else each author's own."""

    def want(self, peer: PeerId, now_us: MonotonicUs) -> WantDeltas | None:
        """Asks a peer for some that it was not asked for a short while ago."""
        found = in_turn(self._look(peer), lambda delta: self.owner_of(delta.header))
        fresh = (one.id for one in found if self._fetcher.is_first_time(peer + one.id, now_us))
        ids = tuple(islice(fresh, self._config.missing_bodies_max))
        return WantDeltas(ids) if ids else None

    def _look(self, peer: PeerId) -> list[Delta]:
        """The next that are missing and that the peer may have, in random order."""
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
