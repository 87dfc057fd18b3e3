"""Disk and directory trouble: refused with a hint, nothing acknowledged lost."""

from __future__ import annotations

import resource
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import lmdb
import pytest

from hive.errors import ConfigError, HiveError, StateError
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State, head_after
from hive.memory.deltas.run import joined
from hive.protocol.ports import (
    Forget,
    PutDelta,
    PutForget,
    PutMeta,
    PutRecord,
    PutRun,
    Row,
    Truncate,
)
from hive.store.backups.backup import back_up
from hive.store.errors import StoreFull
from hive.store.lmdb.consistency import check
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.schema import SCHEMA_VERSION_PACKED
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from hive.store.memory_store import MemoryStore, MemoryStoreConfig
from hive.wire.ids import RecordId, digest
from tests.store.lmdb.helpers import filled, refusal_of
from tests.support.store.store_deltas import (
    chain_of,
    forget_draft,
    inception,
    memory,
    pen,
    put,
    signed,
)

MIB = 1 << 20
SMALL = LmdbStoreConfig(map_bytes_max=2 * MIB, reserve_bytes=MIB, is_durable=False)


def fill(store: LmdbStore | MemoryStore) -> list[Delta]:
    """Writes long memories until the store is full, and returns those that it accepted."""
    taken: list[Delta] = []
    for number in range(1_000):
        head = head_after(taken[-1]) if taken else None
        (delta,) = signed([memory(f"{number} " * 4_000)], head)
        try:
            store.apply(put([delta]))
        except StoreFull:
            return taken
        taken.append(delta)
    raise AssertionError("the store never filled")


