"""The import history of releases before 0.10, as digests without texts or file names.

An import only reads it, and empties a file's manifest once `rows.history` has taken the file over.
Restores and moves keep it correct. A home has the lines in a file, and `rows.history` carries them
to other machines.

    ? digest    written before a batch is sent
    = digest    written after it is acknowledged
    + digests   a passage, and the key of a memory that has it
    * json      a destination under whose name marks are kept: a *record*
    % json      a file's `Manifest`, with its path and names hashed
    > json      the old and new name of a destination that was moved, or relocated with its project
    < json      the keys in which a file differs from a restored backup, until its next manifest

Lines are appended durably, and the last line for a digest or a file counts. Opening a large file
drops the other lines once they are a quarter of it.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence, Set
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from types import TracebackType
from typing import Any, Final, NamedTuple, Self

from hive.importers.model import FIELDS, Document, Item, SharedLines, parse_destination, real_path
from hive.store.import_digests import mark_of
from hive.store.import_history import (
    HASHED_MANIFEST,
    HistoryFile,
    hash_name,
    hash_path,
    lines_of,
    with_hashed_names,
)

ASKED: Final = "?"
TAKEN: Final = "="
RENAMED: Final = ">"
RESTORED: Final = "<"
PASSAGE: Final = "+"
RECORD: Final = "*"
_ABSORBED: Final = "absorbed"
"""Lists the history's entries that the file has. As a passage, it outlives a rollback."""
_RENAME: Final = re.compile(f"^{RENAMED} .*", re.MULTILINE)
COMPACTED_BYTES_MIN: Final = 256 * 1_024


class Manifest(NamedTuple):
    """A file's last import to a destination: its names in sources, and its memories' keys."""

    where: str
    path: str
    names: list[str]
    keys: list[str]

    def hashed(self) -> Manifest:
        """As it is stored."""
        return self._replace(path=hash_path(self.path), names=list(map(hash_name, self.names)))


def key_of(where: str, item: Item, name: str | None = None) -> str:
    """Identifies a memory by all its fields except the line number; `name` replaces the file's."""
    values = (getattr(item, each) for each in FIELDS if each != "source")
    return mark_of(where, "memory", name or item.source_name, *values)


def undated_key_of(where: str, stored: Item) -> str:
    """An update or a re-issue gets the memory's date, which the file may lack."""
    return key_of(where, replace(stored, created_at_ms=0))


def marks_of(where: str, item: Item) -> tuple[str, ...]:
    """Three marks, so that forgotten text returns neither with new tags nor in a copied file."""
    text = mark_of(where, "text", item.source_name, item.text)
    return key_of(where, item), text, item.digest(where)


def taken_in(history: bytes) -> set[str]:
    """The acknowledged marks in a copy of the file."""
    lines = (line.partition(" ") for line in history.decode("ascii", "replace").split("\n"))
    states = {digest: sign for sign, _, digest in lines if sign in (ASKED, TAKEN)}
    return {digest for digest, sign in states.items() if sign == TAKEN}


def _lines_about(authors: Set[str], untrusted: str) -> str:
    """The digests, and the lines that name only destinations of these authors."""
    kept = []
    for line in untrusted.split("\n"):
        mark, _, value = line.partition(" ")
        if mark in (TAKEN, PASSAGE) and not value.startswith(_ABSORBED):
            kept.append(line)
        elif mark in (HASHED_MANIFEST, RECORD, RENAMED):
            with suppress(ValueError, TypeError, LookupError, AttributeError, RecursionError):
                named = json.loads(value)[: 2 if mark == RENAMED else 1]
                if all(parse_destination(where)[1] in authors for where in named):
                    kept.append(line)
    return "".join(f"{line}\n" for line in kept)


