"""Puts a later statement of a fact before an earlier one, and any statement before a question.

This module picks the hits to compare from their indexed terms. `restating` compares their texts.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.analysis import STOP_TERMS, is_question, stem_terms, terms
from hive.search.backend import Query
from hive.search.dates import READ_CHARACTERS_MAX, Prefer, preference, read_dates
from hive.search.languages import ENGLISH, detect
from hive.search.question import reference_ms
from hive.search.restating import restates
from hive.search.series import term_set
from hive.search.statements import BY_CHARACTER, Statement, may_ask, only_asks

COMPARED_COUNT: Final = 30
LEADER_COUNT: Final = 3
"""The best hits, which a later statement may pass."""
PASSING_COUNT_MAX: Final = 4
"""Statements that may pass one hit, so that it stays on the page."""
LACKING_COUNT_MAX: Final = 3
CHANGED_WORDS_MAX: Final = 12
"""Two texts may differ in this many content words, and in one more for each that they share."""
LEADER_CLOSENESS_MIN: Final = 60
"""A hit that matches worse is no answer, so nothing can replace it."""
SENTENCE_BYTES_MAX: Final = 4 * 20
"""The terms of one sentence, four bytes each. Longer texts are not read as reworded or asking."""
INDEXED_PER_WORD: Final = 3
"""A Chinese or Japanese word is indexed as its characters and their pairs."""


class Recency:
    """The rule for one query."""

    def __init__(self, query: Query, text_of: Callable[[bytes], str]) -> None:
        self._text, self._text_of = query.text[:READ_CHARACTERS_MAX], text_of
        self._texts: dict[bytes, str] = {}
        self._statements: dict[bytes, Statement] = {}
        language = detect(self._text).code
        self._is_english = language == ENGLISH
        self._best: Candidate
        self._terms_per_word = INDEXED_PER_WORD if language in BY_CHARACTER else 1
        now_ms = reference_ms(query)
        self.names_past_period = any(x.until_ms < now_ms for x in read_dates(query.text, now_ms))

    def ordered(self, ranked: list[Candidate]) -> list[Candidate]:
        """Moves later statements in front of the best hits; earlier ones, if the question asks."""
        if not ranked:
            return ranked
        self._best = ranked[0]
        ranked = self._statement_first(ranked)
        if self.names_past_period:
            return ranked
        prefers = preference(self._text)
        if prefers is Prefer.OLDER:
            prefers = preference(self._text, self._statement(ranked[0]).text)
        head, placed = ranked[:COMPARED_COUNT], ranked[:0]
        term_count = next((x.matched.bit_count() for x in ranked if not x.is_ended), 0)
        while prefers and head and sum(not each.is_ended for each in placed) < LEADER_COUNT:
            leader = head.pop(0)
            is_answer = leader.closeness >= LEADER_CLOSENESS_MIN
            if placed:  # a further answer is as good as the first
                is_answer = leader.is_strong and leader.matched.bit_count() >= term_count
            if passing := self._passing(leader, head, prefers) if is_answer else []:
                head = [each for each in head if each not in passing]
            placed += [*(_as_strong_as(each, leader) for each in passing), leader]
        return [*placed, *head, *ranked[COMPARED_COUNT:]]

    def _statement_first(self, ranked: list[Candidate]) -> list[Candidate]:
        """If the best hits only ask the question too, moves the best statement before them."""
        if len(ranked[0].words) > SENTENCE_BYTES_MAX or not is_question(self._text):
            return ranked
        head = ranked[: PASSING_COUNT_MAX + 1]
        rivals = [
            x for x in head[1:] if x.is_strong and (head[0].matched & ~x.matched).bit_count() <= 1
        ]
        if rivals and self._only_asks(head[0]):
            for each in rivals:
                if not (each.is_ended or self._only_asks(each)) and self._has_topic(each, head[0]):
                    return [each, *(other for other in ranked if other is not each)]
        return ranked

    def _has_topic(self, hit: Candidate, asking: Candidate) -> bool:
        """Whether it has the same terms of the question, except the "much" of "How much"."""
        lacking = self._statement(asking).content - self._statement(hit).content
        skipped = 2 if self._text.lower().startswith("how ") else 0
        is_omissible = skipped and lacking.isdisjoint(self._question.order[skipped:])
        return bool(is_omissible) or not asking.matched & ~hit.matched

    def _only_asks(self, hit: Candidate) -> bool:
        return may_ask(self._read(hit)) and only_asks(self._statement(hit), self._question)

    def _passing(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        if leader.is_ended:
            return []
        sentence_max = SENTENCE_BYTES_MAX * self._terms_per_word
        is_sentence = len(leader.words) <= sentence_max
        lacking_max = LACKING_COUNT_MAX * self._terms_per_word if is_sentence else 0
        rivals = [
            each
            for each in others
            if leader.matched & each.matched
            and (leader.matched & ~each.matched).bit_count() <= lacking_max
            and ((each.stated - leader.stated) * prefers > 0 or leader.is_upcoming)
            and not (each.is_ended or each.is_upcoming)
        ]
        found: list[Candidate] = []
        own = term_set(leader.words if rivals else b"") - STOP_TERMS
        for each in sorted(rivals, key=lambda each: -prefers * each.stated):
            if leader.matched & ~each.matched and len(each.words) > sentence_max:
                continue
            # A first test on the index's terms, which include tags, saves reading most texts.
            other = term_set(each.words) - STOP_TERMS
            changed_max = CHANGED_WORDS_MAX * self._terms_per_word + len(own & other)
            if len(own ^ other) > changed_max or not (own & self._names) <= other:
                continue
            is_reversed = prefers is Prefer.OLDER and each.matched == leader.matched
            later, earlier = (leader, each) if is_reversed else (each, leader)
            if self._restates(later, earlier) and not self._only_asks(each):
                found.append(each)
            if len(found) == PASSING_COUNT_MAX:
                break
        return found

    @cached_property
    def _question(self) -> Statement:
        """A short question may not show its language, so the best hit helps."""
        return Statement(self._text, detect(f"{self._text} {self._read(self._best)}").code)

    @cached_property
    def _names(self) -> frozenset[int]:
        """The names in an English question. In other languages their terms vary with the case."""
        names = [x for x in self._text.split()[1:] if x[0].isupper()] if self._is_english else []
        return frozenset(stem_terms(" ".join(names)))

    @cached_property
    def _indexed_terms(self) -> frozenset[int]:
        return frozenset(terms(self._text).tolist())

    def _read(self, hit: Candidate) -> str:
        if (id := hit.delta_id) not in self._texts:
            self._texts[id] = self._text_of(id)[:READ_CHARACTERS_MAX]
        return self._texts[id]

    def _statement(self, hit: Candidate) -> Statement:
        if (id := hit.delta_id) not in self._statements:
            self._statements[id] = Statement(
                self._read(hit), self._question.language, self._question
            )
        return self._statements[id]

    def _restates(self, later: Candidate, earlier: Candidate) -> bool:
        if self._is_next_record(later, earlier):
            return True
        return restates(self._statement(later), self._statement(earlier), self._question)

    def _is_next_record(self, later: Candidate, earlier: Candidate) -> bool:
        """A shortcut that needs no text: one template, which differs only in a few values."""
        if len(later.words) != len(earlier.words) or earlier.matched.bit_count() < 2:
            return False
        new, old = (memoryview(each.words).cast("I") for each in (later, earlier))
        replaced = [one for one, other in zip(old, new, strict=True) if one != other]
        is_same_topic = later.matched == earlier.matched and self._indexed_terms.isdisjoint(
            replaced
        )
        return is_same_topic and 0 < 3 * len(replaced) <= len(old)


def _as_strong_as(update: Candidate, earlier: Candidate) -> Candidate:
    """A caller that wants strong hits only must not get the outdated statement alone."""
    return update if update.is_strong else update._replace(is_strong=earlier.is_strong)
