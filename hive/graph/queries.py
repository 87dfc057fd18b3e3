"""Traversal, timelines, paths and contradictions.

Each query is a generator whose order depends only on the deltas in scope, so a page costs what it
returns and is the same on every node. A generator raises `WorkLimitReached` when it must stop.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any, Final, NamedTuple, TypeVar

from hive.graph.entities import Entities
from hive.graph.model import Direction, Link
from hive.graph.view import End, View

T = TypeVar("T")

SORT_COUNT: Final = 4_096
CONTRADICTS: Final = "contradicts"
"""The relation by which an author declares a contradiction."""

_NEAR_ENDS: Final[dict[Direction, tuple[End, ...]]] = {
    "out": ("subject",),
    "in": ("object",),
    "both": ("subject", "object"),
}
_REVERSED: Final[dict[Direction, Direction]] = {"out": "in", "in": "out", "both": "both"}


class Step(NamedTuple):
    """A link, followed from the end `near` to the end `far`."""

    link: Link
    near: str
    far: str


class Contradiction(NamedTuple):
    """Links that give one subject and relation different objects at the same time."""

    subject: str
    relation: str
    links: list[Link]


class Graph:
    """The queries over one view."""

    def __init__(self, view: View) -> None:
        self.view = view
        self.entities = Entities(view)

    def traverse(self, start: str, depth: int, direction: Direction) -> Iterator[tuple[Link, int]]:
        """Breadth-first: each link within `depth` hops once, with its distance from the start."""
        frontier, visited, returned = [start], {start}, set[bytes]()
        for distance in range(1, depth + 1):
            following = []
            for step in self._steps(frontier, direction):
                if step.link.id not in returned:
                    returned.add(step.link.id)
                    yield step.link, distance
                for name in self._reached(step) if distance < depth else ():
                    if name not in visited:
                        visited.add(name)
                        following.append(name)
            frontier = following

    def timeline(self, entity: str, direction: Direction) -> Iterator[Link]:
        """An entity's links in order of the start of their intervals."""
        streams = [
            self.view.links_at(end, name, org, by_validity=True)
            for name, org in self._spellings(entity)
            for end in _NEAR_ENDS[direction]
        ]
        merged = heapq.merge(*streams, key=lambda link: (link.valid_from_ms, link))
        for link, _ in groupby(merged):  # a loop is in two streams
            yield link

    def paths(
        self, source: str, target: str, depth: int, direction: Direction
    ) -> Iterator[tuple[Link, ...]]:
        """The paths that repeat no entity, shortest first.

        The search meets in the middle: `toward[k]` maps a name to the steps that begin a walk of
        exactly k links to the target, and a depth-first search from the source finishes on them.
        """
        toward: list[dict[str, list[Step]]] = [{target: []}]

        def extend(
            path: tuple[Link, ...], names: Sequence[str], visited: set[str], left: int
        ) -> Iterator[tuple[Link, ...]]:
            if not left:
                if target in names:
                    yield path
                return
            steps: Iterable[Step]
            if left < len(toward):
                steps = (step for name in names for step in toward[left].get(name, ()))
            else:
                steps = self._steps(names, direction)
            taken: set[Step] = set()
            for step in steps:
                self.view.charge()
                reached = self._reached(step)
                if step not in taken and visited.isdisjoint(reached):
                    taken.add(step)
                    further = visited.union(reached)
                    yield from extend((*path, step.link), reached, further, left - 1)

        for length in range(1, depth + 1):
            if length // 2 == len(toward):
                level: dict[str, list[Step]] = defaultdict(list)
                for back in self._steps(toward[-1], _REVERSED[direction]):
                    for name in self._reached(back):
                        level[name].append(Step(back.link, back.far, back.near))
                if not level:
                    return
                toward.append(level)
            yield from extend((), (source,), {source}, length)

    def contradictions(self, entity: str | None) -> Iterator[Contradiction]:
        """The contradictions about one subject, or about all in order of their names."""
        reported: set[tuple[bytes, ...]] = set()
        for subject, links in self._links_per_subject(entity):
            by_relation: dict[str, list[Link]] = defaultdict(list)
            for link in links:
                by_relation[link.relation].append(link)
            for relation in _sorted(list(by_relation)):
                found = _sorted(by_relation[relation])
                if relation != CONTRADICTS:
                    found = self._conflicting(found)
                ids = tuple(link.id for link in found)
                if ids and ids not in reported:
                    reported.add(ids)
                    yield Contradiction(subject, relation, found)

    def _links_per_subject(self, entity: str | None) -> Iterator[tuple[str, list[Link]]]:
        if entity is not None:
            yield entity, [step.link for step in self._steps([entity], "out")]
            return
        done: set[str] = set()
        for subject, links in groupby(self.view.links_by_subject(), key=lambda link: link.subject):
            if not self.entities.references(subject):
                yield subject, list(links)
                continue
            for name in sorted({name for name, _ in self._spellings(subject)} - done):
                done.add(name)
                yield from self._links_per_subject(name)

    def _conflicting(self, links: Sequence[Link]) -> list[Link]:
        """The links that overlap one with another object: a sweep over their start times."""
        found: list[Link] = []
        ends: dict[frozenset[str], int] = {}
        undisputed: dict[frozenset[str], list[Link]] = defaultdict(list)
        for link in _sorted(links, key=lambda link: link.valid_from_ms):
            start, end = link.valid_from_ms, link.valid_until_ms
            if start == end:
                continue
            # Two objects agree if they share their written or canonical name.
            names = frozenset((link.object, self.entities.canonical(link.origin.org, link.object)))
            self.view.charge(len(undisputed))
            for other in [each for each in undisputed if names.isdisjoint(each)]:
                found += [each for each in undisputed.pop(other) if each.valid_until_ms > start]
            if self._has_rival(ends, names, start):
                found.append(link)
            else:
                undisputed[names].append(link)
            ends[names] = max(end, ends.get(names, end))
        return _sorted(found)

    def _has_rival(self, ends: dict[frozenset[str], int], names: frozenset[str], at: int) -> bool:
        """Whether another object still holds at a time. Drops those that have ended."""
        ended, has_rival = [], False
        for other, end in ends.items():
            self.view.charge()
            if end <= at:
                ended.append(other)
            elif has_rival := names.isdisjoint(other):
                break
        for other in ended:
            del ends[other]
        return has_rival

    def _steps(self, names: Iterable[str], direction: Direction) -> Iterator[Step]:
        """The steps from these names: name by name, outgoing before incoming, oldest first."""
        done: set[tuple[str, str | None]] = set()
        for entity in names:
            for name, org in self._spellings(entity):
                if (name, org) in done or (name, None) in done:
                    continue
                done.add((name, org))
                for end in _NEAR_ENDS[direction]:
                    for link in self.view.links_at(end, name, org):
                        yield Step(link, name, link.object if end == "subject" else link.subject)

    def _spellings(self, name: str) -> Iterator[tuple[str, str | None]]:
        """The name in every organisation's links, and each alias in its own organisation's."""
        yield name, None
        for org in self.entities.references(name):
            yield from ((alias, org) for alias in self.entities.names(org, name) if alias != name)

    def _reached(self, step: Step) -> tuple[str, ...]:
        return self.entities.names(step.link.origin.org, step.far)


def _sorted(items: Sequence[T], key: Callable[[T], Any] = lambda item: item) -> list[T]:
    """A stable sort in short runs. One long sort would hold the GIL, and so stop the event loop."""
    runs = [sorted(items[at : at + SORT_COUNT], key=key) for at in range(0, len(items), SORT_COUNT)]
    return runs[0] if len(runs) == 1 else list(heapq.merge(*runs, key=key))
