"""Counts the links of an answer beyond its page, and those of the whole graph.

Counting reads a sample, in which each organisation has its own quota. The lists take entries from
the organisations in turn. So one that writes many links or relations hides nothing of another.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

from hive.graph.marks import in_turns, stance_of
from hive.graph.model import Direction, Edge, Link, Origin
from hive.graph.query.view import View, WorkLimitReached
from hive.graph.query.walks import NEAR_ENDS, Graph, LinkLookup
from hive.graph.shapes import EntityCount, LinkView, RelationCount, Summary
from hive.graph.summaries.sample import Batch, LinkRow, Quota, Sample
from hive.graph.words import ID, plain_spelling, relation_spelling
from hive.memory.stored_text import INDEX, stored

RELATION_COUNT_MAX: Final = 60
ENTITY_COUNT_MAX: Final = 20
SECOND_LEVEL_STEP_COUNT_MAX: Final = 20_000
DEEP_LINK_COUNT_MAX: Final = 500
"""For a depth above 2: each organisation's quota after the first level, beyond the page."""
CUT_LINK_COUNT_MIN: Final = 50
"""If that quota cannot suffice, the page's size replaces it, but at least this many links."""
EXAMPLES_PER_ORG: Final = 3
ENTITY_QUOTA: Final = Quota(10_000, 30_000)
GRAPH_QUOTA: Final = Quota(150_000, 200_000)
NAMES_PER_STEP: Final = 4
"""Comparing so many spellings takes about as long as one step of a query."""
_FAR_NAME: Final = itemgetter(3)


class _Ranking[K: Hashable]:
    """Counts keys for each organisation."""

    def __init__(self) -> None:
        self._counts: dict[str, Counter[K]] = {}
        self._origins: dict[str, Origin] = {}

    def add(self, key: K, origin: Origin, count: int = 1) -> None:
        if origin.org not in self._counts:
            self._counts[origin.org] = Counter()
            self._origins[origin.org] = origin
        self._counts[origin.org][key] += count

    def top(self, count: int | None = None) -> list[tuple[K, int, Origin]]:
        """Each organisation's most frequent keys in turn, with their totals and one user."""
        candidates = [
            (key, sum(other[key] for other in self._counts.values()), self._origins[org])
            for org, counts in self._counts.items()
            for key, _ in counts.most_common(count)
        ]
        candidates.sort(key=lambda candidate: -candidate[1])
        chosen: dict[K, tuple[K, int, Origin]] = {}
        for candidate in in_turns(candidates, lambda candidate: candidate[2].org):
            chosen.setdefault(candidate[0], candidate)
        return list(chosen.values())[:count]


_Group = tuple[str, str, int]
"""A relation, a direction and a depth. Without an entity the last two are "" and 0."""


