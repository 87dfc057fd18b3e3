"""The classifier's input: each word of a text, and how it matches the words of the other texts.

Training used the same code, so any change to a feature needs new weights. Every value is a small
integer, which makes the sums exact on every machine.
"""

from __future__ import annotations

import math
import re
import unicodedata
from array import array
from collections.abc import Sequence
from functools import cache
from itertools import accumulate, chain, pairwise
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from hive.search.answers import lexicon
from hive.search.answers.lexicon import word_hash
from hive.search.embedders import static
from hive.search.text.analysis import STOP_WORDS, stem_terms
from hive.search.text.dates import READ_CHARACTERS_MAX, is_calendar_name, is_count_word
from hive.search.text.languages import ENGLISH, VIETNAMESE, is_function_word, script_of

WORDS_MAX: Final = 48
LETTERS_MAX: Final = 40
BUCKET_COUNT: Final = 32_768
ONE: Final = 64
"""Fixed-point 1, for similarities and activations. It is also the length of each vector."""
ENGLISH_PART: Final = slice(0, static.DIMENSIONS)
LEXICON_PART: Final = slice(ENGLISH_PART.stop, ENGLISH_PART.stop + lexicon.DIMENSIONS)
SPELLING_DIMENSIONS: Final = 128
SPELLING_PART: Final = slice(LEXICON_PART.stop, LEXICON_PART.stop + SPELLING_DIMENSIONS)
SIMILARITY_COUNT: Final = 4
"""By stem, and by each part of the vector."""
TEXT_COUNT: Final = 3
"""The question, the earlier text and the later text, in that order."""
UNSPACED_WORD_MAX: Final = 7
SHORTEST_PART: Final = {"ar": 3, "hi": 3, "ko": 1, "ja": 1, "th": 2, "zh": 1}
"""In letters. In other scripts, a part of under four letters says little about a word."""

_UNSPACED: Final = "\u0e01-\u0e5b\u3041-\u309f\u4e00-\u9fff"
_KATAKANA: Final = "\u30a1-\u30fa\u30fc"
_MARKS: Final = "\u0300-\u036f\u0900-\u0963\u0981-\u0d4d"
_VOWEL_MARKS: Final = re.compile("[\u0591-\u05bd\u064b-\u065f]")
_SYLLABLE: Final = re.compile("[\u0e40-\u0e44]?.[\u0e30-\u0e3a\u0e47-\u0e4e]*")
_ADDRESS_OR_NUMBER: Final = r"(?a:[\w.]{1,64}@[\w.]+\w)|[$€£#]?\d+(?:[.,:/-]\d+)*[a-zA-Z%]*"
_PUNCTUATION: Final = r"[?,:;\u061f\u060c\u3001]|[.\u3002](?=\s*\S)"
_ASCII_WORD: Final = re.compile(rf"{_ADDRESS_OR_NUMBER}|[^\W_]+|{_PUNCTUATION}")
_DIGITS: Final = re.compile(r"\d{1,15}(?:[.,]\d{3}(?!\d))?")
_MODEL: Final = static.StaticEmbedder()

Floats = NDArray[np.float32]


class Words(NamedTuple):
    """What is known of some words without their sentences. Each field has a row for each word."""

    terms: Sequence[int]
    """Equal for words with the same stem."""
    buckets: NDArray[np.int64]
    """Rows of a learned table, for the word, its start, its ending and its stem."""
    flags: NDArray[np.bool_]
    vectors: NDArray[np.int8]
    """The meaning in the default model, the meaning in the lexicon, and the spelling."""
    is_content: Sequence[bool]
    """Neither a function word nor punctuation."""


class _Word(NamedTuple):
    """A row of `Words`, with the inputs for its vector."""

    term: int
    buckets: list[int]
    flags: list[bool]
    is_content: bool
    latin: str
    """Empty if the default model cannot read the word's script."""
    multilingual: NDArray[np.int64]
    grams: list[str]


