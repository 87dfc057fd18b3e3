"""Decides which memories are copies of one statement.

A wrong fold hides a fact and reports corroboration that nobody gave, while a missed fold only costs
a place on the page. So copies have the same subject and the same text, apart from spacing, the
capital that starts a sentence and the full stop or exclamation mark that ends the text.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from typing import Final

from hive.search.backend import Entry, split_source
from hive.search.catalogue import GENERIC_SOURCES

_OWNER: Final = re.compile(r"^(?:commons/)?[^/]*")
"""The start of a namespace, which says who shares it. The rest may name a user: `acme/ann`."""
_QUOTES: Final = str.maketrans("\u2018\u2019\u201c\u201d\u00a0", "''\"\" ")
_EXTRA_SPACES: Final = re.compile(r" (?<=\S ) +")  # indentation has a meaning, so it stays
_SENTENCE_START: Final = re.compile(r"(?:\n|[.!?] )([^\W\d_]++)(?=(?:,? |')\w)")
# Not the marks of `git add .`, `cd ..`, `5!` or `:wq!`.
_FINAL_MARK: Final = re.compile(r"(?:[\w%)\"]\.| [^\W\d_]{2,}!|[\u3002\uff01\u0964\u06d4])\Z")
_FINAL_WORD_LENGTH_MAX: Final = 32


def fingerprint(text: str, subject: str = "") -> bytes:
    """Eight bytes that are equal for copies. The hash is cryptographic, so none can be forged."""
    statement = f"{len(subject)} {subject}{_normalised(text)}"
    return hashlib.blake2b(statement.encode("utf-8", "surrogatepass"), digest_size=8).digest()


def subject_of(entry: Entry) -> str:
    """The attributes that can say whom a text such as "Allergic to walnuts" is about."""
    attributes = entry.attributes
    name, _ = split_source(attributes.source)
    document = "" if name.lower() in GENERIC_SOURCES else name
    scope = _OWNER.sub("", entry.namespace)
    return ascii((document, scope, attributes.key, sorted(map(tuple, attributes.fields))))


def _normalised(text: str) -> str:
    if not text.isascii():
        # Normalising a run of combining marks takes quadratic time, so text is cut into pieces.
        pieces = (text[at : at + 1_024] for at in range(0, len(text), 1_024))
        text = "".join(unicodedata.normalize("NFC", each) for each in pieces).translate(_QUOTES)
    text = _EXTRA_SPACES.sub(" ", text.strip().replace("\r\n", "\n"))
    if _FINAL_MARK.search(text[-_FINAL_WORD_LENGTH_MAX:]):
        text = text[:-1]
    return _SENTENCE_START.sub(_without_sentence_case, f"\n{text}")


def _without_sentence_case(start: re.Match[str]) -> str:
    """Other capitals have a meaning: `US`, `MiB`, the variable `N`."""
    word = start[1]
    return start[0].lower() if word[1:].islower() or word in ("A", "I") else start[0]
