"""Chooses and orders the hits of an answer from a backend's candidates.

Candidates keep the order of their scores, except that copies fold into one hit, the newer of two
close matches goes first, and ended memories go last. Organisations compete freely unless one
crowds the first page:

- An organisation *floods* if many of its best hits only echo the question or each other. The
  question is then asked again without it, which undoes all its influence on word statistics, dates
  and the second hop. The two rankings take turns, two hits of the others for one of its own.
- An organisation that merely holds most of the page gives up the last places.

The second rule costs honest organisations little, and it catches the floods that the first misses.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import accumulate, chain, islice, zip_longest
from typing import Final

from hive.memory.ranking import FIRST_PAGE_COUNT, Candidate, Copy
from hive.search.analysis import STOP_TERMS, analyse_query, stem_terms
from hive.search.backend import Query
from hive.search.dates import READ_CHARACTERS_MAX, Prefer, preference, read_dates
from hive.search.folding import WORDS_PER_ADDITION, are_copies
from hive.search.question import reference_ms
from hive.search.retrieval import CLOSE_PERCENT, earliest_copies
from hive.search.scoring import MASK_BITS

SPARE_COUNT: Final = 5
"""Candidates beyond the page, in place of those that fold."""
DEEPENED_MAX: Final = 256
COMPARED_COUNT: Final = 30
"""Hits among which near-copies and newer statements are sought."""
LEADER_COUNT: Final = 3
"""Hits that a newer statement may pass."""
SAME_TOPIC_PERCENT: Final = 50
"""The share of the shorter text's words that two texts about one thing have in common."""
ECHO_COUNT: Final = 5
ECHO_CLOSENESS: Final = 150
ECHO_TERMS_MIN: Final = 3
"""Honest texts often contain all of a shorter query."""
PARAPHRASE_PERCENT: Final = 60
CROWD_COUNT: Final = 8
RESERVED_COUNT: Final = 3
RELEVANT_CLOSENESS: Final = 60
"""What a hit needs to claim a reserved place other than the first."""
PASS_COUNT_MAX: Final = 4

_VERB: Final = re.compile(r"^[Ww]ho ([a-z]+s)\b|^[WwHh]\w+ (?:\w+ )?do(?:es)? .+ ([a-z]+)\W*$")
_CHANGE_TERMS: Final = frozenset(stem_terms("now moved changed switched migrated instead took"))

Ask = Callable[[Query], tuple[list[Candidate], bool]]
TextOf = Callable[[bytes], str]


def rank_page(ask: Ask, query: Query, text_of: TextOf) -> tuple[list[Candidate], bool]:
    """The hits, best first, and whether every node would give the same. `ask` is a backend."""
    page = _Page(ask, query, text_of)
    return page.hits(), page.is_exact


