"""The keys under which names are indexed: spellings for suggestions, and terms for recall.

Names are short, so a light stemmer is enough, and the graph needs none of the search libraries.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Iterable
from difflib import SequenceMatcher
from functools import lru_cache
from string import ascii_lowercase
from typing import Final, NamedTuple

NAME_WORD_COUNT_MAX: Final = 8
RELATION_WORD_COUNT_MAX: Final = 8
COMPARED_LENGTH: Final = 64
STEM_LENGTH: Final = 7
TYPO_LENGTHS: Final = range(4, 21)
"""The lengths of the words in which a typing error is corrected."""

ID: Final = re.compile("[0-9a-f]{64}")
"""A name of this form is the id of a memory or link."""

_SPACING: Final = re.compile(r"[\s_-]+")
_KEPT_SPACING: Final = re.compile(r"(?<![a-z\s_-])[\s_-]+\d")
"""Where `_space_between_digits` keeps a space in lower-case ASCII."""
_CAMEL_CASE: Final = re.compile("(?<=[a-z])(?=[A-Z])")
_AUXILIARY: Final = re.compile(r"^(?:is|are|was|were|has|have|had)[\s_-]+(?=\w)", re.IGNORECASE)
_ACCENT: Final = re.compile("[\u0300-\u036f]")
_PLAIN_LETTERS: Final = str.maketrans(
    {"ø": "o", "ł": "l", "đ": "d", "ð": "d", "\u0131": "i", "æ": "ae", "œ": "oe", "\u2019": "'"}
)
"""Characters that Unicode does not decompose."""
_UNSPACED: Final = "\u0e01-\u0eff\u3041-\u30ff\u3400-\u9fff"
_WORD: Final = re.compile(rf"\d+|[{_UNSPACED}]|[^\W\d_{_UNSPACED}]+")
_SUFFIX: Final = re.compile("(?<=...)(?:ie[sdr]|iers|ing|e[sdr]|ers|(?<!s)s|e|y)$")
_STOP_TEXT: Final = """a about an and are as at be by did do does for from had has have how in is it
of on or s that the this to was were what when where which who whom whose why with"""
_STOP_WORDS: Final = frozenset(_STOP_TEXT.split())


def spelling(name: str) -> str:
    """What names have in common that differ only in case, spaces, hyphens or underscores."""
    caseless = unicodedata.normalize("NFKC", name).casefold()
    if caseless.isascii() and not _KEPT_SPACING.search(caseless):
        return _SPACING.sub("", caseless)
    return _SPACING.sub(_space_between_digits, caseless)


@lru_cache(maxsize=16_384)
def plain_spelling(name: str) -> str:
    """`spelling` without accents."""
    if name.isascii():
        return spelling(name)
    return _without_accents(spelling(name))


def folded(name: str) -> str:
    """What names have in common that differ only in case or accents."""
    return _without_accents(unicodedata.normalize("NFKC", name).casefold())


def _without_accents(text: str) -> str:
    return _ACCENT.sub("", unicodedata.normalize("NFKD", text)).translate(_PLAIN_LETTERS)


@lru_cache(maxsize=1_024)
def relation_spelling(relation: str) -> str:
    """`plain_spelling` without a leading auxiliary verb: `wasBornIn` equals `born_in`."""
    return plain_spelling(_AUXILIARY.sub("", _CAMEL_CASE.sub(" ", relation)))


def corrections(word: str) -> set[str]:
    """The words with one letter added, removed or replaced, or with two neighbours swapped."""
    if len(word) not in TYPO_LENGTHS or not word.isalpha():
        return set()
    found: set[str] = set()
    for position in range(len(word) + 1):
        head = word[:position]
        tail = word[position:]
        found.update((head + tail[1:], head + tail[1:2] + tail[:1] + tail[2:]))
        for rest in (tail, tail[1:]):
            found.update([head + letter + rest for letter in ascii_lowercase])
    return found - {word}


def likeness(first: str, second: str) -> float:
    """How similar the letters of two names are, from 0 to 1. Of a long name, its end counts."""
    ours, theirs = (plain_spelling(name)[-COMPARED_LENGTH:] for name in (first, second))
    return SequenceMatcher(None, ours, theirs).ratio()


def _space_between_digits(gap: re.Match[str]) -> str:
    """`1-12` and `11-2` stay different, and so do `-5` and `5`."""
    before, after = gap.string[: gap.start()][-1:], gap.string[gap.end() :][:1]
    return " " if after.isdigit() and not before.isalpha() else ""


class Word(NamedTuple):
    """`text` is in lower case and without accents."""

    text: str
    stem: str


def tokens(text: str) -> list[str]:
    """The words and numbers of a text, without accents."""
    if not text.isascii():
        text = _ACCENT.sub("", unicodedata.normalize("NFKD", text))
    return _WORD.findall(text)


def split(text: str) -> list[Word]:
    """The words of a text in order. Stop words count only if it has nothing else."""
    found = [token.casefold() for token in tokens(text)]
    if not text.isascii():
        found = [token.translate(_PLAIN_LETTERS) for token in found]
    stemmed = [Word(token, stem) for token in found if (stem := _stem(token))]
    return stemmed or [Word(token, token) for token in found]


def _stem(word: str) -> str:
    if word in _STOP_WORDS:
        return ""
    if word.endswith(("s", "d", "r", "g", "e", "y")):
        word = _SUFFIX.sub("", word)
    return word if word.isdigit() else word[:STEM_LENGTH]


@lru_cache(maxsize=16_384)
def split_name(name: str) -> tuple[Word, ...]:
    return () if ID.fullmatch(name) else tuple(split(name)[:NAME_WORD_COUNT_MAX])


@lru_cache(maxsize=1_024)
def split_relation(relation: str) -> tuple[Word, ...]:
    """Its last distinct words, which are the specific ones of a path or URL."""
    distinct = dict.fromkeys(split(_CAMEL_CASE.sub(" ", relation)))
    return tuple(distinct)[-RELATION_WORD_COUNT_MAX:]


def relation_words(relation: str) -> tuple[str, ...]:
    return tuple(word.stem for word in split_relation(relation))


@lru_cache(maxsize=16_384)
def name_terms(name: str) -> tuple[int, ...]:
    """The keys of the whole name and of each stem."""
    words = split_name(name)
    return (phrase_key(words), *(key_of(word.stem) for word in words)) if words else ()


def corrected_terms(name: str) -> list[int]:
    """The keys of the other stems that a name may have meant."""
    words = split_name(name)
    stems = {_stem(other) for word in words for other in corrections(word.text)}
    return sorted(map(key_of, stems - {word.stem for word in words}))


def clear_caches() -> None:
    """Drops the cached names and relations, of which some may have been erased."""
    for cached in (plain_spelling, relation_spelling, split_name, split_relation, name_terms):
        cached.cache_clear()


def phrase_key(words: Iterable[Word]) -> int:
    """The same for any order of the words, and for their regular plurals."""
    return key_of("=" + " ".join(sorted(word.text.removesuffix("s") for word in words)))


def key_of(text: str) -> int:
    digest = hashlib.blake2s(text.encode(errors="replace"), digest_size=6).digest()
    return int.from_bytes(digest, signed=True)
