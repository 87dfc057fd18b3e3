"""Recognises a renamed or moved file by its passages, also if some were edited or erased."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Set
from typing import Final, NamedTuple

from hive.importers.earlier.marks import Manifest
from hive.importers.model import Document, Item
from hive.importers.passages import possible_passages
from hive.store.import_history import hash_name

HOLDER_COUNT_MAX: Final = 16
"""A passage that more files have identifies none of them."""


class Rename(NamedTuple):
    """The file's manifest under its former path, and the stored memories that it still has."""

    manifest: Manifest
    kept_keys: list[str]


class Renames:
    """Matches new files with the manifests of `missing` ones.

    `stored` has the memories by key. `is_held` says whether an existing file has a key.
    """

    def __init__(
        self,
        missing: Iterable[Manifest],
        stored: Mapping[str, Item],
        is_held: Callable[[str], bool],
    ) -> None:
        self._stored = stored
        self._is_held = is_held
        self._missing = {manifest.path: manifest for manifest in missing}
        self._paths_by_passage: dict[str, set[str]] = defaultdict(set)
        for path, manifest in self._missing.items():
            for item in filter(None, map(stored.get, manifest.keys)):
                for passage in possible_passages(item):
                    self._paths_by_passage[passage].add(path)

    def find(self, document: Document) -> Rename | None:
        """The missing file that is most like this one, if it is similar enough."""
        if not self._missing:
            return None
        passages = set[str]().union(*map(possible_passages, document.items))
        texts = {item.text for item in document.items}
        holders = filter(None, map(self._paths_by_passage.get, passages))
        candidates = set[str]().union(
            *(paths for paths in holders if len(paths) <= HOLDER_COUNT_MAX)
        )
        found = (self._match(self._missing[path], texts, passages) for path in sorted(candidates))

        def rank(rename: Rename) -> tuple[int, int, bool]:
            same_count = sum(self._stored[key].text in texts for key in rename.kept_keys)
            return (
                len(rename.kept_keys),
                same_count,
                hash_name(document.name) in rename.manifest.names,
            )

        return max(filter(None, found), key=rank, default=None)

    def _match(self, manifest: Manifest, texts: Set[str], passages: Set[str]) -> Rename | None:
        """More than half of both files must agree, where an erased memory counts as agreeing.

        Notes from one template share passages too. So other headings are accepted only if the file
        had several passages, and still has all of them.
        """
        items = {key: self._stored[key] for key in manifest.keys if key in self._stored}
        has_all = len(manifest.keys) > 1 and all(
            possible_passages(item) & passages for item in items.values()
        )
        kept = [key for key, item in items.items() if has_all or item.text in texts]
        kept = [key for key in kept if not self._is_held(key)]
        count = len(kept) + len(manifest.keys) - len(items)
        is_similar = 2 * count > max(len(manifest.keys), len(texts))
        return Rename(manifest, kept) if kept and is_similar else None
