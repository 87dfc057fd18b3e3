"""Recognises a text about a sibling of the question's subject: hall 8 for hall 7.

The classifier often misses this, because to it one name is much like another.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from hive.search.answers.features import is_function


class Siblings:
    """The names and numbers of one question. Texts are results of `features.split`."""

    def __init__(self, question: Sequence[str], language: str) -> None:
        self._question, self._language = question, language
        self._names = [word for word in question if self._kind(word) == "name"]
        self._full_names = self._in_full_names(question)
        self._places = [
            (word, kind, question[at + step], step)
            for at, word in enumerate(question)
            if at and (kind := self._kind(word))
            for step in (-1, 1)
            if at + step < len(question) and self._is_content(question[at + step])
            if kind == "number" or self._kind(question[at + step])
        ]

    def is_named_in(self, text: Sequence[str]) -> bool:
        """Whether the text lacks a name or number of the question, and has another in its place.

        A number's place is beside a content word, and a name's beside the rest of that name. So
        "Project Falcon" is not "Project Eagle", but "Mara moved" may be about "Mara Lind".
        Another full name counts anywhere, if the text has no part of the question's.
        """
        lacks_names = self._full_names and not any(_positions(text, x) for x in self._full_names)
        if lacks_names and self._in_full_names(text):
            return True
        for word, kind, neighbour, step in self._places:
            if _positions(text, word):
                continue
            for at in _positions(text, neighbour):
                is_alike = 0 <= at - step < len(text) and self._kind(text[at - step]) == kind
                if is_alike and not _positions(self._question, text[at - step]):
                    return True
        return False

    def is_checked(self, text: Sequence[str]) -> bool:
        """Whether the question has the whole statement, and so asks whether it is true."""
        return all(_positions(self._question, word) for word in text if self._is_content(word))

    def changes_subject(self, earlier: Sequence[str], later: Sequence[str]) -> bool:
        """Whether the earlier text starts with a name of the question, and the later with another.

        A later text with any of the question's names may be about it: "Hugo took over from Ida".
        """
        if not any(self._kind(word) == "name" for word in later[:1]):
            return False
        if not any(_positions(earlier[:1], name) for name in self._names):
            return False
        return not any(_positions(later, name) for name in self._names)

    def _in_full_names(self, text: Sequence[str]) -> list[str]:
        """The words of names that have two or more."""
        names = [word if self._kind(word) == "name" else "" for word in text]
        return [word for pair in pairwise(names) if all(pair) for word in pair]

    def _kind(self, word: str) -> str | None:
        if word[0].isdigit():
            return "number"
        is_name = word[0].isupper() and self._language != "de" and self._is_content(word)
        return "name" if is_name else None

    def _is_content(self, word: str) -> bool:
        return word[0].isalnum() and not is_function(word.lower(), self._language)


def _positions(text: Sequence[str], word: str) -> list[int]:
    """Where the text has the word, also with another ending, as an inflected name has."""
    if word[0].isdigit():
        return [at for at, each in enumerate(text) if each == word]
    word = _plain(word)
    start = word[:2]
    return [
        at
        for at, each in enumerate(map(_plain, text))
        if each.startswith(start) and each.startswith(word[: min(len(word), len(each)) - 1])
    ]


def _plain(word: str) -> str:
    """In lower case. A Russian name may lose the dots of its yo when it is inflected."""
    return word.lower().replace("\u0451", "\u0435")
