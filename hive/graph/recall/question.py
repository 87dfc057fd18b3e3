"""Compares the words of a question with the names of entities and with relations."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from math import fsum
from typing import Final, NamedTuple, Protocol

from hive.graph.words import (
    NAME_WORD_COUNT_MAX,
    Word,
    key_of,
    phrase_key,
    split,
    split_name,
    split_relation,
    tokens,
)

QUESTION_LENGTH_MAX: Final = 1_024
QUESTION_WORD_COUNT_MAX: Final = 24
CHANCE_COSINE: Final = 0.05
SYNONYM_COSINE: Final = 0.6
"""A word matches a relation in proportion to their cosine, between these two."""
SYNONYM_MATCH: Final = 0.9
"""The same word matches with 1."""
INFLECTED_MATCH: Final = 0.6
"""For a word of a name that only has the same stem."""
VERBATIM_BONUS: Final = 0.3
PROPER_NOUN_BONUS: Final = 0.5

_ANSWER_TYPES: Final = {"where": "location", "when": "date"}

Unexplained = tuple[float, ...]
"""For each word of the question, from 0 to 1: how much of it a path has not matched."""


class Lexicon(Protocol):
    """Knowledge about words in lower case. It must be the same on every node."""

    def cosine(self, word: str, other: str) -> float: ...

    def is_common(self, word: str) -> bool: ...


class Mention(NamedTuple):
    """A name of which the question has at least half."""

    score: float
    name: str
    positions: frozenset[int]
    is_whole: bool


class RelationMatch(NamedTuple):
    gain: float
    """How many more words of the question are explained."""
    fit: float
    """From 0 to 1: how well the question expresses the relation, even in words already used."""
    unexplained: Unexplained


def question_terms(text: str) -> Iterator[int]:
    """If no name has one of these terms, only links on the hits are relevant."""
    yield from (key_of(word.stem) for word in _words_of(text))


def _words_of(text: str) -> list[Word]:
    return split(text[:QUESTION_LENGTH_MAX])[:QUESTION_WORD_COUNT_MAX]


class Question:
    """The words of a question without stop words. "Where" and "when" count as nouns."""

    def __init__(self, text: str, lexicon: Lexicon) -> None:
        self._lexicon = lexicon
        self._written = _words_of(text)
        self._tokens = tokens(text[:QUESTION_LENGTH_MAX])
        self._text = f" {' '.join(self._tokens)} "
        self._folded = self._text.casefold()
        implied = [noun for word, noun in _ANSWER_TYPES.items() if f" {word} " in self._folded]
        self.words = self._written + split(" ".join(implied))
        self.stems = [word.stem for word in self._written]
        self._stem_set = set(self.stems)

    def terms(self) -> set[int]:
        """Each word, and each run of words that could be a whole name."""
        words = self._written
        return {key_of(stem) for stem in self.stems} | {
            phrase_key(words[start:end])
            for start in range(len(words))
            for end in range(start + 1, min(len(words), start + NAME_WORD_COUNT_MAX) + 1)
        }

    def mention(self, name: str) -> Mention | None:
        """Half of a name is enough, but not `Pump 8` for "pump 7"."""
        words = split_name(name)
        missing = [word for word in words if word.stem not in self._stem_set]
        if not words or 2 * len(missing) > len(words):
            return None
        if any(word.stem.isdigit() for word in missing) and any(map(str.isdigit, self.stems)):
            return None
        matches = self._align(words)
        share = len(matches) / len(words)
        score = fsum(matches.values()) * share
        if share == 1:
            written = f" {' '.join(tokens(name))} "
            score += VERBATIM_BONUS * (written.casefold() in self._folded)
            score += VERBATIM_BONUS * (written in self._text)
        score += PROPER_NOUN_BONUS * share * self._is_proper_noun(name)
        return Mention(score, name, frozenset(matches), share == 1)

    def _align(self, words: tuple[Word, ...]) -> dict[int, float]:
        """The position in the question of each word of a name, and how well it matches."""
        matches: dict[int, float] = {}
        for word in words:
            free = [
                (asked == word, position)
                for position, asked in enumerate(self._written)
                if asked.stem == word.stem and position not in matches
            ]
            if free:
                is_equal, position = max(free)
                matches[position] = 1 if is_equal else INFLECTED_MATCH
        return matches

    def _is_proper_noun(self, name: str) -> bool:
        """Whether the question has a word of the name with its capital, other than at its start."""
        return any(token[0].isupper() and token in self._tokens[1:] for token in tokens(name))

    def is_clear(self, mention: Mention, is_relation_asked: bool) -> bool:
        """Whether a name is meant: the film `Test` is not in "write a test"."""
        words = split_name(mention.name)
        if not {*words} <= {*self._written} or all(word.text.isdigit() for word in words):
            return False
        written = f" {' '.join(tokens(mention.name))} "
        if written.casefold() not in self._folded:
            return False
        signs = (
            is_relation_asked,
            len(words) > 1,
            written in self._text,
            self._is_proper_noun(mention.name),
            not all(self._lexicon.is_common(word.text) for word in words),
        )
        return sum(signs) >= 2

    def match(self, relation: str, start: Mention, before: Unexplained) -> RelationMatch:
        """A word that the question repeats, as in "parent's parent", needs a step each time."""
        after = list(before)
        used: set[str] = set()
        rows = []
        for position, word in enumerate(self.words):
            if position not in start.positions and (row := _matches(self._lexicon, word, relation)):
                rows.append(row)
                if before[position] and word.stem not in used:
                    used.add(word.stem)
                    after[position] *= 1 - max(row)
        best = [max(column) for column in zip(*rows, strict=True)] or [0]
        fit = (max(best) + fsum(best) / len(best)) / 2
        return RelationMatch(fsum(before) - fsum(after), fit, tuple(after))


@lru_cache(maxsize=16_384)
def _matches(lexicon: Lexicon, word: Word, relation: str) -> tuple[float, ...]:
    """How well a word matches each word of a relation; empty if it matches none."""

    def match(other: Word) -> float:
        if other.stem == word.stem:
            return 1
        excess = lexicon.cosine(word.text, other.text) - CHANCE_COSINE
        return SYNONYM_MATCH * min(1, max(0, excess / (SYNONYM_COSINE - CHANCE_COSINE)))

    row = tuple(map(match, split_relation(relation)))
    return row if any(row) else ()
