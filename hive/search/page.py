"""Chooses and orders the hits of an answer from a backend's candidates.

Candidates keep the order of their scores, with these exceptions: copies fold into one hit
(`folding`), the current answer goes before remarks and earlier statements (`answers`), ended
memories go last, and the end of the first page is kept for hits that a series (`series`) or another
organisation (`flooding`) would push off it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from itertools import accumulate
from operator import attrgetter
from typing import Final

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate
from hive.search.answers.recency import Recency
from hive.search.backend import Query
from hive.search.flooding import FloodGuard

SPARE_COUNT: Final = 5
"""Candidates beyond the page, among which later statements and floods are also sought."""

_STATEMENT: Final = attrgetter("fingerprint", "is_ended")
_MEMORY: Final = attrgetter("delta_id")

Ask = Callable[[Query], tuple[list[Candidate], bool]]
TextOf = Callable[[bytes], str]


def rank_page(ask: Ask, query: Query, text_of: TextOf) -> tuple[list[Candidate], bool]:
    """The hits, best first, and whether every node would give the same. `ask` is a backend."""
    page = _Page(ask, query, text_of)
    return page.hits(), page.is_exact


class _Page:
    """Implements `flooding.Ranker`."""

    def __init__(self, ask: Ask, query: Query, text_of: TextOf) -> None:
        self._ask, self._query = ask, query
        self.size = min(query.count, FIRST_PAGE_COUNT)
        self.depth = max(query.count, FIRST_PAGE_COUNT) + SPARE_COUNT
        self.is_exact = True
        self._key: Callable[[Candidate], object] = _STATEMENT if query.folds else _MEMORY
        self._found = self.candidates(query.filter.orgs)
        self._recency = Recency(query, text_of, self._found)

    def hits(self) -> list[Candidate]:
        found = self._found
        ranked = self.arranged(found)
        if len({each.org for each in found}) > 1:
            shared, wanted = FloodGuard(self, self._query.text).share(found, ranked)
            ranked = ranked if shared is ranked else self._folded(shared)
            # Other kinds only keep their places here, or a varied flood could claim more.
            wanted += [each for each in ranked[: self.size] if each.is_other_kind]
            ranked = self._reserved(ranked, wanted)
        page = sorted(ranked[: self._query.count], key=lambda each: each.is_ended)
        # A ranking without a flooder lacks that organisation's copies.
        complete = {self._key(each): each for each in reversed(found) if each.copies}
        # A hit that moved down has its score lowered to fit the order.
        scores = accumulate((each.score for each in page), min)
        strengths = self._recency.are_strong(page, found)
        if complete:
            page = [complete.get(self._key(each), each) for each in page]
        return list(map(self._credited, page, scores, strengths))

    def candidates(self, orgs: Iterable[bytes]) -> list[Candidate]:
        filter = self._query.filter
        if (wanted := tuple(sorted(orgs))) != filter.orgs:
            filter = replace(filter, orgs=wanted)
        found, is_exact = self._ask(
            replace(self._query, count=self.depth, filter=filter, is_pooled=True)
        )
        self.is_exact &= is_exact
        return found

    def arranged(self, found: Iterable[Candidate]) -> list[Candidate]:
        """One hit per statement. Ended ones take at most a third of the page from current ones."""
        ranked: list[Candidate] = []
        late: list[Candidate] = []
        ended_count = 0
        for each in self._recency.ordered(self._folded(found)):
            ended_count += each.is_ended
            is_late = each.is_ended and ended_count > (self._query.count + 1) // 3
            (late if is_late else ranked).append(each)
        return [*self._reserved(ranked, self._other_kinds(ranked)), *late]

    def _folded(self, found: Iterable[Candidate]) -> list[Candidate]:
        kept: dict[object, Candidate] = {}
        for each in found:
            kept.setdefault(self._key(each), each)
        return list(kept.values())

    def _credited(self, hit: Candidate, score: int, is_strong: bool) -> Candidate:
        """The hit with its copies, under the name of the organisation that stated it first.

        Otherwise a copier could replace the original with a version that has its own attributes.
        """
        if hit.copy_count <= 1:
            return hit._replace(score=score, is_strong=is_strong, copies=(), copy_count=0)
        first = hit.copies[0]
        # Among one organisation's copies, one may score higher through its date.
        is_best = hit.org == first.org and self._recency.names_past_period
        id = hit.delta_id if is_best else first.delta_id
        return hit._replace(
            delta_id=id,
            score=score,
            is_strong=is_strong,
            org=first.org,
            copies=tuple(each for each in hit.copies if each.delta_id != id)[1 - len(hit.copies) :],
            copy_count=hit.copy_count - 1,
        )

    def _other_kinds(self, ranked: list[Candidate]) -> list[Candidate]:
        """The hits behind a series that have every query term of the page's last hit."""
        if len(ranked) <= self.size:
            return []
        needed = ranked[self.size - 1].matched
        return [each for each in ranked if each.is_other_kind and not needed & ~each.matched]

    def _reserved(self, ranked: list[Candidate], wanted: list[Candidate]) -> list[Candidate]:
        """Moves the wanted hits to the end of the first page, unless they are on it."""
        if not (wanted and (wanted := self._folded(wanted)[: self.size // 2])):
            return ranked
        keys, page = {self._key(each) for each in wanted}, ranked[: self.size]
        present = {self._key(each) for each in page}
        missing = [each for each in wanted if self._key(each) not in present]
        spare = [each for each in page if self._key(each) not in keys]
        dropped = spare[::-1][: max(0, len(page) + len(missing) - self.size)]
        return self._folded([*(each for each in page if each not in dropped), *missing, *ranked])
