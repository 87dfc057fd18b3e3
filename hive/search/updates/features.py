"""The classifier's input: each word of a text, and how it matches the words of the other texts.

Training uses the same code, so any change to a feature needs new weights. Every value is a small
multiple of a power of two, which makes the sums exact on every machine.
"""

from __future__ import annotations

import math
import re
import unicodedata
import zlib
from functools import cache
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.analysis import STOP_WORDS, stem_terms
from hive.search.dates import READ_CHARACTERS_MAX, is_calendar_name, is_count_word
from hive.search.embedders.static import DIMENSIONS, VECTOR_LENGTH, StaticEmbedder
from hive.search.languages import ENGLISH, VIETNAMESE, is_function_word, script_of

WORDS_MAX: Final = 64
LETTERS_MAX: Final = 40
BUCKET_COUNT: Final = 16_384
SPELLING_DIMENSIONS: Final = 128
SPELLING_LENGTH: Final = 64
TEXT_COUNT: Final = 3
"""The question, the earlier text and the later text, in that order."""
MATCH_COUNT: Final = 3 * TEXT_COUNT + 1

_UNSPACED: Final = "\u0e01-\u0e5b\u3041-\u309f\u4e00-\u9fff"
_MARKS: Final = "\u0300-\u036f\u0591-\u05bd\u064b-\u065f\u0900-\u0963\u0981-\u0d4d"
_ADDRESS_OR_NUMBER: Final = r"(?a:[\w.]{1,64}@[\w.]+\w)|[$€£#]?\d+(?:[.,:/-]\d+)*[a-zA-Z%]*"
_PUNCTUATION: Final = r"[?,:;\u061f\u060c\u3001]|[.\u3002](?=\s*\S)"
_ASCII_WORD: Final = re.compile(rf"{_ADDRESS_OR_NUMBER}|[^\W_]+|{_PUNCTUATION}")
_DIGITS: Final = re.compile(r"\d{1,15}(?:[.,]\d{3}(?!\d))?")
_MODEL: Final = StaticEmbedder()


class Word(NamedTuple):
    """What is known of a word without its sentence."""

    term: int
    """Equal for words with the same stem."""
    buckets: list[int]
    """Rows of a learned table, for the word, its start, its ending and its stem."""
    flags: list[bool]
    vector: NDArray[np.int8]
    """Its meaning in the default model, then its spelling."""


def split(text: str) -> list[str]:
    """The first words and punctuation marks. Scripts without spaces are split into characters."""
    text = text[:READ_CHARACTERS_MAX]
    if text.isascii():
        found = _ASCII_WORD.findall(text)
    else:
        found = _any_word().findall(unicodedata.normalize("NFKC", text))
    return [word[:LETTERS_MAX] for word in found[:WORDS_MAX]]


def is_function(word: str, language: str) -> bool:
    """Whether a word in lower case is a function word or a Japanese particle."""
    if language == ENGLISH:
        return word in STOP_WORDS
    return is_function_word(word, language) or "\u3041" <= word < "\u30a0"


def read_word(written: str, language: str) -> Word:
    """The features of one item of `split`."""
    word = written.lower()
    stems, number, script = stem_terms(word), _DIGITS.search(word), script_of(word[0])
    term = stems[0] if len(stems) == 1 and language != VIETNAMESE else _hash(word)
    form = re.sub(r"\d", "0", word)
    ending = 1 if script == "ko" else 2  # a Korean letter is a syllable
    stem = re.sub("0+", "0", form) if number else str(term)
    if number:  # numbers of similar size count as similarly spelled
        size = (int(re.sub("[.,]", "", number[0])) ** 2).bit_length()
        grams = [stem, form, *(f"#{size + step}" for step in range(6))]
    else:
        grams = [f"<{word}"[at : at + ending + 1] for at in range(max(1, len(word) + 1 - ending))]
    flags = [
        is_function(word, language),
        bool(number) or is_count_word(word),
        word.isdigit(),
        written[0].isupper(),
        len(written) > 1 and written.isupper(),
        is_calendar_name(word),
        len(word) == 1 and not word.isalnum(),
        word in ("?", "\u061f"),
        "@" in word,
        len(word) <= 2,
        len(word) >= 7,
        language == ENGLISH,
        language == "de",  # every noun has a capital
        language in ("ar", "hi", "ja", "ko", "th", "zh"),  # no word has
        language in ("ja", "th", "vi", "zh"),  # a word has several items
        language in ("hi", "ja", "ko", "tr"),  # the verb comes last
    ]
    keys = f"<{form}>", f"<{form[: 2 * ending]}", f"{form[-ending:]}>", stem
    meaning = _MODEL.embed([word if word.isascii() or script in ("latin", "ru") else ""])[0]
    buckets = [_hash(key) % BUCKET_COUNT for key in keys]
    return Word(term, buckets, flags, np.concatenate([meaning, _spelling(grams)]))


def compare(
    terms: NDArray[np.int64], vectors: NDArray[np.int8], lengths: list[int]
) -> tuple[NDArray[np.float32], NDArray[np.float32]]:
    """Compares the words of the three texts, which are given one after another.

    Returns the similarity of every pair of words by stem, meaning and spelling, and for each word
    its best match of each kind in each text. A word that both texts have is no candidate for a
    match by meaning or spelling: "price" matters as a synonym only if "cost" is missing.
    """
    count, starts = len(terms), [0, lengths[0], lengths[0] + lengths[1]]
    floats = vectors.astype(np.float32)
    meaning, spelling = floats[:, :DIMENSIONS], floats[:, DIMENSIONS:]
    pairs = np.empty((3, count, count), dtype=np.float32)
    pairs[0] = terms[:, None] == terms
    pairs[1] = meaning @ meaning.T * (2 / VECTOR_LENGTH**2)
    pairs[2] = spelling @ spelling.T / SPELLING_LENGTH**2
    has_word = np.maximum.reduceat(pairs[0], starts)
    is_missing = 1 - has_word.repeat(lengths, axis=0).T
    best = np.maximum.reduceat(pairs[1:] * is_missing, starts, axis=1).reshape(-1, count)
    matches = np.concatenate([has_word, best, np.ones((1, count), dtype=np.float32)])
    return pairs, matches.T


def _spelling(grams: list[str]) -> NDArray[np.int8]:
    """A random projection of the letter groups, of length `SPELLING_LENGTH`."""
    counts = np.zeros(SPELLING_DIMENSIONS, dtype=np.int64)
    for gram in grams:
        code = _hash(gram)
        for half in (code, code >> 16):
            counts[half % SPELLING_DIMENSIONS] += 1 if half & SPELLING_DIMENSIONS else -1
    length = max(1, math.isqrt(32**2 * int(counts.dot(counts))))
    return (counts * (32 * SPELLING_LENGTH) // length).astype(np.int8)


def _hash(text: str) -> int:
    return zlib.crc32(text.encode("utf-8", "replace"))


@cache
def _any_word() -> re.Pattern[str]:
    """Compiled on first use, because these ranges are slow to compile."""
    character = f"[\u0e40-\u0e44]?[{_UNSPACED}][\u0e30-\u0e3a\u0e47-\u0e4e]*"
    letter = rf"[^\W_{_UNSPACED}]|[{_MARKS}]"
    return re.compile(rf"{character}|{_ADDRESS_OR_NUMBER}|(?:{letter})+|{_PUNCTUATION}")
