"""Separates a memory's own text from the headings that its reader added."""

from __future__ import annotations

from hive.importers.model import HEADING_SEPARATOR, Item
from hive.store.import_digests import canonical


def possible_passages(stored: Item) -> set[str]:
    """A stored memory does not say whether its first paragraph is a heading."""
    return {canonical(stored.text), canonical(split_headings(stored)[1])}


def nearest_heading(item: Item) -> str:
    return "".join(split_headings(item)[0][-1:])


def split_headings(item: Item) -> tuple[tuple[str, ...], str]:
    """The headings and the rest, assuming that a first paragraph of several is the headings."""
    first, _, rest = item.text.partition("\n\n")
    return (tuple(first.split(HEADING_SEPARATOR)), rest) if rest else ((), item.text)
