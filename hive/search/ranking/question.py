"""What ranking reads from the text of a query, and the test for a strong match."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.answers.reader import Reader
from hive.search.backend import Query
from hive.search.embedders.coverage import covers, embed_covered, is_multilingual
from hive.search.embedders.static import Embedder, StaticEmbedder
from hive.search.ranking.scoring import MASK_BITS, UNIT
from hive.search.storage.catalogue import FOREVER
from hive.search.text.analysis import (
    STOP_TERMS,
    QueryTerms,
    analyse_query,
    common_terms,
    query_terms,
    stem_terms,
    syllable_terms,
    terms,
    variant_terms,
    whole_identifiers,
    word_terms,
)
from hive.search.text.dates import Period, read_dates
from hive.search.text.languages import ENGLISH, VIETNAMESE
from hive.search.text.names import name_terms, subject_phrases

STRONG_PERCENT: Final = 78
"""The least `closeness` of a strong match."""
SIMILAR_PERCENT: Final = 60
"""A similarity that makes a match strong without any shared word."""
NAMES_PERCENT: Final = 10
SUBJECT_PERCENT: Final = 15
MULTILINGUAL_PERCENT: Final = 10
"""A multilingual model rates unrelated texts this much more similar than an English one."""
TOPIC_PERCENT: Final = 15
"""The similarity to the rest of the question that a memory needs if it has only the names."""

# Without a similarity, a term counts by its length, because long words are rarer.
LETTERS_MAX: Final = 8
PAIR_LETTERS: Final = 5
COMMON_LETTERS: Final = 1
OPENING_TERMS: Final = 12
SENTENCE_TERMS: Final = 32
WITHOUT_CAPITALS: Final = frozenset(["ar", "hi", "ja", "ko", "ta", "th", "zh"])
"""No capital shows a memory's subject in these languages, so its opening terms count more."""
PRIOR_LETTERS: Final = 21
"""Added to the length of the question: half of a short one matches by chance too often."""
ENOUGH_PERCENT: Final = 33
"""The share of those letters that makes a match strong. A prominent term counts half again."""
ENOUGH_BY_LANGUAGE: Final = {
    "ar": 42,
    "de": 22,
    "hi": 38,
    "ja": 56,
    "ko": 48,
    "th": 62,
    "tr": 31,
    "vi": 46,
    "zh": 41,
}
"""Compounds and affixes make shared terms rarer; syllables and overlapping pairs of characters
make them more common."""
MISSING_NAMES_PERCENT: Final = 50
"""A text with the other words but not the names usually says the same of another subject."""
PASSAGE_TERMS: Final = 400
"""A longer text has more of any question's terms by chance, so it loses closeness."""
TERMS_PER_POINT: Final = 20
LENGTH_POINTS_MAX: Final = 20

_KEY_WORD: Final = re.compile(r"(?<=[\s(\"])[^\Wa-z_]\w*+")
_FULL_NAME: Final = re.compile(r" [A-ZÄÖÜ]\w++ [A-ZÄÖÜ]")
_RELATIVE: Final = re.compile(r"\b(?:yesterday|today|tonight|ago|week|weekend|month|year|days)s?$")
_TOPICLESS: Final = frozenset(
    terms(
        "what happened occurred did do done was were we i going on went new news events anything "
        "everything all show list tell summarise summarize summary learned learnt noted recorded "
        "know stored wrote written said discussed talked worked memories remember took place"
    ).tolist()
)


class _AskedIdentifier(NamedTuple):
    """An `Identifier` as masks of a query's terms. `phrase` has its parts, four bytes each."""

    phrase: bytes
    parts: int
    terms: int
    series: int
    has_digit: bool

    def is_in(self, matched: int, words: bytes) -> bool:
        """`OPS 12` counts as `OPS-12`, but `1.2.4.1` does not count as `2.4.1`."""
        if len(self.phrase) == 4 and self.terms:
            return matched & self.terms == self.terms
        punctuated = self.terms & ~self.parts
        return self.phrase in words and matched & punctuated in (0, punctuated)


