"""A restart mark, which records checks already done, is valid only for its store and inputs."""

import pytest

from hive.protocol.ports import PutMeta, Truncate
from hive.protocol.state.marks import PENDING_COUNT_MAX, STEP_COUNT, Marker
from hive.store.backups.backup import back_up, restore
from hive.store.backups.salvage import salvage
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from tests.support.store.store_deltas import chain_of, put

FAST = LmdbStoreConfig(is_durable=False)


@pytest.fixture
def store(tmp_path):
    with LmdbStore(tmp_path / "store", FAST) as opened:
        opened.apply(put(chain_of(STEP_COUNT, together=32)))
        mark = Marker(opened, b"node").make(STEP_COUNT, [b"p" * 32])
        opened.apply([PutMeta("mark", mark.to_body())])
        assert load(opened) == mark
        yield opened


def load(store, node=b"node", inputs=()):
    return Marker(store, node, inputs).load("mark")


def test_a_mark_of_another_node_or_for_other_inputs_is_ignored(store):
    assert load(store, node=b"copy") is load(store, inputs=("eu",)) is None


def test_a_damaged_mark_is_ignored(store):
    body = store.meta("mark")
    for at in range(len(body)):
        for damaged in (body[:at], body[:at] + bytes([body[at] ^ 1]) + body[at + 1 :]):
            store.apply([PutMeta("mark", damaged)])
            assert load(store) is None


def test_a_mark_is_ignored_if_the_delta_at_its_row_has_changed(store):
    store.apply([Truncate(store.heads("acme/notes")[0].chain, STEP_COUNT - 1)])
    assert load(store) is None


def test_too_many_pending_logs_leave_no_valid_mark(store):
    pending = (number.to_bytes(32) for number in range(PENDING_COUNT_MAX + 1))
    store.apply([PutMeta("mark", Marker(store, b"node").make(1, pending).to_body())])
    assert load(store) is None


def test_a_mark_is_due_only_if_it_spares_enough_checks(store):
    marker = Marker(store, b"node")
    marker.make(STEP_COUNT)
    assert marker.is_due(2 * STEP_COUNT)
    assert not marker.is_due(2 * STEP_COUNT, pending_count=1)


def rebuild(damaged, fresh):
    salvage(damaged, fresh, discarded=())


@pytest.mark.parametrize("copy", [restore, pytest.param(rebuild, marks=pytest.mark.integration)])
def test_a_restore_and_a_rebuild_invalidate_marks(store, tmp_path, copy):
    store.apply([PutMeta("mark", Marker(store, b"node").make(0).to_body())])
    back_up(store, tmp_path / "backup")
    copy(tmp_path / "backup", tmp_path / "copy")
    with LmdbStore(tmp_path / "copy", FAST) as copied:
        assert copied.meta("mark")
        assert load(copied) is None
