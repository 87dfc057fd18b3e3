"""Helpers that several test files of this package use."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import StoreError
from hive.memory.deltas.delta import Delta
from hive.store.lmdb.store import LmdbStore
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
