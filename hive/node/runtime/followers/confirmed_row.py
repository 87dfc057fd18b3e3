"""Saves the newest row that a node has confirmed, so that reads wait for it after a restart."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from hive.errors import StoreError
from hive.node.reporting.logs import Log
from hive.store.lmdb.store import LmdbStore

ROW_BYTES: Final = 8


class ConfirmedRow:
    """A file with the node's inception and a row number. It is overwritten in place, unsynced.

    If it is missing, or from another identity as after a restore, all stored rows count.
    """

    def __init__(self, path: Path, inception: bytes, store: LmdbStore, log: Log) -> None:
        self._path = path
        self._store = store
        self._inception = inception
        self._log = log
        self._has_failed = False
        try:
            saved = path.read_bytes()
        except OSError:
            saved = b""
        self.row: int = store.last_row()
        if saved[:-ROW_BYTES] == inception:
            self.row = min(self.row, int.from_bytes(saved[-ROW_BYTES:]))
        self._save()

    def advance(self, row: int) -> None:
        if row > self.row:
            self.row = row
            self._save()

    def _save(self) -> None:
        try:
            self._store.require_in_place()
            self._path.parent.mkdir(mode=0o700, exist_ok=True)
            with open(os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
                file.write(self._inception + self.row.to_bytes(ROW_BYTES))
        except (OSError, StoreError) as error:  # a full disk must not stop reads or receipts
            if not self._has_failed:
                self._log.write("warning", "confirmed_row_not_saved", reason=str(error))
            self._has_failed = True
