"""A node's projects, kept in the store's metadata.

A person's nodes must agree on a project without waiting for each other. A new name is therefore
derived from the origin.

What cannot be derived is *announced*: written as an unindexed memory in the private namespace
`PERSONAL/hive.projects`, which only operators may write. Each node merges announcements into its
own table, so erasing one undoes nothing.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from typing import Final, Protocol

import trio

from hive.errors import StateError
from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import State
from hive.memory.projects import ANNOUNCEMENTS, CONVERSATIONS
from hive.memory.sharing import Sharing, after_move, with_moved
from hive.node import clocks
from hive.node.concurrency.committing import commit_in_order
from hive.node.config import NodeConfig
from hive.node.identity.agents import Agents
from hive.node.identity.records import PROJECTS_RESTORED, PROJECTS_REVERTED, REVOCATIONS_KEPT
from hive.node.postponed import Feature, PostponedSteps
from hive.node.presentation import views
from hive.node.projects.identification import KnownProjects
from hive.node.projects.project_table import (
    ProjectEntry,
    decode_entries,
    encode_entries,
    merged,
    merged_by_project,
)
from hive.node.projects.repositories import Repository
from hive.node.reporting.logs import Log
from hive.protocol.core import OwnNode
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.protocol.state.access_policy import AccessPolicy
from hive.store.lmdb.store import LmdbStore
from hive.trust.verification.state import TrustState
from hive.wire.ids import FederationId, Inception, RecordId

META: Final = "projects"
ENTRY_COUNT_MAX: Final = 4_096
AUTOMATIC_COUNT_MAX: Final = ENTRY_COUNT_MAX // 2
"""Above it, new repositories get no entry, which leaves room for the operator's changes."""
_OFFER_NUMBERS: Final = range(10_000, 100_000)


def is_used(store: StoreReader, personal: str, name: str) -> bool:
    """Whether memories or conversations are stored under a project's name."""
    places = f"{personal}/{name}", f"{personal}/{CONVERSATIONS}/{name}"
    return any(store.namespaces(place, "", 1) for place in places)


class _Node(Protocol):
    access: AccessPolicy
    agents: Agents
    federation: FederationId
    is_copy: bool
    log: Log
    own: OwnNode
    postponed: PostponedSteps
    settings: NodeConfig
    store: LmdbStore
    trust: TrustState


