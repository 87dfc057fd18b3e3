"""Fetches the stored versions that a plan depends on, instead of all that the agent wrote.

The node searches encoded bodies for substrings. Each round asks for what the last one left open:

1. The versions with the files' names, sources and import ids, and those that an export names.
2. For a file that is new to the history, a version with one of its texts. The source of such a
   version may be the file's former name, so the other versions with that source follow.
3. The texts and passages that the history lists and that were not found. Only if no version has
   them, under any source, were they forgotten.
4. The updates of all that was found, which decide what is current.

A surplus version does not change a plan. When the questions exceed the node's limits, the import is
large, and reading the agent's whole log is cheaper.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from heapq import nlargest
from itertools import chain
from typing import Any, Final

from hive.api.calls.arguments import SUBSTRING_COUNT_MAX, VERSION_ID_COUNT_MAX
from hive.errors import ConfigError, StoreDamaged
from hive.importers.legacy import released_items
from hive.importers.marks import Marks
from hive.importers.matching import Stored
from hive.importers.model import Caller, Document, Item
from hive.importers.passages import passage_mark, possible_passages
from hive.importers.target import Target

ROUND_COUNT_MAX: Final = 8
SUBSTRING_LENGTH_MAX: Final = 200
SAMPLE_COUNT: Final = 3
"""Texts of a new file that are searched for. The longest alone may have been erased."""
_ID: Final = re.compile("[0-9a-f]{64}")
_POSITION: Final = re.compile(r"[:#]\d+$")
_ESCAPED_IN_JSON: Final = re.compile(r'[^ -~]|["\\]')


class StoredVersions:
    """The versions that one agent wrote in a target's namespaces, and their re-issues."""

    def __init__(self, client: Caller, target: Target, marks: Marks) -> None:
        self._client = client
        self._target = target
        self._marks = marks
        self._where = target.record
        self._namespace_of: dict[str, str] = {}
        """For the id of each version that was fetched."""

    def all(self) -> list[Stored]:
        return [_stored(version) for page in self._pages() for version in page["versions"]]

    def with_texts(self, texts: Sequence[str]) -> list[Stored]:
        """Empty if the node does not search for this caller."""
        found = self._search([text[-SUBSTRING_LENGTH_MAX:] for text in texts], []) if texts else {}
        return [version for version in (found or {}).values() if version.item.text in texts]

    def left_behind(self, stored: Sequence[Stored]) -> list[str]:
        """The ids of versions that the project no longer uses.

        Those are in a namespace that it has left, or have a copy that is in its present one or was
        updated. An edit of them would reach a former partner, or miss the copy.
        """
        present, *former = self._target.namespaces
        if not former:
            return []
        left = set(self._target.left) - {self._target.namespace}
        superseded = {version.supersedes for version in stored}
        continued_in: dict[tuple[str, str], set[str]] = defaultdict(set)
        for id, item, _ in stored:
            if self._namespace_of[id] == present or id in superseded:
                continued_in[item.source, item.text].add(self._namespace_of[id])
        return [
            id
            for id, item, _ in stored
            if (namespace := self._namespace_of[id]) != present
            if namespace in left or continued_in[item.source, item.text] - {namespace}
        ]

    def related_to(self, documents: Sequence[Document]) -> list[Stored] | None:
        """Those that the plans of these files can depend on; None if only `all` can tell."""
        is_named = any(document.named_location for document in documents)
        if len(documents) > SUBSTRING_COUNT_MAX or self._target.other_records or is_named:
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
        return self._marks.manifest_for(self._where, document) is None

    def _first_substrings(self, document: Document) -> Iterator[str]:
        yield document.name.rpartition("/")[2]
        for item in document.items:
            yield _POSITION.sub("", item.source)
            if import_id := item.import_id:
                literal = max(_ESCAPED_IN_JSON.split(import_id), key=len)
                yield literal if literal in item.metadata else ""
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
        yield from (_POSITION.sub("", item.source) for item in named)
        for document in documents:
            earlier = [replace(item, text=text) for item, text in document.earlier_texts.items()]
            earlier += released_items(document) if self._is_new(document) else []
            for item in (*document.items, *earlier):
                if (digest := item.digest(where)) in taken and digest not in digests:
                    yield item.text
            for item in document.items:
                if item.digest(where) not in digests and self._has_known_passage(document, item):
                    yield _searchable(document, item)

    def _has_known_passage(self, document: Document, item: Item) -> bool:
        marks = (passage_mark(self._where, passage) for passage in document.passages_of(item))
        return any(map(self._marks.keys_with_passage, marks))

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
        for namespace in self._target.namespaces:
            cursor = ""
            while True:
                page = self._page(namespace=namespace, cursor=cursor, **arguments)
                self._namespace_of |= {version["id"]: namespace for version in page["versions"]}
                yield page
                if not (cursor := page["cursor"]):
                    break

    def _page(self, **arguments: Any) -> dict[str, Any]:
        arguments["agent"] = self._target.author
        if authors := self._target.former_authors:
            with suppress(ConfigError):  # a node before release 0.7 lacks the argument
                return self._client.call("authored", reissues_of=authors, **arguments)
        return self._client.call("authored", **arguments)


def _searchable(document: Document, item: Item) -> str:
    """A part of the item's text that also occurs under other headings."""
    passage = max(document.passages_of(item), key=len)
    return passage if passage in item.text else item.text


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
