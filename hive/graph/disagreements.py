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
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import combinations
from typing import Final

from hive.graph.evidence import MARKS_PER_ORG, current_stances, reference_ms
from hive.graph.marks import MarkKind, stance_of
from hive.graph.model import Direction, Link, Origin
from hive.graph.paging import Item
from hive.graph.queries import Graph
from hive.graph.results import link_item
from hive.graph.shapes import LinkView
from hive.graph.view import WorkLimitReached
from hive.graph.words import plain_spelling, relation_spelling, spelling

STARTS_PER_ORG: Final = 32
"""A topic is compared at the latest starts of each organisation's intervals."""
HIDDEN_COUNT_MAX: Final = 6

_Topic = tuple[str, str]


class Disagreements:
    """One search. Its first page and the summary of that page share the groups that it found."""

    def __init__(self, wall_ms: int) -> None:
        self._wall_ms = wall_ms
        self.groups: list[list[Link]] = []
        """The links of each disagreement, those with a dispute first. No link is in two groups."""
        self.is_complete = False

    def run(self, graph: Graph, entity: str | None) -> Iterator[Item[LinkView]]:
        self.groups = []
        self.is_complete = False
        taken: set[bytes] = set()
        with suppress(WorkLimitReached):  # it is raised again after the results
            for group in _contested(graph, entity, reference_ms(graph.view.scope, self._wall_ms)):
                if new := [link for link in dict.fromkeys(group) if link.id not in taken]:
                    taken.update(link.id for link in new)
                    self.groups.append(new)
            self.is_complete = True
        yield from (link_item(graph, link) for group in self.groups for link in group)
        if not self.is_complete:
            raise WorkLimitReached


def _contested(graph: Graph, entity: str | None, now_ms: int) -> Iterator[list[Link]]:
    """Reads the links twice, so that it keeps only the topics of several organisations."""
    follow = graph.view.scope.follow
    targets = graph.view.dispute_targets()
    disputed: dict[bytes, Link] = {}
    first_orgs: dict[int, str] = {}
    shared: dict[_Topic, list[Link]] = {}
    for link in _links(graph, entity, with_incoming=True):
        if link.id.hex() in targets and _is_disputed(graph, link, now_ms):
            disputed[link.id] = link
        for topic in _topics(graph, link, follow=follow):
            if first_orgs.setdefault(hash(topic), link.origin.org) != link.origin.org:
                shared[topic] = []
    for link in _links(graph, entity, with_incoming=True) if shared else ():
        for topic in _topics(graph, link, follow=follow):
            if topic in shared:
                shared[topic].append(link)
    for link in disputed.values():
        topics = [topic for topic in _topics(graph, link, follow=follow) if topic in shared]
        yield [
            link,
            *(rival for topic in topics for rival in _disagreeing(graph, shared.pop(topic))),
        ]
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

    def spelled_otherwise(link: Link, topic: _Topic) -> Iterator[Link]:
        own = (link.subject, link.relation)
        if own not in spellings[topic]:
            spellings[topic].append(own)
        for subject, relation in spellings[topic]:
            if (subject, relation) != own:
                others = wider.links_at("subject", subject, None)
                yield from (other for other in others if other.relation == relation)

    with suppress(WorkLimitReached):  # these are only examples
        for link in _links(graph, entity, with_incoming=False):
            for topic in _topics(graph, link, follow=True):
                for other in spelled_otherwise(link, topic):
                    if not between_orgs or link.origin.org != other.origin.org:
                        found |= _separating_names(graph, other, link)
            if len(found) >= HIDDEN_COUNT_MAX:
                break
    return list(found.items())[:HIDDEN_COUNT_MAX]


def _separating_names(graph: Graph, first: Link, second: Link) -> dict[str, Origin]:
    """If two links of a topic conflict, the names because of which a search misses that."""
    start_ms = max(first.valid_from_ms, second.valid_from_ms)
    is_overlapping = start_ms < min(first.valid_until_ms, second.valid_until_ms)
    if not is_overlapping or _objects(graph, first) & _objects(graph, second):
        return {}
    if first.relation != second.relation:
        return {first.relation: first.origin, second.relation: second.origin}
    follow = graph.view.scope.follow
    subjects = (_names(graph, link, link.subject, follow=follow) for link in (first, second))
    ours, theirs = (set(map(spelling, names) if follow else names) for names in subjects)
    return {} if ours & theirs else {first.subject: first.origin, second.subject: second.origin}


