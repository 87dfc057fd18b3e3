"""Shares where each project writes, and when hive was off for it.

A row is about one origin, which identifies a repository on every machine. The latest decision wins,
and the periods in which hive was off add up. A project whose name is derived and that was never
shared or turned off has no row.

No other machine can derive the name of a project without an origin. It has a row under that name
once it is used, so that a copy of its folder finds the memories and stays off.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from hive.memory.sharing import have_same_bindings, reconcile, stop_first
from hive.node.former_trees import FORMER_TREES_META, encode_trees, parse_trees
from hive.node.projects.off_periods import shared_times
from hive.node.projects.project_table import ProjectEntry, decode_entries, merged
from hive.node.projects.projects import META, is_used
from hive.node.standbys.kind import Row, SavedNode
from hive.node.standbys.kinds.base import (
    MetaKind,
    SharingNode,
    SnapshotKind,
    canonical_json,
    parsing,
)
from hive.protocol.ports import StoreReader, noted


class ProjectChoices(SnapshotKind):
    name = "projects"

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self._holder_count = 0

    @contextmanager
    def held_back(self) -> Iterator[None]:
        """Sends the changes that the block makes only when it ends."""
        self._holder_count += 1
        try:
            yield
        finally:
            self._holder_count -= 1
            self.publish()

    def _refresh(self) -> None:
        if not self._holder_count:
            super()._refresh()

    def _compute_rows(self) -> Iterable[Row]:
        return self._rows_of(self._node.store, self._node.projects.entries)

    def saved_rows(self, saved: SavedNode) -> Iterable[Row]:
        """Project names are relative to a personal namespace, so that must be this node's."""
        if saved.namespace != self._node.settings.namespace:
            return ()
        return self._rows_of(saved.store, noted(saved.store, META, decode_entries) or [])

    def _rows_of(self, store: StoreReader, entries: Iterable[ProjectEntry]) -> Iterable[Row]:
        personal = self._node.settings.namespace
        by_key: dict[bytes, list[ProjectEntry]] = defaultdict(list)
        for entry in filter(partial(self._has_row, store), entries):
            by_key[self._key_of(entry)].append(entry)
        for entry in map(_combined, by_key.values()):
            times = shared_times([entry.switch])
            shared = ProjectEntry(entry.sharing.announced, entry.identity.for_standbys, times)
            namespace = f"{personal}/{entry.name}".rstrip("/")
            yield Row(self._key_of(entry), canonical_json(shared.to_row()), (namespace,))

    def _key_of(self, entry: ProjectEntry) -> bytes:
        """Names are relative to the personal namespace, so a node with another ignores them."""
        project = entry.identity.key if entry.identity.origin else entry.name
        return f"{project} {self._node.settings.namespace}".encode()

    def _has_row(self, store: StoreReader, entry: ProjectEntry) -> bool:
        if not (entry.identity.origin or entry.name):
            return False
        if entry.needs_announcing or entry.switch.is_off or entry.switch.off_periods:
            return True
        if entry.identity.origin:
            return False
        return entry.identity.is_remote or is_used(store, self._node.settings.namespace, entry.name)

    async def _merge(self, rows: Sequence[Row]) -> None:
        with parsing(self):
            parsed = {row.key: ProjectEntry.from_untrusted(json.loads(row.value)) for row in rows}
        received = [entry for key, entry in parsed.items() if key == self._key_of(entry)]
        await self._node.projects.update(lambda entries: with_received(entries, received))


class FormerTrees(MetaKind):
    """The earlier personal namespaces that hosts still read. The lists merge by union."""

    name = "former-trees"
    prefix = FORMER_TREES_META

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        return encode_trees([*parse_trees(ours), *parse_trees(theirs)])

    async def revision(self) -> object:
        return tuple(self.rows())


def with_received(
    own: Sequence[ProjectEntry], received: Iterable[ProjectEntry]
) -> list[ProjectEntry]:
    """A node's table with the entries of another."""
    entries = list(own)
    for new in received:
        same = [old for old in entries if _is_same_project(old, new)]
        if same != [entry := _combined([*same, new])]:
            entries = [*(old for old in entries if old not in same), entry]
    return entries


def _is_same_project(old: ProjectEntry, new: ProjectEntry) -> bool:
    keys = {new.identity.key, *new.identity.aliases} - {""}
    if not keys.isdisjoint((old.identity.key, *old.identity.aliases)):
        return True
    has_same_name = old.sharing.includes(new.name) or new.sharing.includes(old.name)
    return has_same_name and (old.identity.is_remote or new.identity.is_remote)


def _combined(entries: Sequence[ProjectEntry]) -> ProjectEntry:
    """`merged`, with its ties broken in the same way on every node."""
    entry = merged(sorted(entries, key=_precedence))
    rivals = [other for other in entries if _decided(other) == _decided(entry)]
    best = min(rivals, key=_precedence).sharing
    if not have_same_bindings(best, entry.sharing):
        for other in entries:
            best = reconcile(best, other.sharing)
        entry = entry._replace(sharing=best)
    times = shared_times([other.switch for other in entries])
    return entry._replace(switch=entry.switch.at_times(times))


def _decided(entry: ProjectEntry) -> tuple[int, str]:
    return entry.sharing.changed_ms, entry.name


def _precedence(entry: ProjectEntry) -> tuple[bool | int | str, ...]:
    return *stop_first(entry.sharing), not entry.identity.current_origin, entry.identity.origin
