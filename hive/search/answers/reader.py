"""Gives the classifier the texts of one query's hits, and keeps its scores."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final

from hive.memory.queries.ranking import Candidate
from hive.search.analysis import STOP_TERMS, is_question, stem_terms, terms
from hive.search.answers.asking import has_name, only_asks, question_in
from hive.search.answers.classifier import Text, answer_scores
from hive.search.answers.features import is_function, split
from hive.search.answers.siblings import Siblings
from hive.search.dates import READ_CHARACTERS_MAX
from hive.search.languages import ENGLISH, detect
from hive.search.question import BY_PAIRS, INDEXED_PER_WORD
from hive.search.series import term_set

SENTENCE_WORDS_MAX: Final = 20
"""The classifier was trained on statements of up to this length."""
QUESTION_WORDS_MIN: Final = 4
CLOSENESS_MIN: Final = 20
"""A hit that matches worse is weak without being read."""
HEAD_WORDS: Final = 3
"""The words that name a record, as in "Ticket SUP-106"."""
RECORD_SCORE_GAP: Final = 0.8
"""Two records of one kind answer a question about equally well."""

_DIGIT: Final = re.compile(r"\d")
_SENTENCE_END: Final = re.compile(r"(?<=[\w)]{4}[.!?])\s|[\n\u3002]")

Pair = tuple[Candidate | None, Candidate]
"""An earlier answer or None, and the hit to judge."""


class Reader:
    """One query. A text is fetched only when it is needed."""

    def __init__(self, query: str, text_of: Callable[[bytes], str]) -> None:
        prompt, self._text_of = query[:READ_CHARACTERS_MAX], text_of
        self.query = question_in(prompt)
        """What the classifier reads."""
        self._around = prompt.replace(self.query, "")
        # A short prompt may be one question: "About Project Eagle: what is the budget?"
        needs_context = has_name(self._around) or len(self.query.split()) < QUESTION_WORDS_MIN
        if needs_context and is_question(prompt) and len(prompt.split()) <= SENTENCE_WORDS_MAX:
            self.query, self._around = prompt, ""
        self.is_question = is_question(self.query)
        self.language, self._languages = detect(prompt)
        self.terms_per_word = INDEXED_PER_WORD if self.language in BY_PAIRS else 1
        self._sentence_bytes_max = 4 * SENTENCE_WORDS_MAX * self.terms_per_word
        self._texts: dict[bytes, str] = {}
        self._words: dict[bytes, Text] = {b"": ()}
        self._scores: dict[tuple[bytes, bytes], float] = {}

    def text(self, hit: Candidate) -> str:
        """The start of the hit's text."""
        if (id := hit.delta_id) not in self._texts:
            self._texts[id] = self._text_of(id)[:READ_CHARACTERS_MAX]
        return self._texts[id]

    def is_sentence(self, hit: Candidate) -> bool:
        """Whether the hit is as short as one statement."""
        return len(hit.words) <= self._sentence_bytes_max

    def only_asks(self, hit: Candidate) -> bool:
        """Whether the hit is a question, which answers nothing."""
        return only_asks(self.text(hit), self.query)

    def names_sibling(self, hit: Candidate) -> bool:
        """Whether the hit has another name or number in the place of the question's."""
        return not hit.has_all_terms and self._siblings.is_named_in(self._split(hit))

    def can_judge(self, hit: Candidate) -> bool:
        """Whether the classifier can tell from the question alone that the hit answers it.

        For "I have a parcel for Marta. Where does she live?" it would accept "Bo lives in Rome".
        So with a longer prompt, the hit must start with one of the prompt's words.
        """
        if not (hit.matched and self.is_sentence(hit)):
            return False
        if not self._around:
            return hit.closeness >= CLOSENESS_MIN
        first = next((x for x in self._split(hit) if not is_function(x.lower(), self.language)), "")
        return not (self._terms | self._context).isdisjoint(terms(first).tolist())

    def is_checked(self, hit: Candidate) -> bool:
        """Whether the question asks if the hit is true. Its names and numbers may be old values."""
        return self.is_question and self._siblings.is_checked(self._split(hit))

    def is_other_record(self, hit: Candidate, other: Candidate) -> bool:
        """Whether the hit lacks query terms of the other, and so is about another subject.

        A subject is named by the prompt around the question, or by the name or id that starts a
        text. For "Which tickets are open?", "Ticket 118 is closed" does not replace "Ticket 106 is
        open".
        """
        if not other.matched & ~hit.matched:
            return False
        if self._context and not self._context & term_set(other.words) <= term_set(hit.words):
            return True
        if self._siblings.changes_subject(self._split(other), self._split(hit)):
            return True
        if not (ids := self._ids(other)) or len(self._split(other)) <= HEAD_WORDS:
            return False  # in "PIN is 4711" the number is the value
        return bool(self._ids(hit).difference(self._question)) and not ids <= set(self._split(hit))

    def is_next_record(self, later: Candidate, earlier: Candidate) -> bool:
        """A shortcut that needs no text: one template, which differs only in a few values.

        "Ida is a dentist" and "Ida is a vegan" look like that too, but score differently.
        """
        if self.known_score(earlier) - self.known_score(later) > RECORD_SCORE_GAP:
            return False
        if len(later.words) != len(earlier.words) or earlier.matched.bit_count() < 2:
            return False
        new, old = (memoryview(each.words).cast("I") for each in (later, earlier))
        replaced = [one for one, other in zip(old, new, strict=True) if one != other]
        is_same_topic = later.matched == earlier.matched and self._terms.isdisjoint(replaced)
        return is_same_topic and 0 < 3 * len(replaced) <= len(old)

    def answer_scores(self, hits: Sequence[Candidate]) -> list[float]:
        """The log odds that each hit answers the query."""
        return self.scores([(None, each) for each in hits])

    def known_score(self, hit: Candidate) -> float:
        """Its result of `answer_scores`, or 0 if that has not been asked for."""
        return self._scores.get((b"", hit.delta_id), 0)

    def scores(self, pairs: Sequence[Pair]) -> list[float]:
        """The log odds that each hit answers the query, in place of the earlier answer if any."""
        keys = [(old.delta_id if old else b"", new.delta_id) for old, new in pairs]
        wanted, language = {}, self._language_with(pairs[0][1]) if pairs else ENGLISH
        for key, (old, new) in zip(keys, pairs, strict=True):
            if key in self._scores:
                continue
            earlier, later = self._split(old) if old else (), self._split(new)
            if old and earlier == later:
                # Two long texts agree in this sentence, or only a symbol changed: "-$500".
                is_changed = old.words == new.words and self.text(old) != self.text(new)
                self._scores[key] = math.inf if is_changed else -math.inf
            elif later and self._question and not self._is_no_answer(new, old):
                wanted[key] = earlier, later
            else:
                self._scores[key] = -math.inf
        if wanted:
            found = answer_scores(self._question, list(wanted.values()), language)
            self._scores.update(zip(wanted, found, strict=True))
        return [self._scores[key] for key in keys]

    @cached_property
    def _terms(self) -> frozenset[int]:
        """All terms of the query, as a memory with its text would have them."""
        return frozenset(terms(self.query).tolist())

    @cached_property
    def _context(self) -> frozenset[int]:
        """The terms that the prompt has only outside its question."""
        if not self._around:
            return frozenset()
        return frozenset(stem_terms(self._around)) - self._terms - STOP_TERMS

    @cached_property
    def _question(self) -> Text:
        return split(self.query)

    @cached_property
    def _siblings(self) -> Siblings:
        return Siblings(self._question, self.language)

    def _is_no_answer(self, hit: Candidate, earlier: Candidate | None) -> bool:
        is_sibling = self.names_sibling(hit)
        if is_sibling and earlier and self.is_checked(earlier):  # only its start names a subject
            is_sibling = self._siblings.is_named_in(self._split(hit)[:HEAD_WORDS])
        return is_sibling or self.only_asks(hit)

    def _ids(self, hit: Candidate) -> set[str]:
        return set(filter(_DIGIT.search, self._split(hit)[:HEAD_WORDS]))

    def _language_with(self, hit: Candidate) -> str:
        """A short query may not show its language. Then the first hit that is read decides."""
        if self.language == ENGLISH and ENGLISH not in self._languages:
            self.language = detect(f"{self.query} {self.text(hit)}").code
            self._languages = (ENGLISH,)
        return self.language

    def _split(self, hit: Candidate) -> Text:
        """Of a long text, the classifier gets the sentence that is closest to the query."""
        if (id := hit.delta_id) not in self._words:
            text = self.text(hit)
            if 2 * len(hit.words) > 3 * self._sentence_bytes_max:
                asked, sentences = self._terms - STOP_TERMS, _SENTENCE_END.split(text)
                text = max(sentences, key=lambda x: len(asked.intersection(terms(x).tolist())))
            self._words[id] = split(text)
        return self._words[id]
