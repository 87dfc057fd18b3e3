"""Chooses the hits of an answer from a backend's candidates.

Duplicates fold into one hit (`folding`), `ordering` sorts the hits, ended memories go last, and
`flooding` protects each organisation's answers from the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from itertools import accumulate
from operator import attrgetter
from typing import Final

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


class _Builder:
    def __init__(self, ask: Ask, query: Query, text_of: TextOf, reranker: Reranker | None) -> None:
        self._ask, self._query, self._is_exact = ask, query, reranker is None
        self._size = min(query.count, FIRST_PAGE_COUNT)
        self._depth = max(query.count, FIRST_PAGE_COUNT) + SPARE_COUNT
        shortest_depth = max(FIRST_PAGE_COUNT + SPARE_COUNT, reranker.depth if reranker else 0)
        self._sought_count = max(self._depth, shortest_depth)
        self._key: Callable[[Candidate], object] = _STATEMENT if query.folds else _MEMORY
        self._ordering = Ordering(query, text_of, reranker, shortest_depth)

    def page(self) -> Page:
        found = self._find(self._query.filter.orgs)
        if len({each.org for each in found}) <= 1:
            ranked, rivals = self._arranged(found), list[Candidate]()
        elif self._query.is_for_prompt:
            # `context` ranks its own organisation's memories apart, so nothing is asked again.
            ranked = self._arranged(found)
            crowd = crowd_of(ranked[: self._query.count])
            rivals = best_rivals([each for each in ranked if crowd and each.org not in crowd])
        else:
            ranked, rivals = self._protected(found)
        # A ranking without some organisation lacks its duplicates.
        complete = {self._key(each): each for each in reversed(found) if each.duplicates}

        def finished(hits: list[Candidate]) -> list[Candidate]:
            # A hit that moved down has its score lowered to fit the order.
            scores = accumulate((each.score for each in hits), min)
            strengths = (each.is_strong for each in hits)
            whole = (complete.get(self._key(each), each) for each in hits)
            return list(map(self._credited, whole, scores, strengths, strict=False))

        hits = sorted(ranked[: self._query.count], key=attrgetter("is_ended"))
        return Page(finished(hits), finished(rivals), self._is_exact)

    def _protected(self, found: list[Candidate]) -> tuple[list[Candidate], list[Candidate]]:
        """The hits under both flood rules, and the best of those outside a crowd."""
        rest, floods = separate_echoes(self._query.text, found, self._find, self._depth)
        ranked = honest = self._arranged(rest)
        if floods:
            ranked = self._folded(in_turns(honest, list(map(self._arranged, floods))))
        crowd = crowd_of(honest[: max(self._size, CROWD_PLACES_MIN)])
        outside = [each for each in rest if each.org not in crowd]
        if crowd and any(map(is_relevant, outside)):
            if not all(each.is_undistorted for each in outside):
                outside = self._find({each.org for each in outside})
            honest = self._arranged(outside)
        elif not floods:
            return ranked, []
        rivals = best_rivals(honest)
        page = ranked[: self._size]
        is_missing = rivals and self._key(rivals[0]) not in map(self._key, page)
        if is_missing and rivals[0].is_strong and self._size > 1:
            ranked = self._folded([*page[: self._size - 1], rivals[0], *ranked])
        return ranked, rivals

    def _find(self, orgs: Iterable[bytes]) -> list[Candidate]:
        query = replace(self._query, count=self._sought_count, is_pooled=True)
        filter = query.filter
        if (wanted := tuple(sorted(orgs))) != filter.orgs:
            query = replace(query, filter=replace(filter, orgs=wanted), is_narrowed=not filter.orgs)
        found, is_exact = self._ask(query)
        self._is_exact &= is_exact
        return found

    def _arranged(self, found: Iterable[Candidate]) -> list[Candidate]:
        """One hit per statement. Ended ones take at most a third of the page from current ones."""
        ranked: list[Candidate] = []
        late: list[Candidate] = []
        ended_count = 0
        for each in self._ordering.ordered(self._folded(found)):
            ended_count += each.is_ended
            is_late = each.is_ended and ended_count > (self._query.count + 1) // 3
            (late if is_late else ranked).append(each)
        return ranked + late

    def _folded(self, found: Iterable[Candidate]) -> list[Candidate]:
        kept: dict[object, Candidate] = {}
        for each in found:
            kept.setdefault(self._key(each), each)
        return list(kept.values())

    def _credited(self, hit: Candidate, score: int, is_strong: bool) -> Candidate:
        """The hit with its duplicates, under the name of the organisation that stated it first.

        Otherwise a copier could replace the original with a version that has its own attributes.
        """
        if hit.duplicate_count <= 1:
            return hit._replace(score=score, is_strong=is_strong, duplicates=(), duplicate_count=0)
        first = hit.duplicates[0]
        # Among one organisation's duplicates, one may score higher through its date.
        is_best = hit.org == first.org and self._ordering.names_past_period
        id = hit.delta_id if is_best else first.delta_id
        others = tuple(each for each in hit.duplicates if each.delta_id != id)
        return hit._replace(
            delta_id=id,
            score=score,
            is_strong=is_strong,
            org=first.org,
            duplicates=others[1 - len(hit.duplicates) :],
            duplicate_count=hit.duplicate_count - 1,
        )
