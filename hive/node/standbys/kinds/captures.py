"""Shares the digests of captured messages, so that no standby captures an erased one again."""

from __future__ import annotations

import json
from collections.abc import Sequence

from hive.memory.projects import Project
from hive.node.captures.capture_history import ENTRY_META
from hive.node.captures.capture_marks import DESTINATIONS_META
from hive.node.postponed import Feature
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, SharingNode, canonical_json
from hive.node.standbys.kinds.residency import Residency


class Captures(MetaKind):
    """A set that only grows."""

    name = "captures"
    prefix = ENTRY_META

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self._residency = Residency(node, Project(node.settings.namespace, "").conversations)

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        return b"1"

    def _namespaces(self, name: str) -> tuple[str, ...]:
        return self._residency.namespaces([name.rpartition("/")[2]])

    async def revision(self) -> object:
        return self._residency.revision()


class CaptureMarks(Captures):
    """The `capture_marks`, and the list of their destinations. Both merge by union."""

    name = "legacy-captures"
    prefix = DESTINATIONS_META

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        if ours == b"1":
            return ours
        return canonical_json(sorted({*json.loads(ours), *json.loads(theirs)}))

    def _namespaces(self, name: str) -> tuple[str, ...]:
        destinations = json.loads(self._node.store.meta(DESTINATIONS_META) or b"[]")
        names = tuple(sorted({place.partition("\0")[0] for place in destinations}))
        return names or self._residency.namespaces([bytes(32).hex()])

    async def merge(self, rows: Sequence[Row]) -> None:
        # First, because a stored list of destinations also means that this home is migrated.
        await self._node.postponed.finish(Feature.CAPTURES)
        await super().merge(rows)

    async def revision(self) -> object:
        return self._node.store.meta(DESTINATIONS_META)
