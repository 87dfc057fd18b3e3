"""Counts the links of an answer beyond its page, and those of the whole graph.

Counting reads a sample, in which each organisation has its own quota. The lists take entries from
the organisations in turn. So one that writes many links or relations hides nothing of another.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator
from contextlib import suppress
from typing import Final, Generic, NamedTuple, TypeVar

from hive.graph.marks import in_turns, stance_of
from hive.graph.model import Direction, Link, Origin, Scope
from hive.graph.queries import Graph
from hive.graph.shapes import EntityCount, RelationCount, Summary
from hive.graph.view import AFTER_POSITION, End, View, WorkLimitReached
from hive.graph.words import ID, plain_spelling, relation_spelling

K = TypeVar("K", bound=Hashable)

RELATION_COUNT_MAX: Final = 60
ENTITY_COUNT_MAX: Final = 20
OTHER_TIMES_COUNT_MAX: Final = 1_000
SECOND_LEVEL_STEP_COUNT_MAX: Final = 20_000
DEEP_LINK_COUNT_MAX: Final = 500
"""For a depth above 2: each organisation's quota after the first level, beyond the page."""
EXAMPLES_PER_ORG: Final = 3


class Quota(NamedTuple):
    """The most links that are counted for one organisation."""

    per_relation: int
    total: int


ENTITY_QUOTA: Final = Quota(10_000, 30_000)
GRAPH_QUOTA: Final = Quota(150_000, 200_000)


class Sample(View):
    """A view of each organisation's oldest links, up to a quota."""

    def __init__(self, parent: View, scope: Scope, quota: Quota) -> None:
        super().__init__(parent._index, scope, parent.steps_left)
        self.share_index(parent.sharing)
        self._quota = quota
        self._taken: dict[str, Counter[str]] = defaultdict(Counter)
        self._totals = Counter[str]()
        self._within_quota = ""
        """An SQL condition that excludes what has used up its quota."""
        self.cut_relations: set[str] = set()
        self._cut_orgs: set[str] = set()
        self.is_first_level_cut: bool | None = None
        """`is_org_cut` before `limit_later_levels`, or None if that was not called."""
        self.at_other_times: set[bytes] = set()
        """Some of the links that were left out because they do not hold at the scope's time."""

    @property
    def is_org_cut(self) -> bool:
        return bool(self._cut_orgs)

    def links_at(
        self, end: End, name: str, org: str | None, *, by_validity: bool = False
    ) -> Iterator[Link]:
        assert not by_validity
        return self._sample(f"{end} = :name", self._of_org(org), name)

    def all_links(self) -> Iterator[Link]:
        return self._sample("1", "", "")

    def limit_later_levels(self, link_count: int) -> None:
        """Lets each organisation that is within its quota have only so many more links."""
        self.is_first_level_cut = self.is_org_cut
        self._quota = self._quota._replace(total=link_count)
        self._totals.clear()

    def _sample(self, lookup: str, condition: str, name: str) -> Iterator[Link]:
        """Continues with a narrower condition whenever a quota runs out."""
        lookup += f" AND {AFTER_POSITION}"
        values: dict[str, object] = {"name": name, "hlc": 0, "id": b""}
        while len(self._cut_orgs) < len(self._index.orgs):
            self.charge()
            any_time = len(self.at_other_times) < OTHER_TIMES_COUNT_MAX
            rows = self._scan(lookup, values, condition + self._within_quota, any_time=any_time)
            for link, holds in rows:
                if not holds:
                    self.at_other_times.add(link.id)
                    if len(self.at_other_times) == OTHER_TIMES_COUNT_MAX:
                        break
                elif self._take(link):
                    self.charge()
                    yield link
                else:
                    break
            else:
                return
            values |= {"hlc": link.hlc, "id": link.id}

    def _take(self, link: Link) -> bool:
        org = link.origin.org
        if self._totals[org] == self._quota.total:
            self._cut_orgs.add(org)
            self._within_quota += f" AND l.org != {self._index.orgs[org]}"
            return False
        if self._taken[org][link.relation] == self._quota.per_relation:
            self.cut_relations.add(link.relation)
            name = f"cut_{len(self._values)}"
            self._values[name] = link.relation
            self._within_quota += f" AND (l.org, relation) != ({self._index.orgs[org]}, :{name})"
            return False
        self._taken[org][link.relation] += 1
        self._totals[org] += 1
        return True


