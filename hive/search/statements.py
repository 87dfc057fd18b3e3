"""Reads a short text as a sequence of typed words, and recognises texts that only ask."""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection
from enum import Enum, auto
from functools import cache
from typing import Final

from hive.search.analysis import QUESTION_WORDS, STOP_WORDS, TERM_BYTES_MAX, stem_terms
from hive.search.dates import READ_CHARACTERS_MAX, is_calendar_name, is_count_word
from hive.search.function_words import UNSPACED_WORDS
from hive.search.languages import ENGLISH, JAPANESE, is_function_word

BY_CHARACTER: Final = ("zh", "ja", "th")
"""Languages without spaces. They are read by character, because an insertion changes the pairs."""
ROOT_LETTERS_MIN: Final = 4
SHORT_ENDING_MAX: Final = 2
LONG_ENDING_MAX: Final = 5

_UNSPACED: Final = "\u0e01-\u0e5b\u3041-\u30ff\u4e00-\u9fff"
_MARKS: Final = "\u0300-\u036f\u0591-\u05bd\u064b-\u065f\u0900-\u0963\u0981-\u0d4d"
_ADDRESS_OR_NUMBER: Final = r"[\w.]{1,64}@[\w.]+\w|[$€£#]?\d+(?:[.,:]\d+)*[a-zA-Z%]*"
_ASCII_WORD: Final = re.compile(rf"{_ADDRESS_OR_NUMBER}|[^\W_]+")
_DIRECT_QUESTION: Final = re.compile(r"(?:[^.!?;\n\u3002]|\.(?=\w))*[?\uff1f\u061f]\s*")
_ASKING_WORDS: Final = QUESTION_WORDS | {"if", "whether"}
_ASKING_HINT: Final = re.compile(r"[?\uff1f\u061f]|(?<![a-z])(?:wh|how|if)", re.IGNORECASE)
_CLAUSE_BREAK: Final = re.compile(r"[,.:;!?]\s+\S")


class Kind(Enum):
    """The type of a word. A new value of a fact usually has the type of the old one."""

    FUNCTION = auto()
    NUMBER = auto()
    """Any word with a digit, and e-mail addresses."""
    DAY = auto()
    """An English month or weekday, and a number beside it."""
    NAME = auto()
    PLAIN = auto()


class Statement:
    """The words of a text in order. A word with the root of a question's word gets its term."""

    def __init__(self, text: str, language: str, question: Statement | None = None) -> None:
        self.text = text = text[:READ_CHARACTERS_MAX]
        self.language = language
        if language in BY_CHARACTER:
            text = re.sub(UNSPACED_WORDS, " ", text)
        written: list[str] = (_ASCII_WORD if text.isascii() else _any_word()).findall(text)
        self.words = [word.lower() for word in written]
        self.kinds = [_kind(word, language) for word in written]
        for at in (at for at, kind in enumerate(self.kinds) if kind is Kind.NUMBER):
            if len(self.words[at]) <= len("31st") and Kind.DAY in (
                self.kind(at - 1),
                self.kind(at + 1),
            ):
                self.kinds[at] = Kind.DAY
        self.order = _terms(self.words)
        self.places = [at for at, kind in enumerate(self.kinds) if kind is not Kind.FUNCTION]
        """The positions of the words other than function words."""
        if question:
            self._adopt_roots(question)
        self.content = frozenset(map(self.order.__getitem__, self.places))

    def term(self, at: int) -> int:
        """The term at a position, or 0 outside the text."""
        return self.order[at] if 0 <= at < len(self.order) else 0

    def word(self, at: int) -> str:
        """The word at a position in lower case, or nothing outside the text."""
        return self.words[at] if 0 <= at < len(self.words) else ""

    def kind(self, at: int) -> Kind | None:
        """The type at a position, or None outside the text."""
        return self.kinds[at] if 0 <= at < len(self.kinds) else None

    def find(self, terms: Collection[int]) -> list[int]:
        """The positions of these terms."""
        return [at for at in self.places if self.order[at] in terms]

    def _adopt_roots(self, question: Statement) -> None:
        """Stemmers miss derived words, such as "supplier" for "supplies"."""
        asked: dict[str, list[int]] = {}
        for at in question.places:
            asked.setdefault(question.words[at][:2], []).append(at)
        for at in self.places:
            if self.order[at] not in question.content:
                for other in asked.get(self.words[at][:2], ()):
                    if share_root(self.words[at], question.words[other]):
                        self.order[at] = question.order[other]


