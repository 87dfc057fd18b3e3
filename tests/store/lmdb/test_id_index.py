"""What bulk writes and digests cost in a large store, and that buffered ids are never lost."""

import shutil
import sys
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from hive.errors import StateError
from hive.graph.storage.index import VERSION, VERSION_WITH_GAPS, GraphIndex
from hive.memory.deltas.log import Held, State, head_after
from hive.memory.deltas.run import joined
from hive.protocol.ports import LINE_BYTES, Forget, PutForget, PutRun, Truncate
from hive.protocol.state import digests
from hive.store.backups.backup import back_up, opened_backup
from hive.store.lmdb import id_index, saved_digests
from hive.store.lmdb.consistency import check
from hive.store.lmdb.erasure.rewrite import rewrite
from hive.store.lmdb.schema import number_key, under
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.support.store.store_deltas import chain_of, pen, put

pytestmark = pytest.mark.integration
needs_proc = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/self/io")
CONFIG = LmdbStoreConfig(is_durable=False)
NAMES = ["acme/notes"]


@pytest.fixture(scope="module")
def deltas():
    return chain_of(4_096, together=64)


def write(store, deltas, together=64):
    for first in range(0, len(deltas), together):
        starts = range(first, first + together, 64)
        store.apply([PutRun(joined(deltas[at : at + 64])) for at in starts])


@pytest.fixture
def store(tmp_path, monkeypatch, deltas):
    """Has 512 deltas: one buffer is partly merged, and the next has begun."""
    monkeypatch.setattr(id_index, "TABLE_COUNT_MIN", 128)
    monkeypatch.setattr(id_index, "BUFFER_COUNT_MIN", 256)
    monkeypatch.setattr(id_index, "MERGED_PER_NEW_ID", 2)
    with LmdbStore(tmp_path / "store", CONFIG) as store:
        write(store, deltas[:512])
        version, count = as_earlier_releases_see(store)
        assert version == 3
        assert 128 < count < 384
        yield store


def as_earlier_releases_see(reader):
    with reader.view() as (txn, tables):
        version = int.from_bytes(txn.get(b"\0schema", db=tables.meta))
        return version, txn.stat(tables.ids)["entries"]


def assert_holds(reader, deltas):
    assert [reader.row_of(delta.id) for delta in deltas] == list(range(1, len(deltas) + 1))
    assert list(reader.ids_with_prefix(b"", 10_000)) == sorted(delta.id for delta in deltas)
    assert check(reader) == ()


def written_bytes():
    return int(Path("/proc/self/io").read_text().partition("wchar:")[2].split()[0])


def random_keys(count):
    return sorted(digests.digest("key", number_key(number)) for number in range(count))


@needs_proc
def test_a_bulk_write_takes_a_fifth_of_the_bytes_of_small_direct_commits(
    tmp_path, monkeypatch, deltas
):
    def cost(name, together):
        env, tables = open_environment(tmp_path / name, CONFIG)
        with env, env.begin(write=True) as txn:
            txn.cursor(db=tables.ids).putmulti((key, bytes(8)) for key in random_keys(24_000))
        before = written_bytes()
        with LmdbStore(tmp_path / name, CONFIG) as store:  # closing includes the merge
            write(store, deltas, together)
        return written_bytes() - before

    buffered = cost("buffered", 512)
    monkeypatch.setattr(id_index, "BULK_COUNT_MIN", 10_000)
    assert 5 * buffered < cost("small", 64)
    assert 2 * buffered < cost("large", 512)


@needs_proc
def test_the_graph_writes_a_bulk_once_and_keeps_its_position_with_its_rows(tmp_path, deltas):
    batch = [(Held(row, delta, State.LIVE), None) for row, delta in enumerate(deltas, 1)]
    index = GraphIndex(tmp_path)
    before = written_bytes()
    for first in range(0, 3_968, 128):
        index.add(batch[first : first + 128])
    index.erase([1])
    assert index.unblinded(deltas[3_000].blinded_id)
    index.commit()
    assert written_bytes() - before < 50 * len(deltas)
    index.add(batch[3_968:])
    index.close()
    index = GraphIndex(tmp_path)
    assert (index.last_row, index.unblinded(deltas[-1].blinded_id)) == (3_968, [])
    index.close()


@needs_proc
def test_the_graph_writes_only_its_newest_partition_of_blinded_ids(tmp_path, monkeypatch, deltas):
    batch = [(Held(row, delta, State.LIVE), None) for row, delta in enumerate(deltas, 1)]

    def cost(name):
        with closing(GraphIndex(tmp_path / name)) as index:
            index.add(batch[:-128])
            index.commit()
            before = written_bytes()
            index.add(batch[-128:])
            index.commit()
            return written_bytes() - before

    whole = cost("whole")
    monkeypatch.setattr("hive.graph.storage.index.PARTITION_ROW_COUNT", 256)
    assert 2 * cost("partitioned") < whole
    for name in ("whole", "partitioned"):
        with closing(GraphIndex(tmp_path / name)) as index:
            assert all(index.unblinded(delta.blinded_id) == [delta.id[:8]] for delta in deltas)


def test_earlier_releases_do_not_accept_a_partitioned_graph(monkeypatch, deltas):
    monkeypatch.setattr("hive.graph.storage.index.PARTITION_ROW_COUNT", 2)
    with closing(GraphIndex(None)) as index:
        for row, is_ahead in [(1, False), (2, False), (3, True), (3, False)]:
            index.add([(Held(row, deltas[row], State.LIVE), None)], is_ahead=is_ahead)
            (version,) = index.db.execute("PRAGMA user_version").fetchone()
            assert (version in (VERSION, VERSION_WITH_GAPS)) == (row == 1)


