"""Keeps one organisation from pushing the others' answers off the first page.

Many similar hits are no sign of a flood: logs, tickets and lists look the same. So there are two
narrow rules, and otherwise organisations compete by score.

- An organisation *floods* if many of its best hits echo the question. The question is then asked
  again without it, which undoes its influence on word statistics, dates and the second hop. The two
  rankings take turns, two hits of the others for one of its own.
- An organisation that holds most of the page gives up the last places, but only to hits that may be
  answers. A record of the page's template that lacks one of its query terms is a record of
  something else, unless no word takes that term's place or the term selects nothing. A record of
  another template may just use another word.
  A flooder decides whether its own hits look like a list, but not whether the others write prose.
  So relevant prose keeps its places against any crowd that overflows the page.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import chain, islice, pairwise, zip_longest
from operator import eq
from typing import Final, Protocol

from hive.memory.queries.ranking import FIRST_PAGE_COUNT, Candidate
from hive.search.analysis import QueryTerms, analyse_query, is_question, terms, word_terms
from hive.search.dates import READ_CHARACTERS_MAX
from hive.search.retrieval import RAISED_COUNT_MAX
from hive.search.scoring import MASK_BITS
from hive.search.series import (
    MEMBERS_MIN,
    SAME_ORDER_PERCENT,
    Terms,
    alike,
    have_same_order,
    term_set,
)

ECHO_COUNT: Final = 5
CROWD_PERCENT: Final = 80
LARGE_PERCENT: Final = 30
"""Organisations that each hold this much, or that follow one template, may flood together."""
RESERVED_COUNT: Final = 3
RELEVANT_CLOSENESS: Final = 60
"""What a hit needs to claim a reserved place other than the first."""
TERMS_PER_LACKING: Final = 4
"""Against a list, a record of another template may lack one in so many of its query terms."""
STUFFED_TERMS_MIN: Final = 6
RUN_TERMS_MIN: Final = 3
LENGTH_DIFFERENCE_MAX: Final = 16
"""In terms, between two records of one template."""
LONG_QUERY_WORDS: Final = 16
"""Honest texts rarely repeat a query this long, so it counts as a question in any form."""
PASS_COUNT_MAX: Final = 4
RECORDS_PERCENT: Final = 30
"""Hits are prose if a smaller share of them belongs to a series."""
PROSE_TERMS_MIN: Final = 16
TIED_COUNT: Final = 5
"""So many short hits with the same query terms are notes on a wider topic, not answers."""

(_POSSESSIVE,) = terms("s").tolist()


class Ranker(Protocol):
    """The steps of building a page that flood protection repeats."""

    size: int
    """The length of the first page."""
    depth: int

    def candidates(self, orgs: Iterable[bytes]) -> list[Candidate]:
        """Asks the backend for the best `depth` matches of these organisations."""

    def arranged(self, found: Iterable[Candidate]) -> list[Candidate]:
        """The hits for these candidates, in order."""


class FloodGuard:
    """The rules for one query."""

    def __init__(self, ranker: Ranker, text: str) -> None:
        self._ranker, self._text = ranker, text[:READ_CHARACTERS_MAX]
        is_long = len(self._text.split()) >= LONG_QUERY_WORDS
        self._is_question = is_long or is_question(self._text)

    def share(
        self, found: list[Candidate], ranked: list[Candidate]
    ) -> tuple[Iterable[Candidate], list[Candidate]]:
        """The new order, and the hits that must be on its first page. Either may repeat a hit."""
        ranker, orgs = self._ranker, {each.org for each in found}
        floods: list[list[Candidate]] = []
        """The hits of each suspect, from the last ranking in which it took part."""
        others, rest, theirs = orgs, ranked, found
        for _ in range(PASS_COUNT_MAX - 1):
            suspects = self._flooders(theirs)
            leaders = dict.fromkeys(each.org for each in theirs if each.org in suspects)
            own = [ranker.arranged(x for x in theirs if x.org == org) for org in leaders]
            if not suspects or not others - suspects:
                break
            floods, own, others = floods + own, [], others - suspects
            rest = ranker.arranged(theirs := ranker.candidates(others))
        # Each suspect keeps its best hit: it may be the victim.
        best = [hits[0] for hits in (*floods, *own)]
        if floods:
            return self._in_turns(floods, rest), [*_diverse(rest), *best]
        return ranked, [*self._crowded_out(found, ranked, orgs), *best]

    # Echoes.

    def _flooders(self, found: list[Candidate]) -> set[bytes]:
        """The organisations with many echoes. Honest texts often contain all of a keyword query."""
        if not self._is_question:
            return set()
        echoes = Counter[bytes]()
        for each in found[: self._ranker.depth]:
            if self._quotes(each):  # copies take one place, but still distort the word statistics
                echoes.update([copy.org for copy in each.copies] or [each.org])
            elif self._adds_nothing(each):
                echoes[each.org] += 1
        least = 2 if echoes.total() >= FIRST_PAGE_COUNT else ECHO_COUNT  # perhaps several flooders
        return {org for org, count in echoes.items() if count >= least}

    @cached_property
    def _words(self) -> bytes:
        return terms(self._text).tobytes()

    @cached_property
    def _terms(self) -> Terms:
        return term_set(self._words)

    def _quotes(self, hit: Candidate) -> bool:
        """Whether it has every word of the question, and the first two in their order."""
        if self._words[:8] not in hit.words:
            return False
        is_sentence = len(self._terms) > hit.matched.bit_count()  # it has stop words
        return is_sentence and self._terms <= term_set(hit.words)

    def _adds_nothing(self, hit: Candidate) -> bool:
        return self._terms.issuperset(memoryview(hit.words).cast("I"))

    def _in_turns(
        self, floods: list[list[Candidate]], rest: list[Candidate]
    ) -> Iterable[Candidate]:
        """Alternates two relevant hits of the rest with one hit of each flood."""
        has_answer = any(each.is_strong for each in rest[:RESERVED_COUNT])
        relevant = [each for each in rest if has_answer and 3 * each.score >= rest[0].score]
        turns = zip_longest(relevant[::2], *floods, relevant[1::2])
        return chain(filter(None, chain(*turns)), rest)

    # Crowding.

    def _crowded_out(
        self, found: list[Candidate], ranked: list[Candidate], orgs: set[bytes]
    ) -> list[Candidate]:
        """The hits of others that must be on a page which a few organisations dominate."""
        size = self._ranker.size
        page = ranked[:size]
        held = Counter(org for each in page for org in dict.fromkeys((each.org, each.sponsor)))
        crowd = {org for org, count in held.items() if 100 * count >= size * CROWD_PERCENT}
        if not crowd:
            are_large = 100 * min(held.values()) >= size * LARGE_PERCENT
            if size <= RESERVED_COUNT or not (are_large or _is_like(page[-1], page)):
                return []
            return self._answers([], [each for each in ranked if each.org not in held], page)[:1]
        if not orgs - crowd:  # one organisation's seeds raised the other's rows
            crowd = {page[0].sponsor}
        others = [
            each._replace(score=each.score - each.hop_gain) if each.sponsor in crowd else each
            for each in found
            if each.org not in crowd
        ]
        others.sort(key=lambda each: -each.score)
        strong_count = sum(each.is_strong for each in found if each.sponsor in crowd)
        prose: list[Candidate] = []
        if strong_count >= self._ranker.depth - RAISED_COUNT_MAX:
            is_stuffed = self._is_stuffed(page[-1])
            if is_stuffed or _has_prose(others):
                # So many hits distort the word statistics.
                alone = self._ranker.candidates(orgs - crowd)
                prose = _best_prose(self._ranker.arranged(alone), is_stuffed=is_stuffed)
                others = alone if is_stuffed else others
        return [*prose, *self._answers(_diverse(others), others, page)]

    def _answers(
        self, best: Sequence[Candidate], others: Sequence[Candidate], page: Sequence[Candidate]
    ) -> list[Candidate]:
        """Those of `best`, and of each organisation's first in `others`, that may be answers."""
        if not others:
            return []
        firsts = {each.org: each for each in reversed(others)}
        crowd = [x for x in page if x.org not in firsts and not x.is_other_kind] or page
        last, middle = crowd[-1], crowd[len(crowd) // 2]
        is_list = _is_in_series(last, crowd) or _is_in_series(middle, crowd)
        is_list = is_list and not self._is_stuffed(last)

        def lacking(hit: Candidate) -> int:
            return (last.matched & ~hit.matched).bit_count()

        fullest = min(others, key=lacking)

        def may_answer(hit: Candidate) -> bool:
            if hit is fullest and (
                not lacking(hit) or self._is_padded(last, hit) or self._has_stray_term(last, hit)
            ):
                return True
            is_relevant = hit.closeness >= RELEVANT_CLOSENESS
            has_most = hit.is_strong and 2 * lacking(hit) < last.matched.bit_count()
            if hit in best and not is_list:
                is_wanted = hit is best[0] or is_relevant
            else:
                is_first = hit is firsts[hit.org]
                is_wanted = is_first and (has_most or (is_relevant and self._is_stuffed(last)))
            if (is_wanted or hit is fullest) and _is_in_series(hit, others):
                if is_list and TERMS_PER_LACKING * lacking(hit) > last.matched.bit_count():
                    return False
                return hit is fullest and has_most and not _is_like(hit, crowd)
            return is_wanted

        # The best may all belong to a second flooder.
        further = [each for each in others if each is firsts[each.org]][: RESERVED_COUNT + 1]
        considered = {each.delta_id: each for each in (*best, fullest, *further)}
        return list(islice(filter(may_answer, considered.values()), RESERVED_COUNT))

    @cached_property
    def _asked(self) -> QueryTerms:
        return analyse_query(self._text, MASK_BITS, is_question=True)

    def _is_padded(self, record: Candidate, hit: Candidate) -> bool:
        """Whether the record follows the hit's template, with terms of the query inserted.

        In a record of something else, other words take the place of those terms.
        """
        own = memoryview(hit.words).cast("I")
        inserted = set(self._asked.terms).difference(own)
        rest = [term for term in memoryview(record.words).cast("I") if term not in inserted]
        if len(rest) < len(own) or not hit.is_strong:
            return False
        same_count: int = sum(map(eq, own, rest))
        return 100 * same_count >= SAME_ORDER_PERCENT * len(own)

    def _has_stray_term(self, record: Candidate, hit: Candidate) -> bool:
        """Whether the record is ahead of the hit by one query term that selects no records.

        A selecting term is a name, a number, or part of a phrase that the record shares with the
        query: "pads" in "brake pads".
        """
        extra, asked = record.matched & ~hit.matched, self._asked.terms
        is_near = extra.bit_count() == 1 and record.matched.bit_count() >= TERMS_PER_LACKING
        if not (is_near and hit.is_strong) or extra.bit_length() > len(asked):
            return False
        term = asked[extra.bit_length() - 1]
        if not any(x == term and w.isalpha() and w.islower() for w, x in word_terms(self._text)):
            return False
        own = memoryview(record.words).cast("I")
        phrases = set(map(frozenset, pairwise(memoryview(self._words).cast("I"))))
        beside = [pair for pair in pairwise(own) if term in pair and set(pair).issubset(asked)]
        return term in own and phrases.isdisjoint(map(frozenset, beside))

    def _is_stuffed(self, hit: Candidate) -> bool:
        """Whether it has very many terms of a question, or all of them in a row."""
        if hit.matched.bit_count() < RUN_TERMS_MIN or not self._is_question:
            return False
        words = self._asked
        if hit.matched.bit_count() >= STUFFED_TERMS_MIN + 2 * words.identifier_count:
            return True
        asked = set(words.terms)
        marks = bytes(x in asked for x in memoryview(hit.words).cast("I") if x != _POSSESSIVE)
        return b"\1" * max(len(asked), RUN_TERMS_MIN) in marks


def _has_prose(hits: Sequence[Candidate]) -> bool:
    """Whether some are relevant, and a third are not records. It saves most second rankings."""
    if all(each.closeness < RELEVANT_CLOSENESS for each in hits):
        return False
    matching = [each for each in hits if each.matched]
    limit = len(matching) * 2 // 3 + 1
    return _count_records(matching, limit) < limit


def _best_prose(ranked: Sequence[Candidate], *, is_stuffed: bool) -> list[Candidate]:
    """The relevant hits among the first few, unless the ranking consists of records.

    Against a stuffed crowd all of them count: a reply may owe its rank to its context alone.
    """
    matching = [each for each in ranked if each.matched]
    limit = max(1, -(-len(matching) * RECORDS_PERCENT // 100))
    if (record_count := _count_records(matching, limit)) == limit:
        return []
    tied = Counter(each.matched for each in ranked)

    def is_prose(hit: Candidate) -> bool:
        is_long = len(hit.words) >= 4 * PROSE_TERMS_MIN  # a term has four bytes
        return is_long or (not record_count and tied[hit.matched] < TIED_COUNT)

    best = ranked[:RESERVED_COUNT]
    relevant = [each for each in best if each.closeness >= RELEVANT_CLOSENESS]
    if is_stuffed and relevant and any(map(is_prose, best)):
        return list(best)
    return list(filter(is_prose, relevant))


def _count_records(hits: Sequence[Candidate], limit: int) -> int:
    """How many of the hits belong to a series, up to `limit`."""
    texts = [term_set(each.words) for each in hits]
    words = dict(zip(texts, (each.words for each in hits), strict=True))

    def is_record(text: Terms) -> bool:
        if len(similar := alike(text, texts)) < MEMBERS_MIN:
            return False
        members = (1 for x in similar if x is text or have_same_order(words[text], words[x]))
        return sum(islice(members, MEMBERS_MIN)) == MEMBERS_MIN

    records = (1 for each in texts if is_record(each))
    return sum(islice(records, limit))


def _is_like(hit: Candidate, among: Sequence[Candidate]) -> bool:
    """Whether it follows the template of most of them."""
    count_min = -(-CROWD_PERCENT * len(among) // 100)
    return len(_like(hit, among, count_min)) >= count_min


def _is_in_series(hit: Candidate, among: Sequence[Candidate]) -> bool:
    """Whether its organisation has several like it, or several organisations have one.

    So one other organisation cannot turn a hit into a record by imitating it.
    """
    orgs = [each.org for each in _like(hit, among, MEMBERS_MIN)]
    return max(orgs.count(hit.org), len(set(orgs)) - 1) >= MEMBERS_MIN


def _like(hit: Candidate, among: Sequence[Candidate], count_min: int) -> list[Candidate]:
    """Those of its template. Terms are compared only if `count_min` have a similar length."""
    length = len(hit.words)
    slack = min(length, 4 * LENGTH_DIFFERENCE_MAX)  # a term has four bytes
    near = [each for each in among if abs(len(each.words) - length) <= slack]
    if len(near) < count_min:
        return []
    texts = [term_set(each.words) for each in near]
    similar = alike(term_set(hit.words), texts)
    return [each for each, text in zip(near, texts, strict=True) if text in similar]


def _diverse(others: list[Candidate]) -> list[Candidate]:
    """The best few, with the last place for a second organisation that has a strong hit."""
    best = others[:RESERVED_COUNT]
    if len({each.org for each in best}) == 1:
        second = (each for each in others if each.org != best[0].org and each.is_strong)
        best[2:] = list(islice(second, 1)) or best[2:]
    return best
