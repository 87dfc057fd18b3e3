"""Follows a repeated relation, breadth first.

A repetition matches if any chain of an allowed length exists, and a chain may pass an entity twice.
So a search keeps every end until it has the least length, and only new ends from then on.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from itertools import chain, islice
from typing import Final

from hive.graph.patterns.edges import Edges, Targets
from hive.graph.patterns.syntax import Triple
from hive.graph.patterns.values import Value, all_names

LINKS_PER_STEP: Final = 8
"""Passing over so many links in memory takes about as long as one step."""
LEVEL_STEP_COUNT: Final = 3


class Search:
    """The chains of at least one link from one end."""

    def __init__(self, edges: Edges, start: Value, triple: Triple) -> None:
        self._edges = edges
        self._triple = triple
        self.levels: list[Collection[Value]] = [(start,)]
        """By the length of the chain, the ends that it leads to."""
        self.reached: dict[Value, None] = {}
        """The ends of the chains that have an allowed length, nearest first."""

    @property
    def is_finished(self) -> bool:
        return not self.levels[-1] or len(self.levels) - 1 == self._triple.length_max

    def advance(self) -> Collection[Value]:
        """Adds a level, and returns the ends that it adds to `reached`. Load the last one first."""
        edges = self._edges
        budget = edges.ends.reader.budget
        length = len(self.levels)
        starts = self.levels[0] if length == 1 else edges.meeting(self.levels[-1])
        lists = list(filter(None, map(edges.targets.get, starts)))
        budget.charge(LEVEL_STEP_COUNT + sum(map(len, lists)) // LINKS_PER_STEP)
        found = self.reached if length >= self._triple.length_min else {}
        count_before = len(found)
        for targets in lists:
            found.update(targets)
        new = list(islice(reversed(found), len(found) - count_before))
        new.reverse()
        self.levels.append(new)
        budget.charge(len(new))
        return new if found is self.reached else ()

    def chain_to(self, target: Value, length: int) -> list[tuple[Value, Value]]:
        """The near and far end of each link of a chain to an end of the level `length`."""
        edges = self._edges
        links = []
        for level in reversed(range(length)):
            edges.ends.reader.charge(1 + len(self.levels[level]) // LINKS_PER_STEP)
            previous, start = next(
                (value, start)
                for value in self.levels[level]
                for start in (edges.meeting((value,)) if level else (value,))
                if target in edges.targets.get(start, ())
            )
            links.append((start, target))
            target = previous
        return links[::-1]


def closure(
    edges: Edges, starts: Iterable[Value], triple: Triple, goals: Mapping[Value, set[Value]] | None
) -> Targets:
    """The ends that each start reaches. All searches advance together, and share their reads.

    With `goals`, a search stops once it has reached each of its start's names. It empties the sets.
    """
    searches = {start: Search(edges, start, triple) for start in starts if start in edges.targets}
    running = searches
    while running:
        unfinished = {}
        frontier: dict[Value, None] = {}
        for start, search in running.items():
            new = search.advance()
            if goals is not None:
                names = chain.from_iterable(map(all_names, new)) if edges.has_entities else new
                goals[start].difference_update(names)
            if not search.is_finished and (goals is None or goals[start]):
                unfinished[start] = search
                frontier.update(dict.fromkeys(edges.not_loaded(search.levels[-1])))
        edges.load(frontier)
        running = unfinished
    return {start: search.reached for start, search in searches.items()}
