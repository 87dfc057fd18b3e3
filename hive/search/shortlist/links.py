"""Finds the rows that ranking needs although the question may not match them.

These are the duplicates of a candidate, and the rows that share a rare name with one of the best
(the second hop).
"""

from __future__ import annotations

from collections.abc import Container

import numpy as np

from hive.search.ranking.retrieval import NAME_MENTIONS_MAX, NAME_ROWS_MAX
from hive.search.shortlist.ports import RowSketch
from hive.search.storage.catalogue import Integers, Mask


class Links:
    """The lookups of one query among the `allowed` slots."""

    def __init__(self, sketch: RowSketch, allowed: Mask, asked: Container[int]) -> None:
        """The second hop does not follow the names that the question has `asked` for."""
        self._asked = asked
        self._sketch = sketch
        self._allowed = allowed
        self._slots_by_term: dict[int, Integers] = {}
        self._verdicts: dict[tuple[int, bytes], bool] = {}

    def rare_names(self, names: list[list[int]], orgs: list[bytes]) -> list[list[int]]:
        """For each row and its organisation: those of its names that the second hop can follow."""
        names = list(map(self._followed, names))
        self._slots_with([name for own in names for name in own])
        return [
            [name for name in own if self._is_rare_name(name, org)]
            for own, org in zip(names, orgs, strict=True)
        ]

    def likely(
        self, names: list[list[int]], orgs: list[bytes], fingerprints: list[int]
    ) -> list[int]:
        """`linked` for the names of the likely seeds and the likely candidates, in one lookup."""
        self._slots_with([*(name for own in names for name in self._followed(own)), *fingerprints])
        rare = [name for own in self.rare_names(names, orgs) for name in own]
        # A row whose subject is a name also has that name, so it needs no lookup of its own.
        self._slots_by_term.update((name | 1, self._slots_by_term[name]) for name in rare)
        return self.linked([*rare, *fingerprints])

    def _followed(self, names: list[int]) -> list[int]:
        return [name for name in names if not name & 1 and name not in self._asked]

    def _is_rare_name(self, name: int, org: bytes) -> bool:
        if (name, org) not in self._verdicts:
            self._verdicts[name, org] = self._is_rare(self._slots_by_term[name], org)
        return self._verdicts[name, org]

    def _is_rare(self, slots: Integers, org: bytes) -> bool:
        """Only the organisation's own mentions can make a name too common."""
        sketch = self._sketch
        if len(slots) <= NAME_ROWS_MAX:
            return len(slots) > 1
        sample = slots[:: max(1, len(slots) // (2 * NAME_MENTIONS_MAX))]
        if len(sample) < len(slots) and not self._is_rare(sample, org):
            return False
        own = slots[
            self._allowed.take(slots) & (sketch.orgs.take(slots) == sketch.org_numbers[org])
        ]
        if len(own) > NAME_MENTIONS_MAX:
            return False
        if not sketch.is_complete:  # some of the statements may have been replaced
            return True
        return len(set(sketch.fingerprints.take(own).tolist())) <= NAME_ROWS_MAX

    def linked(self, terms: list[int]) -> list[int]:
        """The rows with one of the terms that the second hop and the lists of duplicates need.

        These are each organisation's earliest, up to the point where a name proves too common.
        """
        sketch = self._sketch
        found = []
        for slots in self._rows_with(list(dict.fromkeys(terms))):
            if len(slots) <= NAME_ROWS_MAX:
                found += sketch.rows_at(slots).tolist()
                continue
            owners = sketch.orgs.take(slots)
            for org in np.flatnonzero(np.bincount(owners)):
                own = slots[owners == org][: NAME_MENTIONS_MAX + 1]
                if len(own) > NAME_ROWS_MAX:
                    prints = sketch.fingerprints.take(own)
                    firsts = np.sort(np.unique(prints, return_index=True)[1])
                    own = own[: firsts[NAME_ROWS_MAX] + 1] if len(firsts) > NAME_ROWS_MAX else own
                found += sketch.rows_at(own).tolist()
            first, last = sketch.fingerprints.take(slots[[0, -1]])
            if first == last:
                found += sketch.rows_at(slots[-1:]).tolist()  # the latest duplicate
        return found

    def _rows_with(self, terms: list[int]) -> list[Integers]:
        return [slots[self._allowed.take(slots)] for slots in self._slots_with(terms) if len(slots)]

    def _slots_with(self, terms: list[int]) -> list[Integers]:
        """The slots with each term, allowed or not. A term of one row links nothing."""
        known = self._slots_by_term
        if missing := [term for term in terms if term not in known]:
            found = self._sketch.postings(missing, len(self._allowed), rows_min=2)
            known.update((term, slots) for term, (slots, _) in zip(missing, found, strict=True))
        return [known[term] for term in terms]
