"""Compaction removes the data that a truncation orphaned, and keeps everything still in use."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path

import lmdb
import pytest

from hive.errors import StoreError
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.run import joined
from hive.protocol.ports import PutRun, Truncate
from hive.store.backups import backup
from hive.store.backups.backup import compact
from hive.store.lmdb.compaction import _Copy
from hive.store.lmdb.consistency import check
from hive.store.lmdb.schema import TABLE_NAMES
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from tests.support.store.store_deltas import (
    chain_name,
    chain_of,
    memory,
    pen,
    put,
    signed,
    with_receipts,
)

FAST = LmdbStoreConfig(is_durable=False)


def entries(store: LmdbStore) -> dict[str, int]:
    """How many entries each table has."""
    with store.snapshot() as txn:
        return {name: txn.stat(getattr(store.tables, name))["entries"] for name in TABLE_NAMES}


def compacted(directory: Path, deltas: list[Delta], *cuts: Truncate) -> LmdbStore:
    with LmdbStore(directory, FAST) as store:
        store.apply(put(deltas))
        store.apply(list(cuts))
        compact(store, lambda _: [])
    return LmdbStore(directory, FAST)


def test_compaction_removes_the_receipts_and_audit_paths_of_truncated_deltas(
    tmp_path: Path,
) -> None:
    deltas = chain_of(64, together=8)
    keep, cut = deltas[:16], Truncate(chain_name(deltas[0]), 16)
    with compacted(tmp_path / "cut", deltas, cut) as store:
        left = entries(store)
        assert check(store) == ()
        assert [store.delta(delta.id).delta for delta in keep] == keep  # type: ignore[union-attr]
    with compacted(tmp_path / "never", keep) as store:
        never = entries(store)
    names = ("log", "bodies", "receipts", "receipt_ids", "groves")
    assert {name: left[name] for name in names} == {name: never[name] for name in names}


def test_a_receipt_that_another_log_still_needs_stays(tmp_path: Path) -> None:
    """One receipt can cover several logs. Here only one of them is truncated."""
    one = chain_of(1, pen("ann"))
    other = chain_of(1, pen("bob"))
    covered = with_receipts([replace(delta, receipt=b"") for delta in (*one, *other)])
    with compacted(tmp_path / "store", covered, Truncate(chain_name(other[0]), 0)) as store:
        assert check(store) == ()
        assert entries(store)["receipts"] == 1
        assert store.delta(covered[0].id).delta == covered[0]  # type: ignore[union-attr]


def test_compaction_cleans_up_after_a_truncation_that_splits_a_run(tmp_path: Path) -> None:
    deltas = signed([memory(f"memory {n}") for n in range(32)])
    run = joined(deltas)
    assert run is not None
    chain = chain_name(deltas[0])
    for last in (0, 9):
        with LmdbStore(tmp_path / str(last), FAST) as store:
            store.apply([PutRun(run)])
            store.apply([Truncate(chain, last)])
            compact(store, lambda _: [])
        with LmdbStore(tmp_path / str(last), FAST) as store:
            assert check(store) == ()
            held = [store.delta(delta.id) for delta in deltas]
            assert [each.delta for each in held if each] == deltas[:last]
            assert (entries(store)["receipts"] > 0, entries(store)["log"]) == (last > 0, last)


def test_compaction_keeps_an_untruncated_run_intact(tmp_path: Path) -> None:
    deltas = signed([memory(f"memory {n}") for n in range(32)])
    run = joined(deltas)
    assert run is not None
    with LmdbStore(tmp_path / "store", FAST) as store:
        store.apply([PutRun(run)])
        compact(store, lambda _: [])
    with LmdbStore(tmp_path / "store", FAST) as store:
        assert check(store) == ()
        assert [store.delta(delta.id).delta for delta in deltas] == deltas  # type: ignore[union-attr]


def test_a_store_larger_than_the_default_map_size_can_be_compacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The default map size is patched from 65 GiB to 2 MiB."""
    usual = partial(LmdbStoreConfig, map_bytes_max=1 << 20, reserve_bytes=1 << 20)
    monkeypatch.setattr(backup, "LmdbStoreConfig", usual)
    deltas = signed([memory(f"{number} {'long ' * 10_000}") for number in range(64)])
    one = chain_of(64, pen("bob"), together=8)
    with compacted(tmp_path / "store", [*deltas, *one], Truncate(chain_name(one[0]), 0)) as store:
        assert check(store) == ()
        assert store.has(deltas[-1].id)


def test_a_copy_fails_rather_than_skip_a_key_that_is_out_of_order(tmp_path):
    with lmdb.open(str(tmp_path), max_dbs=1) as env:
        copy, table = _Copy(env, lambda: None), env.open_db(b"table")
        with pytest.raises(StoreError, match="out of order"):
            copy.take(iter([(b"b", b"1"), (b"a", b"2")]), table)
