"""A reader decodes an entry once, and never gets an entry of an earlier snapshot."""

from hive.memory.deltas.log import State
from hive.store.lmdb.decoded import DecodedEntries
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from tests.support.store.store_deltas import chain_of, forgetting, pen, put


def test_an_entry_is_decoded_once_until_a_commit(tmp_path):
    (delta,) = chain_of(1)
    decoded = DecodedEntries()
    with LmdbStore(tmp_path / "store", LmdbStoreConfig(is_durable=False)) as store:

        def read(*, with_proof):
            return store.deltas([delta.id], 1_000, with_proof=with_proof, decoded=decoded)[0]

        store.apply(put([delta]))
        assert read(with_proof=False) is read(with_proof=False)
        proven = read(with_proof=True)
        assert proven.delta == delta
        assert read(with_proof=True) is proven
        store.apply(forgetting([delta.id], None, pen("eve")))
        for held in (read(with_proof=True), read(with_proof=False)):
            assert (held.state, held.delta.body) == (State.FORGOTTEN, b"")
