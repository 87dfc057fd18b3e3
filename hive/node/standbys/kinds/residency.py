"""Finds the namespaces whose regions a row about some deltas must follow."""

from __future__ import annotations

from collections.abc import Iterable

from hive.node.standbys.kinds.base import SharingNode
from hive.policy.regions import admits
from hive.protocol.erasure.receipts import erasable
from hive.protocol.state.handed_over import HandedOverNames
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId


class Residency:
    """A row can arrive before its delta. Until the delta follows, the row is treated as being
    about every restricted namespace below `prefix` that this node may hold. A handover erases the
    deltas, so the same goes for those that this node has handed over."""

    def __init__(self, node: SharingNode, prefix: str = "") -> None:
        self._node = node
        self._prefix = prefix
        self._missing: set[DeltaId] = set()
        self._arrived_count = 0
        self._handed_over = HandedOverNames(node.store)
        self._lost_inputs: object = None
        self._lost_prefixes: list[str] = []

    def namespaces(self, hex_ids: Iterable[str]) -> tuple[str, ...]:
        names = set()
        missing = []
        for id in (DeltaId(bytes.fromhex(text)) for text in hex_ids):
            if held := erasable(self._node.store, id):
                names.add(held.delta.header.namespace)
            else:
                missing.append(id)
        if missing and (restricted := self._restricted()):
            self._missing.update(missing)
            names.update(restricted)
        return tuple(sorted(names))

    def _restricted(self) -> list[str]:
        return [*self._held(), *self._lost()]

    def _lost(self) -> list[str]:
        """For each handed-over namespace that this region may not hold, its rule's prefix."""
        access = self._node.access
        names = self._handed_over.current()
        if (inputs := (names, access.policies.revision)) != self._lost_inputs:
            ruled = access.rules.region_prefixes()
            prefixes = {
                max((x for x in ruled if covers_namespace(x, name)), key=len, default=name)
                for name in names
                if not self._prefix or covers_namespace(self._prefix, name)
                if not access.is_resident(name) and not access.policies.is_retired(name)
            }
            self._lost_prefixes = sorted(prefixes)
            self._lost_inputs = inputs
        return self._lost_prefixes

    def _held(self) -> list[str]:
        access = self._node.access
        return [
            name
            for name in (self._prefix, *access.rules.region_prefixes())
            if name and covers_namespace(self._prefix, name)
            if (regions := access.rules.regions(name)) and admits(regions, self._node.own.region)
        ]

    def revision(self) -> object:
        """Changes when `namespaces` could give another answer than before."""
        arrived = {id for id in self._missing if erasable(self._node.store, id)}
        self._missing -= arrived
        self._arrived_count += len(arrived)
        return self._arrived_count, self._restricted()
