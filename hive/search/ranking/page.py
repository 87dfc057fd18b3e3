"""Chooses the hits of an answer from a backend's candidates.

Duplicates fold into one hit (`folding`), `ordering` sorts the hits, ended memories go last, and
`flooding` protects each organisation's answers from the others.

Every page is cut from one order, so that the hits for a count include those for any smaller count.
No rule that decides that order may therefore read the count, or a candidate that only a longer page
brings. A page shows its hits in nearly that order: it moves ended memories to its end, and a
crowded-out hit, which has the second place so that short pages get it too, down to the tenth.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from itertools import accumulate, chain
from operator import attrgetter
from typing import Final, NamedTuple

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate, Page
from hive.search.backend import Query
from hive.search.ranking.flooding import (
    best_rivals,
    crowd_of,
    in_turns,
    is_relevant,
    separate_echoes,
)
from hive.search.ranking.ordering import Ordering
from hive.search.ranking.reranking import Reranker

SPARE_COUNT: Final = 5
"""Candidates beyond the page, among which later statements and floods are also sought."""
FIRST_DEPTH: Final = FIRST_PAGE_COUNT + SPARE_COUNT
CROWD_PLACES_MIN: Final = 3
"""A shorter page cannot show a crowd, and is tested as if it had this length."""

_STATEMENT: Final = attrgetter("fingerprint", "is_ended")
_MEMORY: Final = attrgetter("delta_id")

Ask = Callable[[Query], tuple[list[Candidate], bool]]
"""A backend's `query`."""
TextOf = Callable[[bytes], str]


def build_page(ask: Ask, query: Query, text_of: TextOf, reranker: Reranker | None = None) -> Page:
    """The answer to a query."""
    return _Builder(ask, query, text_of, reranker).page()


class _Protected(NamedTuple):
    ranked: list[Candidate]
    rivals: list[Candidate]
    """The best hits outside a crowd."""
    promoted: list[Candidate]
    """The first of them, if it gets a place on the first page."""


