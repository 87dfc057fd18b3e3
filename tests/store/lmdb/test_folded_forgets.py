"""Damage to a pack must not lose the forgets that are folded into it."""

import pytest

from hive.memory.deltas.log import State
from hive.memory.deltas.run import joined
from hive.protocol.ports import PutRun
from hive.store.backups.backup import back_up, restore
from hive.store.lmdb.erasure.rewrite import rewrite
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.support.store.store_deltas import chain_of, forgetting, pen, put

pytestmark = pytest.mark.integration

CONFIG = LmdbStoreConfig(is_durable=False)
BATCH = chain_of(64, together=64)
SINGLES = chain_of(6, pen("bob"))
FORGOTTEN = [*BATCH[1::2], *SINGLES[1:4]]
FORGET = forgetting([delta.id for delta in FORGOTTEN], None, pen("eve"))
PACKS = {"batch": [1], "singles": [66], "forget": [71], "all": [1, 66, 71]}
"""The first rows of the packs to damage."""


@pytest.fixture(params=PACKS.values(), ids=PACKS)
def damaged(request, tmp_path):
    """A packed store with damage. Its backup `older` was made before the forget."""
    with LmdbStore(tmp_path / "store", CONFIG) as store:
        store.apply([PutRun(joined(BATCH)), *put(SINGLES)])
        back_up(store, tmp_path / "older")
        store.apply(FORGET)
        rewrite(store)
    env, tables = open_environment(tmp_path / "store", CONFIG)
    with env, env.begin(write=True) as txn:
        for row in request.param:
            value = bytearray(txn.get(row.to_bytes(8), db=tables.log))
            value[40] ^= 1
            txn.put(row.to_bytes(8), bytes(value), db=tables.log)
    with LmdbStore(tmp_path / "store", CONFIG) as store:
        yield store


def assert_restore_keeps_the_forget(newer, folder):
    restore(folder / "older", folder / "restored", newer=newer, config=CONFIG)
    with LmdbStore(folder / "restored", CONFIG) as store:
        for delta in (*BATCH, *SINGLES):
            held = store.delta(delta.id)
            wanted = (State.FORGOTTEN, b"") if delta in FORGOTTEN else (State.LIVE, delta.body)
            assert (held.state, held.delta.body) == wanted
        store.apply(FORGET)
        assert set(store.forgets()) == {write.forget for write in FORGET[1:]}


def test_a_restore_over_a_damaged_pack_brings_back_no_forgotten_text(damaged, tmp_path):
    assert_restore_keeps_the_forget(damaged, tmp_path)


def test_a_backup_of_a_damaged_pack_keeps_its_forgets(damaged, tmp_path):
    back_up(damaged, tmp_path / "newer", allow_damage=True)
    with LmdbStore(tmp_path / "newer", CONFIG) as backup:
        assert_restore_keeps_the_forget(backup, tmp_path)
