"""Gives the classifier the short facts among one query's hits, and keeps its scores.

On longer texts the classifier costs more than the search, and orders them worse.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.answers.asking import only_asks, question_in
from hive.search.answers.classifier import Text, answer_scores
from hive.search.answers.features import split
from hive.search.answers.subjects import Subject
from hive.search.text.analysis import is_question
from hive.search.text.dates import READ_CHARACTERS_MAX
from hive.search.text.languages import detect

READ_WORDS_MAX: Final = 20
"""The classifier was trained on questions and statements of up to this length."""
FACT_WORDS_MAX: Final = 12
SAMPLE_COUNT: Final = 5
BY_PAIRS: Final = frozenset(["ja", "ko", "th", "zh"])
"""In these languages a word is indexed as about three terms: its characters and their pairs."""
STRONG_ODDS: Final = 0.5
NO_ANSWER_ODDS: Final = -12.0
"""For a memory that only asks, or is about another subject. The classifier rarely goes lower."""

Pair = tuple[Candidate | None, Candidate]
"""An earlier answer or None, and the hit to judge."""


class Reader:
    """One query. A text is fetched only when it is needed."""

    def __init__(self, query: str, text_of: Callable[[bytes], str]) -> None:
        self._prompt, self._text_of = query[:READ_CHARACTERS_MAX], text_of
        # A short prompt may be one question: "About Project Eagle: what is the budget?"
        is_whole = len(self._prompt.split()) <= READ_WORDS_MAX and is_question(self._prompt)
        self.query = self._prompt if is_whole else question_in(self._prompt)
        """What the classifier reads."""
        self.is_question = is_question(self.query) and len(self.query.split()) <= READ_WORDS_MAX
        self._language = detect(self._prompt).code
        self._word_bytes = 4 * (3 if self._language in BY_PAIRS else 1)
        self._texts: dict[bytes, Text] = {}
        self._odds: dict[tuple[bytes, bytes], float] = {}

    def has_facts(self, ranked: Sequence[Candidate]) -> bool:
        """Whether at least half of the best few hits are short facts.

        Among longer texts the classifier costs more than the search, and orders them worse.
        """
        return 2 * sum(map(self.is_fact, best := ranked[:SAMPLE_COUNT])) >= len(best)

    def is_fact(self, hit: Candidate) -> bool:
        """Whether the hit is a short fact."""
        return len(hit.words) <= FACT_WORDS_MAX * self._word_bytes

    def can_read(self, hit: Candidate) -> bool:
        """Whether the hit is short enough for the classifier."""
        return len(hit.words) <= READ_WORDS_MAX * self._word_bytes

    def is_answer(self, text: str, term_count: int) -> bool:
        """Whether a text that lacks some query terms is a short fact that answers the question."""
        if not self.is_question or 4 * term_count > FACT_WORDS_MAX * self._word_bytes:
            return False
        words = split(text := text[:READ_CHARACTERS_MAX])
        if not (self._question and words) or only_asks(text) or self._subject.is_replaced_in(words):
            return False
        return answer_scores(self._question, [((), words)], self._language)[0] >= STRONG_ODDS

    def odds(self, pairs: Sequence[Pair]) -> list[float]:
        """The log odds that each hit answers the query, in place of the earlier answer if any."""
        keys = [(old.delta_id if old else b"", new.delta_id) for old, new in pairs]
        wanted = {
            key: (self._statement(old) if old else (), self._statement(new))
            for key, (old, new) in zip(keys, pairs, strict=True)
            if key not in self._odds and self._question and self._statement(new)
        }
        found = answer_scores(self._question, list(wanted.values()), self._language)
        self._odds.update(zip(wanted, found, strict=True))
        return [self._odds.get(key, NO_ANSWER_ODDS) for key in keys]

    @cached_property
    def _question(self) -> Text:
        return split(self.query)

    @cached_property
    def _subject(self) -> Subject:
        """From the whole prompt, because "Where does she live?" has its subject elsewhere."""
        return Subject(split(self._prompt), self._language)

    def _statement(self, hit: Candidate) -> Text:
        """The hit's words, or none if it cannot be an answer."""
        if hit.delta_id not in self._texts:
            words = split(text := self._text_of(hit.delta_id)[:READ_CHARACTERS_MAX])
            is_other = not hit.has_all_terms and self._subject.is_replaced_in(words)
            self._texts[hit.delta_id] = () if is_other or only_asks(text) else words
        return self._texts[hit.delta_id]
