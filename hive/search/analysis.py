"""Turns text into search terms, which are stored as 32-bit hashes.

Case, accents and compatibility forms are folded, and words get their English stem. Two kinds of
extra term cover what splitting at spaces and punctuation loses:

- Identifiers keep their punctuation and order: `2.4.1`, `YARD-4721`, `C++`, `max_size`.
- Scripts without spaces between words are indexed as overlapping character pairs.
"""

from __future__ import annotations

import re
import unicodedata
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import filterfalse, pairwise
from typing import Final

import numpy as np
import tantivy
from numpy.typing import NDArray

ANALYSER_VERSION: Final = f"terms 4, {vars(tantivy)['__version__'].partition(',')[0]}"
"""Saved with an index, which is rebuilt when it differs. tantivy supplies the stemmer."""
SHORT_HASH_LENGTHS: Final = range(7, 13)
"""A long hexadecimal id is also found by its abbreviations of these lengths."""
CODE_LENGTH_MIN: Final = 5
"""A word this long that contains a digit counts as an identifier."""
TERM_BYTES_MAX: Final = 1_024

_IDEOGRAPHS: Final = "\u3005\u3400-\u4dbf\u4e00-\u9fff\uac00-\ud7a3\U00020000-\U000323af"
_KANA: Final = "\u3041-\u309f\u30a1-\u30fa\u30fc-\u30ff"
_THAI_LAO_MYANMAR_KHMER: Final = "\u0e01-\u0eff\u1000-\u109f\u1780-\u17d3"
# Compiled on first use, because these ranges take 10 ms and ASCII text never needs them.
_UNSPACED: Final = f"[{_IDEOGRAPHS}{_KANA}{_THAI_LAO_MYANMAR_KHMER}]+"
_IDEOGRAPH: Final = f"[{_IDEOGRAPHS}]"
# Soft hyphens, accents, Hebrew and Arabic vowel marks, and emoji variation selectors.
_OPTIONAL_MARKS: Final = re.compile("[\u00ad\u0300-\u036f\u0591-\u05bd\u064b-\u065f\u0640\ufe0f]")
# Normalising a run of combining marks takes quadratic time, so text is folded in chunks.
_CHUNK: Final = re.compile(r".{1,128}\S{0,128}", re.DOTALL)
_HYPHENS: Final = re.compile("[\u2010-\u2013\u2212]")
# The `v` of v2.4.1 and the `t` of 2024-08-03T10:00 would otherwise stick to a number.
_NUMBER_PREFIX: Final = re.compile(r"v(?<!\wv)(?=\d+\.\d)|t(?<=-\d\dt)(?=\d\d:)")
_JOINED_PAIR: Final = re.compile(r"(?<![^\W_])([^\W_]++)([-._@/:])(?=([^\W_]+))")
_NUMBER_SEQUENCE: Final = re.compile(r"(?<!\d)\d++([-.:/])\d++(?:\1\d++)+")
_SYMBOL_SUFFIX: Final = re.compile(r"\b[a-z]++(?:\+\+|#(?!\w))")
_WORD: Final = re.compile(r"[^\W_]+")
_LONG_HEX: Final = re.compile(r"\b[0-9a-f]{32,128}\b")
_CONTRACTION: Final = re.compile("(?<=\\w)['\u2019](?:s|d|m|ll|re|ve)\\b")
_STOP_WORDS: Final = (
    "a|about|am|an|and|any|are|as|at|be|been|but|by|can|could|did|do|does|for|from|had|has|have"
    "|he|her|him|his|how|i|if|in|into|is|it|its|me|my|of|on|or|our|she|should|so|than|that|the"
    "|their|them|then|there|these|they|this|those|to|was|we|were|what|when|where|which|who|whom"
    "|whose|why|with|would|you|your"
)
STOP_WORDS: Final = frozenset(_STOP_WORDS.split("|"))

_stemmer: Final = (
    tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.simple())
    .filter(tantivy.Filter.remove_long(TERM_BYTES_MAX + 1))
    .filter(tantivy.Filter.ascii_fold())
    .filter(tantivy.Filter.stemmer("English"))
    .build()
)
STOP_TERMS: Final = frozenset(zlib.crc32(stem.encode()) for stem in _stemmer.analyze(_STOP_WORDS))


@dataclass(frozen=True, slots=True)
class QueryTerms:
    """The distinct terms of a query. The first `identifier_count` of them are identifiers."""

    terms: list[int]
    identifier_count: int
    is_literal: bool
    """It looks up one word or an identifier, so memories with every term must come first."""


