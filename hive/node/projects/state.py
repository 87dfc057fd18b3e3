"""What the node has derived about relocated memories. It has ids and namespaces, but no text."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import field
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.version_hints import FIRST_BYTES
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.wire.codec import Array, Fields, Integer, Octets, Shape, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX

META: Final = "relocations"
_ROW_COUNT_MAX: Final = 2**24
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
_NAME: Final = Text(NAMESPACE_BYTES_MAX)
_TABLES: Final[dict[str, tuple[Shape, Shape]]] = {
    "hidden": (_ID, Fields((_NAME, _NAME, Integer()))),
    "due_ms": (_ID, Integer()),
    "approved": (_ID, Fields((_NAME, Integer()))),
    "same_memory": (_ID, Array(_ID, _ROW_COUNT_MAX)),
    "same_content": (_ID, Array(_ID, _ROW_COUNT_MAX)),
    "reviewed": (_ID, Integer()),
    "conditions": (_NAME, _ID),
    "learnt_ms": (_NAME, Fields((Integer(), Integer()))),
}
"""The stored form: for each field of the state, an array of its keys and values."""
_STORED: Final = Fields(tuple(Array(Fields(row), _ROW_COUNT_MAX) for row in _TABLES.values()))


class Hidden(NamedTuple):
    """Which reads leave out a copy."""

    namespace: str
    beside: str
    """Only reads that also cover this namespace, which has the current version."""
    kind: int


@dataclass(slots=True)
class RelocationState:
    hidden: dict[bytes, Hidden] = field(default_factory=dict)
    due_ms: dict[bytes, int] = field(default_factory=dict)
    """When to review an entry again, for an expiry or after a failed write."""
    approved: dict[bytes, tuple[str, int]] = field(default_factory=dict)
    """The entries that the person agreed to relocate and that are not written yet, each with the
    destination and the time of that binding."""
    same_memory: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    """Versions that only a key or a hint connects. An expired version shows neither. The version
    that a hint names may not have arrived, so its `placeholder` stands for it."""
    same_content: dict[bytes, tuple[bytes, ...]] = field(default_factory=dict)
    """Copies that no origin connects: unlinked copies, and those that were withdrawn and then
    shared again from a private copy that this node lacks."""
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
        tables = decode_untrusted(stored, _STORED, bytes_max=len(stored))
        state = cls(**{name: dict(rows) for name, rows in zip(_TABLES, tables, strict=True)})
        state.hidden = {id: Hidden(*row) for id, row in state.hidden.items()}
        return state

    def to_write(self) -> PutMeta:
        tables = {name: sorted(getattr(self, name).items()) for name in _TABLES}
        tables["hidden"] = [(id, tuple(where)) for id, where in tables["hidden"]]
        return PutMeta(META, encode(tuple(map(tuple, tables.values()))))

    def hidden_groups(self) -> dict[Hidden, frozenset[bytes]]:
        groups: dict[Hidden, list[bytes]] = {}
        for id, where in self.hidden.items():
            groups.setdefault(where, []).append(id)
        return {where: frozenset(ids) for where, ids in groups.items()}


def placeholder(id: bytes) -> bytes:
    """A name that follows from a version's id, and also from the prefix of it in a hint."""
    return id[:FIRST_BYTES].ljust(DIGEST_BYTES, b"\0")


def connect(table: dict[bytes, tuple[bytes, ...]], ids: Collection[bytes]) -> None:
    """Records that each of these ids leads to the others."""
    for id in ids:
        table[id] = tuple(sorted({*table.get(id, ()), *ids} - {id}))
