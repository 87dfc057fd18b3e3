"""Tells a search index where the life cycle differs from what its own entries show.

A search index has only the versions with a body. It hides one that a stored update or a later put
follows, and ends one that an invalidation names. That is right for most memories. `VersionTable`
flags the others, and each query carries the life cycle's decisions about them in its filter.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.graph.storage.index import GraphIndex
from hive.memory.queries.filters import NO_CORRECTIONS, Corrections, RecallFilter
from hive.wire.clock import hlc_wall_ms


class _Family(NamedTuple):
    """A flagged family's corrections, and the times that can change them."""

    namespace: str
    corrections: Corrections
    expiries_ms: list[int]
    oldest_ms: int
    newest_ms: int
    """Its stored versions and invalidations were signed between these two times."""


class CorrectionCache:
    """Keeps the corrections for the present, as they are without a retention period.

    Those for the past, or for a memory that is partly past its retention period, are computed for
    each query. `cutoffs_ms` has the newest write time that is past that period, by namespace.
    """

    def __init__(self, index: GraphIndex) -> None:
        self._index = index
        self._table = index.versions
        self._families: dict[int, _Family] = {}
        self._valid_since_ms = 0
        self._valid_until_ms: float = math.inf
        """The corrections hold between these two expiries."""
        self._by_namespace: dict[str, Corrections] = {}
        self._oldest_ms: dict[str, int] = {}
        """The earliest `oldest_ms` in each namespace."""

    def is_ready(self, filter: RecallFilter, now_ms: int, cutoffs_ms: Mapping[str, int]) -> bool:
        """Whether `corrected` would not have to read the index."""
        if self._table.changed or not self._valid_since_ms <= now_ms < self._valid_until_ms:
            return False
        return not (self._families and (_reads_history(filter) or self._partly_past(cutoffs_ms)))

    def corrected(
        self, filter: RecallFilter, names: Sequence[str], now_ms: int, cutoffs_ms: Mapping[str, int]
    ) -> RecallFilter:
        """The filter with the corrections for these namespaces."""
        self._refresh(now_ms)
        if not self._families:
            return filter
        is_history = _reads_history(filter)
        if (partly_past := self._partly_past(cutoffs_ms)) or is_history:
            reader = LifeReader(
                self._index, now_ms, lambda x: cutoffs_ms.get(x, 0), filter.as_of_ms, filter.hidden
            )
            wanted = set(names)
            found = [
                self._read(reader, number, ALL if is_history else 0).corrections
                if is_history or number in partly_past
                else family.corrections
                for number, family in self._families.items()
                if family.namespace in wanted
            ]
        else:
            found = [self._by_namespace[name] for name in names if name in self._by_namespace]
        return replace(filter, corrections=found[0] if len(found) == 1 else _joined(found))

    def _partly_past(self, cutoffs_ms: Mapping[str, int]) -> set[int]:
        if all(at_ms < self._oldest_ms.get(name, math.inf) for name, at_ms in cutoffs_ms.items()):
            return set()
        return {
            number
            for number, family in self._families.items()
            if family.oldest_ms <= cutoffs_ms.get(family.namespace, -1) < family.newest_ms
        }

    def _refresh(self, now_ms: int) -> None:
        changed, since_ms = self._table.changed, self._valid_since_ms
        if not since_ms <= now_ms < self._valid_until_ms:
            first_ms, last_ms = sorted((since_ms, now_ms))  # the clock may have been set back
            changed.update(
                number
                for number, family in self._families.items()
                if any(first_ms < at_ms <= last_ms for at_ms in family.expiries_ms)
            )
        if not changed:
            return
        reader = LifeReader(self._index, now_ms)
        covered: set[int] = set()  # one family stands for all that share its key
        for number in sorted(changed):
            self._families.pop(number, None)
            if number not in covered and self._table.is_flagged(number):
                covered.update(self._table.memory_of(number)[0])
                self._families[number] = self._read(reader, number)
        changed.clear()
        self._summarise(now_ms)

    def _summarise(self, now_ms: int) -> None:
        expiries = [at_ms for family in self._families.values() for at_ms in family.expiries_ms]
        self._valid_since_ms = max((at_ms for at_ms in expiries if at_ms <= now_ms), default=0)
        self._valid_until_ms = min((x for x in expiries if x > now_ms), default=math.inf)
        self._oldest_ms = {}
        parts: dict[str, list[Corrections]] = {}
        for name, corrections, _, oldest_ms, _ in self._families.values():
            self._oldest_ms[name] = min(oldest_ms, self._oldest_ms.get(name, oldest_ms))
            if corrections != NO_CORRECTIONS:
                parts.setdefault(name, []).append(corrections)
        self._by_namespace = {name: _joined(each) for name, each in parts.items()}

    def _read(self, reader: LifeReader, family: int, count: int = 0) -> _Family:
        namespace, org = self._table.owner(family)
        life = reader.of_family(family, namespace, count)
        invalidations = reader.invalidations(life, namespace, org)
        stored = [each for each in life.versions if each.has_body]
        ends = (
            (x.id, life.invalidation(x, invalidations)) for x in (stored if count else life.heads)
        )
        heads = {each.id for each in life.heads}
        others = [x for x in stored if not x.has_stored_successor and x.id not in heads]
        corrections = Corrections(
            frozenset(each.id for each in stored if each.is_forgotten),
            frozenset(each.id for each in others),
            frozenset(each.id for each in life.heads if others and each.key_digest),
            frozenset((id, end.until_ms) for id, end in ends if end and end.target != id),
        )
        expiries = [version.expires_at_ms for version in stored if version.expires_at_ms]
        times = [version.signed_ms for version in stored]
        times += (hlc_wall_ms(invalidation.hlc) for invalidation in invalidations)
        return _Family(namespace, corrections, expiries, min(times, default=0), max([0, *times]))


def _reads_history(filter: RecallFilter) -> bool:
    return filter.as_of_ms is not None or bool(filter.hidden) or filter.include_superseded


def _joined(parts: Iterable[Corrections]) -> Corrections:
    return Corrections(*(frozenset().union(*sets) for sets in zip(*parts, strict=True)))
