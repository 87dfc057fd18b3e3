"""Decides which memories are duplicates of one statement.

A wrong fold hides a fact and reports corroboration that nobody gave, while a missed fold only costs
a place on the page. So duplicates have the same subject and the same text, apart from spacing, the
final full stop, and the capital of a function word that starts a sentence.

Duplicates are found by a hash of the text, because vectors rate "valve 9 is safe" and "valve 8 is
not safe" as nearly equal.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from typing import Final

from hive.batches import batched
from hive.search.backend import PRIORITY_PATH, Entry, split_source
from hive.search.storage.catalogue import GENERIC_SOURCES
from hive.search.text.analysis import STOP_WORDS
from hive.search.text.languages import SAMPLE_CHARACTERS, Language, detect, is_function_word

_OWNER: Final = re.compile("^[^/]*")
"""The start of a namespace, which says who shares it. The rest may name a user or a topic."""
_QUOTES: Final = str.maketrans("\u2018\u2019\u201c\u201d\u00a0", "''\"\" ")
# Indentation and spaces beside a quote may have a meaning, so they stay.
_EXTRA_SPACES: Final = re.compile(r" (?<=[^\s'\"`] ) ++(?!['\"`])")
_SENTENCE_START: Final = re.compile(r"[\n.!?](?:(?<=\n)|(?<!\n) )([^\W\d_]++)(?=(?:,? |')\w)")
# Not the dots of `git add .` or `cd ..`.
_FULL_STOP: Final = re.compile(r"(?:[\w%)\"]\.|[\u3002\u0964\u06d4])\Z")


def fingerprint(text: str, subject: str = "") -> bytes:
    """Eight bytes that duplicates share. The hash is cryptographic, so none can be forged."""
    statement = f"{len(subject)} {subject}{_normalised(text)}"
    return hashlib.blake2b(statement.encode("utf-8", "surrogatepass"), digest_size=8).digest()


def subject_of(entry: Entry) -> str:
    """The attributes that can say whom a text such as "Allergic to walnuts" is about."""
    attributes = entry.attributes
    name, _ = split_source(attributes.source)
    document = "" if name.lower() in GENERIC_SOURCES else name
    scope = _OWNER.sub("", entry.namespace)
    fields = sorted(tuple(each) for each in attributes.fields if each.path != PRIORITY_PATH)
    return ascii((document, scope, attributes.key, fields))


def _normalised(text: str) -> str:
    if not text.isascii():
        # Normalising a run of combining marks takes quadratic time, so text is cut into pieces.
        pieces = batched(text, 1_024)
        text = "".join(unicodedata.normalize("NFC", each) for each in pieces).translate(_QUOTES)
    text = _EXTRA_SPACES.sub(" ", text.strip().replace("\r\n", "\n"))
    if _FULL_STOP.search(text[-2:]):
        text = text[:-1]
    return _without_sentence_case(text)


def _without_sentence_case(text: str) -> str:
    """Any other capital may have a meaning: `Polish`, `IT`, the variable `N`."""
    language: Language | None = None  # detected only if needed, because that is slow

    def lowered(start: re.Match[str]) -> str:
        nonlocal language
        if start[0] == start[0].lower() or not (start[1][1:].islower() or start[1] in ("A", "I")):
            return start[0]
        if (word := start[1].lower()) in STOP_WORDS:
            return start[0].lower()
        language = language or detect(text[:SAMPLE_CHARACTERS].lower())
        is_plain = any(is_function_word(word, code) for code in language.candidates)
        return start[0].lower() if is_plain else start[0]

    return _SENTENCE_START.sub(lowered, f"\n{text}")
