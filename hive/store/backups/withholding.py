"""Takes the bodies of hidden deltas out of a new backup."""

from __future__ import annotations

import shutil
from collections.abc import Collection
from pathlib import Path

import lmdb

from hive.protocol.limits.quota import NOTHING_COUNTED
from hive.protocol.ports import DropBody
from hive.store.errors import fault_of
from hive.store.lmdb.compaction import copy_entries
from hive.store.lmdb.schema import number_key
from hive.store.lmdb.store import DATA_FILE, LmdbStore, LmdbStoreConfig, open_environment
from hive.wire.ids import DeltaId


def withhold(copy: Path, ids: Collection[bytes], config: LmdbStoreConfig) -> None:
    """Rewrites the copy of a store without these bodies. Raises `StoreError` and `OSError`.

    The bodies become missing, not erased. If their forget proves invalid, a restored node
    therefore fetches them from its peers.
    """
    if not ids:
        return
    whole = copy / "whole"
    whole.mkdir(mode=0o700)
    shutil.move(copy / DATA_FILE, whole / DATA_FILE)
    wanted = sorted(map(DeltaId, ids))
    with LmdbStore(whole, config) as store:
        stored = [held for held in map(store.delta, wanted) if held and held.delta.body]
        store.apply([*map(DropBody, wanted), *NOTHING_COUNTED])
    env, tables = open_environment(whole, config, is_readonly=False)
    try:
        with env.begin(write=True) as txn:
            for held in stored:
                txn.delete(number_key(held.row), db=tables.erased)
                txn.put(number_key(held.row), held.delta.id, db=tables.missing)
        with env.begin() as txn:
            copy_entries(txn, tables, copy, config.map_bytes)  # the freed pages have the text
    except lmdb.Error as error:
        raise fault_of(error, copy) from None
    finally:
        env.close()
    shutil.rmtree(whole)
