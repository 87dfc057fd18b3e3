"""Fetches the stored versions that the matcher needs beyond those with a file's name.

For a file without a manifest, a version with one of its texts may reveal its former name. A marked
text or passage counts as forgotten only if no version has it, under any source.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from heapq import nlargest
from typing import Final

from hive.importers.earlier.first_release import released_items
from hive.importers.earlier.marks import Marks
from hive.importers.earlier.passages import passage_mark
from hive.importers.model import Caller, Document, Item
from hive.importers.passages import possible_passages
from hive.importers.stored import POSITION, StoredVersions
from hive.importers.target import Target

SAMPLE_COUNT: Final = 3
"""Texts of a new file that are searched for. The longest alone may have been erased."""


class MarkedVersions(StoredVersions):
    def __init__(self, client: Caller, target: Target, marks: Marks, where: str) -> None:
        super().__init__(client, target)
        self._marks = marks
        self._where = where

    def _is_new(self, document: Document) -> bool:
        return self._marks.manifest_for(self._where, document) is None

    def _first_substrings(self, document: Document) -> Iterator[str]:
        yield from super()._first_substrings(document)
        if document.items and self._is_new(document):
            texts = (_searchable(document, item) for item in document.items)
            yield from nlargest(SAMPLE_COUNT, texts, key=len)

    def _further_substrings(
        self, documents: Sequence[Document], found: Sequence[Item]
    ) -> Iterator[str]:
        where = self._where
        taken = self._marks.taken
        digests = {item.digest(where) for item in found}
        items = (item for document in documents for item in document.items)
        passages = set[str]().union(*map(possible_passages, items)) if found else set()
        named = (item for item in found if item.source and passages & possible_passages(item))
        yield from (POSITION.sub("", item.source) for item in named)
        for document in documents:
            earlier = [replace(item, text=text) for item, text in document.earlier_texts.items()]
            earlier += released_items(document) if self._is_new(document) else []
            for item in (*document.items, *earlier):
                if (digest := item.digest(where)) in taken and digest not in digests:
                    yield item.text
            for item in document.items:
                if item.digest(where) not in digests and self.has_known_passage(document, item):
                    yield _searchable(document, item)

    def has_known_passage(self, document: Document, item: Item) -> bool:
        marks = (passage_mark(self._where, passage) for passage in document.passages_of(item))
        return any(map(self._marks.keys_with_passage, marks))


def _searchable(document: Document, item: Item) -> str:
    """A part of the item's text that also occurs under other headings."""
    passage = max(document.passages_of(item), key=len)
    return passage if passage in item.text else item.text
