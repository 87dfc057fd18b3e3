"""Compares the words of a question with the names of entities and with relations."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterator
from enum import IntEnum
from functools import cached_property, lru_cache
from itertools import chain
from math import fsum
from typing import Final, NamedTuple, Protocol

from hive.graph.words import (
    NAME_WORD_COUNT_MAX,
    Word,
    corrections,
    key_of,
    phrase_key,
    split,
    split_name,
    split_relation,
    tokens,
)

QUESTION_LENGTH_MAX: Final = 1_024
QUESTION_WORD_COUNT_MAX: Final = 24
CHANCE_COSINE: Final = 0.1
SYNONYM_COSINE: Final = 0.6
"""A word matches a relation in proportion to their cosine, between these two."""
SYNONYM_MATCH: Final = 0.9
"""The same word matches with 1."""
INFLECTED_MATCH: Final = 0.6
"""For a word of a name that only has the same stem, or that the question misspells."""
VERBATIM_BONUS: Final = 0.3
PROPER_NOUN_BONUS: Final = 0.5

_ANSWER_TYPES: Final = {"where": "location", "when": "date"}
_REPETITION: Final = re.compile(r" (?:also|another|co|common|else|others?|same|shar\w+|too|with) ")
_INTERROGATIVE: Final = re.compile(r" (?:how|what|when|where|which|who|whom|whose) ")
_INITIAL: Final = re.compile(r"(?<![^\W_])([A-Z])\.")
_SENTENCE_END: Final = re.compile(r"\n|[.?!:]\s")

Unexplained = tuple[float, ...]
"""For each word of the question, from 0 to 1: how much of it a path has not matched."""
_WordMatches = tuple[float, list[tuple[int, float, slice]]]
"""A relation's fit, and each matching word's position, strength and words nearer to the name."""


class Lexicon(Hashable, Protocol):
    """Knowledge about words in lower case. It must be the same on every node."""

    def cosine(self, word: str, other: str) -> float: ...

    def is_common(self, word: str) -> bool: ...


class Clarity(IntEnum):
    """How clearly a text names an entity. Above `NONE`, it has the whole name word for word."""

    NONE = 0
    """Such as the film `Test` in "write a test"."""
    PLAUSIBLE = 1
    """In the same case as stored, or of several words, or a rare word."""
    PHRASE = 2
    """Of several words, in the same case as stored."""
    PROPER_NOUN = 3
    """With its capital, inside a sentence."""


class Mention(NamedTuple):
    """A name of which the question has at least half."""

    score: float
    name: str
    positions: frozenset[int]
    is_whole: bool
    clarity: Clarity

    def is_second_to(self, first: Mention) -> bool:
        """Whether the question names this entity in full, in other words than the first."""
        return self.is_whole and self.score >= 1 and self.positions.isdisjoint(first.positions)


class RelationMatch(NamedTuple):
    gain: float
    """How many more words of the question are explained."""
    premature: float
    """The part of `gain` from words that lie beyond an unexplained one."""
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
        sentences = [tokens(part) for part in _SENTENCE_END.split(text[:QUESTION_LENGTH_MAX])]
        inner = (token for sentence in sentences for token in sentence[1:])
        self._proper_nouns = {token for token in inner if token[0].isupper() and len(token) > 1}
        self._text = f" {' '.join(chain(*sentences))} "
        self._folded = self._text.casefold()
        self.may_repeat_relation = bool(_REPETITION.search(self._folded))
        """Whether one word may stand for two steps, as in "who else works where Ann does?"."""
        self.is_interrogative = "?" in text or bool(_INTERROGATIVE.match(self._folded))
        implied = [noun for word, noun in _ANSWER_TYPES.items() if f" {word} " in self._folded]
        self.words = self._written + split(" ".join(implied))
        self.stems = [word.stem for word in self._written]
        self._stem_set = set(self.stems)
        self._relations: dict[tuple[str, frozenset[int]], _WordMatches] = {}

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
        words = self._without_omitted_initials(name)
        missing = [word for word in words if word.stem not in self._stem_set]
        misspelt = {
            self._corrections[word.text] for word in missing if word.text in self._corrections
        }
        if not words or 2 * (len(missing) - len(misspelt)) > len(words):
            return None
        if any(word.stem.isdigit() for word in missing) and any(map(str.isdigit, self.stems)):
            return None
        matches = dict.fromkeys(sorted(misspelt), INFLECTED_MATCH) | self._align(words)
        share = len(matches) / len(words)
        score = fsum(matches.values()) * share * share
        name_tokens = tokens(name)
        written = f" {' '.join(name_tokens)} "
        is_proper_noun = not self._proper_nouns.isdisjoint(name_tokens)
        score += PROPER_NOUN_BONUS * share * is_proper_noun
        clarity = Clarity.NONE
        if written.casefold() in self._folded:
            has_same_case = written in self._text
            is_distinctive = len(words) > 1 or not self._lexicon.is_common(words[0].text)
            score += VERBATIM_BONUS * (has_same_case + is_distinctive)
            if is_proper_noun:
                clarity = Clarity.PROPER_NOUN
            elif has_same_case and len(words) > 1:
                clarity = Clarity.PHRASE
            elif (has_same_case or is_distinctive) and not name.isdigit():
                clarity = Clarity.PLAUSIBLE
        return Mention(score, name, frozenset(matches), share == 1, clarity)

    def _without_omitted_initials(self, name: str) -> tuple[Word, ...]:
        """The question's "Arsenal" is the whole name of `Arsenal F.C.`."""
        words = split_name(name)
        omitted = {letter.lower() for letter in _INITIAL.findall(name)} - self._stem_set
        return tuple(word for word in words if word.text not in omitted) if omitted else words

    @cached_property
    def _corrections(self) -> dict[str, int]:
        """The words that a proper noun may have meant, each with the noun's position."""
        nouns = {noun.casefold() for noun in self._proper_nouns}
        found: dict[str, int] = {}
        for position, word in enumerate(self._written):
            if word.text in nouns:
                found |= dict.fromkeys(corrections(word.text), position)
        return found

    def _align(self, words: tuple[Word, ...]) -> dict[int, float]:
        """The position in the question of each word of a name, and how well it matches."""
        matches: dict[int, float] = {}
        for word in words:
            free = [
                (asked.text.removesuffix("s") == word.text.removesuffix("s"), position)
                for position, asked in enumerate(self._written)
                if asked.stem == word.stem and position not in matches
            ]
            if free:
                is_equal, position = max(free)
                matches[position] = 1 if is_equal else INFLECTED_MATCH
        return matches

    def match(self, relation: str, start: Mention, before: Unexplained) -> RelationMatch:
        """What a step with this relation explains.

        Steps should follow the words outwards from the name, as in "the city of the employer of
        Ann". A word that the question repeats, as in "parent's parent", needs a step each time.
        """
        fit, matches = self._word_matches(relation, start.positions)
        if not matches:
            return RelationMatch(0, 0, 0, before)
        after = list(before)
        used: set[str] = set()
        gain = 0.0
        premature = 0.0
        for position, strength, nearer in matches:
            stem = self.words[position].stem
            if before[position] and stem not in used:
                used.add(stem)
                explained = before[position] * strength
                after[position] -= explained
                gain += explained
                premature += explained * max(after[nearer], default=0)
        return RelationMatch(gain, premature, fit, tuple(after))

    def _word_matches(self, relation: str, named: frozenset[int]) -> _WordMatches:
        if (relation, named) not in self._relations:
            rows: list[tuple[float, ...]] = []
            matches = []
            for position, nearer in _outwards(named, len(self._written), len(self.words)):
                if row := _matches(self._lexicon, self.words[position], relation):
                    rows.append(row)
                    matches.append((position, max(row), nearer))
            best = [max(column) for column in zip(*rows, strict=True)] or [0]
            self._relations[relation, named] = (max(best) + fsum(best) / len(best)) / 2, matches
        return self._relations[relation, named]


@lru_cache(maxsize=256)
def _outwards(named: frozenset[int], written_count: int, count: int) -> list[tuple[int, slice]]:
    """The positions after a name, those before it, and implied words; each with the nearer ones."""
    first = min(named)
    after = [(at, slice(first, at)) for at in range(first, written_count) if at not in named]
    before = [(at, slice(at + 1, first)) for at in reversed(range(first))]
    implied = [(at, slice(written_count)) for at in range(written_count, count)]
    return after + before + implied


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