def split(text: str) -> list[str]:
    """The first words and punctuation marks. The lexicon splits scripts without spaces."""
    text = text[:READ_CHARACTERS_MAX]
    if text.isascii():
        found = _ASCII_WORD.findall(text)
    else:
        found = []
        for run, word in runs(text):
            if len(found) < WORDS_MAX:
                found += _unspaced_words(run) if run else [word]
    return [word[:LETTERS_MAX] for word in found[:WORDS_MAX]]


def runs(text: str) -> list[tuple[str, str]]:
    """Pairs of which one is empty: a run of a script without spaces, and any other item."""
    return _any_word().findall(normalised(text))


def normalised(text: str) -> str:
    """Without compatibility forms and optional vowel marks. NFKC would split a Thai vowel."""
    text = unicodedata.normalize("NFKC", text).replace("\u0e4d\u0e32", "\u0e33")
    return _VOWEL_MARKS.sub("", text).replace("\u0130", "I")


def is_function(word: str, language: str) -> bool:
    """Whether a word in lower case is a function word or a Japanese particle."""
    if language == ENGLISH:
        return word in STOP_WORDS
    return is_function_word(word, language) or "\u3041" <= word < "\u30a0"


def read_words(written: Sequence[str], language: str) -> Words:
    """The features of one or more items of `split`."""
    rows = [_read_word(word, language) for word in written]
    terms, buckets, flags, is_content, latin, multilingual, grams = zip(*rows, strict=True)
    parts = _MODEL.embed(latin).astype(np.int64), np.array(multilingual), _spellings(grams)
    vectors = np.concatenate(list(map(_scaled, parts)), axis=1)
    return Words(terms, np.array(buckets), np.array(flags), vectors, is_content)


def _read_word(written: str, language: str) -> _Word:
    word = written.lower()
    stems, number, script = stem_terms(word), _DIGITS.search(word), script_of(word[0])
    term = stems[0] if len(stems) == 1 and language != VIETNAMESE else word_hash(word)
    form = re.sub(r"\d", "0", word) if number else word
    ending = 1 if script in ("ja", "ko", "zh") else 2  # a letter is a syllable
    stem = re.sub("0+", "0", form) if number else str(term)
    if number:  # numbers of similar size count as similarly spelled
        size = (int(re.sub("[.,]", "", number[0])) ** 2).bit_length()
        grams = [stem, form, *(f"#{size + step}" for step in range(6))]
    elif script == "zh":
        grams = list(word)
    else:
        grams = [f"<{word}"[at : at + ending + 1] for at in range(max(1, len(word) + 1 - ending))]
    multilingual, known_count = lexicon.meaning(word, SHORTEST_PART.get(script, 4))
    is_grammar, is_mark = is_function(word, language), len(word) == 1 and not word.isalnum()
    flags = [
        is_grammar,
        bool(number) or is_count_word(word),
        word.isdigit(),
        written[0].isupper(),
        len(written) > 1 and written.isupper(),
        is_calendar_name(word),
        is_mark,
        word in ("?", "\u061f"),
        "@" in word,
        len(word) <= 2,
        len(word) >= 7,
        known_count == len(word),
        3 * known_count >= 2 * len(word),
        language == ENGLISH,
        language == "de",  # every noun has a capital
        language in ("ar", "hi", "ja", "ko", "th", "zh"),  # no word has
        language in ("ja", "th", "vi", "zh"),  # a word may have several items
        language in ("hi", "ja", "ko", "tr"),  # the verb comes last
    ]
    keys = f"<{form}>", f"<{form[: 2 * ending]}", f"{form[-ending:]}>", stem
    buckets = [word_hash(key) % BUCKET_COUNT for key in keys]
    latin = word if word.isascii() or script == "latin" else ""
    return _Word(term, buckets, flags, not (is_grammar or is_mark), latin, multilingual, grams)


