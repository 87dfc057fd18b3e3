"""Fetches the stored versions that a plan depends on, instead of all that the agent wrote.

The node searches encoded bodies for the files' names, sources and import ids, and for the ids that
an export names. Further rounds fetch the updates of all that was found.

A surplus version does not change a plan. When the questions exceed the node's limits, the import is
large, and reading the agent's whole log is cheaper.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Any, Final, NamedTuple

from hive.api.calls.arguments import SUBSTRING_COUNT_MAX, VERSION_ID_COUNT_MAX
from hive.errors import NotFound, StoreDamaged
from hive.importers.model import FIELDS, Caller, Document, Item
from hive.importers.target import Target
from hive.memory.deltas.metadata import encode_metadata

ROUND_COUNT_MAX: Final = 8
SUBSTRING_LENGTH_MAX: Final = 200
_ID: Final = re.compile("[0-9a-f]{64}")
POSITION: Final = re.compile(r"[:#]\d+$")
_ESCAPED_IN_JSON: Final = re.compile(r'[^ -~]|["\\]')


class Stored(NamedTuple):
    """One version of a memory of the importing agent."""

    id: str
    item: Item
    supersedes: str | None


class StoredVersions:
    """The versions that one agent wrote in a target's namespaces, and their re-issues."""

    def __init__(self, client: Caller, target: Target) -> None:
        self._client = client
        self._target = target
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
        updated. An edit of them would reach a former partner, or miss the copy. In a paused
        namespace, a first version without a private copy is still in use. An update there may be a
        host's, which an import must not take for a row that its file has dropped.
        """
        present, *former = self._target.namespaces
        if not former:
            return []
        left = set(self._target.left) - {self._target.namespace}
        in_use = {
            (item.source, item.text) for id, item, _ in stored if self._namespace_of[id] not in left
        }
        superseded = {version.supersedes for version in stored}
        continued_in: dict[tuple[str, str], set[str]] = defaultdict(set)
        for id, item, _ in stored:
            if self._namespace_of[id] == present or id in superseded:
                continued_in[item.source, item.text].add(self._namespace_of[id])
        uncopied = {
            id
            for id, item, supersedes in stored
            if self._namespace_of[id] in self._target.paused and not supersedes
            if (item.source, item.text) not in in_use
        }
        return [
            id
            for id, item, _ in stored
            if (namespace := self._namespace_of[id]) != present
            if id not in uncopied
            if namespace in left or continued_in[item.source, item.text] - {namespace}
        ]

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

    def _first_substrings(self, document: Document) -> Iterator[str]:
        yield document.name.rpartition("/")[2]
        for item in document.items:
            yield POSITION.sub("", item.source)
            if import_id := item.import_id:
                literal = max(_ESCAPED_IN_JSON.split(import_id), key=len)
                yield literal if literal in item.metadata else ""

    def _further_substrings(
        self, documents: Sequence[Document], found: Sequence[Item]
    ) -> Iterator[str]:
        """What to search for in the next round. Only older histories need more."""
        return iter(())

    def _search(self, substrings: Sequence[str], ids: Sequence[str]) -> dict[int, Stored] | None:
        """Versions by their row in the store; None if the node does not search for this caller."""
        found: dict[int, Stored] = {}
        try:
            for page in self._pages(containing=substrings, versions=ids):
                if "rows" not in page:
                    return None
                found.update(zip(page["rows"], map(_stored, page["versions"]), strict=True))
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
            arguments["reissues_of"] = authors
        return self._client.call("authored", **arguments)


def current_item(client: Caller, id: str) -> Item:
    """A memory's current version. It has no date, because `get` reports one for every memory."""
    return item_of(client.call("get", id=id))


def recent_versions(client: Caller, id: str) -> list[Item]:
    """The first page of a memory's history, without dates. Empty if it has just been erased."""
    return list(map(item_of, _history_page(client, id)))


def version_ids(client: Caller, id: str) -> list[str]:
    """Of the `recent_versions`."""
    return [memory["id"] for memory in _history_page(client, id)]


def _history_page(client: Caller, id: str) -> list[dict[str, Any]]:
    try:
        return list(client.call("history", id=id)["memories"])
    except NotFound:
        return []


def item_of(memory: dict[str, Any]) -> Item:
    values = {name: memory[name] for name in FIELDS if name != "created_at_ms"}
    values["tags"] = tuple(memory["tags"])
    values["metadata"] = encode_metadata(memory["metadata"])
    return Item(**values)


def _stored(version: dict[str, Any]) -> Stored:
    id, supersedes = version.pop("id"), version.pop("supersedes", None)
    version["tags"] = tuple(version.get("tags", ()))
    return Stored(id, Item(**version), supersedes)


def _not_covered(wanted: Iterable[str], asked: Sequence[str]) -> list[str] | None:
    """The substrings that can match more than `asked` did; None if they narrow too little."""
    known = list(asked)
    for each in wanted:
        if not any(substring in each for substring in known):
            known.append(each[-SUBSTRING_LENGTH_MAX:])  # paragraphs start with the same headings
            if not each or len(known) - len(asked) > SUBSTRING_COUNT_MAX:
                return None
    return known[len(asked) :]


class VersionChains:
    """Finds the other versions of a memory among some stored ones."""

    def __init__(self, stored: Sequence[Stored]) -> None:
        self.by_id = {version.id: version for version in stored}
        self._successors = {version.supersedes: version for version in stored}

    def newest(self, version: Stored) -> Stored:
        while version.id in self._successors:
            version = self._successors[version.id]
        return version

    def ids(self, version: Stored) -> Iterator[str]:
        """From the newest version of its branch back to the first."""
        id: str | None = self.newest(version).id
        while id:
            yield id
            id = self.by_id[id].supersedes if id in self.by_id else None
