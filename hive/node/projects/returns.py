"""Lists a memory once after its author has left the team and joined it again.

Suppose that bob shares a memory, leaves, and returns as bob2. The team still has bob's copy, which
bob2 cannot update, and sharing adds a second one. Only bob2's node can tell that the two are one
memory, because he may have changed it meanwhile. It says so in a marker. Nodes with the project
then treat the old copy as superseded, and show its disputes with the new one.

A marker does not prove that bob2 is bob. So it erases nothing, and counts only for a former
member's memory, and only from an organisation that gained the namespace after that member's exit.
`former_copies.py` has the forgets, which carry a proof.

A marker's first target is `ANCHOR`. Pairs of an old and a new id follow, each XORed with `ANCHOR`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError
from hive.memory.deltas.bodies import TARGET_COUNT_MAX
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Head, Held, State
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.namespaces import prefixes_of
from hive.memory.reissue import origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.projects.copies import CopyFinder
from hive.node.projects.layouts import Layout
from hive.node.projects.markers import Marker, can_write_markers, markers_of, write_marker
from hive.node.projects.writer import Relocating
from hive.node.storage.memory_reader import MemoryReader
from hive.trust.capability import covers_namespace
from hive.trust.identity.departures import departures
from hive.wire.ids import DeltaId, RecordId, digest

ANCHOR: Final = DeltaId(digest("hive/return-marker", b""))
REASON: Final = "shared again after a return"
_RETRY_S: Final = 60
_PAIR_COUNT_MAX: Final = (TARGET_COUNT_MAX - 1) // 2


class Returns:
    def __init__(self, node: Relocating) -> None:
        self._node = node
        self.replaced: frozenset[bytes] = frozenset()
        """The former members' versions that listings leave out."""
        self._old_ids: dict[bytes, list[DeltaId]] = {}
        """By the id of the version that replaces them."""
        self._new_ids: dict[bytes, DeltaId] = {}
        self._followed_for: object = None
        self._published_for: object = None
        self.retry_at_s = 0.0
        self._incomplete_at_row: int | None = None
        """The store's last row when a marker named a delta that had not arrived."""

    async def follow(self) -> None:
        """Reads the markers again if they, the exits or the projects have changed."""
        node = self._node
        forgets = node.store.forgets_of(ANCHOR)
        if not (forgets or self.replaced):
            return
        roots = [entry.sharing.chosen(node.settings.namespace) for entry in node.projects.current]
        exits_ms = self._exits_ms()
        inputs = forgets, exits_ms, roots
        row = node.store.last_row()
        if inputs == self._followed_for and self._incomplete_at_row in (None, row):
            return
        claims = (
            (marker, masked(old), masked(new))
            for marker in markers_of(node.store, ANCHOR)
            if any(covers_namespace(root, marker.header.namespace) for root in roots)
            for old, new in zip(marker.body.targets[1::2], marker.body.targets[2::2], strict=False)
        )
        old_ids: dict[bytes, list[DeltaId]] = {}

        def read(claim: tuple[Marker, DeltaId, DeltaId]) -> bool:
            marker, old_id, new_id = claim
            old = node.store.delta(old_id)
            new = node.store.delta(new_id)
            if old and new and self._is_valid(marker, old, new, exits_ms):
                old_ids.setdefault(new_id, []).append(old_id)
            return bool(old and new)

        self._incomplete_at_row = None if all(await paced_map(read, claims)) else row
        self._followed_for = inputs
        self._old_ids = old_ids
        self._new_ids = {old: DeltaId(new) for new, ids in old_ids.items() for old in ids}
        self.replaced = frozenset(self._new_ids)

    def own_successor(self, held: Held) -> Held:
        """For a copy from this person's former membership, the new one. Otherwise `held`."""
        new_id = self._new_ids.get(held.delta.id)
        new = self._node.store.delta(new_id) if new_id else None
        return new if new and self._org_of(new) == self._node.own.org else held

    def replaced_by(self, id: bytes) -> list[Held]:
        """The old versions that markers connect with a memory's first version, also indirectly."""
        found: dict[DeltaId, None] = {}
        ids: Sequence[bytes] = [id]
        while ids := [old for new in ids for old in self._old_ids.get(new, ()) if old not in found]:
            found.update(dict.fromkeys(map(DeltaId, ids)))
        return list(filter(None, map(self._node.store.delta, found)))

    async def earlier_versions(self, held: Held) -> list[Held]:
        """The versions that a memory had under its author's former memberships."""
        if not self.replaced or held.delta.header.kind not in VERSION_KINDS:
            return []
        if held.delta.header.kind == Kind.MEMORY:
            return self.replaced_by(held.delta.id)
        life = await MemoryReader(self._node).life_of(held, whole=True)
        return [old for version in life.versions for old in self.replaced_by(version.id)]

    async def publish(self, finder: CopyFinder, layouts: Sequence[Layout]) -> None:
        """Marks the old copies of what this person has shared again."""
        node = self._node
        shared = [layout for layout in layouts if not layout.is_private]
        if not (shared and (exits_ms := self._exits_ms()) and can_write_markers(node)):
            return
        heads = [
            head
            for layout in shared
            for namespace in node.store.namespaces(layout.home)
            for head in node.store.heads(namespace)
            if (last := node.store.delta(head.delta))
            if self._joined_after_exit(node.own.org, last, exits_ms)
        ]
        if (heads, shared) == self._published_for or trio.current_time() < self.retry_at_s:
            return
        try:
            for head in heads:
                targets = await self._unmarked(finder, head)
                for page in batched(targets, 2 * _PAIR_COUNT_MAX):
                    await write_marker(node, head.namespace, [ANCHOR, *page], REASON)
            self._published_for = heads, shared
        except HiveError as error:
            node.log.write("warning", "return_not_published", reason=str(error))
            self.retry_at_s = trio.current_time() + _RETRY_S
        await self.follow()

    async def _unmarked(self, finder: CopyFinder, head: Head) -> list[DeltaId]:
        """The targets for one log of a former member."""
        store = self._node.store

        def with_own_copy(old: Held) -> tuple[DeltaId, Held] | None:
            delta = old.delta
            is_memory = old.state is State.LIVE and delta.header.kind in VERSION_KINDS
            if not is_memory or delta.id in self.replaced:
                return None
            names = delta.id, *(origin.id for origin in origins_of(delta.header))
            reissues = (finder.get(id) for name in names for id in store.reissues_of(name))
            return next(((delta.id, own) for own in reissues if own), None)

        targets: list[DeltaId] = []
        for old_id, own in filter(None, await paced_map(with_own_copy, views.log_of(store, head))):
            life = (await finder.of(own)).memory.lives.get(head.namespace)
            if life and life.versions and (await self._node.lives.of(old_id)).current:
                targets += masked(old_id), masked(life.versions[0].id)
            await trio.lowlevel.checkpoint()
        return targets

    def _is_valid(
        self, marker: Marker, old: Held, new: Held, exits_ms: Mapping[bytes, int]
    ) -> bool:
        return (
            old.delta.header.namespace == new.delta.header.namespace == marker.header.namespace
            and self._org_of(new) == marker.org
            and self._joined_after_exit(marker.org, old, exits_ms)
        )

    def _joined_after_exit(self, org: bytes, old: Held, exits_ms: Mapping[bytes, int]) -> bool:
        """Whether an organisation gained a delta's namespace after the delta's author had left."""
        if (exit_ms := exits_ms.get(self._org_of(old))) is None:
            return False
        tenures = self._node.trust.org_history.tenures(prefixes_of(old.delta.header.namespace))
        since_ms = min((tenure.since_ms for tenure in tenures if tenure.org == org), default=0)
        return since_ms >= exit_ms

    def _exits_ms(self) -> dict[bytes, int]:
        return {org: departure.at_ms for org, departure in departures(self._node.trust).items()}

    def _org_of(self, held: Held) -> bytes:
        return self._node.trust.org_of(RecordId(held.delta.header.leaf)) or b""


def masked(id: bytes) -> DeltaId:
    """Turns an id into a target that erases nothing, and back."""
    return DeltaId((int.from_bytes(id) ^ int.from_bytes(ANCHOR)).to_bytes(len(ANCHOR)))
