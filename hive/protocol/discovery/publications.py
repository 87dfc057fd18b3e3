"""The schedule on which this node republishes its records.

Only the signer republishes a record, so the records of a departed peer expire. The interval has
jitter, so that nodes started together do not publish together. A record that reached fewer than k
peers is published again whenever the number of contacts has doubled or reached k, so that the first
nodes of a network can be found as it grows.

A newcomer publishes only after its join lookup. With one contact, a publication would ask the whole
network.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.errors import StateError
from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.records import Opened
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import Inception
from hive.wire.randomness import Stream

REPEAT_US: Final = 10 * SECOND_US
"""An early republication is delayed by one to two times this, so a burst of joins causes one."""


@dataclass(frozen=True, slots=True)
class Publication:
    """One of this node's records, and when to republish it."""

    opened: Opened
    due_at: int
    is_scarce: bool
    """Whether fewer than k peers were known when it was published."""
    known_count: int = 0


class Publications:
    """This node's newest record per key and signer, at most `publications_max` in total."""

    def __init__(self, config: DiscoveryConfig, stream: Stream) -> None:
        self._config = config
        self._stream = stream
        self._kept: dict[tuple[bytes, Inception], Publication] = {}
        self._has_scarce = False

    @property
    def deadline(self) -> int | None:
        """When the next republication is due."""
        return min((publication.due_at for publication in self._kept.values()), default=None)

    def is_outdated(self, opened: Opened) -> bool:
        """Whether a newer version is published. Raises `StateError` at `publications_max`."""
        known = self._kept.get((opened.key, opened.record.inception))
        if known is None and len(self._kept) >= self._config.publications_max:
            raise StateError("too many records are published", hint="publications_max")
        return known is not None and opened.rank < known.opened.rank

    def published(self, opened: Opened, now: Now, known_count: int) -> None:
        """Records a publication made with `known_count` contacts, and schedules the next one."""
        due_at = now.monotonic_us + self._config.republish_interval_us + self._jitter_us()
        is_scarce = known_count < self._config.k
        self._has_scarce = self._has_scarce or is_scarce
        slot = opened.key, opened.record.inception
        self._kept[slot] = Publication(opened, due_at, is_scarce, known_count)

    def started(self, opened: Opened, now: Now, known_count: int) -> None:
        """Updates a record's schedule when its lookup starts. The number of contacts may have
        changed while the lookup waited for the join."""
        kept = self._kept.get((opened.key, opened.record.inception))
        if kept is not None and kept.opened is opened and kept.known_count != known_count:
            self.published(opened, now, known_count)

    def _jitter_us(self) -> int:
        return self._stream.below(self._config.republish_jitter_us + 1)

    def contacts_changed(self, now: Now, known_count: int) -> None:
        """Schedules an early republication of the records that were published with fewer than k
        contacts, once the number of contacts has doubled or reached k."""
        if not self._has_scarce:
            return
        self._has_scarce = known_count < self._config.k
        for slot, each in self._kept.items():
            if each.is_scarce and known_count >= min(2 * each.known_count, self._config.k):
                soon = now.monotonic_us + REPEAT_US + self._stream.below(REPEAT_US)
                self._kept[slot] = replace(each, due_at=min(each.due_at, soon), is_scarce=False)

    def withdraw(self, key: bytes, inception: Inception) -> None:
        """Stops republishing a record."""
        self._kept.pop((key, inception), None)

    def due(self, now: Now) -> list[Opened]:
        """Returns the records to republish now, and drops those that have expired."""
        late = [p.opened for p in self._kept.values() if p.due_at <= now.monotonic_us]
        for opened in late:
            if opened.has_ended(now.wall_us):
                self.withdraw(opened.key, opened.record.inception)
        return [opened for opened in late if not opened.has_ended(now.wall_us)]
