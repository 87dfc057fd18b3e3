from __future__ import annotations

import os
from pathlib import Path

import pytest
from lmdb.verify import verify

from hive.memory.deltas.log import head_after
from hive.memory.deltas.run import joined
from hive.protocol.ports import DropMeta, PutMeta, PutRun
from hive.store.lmdb.integrity import WALK_BYTES_MAX
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.store.lmdb.helpers import filled, refusal_of, with_spare_pages
from tests.support.store.store_deltas import chain_of, forgetting


def test_a_truncated_file_is_refused_before_it_is_mapped(tmp_path: Path) -> None:
    filled(tmp_path)
    data = tmp_path / "data.mdb"
    os.truncate(data, data.stat().st_size - 4_096)
    assert "truncated" in str(refusal_of(tmp_path))
    os.truncate(data, 100)
    assert "cannot be read" in str(refusal_of(tmp_path))


def test_damage_after_a_kill_is_refused_however_often_the_store_is_opened(tmp_path: Path) -> None:
    with LmdbStore(tmp_path) as store:
        for number in range(400):
            store.apply([PutMeta(f"note {number}", bytes(8_000))])
    data = tmp_path / "data.mdb"
    assert data.stat().st_size > WALK_BYTES_MAX, "only after a kill all of it is looked at"
    (tmp_path / "hive.lock").write_text("4711\n")
    with data.open("r+b") as file:
        file.seek(data.stat().st_size // 2 // 4_096 * 4_096)
        file.write(b"scribble" * 512 * 3)
    for _ in range(3):
        assert "damaged" in str(refusal_of(tmp_path))


@pytest.mark.parametrize("is_empty", [True, False])
def test_a_store_whose_data_is_gone_is_not_taken_for_a_new_one(
    tmp_path: Path, is_empty: bool
) -> None:
    filled(tmp_path)
    (tmp_path / "data.mdb").unlink()
    if is_empty:
        (tmp_path / "data.mdb").touch()
    assert "missing or empty" in str(refusal_of(tmp_path))


def test_a_file_that_is_not_lmdbs_is_refused(tmp_path: Path) -> None:
    (tmp_path / "data.mdb").write_bytes(b"SQLite format 3\0" * 1_000)
    assert "not a hive store" in str(refusal_of(tmp_path))


@pytest.mark.parametrize("page", [5, 9, 14])
def test_a_corrupted_page_is_detected_at_open(tmp_path: Path, page: int) -> None:
    filled(tmp_path)
    with (tmp_path / "data.mdb").open("r+b") as file:
        file.seek(page * 4_096)
        file.write(b"\xa5" * 512)
    assert "damaged" in str(refusal_of(tmp_path))


def test_a_value_in_more_pages_than_it_needs_is_no_damage(tmp_path: Path) -> None:
    with_spare_pages(tmp_path)
    with LmdbStore(tmp_path) as store:
        assert store.meta("note") == b"a small value"
        store.apply([DropMeta("note")])
    assert verify(str(tmp_path)) == []


@pytest.mark.parametrize("page_count", [0, 9, 11, 2**31])
def test_a_false_count_of_overflow_pages_is_damage(tmp_path: Path, page_count: int) -> None:
    data = with_spare_pages(tmp_path)
    with data.open("r+b") as file:
        file.seek(file.read().index(b"a small value") - 4)
        file.write(page_count.to_bytes(4, "little"))
    assert "damaged" in str(refusal_of(tmp_path))


def test_overwriting_within_a_transaction_leaves_no_spare_pages(tmp_path: Path) -> None:
    deltas = chain_of(64, together=64)
    with LmdbStore(tmp_path) as store:
        notes = [PutMeta("note", bytes(40_000)), PutMeta("note", b"small")]
        forget = forgetting([deltas[0].id], head_after(deltas[-1]))
        store.apply([PutRun(joined(deltas)), *forget, *notes])
    assert verify(str(tmp_path)) == []


def test_a_file_that_ends_before_its_last_free_pages_is_not_truncated(tmp_path: Path) -> None:
    with LmdbStore(tmp_path) as store:
        for size in (90_000, 1, 2, 3, 4):  # LMDB then has free pages to reuse
            store.apply([PutMeta("note", bytes(size))])
        store.apply([PutMeta("note", bytes(400_000)), PutMeta("note", b"small")])
    env, _ = open_environment(tmp_path, LmdbStoreConfig(), is_readonly=True)
    with env:
        assert (tmp_path / "data.mdb").stat().st_size < env.info()["last_pgno"] * 4_096
    with LmdbStore(tmp_path) as store:
        assert store.meta("note") == b"small"
        store.apply([PutMeta("note", bytes(300_000))])
    assert verify(str(tmp_path)) == []