class Tally:
    """The counts of the links that were read from a view."""

    def __init__(self, view: View, shown_orgs: Collection[str] = ()) -> None:
        """The `shown_orgs` have links on the page, so they need no examples."""
        self._view = view
        self._shown_orgs = shown_orgs
        self._groups = _Ranking[_Group]()
        self._facts: dict[_Group, set[object]] = defaultdict(set)
        self._link_count = 0
        self.whole_depth = 0
        """The levels of a traversal that ended before its steps ran out."""
        self.examples: dict[str, list[tuple[Link, int]]] = defaultdict(list)
        """The first links of each organisation, with their depths."""
        self._example_count = 0

    def add(self, group: _Group, origin: Origin, count: int, facts: set[Any] | None) -> None:
        """Adds links of one origin. Each of their `facts` counts once under `distinct`."""
        self._groups.add(group, origin, count)
        self._link_count += count
        if facts:
            self._facts[group].update(facts)

    def add_example(self, link: Link, depth: int = 0) -> None:
        if len(examples := self.examples[link.origin.org]) < EXAMPLES_PER_ORG:
            examples.append((link, depth))
            self._example_count += 1

    def add_edge_examples(self, edges: Iterable[Edge]) -> None:
        """Decodes each organisation's first links."""
        by_org: dict[str, list[Edge]] = defaultdict(list)
        for edge in edges:
            if len(own := by_org[edge.origin.org]) < EXAMPLES_PER_ORG:
                own.append(edge)
        first = list(chain.from_iterable(by_org.values()))
        links = self._view.decode(first)
        for edge in first:
            self.add_example(links[edge.id]._replace(via=edge.via))

    def add_examples(self, rows: Sequence[LinkRow], depth: int = 0, via: str = "") -> None:
        """Loads the links of a batch that are among their organisation's first."""
        origins = self._view.index.origins
        absent_count = len(self._view.index.orgs) - len(self._shown_orgs)
        if self._example_count == EXAMPLES_PER_ORG * absent_count:
            return
        wanted: list[int] = []
        orgs = {origins[number].org for number in set(map(itemgetter(1), rows))}
        for org in orgs.difference(self._shown_orgs):
            if missing_count := EXAMPLES_PER_ORG - len(self.examples.get(org, ())):
                own = (row[0] for row in rows if origins[row[1]].org == org)
                wanted += islice(own, missing_count)
        for link in sorted(self._view.links_in(wanted)) if wanted else ():
            self.add_example(link._replace(via=via), depth)

    def relations(self, count: int) -> list[RelationCount]:
        spellings: dict[_Group, list[set[object]]] = defaultdict(list)
        for (relation, direction, depth), facts in self._facts.items():
            spellings[relation_spelling(relation), direction, depth].append(facts)
        found = []
        for group, total, origin in self._groups.top(count):
            relation, direction, depth = group
            entry = RelationCount(
                relation=stored(relation, INDEX),
                count=total,
                org=origin.org,
                org_name=origin.org_name,
            )
            if direction:
                entry["direction"] = direction
                entry["depth"] = depth
            if group in self._facts:
                entry["distinct"] = len(self._facts[group])
                first, *others = spellings[relation_spelling(relation), direction, depth]
                if others:
                    entry["distinct_in_all_spellings"] = len(first.union(*others))
            if self._is_cut(relation, depth):
                entry["at_least"] = True
            found.append(entry)
        return found

    def _is_cut(self, relation: str | None, depth: int = 0) -> bool:
        """Whether links of a relation, or of any relation, may be uncounted."""
        view = self._view
        if view.steps_left < 0 and not 0 < depth <= self.whole_depth:
            return True
        if not isinstance(view, Sample):
            return False
        cut = view.cut_relations
        if depth == 1 and view.is_first_level_cut is False:
            return relation in cut
        # An uncounted link is not followed, so it can hide any relation at the next depth.
        return view.is_org_cut or (bool(cut) if relation is None or depth > 1 else relation in cut)

    def summary(self) -> Summary:
        relations = self.relations(RELATION_COUNT_MAX + 1)
        found = Summary(
            link_count=self._link_count,
            counts_complete=not self._is_cut(None),
            relations=relations[:RELATION_COUNT_MAX],
        )
        if len(relations) > RELATION_COUNT_MAX:
            found["more_relations"] = True
        if isinstance(self._view, Sample) and self._view.at_other_times:
            found["at_other_times"] = len(self._view.at_other_times)
        return found


def as_lower_bounds(summary: Summary) -> Summary:
    """The summary of links that are known to be incomplete."""
    if "relations" not in summary:
        return summary
    relations = [entry | {"at_least": True} for entry in summary["relations"]]
    return summary | {"relations": relations, "counts_complete": False}


def count_around(
    sample: Sample, entity: str, depth: int, direction: Direction, shown: Sequence[LinkView] = ()
) -> Tally:
    """Counts the links within `depth` hops of an entity.

    Three hops can reach much of a graph, so there it stops after as many as the page has `shown`.
    The total is then a lower bound anyway, so the second hop gets only a small quota.
    """
    walk = _CountingWalk(sample, entity, direction, shown)
    with suppress(WorkLimitReached):  # the tally then says that it is incomplete
        for distance in range(1, depth + 1):
            walk.count_level(distance, is_last=distance == depth)
            walk.tally.whole_depth = distance
            if depth > 2 and distance == 1:
                sample.limit_later_levels(walk.second_level_quota())
            elif depth > 2 and sample.is_org_cut:
                break
            sample.steps_left = min(sample.steps_left, SECOND_LEVEL_STEP_COUNT_MAX)
    return walk.tally


