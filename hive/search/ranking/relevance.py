"""Decides which of a recall's hits concern a prompt.

A task such as "add a VAT column to the export" is no question, so the strength of a hit says little
about it. The test is the same in every language and with every embedder:

1. The TF-IDF cosine of prompt and memory must reach `SCORE_MIN`. A word's weight comes from the
   number of memories that contain it. Words that no memory has weigh the most, so a prompt about
   something else scores low.
2. The words that they share must together be as rare as a word that only this memory has. Among
   thousands of memories, some contain any one common word.

The prompt's first and last sentences are also tested alone, and so is each item of a list.
`tests/measurements/real_prompts.py` measures the result.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import chain
from operator import eq
from typing import Final, NamedTuple

from hive.search.text.analysis import plain_terms, whole_identifiers, without_function_words

CANDIDATE_COUNT: Final = 30
SCORE_MIN: Final = 0.09
ITEM_SCORE_MIN: Final = 0.12
ITEM_RARE_COUNT: Final = 2
"""An item of a list needs more than a whole memory, because each item adds false matches."""
PADDING_WORD_COUNT: Final = 5
"""Unknown words added to a prompt and to an item. Otherwise one word would decide a short text."""
MEMORY_COUNT_MIN: Final = 100
"""A smaller store counts as this large. In a store of one memory, no word would be rare."""
QUERY_BYTES_MIN: Final = 12
"""A reply such as "continue" would match a memory with that word."""
TEXT_LENGTH_MAX: Final = 8_000
END_COUNT: Final = 2
"""The sentences at each end of a prompt that are also tested alone."""
SEARCHED_LENGTH_MAX: Final = 640
"""The ranking reads 64 terms, which is about so many characters."""

_SENTENCE_END: Final = re.compile(r"\n|(?<=[.?!:])\s|(?<=[\u3002\uff01\uff1f])")
_BULLET: Final = r"(?:[-*+•]|\d{1,3}[.)])[ \t]"
_FIRST_BULLET: Final = re.compile(rf"^([ \t]{{0,8}}){_BULLET}", re.MULTILINE)


class Candidate(NamedTuple):
    title: str
    text: str
    copy_count: int = 0
    """Other memories that state the same."""


class Statistics(NamedTuple):
    """The number of searched memories, and how many of them contain each term."""

    memory_count: int
    frequencies: Mapping[int, int]

    def rarity(self, frequency: int) -> float:
        """The inverse document frequency."""
        return math.log((max(self.memory_count, MEMORY_COUNT_MIN) + 1) / (frequency + 0.5))


class Match(NamedTuple):
    """A relevant candidate. `items` are the relevant items of its list, the best first."""

    score: float
    position: int
    items: list[str]
    cosines: dict[str, float]
    """By each query for which the candidate or one of its items is relevant."""


class _Vector(NamedTuple):
    weights: dict[int, float]
    length: float

    def cosine(self, other: _Vector) -> float:
        shared = self.weights.keys() & other.weights.keys()
        product = math.fsum(self.weights[term] * other.weights[term] for term in shared)
        return product and product / (self.length * other.length)


def queries_of(prompt: str) -> list[str]:
    """The prompt, and its first and last sentences, because pasted text would hide the request."""
    if len((prompt := prompt.strip()).encode()) < QUERY_BYTES_MIN:
        return []
    sentences = map(str.strip, _SENTENCE_END.split(prompt))
    parts = [sentence for sentence in sentences if len(sentence.encode()) >= QUERY_BYTES_MIN]
    starts = (text[:TEXT_LENGTH_MAX] for text in (prompt, *parts[:END_COUNT]))
    ends = (text[-TEXT_LENGTH_MAX:] for text in parts[-END_COUNT:])
    return list(dict.fromkeys((*starts, *ends)))


def searched_text(queries: Sequence[str]) -> str:
    """The one text for which hits are ranked: a short prompt, or the ends of a long one.

    The middle of a long prompt is often pasted text, whose own matches would fill the page.
    """
    whole, *sentences = queries
    if len(whole) <= SEARCHED_LENGTH_MAX // 2 or not sentences:
        return _ends(whole, SEARCHED_LENGTH_MAX)
    return joined(sentences)


def joined(sentences: Sequence[str]) -> str:
    """One text in which each sentence has the same room, the last sentence first."""
    share = SEARCHED_LENGTH_MAX // len(sentences)
    return "\n".join(_ends(sentence, share) for sentence in reversed(sentences))


def _ends(text: str, length: int) -> str:
    half = length // 2
    return text if len(text) <= length else f"{text[:half]} {text[-half:]}"


def crowded_sentences(queries: Sequence[str], found: Sequence[Match]) -> list[str]:
    """The sentences without a match, if the matches of the others took most of the candidates.

    For example, a pasted log resembles fifty incident reports, which all outrank the one memory
    about the request.
    """
    if 2 * len(found) <= CANDIDATE_COUNT:
        return []
    return [query for query in queries[1:] if not any(query in match.cosines for match in found)]


def ordered(found: Sequence[Match]) -> list[Match]:
    """Each query's best match comes first, so that pasted text cannot use up the hook's tokens."""
    leaders = [
        max(found, key=lambda match: match.cosines.get(query, 0))
        for query in dict.fromkeys(chain.from_iterable(match.cosines for match in found))
    ]
    return sorted(found, key=lambda match: (match not in leaders, -match.score))


def split_list(text: str) -> tuple[str, list[str]]:
    """The text before a bullet or numbered list, and its outermost items."""
    if (first := _FIRST_BULLET.search(text)) is None:
        return text, []
    lead, *items = re.split(rf"(?m)^(?={first[1]}{_BULLET})", text)
    return lead.strip(), [item.strip() for item in items]


class Comparison:
    """The words of a prompt's queries and of its candidates.

    A caller looks up the frequencies of `terms` in the index, and passes them to `matches`.
    """

    def __init__(self, queries: Sequence[str], candidates: Sequence[Candidate]) -> None:
        self._candidates = candidates
        self._asked = {
            query: Counter(set(plain_terms(without_function_words(query)))) for query in queries
        }
        self._wholes: list[Counter[int]] = []
        self._items: list[dict[str, Counter[int]]] = []
        for title, text, _ in candidates:
            lead, items = split_list(text)
            terms = {part: plain_terms(part[:TEXT_LENGTH_MAX]) for part in (title, lead, *items)}
            self._wholes.append(Counter(chain(*map(terms.__getitem__, (title, lead, *items)))))
            self._items.append({item: Counter(terms[item]) for item in items})
        self._stored_terms = set(chain(*self._wholes))
        self.terms = sorted(self._stored_terms.union(*self._asked.values()))

    def matches(self, statistics: Statistics) -> list[Match]:
        """The candidates that are relevant as a whole, or through an item."""
        frequencies = {  # a write that waits in the outbox is in no index
            term: max(statistics.frequencies[term], term in self._stored_terms)
            for term in self.terms
        }
        statistics = statistics._replace(frequencies=frequencies)
        asked = {
            query: _vector(words, statistics, PADDING_WORD_COUNT)
            for query, words in self._asked.items()
        }
        found = []
        for position, (title, text, copy_count) in enumerate(self._candidates):
            compare = partial(_relevant_cosines, asked, statistics, copy_count)
            whole = compare(f"{title}\n{text}", self._wholes[position], is_item=False)
            by_item = {
                item: own
                for item, words in self._items[position].items()
                if (own := compare(item, words, is_item=True))
            }
            items = sorted(by_item, key=lambda item: -max(by_item[item].values()))
            cosines: dict[str, float] = {}
            for query, cosine in chain.from_iterable(own.items() for own in by_item.values()):
                cosines[query] = max(cosines.get(query, 0), cosine * SCORE_MIN / ITEM_SCORE_MIN)
            if best := max((whole or cosines).values(), default=0):
                found.append(Match(best, position, items, cosines | whole))
        return found

    def cosines(self, query: str) -> list[float]:
        """Each candidate's cosine with one of the queries, by frequencies among the candidates."""
        statistics = Statistics(len(self._wholes), Counter(chain(*self._wholes)))
        asked = _vector(self._asked[query], statistics, PADDING_WORD_COUNT)
        return [asked.cosine(_vector(words, statistics, 0)) for words in self._wholes]


