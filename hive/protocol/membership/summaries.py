"""Summaries of a cell or cluster (counts, digest, interests), exchanged in the ring above it."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.membership.ring_messages import TOKENS_MAX, InterestTold, Outline
from hive.protocol.state.place import Level, Place
from hive.wire.ids import Digest, PeerId

OUTLINES_MAX: Final = 4_096
"""Summaries kept per level, up to about 700 B each."""
SENDS_TO_NEW_MEMBER: Final = 3
"""How often a summary is sent to a new ring member. The member accepts it only from a
representative, and may not know the representatives the first time.
"""
INTERESTS_MAX: Final = 512
"""Members whose interests are kept."""


@dataclass(frozen=True, slots=True)
class ReceivedOutline:
    """A received summary, with its sender and arrival time."""

    outline: Outline
    teller: PeerId
    at_us: int


@dataclass(slots=True)
class SentOutline:
    """The summary last sent for this node's group, and how often each peer was sent it."""

    outline: Outline
    at_us: int
    peers: dict[PeerId, int]

    def is_due(self, newest: Outline, now_us: int, interval_us: int, repeat_us: int) -> bool:
        """Whether to send to all again: after `interval_us` if changed, else after `repeat_us`."""
        return now_us - self.at_us >= (repeat_us if newest == self.outline else interval_us)


class GroupSummaries:
    """The summaries received from other groups, and the interests of this cell's members."""

    __slots__ = (
        "_interests",
        "_received",
    )

    def __init__(self) -> None:
        self._received: dict[Level, BoundedMap[Place, ReceivedOutline]] = {
            Level.CLUSTER: BoundedMap(OUTLINES_MAX),
            Level.REGION: BoundedMap(OUTLINES_MAX),
        }
        self._interests: BoundedMap[PeerId, InterestTold] = BoundedMap(INTERESTS_MAX)

    def store(self, place: Place, told: ReceivedOutline) -> bool:
        """Stores a group's latest summary. Returns whether it changed."""
        level = Level(told.outline.level)
        before = self.of(level, place)
        self._received[level].put(group_of(level, place), told)
        return before is None or before.outline != told.outline

    def of(self, level: Level, place: Place) -> ReceivedOutline | None:
        """The stored summary of a cell (level `CLUSTER`) or of a cluster (level `REGION`)."""
        return self._received[level].get(group_of(level, place))

    def all_of(self, level: Level) -> list[tuple[Place, ReceivedOutline]]:
        """All stored summaries at `level`, sorted by place."""
        return sorted(self._received[level].items(), key=lambda item: item[0])

    def set_interests(self, member: PeerId, wanted: InterestTold) -> bool:
        """Stores the interests of a cell member or of this node. Returns whether they changed."""
        is_news = self._interests.get(member) != wanted
        self._interests.put(member, wanted)
        return is_news

    def forget(self, member: PeerId) -> None:
        """Drops the interests of a member that was removed."""
        self._interests.pop(member)

    def outline_of_cell(self, live_count: int, root: Digest) -> Outline:
        """Builds the summary of this node's cell."""
        wants_all, tokens = self._cell_interests()
        return Outline(int(Level.CLUSTER), live_count, 1, root, wants_all, tokens)

    def outline_of_cluster(self, own_cell: Outline, cluster: Place) -> Outline:
        """Builds the cluster's summary from this cell's and those received from the other cells."""
        told = [
            outline.outline
            for place, outline in self.all_of(Level.CLUSTER)
            if place.shares_cluster(cluster) and place != cluster
        ]
        cells = [own_cell, *told]
        wants_all, tokens = _union([(cell.wants_all, cell.tokens) for cell in cells])
        root = hashlib.sha256(b"".join(sorted(cell.root for cell in cells))).digest()
        live_count = sum(cell.live_count for cell in cells)
        level = int(Level.REGION)
        return Outline(level, live_count, len(cells), Digest(root), wants_all, tokens)

    def _cell_interests(self) -> tuple[int, tuple[bytes, ...]]:
        return _union([(each.wants_all, each.tokens) for _, each in self._interests.items()])

    def shares_interest(self, level: Level, place: Place) -> bool:
        """Whether a group shares an interest with this cell. True if it has sent no summary."""
        told, (wants_all, tokens) = self.of(level, place), self._cell_interests()
        if told is None or wants_all or told.outline.wants_all:
            return True
        return any(token in tokens for token in told.outline.tokens)


def group_of(level: Level, place: Place) -> Place:
    """The group that `place` belongs to in a ring: its cell, or in the region ring its cluster."""
    return place if level == Level.CLUSTER else Place(place.region, place.cluster)


def _union(parts: Iterable[tuple[int, tuple[bytes, ...]]]) -> tuple[int, tuple[bytes, ...]]:
    parts = list(parts)
    tokens = sorted({token: None for _, each in parts for token in each})
    wants_all = int(any(wants for wants, _ in parts) or len(tokens) > TOKENS_MAX)
    return wants_all, () if wants_all else tuple(tokens)
