"""Group summaries (counts, digest, interests), sent upward by the first super-peer."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.membership.place import Level, Place
from hive.protocol.membership.ring_messages import TOKENS_MAX, InterestTold, Outline
from hive.wire.ids import Digest, PeerId

OUTLINES_MAX: Final = 4_096
"""Outlines remembered, some 700 B each at most."""
TELLINGS: Final = 3
"""Times that who is new in a ring is told an outline, one look after the other: it may not know yet
who speaks for the group, and believes nobody else."""
TELLERS_MAX: Final = 512
"""Members whose interest is remembered."""


@dataclass(frozen=True, slots=True)
class Told:
    """An outline, by whom, and when it was heard."""

    outline: Outline
    teller: PeerId
    at_us: int


@dataclass(slots=True)
class Said:
    """The outline of our own group that its ring was told last, and whom how often."""

    outline: Outline
    at_us: int
    peers: dict[PeerId, int]

    def is_old(self, newest: Outline, now_us: int, interval_us: int, repeat_us: int) -> bool:
        """Whether all are told again: after one wait where it changed, after the other anyway."""
        return now_us - self.at_us >= (repeat_us if newest == self.outline else interval_us)


class GroupSummaries:
    """What was told of other groups, and what our own group wants."""

    __slots__ = (
        "_told",
        "_wants",
    )

    def __init__(self) -> None:
        self._told: dict[Level, BoundedMap[Place, Told]] = {
            Level.CLUSTER: BoundedMap(OUTLINES_MAX),
            Level.REGION: BoundedMap(OUTLINES_MAX),
        }
        self._wants: BoundedMap[PeerId, InterestTold] = BoundedMap(TELLERS_MAX)

    def hear(self, place: Place, told: Told) -> bool:
        """Keeps the newest that a speaker says of its own group; whether it is news."""
        level = Level(told.outline.level)
        before = self.of(level, place)
        self._told[level].put(group_of(level, place), told)
        return before is None or before.outline != told.outline

    def of(self, level: Level, place: Place) -> Told | None:
        """What was told of a cell (`CLUSTER`: in its cluster) or of a cluster (`REGION`)."""
        return self._told[level].get(group_of(level, place))

    def all_of(self, level: Level) -> list[tuple[Place, Told]]:
        """Everything told at a level, by place."""
        return sorted(self._told[level].items(), key=lambda item: item[0])

    def want(self, member: PeerId, wanted: InterestTold) -> bool:
        """A member of our cell, or we, say what is wanted; whether it is news."""
        is_news = self._wants.get(member) != wanted
        self._wants.put(member, wanted)
        return is_news

    def forget(self, member: PeerId) -> None:
        """The member is gone; what it wanted is wanted no more."""
        self._wants.pop(member)

    def outline_of_cell(self, live_count: int, root: Digest) -> Outline:
        """What we tell of our cell."""
        wants_all, tokens = self._wanted()
        return Outline(int(Level.CLUSTER), live_count, 1, root, wants_all, tokens)

    def outline_of_cluster(self, own_cell: Outline, cluster: Place) -> Outline:
        """What we tell of our cluster: our cell and what the other cells told."""
        told = [
            outline.outline
            for place, outline in self.all_of(Level.CLUSTER)
            if place.shares_cluster(cluster) and place != cluster
        ]
        cells = [own_cell, *told]
        wants_all, tokens = _united([(cell.wants_all, cell.tokens) for cell in cells])
        root = hashlib.sha256(b"".join(sorted(cell.root for cell in cells))).digest()
        live_count = sum(cell.live_count for cell in cells)
        level = int(Level.REGION)
        return Outline(level, live_count, len(cells), Digest(root), wants_all, tokens)

    def _wanted(self) -> tuple[int, tuple[bytes, ...]]:
        return _united([(each.wants_all, each.tokens) for _, each in self._wants.items()])

    def is_kindred(self, level: Level, place: Place) -> bool:
        """Whether a group wants something that our cell does; whoever told nothing may."""
        told, (wants_all, tokens) = self.of(level, place), self._wanted()
        if told is None or wants_all or told.outline.wants_all:
            return True
        return any(token in tokens for token in told.outline.tokens)


def group_of(level: Level, place: Place) -> Place:
    """What a place brings into a ring: its cell into that of a cluster, else its whole cluster."""
    return place if level == Level.CLUSTER else Place(place.region, place.cluster)


def _united(parts: Iterable[tuple[int, tuple[bytes, ...]]]) -> tuple[int, tuple[bytes, ...]]:
    parts = list(parts)
    tokens = sorted({token: None for _, each in parts for token in each})
    wants_all = int(any(wants for wants, _ in parts) or len(tokens) > TOKENS_MAX)
    return wants_all, () if wants_all else tuple(tokens)