class _Page:
    def __init__(self, ask: Ask, query: Query, text_of: TextOf) -> None:
        self._ask, self._query, self._text_of = ask, query, text_of
        self._size = min(query.count, FIRST_PAGE_COUNT)
        self._depth = max(query.count, FIRST_PAGE_COUNT) + SPARE_COUNT
        self._topics: dict[bytes, frozenset[int]] = {}
        self._texts: dict[bytes, str] = {}
        self._essences: dict[str, str] = {}
        self._statements: dict[tuple[int, bool], tuple[int, bool]] = {}
        """For a fingerprint and whether it ended: the same of the hit into which it folds."""
        self._alike: dict[tuple[int, bool], list[Candidate]] = {}
        self._near: dict[tuple[int, bool], list[Candidate]] = {}
        """The candidates with distinct fingerprints that fold into each hit."""
        self.is_exact = True

    def hits(self) -> list[Candidate]:
        found = self._candidates(self._query.filter.orgs)
        ranked = self._arranged(found)
        # Near-copies may have used up the candidates.
        while len(ranked) < self._query.count and self._depth <= min(len(found), DEEPENED_MAX):
            self._depth *= 4
            ranked = self._arranged(found := self._candidates(self._query.filter.orgs))
        if len(orgs := {each.org for each in found}) > 1:
            ranked = self._shared(found, ranked, orgs)
        page = sorted(ranked[: self._query.count], key=lambda each: each.is_ended)
        # A hit that moved down has its score lowered to fit the order.
        scores = accumulate((each.score for each in page), min)
        return list(map(self._credited, page, scores))

    def _candidates(self, orgs: Iterable[bytes]) -> list[Candidate]:
        filter = self._query.filter
        if (wanted := tuple(sorted(orgs))) != filter.orgs:
            filter = replace(filter, orgs=wanted)
        found, is_exact = self._ask(
            replace(self._query, count=self._depth, filter=filter, is_pooled=True)
        )
        self.is_exact &= is_exact
        return found

    def _arranged(self, found: Sequence[Candidate]) -> list[Candidate]:
        """One hit per statement. Ended ones take at most a third of the page from current ones."""
        ranked: list[Candidate] = []
        late: list[Candidate] = []
        ended_count = 0
        for each in self._newer_first(self._folded(found)):
            ended_count += each.is_ended
            is_late = each.is_ended and ended_count > (self._query.count + 1) // 3
            (late if is_late else ranked).append(each)
        return [*ranked, *late]

    # Copies.

    def _folded(self, found: Iterable[Candidate]) -> list[Candidate]:
        kept: dict[tuple[int, bool], Candidate] = {}
        for each in found:
            if self._query.folds and (each.fingerprint, each.is_ended) not in self._statements:
                # A text that has other terms of the query is no near-copy for this query.
                alike = self._alike.setdefault((each.matched, each.is_ended), [])
                same = next((other for other in alike if self._are_copies(other, each)), each)
                if same is each and len(alike) < COMPARED_COUNT:
                    alike.append(each)
                key = same.fingerprint, same.is_ended
                self._statements[each.fingerprint, each.is_ended] = key
                self._near.setdefault(key, []).append(each)
            kept.setdefault(self._key(each), each)
        return list(kept.values())

    def _key(self, hit: Candidate) -> tuple[int, bool]:
        if not self._query.folds:
            return int.from_bytes(hit.delta_id), False
        return self._statements[hit.fingerprint, hit.is_ended]

    def _are_copies(self, one: Candidate, other: Candidate) -> bool:
        """Reads the texts only if the terms are nearly the same."""
        if abs(len(one.words) - len(other.words)) > len(one.words) // WORDS_PER_ADDITION + 16:
            return False
        if abs(one.closeness - other.closeness) > 25 or self._overlap(one, other) < 60:
            return False
        for id in (one.delta_id, other.delta_id):
            if id not in self._texts:
                self._texts[id] = self._text_of(id)
        texts = self._texts[one.delta_id], self._texts[other.delta_id]
        return all(texts) and are_copies(*texts, self._essences)

    def _credited(self, hit: Candidate, score: int) -> Candidate:
        """The hit with its copies, under the name of the organisation that stated it first.

        Otherwise a copier could replace the original with a version that has its own attributes.
        """
        members = self._near.get(self._key(hit), [hit])
        if len(members) == 1 and members[0].copy_count == 1:
            return hit._replace(score=score, copies=(), copy_count=0)
        copies = earliest_copies(
            [
                each
                for one in members
                for each in one.copies or [Copy(one.hlc, one.delta_id, one.org)]
            ]
        )
        first = copies[0]
        # Among one organisation's copies, one may score higher through its date or context.
        is_best = hit.org == first.org and self._query_has_dates
        id = hit.delta_id if is_best else first.delta_id
        return hit._replace(
            delta_id=id,
            score=score,
            org=first.org,
            copies=tuple(each for each in copies if each.delta_id != id)[: len(copies) - 1],
            copy_count=sum(member.copy_count for member in members) - 1,
        )

    # Time.

    @cached_property
    def _query_has_dates(self) -> bool:
        now_ms = reference_ms(self._query)
        return any(each.until_ms < now_ms for each in read_dates(self._query.text, now_ms))

    @cached_property
    def _prefers(self) -> Prefer:
        return Prefer.NEITHER if self._query_has_dates else preference(self._query.text)

    def _newer_first(self, ranked: list[Candidate]) -> list[Candidate]:
        """Moves later statements about the same thing in front of each of the best hits."""
        head, placed = ranked[:COMPARED_COUNT], ranked[:0]
        while head and sum(not each.is_ended for each in placed) < LEADER_COUNT:
            leader = head.pop(0)
            may_yield = leader.is_strong and not leader.is_ended and self._prefers
            rivals = [each for each in head if self._replaces(each, leader)] if may_yield else []
            if not rivals:
                placed.append(leader)
                continue
            rivals.sort(key=lambda each: -self._prefers * each.stated)
            foreign = [each for each in rivals if each.org != leader.org]
            rivals = [each for each in rivals if each not in foreign[2:]]
            head = [each for each in head if each not in rivals]
            placed += [*rivals, leader]
        return [*placed, *head, *ranked[COMPARED_COUNT:]]

    def _replaces(self, rival: Candidate, leader: Candidate) -> bool:
        """A rival needs every query term that the leader has: gate 8 does not replace gate 7.

        One that reports a change may lack the question's verb: "moved to" replaces "lives in".
        """
        if rival.is_ended or rival.is_upcoming:
            return False
        if (rival.stated - leader.stated) * self._prefers <= 0 and not leader.is_upcoming:
            return False
        if (lacking := leader.matched & ~rival.matched) and lacking != self._verb:
            return False
        if lacking:
            is_close = rival.matched and rival.score * 200 >= leader.score * CLOSE_PERCENT
            return bool(is_close and self._topic(rival) & _CHANGE_TERMS)
        if rival.score * 100 < leader.score * CLOSE_PERCENT:
            return False
        one, other = self._topic(rival), self._topic(leader)
        short, long = sorted((len(one), len(other)))
        return 100 * len(one & other) >= SAME_TOPIC_PERCENT * max(short, long // 3, 3)

    @cached_property
    def _verb(self) -> int:
        """The bit of the term "live" in "where does Ann live?" or "who lives here?"."""
        if not (match := _VERB.search(self._query.text[:READ_CHARACTERS_MAX])):
            return 0
        terms, verb = analyse_query(self._query.text, MASK_BITS).terms, match[1] or match[2]
        return sum(1 << terms.index(term) for term in stem_terms(verb) if term in terms)

    def _topic(self, hit: Candidate) -> frozenset[int]:
        if (terms := self._topics.get(hit.delta_id)) is None:
            terms = frozenset(memoryview(hit.words).cast("I")) - STOP_TERMS
            self._topics[hit.delta_id] = terms
        return terms

    def _overlap(self, one: Candidate, other: Candidate) -> int:
        """Shared words, in per cent of the longer text."""
        first, second = self._topic(one), self._topic(other)
        return 100 * len(first & second) // max(1, len(first), len(second))

    # Sharing the first page.

    def _shared(
        self, found: list[Candidate], ranked: list[Candidate], orgs: set[bytes]
    ) -> list[Candidate]:
        floods: list[list[Candidate]] = []
        """The hits of each suspect, from the last ranking in which it took part."""
        others, rest, theirs = orgs, ranked, found
        for _ in range(PASS_COUNT_MAX - 1):
            suspects = self._flooders(theirs)
            leaders = dict.fromkeys(each.org for each in theirs if each.org in suspects)
            own = [self._arranged([x for x in theirs if x.org == org]) for org in leaders]
            if not suspects or not others - suspects:
                break
            floods, own, others = floods + own, [], others - suspects
            rest = self._arranged(theirs := self._candidates(others))
        # Each suspect keeps its best hit: it may be the victim.
        best = [hits[0] for hits in (*floods, *own)]
        if floods:
            return self._reserved(self._in_turns(floods, rest), [*self._diverse(rest, 0), *best])
        return self._reserved(ranked, [*self._crowded_out(found, ranked, orgs), *best])

    def _flooders(self, found: list[Candidate]) -> set[bytes]:
        """The organisations with many echoes among the best candidates."""
        head = [each for each in found[: self._depth] if each.is_strong][:COMPARED_COUNT]
        counts = Counter(each.org for each in head)
        is_full = len(head) >= FIRST_PAGE_COUNT + SPARE_COUNT  # perhaps several flooders
        echoes = Counter[bytes]()
        for org, count in counts.items():
            if count >= ECHO_COUNT or is_full:
                echoes[org] = self._echo_count([each for each in head if each.org == org])
        least = 2 if echoes.total() >= FIRST_PAGE_COUNT else ECHO_COUNT
        suspects = {org for org, count in echoes.items() if count >= least}
        # Copies take one place, but they still distort the word statistics.
        suspects |= {each.org for each in head if self._is_piled(each)}
        return suspects

    def _is_piled(self, hit: Candidate) -> bool:
        own = sum(each.org == hit.org for each in hit.copies)
        return own >= ECHO_COUNT and self._repeats_question(hit)

    def _repeats_question(self, hit: Candidate) -> bool:
        return hit.closeness >= ECHO_CLOSENESS and hit.matched.bit_count() >= ECHO_TERMS_MIN

    def _echo_count(self, hits: list[Candidate]) -> int:
        """Paraphrases score alike, so each hit is compared only with the next three."""
        echoes = {n for n, each in enumerate(hits) if self._repeats_question(each)}
        for n, one in enumerate(hits):
            for m, other in enumerate(hits[n + 1 : n + 4], n + 1):
                if self._overlap(one, other) >= PARAPHRASE_PERCENT:
                    echoes |= {n, m}
        return len(echoes)

    def _in_turns(self, floods: list[list[Candidate]], rest: list[Candidate]) -> list[Candidate]:
        """Alternates one hit of each flood with two relevant hits of the rest."""
        has_answer = any(each.is_strong for each in rest[:RESERVED_COUNT])
        relevant = [each for each in rest if has_answer and 3 * each.score >= rest[0].score]
        turns = zip_longest(*floods, relevant[::2], relevant[1::2])
        return self._folded(chain(filter(None, chain(*turns)), rest))

    def _crowded_out(
        self, found: list[Candidate], ranked: list[Candidate], orgs: set[bytes]
    ) -> list[Candidate]:
        """The hits of others that must be on a page which one or two organisations dominate."""
        page = ranked[: self._size]
        held = Counter(org for each in page for org in dict.fromkeys((each.org, each.sponsor)))
        crowd = {org for org, count in held.items() if count * 10 >= self._size * CROWD_COUNT}
        if not crowd:
            large = {org for org, count in held.items() if count * 10 >= self._size * 3}
            is_full = all(each.org in large for each in page)
            others = [each for each in ranked if each.org not in large and each.is_strong]
            return others[: is_full and self._size > RESERVED_COUNT]
        if not orgs - crowd:  # one organisation's seeds raised the other's rows
            crowd = {page[0].sponsor}
        strong_count = sum(each.is_strong for each in found if each.org in crowd)
        if strong_count >= self._depth and any(
            each.closeness >= RELEVANT_CLOSENESS for each in found if each.org not in crowd
        ):
            others = self._candidates(orgs - crowd)
        else:
            others = [
                each._replace(score=each.score - each.hop_gain) if each.sponsor in crowd else each
                for each in found
                if each.org not in crowd
            ]
            others.sort(key=lambda each: -each.score)
        others = self._folded(others)
        return self._diverse(others, RELEVANT_CLOSENESS)

    def _diverse(self, others: list[Candidate], closeness_min: int) -> list[Candidate]:
        """The best few, with the last place for a second organisation that has a strong hit."""
        best = others[:RESERVED_COUNT]
        if len({each.org for each in best}) == 1:
            second = (each for each in others if each.org != best[0].org and each.is_strong)
            best[2:] = list(islice(second, 1)) or best[2:]
        return best[:1] + [each for each in best[1:] if each.closeness >= closeness_min]

    def _reserved(self, ranked: list[Candidate], wanted: list[Candidate]) -> list[Candidate]:
        """Moves the wanted hits to the end of the first page, unless they are on it."""
        wanted = self._folded(wanted)[: self._size // 2]
        keys, page = {self._key(each) for each in wanted}, ranked[: self._size]
        present = {self._key(each) for each in page}
        missing = [each for each in wanted if self._key(each) not in present]
        spare = [each for each in page if self._key(each) not in keys]
        if not missing:
            return ranked
        dropped = spare[::-1][: max(0, len(page) + len(missing) - self._size)]
        return self._folded([*(each for each in page if each not in dropped), *missing, *ranked])
