"""The resources that organisations share on a node, and the host's measurements of them."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple

INDEX_BYTES_PER_BYTE: Final = 2
"""The estimated index memory for each stored byte that is not indexed yet. Prose needs less."""


class Resource(StrEnum):
    STORE = "store"
    DISK = "disk"
    INDEX = "index"


class IndexUsage(NamedTuple):
    """The memory of the embedded search index."""

    bytes_max: int
    org_bytes: Mapping[bytes, int]
    row: int
    """The index has every row of the store up to this one."""


class Space(NamedTuple):
    disk_capacity_bytes: int = sys.maxsize
    """The largest store for which the volume also has room for the indexes and an erasure pass."""
    index: IndexUsage | None = None
    """None if the node does not maintain an embedded index."""


UNLIMITED: Final = Space()


class IndexForecast:
    """Estimates each organisation's use of the index once it has caught up with the store.

    Replication is faster than indexing, so the measured use alone would admit too much. Charges
    are counted in two generations. The older one is dropped when the index has passed its rows.
    """

    def __init__(self) -> None:
        self._measured: Mapping[bytes, int] = {}
        self._older: dict[bytes, int] = {}
        self._older_last_row: int | None = None
        self._newer: dict[bytes, int] = {}
        self.total_bytes = 0

    def bytes_of(self, org: bytes) -> int:
        return self._measured.get(org, 0) + self._older.get(org, 0) + self._newer.get(org, 0)

    def charge(self, org: bytes, stored_bytes: int) -> None:
        size = INDEX_BYTES_PER_BYTE * stored_bytes
        self._newer[org] = self._newer.get(org, 0) + size
        self.total_bytes += size

    def observe(self, index: IndexUsage, last_row: int, *, is_writing: bool) -> None:
        """With `is_writing`, the latest charges are for rows after `last_row`."""
        if self._older_last_row is None:
            self._older_last_row = last_row
        if index.row >= self._older_last_row:
            self._older = self._newer if is_writing or index.row < last_row else {}
            self._older_last_row = None if is_writing else last_row
            self._newer = {}
        self._measured = index.org_bytes
        parts = (self._measured, self._older, self._newer)
        self.total_bytes = sum(sum(part.values()) for part in parts)
