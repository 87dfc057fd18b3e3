"""A log of the rows forgotten since the last snapshot.

A record is 12 bytes: the row and its CRC-32. A torn last record was never acknowledged and is
dropped on open.
"""

from __future__ import annotations

import os
import zlib
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import BinaryIO

from hive import system
from hive.files import open_private, replace_file, sync_directory

RECORD_BYTES = 12


class TombstoneLog:
    """The log of one projection; without a path it lives in memory."""

    def __init__(self, path: Path | None, *, is_synced: bool = True) -> None:
        """Unless it `is_synced`, no method waits for the disk, and a crash may lose rows."""
        self._path = path
        self._is_synced = is_synced
        self._rows = dict.fromkeys(_read(path) if path is not None else ())

    def __contains__(self, row_id: int) -> bool:
        return row_id in self._rows

    def rows(self) -> list[int]:
        """Every row id of the log, oldest first."""
        return list(self._rows)

    def append(self, row_ids: Sequence[int]) -> None:
        """A synced log is durable on return."""
        self._rows.update(dict.fromkeys(row_ids))
        if self._path is not None:
            with open(self._path, "ab", opener=open_private) as file:
                file.truncate(file.tell() // RECORD_BYTES * RECORD_BYTES)  # a full disk tore one
                _write(file, row_ids)
                if self._is_synced:
                    system.fsync(file.fileno())
                    sync_directory(self._path.parent)

    def keep_above(self, row_id: int, saved_count: int) -> None:
        """Drops what a snapshot up to `row_id` holds; a later row may still be on its way.

        Only the first `saved_count` rows were in the log when the snapshot began.
        """
        for row in self.rows()[:saved_count]:
            if row <= row_id:
                del self._rows[row]
        if self._path is None:
            return
        if self._is_synced:
            replace_file(self._path, map(_record, self._rows), mode=0o600)
        else:
            with open(self._path, "wb", opener=open_private) as file:
                _write(file, self._rows)


def _write(file: BinaryIO, row_ids: Iterable[int]) -> None:
    """All of them or an error: a full disk takes a part of what `os.write` is given."""
    file.write(b"".join(_record(row_id) for row_id in row_ids))
    file.flush()


def _record(row_id: int) -> bytes:
    body = row_id.to_bytes(8, "big")
    return body + zlib.crc32(body).to_bytes(4, "big")


def _read(path: Path) -> list[int]:
    content = path.read_bytes() if system.exists(path) else b""
    rows: list[int] = []
    for start in range(0, len(content), RECORD_BYTES):
        record = content[start : start + RECORD_BYTES]
        row_id = int.from_bytes(record[:8], "big")
        if record != _record(row_id):
            os.truncate(path, start)
            break
        rows.append(row_id)
    return rows
