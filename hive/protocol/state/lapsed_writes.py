"""Marks the namespaces that were written after their organisation's record had expired (P19).

A node before protocol 8 refuses such a delta and bans its sender, so it is sent nothing of them.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.ports import PutMeta, StoreReader, Write
from hive.wire.ids import digest

_META: Final = "lapsed-writes"


class LapsedWrites:
    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader

    def __contains__(self, namespace: str) -> bool:
        return self.revision is not None and self._reader.meta(_name(namespace)) is not None

    @property
    def revision(self) -> bytes | None:
        """Changes with each newly marked namespace. None if there is none."""
        return self._reader.meta(_META)

    def mark(self, namespace: str) -> list[Write]:
        """The writes to commit together with the delta."""
        name = _name(namespace)
        return [] if namespace in self else [PutMeta(name, b"1"), PutMeta(_META, name.encode())]


def _name(namespace: str) -> str:
    return f"{_META}/{digest('hive/lapsed-writes', namespace.encode()).hex()}"
