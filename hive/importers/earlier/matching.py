"""Matches a file with the memories that a release before 0.10 imported from it.

The store says which memories exist, so an interrupted import resumes without duplicates. The marks
say what was imported before: content with a mark that is no longer stored was forgotten. A file's
manifest lists what it held last time, so an edit can supersede only that file's own memories.
`passages` and `renames` follow a text through changes of its headings and of its file's name.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import field, replace
from functools import cached_property

from hive.importers.earlier.first_release import released_items
from hive.importers.earlier.marks import Manifest, Marks, key_of, marks_of, undated_key_of
from hive.importers.earlier.passages import Edit, ErasedPassages
from hive.importers.earlier.renames import Renames
from hive.importers.hashed_paths import PathFinder, suffixes_of
from hive.importers.model import Document, Edits, Item, real_path
from hive.importers.rows.edits import find_edits
from hive.importers.stored import Stored
from hive.lazy_dataclass import dataclass
from hive.store.import_history import hash_name


@dataclass(slots=True)
class Match:
    """Which stored memory each text of one file is. An item is `equal`, `erased` or `new`."""

    document: Document
    manifest: Manifest
    equal: dict[Item, Stored] = field(default_factory=dict)
    erased: list[Item] = field(default_factory=list)
    new: list[Item] = field(default_factory=list)
    predecessors: dict[Item, Stored] = field(default_factory=dict)
    """For the new items that are edits."""
    deleted: list[Stored] = field(default_factory=list)
    """The paragraphs that an edit has deleted from a document."""
    keys: dict[Item, str] = field(default_factory=dict)
    """Each item's key in the manifest."""
    has_erased_passages: bool = False
    """Whether an item is forgotten only because of its passage."""
    missing: list[Stored] = field(default_factory=list)
    """The other current memories that the file no longer has."""


