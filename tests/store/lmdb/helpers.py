"""Helpers that several test files of this package use."""

from __future__ import annotations

from pathlib import Path

import pytest
from lmdb.verify import verify

from hive.errors import StoreError
from hive.memory.deltas.delta import Delta
from hive.store.lmdb.schema import meta_key
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.support.store.store_deltas import chain_of, put


def filled(directory: Path, count: int = 100) -> list[Delta]:
    deltas = chain_of(count)
    with LmdbStore(directory) as store:
        store.apply(put(deltas))
    return deltas


def refusal_of(directory: Path) -> StoreError:
    with pytest.raises(StoreError) as refusal:
        LmdbStore(directory)
    assert refusal.value.hint
    return refusal.value


def with_spare_pages(folder: Path) -> Path:
    """A store with a small value in the ten overflow pages of a larger one."""
    LmdbStore(folder).close()
    env, tables = open_environment(folder, LmdbStoreConfig())
    with env, env.begin(write=True) as txn:
        txn.put(meta_key("note"), bytes(40_000), db=tables.meta)
        txn.put(meta_key("note"), b"a small value", db=tables.meta)
    assert "mp_pages" in verify(str(folder))[0]
    return folder / "data.mdb"
