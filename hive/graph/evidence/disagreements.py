"""Finds where organisations disagree, and the contradictions that spellings hide.

Both compare links by topic: the subject and the relation, apart from case, spacing and accents.
A link has one topic for each name of its subject. Another organisation's aliases count only with
`follow`.

Two organisations disagree if, at some time, each states an object that the other does not. So
neither two equal lists nor a list and a part of it are a disagreement, although the search for
contradictions reports them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from itertools import chain, combinations
from typing import Final

from hive.graph.evidence.reader import MARKS_PER_ORG, current_stances, reference_ms
from hive.graph.marks import MarkKind, stance_of
from hive.graph.model import Direction, Edge, Origin
from hive.graph.query.paging import Undecoded
from hive.graph.query.results import undecoded
from hive.graph.query.view import View, WorkLimitReached
from hive.graph.query.walks import Graph
from hive.graph.shapes import LinkView
from hive.graph.words import plain_spelling, relation_spelling, spelling

STARTS_PER_ORG: Final = 32
"""A topic is compared at the latest starts of each organisation's intervals."""
HIDDEN_COUNT_MAX: Final = 6

_Topic = tuple[str, str]


class Disagreements:
    """One search. Its first page and the summary of that page share the groups that it found."""

    def __init__(self, wall_ms: int) -> None:
        self._wall_ms = wall_ms
        self.groups: list[list[Edge]] = []
        """The links of each disagreement, those with a dispute first. No link is in two groups."""
        self.is_complete = False

    def run(self, graph: Graph, entity: str | None) -> Iterator[Undecoded[LinkView]]:
        self.groups = []
        self.is_complete = False
        taken: set[bytes] = set()
        with suppress(WorkLimitReached):  # it is raised again after the results
            for group in _contested(graph, entity, reference_ms(graph.view.scope, self._wall_ms)):
                if new := [link for link in dict.fromkeys(group) if link.id not in taken]:
                    taken.update(link.id for link in new)
                    self.groups.append(new)
            self.is_complete = True
        yield from (undecoded(link) for group in self.groups for link in group)
        if not self.is_complete:
            raise WorkLimitReached


def _contested(graph: Graph, entity: str | None, now_ms: int) -> Iterator[list[Edge]]:
    """Reads the links twice, so that it keeps only the topics of several organisations."""
    topics_of = _topic_finder(graph, follow=graph.view.scope.follow)
    targets = graph.view.dispute_targets()
    disputed: dict[bytes, Edge] = {}
    first_orgs: dict[int, str] = {}
    shared: dict[_Topic, list[Edge]] = {}
    for link in _links(graph, entity, with_incoming=True):
        if link.id.hex() in targets and _is_disputed(graph, link, now_ms):
            disputed[link.id] = link
        for topic in topics_of(link):
            if first_orgs.setdefault(hash(topic), link.origin.org) != link.origin.org:
                shared[topic] = []
    for link in _links(graph, entity, with_incoming=True) if shared else ():
        for topic in topics_of(link):
            if topic in shared:
                shared[topic].append(link)
    for link in disputed.values():
        topics = [topic for topic in topics_of(link) if topic in shared]
        rivals = (_disagreeing(graph, shared.pop(topic)) for topic in topics)
        yield [link, *chain.from_iterable(rivals)]
    # Two single values are more likely to be a real conflict than two long lists.
    for links in sorted(shared.values(), key=len):
        yield _disagreeing(graph, links)


def hidden_by_spelling(
    graph: Graph, entity: str | None, between_orgs: bool
) -> list[tuple[str, Origin]]:
    """Examples of subjects and relations whose spellings keep conflicting links apart."""
    spellings: dict[_Topic, list[tuple[str, str]]] = defaultdict(list)
    wider = graph.view.with_scope(replace(graph.view.scope, relation=None))
    found: dict[str, Origin] = {}
    topics_of = _topic_finder(graph, follow=True)

    def spelled_otherwise(link: Edge, topic: _Topic) -> Iterator[Edge]:
        own = (link.subject, link.relation)
        if own not in spellings[topic]:
            spellings[topic].append(own)
        for subject, relation in spellings[topic]:
            if (subject, relation) != own:
                others = wider.edges_at("subject", subject, None)
                same = [other for other in others if other.relation == relation]
                yield from _overlapping(wider, link, same)

    with suppress(WorkLimitReached):  # these are only examples
        for link in _links(graph, entity, with_incoming=False):
            for topic in topics_of(link):
                for other in spelled_otherwise(link, topic):
                    if not between_orgs or link.origin.org != other.origin.org:
                        found |= _separating_names(graph, other, link)
            if len(found) >= HIDDEN_COUNT_MAX:
                break
    return list(found.items())[:HIDDEN_COUNT_MAX]


def _overlapping(view: View, link: Edge, others: Sequence[Edge]) -> Iterator[Edge]:
    """The others that are true at some time at which the link is."""
    intervals = view.intervals([link, *others])
    start_ms, end_ms = intervals[link.row]
    for other in others:
        other_start_ms, other_end_ms = intervals[other.row]
        if max(start_ms, other_start_ms) < min(end_ms, other_end_ms):
            yield other


