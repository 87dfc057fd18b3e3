"""What is known about a coordinated key without its table: after the table is lost, or in a move.

A key then has its latest stored version, which is wrong if that version was removed, displaced or
never committed. Two records correct this:

- A *removal record* is replicated. An organisation cannot erase another's version, so its forget
  by key names a hash of that version's id instead. That forget erases nothing on any release.
- An `Outcome` is local. A holder saves one for each version that the orderer reports is no value.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import Enum
from typing import Final

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Delta, Kind
from hive.memory.reissue import origins_of
from hive.node import clocks
from hive.protocol.ports import DropMeta, PutMeta, StoreReader
from hive.protocol.state.table_storage import table_name
from hive.wire.ids import DeltaId, digest

REMOVAL_REASON: Final = "key removed"


def removal_record(ids: Iterable[bytes]) -> Draft:
    """Says that a key was removed while it had these versions."""
    targets = tuple(map(removal_target, ids))
    return Draft(Kind.FORGET, ForgetBody(clocks.entropy(SALT_BYTES), targets, REMOVAL_REASON))


def is_removed(reader: StoreReader, version: Delta) -> bool:
    """Whether an agent with `forget_any` recorded the removal of this version or its original."""
    ids = version.id, *(each.id for each in origins_of(version.header))
    records = (each for id in ids for each in reader.forgets_of(removal_target(id)))
    return any(x.is_any and x.namespace == version.header.namespace for x in records)


def removal_target(id: bytes) -> DeltaId:
    return DeltaId(digest("hive/key-removal", id))


class Outcome(Enum):
    NONE = b""
    """It is the value, or nothing is known."""
    FAILED = b"f"
    """An earlier version stayed the value."""
    ENDED = b"e"
    """The key was absent afterwards, or had a later version."""


class Outcomes:
    """They are stored beside the prefix's table, so that its retirement deletes them too."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self.unsaved: dict[str, Outcome] = {}

    def of(self, prefix: str, id: bytes) -> Outcome:
        if (name := table_name(prefix) + id.hex()) in self.unsaved:
            return self.unsaved[name]
        saved = self._reader.meta(name)
        return next((each for each in Outcome if each.value == saved), Outcome.NONE)

    def update(self, prefix: str, found: Mapping[bytes, Outcome]) -> None:
        changed = {id: each for id, each in found.items() if each is not self.of(prefix, id)}
        self.unsaved |= {table_name(prefix) + id.hex(): each for id, each in changed.items()}

    def writes(self) -> list[PutMeta | DropMeta]:
        return [PutMeta(k, x.value) if x.value else DropMeta(k) for k, x in self.unsaved.items()]

    def saved(self, written: Mapping[str, Outcome]) -> None:
        """`written` is a copy of `unsaved` from before the write."""
        self.unsaved = {k: x for k, x in self.unsaved.items() if written.get(k) is not x}
