"""Fetches the stored versions that a plan depends on, instead of all that the agent wrote.

The node searches encoded bodies for substrings. Each round asks for what the last one left open:

1. The versions with the files' names, sources and import ids, and those that an export names.
2. For a file that is new to the history, a version with one of its texts. The source of such a
   version may be the file's former name, so the other versions with that source follow.
3. The texts that the history lists and that were not found. Only if no version has them, under any
   source, were they forgotten.
4. The updates of all that was found, which decide what is current.

A surplus version does not change a plan. When the questions exceed the node's limits, the import is
large, and reading the agent's whole log is cheaper.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from hive.api.calls.arguments import SUBSTRING_COUNT_MAX, VERSION_ID_COUNT_MAX
from hive.errors import ConfigError, StoreDamaged
from hive.importers.legacy import released_items
from hive.importers.marks import Marks
from hive.importers.model import Document, Item, real_path
from hive.importers.planning import Stored

if TYPE_CHECKING:
    from hive.client.client import Client

ROUND_COUNT_MAX: Final = 8
SUBSTRING_LENGTH_MAX: Final = 200
_ID: Final = re.compile("[0-9a-f]{64}")
_POSITION: Final = re.compile(r"[:#]\d+$")
_ESCAPED_IN_JSON: Final = re.compile(r'[^ -~]|["\\]')


class StoredVersions:
    """The versions that one agent wrote in one namespace."""

    def __init__(self, client: Client, place: Mapping[str, Any], marks: Marks, where: str) -> None:
        self._client, self._place, self._marks, self._where = client, place, marks, where

    def all(self) -> list[Stored]:
        return [_stored(each) for page in self._pages() for each in page["versions"]]

    def related_to(self, documents: Sequence[Document]) -> list[Stored] | None:
        """Those that the plans of these files can depend on; None if only `all` can tell."""
        if len(documents) > SUBSTRING_COUNT_MAX:
            return None
        found: dict[int, Stored] = {}
        asked_substrings: list[str] = []
        asked_ids: set[str] = set()
        wanted: Iterable[str] = chain.from_iterable(map(self._first_substrings, documents))
        ids = {id for document in documents for id in document.ids if _ID.fullmatch(id)}
        for _ in range(ROUND_COUNT_MAX):
            substrings = _not_covered(wanted, asked_substrings)
            if substrings is None or len(ids) > VERSION_ID_COUNT_MAX:
                return None
            if not (substrings or ids):
                return [found[row] for row in sorted(found)]
            if (more := self._search(substrings, sorted(ids))) is None:
                return None
            found |= more
            asked_substrings += substrings
            asked_ids |= ids
            ids = {each.id for each in found.values()} - asked_ids
            items = [each.item for each in found.values()]
            wanted = self._further_substrings(documents, items)
        return None

    def _is_new(self, document: Document) -> bool:
        return self._marks.manifest_of(self._where, real_path(document.path)) is None

    def _first_substrings(self, document: Document) -> Iterator[str]:
        yield document.name.rpartition("/")[2]
        for item in document.items:
            yield _POSITION.sub("", item.source)
            if import_id := item.import_id:
                literal = max(_ESCAPED_IN_JSON.split(import_id), key=len)
                yield literal if literal in item.metadata else ""
        if document.items and self._is_new(document):
            yield max((item.text for item in document.items), key=len)

    def _further_substrings(
        self, documents: Sequence[Document], found: Sequence[Item]
    ) -> Iterator[str]:
        where, taken = self._where, self._marks.taken
        digests = {item.digest(where) for item in found}
        texts = {item.text for document in documents for item in document.items}
        named = (item for item in found if item.source and item.text in texts)
        yield from (_POSITION.sub("", item.source) for item in named)
        for document in documents:
            earlier = [replace(item, text=text) for item, text in document.earlier_texts.items()]
            earlier += released_items(document) if self._is_new(document) else []
            for item in (*document.items, *earlier):
                if (digest := item.digest(where)) in taken and digest not in digests:
                    yield item.text

    def _search(self, substrings: Sequence[str], ids: Sequence[str]) -> dict[int, Stored] | None:
        """Versions by their row in the store; None if the node does not search for this caller."""
        found: dict[int, Stored] = {}
        try:
            for page in self._pages(containing=substrings, versions=ids):
                if "rows" not in page:
                    return None
                found.update(zip(page["rows"], map(_stored, page["versions"]), strict=True))
        except ConfigError:  # a node before release 0.6
            return None
        except StoreDamaged:  # `all` fails too, unless the damage is in somebody else's log
            return None
        return found

    def _pages(self, **arguments: Any) -> Iterator[dict[str, Any]]:
        cursor = ""
        while True:
            page = self._client.call("authored", cursor=cursor, **self._place, **arguments)
            yield page
            if not (cursor := page["cursor"]):
                return


def _stored(version: dict[str, Any]) -> Stored:
    id, supersedes = version.pop("id"), version.pop("supersedes", None)
    return Stored(id, Item(**version | {"tags": tuple(version.get("tags", ()))}), supersedes)


def _not_covered(wanted: Iterable[str], asked: Sequence[str]) -> list[str] | None:
    """The substrings that can match more than `asked` did; None if they narrow too little."""
    known = list(asked)
    for each in wanted:
        if not any(substring in each for substring in known):
            known.append(each[-SUBSTRING_LENGTH_MAX:])  # paragraphs start with the same headings
            if not each or len(known) - len(asked) > SUBSTRING_COUNT_MAX:
                return None
    return known[len(asked) :]