def _relevant_cosines(
    asked: Mapping[str, _Vector],
    statistics: Statistics,
    copy_count: int,
    text: str,
    words: Counter[int],
    *,
    is_item: bool,
) -> dict[str, float]:
    """A text's cosine with each query for which it is relevant."""
    cosine_min = ITEM_SCORE_MIN if is_item else SCORE_MIN
    rarity_min = statistics.rarity(1) * (ITEM_RARE_COUNT if is_item else 1)
    own: _Vector | None = None
    found = {}
    for query, vector in asked.items():
        if _rarity(words.keys() & vector.weights.keys(), statistics, copy_count) >= rarity_min:
            own = own or _vector(words, statistics, PADDING_WORD_COUNT if is_item else 0)
            cosine = own.cosine(vector)
            if cosine >= cosine_min and not _has_only_other_numbers(text, query):
                found[query] = cosine
    return found


def _vector(words: Counter[int], statistics: Statistics, padding_count: int) -> _Vector:
    weights = {
        term: (1 + math.log(count)) * statistics.rarity(statistics.frequencies[term])
        for term, count in words.items()
    }
    padding = [statistics.rarity(0)] * padding_count
    return _Vector(weights, math.hypot(*weights.values(), *padding))


def _rarity(terms: set[int], statistics: Statistics, copy_count: int) -> float:
    """How unlikely one memory is to have all of these terms by chance. Its copies do not count."""
    frequencies = (max(1, statistics.frequencies[term] - copy_count) for term in terms)
    return math.fsum(map(statistics.rarity, frequencies))


def _has_only_other_numbers(text: str, query: str) -> bool:
    """True for a text about `CVE-2031-1` if the query names only `CVE-2031-2`."""
    if not (asked := [identifier for identifier in whole_identifiers(query) if identifier.series]):
        return False
    series = {identifier.series for identifier in asked}
    numbers = [named.parts for named in whole_identifiers(text) if named.series in series]
    # One may continue the other, as the branch `OPS-12-export` continues `OPS-12`.
    pairs = ((wanted.parts, parts) for wanted in asked for parts in numbers)
    return bool(numbers) and not any(all(map(eq, *pair, strict=False)) for pair in pairs)
