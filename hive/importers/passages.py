"""A *passage* is a memory's own text, without the headings or entity name that its reader added."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from hive.importers.model import HEADING_SEPARATOR, Item

_ITEM_START: Final = re.compile(r"^[ \t]*(?:(?:[-*+]|\d{1,9}[.)])[ \t]+(?:\[[ xX]\] )?|\|)", re.M)
_TABLE_HEAD: Final = re.compile(r"\|.*\n[ \t]*\|[-:| \t]+$", re.M)


def list_items(passage: str) -> list[str]:
    """Its list items and table rows, without bullets, numbers and checkboxes."""
    if not _ITEM_START.search(passage):
        return []
    items = _ITEM_START.split(_TABLE_HEAD.sub("", passage))[1:]
    return list(filter(None, map(canonical, items)))


def canonical(passage: str) -> str:
    """Ignores line wrapping and indentation."""
    return " ".join(unicodedata.normalize("NFC", passage).split())


def possible_passages(stored: Item) -> set[str]:
    """A stored memory does not say whether its first paragraph is a heading."""
    return {canonical(stored.text), canonical(split_headings(stored)[1])}


def nearest_heading(item: Item) -> str:
    return "".join(split_headings(item)[0][-1:])


def split_headings(item: Item) -> tuple[tuple[str, ...], str]:
    """The headings and the rest, assuming that a first paragraph of several is the headings."""
    first, _, rest = item.text.partition("\n\n")
    return (tuple(first.split(HEADING_SEPARATOR)), rest) if rest else ((), item.text)