@dataclass(frozen=True)
class Question:
    """An analysed query. Bit n of a mask stands for the n-th of its terms."""

    text: str
    """Without words such as "yesterday", which mean another day in each memory."""
    words: QueryTerms
    vector: NDArray[np.int8] | None
    """None in a keyword search, and zero if the model cannot read the question."""
    names: int
    """The mask of its names and numbers."""
    dates: int
    """The mask of the terms that a memory from the right period need not contain."""
    subjects: dict[int, tuple[int, int]]
    """See `subject_phrases`."""
    periods: Sequence[Period]
    at_ms: int
    """Memories that ended by this time are not current."""
    embedder: Embedder

    @cached_property
    def has_vector(self) -> bool:
        """False if only words count."""
        return self.vector is not None and bool(np.count_nonzero(self.vector))

    @cached_property
    def crosses_languages(self) -> bool:
        """Whether its vector can find a memory in another language."""
        return self.has_vector and is_multilingual(self.embedder)

    @cached_property
    def all_terms(self) -> int:
        """The mask of all terms."""
        return (1 << min(MASK_BITS, len(self.words.terms))) - 1

    @cached_property
    def word_terms(self) -> list[tuple[str, int]]:
        """Each word with its term."""
        return word_terms(self.text)

    @property
    def asks_only_when(self) -> bool:
        """Whether it has a period and no topic, as in "what happened yesterday?"."""
        return bool(self.periods) and self.dates == self.all_terms

    def marks_name(self, first: int, end: int) -> bool:
        """Whether the capital of one of `subjects` shows a name.

        German capitalises every noun. Outside English, the first word may be any function word.
        """
        language = self.words.language
        return end - first > 1 or language == ENGLISH or (first > 0 and language != "de")

    def lacks_identifier(self, matched: int, words: bytes, is_dated: bool) -> bool:
        """Whether the question names identifiers, and a memory has at most parts of them.

        One whole identifier is enough, unless the memory also has another one's series without
        any of the numbers asked for: "libssl3: fix CVE-2031-1" for "CVE-2031-2 in libssl3".
        """
        asked = self._identifiers
        if is_dated:
            asked = [identifier for identifier in asked if identifier.terms & ~self.dates]
        if not asked:
            return False
        whole = [identifier for identifier in asked if identifier.is_in(matched, words)]
        if not whole:
            # Without a digit it may be a word that has other spellings, such as "Ph.D".
            return any(identifier.has_digit or matched & identifier.parts for identifier in asked)
        for identifier in whole:
            matched &= ~identifier.parts
        return any(matched & identifier.series for identifier in asked)

    @cached_property
    def _identifiers(self) -> list[_AskedIdentifier]:
        if not self.words.identifier_count:
            return []
        return [
            _AskedIdentifier(
                np.array(identifier.parts, dtype=np.uint32).tobytes(),
                _mask(self.words, identifier.parts),
                _mask(self.words, identifier.terms),
                _mask(self.words, [identifier.series] if identifier.series else []),
                identifier.has_digit,
            )
            for identifier in whole_identifiers(self.text)
        ]

    def closeness(
        self,
        matched: int,
        words: bytes,
        similarity: int,
        is_subject: bool,
        is_dated: bool,
        vector_of: Callable[[], NDArray[np.int8]],
    ) -> int:
        """Per cent of the terms that a memory contains, plus its similarity in per cent.

        Names count extra. Nothing here depends on other memories, which a flood could change.
        `words` are the memory's terms, four bytes each, and `vector_of` gives its vector.
        """
        wanted = self.all_terms & ~self.dates if is_dated else self.all_terms
        identifiers = wanted & ((1 << self.words.identifier_count) - 1)
        if identifiers and not matched & identifiers:
            return 0  # vectors cannot tell one identifier from another
        if identifiers and self.lacks_identifier(matched, words, is_dated):
            return 0
        similar = max(0, similarity) * 100 // UNIT
        if not wanted:
            return 100 if is_dated else similar
        matched &= wanted
        names = self.names & wanted
        if not similarity:
            found = self._letter_coverage(matched, wanted, words) * STRONG_PERCENT // 50
            if (term_count := len(words) // 4) > PASSAGE_TERMS:
                found -= min(LENGTH_POINTS_MAX, (term_count - PASSAGE_TERMS) // TERMS_PER_POINT)
        elif self.words.language != ENGLISH:
            found = self._letter_coverage(matched, wanted, words) + similar
        else:
            found = 100 * matched.bit_count() // wanted.bit_count() + similar
        if similarity and self.crosses_languages:
            found, similar = found - MULTILINGUAL_PERCENT, similar - MULTILINGUAL_PERCENT
        if names and similarity:
            found += 2 * NAMES_PERCENT * (matched & names).bit_count() // names.bit_count()
            found -= NAMES_PERCENT
        elif names:
            found -= MISSING_NAMES_PERCENT * (names & ~matched).bit_count() // names.bit_count()
        found += SUBJECT_PERCENT * is_subject
        if similar >= SIMILAR_PERCENT:
            found = max(found, STRONG_PERCENT)
        # "Bo drives a red car" does not say what Bo is allergic to.
        has_only_names = matched and not matched & ~names and wanted != names
        if self.words.language == "de" and not _FULL_NAME.search(self.text):
            is_subject = False  # two capitalised words may be nouns: "das Timeout der Suche"
        is_doubtful = (
            found >= STRONG_PERCENT and has_only_names and (is_subject or matched.bit_count() == 1)
        )
        if is_doubtful and not self._is_on_topic(similar, vector_of):
            return STRONG_PERCENT - 1
        return found

    def _letter_coverage(self, matched: int, wanted: int, words: bytes) -> int:
        """From 0 to 100, where 50 is what a strong match needs in any language."""
        found, total = self._letters(matched), self._letters(wanted)
        if matched == wanted or found == total > 0:
            return 100
        halves = 2 * found
        if matched & self.names or not wanted & self.names:
            halves += sum(map(self._letters, self._prominent(matched, words)))
        enough = ENOUGH_BY_LANGUAGE.get(self.words.language, ENOUGH_PERCENT)
        return min(90, 25 * 100 * halves // (enough * (total + PRIOR_LETTERS)))

    def _prominent(self, matched: int, words: bytes) -> tuple[int, int]:
        """The masks of the terms that stand near another of the question, and that open a memory.

        Terms that match by chance are scattered. One other term may stand between two near ones.
        """
        bits, near, opening = self._bits, 0, 0
        has_opening = len(words) > 4 * SENTENCE_TERMS and self.words.language in WITHOUT_CAPITALS
        for term, bit in bits.items():
            at = words.find(term) if bit & matched else -1
            if has_opening and 0 <= at < 4 * OPENING_TERMS:
                opening |= bit
            while at >= 0:
                first, second = words[at + 4 : at + 8], words[at + 8 : at + 12]
                following = bits.get(first, 0) | bits.get(second, 0)
                if following & matched & ~bit:
                    near |= bit | following & matched
                at = words.find(term, at + 4)
        return near, opening

    @cached_property
    def _bits(self) -> dict[bytes, int]:
        asked = np.array(self.words.terms[:MASK_BITS], dtype=np.uint32)
        return {term.tobytes(): 1 << bit for bit, term in enumerate(asked)}

    def _letters(self, mask: int) -> int:
        return sum(count for bit, count in enumerate(self._letter_counts) if mask >> bit & 1)

    @cached_property
    def _letter_counts(self) -> list[int]:
        """A term of reduced weight repeats others. It would make its word count several times."""
        words = self.words
        counts = {term: min(len(word), LETTERS_MAX) for word, term in self.word_terms}
        common = common_terms(words.language).intersection(words.terms)
        counts |= dict.fromkeys(common, COMMON_LETTERS)
        counts |= {words.terms[at]: 0 for at, each in enumerate(words.percents) if each < 100}
        counted = words.terms[: len(words.terms) - words.auxiliary_count]
        return [counts.get(term, PAIR_LETTERS) for term in counted]

    def _is_on_topic(self, similar: int, vector_of: Callable[[], NDArray[np.int8]]) -> bool:
        if self._topic is None:
            return similar >= SIMILAR_PERCENT
        return int(self._topic.dot(vector_of())) * 100 >= TOPIC_PERCENT * UNIT

    @cached_property
    def _topic(self) -> NDArray[np.int32] | None:
        """The vector without the names, which dominate a sum of word vectors."""
        if not (self.has_vector and isinstance(self.embedder, StaticEmbedder)):
            return None
        rest = {term for bit, term in enumerate(self.words.terms) if not self.names >> bit & 1}
        weights = {word: 1 for word, term in self.word_terms if term in rest}
        return self.embedder.embed_weighted(weights).astype(np.int32)


def reference_ms(query: Query) -> int:
    """The time from which "yesterday" is counted."""
    as_of_ms = query.filter.as_of_ms
    return query.now_ms if as_of_ms is None else min(as_of_ms, query.now_ms)


def read_question(query: Query, embedder: Embedder, terms_max: int) -> Question:
    """Analyses and embeds the query. A keyword search reads no dates."""
    text, filter, now_ms = query.text, query.filter, reference_ms(query)
    periods = [] if query.is_keyword else read_dates(text, now_ms)
    text = text if periods or query.is_keyword else _without_opening(text)
    words, dates = analyse_query(text, terms_max, is_question=not query.is_keyword), 0
    if periods or filter.since_ms is not None or filter.until_ms is not None:
        undated = _TOPICLESS.union(*(query_terms(each.text, terms_max) for each in periods))
        if not undated.issuperset(words.terms):
            for each in periods:
                text = text.replace(each.text, " ") if _RELATIVE.search(each.text) else text
            words = analyse_query(text, terms_max, is_question=not query.is_keyword)
        elif len(text.split()) > 1 and words.terms and not (periods or query.is_keyword):
            periods = [Period("", filter.since_ms or 0, filter.until_ms or FOREVER // 2)]
        dates = _mask(words, undated)
    return Question(
        text,
        words,
        None if query.is_keyword else _vector(embedder, text, words, query.vector),
        _names(words, text),
        dates,
        subject_phrases(text),
        periods,
        now_ms if filter.valid_at_ms is None else filter.valid_at_ms,
        embedder,
    )


class AnalysedText(NamedTuple):
    """What a `Matcher` needs of a text. It does not depend on the query."""

    text: str
    words: bytes
    """Its terms in order, four bytes each."""
    terms: frozenset[int]
    """Also their variants."""
    names: frozenset[int]
    vector: NDArray[np.int8]


def analyse_texts(embedder: Embedder, texts: Sequence[str]) -> list[AnalysedText]:
    """Analyses and embeds texts once, for any number of queries."""
    analysed = []
    for text, vector in zip(texts, embed_covered(embedder, texts), strict=True):
        indexed = terms(text)
        own = frozenset((*indexed.tolist(), *variant_terms(text)))
        names = frozenset(name_terms(text))
        analysed.append(AnalysedText(text, indexed.tobytes(), own, names, vector))
    return analysed


class Matcher:
    """Says whether each text, taken alone, would be a strong hit for one query."""

    def __init__(self, question: Question, vector: NDArray[np.int8]) -> None:
        self.embedder = question.embedder
        self.vector = vector
        self._question = question
        self._subjects = tuple(term | 1 for term in question.subjects)
        self._reader = Reader(question.text, bytes.decode)
        words = question.words
        self._masks: dict[int, int] = {}
        """For each term of a text, the terms of the query that it matches."""
        for number, term in (*enumerate(words.terms), *words.variants()):
            self._masks[term] = self._masks.get(term, 0) | _mask(words, [words.terms[number]])

    def __call__(self, texts: Sequence[str]) -> list[bool]:
        vector = self.vector.astype(np.int32)
        analysed = analyse_texts(self.embedder, texts)
        return [self.is_strong(text, int(text.vector.dot(vector))) for text in analysed]

    @property
    def key_terms(self) -> list[int]:
        """A strong hit has one of these terms, or a similarity of `SIMILAR_PERCENT`."""
        identifiers = (1 << self._question.words.identifier_count) - 1
        return [term for term, mask in self._masks.items() if mask & identifiers or not identifiers]

    def is_strong(self, text: AnalysedText, similarity: int) -> bool:
        """`similarity` is the dot product of the text's vector and the query's."""
        mask = 0
        for term in text.terms.intersection(self._masks):
            mask |= self._masks[term]
        is_subject = not text.names.isdisjoint(self._subjects)
        closeness = self._question.closeness(
            mask, text.words, similarity, is_subject, is_dated=False, vector_of=text.vector.copy
        )
        if closeness >= STRONG_PERCENT:
            return True
        is_related = bool(mask and closeness)  # the closeness is 0 for another identifier
        return is_related and self._reader.is_answer(text.text, len(text.words) // 4)


def strong_matcher(embedder: Embedder, query: str, query_vector: bytes = b"") -> Matcher:
    """Analyses and embeds the query once, for any number of texts. Dates are not read."""
    words = analyse_query(query, MASK_BITS, is_question=True)
    names = _names(words, query)
    vector = _vector(embedder, query, words, query_vector)
    question = Question(query, words, vector, names, 0, subject_phrases(query), (), 0, embedder)
    return Matcher(question, vector)


def _without_opening(text: str) -> str:
    """The topic alone, if the query is an open one such as "What do we know about Ida?"."""
    opening, _, topic = text.partition(" about ")
    has_topic = topic and not STOP_TERMS.issuperset(stem_terms(topic))
    is_open = has_topic and _TOPICLESS.issuperset(set(stem_terms(opening)) - STOP_TERMS)
    return topic.rstrip("?") if is_open else text


def _vector(embedder: Embedder, text: str, words: QueryTerms, given: bytes) -> NDArray[np.int8]:
    if given:
        return np.frombuffer(given, np.int8)
    if not covers(embedder, words.language):
        return np.zeros(embedder.dimensions, dtype=np.int8)
    return np.asarray(embedder.embed([text])[0])


def _names(words: QueryTerms, text: str) -> int:
    names = " ".join([x for x in _KEY_WORD.findall(text) if x[0].isupper() or x[0].isdigit()])
    if not names:
        return 0
    if words.language == VIETNAMESE:  # each syllable of a name is also an ordinary word
        plain = " ".join(filter(str.isascii, names.split()))
        return _mask(words, stem_terms(plain) + syllable_terms(names))
    return _mask(words, stem_terms(names))


def _mask(words: QueryTerms, among: Iterable[int]) -> int:
    wanted = set(among)
    return sum(1 << bit for bit, term in enumerate(words.terms[:MASK_BITS]) if term in wanted)
