"""Tells a search index where the life cycle differs from what its own entries show.

A search index has only the versions with a body. It hides one that a stored update or a later put
follows, and ends one that an invalidation names. That is right for most memories. `VersionTable`
flags the others, and each query carries the life cycle's decisions about them in its filter.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace

from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.graph.storage.index import GraphIndex
from hive.memory.queries.filters import NO_CORRECTIONS, Corrections, RecallFilter


class CorrectionCache:
    """Keeps the corrections for the present. Those for the past are computed for each query."""

    def __init__(self, index: GraphIndex) -> None:
        self._index, self._table = index, index.versions
        self._families: dict[int, tuple[str, Corrections]] = {}
        self._next_expiry_ms: dict[int, int] = {}
        self._valid_until_ms: float = math.inf
        self._by_namespace: dict[str, Corrections] = {}

    def is_ready(self, filter: RecallFilter, now_ms: int) -> bool:
        """Whether `corrected` would not have to read the index."""
        is_fresh = not self._table.changed and now_ms < self._valid_until_ms
        return is_fresh and not (self._families and _reads_history(filter))

    def corrected(self, filter: RecallFilter, names: Sequence[str], now_ms: int) -> RecallFilter:
        """The filter with the corrections for these namespaces."""
        self._refresh(now_ms)
        if not self._families:
            return filter
        if _reads_history(filter):
            reader = LifeReader(self._index, now_ms, as_of_ms=filter.as_of_ms, hidden=filter.hidden)
            wanted = set(names)
            families = [each for each, (name, _) in self._families.items() if name in wanted]
            found = [self._of(reader, each, ALL)[0] for each in families]
        else:
            found = [self._by_namespace[name] for name in names if name in self._by_namespace]
        return replace(filter, corrections=found[0] if len(found) == 1 else _joined(found))

    def _refresh(self, now_ms: int) -> None:
        changed = self._table.changed
        if now_ms >= self._valid_until_ms:
            changed.update(each for each, at_ms in self._next_expiry_ms.items() if at_ms <= now_ms)
        if not changed:
            return
        reader = LifeReader(self._index, now_ms)
        covered: set[int] = set()  # one family stands for all that share its key
        for family in sorted(changed):
            self._families.pop(family, None)
            self._next_expiry_ms.pop(family, None)
            if family not in covered and self._table.is_flagged(family):
                covered.update(self._table.memory_of(family)[0])
                corrections, expiries = self._of(reader, family)
                self._families[family] = self._table.owner(family)[0], corrections
                if coming := [each for each in expiries if each > now_ms]:
                    self._next_expiry_ms[family] = min(coming)
        changed.clear()
        self._valid_until_ms = min(self._next_expiry_ms.values(), default=math.inf)
        parts: dict[str, list[Corrections]] = {}
        for name, corrections in self._families.values():
            if corrections != NO_CORRECTIONS:
                parts.setdefault(name, []).append(corrections)
        self._by_namespace = {name: _joined(each) for name, each in parts.items()}

    def _of(self, reader: LifeReader, family: int, count: int = 0) -> tuple[Corrections, list[int]]:
        """A family's corrections, and the expiries that will change them."""
        namespace, org = self._table.owner(family)
        life = reader.of_family(family, namespace, count)
        invalidations = reader.invalidations(life, namespace, org)
        stored = [each for each in life.versions if each.has_body]
        ends = (
            (x.id, life.invalidation(x, invalidations)) for x in (stored if count else life.heads)
        )
        heads = {each.id for each in life.heads}
        others = [x for x in stored if not x.has_stored_successor and x.id not in heads]
        return Corrections(
            frozenset(each.id for each in stored if each.is_forgotten),
            frozenset(each.id for each in others),
            frozenset(each.id for each in life.heads if others and each.key_digest),
            frozenset((id, end.until_ms) for id, end in ends if end and end.target != id),
        ), [each.expires_at_ms for each in life.unreplaced]


def _reads_history(filter: RecallFilter) -> bool:
    return filter.as_of_ms is not None or bool(filter.hidden) or filter.include_superseded


def _joined(parts: Iterable[Corrections]) -> Corrections:
    return Corrections(*(frozenset().union(*sets) for sets in zip(*parts, strict=True)))