@pytest.fixture(params=["memory", "lmdb"])
def small(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[LmdbStore | MemoryStore]:
    made: LmdbStore | MemoryStore
    if request.param == "memory":
        made = MemoryStore(MemoryStoreConfig(bytes_max=2 * MIB))
    else:
        made = LmdbStore(tmp_path / "small", SMALL)
    yield made
    made.close()


def test_a_full_store_refuses_content_with_a_hint_and_still_answers(
    small: LmdbStore | MemoryStore,
) -> None:
    taken = fill(small)
    assert small.usage().is_full
    with pytest.raises(StoreFull) as refusal:
        small.apply(put(signed([memory("one more")], head_after(taken[-1]))))
    assert "map_mib_max" in refusal.value.hint
    held = small.delta(taken[-1].id)
    assert held is not None
    assert held.delta == taken[-1]


def test_a_full_store_takes_forgets_and_then_content_again(
    small: LmdbStore | MemoryStore,
) -> None:
    taken = fill(small)
    head = head_after(taken[-1])
    for target in taken[: len(taken) // 2]:
        (delta,) = signed([forget_draft(target.id)], head)
        head = head_after(delta)
        forget = Forget(target.id, delta.id, inception("ann"), False, target.header.namespace)
        small.apply([PutDelta(delta, State.LIVE), PutForget(forget)])
    small.apply([PutRecord(RecordId(digest("r", b"")), b"a revocation"), PutMeta("boot", b"1")])
    assert not small.usage().is_full
    small.apply(put(signed([memory("room again")], head)))
    if isinstance(small, LmdbStore):
        assert check(small) == ()


def test_a_warning_comes_before_the_cap(small: LmdbStore | MemoryStore) -> None:
    assert not small.usage().is_warning
    fill(small)
    assert small.usage().is_warning


def test_a_full_store_can_be_backed_up(tmp_path: Path) -> None:
    with LmdbStore(tmp_path / "small", SMALL) as store:
        taken = fill(store)
        assert back_up(store, tmp_path / "backup").delta_count == len(taken)


@contextmanager
def no_file_larger_than(limit_bytes: int) -> Iterator[None]:
    """Simulates a full disk with a file size limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (limit_bytes, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


def test_a_store_on_a_full_disk_says_so_and_opens_once_there_is_room(tmp_path: Path) -> None:
    LmdbStore(tmp_path, SMALL).close()
    with no_file_larger_than(0), pytest.raises(StoreFull) as refusal:
        LmdbStore(tmp_path, SMALL)
    assert "free space" in refusal.value.hint
    LmdbStore(tmp_path, SMALL).close()


def test_a_full_disk_loses_nothing_acknowledged_and_writing_resumes(tmp_path: Path) -> None:
    """Threat (insider or accident): Full disk.
    Defence: Writes are refused until there is room.
    """
    with LmdbStore(tmp_path / "store") as store:
        with no_file_larger_than(MIB):
            taken = fill(store)
            assert taken
            with pytest.raises(StoreFull) as refusal:
                store.apply(put(signed([memory("x" * 60_000)], head_after(taken[-1]))))
        assert "disk" in refusal.value.hint
        assert [held.delta for held in store.rows_after(Row(0), 999)] == taken
        store.apply(put(signed([memory("room again")], head_after(taken[-1]))))
        assert check(store) == ()
    with LmdbStore(tmp_path / "store") as store:
        assert store.last_row() == len(taken) + 1


def test_an_lmdb_file_that_is_not_hives_is_refused_and_left_alone(tmp_path: Path) -> None:
    with lmdb.open(str(tmp_path), map_size=MIB) as env, env.begin(write=True) as txn:
        txn.put(b"key", b"value")
    before = (tmp_path / "data.mdb").read_bytes()
    assert "not a hive store" in str(refusal_of(tmp_path))
    assert (tmp_path / "data.mdb").read_bytes() == before


def test_a_store_of_a_newer_hive_is_refused(tmp_path: Path) -> None:
    filled(tmp_path)
    with lmdb.open(str(tmp_path), map_size=1 << 36, max_dbs=32) as env:
        meta = env.open_db(b"meta")
        with env.begin(write=True) as txn:
            txn.put(b"\0schema", (SCHEMA_VERSION_PACKED + 1).to_bytes(8), db=meta)
    refusal = refusal_of(tmp_path)
    assert f"schema {SCHEMA_VERSION_PACKED + 1}" in str(refusal)
    assert "upgrade" in refusal.hint


@pytest.mark.parametrize("place", ["file", "file/below", "/proc/hive-store"])
def test_a_place_that_cannot_hold_a_store_is_refused(tmp_path: Path, place: str) -> None:
    (tmp_path / "file").write_text("")
    refusal_of(tmp_path / place)


def test_an_undecodable_entry_is_skipped_and_reported(tmp_path: Path) -> None:
    deltas = filled(tmp_path, 3)
    with lmdb.open(str(tmp_path), map_size=1 << 36, max_dbs=32) as env:
        log = env.open_db(b"log")
        with env.begin(write=True) as txn:
            txn.put((2).to_bytes(8), b"\x01\xc1", db=log)
    others = [deltas[0], deltas[2]]
    with LmdbStore(tmp_path) as store:
        assert store.delta(deltas[1].id) is None
        assert [held.delta for held in store.rows_after(Row(0), 9)] == others
        assert [held.delta for held in store.chain_slice(deltas[0].header.chain, 1, 9)] == others
        assert store.damaged_count == 1
        assert [finding.table for finding in check(store)] == ["log"]


@pytest.mark.parametrize("is_joined", [False, True])
def test_a_flipped_bit_in_one_entry_leaves_the_others_readable(
    tmp_path: Path, is_joined: bool
) -> None:
    deltas = chain_of(9, together=3)
    run = joined(deltas[3:6])
    assert run is not None
    with LmdbStore(tmp_path, SMALL) as store:
        store.apply([*put(deltas[:3]), *([PutRun(run)] if is_joined else put(deltas[3:6]))])
        store.apply(put(deltas[6:]))
    env, tables = open_environment(tmp_path, SMALL)
    reader = LmdbReader(env, tables, MIB)
    with reader.snapshot() as txn:
        whole = txn.get((4).to_bytes(8), db=tables.log)
    for at in range(len(whole)):
        changed = bytearray(whole)
        changed[at] ^= 1 << at % 8
        with env.begin(write=True) as txn:
            txn.put((4).to_bytes(8), bytes(changed), db=tables.log)
        found = [held.delta for held in reader.rows_after(Row(0), 99)]
        assert (found[:3], found[-3:]) == (deltas[:3], deltas[6:])
    env.close()


@pytest.mark.parametrize(
    ("is_joined", "last", "end"),
    [(False, 7, 7), (False, 4, 3), (False, 0, 0), (True, 7, 7), (True, 6, 3), (True, 2, 2)],
)
def test_a_log_with_a_damaged_entry_can_be_truncated_and_extended(
    tmp_path: Path, is_joined: bool, last: int, end: int
) -> None:
    """Otherwise a revocation, and every write in its batch, could never be stored.

    Entry 4, or the run of entries 4 to 6, is damaged. The log must not end in a damaged entry.
    """
    deltas = chain_of(9, together=3)
    run, chain = joined(deltas[3:6]), deltas[0].header.chain
    assert run is not None
    others = chain_of(2, pen("bob"))
    with LmdbStore(tmp_path, SMALL) as store:
        store.apply([*put(deltas[:3]), *([PutRun(run)] if is_joined else put(deltas[3:6]))])
        store.apply([*put(deltas[6:]), *put(others)])
    with lmdb.open(str(tmp_path), map_size=1 << 36, max_dbs=32) as env:
        log = env.open_db(b"log")
        with env.begin(write=True) as txn:
            txn.put((4).to_bytes(8), b"\0\x03\xc1" if is_joined else b"\x01\xc1", db=log)
    with LmdbStore(tmp_path, SMALL) as store:
        store.apply([Truncate(chain, last)])
        head = store.head(chain)
        assert (head.sequence if head else 0) == end
        assert (check(store) == ()) == (end < 4)
        store.apply(put(deltas[end:]))
        assert store.delta(deltas[-1].id) is not None
        assert [held.delta for held in store.chain_slice(others[0].header.chain, 1, 9)] == others


def test_using_a_closed_store_raises_an_error(tmp_path: Path) -> None:
    store = LmdbStore(tmp_path)
    store.close()
    store.close()
    with pytest.raises(StateError):
        store.apply([])
    with pytest.raises(HiveError):
        store.has(chain_of(1)[0].id)


def test_settings_that_contradict_each_other_are_refused() -> None:
    with pytest.raises(ConfigError):
        LmdbStoreConfig(map_bytes_max=1)
    with pytest.raises(ConfigError):
        LmdbStoreConfig(group_batches_max=10, queue_batches_max=5)


def test_the_file_grows_with_its_content_and_not_with_its_map(tmp_path: Path) -> None:
    with LmdbStore(tmp_path, LmdbStoreConfig(map_bytes_max=1 << 40)):
        assert (tmp_path / "data.mdb").stat().st_size < MIB
