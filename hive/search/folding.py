"""Decides which texts are copies of one statement.

A wrong fold hides a fact and reports corroboration that nobody gave, so the rules are strict.
Texts with one `fingerprint` have the same words in the same order, apart from case, punctuation
and filler words. `are_copies` also accepts a moved phrase, or a few added words in a long text.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections import Counter
from functools import lru_cache
from typing import Final

WORDS_PER_ADDITION: Final = 8
"""A near-copy may add one word for every so many words of the original."""
COMPARED_CHARACTERS_MAX: Final = 4_096
"""Longer texts fold only by fingerprint."""
CACHED_CHARACTERS_MAX: Final = 64

# A number keeps its sign and separators, and symbols such as $, % and < count as words.
_TOKEN: Final = re.compile(
    r"(?:(?<![\w.])[-.])?\d+(?:[-.,:/]\d+)*|[^\W\d]+(?:'[^\W\d]+)?|!=|!(?=\w)"
    r"|[^\w\s.,:;!'\"()\[\]{}`*\u2014\u201c\u201d\u3001\u3002-]"
)
_PUNCTUATION: Final = str.maketrans("\u2019\u2018\u2010\u2013\u2212", "''---")
_LEAD_IN: Final = re.compile(
    r"\s*(?:(?:note|fyi|reminder|remember|update|fact|confirmed|important|heads.up|btw|ps|re|fwd)"
    r"\s*[:,-]\s|(?:please )?(?:note|remember) that\b|fyi\b)",
    re.IGNORECASE,
)
_FILLER: Final = frozenset(
    {"a", "an", "the", "also", "just", "really", "please", "indeed", "actually", "fyi", "btw"}
)
_SPELLINGS: Final = {
    "can't": ["can", "not"],
    "cannot": ["can", "not"],
    "won't": ["will", "not"],
    "it's": ["it", "is"],
    "&": ["and"],
}
_SIGNIFICANT: Final = re.compile(
    # Negations and hedges.
    r"no|not|never|none|nor|neither|nobody|nothing|nowhere|without|except|unless|if|or|but|only"
    r"|hardly|barely|scarcely|rarely|seldom|almost|nearly|maybe|perhaps|possibly|probably|may|might"
    r"|could|would|should|allegedly|formerly|previously|false\w*|wrong\w*|fail\w*|stop\w*|den[iy]\w*"
    r"|refus\w*|reject\w*|cancel\w*|lack\w*|avoid\w*|retract\w*|(?:un|non|dis|in|im|anti|ex)\w{3,}"
    r"|non|ex|anti|off|less|more|over|under|above|below|before|after|minus|negative"
    r"|against|instead|rather|until|done|quit\w*|ceas\w*|former|fake\w*|few|little|likely|will"
    r"|supposedly|reportedly|apparently|partly|partially|sometimes"
    r"|(?:do|does|did|is|are|was|were|has|have|had|ca|wo|could|would|should|must|ai)nt"
    r"|nicht|kein\w*|nie|niemals|ohne|ne|pas|jamais|sans|aucun\w*|nunca|sin|sem|não|nao|mai|senza"
    r"|niet|nooit|geen|inte|ikke|ei|nem|nu|tidak|bukan"
    # Numbers.
    r"|zero|one|two|three|four|five|six|seven|eight|nine|ten|eleven|twelve|\w+teen|half|twice"
    r"|(?:twen|thir|for|fif|six|seven|eigh|nine)ty|hundreds?|thousands?|\w+illions?|dozens?"
    r"|first|second|third|\w{3,}th"
)
_CASED_WORD: Final = re.compile(r"m[A-Z][a-z]?|[kKMGT]b(?:ps)?|US|WHO")
"""Units and names that differ from another word only in case: mW is not MW, and US is not us."""
_PREPOSITIONS: Final = frozenset({"at", "in", "on", "during", "since", "from", "by", "for"})


def fingerprint(text: str) -> bytes:
    """Eight bytes that are equal for copies. The hash is cryptographic, so none can be forged."""
    words = _essence(text).casefold() or text
    return hashlib.blake2b(words.encode("utf-8", "replace"), digest_size=8).digest()


def are_copies(one: str, other: str, essences: dict[str, str] | None = None) -> bool:
    """Whether two texts state the same. Never if they differ in a number, name or negation.

    A caller that compares many pairs passes one `essences`, so that each text is analysed once.
    """
    if max(len(one), len(other)) > COMPARED_CHARACTERS_MAX:
        return fingerprint(one) == fingerprint(other)
    known = {} if essences is None else essences
    known.update((text, _essence(text)) for text in (one, other) if text not in known)
    short, long = known[one], known[other]
    first, second = short.casefold().split(), long.casefold().split()
    if len(first) > len(second):
        first, second, long = second, first, short
    if not first:
        return one == other
    if len(first) == len(second):
        return first == second or _is_fronted(first, second) or _is_fronted(second, first)
    if len(second) - len(first) > len(first) // WORDS_PER_ADDITION:
        return False
    rest = iter(second)
    if not all(word in rest for word in first):
        return False
    added = Counter(second) - Counter(first)
    return all(
        word.isascii() and word.isalpha() and word.islower() and not _SIGNIFICANT.fullmatch(word)
        for word in long.split()
        if word.casefold() in added
    ) and not added.keys() & {"and", "with"}  # these may introduce a name in lower case


def _is_fronted(one: list[str], other: list[str]) -> bool:
    """Whether `one` is `other` with its closing phrase, such as "on Monday", moved to the front."""
    return one[0] in _PREPOSITIONS and any(one[n:] + one[:n] == other for n in range(2, 6))


def _essence(text: str) -> str:
    """The words that count, separated by spaces."""
    if not text.isascii():
        # Normalising a run of combining marks takes quadratic time, so text is cut into pieces.
        pieces = (text[at : at + 1_024] for at in range(0, len(text), 1_024))
        text = "".join(unicodedata.normalize("NFC", each) for each in pieces)
        text = text.translate(_PUNCTUATION)
    lead_in = _LEAD_IN.match(text)
    chunks = text[lead_in.end() if lead_in else 0 :].split()
    del chunks[: chunks[:1] == ["A"]]  # elsewhere it is a name, as in "vitamin A"
    cut = _cached_chunk if max(map(len, chunks), default=0) <= CACHED_CHARACTERS_MAX else _chunk
    return " ".join(filter(None, map(cut, chunks))).removesuffix(",")


def _chunk(chunk: str) -> str:
    """The words that count in a piece of text without spaces."""
    if chunk[:-1].lower() == "no" and chunk[-1] in ",.:;!":
        return "no,"  # "No, the valve is safe" is the opposite of "No valve is safe"
    words: list[str] = []
    for word in (chunk,) if chunk.isalpha() else _TOKEN.findall(chunk):
        lower = word.lower()
        if lower in _SPELLINGS:
            words += _SPELLINGS[lower]
        elif lower.endswith("n't"):
            words += [word[:-3], "not"]
        elif lower != word and _CASED_WORD.fullmatch(word):
            words.append(f"{word}^")
        elif lower not in _FILLER or word == "A":
            words.append(word)
    return " ".join(words)


_cached_chunk: Final = lru_cache(maxsize=8_192)(_chunk)
