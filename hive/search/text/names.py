"""Finds the names in a text and its subject, as terms for the second hop.

A *name* is a run of capitalised words, or an identifier such as `YARD-4721`. The *subject* of a
text is its title, or else the name that it starts with, such as the speaker in `Ann: hello`.
The term of a name is even, and the term of the same name as a subject is the next odd number.
"""

from __future__ import annotations

import re
import zlib
from typing import Final

from hive.search.text.analysis import STOP_WORDS, without_plain_words

NAME_COUNT_MAX: Final = 64
SUBJECT_WORDS_MAX: Final = 8
QUERY_WORDS_MAX: Final = 48
SCANNED_CHARACTERS_MAX: Final = 8_192

_ACCENTED_CAPITALS: Final = "".join(filter(str.isupper, map(chr, range(0xC0, 0x180))))
"""Latin Extended-A alternates capitals with small letters, so no range describes them."""
_CAPITALISED: Final = (
    f"[A-Z{_ACCENTED_CAPITALS}\u0386-\u03ab\u0400-\u042f](?<!\\w.)"
    "(?:\\.|\\w*+(?>(?:[-'\u2019](?!s\\b)\\w++)*))"
)
_LINK: Final = " (?:of the|of|the|de|del|la|da|du|van|von|der|for|and|&) "
_NAME: Final = re.compile(f"{_CAPITALISED}(?>(?:(?:{_LINK}| ){_CAPITALISED}| \\d++\\b)*)")
_LINKS: Final = re.compile(_LINK)
_IDENTIFIER: Final = re.compile(r"\b[a-z]++(?:[-_]?\d|_)[\w-]*+")
_DIGIT_OR_UNDERSCORE: Final = re.compile(r"[\d_]")
"""Every `_IDENTIFIER` has one."""
_TITLE: Final = re.compile(r"[#\s]*+([^\n:(,]{1,100}+)(?:[(,][^\n:]{0,60}+)?(?:\n|: )")
_WORD: Final = re.compile(r"[^\W_]+")


def name_terms(text: str) -> list[int]:
    """The distinct terms of a text's subjects and names."""
    text = text[:SCANNED_CHARACTERS_MAX]
    title = _TITLE.match(text)
    opening = _NAME.match(text, title.end() if title and title[0][-1] == "\n" else 0)
    subjects = [each for each in (title and title[1], opening and opening[0]) if each]
    phrases = _NAME.findall(text)
    phrases += [part for each in phrases if " " in each for part in _LINKS.split(each)]
    codes = (
        _IDENTIFIER.findall(without_plain_words(text)) if _DIGIT_OR_UNDERSCORE.search(text) else []
    )
    found = [term | 1 for term in map(_term, subjects) if term]
    found += map(_term, dict.fromkeys([*subjects, *phrases, *codes]))
    return list(dict.fromkeys(filter(None, found)))[:NAME_COUNT_MAX]


def subject_phrases(query: str) -> dict[int, tuple[int, int]]:
    """The runs of a query's words that could be a name: by term, the first and end word index.

    A single word must be capitalised or contain a digit.
    """
    words = _WORD.findall(query[:SCANNED_CHARACTERS_MAX])[:QUERY_WORDS_MAX]
    lowered = [word.lower() for word in words]
    encoded, found = [b" " + word.encode() for word in lowered], {}
    for first, word in enumerate(words):
        if lowered[first] in STOP_WORDS:
            continue
        checksum = zlib.crc32(encoded[first])
        if not (word.islower() and word.isalpha()):
            found[checksum & ~1] = first, first + 1
        for end, each in enumerate(encoded[first + 1 : first + SUBJECT_WORDS_MAX], first + 2):
            checksum = zlib.crc32(each, checksum)
            found[checksum & ~1] = first, end
    return found


def _term(phrase: str) -> int:
    """0 if the phrase has only stop words, as "The" at the start of a sentence."""
    lower = phrase.lower()
    words = [lower] if lower.isalpha() else _WORD.findall(lower)
    for first, word in enumerate(words):
        if word not in STOP_WORDS:
            return zlib.crc32(" ".join(["", *words[first:]]).encode()) & ~1
    return 0
