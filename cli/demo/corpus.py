"""The demo's texts: docstrings of the standard library, which every machine has."""

from __future__ import annotations

from dataclasses import dataclass

from hive.testbed.docstrings import docstrings


@dataclass(frozen=True, slots=True)
class Text:
    """A text to store, and a query that should find it."""

    text: str
    question: str


@dataclass(frozen=True, slots=True)
class Memory:
    """A stored text's id, its author's organisation and its query."""

    id: str
    org: str
    question: str


def texts(count: int) -> list[Text]:
    """The first `count` docstrings in file order. The result is stable on one machine."""
    return [Text(f"{each.sentence} {each.rest}", each.sentence) for each in docstrings(count)]
