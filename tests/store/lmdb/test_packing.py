"""A compaction packs erased rows and forgets. The packed store is small, and reads as before."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from hive.memory.deltas.log import State, head_after
from hive.memory.deltas.run import joined
from hive.protocol.ports import DropBody, PutDelta, PutRun, Row, Truncate, VoidDelta
from hive.store.backups.backup import back_up
from hive.store.lmdb import packing
from hive.store.lmdb.blocks import is_pack
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.body_scan import scan_bodies
from hive.store.lmdb.erasure.rewrite import is_scrubbed, rewrite
from hive.store.lmdb.row_search import rows_with, without_body
from hive.store.lmdb.schema import SCHEMA_VERSION, SCHEMA_VERSION_PACKED, number_of, under
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.support.store.store_deltas import chain_of, forgetting, pen, put

pytestmark = pytest.mark.integration

CONFIG = LmdbStoreConfig(is_durable=False)
BATCH = chain_of(64, together=64)
SINGLES = chain_of(12, pen("bob"))
FORGOTTEN = [*BATCH[1:40:2], *SINGLES[2:9]]
EXPIRED = [BATCH[50], SINGLES[10]]
FORGET = forgetting([delta.id for delta in FORGOTTEN], None, pen("eve"))
ALL = [*BATCH, *SINGLES, FORGET[0].delta]


def fill(store):
    store.apply([PutRun(joined(BATCH)), *put(SINGLES), *FORGET])
    store.apply([DropBody(delta.id) for delta in EXPIRED])


@pytest.fixture
def packed(tmp_path):
    with LmdbStore(tmp_path / "packed", CONFIG) as store:
        fill(store)
        rewrite(store)
        yield store


@pytest.fixture
def plain(tmp_path):
    with LmdbStore(tmp_path / "plain", CONFIG) as store:
        fill(store)
        yield store


def reads(store):
    ids = [delta.id for delta in ALL]
    rows = range(1, store.last_row() + 1)
    spans = store.row_spans(0, store.last_row())
    return [
        [store.delta(id) for id in ids],
        [held and (held.state, held.delta.body) for held in map(store.delta_to_show, ids)],
        [store.forgets_of(id) for id in ids],
        store.named_by_forgets(ids),
        sorted(store.forgets(), key=lambda forget: forget.target),
        store.rows_after(Row(5), 100),
        [(row, span.has_forget) for span in spans for row in span.rows],
        rows_with(store, lambda text: b"memory 1" in text, rows, 100),
        without_body(store, ids),
        scan_bodies(store, 0, 100, lambda text: b"memory 3" in text),
        store.erased_rows(Row(0), 100),
    ]


def layout(store):
    """The schema version, the number of packs, and the size of the table `forgets`."""
    with store.view() as (txn, tables):
        return (
            number_of(txn.get(b"\0schema", db=tables.meta)),
            sum(is_pack(value) for _, value in under(txn, tables.log, b"")),
            txn.stat(tables.forgets)["entries"],
        )


def test_a_packed_store_reads_like_one_that_is_not(packed, plain):
    assert layout(packed) == (SCHEMA_VERSION_PACKED, 4, 0)
    assert reads(packed) == reads(plain)
    assert (check(packed), packed.reindex(is_dry_run=True)) == ((), 0)
    assert is_scrubbed(packed, packed.row_of(FORGOTTEN[0].id))
    stored = (packed.directory / "data.mdb").read_bytes()
    kept = [delta for delta in BATCH[12:] if delta not in FORGOTTEN + EXPIRED]
    assert [delta for delta in BATCH[12:] if delta.body in stored] == kept


@pytest.mark.parametrize(
    "writes",
    [
        forgetting([BATCH[0].id, FORGOTTEN[0].id], head_after(ALL[-1]), pen("eve")),
        FORGET,
        [DropBody(BATCH[2].id), DropBody(EXPIRED[1].id)],
        [Truncate(ALL[-1].header.chain, 0)],
        [Truncate(BATCH[0].header.chain, 10), *put(BATCH[10:])],
        [VoidDelta(ALL[-1], tuple(delta.id for delta in FORGOTTEN))],
        [VoidDelta(FORGOTTEN[0], ())],
        [PutDelta(FORGOTTEN[0], State.LIVE, is_repair=True)],
        [PutDelta(ALL[-1], State.LIVE, is_repair=True)],
    ],
    ids=[
        "second forget",
        "repeated forget",
        "expiry",
        "truncated forget",
        "truncated targets",
        "void forget",
        "void target",
        "repaired target",
        "repaired forget",
    ],
)
def test_a_write_to_packed_rows_has_its_usual_effect_also_during_a_rewrite(packed, plain, writes):
    plain.apply(writes)
    rewrite(packed, copied=lambda: packed.apply(writes))
    assert reads(packed) == reads(plain)
    rewrite(packed, sweeps=True)
    assert reads(packed) == reads(plain)
    assert check(packed) == ()


def test_a_backup_has_the_layout_of_earlier_releases(packed, plain, tmp_path):
    back_up(packed, tmp_path / "backup")
    with LmdbStore(tmp_path / "backup", CONFIG) as backup:
        assert layout(backup) == (SCHEMA_VERSION, 0, len(FORGOTTEN))
        assert reads(backup) == reads(plain)


def test_a_store_with_few_erased_rows_keeps_that_layout(tmp_path):
    with LmdbStore(tmp_path, CONFIG) as store:
        store.apply([*put(SINGLES), *FORGET])
        rewrite(store)
        assert layout(store) == (SCHEMA_VERSION, 0, len(FORGOTTEN))
        assert check(store) == ()


def test_rows_that_a_pack_would_change_stay_as_they_are(plain, monkeypatch):
    before, encode = reads(plain), packing.encode_pack
    monkeypatch.setattr(packing, "encode_pack", lambda *given: encode(*given)[:-1] + b"!")
    rewrite(plain)
    assert reads(plain) == before


def bare_forgets(targets):
    """The writes of one forget for each target, in one log and without a reason."""
    writes, head = [], None
    for target in targets:
        writes += (own := forgetting([target.id], head, pen("zoe"), reason=""))
        head = head_after(own[0].delta)
    return writes


@pytest.mark.parametrize("truncated_count", [0, 5])
def test_bare_forgets_of_one_log_keep_no_id_and_one_position(tmp_path, truncated_count):
    writes = bare_forgets(BATCH[:40])
    forgets = [write.delta for write in writes if isinstance(write, PutDelta)]
    with LmdbStore(tmp_path, CONFIG) as store:
        store.apply([PutRun(joined(BATCH)), *writes])
        before = [(store.delta(x.id), store.forgets_of(x.id)) for x in BATCH + forgets]
        rewrite(store)
        with store.view() as (txn, tables):
            stored = b"".join(value for _, value in under(txn, tables.log, b""))
            assert txn.stat(tables.positions)["entries"] == 2
        assert not any(forget.id in stored for forget in forgets)
        assert [(store.delta(x.id), store.forgets_of(x.id)) for x in BATCH + forgets] == before
        store.apply([Truncate(forgets[0].header.chain, 40 - truncated_count)])
        kept = forgets[: 40 - truncated_count]
        assert [store.delta(x.id).delta for x in kept] == kept
        assert (check(store), store.reindex(is_dry_run=True)) == ((), 0)


def test_a_damaged_pack_of_forgets_is_repaired(tmp_path):
    writes = bare_forgets(BATCH[:40])
    with LmdbStore(tmp_path, CONFIG) as store:
        store.apply([PutRun(joined(BATCH)), *writes])
        before = [(store.delta(x.id).delta, store.forgets_of(x.id)) for x in BATCH]
        rewrite(store)
        with with_a_damaged_pack(store, row=len(BATCH) + 1) as damaged:
            assert damaged.delta(writes[0].delta.id) is None
            damaged.apply(
                [replace(x, is_repair=True) if type(x) is PutDelta else x for x in writes]
            )
            assert [(damaged.delta(x.id).delta, damaged.forgets_of(x.id)) for x in BATCH] == before
            assert check(damaged) == ()


@contextmanager
def with_a_damaged_pack(store, row):
    store.close()
    env, tables = open_environment(store.directory, CONFIG)
    with env, env.begin(write=True) as txn:
        value = txn.get(row.to_bytes(8), db=tables.log)
        txn.put(row.to_bytes(8), value[:40] + bytes((value[40] ^ 1,)) + value[41:], db=tables.log)
    with LmdbStore(store.directory, CONFIG) as reopened:
        yield reopened


def test_a_damaged_pack_is_reported_and_its_repair_brings_back_no_erased_text(plain):
    expected = [(held.delta, held.state) for held in (plain.delta(x.id) for x in BATCH)]
    rewrite(plain)
    with with_a_damaged_pack(plain, row=1) as store:
        assert store.delta(BATCH[0].id) is None
        assert {finding.table for finding in check(store)} == {"log"}
        store.apply([PutDelta(delta, State.LIVE, is_repair=True) for delta in BATCH])
        assert [(held.delta, held.state) for held in (store.delta(x.id) for x in BATCH)] == expected
        assert check(store) == ()
