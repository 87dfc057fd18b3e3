"""Fills a recall's places for links with whole paths, and notes what is left out.

Organisations take turns, first with the paths that are about as good as their own best. Paths that
cross organisations share one further turn, so that nobody can use up another organisation's places
by attaching links to its facts.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from hive.graph.model import Link
from hive.graph.recall.lookups import FactKey, Group, Lookups, fact_key
from hive.graph.recall.paths import PathSearch, Ranked
from hive.graph.recall.question import Question

LINK_COUNT: Final = 10
LEADING_MARGIN: Final = 0.3
HIT_VALUE: Final = 1.0
"""A link on a recalled memory counts like one word of the question."""


class ChosenLinks(NamedTuple):
    facts: list[list[Link]]
    """The links that state each fact, oldest first. A path's facts are in order."""
    unfinished: list[Group]
    """The groups of which only some facts were chosen."""
    is_truncated: bool
    via_spelling: frozenset[FactKey] = frozenset()
    """The facts that a path reached through a name in another case or with other accents."""


class _Candidate(NamedTuple):
    value: float
    orgs: tuple[str, ...]
    links: tuple[Link, ...]
    groups: tuple[Group, ...] = ()
    is_leading: bool = False


def choose_links(
    lookups: Lookups,
    question: Question,
    on_hits: Iterable[Link] = (),
    count: int = LINK_COUNT,
    *,
    is_strict: bool = False,
) -> ChosenLinks:
    """Up to `count` facts. If it `is_strict`, only the best about clearly named entities."""
    search = PathSearch(lookups, question, count, is_strict)
    candidates = [_candidate(search, ranked) for ranked in search.run()]
    for link in sorted(lookups.wanted(on_hits), reverse=True):
        candidates.append(_Candidate(HIT_VALUE, (link.origin.org,), (link,)))
    if is_strict:
        candidates = [candidate for candidate in candidates if candidate.is_leading]
    candidates.sort(key=lambda candidate: -candidate.value)
    taken = _take_turns(candidates, count)
    links = {fact_key(link): link for path in taken for link in path.links}
    groups = dict.fromkeys(group for path in taken for group in path.groups)

    def lacks_any(others: Iterable[Link]) -> bool:
        return any(fact_key(link) not in links for link in others)

    unfinished = [group for group in groups if lacks_any(search.facts.get(group, ()))]
    is_truncated = (
        bool(unfinished)
        or any(lacks_any(candidate.links) for candidate in candidates)
        or search.has_unread_facts()
        or lookups.limit_count > 0
    )
    facts = [lookups.statements(link) for link in links.values()]
    via_spelling = frozenset(key for path in taken for key in _via_spelling(lookups, path))
    return ChosenLinks(facts, unfinished, is_truncated, via_spelling)


def _via_spelling(lookups: Lookups, path: _Candidate) -> Iterator[FactKey]:
    for position in range(1, len(path.groups)):
        previous = path.links[position - 1]
        reached = path.groups[position - 1].far_end(previous)
        if lookups.is_other_spelling(previous.origin.org, reached, path.groups[position]):
            yield fact_key(path.links[position])


def _candidate(search: PathSearch, ranked: Ranked) -> _Candidate:
    value, path = ranked
    is_leading = path.score >= search.best.get(path.orgs[0], path).score - LEADING_MARGIN
    return _Candidate(value, path.orgs, path.links, path.groups, is_leading)


def _take_turns(candidates: Sequence[_Candidate], count: int) -> list[_Candidate]:
    """The candidates that get a place, in their order."""
    queues: dict[tuple[str, ...], deque[int]] = defaultdict(deque)
    last_leading: dict[tuple[str, ...], int] = {}
    for position, candidate in enumerate(candidates):
        queues[candidate.orgs].append(position)
        if candidate.is_leading:
            last_leading[candidate.orgs] = position
    places = Counter[tuple[str, ...]]()

    def turn(orgs: tuple[str, ...]) -> tuple[bool, int, int, int]:
        position = queues[orgs][0]
        mixed = (used for others, used in places.items() if len(others) > 1)
        share = places[orgs] if len(orgs) == 1 else sum(mixed)
        return position > last_leading.get(orgs, -1), share, places[orgs], position

    facts: set[FactKey] = set()
    taken = []
    while queues and len(facts) < count:
        orgs = min(queues, key=turn)
        position = queues[orgs].popleft()
        if not queues[orgs]:
            del queues[orgs]
        new = {*map(fact_key, candidates[position].links)} - facts
        if len(facts) + len(new) <= count:
            facts |= new
            places[orgs] += len(new)
            taken.append(position)
    return [candidates[position] for position in sorted(taken)]