def test_buffered_ids_survive_a_crash_and_a_clean_stop_restores_the_format(store, deltas, tmp_path):
    crashed = shutil.copytree(store.directory, tmp_path / "crashed")
    with LmdbStore(crashed, CONFIG) as reopened:
        assert_holds(reopened, deltas[:512])
        write(reopened, deltas[512:1_536])
        assert reopened.looks_consistent()
        assert reopened.reindex(is_dry_run=True) == 0
    with opened_backup(crashed) as stopped:
        assert as_earlier_releases_see(stopped) == (2, 1_536)
        assert_holds(stopped, deltas[:1_536])


def test_a_backup_has_no_buffers(store, tmp_path):
    assert back_up(store, tmp_path / "backup").delta_count == 512
    with opened_backup(tmp_path / "backup") as backup:
        assert as_earlier_releases_see(backup) == (2, 512)


def test_a_rewrite_keeps_the_ids_of_bulk_writes_before_and_during_it(store, deltas):
    rewrite(store, copied=lambda: write(store, deltas[512:1_280]))
    assert_holds(store, deltas[:1_280])


def test_a_snapshot_sees_its_own_ids_while_buffers_grow_and_are_merged(store, deltas):
    with store.view() as view:
        for end in range(576, 1_536, 64):
            write(store, deltas[end - 64 : end])
            assert store.has(deltas[end - 1].id)
            assert [one for one in deltas[:end] if id_index.row_of(*view, one.id)] == deltas[:512]


def test_a_failed_commit_and_a_truncation_leave_no_buffered_id(store, deltas):
    with pytest.raises(StateError):
        store.apply([*put(chain_of(64, pen("bob"))), *put(deltas[-1:])])
    assert_holds(store, deltas[:512])
    store.apply([Truncate(deltas[0].header.chain, 300)])
    assert_holds(store, deltas[:300])


@pytest.mark.parametrize("position", [0, -1], ids=["list of buffers", "chunk"])
def test_a_damaged_buffer_is_rebuilt_from_the_log(store, deltas, tmp_path, position):
    damaged = shutil.copytree(store.directory, tmp_path / "damaged")
    env, tables = open_environment(damaged, CONFIG)
    with env, env.begin(write=True) as txn:
        key, value = list(under(txn, tables.meta, b"\0id-buffers"))[position]
        txn.put(key, value[:-7], db=tables.meta)
    with LmdbStore(damaged, CONFIG) as reopened:
        assert check(reopened)
        assert reopened.reindex()
        assert_holds(reopened, deltas[:512])


def test_a_digest_reads_only_the_lines_from_the_earliest_change(store, deltas, monkeypatch):
    monkeypatch.setattr(digests, "PAGE", 64)
    monkeypatch.setattr(digests, "CHECKPOINT_LINES", 32)
    write(store, deltas[512:])
    pages = []
    lines = store.lines
    monkeypatch.setattr(store, "lines", lambda *given: pages.append(lines(*given)) or pages[-1])

    def lines_read():
        expected = digests.replica_digest(store, NAMES)
        pages.clear()
        assert store.replica_digest(NAMES) == expected
        return sum(map(len, pages)) // LINE_BYTES

    assert lines_read() >= len(deltas)
    assert lines_read() == 0
    store.apply(put(chain_of(1, head=head_after(deltas[-1]))))
    assert lines_read() <= 64
    forgets = [
        Forget(one.id, bytes(32), one.header.author, False, NAMES[0]) for one in deltas[-300::200]
    ]
    store.apply(list(map(PutForget, forgets)))
    assert 300 < lines_read() < 400


def test_a_reopened_store_hashes_only_what_changed(tmp_path, deltas, monkeypatch):
    monkeypatch.setattr(saved_digests, "ROW_COUNT_MIN", 0)
    other = chain_of(64, pen(namespace="commons"), together=64)
    names = [*NAMES, "commons"]

    def hashed_after(writes):
        with LmdbStore(tmp_path, CONFIG) as store:
            store.apply(writes)
        with LmdbStore(tmp_path, CONFIG) as store:
            expected = digests.replica_digest(store, names)
            store.lines = Mock(wraps=store.lines)
            assert store.replica_digest(names) == expected
            return {call.args[0] for call in store.lines.call_args_list}

    assert hashed_after(put([*deltas[:64], *other[:32]])) == set(names)
    assert hashed_after([]) == set()
    assert hashed_after(put(other[32:])) == {"commons"}
    monkeypatch.setattr(LmdbStore, "_save_digests", Mock())  # as after a kill or a rollback
    forget = Forget(deltas[0].id, bytes(32), deltas[0].header.author, False, NAMES[0])
    assert hashed_after([PutForget(forget)]) == set(names)


def test_steady_writes_rehash_only_the_end_of_their_leaf(store, deltas, monkeypatch):
    write(store, deltas[512:])
    store.replica_digest(NAMES)
    pages, lines, last = [], store.lines, deltas[-1]
    monkeypatch.setattr(store, "lines", lambda *given: pages.append(lines(*given)) or pages[-1])
    for _ in range(8):
        *_, last = added = chain_of(20, head=head_after(last))
        store.apply(put(added))
        expected = digests.replica_digest(store, NAMES)
        pages.clear()
        assert store.replica_digest(NAMES) == expected
    assert sum(map(len, pages)) // LINE_BYTES <= 40