class _CountingWalk:
    """Makes the lookups of `Graph.hops_within` in a sample, and counts their rows by the batch."""

    def __init__(
        self, sample: Sample, start: str, direction: Direction, shown: Sequence[LinkView]
    ) -> None:
        self.tally = Tally(sample, {link["org"] for link in shown})
        self._sample = sample
        self._graph = Graph(sample)
        self._direction = direction
        self._shown_count = len(shown)
        self._frontier = [start]
        self._reached: list[str] = []
        """The names that this level has led to, in order and with repeats."""
        self._expanded: set[str] = set()
        self._counted: set[int] = set()
        self._far_names: dict[tuple[int, str, bool], list[str]] = defaultdict(list)
        """Where this level's links lead, by origin, relation and whether they are outgoing."""

    def count_level(self, distance: int, *, is_last: bool) -> None:
        sample = self._sample
        lookups = self._graph.level(self._frontier, self._expanded, self._direction)
        self._limit_batch(distance)
        try:
            for lookup in lookups:
                for batch in sample.rows_at(lookup.end, lookup.name, lookup.org):
                    aliased = sample.with_namings(map(_FAR_NAME, batch.rows))
                    self._count(batch, lookup, aliased, distance)
                    if not is_last:
                        self._reach(batch.rows, aliased)
                if sample.is_exhausted:
                    break
        except WorkLimitReached:
            self._add_to_tally(distance)
            raise
        self._add_to_tally(distance)
        self._frontier = self._reached
        self._reached = []

    def second_level_quota(self) -> int:
        """Smaller if the level's counts will be lower bounds even with the full quota."""
        quota = self._shown_count + DEEP_LINK_COUNT_MAX
        first = dict.fromkeys(self._frontier[:quota])
        names = [name for name in first if name not in self._expanded]
        if self._sample.has_more_than(quota, NEAR_ENDS[self._direction], names):
            return min(quota, max(self._shown_count, CUT_LINK_COUNT_MIN))
        return quota

    def _limit_batch(self, distance: int) -> None:
        """Beyond the second level, no batch goes further than one link past the page."""
        if distance > 2:
            self._sample.batch_count = self._shown_count + 1 - len(self._counted)

    def _count(self, batch: Batch, lookup: LinkLookup, aliased: set[str], distance: int) -> None:
        end, near, _, via = lookup
        counted = self._counted
        numbers = set(map(itemgetter(0), batch.rows))
        if not numbers.isdisjoint(counted):
            batch = Batch.of([row for row in batch.rows if row[0] not in counted])
        counted |= numbers
        self.tally.add_examples(batch.rows, distance, via)
        is_outgoing = end == "subject"
        for (origin, relation), names in batch.names.items():
            if aliased or (not is_outgoing and near in names):  # a loop counts as outgoing
                canonical = partial(self._graph.entities.canonical, self._org(origin))
                for far in names:
                    name = canonical(far) if far in aliased else far
                    self._far_names[origin, relation, is_outgoing or far == near].append(name)
            else:
                self._far_names[origin, relation, is_outgoing] += names
        self._limit_batch(distance)
        if batch.rows and distance > 2 and len(counted) > self._shown_count:
            self._sample.steps_left = 0

    def _reach(self, rows: Sequence[LinkRow], aliased: set[str]) -> None:
        if not aliased:
            self._reached += map(_FAR_NAME, rows)
            return
        names_of = self._graph.entities.names
        for _, origin, _, far in rows:
            self._reached += names_of(self._org(origin), far) if far in aliased else (far,)

    def _org(self, origin: int) -> str:
        return self._sample.index.origins[origin].org

    def _add_to_tally(self, distance: int) -> None:
        origins = self._sample.index.origins
        for (origin, relation, is_outgoing), names in self._far_names.items():
            self._sample.note_work(1 + len(names) // NAMES_PER_STEP)
            group = (relation, "out" if is_outgoing else "in", distance)
            self.tally.add(group, origins[origin], len(names), set(map(plain_spelling, names)))
        self._far_names.clear()


def count_graph(sample: Sample) -> tuple[Tally, list[EntityCount]]:
    """Counts all links, and finds the names with the most. Names count as they were signed."""
    tally = Tally(sample)
    names = _Ranking[str]()
    counts_pairs = sample.scope.relation is not None
    with suppress(WorkLimitReached):
        for rows, _ in sample.all_rows():
            tally.add_examples(rows)
            for _, number, relation, subject, object in rows:
                origin = sample.index.origins[number]
                pair = {(plain_spelling(subject), plain_spelling(object))} if counts_pairs else None
                tally.add((relation, "", 0), origin, 1, pair)
                for name in _entity_names(subject, relation, object):
                    names.add(name, origin)
    return tally, [
        EntityCount(name=stored(name, INDEX), count=total, org=origin.org, org_name=origin.org_name)
        for name, total, origin in names.top(ENTITY_COUNT_MAX)
    ]


def _entity_names(subject: str, relation: str, object: str) -> Iterable[str]:
    """A link's ends, without ids and the reason of a dispute or confirmation."""
    if stance_of(relation, object) is not None:
        return ()
    return [name for name in dict.fromkeys((subject, object)) if not ID.fullmatch(name)]
