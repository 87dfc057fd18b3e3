"""Backups are consistent, verified, and bring nothing back that was forgotten."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import lmdb
import pytest

from hive.errors import StateError, StoreError
from hive.memory.deltas.log import State, head_after
from hive.protocol.limits.quota import QuotaConfig, StorageQuotas
from hive.protocol.ports import (
    DropBody,
    Forget,
    PutForget,
    PutFork,
    PutMeta,
    PutRecord,
    Row,
    Truncate,
    Write,
    is_dropped,
)
from hive.protocol.state.rule_table import REGIONS_META
from hive.store.backups import backup
from hive.store.backups.backup import back_up, compact, restore, verify_backup
from hive.store.backups.marks import RESTORED
from hive.store.lmdb import store as lmdb_store
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from hive.store.lock import StoreInUse
from hive.wire.codec import encode
from hive.wire.ids import DeltaId, RecordId, digest
from tests.support.protocol.builders import make_storage_quotas
from tests.support.store.store_deltas import (
    chain_name,
    chain_of,
    forget_draft,
    inception,
    memory,
    put,
    signed,
)

FAST = LmdbStoreConfig(is_durable=False)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[LmdbStore]:
    with LmdbStore(tmp_path / "store", FAST) as opened:
        yield opened


def own_forget(delta_id: bytes) -> Forget:
    target = DeltaId(delta_id)
    forgetting = DeltaId(digest("forget", delta_id))
    return Forget(target, forgetting, inception("ann"), False, "acme/notes")


def test_a_backup_taken_while_the_store_is_written_is_consistent(
    store: LmdbStore, tmp_path: Path
) -> None:
    deltas = chain_of(600, together=8)
    store.apply(put(deltas[:40]))
    is_done = threading.Event()
    for delta in deltas[40:]:
        store.submit(put([delta]), lambda error: None)
    store.submit([], lambda error: is_done.set())
    contents = back_up(store, tmp_path / "backup")
    is_done.wait()
    assert 40 <= contents.delta_count <= 600
    assert verify_backup(tmp_path / "backup") == contents
    with LmdbStore(tmp_path / "backup", FAST) as opened:
        assert opened.head(chain_name(deltas[0])) == head_after(deltas[contents.delta_count - 1])


def test_a_backup_is_never_written_over_anything(store: LmdbStore, tmp_path: Path) -> None:
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "letter").write_text("keep me")
    with pytest.raises(StateError, match="not empty"):
        back_up(store, tmp_path / "full")
    with pytest.raises(StateError, match="not empty"):
        back_up(store, tmp_path / "full" / "letter")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["full", "store"]


def test_a_failed_backup_leaves_nothing_behind(store: LmdbStore, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(StoreError):
        back_up(store, tmp_path / "file" / "backup")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["file", "store"]


def test_a_restored_store_matches_the_backup_and_is_marked_as_restored(
    store: LmdbStore, tmp_path: Path
) -> None:
    deltas = chain_of(20, together=4)
    store.apply(put(deltas))
    back_up(store, tmp_path / "backup")
    assert store.meta(RESTORED) is None
    restore(tmp_path / "backup", tmp_path / "again", config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        assert [held.delta for held in again.rows_after(Row(0), 99)] == deltas
        assert again.meta(RESTORED) == encode((20, deltas[-1].header.hlc))
        assert check(again) == ()


def test_what_was_forgotten_since_the_backup_stays_forgotten(
    store: LmdbStore, tmp_path: Path
) -> None:
    """Threat (insider or accident): Restoring an old backup.
    Defence: Forgets and truncations are applied again.
    """
    deltas = chain_of(3)
    store.apply(put(deltas))
    back_up(store, tmp_path / "backup")
    later = PutRecord(RecordId(digest("r", b"")), b"a revocation")
    fork = PutFork(digest("f", b""), chain_name(deltas[0]), 9, 0, b"proof")
    store.apply([PutForget(own_forget(deltas[1].id)), later, fork])
    restore(tmp_path / "backup", tmp_path / "again", newer=store, config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        held = again.delta(deltas[1].id)
        assert held is not None
        assert (held.state, held.delta) == (State.FORGOTTEN, replace(deltas[1], body=b""))
        assert list(again.records()) == [b"a revocation"]
        assert [kept.id for kept in again.forks()] == [fork.id]
        assert check(again) == ()


@pytest.mark.parametrize("is_truncated", [False, True], ids=["continued", "written anew"])
def test_a_restore_extends_a_log_up_to_its_last_forget(
    store: LmdbStore, tmp_path: Path, is_truncated: bool
) -> None:
    """This store may be the only source of the forget for peers that were offline."""
    deltas = chain_of(4)
    store.apply(put(deltas))
    back_up(store, tmp_path / "backup")
    if is_truncated:
        del deltas[2:]
        store.apply([Truncate(chain_name(deltas[0]), 2)])
    drafts = [memory("later"), forget_draft(deltas[0].id), memory("behind it")]
    later = signed(drafts, head_after(deltas[-1]))
    forget = replace(own_forget(deltas[0].id), forgetting=later[1].id)
    store.apply([*put(later), PutForget(forget)])
    restore(tmp_path / "backup", tmp_path / "again", newer=store, config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        held = again.chain_slice(chain_name(deltas[0]), 1, 99)
        assert [each.delta.id for each in held] == [each.id for each in (*deltas, *later[:2])]
        assert [each.state for each in held].index(State.FORGOTTEN) == 0
        assert check(again) == ()


def test_a_body_that_expired_after_the_backup_is_not_restored(
    store: LmdbStore, tmp_path: Path
) -> None:
    """A disconnected node would keep it, because such a node does not expire bodies."""
    deltas = chain_of(3)
    store.apply(put(deltas))
    back_up(store, tmp_path / "backup")
    store.apply([DropBody(deltas[1].id)])
    restore(tmp_path / "backup", tmp_path / "again", newer=store, config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        held = again.chain_slice(chain_name(deltas[0]), 1, 9)
        assert [bool(each.delta.body) for each in held] == [True, False, True]
        assert [each.state for each in held] == [State.LIVE] * 3
        assert is_dropped(again, held[1])
        assert check(again) == ()


def test_forgotten_bodies_do_not_count_towards_the_quota_after_a_restore(
    store: LmdbStore, tmp_path: Path
) -> None:
    deltas = signed([memory("short"), memory("long " * 10_000)])
    store.apply(put(deltas))
    counted = shares_in(store)
    store.apply(counted.snapshot(store))
    back_up(store, tmp_path / "backup")
    store.apply([PutForget(own_forget(deltas[1].id))])
    restore(tmp_path / "backup", tmp_path / "again", newer=store, config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        taken = [
            count.bytes_count for each in (counted, shares_in(again)) for _, count in each.totals()
        ]
    assert taken[0] > 50_000 > taken[1] > 0


def shares_in(store: LmdbStore) -> StorageQuotas:
    """The storage usage per organisation, as a node computes it at startup."""
    shares = make_storage_quotas(
        QuotaConfig(snapshot_every_count=1), lambda leaf: inception("acme")
    )
    shares.recover(store)
    return shares


def test_a_restore_carries_over_newer_residency_restrictions(
    store: LmdbStore, tmp_path: Path
) -> None:
    """Otherwise deltas carried over with a forget could lose their residency restriction."""
    for bound in ((("acme/a", ("eu",)),), (("acme/a", ("eu", "us")), ("acme/b", ("eu",)))):
        store.apply([PutMeta(REGIONS_META, encode(bound))])
        if not (tmp_path / "backup").exists():
            back_up(store, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "again", newer=store, config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        assert again.meta(REGIONS_META) == encode((("acme/a", ("eu",)), ("acme/b", ("eu",))))


def test_forgets_survive_a_restore(store: LmdbStore, tmp_path: Path) -> None:
    early, late = chain_of(2)
    store.apply([*put([early]), PutForget(own_forget(early.id)), PutForget(own_forget(late.id))])
    back_up(store, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "again", config=FAST)
    with LmdbStore(tmp_path / "again", FAST) as again:
        again.apply(put([early, late]))
        assert [held.state for held in again.rows_after(Row(0), 9)] == [State.FORGOTTEN] * 2


def test_an_open_store_cannot_be_the_source_of_a_restore(store: LmdbStore, tmp_path: Path) -> None:
    """Its file could change between verification and copying."""
    store.apply(put(chain_of(3)))
    with pytest.raises(StoreInUse):
        restore(store.directory, tmp_path / "restored")
    assert not (tmp_path / "restored").exists()
    store.close()
    assert restore(store.directory, tmp_path / "restored").delta_count == 3


def test_a_restore_goes_into_an_empty_directory_only(store: LmdbStore, tmp_path: Path) -> None:
    back_up(store, tmp_path / "backup")
    with pytest.raises(StateError, match="not empty"):
        restore(tmp_path / "backup", tmp_path / "store", config=FAST)
    (tmp_path / "empty").mkdir()
    restore(tmp_path / "backup", tmp_path / "empty", config=FAST)


@pytest.mark.parametrize("damage", ["truncated", "flipped", "foreign", "absent"])
def test_a_damaged_backup_is_refused_before_anything_is_replaced(
    store: LmdbStore, tmp_path: Path, damage: str
) -> None:
    store.apply(put(chain_of(200)))
    back_up(store, tmp_path / "backup")
    data = tmp_path / "backup" / "data.mdb"
    whole = bytearray(data.read_bytes())
    if damage == "truncated":
        data.write_bytes(whole[: len(whole) // 2])
    elif damage == "flipped":
        at = whole.index(b"memory 77")
        whole[at] ^= 1
        data.write_bytes(whole)
    elif damage == "foreign":
        data.unlink()
        with (
            lmdb.open(str(tmp_path / "other"), map_size=1 << 20) as env,
            env.begin(write=True) as txn,
        ):
            txn.put(b"key", b"value")
        data.write_bytes((tmp_path / "other" / "data.mdb").read_bytes())
    else:
        data.unlink()
    with pytest.raises(StoreError) as refusal:
        restore(tmp_path / "backup", tmp_path / "again", config=FAST)
    assert refusal.value.hint
    assert not (tmp_path / "again").exists()
    assert not (tmp_path / "again.partial").exists()


def test_a_compacted_store_holds_everything_but_what_was_erased(tmp_path: Path) -> None:
    deltas = chain_of(400)
    gone = deltas[100:200]
    with LmdbStore(tmp_path / "store", FAST) as store:
        for delta in deltas:
            store.apply(put([delta]))
        for delta in gone:
            store.apply([PutForget(own_forget(delta.id))])
        places: list[Path] = []
        before, after = compact(store, lambda data: places.append(data) or [])
    assert after <= before
    content = (tmp_path / "store" / "data.mdb").read_bytes()
    assert [delta for delta in gone if delta.body and delta.body in content] == []
    assert len(content) == after
    assert [path.name for path in tmp_path.iterdir()] == ["store"]
    with LmdbStore(tmp_path / "store", FAST) as again:
        assert check(again) == ()
        assert again.head(chain_name(deltas[0])) == head_after(deltas[-1])
        assert all(again.forgets_of(DeltaId(delta.id)) for delta in gone)


def test_backup_and_compaction_leave_no_forgotten_text_in_page_padding(
    store: LmdbStore, tmp_path: Path
) -> None:
    """LMDB gives a large value its own page, whose unused end can contain stale memory."""
    head, secret = None, "the old gate code is 1234 "
    for number in range(40):
        first, kept = signed([memory(f"{number} {secret * 60}"), memory(f"{number} " * 700)], head)
        head = head_after(kept)
        store.apply(put([first]))
        store.apply([PutForget(own_forget(first.id))])
        store.apply(put([kept]))
    assert secret.encode() in (tmp_path / "store" / "data.mdb").read_bytes()
    back_up(store, tmp_path / "backup")
    compact(store, lambda data: [])
    for folder in ("backup", "store"):
        assert secret.encode() not in (tmp_path / folder / "data.mdb").read_bytes()


def test_a_compaction_that_fails_changes_nothing(store: LmdbStore, tmp_path: Path) -> None:
    store.apply(put(chain_of(20)))
    before = (tmp_path / "store" / "data.mdb").stat()

    def fail(data: Path) -> list[Write]:
        raise StateError("no")

    with pytest.raises(StateError, match="no"):
        compact(store, fail)
    after = (tmp_path / "store" / "data.mdb").stat()
    assert (after.st_ino, after.st_size) == (before.st_ino, before.st_size)
    assert [path.name for path in tmp_path.iterdir()] == ["store"]


def test_a_backup_larger_than_the_default_map_size_is_restored(
    store: LmdbStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The default map size is patched from 65 GiB to 2 MiB."""
    deltas = signed([memory(f"{number} {'long ' * 10_000}") for number in range(64)])
    store.apply(put(deltas))
    back_up(store, tmp_path / "backup")
    store.apply([PutForget(own_forget(deltas[1].id))])
    usual = partial(LmdbStoreConfig, map_bytes_max=1 << 20, reserve_bytes=1 << 20)
    for module in (backup, lmdb_store):
        monkeypatch.setattr(module, "LmdbStoreConfig", usual)
    restore(tmp_path / "backup", tmp_path / "again", newer=store)
    with LmdbStore(tmp_path / "again", FAST) as again:
        held = again.delta(deltas[1].id)
        assert held is not None
        assert held.state is State.FORGOTTEN
