"""What the node has derived about relocated memories. It has ids and namespaces, but no text."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field, fields
from typing import Final, NamedTuple

import msgpack

from hive.protocol.ports import PutMeta, StoreReader, noted

META: Final = "relocations"


class Hidden(NamedTuple):
    """Which reads leave out a copy."""

    namespace: str
    beside: str
    """Only reads that also cover this namespace, which has the current version."""
    is_memory: bool


@dataclass(slots=True)
class RelocationState:
    hidden: dict[bytes, Hidden] = field(default_factory=dict)
    due_ms: dict[bytes, int] = field(default_factory=dict)
    """When to review an entry again, for an expiry or after a failed write."""
    approved: dict[bytes, tuple[str, int]] = field(default_factory=dict)
    """The entries that the person agreed to relocate and that are not written yet, each with the
    destination and the time of that binding."""
    same_key: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    """Versions that only their key connects. An expired version no longer shows its key."""
    same_content: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    """Versions of which release 0.6 made one from the other."""
    reviewed: dict[bytes, int] = field(default_factory=dict)
    """For each author log, the sequence number up to which it was reviewed."""
    conditions: dict[str, bytes] = field(default_factory=dict)
    """For each project, a digest of the namespaces and rules under which it was reviewed."""
    learnt_ms: dict[str, tuple[int, int]] = field(default_factory=dict)
    """For each project, the time of its last binding, and when this node learnt of it."""

    @classmethod
    def load(cls, store: StoreReader) -> RelocationState:
        """Raises `DamagedMetadata`."""
        return noted(store, META, cls._parse) or cls()

    @classmethod
    def _parse(cls, stored: bytes) -> RelocationState:
        tables = msgpack.unpackb(stored, use_list=False)
        state = cls(**{column.name: dict(tables[column.name]) for column in fields(cls)})
        state.hidden = {id: Hidden(*row) for id, row in state.hidden.items()}
        return state

    def to_write(self) -> PutMeta:
        tables = {column.name: getattr(self, column.name) for column in fields(self)}
        return PutMeta(META, msgpack.packb(tables))

    def hidden_groups(self) -> dict[Hidden, frozenset[bytes]]:
        groups: dict[Hidden, list[bytes]] = {}
        for id, where in self.hidden.items():
            groups.setdefault(where, []).append(id)
        return {where: frozenset(ids) for where, ids in groups.items()}


def connect(table: dict[bytes, tuple[bytes, ...]], ids: Collection[bytes]) -> None:
    """Records that each of these ids leads to the others."""
    for id in ids:
        table[id] = tuple(sorted({*table.get(id, ()), *ids} - {id}))