def _links(graph: Graph, entity: str | None, *, with_incoming: bool) -> Iterator[Link]:
    """The facts in scope, under every spelling of the entity and of the scope's relation."""
    scope = graph.view.scope
    wider = Graph(graph.view.with_scope(replace(scope, relation=None)))
    links: Iterable[Link]
    if entity is None:
        links = wider.view.links_by_subject()
    else:
        links = _links_about(wider, entity, with_incoming=with_incoming)
    wanted = None if scope.relation is None else relation_spelling(scope.relation)
    for link in links:
        is_fact = stance_of(link.relation, link.object) is None
        if is_fact and wanted in (None, relation_spelling(link.relation)):
            yield link


def _links_about(graph: Graph, entity: str, *, with_incoming: bool) -> Iterable[Link]:
    """An entity's links. Each incoming one brings the other links of its topic."""

    def links_of(name: str, direction: Direction) -> Iterator[Link]:
        others = (*graph.view.spellings(name), *graph.view.accented(name))
        for spelled in dict.fromkeys([name, *(other for other, _, _ in others)]):
            yield from graph.links_around(spelled, direction)

    found = {link.id: link for link in links_of(entity, "out")}
    relations_of: dict[str, set[str]] = defaultdict(set)
    for link in links_of(entity, "in") if with_incoming else ():
        relations_of[link.subject].add(relation_spelling(link.relation))
    for subject, relations in relations_of.items():
        for link in links_of(subject, "out"):
            if relation_spelling(link.relation) in relations:
                found.setdefault(link.id, link)
    return found.values()


def _names(graph: Graph, link: Link, name: str, *, follow: bool) -> list[str]:
    """A name and its canonical form in the link's organisation, or in every organisation."""
    entities = graph.entities
    if not (references := entities.references(name)):
        return [name]
    orgs = [org for org in references if follow or org == link.origin.org]
    return [name, *(entities.canonical(org, name) for org in orgs)]


def _topics(graph: Graph, link: Link, *, follow: bool) -> Iterable[_Topic]:
    relation = relation_spelling(link.relation)
    names = _names(graph, link, link.subject, follow=follow)
    return {(plain_spelling(name), relation): None for name in names}


def _objects(graph: Graph, link: Link) -> set[str]:
    return set(
        map(plain_spelling, _names(graph, link, link.object, follow=graph.view.scope.follow))
    )


def _is_disputed(graph: Graph, link: Link, now_ms: int) -> bool:
    marks = sorted(graph.view.marks([link.id.hex()], now_ms, MARKS_PER_ORG + 1), reverse=True)
    return any(mark.kind == MarkKind.DISPUTE for mark in current_stances(marks))


def _disagreeing(graph: Graph, links: Sequence[Link]) -> list[Link]:
    """The links of one topic that take part in a disagreement."""
    graph.view.note_work()
    by_org: dict[str, list[Link]] = defaultdict(list)
    for link in links:
        by_org[link.origin.org].append(link)
    found: set[bytes] = set()
    for sides in combinations(by_org.values(), 2):
        starts = (sorted({link.valid_from_ms for link in side}) for side in sides)
        for at_ms in sorted({at_ms for times in starts for at_ms in times[-STARTS_PER_ORG:]}):
            graph.view.charge(sum(map(len, sides)))
            ours, theirs = (
                [link for link in side if link.valid_from_ms <= at_ms < link.valid_until_ms]
                for side in sides
            )
            only_ours = _unmatched(graph, ours, theirs)
            only_theirs = _unmatched(graph, theirs, ours)
            if only_ours and only_theirs:
                found.update(only_ours, only_theirs)
    return [link for link in links if link.id in found]


def _unmatched(graph: Graph, links: Sequence[Link], others: Sequence[Link]) -> list[bytes]:
    stated = {name for other in others for name in _objects(graph, other)}
    return [link.id for link in links if stated.isdisjoint(_objects(graph, link))]
