"""Finds out whether the store's disk takes writes."""

from __future__ import annotations

from typing import Final

from hive.errors import StoreError
from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.protocol.ports import PutMeta
from hive.store.lmdb import read_only
from hive.store.lmdb.store import LmdbStore

TRIAL_META: Final = "trial"


def try_write(store: LmdbStore) -> None:
    """Writes a value of the largest delta size, empties it, and records the outcome. Blocks."""
    try:
        if store.is_read_only:
            raise read_only.refusal()
        for value in (bytes(DELTA_BYTES_MAX), b""):
            store.apply([PutMeta(TRIAL_META, value)])
    except StoreError as error:
        store.write_failure = error
    else:
        store.write_failure = None
