"""Traversal, timelines, paths and contradictions.

Each query is a generator whose order depends only on the deltas in scope, so a page costs what it
returns and is the same on every node. A generator raises `WorkLimitReached` when it must stop.

Traversals, timelines and paths walk hops, which are ids and the names that they lead to. The search
for contradictions compares edges, and reads intervals only where two could conflict. The pager
decodes the links of a page afterwards.

Between two links, a traversal or path also *crosses* to names that differ only in case or accents.
An as-of query does not, because its digest must be the same in every release.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from itertools import chain, groupby
from typing import Any, Final, NamedTuple, TypeVar

from hive.graph.marks import CONTRADICTS, MarkKind, in_turns, stance_of
from hive.graph.model import Direction, Edge, Hop, Intervals
from hive.graph.query.entities import Entities
from hive.graph.query.sorting import sorted_in_runs
from hive.graph.query.view import SPELLINGS_PER_ORG, End, NameUse, View
from hive.graph.words import corrected_terms, key_of, likeness, spelling, split_name

T = TypeVar("T")

NAMESAKES_PER_ORG: Final = 32
"""The names that are compared with an unknown one, for each of its words."""
NAMES_PER_CORRECTION: Final = 8
DISTANT_NAME_COUNT_MAX: Final = 6
ISLAND_SEARCH_STEP_COUNT: Final = 1_000
"""After so many steps, a search for paths checks whether one end is on a small island."""
ISLAND_STEP_COUNT_MIN: Final = 250

NEAR_ENDS: Final[dict[Direction, tuple[End, ...]]] = {
    "out": ("subject",),
    "in": ("object",),
    "both": ("subject", "object"),
}
_REVERSED: Final[dict[Direction, Direction]] = {"out": "in", "in": "out", "both": "both"}


class Step(NamedTuple):
    """A link, followed from the end `near` to the end `far`."""

    hop: Hop
    near: str
    far: str

    def with_via(self, via: str) -> Step:
        return self._replace(hop=self.hop._replace(via=via)) if via else self


class LinkLookup(NamedTuple):
    """The arguments of `View.hops_at`."""

    end: End
    name: str
    org: str | None
    via: str


class Conflict(NamedTuple):
    """Links that give one subject and relation different objects at the same time."""

    subject: str
    relation: str
    edges: list[Edge]


class Variant(NamedTuple):
    """Another name that may mean the same entity, and an organisation that uses it."""

    name: str
    via: str
    org: str
    org_name: str


class Trail:
    """What a traversal has passed."""

    def __init__(self) -> None:
        self.expanded: set[str] = set()
        self.returned: set[bytes] = set()
        self.last_hops: list[Hop] = []
        """Those at its greatest depth."""


class Graph:
    """The queries over one view."""

    def __init__(self, view: View) -> None:
        self.view = view
        self.entities = Entities(view)
        self._followed: dict[str, dict[str, str]] = {}
        self._case_variants: dict[str, list[str]] = {}

    def variants(self, name: str) -> list[Variant]:
        """The other spellings of a name, and the aliases that any organisation has for them."""
        found = [
            Variant(each, "spelling", by.org, by.org_name)
            for each, _, by in self.view.spellings(name)
        ]
        for each in dict.fromkeys((name, *(variant.name for variant in found))):
            if self.entities.references(each):
                orgs = {one.origin.org: one.origin.org_name for one in self.view.namings(each)}
                for org, org_name in sorted(orgs.items()):
                    others = [alias for alias in self.entities.names(org, each) if alias != each]
                    found += [
                        Variant(x, "alias", org, org_name) for x in others[:SPELLINGS_PER_ORG]
                    ]
        unique: dict[str, Variant] = {}
        for variant in in_turns(found, lambda variant: variant.org):
            unique.setdefault(variant.name, variant)
        return [variant for variant in unique.values() if variant.name != name]

    def similar(self, name: str, variants: Iterable[Variant], *, by_words: bool) -> list[Variant]:
        """Names that `follow` does not join: with other accents, or with words in common.

        A closer name, such as one of the `variants`, displaces only its own organisation's names.
        """
        uses = self.view.accented(name)
        if by_words:
            answered = {variant.org for variant in variants} | {origin.org for *_, origin in uses}
            uses += self._sharing_words(name, answered)
        found = [
            Variant(other, "similar", origin.org, origin.org_name) for other, _, origin in uses
        ]
        return in_turns(found, lambda variant: variant.org)

    def _sharing_words(self, name: str, answered: set[str]) -> list[NameUse]:
        """The names with all of its words or, if it is unknown, with one that may be misspelt.

        The closest are first. Those of the `answered` organisations are left out.
        """

        def closest(uses: Iterable[NameUse], excluded_orgs: set[str]) -> list[NameUse]:
            others = {use for use in uses if use[0] != name and use[2].org not in excluded_orgs}
            return sorted(others, key=lambda use: (-likeness(use[0], name), use))

        view = self.view
        if not (keys := [key_of(word.stem) for word in split_name(name)]):
            return []
        with_all = closest(view.names_with_terms(keys, NAMESAKES_PER_ORG), answered)
        if view.is_used(name):
            return with_all
        distant = view.names_with_any_term(keys, NAMESAKES_PER_ORG)
        distant += view.names_with_any_term(corrected_terms(name), NAMES_PER_CORRECTION)
        with_one = closest(distant, answered | {origin.org for *_, origin in with_all})
        return with_all + in_turns(with_one, lambda use: use[2].org)[:DISTANT_NAME_COUNT_MAX]

    def uncrossed(self, names: Sequence[str]) -> Iterator[Variant]:
        """The spellings of these names at which only an as-of query does not continue."""
        known = set(names)
        for name in names:
            for other, _, origin in self.view.case_variants(name):
                if other not in known and other not in self.followed(name):
                    known.add(other)
                    via = "spelling" if spelling(other) == spelling(name) else "similar"
                    yield Variant(other, via, origin.org, origin.org_name)

    def followed(self, name: str) -> dict[str, str]:
        """The names whose links count as this name's in every organisation, each with why."""
        if name not in self._followed:
            ids = (each.id.hex() for each in self.view.versions(name))
            found = {id: "version" for id in ids if id != name}
            if self.view.scope.follow:
                found |= {each.name: each.via for each in self.variants(name)}
            self.view.charge(len(found))
            self._followed[name] = found
        return self._followed[name]

    def hops_within(
        self, start: str, depth: int, direction: Direction, trail: Trail | None = None
    ) -> Iterator[tuple[Hop, int]]:
        """Breadth-first: each link within `depth` hops once, with its distance from the start."""
        frontier = [start]
        trail = trail or Trail()
        returned = trail.returned
        for distance in range(1, depth + 1):
            if not frontier:
                return
            reached: list[str] = []
            for lookup in self.level(frontier, trail.expanded, direction):
                for hop in self.view.hops_at(*lookup):
                    if hop.id not in returned:
                        returned.add(hop.id)
                        yield hop, distance
                    if distance < depth:
                        reached += self.entities.names(hop.org, hop.far)
                    else:
                        trail.last_hops.append(hop)
            frontier = reached

    def edges_around(self, entity: str, direction: Direction) -> Iterator[Edge]:
        """The links of a traversal of depth 1, for a query that compares their names."""
        returned: set[int] = set()
        for lookup in self._lookups([entity], direction):
            for edge in self.view.edges_at(*lookup):
                if edge.row not in returned:
                    returned.add(edge.row)
                    yield edge

    def level(
        self, reached: Iterable[str], expanded: set[str], direction: Direction
    ) -> Iterator[LinkLookup]:
        """The lookups of one level of a traversal: those of the names not `expanded` before.

        It adds each name there when its turn comes, because most queries end after a few.
        """
        frontier: list[str] = []

        def expand() -> Iterator[str]:
            for name in reached:
                if name not in expanded:
                    expanded.add(name)
                    frontier.append(name)
                    yield name

        is_first = not expanded
        yield from self._lookups(expand(), direction)
        if not is_first:
            for lookup in self._lookups(self._crossed(frontier, expanded), direction):
                yield lookup._replace(via="spelling")

    def hops_in_time(self, entity: str, direction: Direction) -> Iterator[Hop]:
        """An entity's links in order of the start of their intervals."""
        streams = [
            self.view.hops_by_validity(end, name, org, via)
            for name, org, via in self._spellings(entity)
            for end in NEAR_ENDS[direction]
        ]
        merged = heapq.merge(*streams, key=lambda dated: (dated[0], dated[1].hlc, dated[1].id))
        for _, same in groupby(merged, key=lambda dated: dated[1].id):  # a loop is in two streams
            yield min((hop for _, hop in same), key=lambda hop: hop.via)

    def island(
        self, source: str, target: str, direction: Direction, steps: int
    ) -> set[bytes] | None:
        """All links that can be reached from one of the two ends, if that takes so few steps.

        Every path between the ends is made of them. The set is empty if none is at the other end.
        The search does not use the query's steps.
        """
        searches = (target, source, _REVERSED[direction]), (source, target, direction)
        for start, other, heading in searches:
            graph = Graph(self.view)  # what it caches must not spare the query any steps
            links = None
            with self.view.trying(steps):
                links = {hop.id for hop, _ in graph.hops_within(start, steps + 1, heading)}
            if links is not None:
                with self.view.trying(self.view.steps_left):
                    last_steps = graph._steps([other], _REVERSED[heading])
                    return links if any(step.hop.id in links for step in last_steps) else set()
                return links
        return None

    def hop_paths(
        self,
        source: str,
        target: str,
        depth: int,
        direction: Direction,
        length_min: int = 1,
        island: set[bytes] | None = None,
    ) -> Iterator[tuple[Hop, ...]]:
        """The paths that repeat no entity, shortest first.

        The search meets in the middle: `toward[k]` maps a name to the steps that begin a walk of
        exactly k links to the target, and a depth-first search from the source finishes on them.
        Once it knows the links of an `island`, it takes no others.
        """
        toward: list[dict[str, list[Step]]] = [{target: []}]

        def extend(
            path: tuple[Hop, ...], names: Sequence[str], visited: set[str], left: int
        ) -> Iterator[tuple[Hop, ...]]:
            also = {x: via for name in names for x, via in self.followed(name).items()}
            also = dict.fromkeys(names, "") | {x: via for x, via in also.items() if x not in names}
            if not left:
                if target not in also and "version" in map(self.followed(target).get, names):
                    also[target] = "version"  # an old version without links is not followed
                if target in also:
                    yield (*path[:-1], path[-1]._replace(via=also[target] or path[-1].via))
                return
            crossed = list(self._crossed(names, visited | {target})) if path else []
            steps: Iterable[Step]
            if left < len(toward):
                steps = (
                    step.with_via(via)
                    for name, via in (also | dict.fromkeys(crossed, "spelling")).items()
                    for step in toward[left].get(name, ())
                )
            else:
                steps = chain(self._steps(names, direction), self._across(crossed, direction))
            taken: set[tuple[bytes, str, str]] = set()
            for step in steps:
                self.view.charge()
                if island is not None and step.hop.id not in island:
                    continue
                reached = self._reached(step)
                key = step.hop.id, step.near, step.far
                is_loop = step.near in crossed and step.near in reached
                if visited.isdisjoint(reached) and not is_loop and key not in taken:
                    taken.add(key)
                    further = visited.union(reached, also, {step.near}.intersection(crossed))
                    yield from extend((*path, step.hop), reached, further, left - 1)

        steps_at_start = self.view.steps_left
        for length in range(1, depth + 1):
            used = steps_at_start - self.view.steps_left
            if island is None and used >= ISLAND_SEARCH_STEP_COUNT:
                allowed = max(used // 4, ISLAND_STEP_COUNT_MIN)
                if (island := self.island(source, target, direction, allowed)) == set():
                    return
            if length // 2 == len(toward):
                level: dict[str, list[Step]] = defaultdict(list)
                ends = [*toward[-1], *self._crossed(toward[-1] if len(toward) > 1 else (), ())]
                for back in self._steps(ends, _REVERSED[direction]):
                    if island is None or back.hop.id in island:
                        for name in self._reached(back):
                            level[name].append(Step(back.hop, back.far, back.near))
                if not level:
                    return
                toward.append(level)
            if length >= length_min:
                yield from extend((), (source,), {source}, length)

    def has_chain(self, source: str, target: str, length: int, direction: Direction) -> bool:
        """Whether so many links lead on from the source, with the target at most at their end.

        Like a path, the chain repeats no entity. Every path of that length or more begins with one.
        """

        def extend(names: Sequence[str], visited: set[str], left: int) -> bool:
            passed = visited.union(*map(self.followed, names))
            crossed = list(self._crossed(names, visited | {target})) if left < length else []
            tried: set[tuple[str, ...]] = set()
            for step in chain(self._steps(names, direction), self._across(crossed, direction)):
                reached = self._reached(step)
                is_loop = step.near in crossed and step.near in reached
                if is_loop or reached in tried or not visited.isdisjoint(reached):
                    continue
                tried.add(reached)
                if left == 1:
                    return True
                if target not in reached and extend(reached, passed.union(reached), left - 1):
                    return True
            return False

        return extend((source,), {source}, length)

    def conflicts(self, entity: str | None) -> Iterator[Conflict]:
        """The contradictions about one subject, or about all in order of their names."""
        reported: set[tuple[int, ...]] = set()
        for subject, edges in self._edges_per_subject(entity):
            by_relation = self._contestable(edges)
            intervals = self.view.intervals(chain.from_iterable(by_relation.values()))
            for relation in self._sorted(list(by_relation)):
                found = self._sorted(by_relation[relation])
                if relation != CONTRADICTS:
                    found = self._conflicting(found, intervals)
                rows = tuple(edge.row for edge in found)
                if rows and rows not in reported:
                    reported.add(rows)
                    yield Conflict(subject, relation, found)

    def _edges_per_subject(self, entity: str | None) -> Iterator[tuple[str, Iterable[Edge]]]:
        if entity is not None:
            yield entity, self.edges_around(entity, "out")
            return
        done: set[str] = set()
        for subject, same in groupby(self.view.edges_by_subject(), key=lambda edge: edge.subject):
            if not self.entities.references(subject) and not self.followed(subject):
                yield subject, same
                continue
            for name in sorted({name for name, _, _ in self._spellings(subject)} - done):
                done.add(name)
                yield from self._edges_per_subject(name)

    def _contestable(self, edges: Iterable[Edge]) -> dict[str, list[Edge]]:
        """One subject's links by relation, without the relations that have a single fact."""
        by_relation: dict[str, list[Edge]] = defaultdict(list)
        for edge in edges:
            if stance_of(edge.relation, edge.object) is not MarkKind.CONFIRMATION:
                by_relation[edge.relation].append(edge)
        return {
            relation: same
            for relation, same in by_relation.items()
            if len(same) > 1 or relation == CONTRADICTS
        }

    def _conflicting(self, edges: Sequence[Edge], intervals: Intervals) -> list[Edge]:
        """The links that overlap one with another object: a sweep over their start times."""
        found: list[Edge] = []
        ends: dict[frozenset[str], int] = {}
        undisputed: dict[frozenset[str], list[Edge]] = defaultdict(list)
        for edge in self._sorted(edges, key=lambda edge: intervals[edge.row][0]):
            start, end = intervals[edge.row]
            if start == end:
                continue
            # Two objects agree if they share their written or canonical name.
            names = frozenset((edge.object, self.entities.canonical(edge.origin.org, edge.object)))
            if self.view.scope.follow:
                names = frozenset(map(spelling, (*names, *self.followed(edge.object))))
            self.view.charge(len(undisputed))
            for other in [each for each in undisputed if names.isdisjoint(each)]:
                found += [each for each in undisputed.pop(other) if intervals[each.row][1] > start]
            if self._has_rival(ends, names, start):
                found.append(edge)
            else:
                undisputed[names].append(edge)
            ends[names] = max(end, ends.get(names, end))
        return self._sorted(found)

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
        for lookup in self._lookups(names, direction):
            for hop in self.view.hops_at(*lookup):
                yield Step(hop, lookup.name, hop.far)

    def _lookups(self, names: Iterable[str], direction: Direction) -> Iterator[LinkLookup]:
        done: set[tuple[str, str | None]] = set()
        for entity in names:
            # A name that is done was listed as a version, together with all other versions.
            is_version = (entity, None) in done and not self.view.scope.follow
            for name, org, via in self._spellings(entity, follows=not is_version):
                if (name, org) in done or (name, None) in done:
                    continue
                done.add((name, org))
                for end in NEAR_ENDS[direction]:
                    yield LinkLookup(end, name, org, via)

    def _crossed(self, names: Iterable[str], excluded: Container[str]) -> Iterator[str]:
        """The further names at which a chain continues that has reached these."""
        if self.view.scope.as_of_ms is not None:
            return
        seen = set()
        for name in names:
            if name not in self._case_variants:
                self._case_variants[name] = [
                    other
                    for other, _, origin in self.view.case_variants(name)
                    if not any(self.entities.is_split(origin.org, end) for end in (name, other))
                ]
            for other in self._case_variants[name]:
                if not (other in seen or other in excluded or other in self.followed(name)):
                    seen.add(other)
                    yield other

    def _across(self, crossed: Iterable[str], direction: Direction) -> Iterator[Step]:
        for step in self._steps(crossed, direction):
            yield step.with_via("spelling")

    def _spellings(
        self, name: str, *, follows: bool = True
    ) -> Iterator[tuple[str, str | None, str]]:
        """The name in every organisation's links, each alias in its own, and what is followed."""
        yield name, None, ""
        for org in self.entities.references(name):
            yield from ((x, org, "") for x in self.entities.names(org, name) if x != name)
        if follows:
            yield from ((other, None, via) for other, via in self.followed(name).items())

    def _reached(self, step: Step) -> tuple[str, ...]:
        return self.entities.names(step.hop.org, step.far)

    def _sorted(self, items: Sequence[T], key: Callable[[T], Any] = lambda item: item) -> list[T]:
        return list(sorted_in_runs(items, self.view.note_work, key))
