"""Recognises the language of a text, with the same result on every machine.

A script other than Latin stands for its largest language, so Ukrainian counts as `ru`. In Latin
script, each distinct word votes for the languages that have it as a function word or that have
its accented letters. A text without votes counts as English.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from functools import cache, lru_cache
from itertools import chain
from typing import Final, NamedTuple

import tantivy

from hive.search.text.function_words import ENGLISH_WORDS, LETTERS, LISTED, WORDS

ENGLISH: Final = "en"
VIETNAMESE: Final = "vi"
JAPANESE: Final = "ja"
ARABIC: Final = "ar"
OTHER: Final = "other"
LATIN_STEMMERS: Final = {
    "de": "German",
    "es": "Spanish",
    "fr": "French",
    "pt": "Portuguese",
    "it": "Italian",
    "nl": "Dutch",
    "sv": "Swedish",
    "da": "Danish",
    "no": "Norwegian",
    "fi": "Finnish",
    "hu": "Hungarian",
    "tr": "Turkish",
    "ro": "Romanian",
}
SCRIPT_STEMMERS: Final = {"ru": "Russian", "el": "Greek", "ar": "Arabic", "ta": "Tamil"}
STEMMERS: Final = {ENGLISH: "English", **LATIN_STEMMERS, **SCRIPT_STEMMERS}
"""tantivy's names for the languages that it can stem."""
TRUNCATED: Final = ("pl", "cs")
"""Highly inflected languages that tantivy cannot stem. The start of a word is its stem."""
WITH_VARIANTS: Final = (*LATIN_STEMMERS, *TRUNCATED)

SAMPLE_CHARACTERS: Final = 400
VOTES_MIN: Final = 2
"""One vote proves little: "door" is a Dutch function word, and "café" is also English."""
FUNCTION_WORD_LETTERS_MAX: Final = 9
CANDIDATES_MAX: Final = 5

_LATIN: Final = "latin"
_SCRIPTS: Final = {
    "LATIN": _LATIN,
    "CYRILLIC": "ru",
    "GREEK": "el",
    "ARABIC": "ar",
    "TAMIL": "ta",
    "DEVANAGARI": "hi",
    "THAI": "th",
    "HANGUL": "ko",
    "CJK": "zh",
    "HIRAGANA": "ja",
    "KATAKANA": "ja",
}
CODES: Final = (*LETTERS, *sorted(set(_SCRIPTS.values()) - {_LATIN}), OTHER)
"""Every language that `detect` can name, besides English."""
_ENGLISH_WORDS: Final = frozenset(ENGLISH_WORDS.split("|"))
PUNCTUATION: Final = "?!.,;:\"'()¿¡«»„“”\u061f\u060c\u0964\u037e"
# It starts with the apostrophe, because a search for that is several times faster.
_ELISION: Final = re.compile(
    "['\u2019](?:(?<=\\b[cdjlns].)|(?<=\\bqu.))(?=[aeéèêiouh])", re.IGNORECASE
)


class Language(NamedTuple):
    """What is known of a text's language."""

    code: str
    """An ISO 639-1 code or `OTHER`. It is English unless there is good evidence for another."""
    candidates: tuple[str, ...] = ()
    """The languages with the most votes, however few."""


_PLAIN_ENGLISH: Final = Language(ENGLISH, (ENGLISH,))


