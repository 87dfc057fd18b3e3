"""Cut-off deltas in both stores, and in rewrites, backups and purges."""

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State, head_after
from hive.memory.deltas.run import joined
from hive.memory.reissue import reissue_draft
from hive.protocol.ports import (
    DropBody,
    DropCutOff,
    Forget,
    PutCutOff,
    PutDelta,
    PutForget,
    PutRun,
    Row,
    Truncate,
    all_cut_offs,
)
from hive.store.backups.backup import back_up, compact, restore
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.rewrite import is_scrubbed, rewrite, unscrubbed_count
from hive.store.lmdb.store import DATA_FILE, LmdbStore, LmdbStoreConfig
from tests.support.store.store_deltas import chain_of, inception, pen, put, signed

DELTAS = chain_of(6, together=6)
CHAIN, LAST = DELTAS[0].header.chain, DELTAS[-1]
TRUNCATION = Truncate(CHAIN, 2, keep_at_ms=77)
FORGET = Forget(LAST.id, b"f" * 32, inception("ann"), False, "acme/notes")
ERASURES = [PutForget(FORGET), DropBody(LAST.id), DropCutOff(LAST.id)]
QUICK = LmdbStoreConfig(is_durable=False)


def kept_in(store):
    return [each.delta for each in all_cut_offs(store) if each.delta.body]


@pytest.fixture
def on_disk(tmp_path):
    with LmdbStore(tmp_path / "live", QUICK) as store:
        store.apply([*put(DELTAS), TRUNCATION])
        yield store


@pytest.mark.parametrize("writes", [put(DELTAS), [PutRun(joined(DELTAS))]], ids=["single", "run"])
def test_a_truncation_keeps_cut_off_deltas_hidden_until_they_reenter_the_log(store, writes):
    store.apply([*writes, TRUNCATION])
    assert kept_in(store) == DELTAS[2:]
    assert store.cut_offs(1, store.cut_off(DELTAS[2].id).position)[0].delta == DELTAS[3]
    assert store.cut_off(LAST.id).cut_at_ms == 77
    assert store.cut_off_ids(LAST.id[:4], 9) == (LAST.id,)
    assert store.delta(LAST.id) is None
    assert [held.delta for held in store.rows_after(Row(0), 9)] == DELTAS[:2]
    assert sum(store.cut_off_bytes().values()) > 4 * len(LAST.body)
    store.apply([Truncate(CHAIN, 0, 78), *writes])
    assert (store.cut_offs(9), store.cut_off_bytes()) == ((), {})


def test_a_delta_that_returns_without_its_body_gets_the_kept_one(store):
    store.apply([*put(DELTAS), TRUNCATION, PutDelta(replace(DELTAS[2], body=b""), State.LIVE)])
    assert store.delta(DELTAS[2].id).delta == DELTAS[2]
    store.apply([PutDelta(DELTAS[3], State.VOID)])
    assert kept_in(store) == DELTAS[3:]


@pytest.mark.parametrize("erasure", ERASURES, ids=lambda each: type(each).__name__)
def test_erasing_a_cut_off_delta_records_an_erased_row(store, erasure):
    store.apply([*put(DELTAS), TRUNCATION, PutForget(replace(FORGET, author=inception("bob")))])
    assert kept_in(store) == DELTAS[2:], "that forget has no authority"
    store.apply([erasure, erasure])
    assert kept_in(store) == DELTAS[2:-1]
    assert store.erased_rows(Row(6), 9) == (7,)


def test_the_body_of_a_forgotten_delta_is_not_kept_as_cut_off(store):
    store.apply(
        [*put(DELTAS), PutForget(FORGET), TRUNCATION, PutCutOff(LAST, 1), PutCutOff(DELTAS[0], 1)]
    )
    assert kept_in(store) == DELTAS[2:-1]


@pytest.mark.parametrize("is_run", [False, True])
def test_reissued_deltas_are_indexed_while_they_are_in_a_log(store, is_run):
    reissued = signed([reissue_draft(each) for each in DELTAS[4:]], by=pen("bob"))
    store.apply([PutRun(joined(reissued))] if is_run else put(reissued))
    assert store.reissues_of(LAST.id) == (reissued[1].id,)
    first, second = store.restored_pairs(9)
    assert store.restored_pairs(9, first) == (second,)
    store.apply([Truncate(head_after(reissued[0]).chain, 1, 77)])
    assert store.restored_pairs(9) == ((DELTAS[4].id, reissued[0].id),)


@pytest.mark.parametrize("erasure", ERASURES, ids=lambda each: type(each).__name__)
def test_a_rewrite_keeps_the_text_until_it_is_erased(on_disk, erasure):
    rewrite(on_disk)
    assert (kept_in(on_disk), check(on_disk)) == (DELTAS[2:], ())
    on_disk.apply([erasure])
    assert (unscrubbed_count(on_disk), is_scrubbed(on_disk, 7)) == (1, False)
    rewrite(on_disk)
    assert (check(on_disk), is_scrubbed(on_disk, 7)) == ((), True)
    assert LAST.body not in (on_disk.directory / DATA_FILE).read_bytes()


def test_a_restore_takes_the_cut_off_deltas_of_the_newer_store(on_disk, tmp_path):
    back_up(on_disk, tmp_path / "backup")
    later = chain_of(1, pen("bob"))
    on_disk.apply([DropCutOff(LAST.id), *put(later), Truncate(later[0].header.chain, 0, 99)])
    for name, newer, wanted in [("a", None, DELTAS[2:]), ("b", on_disk, later + DELTAS[2:-1])]:
        restore(tmp_path / "backup", tmp_path / name, newer=newer)
        with LmdbStore(tmp_path / name, QUICK) as restored:
            assert kept_in(restored) == wanted


def test_a_purge_erases_the_cut_off_deltas_of_its_namespaces(on_disk):
    other = chain_of(1, pen(namespace="acme/other"))
    on_disk.apply([*put(other), Truncate(other[0].header.chain, 0, 99)])
    compact(on_disk, lambda data: (), without=["acme/notes"])
    on_disk.close()
    assert LAST.body not in (on_disk.directory / DATA_FILE).read_bytes()
    with LmdbStore(on_disk.directory, QUICK) as purged:
        assert kept_in(purged) == other
