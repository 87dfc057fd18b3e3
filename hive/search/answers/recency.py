"""Puts the answer to a question first, and a later statement of a fact before an earlier one.

This module picks the hits to compare from their indexed terms. `reader` compares their texts.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.analysis import KEYWORD_COUNT_MAX, STOP_TERMS, stem_terms
from hive.search.answers.judging import answer_first, are_strong
from hive.search.answers.reader import SENTENCE_WORDS_MAX, Pair, Reader
from hive.search.backend import Query
from hive.search.dates import Period, Prefer, preference, read_dates, without_dates
from hive.search.question import reference_ms
from hive.search.retrieval import CLOSE_PERCENT
from hive.search.series import alike, term_set

COMPARED_COUNT: Final = 30
LEADER_COUNT: Final = 3
"""The best hits, which a later statement may pass."""
PASSING_COUNT_MAX: Final = 4
"""Statements that may pass one hit, so that it stays on the page."""
CHANGED_WORDS_MAX: Final = 22
"""Two texts may differ in this many content words, and in one more for four that they share."""
SCORE_MIN: Final = 0.2
"""The classifier's least score for an update, in log odds. The next four add to it."""
SCORE_PER_DOUBLING: Final = 0.4
"""Among twice as many later statements with its query terms, each is less likely the update."""
TOPIC_SCORE: Final = 1.5
"""One word, such as "pump", or a longer text that is no question, may not name a single fact."""
KEYWORDS_SCORE: Final = 0.75
"""A few keywords do so less often than a question."""
LACKING_SCORE: Final = 4.0
"""The user chose each keyword to be found. This is for a statement that has none of the earlier
one's, and in proportion for some."""
PARAPHRASE_CLOSENESS_MIN: Final = 25
"""A statement with no query term needs this closeness, or a word of the earlier one."""
UNRELATED_SCORE: Final = -4.0
"""A hit that scores this low alone, and lacks query terms, need not be compared with another."""
ROUTINE_COUNT_MIN: Final = 5
LEADER_CLOSENESS_MIN: Final = 60
"""A hit that matches worse is replaced only for a question."""


