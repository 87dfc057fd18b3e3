"""The memories and links under one grant, in columns in memory.

Whether a record matches depends only on records of its own privacy unit: there are no scores, ranks
or duplicates, and an update replaces its target only within a unit. So removing a unit changes the
matches of no other. A query scans whole columns, however rare its words are.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import numpy as np

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import (
    Body,
    Content,
    LinkBody,
    LinkBodyV2,
    content_of,
    parse_body_untrusted,
    searchable_text,
)
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.policy.grants import AUTHOR, MEMORY, SOURCE, TAG_UNIT
from hive.protocol.aggregates.messages import END_MS, RELATION, TAG, TIME, Query
from hive.search.backend import split_source
from hive.search.storage.catalogue import Integers, Mask, label_hash
from hive.search.text.analysis import analyse_query, terms
from hive.wire.clock import hlc_wall_ms

TERM_COUNT_MAX: Final = 32
_NO_UNIT: Final = 0
_SEVERAL_UNITS: Final = 1
_ERASED, _MEMORY, _LINK, _REMOVAL = range(4)


class _Lists:
    """A list of numbers for each slot, stored flat."""

    def __init__(self, typecode: str) -> None:
        self.values, self.slots = array(typecode), array("I")

    def add(self, slot: int, values: Sequence[int]) -> None:
        self.values.extend(values)
        self.slots.extend([slot] * len(values))

    def containing(self, value: int, slot_count: int) -> Mask:
        found = np.zeros(slot_count, dtype=np.bool_)
        found[np.asarray(self.slots)[np.asarray(self.values) == value]] = True
        return found


class RecordTable:
    """Not thread-safe. Units and labels are 64-bit hashes, which no other record influences."""

    def __init__(self, unit: str) -> None:
        self._unit = unit
        self.erased_count = 0
        self.label_names: dict[int, str] = {}
        self._namespace_numbers: dict[str, int] = {}
        self._rows, self._namespaces, self._roles = array("q"), array("q"), array("b")
        self._stamps_ms, self._created_ms = array("q"), array("q")
        self._units, self._kinds = array("q"), array("q")
        self._terms, self._labels = _Lists("I"), _Lists("q")
        self._keys = array("q")
        self._update_slots, self._update_keys = array("q"), array("q")

    def __len__(self) -> int:
        return len(self._rows)

    def add(self, records: Iterable[tuple[Held, bytes]]) -> None:
        """Adds deltas in row order, each with its author's organisation."""
        for held, org in records:
            if held.state is State.LIVE and held.delta.body:
                try:
                    body = parse_body_untrusted(held.delta.header.kind, held.delta.body)
                except MalformedFrame:
                    continue  # ingress only hashes bodies, so this may be a newer version
                self._add(held, org, body)

    def _add(self, held: Held, org: bytes, body: Body) -> None:
        header, slot, content = held.delta.header, len(self), content_of(body)
        if isinstance(body, LinkBody | LinkBodyV2):
            role, content = _LINK, Content("")
            labels = {label_hash(RELATION, body.relation): body.relation}
        elif content is not None:
            role = _REMOVAL if content.is_removal else _MEMORY
            labels = {label_hash(TAG, tag): tag for tag in content.tags}
        else:
            return
        # An update has authority only within its namespace and organisation.
        scope, numbers = f"{org.hex()}/{header.namespace}", self._namespace_numbers
        key = label_hash(scope, held.delta.id.hex())
        self._rows.append(held.row)
        self._keys.append(key)
        self._namespaces.append(numbers.setdefault(header.namespace, len(numbers)))
        self._roles.append(role)
        self._stamps_ms.append(hlc_wall_ms(header.hlc))
        self._created_ms.append(min(content.created_at_ms or hlc_wall_ms(header.hlc), END_MS - 1))
        self._units.append(key if self._unit == MEMORY else self._unit_of(held.delta, content))
        self._kinds.append(label_hash("kind", content.kind))
        text = searchable_text(body) if content.indexed else ""
        self._terms.add(slot, list(set(terms(text).tolist())))
        self._labels.add(slot, list(labels))
        self.label_names.update(labels)
        if content.supersedes:
            self._update_slots.append(slot)
            self._update_keys.append(label_hash(scope, content.supersedes.hex()))

    def _unit_of(self, delta: Delta, content: Content) -> int:
        if self._unit == AUTHOR:
            names = {delta.header.author.hex()}
        elif self._unit == SOURCE:
            names = {split_source(content.source)[0]} - {""}
        else:
            names = {t for t in content.tags if t.startswith(self._unit.removeprefix(TAG_UNIT))}
        if len(names) == 1:
            return label_hash(TAG, names.pop())  # for a tag unit, also the key of that tag
        return _SEVERAL_UNITS if names else _NO_UNIT

    def erase(self, rows: Iterable[int]) -> None:
        """Removes rows from all results. Unknown rows are ignored."""
        for row in rows:
            slot = bisect_left(self._rows, row)
            if slot < len(self) and self._rows[slot] == row and self._roles[slot] != _ERASED:
                self._roles[slot] = _ERASED
                self.erased_count += 1

    def matches(
        self, query: Query, expired_ms: Mapping[str, int], void_rows: Sequence[int] = ()
    ) -> tuple[Integers, Integers]:
        """The unit and the label of each match. `label_keys` names the public labels.

        `expired_ms` has the namespaces that count, each with its newest expired timestamp.
        `void_rows` count as never written.
        """
        limits = np.array([expired_ms.get(name, END_MS) for name in self._namespace_numbers])
        roles, created_ms = np.array(self._roles), np.array(self._created_ms)
        live = (roles != _ERASED) & (np.array(self._stamps_ms) > limits[np.array(self._namespaces)])
        if void_rows:
            live &= ~np.isin(self._rows, void_rows)
        units, found = self._current(live)
        found &= roles == (_LINK if query.by == RELATION else _MEMORY)
        found &= (units != _NO_UNIT) & (units != _SEVERAL_UNITS)
        found &= (query.edges_ms[0] <= created_ms) & (created_ms < query.edges_ms[-1])
        for term in analyse_query(query.text, TERM_COUNT_MAX).terms:
            found &= self._terms.containing(term, len(self))
        for tag in query.tags:
            found &= self._labels.containing(label_hash(TAG, tag), len(self))
        if query.kinds:
            found &= np.isin(self._kinds, [label_hash("kind", each) for each in query.kinds])
        if query.by not in (TAG, RELATION):
            inner_ms = np.array(query.edges_ms[1:-1] if query.by == TIME else (), dtype=np.int64)
            return units[found], np.searchsorted(inner_ms, created_ms[found], side="right")
        slots, labels = np.array(self._labels.slots), np.array(self._labels.values)
        is_counted = found[slots]
        if query.labels:
            is_counted &= np.isin(labels, label_keys(query))
        elif self._unit.startswith(TAG_UNIT):
            # The threshold hides a unit's own tag, which must not use up its `max_labels`.
            is_counted &= labels != units[slots]
        return units[slots[is_counted]], labels[is_counted]

    def _current(self, live: Mask) -> tuple[Integers, Mask]:
        """Each slot's unit, and the live slots that no update has replaced."""
        units, current = np.array(self._units), live.copy()
        updates, wanted = np.array(self._update_slots), np.array(self._update_keys)
        updates, wanted = updates[live[updates]], wanted[live[updates]]
        if not len(updates):
            return units, current
        keys, slots = np.array(self._keys), np.flatnonzero(live)
        slots = slots[np.argsort(keys[slots])]
        targets = slots[np.searchsorted(keys[slots], wanted) % len(slots)]
        is_linked = (keys[targets] == wanted) & (np.array(self._roles)[targets] != _LINK)
        if self._unit == MEMORY:  # all versions get the key of the oldest one that any names
            units[updates] = wanted
            oldest = np.arange(len(units))
            oldest[updates[is_linked]] = targets[is_linked]
            for _ in range(len(updates).bit_length()):
                oldest[updates] = oldest[oldest[updates]]
            units = units[oldest]
        is_linked &= (units[updates] == units[targets]) | (units[updates] == _NO_UNIT)
        current[targets[is_linked]] = False
        return units, current


def label_keys(query: Query) -> list[int]:
    """What stands for each of `query.public_labels` in `RecordTable.matches`."""
    if query.by in (TAG, RELATION):
        return [label_hash(query.by, each) for each in query.labels]
    return list(range(len(query.public_labels)))
