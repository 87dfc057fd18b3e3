"""The resources that organisations share on a node, and the host's measurements of them."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from hive.lazy_dataclass import dataclass

_NO_LIMIT: Final = 2**63 - 1
INDEX_BYTES_PER_BYTE: Final = 6
"""The estimated index memory for each stored byte that is not indexed yet. Prose needs under 2,
and a text of single letters about 5."""
GRAPH_BYTES_PER_BYTE: Final = 6
"""The same for a link in the graph's files, which have an entry for each word of its names."""


class Resource(StrEnum):
    STORE = "store"
    DISK = "disk"
    INDEX = "index"


class IndexUsage(NamedTuple):
    """The memory of the embedded search index, or of the sketch of the one in Postgres."""

    bytes_max: int
    org_bytes: Mapping[bytes, int]
    row: int
    """The index has every row of the store up to this one."""


@dataclass(frozen=True, slots=True)
class Space:
    disk_capacity_bytes: int = _NO_LIMIT
    """The largest store for which the volume also has room for the indexes and an erasure pass."""
    index: IndexUsage | None = None
    """None if the node is offline, and so keeps no index up to date."""
    graph_row: int = _NO_LIMIT
    """The measured files of the graph have every row up to this one."""


UNLIMITED: Final = Space()


class Forecast:
    """Estimates what an index will need for the rows that it has not added yet.

    Replication is faster than indexing, so the measured size alone would admit too much. Charges
    are counted in two generations. The older one is dropped when the index has passed its rows.
    """

    def __init__(self, bytes_per_byte: int) -> None:
        self._bytes_per_byte = bytes_per_byte
        self._older: dict[bytes, int] = {}
        self._older_last_row: int | None = None
        """None until the rows of the older generation are committed."""
        self._newer: dict[bytes, int] = {}
        self.total_bytes = 0

    def bytes_of(self, org: bytes) -> int:
        return self._older.get(org, 0) + self._newer.get(org, 0)

    def charge(self, org: bytes, stored_bytes: int) -> None:
        size = self._bytes_per_byte * stored_bytes
        self._newer[org] = self._newer.get(org, 0) + size
        self.total_bytes += size

    def observe(self, indexed_row: int, last_row: int, *, is_writing: bool) -> None:
        """With `is_writing`, the latest charges are for rows after `last_row`."""
        if self._older_last_row is None:
            self._older_last_row = last_row
        if indexed_row >= self._older_last_row:
            self._older = self._newer if is_writing or indexed_row < last_row else {}
            self._older_last_row = None if is_writing else last_row
            self._newer = {}
            self.total_bytes = sum(self._older.values())