def padded(examples: Sequence[Sequence[list[int]]]) -> tuple[NDArray[np.int64], list[int]]:
    """One row for each example's texts, and where they begin. Zeros follow each text."""
    sizes = [max(map(len, texts)) + 1 for texts in zip(*examples, strict=True)]
    rows = [
        list(chain(*[text + [0] * (size - len(text)) for text, size in zip(x, sizes, strict=True)]))
        for x in examples
    ]
    return np.array(rows), [0, *accumulate(sizes[:-1])]


def similarities(terms: NDArray[np.int64], vectors: Floats) -> Floats:
    """Each kind of similarity between every two words, from -`ONE` to `ONE`.

    The words are along the last axis of `terms`. The kinds are along the first axis of the result.
    """
    found = np.empty((SIMILARITY_COUNT, *terms.shape, terms.shape[-1]), dtype=np.float32)
    found[0] = (terms[..., None] == terms[..., None, :]) * ONE**2
    for kind, part in enumerate((ENGLISH_PART, LEXICON_PART, SPELLING_PART), 1):
        np.matmul(vectors[..., part], vectors[..., part].mT, out=found[kind])
    found *= 1 / ONE
    return np.rint(found, out=found)


def best_matches(pairs: Floats, starts: list[int]) -> Floats:
    """For each word of each example, its best match of each kind in each text, then `ONE`.

    `pairs` are the examples' `similarities`. Their texts begin at `starts`, and each ends in
    padding, which is similar to no word. A word that both texts have is no candidate for a match by
    meaning or spelling: "price" matters as a synonym only if "cost" is missing.
    """
    bounds = list(pairwise([*starts, pairs.shape[-1]]))
    has_word = np.stack([pairs[0, :, a:b].max(axis=1) for a, b in bounds], axis=2)
    others = pairs[1:] * (has_word == 0).repeat([b - a for a, b in bounds], axis=2)
    best = np.stack([others[:, :, a:b].max(axis=2) for a, b in bounds], axis=3)
    return np.concatenate([has_word, *best, np.full_like(has_word[..., :1], ONE)], axis=2)


def _unspaced_words(run: str) -> list[str]:
    """A character that is part of no known word stands alone."""
    units = _SYLLABLE.findall(run)[: 3 * WORDS_MAX]
    for start, end, _ in reversed(lexicon.known_parts(units, 2, UNSPACED_WORD_MAX)):
        units[start:end] = ["".join(units[start:end])]
    return units


def _spellings(words: Sequence[list[str]]) -> NDArray[np.int64]:
    """A random projection of each word's letter groups."""
    rows = []
    for grams in words:
        counts = array("q", bytes(8 * SPELLING_DIMENSIONS))
        for code in map(word_hash, grams):
            for half in (code, code >> 16):
                counts[half % SPELLING_DIMENSIONS] += 1 if half & SPELLING_DIMENSIONS else -1
        rows.append(counts)
    return np.frombuffer(b"".join(rows), np.int64).reshape(len(words), -1)


def _scaled(vectors: NDArray[np.int64]) -> NDArray[np.int8]:
    """Each row at length `ONE`, rounded."""
    squares = np.vecdot(vectors, vectors).tolist()
    lengths = np.array([max(1, math.isqrt(32**2 * square)) for square in squares])[:, None]
    scaled: NDArray[np.int64] = (vectors * (64 * ONE) + lengths) // (2 * lengths)
    return scaled.astype(np.int8)


@cache
def _any_word() -> re.Pattern[str]:
    """Compiled on first use, because these ranges are slow to compile."""
    letter = rf"[^\W_{_UNSPACED}{_KATAKANA}]|[{_MARKS}]"
    spaced = rf"{_ADDRESS_OR_NUMBER}|[{_KATAKANA}]+|(?:{letter})+|{_PUNCTUATION}"
    return re.compile(rf"([{_UNSPACED}]+)|({spaced})")
