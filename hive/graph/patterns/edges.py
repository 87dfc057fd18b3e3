"""The links of some relations in one direction, as far as a query has read them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import chain
from operator import itemgetter
from typing import cast

from hive.graph.patterns.ends import Ends
from hive.graph.patterns.reader import Pair
from hive.graph.patterns.values import Value, common_names
from hive.graph.query.sorting import sorted_in_runs
from hive.graph.query.view import End

type Targets = dict[Value, dict[Value, None]]
"""For each near end, the far ends. The inner dictionaries are ordered sets."""


class Edges:
    """Each name is read once, also if several patterns or joins need it."""

    def __init__(self, ends: Ends, relations: Sequence[str], near: End) -> None:
        self.ends = ends
        self.targets: Targets = {}
        self.has_entities = False
        self._relations = relations
        self._near = near
        self._budget = ends.reader.budget
        self._loaded: set[Value] = set()
        self._all_starts: list[Value] | None = None

    def not_loaded(self, values: Iterable[Value]) -> list[Value]:
        loaded = self._loaded
        return [value for value in values if value not in loaded]

    def load(self, values: Iterable[Value]) -> None:
        """Completes `targets` for every end that meets one of the values."""
        if self._all_starts is not None:
            return
        if not (new := self.not_loaded(values)):
            return
        if len(new) > self._budget.available:  # fail before resolving their aliases
            self._budget.charge(len(new))
        names = cast("list[str]", new)
        if self.ends.values.has_entities:
            names = list(dict.fromkeys(chain.from_iterable(map(common_names, new))))
        self._store(self.ends.reader.pairs(self._relations, self._near, self.ends.signed_as(names)))
        self._loaded.update(new)

    def load_all(self) -> list[Value]:
        """Reads every link, and returns their near ends."""
        if self._all_starts is None:
            self.targets = {}  # the order of earlier reads depends on how they were made
            self._loaded.clear()
            self._store(self.ends.reader.pairs(self._relations, self._near, None))
            self._all_starts = list(self.targets)
        return self._all_starts

    def meeting(self, values: Collection[Value]) -> Collection[Value]:
        """The ends at which a chain continues from these loaded values."""
        if not self.has_entities:
            return values
        return dict.fromkeys(chain.from_iterable(map(self.ends.values.meeting, values)))

    def _store(self, pairs: Sequence[Pair]) -> None:
        names: set[str] = set()
        for batch in self._budget.paced(pairs):
            names.update(map(itemgetter(0), batch), map(itemgetter(1), batch))
        with_others = self.ends.with_other_names(names)
        targets = self.targets
        unresolved: list[Pair] = []
        for batch in self._budget.paced(pairs):
            if with_others:
                unresolved += [x for x in batch if x[0] in with_others or x[1] in with_others]
                batch = [x for x in batch if x[0] not in with_others and x[1] not in with_others]
            for near, far, _ in batch:
                if near in targets:
                    targets[near][far] = None
                else:
                    targets[near] = {far: None}
        if unresolved:
            self._store_resolved(unresolved, with_others)

    def _store_resolved(self, pairs: Sequence[Pair], with_others: set[str]) -> None:
        ends = self.ends
        origins = ends.reader.index.origins
        links = [(near, far, origins[origin].org) for near, far, origin in pairs]
        self.has_entities = True
        for near, far, org in sorted_in_runs(links, self._budget.note_work):
            start = ends.value(org, near) if near in with_others else near
            target = ends.value(org, far) if far in with_others else far
            self.targets.setdefault(start, {})[target] = None