def terms(text: str) -> NDArray[np.uint32]:
    """The terms under which a text is indexed. Accepts any string."""
    spaced, runs = _split_scripts(text)
    found = [*_stemmer.analyze(spaced), *_identifiers(spaced), *_bigrams(runs)]
    found += [single for run in runs if len(run) > 1 for single in re.findall(_IDEOGRAPH, run)]
    found += [id[:length] for id in _LONG_HEX.findall(spaced) for length in SHORT_HASH_LENGTHS]
    return np.array(_hashes(found), dtype=np.uint32)


def analyse_query(text: str, count_max: int) -> QueryTerms:
    """The terms to look up. English stop words count only if the query has nothing else."""
    words = _CONTRACTION.sub("", text).split()
    kept = [word for position, word in enumerate(words) if not _is_stop_word(word, position)]
    found = _query_terms(" ".join(kept), count_max)
    return found if found.terms else _query_terms(text, count_max)


def query_terms(text: str, count_max: int) -> list[int]:
    """At most `count_max` distinct terms of a query, stop words included."""
    return _query_terms(text, count_max).terms


def stem_terms(text: str) -> list[int]:
    """Only the terms of a text's plain words, which is several times faster than `terms`."""
    return _hashes(_stemmer.analyze(text.lower()))


def word_terms(text: str) -> list[tuple[str, int]]:
    """Each word of a short text with the term of its stem."""
    if text.isascii():  # then the stemmer splits as the expression does, and one call is enough
        found, stems = _WORD.findall(text), stem_terms(text)
        if len(found) == len(stems):
            return list(dict(zip(found, stems, strict=True)).items())
    words = dict.fromkeys(_WORD.findall(text))
    return [(word, term) for word in words for term in stem_terms(word)[:1]]


def without_plain_words(text: str) -> str:
    """The parts of a text that could be identifiers, so that slow patterns scan only those."""
    others = filterfalse(str.isalpha, text.split())
    return " ".join([word for word in others if not word.strip(".,;:!?()'\"").isalpha()])


def _query_terms(text: str, count_max: int) -> QueryTerms:
    spaced, runs = _split_scripts(text)
    stems = _stemmer.analyze(spaced)
    codes = [stem for stem in stems if len(stem) >= CODE_LENGTH_MIN and not stem.isalpha()]
    identifiers = list(dict.fromkeys(_hashes([*_identifiers(spaced), *codes])))[: count_max // 2]
    found = list(dict.fromkeys(identifiers + _hashes([*stems, *_bigrams(runs)])))
    return QueryTerms(
        found[:count_max], len(identifiers), bool(identifiers) or len(text.split()) == 1
    )


def _is_stop_word(word: str, position: int) -> bool:
    """Capitals mark a name: `IT`, `WHO`, `vitamin A`."""
    word = word.strip("?!.,;:\"'()")
    is_name = word.isupper() and word != "I" and (len(word) > 1 or position > 0)
    return not is_name and word.lower() in STOP_WORDS


def _split_scripts(text: str) -> tuple[str, list[str]]:
    """Returns the folded text without its unspaced runs, and those runs."""
    runs: list[str] = []
    if not text.isascii():
        text = _CHUNK.sub(_fold, text.encode("utf-8", "replace").decode())
        runs = re.findall(_UNSPACED, text)
        text = _HYPHENS.sub("-", re.sub(_UNSPACED, " ", text))
    return _NUMBER_PREFIX.sub(" ", text.lower()), runs


def _fold(chunk: re.Match[str]) -> str:
    decomposed = unicodedata.normalize("NFKD", chunk[0]).casefold()
    return unicodedata.normalize("NFC", _OPTIONAL_MARKS.sub("", decomposed))


def _identifiers(text: str) -> Iterator[str]:
    """Adjacent parts are paired, so that `YARD-4721` is also found inside a URL."""
    if not (text := without_plain_words(text)):
        return
    for left, joint, right in _JOINED_PAIR.findall(text):
        is_prose = (left + right).isalpha() and (joint in "-/" or len(left) == len(right) == 1)
        if not is_prose:
            yield left + joint + right
    yield from (match[0] for match in _NUMBER_SEQUENCE.finditer(text))
    yield from _SYMBOL_SUFFIX.findall(text)


def _bigrams(runs: Iterable[str]) -> Iterator[str]:
    for run in runs:
        yield from map("".join, pairwise(run)) if len(run) > 1 else run


def _hashes(found: Iterable[str]) -> list[int]:
    return [zlib.crc32(term.encode()) or 1 for term in found]  # 0 marks a forgotten term
