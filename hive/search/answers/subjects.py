"""Recognises a text about another subject than the question's: hall 8 instead of hall 7.

The classifier often misses this, because it knows little about names.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from hive.search.answers.features import is_function


class Subject:
    """The names and numbers of one query. Texts are results of `features.split`."""

    def __init__(self, query: Sequence[str], language: str) -> None:
        self._query, self._language = query, language
        self._named = [
            (before.lower() if self._is_content(before) else "", word)
            for before, word in pairwise(query)
            if before not in ".?:" and self._is_name(word)
        ]

    def is_replaced_in(self, text: Sequence[str]) -> bool:
        """Whether the text lacks a name or number of the query, and has another in its place.

        That place is after the same content word, so "Project Falcon" replaces "Project Eagle". In
        a text with none of the query's names, it is also the start: "Bo lives" replaces "Ann".
        """
        missing = [(before, word) for before, word in self._named if not _has(text, word)]
        places = {(before, word[0].isdigit()) for before, word in missing if before}
        if len(missing) == len(self._named) and any(word[0].isupper() for _, word in missing):
            places.add(("", False))
        return bool(places) and any(
            self._is_name(word) and not _has(self._query, word)
            for before, word in pairwise(("", *text))
            if (before.lower(), word[0].isdigit()) in places
        )

    def _is_name(self, word: str) -> bool:
        """A number counts too. German capitalises every noun."""
        is_capitalised = word[0].isupper() and self._language != "de"
        return word[0].isdigit() or (is_capitalised and self._is_content(word))

    def _is_content(self, word: str) -> bool:
        return word[0].isalnum() and not is_function(word.lower(), self._language)


def _has(text: Sequence[str], word: str) -> bool:
    """Whether the text has the word, perhaps with another ending, as an inflected name has."""
    if word[0].isdigit():
        return word in text
    word = _plain(word)
    return any(
        each.startswith(word[: max(2, min(len(word), len(each)) - 1)]) for each in map(_plain, text)
    )


def _plain(word: str) -> str:
    """In lower case. A Russian name may lose the dots of its yo when it is inflected."""
    return word.lower().replace("\u0451", "\u0435")