class Projects:
    """Finds and changes the entries of the project table."""

    def __init__(
        self, node: _Node, is_catching_up: Callable[[], bool], on_change: Callable[[], None]
    ) -> None:
        self._node = node
        self.is_catching_up = is_catching_up
        """Whether the node is new, and may still lack announcements."""
        self._on_change = on_change
        self._entries: list[ProjectEntry] | None = None
        self._lock = trio.Lock()
        self._announced: list[ProjectEntry] = []
        self._announced_heads: list[bytes] = []
        self._announced_row = -1
        self._current: list[ProjectEntry] | None = None
        self.reverted_ms = int.from_bytes(node.store.meta(PROJECTS_REVERTED) or b"")
        """When the node last noticed a revert to a snapshot."""
        self.disk_lost_ms = int.from_bytes(node.store.meta(PROJECTS_RESTORED) or b"")
        """When the home was last restored or copied without its later changes."""
        if node.is_copy and not (node.store.is_read_only or node.store.meta(REVOCATIONS_KEPT)):
            self.disk_lost_ms = clocks.read().wall_us // 1_000  # the mark comes with its identity

    @property
    def restored_ms(self) -> int:
        """Decisions before this time may have been changed without this node's knowledge."""
        return max(self.disk_lost_ms, self.reverted_ms)

    @property
    def entries(self) -> list[ProjectEntry]:
        if self._entries is None:
            self._entries = noted(self._node.store, META, decode_entries) or []
        return self._entries

    @property
    def current(self) -> list[ProjectEntry]:
        """The person's projects, with the changes that their other machines have announced."""
        announced = self._announcements()
        if self._current is None:
            self._current = merged_by_project(self.entries, announced)
        return self._current

    @property
    def announcement_namespace(self) -> str:
        return f"{self._node.settings.namespace}/{ANNOUNCEMENTS}"

    def named(self, name: str) -> ProjectEntry:
        """The entry of a project; a default one if it needs none."""
        found = [
            entry
            for entry in (*self.entries, *self.current)
            if name and entry.sharing.includes(name)
        ]
        return merged(found) if found else ProjectEntry(Sharing(name))

    async def open(self, repository: Repository, personal: str) -> ProjectEntry:
        """The repository's entry. It is saved if the table has room."""
        await self._node.postponed.finish(Feature.PROJECTS)
        async with self._lock:
            known = KnownProjects(
                [
                    *self.entries,
                    *(entry for entry in self._announcements() if entry.identity.origin),
                ],
                partial(self._is_private, personal),
                partial(self._is_used, personal),
                is_restored=bool(self.restored_ms),
            )
            entry, replaced = known.identify(repository)
            if self._reads_folder_name(entry, repository, personal):
                entry = entry._replace(sharing=entry.sharing.reading(repository.folder))
            own = [old for old in self.entries if old in replaced]
            is_needed = own or entry.switch.is_off or entry.needs_announcing
            if own != [entry] and (is_needed or len(self.entries) < AUTOMATIC_COUNT_MAX):
                others = (old for old in self.entries if old not in own)
                await self._save([*(old.without_clone(repository.clone) for old in others), entry])
            return entry

    async def put(self, entry: ProjectEntry) -> None:
        """Saves a change to an entry that `open` returned."""
        async with self._lock:
            others = [old for old in self.entries if not entry.sharing.includes(old.name)]
            await self._save([*others, entry])

    async def update(self, edit: Callable[[Sequence[ProjectEntry]], list[ProjectEntry]]) -> bool:
        """Changes the whole table. Returns whether the result differs."""
        async with self._lock:
            entries = edit(self.entries)
            if has_changed := entries != self.entries:
                await self._save(entries)
            return has_changed

    async def remove(self, is_unwanted: Callable[[ProjectEntry], bool]) -> bool:
        """Returns whether any entry was removed."""
        return await self.update(lambda entries: [old for old in entries if not is_unwanted(old)])

    async def carry_from(self, old: Projects, renamed: Callable[[str], str]) -> None:
        """Takes the table of a home that moves. What it had shared is private after the move.

        A project keeps its state in the new federation if the person shares it there, or has
        shared it under its own name.
        """
        await old._node.postponed.finish(Feature.PROJECTS)
        old_personal = old._node.settings.namespace
        personal = renamed(old_personal)
        shared = [
            sharing
            for sharing in (entry.sharing for entry in self.current)
            if not sharing.is_kept_private or sharing.has_left(f"{personal}/{sharing.name}")
        ]
        carried = []
        for entry in dict.fromkeys((*old.entries, *old.current)):
            sharing = after_move(entry.sharing, old_personal, renamed)
            for other in shared:
                if other.includes(entry.name):
                    sharing = with_moved(other, sharing, personal)
            carried.append(entry._replace(sharing=sharing))
        names = {entry.name for entry in carried}
        await self._save([*(own for own in self.entries if own.name not in names), *carried])

    def unannounced(self) -> list[str]:
        """The text of each announcement that this person's other nodes still need."""
        known, federation = self._announcements(), self._node.federation.hex()
        return [
            json.dumps({"federation": federation, **announcement.to_row()})
            for entry in self.entries
            if entry.needs_announcing
            for announcement in entry.announcements
            if announcement not in known
        ]

    def namespace_for_offer(self, personal: str, name: str) -> str:
        """A new namespace to share, such as `home/shop-f6ef4e0a.41872`.

        The number is derived from this node's identity. With a plain counter, a disconnected or
        restored machine could use the same name for private memories, or for other partners.
        """
        position = int.from_bytes(self._node.own.inception) % len(_OFFER_NUMBERS)
        return self.unused_namespace(personal, name, _OFFER_NUMBERS[position])

    def unused_namespace(self, personal: str, name: str, first_number: int = 2) -> str:
        """A new namespace for a project that must leave its present one."""
        names = (f"{name}.{number}" for number in count(first_number))
        free = (x for x in names if not (self._is_taken(personal, x) or self._is_used(personal, x)))
        return f"{personal}/{next(free)}"

    def _reads_folder_name(
        self, entry: ProjectEntry, repository: Repository, personal: str
    ) -> bool:
        """Whether it starts to read `PERSONAL/FOLDER`, where earlier set-ups kept a project."""
        name = repository.folder
        has_begun = repository.origin and self._is_used(personal, entry.name)
        is_private = self._is_private(personal, entry.sharing)
        if has_begun or not (is_private and self._is_used(personal, name)):
            return False
        if any(name in other.sharing.read_names for other in self.entries):
            return False
        return not (self._is_taken(personal, name) or self.began_elsewhere(personal, name))

    def _is_taken(self, personal: str, name: str) -> bool:
        """Whether a name is reserved, belongs to a project, or has further holders or readers."""
        namespace, access = f"{personal}/{name}", self._node.access
        if name in (CONVERSATIONS, ANNOUNCEMENTS):
            return True
        return (access.is_private(personal) and not access.is_private(namespace)) or any(
            name in (other.name, *other.other_names) or namespace in other.bindings
            for other in (entry.sharing for entry in (*self.entries, *self._announcements()))
        )

    def _is_private(self, personal: str, sharing: Sharing) -> bool:
        access = self._node.access
        is_private = access.is_private(f"{personal}/{sharing.name}".rstrip("/"))
        return sharing.uses_own_name and (is_private or not access.is_private(personal))

    def _is_used(self, personal: str, name: str) -> bool:
        return is_used(self._node.store, personal, name)

    def began_elsewhere(self, personal: str, name: str) -> bool:
        """Whether another node of this organisation wrote there before this one did."""
        store = self._node.store
        starts = (store.chain_slice(x.chain, 1, 1) for x in store.heads(f"{personal}/{name}"))
        headers = filter(self._is_ours, (each[0].delta.header for each in starts if each))
        first = min(headers, key=lambda each: each.hlc, default=None)
        if first is None or first.writer == self._node.own.inception:
            return False
        return not self._node.agents.record_of(Inception(first.author))  # restores keep agents

    def _is_ours(self, header: Header) -> bool:
        return self._node.trust.org_of(RecordId(header.leaf)) == self._node.own.org

    def _announcements(self) -> list[ProjectEntry]:
        store = self._node.store
        if (row := store.last_row()) == self._announced_row:
            return self._announced
        heads = store.heads(self.announcement_namespace)
        if (ids := [bytes(each.delta) for each in heads]) != self._announced_heads:
            stored = (each for head in heads for each in views.log_of(store, head))
            live = (each.delta for each in stored if each.state is State.LIVE)
            contents = (views.content_in(each) for each in live if self._is_ours(each.header))
            found = filter(None, (self._parse(each.text) for each in contents if each))
            self._announced = sorted(found, key=lambda entry: -entry.sharing.changed_ms)
            del self._announced[ENTRY_COUNT_MAX:]
            self._announced_heads = ids
            self._current = None
        self._announced_row = row
        return self._announced

    def _parse(self, text: str) -> ProjectEntry | None:
        """None for an announcement from before a move, whose namespaces have been renamed."""
        try:
            entry = ProjectEntry.from_untrusted(row := json.loads(text))
        except (ValueError, RecursionError) as error:
            self._node.log.write("warning", "project_announcement_invalid", reason=str(error))
            return None
        is_current = row.get("federation") == self._node.federation.hex()
        return entry.announced if is_current and (entry.identity.origin or entry.name) else None

    async def _save(self, entries: Sequence[ProjectEntry]) -> None:
        if len(entries) > ENTRY_COUNT_MAX:
            hint = "use another home for further projects"
            raise StateError(f"this node already has {ENTRY_COUNT_MAX:,} projects", hint=hint)
        with trio.CancelScope(shield=True):  # the cached table must follow the stored one
            if not self._node.store.is_read_only:
                await commit_in_order(self._node.store, [PutMeta(META, encode_entries(entries))])
            self._entries = list(entries)
            self._current = None
        self._on_change()