class Matcher:
    """Matches the files of one import against one snapshot of the store.

    `left_behind` are the ids of versions in a project's former namespaces that no edit may change.
    """

    def __init__(
        self,
        where: str,
        marks: Marks,
        stored: Sequence[Stored],
        documents: Sequence[Document],
        left_behind: Iterable[str] = (),
    ) -> None:
        self._where = where
        self._marks = marks
        self._manifests = [
            manifest for manifest in marks.hashed_manifests.values() if manifest.where == where
        ]
        self._listed = set[str]().union(*(manifest.keys for manifest in self._manifests))
        self._superseded = {version.supersedes for version in stored}.union(left_behind)
        self._by_id = {version.id: version for version in stored}
        self._by_key: dict[str, Stored] = {}
        self._by_import_id: dict[str, Stored] = {}
        self._keys_by_name: dict[str, list[str]] = defaultdict(list)
        self._gone = set(marks.taken)
        self._texts: dict[str, set[str]] = defaultdict(set)
        for version in sorted(stored, key=self._is_current):
            self._index(version)
        self._items = {key: version.item for key, version in self._by_key.items()}
        self._passages = ErasedPassages(where, marks, self._items, self._gone)
        self._names = {hash_name(name): name for name in {x.item.source_name for x in stored}}
        paths = [real_path(each.path) for each in documents]
        self._finder = PathFinder(paths)
        self._reverted = marks.reverted_keys()
        self._holders: dict[str, set[str]] = defaultdict(set)
        """For each key that a file may drop, the hashed paths of the files that list it."""
        self._unclaimed = self._texts.keys() - {each.name for each in documents}
        earlier = filter(None, (marks.manifest_for(where, document) for document in documents))
        contested = set(self._by_key).union(*(each.keys for each in earlier))
        for manifest in self._manifests:
            for key in contested.intersection(manifest.keys):
                self._holders[key].add(manifest.path)
            claimed = self._unclaimed.intersection(map(self._names.get, manifest.names))
            if claimed and self._finder.may_exist(manifest.path):
                self._unclaimed -= claimed
        self._renamed = {frozenset(self._texts[name]): name for name in sorted(self._unclaimed)}
        self._new_keys: set[str] = set()
        self._kept: set[str] = set()
        """The keys in the files that were matched so far."""

    def _index(self, version: Stored) -> None:
        item = version.item
        key, *other_marks = marks_of(self._where, item)
        keys = [key]
        if item.created_at_ms and (version.supersedes or key not in self._listed):
            undated = undated_key_of(self._where, item)
            if version.supersedes or undated in self._marks.taken or key not in self._marks.taken:
                keys.append(undated)
        self._gone.difference_update(keys, other_marks)
        self._by_key.update(dict.fromkeys(keys, version))
        if self._is_current(version):
            self._texts[item.source_name].add(item.text)
            self._keys_by_name[item.source_name] += keys
            if item.import_id:
                self._by_import_id[item.import_id] = version

    @cached_property
    def _renames(self) -> Renames:
        missing = (
            manifest
            for manifest in self._manifests
            if not self._items.keys().isdisjoint(manifest.keys)
            if not self._finder.may_exist(manifest.path)
        )
        return Renames(missing, self._items, self._is_held)

    def match(
        self, document: Document, *, again: bool, keep_old: bool, others: Sequence[Match] = ()
    ) -> Match:
        """`others` are the file's matches under the other records of the destination."""
        path = real_path(document.path)
        before = self._marks.manifest_for(self._where, document)
        rename = None if before else self._renames.find(document)
        last = rename.manifest if rename else before
        names = self._plain_names(last, path) if last else self._earlier_names(document, path)
        names += [name for other in others for name in other.manifest.names]
        names = list(dict.fromkeys([*names, document.name]))
        keyed: dict[str, Item] = {}
        for item in document.items:
            keyed.setdefault(self._key(document, names, item), item)
        match = Match(document, Manifest(self._where, document.location, names, []))
        released = released_items(document) if self._marks.taken and not before else []
        erased: set[Item] = set()
        if not again:
            suspected = self._erased(document, released).union(*(other.erased for other in others))
            erased = self._find_erased(match, keyed, last, suspected)
        self._classify(match, keyed, erased)
        self._list_keys(match, keyed)
        if before:
            earlier = self._marks.earlier_keys(before)
            for key in earlier:
                self._holders[key].discard(before.path)
        else:
            earlier = self._inherited_keys(match, released, others)
            if rename and document.edits is Edits.DOCUMENT:
                earlier += rename.kept_keys
        if not keep_old:
            self._pair(match, earlier, document.edits if before else Edits.DOCUMENT)
        if last and document.edits is not Edits.LOG:
            match.missing = self._missing(match, last)
        return match

    def _missing(self, match: Match, last: Manifest) -> list[Stored]:
        """Also what the file dropped before its last import, which no manifest lists any more."""
        named = (key for name in match.manifest.names for key in self._keys_by_name[name])
        unlisted = [key for key in named if key in self._marks.taken and key not in self._listed]
        decided = {old.id for old in (*match.deleted, *match.equal.values())}
        return [old for old in self.unheld([*last.keys, *unlisted]) if old.id not in decided]

    def release(self, vanished: Manifest) -> None:
        """Notes that a file is no longer part of its source."""
        for key in vanished.keys:
            self._holders[key].discard(vanished.path)

    def unheld(self, keys: Iterable[str]) -> list[Stored]:
        """The current memories with these keys that no file has."""
        found = (
            self._by_key[key] for key in keys if key in self._by_key and not self._is_held(key)
        )
        return list(dict.fromkeys(filter(self._is_current, found)))

    def listed_by(self, manifest: Manifest) -> list[Stored]:
        """The stored versions that a file had at its last import, also superseded ones."""
        return [self._by_key[key] for key in manifest.keys if key in self._by_key]

    def is_in_other_file(self, version: Stored) -> bool:
        """Whether an existing file that was not matched has this memory too."""
        return any(map(self._finder.may_exist, self._holders[key_of(self._where, version.item)]))

    def _list_keys(self, match: Match, keyed: dict[str, Item]) -> None:
        match.keys = {item: key for key, item in keyed.items()}
        if len(match.manifest.names) > 1:  # what is written now gets the file's current name
            match.keys |= {item: key_of(self._where, item) for item in match.new}
        match.manifest.keys.extend(match.keys.values())
        self._kept.update(match.manifest.keys)

    def _inherited_keys(
        self, match: Match, released: Sequence[Item], others: Sequence[Match]
    ) -> list[str]:
        """What a file without a manifest held in release 0.1, or under another record."""
        taken = self._marks.taken
        imported = (item for item in released if item.digest(self._where) in taken)
        keys = [self._key(match.document, match.manifest.names, item) for item in imported]
        keys = [key for key in keys if key not in taken]
        for other in others:
            stale = [*other.deleted, *other.predecessors.values()]
            keys += [key_of(self._where, old.item) for old in stale]
        return list(dict.fromkeys(keys))

    def _find_erased(
        self, match: Match, keyed: dict[str, Item], last: Manifest | None, suspected: set[Item]
    ) -> set[Item]:
        """The items that must stay out, unless they are stored."""
        if not self._gone:
            return suspected
        missing = {key: item for key, item in keyed.items() if key not in self._by_key}
        marked = suspected | {
            item
            for key, item in missing.items()
            if not self._gone.isdisjoint((key, *marks_of(self._where, item)))
        }
        marked.update(
            item
            for item, text in match.document.earlier_texts.items()
            if replace(item, text=text).digest(self._where) in self._gone
        )
        earlier = set(self._marks.earlier_keys(last) if last else ())
        new = [item for key, item in missing.items() if key not in earlier]
        edit = Edit(match.document, set(keyed), new, earlier.difference(keyed))
        erased, continued = self._passages.find(edit)
        match.has_erased_passages = not erased <= marked
        return (marked - continued) | erased

    def knows_dropped(self, match: Match) -> bool:
        """False if an edit dropped a memory that is not in `stored`, which may be incomplete."""
        before = self._marks.manifest_of(*match.manifest[:2])
        if before is None or match.document.edits is Edits.LOG:
            return True  # only a memory with the source of a new one can be replaced
        dropped = set(self._marks.earlier_keys(before)).difference(match.manifest.keys)
        return all(key in self._by_key for key in dropped)

    def _is_held(self, key: str) -> bool:
        """Whether any existing file still has this memory."""
        return key in self._kept or any(map(self._finder.may_exist, self._holders[key]))

    def _plain_names(self, manifest: Manifest, path: str) -> list[str]:
        """Leaves out a former name that no stored memory has as its source."""
        own = {hash_name(name): name for name in suffixes_of(path)}
        return [name for each in manifest.names if (name := self._names.get(each, own.get(each)))]

    def _is_current(self, stored: Stored) -> bool:
        return stored.id not in self._superseded

    def _earlier_names(self, document: Document, path: str) -> list[str]:
        """The file's names in sources, if it was renamed or imported from another folder level."""
        names = suffixes_of(path)
        if renamed := self._renamed.pop(frozenset(each.text for each in document.items), None):
            names.append(renamed)
        return [name for name in names if name in self._unclaimed]

    def _key(self, document: Document, names: Sequence[str], item: Item) -> str:
        if len(names) > 1 and item.source_name == document.name:
            keys = [key_of(self._where, item, name) for name in names]
            stored = {key for key in keys if key in self._by_key}
            for known in (self._listed & stored, stored, self._listed):
                if key := next((each for each in keys if each in known), None):
                    return key
        return key_of(self._where, item)

    def _erased(self, document: Document, released: Sequence[Item]) -> set[Item]:
        """The items on lines that release 0.1 imported, differently split, and are forgotten."""
        released = [each for each in released if _line(document, each)]
        is_gone = [each.digest(self._where) in self._gone for each in released]
        if not any(is_gone):
            return set()
        starts = [_line(document, each) for each in released]
        return {
            item
            for item in document.items
            if (line := _line(document, item)) or all(is_gone)
            if is_gone[max(0, bisect_right(starts, line) - 1)]
        }

    def _classify(self, match: Match, keyed: dict[str, Item], erased: set[Item]) -> None:
        exported = {item: self._by_id.get(id) for id, item in match.document.ids.items()}
        for key, item in keyed.items():
            stored, original = self._by_key.get(key), exported.get(item)
            # Superseded text is written again if an edit of the file brings it back, but not if
            # the file kept it and the memory was updated in hive.
            was_kept = key in self._listed and key not in self._reverted
            was_dropped = key in self._marks.taken and not was_kept
            if stored and (self._is_current(stored) or not was_dropped):
                match.equal[item] = stored
            elif original and original.item.text == item.text:
                match.equal[item] = original
            elif item in erased:
                match.erased.append(item)
            elif key not in self._new_keys:
                self._new_keys.add(key)
                match.new.append(item)

    def _pair(self, match: Match, earlier: Sequence[str], edits: Edits) -> None:
        """Pairs new items with the memories that the file no longer has."""
        dropped = [key for key in earlier if not self._is_held(key)]
        stale = [each for each in map(self._by_key.get, dropped) if each and self._is_current(each)]
        if not (match.document.named_location or match.document.path.is_file()):
            stale = []  # /dev/stdin is a different file each time
        pairs = [
            (old, new) for new in match.new if (old := self._by_import_id.pop(new.import_id, None))
        ]
        by_item = {old.item: old for old in stale}
        found = find_edits(list(by_item), match.new, edits)
        pairs += [(by_item[old], new) for old, new in found]
        for old, new in pairs:
            if self._is_current(old) and new not in match.predecessors:
                self._superseded.add(old.id)
                match.predecessors[new] = old
        if edits is Edits.DOCUMENT:
            match.deleted = list(filter(self._is_current, stale))


def _line(document: Document, item: Item) -> int:
    """The line in the item's source; 0 if the file gave it a source of its own."""
    name, _, line = item.source.rpartition(":")
    return int(line) if name == document.name and line.isdecimal() else 0