class _Ranking(Generic[K]):
    """Counts keys for each organisation."""

    def __init__(self) -> None:
        self._counts: dict[str, Counter[K]] = {}
        self._origins: dict[str, Origin] = {}

    def add(self, key: K, origin: Origin) -> None:
        if origin.org not in self._counts:
            self._counts[origin.org] = Counter()
            self._origins[origin.org] = origin
        self._counts[origin.org][key] += 1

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

    def __init__(self, view: View) -> None:
        self._view = view
        self._groups = _Ranking[_Group]()
        self._facts: dict[_Group, set[object]] = defaultdict(set)
        self._link_count = 0
        self.whole_depth = 0
        """The levels of a traversal that ended before its steps ran out."""
        self.examples: dict[str, list[tuple[Link, int]]] = defaultdict(list)
        """The first links of each organisation, with their depths."""

    def add(
        self,
        link: Link,
        direction: str = "",
        depth: int = 0,
        fact: object = None,
        relation: str = "",
    ) -> None:
        """Links with an equal `fact` count once under `distinct`. `relation` replaces its own."""
        group = (relation or link.relation, direction, depth)
        self._groups.add(group, link.origin)
        self._link_count += 1
        if fact is not None:
            self._facts[group].add(fact)
        if len(examples := self.examples[link.origin.org]) < EXAMPLES_PER_ORG:
            examples.append((link, depth))

    def relations(self, count: int) -> list[RelationCount]:
        spellings: dict[_Group, list[set[object]]] = defaultdict(list)
        for (relation, direction, depth), facts in self._facts.items():
            spellings[relation_spelling(relation), direction, depth].append(facts)
        found = []
        for group, total, origin in self._groups.top(count):
            relation, direction, depth = group
            entry = RelationCount(
                relation=relation, count=total, org=origin.org, org_name=origin.org_name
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
    sample: Sample, entity: str, depth: int, direction: Direction, shown_count: int = 0
) -> Tally:
    """Counts the links within `depth` hops of an entity.

    Three hops can reach much of a graph, so there it stops after the `shown_count` of the page.
    The total is then a lower bound anyway, so the second hop gets only a small quota.
    """
    graph = Graph(sample)
    tally = Tally(sample)

    def end_level() -> None:
        tally.whole_depth += 1
        if depth > 2 and tally.whole_depth == 1:
            sample.limit_later_levels(shown_count + DEEP_LINK_COUNT_MAX)
        elif depth > 2 and sample.is_org_cut:
            sample.steps_left = 0
        sample.steps_left = min(sample.steps_left, SECOND_LEVEL_STEP_COUNT_MAX)

    with suppress(WorkLimitReached):  # the tally then says that it is incomplete
        steps = graph.walk(entity, depth, direction, end_level)
        for number, ((link, near, far), distance) in enumerate(steps, 1):
            reached = plain_spelling(graph.entities.canonical(link.origin.org, far))
            tally.add(link, "out" if near == link.subject else "in", distance, reached)
            if distance > 2 and number > shown_count:
                sample.steps_left = 0
    return tally


def count_graph(sample: Sample) -> tuple[Tally, list[EntityCount]]:
    """Counts all links, and finds the names with the most. Names count as they were signed."""
    tally = Tally(sample)
    names = _Ranking[str]()
    with suppress(WorkLimitReached):
        for link in sample.all_links():
            tally.add(link, fact=None if sample.scope.relation is None else _ends(link))
            for name in _entity_names(link):
                names.add(name, link.origin)
    return tally, [
        EntityCount(name=name, count=total, org=origin.org, org_name=origin.org_name)
        for name, total, origin in names.top(ENTITY_COUNT_MAX)
    ]


def _ends(link: Link) -> tuple[str, str]:
    return plain_spelling(link.subject), plain_spelling(link.object)


def _entity_names(link: Link) -> Iterable[str]:
    """Its ends, without ids and the reason of a dispute or confirmation."""
    if stance_of(link.relation, link.object) is not None:
        return ()
    return [name for name in dict.fromkeys((link.subject, link.object)) if not ID.fullmatch(name)]
