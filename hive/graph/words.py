"""The keys under which names are indexed: spellings for suggestions, and terms for recall.

Names are short, so a light stemmer is enough, and the graph needs none of the search libraries.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final

NAME_WORD_COUNT_MAX: Final = 8
PHRASE_WORD_COUNT_MAX: Final = 4
RELATION_WORD_COUNT_MAX: Final = 3
STEM_LENGTH: Final = 7

ID: Final = re.compile("[0-9a-f]{64}")
"""A name of this form is the id of a memory or link."""

_SPACING: Final = re.compile(r"[\s_-]+")
_CAMEL_CASE: Final = re.compile("(?<=[a-z])(?=[A-Z])")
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
    folded = unicodedata.normalize("NFKC", name).casefold()
    return _SPACING.sub(_space_between_digits, folded)


@lru_cache(maxsize=16_384)
def plain_spelling(name: str) -> str:
    """`spelling` without accents."""
    if name.isascii():
        return spelling(name)
    return _ACCENT.sub("", unicodedata.normalize("NFKD", spelling(name))).translate(_PLAIN_LETTERS)


def _space_between_digits(gap: re.Match[str]) -> str:
    """`1-12` and `11-2` stay different, and so do `-5` and `5`."""
    before, after = gap.string[: gap.start()][-1:], gap.string[gap.end() :][:1]
    return " " if after.isdigit() and not before.isalpha() else ""


def words(text: str) -> list[str]:
    """The stems of a text in order. Stop words count only if it has nothing else."""
    if not text.isascii():
        text = _ACCENT.sub("", unicodedata.normalize("NFKD", text))
    found = _WORD.findall(text.casefold())
    return [*filter(None, map(_stem, found))] or found


def _stem(word: str) -> str:
    if word in _STOP_WORDS:
        return ""
    if word.endswith(("s", "d", "r", "g", "e", "y")):
        word = _SUFFIX.sub("", word)
    return word if word.isdigit() else word[:STEM_LENGTH]


@lru_cache(maxsize=16_384)
def name_words(name: str) -> tuple[str, ...]:
    return () if ID.fullmatch(name) else tuple(words(name)[:NAME_WORD_COUNT_MAX])


@lru_cache(maxsize=1_024)
def relation_words(relation: str) -> tuple[str, ...]:
    return tuple(words(_CAMEL_CASE.sub(" ", relation))[:RELATION_WORD_COUNT_MAX])


def link_terms(subject: str, relation: str, object: str) -> set[int]:
    """Each word of either end, each whole name, and each name with a word of the relation.

    The last kind finds the one `based_in` among thousands of links about Acme.
    """
    found: set[int] = set()
    for keys in filter(None, (_name_keys(subject), _name_keys(object))):
        found.update(keys, [keys[0] ^ each for each in _relation_keys(relation)])
    return found


@lru_cache(maxsize=16_384)
def _name_keys(name: str) -> tuple[int, ...]:
    """Of the whole name, then of each word."""
    found = name_words(name)
    return tuple(map(key_of, (" ".join(found[:PHRASE_WORD_COUNT_MAX]), *found))) if found else ()


@lru_cache(maxsize=1_024)
def _relation_keys(relation: str) -> tuple[int, ...]:
    return tuple(key_of(f"|{word}") for word in relation_words(relation) if not word.isdigit())


def phrases(question: Sequence[str]) -> Iterator[str]:
    """The runs of a question's words that could be names."""
    for length in range(1, PHRASE_WORD_COUNT_MAX + 1):
        for start in range(len(question) - length + 1):
            yield " ".join(question[start : start + length])


def qualified(phrase: str, relation_word: str) -> int:
    """The term of a name with a word of the relation."""
    return key_of(phrase) ^ key_of(f"|{relation_word}")


def key_of(text: str) -> int:
    digest = hashlib.blake2s(text.encode(errors="replace"), digest_size=6).digest()
    return int.from_bytes(digest, signed=True)