class Recency:
    """The rules for one query."""

    def __init__(
        self, query: Query, text_of: Callable[[bytes], str], found: list[Candidate]
    ) -> None:
        text, now_ms = query.text, reference_ms(query)
        periods = read_dates(text, now_ms)
        if periods and _selects_nothing(periods, text, found):
            text, periods = without_dates(text, periods), []
        self._reader = reader = Reader(text, text_of)
        self._passed: dict[bytes, Candidate] = {}
        """The hit that each one was moved in front of."""
        self.names_past_period = any(each.until_ms < now_ms for each in periods)
        # The classifier does not see when a memory was written.
        self._seeks_answer = reader.is_question and not (periods or query.is_keyword)
        self._seeks_answer &= len(reader.query.split()) <= SENTENCE_WORDS_MAX

    def ordered(self, ranked: list[Candidate]) -> list[Candidate]:
        """Moves later statements in front of the best hits; earlier ones, if the question asks."""
        reader, ranked = self._reader, self._with_answer_first(ranked)
        if not ranked or self.names_past_period:
            return ranked
        prefers = preference(reader.query)
        if prefers is Prefer.OLDER:
            prefers = preference(reader.query, reader.text(ranked[0]))
        head, placed = ranked[:COMPARED_COUNT], ranked[:0]
        term_count = next((x.matched.bit_count() for x in ranked if not x.is_ended), 0)
        while prefers and head and sum(not each.is_ended for each in placed) < LEADER_COUNT:
            leader = head.pop(0)
            is_answer = leader.closeness >= LEADER_CLOSENESS_MIN or reader.is_question
            if placed:  # a further answer is as good as the first
                is_answer = leader.is_strong and leader.matched.bit_count() >= term_count
            if passing := self._passing(leader, head, prefers) if is_answer else []:
                head = [each for each in head if each not in passing]
                self._passed |= {each.delta_id: leader for each in passing}
            placed += [*passing, leader]
        return [*placed, *head, *ranked[COMPARED_COUNT:]]

    def are_strong(self, hits: list[Candidate], found: list[Candidate]) -> list[bool]:
        """Whether each hit is a strong match, or has passed one.

        A caller that wants strong hits only must not get the outdated statement alone.
        """
        judged = hits + [self._passed.get(each.delta_id, each) for each in hits]
        strong = [each.is_strong for each in judged]
        if self._seeks_answer:
            strong = are_strong(self._reader, judged, found)
        return [strong[at] or strong[at + len(hits)] for at in range(len(hits))]

    def _with_answer_first(self, ranked: list[Candidate]) -> list[Candidate]:
        reader = self._reader
        if not (ranked and reader.is_question and reader.is_sentence(best := ranked[0])):
            return ranked
        if not (self._seeks_answer or reader.only_asks(best)):
            return ranked
        first = answer_first(reader, ranked)
        self._passed.setdefault(first.delta_id, best)
        return [first, *(each for each in ranked if each is not first)]

    def _passing(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        """The statements that go before a hit, the preferred one first."""
        reader, rivals = self._reader, self._rivals(leader, others, prefers)
        records: list[Candidate] = []
        pairs: dict[bytes, Pair] = {}
        for each in rivals:
            is_unrelated = reader.known_score(each) < UNRELATED_SCORE
            if leader.matched & ~each.matched and is_unrelated and not reader.is_checked(leader):
                continue
            is_reversed = leader.is_upcoming or (
                prefers is Prefer.OLDER and each.matched == leader.matched
            )
            earlier, later = (each, leader) if is_reversed else (leader, each)
            if not reader.is_next_record(later, earlier):
                pairs[each.delta_id] = earlier, later
            elif len(records := [*records, each]) == PASSING_COUNT_MAX:
                break
        scores = dict(zip(pairs, reader.scores(list(pairs.values())), strict=True))
        scores |= {each.delta_id: math.inf for each in records}
        found = (
            each
            for each in rivals
            if each.delta_id in scores
            and scores[each.delta_id] >= self._score_min(each, leader, rivals)
            and not reader.only_asks(each)
        )
        return list(islice(found, PASSING_COUNT_MAX))

    def _score_min(self, hit: Candidate, leader: Candidate, rivals: Sequence[Candidate]) -> float:
        """How sure the classifier must be that the hit replaces the leader."""
        word_count = len(self._reader.query.split())
        is_word = word_count == 1 and leader.matched.bit_count() == 1
        peer_count = sum(not hit.matched & ~other.matched for other in rivals)
        least = SCORE_MIN + SCORE_PER_DOUBLING * (peer_count.bit_length() - 1)
        if self._reader.is_question and not is_word:
            return least
        lacking = (leader.matched & ~hit.matched).bit_count() / max(1, leader.matched.bit_count())
        is_topic = is_word or word_count > KEYWORD_COUNT_MAX
        least += TOPIC_SCORE if is_topic else KEYWORDS_SCORE
        return least + LACKING_SCORE * lacking

    def _rivals(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        """The hits that may state the same fact. The indexed terms decide, so no text is read."""
        reader = self._reader
        may_lack = reader.is_sentence(leader)
        later = [
            each
            for each in others
            if (not leader.matched & ~each.matched or (may_lack and reader.is_sentence(each)))
            and (
                (each.stated - leader.stated) * prefers > 0 or (leader.is_upcoming and each.matched)
            )
            and not (each.is_ended or each.is_upcoming or leader.is_ended)
        ]
        own, found = term_set(leader.words if later else b"") - STOP_TERMS, []
        for each in later:
            other = term_set(each.words) - STOP_TERMS
            changed_max = CHANGED_WORDS_MAX * reader.terms_per_word + len(own & other) // 4
            if len(own ^ other) > changed_max or reader.is_other_record(each, leader):
                continue
            if not (own & other or each.closeness >= PARAPHRASE_CLOSENESS_MIN):
                continue
            if not (leader.matched & ~each.matched and _is_routine(each, others)):
                found.append(each)
        return sorted(found, key=lambda each: -prefers * each.stated)


def _selects_nothing(periods: list[Period], question: str, found: list[Candidate]) -> bool:
    """Whether the dates are doubtful, and no good match is from such a period or mentions it."""
    if preference(question) is not Prefer.NEWER or not all(x.is_doubtful for x in periods):
        return False
    words = set(stem_terms(" ".join(each.text.split()[-1] for each in periods)))
    good = (x for x in found if 100 * x.score >= CLOSE_PERCENT * found[0].score)
    return not any(each.is_dated or words & term_set(each.words) for each in good)


def _is_routine(hit: Candidate, hits: Sequence[Candidate]) -> bool:
    """Whether it is one of many records with one template, such as readings."""
    same = [x.words for x in hits if x.matched == hit.matched and len(x.words) == len(hit.words)]
    if len(same) < ROUTINE_COUNT_MIN:
        return False
    return len(alike(term_set(hit.words), map(term_set, same))) >= ROUTINE_COUNT_MIN
