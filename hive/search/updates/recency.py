"""Puts a later statement of a fact before an earlier one, and any statement before a question.

This module picks the hits to compare from their indexed terms. `classifier` compares their texts.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.analysis import KEYWORD_COUNT_MAX, STOP_TERMS, is_question, stem_terms, terms
from hive.search.backend import Query
from hive.search.dates import READ_CHARACTERS_MAX, Prefer, preference, read_dates
from hive.search.languages import ARABIC, ENGLISH, VIETNAMESE, detect
from hive.search.question import BY_PAIRS, INDEXED_PER_WORD, reference_ms
from hive.search.series import alike, term_set
from hive.search.updates.asking import only_asks
from hive.search.updates.classifier import Text, encode, update_score

COMPARED_COUNT: Final = 30
LEADER_COUNT: Final = 3
"""The best hits, which a later statement may pass."""
PASSING_COUNT_MAX: Final = 4
"""Statements that may pass one hit, so that it stays on the page."""
LACKING_COUNT_MAX: Final = 3
CHANGED_WORDS_MAX: Final = 22
"""Two texts may differ in this many content words, and in one more for four that they share."""
SCORE_MIN: Final = 0.0
"""The classifier's least score for an update, in log odds. The next three add to it."""
SCORE_PER_DOUBLING: Final = 0.75
"""Among twice as many later statements with its query terms, each is less likely the update."""
TOPIC_SCORE: Final = 1.5
"""One word, such as "pump", or a longer text that is no question, may not name a single fact."""
PARAPHRASE_SCORE: Final = 1.0
"""For a statement without any query term, which only its vector or a name has found."""
PARAPHRASE_CLOSENESS_MIN: Final = 25
"""Such a statement needs this closeness, or a word of the earlier one."""
PARAPHRASE_COUNT: Final = 5
"""It must also be among so many hits after the earlier one."""
CERTAIN_SCORE: Final = 0.5
"""What it takes to move the best match down although it is the later statement."""
ROUTINE_COUNT_MIN: Final = 5
LEADER_CLOSENESS_MIN: Final = 60
"""A hit that matches worse is replaced only for a question, by one with all its query terms."""
SENTENCE_BYTES_MAX: Final = 4 * 20
"""The terms of one sentence, four bytes each. Longer texts are not read as reworded or asking."""

_NUMBER: Final = re.compile(r"\b\d+\b", re.ASCII)
_NAME: Final = re.compile(r"(?: [A-Z]\w+\.?)+")
_SENTENCE_END: Final = re.compile(r"(?<=[\w)]{4}[.!?])\s|[\n\u3002]")