class Marks:
    """An opened file of marks, held by this process alone."""

    def __init__(self, path: Path | None) -> None:
        self.taken: set[str] = set()
        self.in_doubt: set[str] = set()
        self.hashed_manifests: dict[tuple[str, str], Manifest] = {}
        self._restored: dict[tuple[str, str], list[str]] = {}
        self._former: dict[str, list[str]] = {}
        self.records: dict[str, None] = {}
        """The destinations that have marks, oldest first."""
        self._passages: dict[str, set[str]] = {}
        self._unshared: list[bytes] = []
        self._file = HistoryFile(path) if path else None
        if self._file is None:
            return
        try:
            content = self._file.load()
            obsolete_bytes = self._parse(content)
            if COMPACTED_BYTES_MIN < len(content) < 4 * obsolete_bytes:
                self._compact(self._file)
        except BaseException:
            self._file.close()
            raise

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._file:
            self._file.close()

    def absorb(self, entries: Sequence[SharedLines], agent: str = "") -> None:
        """Applies the lines that other machines and clients have shared.

        An agent's lines count only for its own destinations. With `agent`, those of other agents
        are left for their own imports.
        """
        new = [
            lines for lines in entries if lines.entry_id not in self.keys_with_passage(_ABSORBED)
        ]
        # A move comes after the lines of the identity that it replaces.
        moves = Marks(None)
        for lines in entries if any(lines.agent for lines in new) else ():
            if not lines.agent:
                moves._parse("\n".join(_RENAME.findall(lines.text)).encode("ascii", "replace"))
        if agent:
            own = {"", *moves._identities_of(agent)}
            new = [lines for lines in new if lines.agent in own]
        texts = (
            _lines_about(moves._identities_of(writer), text) if writer else text
            for _, writer, text in new
        )
        if new:
            ids = [lines.entry_id for lines in new]
            self._note_absorbed(ids, "".join(texts).encode("ascii", "replace"))

    def _identities_of(self, agent: str) -> set[str]:
        """The agent, and those whose marks it continues."""
        own = (where for where in self._former if parse_destination(where)[1] == agent)
        return {agent, *(parse_destination(where)[1] for where in self.with_former_names(own))}

    def share(self, add_entry: Callable[[str], str]) -> None:
        """Passes on the lines since the last call. `add_entry` returns their entry's id."""
        if self._unshared:
            self._note_absorbed([add_entry(b"".join(self._unshared).decode("ascii"))])
            self._unshared = []

    def _note_absorbed(self, ids: Iterable[str], lines: bytes = b"") -> None:
        lines += lines_of(PASSAGE, (f"{_ABSORBED} {id}" for id in ids))
        self._parse(lines)
        if self._file:
            self._file.append(lines)

    def _parse(self, content: bytes) -> int:
        """Returns about how many bytes are in lines that later ones replace."""
        obsolete_bytes = 0
        for line in content.decode("ascii", "replace").split("\n"):
            mark, _, value = line.partition(" ")
            if mark == TAKEN:
                self.taken.add(value)
                if value in self.in_doubt:
                    self.in_doubt.remove(value)
                    obsolete_bytes += len(line)
            elif mark == ASKED:
                self.in_doubt.add(value)
                self.taken.discard(value)
            elif mark == PASSAGE:
                passage, _, key = value.partition(" ")
                self._passages.setdefault(passage, set()).add(key)
            else:
                with suppress(ValueError, TypeError):  # without a manifest nothing is superseded
                    obsolete_bytes += len(line) if self._apply(mark, json.loads(value)) else 0
        return obsolete_bytes

    def _apply(self, mark: str, values: Iterable[Any]) -> bool:
        """Applies a line of JSON. Returns whether it replaces an earlier one."""
        is_repeated = False
        if mark == HASHED_MANIFEST:
            manifest = Manifest(*values)
            self.records[manifest.where] = None
            is_repeated = manifest[:2] in self.hashed_manifests
            self.hashed_manifests[manifest[:2]] = manifest
            self._restored.pop(manifest[:2], None)
        elif mark == RESTORED:
            where, path, keys = values
            self._restored[where, path] = keys
        elif mark == RENAMED:
            old, new = values
            self._former.setdefault(new, []).append(old)
        elif mark == RECORD:
            (where,) = values
            self.records[where] = None
        return is_repeated

    def _compact(self, file: HistoryFile) -> None:
        renames = ((old, new) for new, olds in self._former.items() for old in olds)
        passages = (f"{passage} {key}" for passage, keys in self._passages.items() for key in keys)
        file.replace(
            lines_of(TAKEN, self.taken)
            + lines_of(ASKED, self.in_doubt)
            + lines_of(PASSAGE, passages)
            + lines_of(RECORD, (json.dumps([where]) for where in self.records))
            + lines_of(HASHED_MANIFEST, map(json.dumps, self.hashed_manifests.values()))
            + lines_of(RESTORED, (json.dumps((*at, keys)) for at, keys in self._restored.items()))
            + lines_of(RENAMED, map(json.dumps, renames))
        )

    def rename(self, destinations: Iterable[tuple[str, str]]) -> None:
        """Lets each new destination continue the marks of the old one."""
        pairs = dict.fromkeys(destinations)
        unknown = [(old, new) for old, new in pairs if old not in self.with_former_names([new])]
        self._save(RENAMED, unknown)

    def destinations(self) -> list[str]:
        """All that have a record or continue one."""
        return list(dict.fromkeys([*self.records, *self._former]))

    def with_former_names(self, destinations: Iterable[str]) -> list[str]:
        """The destinations, followed by those whose marks they continue."""
        names = list(destinations)
        for name in names:  # also visits the names that the loop appends
            names += [old for old in self._former.get(name, ()) if old not in names]
        return names

    def name_of(self, destination: str) -> str:
        """The earliest name of a destination."""
        return self.with_former_names([destination])[-1]

    def keys_with_passage(self, passage: str) -> Set[str]:
        return self._passages.get(passage, frozenset())

    def manifest_of(self, where: str, path: str) -> Manifest | None:
        """A file's manifest, hashed."""
        return self.hashed_manifests.get((where, hash_path(path)))

    def manifest_for(self, where: str, document: Document) -> Manifest | None:
        """A source's new name continues the manifest of its path."""
        found = self.manifest_of(where, document.location)
        return found or self.manifest_of(where, real_path(document.path))

    def clear(self, hashed: Iterable[Manifest]) -> None:
        """Empties the manifests of files that are gone, or are followed in another way now."""
        self._save(HASHED_MANIFEST, [old._replace(keys=[]) for old in hashed if old.keys])

    def earlier_keys(self, hashed: Manifest) -> list[str]:
        """The keys of the memories that the file's next import may supersede."""
        return list(dict.fromkeys(hashed.keys + self._restored.get(hashed[:2], [])))

    def reverted_keys(self) -> set[str]:
        """The keys that files gained or dropped after a backup that was then restored."""
        return set[str]().union(*self._restored.values())

    def note_restore(self, backed_up: bytes) -> None:
        """Takes a backup's history: what the files have dropped since then is current again.

        The manifests stay as they are, because a peer may send the later edits again.
        """
        then: dict[tuple[str, str], set[str]] = {}
        for line in with_hashed_names(backed_up).decode("ascii", "replace").split("\n"):
            mark, _, value = line.partition(" ")
            if mark in (HASHED_MANIFEST, RESTORED):
                with suppress(ValueError, TypeError):  # as in `_parse`
                    where, path, *_names, keys = json.loads(value)
                    listed = then.get((where, path), set()) if mark == RESTORED else set()
                    then[where, path] = listed.symmetric_difference(keys)
        entries = [
            (*at, sorted(changed))
            for at, manifest in self.hashed_manifests.items()
            if at in then and (changed := then[at].symmetric_difference(manifest.keys))
        ]
        self._save(RESTORED, entries)

    def doubt(self, digests: Iterable[str]) -> None:
        """Marks content that a restore lost, so that it does not count as forgotten."""
        listed = sorted(self.taken.intersection(digests))
        self._append(ASKED, listed)
        self.in_doubt.update(listed)
        self.taken.difference_update(listed)

    def _save(self, mark: str, entries: Sequence[Iterable[Any]]) -> None:
        self._append(mark, map(json.dumps, entries))
        for each in entries:
            self._apply(mark, each)

    def _append(self, mark: str, values: Iterable[str]) -> None:
        lines = lines_of(mark, values)
        if lines and self._file:
            self._file.append(lines)
        if lines:
            self._unshared.append(lines)