class _Builder:
    def __init__(self, ask: Ask, query: Query, text_of: TextOf, reranker: Reranker | None) -> None:
        self._ask = ask
        self._query = query
        self._is_exact = reranker is None
        self._shortest_depth = max(FIRST_DEPTH, reranker.depth if reranker else 0)
        self._depth = max(query.count + SPARE_COUNT, self._shortest_depth)
        self._key: Callable[[Candidate], object] = _STATEMENT if query.folds else _MEMORY
        self._ordering = Ordering(query, text_of, reranker, self._shortest_depth)

    def page(self) -> Page:
        count = self._query.count
        found = self._find(self._query.filter.orgs, self._depth)
        promoted: list[Candidate] = []
        if len({each.org for each in found}) <= 1:
            ranked, rivals = self._arranged(found), list[Candidate]()
        elif self._query.is_for_prompt:
            # `context` ranks its own organisation's memories apart, so nothing is asked again.
            ranked = self._arranged(found)
            crowd = crowd_of(ranked[:count])
            rivals = best_rivals([each for each in ranked if crowd and each.org not in crowd])
        else:
            ranked, rivals, promoted = self._protected(found, self._depth)
        # A ranking without some organisation lacks its duplicates.
        complete = {self._key(each): each for each in reversed(found) if each.duplicates}
        order = self._folded([*ranked[:1], *promoted, *ranked[1:]])[:count]
        places = {self._key(each): place for place, each in enumerate(order)}

        def finished(hits: list[Candidate]) -> list[Candidate]:
            # A hit that moved down has its score lowered to fit the order.
            scores = accumulate((each.score for each in hits), min)
            strengths = (each.is_strong for each in hits)
            whole = (complete.get(self._key(each), each) for each in hits)
            hit_places = (places.get(self._key(each), 0) for each in hits)
            return list(map(self._credited, whole, scores, strengths, hit_places, strict=False))

        if promoted and self._key(promoted[0]) not in map(self._key, ranked[:FIRST_PAGE_COUNT]):
            ranked = self._folded([*ranked[: FIRST_PAGE_COUNT - 1], *promoted, *ranked])
        hits = [each for each in ranked if self._key(each) in places]
        hits.sort(key=attrgetter("is_ended"))
        return Page(finished(hits), finished(rivals), self._is_exact)

    def _protected(self, found: list[Candidate], depth: int) -> _Protected:
        """Applies both flood rules to the candidates, which were sought to this depth."""
        find = partial(self._find, depth=depth)
        rest, floods = separate_echoes(self._query.text, found, find, FIRST_DEPTH)
        ranked = honest = self._arranged(rest)
        if floods:
            turns = in_turns(honest, list(map(self._arranged, floods)))
            ranked = self._folded(chain(turns, self._arranged(found), honest))
        crowd = crowd_of(honest[:FIRST_PAGE_COUNT])
        is_crowded = bool(crowd) and any(each.org not in crowd for each in rest)
        if (floods or is_crowded) and depth > self._shortest_depth:
            # Further candidates could change which hit is promoted.
            first = self._find(self._query.filter.orgs, self._shortest_depth)
            return self._protected(first, self._shortest_depth)._replace(ranked=ranked)
        if floods or is_crowded:
            rivals = best_rivals(self._outside(crowd, rest) or (honest if floods else []))
            return _Protected(ranked, rivals, [x for x in rivals[:1] if x.is_strong])
        short_page = honest[: max(self._query.count, CROWD_PLACES_MIN)][:FIRST_PAGE_COUNT]
        return _Protected(ranked, best_rivals(self._outside(crowd_of(short_page), rest)), [])

    def _outside(self, crowd: set[bytes], found: list[Candidate]) -> list[Candidate]:
        """The ranking without a crowd; empty if the others have nothing relevant."""
        outside = [each for each in found if each.org not in crowd]
        if not (crowd and any(map(is_relevant, outside))):
            return []
        if not all(each.is_undistorted for each in outside):
            outside = self._find({each.org for each in outside}, self._shortest_depth)
        return self._arranged(outside)

    def _find(self, orgs: Iterable[bytes], depth: int) -> list[Candidate]:
        query = replace(self._query, count=depth, is_pooled=True)
        filter = query.filter
        if (wanted := tuple(sorted(orgs))) != filter.orgs:
            query = replace(query, filter=replace(filter, orgs=wanted), is_narrowed=not filter.orgs)
        found, is_exact = self._ask(query)
        self._is_exact &= is_exact
        return found

    def _arranged(self, found: Iterable[Candidate]) -> list[Candidate]:
        """One hit per statement. Ended ones take at most a third of the page from current ones."""
        ranked: list[Candidate] = []
        waiting: deque[Candidate] = deque()
        ended_count = 0
        for each in self._ordering.ordered(self._folded(found)):
            (waiting if each.is_ended else ranked).append(each)
            if waiting and ended_count < (len(ranked) + 2) // 3:
                ranked.append(waiting.popleft())
                ended_count += 1
        return [*ranked, *waiting]

    def _folded(self, found: Iterable[Candidate]) -> list[Candidate]:
        kept: dict[object, Candidate] = {}
        for each in found:
            kept.setdefault(self._key(each), each)
        return list(kept.values())

    def _credited(self, hit: Candidate, score: int, is_strong: bool, place: int) -> Candidate:
        """The hit with its duplicates, under the name of the organisation that stated it first.

        Otherwise a copier could replace the original with a version that has its own attributes.
        """
        if hit.duplicate_count <= 1:
            return hit._replace(
                score=score, is_strong=is_strong, place=place, duplicates=(), duplicate_count=0
            )
        first = hit.duplicates[0]
        # Among one organisation's duplicates, one may score higher through its date.
        is_best = hit.org == first.org and self._ordering.names_past_period
        id = hit.delta_id if is_best else first.delta_id
        others = tuple(each for each in hit.duplicates if each.delta_id != id)
        return hit._replace(
            delta_id=id,
            score=score,
            is_strong=is_strong,
            place=place,
            org=first.org,
            duplicates=others[1 - len(hit.duplicates) :],
            duplicate_count=hit.duplicate_count - 1,
        )