def share_root(one: str, other: str) -> bool:
    """Whether two words differ only in their endings. A Korean letter is a syllable."""
    shorter, longer = sorted((len(one), len(other)))
    least = 2 if "\uac00" <= one <= "\ud7a3" else ROOT_LETTERS_MIN
    length = max(least, shorter - SHORT_ENDING_MAX, longer - LONG_ENDING_MAX)
    return shorter >= length and one[:length] == other[:length] and (one + other).isalpha()


def may_ask(text: str) -> bool:
    """A quick test that is true whenever `only_asks` is."""
    return _ASKING_HINT.search(text) is not None


def only_asks(text: Statement, question: Statement) -> bool:
    """Whether the text is one question, or has the whole topic inside an indirect one."""
    if _DIRECT_QUESTION.fullmatch(text.text):
        return True
    if _ASKING_WORDS.isdisjoint(text.words) or _CLAUSE_BREAK.search(text.text):
        return False
    at = next(at for at, word in enumerate(text.words) if word in _ASKING_WORDS)
    # "Rome is where Ann lives", "Bo is the one who leads" and "Call Bo if it fails" all state.
    if not at or text.kinds[at - 1] is Kind.FUNCTION or "the" in text.words[:at][-2:]:
        return False
    if text.words[at] in question.words[1:] or (at > 1 and text.kinds[at - 1] is not Kind.PLAIN):
        return False
    plain = {question.order[x] for x in question.places if question.kinds[x] is not Kind.NAME}
    topic = plain & text.content
    return bool(topic) and topic.isdisjoint(text.order[:at])


def _kind(word: str, language: str) -> Kind:
    if not word.isalpha() and (any(map(str.isdigit, word)) or "@" in word):
        return Kind.NUMBER
    if len(word) > 1 and word.isupper():
        return Kind.NAME
    lower = word.lower()
    if language == ENGLISH:
        if lower in STOP_WORDS or lower == "s":
            return Kind.FUNCTION
        if is_count_word(lower):
            return Kind.NUMBER
    elif is_function_word(lower, language) or (
        language == JAPANESE and "\u3041" <= word < "\u30a0"
    ):
        return Kind.FUNCTION
    if word[0].isupper():
        return Kind.DAY if is_calendar_name(lower) else Kind.NAME
    return Kind.PLAIN


def _terms(words: list[str]) -> list[int]:
    """One term for each word: that of its stem, or else a hash of the whole word."""
    plain = [x for x in words if x.isascii() and x.isalpha() and len(x) <= TERM_BYTES_MAX]
    known = dict(zip(plain, stem_terms(" ".join(plain)), strict=True))
    return [known.get(word) or _term(word) for word in words]


def _term(word: str) -> int:
    found = stem_terms(word) if len(word) > 1 and not word.isascii() else []
    return found[0] if len(found) == 1 else zlib.crc32(word.encode("utf-8", "replace"))


@cache
def _any_word() -> re.Pattern[str]:
    """Compiled on first use, because these ranges are slow to compile."""
    character = f"[\u0e40-\u0e44]?[{_UNSPACED}][\u0e30-\u0e3a\u0e47-\u0e4e]*"
    return re.compile(rf"{character}|{_ADDRESS_OR_NUMBER}|(?:[^\W_{_UNSPACED}]|[{_MARKS}])+")