def _separating_names(graph: Graph, first: Edge, second: Edge) -> dict[str, Origin]:
    """If two overlapping links of a topic conflict, the names that hide it from a search."""
    if _objects(graph, first) & _objects(graph, second):
        return {}
    if first.relation != second.relation:
        return {first.relation: first.origin, second.relation: second.origin}
    follow = graph.view.scope.follow
    subjects = (
        _names(graph, link.origin.org, link.subject, follow=follow) for link in (first, second)
    )
    ours, theirs = (set(map(spelling, names) if follow else names) for names in subjects)
    return {} if ours & theirs else {first.subject: first.origin, second.subject: second.origin}


def _links(graph: Graph, entity: str | None, *, with_incoming: bool) -> Iterator[Edge]:
    """The facts in scope, under every spelling of the entity and of the scope's relation."""
    scope = graph.view.scope
    wider = Graph(graph.view.with_scope(replace(scope, relation=None)))
    links: Iterable[Edge]
    if entity is None:
        links = wider.view.edges_by_subject()
    else:
        links = _links_about(wider, entity, with_incoming=with_incoming)
    wanted = None if scope.relation is None else relation_spelling(scope.relation)
    for link in links:
        is_fact = stance_of(link.relation, link.object) is None
        if is_fact and wanted in (None, relation_spelling(link.relation)):
            yield link


def _links_about(graph: Graph, entity: str, *, with_incoming: bool) -> Iterable[Edge]:
    """An entity's links. Each incoming one brings the other links of its topic."""

    def links_of(name: str, direction: Direction) -> Iterator[Edge]:
        others = (*graph.view.spellings(name), *graph.view.accented(name))
        for spelled in dict.fromkeys([name, *(other for other, _, _ in others)]):
            yield from graph.edges_around(spelled, direction)

    found = {link.id: link for link in links_of(entity, "out")}
    relations_of: dict[str, set[str]] = defaultdict(set)
    for link in links_of(entity, "in") if with_incoming else ():
        relations_of[link.subject].add(relation_spelling(link.relation))
    for subject, relations in relations_of.items():
        for link in links_of(subject, "out"):
            if relation_spelling(link.relation) in relations:
                found.setdefault(link.id, link)
    return found.values()


def _names(graph: Graph, own_org: str, name: str, *, follow: bool) -> list[str]:
    """A name and its canonical form in a link's own organisation, or in every organisation."""
    entities = graph.entities
    if not (references := entities.references(name)):
        return [name]
    orgs = [org for org in references if follow or org == own_org]
    return [name, *(entities.canonical(org, name) for org in orgs)]


def _topic_finder(graph: Graph, *, follow: bool) -> Callable[[Edge], Iterable[_Topic]]:
    """A function for a link's topics. It remembers recent ones, which a hub's links repeat."""

    @lru_cache(maxsize=1_024)
    def topics(org: str, subject: str, relation: str) -> Iterable[_Topic]:
        names = _names(graph, org, subject, follow=follow)
        return {(plain_spelling(name), relation_spelling(relation)): None for name in names}

    return lambda link: topics(link.origin.org, link.subject, link.relation)


def _objects(graph: Graph, link: Edge) -> set[str]:
    names = _names(graph, link.origin.org, link.object, follow=graph.view.scope.follow)
    return set(map(plain_spelling, names))


def _is_disputed(graph: Graph, link: Edge, now_ms: int) -> bool:
    marks = sorted(graph.view.marks([link.id.hex()], now_ms, MARKS_PER_ORG + 1), reverse=True)
    return any(mark.kind == MarkKind.DISPUTE for mark in current_stances(marks))


def _disagreeing(graph: Graph, links: Sequence[Edge]) -> list[Edge]:
    """The links of one topic that take part in a disagreement."""
    intervals = graph.view.intervals(links)
    by_org: dict[str, list[Edge]] = defaultdict(list)
    for link in links:
        by_org[link.origin.org].append(link)
    found: set[bytes] = set()
    for sides in combinations(by_org.values(), 2):
        starts = (sorted({intervals[link.row][0] for link in side}) for side in sides)
        for at_ms in sorted({at_ms for times in starts for at_ms in times[-STARTS_PER_ORG:]}):
            graph.view.charge(sum(map(len, sides)))
            ours, theirs = (
                [link for link in side if intervals[link.row][0] <= at_ms < intervals[link.row][1]]
                for side in sides
            )
            only_ours = _unmatched(graph, ours, theirs)
            only_theirs = _unmatched(graph, theirs, ours)
            if only_ours and only_theirs:
                found.update(only_ours, only_theirs)
    return [link for link in links if link.id in found]


def _unmatched(graph: Graph, links: Sequence[Edge], others: Sequence[Edge]) -> list[bytes]:
    stated = {name for other in others for name in _objects(graph, other)}
    return [link.id for link in links if stated.isdisjoint(_objects(graph, link))]