def detect(text: str) -> Language:
    """The language of the start of a text. Accepts any string."""
    sample = text[:SAMPLE_CHARACTERS]
    if not sample.isascii():
        sample = unicodedata.normalize("NFKC", sample.encode("utf-8", "replace").decode())
        if (script := _main_script(sample)) != _LATIN:
            return Language(script, (script,))
    words = sample.split()
    if len(_ENGLISH_WORDS.intersection(words)) >= 3 and "the" in words:
        return _PLAIN_ENGLISH
    if "'" in sample or "\u2019" in sample:
        words = split_elisions(sample).split()
    if words and words[0].istitle():  # any later capital marks a name, as in "Los Angeles"
        words[0] = words[0].lower()
    if not (ballots := list(filter(None, map(_votes, dict.fromkeys(words))))):
        return Language(ENGLISH)
    if all(ENGLISH in ballot for ballot in ballots):  # the usual case, which needs no count
        return _PLAIN_ENGLISH
    votes = Counter(chain.from_iterable(ballots))
    if (most := max(votes.values())) == votes[ENGLISH]:
        return _PLAIN_ENGLISH
    leaders = tuple(code for code in (*LETTERS, OTHER) if votes[code] == most)[:CANDIDATES_MAX]
    if sample.endswith("?") and not votes[ENGLISH]:  # one question word is enough
        for code in leaders:
            own = _own_words(code).intersection(word.rstrip("?") for word in words)
            is_last = code == "tr" and words[-1].rstrip("?") in own
            if words[0] in own or is_last or any(len(word) > 4 for word in own):
                return Language(code, leaders)
    is_certain = most >= max(VOTES_MIN, len(words) // 10)
    return Language(leaders[0] if is_certain else ENGLISH, leaders)


def split_elisions(text: str) -> str:
    """Makes two words of the French or Italian `l'eau`."""
    return _ELISION.sub(" ", text)


def is_function_word(word: str, code: str) -> bool:
    """Whether a word in lower case is a function word of a language other than English."""
    return word in _own_words(code) or (
        code in LISTED and word.isalpha() and not _stop_filter(code).analyze(word)
    )


@lru_cache(maxsize=4_096)
def script_of(letter: str) -> str:
    """The language for which the script of a letter stands."""
    return _SCRIPTS.get(unicodedata.name(letter, "").partition(" ")[0], OTHER)


def _main_script(text: str) -> str:
    """Other scripts count double, because texts in them often quote commands and names."""
    weights = Counter[str]()
    for letter, count in Counter(filter(str.isalpha, text)).items():
        script = script_of(letter)
        weights[script] += count * (1 if script == _LATIN else 4 if script in ("zh", "ko") else 2)
    if weights["ja"]:
        weights["ja"] += weights.pop("zh", 0)
    return max(weights, key=weights.__getitem__, default=_LATIN)


@lru_cache(maxsize=32_768)
def _votes(word: str) -> tuple[str, ...]:
    word = word.strip(PUNCTUATION)
    if not (word.isalpha() and word.islower()):
        return (ENGLISH,) if word.istitle() and word.lower() in _ENGLISH_WORDS else ()
    found = [ENGLISH] if word in _ENGLISH_WORDS or not _stop_filter(ENGLISH).analyze(word) else []
    if word.isascii() and len(word) > FUNCTION_WORD_LETTERS_MAX:
        return ()
    if _is_any_function_word(word):
        found += [code for code in LETTERS if is_function_word(word, code)]
    if accented := {each for each in word if not each.isascii() and script_of(each) == _LATIN}:
        found += [code for code, own in LETTERS.items() if accented.issubset(own)]
        found.append(OTHER)
    return tuple(found)


def _is_any_function_word(word: str) -> bool:
    """One test for all languages in `LETTERS`, which most words fail."""
    return not _any_stop_filter().analyze(word)


@cache
def _any_stop_filter() -> tantivy.TextAnalyzer:
    builder = tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.raw())
    for code in LETTERS:
        if code in LISTED:
            builder = builder.filter(tantivy.Filter.stopword(STEMMERS[code]))
    own = sorted(word for code in LETTERS for word in _own_words(code))
    return builder.filter(tantivy.Filter.custom_stopword(own)).build()


@cache
def _own_words(code: str) -> frozenset[str]:
    return frozenset(WORDS.get(code, "").split())


@cache
def _stop_filter(code: str) -> tantivy.TextAnalyzer:
    builder = tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.raw())
    return builder.filter(tantivy.Filter.stopword(STEMMERS[code])).build()