class Recency:
    """The rule for one query."""

    def __init__(self, query: Query, text_of: Callable[[bytes], str]) -> None:
        self._text, self._text_of = query.text[:READ_CHARACTERS_MAX], text_of
        self._texts: dict[bytes, str] = {}
        self._encoded: dict[bytes, Text] = {}
        self._scores: dict[tuple[bytes, bytes], float] = {}
        language = detect(self._text).code
        self._is_english = language == ENGLISH
        self._best: Candidate
        self._terms_per_word = INDEXED_PER_WORD if language in BY_PAIRS else 1
        self._asked_per_word = {ARABIC: 2, VIETNAMESE: 3}.get(language, self._terms_per_word)
        self._sentence_bytes_max = SENTENCE_BYTES_MAX * self._terms_per_word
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
            prefers = preference(self._text, self._read(ranked[0]))
        if prefers is Prefer.NEWER:
            ranked = self._answer_first(ranked)
        head, placed = ranked[:COMPARED_COUNT], ranked[:0]
        term_count = next((x.matched.bit_count() for x in ranked if not x.is_ended), 0)
        while prefers and head and sum(not each.is_ended for each in placed) < LEADER_COUNT:
            leader = head.pop(0)
            is_answer = leader.closeness >= LEADER_CLOSENESS_MIN or is_question(self._text)
            is_answer &= leader.matched > 0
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

    def _answer_first(self, ranked: list[Candidate]) -> list[Candidate]:
        """Keeps an answer before a later remark that only matches better: "Bo forgot the code"."""
        best = ranked[0]
        if len(best.words) > self._sentence_bytes_max or not is_question(self._text):
            return ranked
        for each in ranked[1:LEADER_COUNT]:
            is_current = not (each.is_ended or each.is_upcoming)
            if (
                is_current
                and each.is_strong
                and each.stated < best.stated
                and len(each.words) <= self._sentence_bytes_max
                and (best.matched & ~each.matched).bit_count() <= self._asked_per_word
                and self._has_same_subject(term_set(best.words), term_set(each.words))
                and not self._is_next_record(best, each)
                and self._score(best, each) <= -CERTAIN_SCORE
                and self._score(each, best) >= CERTAIN_SCORE
                and not self._only_asks(each)
            ):
                return [each, *(other for other in ranked if other is not each)]
        return ranked

    def _has_topic(self, hit: Candidate, asking: Candidate) -> bool:
        """Whether it has the same terms of the question, except the "much" of "How much"."""
        if not asking.matched & ~hit.matched:
            return True
        lacking = term_set(asking.words) - term_set(hit.words) - STOP_TERMS
        return self._text.lower().startswith("how ") and lacking.isdisjoint(
            stem_terms(self._text)[2:]
        )

    def _only_asks(self, hit: Candidate) -> bool:
        return only_asks(self._read(hit), self._text)

    def _passing(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        """The statements that go before a hit, the preferred one first."""
        rivals, found = self._rivals(leader, others, prefers), []
        word_count = len(self._text.split())
        is_word = word_count == 1 and leader.matched.bit_count() == 1
        is_topic = is_word or (word_count > KEYWORD_COUNT_MAX and not is_question(self._text))
        for each in rivals:
            peer_count = sum(not each.matched & ~other.matched for other in rivals)
            least = SCORE_MIN + SCORE_PER_DOUBLING * (peer_count.bit_length() - 1)
            least += TOPIC_SCORE * is_topic + PARAPHRASE_SCORE * (not each.matched)
            is_reversed = leader.is_upcoming or (
                prefers is Prefer.OLDER and each.matched == leader.matched
            )
            later, earlier = (leader, each) if is_reversed else (each, leader)
            is_update = self._is_next_record(later, earlier) or self._score(later, earlier) >= least
            if is_update and not self._only_asks(each):
                found.append(each)
            if len(found) == PASSING_COUNT_MAX:
                break
        return found

    def _rivals(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        """The hits that may state the same fact. The indexed terms decide, so no text is read."""
        is_sentence = len(leader.words) <= self._sentence_bytes_max
        may_lack = is_sentence and leader.closeness >= LEADER_CLOSENESS_MIN
        lacking_max = LACKING_COUNT_MAX * self._asked_per_word if may_lack else 0
        later = [
            each
            for at, each in enumerate(others)
            if (leader.matched & each.matched or at < PARAPHRASE_COUNT)
            and (leader.matched & ~each.matched).bit_count() <= lacking_max
            and ((each.stated - leader.stated) * prefers > 0 or leader.is_upcoming)
            and not (each.is_ended or each.is_upcoming or leader.is_ended)
        ]
        own, found = term_set(leader.words if later else b"") - STOP_TERMS, []
        for each in later:
            lacks_terms = leader.matched & ~each.matched
            if lacks_terms and len(each.words) > self._sentence_bytes_max:
                continue
            other = term_set(each.words) - STOP_TERMS
            changed_max = CHANGED_WORDS_MAX * self._terms_per_word + len(own & other) // 4
            if len(own ^ other) > changed_max or not self._has_same_subject(own, other):
                continue
            if not (own & other or each.closeness >= PARAPHRASE_CLOSENESS_MIN):
                continue
            if not (lacks_terms and _is_routine(each, others)):
                found.append(each)
        return sorted(found, key=lambda each: -prefers * each.stated)

    def _has_same_subject(self, own: frozenset[int], other: frozenset[int]) -> bool:
        """Whether `other` has the question's numbers, and a part of each name, that `own` has."""
        return not any(name & own and not name & other for name in self._names)

    @cached_property
    def _language(self) -> str:
        """A short question may not show its language, so the best hit helps."""
        return detect(f"{self._text} {self._read(self._best)}").code

    @cached_property
    def _question(self) -> Text:
        return encode(self._text, self._language)

    @cached_property
    def _names(self) -> list[frozenset[int]]:
        """The terms of each number and name. Outside English, a name's terms vary with its case."""
        found = _NUMBER.findall(self._text) + (
            _NAME.findall(self._text) if self._is_english else []
        )
        return [frozenset(stem_terms(each)) for each in found]

    @cached_property
    def _indexed_terms(self) -> frozenset[int]:
        return frozenset(terms(self._text).tolist())

    def _read(self, hit: Candidate) -> str:
        if (id := hit.delta_id) not in self._texts:
            self._texts[id] = self._text_of(id)[:READ_CHARACTERS_MAX]
        return self._texts[id]

    def _encode(self, hit: Candidate) -> Text:
        """The classifier knows short notes, so of a long text it gets the closest sentence."""
        if (id := hit.delta_id) not in self._encoded:
            text = self._read(hit)
            if 2 * len(hit.words) > 3 * self._sentence_bytes_max:
                asked, sentences = self._indexed_terms - STOP_TERMS, _SENTENCE_END.split(text)
                text = max(sentences, key=lambda x: len(asked.intersection(terms(x).tolist())))
            self._encoded[id] = encode(text, self._language)
        return self._encoded[id]

    def _score(self, later: Candidate, earlier: Candidate) -> float:
        if (key := (later.delta_id, earlier.delta_id)) not in self._scores:
            old, new = self._encode(earlier), self._encode(later)
            if old != new:
                self._scores[key] = update_score(self._question, old, new)
            else:  # two long texts agree in this sentence, or only a symbol changed: "-$500"
                is_changed = later.words == earlier.words and self._read(later) != self._read(
                    earlier
                )
                self._scores[key] = math.inf if is_changed else -math.inf
        return self._scores[key]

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


def _is_routine(hit: Candidate, hits: Sequence[Candidate]) -> bool:
    """Whether it is one of many records with one template, such as readings."""
    same = [x.words for x in hits if x.matched == hit.matched and len(x.words) == len(hit.words)]
    if len(same) < ROUTINE_COUNT_MIN:
        return False
    return len(alike(term_set(hit.words), map(term_set, same))) >= ROUTINE_COUNT_MIN


def _as_strong_as(update: Candidate, earlier: Candidate) -> Candidate:
    """A caller that wants strong hits only must not get the outdated statement alone."""
    return update if update.is_strong else update._replace(is_strong=earlier.is_strong)
